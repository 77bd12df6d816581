/*
 * invitation_finder.h - finds the invitation of a node that joins without a token, even if the
 * operator has spelled its peer address in another way, such as by name instead of number.
 *
 * As in etcd, the joining node resolves both spellings. It then claims the invitation by the
 * cluster's spelling, so members look up no name for a stranger, and check the node's certificate
 * against the host that the operator has invited.
 */
#ifndef SYNOD_KV_SERVER_ACCESS_INVITATION_FINDER_H
#define SYNOD_KV_SERVER_ACCESS_INVITATION_FINDER_H

#include "base/buf.h"
#include "net/address.h"

struct configuration;
struct invitation_finder;

/* `own` is the node's peer address, and is borrowed. */
struct invitation_finder *invitation_finder_new(struct uv_loop_s *loop, const char *own);
void invitation_finder_free(struct invitation_finder *f); /* f may be NULL */

/* Gives the address of the open invitation that has a numeric address in common with the node's
 * own. It never blocks, but starts lookups on the loop, so repeat it after ERR_AGAIN.
 * Errors: ERR_AGAIN (a name has not resolved yet), ERR_NOT_FOUND. With both, `expected` gets the
 * addresses of the open invitations, unless it is NULL. */
MUST_USE int invitation_finder_ask(struct invitation_finder *f, const struct configuration *c,
                                   struct buf *expected, struct address_text *ret_address);

#endif
