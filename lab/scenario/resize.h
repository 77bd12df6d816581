/*
 * resize.h - runs a script on a cluster of another size.
 */
#ifndef SYNOD_LAB_SCENARIO_RESIZE_H
#define SYNOD_LAB_SCENARIO_RESIZE_H

#include "lab/scenario/scenario.h"

/* Sets the number of nodes. Returns false and changes nothing if the script would then mean
 * something else, because it names nodes by number, several followers, sites or spares, or has
 * a partition other than one role against the rest. */
bool scenario_resize(struct scenario *s, uint32_t nodes);

#endif
