/*
 * hunt_internal.h - what the search (hunt.c) and its moves (hunt_move.c) share.
 */
#ifndef SYNOD_LAB_PLAY_HUNT_INTERNAL_H
#define SYNOD_LAB_PLAY_HUNT_INTERNAL_H

#include "lab/play/hunt.h"
#include "lab/play/play_internal.h"

enum { HUNT_LINES_MAX = 64, HUNT_LINE_SIZE = 40, HUNT_DANGERS = 64 };

#define HUNT_KEYS "xyzuvw"

struct hunt_script {
    uint32_t count;
    char lines[HUNT_LINES_MAX][HUNT_LINE_SIZE];
};

/* A session, and the script that has led to it. */
struct hunt_run {
    struct play *play;
    struct hunt_script script;
};

/* Begins a run without lines; play_free ends it. In a hasty one, `run until` soon gives up. */
void hunt_begin(struct hunt_run *r, bool hasty);

/* Does a line, and adds it to the script. False: it was refused or skipped, or the script is full;
 * the script still leads to the session. */
bool hunt_line(struct hunt_run *r, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Each round does without some kinds of moves, and so gets further with the others. */
struct hunt_style {
    uint32_t nodes;
    bool small; /* set entries one */
    bool crashes;
    bool disks;
    bool messages;
    bool switches;
};

/* The style of the round with this number. The simplest come first. */
struct hunt_style hunt_style(uint32_t round);

/* The set-up, with the start of the nodes; a few more lines, by chance. */
void hunt_set_up(struct hunt_run *r, const struct engine_ops *engine, struct hunt_style style);
void hunt_move(struct hunt_run *r, struct hunt_style style, struct rng *rng);

/* Signs that harm is near, as bits; below HUNT_DANGERS. */
uint32_t hunt_danger(const struct play *p);

/* A number that is equal for states which differ only in times, or in the names of nodes. */
uint64_t hunt_state(const struct play *p);

#endif
