/*
 * name_probe.h - notices when a peer's host name leads to the peer again.
 *
 * A link has a probe while it is up at a fallback address. The probe resolves the name every few
 * seconds. A name may also lead to a proxy or to a second interface of the peer, so the probe dials
 * other addresses in turn, and compares the key there. It says no hello. Loop thread only.
 */
#ifndef SYNOD_NET_PEER_NAME_PROBE_H
#define SYNOD_NET_PEER_NAME_PROBE_H

#include "net/peer/transport_internal.h"

struct name_probe;

/* All pointers are borrowed until name_probe_close. */
struct name_probe_options {
    const char *host;
    uint16_t port;
    const struct sockaddr_storage *address; /* where the link has reached the peer */
    const uint8_t *key;                     /* the key that the peer has proven there */
    /* The name leads to the peer, at `address` or elsewhere. The callback closes the probe. */
    void (*on_found)(void *ctx, bool elsewhere);
    void *ctx;
};

struct name_probe *name_probe_new(struct transport_shared *shared,
                                  const struct name_probe_options *options);

/* Ends the probe, which may be NULL. The next turn of the loop frees it. */
void name_probe_close(struct name_probe *p);

#endif
