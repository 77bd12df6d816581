/*
 * film.h - a run of the simulator, recorded for the stage of the playground.
 *
 * After each microsecond in which something happens, the film looks at the simulator: at the engine
 * and the log of each node, at the observer's image of its disk, at the links, and at the messages
 * that are due. It derives no state from events, and it changes nothing in the run.
 *
 * What it sees goes into the tables of a reel (reel.h). Their values have the names and meanings of
 * a frame (lab/play/play.h), and lab/play/page/film.js makes frames of them:
 *
 *     f   key 1                 the cluster: engine, leader, counts, and the slots that are shown
 *     n   the node              a node, which is a machine: its member may have another id
 *     s   see film_slot_key     a slot of a node
 *     l   8 * from + to         a direction of a link that is cut
 *     m   its id                a message under way
 *     c   1 + id % FILM_CALLS   one of the newest calls of clients
 *     e   0                     an event; its `mark` puts it on the time line
 *
 * A slot is durable if the disk has said so, and a disk may lie. What a crash or damage has made of
 * a disk shows when its node starts again.
 */
#ifndef SYNOD_LAB_FILM_FILM_H
#define SYNOD_LAB_FILM_FILM_H

#include "lab/film/reel.h"
#include "lab/run/result.h"

enum {
    FILM_SLOTS = 24,     /* of each node */
    FILM_CALLS = 8,      /* the newest */
    FILM_MESSAGES = 300, /* under way; more are not shown */
};

static inline uint64_t film_slot_key(uint32_t node, uint64_t index)
{
    return node * FILM_SLOTS + index % FILM_SLOTS;
}

struct film_window {
    uint64_t from_us;
    uint64_t to_us; /* UINT64_MAX: to the end of the run */
};

/* Runs the scenario as sim_execute does, and records the window onto an empty tape. The run stops,
 * unjudged, at the end of the window or when the tape takes no more. */
void film_record(const struct scenario *scenario, struct film_window window, struct tape *tape,
                 struct run_result *ret_result);

#endif
