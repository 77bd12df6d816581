/*
 * why_cause.h - says in one clause why a node has not served a call.
 */
#ifndef SYNOD_KV_WHY_WHY_CAUSE_H
#define SYNOD_KV_WHY_WHY_CAUSE_H

#include "kv/why/why.h"

/* A link error has these words if the other node has the data of an older cluster. */
#define WHY_OLD_DATA "has the data of a cluster"

/* Returns a clause from the arena, such as "n1 is cut off from n2 and n3, so it has no quorum", or
 * NULL if the views show no cause. The first view is that of the node that got the call, and the
 * rest are those of the other members that have responded. Every view must count. */
const char *why_cause(const struct why_views *views, struct arena *arena);

#endif
