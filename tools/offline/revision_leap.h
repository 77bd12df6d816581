/*
 * revision_leap.h - the revision at which a restored or repaired cluster goes on
 * (docs/guide/backup.md).
 *
 * Clients of the old cluster remember revisions that no surviving disk knows. A clock that ticks
 * faster than any cluster writes is above all of them, even after earlier restores and repairs.
 */
#ifndef SYNOD_TOOLS_OFFLINE_REVISION_LEAP_H
#define SYNOD_TOOLS_OFFLINE_REVISION_LEAP_H

#include <stdint.h>

/* Lua's JSON library rounds numbers from this one on. */
#define REVISION_LEAP_LIMIT UINT64_C(100000000000000)

enum { REVISION_TICK_US = 10 }; /* the time in which revision_clock rises by 1 */

struct revision_leap {
    uint64_t wall_us;  /* this machine's clock, since 1970 */
    uint64_t revision; /* the highest that the backup or the surviving disks hold */
};

/* Returns the time since 2026 in units of 10 microseconds, or 0 for a clock that is set earlier. */
uint64_t revision_clock(uint64_t wall_us);

/*
 * Returns the first of these numbers that is above leap.revision:
 *
 * 1. revision_clock.
 * 2. The revision_clock of a day later. A repair or a wrong clock may have put a cluster ahead.
 * 3. The microseconds since 1970, to which release 1.0.0 leaps.
 *
 * Returns 0 if none is, or if the clock is set before 2026 and the third is not needed.
 */
uint64_t revision_leap_target(struct revision_leap leap);

#endif
