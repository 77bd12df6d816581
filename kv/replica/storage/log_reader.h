/*
 * log_reader.h - reads applied entries for clients (replica_log.h).
 *
 * Recent entries come from memory. For older ones, all clients together have one load in flight, so
 * they cannot crowd out the loads of the engine and the applier.
 *
 * A load that meets wrong bytes is repeated with one entry, and each success doubles that number.
 * So a client gets every sound entry before the damage, and learns which entry is damaged.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_LOG_READER_H
#define SYNOD_KV_REPLICA_STORAGE_LOG_READER_H

#include "kv/replica/calls/call_table.h"
#include "kv/replica/replica_log.h"

struct log_reader {
    struct context *ctx;
    struct output *output;
    struct call_table *calls;

    struct list waiting; /* calls that the end of the load answers */
    bool loading;
    struct entry_list loaded; /* until a client takes them, or the next load ends */
    struct log_span span;     /* What the last load has asked for. */
    uint32_t entries_max;     /* The limit for the next load. */
    uint64_t damaged;         /* The entry in which the last load has found wrong bytes, or 0. */
};

void log_reader_init(struct log_reader *l);
void log_reader_release(struct log_reader *l);

/* These implement replica_log_read, replica_log_load and replica_log_take. */
MUST_USE int log_reader_read(struct log_reader *l, struct log_span span, struct buf *run,
                             uint32_t *ret_count);
void log_reader_load(struct log_reader *l, struct call *call, struct log_span span);
struct entry_list log_reader_take(struct log_reader *l, uint64_t first);

/* The load has ended. ERR_CORRUPT stands for wrong bytes. It empties `entries`. */
void log_reader_loaded(struct log_reader *l, int err, struct entry_list *entries);

#endif
