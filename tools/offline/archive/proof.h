/*
 * proof.h - shows that a surveyed archive restores, by doing what a restore does.
 *
 * Blocking. Thread: the caller's. `options`, `ret_matched` and the errors are as for past_rehearse.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_PROOF_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_PROOF_H

#include "tools/offline/archive/past.h"

/* Proves the newest state, from the newest base. If `through` is not 0, the archive must reach that
 * entry, and the replay ends there. */
MUST_USE int proof_of_newest(const struct past_options *options, const struct survey *s,
                             uint64_t through, struct archive_block *ret_matched,
                             struct error *error);

/* Proves every range and the newest state, by replaying from each base to beyond the next one. */
MUST_USE int proof_of_all(const struct past_options *options, const struct survey *s,
                          struct archive_block *ret_matched, struct error *error);

#endif
