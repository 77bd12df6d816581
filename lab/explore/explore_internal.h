/*
 * explore_internal.h - what the files of the explorer share.
 *
 *     explore_node.c     one node and its disk: instances, inputs, outcomes, each computed once
 *     explore_engine.c   what a state of an instance is made of
 *     explore_rules.c    the properties
 *     explore_border.c   those that one node can break when its configuration changes
 *     explore_member.c   who votes before and after the change
 *     explore.c          states of the cluster and the search
 *     explore_reduce.c   the states that the search keeps, and why it may leave out the others
 *     explore_observe.c  paths run again under the observer
 *     explore_text.c     choices as text, paths as codes
 */
#ifndef SYNOD_LAB_EXPLORE_EXPLORE_INTERNAL_H
#define SYNOD_LAB_EXPLORE_EXPLORE_INTERNAL_H

#include "consensus/facade/consensus_internal.h"
#include "lab/explore/explore.h"
#include "lab/explore/explore_intern.h"
#include "lab/check/observer.h"

enum {
    EX_SLOTS = 16,     /* slots 1 .. EX_SLOTS - 1; a choice that needs more is not followed */
    EX_VALUE_NOOP = 1, /* numbers of values; command k is EX_VALUE_NOOP + k; 0 none */
    EX_VALUE_STOP = EX_VALUE_NOOP + EXPLORE_COMMANDS_MAX + 1, /* + node: its stop-sign */
    EX_VALUE_OTHER = 15,                                      /* one that nobody proposed */
    EX_WRITES_MAX = 16,                                       /* not yet durable, of a node */
    EX_NET_MAX = 96,                                          /* messages in flight */
    EX_CONFIGURATIONS = 2,
    EX_CHOICES_MAX = 512,
    EX_PATH_MAX = 4096,
    EX_WORDS_MAX = 1 << 14,
    EX_FACTS_MAX = 256,  /* of an outcome */
    EX_START_MAX = 2048, /* inputs of a start */
    EX_NONE = UINT32_MAX,
};

/* A row of numbers to be hashed or interned. */
struct ex_words {
    uint32_t count;
    uint64_t at[EX_WORDS_MAX];
};

void ex_word(struct ex_words *w, uint64_t word);
void ex_words_raw(struct ex_words *w, const void *at, size_t size);
struct bytes ex_words_bytes(const struct ex_words *w);

/* The disk of a node; the synced part of it, there is no other. Numbers only: no padding. */
struct ex_disk {
    uint64_t epoch;
    uint64_t vote;
    uint64_t commit;
    uint64_t end;       /* the record of the stop-sign: its slot; 0: none */
    uint64_t end_epoch; /* and the last epoch before it */
    uint64_t end_signer;
    uint64_t epochs[EX_SLOTS];
    uint64_t values[EX_SLOTS]; /* numbers; 0: empty */
    uint64_t promises[EX_SLOTS];
};

/* What a node is given: kind, node and argument in one number. */
enum ex_kind {
    EX_START = 0, /* from an empty disk */
    EX_DELIVER,   /* message */
    EX_AGAIN,     /* message, which stays in flight as well */
    EX_STORE,     /* the oldest write becomes durable */
    EX_TIMEOUT,   /* its clock moves to its own deadline */
    EX_PROPOSE,   /* command from 1 */
    EX_READ,      /* read from 1 */
    EX_CRASH,     /* power loss, then a start from what is durable */
    EX_CHANGE,    /* it proposes its stop-sign */
};

#define EX_INPUT(kind, node, arg) ((uint32_t) (kind) << 28 | (uint32_t) (node) << 24 | (arg))
#define EX_INPUT_KIND(input) ((input) >> 28)
#define EX_INPUT_NODE(input) ((input) >> 24 & 15)
#define EX_INPUT_ARG(input) ((input) &0xffffff)

/* What an outcome means to the properties that look at several nodes. */
enum ex_fact_kind {
    FACT_LED,   /* it became leader of `epoch` */
    FACT_HELD,  /* (slot, epoch, value) is durable here; chain: hash of the log up to it (raft) */
    FACT_ASKED, /* it asks others to accept (slot, epoch, value) */
    FACT_READ,  /* read `slot` may be served once `chain` is applied */
};

struct ex_fact {
    uint8_t kind;
    uint8_t slot;
    uint8_t value;
    bool counts;   /* HELD: towards a quorum under this epoch */
    bool below;    /* HELD: it had promised more, or held something higher */
    uint32_t disk; /* HELD: row: the struct ex_disk after the write */
    uint64_t epoch;
    uint64_t chain;
};

struct ex_view {
    uint64_t value;
    uint64_t epoch;
    uint64_t chain; /* hash of the log up to here */
};

/* A state of one node. */
struct ex_local {
    uint32_t parent; /* one way to get here */
    uint32_t input;
    uint32_t disk; /* row: struct ex_disk */
    uint32_t view; /* row: struct ex_view of each slot of its log, from 1 */
    uint64_t epoch;
    uint64_t deadline_us; /* UINT64_MAX: none */
    uint8_t node;
    uint8_t life; /* from 1 */
    uint8_t role;
    uint8_t commit;
    uint8_t end; /* the slot behind which its durable configuration began */
    uint8_t known[EXPLORE_NODES_MAX + 1]; /* latest life it heard of each, at least 1 */
    bool ended;                           /* the first configuration, durably or not */
    bool writes;
    bool proposes;
    struct ex_instance *live; /* an instance in this state, or NULL */
};

/* What an input does to a node. */
struct ex_outcome {
    uint32_t to;
    uint32_t input;
    uint32_t sent;  /* row: the numbers of messages to others */
    uint32_t facts; /* row: struct ex_fact */
    bool beyond;    /* some table was too small: not followed */
    bool new_life;  /* it heard of a later life of a peer: what the earlier one sent is dropped */
    uint32_t bad;   /* row + 1: struct ex_violation; 0: none */
};

struct ex_violation {
    char property[8];
    char text[256];
};

/* A message that was ever sent: what it says and which life of its sender said it. */
struct ex_message {
    struct message *message;
    uint8_t life;
};

/* Messages in flight: numbers, in an order that does not depend on the search; with options.fifo
 * link by link, and on each in the order in which they were sent. */
struct ex_net {
    uint32_t at[EX_NET_MAX];
    uint32_t count;
};

/* A state of the cluster. Numbers only: no padding. */
struct ex_state {
    uint32_t local[EXPLORE_NODES_MAX];
    uint32_t monitor; /* row: what the properties remember */
    /* left of each budget */
    uint16_t timeouts;
    uint16_t crashes;
    uint8_t duplicates;
    uint8_t callers;
    /* asked for so far */
    uint8_t commands;
    uint8_t reads;
    struct ex_net net; /* the fields before it are the state's core */
    uint32_t turn;     /* only this node takes the next step; 0: any */
};

struct ex_edge {
    uint32_t parent;
    uint32_t input;
};

/* A state that the search has kept. */
struct ex_visit {
    struct ex_edge edge;
    uint32_t core;    /* number in EX_CORES */
    uint32_t net;     /* number in EX_NETS */
    uint32_t sibling; /* an earlier state with this core; EX_NONE: none */
    uint8_t turn;
    bool covered; /* by a later state of the same depth: it need not be expanded */
};

enum ex_table {
    EX_ROWS, /* what states and outcomes refer to by number */
    EX_LOCALS,
    EX_OUTCOMES, /* of a local, an input */
    EX_MESSAGES,
    EX_CORES,
    EX_NETS,
    EX_SEEN, /* hashes of views */
    EX_TABLES,
};

struct explorer {
    struct explore_options options;
    struct explore_result *result;
    struct engine_ops spies[EX_CONFIGURATIONS]; /* the engines, with a step that checks C3 */
    struct engine_ops spy_observer;
    struct membership voters[EX_CONFIGURATIONS];
    struct value *values[EX_VALUE_OTHER];
    struct intern tables[EX_TABLES];
    struct ex_local *locals; /* by number in EX_LOCALS; so with the next three */
    struct ex_outcome *outcomes;
    struct ex_message *messages;
    uint32_t *newest; /* of each core: the state with which its list of siblings begins */
    struct ex_visit *visits;
    uint64_t level; /* first state of the depth that is being filled */
    struct ex_words words;
    struct ex_words message_words;
    uint32_t *live; /* ring: locals that have an instance, oldest first */
    uint32_t live_at;

    /* the outcome being computed */
    bool repeating; /* it is known: nothing is recorded */
    struct ex_outcome outcome;
    struct ex_net sent;
    struct ex_fact facts[EX_FACTS_MAX];
    uint32_t facts_count;
    struct ex_violation bad;

    uint32_t start_inputs[EX_START_MAX];
    uint32_t start_count;
    struct observer *observer; /* of the path that is run again; else NULL */
    uint32_t trying; /* state that is being expanded, for an assertion that fails in an engine */
    uint32_t trying_input;
};

/* ---- explore_node.c ---- */

struct ex_waiting {
    struct message *message;
    uint64_t write_id;
};

/* A running engine with its disk. */
struct ex_instance {
    struct explorer *x;
    uint32_t node;
    uint32_t life;
    struct consensus *c;
    struct log *log;
    uint64_t now_us;
    struct log_write *writes[EX_WRITES_MAX];
    uint64_t since_us[EX_WRITES_MAX]; /* when each was handed out */
    uint32_t writes_count;
    struct ex_waiting *waiting;
    uint32_t waiting_count;
    struct ex_disk disk;
    uint64_t reserved[EX_SLOTS]; /* promises that the block on the disk holds in place of rows */
    bool proposed; /* a stop-sign, in this life and under this configuration */
    uint8_t known[EXPLORE_NODES_MAX + 1];
};

void ex_nodes_init(struct explorer *x);
void ex_nodes_release(struct explorer *x);

/* The outcome of giving this input to a node in this state; EX_START: from EX_NONE. The pointer is
 * valid until the next call. */
const struct ex_outcome *ex_outcome_of(struct explorer *x, uint32_t local, uint32_t input);

/* The engine of a configuration. */
const struct engine_ops *ex_engine(const struct explorer *x, uint32_t configuration);

/* The node whose stop-sign has this number; 0: the value is no stop-sign. */
uint32_t ex_stopper(uint64_t value);

/* The hash of a log that ends with this entry. It starts anew with each configuration. */
uint64_t ex_chain(uint64_t before, uint64_t epoch, uint64_t value);

uint8_t ex_value_number(const struct explorer *x, const struct value *v);
void ex_fact(struct explorer *x, const struct ex_fact *fact);

/* A life begins. NULL: it cannot, see x->bad. */
struct ex_instance *ex_instance_new(struct explorer *x, uint32_t node, uint32_t life,
                                    const struct ex_disk *disk);
void ex_instance_free(struct ex_instance *i);

/* Any input but those that begin a life. */
void ex_instance_give(struct ex_instance *i, uint32_t input);

/* ---- explore_member.c ---- */

/* Fills in the voters, and the stop-sign that each node must propose. */
void ex_members_init(struct explorer *x);

/* Configuration 0. */
struct configuration ex_founders(const struct explore_options *o);

/* Whether the node is a voter of that configuration. */
bool ex_votes(const struct explorer *x, uint32_t configuration, uint32_t node);

/* C4: whom the stop-sign of this number appoints. */
uint32_t ex_first_leader(const struct explorer *x, uint64_t value);

/* Tells an instance of the standbys, before its first tick. */
void ex_members_found(struct ex_instance *i);

/* The node proposes the change. */
void ex_members_propose(struct ex_instance *i);

/* ---- explore_reduce.c ---- */

/* The outcome has led from `before` to `s`: sets whose turn it is, and drops spent messages. */
void ex_reduce(struct explorer *x, const struct ex_state *before, const struct ex_outcome *o,
               struct ex_state *s);

/* Keeps and counts the state, unless one that was kept before covers it. */
void ex_visit(struct explorer *x, const struct ex_state *s, struct ex_edge edge);

/* The state that was kept under this number. */
struct ex_state ex_state_at(const struct explorer *x, uint32_t number);

/* Fills `n` from a row of message numbers. */
void ex_net_fill(struct ex_net *n, struct bytes row);

/* ---- explore_observe.c ---- */

/* Runs the start and then these inputs once more, under the observer. False: it objects, see
 * x->bad. */
bool ex_observe(struct explorer *x, const uint32_t *path, uint32_t length);

void ex_observe_submitted(struct explorer *x, const struct value *v);

/* ---- explore_engine.c ---- */

/* Everything that the future of an instance depends on, as words. */
void ex_instance_words(const struct ex_instance *i, struct ex_words *w);
void ex_message_words(const struct explorer *x, const struct message *m, struct ex_words *w);

/* ---- explore_rules.c ---- */

/* The properties that one node can break alone; each notes the first in x->bad. */
void ex_rules_write(struct ex_instance *i, const struct log_write *w, uint8_t role);
void ex_rules_store(struct ex_instance *i, const struct log_write *w); /* before it is applied */
void ex_rules_held(struct ex_instance *i, const struct log_write *w, const struct ex_disk *before);
void ex_rules_trace(struct ex_instance *i, const struct trace_event *e);
void ex_rules_send(struct ex_instance *i, const struct message *m);

__attribute__((format(printf, 3, 4))) void ex_bad(struct explorer *x, const char *property,
                                                  const char *format, ...);

enum ex_next {
    EX_NEXT_OK,
    EX_NEXT_BEYOND, /* some table was too small: not followed */
    EX_NEXT_BAD,    /* x->bad */
};

/* Those of several nodes: moves the monitor over the outcome of giving `input` to a node that was
 * in the state `before`. */
enum ex_next ex_rules_outcome(struct explorer *x, uint32_t before, uint32_t input,
                              const struct ex_outcome *outcome, uint32_t *monitor);
uint32_t ex_monitor_new(struct explorer *x);
/* Slots chosen without a gap; epochs led. */
uint32_t ex_monitor_chosen(const struct explorer *x, uint32_t monitor);
uint32_t ex_monitor_led(const struct explorer *x, uint32_t monitor);

/* ---- explore_border.c: each notes the first violation in x->bad ---- */

/* The write has turned `before` into the node's disk. */
void ex_border_stored(struct ex_instance *i, const struct log_write *w,
                      const struct ex_disk *before);
/* The node has traced this. */
void ex_border_trace(struct ex_instance *i, const struct trace_event *event);
/* The message leaves the node. */
void ex_border_send(struct ex_instance *i, const struct message *m);
/* The node's engine gets the message. */
void ex_border_step(struct ex_instance *i, const struct message *m);
/* It has taken it. */
void ex_border_stepped(struct ex_instance *i, const struct message *m);

/* ---- explore_text.c ---- */

void ex_text_input(const struct explorer *x, uint32_t input, struct buf *out);
void ex_text_state(const struct explorer *x, const struct ex_state *s, struct buf *out);
void ex_text_code(const struct explore_options *o, struct buf *out);
MUST_USE int ex_text_parse(const char *code, struct explore_options *ret_options,
                           const char **ret_choices, struct buf *error);

#endif
