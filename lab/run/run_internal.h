/*
 * run_internal.h - what the files of a run share.
 *
 *     run.c         verdict, trace, time, nodes
 *     run_step.c    steps of the scenario
 *     run_effect.c  which of them have acted
 *     run_end.c     how a run ends, and what must be true then
 *     run_require.c what must have happened for the run to count
 *     run_client.c  clients: when they call, whom, what, and what they do without an answer
 *     run_keys.c    which keys are still to be preloaded, or to be read back
 *     run_site.c    the distances between sites, and the node that a client there calls
 *     run_change.c  operators, who change the configuration
 *     run_member.c  who is a member, and what that makes due
 *     run_call.c    keys, values, requests, and the begin of an operation in the history
 *     run_answer.c  what an answer means, and the end of an operation in the history
 *     run_watch.c   clients that watch
 *     run_lease.c   clients that hold leases
 *     run_user.c    clients whose rights change
 *     run_ledger.c  what each revision has done
 */
#ifndef SYNOD_LAB_RUN_RUN_INTERNAL_H
#define SYNOD_LAB_RUN_RUN_INTERNAL_H

#include "base/buf.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/rng.h"
#include "lab/run/run.h"
#include "lab/run/run_effect.h"
#include "lab/run/workloads/run_keys.h"
#include "lab/run/core/run_outage.h"
#include "lab/scenario/trigger.h"

struct Api__KeyValue;
struct told;

enum {
    KEY_SIZE = 16,
    STORED_KEY_SIZE = RUN_PREFIX_MAX + KEY_SIZE,
    LIST_MAX = 300, /* bytes; the client that would extend a longer list deletes it */
    LIST_SIZE = LIST_MAX + 32,
    PATIENCE_US = 200000, /* beyond the deadline of a call: the node is gone */
    STREAM_WATCHERS = 4,
    HOLDER_KEYS = 2,
    LISTS_MAX = SCENARIO_FEW_KEYS / 2,
    LEDGER_KEYS_MAX = 2 * SCENARIO_FEW_KEYS + HOLDER_KEYS * SCENARIO_HOLDERS_MAX + RIGHTS_KEYS,
};

#define NEVER_RECORDED UINT32_MAX

enum run_phase {
    PHASE_BEFORE, /* nodes start */
    PHASE_FAULTS,
    PHASE_SETTLE,    /* safety: until all have applied the same */
    PHASE_READ_BACK, /* every key is read once more */
    PHASE_QUIET,     /* no majority is left: nothing is due, and must not go wrong */
    PHASE_GRACE,     /* liveness: the core may take its time */
    PHASE_STRICT,    /* every call to the core is answered */
    PHASE_DRAIN,     /* both modes: watchers catch up, and leases expire */
    PHASE_OVER,
    PHASES
};

struct run_node {
    bool up;
    bool out;               /* until an operator adds it */
    uint32_t id;            /* of its data; 0: it has none yet */
    uint32_t invitation;    /* the configuration that has invited it last */
    uint8_t reasons;        /* enum run_reason */
    uint64_t life;          /* counts starts */
    uint64_t restart_us;    /* UINT64_MAX: not planned */
    uint32_t configuration; /* as its trace shows */
    bool known;             /* status is of now */
    struct run_status status;
    /* How far it has caught up since the faults ended, or since it got its id. */
    uint64_t lag_min;   /* the fewest entries by which it has lagged behind `applied` of the run */
    uint64_t chunk_max; /* the highest chunk of a snapshot that it has asked for since then */
};

enum txn_variant { TXN_WRITE, TXN_READ, TXN_SWAP, TXN_VARIANTS };

/* What a client wants done; lasts over retries. */
struct run_op {
    uint8_t kind;    /* enum scenario_op_kind */
    uint8_t variant; /* TXN: enum txn_variant */
    bool final;      /* one of the reads of the end */
    bool unknown;    /* a write that may have been applied, or may yet be */
    bool futile;     /* CAS: it expects its own new value, and so never succeeds */
    struct run_key key;
    uint32_t attempts;
    uint64_t value;         /* numbers of the values it writes: this and, for TXN, the next */
    uint64_t expected;      /* CAS: number of the value that must be there, 0: absent */
    int64_t compare;        /* APPEND: mod revision of the list that is extended */
    int64_t floor_revision; /* answered before the op began */
    uint64_t sequence;      /* PUT asked again under its old name, after later ones; else 0 */
    uint32_t number;        /* in the history, or NEVER_RECORDED */
};

/* A client travels while it waits out the round trip to a node at another site. */
enum client_state { CLIENT_THINKS, CLIENT_TRAVELS, CLIENT_WAITS, CLIENT_DONE };

struct run_client {
    uint32_t id;
    uint8_t state; /* enum client_state */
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
    uint64_t *known; /* by register: the number of the value last seen; borrowed from run.keys */
    int64_t list_mod[LISTS_MAX]; /* lists as last seen */
    char *list_text[LISTS_MAX];  /* malloc'd, "" when NULL */
    uint32_t local_node;                 /* LOCAL reads: whose state was seen, and how far it was */
    uint64_t local_life;
    int64_t local_revision;
    uint64_t answered;    /* OK answers */
    char last[128];       /* error and text of its last answer */
    uint32_t failures;    /* calls in a row that got no answer */
    uint32_t preloads;    /* the register that it has to preload, plus 1; 0: none */
    uint32_t finals;      /* reads of the end still to make */
    uint64_t strict_base; /* `answered` when PHASE_STRICT began */
};

enum operator_state {
    OPERATOR_FREE,
    OPERATOR_READS,
    OPERATOR_CHANGES,
    OPERATOR_ACTS,
    OPERATOR_CONFIRMS
};

struct run_operator {
    uint8_t state; /* enum operator_state */
    struct scenario_step step;
    uint32_t subject; /* the node that the step names */
    uint32_t refusals;
    bool waits;     /* a call is open */
    bool won;       /* CONFIRMS: the first answer was OK */
    uint32_t node;  /* that it asks */
    uint32_t floor; /* run.told when the call began */
    uint64_t wake_us;
    struct change change; /* READS: zero */
};

struct ledger_key {
    struct run_key key;
    char text[KEY_SIZE];
    struct bytes name; /* in `text` */
    bool there;        /* as the log shows */
};

struct run_ledger {
    struct ledger *checker; /* NULL unless scenario_coordinates */
    struct ledger_key keys[LEDGER_KEYS_MAX];
    uint32_t width;             /* the number of keys */
    uint32_t first[KEY_SPACES]; /* in `keys` */
    int64_t revision;  /* the last one that the log shows */
    int64_t compacted; /* as the log shows; without it, the highest that a client has asked for */
};

enum watcher_state { WATCHER_FREE, WATCHER_WANTED, WATCHER_ASKED, WATCHER_CREATED };

struct run_watcher {
    uint8_t state; /* enum watcher_state */
    bool cancels;
    int64_t id;
    char name[80];
    struct bytes key, end;
    bool covers[LEDGER_KEYS_MAX];
    uint8_t deeds; /* that pass its filter */
    bool prev_kv, fragment;
    uint64_t since; /* its node had applied so much when it was asked for */
    int64_t start;  /* the revision that it has asked for last */
    /* It knows all before this cell. With revision 0, it starts where its node is. */
    struct ledger_cell next;
};

struct run_stream {
    uint32_t number;
    struct rng rng;
    uint64_t wake_us;
    uint32_t node; /* 0: it is not open */
    struct caller caller;
    int64_t ids; /* the last one given to a watcher */
    struct run_watcher watchers[STREAM_WATCHERS];
    struct {                /* Only an unmanaged run uses these. */
        uint64_t heard_us;  /* The stream was last opened, got events or was owed none then. */
        int64_t heard_id;   /* This is `ids` as of the last event. */
        uint64_t resumes;   /* See struct run_coverage. */
        bool midway;        /* The stream was opened after the first revision. */
        bool compacted;     /* A compaction has hidden events. */
        bool last_try;      /* The stream was opened in PHASE_DRAIN, and has not advanced since. */
        bool done, current; /* The run waits no longer; the stream had caught up by then. */
    } follow;
};

/* Its times are those of the fastest clock. */
struct run_lease {
    int64_t id;  /* 0: a node will choose one */
    int64_t ttl; /* seconds; 0: it is not granted */
    bool abandoned;
    int64_t attached[HOLDER_KEYS]; /* at these revisions; 0: not for certain */
    uint64_t promised_us;          /* it lives until then */
    uint64_t spared_us;            /* and until then, because of an outage (K11) */
    uint64_t renewed_well_us;      /* run_well_us when its last renewal was answered (K12) */
    bool in_doubt;                 /* a renewal had no answer, and may be applied at any time */
    uint64_t ended_us;             /* when its end showed first; 0: not yet */
};

struct run_holder {
    uint32_t number;
    struct rng rng;
    uint64_t wake_us;
    struct run_lease lease;
    int64_t mods[HOLDER_KEYS]; /* of its keys, as last seen */
    uint8_t tag;               /* of the open call; 0: none */
    struct run_key key;        /* that the call attaches */
    uint64_t put;              /* the number of the value that the call attaches */
    uint64_t rest_us;          /* in an unmanaged run, it makes no call before this time */
    uint64_t sent_us;          /* by the fastest clock */
    uint64_t sent_well_us;     /* run_well_us at that moment */
    bool overdue;              /* the call began when all leases had to be gone */
    bool has_revoked;          /* in an unmanaged run, one of its revokes was answered */
    bool none_listed;          /* PHASE_DRAIN: it has seen that no lease is left, */
    bool done;                 /* and then that no key is */
};

struct run_user {
    uint32_t number;
    struct rng rng;
    uint64_t wake_us;
    bool waits;
    struct run_call call; /* the last one */
    struct rights_ask ask;
    uint64_t since;     /* no state before this index may judge it */
    struct arena arena; /* of its request */
};

struct run {
    const struct scenario *scenario;
    struct world *world;
    const struct run_hooks *hooks;
    struct run_result *result;
    struct trigger trigger;
    struct run_steps steps;
    uint8_t phase;        /* enum run_phase */
    uint64_t deadline_us; /* of the phase */
    uint64_t length_us;   /* when the faults end: as in the scenario, or earlier by hooks.steer */
    uint64_t phase_us;    /* when the phase began */
    uint64_t patience_us; /* how long the phase lasts if nothing makes progress */
    uint64_t applied;     /* the highest index that any node has applied */
    uint64_t ask_us;      /* PHASE_SETTLE: when nodes are asked how they are */
    uint64_t due_us;      /* when the world is to call run_turn */
    bool begun;
    struct run_node nodes[SCENARIO_NODES_MAX + 1];                           /* by number */
    struct link_state links[SCENARIO_NODES_MAX + 1][SCENARIO_NODES_MAX + 1]; /* from, to */
    bool broken[SCENARIO_NODES_MAX + 1][SCENARIO_NODES_MAX + 1]; /* they are not as usual */
    uint64_t epoch;                                              /* the highest that had a leader */
    uint32_t leader;                                             /* in it */
    uint64_t leaders;        /* how often one became leader in a higher one */
    uint64_t strict_leaders; /* of these before PHASE_STRICT */
    uint32_t strict_newest;  /* the configuration then; a node outside of the core may join later */

    struct run_operator operators[RUN_OPERATORS_MAX];
    struct run_configuration *configurations; /* by number, up to `newest` */
    uint32_t newest;
    uint32_t told;    /* the newest one that an operator was told of */
    uint64_t changes; /* the last id given to one */

    struct run_ledger ledger;
    struct run_stream streams[SCENARIO_STREAMS_MAX];
    struct run_holder holders[SCENARIO_HOLDERS_MAX];
    struct run_outages outages;
    struct run_stall stall;
    struct run_user users[SCENARIO_USERS_MAX];
    struct rights rights;
    int64_t ppm[SCENARIO_NODES_MAX + 1]; /* by node: the drift of its clock */
    uint64_t fastest_us, fastest_at_us;  /* what the fastest clock showed, and when */
    uint64_t well_us;                    /* when PHASE_DRAIN began */

    struct run_client clients[SCENARIO_CLIENTS_MAX];
    struct run_keys keys;
    bool stopping;              /* no new operations */
    uint64_t strict_timeout_us; /* of calls in PHASE_STRICT */
    struct rng rate_rng;
    uint64_t moment_us; /* with a rate: of the next call */
    uint64_t warm_up_us; /* when the warm-up ends; UINT64_MAX once it has */
    uint64_t names;     /* of clients in the history */
    uint64_t last_ns;   /* last time written into the history */
    struct history *history;
    bool history_owned;
    uint64_t value_number;
    int64_t revision_floor; /* the highest one answered */
    int64_t revisions;      /* answered writes that made one */
    uint64_t write_us;      /* when a write was answered last; 0: never */
    struct map seen;        /* key and mod revision -> value, and back */
    struct buf request;     /* scratch */
    struct buf values[2];   /* scratch: texts of values */
};

/* run.c */
uint64_t run_now(const struct run *r);
void run_wake(struct run *r, uint64_t at_us); /* run_turn comes then, at the latest */
void run_phase(struct run *r, enum run_phase phase, uint64_t patience_us);
/* What the phase waits for has come closer, so its deadline may move. See run_end.c. */
void run_progress(struct run *r);
void run_count_world(struct run *r, uint64_t counts[RUN_COUNTS]); /* all counts so far */
static inline void run_count(struct run *r, enum run_counter count)
{
    r->result->counts[count]++;
}

/* run_step.c */
void run_take_steps(struct run *r, uint64_t now); /* carries out those that are due */
/* Ends what is wrong with the nodes and links of the core, or with all, and starts the nodes. */
void run_heal(struct run *r, bool all);
void run_start_node(struct run *r, uint32_t node); /* unless it is up or out */

/* run_end.c */
uint64_t run_elections(const struct run *r, uint64_t count); /* the longest time-outs, in us */
void run_end_turn(struct run *r, uint64_t now);
void run_end_event(struct run *r, const struct trace_event *event); /* notes who catches up */

/* run_require.c */
void run_check_requirements(struct run *r); /* at the end of a run that is not red */

/* run_change.c */
/* An operator begins the step, which names this node. False: all of them are busy. */
bool run_change(struct run *r, uint32_t node, const struct scenario_step *step);
void run_operators_turn(struct run *r, uint64_t now);
uint64_t run_operators_due(const struct run *r);
bool run_operators_idle(const struct run *r);
void run_operator_answered(struct run *r, struct run_operator *o, const struct run_answer *answer);

/* run_member.c */
const struct run_member *run_member(const struct run *r, uint32_t node); /* as last listed */
bool run_is_member(const struct run *r, uint32_t node); /* does it have that member's id? */
/* The change has won: the operator switches the machine off, or lets it join. */
void run_member_changed(struct run *r, const struct run_operator *o);
bool run_serves(const struct run *r, uint32_t node); /* must it answer, once it has healed? */
/* Are the nodes that heal a quorum of the newest configuration that one of them runs? If not,
 * "safely unavailable" is the right answer. */
bool run_majority(const struct run *r);
/* What a healed cluster still has to do about its members; NULL: nothing. */
const char *run_members_owed(const struct run *r);

/* run_client.c */
bool run_unavailable(int err); /* may any call end so, while something is broken? */
uint32_t run_keys_of(const struct run *r, uint8_t space); /* how many there are */
bool run_is_well(const struct run *r, uint32_t node);     /* has it healed, and must it answer? */
uint32_t run_any_node(const struct run *r, struct rng *rng); /* at the end one that is well */
void run_clients_begin(struct run *r);
void run_clients_release(struct run *r);
void run_clients_turn(struct run *r, uint64_t now);
uint64_t run_clients_due(const struct run *r);
void run_clients_stop(struct run *r); /* no new operations; what is under way is finished */
/* With a rate: from now on each client decides itself when it calls. */
void run_clients_think(struct run *r);
void run_clients_leave(struct run *r);      /* gives up all open calls */
bool run_clients_idle(const struct run *r); /* the operators, too */
void run_clients_final(struct run *r);      /* the keys are read once more */
bool run_op_writes(const struct run_op *op);

/* run_site.c */
/* Returns the member that a client at a site calls: the nearest one that is up, and after each
 * failed call the next nearest. Clients spread over nodes that are equally near. */
uint32_t run_nearest_node(const struct run *r, const struct run_client *c);

/* run_call.c */
struct bytes run_key_text(char text[KEY_SIZE], struct run_key key);
/* Returns the key as the store sees it. The history and all messages leave the prefix out. */
struct bytes run_stored_key(const struct run *r, char text[STORED_KEY_SIZE], struct run_key key);
uint32_t run_key_number(struct run *r, struct run_key key); /* in the history */
struct run_key run_pair_of(struct run_key key);
struct bytes run_value_text(const struct run *r, struct buf *out, struct run_key key,
                            uint64_t value);
uint64_t run_value_number(struct run *r, struct run_key key, struct bytes bytes); /* 0: not ours */
struct history_value run_value(struct run *r, uint64_t value); /* in the history */
/* The list as it is when the element of `op` is at its end. */
struct bytes run_list_extended(const struct run_client *c, char text[LIST_SIZE]);
bool run_list_fits(const struct run_client *c); /* is the list, as last seen, not too long? */
uint8_t run_op_encode(struct run *r, const struct run_client *c, bool local); /* returns the tag */
void run_op_begin(struct run *r, struct run_client *c); /* enters op into the history */
uint64_t run_tick_ns(struct run *r);                    /* the next time in the history */

/* run_answer.c */
enum op_end {
    OP_DONE,
    OP_LOST_A_RACE, /* an append that changed nothing, and may go on */
    OP_NO_ANSWER,   /* it says nothing to this call */
};
enum op_end run_op_answer(struct run *r, struct run_client *c,
                          const struct ProtobufCMessage *response, bool current);
void run_op_end(struct run *r, struct run_client *c, uint8_t result); /* enum history_result */
/* Fails the run if nobody wrote this, or if somebody has seen it otherwise (P2, K2, K4). */
void run_saw(struct run *r, struct run_key key, int64_t revision, struct bytes value);

/* run_watch.c */
void run_stream_turn(struct run *r, struct run_stream *s);
bool run_streams_done(struct run *r, bool late); /* PHASE_DRAIN; if late, "no" fails the run */
void run_streams_cover(const struct run *r, struct run_coverage *coverage);

/* run_lease.c */
void run_holder_turn(struct run *r, struct run_holder *h);
void run_holder_answered(struct run *r, struct run_holder *h, const struct run_answer *answer);
void run_holder_misses(struct run *r, struct run_key key, int64_t revision); /* it is not there */
/* An outage ends now. All nodes have known of it for the last noticed_us. */
void run_holders_spare(struct run *r, uint64_t noticed_us);
void run_clock_fault(struct run *r, uint32_t node, const struct scenario_step *step);
uint64_t run_leases_bound_us(const struct run *r); /* in a cluster that is well, all end by then */

/* run_user.c */
void run_users_begin(struct run *r);
void run_user_turn(struct run *r, struct run_user *u);
void run_user_answered(struct run *r, struct run_user *u, const struct run_answer *answer);
struct caller run_root(const struct run *r);                   /* nobody in a run without users */
struct caller run_login(const struct run *r, struct rng *rng); /* any other user, or nobody */
/* Fails the run unless a moment of the window gives the verdict that `who` got. */
void run_user_judge(struct run *r, struct rights_window window, const struct rights_ask *ask,
                    int verdict, const char *who);

/* run_ledger.c. What cannot be true fails the run, which then names the witness `who`. */
void run_ledger_begin(struct run *r);
uint32_t run_ledger_key(const struct run *r, struct run_key key);
bool run_ledger_has(struct run *r, int64_t revision, const char *who); /* false once it is red */
struct ledger_cell run_ledger_find(struct run *r, const struct Api__KeyValue *kv, const char *who);
/* The key is `kv` after this revision, or absent if that is NULL. */
void run_ledger_show(struct run *r, struct ledger_cell at, const struct Api__KeyValue *kv,
                     struct ledger_witness who);
void run_ledger_show_delete(struct run *r, struct ledger_cell at, struct ledger_witness who);
/* A client's operation is sent, is answered, or has certainly changed nothing. These three do
 * nothing in a run without a ledger. */
void run_ledger_send(struct run *r, const struct run_client *c);
void run_ledger_answer(struct run *r, const struct run_client *c, const struct told *told,
                       bool changed);
void run_ledger_refuse(struct run *r, const struct run_op *op);

#endif
