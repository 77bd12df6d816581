/*
 * hunt.c - see hunt.h.
 *
 * A hunt has rounds. Each begins with no states, and ends when a get has shown a lost write or when
 * it has long found no new kind of danger. What it has found is shrunk then.
 */
#include "lab/play/hunt.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "lab/play/hunt_internal.h"

enum {
    FINDS_ENOUGH = 8,
    ROUND_RUNS = 3000, /* without a new kind of danger */
    MOVES = 8,         /* of a run, behind the script that it extends */
    PLACES_MAX = 20000,
};

/* The shortest script that has led to a state. */
struct place {
    char (*lines)[HUNT_LINE_SIZE];
    uint32_t count;
    uint32_t visits;
};

struct danger {
    struct place **places; /* owned */
    uint32_t count;
    uint32_t capacity;
};

struct find {
    enum hunt_prey prey;
    struct hunt_script script;
};

struct search {
    const struct hunt_options *options;
    struct rng rng;
    uint32_t runs;
    uint32_t end; /* of this round, in runs */
    struct hunt_style style;
    struct map places; /* by state */
    struct danger dangers[HUNT_DANGERS];
    struct find find; /* of this round */
    bool final;       /* the best one is shrunk once more, with the waits of a real session */
};

static enum hunt_prey prey_of(const struct play *p)
{
    if (p->harm != PLAY_HARMLESS) {
        return (enum hunt_prey)(HUNT_SPLIT + p->harm - PLAY_SPLIT);
    }
    if (p->halted[0] != '\0') {
        return HUNT_HALT;
    }
    return p->cluster != NULL && p->cluster->failure[0] != '\0' ? HUNT_VIOLATION : HUNT_NOTHING;
}

static bool is_better(const struct find *than, enum hunt_prey prey, uint32_t count)
{
    return prey > than->prey || (prey == than->prey && count < than->script.count);
}

/* Searching. */

static void remember(struct search *s, const struct hunt_run *r)
{
    uint64_t state = hunt_state(r->play);
    struct place *place = map_get(&s->places, state);
    if (place != NULL ? place->count <= r->script.count : map_size(&s->places) == PLACES_MAX) {
        return;
    }
    if (place == NULL) {
        struct danger *d = &s->dangers[hunt_danger(r->play)];
        s->end = d->count == 0 ? s->runs + ROUND_RUNS : s->end;
        ARRAY_GROW(d->places, d->count, d->capacity);
        place = d->places[d->count++] = xcalloc(1, sizeof *place);
        ERR_IGNORE(map_put(&s->places, state, place)); /* it is new, and there is room */
    }
    free(place->lines);
    place->count = r->script.count;
    place->lines = xmemdup(r->script.lines, place->count * sizeof *place->lines);
}

/* A kind of danger, the graver the likelier; of three of its places the least worn. NULL: none. */
static struct place *choose(struct search *s)
{
    const struct danger *chosen = NULL;
    struct place *best = NULL;
    uint64_t total = 0;
    for (uint32_t bits = 0; bits < HUNT_DANGERS; bits++) {
        uint64_t weight = s->dangers[bits].count == 0 ? 0 : 2 + bits / 4;
        total += weight;
        chosen = weight > 0 && rng_below(&s->rng, total) < weight ? &s->dangers[bits] : chosen;
    }
    for (uint32_t i = 0; i < 3 && chosen != NULL; i++) {
        struct place *p = chosen->places[rng_below(&s->rng, chosen->count)];
        best = best == NULL || p->visits + p->count < best->visits + best->count ? p : best;
    }
    return best;
}

static void explore(struct search *s)
{
    struct place *from = rng_chance(&s->rng, 1, 20) ? NULL : choose(s);
    struct hunt_run r;
    hunt_begin(&r, true);
    s->runs++;
    if (from == NULL) {
        hunt_set_up(&r, s->options->engine, s->style);
    } else {
        from->visits++;
        for (uint32_t i = 0; i < from->count; i++) {
            (void) hunt_line(&r, "%s", from->lines[i]); /* it was done before */
        }
    }
    for (uint32_t i = 0; i < MOVES && r.play->halted[0] == '\0'; i++) {
        hunt_move(&r, s->style, &s->rng);
        if (is_better(&s->find, prey_of(r.play), r.script.count)) {
            s->find = (struct find){prey_of(r.play), r.script};
        }
        if (r.play->halted[0] == '\0' && r.script.count + MOVES < HUNT_LINES_MAX) {
            remember(s, &r);
        }
    }
    play_free(r.play);
}

static void search_round(struct search *s, struct hunt_style style)
{
    s->style = style;
    s->end = s->runs + ROUND_RUNS;
    s->find = (struct find){0};
    map_init(&s->places, PLACES_MAX);
    while (s->runs < s->end && s->runs < s->options->runs_max && s->find.prey < HUNT_LOST_SEEN) {
        explore(s);
    }
    map_release(&s->places);
    for (struct danger *d = s->dangers; d < s->dangers + HUNT_DANGERS; d++) {
        for (uint32_t i = 0; i < d->count; i++) {
            free(d->places[i]->lines);
            free(d->places[i]);
        }
        free(d->places);
        *d = (struct danger){0};
    }
}

/* Shrinking. */

struct edit {
    uint32_t first; /* these two lines are left out, and with `between` all from one to the other */
    uint32_t second;
    bool between;
    const char *instead; /* of the first one; NULL: nothing */
};

/* Takes the edited script if it finds the prey. Lines that then have nothing to do go, too. */
static bool try_edit(struct search *s, struct edit edit)
{
    const struct hunt_script *script = &s->find.script;
    struct hunt_run r;
    ASSERT(edit.instead == NULL || strncmp(edit.instead, "run ", 4) == 0); /* It adds no fault. */
    hunt_begin(&r, !s->final);
    s->runs++;
    for (uint32_t i = 0; i < script->count && prey_of(r.play) < s->find.prey; i++) {
        bool inside = edit.between && i > edit.first && i < edit.second;
        if (i == edit.first && edit.instead != NULL) {
            (void) hunt_line(&r, "%s", edit.instead); /* the prey decides */
        } else if (i != edit.first && i != edit.second && !inside) {
            (void) hunt_line(&r, "%s", script->lines[i]);
        }
    }
    bool plainer = edit.instead != NULL && prey_of(r.play) == s->find.prey &&
                   r.script.count == script->count &&
                   strcmp(r.script.lines[edit.first], edit.instead) == 0;
    bool taken = plainer || is_better(&s->find, prey_of(r.play), r.script.count);
    if (taken) {
        s->find = (struct find){prey_of(r.play), r.script};
    }
    play_free(r.play);
    return taken;
}

/* The milliseconds of "run 20ms"; 0 for any other line. */
static uint32_t run_ms(const char *line)
{
    return strncmp(line, "run ", 4) == 0 ? (uint32_t) strtoul(line + 4, NULL, 10) : 0;
}

/* One pass; whether the script has changed. Its first line names the engine, and stays. */
static bool shrink_once(struct search *s)
{
    /* The plainest first: a wait is only replaced by one before it, or to save another line. */
    static const char *const waits[] = {"run until answered", "run until quiet", "run 110ms"};
    const struct hunt_script *script = &s->find.script;
    bool changed = false;
    for (uint32_t gap = 0; gap < script->count; gap++) {
        for (uint32_t i = 1; i + gap < script->count; i++) {
            changed |= try_edit(s, (struct edit){i, i + gap, false, NULL}) ||
                       (gap > 1 && gap < 6 && try_edit(s, (struct edit){i, i + gap, true, NULL}));
        }
    }
    for (uint32_t i = 1; i < script->count; i++) {
        for (uint32_t w = 0;
             w < ARRAY_SIZE(waits) && i < script->count && strncmp(script->lines[i], "run", 3) == 0;
             w++) {
            bool timed = run_ms(script->lines[i]) > 0;
            changed |= timed && w < 2 && try_edit(s, (struct edit){i, i, false, waits[w]});
            for (uint32_t other = 1; other < script->count; other++) {
                changed |= other != i && try_edit(s, (struct edit){i, other, false, waits[w]});
            }
        }
    }
    for (uint32_t i = 1; i + 1 < script->count; i++) {
        uint32_t first_ms = run_ms(script->lines[i]);
        uint32_t second_ms = run_ms(script->lines[i + 1]);
        char sum[HUNT_LINE_SIZE];
        (void) snprintf(sum, sizeof sum, "run %ums", first_ms + second_ms);
        changed |=
            first_ms > 0 && second_ms > 0 && try_edit(s, (struct edit){i, i + 1, false, sum});
    }
    return changed;
}

/* Names the keys x, y, z in the order of their puts again, with the values 1, 2, 3. */
static void rename_keys(struct hunt_script *script)
{
    enum { KEY_AT = 6, VALUE_AT = 8 }; /* "put 1 x 1" */
    char names[128] = {0};
    uint32_t count = 0;
    for (uint32_t i = 0; i < script->count; i++) {
        char *line = script->lines[i];
        bool put = strncmp(line, "put", 3) == 0;
        if (put || strncmp(line, "get", 3) == 0) {
            char *name = &names[(uint8_t) line[KEY_AT]];
            *name = *name != 0 ? *name : HUNT_KEYS[count++];
            line[KEY_AT] = *name;
            if (put) {
                line[VALUE_AT] = (char) ('1' + (strchr(HUNT_KEYS, *name) - HUNT_KEYS));
            }
        }
    }
}

static uint32_t acting_lines(const struct hunt_script *script)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < script->count; i++) {
        const char *line = script->lines[i];
        count += i > 0 && strncmp(line, "set ", 4) != 0 && strncmp(line, "nodes", 5) != 0 ? 1 : 0;
    }
    return count;
}

struct hunt_result hunt(const struct hunt_options *options, struct buf *script)
{
    struct search *s = xcalloc(1, sizeof *s);
    struct find best = {0};
    uint32_t finds = 0;
    s->options = options;
    rng_init(&s->rng, options->seed);
    for (uint32_t round = 0;
         s->runs <
         options->runs_max / (best.prey >= HUNT_STALE && finds >= FINDS_ENOUGH ? 4 : 1);) {
        search_round(s, hunt_style(round));
        /* A style that has lost a write stays. */
        round += s->find.prey < HUNT_LOST_SEEN && best.prey < HUNT_LOST_SEEN ? 1 : 0;
        if (s->find.prey != HUNT_NOTHING && s->find.prey >= best.prey) {
            while (shrink_once(s)) {
            }
            finds = s->find.prey > best.prey ? 1 : finds + 1;
            best = is_better(&best, s->find.prey, s->find.script.count) ? s->find : best;
        }
    }
    s->final = true;
    s->find = best;
    while (shrink_once(s)) {
    }
    best = s->find;
    rename_keys(&best.script);
    for (uint32_t i = 0; i < best.script.count; i++) {
        ERR_IGNORE(buf_printf(script, "%s\n", best.script.lines[i])); /* the caller gives room */
    }
    const struct hunt_result result = {best.prey, s->runs, finds, acting_lines(&best.script)};
    free(s);
    return result;
}
