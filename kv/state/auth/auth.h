/*
 * auth.h - users, roles and what they may do (docs/guide/auth.md), beside their requests.
 *
 * The state decides about a request where it runs, so the log orders a write and a change of roles.
 * It knows a client as a `struct caller`. Passwords, tokens and certificates prove one: kv/api/.
 */
#ifndef SYNOD_KV_STATE_AUTH_AUTH_H
#define SYNOD_KV_STATE_AUTH_AUTH_H

#include "kv/state/state.h"

enum {
    AUTH_KEY_SIZE = 32,
    AUTH_BYTES_MAX = 1 << 20, /* of all users, roles and permissions; beyond: ERR_AUTH_FULL */
};

bool auth_enabled(const struct state *s);

/* How many commands have changed users, roles or the switch. Two states of one cluster with the
 * same number permit the same. */
uint64_t auth_changes(const struct state *s);

/* AUTH_KEY_SIZE bytes that sign tokens; empty while auth is off. Valid until the next command. */
struct bytes auth_key(const struct state *s);

/* Whether the key may be one that a restore has derived from a snapshot of etcd, as everybody can
 * who knows the file. A restore marks such a key, which then signs no token. With `unmarked`, this
 * also finds those from before format 6 whose snapshot had no passwords, and a few random keys that
 * look the same. */
bool auth_key_is_weak(const struct state *s, bool unmarked);

/* Returns the payload of a TAG_AUTH_REPLACE_KEY, which ends all logins if the key is still weak. */
struct blob *auth_replace_key_new(const uint8_t key[AUTH_KEY_SIZE]);

/* The user of this name, as one who logs in now; user 0: there is none. *ret_hash is that of its
 * password, valid until the next command; empty: it has none. */
struct caller auth_login(const struct state *s, struct bytes name, struct bytes *ret_hash);

/* The name of the user with this number, valid until the next command; empty: there is none. */
struct bytes auth_user_name(const struct state *s, uint64_t user);

/* Whether a user has this number and a password, and so can log in. */
bool auth_user_has_password(const struct state *s, uint64_t user);

/* Whether the caller's user exists, and still has the password that it had at auth_login. */
bool auth_password_is_unchanged(const struct state *s, struct caller caller);

/*
 * Whether the caller is a user, has the role root, may read a range of keys (as a request gives
 * it), or may renew a lease. While auth is off, everybody may.
 * Errors: ERR_USER_EMPTY (nobody), ERR_AUTH_TOKEN (the login has ended), ERR_PERMISSION.
 */
MUST_USE int auth_check_user(const struct state *s, struct caller caller);
MUST_USE int auth_check_root(const struct state *s, struct caller caller);
MUST_USE int auth_check_read(const struct state *s, struct caller caller, struct bytes key,
                             struct bytes range_end);
MUST_USE int auth_check_lease(const struct state *s, struct caller caller, int64_t lease);

#endif
