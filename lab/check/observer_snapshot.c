/*
 * observer_snapshot.c - a snapshot takes the place of a node's state and of the log below it (R10).
 *
 * A node installs it in four steps. It traces the label, it hands out the write, that write becomes
 * durable, and it uses the new state. The first three are those of a border, and may lead over
 * several.
 */
#include "lab/check/observer_internal.h"

static struct obs_era *era_of(const struct observer *o, struct log_pos pos)
{
    return observer_era_numbered(o, epoch_configuration(pos.epoch));
}

/* Is it the position of a chosen entry, in the node's configuration or a later one? */
static bool label_true(struct observer *o, const struct obs_node *n, struct log_pos pos)
{
    struct obs_era *era = era_of(o, pos);
    if (era == NULL || era->base < n->era->base || pos.index >= era->end) {
        return false;
    }
    o->era = era;
    const struct obs_place *p = observer_place_find(o, pos.index);
    const struct obs_record *r = observer_record_find(o, pos);
    o->era = n->era;
    return p->applied && r != NULL && r->crc == p->chosen_crc && r->hash == p->chosen_hash;
}

void observer_install(struct observer *o, struct obs_node *n, struct log_pos pos)
{
    if (RULE(o, pos.index > n->commit, "R10", n, pos,
             "installs a snapshot, but has already committed",
             at(n->commit, 0)) &&
        RULE(o, label_true(o, n, pos), "R10", n, pos,
             "installs a snapshot, but no node has applied such an entry", at(0, 0))) {
        n->snapshot = pos;
        n->crossing = CROSSING_INSTALLS;
        n->leader = false;
        if (era_of(o, pos) != n->era) {
            observer_void_read_points(n);
        }
    }
}

/* The protocol sees to it that no vote or promise falls, and that Paxos cuts nothing. */
static void hand_within(struct observer *o, struct obs_node *n, const struct log_write *w)
{
    const struct log_pos pos = n->snapshot;
    bool may_cut = !is_raft(o) || n->cut_ok || !observer_holds(o, &n->handed, pos.index);
    if (!RULE(o, w->truncate_from == 0 || may_cut, "R10", n, pos,
              "truncates entries that follow its snapshot", at(0, 0))) {
        return;
    }
    observer_engine_handed(o, n, w);
    (void) RULE(o,
                !is_raft(o) || n->handed.last <= pos.index ||
                    observer_holds(o, &n->handed, pos.index),
                "R3", n, pos, "keeps entries that do not follow its snapshot", at(0, 0));
}

/* The write is that of C2 for the configuration of the snapshot. */
static void hand_across(struct observer *o, struct obs_node *n, const struct log_write *w,
                        const struct obs_era *era)
{
    const struct log_pos pos = n->snapshot;
    bool later = era->protocol == &observer_raft && w->hard.epoch > observer_appointed_epoch(era);
    if (RULE(o, observer_cuts_above(w, pos.index), "C2", n, pos,
             "starts a configuration, but keeps void entries", at(0, 0)) &&
        RULE(o, later || observer_bound(era, &w->hard), "C4", n, pos,
             "starts a configuration, but is not bound to its first leader", at(0, 0))) {
        struct log_write old = *w;
        old.truncate_from = w->truncate_from <= pos.index ? w->truncate_from : 0;
        n->era->protocol->handed(o, n, &old);
    }
}

void observer_snapshot_handed(struct observer *o, struct obs_node *n, const struct log_write *w)
{
    const struct snapshot_label *label = w->snapshot;
    const struct log_pos pos = label->pos;
    const struct obs_era *era = era_of(o, pos);
    if (!RULE(o,
              n->crossing == CROSSING_INSTALLS && pos.index == n->snapshot.index &&
                  pos.epoch == n->snapshot.epoch,
              "R10", n, pos, "writes a snapshot for which it has not stopped its engine",
              at(0, 0)) ||
        !RULE(o, observer_era_behind(n->era, label->signs, label->signs_count) == era, "C10", n,
              pos, "writes a snapshot without the chosen stop-signs before it", at(0, 0)) ||
        !RULE(o,
              w->hard_set && w->hard.commit == pos.index && era_of(o, at(0, w->hard.epoch)) == era,
              "R10", n, pos, "writes a snapshot without its hard state", at(0, 0))) {
        return;
    }
    uint64_t term = pos.index == era->base ? 0 : era->places[pos.index - era->base].committed_by;
    if (!RULE(o, w->hard.epoch >= term, "C11", n, at(pos.index, w->hard.epoch),
              "writes a snapshot that was committed in", at(0, term))) {
        return;
    }
    if (era == n->era) {
        hand_within(o, n, w);
    } else {
        hand_across(o, n, w, era);
    }
    n->crossing = CROSSING_HANDED;
}

void observer_snapshot_synced(struct observer *o, struct obs_node *n, const struct log_write *w)
{
    struct obs_era *era = era_of(o, n->snapshot);
    if (era == n->era) {
        era->protocol->synced(o, n, w);
    }
    observer_cross(o, n, w, era);
    observer_note_commit(o, n, n->snapshot.index);
    n->commit_checked = n->commit;
    n->flushed = n->commit;
    n->appointed = false;
}

void observer_restored(struct observer *o, struct obs_node *n, const struct trace_event *e)
{
    const struct log_pos where = at(e->index, 0);
    bool named = n->switched && n->applied == 0
                     ? e->index >= n->synced.trimmed && observer_holds(o, &n->synced, e->index)
                     : e->index == n->synced.trimmed;
    if (RULE(o, named && e->index > n->applied, "R10", n, where,
             "uses a snapshot that its durable log does not name", at(0, 0)) &&
        RULE(o, e->hash == observer_place_find(o, e->index)->state_hash, "R10", n, where,
             "gets a different state from a snapshot than the log produces", at(0, 0))) {
        n->applied = e->index;
        n->flushed = e->index;
    }
}
