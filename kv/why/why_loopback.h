/*
 * why_loopback.h - finds members that other machines cannot reach, because their peer address is on
 * loopback while another member's is not.
 */
#ifndef SYNOD_KV_WHY_WHY_LOOPBACK_H
#define SYNOD_KV_WHY_WHY_LOOPBACK_H

#include "kv/why/why.h"

/* Adds a warning for each such member, and returns whether there is one. `new_peer` is the peer
 * address of a member that is about to be added, or "". */
bool why_loopback(struct findings *list, const struct Api__ConfigurationResponse *known,
                  const char *new_peer);

#endif
