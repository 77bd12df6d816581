/*
 * part.h - what every part of the state machine has; for kv/state/ only.
 *
 * A part owns some rows of the state database, and the commands that change them. To add one:
 * a file that ends in a `const struct part`, and a line in STATE_PARTS. Everything else (sessions
 * that make a command exactly-once, kept answers, flush, start, hash) works for it as it is.
 *
 * A part changes keys by mvcc_put and mvcc_delete. It reports any other change that the nodes have
 * to agree on by state_mix. Its requests are root's until auth_rules.c has a rule for them.
 */
#ifndef SYNOD_KV_STATE_PART_H
#define SYNOD_KV_STATE_PART_H

#include "kv/state/rows.h"
#include "kv/state/state.h"

/* X(name): a member `struct name *name` of struct state, and `name_part`. At the start a part is
 * restored when those above it are (restore_done). */
#define STATE_PARTS(X)                                                                             \
    X(mvcc)          /* keys, their values and their history */                                    \
    X(leases)        /* leases, and which keys they hold */                                        \
    X(alarms)        /* which commands are refused for now */                                      \
    X(timeline)      /* how old some revisions are */                                              \
    X(auth)          /* users, and what they may do */                                             \
    X(session_table) /* which commands were applied, and what was answered */

struct ProtobufCMessageDescriptor;
struct run;

/* A kind of request that a part answers. */
struct request_type {
    uint8_t tag;    /* enum request_tag */
    bool only_read; /* it never changes anything, wants no values, and is no command of the log */
    const struct ProtobufCMessageDescriptor *request;
    const struct ProtobufCMessageDescriptor *response;

    /* The rules that need no state; says whether this very request only reads, and whether any
     * node's state may answer it. NULL: there are none. Errors: those of request_decode. */
    int (*check)(struct request *request, uint32_t txn_ops_max);

    /* Whether it may run at this state; changes nothing. It runs when this is OK and no value is
     * wanted (mvcc_record). in_txn: etcd refuses more revisions of a range there. NULL: it always
     * may. Errors: ERR_BUSY (it has used up its step: see task.h), ERR_CORRUPT; all others are the
     * request's own outcome. */
    int (*plan)(struct state *s, const struct ProtobufCMessage *message, bool in_txn);

    /* Runs what `plan` said OK to. Gives the response (run_response); NULL if none is wanted.
     * If its work grows with the store, it must pause (mvcc_pause) and is then called again. */
    struct ProtobufCMessage *(*apply)(struct run *run, const struct ProtobufCMessage *message);
};

struct part {
    /* First byte of the keys of its rows, of this part only (rows.h lists them). Behind ROW_META,
     * which is read first. */
    uint8_t letter;
    const struct request_type *requests;
    uint32_t requests_count;

    void (*open)(struct state *s); /* sets its member of `s`, empty */
    /* Frees about this many of its objects, and returns whether `close` has little left to do. Only
     * `shed` and `close` follow. NULL if what the part holds does not grow with the store. */
    bool (*shed)(struct state *s, uint64_t units);
    void (*close)(struct state *s);

    /* Start: what the meta row says of it, then its rows in key order, then done. The format of the
     * meta row is settled: a new part keeps its figures in a row of its own, and restore_meta is
     * NULL. So may restore_done be. Errors: ERR_CORRUPT, ERR_VERSION. */
    void (*restore_meta)(struct state *s, const struct row_meta *meta);
    int (*restore)(struct state *s, struct bytes key, struct bytes row);
    int (*restore_done)(struct state *s);

    /* Adds what it has to write. */
    void (*pending)(const struct state *s, struct state_pending *pending);
    /* Adds the rows that changed since the last call, and its figures of the meta row. */
    void (*rows)(struct state *s, struct rows *rows, struct row_meta *meta);
    /* They are durable. NULL: it does not care. */
    void (*written)(struct state *s);
};

#define PART_DECLARE(name) extern const struct part name##_part;
STATE_PARTS(PART_DECLARE)

#endif
