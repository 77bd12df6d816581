/*
 * replica_conditions.h - the one place where a node decides what is wrong with it.
 */
#ifndef SYNOD_KV_REPLICA_REPLICA_CONDITIONS_H
#define SYNOD_KV_REPLICA_REPLICA_CONDITIONS_H

#include "kv/replica/replica.h"
#include "proto/condition.h"

/* Returns the set of the replica's conditions, given its present status. The API adds
 * CONDITION_LEARNER, and only the driver can name the file for CONDITION_LOG_DAMAGED. */
uint32_t replica_conditions(const struct replica *r, const struct replica_status *status);

#endif
