/* announcer.c - see announcer.h. */
#include "consensus/paxos/announcer.h"

#include <stdlib.h>

#include "base/mem.h"
#include "consensus/roles/learner.h"

enum { BUSY_LINK_BYTES = 4096 };

void announcer_release(struct announcer *a)
{
    free(a->pending);
}

void announcer_add(struct announcer *a, struct engine *e, struct announcement chosen)
{
    ARRAY_GROW(a->pending, a->count, a->capacity);
    a->pending[a->count++] = chosen;
    e->flush_wanted = true;
}

/* Returns the message, which may still be changed until the output is taken. */
static struct message *send_chosen(struct engine *e, uint32_t to, struct notice range)
{
    struct message *m = message_new(MSG_PAXOS_CHOSEN, to);
    m->epoch = range.ballot;
    m->pos.index = range.first;
    m->last = range.last;
    m->commit = log_commit(e->log);
    engine_send_now(e, m);
    return m;
}

/* Tells a peer which slots of the range are chosen under the range's ballot. */
static void notify(struct engine *e, uint32_t to, struct notice range, bool early)
{
    struct message *m = NULL;
    uint64_t last = u64_min(range.last, log_last(e->log));
    for (uint64_t i = u64_max(range.first, log_mem_first(e->log)); i <= last; i++) {
        const struct slot *s = log_slot(e->log, i);
        if (s->state != SLOT_CHOSEN || s->epoch != range.ballot) {
            continue;
        }
        if (m == NULL || m->last + 1 != i) {
            m = send_chosen(e, to, (struct notice) {i, i, range.ballot});
            m->early = early;
        }
        m->last = i;
    }
}

/* The usual notice follows the accept in the bulk lane, where it may wait behind later values. */
static void notify_early(struct engine *e, uint32_t to, struct notice range)
{
    if (e->flows[membership_rank(&e->options.members, to)].bytes >= BUSY_LINK_BYTES) {
        notify(e, to, range, true);
    }
}

static void tell_peer(const struct announcer *a, struct engine *e, uint32_t rank)
{
    uint32_t to = e->options.members.ids[rank];
    for (uint32_t i = 0; i < a->count;) {
        struct notice range = {a->pending[i].slot, a->pending[i].slot, a->pending[i].ballot};
        i++;
        while (i < a->count && a->pending[i].ballot == range.ballot &&
               a->pending[i].slot == range.last + 1) {
            range.last = a->pending[i++].slot;
        }
        (void) send_chosen(e, to, range);
        notify_early(e, to, range);
    }
    for (uint32_t i = 0; i < a->count; i++) {
        struct entry entry;
        if ((a->pending[i].refused >> rank & 1) != 0 &&
            log_entry(e->log, a->pending[i].slot, &entry) == OK) {
            message_add_entry(send_chosen(e, to, (struct notice) {0}), &entry);
        }
    }
}

void announcer_flush(struct announcer *a, struct engine *e)
{
    for (uint32_t rank = 0; rank < e->options.members.count; rank++) {
        if ((int) rank != e->self_rank) {
            tell_peer(a, e, rank);
        }
    }
    a->count = 0;
}

void announcer_follow_accept(struct engine *e, const struct message *accept)
{
    notify(e, accept->to, (struct notice) {accept->pos.index, accept->last, accept->epoch}, false);
}

void announcer_on_accepted(struct engine *e, const struct message *accepted)
{
    notify_early(e, accepted->from,
                 (struct notice) {accepted->pos.index, accepted->last, accepted->epoch});
}
