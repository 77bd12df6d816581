/*
 * session.h - the exactly-once table: which commands were applied, and what was answered (K2). Part
 * of the replicated state: what it decides depends on the log alone.
 *
 * Ids with bit 63 clear are node sessions: node id << 32 | incarnation. A node has many commands
 * under way and they may be applied in any order (forwards, displaced values): the table keeps the
 * mark up to which all were applied and the set of those above it, SESSION_WINDOW wide. What is at
 * or below the mark, in the set, or beyond the window is a duplicate; so is everything of an
 * incarnation older than the newest that had a command applied. No answers: only that very process
 * asks for them, and it asks when they are applied.
 *
 * Ids with bit 63 set are client sessions, named by a client that may retry through any node. The
 * first sequence of an unknown session is 1, else the session expired: that says nothing of the
 * outcome, since another copy of the command may be in the log behind an earlier sequence that
 * makes the session known (again), and is applied then. A client has at most SESSION_ANSWERS
 * commands under way: the answers of that many sequences below the highest seen are kept; older
 * ones are expired. Beyond sessions_max the table evicts the least recently used session, by order
 * in the log. A late copy of sequence 1 then looks like a new session, and is applied again.
 *
 * Dated sessions rule that out. The table's clock counts the uses of client sessions, and a date is
 * the clock plus 1. The client has one command under way, and its sequence is a date that was
 * reached before the first copy left. Once it is applied, the session's last use is therefore at
 * least its sequence. The table remembers the last use of the newest dated session that it has
 * evicted, and only a sequence above that opens a session. An old date is thus never unsafe, but
 * may be refused. 1 is always a date, and so is the successor of an answered sequence.
 *
 * A date that is ahead of the clock moves the clock. A log that is replayed without some of its
 * entries, or with a smaller table, counts fewer uses, and must not refuse all later writes.
 *
 * Row of a session (after the frame of kv/state/rows.h); the row id of a node session is the
 * node id << 32, so a new incarnation replaces the row:
 *
 *     node:   1 u8 | incarnation u32 | mark u64 | count varint |
 *             count times, above the mark: gap varint, run varint
 *     client: 2 u8 | last use u64 | highest u64 | count u8 | count times, by sequence:
 *             highest - sequence u8 | -err varint | user varint | tag u8 | kept u8 |
 *             detail size varint, detail
 *     dated:  3 u8 | as for a client
 *     id 0:   4 u8 | last use of the newest evicted dated session u64; once there is one
 *
 * kept: 0 no detail, 3 detail of this version. An answer with another number is expired: what
 * earlier versions kept (1, 2) cannot be read any more.
 */
#ifndef SYNOD_KV_STATE_SESSION_SESSION_H
#define SYNOD_KV_STATE_SESSION_SESSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"

enum {
    SESSION_WINDOW = 65536,
    SESSION_ANSWERS = 16,
    /* Larger details are not kept: the retry is answered as expired. */
    SESSION_DETAIL_MAX = 6 * 1024,
};

#define SESSION_CLIENT_BIT (UINT64_C(1) << 63)

/* The session of this life of a node. */
static inline uint64_t session_of_node(uint32_t node, uint64_t incarnation)
{
    return (uint64_t) node << 32 | (incarnation & UINT32_MAX);
}

enum session_verdict {
    SESSION_APPLY,     /* never applied: do it */
    SESSION_DUPLICATE, /* applied before; its answer, if one is kept */
    SESSION_EXPIRED,   /* not known any more: do nothing */
};

/* What a client session keeps of an answer. detail is opaque here. */
struct session_answer {
    uint64_t sequence;
    uint64_t user; /* caller.user of the command */
    int err;
    uint8_t tag; /* of the command */
    bool kept;   /* false: detail was too large */
    struct bytes detail;
};

struct rows;
struct session_table;

struct session_table *session_table_new(uint32_t clients_max);
void session_table_free(struct session_table *t); /* NULL is legal */

/* What to do with a command; changes nothing. *ret_answer is set for a duplicate only, borrowed
 * until the next change; NULL: none is kept. id is not 0. */
enum session_verdict session_check(const struct session_table *t, uint64_t id, uint64_t sequence,
                                   const struct session_answer **ret_answer);

/* As session_check, for a client's command whose sequence is a date. */
enum session_verdict session_check_dated(const struct session_table *t, uint64_t id,
                                         uint64_t sequence,
                                         const struct session_answer **ret_answer);

/* Call it after session_applied if the sequence of a client's command was a date. */
void session_set_dated(struct session_table *t, uint64_t id);

/* The command, for which session_check said SESSION_APPLY, is applied. The answer is kept for
 * client sessions (its detail is copied), else not looked at. */
void session_applied(struct session_table *t, uint64_t id, uint64_t sequence,
                     const struct session_answer *answer);

/* The answer to the highest sequence of a client session, borrowed; NULL: there is none. */
const struct session_answer *session_last(const struct session_table *t, uint64_t id);

/* A known client session was used by a duplicate. */
void session_used(struct session_table *t, uint64_t id);

uint32_t session_clients(const struct session_table *t);
uint32_t session_count(const struct session_table *t); /* of all rows */

/* Counts uses of client sessions; orders them. */
uint64_t session_clock(const struct session_table *t);
uint64_t session_date(const struct session_table *t); /* the newest one that has been reached */

/* Adds the rows that changed since the last call. */
void session_rows(struct session_table *t, struct rows *rows);
uint32_t session_dirty(const struct session_table *t); /* rows that would be */

/* Whether a row that session_restore_row has accepted needs FORMAT_DATED_SESSIONS. */
bool session_row_has_dates(struct bytes row);

/* Returns the only row, with id 0, of a table that has evicted all sessions up to this clock. */
struct blob *session_evicted_row_new(uint64_t clock);

/* Start: the clock, rows with their frame still on in any order, then done.
 * Errors: ERR_CORRUPT, ERR_VERSION. */
void session_restore_clock(struct session_table *t, uint64_t clock);
MUST_USE int session_restore_row(struct session_table *t, uint64_t id, struct bytes row);
MUST_USE int session_restore_done(struct session_table *t);

#endif
