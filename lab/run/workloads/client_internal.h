/*
 * client_internal.h - what the files of the clients that read and write keys share.
 *
 *     run_client.c  when they call, whom, what, and what they do without an answer
 *     run_answer.c  what an answer means, and the end of an operation in the history
 *     run_call.c    requests, and the start of an operation in the history
 *     run_keys.c    which keys are still to be preloaded, or to be read back
 */
#ifndef SYNOD_LAB_RUN_WORKLOADS_CLIENT_INTERNAL_H
#define SYNOD_LAB_RUN_WORKLOADS_CLIENT_INTERNAL_H

#include "lab/run/core/run_ledger.h"
#include "lab/run/workloads/run_keys.h"
#include "lab/run/workloads/workload.h"

enum {
    LIST_MAX = 300, /* bytes; the client that would extend a longer list deletes it */
    LIST_SIZE = LIST_MAX + 32,
};

#define NEVER_RECORDED UINT32_MAX

enum txn_variant : uint8_t { TXN_WRITE, TXN_READ, TXN_SWAP, TXN_VARIANTS };

/* What a client wants done; lasts over retries. */
struct run_op {
    enum scenario_op_kind kind;
    enum txn_variant variant; /* of a TXN */
    bool final;               /* one of the reads of the end */
    bool unknown;             /* a write that may have been applied, or may yet be */
    struct run_key key;
    uint32_t attempts;
    uint64_t value;         /* numbers of the values it writes: this and, for TXN, the next */
    uint64_t expected;      /* CAS: number of the value that must be there, 0: absent */
    int64_t compare;        /* APPEND: mod revision of the list that is extended */
    int64_t floor_revision; /* answered before the op began */
    struct witness floor_by;
    uint64_t floor_us; /* when it began */
    uint64_t sequence; /* PUT asked again under its old name, after later ones; else 0 */
    uint64_t session;  /* with `sequence`, the other half of that name */
    uint32_t number;   /* in the history, or NEVER_RECORDED */
};

/* A client travels while it waits out the round trip to a node at another site. */
enum client_state : uint8_t { CLIENT_THINKS, CLIENT_TRAVELS, CLIENT_WAITS, CLIENT_DONE };

struct run_client {
    struct key_clients *all;
    uint32_t id;
    enum client_state state;
    struct rng rng;
    uint64_t name;    /* in the history */
    uint64_t wake_us; /* UINT64_MAX: somebody else decides when it goes on */
    uint32_t node;    /* that it asks */
    uint64_t life;    /* of it then */
    struct run_op op;
    bool again;         /* the next call goes on with `op` */
    bool strict;        /* the call began when every call must be answered */
    bool abandoned;     /* it will not wait for the answer */
    uint64_t session;   /* 0: it uses none, and repeats no write that may be applied */
    uint64_t sequence;  /* of the next write; a write tried again keeps its own */
    struct run_op past; /* a PUT that was answered, with the sequence it had; sequence 0: none */
    struct run_op late; /* like `past`, but of an earlier, dated session */
    uint64_t *known; /* by register: the number of the value last seen; borrowed from all->keys */
    int64_t list_mod[LISTS_MAX]; /* lists as last seen */
    char *list_text[LISTS_MAX];  /* malloc'd, "" when NULL */
    uint32_t local_node;         /* LOCAL reads: whose state was seen, and how far it was */
    uint64_t local_life;
    int64_t local_revision;
    struct witness local_by;
    struct witness heard; /* the end of its last call */
    uint64_t answered;    /* OK answers */
    char last[128];       /* error and text of its last answer */
    uint32_t failures;    /* calls in a row that got no answer */
    uint32_t preloads;    /* the register that it has to preload, plus 1; 0: none */
    uint32_t finals;      /* reads of the end still to make */
    uint64_t strict_base; /* `answered` when PHASE_STRICT began */
};

struct key_clients {
    struct workload workload;
    struct run_keys keys;
    struct rng rate_rng;
    uint64_t moment_us; /* with a rate: when the next call begins */
    uint64_t names;     /* how many names of clients the history has */
    uint64_t last_ns;   /* the last time that was written into the history */
    int64_t revisions;  /* how many answered writes have made a revision */
    struct run_client at[];
};

/* run_call.c */
bool run_op_writes(const struct run_op *op);
uint32_t run_key_number(struct key_clients *all, struct run_key key); /* in the history */
struct run_key run_pair_of(struct run_key key);
struct history_value run_value(struct run *r, uint64_t value); /* in the history */
/* The list as it is when the element of `op` is at its end. */
struct bytes run_list_extended(const struct run_client *c, char text[LIST_SIZE]);
bool run_list_fits(const struct run_client *c); /* is the list, as last seen, not too long? */
uint8_t run_op_encode(struct run *r, const struct run_client *c, bool local); /* returns the tag */
void run_op_begin(struct run *r, struct run_client *c); /* enters op into the history */
uint64_t run_tick_ns(struct key_clients *all);          /* the next time in the history */

/* run_answer.c */
enum op_end {
    OP_DONE,
    OP_LOST_A_RACE, /* an append that changed nothing, and may go on */
    OP_NO_ANSWER,   /* it says nothing to this call */
};
enum op_end run_op_answer(struct run *r, struct run_client *c,
                          const struct ProtobufCMessage *response, bool current);
void run_op_end(struct run *r, struct run_client *c, uint8_t result); /* enum history_result */

#endif
