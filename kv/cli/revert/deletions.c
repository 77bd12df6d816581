/*
 * deletions.c - see deletions.h.
 */
#include "kv/cli/revert/deletions.h"

#include "base/hash/hash.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { WATCHES_MAX = 3, ASK_AGAIN_MS = 100, KEYS_MAX = 1 << 25 };

void deletions_init(struct deletions *d, struct cli *cli, struct bytes key, struct bytes range_end,
                    int64_t revision)
{
    *d = (struct deletions) {.cli = cli, .key = key, .range_end = range_end, .revision = revision};
    map_init(&d->hashes, KEYS_MAX);
    buf_init(&d->passed, SIZE_MAX);
}

static void end_watch(struct deletions *d)
{
    if (d->call != 0) {
        client_cancel(client_blocking_client(d->cli->client), d->call);
    }
    d->call = 0;
    d->answered = false;
}

void deletions_release(struct deletions *d)
{
    end_watch(d);
    map_release(&d->hashes);
    buf_release(&d->passed);
}

static void give_up(struct deletions *d, const char *cause)
{
    end_watch(d);
    d->given_up = true;
    cli_note("synod revert: warning: cannot watch the range, because %s; a key that is created and "
             "deleted again while this command runs may come back",
             cause);
}

static void on_message(void *ctx, const struct client_result *result)
{
    struct deletions *d = ctx;
    const Api__WatchResponse *m = cli_decode(d->cli, result, &api__watch_response__descriptor);
    client_blocking_wake(d->cli->client);
    if (m != NULL && m->compact_revision != 0) {
        give_up(d, "its history has been compacted");
        return;
    }
    if (m == NULL || m->header == NULL || m->canceled) {
        end_watch(d);
        return;
    }
    d->answered = true;
    if (!m->created && m->n_events == 0 && m->header->revision > d->revision) {
        d->revision = m->header->revision;
    }
    for (size_t i = 0; i < m->n_events && m->events[i]->kv != NULL; i++) {
        const struct bytes key = PB_BYTES(m->events[i]->kv->key);
        if (bytes_compare(key, buf_bytes(&d->passed)) > 0 &&
            map_put(&d->hashes, hash64_bytes(d->cli->env->seed, key), d) == ERR_LIMIT) {
            give_up(d, "too many keys are being deleted");
            return;
        }
        d->revision = m->events[i]->kv->mod_revision; /* a response holds whole revisions */
    }
}

static void on_done(void *ctx, const struct client_result *result)
{
    struct deletions *d = ctx;
    (void) result;
    d->call = 0;
    d->answered = false;
    client_blocking_wake(d->cli->client);
}

static void begin_watch(struct deletions *d, int32_t endpoint)
{
    Api__WatchCreateRequest__FilterType no_puts = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
    Api__WatchCreateRequest create = API__WATCH_CREATE_REQUEST__INIT;
    Api__WatchRequest message = API__WATCH_REQUEST__INIT;
    create.key = PB_DATA(d->key);
    create.range_end = PB_DATA(d->range_end);
    create.start_revision = d->revision + 1;
    create.filters = &no_puts;
    create.n_filters = 1;
    message.request_union_case = API__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    message.create_request = &create;
    const struct client_request request = {.path = CLIENT_WATCH,
                                           .message = pb_blob(&message.base),
                                           .timeout_ms = d->cli->timeout_ms,
                                           .endpoint = endpoint,
                                           .on_message = on_message,
                                           .on_done = on_done,
                                           .ctx = d};
    end_watch(d);
    d->endpoint = endpoint;
    d->call = client_call(client_blocking_client(d->cli->client), &request);
    blob_unref(request.message);
}

/* Waits until the watch has reached this revision, has ended, or has stood still for too long. */
static void wait_for(struct deletions *d, int64_t revision)
{
    Api__WatchProgressRequest empty = API__WATCH_PROGRESS_REQUEST__INIT;
    Api__WatchRequest message = API__WATCH_REQUEST__INIT;
    message.request_union_case = API__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    message.progress_request = &empty;
    struct blob *progress = pb_blob(&message.base);
    uint64_t moved_ms = cli_now_ms();
    while (d->call != 0 && d->revision < revision && cli_now_ms() < moved_ms + d->cli->timeout_ms) {
        const int64_t before = d->revision;
        if (d->answered) { /* etcd drops the request while the watch lags, so it is repeated */
            ERR_IGNORE(client_send(client_blocking_client(d->cli->client), d->call, progress));
        }
        client_blocking_wait(d->cli->client, ASK_AGAIN_MS, -1);
        moved_ms = d->revision > before ? cli_now_ms() : moved_ms;
    }
    blob_unref(progress);
}

/* A linearizable read gives the revision to wait for, and a node that has reached it. */
static bool try_to_catch_up(struct deletions *d)
{
    const struct client_request call = {.path = CLIENT_RANGE,
                                        .timeout_ms = d->cli->timeout_ms,
                                        .endpoint = CLIENT_ANY};
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    range.key = PB_DATA(d->key);
    range.count_only = true;
    const struct client_result result = cli_try(d->cli, call, &range.base);
    const Api__RangeResponse *answer =
        cli_decode(d->cli, &result, &api__range_response__descriptor);
    if (answer == NULL || answer->header == NULL || d->given_up) {
        return false;
    }
    const int64_t revision = answer->header->revision;
    if (d->call == 0 || d->endpoint != result.endpoint) {
        begin_watch(d, result.endpoint);
    }
    wait_for(d, revision);
    if (d->revision < revision) {
        client_avoid(client_blocking_client(d->cli->client), d->endpoint);
    }
    return d->revision >= revision;
}

void deletions_catch_up(struct deletions *d)
{
    for (uint32_t i = 0; i < WATCHES_MAX && !d->given_up; i++) {
        if (try_to_catch_up(d)) {
            return;
        }
        end_watch(d);
    }
    if (!d->given_up) {
        give_up(d, "no node serves the watch");
    }
}

bool deletions_pass(struct deletions *d, struct bytes key)
{
    buf_clear(&d->passed);
    ERR_IGNORE(buf_append_bytes(&d->passed, key)); /* the buffer has no limit */
    return map_remove(&d->hashes, hash64_bytes(d->cli->env->seed, key)) != NULL;
}
