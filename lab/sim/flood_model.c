/*
 * flood_model.c - see flood_model.h.
 */
#include "lab/sim/flood_model.h"

#include <inttypes.h>

#include "base/enc.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { KEYS = 16 };

static struct bytes key_of(const struct flood_model *m, uint32_t number)
{
    const char key[] = {FLOOD_FIRST[0], (char) ('a' + number % KEYS)};
    return arena_copy(m->scratch, bytes_of(key, sizeof key));
}

/* The value counts up from the put's number, so that a misplaced piece of an answer shows. */
static struct bytes value_of(const struct flood_model *m, uint32_t number)
{
    const uint32_t size = m->puts[number].size;
    uint8_t *value = arena_alloc(m->scratch, size + sizeof number);
    for (uint32_t at = 0; at < size; at += sizeof number) {
        enc_put_u32(value + at, number + at);
    }
    return bytes_of(value, size);
}

struct blob *flood_model_put_new(struct flood_model *m, uint32_t size, bool prev_kv,
                                 uint32_t *ret_number)
{
    ARRAY_GROW(m->puts, m->count, m->capacity);
    const uint32_t number = m->count++;
    m->puts[number] = (struct flood_put) {.size = size};
    *ret_number = number;
    arena_reset(m->scratch);
    return pb_blob(&API_PUT(key_of(m, number), value_of(m, number), .prev_kv = prev_kv)->base);
}

static struct observation said_put(uint32_t number, struct witness who, int64_t revision)
{
    return revision == 0
               ? observed(who, "put %u of the flood is not applied", number)
               : observed(who, "put %u of the flood makes revision %" PRId64, number, revision);
}

static struct observation logged(const struct flood_model *m, uint32_t number)
{
    const struct flood_put *put = &m->puts[number];
    return said_put(number,
                    put->revision == 0 ? run_witness(WITNESS_LOG, m->run, 0) : put->applied_by,
                    put->revision);
}

static void judge_refusal(const struct flood_model *m, uint32_t number)
{
    if (m->puts[number].refused && m->puts[number].revision != 0) {
        run_violate(m->run,
                    VIOLATION("A1", VIOLATION_REFUSED,
                              said_put(number, m->puts[number].answered_by, 0), logged(m, number)));
    }
}

void flood_model_applied(struct flood_model *m, struct bytes request, int64_t revision)
{
    ProtobufCMessage *message = NULL;
    arena_reset(m->scratch);
    const int err = pb_unpack(&api__put_request__descriptor, request, m->scratch, &message);
    ASSERT(err == OK);
    const Api__PutRequest *put = (const Api__PutRequest *) message;
    if (!bytes_has_prefix(PB_BYTES(put->key), bytes_str(FLOOD_FIRST))) {
        return;
    }
    const uint32_t number = enc_get_u32(put->value.data);
    ASSERT(number < m->count); /* P2 has been checked */
    const struct witness who = run_witness(WITNESS_LOG, m->run, 0);
    if (m->puts[number].revision != 0) {
        run_violate(m->run, VIOLATION("A1", VIOLATION_TWICE, logged(m, number),
                                      said_put(number, who, revision)));
    }
    m->puts[number].revision = revision;
    m->puts[number].applied_by = who;
    judge_refusal(m, number);
}

void flood_model_acknowledged(struct flood_model *m, uint32_t number, int64_t revision,
                              struct witness who)
{
    m->puts[number].answered_by = who;
    if (m->puts[number].revision != revision) {
        run_violate(m->run, VIOLATION("A1", "A write was acknowledged with a wrong revision",
                                      logged(m, number), said_put(number, who, revision)));
    }
    m->acknowledged = revision > m->acknowledged ? revision : m->acknowledged;
}

void flood_model_refused(struct flood_model *m, uint32_t number, struct witness who)
{
    m->puts[number].answered_by = who;
    m->puts[number].refused = true;
    judge_refusal(m, number);
}

/* Returns the put that the list must show for this key, or NULL. */
static const struct flood_put *visible_put(const struct flood_model *m, uint32_t key,
                                           const Api__RangeResponse *list)
{
    const struct flood_put *latest = NULL;
    for (uint32_t number = key; number < m->count; number += KEYS) {
        const struct flood_put *put = &m->puts[number];
        if (put->revision <= list->header->revision &&
            put->revision > (latest == NULL ? 0 : latest->revision)) {
            latest = put;
        }
    }
    return latest;
}

void flood_model_listed(struct flood_model *m, const Api__RangeResponse *list, int64_t floor,
                        struct witness who)
{
    size_t count = 0;
    bool equal = true;
    for (uint32_t key = 0; key < KEYS && equal; key++) {
        const struct flood_put *put = visible_put(m, key, list);
        if (put != NULL) {
            const Api__KeyValue *kv = count < list->n_kvs ? list->kvs[count++] : NULL;
            equal = kv != NULL && kv->mod_revision == put->revision &&
                    bytes_equal(PB_BYTES(kv->key), key_of(m, key)) &&
                    bytes_equal(PB_BYTES(kv->value), value_of(m, (uint32_t) (put - m->puts)));
        }
        if (!equal) {
            run_violate(m->run,
                        VIOLATION("A2", "A list does not show the state of its revision",
                                  logged(m, (uint32_t) (put - m->puts)),
                                  observed(who, "the list at revision %" PRId64 " lacks that value",
                                           list->header->revision)));
        }
    }
    if (count != list->n_kvs || list->count != (int64_t) count || list->more) {
        run_violate(m->run,
                    VIOLATION("A2", VIOLATION_MISCOUNT,
                              observed(run_witness(WITNESS_LOG, m->run, 0),
                                       "revision %" PRId64 " has %zu keys", list->header->revision,
                                       count),
                              observed(who,
                                       "`count` is %" PRId64
                                       " and `more` is %s, while `kvs` has length %zu",
                                       list->count, list->more ? "true" : "false", list->n_kvs)));
    } else if (list->header->revision < floor) {
        uint32_t number = 0;
        while (number + 1 < m->count && m->puts[number].revision != floor) {
            number++;
        }
        run_violate(m->run, VIOLATION("A2", "A list was stale",
                                      said_put(number, m->puts[number].answered_by, floor),
                                      observed(who, "a list that began later has revision %" PRId64,
                                               list->header->revision)));
    }
}
