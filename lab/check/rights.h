/*
 * rights.h - who may do what, at each moment of the chosen log (K9).
 *
 * This is a naive model of docs/guide/auth.md, and it uses no code of the nodes. It knows a few
 * names, and a few keys at which ranges begin and end: the probes. So a range is the set of its
 * probes, and a user may read it if some permission covers each of them.
 */
#ifndef SYNOD_LAB_CHECK_RIGHTS_H
#define SYNOD_LAB_CHECK_RIGHTS_H

#include "kv/state/request.h"

struct Api__RangeResponse;

enum {
    RIGHTS_NAMES = 4, /* of users, and the same of roles; name 0 is root */
    RIGHTS_KEYS = 4,
    RIGHTS_PROBES = 1 + 2 * RIGHTS_KEYS,
    RIGHTS_LEASES = 2, /* have the ids 1 to this */
};

const char *rights_name(uint32_t number);

/* Ascending: "\0", which stands for all keys of other clients; then each key "u0", "u1" .. and the
 * next possible one behind it. */
struct bytes rights_probe(uint32_t number);

struct rights_user {
    uint64_t id;          /* 0: there is none */
    uint64_t password_at; /* in `changes`, as enabled_at */
    bool roles[RIGHTS_NAMES];
};

struct rights_moment {
    uint64_t index;   /* it begins within this entry of the log, */
    int64_t revision; /* at this revision */
    uint64_t changes;
    uint64_t enabled_at; /* 0: auth is off */
    struct rights_user users[RIGHTS_NAMES];
    uint8_t grants[RIGHTS_NAMES][RIGHTS_PROBES][RIGHTS_PROBES + 1]; /* by role, key and end */
    uint32_t leased[RIGHTS_LEASES + 1]; /* probes, by lease; at 0 those of all leases */
};

struct rights {
    struct rights_moment *moments;
    uint32_t count, capacity;
};

/* A request of somebody. A watch counts as a range, and a keep-alive as a revoke. */
struct rights_ask {
    struct caller caller;
    uint8_t tag;
    const void *message;
};

void rights_init(struct rights *r);
void rights_release(struct rights *r);
const struct rights_moment *rights_now(const struct rights *r); /* valid until the next change */

/* The log has this successful command; these are all keys at its next revision. */
void rights_command(struct rights *r, uint64_t index, int64_t revision,
                    const struct rights_ask *ask);
void rights_keys(struct rights *r, uint64_t index, int64_t revision,
                 const struct Api__RangeResponse *all);

/* OK, or the error that a node must refuse it with. */
int rights_verdict(const struct rights_moment *m, const struct rights_ask *ask);
bool rights_is_refusal(int err);

/* The moments at which a node may have judged a request. */
struct rights_window {
    uint64_t index;                     /* it had applied the log up to here, */
    int64_t revision_min, revision_max; /* and it was at one of these revisions */
};

/* Does one of them give this verdict? */
bool rights_sometime(const struct rights *r, struct rights_window window,
                     const struct rights_ask *ask, int verdict);

#endif
