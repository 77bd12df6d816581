/*
 * cli_log.c - `synod log`: asks each member for the same slots of its log (Live.Log).
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "tools/cli/admin/log_grid.h"
#include "tools/cli/member_finder.h"
#include "tools/cli/one_cluster.h"
#include "kv/why/why.h"
#include "net/http/grpc.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"
#include "proto/pb_json.h"

#define ROWS_DEFAULT 10
#define ROWS_MAX 1000

enum { F_LAST, F_FROM, F_TO };

static const struct cli_flag flags[] = {
    [F_LAST] = {"last", 'n', FLAG_NUMBER, "N",
                "show this many slots (default " HELP_NUMBER(ROWS_DEFAULT) ")", NULL},
    [F_FROM] = {"from", 0, FLAG_NUMBER, "SLOT", "begin at this slot", NULL},
    [F_TO] = {"to", 0, FLAG_NUMBER, "SLOT", "end at this slot (default: the newest)", NULL},
};

/* How the member of a column is asked. */
struct source {
    uint32_t id;
    int32_t endpoint;  /* -1 if the command has no address for the member */
    const char *error; /* why the member shows no log, or NULL */
    bool final;        /* The member has refused, and would do so again. */
    uint64_t next;     /* the slot to ask for next, or 0 if none is left */
};

struct query {
    struct cli *cli;
    struct log_grid grid;
    struct source sources[CLIENT_ENDPOINTS_MAX];
};

static void give_up(struct query *q, uint32_t column, const char *remark, const char *error)
{
    q->grid.columns[column].remark = remark;
    q->grid.columns[column].log = NULL;
    q->sources[column].error = arena_strdup(&q->cli->arena, error);
    q->sources[column].next = 0;
}

/* ---- The members ---- */

/* Says what is special about a member that answers, by its own view of the cluster. */
static const char *remark_of(const struct why_views *views, const struct cli_node_status *row,
                             const struct why_quorum *cluster)
{
    const struct why_view own = {row->status, row->known};
    const struct why_quorum q =
        row->known != NULL ? why_quorum_at(views, &own) : (struct why_quorum) {0};
    if (q.witness != NULL && q.heard <= q.voters / 2) {
        return cluster->heard > cluster->voters / 2 ? "cut off" : "no quorum";
    }
    return strcmp(row->status->synod_role, "leader") == 0 ? "leader" : NULL;
}

/* A call for the log of such a member would only wait. */
static bool lacks_state(const Api__StatusResponse *status)
{
    const uint32_t needs_snapshot = CONDITIONS_CATCHING_UP | CONDITION_BIT(CONDITION_STATE_LOST) |
                                    CONDITION_BIT(CONDITION_LACKS_SPACE);
    for (size_t i = 0; i < status->n_errors; i++) {
        if (conditions_have(needs_snapshot, condition_in(status->errors[i]))) {
            return status->raftappliedindex == 0;
        }
    }
    return false;
}

static void add_member(struct query *q, const struct cli_node_status *rows,
                       const struct why_quorum *cluster, const Api__ConfigurationMember *m)
{
    const uint64_t cluster_id = cluster->witness->status->header->cluster_id;
    const struct found_member found =
        member_finder_find(q->cli, rows,
                           (struct sought_member) {cluster_id, m->id, m->client, false});
    const uint32_t i = q->grid.count++;
    q->sources[i] = (struct source) {.id = m->id, .endpoint = found.endpoint, .next = 1};
    q->grid.columns[i].name = m->name[0] != '\0' ? m->name : cli_format(q->cli, "%u", m->id);
    if (m->invited) {
        give_up(q, i, "invited", "its node has not joined yet");
    } else if (found.is.outcome == CLIENT_TIMED_OUT) {
        give_up(q, i, "unreachable", "no response in time");
    } else if (found.is.outcome != CLIENT_OK) {
        give_up(q, i, "unreachable", found.is.error);
    } else if (lacks_state(found.is.status)) {
        give_up(q, i, "no state", "it shows no log before it has a state, which holds the users");
    } else {
        const struct why_views views = cli_views(q->cli, rows);
        q->grid.columns[i].remark = remark_of(&views, &found.is, cluster);
    }
}

/* Makes a column for each member. Returns an exit code. */
static int find_members(struct query *q)
{
    struct cli *cli = q->cli;
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    const uint32_t given = cli->endpoints_count;
    int code = cli_ask_members(cli, rows);
    if (code == CLI_OK) {
        code = one_cluster_check(cli, rows, given);
    }
    if (code != CLI_OK) {
        return code;
    }
    const struct why_views views = cli_views(cli, rows);
    const struct why_quorum cluster = why_quorum(&views);
    if (cluster.witness == NULL && rows[0].status != NULL) {
        return cli_fail(cli, CLI_REFUSED, "%s is not a Synod node, so it cannot show its log",
                        cli->endpoints[0]);
    }
    if (cluster.witness == NULL) {
        return cli_fail_result(cli, &(struct client_result) {.outcome = rows[0].outcome,
                                                             .failure = rows[0].failure,
                                                             .text = rows[0].error});
    }
    const Api__ConfigurationResponse *known = cluster.witness->known;
    for (size_t k = 0; k < known->n_members && k < ARRAY_SIZE(q->sources); k++) {
        add_member(q, rows, &cluster, known->members[k]);
    }
    return CLI_OK;
}

/* ---- Their slots ---- */

static void take_failure(struct query *q, uint32_t column, const struct client_result *result)
{
    const char *remark = q->grid.columns[column].remark;
    const bool has_quorum = remark == NULL || strcmp(remark, "leader") == 0;
    const char *error = cli_format(q->cli, "%s%s", result->text, cli_advice(q->cli, result->text));
    q->sources[column].final = cli_is_final(result);
    if (result->status == GRPC_UNIMPLEMENTED) {
        give_up(q, column, "refuses", "it does not have Synod's call for showing the log");
    } else if (cli_is_denied(result->text)) {
        give_up(q, column, "cannot log in", error);
    } else if (!has_quorum && q->grid.rows == 0 && result->outcome != CLIENT_UNREACHABLE) {
        /* The first call reads no disk. It waits only if the node has to check a login. */
        give_up(q, column, "cannot log in",
                cli_format(q->cli, "it needs a quorum to check the login of root (%s)", error));
    } else {
        give_up(q, column, result->outcome == CLIENT_REFUSED ? "refuses" : "unreachable", error);
    }
}

static void take_answer(struct query *q, uint32_t column, const struct client_result *result)
{
    struct log_column *c = &q->grid.columns[column];
    struct source *source = &q->sources[column];
    const Api__LogResponse *log = cli_unpack(q->cli, result, &api__log_response__descriptor);
    if (log == NULL || (log->next != 0 && log->next <= source->next)) {
        give_up(q, column, "refuses", "its response is malformed");
        return;
    }
    c->log = log;
    source->next = log->next < q->grid.from + q->grid.rows ? log->next : 0;
    for (size_t i = 0; i < log->n_slots; i++) {
        const uint64_t row = log->slots[i]->slot - q->grid.from;
        if (row < q->grid.rows) {
            c->slots[row] = log->slots[i];
        }
    }
}

/* Asks all members at once for their next slots. Returns false if none has any left. */
static bool ask_round(struct query *q)
{
    struct client_request requests[CLIENT_ENDPOINTS_MAX];
    struct client_result results[CLIENT_ENDPOINTS_MAX];
    uint32_t columns[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < q->grid.count; i++) {
        const struct source *source = &q->sources[i];
        Api__LogRequest request = API__LOG_REQUEST__INIT;
        request.from = source->next;
        request.to = q->grid.from + q->grid.rows - 1;
        if (source->next != 0) {
            columns[count] = i;
            requests[count++] = (struct client_request) {
                .path = "/synod.Live/Log",
                .message = pb_blob(&request.base),
                .timeout_ms = q->cli->timeout_ms,
                .endpoint = source->endpoint,
                .once = true,
                .guest = (q->cli->guests >> source->endpoint & 1) != 0,
            };
        }
    }
    if (count > 0) {
        client_blocking_call(q->cli->client, requests, count, results);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (results[i].outcome == CLIENT_OK) {
            take_answer(q, columns[i], &results[i]);
        } else {
            take_failure(q, columns[i], &results[i]);
        }
        blob_unref(requests[i].message);
    }
    return count > 0;
}

/* Sets the rows of the grid, given the last slot that any member has. */
static void choose_rows(struct log_grid *grid, const struct cli_args *args, uint64_t end)
{
    const struct cli_value *v = args->values;
    const uint64_t to = v[F_TO].set ? u64_min((uint64_t) v[F_TO].number, end) : end;
    const uint64_t wanted = v[F_LAST].set ? (uint64_t) v[F_LAST].number : ROWS_DEFAULT;
    grid->from = v[F_FROM].set ? (uint64_t) v[F_FROM].number : to - u64_min(to, wanted) + 1;
    const uint64_t rows = to < grid->from ? 0 : to - grid->from + 1;
    grid->rows = (uint32_t) u64_min(rows, ROWS_MAX);
    if (rows > ROWS_MAX) {
        cli_note("synod log: showing the first %d slots; continue with --from %" PRIu64, ROWS_MAX,
                 grid->from + ROWS_MAX);
    }
}

/* Asks where the logs end, and then for the slots that the flags select. Returns that end. */
static uint64_t read_logs(struct query *q, const struct cli_args *args)
{
    uint64_t end = 0;
    (void) ask_round(q); /* The grid has no rows yet, so this asks for no slot. */
    for (uint32_t i = 0; i < q->grid.count; i++) {
        const Api__LogResponse *log = q->grid.columns[i].log;
        end = u64_max(end, log == NULL ? 0 : log->last);
    }
    choose_rows(&q->grid, args, end);
    for (uint32_t i = 0; i < q->grid.count && q->grid.rows > 0; i++) {
        struct log_column *c = &q->grid.columns[i];
        const size_t size = q->grid.rows * sizeof *c->slots;
        c->slots = memset(arena_alloc(&q->cli->arena, size), 0, size);
        q->sources[i].next = c->log == NULL ? 0 : q->grid.from;
    }
    while (ask_round(q)) {
    }
    return end;
}

/* ---- Output ---- */

static void print_json(const struct query *q)
{
    struct json j = {.out = &q->cli->out};
    json_begin_array(&j, NULL);
    for (uint32_t i = 0; i < q->grid.count; i++) {
        const struct log_column *c = &q->grid.columns[i];
        json_begin_object(&j, NULL);
        json_u64(&j, "id", q->sources[i].id);
        json_text(&j, "name", bytes_str(c->name));
        json_text(&j, "remark", bytes_str(c->remark == NULL ? "" : c->remark));
        if (c->log == NULL) {
            json_text(&j, "error", bytes_str(q->sources[i].error));
        } else {
            json_u64(&j, "first", c->log->first);
            json_u64(&j, "commit", c->log->commit);
            json_u64(&j, "last", c->log->last);
        }
        json_begin_array(&j, "slots");
        for (uint32_t row = 0; c->log != NULL && row < q->grid.rows; row++) {
            if (c->slots[row] != NULL) {
                pb_json_write(&j, NULL, &c->slots[row]->base);
            }
        }
        json_end_array(&j);
        json_end_object(&j);
    }
    json_end_array(&j);
    cli_print(q->cli, "\n");
}

static void print_text(const struct query *q, uint64_t end)
{
    struct cli *cli = q->cli;
    if (q->grid.rows > 0) {
        log_grid_print(cli, &q->grid);
    } else if (end == 0) {
        cli_print(cli, "the log is empty\n");
    } else {
        cli_print(cli, "the log ends at slot %" PRIu64 "\n", end);
    }
    for (uint32_t i = 0; i < q->grid.count; i++) {
        const struct log_column *c = &q->grid.columns[i];
        if (c->log == NULL) {
            cli_advise(cli, cli_format(cli, "%s: %s", c->name, q->sources[i].error));
        } else if (q->grid.rows > 0 && c->log->last < q->grid.from &&
                   c->log->last >= c->log->first) {
            cli_advise(cli, cli_format(cli, "%s: 'synod log --to %" PRIu64 "' shows its last slots",
                                       c->name, c->log->last));
        }
    }
    if (cli->columns > 0) {
        cli_advise(cli, "Slots are not revisions; 'synod history KEY' lists those.");
    }
}

/* The command fails if no member shows its log. A member that has refused knows best why. */
static int check_any_log(const struct query *q)
{
    uint32_t witness = 0;
    for (uint32_t i = 0; i < q->grid.count; i++) {
        if (q->grid.columns[i].log != NULL) {
            return CLI_OK;
        }
        if (q->sources[i].final) {
            witness = i;
        }
    }
    if (q->grid.count == 0) {
        return cli_fail(q->cli, CLI_REFUSED, "the node knows no members yet; see 'synod why'");
    }
    return cli_fail(q->cli, CLI_REFUSED, "no member shows its log; %s: %s",
                    q->grid.columns[witness].name, q->sources[witness].error);
}

static int check_flags(struct cli *cli, const struct cli_value *v)
{
    if (v[F_LAST].set && (v[F_LAST].number == 0 || v[F_LAST].number > ROWS_MAX)) {
        return cli_fail(cli, CLI_USAGE, "--last must be from 1 to %d", ROWS_MAX);
    }
    if (v[F_LAST].set && v[F_FROM].set) {
        return cli_fail(cli, CLI_USAGE, "give --last or --from, but not both");
    }
    if ((v[F_FROM].set && v[F_FROM].number == 0) || (v[F_TO].set && v[F_TO].number == 0)) {
        return cli_fail(cli, CLI_USAGE, "the first slot is 1, not 0");
    }
    if (v[F_FROM].set && v[F_TO].set && v[F_FROM].number > v[F_TO].number) {
        return cli_fail(cli, CLI_USAGE, "--from %" PRId64 " is after --to %" PRId64,
                        v[F_FROM].number, v[F_TO].number);
    }
    return CLI_OK;
}

static int run_log(struct cli *cli, const struct cli_args *args)
{
    struct query q = {.cli = cli, .grid = {.from = 1}};
    int code = check_flags(cli, args->values);
    if (code == CLI_OK) {
        code = find_members(&q);
    }
    if (code != CLI_OK) {
        return code;
    }
    const uint64_t end = read_logs(&q, args);
    code = check_any_log(&q);
    if (code == CLI_OK && cli->json) {
        print_json(&q);
    } else if (code == CLI_OK) {
        print_text(&q, end);
    }
    return code;
}

const struct cli_command cli_log = {
    .group = "Nodes and clusters",
    .name = "log",
    .summary = "show the last slots of every member's log, side by side",
    .description =
        "Asks each member for its copy of the replicated log, so it needs no quorum. While auth\n"
        "is on, it needs root. The exit code is 0 if any member shows its log, unless the\n"
        "endpoints belong to different clusters. For the messages that the nodes print, see\n"
        "'synod cluster logs'. Slots are not revisions; 'synod history' lists those.\n\n"
        "A cell has the term (t2) or ballot (b5.3 is round 5 of node 3), and the slot's first\n"
        "command; +4 counts the others. Terms and rounds start again after each 'config' entry.\n"
        "Under Basic Paxos, a node that restarts skips the rounds that it has reserved. It may\n"
        "have promised them for any slot, so it refuses them all: b129.0 stands for the rounds\n"
        "below 129. A value is committed unless it is marked:\n\n"
        "  (open)           the member has the value, but does not know it to be committed\n"
        "  (promised b5.3)  the member has no value, and will accept none with a lower ballot\n"
        "  (hole)           the member has no value here, but has a later slot\n"
        "  (trimmed)        the member has applied the slot, and deleted it\n\n"
        "A 'no-op' opens a term or fills a hole. A 'placeholder' changes nothing either: a node\n"
        "sends it in place of a write that it has given up, or to probe a slow leader.\n\n"
        "If the table is too wide, equal columns are merged and long commands cut; -w table\n"
        "prevents that. Keys and values show their first 32 bytes, and passwords never appear.\n"
        "The members answer at slightly different times, so under load their last slots differ.\n",
    .examples = "  synod log\n"
                "  synod log --from 100 --to 120\n"
                "  synod log -n 1 -w json | jq '.[] | {name, slots}'\n",
    .client = true,
    CLI_FLAGS(flags),
    .run = run_log,
};
