/*
 * sim_sessions.h - tells the exception to K2 from a violation.
 *
 * The chosen log may apply a client's command again only if it has no date, and enough other
 * sessions were used in between to evict its own. This module counts them itself, and trusts no
 * session table.
 */
#ifndef SYNOD_LAB_SIM_SIM_SESSIONS_H
#define SYNOD_LAB_SIM_SIM_SESSIONS_H

#include "base/map.h"
#include "consensus/value.h"

struct sim;

struct sim_sessions {
    uint64_t clock;     /* counts the chosen commands of client sessions */
    struct map used;    /* a session -> the clock at its last command */
    struct map applied; /* the hash of a session and sequence -> the clock when last applied */
};

void sim_sessions_init(struct sim_sessions *s);
void sim_sessions_release(struct sim_sessions *s);

/* Call it for each command of the chosen log, right after sim->replayed has got it. */
void sim_sessions_check(struct sim *sim, const struct command *command);

#endif
