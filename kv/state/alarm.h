/*
 * alarm.h - etcd's alarms, a part of the state machine. While one stands, all nodes refuse the same
 * commands (docs/guide/space.md). Owner's thread.
 */
#ifndef SYNOD_KV_STATE_ALARM_H
#define SYNOD_KV_STATE_ALARM_H

#include "kv/state/state.h"

enum alarm_type { ALARM_NONE = 0, ALARM_NOSPACE = 1, ALARM_CORRUPT = 2 }; /* etcd's numbers */

/* An alarm stands until its last cause is gone, or a client disarms it. On disk. */
enum alarm_cause {
    ALARM_BY_CLIENT = 1,
    ALARM_BY_QUOTA = 2, /* this and the next: the member has raised its NOSPACE itself */
    ALARM_BY_DISK = 4,
    ALARM_BY_MEMBER = ALARM_BY_QUOTA | ALARM_BY_DISK,
};

enum { ALARMS_BY_CLIENTS_MAX = 64 }; /* one more fails with ERR_LIMIT; a member always has room */

struct alarm {
    uint64_t member; /* a client may name any number */
    int32_t type;    /* enum alarm_type; the same */
    uint8_t causes;  /* enum alarm_cause; never 0 */
};

/* The alarms that stand, oldest first; borrowed until the next command is applied. */
uint32_t alarms_list(const struct state *s, const struct alarm **ret_alarms);

/* The payload of TAG_ALARM_CAUSES: of ALARM_BY_MEMBER, the member's NOSPACE has just these causes
 * from then on. The caller's reference. */
struct blob *alarm_causes_new(uint32_t member, uint8_t causes);

/* Whether NOSPACE refuses this request: a put, a grant, a transaction with a put in any branch. */
bool alarm_nospace_refuses(uint8_t tag, struct bytes request);

/* For kv/state/. Errors: ERR_ALARM_CORRUPT, ERR_NO_SPACE_QUOTA: the request's own outcome. */
MUST_USE int alarms_admit(const struct state *s, const struct request *request);

/* The static message of a TAG_REFUSED: with `format` for ERR_FORMAT_OLD, else for NOSPACE. */
struct bytes alarm_refused(bool format);

#endif
