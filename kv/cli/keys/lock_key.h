/*
 * lock_key.h - tells data from the keys of a lock or an election. etcd's API queues every key under
 * NAME/, but one without a lease belongs to no client, and would stay ahead in the queue forever.
 */
#ifndef SYNOD_KV_CLI_KEYS_LOCK_KEY_H
#define SYNOD_KV_CLI_KEYS_LOCK_KEY_H

#include "kv/cli/cli_internal.h"
#include "proto/rpc.pb-c.h"

/* Fails, and names the key, if it has no lease. Returns an exit code. */
static inline int lock_key_check(struct cli *cli, const struct Api__KeyValue *kv)
{
    if (kv->lease != 0) {
        return CLI_OK;
    }
    return cli_fail(cli, CLI_REFUSED,
                    "'%.*s' is an ordinary key without a lease, and would block the queue forever; "
                    "choose a NAME that has no data under NAME/, or delete that key",
                    (int) kv->key.len, (const char *) kv->key.data);
}

#endif
