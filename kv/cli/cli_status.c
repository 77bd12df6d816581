/*
 * cli_status.c - status and member list: what the nodes say of themselves and of each other.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/mem.h"
#include "consensus/configuration.h"
#include "consensus/message.h"
#include "kv/cli/cli_internal.h"
#include "proto/configuration.pb-c.h"
#include "proto/pb.h"
#include "proto/pb_json.h"
#include "proto/rpc.pb-c.h"

enum { STATUS_COLUMNS = 14, MEMBER_COLUMNS = 6, NEARLY_FULL_PERCENT = 80 };

/* ---- Asking ---- */

int cli_ask_status(struct cli *cli, struct cli_node_status *rows)
{
    struct client_request requests[CLIENT_ENDPOINTS_MAX];
    struct client_result results[CLIENT_ENDPOINTS_MAX];
    struct ProtobufCMessage *message;
    int code = cli_connect(cli);
    if (code != CLI_OK) {
        return code;
    }
    struct blob *empty = blob_new(0); /* a StatusRequest has no fields */
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        requests[i] = (struct client_request){
            .path = CLIENT_STATUS,
            .message = empty,
            .timeout_ms = cli->timeout_ms,
            .endpoint = (int32_t) i,
            .public = true,
        };
    }
    client_blocking_call(cli->client, requests, cli->endpoints_count, results);
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        struct cli_node_status *row = &rows[i];
        *row = (struct cli_node_status){.outcome = results[i].outcome, .error = results[i].text};
        if (row->outcome != CLIENT_OK) {
            continue;
        }
        if (pb_unpack(&api__status_response__descriptor, blob_bytes(results[i].message),
                      &cli->arena, &message) == OK &&
            ((struct Api__StatusResponse *) message)->header != NULL) {
            row->status = (struct Api__StatusResponse *) message;
        } else {
            row->outcome = CLIENT_REFUSED;
            row->error = "the answer does not decode; is it an etcd v3 server?";
        }
    }
    blob_unref(empty);
    return CLI_OK;
}

/* ---- status ---- */

static void add_dead_row(const struct cli *cli, struct cli_table *t, const char *endpoint,
                         const struct cli_node_status *row)
{
    cli_table_add(t, "%s", endpoint);
    for (uint32_t i = 1; i < STATUS_COLUMNS - 1; i++) {
        cli_table_add(t, "-");
    }
    cli_table_add(t, "%s%s", row->outcome == CLIENT_TIMED_OUT ? "no answer in time" : row->error,
                  row->outcome == CLIENT_REFUSED ? cli_auth_advice(cli, row->error) : "");
}

/* The texts with `between` between them. */
static void join(char *const *texts, size_t count, const char *between, char *text, size_t size)
{
    size_t used = 0;
    text[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        int n = snprintf(text + used, size - used, "%s%s", i == 0 ? "" : between, texts[i]);
        if (n < 0 || (size_t) n >= size - used) {
            return; /* cut: it is only for people */
        }
        used += (size_t) n;
    }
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
static void describe_errors(const struct Api__StatusResponse *s, char *text, size_t size)
{
    join(s->errors, s->n_errors, "; ", text, size);
    const struct {
        const char *name;
        uint64_t percent;
    } levels[] = {{"quota", s->synod_quota_percent}, {"disk", s->synod_disk_percent}};
    for (size_t i = 0; i < ARRAY_SIZE(levels); i++) {
        size_t used = strlen(text);
        if (levels[i].percent >= NEARLY_FULL_PERCENT) { /* cut: it is only for people */
            (void) snprintf(text + used, size - used, "%s%s at %" PRIu64 " %%",
                            used == 0 ? "" : "; ", levels[i].name, levels[i].percent);
        }
    }
}

static void add_row(struct cli *cli, struct cli_table *t, const char *endpoint,
                    const struct Api__StatusResponse *s, uint64_t commit_max)
{
    bool synod = s->synod_engine[0] != '\0';
    uint64_t epoch = epoch_local(s->raftterm);
    char errors[512];
    describe_errors(s, errors, sizeof errors);
    cli_table_add(t, "%s", endpoint);
    cli_table_add(t, synod ? "%" PRIu64 : "%" PRIx64, s->header->member_id);
    if (synod) {
        cli_table_add(t, "%" PRIu32, s->synod_configuration);
        cli_table_add(t, "%s", s->synod_engine);
        cli_table_add(t, "%s", s->synod_role);
    } else {
        cli_table_add(t, "-");
        cli_table_add(t, "etcd %s", s->version);
        cli_table_add(t, "%s", role_of(s));
    }
    if (strstr(s->synod_engine, "paxos") != NULL) {
        cli_table_add(t, "%" PRIu64 ".%" PRIu32, ballot_round(epoch), ballot_node(epoch));
    } else {
        cli_table_add(t, "%" PRIu64, epoch);
    }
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
    cli_table_add(t, "%s%s%s", cli_size(cli, s->dbsize), errors[0] == '\0' ? "" : "  ! ", errors);
}

void cli_print_status(struct cli *cli, const struct cli_node_status *rows)
{
    static const char *const heads[STATUS_COLUMNS] = {
        "ENDPOINT", "NODE",    "CONFIG",   "ENGINE",     "ROLE", "TERM",  "LEADER",
        "COMMIT",   "APPLIED", "REVISION", "STATE HASH", "LAG",  "SCRUB", "DB SIZE",
    };
    struct cli_table t;
    uint64_t commit_max = 0;

    cli_table_init(&t, STATUS_COLUMNS);
    for (uint32_t i = 0; i < STATUS_COLUMNS; i++) {
        cli_table_add(&t, "%s", heads[i]);
    }
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        if (rows[i].outcome == CLIENT_OK) {
            commit_max = u64_max(commit_max, rows[i].status->raftindex);
        }
    }
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        if (rows[i].outcome == CLIENT_OK) {
            add_row(cli, &t, cli->endpoints[i], rows[i].status, commit_max);
        } else {
            add_dead_row(cli, &t, cli->endpoints[i], &rows[i]);
        }
    }
    cli_table_print(cli, &t);
    cli_table_release(&t);
}

static void print_status_json(struct cli *cli, const struct cli_node_status *rows)
{
    struct json j = {.out = &cli->out};
    json_begin_array(&j, NULL);
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        json_begin_object(&j, NULL);
        json_text(&j, "Endpoint", bytes_str(cli->endpoints[i]));
        if (rows[i].outcome == CLIENT_OK) {
            pb_json_write(&j, "Status", &rows[i].status->base);
        } else {
            json_text(&j, "Error", bytes_str(rows[i].error));
        }
        json_end_object(&j);
    }
    json_end_array(&j);
    cli_print(cli, "\n");
}

/* All reachable: 0. None: as for any other command. Some: 1. */
int cli_status_exit(const struct cli *cli, const struct cli_node_status *rows)
{
    uint32_t good = 0;
    uint32_t refused = 0;
    uint32_t unreachable = 0;
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        good += rows[i].outcome == CLIENT_OK;
        refused += rows[i].outcome == CLIENT_REFUSED;
        unreachable += rows[i].outcome == CLIENT_UNREACHABLE;
    }
    if (good == cli->endpoints_count) {
        return CLI_OK;
    }
    if (good > 0 || refused == cli->endpoints_count) {
        return CLI_REFUSED;
    }
    return unreachable > 0 ? CLI_UNREACHABLE : CLI_TIMED_OUT;
}

static int run_status(struct cli *cli, const struct cli_args *args)
{
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    int code = cli_ask_status(cli, rows);
    (void) args;
    if (code != CLI_OK) {
        return code;
    }
    if (cli->json) {
        print_status_json(cli, rows);
    } else {
        cli_print_status(cli, rows);
    }
    return cli_status_exit(cli, rows);
}

const struct cli_command cli_status = {
    .group = "Nodes and clusters",
    .name = "status",
    .arguments = "",
    .summary = "show the state of every node as a table",
    .description =
        "Asks each of --endpoints and prints a row for it. CONFIG is the number of the node's\n"
        "configuration, and TERM the term or highest ballot (round.node) within it. LEADER is the\n"
        "id of the node that it follows. LAG counts the committed entries that it has not applied\n"
        "yet. Nodes that have applied the same index have the same STATE HASH. If an endpoint\n"
        "does not answer, its row shows the error, and the exit code is not 0. SCRUB shows how\n"
        "far the node has reread its files. Behind '!' stand alarms, damage, a disk that hangs,\n"
        "and a quota or disk that is 80 % full. While auth is on, only root sees the hash.\n",
    .examples = "  synod status --endpoints 127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379\n"
                "  synod status -w json | jq '.[].Status.leader'\n",
    .client = true,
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
        return "standby: the cluster has as many voters as it may";
    }
    if (m->suffrage == API__CONFIGURATION_MEMBER__SUFFRAGE__STANDBY && voters % 2 == 1) {
        return "standby: its vote alone would make the number of voters even";
    }
    return "observer: gets a vote when it has caught up";
}

static void print_members(struct cli *cli, const Api__ConfigurationResponse *c)
{
    static const char *const heads[MEMBER_COLUMNS] = {"ID",     "NAME",  "PEER",
                                                      "CLIENT", "STATE", "ROLE"};
    struct cli_table t;
    uint32_t voters = 0;
    uint32_t ready = 0;
    cli_table_init(&t, MEMBER_COLUMNS);
    for (uint32_t i = 0; i < MEMBER_COLUMNS; i++) {
        cli_table_add(&t, "%s", heads[i]);
    }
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
        cli_table_add(&t, "%s%s", part_of(m, voters), m->id == c->leader ? ", leads" : "");
    }
    cli_table_print(cli, &t);
    cli_table_release(&t);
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
    .arguments = "",
    .summary = "show the members, which of them answer, and which vote",
    .description =
        "Shows what one node knows, so it works without a quorum, too. A member is 'ready' if it\n"
        "answers and has caught up, 'behind' if it only answers, and else 'silent'. It is\n"
        "'invited' until its node has joined.\n",
    .examples = "  synod member list\n"
                "  synod member list -w json | jq -r '.members[].client'\n",
    .client = true,
    .run = run_member_list,
};
