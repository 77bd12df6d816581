/*
 * observer_submit.c - checks which writes a node still submits after their calls have ended (K3,
 * K13), or after it has forwarded them (K2).
 *
 * A node submits a batch when it forwards it, or proposes it for a slot that never held it. The
 * check knows a write by its bytes, and a call's end by what its client saw. Equal writes at one
 * node count as one write with several callers.
 */
#include "base/hash/hash.h"
#include "kv/state/request.h"
#include "lab/check/observer_internal.h"
#include "lab/support/own_engine.h"

/* In obs_node.exempt, this bit marks the checksum of a batch that was forwarded to the node. */
#define RELAYED_BIT (UINT64_C(1) << 32)

struct observer_write {
    const struct obs_node *node;
    uint64_t end_turn;     /* node->turns when the last call ended */
    uint64_t forward_turn; /* node->turns when the write was last forwarded, or 0 */
    uint32_t calls;
    uint32_t ended;   /* how many of the calls were cancelled, timed out or were refused */
    uint32_t refused; /* how many were told that the write is certainly not applied */
    bool submitted;
};

struct observer_write *observer_write_begins(struct observer *o, uint32_t node, uint64_t command)
{
    struct obs_node *n = observer_node(o, node);
    struct observer_write *w = map_get(&n->writes, command);
    if (w == NULL) {
        w = arena_alloc(&o->arena, sizeof *w);
        *w = (struct observer_write) {.node = n};
        ERR_IGNORE(map_put(&n->writes, command, w)); /* a write that finds no room is not checked */
    }
    w->calls++;
    return w;
}

static void check_refused(struct observer *o, const struct observer_write *w)
{
    (void) RULE(o, !w->submitted || w->refused < w->calls, "K3", w->node, at(0, 0),
                "has both refused a write and submitted it", at(0, 0));
}

void observer_write_ends(struct observer *o, struct observer_write *w, int err)
{
    bool refused = err == ERR_NO_LEADER || err == ERR_TOO_MANY_REQUESTS;
    w->ended += refused || err == ERR_TIMEOUT;
    w->refused += refused;
    w->end_turn = w->node->turns;
    check_refused(o, w);
}

void observer_batch_exempt(struct obs_node *n, uint32_t crc)
{
    ERR_IGNORE(map_put(&n->exempt, crc, n)); /* it may be exempt already */
}

static struct observer_write *write_of(const struct obs_node *n, const struct command *command)
{
    return map_get(&n->writes,
                   hash64_bytes((uint8_t) (command->tag & ~TAG_DATED), command->payload));
}

/* `turn` is n->turns at the submission. The output that follows the end of a call may have been
 * made before it, so only later output counts. */
static void check_batch(struct observer *o, const struct obs_node *n, const struct entry *entry,
                        uint64_t turn)
{
    uint32_t commands = 0;
    uint32_t gone = 0;
    struct command command;
    for (size_t cursor = 0; value_next(entry->value, &cursor, &command); commands++) {
        struct observer_write *w = write_of(n, &command);
        if (w != NULL && !observer_made_by_node(o, &command)) {
            gone += w->ended == w->calls && turn > w->end_turn + 1;
            w->submitted = true;
            check_refused(o, w);
        }
    }
    /* A user's engine need not be able to withdraw a value. */
    (void) RULE(o, gone == 0 || gone < commands || own_engine_is(o->options.engine), "K13", n,
                at(entry->index, 0), "submits a batch whose callers have all gone", at(0, 0));
}

/* Returns the node's write that the batch begins with, or NULL. */
static struct observer_write *first_write(const struct observer *o, const struct obs_node *n,
                                          const struct value *value)
{
    struct command command;
    size_t cursor = 0;
    return value_next(value, &cursor, &command) && !observer_made_by_node(o, &command)
               ? write_of(n, &command)
               : NULL;
}

/* K2: a node proposes what it has forwarded only if it has decided to send it again. Otherwise its
 * engine has kept a copy, which may outlive the session. */
static void check_leftover(struct observer *o, const struct obs_node *n, const struct entry *entry,
                           uint64_t turn)
{
    const struct observer_write *w = first_write(o, n, entry->value);
    bool kept = w != NULL && w->calls == 1 && turn > w->forward_turn &&
                w->forward_turn > n->retry_turn + 1 &&
                map_get(&n->exempt, RELAYED_BIT | entry->value->crc) == NULL;
    (void) RULE(o, !kept || own_engine_is(o->options.engine), "K2", n, at(entry->index, 0),
                "proposes a leftover copy of a batch that it has forwarded", at(0, 0));
}

void observer_batch_forwarded(struct observer *o, const struct obs_node *n, const struct message *m)
{
    for (uint32_t i = 0; i < m->entries_count; i++) {
        struct value *value = m->entries[i].value;
        if (value->kind == VALUE_COMMANDS) {
            struct obs_node *to = observer_node(o, m->to);
            struct observer_write *w = first_write(o, n, value);
            if (w != NULL) {
                w->forward_turn = n->turns;
            }
            observer_batch_exempt(to, value->crc);
            ERR_IGNORE(map_put(&to->exempt, RELAYED_BIT | value->crc, to)); /* it may be there */
            check_batch(o, n, &(struct entry) {.value = value}, n->turns);
        }
    }
}

void observer_batch_written(struct observer *o, const struct obs_record *r,
                            const struct obs_node *n, const struct entry *entry)
{
    /* P6 obliges a proposer to repeat what the slot held under an earlier ballot. */
    const struct obs_record *other = observer_place_find(o, entry->index)->records;
    for (; other != NULL; other = other->next) {
        if (other->valued && other->crc == r->crc && other->epoch < r->epoch) {
            return;
        }
    }
    /* In Raft, the leader is the first to write an entry. */
    const struct obs_node *proposer = is_raft(o) ? n : r->proposer;
    if (proposer != NULL && !is_raft(o)) {
        check_leftover(o, proposer, entry, r->turn);
    }
    if (proposer != NULL && map_get(&proposer->exempt, r->crc) == NULL) {
        check_batch(o, proposer, entry, is_raft(o) ? n->turns : r->turn);
    }
}
