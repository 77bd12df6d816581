/*
 * deletions.c - see deletions.h.
 */
#include "tools/cli/revert/deletions.h"

#include "base/hash/hash.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { KEYS_MAX = 1 << 25 };

static bool take_deletion(void *ctx, const Api__Event *event)
{
    struct deletions *d = ctx;
    const struct bytes key = PB_BYTES(event->kv->key);
    if (bytes_compare(key, buf_bytes(&d->passed)) > 0 &&
        map_put(&d->hashes, hash64_bytes(d->reader.cli->env->seed, key), d) == ERR_LIMIT) {
        d->reader.failure = "too many keys are being deleted";
    }
    return d->reader.failure == NULL;
}

void deletions_init(struct deletions *d, struct event_reader reader)
{
    *d = (struct deletions) {.reader = reader};
    d->reader.only_deletes = true;
    d->reader.on_event = take_deletion;
    d->reader.ctx = d;
    map_init(&d->hashes, KEYS_MAX);
    buf_init(&d->passed, SIZE_MAX);
}

void deletions_release(struct deletions *d)
{
    event_reader_release(&d->reader);
    map_release(&d->hashes);
    buf_release(&d->passed);
}

int deletions_catch_up(struct deletions *d)
{
    if (d->given_up || event_reader_until(&d->reader, EVENT_READER_NOW)) {
        return CLI_OK;
    }
    if (d->reader.exact) {
        return event_reader_fail(&d->reader);
    }
    d->given_up = true;
    cli_note("synod revert: warning: cannot watch the range, because %s; a key that is created and "
             "deleted again while this command runs may come back",
             d->reader.failure);
    return CLI_OK;
}

bool deletions_pass(struct deletions *d, struct bytes key)
{
    buf_clear(&d->passed);
    ERR_IGNORE(buf_append_bytes(&d->passed, key)); /* the buffer has no limit */
    return map_remove(&d->hashes, hash64_bytes(d->reader.cli->env->seed, key)) != NULL;
}
