/*
 * film_network.c - the messages and links in a film.
 *
 * A message is under way as long as a link or an event of the simulator has a copy of it. One that
 * the network loses at once has none; it is shown for the shortest delay of its link.
 */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/message_trace.h"
#include "lab/film/film_internal.h"

struct letter {
    struct list_node node;
    uint64_t id;
    struct trace_event about; /* engine, message, from, to, epoch */
    struct play_topic answers;
    uint64_t sent_us;
    uint64_t due_us;  /* of its next copy */
    uint64_t next_us; /* the same, while the events are searched; UINT64_MAX: there is none */
    const char *lost; /* why it will never arrive; NULL: it may */
    bool reject;
    bool idle;
    bool doomed; /* as its row has it */
    bool arrived;
    char words[PLAY_TEXT_SIZE];
};

static void tell(struct film *f, const struct letter *l, enum trace_kind kind, const char *why)
{
    struct trace_event event = l->about;
    char text[PLAY_TEXT_SIZE];
    if (!l->idle) {
        event.kind = (uint8_t) kind;
        event.node = kind == TRACE_SEND ? event.from : event.to;
        event.note = why;
        play_travel_text(&event, l->words, text);
        film_say(f, event, "", "%s", text);
    }
}

static void write_letter(struct film *f, const struct letter *l)
{
    char epoch[PLAY_EPOCH_SIZE];
    struct reel *r = &f->reel;
    play_epoch_text(l->about.engine, l->about.epoch, epoch);
    reel_begin(r, 'm', l->id);
    reel_number(r, "from", l->about.from);
    reel_number(r, "to", l->about.to);
    reel_text(r, "type", message_name(l->about.message));
    reel_text(r, "epoch", epoch);
    reel_text(r, "words", l->words);
    reel_bool(r, "reject", l->reject);
    reel_number(r, "sent", l->sent_us);
    reel_number(r, "due", l->due_us);
    reel_bool(r, "idle", l->idle);
    reel_bool(r, "doomed", l->doomed);
    reel_end(r);
}

static void label(void *film, const struct value *value, char text[PLAY_LABEL_SIZE])
{
    memcpy(text, film_label(film, value)->text, PLAY_LABEL_SIZE);
}

void film_sent(void *film, const struct message *m, uint64_t send_us, uint64_t arrive_us)
{
    struct film *f = film;
    const struct link_state *link = &f->sim->links[m->from][m->to].state;
    bool idle = play_tally_sent(&f->tally, m, f->reads > 0);
    if (map_size(&f->letters_by_id) >= (idle ? FILM_MESSAGES / 2 : FILM_MESSAGES)) {
        return;
    }
    struct letter *l = xmalloc(sizeof *l);
    *l = (struct letter){
        .id = f->sim->result->counts[COUNT_MESSAGES],
        .about = {.engine = m->engine,
                  .message = m->type,
                  .from = m->from,
                  .to = m->to,
                  .epoch = m->epoch},
        .answers = play_answer_topic(m),
        .sent_us = send_us,
        .due_us = arrive_us != 0 ? arrive_us : send_us + u64_max(link->delay.min, 1),
        .next_us = UINT64_MAX,
        .lost = arrive_us != 0                         ? NULL
                : link->cut                            ? "the link is cut"
                : f->sim->nodes[m->to].replica == NULL ? "it is down"
                                                       : "the network loses it",
        .reject = message_refuses(m),
        .idle = idle,
        .doomed = arrive_us == 0,
    };
    play_message_text(m, (struct play_labels){label, f}, l->words);
    list_push_back(&f->letters, &l->node);
    int err = map_put(&f->letters_by_id, l->id, l);
    ASSERT(err == OK);
    write_letter(f, l);
    tell(f, l, TRACE_SEND, NULL);
}

void film_arrives(void *film, const struct flight *flight)
{
    struct film *f = film;
    struct letter *l = map_get(&f->letters_by_id, flight->number);
    if (l != NULL) {
        tell(f, l, TRACE_RECEIVE, NULL);
        if (!l->idle && !l->arrived) {
            play_tally_arrived(&f->tally, l->answers);
        }
        l->arrived = true;
    }
}

static void follow(struct film *f, struct letter *l)
{
    bool down = f->sim->nodes[l->about.to].replica == NULL;
    uint64_t due_us = l->lost != NULL && l->due_us > f->sim->now_us ? l->due_us : l->next_us;
    bool doomed = l->lost != NULL || down;
    l->next_us = UINT64_MAX;
    film_look_at(f, due_us);
    if (due_us == UINT64_MAX) {
        if (!l->arrived) {
            tell(f, l, TRACE_DROP,
                 l->lost != NULL ? l->lost
                 : down          ? "it is down"
                                 : "its connection is gone");
        }
        reel_remove(&f->reel, 'm', l->id);
        list_remove(&l->node);
        free(map_remove(&f->letters_by_id, l->id));
    } else if (due_us != l->due_us || doomed != l->doomed) {
        l->due_us = due_us;
        l->doomed = doomed;
        write_letter(f, l);
    }
}

/* ---- Links ---- */

enum link_change { LINK_SAME, LINK_CUT, LINK_CLOGGED, LINK_WORSE, LINK_MENDED, LINK_CHANGES };

static bool same_quality(const struct link_state *a, const struct link_state *b)
{
    return a->delay.min == b->delay.min && a->delay.max == b->delay.max && a->rate == b->rate &&
           a->reorder == b->reorder && a->loss_permyriad == b->loss_permyriad &&
           a->duplicate_permyriad == b->duplicate_permyriad;
}

static enum link_change change_of(const struct film *f, uint32_t from, uint32_t to)
{
    const struct link_state *before = &f->links[from][to];
    const struct link_state *now = &f->sim->links[from][to].state;
    if (now->cut != before->cut) {
        return now->cut ? LINK_CUT : LINK_MENDED;
    }
    if (now->clog_until_us > before->clog_until_us) {
        return LINK_CLOGGED;
    }
    if (same_quality(now, before)) {
        return LINK_SAME;
    }
    const struct link_state usual =
        run_link_between(f->sim->scenario, &f->sim->world.link, from, to);
    return same_quality(now, &usual) ? LINK_MENDED : LINK_WORSE;
}

static void say_links(struct film *f, enum link_change change)
{
    static const char *const words[LINK_CHANGES] = {"", "Links are cut", "Links are clogged",
                                                    "Links become slow or lossy",
                                                    "Links are healed"};
    char list[PLAY_TEXT_SIZE] = "";
    bool all = true;
    for (uint32_t a = 1; a <= f->sim->scenario->nodes; a++) {
        for (uint32_t b = 1; b <= f->sim->scenario->nodes; b++) {
            bool both = change_of(f, b, a) == change;
            size_t size = strlen(list);
            all = all && (a == b || both);
            if (change_of(f, a, b) == change && (a < b || !both)) {
                (void) snprintf(list + size, sizeof list - size, "%s%u%s%u", size == 0 ? "" : ", ",
                                a, both ? "↔" : "→", b);
            }
        }
    }
    if (list[0] != '\0') {
        film_say(f, (struct trace_event){.kind = TRACE_FAULT},
                 change == LINK_MENDED ? "heal" : "fault", "%s: %s.", words[change],
                 all ? "all" : list);
    }
}

static void write_links(struct film *f)
{
    uint32_t nodes = f->sim->scenario->nodes;
    uint32_t changes = 0;
    for (uint32_t i = 0; i < nodes * nodes; i++) {
        changes |= 1u << change_of(f, 1 + i / nodes, 1 + i % nodes);
    }
    if (changes == 1u << LINK_SAME) {
        return;
    }
    for (enum link_change change = LINK_CUT; change < LINK_CHANGES; change++) {
        say_links(f, change);
    }
    for (uint32_t from = 1; from <= nodes; from++) {
        for (uint32_t to = 1; to <= nodes; to++) {
            f->links[from][to] = f->sim->links[from][to].state;
            if (!f->links[from][to].cut) {
                reel_remove(&f->reel, 'l', 8 * from + to);
                continue;
            }
            reel_begin(&f->reel, 'l', 8 * from + to);
            reel_number(&f->reel, "from", from);
            reel_number(&f->reel, "to", to);
            reel_end(&f->reel);
        }
    }
}

static void expect_copy(struct film *f, const struct flight *flight, uint64_t due_us)
{
    struct letter *l = map_get(&f->letters_by_id, flight->number);
    if (l != NULL) {
        l->next_us = u64_min(l->next_us, due_us);
    }
}

static void expect_stream(struct film *f, uint32_t from, uint32_t to)
{
    const struct link *link = &f->sim->links[from][to];
    const struct node *n = &f->sim->nodes[to];
    for (size_t i = 0; i < ARRAY_SIZE(link->lanes); i++) {
        uint64_t due_us = u64_max(n->paused_until_us, n->busy_until_us);
        LIST_FOR_EACH(&link->lanes[i].flights, node) {
            const struct flight *flight = list_entry(node, struct flight, node);
            due_us = u64_max(due_us, link_due_us(link, flight));
            expect_copy(f, flight, due_us);
        }
    }
}

void film_network(struct film *f)
{
    const struct sim *sim = f->sim;
    uint32_t nodes = sim->scenario->nodes;
    for (const struct event *e = sim->heap; e < sim->heap + sim->heap_count; e++) {
        if (e->kind == EVENT_MESSAGE) {
            expect_copy(f, e->object, e->time_us);
        }
    }
    for (uint32_t i = 0; i < nodes * nodes; i++) {
        expect_stream(f, 1 + i / nodes, 1 + i % nodes);
    }
    LIST_FOR_EACH_SAFE(&f->letters, node, after) {
        follow(f, list_entry(node, struct letter, node));
    }
    write_links(f);
}

void film_network_release(struct film *f)
{
    struct list_node *node;
    while ((node = list_pop_front(&f->letters)) != NULL) {
        free(list_entry(node, struct letter, node));
    }
    map_release(&f->letters_by_id);
}
