/*
 * stages.h - where the time of a call has gone, as its node sees it (docs/guide/monitoring.md).
 *
 * A stopwatch that runs in one stage at a time. The replica has the time of a turn's start only, so
 * it hands the stopwatch over running, and the pump stops it by its own clock.
 */
#ifndef SYNOD_KV_REPLICA_STAGES_H
#define SYNOD_KV_REPLICA_STAGES_H

#include <stdint.h>

enum stage {
    STAGE_QUEUE,  /* behind other calls, before anything was sent */
    STAGE_DISK,   /* for this node's own disk, whether or not it waits for others, too */
    STAGE_QUORUM, /* for other nodes */
    STAGE_APPLY,  /* for the state machine */
    STAGES_COUNT,
};

struct stages {
    uint64_t spent_us[STAGES_COUNT]; /* until since_us */
    uint64_t since_us;
    uint64_t hindered_us; /* for stage_clock.h */
    uint8_t stage;        /* enum stage */
};

#endif
