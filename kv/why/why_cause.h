/*
 * why_cause.h - says in one clause why a node has not served a call.
 */
#ifndef SYNOD_KV_WHY_WHY_CAUSE_H
#define SYNOD_KV_WHY_WHY_CAUSE_H

#include "kv/why/why.h"

/* Returns a member whose data from an older cluster keeps the node from bootstrapping, or NULL. */
const struct Api__ConfigurationMember *why_old_data(const struct why_view *own);

/* Returns a clause from the arena, such as "n1 is cut off from n2 and n3, so it has no quorum", or
 * NULL if the views show no cause. The first view is that of the node that got the call, and the
 * rest are those of the other members that have responded. Every view must count. */
const char *why_cause(const struct why_views *views, struct arena *arena);

#endif
