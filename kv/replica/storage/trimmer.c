/* trimmer.c - how far the log is dropped. */
#include "kv/replica/storage/trimmer.h"

#include "base/assert.h"
#include "base/mem.h"

void trimmer_init(struct trimmer *t, const struct logstore_recovery *recovery)
{
    t->ruler = recovery->ruler;
    for (uint32_t i = 0; i < recovery->entries_count; i++) {
        const struct entry *e = &recovery->entries[i];
        if (e->index <= state_applied(t->ctx->state)) {
            log_ruler_add(&t->ruler, (struct log_pos) {.index = e->index, .epoch = e->epoch},
                          e->value->bytes.size);
        }
    }
}

void trimmer_state_replaced(struct trimmer *t, struct log_pos pos)
{
    ASSERT(t->in_flight == 0);
    if (!t->ctx->stateless && pos.index == log_trimmed(t->ctx->log).index) {
        log_ruler_init(&t->ruler, pos);
    }
}

void trimmer_run(struct trimmer *t, uint64_t needed_after, bool may_grow)
{
    const struct replica_options *o = &t->ctx->options;
    if (t->in_flight != 0 || context_switching(t->ctx)) {
        return;
    }
    uint64_t durable = t->flusher->durable;
    uint64_t end = t->ruler.end.pos.index;
    uint64_t needed = end - u64_min(end, needed_after);
    bool grows = needed > 0 && may_grow;
    const struct log_length keep = {.entries = u64_max(o->trim_keep, needed),
                                    .bytes = o->trim_keep_bytes};
    t->output->trim =
        log_ruler_cut(&t->ruler, keep, grows ? u64_min(durable, end - needed) : durable);
    t->in_flight = t->output->trim.index;
    ASSERT(t->in_flight <= durable);
}

void trimmer_done(struct trimmer *t, struct log_pos pos)
{
    ASSERT(pos.index == t->in_flight);
    t->in_flight = 0;
    context_mark(t->ctx, MARK_REPLICA_TRIMMED);
    context_mark_planned(t->ctx, MARK_MEMORY_LOG_TRIMMED);
    log_trim(t->ctx->log, pos);
    t->ctx->dirty = true;
}

void trimmer_note_leftovers(struct trimmer *t)
{
    t->leftovers = true;
    t->ctx->dirty = true;
}

void trimmer_sweep(struct trimmer *t)
{
    if (t->leftovers && !t->sweeping && !t->ctx->stopping) {
        context_mark(t->ctx, MARK_REPLICA_LOG_SWEPT);
        t->sweeping = true;
        t->output->sweep = true;
    }
}

void trimmer_swept(struct trimmer *t, bool more)
{
    ASSERT(t->sweeping);
    t->sweeping = false;
    t->leftovers = more;
    t->ctx->dirty = true;
}
