/*
 * message.c - life cycle of messages and writes, and ballots.
 */

#include "consensus/message.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "consensus/stop_sign.h"

void snapshot_label_add(struct snapshot_label *l, const struct stop_sign *sign)
{
    ARRAY_GROW(l->signs, l->signs_count, l->signs_capacity);
    l->signs[l->signs_count] = *sign;
    l->signs[l->signs_count++].value = value_ref(sign->value);
}

void snapshot_label_release(struct snapshot_label *l)
{
    for (uint32_t i = 0; i < l->signs_count; i++) {
        value_unref(l->signs[i].value);
    }
    free(l->signs);
    *l = (struct snapshot_label){0};
}

/* Entries and promises are kept ascending; nearly always the new one goes to the end. */

struct log_write *log_write_new(void)
{
    struct log_write *w = xcalloc(1, sizeof *w);
    w->refs = 1;
    return w;
}

struct log_write *log_write_ref(struct log_write *w)
{
    ASSERT(w->refs > 0);
    w->refs++;
    return w;
}

void log_write_free(struct log_write *w)
{
    if (w == NULL) {
        return;
    }
    ASSERT(w->refs > 0);
    w->refs--;
    if (w->refs > 0) {
        return;
    }
    for (uint32_t i = 0; i < w->entries_count; i++) {
        value_unref(w->entries[i].value);
    }
    if (w->stop_sign != NULL) {
        value_unref(w->stop_sign->value);
        free(w->stop_sign);
    }
    if (w->snapshot != NULL) {
        snapshot_label_release(w->snapshot);
        free(w->snapshot);
    }
    free(w->entries);
    free(w->promises);
    free(w);
}

void log_write_add(struct log_write *w, const struct entry *entry)
{
    ASSERT(entry->index > 0);
    ASSERT(entry->value != NULL);
    uint32_t at = w->entries_count;
    while (at > 0 && w->entries[at - 1].index > entry->index) {
        at--;
    }
    struct value *value = value_ref(entry->value);
    w->bytes += value->bytes.size;
    if (at > 0 && w->entries[at - 1].index == entry->index) {
        struct entry *old = &w->entries[at - 1];
        w->bytes -= old->value->bytes.size;
        value_unref(old->value);
        *old = *entry;
        return;
    }
    ARRAY_GROW(w->entries, w->entries_count, w->entries_capacity);
    memmove(&w->entries[at + 1], &w->entries[at], (w->entries_count - at) * sizeof *w->entries);
    w->entries[at] = *entry;
    w->entries_count++;
}

void log_write_promise(struct log_write *w, struct slot_promise promise)
{
    ASSERT(promise.index > 0);
    uint32_t at = w->promises_count;
    while (at > 0 && w->promises[at - 1].index > promise.index) {
        at--;
    }
    if (at > 0 && w->promises[at - 1].index == promise.index) {
        w->promises[at - 1] = promise;
        return;
    }
    ARRAY_GROW(w->promises, w->promises_count, w->promises_capacity);
    memmove(&w->promises[at + 1], &w->promises[at], (w->promises_count - at) * sizeof *w->promises);
    w->promises[at] = promise;
    w->promises_count++;
}

void log_write_truncate(struct log_write *w, uint64_t from)
{
    ASSERT(from > 0);
    while (w->entries_count > 0 && w->entries[w->entries_count - 1].index >= from) {
        w->entries_count--;
        struct value *value = w->entries[w->entries_count].value;
        w->bytes -= value->bytes.size;
        value_unref(value);
    }
    while (w->promises_count > 0 && w->promises[w->promises_count - 1].index >= from) {
        w->promises_count--;
    }
    if (w->truncate_from == 0 || from < w->truncate_from) {
        w->truncate_from = from;
    }
}

bool log_write_empty(const struct log_write *w)
{
    return !w->hard_set && w->truncate_from == 0 && w->entries_count == 0 &&
           w->promises_count == 0 && !w->switches;
}

const char *message_name(uint8_t type)
{
    switch (type) {
#define X(number, name, text)                                                                      \
    case number:                                                                                   \
        return text;
        MESSAGE_MAP(X)
#undef X
    default:
        return "unknown";
    }
}

enum message_lane message_lane(const struct message *m)
{
    switch (m->type) {
    case MSG_RAFT_APPEND:
    case MSG_RAFT_COMMIT:
    case MSG_RAFT_FETCH_REPLY:
    case MSG_PAXOS_ACCEPT:
    case MSG_PAXOS_LEARN_REPLY:
    case MSG_STOP_SIGN:
    case MSG_PULL_REPLY:
    case MSG_REPLICA_CHUNK:
        return LANE_BULK;
    case MSG_REPLICA_FORWARD:
        return m->commit != 0 ? LANE_URGENT : LANE_BULK; /* lease renewals, for example */
    case MSG_REPLICA_GOSSIP:
        return (m->ctx & GOSSIP_PING) != 0 ? LANE_BULK : LANE_URGENT;
    case MSG_PAXOS_CHOSEN:
        return m->early != 0 ? LANE_URGENT : LANE_BULK; /* an early notice: learner.h */
    case MSG_PAXOS_PROMISE:
        return m->entries_count > 0 ? LANE_BULK : LANE_URGENT;
    case MSG_PAXOS_NACK:
        return m->withheld ? LANE_BULK : LANE_URGENT; /* see acceptor_messages.h */
    default:
        return LANE_URGENT;
    }
}

struct message *message_new(enum message_type type, uint32_t to)
{
    ASSERT(to > 0);
    struct message *m = xcalloc(1, sizeof *m);
    m->type = (uint8_t) type;
    m->to = to;
    return m;
}

struct message *message_copy(const struct message *m)
{
    struct message *copy = xmalloc(sizeof *copy);
    *copy = *m;
    copy->node = (struct list_node){NULL, NULL};
    copy->entries = NULL;
    copy->entries_capacity = m->entries_count;
    if (m->entries_count > 0) {
        copy->entries = xmemdup(m->entries, m->entries_count * sizeof *m->entries);
        for (uint32_t i = 0; i < m->entries_count; i++) {
            (void) value_ref(m->entries[i].value); /* the array was copied with the pointers */
        }
    }
    return copy;
}

void message_add_entry(struct message *m, const struct entry *entry)
{
    ASSERT(entry->value != NULL);
    ARRAY_GROW(m->entries, m->entries_count, m->entries_capacity);
    m->entries[m->entries_count] = *entry;
    m->entries[m->entries_count].value = value_ref(entry->value);
    m->entries_count++;
    m->bytes += entry->value->bytes.size;
}

void message_free(struct message *m)
{
    if (m == NULL) {
        return;
    }
    for (uint32_t i = 0; i < m->entries_count; i++) {
        value_unref(m->entries[i].value);
    }
    free(m->entries);
    free(m);
}

void message_list_free(struct list *messages)
{
    struct list_node *node;
    while ((node = list_pop_front(messages)) != NULL) {
        message_free(list_entry(node, struct message, node));
    }
}

uint64_t ballot_make(uint64_t round, uint32_t node)
{
    ASSERT(node > 0);
    ASSERT(node <= NODE_ID_MAX);
    ASSERT(round <= UINT64_MAX >> BALLOT_NODE_BITS);
    return round << BALLOT_NODE_BITS | node;
}

uint64_t ballot_round(uint64_t ballot)
{
    return ballot >> BALLOT_NODE_BITS;
}

uint32_t ballot_node(uint64_t ballot)
{
    return (uint32_t) (ballot & NODE_ID_MAX);
}

uint64_t epoch_first(uint32_t configuration)
{
    return (uint64_t) configuration << EPOCH_LOCAL_BITS;
}

uint32_t epoch_configuration(uint64_t epoch)
{
    return (uint32_t) (epoch >> EPOCH_LOCAL_BITS);
}

uint64_t epoch_local(uint64_t epoch)
{
    return epoch & (epoch_first(1) - 1);
}
