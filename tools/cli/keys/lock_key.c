/*
 * lock_key.c - see lock_key.h.
 */
#include "tools/cli/keys/lock_key.h"

#include "tools/cli/cli_internal.h"
#include "proto/rpc.pb-c.h"

int lock_key_check(struct cli *cli, const struct Api__KeyValue *kv)
{
    if (kv->lease != 0) {
        return CLI_OK;
    }
    return cli_fail(cli, CLI_REFUSED,
                    "'%.*s' is an ordinary key without a lease, and would block the queue forever; "
                    "choose a NAME that has no data under NAME/, or delete that key",
                    (int) kv->key.len, (const char *) kv->key.data);
}
