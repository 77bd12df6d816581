/*
 * event_reader.c - see event_reader.h.
 */
#include "tools/cli/revert/event_reader.h"

#include <inttypes.h>
#include <string.h>

#include "tools/cli/one_cluster.h"
#include "tools/cli/revert/excerpt.h"
#include "proto/pb.h"
#include "proto/refusal.h"
#include "proto/rpc.pb-c.h"

enum { WATCHES_MAX = 3, ASK_AGAIN_MS = 100, NOTE_TIMEOUTS = 2 };

static const char unserved[] = "no node serves the watch";

/* Whether watches ask for large revisions in fragments. All readers of the command share the
 * answer, because finding it out can take a timeout. */
static bool fragments;

void event_reader_release(struct event_reader *r)
{
    if (r->call != 0) {
        client_cancel(client_blocking_client(r->cli->client), r->call);
    }
    r->call = 0;
    r->answered = false;
}

static bool has_ended(const struct event_reader *r)
{
    return r->stopped || r->failure != NULL;
}

static void advance(struct event_reader *r, int64_t revision)
{
    if (revision > r->revision) {
        r->revision = revision;
        r->taken = r->repeated = 0;
        r->moved_ms = cli_now_ms();
    }
}

static void take_events(struct event_reader *r, const Api__WatchResponse *m)
{
    for (size_t i = 0; i < m->n_events && m->events[i]->kv != NULL && !r->stopped; i++) {
        const int64_t revision = m->events[i]->kv->mod_revision;
        advance(r, revision - 1);
        if (r->repeated > 0) {
            r->repeated--;
        } else {
            r->taken++;
            r->stopped = !r->on_event(r->ctx, m->events[i]);
        }
        if (i + 1 == m->n_events && !m->fragment) {
            advance(r, revision);
        }
    }
    r->moved_ms = cli_now_ms(); /* A slow reader of our output is not the node's fault. */
}

static void on_message(void *ctx, const struct client_result *result)
{
    struct event_reader *r = ctx;
    const Api__WatchResponse *m = cli_decode(r->cli, result, &api__watch_response__descriptor);
    client_blocking_wake(r->cli->client);
    if (m != NULL && m->compact_revision != 0 && refusal_begins(m->cancel_reason, REFUSAL_OWN)) {
        r->oversized = m->compact_revision - 1; /* See docs/guide/limits.md. */
        r->failure =
            cli_format(r->cli, "the node has too little memory for the events of revision %" PRId64,
                       r->oversized);
    } else if (m != NULL && m->compact_revision != 0) {
        r->compacted = m->compact_revision;
        r->failure = "the history has been compacted";
    }
    if (m == NULL || m->header == NULL || m->canceled || has_ended(r)) {
        event_reader_release(r);
        return;
    }
    r->answered = true;
    if (m->n_events > 0) {
        take_events(r, m);
    } else if (!m->created) {
        advance(r, m->header->revision);
    }
    if (r->stopped) {
        event_reader_release(r);
    }
}

static void on_done(void *ctx, const struct client_result *result)
{
    struct event_reader *r = ctx;
    fragments = fragments || result->cause == ERR_ANSWER_TOO_LARGE;
    r->call = 0;
    r->answered = false;
    client_blocking_wake(r->cli->client);
}

/* Asks the node what it is, and returns whether the reader can use it.
 *
 * etcd cuts fragments in quadratic time, so only Synod is asked for them from the start. Before
 * 3.4.31 and 3.5.13, etcd may send a progress notification ahead of the events. A server that
 * refuses to tell this user its version is newer than those. */
static bool check_server(struct event_reader *r)
{
    const struct client_request call = {.path = CLIENT_STATUS,
                                        .timeout_ms = r->cli->timeout_ms,
                                        .endpoint = r->endpoint};
    const Api__StatusRequest request = API__STATUS_REQUEST__INIT;
    const struct client_result result = cli_try(r->cli, call, &request.base);
    const Api__StatusResponse *s = cli_decode(r->cli, &result, &api__status_response__descriptor);
    if (s == NULL) {
        return !r->exact || cli_is_denied(result.text);
    }
    fragments = fragments || s->synod_engine[0] != '\0';
    const char *first_good = strncmp(s->version, "3.5.", strlen("3.5.")) == 0 ? "3.5.13" : "3.4.31";
    if (r->exact && strverscmp(s->version, first_good) < 0) {
        r->failure = "etcd before 3.4.31 or 3.5.13 cannot tell where a history ends; there, use "
                     "'synod watch KEY --rev N' and 'synod revert'";
    }
    return r->failure == NULL;
}

static void begin_watch(struct event_reader *r, int32_t endpoint)
{
    Api__WatchCreateRequest__FilterType no_puts = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
    Api__WatchCreateRequest create = API__WATCH_CREATE_REQUEST__INIT;
    Api__WatchRequest message = API__WATCH_REQUEST__INIT;
    event_reader_release(r);
    r->endpoint = endpoint;
    if (!check_server(r)) {
        return;
    }
    create.key = PB_DATA(r->key);
    create.range_end = PB_DATA(r->range_end);
    create.start_revision = r->revision + 1;
    create.fragment = fragments;
    create.filters = &no_puts;
    create.n_filters = r->only_deletes ? 1 : 0;
    message.request_union_case = API__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    message.create_request = &create;
    const struct client_request request = {.path = CLIENT_WATCH,
                                           .message = pb_blob(&message.base),
                                           .timeout_ms = r->cli->timeout_ms,
                                           .endpoint = endpoint,
                                           .on_message = on_message,
                                           .on_done = on_done,
                                           .ctx = r};
    r->repeated = r->taken;
    r->call = client_call(client_blocking_client(r->cli->client), &request);
    blob_unref(request.message);
}

/* Waits until the watch has reached this revision, has ended, or has been silent for a timeout. */
static void wait_for(struct event_reader *r, int64_t revision)
{
    Api__WatchProgressRequest empty = API__WATCH_PROGRESS_REQUEST__INIT;
    Api__WatchRequest message = API__WATCH_REQUEST__INIT;
    message.request_union_case = API__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    message.progress_request = &empty;
    struct blob *progress = pb_blob(&message.base);
    r->moved_ms = cli_now_ms();
    while (r->call != 0 && r->revision < revision &&
           cli_now_ms() < r->moved_ms + r->cli->timeout_ms) {
        if (r->answered) { /* etcd drops the request while the watch lags, so it is repeated */
            ERR_IGNORE(client_send(client_blocking_client(r->cli->client), r->call, progress));
        }
        client_blocking_wait(r->cli->client, ASK_AGAIN_MS, -1);
    }
    blob_unref(progress);
}

int event_reader_begin(struct cli *cli, struct bytes key, struct bytes range_end,
                       int64_t *ret_revision)
{
    struct ProtobufCMessage *answer = NULL;
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    range.key = PB_DATA(key);
    range.range_end = PB_DATA(range_end);
    range.count_only = true;
    const struct cli_question question = {.path = CLIENT_RANGE,
                                          .before_write = true,
                                          .request = &range.base,
                                          .answer = &api__range_response__descriptor};
    const int code = cli_ask(cli, &question, &answer);
    if (code != CLI_OK) {
        return code;
    }
    const Api__ResponseHeader *header = ((Api__RangeResponse *) answer)->header;
    if (header == NULL) {
        return cli_fail(cli, CLI_REFUSED, "the server's response has no revision");
    }
    cli->cluster_id = header->cluster_id;
    *ret_revision = header->revision;
    return CLI_OK;
}

/* Makes a linearizable read, and returns its revision, or 0 if it has failed. */
static int64_t read_revision(const struct event_reader *r, int32_t *ret_endpoint)
{
    const struct client_request call = {.path = CLIENT_RANGE,
                                        .timeout_ms = r->cli->timeout_ms,
                                        .endpoint = CLIENT_ANY};
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    range.key = PB_DATA(r->key);
    range.count_only = true;
    struct client_result result = cli_try(r->cli, call, &range.base);
    const Api__RangeResponse *m = cli_decode(r->cli, &result, &api__range_response__descriptor);
    if (m == NULL || m->header == NULL || !one_cluster_stays(r->cli, m->header, false, &result)) {
        return 0;
    }
    *ret_endpoint = result.endpoint;
    return m->header->revision;
}

/* Follows one watch for as long as its node serves reads, and has not been silent for too long.
 * etcd may scan for minutes before it responds, and a new watch would only start over. */
static bool follow_watch(struct event_reader *r, int64_t revision)
{
    do {
        int32_t endpoint = 0;
        const int64_t now = read_revision(r, &endpoint);
        const int64_t wanted = revision == EVENT_READER_NOW ? now : revision;
        if (now == 0 || has_ended(r)) {
            return false;
        }
        if (r->call == 0 || r->endpoint != endpoint) {
            begin_watch(r, endpoint);
        }
        const int64_t before = r->revision;
        wait_for(r, wanted);
        if (r->revision >= wanted) {
            return !has_ended(r);
        }
        /* A response of etcd can have 1,000 revisions, of which the first may be enough. */
        if (!fragments && client_is_receiving(client_blocking_client(r->cli->client), r->call)) {
            fragments = true;
            return false;
        }
        r->silent_ms = (r->revision > before ? 0 : r->silent_ms) + r->cli->timeout_ms;
        if (r->exact && r->call != 0 && r->silent_ms == NOTE_TIMEOUTS * r->cli->timeout_ms) {
            cli_note("synod %s: note: still waiting for the history; etcd needs long for a large "
                     "one, and its gRPC proxy never says where it ends",
                     r->cli->command->name);
        }
    } while (r->exact && r->call != 0 && r->silent_ms < r->cli->patience_ms);
    if (!has_ended(r)) {
        client_avoid(client_blocking_client(r->cli->client), r->endpoint);
    }
    return false;
}

bool event_reader_until(struct event_reader *r, int64_t revision)
{
    for (uint32_t i = 0; i < WATCHES_MAX && !has_ended(r); i++) {
        if (follow_watch(r, revision)) {
            return true;
        }
        event_reader_release(r);
    }
    if (!has_ended(r)) {
        r->failure = unserved;
    }
    return false;
}

static void suggest_revert(const struct event_reader *r)
{
    const struct revert_advice *a = &r->advice;
    const char *flags =
        cli_format(r->cli, "%s --revision %" PRId64 "%s", a->key.size == 0 ? " --all" : "",
                   a->revision != 0 ? a->revision : r->oversized - 1, cli_aim_flags(r->cli));
    struct buf command;
    buf_init(&command, SIZE_MAX); /* It holds one short key. */
    excerpt_command(&command, a->prefix ? "revert --prefix" : "revert", a->key, flags);
    cli_note("%.*s still works, and shows what it would put back.\n"
             "A revert also discards all later writes to those keys, so name as few as you can.",
             (int) command.size, (const char *) command.data);
    buf_release(&command);
}

int event_reader_fail(const struct event_reader *r)
{
    const int code = cli_fail(r->cli, r->failure == unserved ? CLI_TIMED_OUT : CLI_REFUSED,
                              "cannot read the changes after revision %" PRId64 ", because %s",
                              r->revision, r->failure);
    if (r->oversized != 0) {
        suggest_revert(r);
    }
    return code;
}
