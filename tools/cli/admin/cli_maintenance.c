/*
 * cli_maintenance.c - defrag and hash: work that each node does for itself, and that takes long.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/member_finder.h"
#include "tools/cli/one_cluster.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    HASH_TRIES = 3,     /* a compaction may come between the answers */
    READ_MS = 1000,     /* for a node that may have no quorum */
    CATCH_UP_MS = 5000, /* for a member that lacks the revision */
};

struct node {
    struct sought_member member; /* Its id is 0 if any node at the endpoint will do. */
    const char *name;
    int32_t endpoint;
    struct cli_node_status is; /* with the first error of any call */
    void *answer;
};

struct nodes {
    struct node at[CLIENT_ENDPOINTS_MAX];
    uint32_t count;
};

static const char *address_of(const Api__Member *m)
{
    const char *url = m->n_clienturls > 0 ? m->clienturls[0] : "";
    return strncmp(url, "http://", 7) == 0 ? url + 7 : url;
}

static bool is_shared(const Api__MemberListResponse *list, const char *address)
{
    size_t members = 0;
    for (size_t i = 0; i < list->n_members; i++) {
        members += strcmp(address_of(list->members[i]), address) == 0;
    }
    return members > 1;
}

/* Makes a node for each member. It uses MemberList, so that the commands also work with etcd. */
static int list_members(struct cli *cli, struct nodes *nodes)
{
    Api__MemberListRequest request = API__MEMBER_LIST_REQUEST__INIT;
    const struct cli_question question = {.path = CLIENT_MEMBER_LIST,
                                          .request = &request.base,
                                          .answer = &api__member_list_response__descriptor};
    struct ProtobufCMessage *answer;
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    const uint32_t given = cli->endpoints_count;
    int code = cli_ask(cli, &question, &answer);
    if (code == CLI_OK) {
        code = cli_ask_status(cli, rows);
    }
    if (code == CLI_OK) {
        code = one_cluster_check(cli, rows, given);
    }
    if (code != CLI_OK) {
        return code;
    }
    client_blocking_free(cli->client); /* The next client repeats no call. */
    cli->client = NULL;
    const Api__MemberListResponse *list = (const Api__MemberListResponse *) answer;
    const uint64_t cluster = list->header == NULL ? 0 : list->header->cluster_id;
    for (size_t i = 0; code == CLI_OK && i < list->n_members && i < CLIENT_ENDPOINTS_MAX; i++) {
        const Api__Member *m = list->members[i];
        const char *url = address_of(m);
        if (m->islearner) {
            cli_note("skipping member %.60s: a learner does not accept this call", m->name);
        } else if (url[0] != '\0' || m->name[0] != '\0') { /* else it has never started */
            const struct sought_member member = {cluster, m->id, url, is_shared(list, url)};
            nodes->at[nodes->count++] = (struct node){.member = member, .name = m->name};
            code = member_finder_add(cli, rows, given, member);
        }
    }
    if (code == CLI_OK && nodes->count == 0) {
        return cli_fail(cli, CLI_REFUSED, "the node knows no members yet; see 'synod why'");
    }
    return code;
}

/* A node that hangs shows here, within the usual time-out. */
static int ask_status(struct cli *cli, struct nodes *nodes)
{
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    cli->once = true;
    int code = cli_ask_status(cli, rows);
    for (uint32_t i = 0; code == CLI_OK && i < nodes->count; i++) {
        struct node *n = &nodes->at[i];
        const struct found_member found = n->member.id == 0
                                              ? (struct found_member){(int32_t) i, rows[i]}
                                              : member_finder_find(cli, rows, n->member);
        *n = (struct node){n->member, n->name, found.endpoint, found.is, NULL};
    }
    return code;
}

/* A proxy may pass each call to another member, so the one that has answered is checked again. */
static void verify(struct cli *cli, struct node *n, const Api__ResponseHeader *header)
{
    if (n->member.id != 0 && header != NULL) {
        member_finder_verify(cli, header, n->member, &n->is);
        n->answer = n->is.outcome == CLIENT_OK ? n->answer : NULL;
    }
}

/* Asks these nodes at once, but none that has failed. */
static void ask(struct cli *cli, struct node *nodes, uint32_t nodes_count,
                const struct cli_question *question)
{
    struct client_request requests[CLIENT_ENDPOINTS_MAX];
    struct client_result results[CLIENT_ENDPOINTS_MAX];
    struct node *asked[CLIENT_ENDPOINTS_MAX];
    struct blob *message = pb_blob(question->request);
    uint32_t count = 0;
    for (struct node *n = nodes; n < nodes + nodes_count; n++) {
        if (n->is.outcome == CLIENT_OK) {
            const bool guest = (cli->guests >> n->endpoint & 1) != 0;
            asked[count] = n;
            requests[count++] = (struct client_request){.path = question->path,
                                                        .message = message,
                                                        .timeout_ms = cli->patience_ms,
                                                        .endpoint = n->endpoint,
                                                        .guest = guest};
        }
    }
    client_blocking_call(cli->client, requests, count, results);
    for (uint32_t i = 0; i < count; i++) {
        struct node *n = asked[i];
        n->answer = cli_unpack(cli, &results[i], question->answer);
        n->is.outcome = results[i].outcome;
        n->is.error = arena_strdup(&cli->arena, results[i].text);
        if (n->is.outcome == CLIENT_OK && n->answer == NULL) {
            n->is.outcome = CLIENT_REFUSED;
            n->is.error = "cannot decode the response; is this an etcd v3 server?";
        }
    }
    blob_unref(message);
}

/* Begins the node's JSON object or its line. False: it has failed, and all is said. */
static bool print_node(struct cli *cli, struct json *j, const struct node *n)
{
    bool good = n->is.outcome == CLIENT_OK;
    const char *endpoint = n->endpoint < 0 ? "-" : cli->endpoints[n->endpoint];
    const char *error = n->is.error;
    if (n->member.id != 0 && n->is.status == NULL) {
        error = cli_format(cli, "member %" PRIu64 " (%.60s) was not reached: %s", n->member.id,
                           n->name, error);
    }
    if (!cli->json) {
        cli_print(cli, "%.300s: ", endpoint);
        if (!good) {
            cli_advise(cli, cli_format(cli, "%s%s", error, cli_advice(cli, n->is.error)));
        }
        return good;
    }
    json_begin_object(j, NULL);
    json_text(j, "endpoint", bytes_str(endpoint));
    if (!good) {
        json_text(j, "error", bytes_str(error));
        json_end_object(j);
    }
    return good;
}

/* ---- defrag ---- */

/* After a linearizable read, the node has applied the compaction that the user has just made. */
static void catch_up(struct cli *cli, int32_t endpoint)
{
    Api__MemberListRequest request = API__MEMBER_LIST_REQUEST__INIT;
    const struct client_request call = {.path = CLIENT_MEMBER_LIST,
                                        .timeout_ms = READ_MS,
                                        .endpoint = endpoint};
    request.linearizable = true;
    (void) cli_try(cli, call, &request.base); /* else it frees what it knows to be garbage */
}

static void defragment(struct cli *cli, struct json *j, struct node *n)
{
    Api__DefragmentRequest request = API__DEFRAGMENT_REQUEST__INIT;
    Api__StatusRequest status = API__STATUS_REQUEST__INIT;
    if (n->is.outcome == CLIENT_OK) {
        catch_up(cli, n->endpoint);
    }
    ask(cli, n, 1,
        &(struct cli_question){.path = CLIENT_DEFRAGMENT,
                               .request = &request.base,
                               .answer = &api__defragment_response__descriptor});
    const Api__DefragmentResponse *done = n->answer;
    verify(cli, n, done == NULL ? NULL : done->header);
    ask(cli, n, 1,
        &(struct cli_question){.path = CLIENT_STATUS,
                               .request = &status.base,
                               .answer = &api__status_response__descriptor});
    const Api__StatusResponse *after = n->answer;
    verify(cli, n, after == NULL ? NULL : after->header);
    if (!print_node(cli, j, n)) {
        return;
    }
    if (cli->json) {
        json_i64(j, "before", n->is.status->dbsize);
        json_i64(j, "after", after->dbsize);
        json_i64(j, "in_use", after->dbsizeinuse);
        json_end_object(j);
    } else {
        cli_print(cli, "%s before, %s now, %s in use\n", cli_size(cli, n->is.status->dbsize),
                  cli_size(cli, after->dbsize), cli_size(cli, after->dbsizeinuse));
    }
}

static int run_defrag(struct cli *cli, const struct cli_args *args)
{
    struct nodes nodes = {.count = args->values[0].set ? 0 : cli->endpoints_count};
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    struct json j = {.out = &cli->out};
    int code = args->values[0].set ? list_members(cli, &nodes) : CLI_OK;
    code = code != CLI_OK ? code : ask_status(cli, &nodes);
    if (code != CLI_OK) {
        return code;
    }
    if (cli->json) {
        json_begin_array(&j, NULL);
    }
    for (uint32_t i = 0; i < nodes.count; i++) {
        defragment(cli, &j, &nodes.at[i]);
        cli_flush(cli);
        rows[i] = nodes.at[i].is;
    }
    if (cli->json) {
        json_end_array(&j);
        cli_print(cli, "\n");
    }
    return cli_status_exit(rows, nodes.count);
}

static const struct cli_flag defrag_flags[] = {
    {"cluster", 0, FLAG_SWITCH, NULL, "all members, not only the endpoints", NULL},
};

const struct cli_command cli_defrag = {
    .group = "Nodes and clusters",
    .name = "defrag",
    .no_failover = true,
    .summary = "return the space of compacted revisions to the file system",
    .description =
        "Each node in --endpoints rewrites its state database in turn, and keeps serving\n"
        "meanwhile. Only what 'synod compact' has dropped is freed. If a node fails, the exit\n"
        "code is not 0. A node keeps defragmenting even if the command times out.\n"
        "The default timeout per node is " HELP_NUMBER(CLI_LONG_TIMEOUT_MINUTES) " minutes.\n",
    .examples = "  synod defrag --cluster\n",
    CLI_FLAGS(defrag_flags),
    .client = true,
    .run = run_defrag,
};

/* ---- hash ---- */

/* A revision of 0 becomes the newest. Waits a while until all that answer have it. */
static int await_revision(struct cli *cli, struct nodes *nodes, int64_t *revision)
{
    uint64_t until_ms = cli_now_ms() + u64_max(CATCH_UP_MS, cli->timeout_ms);
    for (;;) {
        int64_t oldest = INT64_MAX;
        int64_t newest = 0;
        int code = ask_status(cli, nodes);
        for (uint32_t i = 0; code == CLI_OK && i < nodes->count; i++) {
            if (nodes->at[i].is.outcome == CLIENT_OK) {
                int64_t has = nodes->at[i].is.status->header->revision;
                oldest = has < oldest ? has : oldest;
                newest = has > newest ? has : newest;
            }
        }
        *revision = *revision != 0 ? *revision : newest;
        if (oldest >= *revision || newest < *revision || cli_now_ms() >= until_ms) {
            return code;
        }
        client_blocking_wait(cli->client, CLI_RETRY_MS, -1);
    }
}

struct verdict {
    uint32_t compared; /* the most members that have one compact revision */
    bool differ;
    bool denied;
    bool moving; /* a compaction came in between */
};

/* Only hashes with the same compact revision say anything about each other. */
static struct verdict judge(const struct cli *cli, const struct nodes *nodes)
{
    struct verdict v = {0};
    for (uint32_t i = 0; i < nodes->count; i++) {
        const Api__HashKVResponse *a = nodes->at[i].answer;
        uint32_t peers = 0;
        v.differ |= nodes->at[i].is.responder == RESPONDER_OTHER_CLUSTER;
        v.denied |= cli_is_denied(nodes->at[i].is.error) &&
                    (cli->guests >> nodes->at[i].endpoint & 1) == 0;
        v.moving |= client_cause_of(nodes->at[i].is.error) == ERR_COMPACTED;
        for (uint32_t k = 0; a != NULL && k < nodes->count; k++) {
            const Api__HashKVResponse *b = nodes->at[k].answer;
            bool comparable = b != NULL && b->compact_revision == a->compact_revision;
            peers += comparable;
            v.differ |= comparable && b->hash != a->hash;
            v.moving |= b != NULL && !comparable;
        }
        v.compared = peers > v.compared ? peers : v.compared;
    }
    return v;
}

static void print_hashes(struct cli *cli, struct json *j, const struct nodes *nodes)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        const Api__HashKVResponse *r = nodes->at[i].answer;
        if (!print_node(cli, j, &nodes->at[i])) {
            continue;
        }
        uint64_t id = nodes->at[i].is.status->header->member_id;
        if (cli->json) {
            json_u64(j, "member", id);
            json_u64(j, "hash", r->hash);
            json_i64(j, "compact_revision", r->compact_revision);
            json_end_object(j);
        } else if (r->compact_revision < 0) {
            cli_print(cli, "member %" PRIu64 " has hash %" PRIu32 " (never compacted)\n", id,
                      r->hash);
        } else {
            cli_print(cli,
                      "member %" PRIu64 " has hash %" PRIu32 " (compacted at revision %" PRId64
                      ")\n",
                      id, r->hash, r->compact_revision);
        }
    }
}

static int print_verdict(struct cli *cli, const struct nodes *nodes, int64_t revision)
{
    struct verdict v = judge(cli, nodes);
    bool all = v.compared == nodes->count;
    struct json j = {.out = &cli->out};
    if (cli->json) {
        json_begin_object(&j, NULL);
        json_text(&j, "verdict", bytes_str(v.differ ? "different" : all ? "equal" : "incomplete"));
        json_i64(&j, "revision", revision);
        json_begin_array(&j, "members");
    }
    print_hashes(cli, &j, nodes);
    if (cli->json) {
        json_end_array(&j);
        json_end_object(&j);
        cli_print(cli, "\n");
    } else if (v.differ) {
        cli_print(cli,
                  "different: the members disagree at revision %" PRId64 "; copy the data "
                  "directory of the one that differs, then see 'synod help member replace'\n",
                  revision);
    } else {
        cli_print(cli, "%s: %u of %u members agree at revision %" PRId64 "\n",
                  all ? "equal" : "incomplete", v.compared, nodes->count, revision);
    }
    return v.differ || v.denied ? CLI_REFUSED : all ? CLI_OK : CLI_TIMED_OUT;
}

static int run_hash(struct cli *cli, const struct cli_args *args)
{
    struct nodes nodes = {0};
    Api__HashKVRequest request = API__HASH_KVREQUEST__INIT;
    const struct cli_question question = {.path = CLIENT_HASH_KV,
                                          .request = &request.base,
                                          .answer = &api__hash_kvresponse__descriptor};
    int code = list_members(cli, &nodes);
    for (uint32_t tries = 1; code == CLI_OK; tries++) {
        request.revision = args->values[0].set ? args->values[0].number : 0;
        code = await_revision(cli, &nodes, &request.revision);
        if (code != CLI_OK) {
            break;
        }
        ask(cli, nodes.at, nodes.count, &question);
        for (struct node *n = nodes.at; n < nodes.at + nodes.count; n++) {
            const Api__HashKVResponse *hash = n->answer;
            verify(cli, n, hash == NULL ? NULL : hash->header);
        }
        struct verdict v = judge(cli, &nodes);
        if (v.differ || !v.moving || tries == HASH_TRIES) {
            return print_verdict(cli, &nodes, request.revision);
        }
        client_blocking_wait(cli->client, CLI_RETRY_MS, -1);
    }
    return code;
}

static const struct cli_flag hash_flags[] = {
    {"rev", 0, FLAG_NUMBER, "N", "compare at this revision (default: the newest)", NULL},
};

const struct cli_command cli_hash = {
    .group = "Nodes and clusters",
    .name = "hash",
    .summary = "check that all members have the same keys on their disks",
    .description =
        "Each member reads its keys and their history from its disk, up to one revision, and\n"
        "hashes them. The cluster keeps serving meanwhile. Members are looked for at their\n"
        "advertised addresses and at --endpoints.\n"
        "The exit code is 0 if all agree, 1 if two differ, and 4 if some could not be compared.\n"
        "The default timeout is " HELP_NUMBER(CLI_LONG_TIMEOUT_MINUTES) " minutes.\n",
    .examples = "  synod hash\n"
                "  synod hash -w json | jq -r .verdict\n",
    CLI_FLAGS(hash_flags),
    .client = true,
    .run = run_hash,
};
