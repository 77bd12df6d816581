/*
 * run_values.h - the keys and values of all workloads, and what clients have seen of them.
 *
 * Every value is a number that is written once, so that a reader knows who wrote it. It travels as
 * the number, a colon and some bytes that follow from it; lists are numbers joined by commas.
 */
#ifndef SYNOD_LAB_RUN_CORE_RUN_VALUES_H
#define SYNOD_LAB_RUN_CORE_RUN_VALUES_H

#include "base/map.h"
#include "lab/run/core/run_context.h"

enum {
    KEY_SIZE = 16,
    STORED_KEY_SIZE = RUN_PREFIX_MAX + KEY_SIZE,
    HOLDER_KEYS = 2,
    DELETED_KEYS = 4,
    LISTS_MAX = SCENARIO_FEW_KEYS / 2,
};

/* Keys: registers r0 r1 .., lists l0 .., pairs t0a t0b .. that transactions use, leased e00 ..,
 * u0 .. of users. In an unmanaged store, deletes go to d0 .. instead of the registers, because one
 * with an unknown outcome would excuse any later loss of its key. */
enum key_space : uint8_t {
    KEY_REGISTER,
    KEY_LIST,
    KEY_PAIR_A,
    KEY_PAIR_B,
    KEY_DELETED,
    KEY_LEASED,
    KEY_USER,
    KEY_SPACES
};

struct run_key {
    enum key_space space;
    uint32_t number;
};

/* A write in a client's session. */
struct run_write {
    uint64_t name;   /* from run_write_name */
    uint32_t number; /* in the history, or UINT32_MAX for a compaction */
    struct run_key key;
    uint64_t value;
};

struct run_values {
    uint64_t last;           /* the number of the last value that a workload has taken */
    int64_t revision_floor;  /* the highest revision in an answer to an operation of the history */
    struct witness floor_by; /* who gave that answer */
    struct arena sightings;  /* what `seen` points to */
    struct map seen;         /* from a key and its mod revision to the value, and back */
    struct buf texts[2];     /* scratch space for run_value_text */

    struct map repeated;      /* the numbers of the values that run_log_repeated has excused */
    struct run_write *writes; /* those that it may have to excuse */
    uint32_t writes_count, writes_capacity;
};

void run_values_init(struct run_values *v);
void run_values_release(struct run_values *v);

uint32_t run_keys_of(const struct run *r, uint8_t space); /* how many keys that space has */
struct bytes run_key_text(char text[KEY_SIZE], struct run_key key);
/* Returns the key as the store sees it. The history and all messages leave the prefix out. */
struct bytes run_stored_key(const struct run *r, char text[STORED_KEY_SIZE], struct run_key key);
struct bytes run_value_text(const struct run *r, struct buf *out, struct run_key key,
                            uint64_t value);
/* Returns the number of a value, or 0 if no workload has written it. */
uint64_t run_value_number(struct run *r, struct run_key key, struct bytes bytes);
/* Returns the number of the put that wrote a value. */
uint64_t run_value_put(struct bytes value);

/* These fail the run if nobody wrote the value, or if somebody saw it otherwise (P2, K2, K4).
 * The first returns the value's number, or the hash of a list. */
uint64_t run_saw(struct run *r, struct run_key key, int64_t revision, struct bytes value,
                 struct witness who);
void run_saw_number(struct run *r, struct run_key key, int64_t revision, uint64_t value,
                    struct witness who);

/* Remembers the write for run_log_repeated. */
void run_write_sent(struct run *r, struct run_write write);

#endif
