/*
 * trigger.h - decides when the steps of a scenario are due, for both back ends.
 *
 * Steps at a time are due by the clock alone; steps with a condition are due when what the trace
 * and the clients show makes it true. Also known here, from the trace alone: who leads, and
 * what has happened of the conditions that the scenario requires.
 *
 *     trigger_init(&t, &scenario);
 *     trigger_event(&t, &event);            every event of every node, in order
 *     trigger_write(&t, now_us);            a write of a client was answered OK
 *     trigger_down(&t, node, now_us);       its process ended, for whatever reason
 *     while (trigger_next(&t, now_us, &due)) ... carry due.step out, then trigger_undo
 *     ... trigger_due(&t) is when to look again, UINT64_MAX: not by time alone
 *
 * What makes a condition true, if it is at the step's at_us (`from`) or later:
 *
 *     leader changes   a node becomes leader in a higher epoch than any leader before; not the
 *                      first leader there is, as nothing changes then
 *     leader elected   the same, also of the first leader
 *     leader is N      the same of node N, also as the first
 *     no leader        the leader of the highest epoch steps down, or its process or its
 *                      configuration ends
 *     election starts  a node becomes a candidate that was none, or in a new epoch: a pre-vote and
 *                      the election that follows it are one
 *     stops N          its process ends
 *     configuration ends, configuration begins
 *                      at a node: it hands out the write of C2, or that write is durable. So one
 *                      change makes each of them true once for every node
 *     configuration is C
 *                      a node begins the configuration of this number
 *     chunk leaves, chunk arrives
 *                      a node sends, or receives, a part of a snapshot
 *     snapshot installs
 *                      a node hands out the write that switches to a snapshot
 *     observer reads   an observer asks a voter for a read point
 *     commit C         an index of C or more is committed somewhere; the k-th time: k * C
 *     writes C         that many writes have been answered; the k-th time: k * C
 *
 * Epochs, commits and writes before at_us are known all the same. While paxos runs, the
 * conditions about leaders do not become true. Pure: no clock, no I/O. One thread.
 */
#ifndef SYNOD_LAB_SCENARIO_TRIGGER_H
#define SYNOD_LAB_SCENARIO_TRIGGER_H

#include "consensus/trace.h"
#include "lab/scenario/scenario.h"

enum { TRIGGER_PENDING_MAX = 4096, TRIGGER_END = SCENARIO_STEPS_MAX };

/* due by time: later ones are dropped beyond TRIGGER_PENDING_MAX, and counted */
struct trigger_due {
    uint64_t at_us;
    struct scenario_step step; /* a copy, with a node's number in place of `it` */
    uint32_t origin;           /* its index in the scenario; TRIGGER_END if it ends another step */
};

/* What has happened within the span of a requirement. */
struct trigger_seen {
    uint32_t times;    /* how often its condition became true, or the leader came or went */
    uint64_t first_us; /* when that happened first */
    uint32_t leader;   /* who led when the span began; 0: nobody */
};

struct trigger {
    const struct scenario *scenario;
    uint32_t next;               /* of the steps at a time, which are in order */
    struct trigger_due *pending; /* what conditions and ends added: the next one last */
    uint32_t pending_count;
    uint64_t dropped;
    uint32_t conditions[WHEN_KINDS]; /* steps and requirements with each */
    uint32_t *fired;                 /* by step: how often its condition became true */
    uint64_t writes;
    uint64_t commit;
    uint64_t epoch;                        /* highest that had a leader, or began a configuration */
    uint32_t leader;                       /* who leads in it, 0: it stepped down or went down */
    uint32_t last_leader;                  /* who leads or led last; 0: nobody has yet */
    bool standing[SCENARIO_NODES_MAX + 1]; /* for election, by node; and in which epoch */
    uint64_t stands_for[SCENARIO_NODES_MAX + 1];
    struct trigger_seen seen[SCENARIO_REQUIREMENTS_MAX]; /* by requirement */
};

/* scenario is borrowed until release. */
void trigger_init(struct trigger *t, const struct scenario *scenario);
void trigger_release(struct trigger *t);

void trigger_event(struct trigger *t, const struct trace_event *event);
void trigger_write(struct trigger *t, uint64_t now_us);
void trigger_down(struct trigger *t, uint32_t node, uint64_t now_us);

/* The next step that is due at now_us or before, in the order of time; false: none. Of equal times,
 * the ends of faults come first, then the steps at a time, and then those with a condition. */
bool trigger_next(struct trigger *t, uint64_t now_us, struct trigger_due *ret_due);
uint64_t trigger_due(const struct trigger *t);

/* Returns when a fault that begins now has to end: for_us later. On real processes it begins a
 * little late, and still ends before the steps that the script has at or after its end. */
uint64_t trigger_end_us(const struct trigger *t, const struct scenario_step *step, uint64_t now_us);

/* `step` was carried out just now on `node` (what `leader` stood for; SCENARIO_NODE_ALL for `all`):
 * if it has an end, that is due at trigger_end_us. */
void trigger_undo(struct trigger *t, const struct scenario_step *step, uint32_t node,
                  uint64_t now_us);

/* Makes a step that ends a fault due at its at_us. */
void trigger_end(struct trigger *t, const struct scenario_step *end);

/* The leader as the trace shows it; 0: none known. Leaderless engines: always 0. */
uint32_t trigger_leader(const struct trigger *t);

#endif
