/*
 * cli_status.c - status and member list: what the nodes say of themselves and of each other.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/json.h"
#include "consensus/configuration.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/member_finder.h"
#include "tools/cli/one_cluster.h"
#include "kv/why/why.h"
#include "proto/configuration.pb-c.h"
#include "proto/pb.h"
#include "proto/pb_json.h"
#include "proto/refusal.h"
#include "proto/rpc.pb-c.h"

enum { STATUS_COLUMNS = 17, MEMBER_COLUMNS = 7 };

static const char *const status_heads[STATUS_COLUMNS] = {
    "ENDPOINT", "NODE",   "NAME",    "CONFIG",  "ENGINE",   "ROLE",
    "TERM",     "LEADER", "COMMIT",  "APPLIED", "REVISION", "STATE HASH",
    "LAG",      "SCRUB",  "VERSION", "FORMAT",  "DB SIZE",
};

/* A narrow terminal loses these columns, from the first on. */
static const char *const status_optional[] = {
    "SCRUB",   "FORMAT", "VERSION", "CONFIG", "STATE HASH",
    "APPLIED", "COMMIT", "TERM",    "LEADER", "NODE",
};

/* ---- Asking ---- */

/* Asks the endpoints from `first` on, all at once, for their status and their members.
 * `again`: only those that have answered before. */
static int ask_from(struct cli *cli, uint32_t first, bool again, struct cli_node_status *rows)
{
    uint32_t asked[CLIENT_ENDPOINTS_MAX];
    struct client_request requests[2 * CLIENT_ENDPOINTS_MAX];
    struct client_result results[2 * CLIENT_ENDPOINTS_MAX];
    Api__ConfigurationRequest local = API__CONFIGURATION_REQUEST__INIT;
    uint32_t count = 0;
    int code = cli_connect(cli);
    if (code != CLI_OK) {
        return code;
    }
    for (uint32_t i = first; i < cli->endpoints_count; i++) {
        if (!again || rows[i].known != NULL) {
            asked[count++] = i;
        }
    }
    if (count == 0) {
        return CLI_OK;
    }
    local.local = true;
    struct blob *empty = blob_new(0); /* a StatusRequest has no fields */
    struct blob *members = pb_blob(&local.base);
    for (uint32_t i = 0; i < 2 * count; i++) {
        requests[i] = (struct client_request){
            .path = i < count ? CLIENT_STATUS : CLIENT_CONFIGURATION,
            .message = i < count ? empty : members,
            .timeout_ms = cli->timeout_ms,
            .endpoint = (int32_t) asked[i % count],
            .public = true,
            .guest = (cli->guests >> asked[i % count] & 1) != 0,
        };
    }
    client_blocking_call(cli->client, requests, 2 * count, results);
    for (uint32_t i = 0; i < count; i++) {
        const Api__StatusResponse *s =
            cli_unpack(cli, &results[i], &api__status_response__descriptor);
        struct cli_node_status *row = &rows[asked[i]];
        *row = (struct cli_node_status) {.outcome = results[i].outcome,
                                         .failure = results[i].failure,
                                         .error = arena_strdup(&cli->arena, results[i].text)};
        if (s != NULL && s->header != NULL) {
            row->status = s;
            row->known =
                cli_unpack(cli, &results[count + i], &api__configuration_response__descriptor);
        } else if (row->outcome == CLIENT_OK) {
            row->outcome = CLIENT_REFUSED;
            row->error = "cannot decode the response; is this an etcd v3 server?";
        }
    }
    blob_unref(empty);
    blob_unref(members);
    return CLI_OK;
}

int cli_ask_status(struct cli *cli, struct cli_node_status *rows)
{
    return ask_from(cli, 0, false, rows);
}

/* ---- The quorum ---- */

STATIC_ASSERT((int) CLIENT_ENDPOINTS_MAX <= (int) WHY_VIEWS_MAX, "each row becomes a view");

struct why_views cli_views(const struct cli *cli, const struct cli_node_status *rows)
{
    struct why_views views = {.count = cli->endpoints_count,
                              .utc_offset_s = cli->env->utc_offset_s};
    for (uint32_t i = 0; i < views.count; i++) {
        views.at[i] = (struct why_view){rows[i].status, rows[i].known};
    }
    return views;
}

/* The row of the best witness; NULL: there is none. */
static const struct cli_node_status *witness_of(const struct cli *cli,
                                                const struct cli_node_status *rows)
{
    const struct why_views views = cli_views(cli, rows);
    const struct why_view *witness = why_quorum(&views).witness;
    return witness == NULL ? NULL : rows + (witness - views.at);
}

int cli_print_quorum(struct cli *cli, const struct cli_node_status *rows)
{
    const struct why_views views = cli_views(cli, rows);
    const struct why_quorum q = why_quorum(&views);
    if (q.witness == NULL) {
        return cli_status_exit(rows, cli->endpoints_count); /* nobody answers, or etcd does */
    }
    if (!cli->json) {
        cli_advise(cli, why_verdict(&q, &cli->arena));
    }
    return q.serves ? CLI_OK : CLI_REFUSED;
}

/* ---- From endpoints to members ---- */

int cli_ask_members(struct cli *cli, struct cli_node_status *rows)
{
    uint32_t given = cli->endpoints_count;
    int code = ask_from(cli, 0, false, rows);
    const struct cli_node_status *witness = code == CLI_OK ? witness_of(cli, rows) : NULL;
    if (witness == NULL) {
        return code;
    }
    const struct cli_node_status first_view = *witness;
    code = member_finder_add_missing(cli, rows, (uint32_t) (witness - rows));
    if (code == CLI_OK) {
        code = ask_from(cli, given, false, rows);
    }
    /* The others spoke a whole time-out ago, perhaps before they missed the silent node. */
    for (uint32_t i = 0; code == CLI_OK && i < cli->endpoints_count; i++) {
        if (rows[i].outcome == CLIENT_TIMED_OUT) {
            code = ask_from(cli, 0, true, rows);
            break;
        }
    }
    member_finder_name_missing(cli, rows, given, first_view);
    return code;
}

/* ---- status ---- */

/* Whether the member has answered at the endpoint, or should have. */
static bool is_at(const Api__ConfigurationMember *m, const char *endpoint,
                  const struct cli_node_status *row)
{
    if (row->status == NULL && row->missing != 0) {
        return row->missing == m->id;
    }
    return row->status != NULL ? row->status->header->member_id == m->id
                               : strcmp(m->client, cli_without_scheme(endpoint)) == 0;
}

/* The member at endpoint `i`, as its node or else the witness knows it; NULL: unknown. */
static const Api__ConfigurationMember *member_of(const struct cli *cli,
                                                 const struct cli_node_status *rows, uint32_t i)
{
    const struct cli_node_status *teller =
        rows[i].status != NULL ? &rows[i] : witness_of(cli, rows);
    for (size_t k = 0; teller != NULL && teller->known != NULL && k < teller->known->n_members;
         k++) {
        if (is_at(teller->known->members[k], cli->endpoints[i], &rows[i])) {
            return teller->known->members[k];
        }
    }
    return NULL;
}

static const char *name_of(const Api__ConfigurationMember *m)
{
    return m == NULL || m->name[0] == '\0' ? "-" : m->name;
}

static void add_dead_row(struct cli *cli, struct cli_table *t, const struct cli_node_status *row,
                         const Api__ConfigurationMember *m)
{
    bool beyond = m != NULL && m->beyond_log;
    if (m != NULL) {
        cli_table_add(t, "%u", m->id);
    } else {
        cli_table_add(t, "-");
    }
    cli_table_add(t, "%s", name_of(m));
    for (uint32_t i = 3; i < STATUS_COLUMNS - 1; i++) {
        cli_table_add(t, "%s", beyond && strcmp(status_heads[i], "LAG") == 0 ? ">log" : "-");
    }
    cli_table_add(t, "%s%s%s",
                  row->outcome == CLIENT_TIMED_OUT ? "no response in time" : row->error,
                  row->outcome == CLIENT_REFUSED ? cli_advice(cli, row->error) : "",
                  beyond                      ? "; it will need a snapshot"
                  : m != NULL && why_hears(m) ? "; but its peers hear it"
                                              : "");
}

/* A plain etcd has no extension fields: its role follows from the leader's id. */
static const char *role_of(const struct Api__StatusResponse *s)
{
    if (s->islearner) {
        return "learner";
    }
    return s->leader == s->header->member_id ? "leader" : "follower";
}

/* What the node says is wrong, and what is nearly full. */
static const char *describe_errors(struct cli *cli, const struct Api__StatusResponse *s)
{
    const char *text = cli_join(cli, (const char *const *) s->errors, s->n_errors, "; ");
    if (strcmp(s->synod_engine, "paxos") == 0 && condition_in(text) == CONDITION_NO_LEADER) {
        text = cli_format(cli, "no quorum%s", text + strlen(REFUSAL_NO_LEADER));
    }
    const struct {
        const char *name;
        uint64_t percent;
    } levels[] = {{"quota", s->synod_quota_percent}, {"disk", u64_min(s->synod_disk_percent, 100)},
                  {"memory", s->synod_memory_percent}};
    for (size_t i = 0; i < ARRAY_SIZE(levels); i++) {
        if (levels[i].percent >= WHY_NEARLY_FULL_PERCENT) {
            text = cli_format(cli, "%s%s%s at %" PRIu64 " %%", text, text[0] == '\0' ? "" : "; ",
                              levels[i].name, levels[i].percent);
        }
    }
    return text;
}

static void add_row(struct cli *cli, struct cli_table *t, const char *name,
                    const struct Api__StatusResponse *s, uint64_t commit_max)
{
    bool synod = s->synod_engine[0] != '\0';
    const char *errors = describe_errors(cli, s);
    cli_table_add(t, synod ? "%" PRIu64 : "%" PRIx64, s->header->member_id);
    cli_table_add(t, "%s", name);
    if (synod) {
        cli_table_add(t, "%" PRIu32, s->synod_configuration);
        cli_table_add(t, "%s", s->synod_engine);
        cli_table_add(t, "%s", s->synod_role);
    } else {
        cli_table_add(t, "-");
        cli_table_add(t, "etcd %s", s->version);
        cli_table_add(t, "%s", role_of(s));
    }
    cli_table_add(t, "%s", why_epoch(s, &cli->arena));
    if (s->leader == 0) {
        cli_table_add(t, "none");
    } else {
        cli_table_add(t, synod ? "%" PRIu64 : "%" PRIx64, s->leader);
    }
    cli_table_add(t, "%" PRIu64, s->raftindex);
    cli_table_add(t, "%" PRIu64, s->raftappliedindex);
    cli_table_add(t, "%" PRId64, s->header->revision);
    if (s->synod_state_hash != 0) { /* only root sees it */
        cli_table_add(t, "%016" PRIx64, s->synod_state_hash);
    } else {
        cli_table_add(t, "-");
    }
    cli_table_add(t, "%" PRIu64, commit_max - u64_min(commit_max, s->raftappliedindex));
    if (s->synod_scrub_percent != 0) {
        cli_table_add(t, "%" PRIu32 "%%", s->synod_scrub_percent);
    } else {
        cli_table_add(t, "%s", s->synod_scrub_rounds != 0 ? "done" : "-");
    }
    cli_table_add(t, "%.20s", s->synod_format != 0 ? s->synod_version : "-");
    cli_table_add(t, s->synod_format != 0 ? "%u/%u" : "-", s->synod_format, s->synod_format_max);
    cli_table_add(t, "%s", cli_size(cli, s->dbsize));
    if (errors[0] != '\0') {
        cli_table_remark(t, errors);
    }
}

/* A ballot in the thousands after a few writes looks like a fault, so people get the reason. */
static void explain_ballots(struct cli *cli, const struct cli_node_status *rows)
{
    enum { SURPRISING_ROUND = 100 };
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        const Api__StatusResponse *s = rows[i].status;
        if (s != NULL && strcmp(s->synod_engine, "paxos") == 0 &&
            ballot_round(epoch_local(s->raftterm)) >= SURPRISING_ROUND) {
            cli_advise(cli, cli_format(cli,
                                       "TERM %s is a ballot (round.node). A restart skips many "
                                       "rounds, so that no ballot is used twice.",
                                       why_epoch(s, &cli->arena)));
            return;
        }
    }
}

void cli_print_status(struct cli *cli, const struct cli_node_status *rows)
{
    struct cli_table t = cli_table_make(cli, status_heads, STATUS_COLUMNS, cli->endpoints_count);
    uint64_t commit_max = 0;
    t.optional = status_optional;
    t.optional_count = ARRAY_SIZE(status_optional);
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        if (rows[i].outcome == CLIENT_OK) {
            commit_max = u64_max(commit_max, rows[i].status->raftindex);
        }
    }
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        const Api__ConfigurationMember *m = member_of(cli, rows, i);
        cli_table_add(&t, "%s", cli->endpoints[i]);
        if (rows[i].outcome == CLIENT_OK) {
            add_row(cli, &t, name_of(m), rows[i].status, commit_max);
        } else {
            add_dead_row(cli, &t, &rows[i], m);
        }
    }
    cli_table_print(&t);
    /* Scripts would take the line for a row, and a narrow terminal has no such column. */
    if (cli->columns > 0 && cli_table_shows(&t, "TERM")) {
        explain_ballots(cli, rows);
    }
}

static void print_round_trips(struct cli *cli, const struct cli_node_status *rows)
{
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        if (rows[i].known != NULL && rows[i].known->n_members > 1) {
            cli_advise(cli, cli_format(cli, "round trips from %.64s: %s",
                                       name_of(member_of(cli, rows, i)),
                                       why_round_trips(rows[i].known, &cli->arena)));
        }
    }
}

static void write_round_trips(struct json *j, const Api__ConfigurationResponse *known)
{
    json_begin_array(j, "RoundTrips");
    for (size_t i = 0; i < known->n_members; i++) {
        const Api__ConfigurationMember *m = known->members[i];
        if (m->round_trip_us != 0 && why_hears(m)) {
            json_begin_object(j, NULL);
            json_u64(j, "member", m->id);
            json_u64(j, "round_trip_us", m->round_trip_us);
            json_end_object(j);
        }
    }
    json_end_array(j);
}

void cli_write_status(struct json *j, const char *endpoint, const struct cli_node_status *row)
{
    json_text(j, "Endpoint", bytes_str(endpoint));
    if (row->outcome == CLIENT_OK) {
        pb_json_write(j, "Status", &row->status->base);
    } else {
        json_text(j, "Error", bytes_str(row->error));
        if (row->missing != 0) {
            json_u64(j, "Member", row->missing);
        }
    }
    if (row->known != NULL) {
        write_round_trips(j, row->known);
    }
    if (row->known != NULL && row->known->log_store[0] != '\0') {
        json_begin_object(j, "Stores");
        json_text(j, "log", bytes_str(row->known->log_store));
        json_text(j, "state", bytes_str(row->known->state_store));
        json_end_object(j);
    }
}

static void print_status_json(struct cli *cli, const struct cli_node_status *rows)
{
    struct json j = {.out = &cli->out};
    json_begin_array(&j, NULL);
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        json_begin_object(&j, NULL);
        cli_write_status(&j, cli->endpoints[i], &rows[i]);
        json_end_object(&j);
    }
    json_end_array(&j);
    cli_print(cli, "\n");
}

/* All reachable: 0. None: as for any other command. Some: 1. */
int cli_status_exit(const struct cli_node_status *rows, uint32_t count)
{
    uint32_t good = 0;
    uint32_t refused = 0;
    uint32_t unreachable = 0;
    for (uint32_t i = 0; i < count; i++) {
        good += rows[i].outcome == CLIENT_OK;
        refused += rows[i].outcome == CLIENT_REFUSED;
        unreachable += rows[i].outcome == CLIENT_UNREACHABLE;
    }
    if (good == count) {
        return CLI_OK;
    }
    if (good > 0 || refused == count) {
        return CLI_REFUSED;
    }
    return unreachable > 0 ? CLI_UNREACHABLE : CLI_TIMED_OUT;
}

static const struct cli_flag status_flags[] = {
    {"round-trips", 0, FLAG_SWITCH, NULL,
     "show the round-trip times even if stdout is not a terminal", NULL},
};

/* The nodes of a local cluster are found in any order. The default endpoint stays first. */
static void sort_rows(struct cli *cli, struct cli_node_status *rows)
{
    for (uint32_t i = 1; i < cli->endpoints_count; i++) {
        for (uint32_t k = i; k > (cli->endpoints_given ? 0 : 1); k--) {
            const Api__ConfigurationMember *above = member_of(cli, rows, k - 1);
            const Api__ConfigurationMember *below = member_of(cli, rows, k);
            if (above == NULL || below == NULL || above->id <= below->id) {
                break;
            }
            const struct cli_node_status row = rows[k];
            const char *endpoint = cli->endpoints[k];
            rows[k] = rows[k - 1];
            cli->endpoints[k] = cli->endpoints[k - 1];
            rows[k - 1] = row;
            cli->endpoints[k - 1] = endpoint;
        }
    }
}

static int run_status(struct cli *cli, const struct cli_args *args)
{
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    const uint32_t given = cli->endpoints_count;
    int code = cli_ask_members(cli, rows);
    if (code != CLI_OK) {
        return code;
    }
    const char *separate = one_cluster_compare(cli, rows, given);
    if (!cli->endpoints_given || (cli->aim[COMMON_DIR] && !cli->aim[COMMON_ENDPOINTS])) {
        sort_rows(cli, rows);
    }
    if (cli->json) {
        print_status_json(cli, rows);
    } else {
        cli_print_status(cli, rows);
    }
    /* Scripts take every line between the first and the last for a row of the table. */
    if (!cli->json && (args->values[0].set || isatty(STDOUT_FILENO))) {
        print_round_trips(cli, rows);
    }
    if (separate != NULL) {
        cli_print(cli, "%s", cli->json ? "" : ONE_CLUSTER_VERDICT "\n");
        return cli_fail(cli, CLI_REFUSED, "%s", separate);
    }
    code = cli_print_quorum(cli, rows);
    const struct why_views views = cli_views(cli, rows);
    const struct why_quorum q = why_quorum(&views);
    return code == CLI_OK && (q.alarm != NULL || q.stuck > 0) ? CLI_REFUSED : code;
}

const struct cli_command cli_status = {
    .group = "Nodes and clusters",
    .name = "status",
    .summary = "show the state of every node, and whether there is a quorum",
    .description =
        "Queries --endpoints, then the other members, and prints a row for each. The last line\n"
        "shows how many voters are connected and who leads. The exit code is 0 if the cluster has\n"
        "a quorum, a leader if the engine uses one, no active alarm and no stuck writes.\n"
        "Otherwise it is 1, or 3 or 4 if no endpoint responds. Endpoints of different clusters\n"
        "give 1. The exit code ignores damage, so use 'synod why' for health checks.\n\n"
        "CONFIG is the number of the node's configuration, and TERM the term or highest ballot\n"
        "(round.node) within it. LEADER is the id of the node that it follows. LAG counts the\n"
        "committed entries that it has not applied yet; '>log' means that the others have trimmed\n"
        "them. Nodes that have applied the same index have the same STATE HASH; while auth is on,\n"
        "only root sees it. SCRUB shows how far the node has reread its files. FORMAT shows the\n"
        "cluster's format and the newest that the node supports. A '!' introduces alarms, damage,\n"
        "a hung disk, and a quota or disk that is 80% full. Under Basic Paxos, a restart skips\n"
        "many rounds, so that no ballot is used twice.\n\n"
        "On a terminal, the round-trip times from each node to its peers follow the table. 'synod\n"
        "why' explains what is wrong. A narrow terminal gets fewer columns; -w table shows all.\n",
    .examples = "  synod status\n"
                "  synod status --endpoints 10.0.0.1:2379,10.0.0.2:2379\n"
                "  synod status -w json | jq '.[].Status.leader'\n",
    .client = true,
    CLI_FLAGS(status_flags),
    .run = run_status,
};

/* ---- member list ---- */

static const char *state_of(const Api__ConfigurationMember *m)
{
    if (m->invited) {
        return "invited";
    }
    return m->ready ? "ready" : m->answers ? "behind" : "silent";
}

/* For an observer, why it is one. */
static const char *part_of(const Api__ConfigurationMember *m, uint32_t voters)
{
    switch (m->suffrage) {
    case API__CONFIGURATION_MEMBER__SUFFRAGE__VOTER:
        return "voter";
    case API__CONFIGURATION_MEMBER__SUFFRAGE__LEARNER:
        return "learner: waits for 'synod member promote'";
    default:
        break;
    }
    if (voters >= VOTERS_MAX) {
        return "standby: the cluster has the maximum number of voters";
    }
    if (m->suffrage == API__CONFIGURATION_MEMBER__SUFFRAGE__STANDBY && voters % 2 == 1) {
        return "standby: its vote alone would make the number of voters even";
    }
    return "observer: becomes a voter once it has caught up";
}

static const char *priority_of(struct cli *cli, const Api__ConfigurationMember *m)
{
    switch (m->priority_source) {
    case API__CONFIGURATION_MEMBER__PRIORITY_SOURCE__FILE:
        return cli_format(cli, "%u", m->priority);
    case API__CONFIGURATION_MEMBER__PRIORITY_SOURCE__CLUSTER:
        return cli_format(cli, "%u(set)", m->priority);
    default:
        return "?";
    }
}

static bool uses_priorities(const Api__ConfigurationResponse *c)
{
    for (size_t i = 0; i < c->n_members; i++) {
        if (c->members[i]->priority != 0 ||
            c->members[i]->priority_source == API__CONFIGURATION_MEMBER__PRIORITY_SOURCE__CLUSTER) {
            return true;
        }
    }
    return false;
}

static void print_members(struct cli *cli, const Api__ConfigurationResponse *c)
{
    const bool ranked = uses_priorities(c);
    const char *const heads[MEMBER_COLUMNS] = {
        "ID", "NAME", "PEER", "CLIENT", "STATE", ranked ? "PRIORITY" : "ROLE", "ROLE"};
    struct cli_table t = cli_table_make(cli, heads, MEMBER_COLUMNS - !ranked, c->n_members);
    uint32_t voters = 0;
    uint32_t ready = 0;
    for (size_t i = 0; i < c->n_members; i++) {
        bool votes = c->members[i]->suffrage == API__CONFIGURATION_MEMBER__SUFFRAGE__VOTER;
        voters += votes;
        ready += votes && c->members[i]->ready;
    }
    for (size_t i = 0; i < c->n_members; i++) {
        const Api__ConfigurationMember *m = c->members[i];
        const char *texts[] = {m->name, m->peer, m->client, state_of(m)};
        cli_table_add(&t, "%u", m->id);
        for (size_t k = 0; k < ARRAY_SIZE(texts); k++) {
            cli_table_add(&t, "%s", texts[k][0] == '\0' ? "-" : texts[k]);
        }
        if (ranked) {
            cli_table_add(&t, "%s", priority_of(cli, m));
        }
        cli_table_add(&t, "%s%s", part_of(m, voters), m->id == c->leader ? ", leads" : "");
    }
    cli_table_print(&t);
    cli_print_formats(cli, c);
    cli_print(cli,
              "configuration %u (%.60s), as member %u sees it: %u of %u voters ready, %u needed\n",
              c->number, c->engine, c->node, ready, voters, voters / 2 + 1);
}

static int run_member_list(struct cli *cli, const struct cli_args *args)
{
    const Api__ConfigurationResponse *known = NULL;
    int code = cli_read_configuration(cli, true, &known);
    (void) args;
    if (code == CLI_OK && cli->json) {
        cli_print_json(cli, &known->base);
    } else if (code == CLI_OK) {
        print_members(cli, known);
    }
    return code;
}

const struct cli_command cli_member_list = {
    .group = "Members",
    .name = "member list",
    .summary = "show the members, which of them are up, and which vote",
    .description =
        "Shows one node's view, so it also works without a quorum. A member is 'ready' if it\n"
        "responds and has caught up, 'behind' if it responds but lags, and 'silent' otherwise. It\n"
        "is 'invited' until its node has joined.\n\n"
        "The PRIORITY column appears once a member has a leader priority. '(set)' marks one that\n"
        "overrides the member's configuration file, and '?' a member that has not reported its\n"
        "priority.\n",
    .examples = "  synod member list\n"
                "  synod member list -w json | jq -r '.members[].client'\n",
    .client = true,
    .run = run_member_list,
};
