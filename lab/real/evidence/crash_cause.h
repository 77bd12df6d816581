/*
 * crash_cause.h - finds the line that says why a process has crashed. A long stack usually follows
 * that line, so the end of the output does not show it.
 */
#ifndef SYNOD_LAB_REAL_EVIDENCE_CRASH_CAUSE_H
#define SYNOD_LAB_REAL_EVIDENCE_CRASH_CAUSE_H

#include "base/bytes.h"

/* Returns a part of one line of `output`, or nothing if no line reports a crash. */
struct bytes crash_cause(struct bytes output);

#endif
