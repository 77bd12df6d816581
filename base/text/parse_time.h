/*
 * parse_time.h - a date and time as people write them.
 */
#ifndef SYNOD_BASE_TEXT_PARSE_TIME_H
#define SYNOD_BASE_TEXT_PARSE_TIME_H

#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"

/* Reads 2026-03-14T09:26:53.5Z, 2026-03-14 10:26+01:00 or @1773480413.5, and gives microseconds
 * since 1970, at least 1. Without a zone, it is the local time. Errors: ERR_INVALID. */
MUST_USE int parse_time(struct bytes text, uint64_t *ret_us);

#endif
