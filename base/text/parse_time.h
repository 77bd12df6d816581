/*
 * parse_time.h - a date and time as people write them.
 */
#ifndef SYNOD_BASE_TEXT_PARSE_TIME_H
#define SYNOD_BASE_TEXT_PARSE_TIME_H

#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"

/* Microseconds since 1970. */
struct parsed_time {
    uint64_t us;       /* at least 1 */
    uint64_t again_us; /* when the clocks go back and show this local time again; otherwise 0 */
};

/* Returns by how many seconds the local clocks are ahead of UTC at this second since 1970. */
typedef int32_t utc_offset_fn(int64_t seconds);

/* Reads 2026-03-14T09:26:53.5Z, 2026-03-14 10:26+01:00 or @1773480413.5. Without a zone, it is the
 * local time. Errors: ERR_INVALID. */
MUST_USE int parse_time(struct bytes text, utc_offset_fn *offset_at, struct parsed_time *ret_time);

#endif
