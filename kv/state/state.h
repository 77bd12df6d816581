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
#include "base/list.h"
#include "consensus/value.h"
#include "kv/index/revision.h"
#include "kv/state/request.h"

struct Api__ResponseHeader;
struct store_batch;
struct state;
struct state_flush;

enum { STATE_ROW_KEY_SIZE = 1 + 8 + 4 };

struct state_options {
    size_t cache_bytes_max;  /* values kept in memory after they were written or read */
    uint32_t sessions_max;   /* client sessions kept, 1 at least; the least recently used by log
                                order goes first. Equal on all nodes */
    size_t answer_bytes_max; /* beyond: ERR_ANSWER_TOO_LARGE; 0: no limit */
    uint32_t step;           /* units of work in a step of a request or result; 0: no limit */
};

struct state *state_new(const struct state_options *options);

/* NULL is legal. A flush that is out is freed too: nobody may be filling from it. Results stay
 * their holders': freeing them afterwards is legal, a step is not. */
void state_free(struct state *s);

/* Takes over a state that is no longer used, and frees it in steps of state_work. NULL is legal. */
void state_discard_take(struct state *s, struct state *old);

/*
 * Start: every row of the state database in key order, then done. An empty database is a new store
 * (revision 1, applied 0). After an error the object may only be freed.
 * Errors: ERR_CORRUPT (a row does not parse, contradicts another, or lacks), ERR_VERSION.
 */
MUST_USE int state_restore_row(struct state *s, struct bytes key, struct bytes value);
/* In place of a record's row: its first bytes, up to the value, and its size. The caller vouches
 * for them, because the checksum covers the value, too. */
MUST_USE int state_restore_head(struct state *s, struct bytes key, struct bytes head,
                                uint32_t size);
MUST_USE int state_restore_done(struct state *s);

/* A store that is new, restored or repaired leaps to this revision and is compacted up to it. */
void state_begin_at(struct state *s, int64_t revision);

uint64_t state_applied(const struct state *s);         /* index of the last entry fully applied */
uint64_t state_durable(const struct state *s);         /* index reached by the last flush done */
int64_t state_revision(const struct state *s);         /* current store revision, 1 when empty */
int64_t state_compact_revision(const struct state *s); /* -1 when never compacted */
uint64_t state_hash(const struct state *s);            /* over all changes applied so far */
uint64_t state_keys(const struct state *s);            /* live keys */
uint64_t state_index_memory(const struct state *s);    /* bytes that the key index takes */
size_t state_unwritten(const struct state *s);         /* bytes of rows applied and not durable */

/* The part of state_unwritten that has to be limited. It leaves out tombstones: there is at most
 * one for each key, and those of one large delete would stop renewals while they are written. */
size_t state_backlog(const struct state *s);

/* Bytes of the rows of all keys and their history. Equal on all nodes that have applied the same,
 * once they have swept the last compaction. */
uint64_t state_size_in_use(const struct state *s);

/* What the records in the database take in a snapshot, once the last flush that has begun is done.
 * It is 0 while the database holds garbage whose size is forgotten. */
uint64_t state_size_of_stored_records(const struct state *s);

/* The same without tombstones, for a quota. A compaction keeps those of its own revision, so with
 * them a store that takes no puts could stay full although it has no keys. */
uint64_t state_size_of_puts(const struct state *s);

/* Bytes that a store writes if all keys are deleted and compacted; rather too many. */
uint64_t state_size_to_delete(const struct state *s);

/*
 * Result of a request; heap object, freed by state_result_free. A large one, or one whose rows are
 * not in memory, takes steps until it is done. It describes the state at which it was made,
 * whatever is applied or compacted meanwhile.
 */
struct state_result {
    bool done;
    bool streamed;    /* its records are not in the response: see state_stream.h */
    bool wrote;       /* this copy of the command has changed keys */
    bool heads_only;  /* The missing rows may be provided with empty values. */
    int err;          /* the request's own outcome (ERR_COMPACTED ...); a response only with OK */
    uint32_t missing; /* rows that the next step waits for */
    uint64_t work;    /* so far; a unit is a key looked at, a comparison, or 64 bytes */
    size_t bytes;     /* of memory behind it */
    size_t size;      /* of its records when encoded, about */
    int64_t released; /* answer only when state_released(this), as the client asked; 0: at once */
    const struct ProtobufCMessage *response; /* the message of the API, complete but for: */
    struct Api__ResponseHeader *header;      /* of the response: it says only the revision */
    struct list_node node;                   /* the holder's */
};

void state_result_free(struct state_result *res); /* NULL is legal */

/* Frees about *budget bytes of it and counts them down. True: it is gone. Else nothing but this and
 * state_result_free may follow. */
bool state_result_shed(struct state_result *res, size_t *budget);

/* The i-th missing row. */
struct revision state_result_missing(const struct state_result *res, uint32_t i);

/* Brings it, once: a reference to the row's value is taken; NULL: not found in the store. */
void state_result_provide(struct state_result *res, uint32_t i, struct blob *row);

/* Works on a result that is not done, for options.step units. It asks again for rows that were not
 * brought. May set err: ERR_ANSWER_TOO_LARGE, ERR_SESSION_EXPIRED (a compaction has taken what a
 * kept answer names), ERR_CORRUPT (the store lost or changed a row). */
void state_result_step(struct state *s, struct state_result *res);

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
 * client session's for as long as its answer is kept (kv/state/session/session.h), all others with
 * ERR_SESSION_EXPIRED, which says "outcome not known here". want_result: give an answer (only the
 * node that owes it asks); *ret_result is never NULL then, and always NULL without. A command that
 * fails by its own rules (lease not found, or bytes that no border lets in) is applied as "failed",
 * on all nodes alike.
 * Errors: ERR_AGAIN: values are needed first (state_wanted); nothing was changed; provide them and
 * call again; more may be wanted then. ERR_BUSY: the command has paused after options.step units of
 * work; call again with the same command, whose bytes must stay. Until it ends, the state shows the
 * last whole revision, and neither a flush nor state_work may begin. ERR_VERSION (fatal: a newer
 * program wrote this command, and leaving it out would lose it). ERR_CORRUPT (fatal: a value that
 * the index knows is not in the store).
 */
MUST_USE int state_apply(struct state *s, uint64_t index, const struct command *command,
                         bool want_result, struct state_result **ret_result);

/* Returns a number that names the command that has paused, or 0 if none has. */
uint64_t state_paused_command(const struct state *s);

/* Returns the units of work that commands and the plans of reads have done so far. It counts only
 * work that can exceed the size of the request. */
uint64_t state_work_done(const struct state *s);

enum { STATE_AHEAD_MAX = 16 };

/* These commands or reads, STATE_AHEAD_MAX at most, come next; their bytes need not be valid. It
 * brings what they need into the CPU's cache together, and changes no result. */
void state_look_ahead(struct state *s, const struct command *commands, uint32_t count);

/* What the sessions said of the command applied last: enum session_verdict
 * (kv/state/session/session.h). */
uint8_t state_verdict(const struct state *s);

/* Returns the date for a write that a client has not sent yet (kv/state/session/session.h). */
uint64_t state_date(const struct state *s);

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
 * ERR_BUSY (it is not a range and must wait for state_paused_command; or it has paused itself, and
 * goes on at the next call unless a command or another such read comes between), ERR_CORRUPT,
 * ERR_VERSION (unknown tag). */
MUST_USE int state_read(struct state *s, struct caller caller, uint8_t tag, struct bytes request,
                        struct state_result **ret_result);

/* Key of the row that holds a revision's record; any thread. */
void state_row_key(struct revision revision, uint8_t ret_key[STATE_ROW_KEY_SIZE]);

/* Collects everything applied since the last flush into one batch; NULL when nothing is new or one
 * is out already. Only between entries (asserted). */
struct state_flush *state_flush_begin(struct state *s);
uint64_t state_flush_index(const struct state_flush *f);

/* Any thread: puts the rows into the batch, which borrows them until state_flush_done. */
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

/* Background work: frees some memory that is no longer needed, and sweeps up to `keys` keys, 1 at
 * least, for a compaction; true when there is more to do. The sweep rests while very many rows wait
 * to be deleted, or a result reads what it would remove: go on when the next flush or result is
 * done. */
bool state_work(struct state *s, uint32_t keys);

/* The space of a compaction at this revision is released and that is durable. */
bool state_released(const struct state *s, int64_t revision);

/* The last flush has left no row in the store that its compact revision makes garbage. */
bool state_flushed_all_garbage(const struct state *s);

#endif
