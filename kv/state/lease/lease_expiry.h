/*
 * lease_expiry.h - takes a TAG_LEASE_EXPIRE command apart. It is the one command that can make
 * several revisions, one for each of its leases, and a restore may have to stop between them.
 */
#ifndef SYNOD_KV_STATE_LEASE_LEASE_EXPIRY_H
#define SYNOD_KV_STATE_LEASE_LEASE_EXPIRY_H

#include "consensus/value.h"

/* Returns the payloads of commands with the same tag that together do what this one does. The
 * first expires nothing, and each other one lease. The caller owns the array and the references.
 * Returns 0 if the command does not decode. */
uint32_t lease_expiry_split(const struct command *command, struct blob ***ret_payloads);

#endif
