/*
 * cli_watch.c - watch and elect --listen: commands that follow a stream from node to node.
 *
 * A node that is frozen or cut off looks like one that has nothing to tell. So a linearizable read
 * picks the node for the stream, and another one checks that node every second.
 */
#include <ctype.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/keys/cli_child.h"
#include "tools/cli/keys/lock_key.h"
#include "tools/cli/retry_reasons.h"
#include "net/http/grpc.h"
#include "proto/election.pb-c.h"
#include "proto/pb.h"
#include "proto/pb_json.h"
#include "proto/rpc.pb-c.h"

enum { CHECK_MS = 1000 };

struct stream {
    struct cli *cli;
    const char *path;
    const struct ProtobufCMessage *request; /* opens it, each time with what it holds then */
    struct bytes key;         /* one that the stream shows, so that its user may read it */
    struct blob *after_check; /* sent after each check; NULL: it takes only one request */
    const struct ProtobufCMessageDescriptor *answer;
    int (*on_answer)(struct stream *s, const void *answer); /* gives an exit code */

    int code; /* the command ends when this is not CLI_OK */
    bool open;
    bool answered;  /* since the last check began */
    bool checking;  /* a check of the stream's node is open */
    bool healthy;   /* the node has passed its last check */
    int64_t before; /* `revision` when the last check began; no linearizable read is older */

    bool one_store;      /* the command must end if another store takes the place of the first */
    uint64_t cluster_id; /* 0 until a node has named it */
    int64_t revision;    /* the highest that any node has reported */
};

/* Ends the command if the header comes from another store. etcd may give a new store the old id, so
 * a revision below `revision_min` counts, too. */
static void expect_same_store(struct stream *s, const Api__ResponseHeader *header,
                              int64_t revision_min)
{
    if (!s->one_store || header == NULL || header->cluster_id == 0 || s->code != CLI_OK) {
        return;
    }
    const bool renamed = s->cluster_id != 0 && header->cluster_id != s->cluster_id;
    if (renamed || header->revision < revision_min) {
        s->code = cli_fail(s->cli, CLI_REFUSED,
                           "the store was replaced by another (%s), so this watch would miss "
                           "changes; read the keys with 'synod get', and watch again",
                           renamed ? "the cluster ID has changed" : "the revision has gone back");
    }
    s->cluster_id = header->cluster_id;
    s->revision = header->revision > s->revision ? header->revision : s->revision;
}

/* ---- Following a stream ---- */

static void on_message(void *ctx, const struct client_result *result)
{
    struct stream *s = ctx;
    if (s->code == CLI_OK && !s->cli->out_failed) {
        const void *answer = cli_decode(s->cli, result, s->answer);
        s->code = answer == NULL ? cli_fail_result(s->cli, result) : s->on_answer(s, answer);
        s->answered = true;
        cli_flush(s->cli);
    }
    if (s->code != CLI_OK || s->cli->out_failed || !s->open) {
        client_blocking_wake(s->cli->client);
    }
}

static void on_done(void *ctx, const struct client_result *result)
{
    struct stream *s = ctx;
    if (s->code == CLI_OK && cli_is_final(result) && !client_wants_login(result->text)) {
        s->code = cli_fail_result(s->cli, result);
    } else if (s->code == CLI_OK && result->status != GRPC_UNAVAILABLE) {
        cli_note("synod %s: the stream ended (%s: %s); resuming", s->cli->command->name,
                 grpc_status_name(result->status), result->text);
    }
    s->open = false;
    client_blocking_wake(s->cli->client);
}

/* Also notices a closed pipe when there is nothing to write to it. */
static bool goes_on(const struct stream *s)
{
    struct pollfd out = {.fd = STDOUT_FILENO};
    s->cli->out_failed |= poll(&out, 1, 0) > 0;
    return s->code == CLI_OK && !s->cli->out_failed;
}

/* Returns the read with which a check begins. */
static struct Api__RangeRequest check_begin(struct stream *s)
{
    struct Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    range.key = PB_DATA(s->key.size > 0 ? s->key : bytes_of("", 1));
    range.count_only = true;
    s->before = s->revision;
    return range;
}

static void check_end(struct stream *s, const struct client_result *result)
{
    const Api__RangeResponse *answer = cli_decode(s->cli, result, &api__range_response__descriptor);
    expect_same_store(s, answer == NULL ? NULL : answer->header, s->before);
}

static struct client_result find_node(struct stream *s)
{
    const struct client_request call = {.path = CLIENT_RANGE,
                                        .timeout_ms = s->cli->timeout_ms,
                                        .endpoint = CLIENT_ANY};
    const struct Api__RangeRequest range = check_begin(s);
    const struct client_result result = cli_try(s->cli, call, &range.base);
    check_end(s, &result);
    return result;
}

static void on_checked(void *ctx, const struct client_result *result)
{
    struct stream *s = ctx;
    check_end(s, result);
    s->checking = false;
    s->healthy = result->outcome == CLIENT_OK;
    client_blocking_wake(s->cli->client);
}

/* Returns whether the stream's node serves. It stops waiting for that once the stream has ended. */
static bool check_node(struct stream *s, int32_t endpoint)
{
    struct client *client = client_blocking_client(s->cli->client);
    const struct Api__RangeRequest range = check_begin(s);
    const struct client_request request = {.path = CLIENT_RANGE,
                                           .message = pb_blob(&range.base),
                                           .timeout_ms = s->cli->timeout_ms / 2 + 1,
                                           .endpoint = endpoint,
                                           .on_done = on_checked,
                                           .ctx = s};
    const uint64_t call = client_call(client, &request);
    blob_unref(request.message);
    s->checking = true;
    s->healthy = false;
    while (s->checking && s->open && goes_on(s)) {
        client_blocking_wait(s->cli->client, CHECK_MS, -1);
    }
    client_cancel(client, call);
    return s->healthy;
}

static void follow_at(struct stream *s, int32_t endpoint)
{
    struct client *client = client_blocking_client(s->cli->client);
    const struct client_request request = {
        .path = s->path,
        .message = pb_blob(s->request),
        .timeout_ms = CLI_FOREVER_MS,
        .endpoint = endpoint,
        .once = true,
        .needs_leader = true,
        .half_close = s->after_check == NULL,
        .on_message = on_message,
        .on_done = on_done,
        .ctx = s,
    };
    uint64_t call = client_call(client, &request);
    blob_unref(request.message);
    s->open = true;
    while (s->open && goes_on(s)) {
        client_blocking_wait(s->cli->client, CHECK_MS, -1);
        if (!s->open || !goes_on(s)) {
            break;
        }
        s->answered = false;
        bool healthy = check_node(s, endpoint);
        if (!healthy && !s->answered) { /* our work on an answer may have used up the time */
            break;
        }
        if (healthy && s->after_check != NULL) {
            ERR_IGNORE(client_send(client, call, s->after_check)); /* the next one will do */
        }
    }
    client_cancel(client, call);
}

/* Gives up only if no node serves at the start, or the user is refused. Gives an exit code. */
static int follow(struct stream *s)
{
    bool begun = false;
    bool waits = false;
    struct retry_reasons reasons = {0};
    s->code = cli_connect(s->cli);
    while (goes_on(s)) {
        struct client_result found = find_node(s);
        if (s->code != CLI_OK) {
            break;
        }
        if (found.outcome == CLIENT_OK) {
            if (waits) {
                cli_note("synod %s: resuming at %s", s->cli->command->name,
                         s->cli->endpoints[found.endpoint]);
            }
            reasons = (struct retry_reasons){0};
            follow_at(s, found.endpoint);
        } else if (!begun || cli_is_denied(found.text)) {
            return cli_fail_result(s->cli, &found);
        } else if (retry_reasons_add(&reasons, found.endpoint, found.text)) {
            cli_note("synod %s: no node is available (%s); still trying", s->cli->command->name,
                     found.text);
        }
        begun = true;
        waits = found.outcome != CLIENT_OK;
        client_blocking_wait(s->cli->client, goes_on(s) ? CLI_RETRY_MS : 0, -1);
    }
    return s->code;
}

/* ---- elect --listen ---- */

struct listener {
    struct stream stream;
    int64_t printed; /* mod_revision: a new stream repeats the current leader */
};

static int on_leader(struct stream *s, const void *answer)
{
    struct listener *l = container_of(s, struct listener, stream);
    const struct Api__LeaderResponse *leader = answer;
    if (leader->kv == NULL || leader->kv->mod_revision == l->printed) {
        return CLI_OK;
    }
    const int code = lock_key_check(s->cli, leader->kv);
    if (code != CLI_OK) {
        return code;
    }
    l->printed = leader->kv->mod_revision;
    if (s->cli->json) {
        cli_print_json(s->cli, &leader->base);
    } else {
        cli_print_kvs(s->cli, &leader->kv, 1);
    }
    return CLI_OK;
}

int cli_listen(struct cli *cli, const char *name)
{
    struct Api__LeaderRequest request = API__LEADER_REQUEST__INIT;
    struct listener l = {0};
    request.name = PB_DATA(bytes_str(name));
    l.stream = (struct stream){
        .cli = cli,
        .path = CLIENT_OBSERVE,
        .request = &request.base,
        .key = bytes_str(cli_format(cli, "%s/", name)),
        .answer = &api__leader_response__descriptor,
        .on_answer = on_leader,
    };
    return follow(&l.stream);
}

/* ---- watch ---- */

enum { WATCH_PREFIX, WATCH_FROM_KEY, WATCH_REV, WATCH_PREV_KV, WATCH_EXEC };

static const struct cli_flag watch_flags[] = {
    [WATCH_PREFIX] = {"prefix", 0, FLAG_SWITCH, NULL, "all keys that start with KEY", NULL},
    [WATCH_FROM_KEY] = {"from-key", 0, FLAG_SWITCH, NULL, "all keys greater than or equal to KEY",
                        NULL},
    [WATCH_REV] = {"rev", 0, FLAG_NUMBER, "REV", "start at this revision (0: the next)", NULL},
    [WATCH_PREV_KV] = {"prev-kv", 0, FLAG_SWITCH, NULL, "print the previous key and value first",
                       NULL},
    [WATCH_EXEC] = {"exec", 0, FLAG_TEXT, "COMMAND", "run this shell command for each event", NULL},
};

struct watch {
    struct stream stream;
    struct Api__WatchCreateRequest create; /* start_revision moves on with what was printed */
    const char *exec;
    uint32_t warned; /* a bit for each variable of `exec` whose absence was reported */
};

static const char *type_name(const struct Api__Event *event)
{
    return event->type == API__EVENT__EVENT_TYPE__PUT ? "PUT" : "DELETE";
}

static bool is_part_of_name(char c)
{
    return isalnum((unsigned char) c) || c == '_';
}

static bool names_variable(const char *command, const char *name)
{
    for (const char *at = command; (at = strstr(at, name)) != NULL; at++) {
        if ((at == command || !is_part_of_name(at[-1])) && !is_part_of_name(at[strlen(name)])) {
            return true;
        }
    }
    return false;
}

#define UNSET "%s cannot be set for revision %s, because it has a zero byte or exceeds 64 KiB"

/* A shell would take a missing variable for an empty one. Returns an exit code. */
static int check_variables(struct watch *w, const struct cli_child *child, const char *revision)
{
    for (uint32_t i = 0; i < child->variables_count; i++) {
        const char *name = child->variables[i].name;
        if (cli_variable_fits(&child->variables[i])) {
            continue;
        }
        if (names_variable(w->exec, name)) {
            return cli_fail(w->stream.cli, CLI_LOCAL,
                            UNSET ", so the command was not run; let it read values from stdin, or "
                                  "get such keys from -w json, and watch with --rev %s",
                            name, revision, revision);
        }
        if ((w->warned >> i & 1) == 0) {
            cli_note("synod watch: warning: " UNSET "; the command runs without it, also for later "
                     "events of this kind",
                     name, revision);
            w->warned |= 1U << i;
        }
    }
    return CLI_OK;
}

static int exec_event(struct watch *w, const struct Api__Event *event)
{
    struct cli *cli = w->stream.cli;
    char revision[24];
    (void) snprintf(revision, sizeof revision, "%" PRId64, event->kv->mod_revision); /* it fits */
    char *const argv[] = {"/bin/sh", "-c", (char *) (uintptr_t) w->exec, NULL};
    const struct cli_variable variables[] = {
        {"SYNOD_WATCH_EVENT_TYPE", bytes_str(type_name(event))},
        {"SYNOD_WATCH_REVISION", bytes_str(revision)},
        {"SYNOD_WATCH_KEY", PB_BYTES(event->kv->key)},
        {"SYNOD_WATCH_VALUE", PB_BYTES(event->kv->value)},
    };
    const struct cli_child child = {argv, variables, ARRAY_SIZE(variables)};
    cli_flush(cli);
    const int code = check_variables(w, &child, revision);
    if (code != CLI_OK) {
        return code;
    }
    int status = cli->out_failed ? 0 : cli_child_run(&child, PB_BYTES(event->kv->value));
    if (status != 0) {
        return cli_fail(cli, CLI_LOCAL,
                        "the command exited with status %d; to try again, watch with --rev %s",
                        status, revision);
    }
    return CLI_OK;
}

/* With etcdctl's names, which here are not those of the message. */
static void print_json(struct cli *cli, const struct Api__WatchResponse *response)
{
    struct json j = {.out = &cli->out};
    json_begin_object(&j, NULL);
    pb_json_write(&j, "Header", &response->header->base);
    json_begin_array(&j, "Events");
    for (size_t i = 0; i < response->n_events; i++) {
        pb_json_write(&j, NULL, &response->events[i]->base);
    }
    json_end_array(&j);
    json_end_object(&j);
    cli_print(cli, "\n");
}

static int take_events(struct watch *w, const struct Api__WatchResponse *response)
{
    struct cli *cli = w->stream.cli;
    int code = CLI_OK;
    if (cli->json) {
        print_json(cli, response);
    }
    for (size_t i = 0; i < response->n_events && code == CLI_OK; i++) {
        const struct Api__Event *event = response->events[i];
        if (event->kv == NULL) {
            return cli_fail(cli, CLI_REFUSED, "an event has no key; is it an etcd v3 server?");
        }
        if (!cli->json) {
            cli_print(cli, "%s\n", type_name(event));
            cli_print_kvs(cli, &event->prev_kv, event->prev_kv != NULL);
            cli_print_kvs(cli, &event->kv, 1);
        }
        if (w->exec != NULL) {
            code = exec_event(w, event);
        }
        /* Without fragments, a response holds whole revisions. */
        w->create.start_revision = event->kv->mod_revision + 1;
    }
    return code;
}

static int on_response(struct stream *s, const void *answer)
{
    struct watch *w = container_of(s, struct watch, stream);
    const struct Api__WatchResponse *response = answer;
    int64_t next = w->create.start_revision;
    expect_same_store(s, response->header, 0);
    if (s->code != CLI_OK) {
        return s->code;
    }
    if (response->compact_revision != 0 && response->cancel_reason[0] != '\0') {
        return cli_fail(s->cli, CLI_REFUSED,
                        "the server canceled the watch: %s; read the keys with 'synod get', or "
                        "watch what follows with --rev %" PRId64,
                        response->cancel_reason, response->compact_revision);
    }
    if (response->compact_revision != 0) {
        return cli_fail(s->cli, CLI_REFUSED,
                        "revision %" PRId64 " has been compacted; read the keys with 'synod get', "
                        "or watch what is left with --rev %" PRId64,
                        next, response->compact_revision);
    }
    if (response->canceled && client_wants_login(response->cancel_reason)) {
        s->open = false; /* the next check logs in, or fails */
        return CLI_OK;
    }
    if (response->canceled || response->header == NULL) {
        return cli_fail(s->cli, CLI_REFUSED, "the server canceled the watch: %s%s",
                        response->cancel_reason, cli_advice(s->cli, response->cancel_reason));
    }
    if (response->n_events > 0) {
        return take_events(w, response);
    }
    /* Progress keeps a watch of quiet keys ahead of compactions. */
    if (response->created ? next == 0 : response->header->revision >= next) {
        w->create.start_revision = response->header->revision + 1;
    }
    return CLI_OK;
}

static int run_watch(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    struct watch w = {.create = API__WATCH_CREATE_REQUEST__INIT, .exec = v[WATCH_EXEC].text};
    struct Api__WatchProgressRequest empty = API__WATCH_PROGRESS_REQUEST__INIT;
    struct Api__WatchRequest create = API__WATCH_REQUEST__INIT;
    struct Api__WatchRequest progress = API__WATCH_REQUEST__INIT;
    int code = cli_make_range(cli, args, v[WATCH_PREFIX].set, v[WATCH_FROM_KEY].set, &w.create.key,
                              &w.create.range_end);
    if (code != CLI_OK) {
        return code;
    }
    w.create.start_revision = v[WATCH_REV].number;
    w.create.prev_kv = v[WATCH_PREV_KV].set;
    create.request_union_case = API__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    create.create_request = &w.create;
    progress.request_union_case = API__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    progress.progress_request = &empty;
    w.stream = (struct stream){
        .cli = cli,
        .path = CLIENT_WATCH,
        .request = &create.base,
        .key = PB_BYTES(w.create.key),
        .after_check = pb_blob(&progress.base),
        .answer = &api__watch_response__descriptor,
        .on_answer = on_response,
        .one_store = true,
    };
    code = follow(&w.stream);
    blob_unref(w.stream.after_check);
    return code;
}

const struct cli_command cli_watch = {
    .group = "Keys and values",
    .name = "watch",
    .after_dashes =
        "is RANGE_END, not a command as in etcdctl; to run a command, give --exec COMMAND",
    .if_missing = "for all keys, give --prefix \"\"; ",
    CLI_WORDS("KEY [RANGE_END]", 1, 2, WORD_TEXT),
    .summary = "print the changes of a key, or of the keys of a range",
    .description =
        "Prints PUT or DELETE, the key and the value, each on its own line, until Ctrl-C. If its\n"
        "node dies, or is unavailable for half of --timeout, the watch resumes at another\n"
        "endpoint. No event is lost or repeated. If another store takes the place of the first,\n"
        "as after a restore, the watch ends with exit code 1.\n\n"
        "--exec runs one command at a time, and a command that fails ends the watch. It gets\n"
        "SYNOD_WATCH_EVENT_TYPE, SYNOD_WATCH_REVISION, SYNOD_WATCH_KEY and SYNOD_WATCH_VALUE. The\n"
        "value is also on its stdin. If a key or a value has a zero byte or exceeds 64 KiB, its\n"
        "variable is unset, and if COMMAND names it, the watch ends instead of running that.\n"
        "Unlike in etcdctl, a word after -- is a key, not a command.\n",
    .examples = "  synod watch greeting\n"
                "  synod watch --prefix user/ --rev 5 --prev-kv -w json\n"
                "  synod watch config --exec '[ $SYNOD_WATCH_EVENT_TYPE = DELETE ] || "
                "{ cat > app.conf && systemctl reload app; }'\n",
    CLI_FLAGS(watch_flags),
    .client = true,
    .run = run_watch,
};
