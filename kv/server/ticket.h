/*
 * ticket.h - what `synod member add` hands to `synod serve --join` (docs/internals/membership.md).
 *
 *     token:  [tls:]CODE@HOST:PORT,HOST:PORT,...
 *     CODE:   base 32 of  secret (16) | configuration u16 | pins (12 each) | CRC-32C u32
 *
 * The secret proves the new node to the cluster. A pin is the start of a member's public key, and
 * proves the cluster to the new node. So the addresses need no protection, and people may edit
 * them.
 */
#ifndef SYNOD_KV_SERVER_TICKET_H
#define SYNOD_KV_SERVER_TICKET_H

#include "base/buf.h"
#include "consensus/configuration.h"
#include "net/address.h"
#include "net/tls/tls.h"

enum { TICKET_PINS_MAX = 3, TICKET_PIN_SIZE = 12 };

struct ticket {
    uint8_t secret[TLS_SECRET_SIZE];
    uint32_t configuration; /* one that holds the invitation */
    uint8_t pins[TICKET_PINS_MAX][TICKET_PIN_SIZE];
    uint32_t pins_count; /* 0: the token had only addresses, and there is no secret */
    struct address_text peers[MEMBERS_MAX]; /* HOST:PORT of members */
    uint32_t peers_count;
    bool tls; /* the cluster's clients speak TLS, so the new node must not start without it */
};

/* Makes a ticket with a random secret. Its public key goes into the change. */
void ticket_init(struct ticket *t, struct node_key *ret_key);

/* Names a member that the new node may ask. Only the first TICKET_PINS_MAX count, so begin with
 * those that answer. */
void ticket_add_member(struct ticket *t, const char *peer, const struct node_key *key);

/*
 * Appends "synod serve --join TOKEN --name N --peer H:P --client H:P", quoted for a shell. With the
 * last three the new node finds its directory and tries its ports before it spends the secret.
 * The ticket needs its configuration and a member. Errors: ERR_LIMIT.
 */
MUST_USE int ticket_command(const struct ticket *t, const char *name, const char *peer,
                            const char *client, struct buf *out);

/* Reads a token, or addresses alone. Errors: ERR_MALFORMED, with one line in `error`. */
MUST_USE int ticket_parse(const char *token, struct ticket *ret_ticket, struct buf *error);

/* Whether one of the pins is of this key. */
bool ticket_pins(const struct ticket *t, const struct node_key *key);

#endif
