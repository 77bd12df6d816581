/*
 * output.h - collects the disk work and the replies that the driver gets at the end of a turn.
 */
#ifndef SYNOD_KV_REPLICA_CORE_OUTPUT_H
#define SYNOD_KV_REPLICA_CORE_OUTPUT_H

#include "kv/replica/replica.h"

struct output_arrays {
    struct load *loads;
    uint32_t loads_count, loads_capacity;
    struct replica_fetch *fetches;
    uint32_t fetches_count, fetches_capacity;
    struct replica_reply *replies;
    uint32_t replies_count, replies_capacity;
};

struct output {
    struct list writes;        /* of struct log_write; replica.c appends to it */
    struct log_pos trim;       /* the trimmer sets it */
    bool sweep;                /* The trimmer sets this, too. */
    struct state_flush *flush; /* the flusher sets it */
    struct list jobs;
    struct output_arrays filling; /* for the next output_take */
    struct output_arrays lent;    /* the driver reads them until then */
    uint32_t jobs_in_flight;      /* added, and not yet reported to output_job_done */
    uint32_t opens_in_flight;     /* those among them that are a SNAPSHOT_OPEN */
};

void output_init(struct output *o);
/* The caller must have ended `flush`. */
void output_release(struct output *o);

void output_add_load(struct output *o, struct load load);
void output_add_fetch(struct output *o, struct replica_fetch fetch);
/* Returns room for a reply, which the caller fills. It is valid until the next reply is added. */
struct replica_reply *output_add_reply(struct output *o);
/* Returns a new job, whose other fields the caller fills. */
struct snapshot_job *output_add_job(struct output *o, enum snapshot_job_kind kind);
void output_job_done(struct output *o, const struct snapshot_job *job);

bool output_empty(const struct output *o);
/* Moves everything into the corresponding fields of `ret_output`, and leaves the others alone. */
void output_take(struct output *o, struct replica_output *ret_output);

#endif
