/*
 * cluster_command.h - translates the fault commands of `synod cluster` into the faults of a script.
 *
 *     partition n1 n2,n3        partition n1 | n2 n3 | rest
 *     cut n1 n2,n3 --both       cut n1<->n2, and cut n1<->n3
 *     slow n2 200ms --for 1s    link n2<->all delay 200ms for 1s
 *     stop leader --kill        crash leader
 *     start n1,n2               restart n1 n2
 *
 * A line that is valid in a script, such as `partition n1 n2`, is never translated.
 */
#ifndef SYNOD_LAB_SCENARIO_CLUSTER_COMMAND_H
#define SYNOD_LAB_SCENARIO_CLUSTER_COMMAND_H

#include "lab/scenario/scenario_field.h"

/* If the rest of the line is such a command, takes it and appends a line to `lines` for each of its
 * faults. Otherwise changes nothing. Errors: ERR_INVALID, described in r->error. */
MUST_USE int cluster_command_translate(struct reader *r, struct buf *lines);

#endif
