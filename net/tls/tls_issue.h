/*
 * tls_issue.h - a small authority: makes keys (ECDSA, P-256) and signs certificates, in PEM files.
 *
 * Each file is durable, and whole or not there. A key is for its owner alone and is never replaced,
 * so a renewal changes one file. All functions block. They fail with ERR_INVALID and one line in
 * `error`.
 */
#ifndef SYNOD_NET_TLS_TLS_ISSUE_H
#define SYNOD_NET_TLS_TLS_ISSUE_H

#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "net/tls/tls_channel.h"

struct tls_order {
    const char *cert; /* paths */
    const char *key;  /* made if it is not there */
    const char *name; /* the common name: 1 to 64 characters of UTF-8 */
    /* Names and numeric addresses of a node. With them the certificate is only for a server,
     * without only for a client. */
    const char *const *hosts;
    uint32_t hosts_count;
    uint32_t days; /* from now; it ends with its authority at the latest */
};

/* Makes an authority, whose name ends in a part of its key. Fails if order->cert exists. */
int tls_issue_authority(const struct tls_order *order, struct tls_date *ret_end,
                        struct buf *error) MUST_USE;

/* Makes a node's certificate that no authority has signed. Does nothing if order->cert exists. */
int tls_issue_self_signed(const struct tls_order *order, struct buf *error) MUST_USE;

/* Makes or replaces a certificate; `authority` has cert and key. Without order->name it renews the
 * one that is there, if this authority has signed it: only the dates and the number change. */
int tls_issue(const struct tls_files *authority, const struct tls_order *order,
              struct tls_date *ret_end, struct buf *error) MUST_USE;

#endif
