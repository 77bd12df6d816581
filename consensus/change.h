/*
 * change.h - from a configuration and what somebody asks for to the next configuration, or to the
 * reason against it (docs/internals/membership.md: C6). It only computes; any thread.
 */
#ifndef SYNOD_CONSENSUS_CHANGE_H
#define SYNOD_CONSENSUS_CHANGE_H

#include "consensus/configuration.h"

enum change_kind {
    CHANGE_ENGINE,  /* the members stay */
    CHANGE_ADD,     /* invites an observer under the next id */
    CHANGE_REMOVE,  /* `member`; observers that are due get their votes in the same change */
    CHANGE_REPLACE, /* both; the new one inherits the vote, and the texts that are not given */
    CHANGE_PROMOTE, /* `member`; 0: the observers that are due */
    CHANGE_UPDATE,  /* sets the texts of `member` that are given, and see sets_priority */
    CHANGE_FORMAT,  /* raises the format to `format`, and nothing else; it never lowers it */
    CHANGE_JOIN,    /* `key` takes the invitation of `member`, or replaces that member's disk */
};

enum change_rules {
    RULES_ROOM,  /* C6: the cluster must survive as many failures as before */
    RULES_ETCD,  /* those of etcd's strict-reconfig-check, and at most one learner */
    RULES_FORCE, /* room does not matter */
};

/* For replica_change: whichever configuration runs. Such a call must not be repeated. */
#define CHANGE_FROM_ANY UINT32_MAX

struct change {
    uint64_t id;    /* of the caller's choice; the next configuration keeps it (C8) */
    uint32_t from;  /* the configuration that it ends */
    uint8_t engine; /* of the next one; enum engine_id; 0: the same */
    uint8_t kind;   /* enum change_kind */
    uint8_t rules;  /* enum change_rules */
    uint16_t format;
    uint32_t member;
    struct member_attributes attributes; /* texts; for ADD also the suffrage, of an observer */
    struct node_key key; /* ADD, REPLACE: the ticket; none: the first key that comes counts */
    /* ADD, REPLACE, UPDATE: the member gets has_priority and priority of `attributes`. */
    bool sets_priority;
};

/* How many failures a configuration survives. */
struct room {
    uint32_t voters;
    uint32_t ready; /* of them: they answer and have caught up */
    int32_t spare;  /* ready - quorum; below 0 the cluster stands still */
};

struct change_report {
    uint32_t member; /* the new id; or who has the name or address in use, or lacks the format */
    struct room before;
    struct room after;
};

/*
 * Makes the configuration that follows `now`, without its first leader. It borrows the texts of
 * both arguments. `ready`: by rank, the members that answer and have caught up. The report is
 * filled as far as it is known, also on failure.
 * Errors: ERR_MEMBER_UNKNOWN, ERR_MEMBER_NAME, ERR_MEMBER_ADDRESS, ERR_MEMBER_VOTES,
 * ERR_MEMBER_BEHIND (also: nobody is due), ERR_LAST_VOTER, ERR_ROOM, ERR_TOO_MANY_MEMBERS
 * (MEMBERS_MAX, VOTERS_MAX), ERR_LIMIT (ids or numbers are used up), ERR_INVALID (texts, suffrage,
 * priority, a key in use); under etcd's rules ERR_TOO_MANY_LEARNERS and ERR_TOO_FEW_STARTED.
 */
MUST_USE int change_plan(const struct configuration *now, const struct change *change,
                         uint64_t ready, struct configuration *ret_next,
                         struct change_report *ret_report);

#endif
