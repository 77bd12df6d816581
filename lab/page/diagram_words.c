/*
 * diagram_words.c - what only the simulator can say about a diagram: the steps of its script, the
 * numbers of its clients, and its verdict. See diagram.h.
 */
#include <inttypes.h>
#include <string.h>

#include "lab/page/diagram.h"

enum { STEP_TEXT_MAX = 256 };

/* Appends a step as its file has it, without `at` and the time. A longer label is cut. */
static void say_step(const struct scenario_step *step, char text[DIAGRAM_TEXT_MAX])
{
    struct buf printed;
    char line[STEP_TEXT_MAX];
    const size_t size = strlen(text);
    buf_init(&printed, sizeof line - 1);
    scenario_print_step(step, &printed);
    (void) snprintf(line, sizeof line, "%.*s", (int) printed.size,
                    printed.size > 0 ? (const char *) printed.data : "");
    buf_release(&printed);
    const char *words = strncmp(line, "at ", 3) == 0 ? strchr(line + 3, ' ') : NULL;
    (void) snprintf(text + size, DIAGRAM_TEXT_MAX - size, "%s%.*s", size > 0 ? "; " : "",
                    DIAGRAM_TEXT_MAX - 1, words == NULL ? line : words + 1);
}

/* Names the steps of the scenario at the event's time, or else one with a condition and the event's
 * note. Returns false if there is none. */
static bool say_steps(const struct scenario *s, const struct diagram_event *e,
                      char text[DIAGRAM_TEXT_MAX])
{
    text[0] = '\0';
    for (uint32_t i = 0; i < s->steps_count && s->steps[i].at_us <= e->time_us; i++) {
        if (s->steps[i].when.kind == WHEN_TIME && s->steps[i].at_us == e->time_us) {
            say_step(&s->steps[i], text);
        }
    }
    for (uint32_t i = 0; i < s->steps_count && text[0] == '\0' && e->note != NULL; i++) {
        if (s->steps[i].when.kind != WHEN_TIME &&
            strcmp(scenario_step_note(s->steps[i].kind), e->note) == 0) {
            say_step(&s->steps[i], text);
        }
    }
    return text[0] != '\0';
}

void diagram_label(const void *diagram, const struct diagram_event *e, char text[DIAGRAM_TEXT_MAX])
{
    enum { CLIENT_SHIFT = 40 }; /* Call numbers of the simulator have the client on top. */
    const struct diagram *d = diagram;
    if (e->kind == TRACE_FAULT && e->node == 0 && say_steps(d->options->scenario, e, text)) {
        return;
    }
    diagram_words(e, text);
    if (e->kind == TRACE_REQUEST || e->kind == TRACE_REPLY) {
        const size_t size = strlen(text);
        (void) snprintf(text + size, DIAGRAM_TEXT_MAX - size, " %" PRIu64 " of c%" PRIu64,
                        e->ctx & ((UINT64_C(1) << CLIENT_SHIFT) - 1), e->ctx >> CLIENT_SHIFT);
    }
}

int diagram_text(const struct diagram *d, FILE *out)
{
    const struct run_result *r = d->options->result;
    const uint32_t nodes = d->options->scenario->nodes;
    struct diagram_lane lanes[SCENARIO_NODES_MAX];
    char verdict[sizeof r->property + sizeof r->text + 2];
    struct buf text;
    for (uint32_t i = 0; i < SCENARIO_NODES_MAX; i++) {
        lanes[i] = (struct diagram_lane) {.node = i + 1};
    }
    (void) snprintf(verdict, sizeof verdict, "%s: %s", r->property, r->text);
    const struct diagram_layout layout = {
        .lanes = lanes,
        .lanes_count = SCENARIO_NODES_MAX,
        .lanes_drawn = nodes,
        .label = diagram_label,
        .ctx = d,
        .verdict = d->red ? verdict : NULL,
        .verdict_us = r->at_us,
    };
    buf_init(&text, SIZE_MAX / 2);
    diagram_print(&d->view, &layout, &text);
    (void) fprintf(out, "%s: %zu of %zu events, %.6f s to %.6f s (%s)\n%.*s",
                   d->options->name, d->view.count, d->total, (double) d->view.from_us / 1e6,
                   (double) d->view.to_us / 1e6, d->why, (int) text.size, (const char *) text.data);
    buf_release(&text);
    return fflush(out) == 0 && ferror(out) == 0 ? OK : ERR_IO;
}
