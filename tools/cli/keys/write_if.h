/*
 * write_if.h - compare-and-swap: a put or a delete of one key that depends on the key's state.
 *
 * The write is one transaction whose failure branch reads the key, so an error describes the very
 * state that the condition was compared with.
 *
 * CLI_NOT_MET tells a script that it may try again, so the write must not have lost against a copy
 * of itself. The client's rules for retries ensure that (tools/client/client.h): etcd gets no
 * second copy while the first may have been applied, and Synod gives each copy the first one's
 * response for as long as it remembers the session. Never send the transaction again from here.
 */
#ifndef SYNOD_TOOLS_CLI_KEYS_WRITE_IF_H
#define SYNOD_TOOLS_CLI_KEYS_WRITE_IF_H

#include "tools/cli/cli_internal.h"

struct Api__DeleteRangeRequest;
struct Api__PutRequest;

/* The rows of the flags that put and del share. */
#define WRITE_IF_FLAG_VALUE                                                                        \
    {"if-value", 0, FLAG_TEXT, "OLD", "only if the key has exactly this value", NULL}
#define WRITE_IF_FLAG_REVISION                                                                     \
    {"if-revision", 0, FLAG_NUMBER, "N",                                                           \
     .help = "only if the key's mod_revision is N (0: it does not exist)"}

struct write_if {
    const char *value; /* The key must have this value. If it is NULL, `revision` applies. */
    int64_t revision;  /* The key must have this mod_revision, which is 0 for a missing key. */
};

/* These functions return the exit code. If the condition holds, they print what a plain put or
 * delete prints. Otherwise they print an error, and with prev_kv also what `get` would print.
 * Without prev_kv, -w json prints what `get --keys-only` would. */
int write_if_put(struct cli *cli, struct write_if condition, struct Api__PutRequest *put);
int write_if_del(struct cli *cli, struct write_if condition, struct Api__DeleteRangeRequest *del);

#endif
