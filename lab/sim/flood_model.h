/*
 * flood_model.h - what the puts of a flood have done, according to the chosen log.
 *
 * Each put has a number, from which its key and value follow. The model learns from the log at
 * which revision a put was applied, and judges answers (A1) and lists (A2) by that alone.
 */
#ifndef SYNOD_LAB_SIM_FLOOD_MODEL_H
#define SYNOD_LAB_SIM_FLOOD_MODEL_H

#include "base/arena.h"
#include "base/blob.h"
#include "lab/run/core/run_verdict.h"
#include "lab/run/run.h"

/* The keys lie in this range, before those of all other clients. */
#define FLOOD_FIRST "F"
#define FLOOD_END "G"

struct flood_put {
    int64_t revision; /* 0 until it is applied */
    uint32_t size;    /* of its value */
    bool refused;
    struct witness applied_by, answered_by;
};

/* The owner zeroes it, sets the first two fields, and frees `puts`. */
struct flood_model {
    struct run *run;
    struct arena *scratch;
    struct flood_put *puts; /* by number */
    uint32_t count;
    uint32_t capacity;
    int64_t acknowledged; /* the highest revision that a put was answered with */
};

/* Returns the request of the next put, whose value has this size of at least 4 bytes. */
struct blob *flood_model_put_new(struct flood_model *m, uint32_t size, bool prev_kv,
                                 uint32_t *ret_number);

/* The log has applied this put request of any client. */
void flood_model_applied(struct flood_model *m, struct bytes request, int64_t revision);

void flood_model_acknowledged(struct flood_model *m, uint32_t number, int64_t revision,
                              struct witness who);
void flood_model_refused(struct flood_model *m, uint32_t number, struct witness who);

/* Judges a list of the whole range. `floor` is what `acknowledged` was when the call began. */
void flood_model_listed(struct flood_model *m, const struct Api__RangeResponse *list, int64_t floor,
                        struct witness who);

#endif
