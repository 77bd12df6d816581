/*
 * time_map.h - tells for which times an archive knows the cluster's revision.
 *
 * Entries carry no time. A block has the time at which the archiver received it, which is that of
 * its entries only while the archiver keeps up and its clock does not jump. The map takes the
 * blocks in the order of the log, and does no I/O.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_TIME_MAP_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_TIME_MAP_H

#include "tools/offline/archive/segment.h"

enum {
    ARCHIVE_HEARTBEAT_US = 10000000, /* An idle archiver writes a block this often. */
    ARCHIVE_LATE_US = 1000000,       /* An archiver that lags by more marks its blocks as late. */
    TIME_MAP_PERIODS_MAX = 100,
};

struct archive_point {
    uint64_t index;
    int64_t revision;
    uint64_t time_us;
};

struct archive_period {
    struct archive_point from;
    struct archive_point to;
};

/* Set target_us, and zero the rest. A point whose revision is 0 is unset. */
struct time_map {
    uint64_t target_us;
    struct archive_point last;
    bool late;    /* A block since `last` was late. */
    bool merging; /* The newest of `periods` ends at `last`. */

    /* These are the newest periods in which the revision changed at unknown times. */
    struct archive_period periods[TIME_MAP_PERIODS_MAX];
    uint32_t periods_count;

    struct archive_period nearest; /* the points whose times are next to the target */
    struct archive_period watched; /* the first and last point that was current at the target */
};

void time_map_add(struct time_map *m, const struct archive_block *block, bool begins_segment);

/* Says that the next block does not continue the previous one. */
void time_map_break(struct time_map *m);

/* Returns the lowest and the highest revision that the cluster may have had at the target. They are
 * equal if the time is resolved. `to` is unset if the archive ends before the target. */
struct archive_period time_map_resolve(const struct time_map *m);

#endif
