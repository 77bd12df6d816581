/*
 * etcd_auth.h - converts users and roles between etcd's three buckets and Synod's one row.
 */
#ifndef SYNOD_KV_STATE_ETCD_ETCD_AUTH_H
#define SYNOD_KV_STATE_ETCD_ETCD_AUTH_H

#include "kv/disk/bolt/bolt_writer.h"
#include "kv/state/auth/auth.h"
#include "kv/state/rows.h"

/* ---- To etcd */

struct etcd_auth_roots {
    uint64_t auth;
    uint64_t users;
    uint64_t roles;
};

/* Writes three trees from Synod's row, which is empty if there never was a user or role.
 * Errors: ERR_CORRUPT, ERR_VERSION. */
MUST_USE int etcd_auth_export(struct bytes row, struct bolt_writer *w,
                              struct etcd_auth_roots *ret_roots);

/* ---- From etcd */

struct etcd_auth_import {
    struct state *state; /* only its users and roles are used */
    uint64_t revision;   /* etcd's */
    uint64_t size;       /* a lower bound on the size of the row */
    uint64_t users;
    uint64_t roles;
    uint64_t dropped; /* permissions without a valid range, which allow nothing in etcd */
};

void etcd_auth_import_init(struct etcd_auth_import *import);
void etcd_auth_import_release(struct etcd_auth_import *import);

/* These take a row of the bucket auth, authUsers or authRoles.
 * Errors: ERR_MALFORMED, ERR_AUTH_FULL (more than AUTH_BYTES_MAX). */
MUST_USE int etcd_auth_import_setting(struct etcd_auth_import *import, struct bytes key,
                                      struct bytes value);
MUST_USE int etcd_auth_import_user(struct etcd_auth_import *import, struct bytes name,
                                   struct bytes value);
MUST_USE int etcd_auth_import_role(struct etcd_auth_import *import, struct bytes name,
                                   struct bytes value);

/* Adds Synod's row, if one is needed, and notes it in `meta`. `token_key` is the secret that will
 * sign tokens. Errors: ERR_AUTH_FULL. */
MUST_USE int etcd_auth_import_finish(struct etcd_auth_import *import,
                                     const uint8_t token_key[AUTH_KEY_SIZE], struct rows *rows,
                                     struct row_meta *meta);

#endif
