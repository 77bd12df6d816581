/*
 * dumped.h - runs a dump whose lines nobody reads.
 */
#ifndef SYNOD_TESTS_SUPPORT_DUMPED_H
#define SYNOD_TESTS_SUPPORT_DUMPED_H

#include "base/error.h"
#include "tools/offline/dump.h"

static inline bool dumped_drop(void *lines_left, struct bytes line)
{
    (void) line;
    return --*(uint32_t *) lines_left > 0;
}

/* Its reader leaves after so many lines. Errors: those of dump_run. */
static inline int dumped(const char *dir, enum dump_part part, uint32_t lines_max)
{
    const struct dump_options options = {.dir = dir,
                                         .part = part,
                                         .to = UINT64_MAX,
                                         .keys = true,
                                         .table = 5,
                                         .key = bytes_str("a"),
                                         .write = dumped_drop,
                                         .ctx = &lines_max};
    struct error error = {0};
    int err = dump_run(&options, &error);
    return err;
}

#endif
