/*
 * reel.h - tables whose rows change over time, as lines of JSON from which one can seek.
 *
 * Each line is a moment: [time, weight, key frame, row, row, ...]. A row is [table, key, values...]
 * and takes the place of the one with that table and key; without values it removes that one. Rows
 * with key 0 belong to their moment alone. The table "#" names the values: ["#", table, names...].
 * Only rows that have changed are listed, but a key frame (1, else 0) lists all.
 *
 * Not here: what the tables mean (film.h), and reading them (lab/play/page/film.js).
 */
#ifndef SYNOD_LAB_FILM_REEL_H
#define SYNOD_LAB_FILM_REEL_H

#include "base/map.h"
#include "base/text/json.h"

enum { REEL_KEY_FRAME_EVERY = 128 }; /* moments */

/* The lines. They lie in memory that a child of fork shares, and survive its crash. */
struct tape {
    size_t size_max;
    size_t size;      /* of whole lines */
    bool keeps_end;   /* when it is full, its older half goes; else it takes no more */
    bool cut;         /* one of these has happened */
    uint64_t from_us; /* of the first line, and of the last */
    uint64_t to_us;
    char text[];
};

/* NULL: there is not so much memory. */
struct tape *tape_new(size_t size_max, bool keeps_end);
void tape_free(struct tape *t); /* NULL is legal */

enum reel_weight { REEL_IDLE, REEL_STEP, REEL_MARKED };

struct reel {
    struct tape *tape;
    struct map rows;    /* table and key -> struct buf, owned: the row as it is now */
    struct buf changed; /* rows of this moment that stay */
    struct buf passing; /* and those with key 0 */
    struct buf row;     /* that is being written */
    struct buf names;   /* of its values, if it is the first of its table */
    struct json json;
    char table;
    uint64_t key;
    uint64_t lines; /* written */
};

/* The tape is borrowed until the release. */
void reel_init(struct reel *r, struct tape *tape);
void reel_release(struct reel *r);

/* A row, value by value. A table is a letter; all its rows have the same names in the same order,
 * and at least one. A key is below 2^53. */
void reel_begin(struct reel *r, char table, uint64_t key);
void reel_number(struct reel *r, const char *name, uint64_t value); /* UINT64_MAX: null */
void reel_bool(struct reel *r, const char *name, bool value);
void reel_text(struct reel *r, const char *name, const char *value); /* NULL: null */
void reel_end(struct reel *r);

/* Removes the row, if there is one. */
void reel_remove(struct reel *r, char table, uint64_t key);

/* Ends a moment. It becomes a line if anything has happened in it. False: the tape is full. */
bool reel_moment(struct reel *r, uint64_t time_us, enum reel_weight weight);

/* Ends a moment before the first line. The rows stay, for the first key frame. */
void reel_skip(struct reel *r);

#endif
