/*
 * memory_limit.h - how much memory this process may use, and what the settings ask of it.
 */
#ifndef SYNOD_KV_CONFIG_MEMORY_LIMIT_H
#define SYNOD_KV_CONFIG_MEMORY_LIMIT_H

#include "kv/config/config.h"
#include "kv/replica/memory_plan.h"

/* Returns the lowest limit in bytes of the machine, this process's cgroup (v1 or v2) and the
 * cgroups above it. A file that is missing or holds no number sets no limit. `root` goes before
 * the paths /proc and /sys, and is "" outside of tests. */
uint64_t memory_limit_read(const char *root);

/* Describes the settings to the planner. `log` is that of the store which really holds the log. */
struct memory_request memory_limit_request(const struct config *c, uint64_t limit,
                                           struct store_costs log);

/* Returns a copy of `c` whose defaults fit an empty node. It borrows from `c`, and is not freed. */
struct config memory_limit_fit(const struct config *c, const struct memory_request *request);

/* Logs the defaults that memory_limit_fit lowers, and warns if a raised request size cannot fit. */
void memory_limit_log(const struct config *c, const struct memory_request *request);

#endif
