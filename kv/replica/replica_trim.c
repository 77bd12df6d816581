/*
 * replica_trim.c - how far the log is dropped: by its size, and only behind the node's own durable
 * state (R10, P10). A peer that needs what is gone gets a snapshot. For that peer the log may
 * exceed its number of entries, or each snapshot might be too old when it is installed. It may
 * exceed its bytes too, but only while the disk has room (K8).
 */
#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

void replica_trim_init(struct replica *r, const struct logstore_recovery *recovery)
{
    r->ruler = recovery->ruler;
    for (uint32_t i = 0; i < recovery->entries_count; i++) {
        const struct entry *e = &recovery->entries[i];
        if (e->index <= state_applied(r->state)) {
            log_ruler_add(&r->ruler, (struct log_pos){.index = e->index, .epoch = e->epoch},
                          e->value->bytes.size);
        }
    }
}

void replica_trim(struct replica *r)
{
    /* A node that gives up its state may count on its whole log for the next one. */
    if (r->trim_under_way != 0 || replica_switching(r) || r->disk.status.may_mend) {
        return;
    }
    uint64_t end = r->ruler.end.pos.index;
    uint64_t needed = end - u64_min(end, replica_sources_need(r));
    bool grows = needed > 0 && replica_space_log_may_grow(r);
    const struct log_length keep = {.entries = u64_max(r->options.trim_keep, needed),
                                    .bytes = r->options.trim_keep_bytes};
    r->out_trim =
        log_ruler_cut(&r->ruler, keep, grows ? u64_min(r->durable, end - needed) : r->durable);
    r->trim_under_way = r->out_trim.index;
}

void replica_log_trimmed(struct replica *r, struct log_pos pos)
{
    ASSERT(pos.index == r->trim_under_way);
    r->trim_under_way = 0;
    replica_mark(r, MARK_REPLICA_TRIMMED);
    log_trim(r->log, pos);
    r->dirty = true;
}
