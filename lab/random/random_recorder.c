/* random_recorder.c - see random_recorder.h. */
#include "lab/random/random_recorder.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

static bool records_steps(const struct recorder *r)
{
    return r != NULL && !r->names_only;
}

static struct tape_step *newest_step(const struct recorder *r)
{
    ASSERT(r->tape->count > 0);
    return &r->tape->steps[r->tape->count - 1];
}

void recorder_release(struct recorder *r)
{
    for (uint32_t i = 0; i < r->sent_count; i++) {
        message_free(r->sent[i].message);
    }
    free(r->sent);
}

void recorder_sent(struct recorder *r, struct random_packet *packet)
{
    const struct message *m = packet->message;
    ASSERT(r->tape->count > 0);
    struct tape_message name = {.sent_in = r->tape->count - 1, .type = m->type};
    for (uint32_t i = r->sent_count; i > 0 && r->sent[i - 1].name.sent_in == name.sent_in; i--) {
        const struct message *earlier = r->sent[i - 1].message;
        if (earlier->to == m->to && earlier->type == m->type) {
            name.rank++;
        }
    }
    packet->name = name;
    ARRAY_GROW(r->sent, r->sent_count, r->sent_capacity);
    r->sent[r->sent_count] = *packet;
    r->sent[r->sent_count++].message = message_copy(m);
}

void recorder_input(struct recorder *r, uint32_t node, struct tape_step step)
{
    if (records_steps(r)) {
        step.id = r->tape->count;
        step.node = node;
        step.output = TAPE_OUTPUT_NONE;
        (void) tape_append(r->tape, &step);
    }
}

void recorder_timed_out(struct recorder *r)
{
    if (records_steps(r)) {
        ASSERT(newest_step(r)->verb == TAPE_WAIT);
        newest_step(r)->verb = TAPE_TIME_OUT;
    }
}

void recorder_output(struct recorder *r, uint32_t node, enum tape_output output)
{
    if (!records_steps(r)) {
        return;
    }
    bool follows_input = r->tape->count > 0 && newest_step(r)->node == node &&
                         newest_step(r)->output == TAPE_OUTPUT_NONE;
    if (!follows_input) {
        recorder_input(r, node, (struct tape_step) {.verb = TAPE_OUTPUT});
    }
    newest_step(r)->output = output;
}
