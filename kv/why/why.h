/*
 * why.h - from what the nodes of a cluster say to whether it serves, and what is wrong, in words.
 *
 * This is the one source of those words: for `synod why`, `top`, `status` and `serve --check`,
 * which call it themselves, and for the live page, which asks any node to (Live.Why). It has no I/O
 * and no clock. What a node says is shown with a bound, and trusted no further.
 */
#ifndef SYNOD_KV_WHY_WHY_H
#define SYNOD_KV_WHY_WHY_H

#include <stdbool.h>
#include <stdint.h>

#include "kv/why/findings.h"
#include "proto/condition.h"

struct Api__ConfigurationMember;
struct Api__ConfigurationResponse;
struct Api__StatusResponse;
struct Api__WhyResponse;

enum { WHY_VIEWS_MAX = 32, WHY_NEARLY_FULL_PERCENT = 80 };

#define WHY_MEMORY_ADVICE                                                                          \
    "give the node more memory, or delete keys with 'synod del KEY --prefix --in-parts' and then " \
    "run 'synod compact now'" CONDITION_ENDS_UNDO

/* What one node has answered; borrowed. */
struct why_view {
    const struct Api__StatusResponse *status;       /* it has a header */
    const struct Api__ConfigurationResponse *known; /* its local answer */
};

/* Those of one moment. A view whose `known` is NULL does not count. */
struct why_views {
    struct why_view at[WHY_VIEWS_MAX];
    uint32_t count;
    int32_t utc_offset_s; /* of the reader */
};

/* It is whom the nodes hear that counts, not whom the reader reaches. */
struct why_quorum {
    const struct why_view *witness; /* the node that says so, among the views; NULL: none counts */
    uint32_t voters;
    uint32_t heard; /* the voters that are linked to the witness (why_linked), and itself */
    bool leaderless;                               /* the engine */
    const struct Api__ConfigurationMember *leader; /* NULL: it hears none */
    bool serves;
    uint32_t stuck;    /* how many nodes have stuck writes, although they hear a quorum */
    bool memory_full;  /* a voter says so, which explains NOSPACE */
    const char *alarm; /* "NOSPACE", if that one stands; NULL: none does */
};

/* As the best witness sees it. */
struct why_quorum why_quorum(const struct why_views *views);

/* Returns the quorum with `view` as its witness. It leaves `stuck` and `memory_full` at zero. */
struct why_quorum why_quorum_at(const struct why_views *views, const struct why_view *view);

/* "quorum: 2 of 3, leader n2", from the arena. The quorum has a witness. */
const char *why_verdict(const struct why_quorum *q, struct arena *arena);

/* The verdict and all findings, from the arena; it borrows from the views. NULL: no view counts. */
struct Api__WhyResponse *why_explain(const struct why_views *given, struct arena *arena);

/* Whether the cluster of the node with this view has begun. */
bool why_has_begun(const struct why_view *view);

/* Whether the node waits to bootstrap another cluster than that of `witness`. It has no cluster id
 * yet, so this goes by whether that cluster lists it under its id and name. */
bool why_is_outsider(const struct why_view *view, const struct why_view *witness);

/* Says what the bootstrap waits for, at a node whose cluster has not begun. */
const char *why_not_begun(const struct why_view *view);

/* Returns the view of the member with this id, or NULL. */
const struct why_view *why_view_of(const struct why_views *views, uint32_t id);

/* Returns the member's name, or its id if it has none, from the arena. */
const char *why_name(const struct Api__ConfigurationMember *m, struct arena *arena);

/* Whether the node's store is so large that deleting keys would free notable space on its disk. */
bool why_worth_shrinking(const struct Api__StatusResponse *status);

/* Returns the node's error for this condition, or NULL. */
const char *why_error(const struct Api__StatusResponse *status, enum condition condition);

/* The member with this id among those that a node knows; NULL: there is none. */
const struct Api__ConfigurationMember *why_member(const struct Api__ConfigurationResponse *known,
                                                  uint32_t id);

/* Whether the node that tells of this member is connected to it, and has heard it of late. */
bool why_hears(const struct Api__ConfigurationMember *m);

/* The same, of a member that `view` tells of. But until the cluster has begun no node gossips, so
 * a connection is all that there is to hear. */
bool why_in_touch(const struct why_view *view, const struct Api__ConfigurationMember *m);

/* Whether the node of `view` and the member `m` are in touch in both directions. Only the member
 * can tell whether it hears that node, so without its view, one direction has to do. */
bool why_linked(const struct why_views *views, const struct why_view *view,
                const struct Api__ConfigurationMember *m);

/* The term, or the ballot as round.node, within the configuration; from the arena. */
const char *why_epoch(const struct Api__StatusResponse *status, struct arena *arena);

/* Returns "0.21 ms" or "80 ms", from the arena. */
const char *why_duration(uint64_t us, struct arena *arena);

/* "n2 0.21 ms, n3 80 ms (saturated)": the round-trip times from the node with this answer to the
 * peers that it hears, from the arena. "-" if it knows none. */
const char *why_round_trips(const struct Api__ConfigurationResponse *known, struct arena *arena);

/* Adds what the node `who` says of its own health: alarms, its disk, its state. */
void why_health(struct findings *list, const char *who, const struct why_view *view);

/* Whether the node says that its memory is full, which raises the same alarm as the quota. */
bool why_memory_full(const struct Api__StatusResponse *status);

/* Adds that `who` has no connection to this member, which runs. */
void why_disconnected(struct findings *list, const char *who,
                      const struct Api__ConfigurationMember *m);

#endif
