/*
 * revision_leap.c - see revision_leap.h.
 */
#include "tools/offline/revision_leap.h"

#define YEAR_2026_US UINT64_C(1767225600000000) /* since 1970 */
#define DAY_US UINT64_C(86400000000)

uint64_t revision_clock(uint64_t wall_us)
{
    return wall_us > YEAR_2026_US ? (wall_us - YEAR_2026_US) / REVISION_TICK_US : 0;
}

uint64_t revision_leap_target(struct revision_leap leap)
{
    uint64_t today = revision_clock(leap.wall_us);
    uint64_t tomorrow = revision_clock(leap.wall_us + DAY_US);
    if (today == 0 && leap.revision < REVISION_LEAP_LIMIT) {
        return 0;
    }
    if (today > leap.revision) {
        return today;
    }
    if (tomorrow > leap.revision) {
        return tomorrow;
    }
    return leap.wall_us > leap.revision ? leap.wall_us : 0;
}
