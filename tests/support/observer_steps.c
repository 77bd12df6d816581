/*
 * observer_steps.c - see observer_steps.h.
 */
#include "tests/support/observer_steps.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/version.h"
#include "lab/check/observer.h"
#include "lab/support/entries.h"

/* cmocka.h needs what stands before it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { ITEMS_MAX = 8, PENDING_MAX = 4, VALUE_SIZE = 16, NOT_SUBMITTED = 99 };

enum key {
    EPOCH,
    VOTE,
    COMMIT,
    CUT,
    APPLIED,
    TRIMMED,
    RESTORED,
    FLOOR,
    WRITE,
    FROM,
    TO,
    LAST,
    NEXT,
    HASH,
    CTX,
    BY,
    COMMITTED,
    TIME,
    ID,
    FORCE,
    KEY,
    KEYS
};

static const char *const key_names[KEYS] = {"epoch",   "vote",      "commit", "cut",   "applied",
                                            "trimmed", "restored",  "floor",  "write", "from",
                                            "to",      "last",      "next",   "hash",  "ctx",
                                            "by",      "committed", "time",   "id",    "force",
                                            "key"};

/* An index, maybe of an epoch, maybe with a value. */
struct item {
    uint64_t index;
    uint64_t epoch;
    struct value *value;
};

struct step {
    const char *verb;
    const char *word;
    uint32_t node;
    uint64_t numbers[KEYS];
    bool given[KEYS];
    struct item items[ITEMS_MAX];
    uint32_t items_count;
};

struct run {
    struct observer *o;
    const struct observer_case *c;
    char property[8];
    char text[512];
    uint64_t ids[NODES_MAX];                           /* of the newest write, by node */
    struct log_write *pending[NODES_MAX][PENDING_MAX]; /* handed out, by node */
    uint32_t pending_count[NODES_MAX];
    struct configuration runs[NODES_MAX]; /* by node */
};

static void on_fail(void *ctx, const char *property, const char *text)
{
    struct run *r = ctx;
    (void) snprintf(r->property, sizeof r->property, "%s", property);
    (void) snprintf(r->text, sizeof r->text, "%s", text);
}

/* ---- Words ---- */

/* 7, or a ballot as round.node; before either may stand configuration and colon. */
static uint64_t parse_number(const char **at)
{
    char *end;
    uint64_t number = strtoull(*at, &end, 10);
    uint64_t first = 0;
    if (*end == ':') {
        first = epoch_first((uint32_t) number);
        number = strtoull(end + 1, &end, 10);
    }
    if (*end == '.') {
        number = ballot_make(number, (uint32_t) strtoul(end + 1, &end, 10));
    }
    *at = end;
    return first | number;
}

static struct node_key key_of(uint64_t number)
{
    return (struct node_key){{(uint8_t) number}};
}

static void parse_members(const char *letters, struct configuration *c)
{
    for (uint32_t id = 1; letters[id - 1] != '\0'; id++) {
        char letter = letters[id - 1];
        uint32_t rank = c->members.count;
        c->members.count += letter == '-' ? 0 : 1;
        c->members.ids[rank] = id;
        c->keys[rank] = key_of(letter == 'i' ? 0 : letter == 'V' ? UINT8_MAX : id);
        c->attributes[rank].invited = letter == 'i';
        c->attributes[rank].suffrage = letter == 'v' || letter == 'V' ? SUFFRAGE_VOTER
                                       : letter == 'l'                ? SUFFRAGE_LEARNER
                                                                      : SUFFRAGE_STANDBY;
    }
}

static struct value *parse_stop_sign(const char **at)
{
    char members[16] = "vvv";
    char engine[16];
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    struct configuration c = {.begun = true, .first_leader = 1};
    int parts = sscanf(*at, "%15[a-z]%u/%15s", engine, &c.number, members);
    assert_true(parts >= 2);
    c.change = parts == 2 ? 1 : c.number;
    parse_members(members, &c);
    *at += strlen(*at);
    c.engine = engine_number(engine_by_name(engine));
    return value_new_config(bytes_of(bytes, configuration_encode(&c, bytes)));
}

static void parse_item(struct run *r, struct step *s, const char *at)
{
    struct item *item = &s->items[s->items_count++];
    *item = (struct item){.index = parse_number(&at)};
    if (*at == '@') {
        at++;
        item->epoch = parse_number(&at);
    }
    if (*at == '=' && at[1] > '9') {
        at++;
        item->value = parse_stop_sign(&at);
    } else if (*at == '=') {
        struct command command;
        size_t cursor = 0;
        at++;
        uint64_t number = parse_number(&at);
        item->value = number == 0 ? value_new_noop() : value_numbered(number, VALUE_SIZE);
        while (number != NOT_SUBMITTED && value_next(item->value, &cursor, &command)) {
            observer_submit(r->o, command.tag, command.payload);
        }
    }
    if (*at != '\0') {
        fail_msg("%s: `%s` is not understood", r->c->name, at);
    }
}

static void parse_word(struct run *r, struct step *s, const char *word)
{
    const char *equals = strchr(word, '=');
    if (*word >= '0' && *word <= '9') {
        parse_item(r, s, word);
        return;
    }
    if (equals == NULL) {
        s->word = word;
        return;
    }
    for (uint32_t i = 0; i < KEYS; i++) {
        if (strncmp(word, key_names[i], (size_t) (equals - word)) == 0 &&
            key_names[i][equals - word] == '\0') {
            equals++;
            s->numbers[i] = parse_number(&equals);
            s->given[i] = true;
            return;
        }
    }
    fail_msg("%s: `%s` is not understood", r->c->name, word);
}

/* Raft and Paxos have some names in common. */
static enum message_type type_of(const struct run *r, const char *name)
{
    static const uint8_t types[] = {
#define X(number, id, text) number,
        MESSAGE_MAP(X)
#undef X
    };
    bool raft = strcmp(r->c->engine, "raft") == 0;
    for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
        bool ours = types[i] >= MSG_STOP_SIGN || raft == (types[i] < MSG_PAXOS_PREPARE);
        if (ours && strcmp(message_name(types[i]), name) == 0) {
            return types[i];
        }
    }
    fail_msg("%s: there is no message `%s`", r->c->name, name);
    return 0;
}

/* ---- What one node does ---- */

static void trace(struct run *r, const struct step *s, uint8_t kind)
{
    const struct item *at = &s->items[0];
    const struct trace_event event = {
        .kind = kind,
        .message = kind == TRACE_RECEIVE && s->word != NULL ? (uint8_t) type_of(r, s->word) : 0,
        .time_us = s->numbers[TIME],
        .node = s->node,
        .configuration = r->runs[s->node].number,
        .engine = r->runs[s->node].engine,
        .from = (uint32_t) s->numbers[FROM],
        .to = (uint32_t) s->numbers[TO],
        .epoch = at->epoch != 0 ? at->epoch : s->numbers[EPOCH],
        .index = at->index,
        .hash = at->value != NULL ? at->value->crc : s->numbers[HASH],
        .ctx = s->numbers[CTX],
        .note = s->word,
    };
    observer_trace(r->o, &event);
}

static bool find_sign(const struct step *s, struct stop_sign *ret_sign)
{
    if (s->word == NULL || strcmp(s->word, "sign") != 0) {
        return false;
    }
    const struct item *last = &s->items[s->items_count - 1];
    *ret_sign = (struct stop_sign){.index = last->index,
                                   .value = last->value,
                                   .signer = (uint32_t) u64_max(1, s->numbers[BY])};
    return true;
}

static void hand(struct run *r, const struct step *s)
{
    struct log_write *w = log_write_new();
    w->id = ++r->ids[s->node];
    w->hard_set = s->given[EPOCH];
    w->hard = (struct hard_state){.epoch = s->numbers[EPOCH],
                                  .vote = (uint32_t) s->numbers[VOTE],
                                  .commit = s->numbers[COMMIT]};
    if (s->given[CUT]) {
        log_write_truncate(w, s->numbers[CUT]);
    }
    for (uint32_t i = 0; i < s->items_count; i++) {
        const struct item *item = &s->items[i];
        if (w->snapshot != NULL) {
            snapshot_label_add(w->snapshot,
                               &(struct stop_sign){.index = item->index, .value = item->value});
        } else if (s->word != NULL && strcmp(s->word, "snapshot") == 0) {
            w->snapshot = xcalloc(1, sizeof *w->snapshot);
            w->snapshot->pos = (struct log_pos){item->index, item->epoch};
        } else if (item->value == NULL) {
            log_write_promise(w, (struct slot_promise){item->index, item->epoch});
        } else {
            log_write_add(w, &(struct entry){item->index, item->epoch, item->value});
        }
    }
    struct stop_sign sign;
    if (find_sign(s, &sign)) {
        sign.value = value_ref(sign.value);
        w->stop_sign = xmemdup(&sign, sizeof sign);
    }
    r->pending[s->node][r->pending_count[s->node]++] = w;
    observer_handed(r->o, s->node, w);
}

static void sync_oldest(struct run *r, uint32_t node)
{
    struct log_write **pending = r->pending[node];
    struct log_write *w = pending[0];
    observer_synced(r->o, node, w);
    if (w->stop_sign != NULL) {
        stop_sign_configuration(w->stop_sign, &r->runs[node]);
    }
    for (uint32_t i = 0; w->snapshot != NULL && i < w->snapshot->signs_count; i++) {
        stop_sign_configuration(&w->snapshot->signs[i], &r->runs[node]);
    }
    r->pending_count[node]--;
    memmove(pending, pending + 1, r->pending_count[node] * sizeof *pending);
    log_write_free(w);
}

static void drop_pending(struct run *r, uint32_t node)
{
    while (r->pending_count[node] > 0) {
        log_write_free(r->pending[node][--r->pending_count[node]]);
    }
}

static void restart(struct run *r, const struct step *s)
{
    struct entry entries[ITEMS_MAX];
    struct slot_promise promises[ITEMS_MAX];
    struct logstore_recovery found = {.hard = {.epoch = s->numbers[EPOCH],
                                               .vote = (uint32_t) s->numbers[VOTE],
                                               .commit = s->numbers[COMMIT]},
                                      .trimmed = {.index = s->numbers[TRIMMED]},
                                      .last = s->numbers[TRIMMED],
                                      .entries = entries,
                                      .promises = promises};
    for (uint32_t i = 0; i < s->items_count; i++) {
        const struct item *item = &s->items[i];
        if (item->value == NULL) {
            promises[found.promises_count++] = (struct slot_promise){item->index, item->epoch};
        } else {
            entries[found.entries_count++] = (struct entry){item->index, item->epoch, item->value};
            found.last = item->index;
        }
    }
    struct stop_sign sign;
    r->runs[s->node] =
        (struct configuration){.engine = engine_number(engine_by_name(r->c->engine))};
    if (find_sign(s, &sign)) {
        found.signs = &sign;
        found.signs_count = 1;
        stop_sign_configuration(&sign, &r->runs[s->node]);
    }
    observer_crashed(r->o, s->node);
    observer_recovered(r->o, s->node, &found, s->numbers[APPLIED], s->given[RESTORED]);
    drop_pending(r, s->node);
    r->ids[s->node] = 0;
}

/* The first item without a value is the position, those with one are entries. */
static void say(struct run *r, const struct step *s, uint32_t to, enum message_type type)
{
    struct message *m = message_new(type, to);
    m->from = s->node;
    m->epoch = s->numbers[EPOCH];
    m->commit = s->numbers[COMMIT];
    m->last = s->numbers[LAST];
    m->hint.index = s->numbers[NEXT];
    for (uint32_t i = 0; i < s->items_count; i++) {
        const struct item *item = &s->items[i];
        if (item->value != NULL) {
            message_add_entry(m, &(struct entry){item->index, item->epoch, item->value});
        } else {
            m->pos.index = item->index;
            m->epoch = item->epoch;
        }
    }
    m->ctx = s->numbers[CTX];
    m->stamp.number = epoch_configuration(m->epoch);
    observer_send(r->o, s->node, m);
    message_free(m);
}

/* ---- All that is right ---- */

static void elect(struct run *r, const struct step *s)
{
    for (uint64_t by = s->numbers[BY]; by > 0; by /= 10) {
        struct step vote = {.node = (uint32_t) (by % 10)};
        vote.numbers[EPOCH] = s->numbers[EPOCH];
        vote.numbers[VOTE] = s->node;
        vote.given[EPOCH] = true;
        hand(r, &vote);
        sync_oldest(r, vote.node);
        if (vote.node != s->node) {
            say(r, &vote, s->node, MSG_RAFT_VOTE_REPLY);
        }
    }
    trace(r, s, TRACE_BECAME_LEADER);
}

static void accept_all(struct run *r, const struct step *s)
{
    struct step told = {.node = s->node, .items = {s->items[0]}, .items_count = 1};
    trace(r, s, TRACE_ACCEPT);
    hand(r, s);
    sync_oldest(r, s->node);
    told.items[0].value = NULL;
    told.numbers[LAST] = s->items[0].index;
    say(r, &told, ballot_node(s->items[0].epoch), MSG_PAXOS_ACCEPTED);
}

static void duel(struct run *r, const struct step *s)
{
    struct step one = *s;
    for (uint64_t round = 1; round <= s->numbers[LAST]; round++) {
        one.items[0].epoch = ballot_make(round, s->node);
        trace(r, &one, TRACE_ACCEPT);
    }
}

static void promise(struct run *r, const struct step *s)
{
    struct step written = {.node = s->node};
    struct step told = *s;
    if (strcmp(r->c->engine, "multipaxos") == 0) {
        written.numbers[EPOCH] = s->items[0].epoch;
        written.given[EPOCH] = true;
    } else {
        written.items[written.items_count++] = s->items[0];
        told.numbers[LAST] = s->items[0].index;
    }
    trace(r, s, TRACE_PROMISE);
    hand(r, &written);
    sync_oldest(r, s->node);
    if (s->word == NULL) {
        say(r, &told, ballot_node(s->items[0].epoch), MSG_PAXOS_PROMISE);
    }
}

/* ---- Steps ---- */

static void expect(const struct run *r, const struct step *s)
{
    uint64_t committed = observer_committed(r->o);
    if (s->numbers[COMMITTED] != committed) {
        fail_msg("%s: committed is %llu", r->c->name, (unsigned long long) committed);
    }
}

static void trace_by_name(struct run *r, const struct step *s)
{
    for (uint8_t kind = 0; kind < TRACE_KINDS; kind++) {
        if (strcmp(trace_kind_name(kind), s->verb) == 0) {
            trace(r, s, kind);
            return;
        }
    }
    fail_msg("%s: there is no verb `%s`", r->c->name, s->verb);
}

static void ask(struct run *r, const struct step *s)
{
    const struct change change = {
        .id = s->numbers[ID],
        .kind = *s->word == 'a'   ? CHANGE_ADD
                : *s->word == 'r' ? CHANGE_REMOVE
                                  : CHANGE_PROMOTE,
        .rules = s->given[FORCE] ? RULES_FORCE : RULES_ROOM,
        .member = s->node,
    };
    observer_asked(r->o, &change);
}

static void believe(struct run *r, const struct step *s)
{
    const struct node_key key = key_of(s->given[KEY] ? s->numbers[KEY] : s->node);
    struct configuration c = {0};
    if (s->items_count > 0) {
        assert_int_equal(configuration_decode(s->items[0].value->bytes, &c), OK);
    }
    observer_believes(r->o, s->node, &key, &c);
}

static void do_step(struct run *r, const struct step *s)
{
    const char *verb = s->verb;
    if (strcmp(verb, "hand") == 0) {
        hand(r, s);
    } else if (strcmp(verb, "sync") == 0) {
        sync_oldest(r, s->node);
    } else if (strcmp(verb, "write") == 0) {
        hand(r, s);
        sync_oldest(r, s->node);
    } else if (strcmp(verb, "restart") == 0) {
        restart(r, s);
    } else if (strcmp(verb, "lose") == 0) {
        observer_lost(r->o, s->node);
    } else if (strcmp(verb, "trim") == 0) {
        observer_trimmed(r->o, s->node, (struct log_pos){s->items[0].index, s->items[0].epoch});
    } else if (strcmp(verb, "answer") == 0) {
        observer_answered(r->o, s->node, s->numbers[FLOOR], s->numbers[APPLIED], s->given[WRITE]);
    } else if (strcmp(verb, "read") == 0) {
        observer_read(r->o, s->node, (struct observer_call){s->numbers[TIME], s->numbers[FLOOR]});
    } else if (strcmp(verb, "input") == 0) {
        observer_turn_begins(r->o, s->node);
    } else if (strcmp(verb, "output") == 0) {
        observer_turn_ends(r->o, s->node);
    } else if (strcmp(verb, "changed") == 0) {
        const struct change change = {.from = (uint32_t) s->numbers[FROM]};
        observer_changed(r->o, s->node, &change);
    } else if (strcmp(verb, "asks") == 0) {
        ask(r, s);
    } else if (strcmp(verb, "claims") == 0) {
        observer_claimed(r->o, &(struct observer_claim){key_of(s->numbers[FROM]), key_of(s->node)});
    } else if (strcmp(verb, "believes") == 0) {
        believe(r, s);
    } else if (strcmp(verb, "removed") == 0) {
        observer_removed(r->o, s->node);
    } else if (strcmp(verb, "flush") == 0) {
        observer_flushing(r->o, s->node, s->items[0].index);
        observer_flushed(r->o, s->node, s->items[0].index);
    } else if (strcmp(verb, "send") == 0) {
        say(r, s, (uint32_t) s->numbers[TO], type_of(r, s->word));
    } else if (strcmp(verb, "elect") == 0) {
        elect(r, s);
    } else if (strcmp(verb, "accepts") == 0) {
        accept_all(r, s);
    } else if (strcmp(verb, "duel") == 0) {
        duel(r, s);
    } else if (strcmp(verb, "promises") == 0) {
        promise(r, s);
    } else if (strcmp(verb, "expect") == 0) {
        expect(r, s);
    } else {
        trace_by_name(r, s);
    }
}

static void do_steps(struct run *r, const char *steps)
{
    char *copy = xstrdup(steps);
    char *rest = copy;
    char *text;
    while ((text = strsep(&rest, ";")) != NULL) {
        struct step s = {.verb = strtok(text, " ")};
        const char *word = s.verb == NULL ? NULL : strtok(NULL, " ");
        const char *nodes = word != NULL && strchr(word, '=') == NULL ? word : "0";
        for (word = *nodes == '0' ? word : strtok(NULL, " "); word != NULL;
             word = strtok(NULL, " ")) {
            parse_word(r, &s, word);
        }
        for (; s.verb != NULL && *nodes != '\0'; nodes++) {
            s.node = (uint32_t) (*nodes - '0');
            do_step(r, &s);
        }
        for (uint32_t i = 0; i < s.items_count; i++) {
            value_unref(s.items[i].value);
        }
    }
    free(copy);
}

static void expect_whole_sentence(const struct run *r)
{
    static const char *const open_words[] = {
        " after", " at", " beyond", " from", " has",    " in",
        " is",    " of", " only",   " to",   " synced", " under",
    };
    const char *last_word = strrchr(r->text, ' ');
    assert_non_null(last_word);
    for (size_t i = 0; i < ARRAY_SIZE(open_words); i++) {
        if (strcmp(last_word, open_words[i]) == 0 || strchr(last_word, ':') != NULL) {
            fail_msg("%s: the sentence breaks off: %s", r->c->name, r->text);
        }
    }
}

void observer_case_run(const struct observer_case *c)
{
    observer_case_says(c, "");
}

void observer_case_says(const struct observer_case *c, const char *words)
{
    struct run r = {.c = c};
    const struct observer_options options = {.engine = engine_by_name(c->engine),
                                             .nodes = c->nodes,
                                             .fail = on_fail,
                                             .ctx = &r};
    r.o = observer_new(&options);
    observer_founded(r.o, FORMAT_NEWEST);
    for (uint32_t node = 1; node <= c->nodes; node++) {
        restart(&r, &(struct step){.node = node});
    }
    do_steps(&r, c->good);
    if (r.property[0] != '\0') {
        fail_msg("%s: before what is wrong: %s: %s", c->name, r.property, r.text);
    }
    if (c->bad != NULL) {
        do_steps(&r, c->bad);
        if (strcmp(r.property, c->property) != 0 || strstr(r.text, words) == NULL) {
            fail_msg("%s: expected %s, got `%s` %s", c->name, c->property, r.property, r.text);
        }
        expect_whole_sentence(&r);
    }
    for (uint32_t node = 1; node < NODES_MAX; node++) {
        drop_pending(&r, node);
    }
    observer_free(r.o);
}
