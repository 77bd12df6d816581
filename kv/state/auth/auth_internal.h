/*
 * auth_internal.h - the part of the state that holds users and roles. Private to kv/state/.
 *
 *     auth.c          the part: the requests that show and change them
 *     auth_table.c    one sorted table of facts, and its row
 *     auth_rules.c    who may do what
 */
#ifndef SYNOD_KV_STATE_AUTH_AUTH_INTERNAL_H
#define SYNOD_KV_STATE_AUTH_AUTH_INTERNAL_H

#include "base/map.h"
#include "kv/state/auth/auth.h"
#include "kv/state/state_internal.h"

#define AUTH_ROOT bytes_str("root") /* the name of a user and of a role */

/* On disk: numbers never change. */
enum fact_kind {
    FACT_USER = 1,   /* the user `name` exists */
    FACT_GRANT = 2,  /* the user `name` has the role `key` */
    FACT_ROLE = 3,   /* the role `name` exists */
    FACT_PERMIT = 4, /* the role `name` may use the range of `key` and `end` */
};

enum access { ACCESS_READ, ACCESS_WRITE, ACCESSES };

/* The first four members name it and sort it. In the table a zero byte follows each text. */
struct fact {
    uint8_t kind;
    struct bytes name;
    struct bytes key;
    struct bytes end;
    struct bytes hash; /* user: of its password */
    uint64_t number;   /* user: caller.user; permit: etcd's type of it */
    uint64_t since;    /* user: `changes` when it got its password */
    /* Permit: of the role's permits up to this one, and of those that go on from them without a
     * gap, the one that ends last; NULL: none gives it. */
    const struct fact *furthest[ACCESSES];
};

struct auth {
    bool enabled;
    uint64_t changes;
    uint64_t enables; /* of them */
    uint64_t since;   /* `changes` at the last one */
    uint8_t key[AUTH_KEY_SIZE];
    struct fact **facts;
    uint32_t count;
    uint32_t capacity;
    struct map users; /* number -> fact */
    struct buf row;   /* all of the above, encoded */
    uint64_t flushed; /* `changes` of the last flush, or as the meta row says */
};

/* ---- auth_table.c ---- */

/* How many facts sort before this one. */
uint32_t facts_before(const struct auth *t, const struct fact *like);
/* The same, but with all facts that differ from this one only in their end. */
uint32_t facts_up_to_key(const struct auth *t, const struct fact *like);
/* The fact at this place, if it has the kind and the name of `like`; else NULL. */
const struct fact *fact_at(const struct auth *t, uint32_t at, const struct fact *like);
const struct fact *fact_find(const struct auth *t, const struct fact *like); /* NULL: none */
bool auth_has_role(const struct auth *t, struct bytes user, struct bytes role);
/* Whether the key and the end of a permit form a range that holds at least one key. */
bool permit_has_range(const struct fact *permit);
/* The first key behind the range of a permit; empty: there is none. */
struct bytes permit_limit(const struct fact *permit);
/* The permit that ends later. Either may be NULL. */
const struct fact *permit_further(const struct fact *a, const struct fact *b);

/* Changes. auth_settle follows, before anything is decided. */
void fact_put(struct auth *t, const struct fact *fact); /* a copy; it replaces its namesake */
/* Those with the kind of `like`, and with its name and its key where it has one. */
void facts_remove(struct auth *t, const struct fact *like);
void fact_remove(struct auth *t, const struct fact *like); /* it exists */
void auth_settle(struct auth *t);

/* See struct part. */
void auth_open(struct state *s);
void auth_close(struct state *s);
void auth_restore_meta(struct state *s, const struct row_meta *meta);
int auth_restore(struct state *s, struct bytes key, struct bytes row);
int auth_restore_done(struct state *s);
void auth_pending(const struct state *s, struct state_pending *pending);
void auth_rows(struct state *s, struct rows *rows, struct row_meta *meta);

/* ---- auth_rules.c ---- */

/* Whether the caller may make this request while auth is on.
 * Errors: those of auth_check_user, ERR_BUSY (the step is used up: see task.h). */
MUST_USE int auth_admit(struct state *s, struct caller caller, const struct request *request);

/* Returns what lease.writer is if it names the caller of the command that runs. */
uint64_t auth_writer(const struct state *s);

#endif
