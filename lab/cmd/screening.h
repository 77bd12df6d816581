/*
 * screening.h - the films of one page: one run, or up to three side by side, in one window of time.
 *
 * Not here: recording (lab/film/film.h), and the page (cmd_play.c).
 */
#ifndef SYNOD_LAB_CMD_SCREENING_H
#define SYNOD_LAB_CMD_SCREENING_H

#include "lab/cmd/cmd.h"

enum { SCREENING_RUNS_MAX = 3 };

struct screening_options {
    struct cmd_target targets[SCREENING_RUNS_MAX]; /* each has an engine */
    uint32_t count;
    uint64_t from_us;
    uint64_t to_us;  /* both 0: from the beginning; if a run is red, up to the violation */
    size_t tape_max; /* bytes of a film before it is packed */
};

/*
 * Runs and records each target, and appends the JSON that lab/play/page/film.js describes. `note`
 * gets the sentences of that JSON which say how the runs went, and what was cut. Errors:
 * ERR_INVALID (a target is wrong, or ends before the window) and ERR_IO, with a line.
 */
MUST_USE int screening_json(const struct screening_options *o, struct buf *json, struct buf *note,
                            struct buf *error);

#endif
