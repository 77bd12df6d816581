/*
 * migrate.c - see migrate.h: checks that the directories belong together, and reads their logs side
 * by side.
 */
#include "tools/offline/migrate.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "consensus/consensus.h"
#include "tools/offline/migrate_node.h"
#include "tools/offline/migrate_slot.h"
#include "tools/offline/migrate_state.h"

#define ONE_CLUSTER "give only the directories of one cluster, as they were when it stopped"

struct migration {
    const struct migrate_options *options;
    struct migrate_node nodes[NODES_MAX];
    uint32_t count;
    const struct migrate_node *newest; /* the node whose state has applied the most entries */
    struct migrate_state *state;
    struct migrate_slot slot; /* the one that is being read */
    bool gap;                 /* an earlier slot was not committed */
    struct migrate_report report;
    struct error *error;
};

/* ---- The directories ---- */

/*
 * 0.1.0 made the id of a cluster from its name, so equal ids prove little. The states give more
 * evidence, and so do the logs in migrate_slot_decide. A node of 0.1.0 trimmed only those entries
 * that the states of all members had on disk.
 */
static int check_pair(const struct migrate_node *a, const struct migrate_node *b,
                      struct error *error)
{
    if (a->cluster != b->cluster || a->engine != b->engine ||
        !membership_equal(&a->members, &b->members) ||
        (a->meta.applied == b->meta.applied && a->meta.hash != b->meta.hash)) {
        return FAIL_ADVISE(error, ERR_MISMATCH,
                           CAUSE("%s and %s belong to different clusters", a->dir, b->dir),
                           ADVICE(ONE_CLUSTER));
    }
    if (a->id == b->id) {
        return FAIL_ADVISE(error, ERR_MISMATCH,
                           CAUSE("%s and %s both belong to node %u", a->dir, b->dir, a->id),
                           ADVICE("give one directory for each node"));
    }
    if (a->meta.applied < b->trimmed || b->meta.applied < a->trimmed) {
        const bool a_older = a->meta.applied < b->trimmed;
        return FAIL_ADVISE(error, ERR_MISMATCH,
                           CAUSE("%s is an old copy, or from a different cluster than %s",
                                 (a_older ? a : b)->dir, (a_older ? b : a)->dir),
                           ADVICE(ONE_CLUSTER));
    }
    return OK;
}

static bool is_more_up_to_date(struct log_pos a, struct log_pos b)
{
    return a.epoch != b.epoch ? a.epoch > b.epoch : a.index > b.index;
}

static int open_nodes(struct migration *m)
{
    if (m->options->dirs_count > NODES_MAX) {
        return FAIL_ADVISE(m->error, ERR_MISMATCH,
                           CAUSE("no cluster has more than %d nodes", NODES_MAX),
                           ADVICE(ONE_CLUSTER));
    }
    m->newest = m->nodes;
    for (uint32_t i = 0; i < m->options->dirs_count; i++) {
        struct migrate_node *node = &m->nodes[m->count++];
        int err = migrate_node_open(node, m->options->dirs[i], m->error);
        for (uint32_t k = 0; k < i && err == OK; k++) {
            err = check_pair(&m->nodes[k], node, m->error);
        }
        if (err != OK) {
            return err;
        }
        m->newest = node->meta.applied > m->newest->meta.applied ? node : m->newest;
        if (is_more_up_to_date(node->last, m->nodes[m->slot.newest_log].last)) {
            m->slot.newest_log = i;
        }
    }
    m->slot.count = m->count;
    m->slot.members = m->newest->members.count;
    m->slot.raft = m->newest->engine == ENGINE_RAFT;
    return OK;
}

/* Adds "node 2, node 3" to the error: the members whose directories were not given. */
static void name_missing(const struct migration *m)
{
    const struct membership *members = &m->newest->members;
    const char *comma = "";
    for (uint32_t rank = 0; rank < members->count; rank++) {
        bool given = false;
        for (uint32_t i = 0; i < m->count; i++) {
            given = given || m->nodes[i].id == members->ids[rank];
        }
        if (!given) {
            error_add(m->error, ERR_AGAIN, "%snode %u", comma, members->ids[rank]);
            comma = ", ";
        }
    }
}

static int check_quorum(struct migration *m)
{
    const struct membership *members = &m->newest->members;
    m->report.members = members->count;
    m->report.may_lack_writes = members->count - m->count >= quorum_size(members);
    if (!m->report.may_lack_writes || m->options->force) {
        return OK;
    }
    error_add(m->error, ERR_AGAIN, "the cluster has %u nodes, and the missing ones (",
              members->count);
    name_missing(m);
    return FAIL_ADVISE(m->error, ERR_AGAIN,
                       CAUSE(") may have acknowledged writes that no other node has"),
                       ADVICE("give their directories, too; if they are permanently lost, --force "
                              "saves what is left"));
}

/* ---- The logs ---- */

static int refuse_undecided(const struct migration *m, const struct migrate_node *holder,
                            uint64_t index)
{
    error_add(m->error, ERR_AGAIN,
              "entry %" PRIu64 " of %s/log has writes, and only the missing logs (", index,
              holder->dir);
    name_missing(m);
    return FAIL_ADVISE(m->error, ERR_AGAIN, CAUSE(") can show whether they were committed"),
                       ADVICE("give their directories, too; if they are lost, add --force, which "
                              "applies such writes and loses no acknowledged one"));
}

/* Applies or skips m->slot, which follows the state. */
static int apply_slot(struct migration *m, uint64_t index, struct migrate_decision decision)
{
    const struct value *value = m->slot.copies[decision.copy].value;
    /* Nodes apply the log in order, so no client got an answer for anything after a gap. */
    if (decision.verdict == MIGRATE_UNDECIDED && !m->gap) {
        if (value->count > 0 && !m->options->force) {
            return refuse_undecided(m, &m->nodes[decision.copy], index);
        }
        m->report.undecided += value->count;
    } else if (decision.verdict == MIGRATE_COMMITTED) {
        m->report.committed += value->count;
    } else {
        m->gap = true;
        value = NULL;
    }
    m->report.left_out += migrate_slot_commands_except(&m->slot, value);
    return migrate_state_apply(m->state, value);
}

static int take_slot(struct migration *m, uint64_t index)
{
    int err = OK;
    for (uint32_t i = 0; i < m->count && err == OK; i++) {
        err = migrate_node_read(&m->nodes[i], index, &m->slot.copies[i], m->error);
    }
    if (err == OK) {
        const struct migrate_decision decision = migrate_slot_decide(&m->slot);
        if (decision.verdict == MIGRATE_CONFLICT) {
            err = FAIL_ADVISE(
                m->error, ERR_MISMATCH,
                CAUSE("%s and %s belong to different clusters of the same name: their logs "
                      "contradict each other at entry %" PRIu64,
                      m->nodes[decision.copy].dir, m->nodes[decision.other].dir, index),
                ADVICE(ONE_CLUSTER));
        } else if (index > m->newest->meta.applied) {
            err = apply_slot(m, index, decision);
        }
    }
    for (uint32_t i = 0; i < m->count; i++) {
        value_unref(m->slot.copies[i].value);
        m->slot.copies[i].value = NULL;
    }
    return err;
}

/* The entries that the state has applied are read as well, to compare the logs with each other. */
static int read_logs(struct migration *m)
{
    uint64_t trimmed = UINT64_MAX;
    uint64_t last = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        trimmed = u64_min(trimmed, m->nodes[i].trimmed);
        last = u64_max(last, m->nodes[i].last.index);
    }
    int err = OK;
    for (uint64_t index = trimmed + 1; index <= last && err == OK; index++) {
        err = take_slot(m, index);
    }
    return err;
}

int migrate(const struct migrate_options *options, FILE *out, struct migrate_report *ret_report,
            struct error *error)
{
    ASSERT(options->dirs_count > 0);
    struct migration *m = xcalloc(1, sizeof *m);
    m->options = options;
    m->error = error;
    int err = open_nodes(m);
    err = err != OK ? err : check_quorum(m);
    err = err != OK ? err : migrate_state_new(m->newest, options, out, error, &m->state);
    err = err != OK ? err : read_logs(m);
    err = err != OK ? err : migrate_state_finish(m->state);
    if (err == OK) {
        m->report.state_of = m->newest->dir;
        *ret_report = m->report;
    }
    migrate_state_free(m->state);
    for (uint32_t i = 0; i < m->count; i++) {
        migrate_node_close(&m->nodes[i]);
    }
    free(m);
    return err;
}
