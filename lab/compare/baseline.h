/*
 * baseline.h - one engine of an earlier comparison, read from its JSON, as a further engine.
 *
 * Its trials are not run, but filled with the saved measures, so the one rule of ranking.h judges
 * it. It has no timelines, diagrams, sites or costs, and its runs never count as checked.
 */
#ifndef SYNOD_LAB_COMPARE_BASELINE_H
#define SYNOD_LAB_COMPARE_BASELINE_H

#include "lab/compare/compare.h"

/* Raise this number whenever the same run would give other measures, because baselines then become
 * unfit. Release 2.0.0 wrote none. */
enum { BASELINE_RULES = 2 };

extern const struct engine_ops baseline_engine;

/* If the script's options give it another timing (timing.h) than o->baseline had, reads the script
 * again with the saved timing, and adds that to its path. Errors: those of scenario_load, and
 * ERR_INVALID for a pipe. */
MUST_USE int baseline_keep_timing(const struct compare_options *o, struct compare_script *s,
                                  struct buf *error);

/* Checks that o->baseline fits the options, whose scripts and trials must be final, and adds
 * baseline_engine to them. Errors: ERR_INVALID, with the cause. */
MUST_USE int baseline_add(struct compare_options *o, struct buf *error);

/* Fills a zeroed trial. It is skipped if the saved runs of the script allow no verdict. */
void baseline_trial(const struct compare_options *o, const struct compare_script *script,
                    uint32_t trial, struct measured *m);

/* Rounds the measures of a fresh trial as JSON does, so that equal runs show no difference. */
void baseline_round(struct measured *m);

/* Fills an empty buffer with each script's changed options, or only once if all have the same. */
void baseline_note_options(const struct compare_options *o, struct buf *out);

/* Says which engine the baseline is, and names the scripts that are not compared. */
void baseline_note(const struct compare_options *o, struct buf *out);

#endif
