/*
 * mvcc_change.c - put and delete, and the events that they leave.
 */

#include <protobuf-c/protobuf-c.h>

#include "base/assert.h"
#include "kv/state/lease/lease_internal.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    DELETE_UNITS = 4, /* of work to delete a key, beside one for each UNIT_BYTES of it */
    UNIT_BYTES = 64,
    DELETE_BATCH = 32, /* keys that are looked up together */
};

/* One change of a key, which the index has already: writes its row in the history, at the next
 * revision, and adds it to the hash. The key of the record is the index's copy. */
static void add_event(struct run *run, const struct row_record *record)
{
    struct mvcc *m = run->state->mvcc;
    size_t row_size = row_record_size(record);
    uint8_t *row = records_add(&m->records, run->next, row_size);
    uint32_t crc = row_record_write(run->next, record, row);
    m->rows_count++;
    uint32_t size = (uint32_t) (ROW_RECORD_KEY_SIZE + row_size);
    m->rows_bytes += size;
    m->frames_bytes += row_record_frame_size(size);
    m->puts_bytes += record->tombstone ? 0 : size;
    index_weigh(m->index, record->key, size);
    /* The checksum covers revision, key, value and all numbers of the row. */
    state_mix(run->state, (uint64_t) run->next.main);
    state_mix(run->state, (uint64_t) run->next.sub << 32 ^ crc);
    mvcc_history_add(m, run->next);
    m->revision = run->next.main;
    run->next.sub++;
}

int mvcc_plan_put(struct state *s, const struct ProtobufCMessage *message, bool in_txn)
{
    const Api__PutRequest *r = (const Api__PutRequest *) message;
    struct index_item item;
    if (r->lease != 0 && lease_find(s->leases, r->lease) == NULL) {
        return ERR_LEASE_NOT_FOUND;
    }
    if (r->ignore_value || r->ignore_lease) {
        if (!index_get(s->mvcc->index, PB_BYTES(r->key), INDEX_LATEST, &item)) {
            return ERR_KEY_NOT_FOUND;
        }
        if (r->ignore_value) {
            struct row_record record;
            if (in_txn) { /* a delete before the put may pause, and the cache changes meanwhile */
                mvcc_record_keep(s->mvcc, item.mod);
            }
            int err = mvcc_record(s->mvcc, item.mod, &record);
            if (err != OK && err != ERR_AGAIN) {
                return err;
            }
        }
    }
    return OK;
}

struct ProtobufCMessage *mvcc_put(struct run *run, const struct ProtobufCMessage *message)
{
    const Api__PutRequest *r = (const Api__PutRequest *) message;
    struct mvcc *m = run->state->mvcc;
    struct index_old old;
    struct index_item new;
    struct row_record record = {.key = PB_BYTES(r->key), .value = PB_BYTES(r->value)};
    struct row_record before;
    record.lease = r->lease;
    if (r->ignore_value || r->ignore_lease) {
        bool found = index_get(m->index, record.key, INDEX_LATEST, &new);
        ASSERT(found); /* planned, and no op of the same Txn may touch the key */
        record.lease = r->ignore_lease ? new.lease : r->lease;
        if (r->ignore_value) {
            int err = mvcc_record(m, new.mod, &before);
            ASSERT(err == OK); /* planned */
            record.value = before.value;
        }
    }
    index_put(m->index, record.key, run->next, record.lease, &old, &new);
    if (old.lease != new.lease) {
        lease_detach(run->state, old.lease, new.key);
        lease_attach(run->state, new.lease, new.key);
    }
    m->keys_bytes += old.live ? 0 : new.key.size;
    record.key = new.key;
    record.create = new.create;
    record.version = new.version;
    add_event(run, &record);
    run->state->counts.puts++;
    Api__PutResponse *response = run_response(run, &api__put_response__descriptor);
    if (response == NULL) {
        return NULL;
    }
    if (r->prev_kv && old.live) {
        result_record(run->res, result_span(run->res, &response->base, new.mod),
                      &(struct index_item){.mod = old.mod, .weight = old.weight});
    }
    return &response->base;
}

struct index_old mvcc_delete_key(struct run *run, struct bytes own_key)
{
    struct mvcc *m = run->state->mvcc;
    const struct row_record record = {.tombstone = true, .key = own_key};
    struct index_old old;
    mvcc_revision_begin(run);
    bool was_live = index_delete(m->index, own_key, run->next, &old);
    ASSERT(was_live);
    m->keys_bytes -= own_key.size;
    m->tombstone_rows_pending++;
    m->tombstones_pending += ROW_RECORD_KEY_SIZE + row_record_size(&record);
    lease_detach(run->state, old.lease, own_key);
    add_event(run, &record);
    run->state->task.work += DELETE_UNITS + own_key.size / UNIT_BYTES;
    return old;
}

/* Deletes keys of the range until the step is used up. Returns whether all are gone. */
static bool delete_range(struct run *run, struct deletion *d)
{
    struct task *task = &run->state->task;
    struct index_item found[DELETE_BATCH];
    bool ended = false;
    while (!ended && task_budget(task) > 0) {
        const uint64_t budget = task_budget(task);
        struct index_scan scan = {
            .range = d->rest,
            .before = {INT64_MAX, 0},
            .take = (uint32_t) u64_min(DELETE_BATCH, 1 + budget / (1 + DELETE_UNITS)),
            .items = found,
            .budget = budget,
        };
        ended = index_scan(run->state->mvcc->index, &scan);
        task->work += 1 + budget - scan.budget;
        d->rest = scan.range; /* no sweep runs meanwhile, so its key stays in the index */
        for (const struct index_item *item = found; item < scan.items; item++) {
            d->replaced = mvcc_delete_key(run, item->key);
        }
    }
    return ended;
}

struct ProtobufCMessage *mvcc_delete(struct run *run, const struct ProtobufCMessage *message)
{
    const Api__DeleteRangeRequest *r = (const Api__DeleteRangeRequest *) message;
    struct mvcc *m = run->state->mvcc;
    struct deletion *d = &m->deletion;
    const struct index_range range = {PB_BYTES(r->key), PB_BYTES(r->range_end)};
    struct index_item item;
    if (!d->running) {
        *d = (struct deletion){.running = true, .rest = range, .before = run->next};
        run->state->counts.deletes++;
    }
    if (bytes_empty(range.end)) {
        if (index_get(m->index, range.key, INDEX_LATEST, &item)) {
            d->replaced = mvcc_delete_key(run, item.key);
        }
    } else if (!delete_range(run, d)) {
        mvcc_pause(run);
        return NULL;
    }
    d->running = false;
    Api__DeleteRangeResponse *response = run_response(run, &api__delete_range_response__descriptor);
    if (response == NULL) {
        return NULL;
    }
    response->deleted = run->next.sub - d->before.sub;
    if (r->prev_kv && response->deleted == 1) {
        result_record(run->res, result_span(run->res, &response->base, d->before),
                      &(struct index_item){.mod = d->replaced.mod, .weight = d->replaced.weight});
    } else if (r->prev_kv && response->deleted > 1) {
        result_range(run->res, result_span(run->res, &response->base, d->before), &range);
    }
    return &response->base;
}

void mvcc_revision_begin(struct run *run)
{
    if (run->next.sub == 0) {
        run->state->mvcc->keys_before = index_live(run->state->mvcc->index);
    }
}

void mvcc_pause(struct run *run)
{
    struct mvcc *m = run->state->mvcc;
    ASSERT(!m->hiding);
    run->paused = true;
    m->hiding = run->next.sub > 0;
    m->revision -= m->hiding;
    /* state_work does not run during a command, and the last large one may have left many rows. */
    (void) records_trim(&m->records, (struct records_stored){m->rows_count, m->rows_bytes});
}

void mvcc_resume(struct mvcc *m)
{
    m->revision += m->hiding;
    m->hiding = false;
}
