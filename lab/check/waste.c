/*
 * waste.c - see waste.h.
 */
#include "lab/check/waste.h"

#include <stdlib.h>

#include "base/hash/hash.h"
#include "base/mem.h"

enum { COPIES = 2048 };

/* The last copy of a payload. */
struct waste_copy {
    uint64_t index; /* of its slot */
    uint32_t crc;
    uint32_t size;
    uint32_t proposal; /* as proposal_of returns it */
    uint32_t excuses;  /* of the link, when it carried the copy */
};

static bool is_payload(const struct message *m, const struct value *value)
{
    return value->kind == VALUE_COMMANDS || m->type == MSG_REPLICA_CHUNK;
}

/* Returns a hash of what the entry is sent for. It is 0 in messages that only hand on what is
 * chosen or logged, since any earlier copy for that slot has served the purpose. */
static uint32_t proposal_of(const struct message *m, const struct entry *entry)
{
    switch (m->type) {
    case MSG_PAXOS_CHOSEN:
    case MSG_PAXOS_LEARN_REPLY:
    case MSG_PULL_REPLY:
        return 0;
    case MSG_REPLICA_CHUNK:
        return (uint32_t) hash64_mix(m->pos.index, m->ctx) | 1U;
    case MSG_REPLICA_FORWARD: /* a client's retry has the same bytes, but is another batch */
        return (uint32_t) hash64_mix(hash64_mix(m->epoch, m->stamp.number), m->ctx) | 1U;
    default:
        return (uint32_t) hash64_mix(hash64_mix(m->epoch, m->stamp.number), entry->index) | 1U;
    }
}

void waste_release(struct waste *w)
{
    free(w->copies);
}

/* A taker drops the replies that follow a lost one, and starts the stream again. So a loss excuses
 * all that its stream has carried, also after the loss. */
static void follow_stream(struct waste *w, const struct message *m)
{
    if (m->type == MSG_PULL_REPLY && m->hint.index != w->stream) {
        w->excuses += w->stream != 0 && w->excuses != w->stream_excuses ? 1 : 0;
        w->stream = m->hint.index;
        w->stream_excuses = w->excuses;
    }
}

void waste_carry(struct waste *w, const struct message *m)
{
    follow_stream(w, m);
    for (uint32_t i = 0; i < m->entries_count; i++) {
        const struct value *value = m->entries[i].value;
        if (!is_payload(m, value)) {
            continue;
        }
        if (w->copies == NULL) {
            w->copies = xcalloc(COPIES, sizeof *w->copies);
        }
        const struct waste_copy copy = {m->entries[i].index, value->crc,
                                        (uint32_t) value->bytes.size,
                                        proposal_of(m, &m->entries[i]), w->excuses};
        struct waste_copy *last = &w->copies[copy.crc % COPIES];
        if (last->crc != copy.crc || last->size != copy.size) {
            w->first_bytes += copy.size;
        } else {
            bool same_purpose =
                copy.proposal == 0 ? copy.index == last->index : copy.proposal == last->proposal;
            w->repeated_bytes += copy.size;
            w->wasted_bytes += same_purpose && last->excuses == copy.excuses ? copy.size : 0;
        }
        *last = copy;
    }
}

void waste_excuse(struct waste *w)
{
    w->excuses++;
}

bool waste_is_refusal(const struct message *m)
{
    return m->reject || m->type == MSG_PAXOS_NACK;
}

bool waste_exceeds_bound(uint64_t wasted_bytes, uint64_t payload_bytes)
{
    return wasted_bytes > payload_bytes + WASTE_SLACK_BYTES;
}
