/*
 * lock_key.h - tells data from the keys of a lock or an election. etcd's API queues every key under
 * NAME/, but one without a lease belongs to no client, and would stay ahead in the queue forever.
 */
#ifndef SYNOD_TOOLS_CLI_KEYS_LOCK_KEY_H
#define SYNOD_TOOLS_CLI_KEYS_LOCK_KEY_H

struct Api__KeyValue;
struct cli;

/* Fails, and names the key, if it has no lease. Returns an exit code. */
int lock_key_check(struct cli *cli, const struct Api__KeyValue *kv);

#endif
