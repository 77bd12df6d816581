/*
 * observer_raft.c - Raft from outside: one leader a term, logs that match, commit (R1-R7).
 *
 * What is chosen is found from the disks alone (head of observer_internal.h). The argument, for
 * entry (i, T) durable on a quorum Q, each member of it in term T when it stored it: a leader of a
 * later term got the vote of a member of Q, which had stored it before it left T; so by the up-to-
 * date rule and induction over terms that leader has it (Raft 5.4.3). It holds also when a member
 * of Q cuts the entry later, which then cannot happen before Q is complete.
 */
#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "lab/check/observer_internal.h"

/* Maps hold node ids as pointers: an id is not NULL. */
static void *id_pointer(uint32_t id)
{
    return (void *) (uintptr_t) id;
}

static uint32_t id_of(const struct map *m, uint64_t term)
{
    return (uint32_t) (uintptr_t) map_get(m, term);
}

/* R1: a node has one vote a term, whatever happens to it. */
static void note_vote(struct observer *o, struct obs_node *n, uint64_t term, uint32_t candidate)
{
    uint32_t had = id_of(&n->votes, term);
    if (had == 0) {
        ERR_IGNORE(map_put(&n->votes, term, id_pointer(candidate))); /* full: no more is checked */
    }
    (void) RULE(o, had == 0 || had == candidate, word_of(n, "R1"), n, at(0, term),
                "voted for a second node", at(0, 0));
}

/* Elections. */

/* R4: the new leader has all that was chosen in terms before its own. */
static void check_complete(struct observer *o, const struct obs_node *n)
{
    uint64_t i = o->era->chosen_prefix;
    while (i > 0 && observer_place_find(o, i)->chosen_by >= n->lead_epoch) {
        i--; /* a late winner of an old term need not know what came after */
    }
    (void) RULE(o, i == 0 || observer_holds(o, &n->handed, i), "R4", n, at(0, n->lead_epoch),
                "leads without the entry chosen at", at(i, observer_place_find(o, i)->chosen_by));
}

/* R4, Raft 5.4.1: the candidate's log is at least as up to date as the voter's. After a truncation
 * in this turn, the image does not show where the voter's log ends. */
static void on_vote(struct observer *o, const struct obs_node *n, const struct trace_event *e)
{
    const struct obs_node *candidate = observer_node(o, e->to);
    const struct log_pos theirs = candidate->campaign_pos;
    const struct log_pos own = {n->handed.last, observer_slot(&n->handed, n->handed.last)->epoch};
    if (candidate->campaign == e->epoch && !n->cut_ok && own.index > n->handed.trimmed &&
        id_of(&n->votes, e->epoch) == 0) {
        (void) RULE(o, theirs.epoch != own.epoch ? theirs.epoch > own.epoch
                                                 : theirs.index >= own.index,
                    "R4", n, own, "votes for a candidate whose log ends earlier, at", theirs);
    }
}

static void on_leader(struct observer *o, struct obs_node *n, uint64_t term)
{
    const struct hard_state *own = &n->synced.hard;
    uint32_t votes = 0;
    for (uint32_t i = 0; i < o->era->voters.count; i++) {
        const struct obs_node *voter = observer_node(o, o->era->voters.ids[i]);
        votes |= voter == n || id_of(&voter->granted, term) == n->id ? 1U << i : 0;
    }
    if (RULE(o, own->epoch > term || (own->epoch == term && own->vote == n->id), "R6", n,
             at(0, term), "became leader before its own vote was durable", at(0, 0)) &&
        (observer_by_appointment(o, n, term) || is_quorum(o, votes) ||
         observer_fail_quorum(o, "R1", n, at(0, term), "became leader without enough votes", votes,
                              "voted for it in this term")) &&
        observer_note_leader(o, n, term)) {
        check_complete(o, n);
    }
}

/* Commit. */

/* The entry whose replicas a leader counted. Commit stops at the end of the era (C1), so there it
 * may be a later one. */
static uint64_t counted(const struct obs_node *n, uint64_t commit)
{
    uint64_t i = commit;
    while (commit == n->era->end && i < n->handed.last &&
           observer_slot(&n->handed, i)->epoch < n->lead_epoch) {
        i++;
    }
    return i;
}

/* Reports R7 for a leader that has counted the entry at `index` as replicated. Returns false. */
static bool fail_replicas(struct observer *o, const struct obs_node *n, struct log_pos where,
                          uint64_t index)
{
    const char *what = "commits an entry that is not durable on a quorum";
    const struct obs_record *r = observer_record_find(o, at(index, n->lead_epoch));
    if (r == NULL || is_quorum(o, r->durable)) {
        return observer_fail(o, "R7", n, where, what, at(0, 0));
    }
    return observer_fail_quorum(o, "R7", n, where, what, r->durable, "stored it in this term");
}

static void on_commit(struct observer *o, struct obs_node *n, uint64_t index)
{
    const struct log_pos where = at(index, observer_slot(&n->handed, index)->epoch);
    bool good = RULE(o, index > n->commit, "R7", n, where, "commits after", at(n->commit, 0));
    if (good && n->leader) {
        /* "Only log entries from the leader's current term are committed by counting replicas". */
        uint64_t by = counted(n, index);
        good = RULE(o, observer_slot(&n->handed, by)->epoch == n->lead_epoch, "R7", n, where,
                    "commits an entry of another term as leader of", at(0, n->lead_epoch)) &&
               ((by <= o->era->chosen_prefix && observer_holds(o, &n->handed, by) &&
                 observer_on_quorum(o, index)) ||
                fail_replicas(o, n, where, by));
    } else if (good) {
        good = RULE(o, index <= o->committed, "R7", n, where, "commits; no leader went beyond",
                    at(o->committed, 0));
    }
    for (uint64_t i = n->commit + 1; good && n->leader && i <= index; i++) {
        uint64_t *by = &observer_place(o, i)->committed_by;
        *by = *by == 0 ? n->lead_epoch : u64_min(*by, n->lead_epoch);
    }
    if (good) {
        observer_note_commit(o, n, index);
    }
}

static void note_term(struct observer *o, struct obs_node *n, uint64_t term)
{
    (void) RULE(o, term >= n->epoch, "R7", n, at(0, term), "has gone back from", at(0, n->epoch));
    n->epoch = term;
}

static void on_trace(struct observer *o, struct obs_node *n, const struct trace_event *e)
{
    switch (e->kind) {
    case TRACE_BECAME_LEADER:
        note_term(o, n, e->epoch);
        on_leader(o, n, e->epoch);
        break;
    case TRACE_BECAME_FOLLOWER:
        note_term(o, n, e->epoch);
        n->leader = false;
        break;
    case TRACE_BECAME_CANDIDATE: /* of a pre-vote: of the term to come */
    case TRACE_START:
        n->leader = false;
        break;
    case TRACE_VOTE:
        on_vote(o, n, e);
        break;
    case TRACE_TRUNCATE:
        (void) RULE(o, !n->leader, "R2", n, at(e->index, n->lead_epoch),
                    "truncates its log as leader",
                    at(0, 0));
        n->cut_ok = true;
        break;
    case TRACE_COMMIT:
        on_commit(o, n, e->index);
        break;
    default:
        break;
    }
}

/* Writes. */

/* What is chosen is in the log of whoever makes others cut theirs (R4), so nobody does there.
 * Only a leader before the term that chose it may lack it, and a slow disk may obey that one late.
 * A candidate may also fetch such a leader's entries (raft_fetch.c), but only if its log ends
 * before that term, so that its copy never counted.
 */
static void check_cut(struct observer *o, const struct obs_node *n, const struct obs_image *image,
                      const struct log_write *w)
{
    uint64_t from = w->truncate_from;
    uint64_t term = w->hard_set ? w->hard.epoch : image->hard.epoch;
    bool chosen = from <= o->era->chosen_prefix && observer_holds(o, image, from) &&
                  observer_place_find(o, from)->chosen_by <= term;
    bool uncounted = w->entries_count > 0 &&
                     u64_max(observer_slot(image, image->last)->epoch, w->entries[0].epoch) <
                         observer_place_find(o, from)->chosen_by;
    (void) RULE(o, !chosen || uncounted, word_of(n, "R4"), n, at(from, 0),
                "truncates a chosen entry from its log", at(0, 0));
}

/* R3: the hash of the log up to this entry, from what is below it in the image; 0: a hole. */
static uint64_t chain(const struct observer *o, const struct obs_image *image,
                      const struct entry *entry)
{
    uint64_t before = 0;
    uint64_t index = entry->index - 1;
    if (index > 0 && index == image->trimmed) {
        before = observer_place_find(o, index)->chosen_hash;
    } else if (index > 0) {
        const struct obs_slot *s = observer_slot(image, index);
        if (s->epoch == 0) {
            return 0;
        }
        before = s->hash;
    }
    return hash64_mix(hash64_mix(before, entry->epoch), entry->value->crc);
}

/* The record of an entry that follows what the image holds; NULL after a violation. */
static struct obs_record *link_entry(struct observer *o, const struct obs_node *n,
                                     const struct obs_image *image, const struct entry *entry)
{
    const struct log_pos pos = {entry->index, entry->epoch};
    uint64_t hash = chain(o, image, entry);
    if (!RULE(o, hash != 0, "R3", n, pos, "has no entry at the previous index", at(0, 0))) {
        return NULL;
    }
    struct obs_record *r = observer_record(o, pos);
    if (!RULE(o, !r->valued || r->hash == hash, "R3", n, pos,
              "has an entry or log prefix that differs from one seen there before", at(0, 0))) {
        return NULL;
    }
    r->valued = true;
    r->hash = hash;
    r->crc = entry->value->crc;
    return r;
}

static void handed_entry(struct observer *o, struct obs_node *n, const struct entry *entry)
{
    struct obs_image *image = &n->handed;
    const struct obs_slot *had = observer_slot(image, entry->index);
    bool same = had->epoch == entry->epoch && had->crc == entry->value->crc;
    if (entry->index <= image->trimmed ||
        !RULE(o, had->epoch == 0 || same, n->leader ? "R2" : "R3", n,
              at(entry->index, entry->epoch), "overwrites an entry of", at(0, had->epoch))) {
        return;
    }
    struct obs_record *r = link_entry(o, n, image, entry);
    if (r != NULL) {
        observer_walk(o, r, n, entry);
        struct obs_slot *s = observer_slot_at(image, entry->index);
        *s = (struct obs_slot){.epoch = entry->epoch, .crc = r->crc, .hash = r->hash};
        image->last = u64_max(image->last, entry->index);
    }
}

static void on_handed(struct observer *o, struct obs_node *n, const struct log_write *w)
{
    struct hard_state *hard = &n->handed.hard;
    if (w->hard_set) {
        (void) (RULE(o, w->hard.epoch >= hard->epoch, "R7", n, at(0, w->hard.epoch), "writes after",
                     at(0, hard->epoch)) &&
                RULE(o,
                     w->hard.epoch > hard->epoch || hard->vote == 0 || w->hard.vote == hard->vote,
                     "R1", n, at(0, hard->epoch), "writes a second vote", at(0, 0)));
        *hard = w->hard;
    }
    if (w->truncate_from != 0) {
        const struct log_write cut = {.truncate_from = w->truncate_from};
        if (RULE(o, !n->leader || n->cut_ok || w->truncate_from > n->handed.last, "R2", n,
                 at(w->truncate_from, n->lead_epoch), "truncates its log as leader", at(0, 0))) {
            check_cut(o, n, &n->handed, w);
        }
        observer_image_write(o, &n->handed, &cut);
        n->cut_ok = false;
    }
    for (uint32_t i = 0; i < w->entries_count && !o->failed; i++) {
        handed_entry(o, n, &w->entries[i]);
    }
}

/* All up to index is chosen, as the node's disk has it. */
static void choose(struct observer *o, const struct obs_node *n, struct log_pos pos)
{
    uint64_t i = pos.index;
    for (; i > o->era->chosen_prefix; i--) {
        const struct obs_slot *s = observer_slot(&n->synced, i);
        struct obs_place *p = observer_place(o, i);
        p->chosen = true;
        p->chosen_epoch = s->epoch;
        p->chosen_hash = s->hash;
        p->chosen_crc = s->crc;
        p->chosen_by = pos.epoch;
    }
    if (RULE(o, i == 0 || observer_holds(o, &n->synced, i), "R5", n, pos,
             "completes a quorum; a different entry was chosen earlier at", at(i, 0))) {
        observer_extend_prefix(o, n);
    }
}

/* Entries became durable on a node: those of its own term count. */
static void durable(struct observer *o, const struct obs_node *n, const struct entry *entries,
                    uint32_t count)
{
    for (uint32_t i = 0; i < count && !o->failed; i++) {
        const struct log_pos pos = {entries[i].index, entries[i].epoch};
        if (pos.epoch != n->synced.hard.epoch || pos.index <= n->synced.trimmed) {
            continue;
        }
        struct obs_record *r = observer_record_find(o, pos);
        ASSERT(r != NULL);
        if (observer_count_durable(r, n) < o->era->quorum) {
            continue;
        }
        if (pos.index > o->era->chosen_prefix) {
            choose(o, n, pos);
        } else {
            const struct obs_place *p = observer_place_find(o, pos.index);
            (void) RULE(o, p->chosen_hash == r->hash, "R5", n, pos,
                        "completes a quorum; a different entry was chosen in",
                        at(0, p->chosen_epoch));
        }
    }
}

static void note_own_vote(struct observer *o, struct obs_node *n)
{
    if (n->synced.hard.vote != 0 && !o->failed) {
        note_vote(o, n, n->synced.hard.epoch, n->synced.hard.vote);
    }
}

static void on_synced(struct observer *o, struct obs_node *n, const struct log_write *w)
{
    if (n->cut_from != 0 && n->cut_write <= n->told) {
        n->cut_from = 0; /* all answers of before the cut have left */
    }
    if (w->truncate_from != 0) {
        check_cut(o, n, &n->synced, w);
        n->cut_from = n->cut_from == 0 ? w->truncate_from : u64_min(n->cut_from, w->truncate_from);
        n->cut_write = w->id;
    }
    observer_image_write(o, &n->synced, w);
    note_own_vote(o, n);
    durable(o, n, w->entries, w->entries_count);
}

static void on_recovered(struct observer *o, struct obs_node *n, const struct logstore_recovery *r)
{
    n->cut_ok = false;
    n->cut_from = 0;
    if (r->trimmed.index > o->era->chosen_prefix) {
        return; /* observer_recovered reports it */
    }
    for (uint32_t i = 0; i < r->entries_count && !o->failed; i++) {
        const struct obs_record *record = link_entry(o, n, &n->synced, &r->entries[i]);
        observer_slot_at(&n->synced, r->entries[i].index)->hash = record == NULL ? 0 : record->hash;
    }
    /* What was under way at the crash and is here counts from now on. */
    durable(o, n, r->entries, r->entries_count);
    note_own_vote(o, n);
}

/* Messages. */

/* R6: the vote is durable, or the node can never vote in this term any more. */
static void vote_sent(struct observer *o, struct obs_node *n, const struct message *m)
{
    const struct hard_state *own = &n->synced.hard;
    if (RULE(o, own->epoch > m->epoch || (own->epoch == m->epoch && own->vote == m->to), "R6", n,
             at(0, m->epoch), "sends its vote before it is durable", at(0, 0))) {
        note_vote(o, n, m->epoch, m->to);
        ERR_IGNORE(map_put(&n->granted, m->epoch, id_pointer(m->to))); /* said before, or full */
    }
}

/* Will a write under way cut the log at or below this index? What is void does not count. */
static bool cut_pending(const struct obs_node *n, uint64_t index)
{
    for (uint32_t i = 0; i < n->pending_count; i++) {
        const struct log_write *w = n->pending[i];
        bool voids = (w->stop_sign != NULL && w->truncate_from > w->stop_sign->index) ||
                     (w->snapshot != NULL && w->truncate_from > w->snapshot->pos.index);
        if (w->truncate_from != 0 && w->truncate_from <= index && !voids) {
            return true;
        }
    }
    return false;
}

/* R6: the log up to `last` is durable, and is that of the leader of this term, who asked. */
static void match_sent(struct observer *o, const struct obs_node *n, const struct message *m)
{
    const struct obs_image *image = &n->synced;
    const struct obs_slot *s = observer_slot(image, m->last);
    const struct obs_node *leader = observer_node(o, m->to);
    const struct log_pos where = {m->last, m->epoch};
    bool in_this_turn = m->type == MSG_RAFT_HEARTBEAT_REPLY;
    if (!RULE(o, map_get(&o->leaders, m->epoch) == leader, "R6", n, where,
              "reports a match to a node that does not lead this term", at(0, 0)) ||
        !RULE(o, in_this_turn || image->hard.epoch >= m->epoch, "R6", n, where,
              "reports a match; its disk has only", at(0, image->hard.epoch))) {
        return;
    }
    if (m->last <= image->trimmed || image->hard.epoch > m->epoch) {
        return; /* chosen; or this was true when it was made, and nobody asks any more */
    }
    if (!in_this_turn && n->cut_from != 0 && m->last >= n->cut_from) {
        return; /* made before the cut that became durable together with it (raft_fetch.c) */
    }
    /* A later input of the same turn may have brought a new term, and the cut with it. */
    bool left_term = n->handed.hard.epoch > m->epoch;
    if (RULE(o, !in_this_turn || left_term || !cut_pending(n, m->last), "R6", n, where,
             "reports a match while it is truncating its log there", at(0, 0)) &&
        RULE(o, s->epoch != 0, "R6", n, where, "reports a match; its durable log ends at",
             at(image->last, 0)) &&
        leader->leader && leader->lead_epoch == m->epoch && m->last > leader->handed.trimmed) {
        const struct obs_slot *theirs = observer_slot(&leader->handed, m->last);
        (void) RULE(o, theirs->hash == s->hash, "R6", n, where,
                    "reports a match; the leader has a different entry, from",
                    at(0, theirs->epoch));
    }
}

static void on_send(struct observer *o, struct obs_node *n, const struct message *m)
{
    if (m->type == MSG_RAFT_VOTE) {
        n->campaign = m->epoch;
        n->campaign_pos = m->pos;
    }
    if (m->type == MSG_RAFT_VOTE_REPLY && !m->reject) {
        vote_sent(o, n, m);
    }
    if ((m->type == MSG_RAFT_APPEND_REPLY || m->type == MSG_RAFT_HEARTBEAT_REPLY) && !m->reject) {
        match_sent(o, n, m);
    }
}

const struct obs_protocol observer_raft = {on_trace, on_handed, on_synced, on_recovered, on_send};
