/*
 * request.h - a request of the client API, decoded and checked: by one function for the border,
 * where a client's bytes come in, and for each node that applies them, because bytes from the log
 * or from a peer are not trusted either.
 *
 * Its rules are part of what a log means: a command that breaks one is applied as failed. To change
 * a rule for commands, or to heed a new field, give them a new tag of the next format. The log has
 * the bytes that a client sent, so an old tag must go on ignoring that field.
 *
 * It decides everything that can be decided without the state. What needs the state (a missing key,
 * a lease, a revision) is decided where the request is applied. Pure; any thread.
 */
#ifndef SYNOD_KV_STATE_REQUEST_H
#define SYNOD_KV_STATE_REQUEST_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"

struct ProtobufCMessage;
struct blob;
struct command;
struct request_type;

/* What a command in the log is (struct command). On disk and on the wire: numbers never change. The
 * payload is the message, byte for byte as the client sent it, but for a grant, a password and
 * TAG_AUTH_ENABLE. */
enum request_tag {
    TAG_PUT = 1,     /* Api__PutRequest */
    TAG_DELETE = 2,  /* Api__DeleteRangeRequest */
    TAG_TXN = 3,     /* Api__TxnRequest */
    TAG_COMPACT = 4, /* Api__CompactionRequest */
    TAG_RANGE = 5,   /* Api__RangeRequest; reads only, so never in the log */

    TAG_LEASE_GRANT = 6,  /* Api__LeaseGrantRequest; the log has it with the proposer's limits */
    TAG_LEASE_REVOKE = 7, /* Api__LeaseRevokeRequest */
    TAG_LEASE_TTL = 8,    /* Api__LeaseTimeToLiveRequest; reads only */
    TAG_LEASE_LIST = 9,   /* Api__LeaseLeasesRequest; reads only */
    TAG_LEASE_RENEW = 10, /* Api__LeaseBatch; nodes make this one and the next, not clients */
    TAG_LEASE_EXPIRE = 11,

    TAG_ALARM = 12,        /* Api__AlarmRequest */
    TAG_ALARM_CAUSES = 13, /* Api__AlarmCauses; nodes make this one and the next two */
    TAG_REFUSED = 14,      /* Api__Refused; always fails */
    TAG_TICK = 15,         /* Api__Tick */
    TAG_RAISE = 16,        /* a repair leaps to its `revision`, or by RAISE_REVISIONS */
    TAG_LEAP = 17,         /* as TAG_RAISE, but by at least LEAP_REVISIONS */

    TAG_RANGE_PAGE = 20, /* as TAG_RANGE; in key order, a large answer ends early, with `more` */

    /* The requests of etcd's Auth service. A password is in the log only as its hash. */
    TAG_AUTH_ENABLE = 30,
    TAG_AUTH_DISABLE = 31,
    TAG_AUTH_STATUS = 32, /* reads only, as the GETs and LISTs do */
    TAG_USER_ADD = 33,
    TAG_USER_DELETE = 34,
    TAG_USER_PASSWORD = 35,
    TAG_USER_GRANT = 36,
    TAG_USER_REVOKE = 37,
    TAG_USER_GET = 38,
    TAG_USER_LIST = 39,
    TAG_ROLE_ADD = 40,
    TAG_ROLE_DELETE = 41,
    TAG_ROLE_GRANT = 42,
    TAG_ROLE_REVOKE = 43,
    TAG_ROLE_GET = 44,
    TAG_ROLE_LIST = 45,
    TAG_AUTH_REPLACE_KEY = 46, /* Api__AuthEnableRequest; nodes make it, see auth_key_is_weak */

    /* Added to the tag of a client's command whose sequence is a date (session/session.h). */
    TAG_DATED = 0x40,

    /* Added to the tag of a command whose payload has a caller behind the message: user u64,
     * login u64. Only the node sets a tag, so no bytes of a client can name a user. */
    TAG_WITH_CALLER = 0x80,
};

/* Returns the tag without TAG_DATED and TAG_WITH_CALLER. */
static inline uint8_t request_plain_tag(uint8_t tag)
{
    return tag & (TAG_DATED - 1);
}

/* More revisions than lost nodes can have given out without the survivors. */
#define RAISE_REVISIONS INT64_C(1000000000)
/* The shortest leap to the clock, which takes 10 seconds for this many revisions. */
#define LEAP_REVISIONS INT64_C(1000000)

/* Who makes a request (auth.h). All zero: nobody. User 0 with a login: a token that is not valid.
 */
struct caller {
    uint64_t user;  /* auth_changes when the user was added, so no other ever has this number */
    uint64_t login; /* auth_changes when it gave its password; 0: it has shown a certificate */
};

#define CALLER_NODE UINT64_MAX /* as a user: the node itself, which may do everything */

static inline bool caller_same(struct caller a, struct caller b)
{
    return a.user == b.user && a.login == b.login;
}

/* The payload of a command with TAG_WITH_CALLER; one reference. */
struct blob *command_payload_new(struct bytes message, struct caller caller);

/* Takes the caller out of a command, which then has the plain tag and message. */
struct caller command_open(struct command *command);

struct request {
    const struct request_type *type; /* see part.h */
    bool read;                       /* it can change nothing, whatever the state is */
    bool serializable;               /* a read that the state of any node may answer */
    const struct ProtobufCMessage *message;
};

/* Whether this program can apply a command with this tag. */
bool request_is_command(uint8_t tag);

/* The first format in which the log may hold a command with this tag; 0: it is none. */
uint16_t request_format(uint8_t tag);

/*
 * Decodes `in` into `a`, and checks it. The message lives as long as both do. txn_ops_max: see the
 * rules of a transaction in mvcc_check.c.
 * Errors: ERR_VERSION (no part of this program knows the tag), ERR_MALFORMED, ERR_LIMIT (the
 * arena's, or nested too deep), ERR_KEY_EMPTY, ERR_SORT_OPTION, ERR_VALUE_PROVIDED,
 * ERR_LEASE_PROVIDED, ERR_TOO_MANY_OPS, ERR_DUPLICATE_KEY, ERR_LEASE_TTL, ERR_KEY_NOT_FOUND (an
 * operation of a transaction with nothing set), ERR_NO_SPACE_QUOTA and ERR_FORMAT_OLD
 * (TAG_REFUSED).
 */
MUST_USE int request_decode(uint8_t tag, struct bytes in, uint32_t txn_ops_max, struct arena *a,
                            struct request *ret_request);

#endif
