/*
 * mvcc_compact.c - the sweep behind a compaction. The compaction itself is one number; its garbage
 * is found a few keys at a time and deleted from the store with the flushes.
 */

#include <protobuf-c/protobuf-c.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

/* Marks a compaction in the state hash; no revision of an event is negative. */
#define HASH_COMPACTION UINT64_C(0xffffffffffffffff)

enum {
    GARBAGE_MAX = 1 << 16, /* a sweep rests while so many rows wait to be deleted */
};

static void sweep_begin(struct mvcc *m)
{
    m->sweeping = true;
    m->sweep_revision = m->compact;
    buf_clear(&m->sweep_cursor);
}

void mvcc_compact_begin(struct mvcc *m, int64_t revision)
{
    ASSERT(revision > m->compact);
    ASSERT(revision <= m->revision);
    m->compact = revision;
    if (!m->sweeping) {
        sweep_begin(m);
    }
}

struct blob *state_compaction_new(int64_t revision)
{
    Api__CompactionRequest request = API__COMPACTION_REQUEST__INIT;
    request.revision = revision;
    return pb_blob(&request.base);
}

int mvcc_plan_compact(struct state *s, const struct ProtobufCMessage *message, bool in_txn)
{
    const struct mvcc *m = s->mvcc;
    int64_t revision = ((const Api__CompactionRequest *) message)->revision;
    (void) in_txn;
    if (revision <= m->compact) {
        return ERR_COMPACTED;
    }
    return revision > m->revision ? ERR_FUTURE_REVISION : OK;
}

struct ProtobufCMessage *mvcc_compact(struct run *run, const struct ProtobufCMessage *message)
{
    const Api__CompactionRequest *r = (const Api__CompactionRequest *) message;
    state_mix(run->state, HASH_COMPACTION);
    state_mix(run->state, (uint64_t) r->revision);
    mvcc_compact_begin(run->state->mvcc, r->revision);
    if (run->res != NULL && r->physical) {
        run->res->pub.released = r->revision;
    }
    return run_response(run, &api__compaction_response__descriptor);
}

static void garbage_reserve(struct mvcc *m)
{
    bool full = m->garbage_head + m->garbage_count == m->garbage_capacity;
    if (full && m->garbage_head > m->garbage_count) {
        memmove(m->garbage, m->garbage + m->garbage_head, m->garbage_count * sizeof m->garbage[0]);
        m->garbage_head = 0;
    }
    ARRAY_GROW(m->garbage, m->garbage_head + m->garbage_count, m->garbage_capacity);
}

static void on_swept(void *ctx, struct revision revision, uint32_t row_bytes, bool tombstone)
{
    struct mvcc *m = ctx;
    garbage_reserve(m);
    m->garbage[m->garbage_head + m->garbage_count++] = revision;
    ASSERT(m->rows_count > 0);
    m->rows_bytes -= row_bytes;
    m->frames_bytes -= row_record_frame_size(row_bytes);
    m->puts_bytes -= tombstone ? 0 : row_bytes;
    m->rows_count--;
}

/* Whether a result still reads what a compaction at this revision has made garbage. */
static bool garbage_read(const struct mvcc *m, int64_t revision)
{
    LIST_FOR_EACH(&m->results, node) {
        if (list_entry(node, const struct result, open)->oldest <= revision) {
            return true;
        }
    }
    return false;
}

bool mvcc_sweep(struct mvcc *m, uint32_t keys)
{
    if (!m->sweeping || m->garbage_count >= GARBAGE_MAX || garbage_read(m, m->sweep_revision)) {
        return false; /* the end of the next flush, or of that result, is an event */
    }
    m->floor = m->compact;
    /* If this sweep waited for the readers of each later compaction, it might never end. */
    bool later = m->compact > m->sweep_revision && !garbage_read(m, m->compact);
    int64_t at = later ? m->compact : m->sweep_revision;
    if (index_sweep(m->index, &m->sweep_cursor, at, keys, on_swept, m)) {
        return true;
    }
    m->swept = m->sweep_revision;
    m->garbage_swept = m->garbage_taken + m->garbage_count;
    m->sweeping = false;
    if (m->compact > m->swept) {
        sweep_begin(m);
    }
    return m->sweeping;
}

bool state_released(const struct state *s, int64_t revision)
{
    return s->mvcc->swept_durable >= revision;
}

bool state_flushed_all_garbage(const struct state *s)
{
    return s->mvcc->swept_flushed >= s->mvcc->compact_flushed;
}
