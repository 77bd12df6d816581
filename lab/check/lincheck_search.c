/*
 * lincheck_search.c - is there an order? The search of Wing and Gong with Lowe's memory, and what
 * may be left out of it.
 *
 * Required operations stand in a list of calls and returns, in order of time. One that gets its
 * place in the order leaves the list. Those that may come next are called before the first return
 * in the list: the *window*. When the list is empty, an order is found.
 *
 * At each place the search first takes what can be taken without choosing (settle):
 *
 *   - operations that change nothing and find what they ask for: in an order where they come later
 *     they may as well come now;
 *   - writes that nobody sees, where the slot holds LIN_OTHER anyway.
 *
 * Then it chooses what comes next, and leaves out:
 *
 *   - what has nothing to do with the operation whose return is first (f->slots): of all operations
 *     before it in an order, those that share no slot with it, directly or through others of them,
 *     may as well come behind it;
 *   - optional operations that the next one does not use. In an order with as few of them as
 *     possible, each can be moved right in front of the next operation that shares a slot with it,
 *     and that one reads the slot, as otherwise the order without the optional one were as good.
 *     Those that share no slot come in ascending order;
 *   - places that were visited with no more optional operations used;
 *   - places from which a value cannot be found any more that somebody must find.
 *
 * Each of these keeps at least one of the shortest orders, if there is an order at all.
 */
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "lab/check/lincheck_internal.h"

enum { ASK_EVERY = 1024, CHUNK_SIZE = 1 << 16 };

#define MEMORY_MAX ((size_t) 1536 << 20)

/* Where the search has been: the words of make_key, then the optional operations used. */
struct place {
    struct place *next; /* with the same hash */
    uint32_t size;
    uint32_t words[];
};

struct frame {
    uint32_t trail; /* so many operations have their places */
    uint32_t fresh;
    uint32_t first;    /* the operation whose return is first in the list */
    uint32_t event;    /* of the list, to be tried next */
    uint32_t optional; /* to be tried after the list */
    uint64_t slots;    /* that are connected with `first`, a bit for each, modulo 64 */
};

struct search {
    struct lin_problem *p;
    struct lin_budget *budget;
    /* The list is a ring of events: 2 * operation is its call, + 1 its return; `head` is its
     * beginning and end. */
    uint32_t *next;
    uint32_t *prev;
    uint32_t head;
    uint32_t *state; /* by slot: the value it holds */
    uint32_t *used;  /* optional operations that have a place, as bits */
    uint32_t used_words;
    uint32_t fresh;     /* the optional operation that came last, until something uses it */
    struct u32s trail;  /* the order */
    struct u32s before; /* what the slots of its effects held before */
    struct u32s key;
    struct map places;
    struct arena arena;
    struct frame *frames;
    uint32_t frames_count;
    uint32_t frames_capacity;
};

/* ---- The list ---- */

struct event {
    uint64_t at_ns;
    uint32_t number;
};

/* By time; calls before returns, as equal times overlap. */
static int compare_events(const void *a, const void *b)
{
    const struct event *x = a;
    const struct event *y = b;
    if (x->at_ns != y->at_ns) {
        return x->at_ns < y->at_ns ? -1 : 1;
    }
    if ((x->number & 1) != (y->number & 1)) {
        return (x->number & 1) < (y->number & 1) ? -1 : 1;
    }
    return x->number < y->number ? -1 : x->number > y->number;
}

static void make_list(struct search *s)
{
    struct event *events = xcalloc((size_t) s->head + 1, sizeof *events);
    uint32_t last = s->head;
    for (uint32_t i = 0; i < s->head; i++) {
        const struct lin_op *op = &s->p->ops[i / 2];
        events[i] = (struct event){i % 2 == 0 ? op->call_ns : op->return_ns, i};
    }
    qsort(events, s->head, sizeof *events, compare_events);
    for (uint32_t i = 0; i < s->head; i++) {
        s->next[last] = events[i].number;
        s->prev[events[i].number] = last;
        last = events[i].number;
    }
    s->next[last] = s->head;
    s->prev[s->head] = last;
    free(events);
}

static void unlink_event(struct search *s, uint32_t e)
{
    s->next[s->prev[e]] = s->next[e];
    s->prev[s->next[e]] = s->prev[e];
}

static void relink_event(struct search *s, uint32_t e)
{
    s->next[s->prev[e]] = e;
    s->prev[s->next[e]] = e;
}

/* Is this event a call of the window, and not what ends it? */
static bool in_window(const struct search *s, uint32_t e)
{
    return e != s->head && e % 2 == 0;
}

/* ---- Effects ---- */

static const struct lin_effect *effects_of(const struct search *s, const struct lin_op *op)
{
    return &s->p->effects[op->effects];
}

static bool needs_hold(const struct lin_effect *e, uint32_t value)
{
    return e->need == NEED_ANY || (e->need == NEED_SAME && value == e->need_value) ||
           (e->need == NEED_DIFFERENT && value != e->need_value) ||
           (e->need == NEED_PRESENT && value != lin_absent(e->slot));
}

static bool all_needs_hold(const struct search *s, const struct lin_op *op)
{
    const struct lin_effect *e = effects_of(s, op);
    uint32_t i = 0;
    while (i < op->effects_count && needs_hold(&e[i], s->state[e[i].slot])) {
        i++;
    }
    return i == op->effects_count;
}

static bool is_blind(const struct lin_effect *e)
{
    return e->need == NEED_ANY && e->act == ACT_SET;
}

/* Does `op` use what the optional operation leaves? One that overwrites a part of what a
 * transaction leaves must come behind it for the sake of the rest. */
static bool uses(const struct search *s, const struct lin_op *op, const struct lin_op *optional)
{
    const struct lin_effect *a = effects_of(s, op);
    const struct lin_effect *b = effects_of(s, optional);
    for (uint32_t i = 0; (op->slots & optional->slots) != 0 && i < op->effects_count; i++) {
        for (uint32_t k = 0; k < optional->effects_count; k++) {
            if (a[i].slot == b[k].slot && (optional->effects_count > 1 || !is_blind(&a[i]))) {
                return true;
            }
        }
    }
    return false;
}

/* ---- Giving an operation its place, and taking it back ---- */

static bool is_used(const struct search *s, uint32_t number)
{
    uint32_t bit = number - s->p->required;
    return (s->used[bit / 32] >> (bit % 32) & 1) != 0;
}

static void flip_used(struct search *s, uint32_t number)
{
    uint32_t bit = number - s->p->required;
    s->used[bit / 32] ^= UINT32_C(1) << (bit % 32);
}

/* False: somebody to come will miss a value for good. */
static bool place(struct search *s, uint32_t number)
{
    const struct lin_op *op = &s->p->ops[number];
    const struct lin_effect *e = effects_of(s, op);
    uint32_t mark = s->before.count;
    bool good = true;
    if (op->required) {
        /* In this order the call's successor is right for who walks along the list. */
        unlink_event(s, 2 * number + 1);
        unlink_event(s, 2 * number);
        s->fresh = s->fresh != LIN_NONE && uses(s, op, &s->p->ops[s->fresh]) ? LIN_NONE : s->fresh;
    } else {
        flip_used(s, number);
        s->fresh = number;
    }
    u32s_push(&s->trail, number);
    lin_count(s->p, op, -1);
    for (uint32_t i = 0; i < op->effects_count; i++) {
        uint32_t *state = &s->state[e[i].slot];
        u32s_push(&s->before, *state);
        *state = lin_result(s->p, &e[i], *state);
    }
    for (uint32_t i = 0; i < op->effects_count && good; i++) {
        good = !lin_is_hopeless(s->p, &e[i], s->before.at[mark + i], s->state[e[i].slot]);
    }
    return good;
}

/* Back to the place of this frame. */
static void back_to(struct search *s, const struct frame *f)
{
    while (s->trail.count > f->trail) {
        uint32_t number = s->trail.at[--s->trail.count];
        const struct lin_op *op = &s->p->ops[number];
        for (uint32_t i = op->effects_count; i-- > 0;) {
            s->state[effects_of(s, op)[i].slot] = s->before.at[--s->before.count];
        }
        lin_count(s->p, op, 1);
        if (op->required) {
            relink_event(s, 2 * number);
            relink_event(s, 2 * number + 1);
        } else {
            flip_used(s, number);
        }
    }
    s->fresh = f->fresh;
}

/* Takes what needs no choice. Returns the event behind the window. */
static uint32_t settle(struct search *s)
{
    uint32_t e = s->next[s->head];
    for (; in_window(s, e); e = s->next[e]) { /* also of an event that just left */
        const struct lin_op *op = &s->p->ops[e / 2];
        if (op->unseen ? s->state[effects_of(s, op)->slot] == LIN_OTHER
                       : op->pure && all_needs_hold(s, op)) {
            (void) place(s, e / 2); /* nothing changes */
        }
    }
    return e;
}

/* ---- What may come next ---- */

/* The slots that are connected with the operation that returns first, or with `fresh`: whoever uses
 * that belongs to what matters here, because it did. */
static uint64_t connected(const struct search *s, uint32_t first)
{
    const struct lin_problem *p = s->p;
    uint64_t slots = p->ops[first].slots | (s->fresh == LIN_NONE ? 0 : p->ops[s->fresh].slots);
    uint64_t before = 0;
    while (p->slots > 1 && slots != before) {
        before = slots;
        for (uint32_t e = s->next[s->head]; in_window(s, e); e = s->next[e]) {
            slots |= (p->ops[e / 2].slots & slots) != 0 ? p->ops[e / 2].slots : 0;
        }
        for (uint32_t i = p->required;
             i < p->ops_count && p->ops[i].call_ns <= p->ops[first].return_ns; i++) {
            bool touches = (p->ops[i].slots & slots) != 0 && (p->ops[i].slots & ~slots) != 0;
            if (touches && !is_used(s, i)) {
                slots |= p->ops[i].slots;
            }
        }
    }
    return slots;
}

static bool may_place(const struct search *s, const struct frame *f, uint32_t number)
{
    const struct lin_op *op = &s->p->ops[number];
    return (op->slots & f->slots) != 0 && all_needs_hold(s, op) &&
           (s->fresh == LIN_NONE || uses(s, op, &s->p->ops[s->fresh]));
}

/* Is this an optional operation that was called in time? */
static bool is_called(const struct search *s, const struct frame *f, uint32_t number)
{
    return number < s->p->ops_count && s->p->ops[number].call_ns <= s->p->ops[f->first].return_ns;
}

/* Would the operation be glad of what this optional one leaves? */
static bool welcomes(const struct search *s, const struct lin_op *op, const struct lin_op *optional)
{
    const struct lin_effect *asks = effects_of(s, op);
    const struct lin_effect *made = effects_of(s, optional);
    bool glad = uses(s, op, optional);
    for (uint32_t i = 0; i < op->effects_count && glad && optional->effects_count == 1; i++) {
        glad = asks[i].slot != made->slot ||
               needs_hold(&asks[i], lin_result(s->p, made, s->state[made->slot]));
    }
    return glad;
}

/* Does it change something that somebody could use next? */
static bool is_welcome(const struct search *s, const struct frame *f, uint32_t number)
{
    const struct lin_problem *p = s->p;
    const struct lin_op *op = &p->ops[number];
    const struct lin_effect *made = effects_of(s, op);
    bool changes = false;
    for (uint32_t i = 0; i < op->effects_count; i++) {
        uint32_t before = s->state[made[i].slot];
        uint32_t after = lin_result(p, &made[i], before);
        changes |= after != before && (after != LIN_OTHER || p->sensitive[made[i].slot]);
    }
    bool welcome = false;
    for (uint32_t e = s->next[s->head]; changes && !welcome && in_window(s, e); e = s->next[e]) {
        welcome = welcomes(s, &p->ops[e / 2], op);
    }
    for (uint32_t i = p->required; changes && !welcome && is_called(s, f, i); i++) {
        welcome = i != number && !is_used(s, i) && welcomes(s, &p->ops[i], op);
    }
    return welcome;
}

static bool may_use(const struct search *s, const struct frame *f, uint32_t number)
{
    const struct lin_op *op = &s->p->ops[number];
    return !is_used(s, number) && (op->twin == LIN_NONE || is_used(s, op->twin)) &&
           (op->slots & f->slots) != 0 && all_needs_hold(s, op) &&
           (s->fresh == LIN_NONE || number > s->fresh || uses(s, op, &s->p->ops[s->fresh])) &&
           is_welcome(s, f, number);
}

/* The next thing to try at this place; LIN_NONE: all was tried. */
static uint32_t choose(const struct search *s, struct frame *f)
{
    const struct lin_problem *p = s->p;
    while (in_window(s, f->event)) {
        uint32_t number = f->event / 2;
        f->event = s->next[f->event];
        if (may_place(s, f, number)) {
            return number;
        }
    }
    while (f->optional < p->ops_count &&
           p->ops[f->optional].call_ns <= p->ops[f->first].return_ns) {
        uint32_t number = f->optional++;
        if (may_use(s, f, number)) {
            return number;
        }
    }
    return LIN_NONE;
}

/* ---- Where the search has been ---- */

/* What tells places apart, but for the optional operations used: what the slots hold, and the
 * operations of the window. Before its end all others have their places, behind it none. */
static void make_key(struct search *s)
{
    uint32_t e = s->next[s->head];
    s->key.count = 0;
    for (uint32_t i = 0; i < s->p->slots; i++) {
        u32s_push(&s->key, s->state[i]);
    }
    for (; in_window(s, e); e = s->next[e]) {
        u32s_push(&s->key, e);
    }
    u32s_push(&s->key, e);
}

static bool covers(const struct search *s, const uint32_t *used)
{
    uint32_t i = 0;
    while (i < s->used_words && (used[i] & ~s->used[i]) == 0) {
        i++;
    }
    return i == s->used_words;
}

/* Was there a place like this with no more optional operations used? From it, anything can be
 * reached that can be reached from here. Adds this one otherwise, if `add`. */
static bool visited(struct search *s, bool add)
{
    size_t size = s->key.count * sizeof s->key.at[0];
    uint64_t hash = hash64_bytes(0, bytes_of(s->key.at, size));
    struct place *head = map_get(&s->places, hash);
    for (const struct place *at = head; at != NULL; at = at->next) {
        if (at->size == s->key.count && memcmp(at->words, s->key.at, size) == 0 &&
            covers(s, at->words + at->size)) {
            return true;
        }
    }
    if (add) {
        size_t used_size = s->used_words * sizeof s->used[0];
        struct place *new = arena_alloc(&s->arena, sizeof *new + size + used_size);
        new->size = s->key.count;
        new->next = head == NULL ? NULL : head->next;
        memcpy(new->words, s->key.at, size);
        memcpy(new->words + new->size, s->used, used_size);
        if (head != NULL) {
            head->next = new;
        } else {
            ERR_IGNORE(map_put(&s->places, hash, new)); /* has no limit of its own */
        }
    }
    return false;
}

/* Where something is fresh, only some may follow: it is known by that, too. */
static bool is_new(struct search *s)
{
    make_key(s);
    if (s->fresh == LIN_NONE) {
        return !visited(s, true);
    }
    if (visited(s, false)) {
        return false;
    }
    u32s_push(&s->key, s->fresh);
    return !visited(s, true);
}

/* ---- The search ---- */

static void push_frame(struct search *s, uint32_t first)
{
    if (s->frames_count == s->frames_capacity) {
        s->frames_capacity = 2 * s->frames_capacity + 64;
        s->frames = xrealloc(s->frames, s->frames_capacity * sizeof s->frames[0]);
    }
    s->frames[s->frames_count++] = (struct frame){.trail = s->trail.count,
                                                  .fresh = s->fresh,
                                                  .first = first,
                                                  .event = s->next[s->head],
                                                  .optional = s->p->required,
                                                  .slots = connected(s, first)};
}

static bool spend(struct search *s)
{
    struct lin_budget *b = s->budget;
    b->steps++;
    b->memory = s->arena.used > MEMORY_MAX;
    b->over = b->memory || (b->steps_max != 0 && b->steps > b->steps_max) ||
              (b->give_up != NULL && b->steps % ASK_EVERY == 0 && b->give_up(b->ctx));
    return !b->over && (b->probe_end == 0 || b->steps < b->probe_end);
}

static enum lincheck_verdict search_run(struct search *s)
{
    if (lin_is_hopeless_at_start(s->p)) {
        return LINCHECK_WRONG;
    }
    uint32_t end = settle(s);
    if (end != s->head) {
        push_frame(s, end / 2);
    }
    while (end != s->head && s->frames_count > 0) {
        struct frame *f = &s->frames[s->frames_count - 1];
        uint32_t number = choose(s, f);
        if (number == LIN_NONE) {
            s->frames_count--;
            if (s->frames_count > 0) {
                back_to(s, f - 1);
            }
            continue;
        }
        if (!spend(s)) {
            return LINCHECK_GAVE_UP;
        }
        bool good = place(s, number);
        end = good ? settle(s) : end;
        if (good && end != s->head && is_new(s)) {
            push_frame(s, end / 2);
        } else if (!good || end != s->head) {
            back_to(s, f);
        }
    }
    return end == s->head ? LINCHECK_OK : LINCHECK_WRONG;
}

enum lincheck_verdict lin_search(struct lin_problem *p, struct lin_budget *budget,
                                 struct u32s *ret_order)
{
    struct search s = {.p = p, .budget = budget, .head = 2 * p->required, .fresh = LIN_NONE};
    s.next = xcalloc((size_t) s.head + 1, sizeof s.next[0]);
    s.prev = xcalloc((size_t) s.head + 1, sizeof s.prev[0]);
    s.state = xcalloc(p->slots, sizeof s.state[0]);
    s.used_words = (p->ops_count - p->required + 31) / 32;
    s.used = xcalloc((size_t) s.used_words + 1, sizeof s.used[0]);
    map_init(&s.places, UINT32_MAX);
    arena_init(&s.arena, CHUNK_SIZE, SIZE_MAX);
    for (uint32_t i = 0; i < p->slots; i++) {
        s.state[i] = lin_absent(i);
    }
    make_list(&s);
    enum lincheck_verdict verdict = search_run(&s);
    if (verdict == LINCHECK_OK) {
        ret_order->count = 0;
        for (uint32_t i = 0; i < s.trail.count; i++) {
            u32s_push(ret_order, p->ops[s.trail.at[i]].number);
        }
    }
    free(s.next);
    free(s.prev);
    free(s.state);
    free(s.used);
    free(s.trail.at);
    free(s.before.at);
    free(s.key.at);
    free(s.frames);
    map_release(&s.places);
    arena_release(&s.arena);
    return verdict;
}
