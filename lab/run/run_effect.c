/*
 * run_effect.c - see run_effect.h.
 */
#include "lab/run/run_effect.h"

#include "base/assert.h"
#include "lab/run/run_internal.h"

STATIC_ASSERT(SCENARIO_NODES_MAX < 8, "each link has one of 64 bits");

/* A fault beyond this many pending ones is carried out, but does not count. */
enum { PENDING_MAX = SCENARIO_STEPS_MAX * SCENARIO_NODES_MAX };

struct run_pending {
    struct run_effect effect;
    uint32_t origin;
    uint64_t taken;
};

static void count_step(struct run_steps *s, struct run_pending step)
{
    if (step.origin == TRIGGER_END) {
        return;
    }
    s->done[step.origin]++;
    s->origin = step.taken == s->taken ? TRIGGER_END : s->origin;
    for (uint32_t i = 0; i < s->pending_count; i++) {
        if (s->pending[i].taken == step.taken) {
            s->pending[i].origin = TRIGGER_END;
        }
    }
}

/* Counts the pending effects of the same kind as `seen` that have one of its links. */
static void count_effects(struct run *r, struct run_effect seen)
{
    struct run_steps *s = &director_of(r)->steps;
    for (uint32_t i = s->pending_count; i-- > 0;) {
        const struct run_pending p = s->pending[i];
        if (p.effect.disk == seen.disk && (p.effect.links & seen.links) != 0) {
            s->pending[i] = s->pending[--s->pending_count];
            run_count(r, p.effect.counter);
            count_step(s, p);
        }
    }
}

void run_effects_begin(struct run *r, uint32_t origin)
{
    run_effects_end(r, 0);
    director_of(r)->steps.origin = origin;
    director_of(r)->steps.taken++;
}

void run_effect_seen(struct run *r)
{
    struct run_steps *s = &director_of(r)->steps;
    count_step(s, (struct run_pending) {.origin = s->origin, .taken = s->taken});
}

void run_effect_await(struct run *r, struct run_effect effect)
{
    struct run_steps *s = &director_of(r)->steps;
    if (s->pending_count < PENDING_MAX) {
        s->pending = xrealloc(s->pending, (s->pending_count + 1) * sizeof *s->pending);
        s->pending[s->pending_count++] = (struct run_pending) {effect, s->origin, s->taken};
    }
    run_effects_update(r);
}

void run_effects_update(struct run *r)
{
    uint64_t running = 0;
    for (uint32_t a = 1; a <= r->scenario->nodes; a++) {
        for (uint32_t b = 1; b <= r->scenario->nodes; b++) {
            running |= r->nodes[a].up && r->nodes[b].up ? run_link_bit(a, b) : 0;
        }
    }
    run_effects_end(r, 0);
    count_effects(r, (struct run_effect) {.links = running});
}

void run_effects_end(struct run *r, uint64_t links)
{
    struct run_steps *s = &director_of(r)->steps;
    for (uint32_t i = s->pending_count; i-- > 0;) {
        struct run_effect *effect = &s->pending[i].effect;
        effect->links &= ~links;
        if (effect->links == 0 || (effect->until_us != 0 && effect->until_us <= run_now(r))) {
            s->pending[i] = s->pending[--s->pending_count];
        }
    }
}

void run_fault_acts(struct run *r, uint32_t node, enum run_disk_fault fault)
{
    count_effects(r,
                  (struct run_effect) {.links = run_link_bit(node, node), .disk = (uint8_t) fault});
}
