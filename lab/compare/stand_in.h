/*
 * stand_in.h - whether a role means the same in an engine without a leader as in one with a leader.
 *
 * Without a leader, roles go by the nodes' numbers. If they then fall on nodes that are unlike
 * those in the other engine, the numbering would pick the winner. Two nodes are alike if they are
 * equally far from the other nodes and from the clients, and faults that name nodes by number do
 * the same to both.
 */
#ifndef SYNOD_LAB_COMPARE_STAND_IN_H
#define SYNOD_LAB_COMPARE_STAND_IN_H

#include "lab/compare/compare.h"

/* Returns whether only one of two cells of a script has stand-ins, and some role has fallen on
 * other kinds of node there than in the other cell. */
bool stand_in_differs(const struct compare_cell *a, const struct compare_cell *b);

#endif
