/*
 * api_log.c - Live.Log: the slots of this node's log in words, for `synod log` and the live page.
 *
 * Open slots are always in memory. For older ones, a call waits for one load by the replica's log
 * reader. It is a stream with a single answer, because only a stream keeps its range meanwhile.
 */
#include <inttypes.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "consensus/engine.h"
#include "kv/api/api_call.h"
#include "kv/replica/replica_log.h"
#include "kv/state/words.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"

enum {
    SLOTS_MAX = 256,
    DECODED_BYTES_MAX = 1 << 20, /* An answer ends with the command that takes it to this size. */
    WORDS_MAX = 400,
};

/* Basic Paxos may hold promises for slots after its last value. */
static uint64_t last_used(const struct log *log)
{
    uint64_t last = log_last(log);
    while (log_slot(log, last + 1) != NULL) {
        last++;
    }
    return last;
}

/* Whether an epoch is a term or a ballot depends on the engine of its own configuration. */
static char *epoch_text(struct api *a, uint64_t epoch)
{
    const uint64_t local = epoch_local(epoch);
    struct configuration then;
    if (local == 0 ||
        !replica_log_configuration(api_replica(a), epoch_configuration(epoch), &then)) {
        return PB_TEXT("");
    }
    if (then.engine == ENGINE_RAFT) {
        return text_in(api_arena(a), "t%" PRIu64, local);
    }
    return text_in(api_arena(a), "b%" PRIu64 ".%u", ballot_round(local), ballot_node(local));
}

static void say_stop_sign(struct api *a, struct bytes encoded, struct buf *out)
{
    struct configuration before;
    struct configuration next;
    if (configuration_decode(encoded, &next) != OK) {
        text_add(out, "config of a newer release");
        return;
    }
    text_add(out, "config %u", next.number);
    if (replica_log_configuration(api_replica(a), next.number - 1, &before)) {
        text_add(out, ": ");
        words_change(out, &before, &next);
    }
}

/* Adds the size of the command that it has decoded to *decoded. */
static char *value_text(struct api *a, const struct value *value, size_t *decoded)
{
    struct command first;
    size_t cursor = 0;
    struct buf words;
    buf_init(&words, WORDS_MAX);
    if (value->kind == VALUE_CONFIG) {
        say_stop_sign(a, value->bytes, &words);
    } else if (value->kind == VALUE_COMMANDS && value_next(value, &cursor, &first)) {
        words_command(&words, first);
        *decoded += first.payload.size;
    } else {
        text_add(&words, "no-op");
    }
    char *text = text_in(api_arena(a), "%.*s", (int) words.size, (const char *) words.data);
    buf_release(&words);
    return text;
}

static Api__LogSlot *describe(struct api *a, uint64_t index, const struct slot *s, size_t *decoded)
{
    Api__LogSlot *to = arena_alloc(api_arena(a), sizeof *to);
    api__log_slot__init(to);
    to->slot = index;
    to->committed = s->state == SLOT_CHOSEN;
    if (s->value != NULL) {
        to->epoch = epoch_text(a, s->epoch);
        to->value = value_text(a, s->value, decoded);
        to->commands = s->value->kind == VALUE_COMMANDS ? s->value->count : 0;
    }
    const uint64_t promised =
        u64_max(s->promised, consensus_start_promise(replica_consensus(api_replica(a))));
    if (!to->committed && promised > s->epoch) {
        to->promised = epoch_text(a, promised);
    }
    return to;
}

/* Finds a slot among the loaded entries, or in memory. Its value is borrowed. */
static bool find_slot(const struct log *log, const struct entry_list *loaded, uint64_t index,
                      struct slot *ret_slot)
{
    const uint64_t rank = loaded->count == 0 ? 0 : index - loaded->entries[0].index;
    if (log_slot(log, index) != NULL) {
        *ret_slot = *log_slot(log, index);
        return true;
    }
    if (rank < loaded->count && loaded->entries[rank].index == index) {
        const struct entry *e = &loaded->entries[rank];
        *ret_slot = (struct slot) {.state = SLOT_CHOSEN, .epoch = e->epoch, .value = e->value};
        return true;
    }
    return false;
}

static void on_loaded(struct api_call *call, const struct replica_reply *reply);

/* Answers the call, or has its first slots loaded. */
static int answer(struct api_call *call)
{
    struct api *a = call->api;
    struct replica *r = api_replica(a);
    const struct log *log = replica_log(r);
    const struct log_span *asked = call->state;
    Api__LogSlot *slots[SLOTS_MAX];
    Api__LogResponse response = API__LOG_RESPONSE__INIT;
    response.first = log_first(log);
    response.commit = log_commit(log);
    response.last = last_used(log);
    response.slots = slots;
    uint64_t index = u64_max(asked->first, response.first);
    const uint64_t last = u64_min(asked->last, response.last);

    struct entry_list loaded = {0};
    if (index <= last && index < log_mem_first(log)) {
        loaded = replica_log_take(r, index);
        if (loaded.count == 0) {
            const struct log_span span = {index, u64_min(last, index + SLOTS_MAX - 1)};
            return api_await(call, replica_log_load(r, call->id, span), on_loaded);
        }
    }
    size_t decoded = 0;
    for (; index <= last && response.n_slots < SLOTS_MAX && decoded < DECODED_BYTES_MAX; index++) {
        struct slot slot;
        if (!find_slot(log, &loaded, index, &slot)) {
            break;
        }
        slots[response.n_slots++] = describe(a, index, &slot, &decoded);
    }
    entry_list_release(&loaded);
    response.next = index <= last ? index : 0;
    api_answer(call, NULL, &response.base);
    return OK;
}

/* The caller may have lost its rights while the entries were loaded. */
static void on_loaded(struct api_call *call, const struct replica_reply *reply)
{
    int err = reply->err;
    if (err == OK) {
        err = api_check_root(call);
    }
    if (err == OK) {
        err = answer(call);
    }
    if (err != OK) {
        api_fail(call, err);
    }
}

int api_log(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__LogRequest *request = (const Api__LogRequest *) message;
    struct log_span *asked = call->state;
    *asked = (struct log_span) {request->from, request->to};
    return answer(call);
}

const struct api_stream_ops api_log_stream = {.state_size = sizeof(struct log_span),
                                              .finite = true};
