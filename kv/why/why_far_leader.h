/*
 * why_far_leader.h - finds a leader that is much farther from a quorum than another voter is.
 *
 * Elections ignore distance, and a leader gives way only if it is very slow (leader_review.h). So a
 * distant tie-breaker can keep the lead, and only priorities move it.
 */
#ifndef SYNOD_KV_WHY_WHY_FAR_LEADER_H
#define SYNOD_KV_WHY_WHY_FAR_LEADER_H

#include "kv/why/why.h"

/* Adds a warning about such a leader, unless a priority prefers it or a ready voter, or load may be
 * what slows its links. `quorum` is that of `views`. */
void why_far_leader(struct findings *list, const struct why_views *views,
                    const struct why_quorum *quorum);

#endif
