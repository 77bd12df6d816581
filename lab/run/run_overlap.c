/*
 * run_overlap.c - see run_overlap.h.
 */
#include "lab/run/run_overlap.h"

#include <stdio.h>
#include <string.h>

#include "lab/run/run_internal.h"
#include "lab/scenario/scenario_step.h"
#include "lab/scenario/scenario_version.h"

/* Returns one kind for all that are alike. */
static uint8_t group_of(uint8_t kind)
{
    if (scenario_step_family(kind) == FAMILY_NETWORK) {
        return STEP_HEAL;
    }
    return scenario_step_end(kind) != STEP_NONE ? scenario_step_end(kind) : kind;
}

static bool matches(const struct fault_in_force *f, uint8_t kind, uint64_t targets)
{
    return (f->targets & targets) != 0 && group_of(f->step.kind) == group_of(kind);
}

static void forget_past_faults(struct run *r)
{
    struct run_overlaps *o = &director_of(r)->overlaps;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < o->count; i++) {
        const struct fault_in_force *f = &o->at[i];
        bool restarted = f->node != 0 && r->nodes[f->node].life != f->life;
        if (f->targets != 0 && f->until_us > run_now(r) && !restarted) {
            o->at[kept++] = *f;
        }
    }
    o->count = kept;
}

/* Tells the user that another fault's end at `at_us` cuts these faults short. */
static void report_undone(struct run *r, uint8_t kind, uint64_t targets, uint64_t at_us)
{
    const struct run_overlaps *o = &director_of(r)->overlaps;
    for (uint32_t i = 0; i < o->count && r->result->undone[0] == '\0'; i++) {
        const struct fault_in_force *f = &o->at[i];
        bool is_timed = f->step.when.kind == WHEN_TIME && f->step.for_us != 0;
        /* On real processes, a fault's actual end is a little later than the script's. */
        uint64_t until_us = is_timed ? f->step.at_us + f->step.for_us : f->until_us;
        if (matches(f, kind, targets) && at_us < u64_min(until_us, r->length_us)) {
            struct buf text;
            buf_init(&text, SIZE_MAX / 4);
            scenario_put_action(&(struct printer) {.out = &text}, &f->step);
            (void) snprintf(r->result->undone, sizeof r->result->undone,
                            "at %s, the end of another fault undid `%.*s`", run_time(at_us).text,
                            (int) text.size - 1, (const char *) text.data + 1);
            buf_release(&text);
        }
    }
}

uint64_t overlap_begin(struct run *r, const struct scenario_step *step, uint32_t node,
                       uint64_t targets)
{
    struct run_overlaps *o = &director_of(r)->overlaps;
    enum step_span span = scenario_step_span(step->kind);
    struct fault_in_force f = {*step, targets, run_now(r) + step->for_us, 0, 0, o->sets_stage};
    if (scenario_step_end(step->kind) != STEP_NONE) {
        f.until_us = step->for_us == 0 ? UINT64_MAX : trigger_end_us(&r->trigger, step, run_now(r));
    }
    if (scenario_step_end(step->kind) == STEP_RESTART || span == STEP_SPAN_PAUSED) {
        f.node = node;
        f.life = r->nodes[node].life;
    }
    forget_past_faults(r);
    if (o->count == OVERLAPS_MAX) {
        memmove(o->at, o->at + 1, --o->count * sizeof *o->at);
    }
    o->at[o->count++] = f;
    return f.until_us;
}

void overlap_end(struct run *r, uint8_t kind, enum step_cause cause, uint64_t targets)
{
    struct run_overlaps *o = &director_of(r)->overlaps;
    forget_past_faults(r);
    if (cause == CAUSE_EXPIRY) {
        if (scenario_rules(r->scenario)->faults_add_up) {
            return;
        }
        report_undone(r, kind, targets, run_now(r));
    }
    for (uint32_t i = 0; i < o->count; i++) {
        if (matches(&o->at[i], kind, targets)) {
            o->at[i].targets &= ~targets;
        }
    }
}

uint64_t overlap_until_us(struct run *r, uint8_t kind, uint32_t node)
{
    const struct fault_in_force *f;
    uint64_t until_us = 0;
    forget_past_faults(r);
    for (uint32_t cursor = 0; (f = overlap_next(r, kind, node, &cursor)) != NULL;) {
        until_us = u64_max(until_us, f->until_us);
    }
    return until_us;
}

uint64_t overlap_last_end_us(struct run *r)
{
    const struct run_overlaps *o = &director_of(r)->overlaps;
    uint64_t until_us = o->momentary_until_us;
    forget_past_faults(r);
    for (uint32_t i = 0; i < o->count; i++) {
        until_us = u64_max(until_us, o->at[i].sets_stage ? 0 : o->at[i].until_us);
    }
    return until_us;
}

uint64_t overlap_lasts_until_us(struct run *r, const struct scenario_step *step, uint32_t node)
{
    uint64_t own_us = run_now(r) + step->for_us;
    uint64_t others_us = overlap_until_us(r, step->kind, node);
    if (scenario_step_end(step->kind) != STEP_NONE || others_us <= own_us) {
        return own_us;
    }
    /* A real process has stayed paused until the last end in every version. */
    bool keeps_longer = r->world->real && step->kind == STEP_PAUSE;
    if (!scenario_rules(r->scenario)->faults_add_up && !keeps_longer) {
        report_undone(r, step->kind, run_link_bit(node, node), own_us);
        return own_us;
    }
    if (step->kind == STEP_SLOW) { /* The longer fault then gets its own speed back. */
        trigger_end(&r->trigger,
                    &(struct scenario_step) {.at_us = own_us, .kind = STEP_SLOW, .a = node});
    }
    return others_us;
}

const struct fault_in_force *overlap_next(const struct run *r, uint8_t kind, uint32_t node,
                                          uint32_t *cursor)
{
    const struct run_overlaps *o = &director_of(r)->overlaps;
    while (*cursor < o->count) {
        const struct fault_in_force *f = &o->at[(*cursor)++];
        if (matches(f, kind, run_link_bit(node, node))) {
            return f;
        }
    }
    return NULL;
}

/* Overwrites the parts of `sum` that a `link` fault names. */
static void add_quality(struct scenario_step *sum, const struct scenario_step *step)
{
    if ((step->omitted & OMITS_DELAY) == 0) {
        sum->delay = step->delay;
    }
    if ((step->omitted & OMITS_LOSS) == 0) {
        sum->loss_permyriad = step->loss_permyriad;
    }
    if ((step->omitted & OMITS_DUPLICATE) == 0) {
        sum->duplicate_permyriad = step->duplicate_permyriad;
    }
    sum->omitted &= step->omitted;
    sum->rate = step->rate != 0 ? step->rate : sum->rate;
    sum->mtu = step->mtu != 0 ? step->mtu : sum->mtu;
    sum->blackhole = step->blackhole != SWITCH_UNSAID ? step->blackhole : sum->blackhole;
    sum->reorder = step->reorder != REORDER_UNSAID ? step->reorder : sum->reorder;
}

bool overlap_link(const struct run *r, uint32_t from, uint32_t to, struct link_state *ret_state)
{
    const struct run_overlaps *o = &director_of(r)->overlaps;
    const struct scenario *s = r->scenario;
    struct link_state state = r->world->link;
    struct scenario_step sum = {.delay = s->delay,
                                .loss_permyriad = s->loss_permyriad,
                                .duplicate_permyriad = s->duplicate_permyriad,
                                .omitted = OMITS_ALL};
    bool broken = false;
    bool degraded = false;
    state.clog_until_us = r->links[from][to].clog_until_us; /* Held messages still need it. */
    for (const struct fault_in_force *f = o->at; f < o->at + o->count; f++) {
        if ((f->targets & run_link_bit(from, to)) == 0) {
            continue;
        }
        broken = true;
        degraded |= f->step.kind == STEP_QUALITY;
        if (f->step.kind == STEP_CLOG) {
            state.clog_until_us = u64_max(state.clog_until_us, f->until_us);
        } else if (f->step.kind != STEP_QUALITY) {
            state.cut = true;
        } else if (scenario_rules(s)->faults_add_up) {
            add_quality(&sum, &f->step);
        } else {
            sum = f->step;
        }
    }
    if (degraded) {
        state.delay = (sum.omitted & OMITS_DELAY) == 0 ? sum.delay : state.delay;
        state.loss_permyriad = sum.loss_permyriad;
        state.duplicate_permyriad = sum.duplicate_permyriad;
        state.rate = sum.rate != 0 ? sum.rate : state.rate;
        state.mtu = sum.mtu;
        state.blackhole = sum.blackhole == SWITCH_ON;
        state.reorder = scenario_reorders(s, &sum);
    }
    if (broken) {
        *ret_state = state;
    }
    return broken;
}
