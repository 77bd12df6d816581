/*
 * replica_change.c - calls that change the configuration (docs/configurations.md: C8), and the
 * changes that the cluster makes by itself (docs/members.md).
 *
 *     READING ----> COUNTING ----> ASKING ----> CONFIRMING
 *
 * A change of the members first waits for a read point, and for a word of each peer: it must not be
 * judged by old news. Then this node plans the next configuration, and asks the proposer for it
 * again and again, until the old one has ended, whoever ended it. A last read point shows that a
 * quorum runs the new one. A call for another leader ends in COUNTING, when that one leads.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum change_stage { STAGE_READING, STAGE_COUNTING, STAGE_ASKING, STAGE_CONFIRMING };

struct change_call {
    struct change change;
    char texts[3][MEMBER_TEXT_SIZE];
    uint8_t stage; /* enum change_stage */
    bool dry_run;
    bool from_any;
    bool asked_to_lead; /* `leader` may take over, whatever becomes of the call */
    uint32_t leader;
    uint64_t since_us;
    struct value *next; /* the planned configuration */
    struct change_report report;
};

void replica_change_free(struct change_call *c)
{
    if (c != NULL) {
        value_unref(c->next);
        free(c);
    }
}

/* False: one is too long. */
static bool texts_keep(struct change_call *c)
{
    struct member_attributes *a = &c->change.attributes;
    const char **texts[] = {&a->name, &a->peer, &a->client};
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        if (*texts[i] != NULL &&
            snprintf(c->texts[i], MEMBER_TEXT_SIZE, "%s", *texts[i]) >= MEMBER_TEXT_SIZE) {
            return false;
        }
        *texts[i] = c->texts[i];
    }
    return true;
}

static bool only_reads(const struct change *change)
{
    return change->kind == CHANGE_ENGINE && change->engine == 0;
}

static void enter(struct replica *r, struct call *call, enum change_stage stage)
{
    if (list_node_linked(&call->node)) {
        list_remove(&call->node);
    }
    call->change->stage = (uint8_t) stage;
    list_push_back(stage == STAGE_COUNTING ? &r->changes : &r->reads_new, &call->node);
    r->changes_retry_us = stage == STAGE_COUNTING ? 0 : r->changes_retry_us;
    r->dirty = true;
}

int replica_change(struct replica *r, const struct replica_change_args *args)
{
    const struct change *change = &args->change;
    if ((change->engine != 0 && engine_by_id(change->engine) == NULL) ||
        (change->id == 0 && !only_reads(change)) || change->kind >= CHANGE_JOIN) {
        return ERR_INVALID;
    }
    if (change->from >= CONFIGURATION_NUMBER_MAX && change->from != CHANGE_FROM_ANY) {
        return ERR_LIMIT;
    }
    struct change_call *c = xcalloc(1, sizeof *c);
    c->change = *change;
    c->dry_run = args->dry_run;
    c->leader = args->leader;
    c->from_any = change->from == CHANGE_FROM_ANY;
    c->since_us = r->now_us;
    int err = texts_keep(c) ? replica_call_admit(r, args->call, 0) : ERR_INVALID;
    if (err != OK) {
        replica_change_free(c);
        return err;
    }
    struct call *call = replica_call_open(r, args->call, args->deadline_us);
    call->kind = CALL_CHANGE;
    call->change = c;
    enter(r, call,
          change->kind == CHANGE_ENGINE && change->engine != 0 ? STAGE_COUNTING : STAGE_READING);
    return OK;
}

/* Planning and asking. */

/* Errors: those of change_plan; ERR_MEMBER_OLD; ERR_AGAIN (this node's configuration has ended
 * elsewhere). */
static int plan(const struct replica *r, const struct change *change, struct value **ret_next,
                struct change_report *ret_report)
{
    const struct configuration *now = &r->roster.newest;
    struct configuration next;
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    uint64_t ready = 0;
    if (now->number != r->configuration) {
        return ERR_AGAIN;
    }
    for (uint32_t i = 0; i < now->members.count; i++) {
        const struct peer *peer = replica_peer(r, now->members.ids[i]);
        ready |= (uint64_t) (peer != NULL && replica_ready(r, peer)) << i;
    }
    uint32_t lacking =
        change->kind == CHANGE_FORMAT ? replica_format_lacking(r, change->format) : 0;
    lacking = change->sets_priority ? replica_priority_lacking(r) : lacking;
    if (lacking != 0) {
        *ret_report = (struct change_report){.member = lacking};
        return ERR_MEMBER_OLD;
    }
    int err = change_plan(now, change, ready, &next, ret_report);
    if (err == OK) {
        value_unref(*ret_next);
        *ret_next = value_new_config(bytes_of(bytes, configuration_encode(&next, bytes)));
    }
    return err;
}

static void want(struct replica *r, struct value *next)
{
    value_unref(r->change);
    r->change = next == NULL ? NULL : value_ref(next);
}

static void ask(struct replica *r, struct value *next)
{
    if (r->leader == r->self) {
        want(r, next);
    } else if (r->leader != 0) {
        struct message *m = replica_message(r, MSG_REPLICA_CHANGE, r->leader);
        message_add_entry(m, &(struct entry){.index = 1, .epoch = 1, .value = next});
        replica_send(r, m);
    }
}

int replica_change_own(struct replica *r, const struct change *change)
{
    struct change_report report;
    struct value *next = NULL;
    int err = plan(r, change, &next, &report);
    if (err == OK) {
        ask(r, next);
        value_unref(next);
        r->dirty = true;
    }
    return err;
}

void replica_promote(struct replica *r)
{
    bool mine = r->leader == r->self && r->roster.voters.count < r->roster.newest.members.count;
    for (uint32_t i = 0; i < r->peers_count && !engine_has_leader(r->engine); i++) {
        const struct peer *peer = &r->peers[i];
        mine = mine && !(peer->id < r->self && peer->proposes && replica_ready(r, peer));
    }
    if (mine && r->caught_up &&
        replica_change_own(r, &(struct change){.kind = CHANGE_PROMOTE}) == OK) {
        replica_mark(r, MARK_MEMBER_PROMOTES);
    }
}

/* Calls. */

static void answer(struct replica *r, struct call *call, int err, uint32_t number)
{
    const struct change_report report = call->change->report;
    struct configuration then;
    struct replica_reply *reply = replica_reply(r, call, err, NULL);
    reply->configuration.index = consensus_configuration(r->consensus, number, &then);
    reply->configuration.number = number;
    reply->configuration.engine = then.engine;
    reply->configuration.unasked = then.change == 0;
    reply->report = report;
}

/* C6: a member that has died just before the call must not count. */
static bool counted(const struct replica *r, const struct change_call *c)
{
    for (uint32_t i = 0; i < r->peers_count && (c->change.kind != CHANGE_ENGINE || c->leader != 0);
         i++) {
        const struct peer *peer = &r->peers[i];
        if (peer->id != r->self && !peer->leaving && !replica_silent(r, peer) &&
            (peer->heard_us <= c->since_us || peer->gossip_life == 0)) {
            return false;
        }
    }
    return true;
}

/* Writes wait during a hand-over, so the leader begins only one that can succeed. */
static void give_way(struct replica *r, uint32_t to)
{
    const struct peer *peer = replica_peer(r, to);
    if (peer != NULL && replica_ready(r, peer) && !replica_handing_over(r)) {
        replica_priority_choose(r, to);
        (void) replica_hand_over(r, to); /* the caller asks again */
    }
}

/* Errors: ERR_AGAIN (it does not lead yet), and those of replica_change_args.leader. */
static int lead(struct replica *r, uint32_t to)
{
    const struct peer *peer = replica_peer(r, to);
    if (!engine_has_leader(r->engine)) {
        return ERR_UNSUPPORTED;
    }
    if (peer == NULL || peer->vote == 0) {
        return ERR_NOT_FOUND;
    }
    if (!replica_ready(r, peer)) {
        return ERR_MEMBER_BEHIND;
    }
    replica_priority_choose(r, to);
    if (r->leader == to) {
        return OK;
    }
    if (r->leader == r->self) {
        give_way(r, to);
    } else if (r->leader != 0) {
        struct message *m = replica_message(r, MSG_REPLICA_LEAD, r->leader);
        m->ctx = to;
        replica_send(r, m);
    }
    return ERR_AGAIN;
}

/* K3: once a hand-over may have begun, the call is no longer refused; its outcome is unknown. */
static void advance_lead(struct replica *r, struct call *call)
{
    struct change_call *c = call->change;
    int err = lead(r, c->leader);
    if (err == ERR_AGAIN) {
        c->asked_to_lead = true;
    } else {
        answer(r, call, err != OK && c->asked_to_lead ? ERR_TIMEOUT : err, r->configuration);
    }
}

/* Takes a waiting call as far as it can go. Returns the configuration to ask for, or NULL. */
static struct value *advance(struct replica *r, struct call *call)
{
    struct change_call *c = call->change;
    if (c->leader != 0) {
        if (counted(r, c)) {
            advance_lead(r, call);
        }
        return NULL;
    }
    if (c->from_any && c->stage == STAGE_COUNTING) {
        c->change.from = r->configuration;
    }
    if (c->change.from < r->configuration) {
        enter(r, call, STAGE_CONFIRMING);
    } else if (c->stage == STAGE_COUNTING && c->change.from == r->configuration && counted(r, c)) {
        int err = plan(r, &c->change, &c->next, &c->report);
        if (err == ERR_ROOM) {
            replica_mark(r, MARK_MEMBER_NO_ROOM);
        }
        if (err != ERR_AGAIN && (err != OK || c->dry_run)) {
            answer(r, call, err, r->configuration);
            return NULL;
        }
        c->stage = err == OK ? STAGE_ASKING : STAGE_COUNTING;
    }
    return c->stage == STAGE_ASKING ? c->next : NULL;
}

static void confirm(struct replica *r, struct call *call)
{
    struct change_call *c = call->change;
    struct configuration next;
    (void) consensus_configuration(r->consensus, c->change.from + 1, &next);
    bool won =
        next.change == c->change.id && (c->change.engine == 0 || next.engine == c->change.engine);
    if (!won) {
        replica_mark(r, MARK_REPLICA_CHANGE_SUPERSEDED);
    } else if (c->change.kind == CHANGE_ADD || c->change.kind == CHANGE_REPLACE) {
        c->report.member = configuration_id_max(&next);
    }
    if (!won && c->from_any) {
        enter(r, call, STAGE_COUNTING);
    } else {
        answer(r, call, won ? OK : ERR_SUPERSEDED, next.number);
    }
}

void replica_change_read(struct replica *r, struct call *call)
{
    if (call->change->stage == STAGE_CONFIRMING) {
        confirm(r, call);
    } else if (only_reads(&call->change->change) && call->change->leader == 0) {
        answer(r, call, OK, r->configuration);
    } else {
        enter(r, call, STAGE_COUNTING);
    }
}

/* The proposer. */

void replica_change_receive(struct replica *r, const struct message *m)
{
    if (m->type == MSG_REPLICA_LEAD) {
        give_way(r, (uint32_t) m->ctx);
    } else if (m->entries_count == 1) {
        want(r, m->entries[0].value);
    }
}

/* Only its proposer can lead a configuration without an election (C4). So a leader that is to go
 * tries once to hand over; the caller then asks the new leader. */
static bool hands_over(struct replica *r, const struct configuration *next)
{
    if (r->role != ROLE_LEADER || configuration_votes(next, r->self) ||
        next->number != r->configuration + 1) {
        return false;
    }
    for (uint32_t i = 0; i < r->peers_count && r->handed_over_for != next->number; i++) {
        const struct peer *peer = &r->peers[i];
        if (configuration_votes(next, peer->id) && replica_ready(r, peer) &&
            replica_hand_over(r, peer->id)) {
            r->handed_over_for = next->number;
            replica_mark(r, MARK_MEMBER_HANDS_OVER);
        }
    }
    return replica_handing_over(r);
}

bool replica_changes_run(struct replica *r)
{
    if (!list_empty(&r->changes) && r->now_us >= r->changes_retry_us) {
        bool asked = false;
        r->changes_retry_us = r->now_us + r->options.consensus.resend_us;
        LIST_FOR_EACH_SAFE(&r->changes, node, after) {
            struct value *next = advance(r, list_entry(node, struct call, node));
            if (next != NULL && !asked) {
                ask(r, next);
                asked = true;
            }
        }
    }
    if (r->change == NULL) {
        return false;
    }
    struct configuration next;
    int err = configuration_decode(r->change->bytes, &next);
    if (err == OK && next.format <= r->options.format_max && !hands_over(r, &next)) {
        err = consensus_propose_change(r->consensus, &next);
    }
    if (err != ERR_BUSY) {
        want(r, NULL); /* after an error its caller asks again */
    }
    return err == OK;
}
