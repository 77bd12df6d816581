/*
 * state.h - the replicated state machine: etcd's data model, deterministic. Ring 2: no I/O, clock
 * or threads.
 *
 * It is made of parts (part.h), which have the same few functions; this is what the replica sees of
 * all of them. Commands are applied in log order from memory; what they change is collected as rows
 * for the state database and handed out as a flush, one atomic batch that carries the index it
 * reaches. Keys and revisions are in memory; values are on disk, plus those not yet written and a
 * bounded cache. Whatever is not in memory is asked for by revision ("missing", "wanted") and
 * brought by the pump from a reader thread, so nothing here ever waits.
 *
 * Two nodes that applied the same entries have the same rows and the same hash. Owner's thread
 * only, except state_flush_fill and state_row_key.
 */
#ifndef SYNOD_KV_STATE_STATE_H
#define SYNOD_KV_STATE_STATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/bytes.h"
#include "base/err.h"
#include "consensus/value.h"
#include "kv/state/request.h"
#include "kv/state/revision.h"

struct Api__ResponseHeader;
struct store_batch;
struct state;
struct state_flush;

enum { STATE_ROW_KEY_SIZE = 1 + 8 + 4 };

struct state_options {
    size_t cache_bytes_max; /* values kept in memory after they were written or read */
    uint32_t sessions_max;  /* client sessions kept, 1 at least; the least recently used by log
                               order goes first. Equal on all nodes */
};

struct state *state_new(const struct state_options *options);

/* NULL is legal. A flush that is out is freed too: nobody may be filling from it. Results stay
 * their holders': freeing them afterwards is legal, completing them is not. */
void state_free(struct state *s);

/*
 * Start: every row of the state database in key order, then done. An empty database is a new store
 * (revision 1, applied 0). After an error the object may only be freed.
 * Errors: ERR_CORRUPT (a row does not parse, contradicts another, or lacks), ERR_VERSION.
 */
MUST_USE int state_restore_row(struct state *s, struct bytes key, struct bytes value);
MUST_USE int state_restore_done(struct state *s);

/* A store that has applied nothing begins at this revision, and is compacted up to it. */
void state_begin_at(struct state *s, int64_t revision);

uint64_t state_applied(const struct state *s);         /* index of the last entry fully applied */
uint64_t state_durable(const struct state *s);         /* index reached by the last flush done */
int64_t state_revision(const struct state *s);         /* current store revision, 1 when empty */
int64_t state_compact_revision(const struct state *s); /* -1 when never compacted */
uint64_t state_hash(const struct state *s);            /* over all changes applied so far */
uint64_t state_keys(const struct state *s);            /* live keys */
size_t state_unwritten(const struct state *s);         /* bytes of rows applied and not durable */

/* Bytes of the rows of all keys and their history. Equal on all nodes that have applied the same,
 * once they have swept the last compaction. */
uint64_t state_size_in_use(const struct state *s);

/* The same without tombstones, for a quota. A compaction keeps those of its own revision, so with
 * them a store that takes no puts could stay full although it has no keys. */
uint64_t state_size_of_puts(const struct state *s);

/* Bytes that a store writes if all keys are deleted and compacted; rather too many. */
uint64_t state_size_to_delete(const struct state *s);

/*
 * Result of a request; heap object, freed by state_result_free. err is the request's own outcome
 * (ERR_COMPACTED ...): there is a response only with OK. While missing > 0 bring the rows and call
 * state_result_complete; a result made with missing 0 is complete. Rows of a result that waits are
 * not deleted from the store before it is complete or freed.
 */
struct state_result {
    int err;
    uint32_t missing; /* rows still to be brought */
    size_t bytes;     /* of memory behind it when it was made */
    uint64_t walked;  /* keys that its ranges filtered, sorted or counted one by one */
    int64_t released; /* answer only when state_released(this), as the client asked; 0: at once */
    const struct ProtobufCMessage *response; /* the message of the API, complete but for: */
    struct Api__ResponseHeader *header;      /* of the response: it says only the revision */
};

void state_result_free(struct state_result *res); /* NULL is legal */

/* The i-th missing row, i < missing as it was when the result was made. */
struct revision state_result_missing(const struct state_result *res, uint32_t i);

/* Brings it, once: a reference to the row's value is taken; NULL: not found in the store. */
void state_result_provide(struct state_result *res, uint32_t i, struct blob *row);

/* After the last provide: sorts, filters, limits, fills the response. May set err: ERR_COMPACTED,
 * ERR_SESSION_EXPIRED (a kept answer's row was compacted), ERR_CORRUPT (the store lost or
 * changed the row). */
void state_result_complete(struct state *s, struct state_result *res);

/* What this object has applied. No part of the replicated state: each node has its own figures. */
struct state_counts {
    uint64_t puts, deletes;
    uint64_t granted, renewed, revoked, expired; /* leases; an expired one is revoked, too */
};
struct state_counts state_counts(const struct state *s);

/*
 * Applies one command of the entry at `index` = state_applied() + 1 (entries in order, commands in
 * order). Decides duplicates by (session, sequence); session 0 is none, such a command is always
 * applied. A command that was applied before changes nothing and is answered as it was then: a
 * client session's for as long as its answer is kept (kv/state/session.h), all others with
 * ERR_SESSION_EXPIRED, which says "outcome not known here". want_result: give an answer (only the
 * node that owes it asks); *ret_result is never NULL then, and always NULL without. A command that
 * fails by its own rules (lease not found, or bytes that no border lets in) is applied as "failed",
 * on all nodes alike.
 * Errors: ERR_AGAIN: values are needed first (state_wanted); nothing was changed; provide them and
 * call again; more may be wanted then. ERR_VERSION (fatal: a newer program wrote this command, and
 * leaving it out would lose it). ERR_CORRUPT (fatal: a value that the index knows is not in the
 * store).
 */
MUST_USE int state_apply(struct state *s, uint64_t index, const struct command *command,
                         bool want_result, struct state_result **ret_result);

/* What the sessions said of the command applied last: enum session_verdict (kv/state/session.h). */
uint8_t state_verdict(const struct state *s);

/* Would this command be a duplicate? `session` is not 0. */
bool state_has_applied(const struct state *s, uint64_t session, uint64_t sequence);

/* All commands of the entry were applied. Also for entries without commands. */
void state_apply_done(struct state *s, uint64_t index);

/* Rows that the last ERR_AGAIN asked for, in revision order without doubles; borrowed until the
 * next call that applies or reads. */
uint32_t state_wanted(const struct state *s, const struct revision **ret_revisions);

/*
 * Brings a wanted row (a reference is taken); kept until the next command is applied or transaction
 * read. row NULL: not in the store.
 * Errors: ERR_CORRUPT (fatal: the row does not check, or it is NULL and was never compacted).
 */
MUST_USE int state_provide(struct state *s, struct revision revision, struct blob *row);

/* Answers a request that only reads, at the applied state; one that breaks a rule, with the error
 * that request_decode gives. Errors: ERR_AGAIN (values are needed first: state_wanted),
 * ERR_CORRUPT, ERR_VERSION (unknown tag). */
MUST_USE int state_read(struct state *s, uint8_t tag, struct bytes request,
                        struct state_result **ret_result);

/* Key of the row that holds a revision's record; any thread. */
void state_row_key(struct revision revision, uint8_t ret_key[STATE_ROW_KEY_SIZE]);

/* Collects everything applied since the last flush into one batch; NULL when nothing is new or one
 * is out already. Only between entries (asserted). */
struct state_flush *state_flush_begin(struct state *s);
uint64_t state_flush_index(const struct state_flush *f);

/* Any thread: puts the rows into the batch. */
void state_flush_fill(const struct state_flush *f, struct store_batch *batch);

/* The batch is durable; frees f. Owner's thread. */
void state_flush_done(struct state *s, struct state_flush *f);

/* What a flush would carry now, about; 0 operations: nothing. */
struct state_pending {
    uint32_t operations;
    size_t bytes;
};
struct state_pending state_pending(const struct state *s);

/* The payload of a TAG_COMPACT at this revision; the caller's reference. */
struct blob *state_compaction_new(int64_t revision);

/* Background part of compaction: looks at up to `keys` keys, 1 at least; true when there is more to
 * do. False also while very many rows wait to be deleted: go on after the next flush is done. */
bool state_work(struct state *s, uint32_t keys);

/* The space of a compaction at this revision is released and that is durable. */
bool state_released(const struct state *s, int64_t revision);

/* The last flush has left no row in the store that its compact revision makes garbage. */
bool state_flushed_all_garbage(const struct state *s);

#endif
