/*
 * cli_top_picture.c - the lines of `synod top`. Whatever a node says passes `take`, so no byte of
 * it can command the terminal.
 */
#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <wchar.h>

#include "base/mem.h"
#include "tools/cli/cli_range.h"
#include "tools/cli/top/cli_top_internal.h"
#include "kv/why/why.h"
#include "kv/why/why_load.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"

enum {
    TEXT_MAX = 4096,
    CELL_MAX = 300,
    VALUE_MAX = 16 * 1024,
    LINES_MAX = 10000,
    TITLE_COLUMNS = 7,
    LOG_COLUMNS = 62, /* but for three names */
};

struct pen {
    struct top *top;
    struct top_picture *picture;
    const Api__WhyResponse *why;
    const Api__NodeView *witness;
    uint32_t width; /* of the column of nodes */
    bool by_id;     /* it has no room for their names */
};

/* ---- Text ---- */

/* Takes as much from `in` as fits into `columns`; what is invisible becomes \xNN. In `data` a
 * backslash does, too, so that a user can type what is shown. Adds the columns to *used. */
static char *take(const struct top *t, struct bytes *in, uint32_t columns, bool data,
                  uint32_t *used)
{
    char *text = arena_alloc(&t->cli->arena, 4 * u64_min(in->size, columns) + 1);
    char *to = text;
    for (uint32_t left = columns; in->size > 0;) {
        wchar_t c = 0;
        size_t size = mbrtowc(&c, (const char *) in->data, in->size, &(mbstate_t){0});
        const bool plain = size >= 1 && size <= 4 && wcwidth(c) > 0 && !(data && c == L'\\');
        const uint32_t width = plain ? (uint32_t) wcwidth(c) : 4;
        if (width > left) {
            break;
        }
        to = plain ? mempcpy(to, in->data, size) : to + sprintf(to, "\\x%02x", in->data[0]);
        *in = bytes_after(*in, plain ? size : 1);
        left -= width;
        *used += width;
    }
    *to = '\0';
    return text;
}

__attribute__((format(printf, 2, 3))) static char *print(const struct top *t, const char *format,
                                                         ...)
{
    char text[TEXT_MAX];
    va_list args;
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args); /* a longer one is cut */
    va_end(args);
    return arena_strdup(&t->cli->arena, text);
}

/* As top_fit; '>' ends a text that is cut. */
static const char *fit(const struct top *t, struct bytes text, uint32_t columns, bool data)
{
    const uint32_t room = columns > 0 ? columns : data ? CELL_MAX : TEXT_MAX;
    struct bytes rest = text;
    uint32_t used = 0;
    const char *taken = take(t, &rest, room, data, &used);
    if (rest.size > 0) {
        used = 1;
        taken = take(t, &text, room - 1, data, &used);
    }
    return print(t, "%s%s%*s", taken, rest.size > 0 ? ">" : "",
                 columns > 0 ? (int) (room - used) : 0, "");
}

const char *top_fit(const struct top *t, struct bytes text, uint32_t columns)
{
    return fit(t, text, columns, false);
}

static void add(struct pen *p, enum top_style style, const char *text)
{
    struct top_picture *to = p->picture;
    if (to->count == to->capacity) {
        to->lines = array_grow(to->lines, &to->capacity, sizeof *to->lines);
    }
    if (to->count < LINES_MAX) {
        to->lines[to->count++] =
            (struct top_line){top_fit(p->top, bytes_str(text), to->columns), style};
    }
}

#define LINE(p, style, ...) add((p), (style), print((p)->top, __VA_ARGS__))

/* Goes on in further lines: `data` anywhere, words behind a blank. */
static void wrap(struct pen *p, enum top_style style, struct bytes text, bool data)
{
    const uint32_t columns =
        p->picture->columns == 0 ? TEXT_MAX / 2 : (uint32_t) u64_max(p->picture->columns, 8);
    const char *indent = "";
    do {
        const struct bytes whole = text;
        uint32_t used = 0;
        const char *line = take(p->top, &text, columns - (uint32_t) strlen(indent), data, &used);
        const uint8_t *blank =
            data || text.size == 0 ? NULL : memrchr(whole.data, ' ', whole.size - text.size + 1);
        if (blank != NULL) {
            line = top_fit(p->top, bytes_of(whole.data, (size_t) (blank - whole.data)), 0);
            text = bytes_after(whole, (size_t) (blank - whole.data) + 1);
        }
        LINE(p, style, "%s%s", indent, line);
        indent = data ? "" : "  ";
    } while (text.size > 0);
}

#define SAY(p, style, ...) wrap((p), (style), bytes_str(print((p)->top, __VA_ARGS__)), false)

static void gap(struct pen *p)
{
    if (p->picture->roomy) {
        add(p, TOP_PLAIN, "");
    }
}

/* These three show NAN, and what no true counter gives, as a dash. */
static const char *rate(const struct pen *p, double n)
{
    return n >= 0 && n < 1e12 ? print(p->top, n > 0 && n < 9.95 ? "%.1f" : "%.0f", n) : "-";
}

static const char *percent(const struct pen *p, double share)
{
    return share >= 0 && share < 1e4 ? print(p->top, "%.0f%%", 100 * share) : "-";
}

static const char *duration(const struct pen *p, double us)
{
    return !(us >= 0)  ? "-"
           : us >= 1e6 ? print(p->top, "%.1f s", us / 1e6)
                       : print(p->top, us < 1e4 ? "%.2f ms" : "%.0f ms", us / 1e3);
}

static const char *size_of(const struct pen *p, uint64_t bytes)
{
    return bytes == 0 ? "-" : cli_size(p->top->cli, (int64_t) bytes);
}

static const char *name_of(const struct pen *p, uint32_t id)
{
    const Api__ConfigurationMember *m = why_member(p->witness->known, id);
    return m == NULL || m->name[0] == '\0' ? print(p->top, "%u", id) : m->name;
}

static const char *label_of(const struct pen *p, uint32_t id)
{
    return p->by_id ? print(p->top, "%u", id) : name_of(p, id);
}

/* ---- The cluster ---- */

static void draw_words(struct pen *p)
{
    const Api__WhyResponse *why = p->why;
    SAY(p, why->serves ? TOP_GOOD : TOP_PROBLEM, "%s", cli_aimed(p->top->cli, why->verdict));
    for (size_t i = 0; i < why->n_findings; i++) {
        const Api__Finding *f = why->findings[i];
        const enum top_style style = f->problem ? TOP_PROBLEM : TOP_WARNING;
        const char *text = print(p->top, "%s: %s: %s", f->problem ? "problem" : "warning", f->who,
                                 cli_aimed(p->top->cli, f->text));
        if (p->top->view != TOP_CLUSTER && p->picture->columns > 0) {
            add(p, style, text); /* the list needs the room */
            return;
        }
        wrap(p, style, bytes_str(text), false);
    }
    if (why->serves && why->n_findings == 0) {
        add(p, TOP_PLAIN, "nothing is wrong");
    }
}

/* Of a member that does not answer, what its peers have heard last. */
static void draw_absent(struct pen *p, const char *name, const Api__ConfigurationMember *member)
{
    const char *applied = "-";
    uint64_t heard_us = 0;
    bool heard = false;
    FOR_NODES(p->top, n) {
        const Api__ConfigurationMember *m =
            n->view == NULL ? NULL : why_member(n->view->known, member->id);
        heard = heard || (m != NULL && why_hears(m));
        if (m != NULL && m->heard_us > heard_us) {
            heard_us = m->heard_us;
            applied = print(p->top, "%" PRIu64, m->applied);
        }
    }
    LINE(p, heard || member->invited ? TOP_WARNING : TOP_PROBLEM, "%s %-11s %5s %9s %9s %9s %9s%s",
         name,
         member->invited ? "invited"
         : heard         ? "no answer"
                         : "unreachable",
         "-", "-", "-", "-", applied, heard_us > 0 ? "  last heard" : "");
}

static void draw_log(struct pen *p, const char *name, const Api__ConfigurationMember *member,
                     const struct top_node *n)
{
    if (n == NULL) {
        draw_absent(p, name, member);
        return;
    }
    const Api__NodeView *v = n->view;
    const char *heard[2] = {"", ""};
    for (size_t i = 0; i < v->known->n_members; i++) {
        const Api__ConfigurationMember *m = v->known->members[i];
        const bool hears = why_in_touch(&(struct why_view){v->status, v->known}, m);
        if (m->id != member->id && !m->invited) {
            heard[hears] = print(p->top, "%s %s", heard[hears], label_of(p, m->id));
        }
    }
    LINE(p, member->id == p->why->leader ? TOP_GOOD : TOP_PLAIN,
         "%s %-11s %5s %9" PRIu64 " %9" PRIu64 " %9" PRIu64 " %9" PRIu64 " %s%s%s", name,
         v->status->synod_role, v->epoch, v->status->synod_last_index, v->figures->log_stable,
         v->status->raftindex, v->status->raftappliedindex, *heard[true] ? heard[true] : " nobody",
         *heard[true] && *heard[false] ? ", not" : "", *heard[true] ? heard[false] : "");
}

/* By how much a counter of the usage has grown; NAN: unknown. */
#define GROWN(n, field)                                                                            \
    ((n)->before == NULL || (n)->before->usage == NULL || (n)->view->usage == NULL                 \
         ? NAN                                                                                     \
         : (double) (n)->view->usage->field - (double) (n)->before->usage->field)

static void draw_process(struct pen *p, const char *name, const Api__ConfigurationMember *member,
                         const struct top_node *n)
{
    (void) member;
    if (n == NULL) {
        LINE(p, TOP_PLAIN, "%s %5s", name, "-");
        return;
    }
    const Api__NodeView *v = n->view;
    LINE(p, TOP_PLAIN, "%s %5s %8s %10s %10s %9s %8s %5s %9s", name,
         percent(p, GROWN(n, cpu_us) / GROWN(n, clock_us)),
         size_of(p, v->usage == NULL ? 0 : v->usage->resident),
         rate(p, 1e6 * GROWN(n, switches) / GROWN(n, clock_us)), rate(p, top_requests(n)),
         percent(p, GROWN(n, disk_wait_us) / GROWN(n, clock_us)),
         size_of(p, (uint64_t) v->status->dbsize),
         percent(p,
                 v->status->dbsizequota > 0 ? (double) v->status->synod_quota_percent / 100 : NAN),
         size_of(p, v->figures->disk_free));
}

static void draw_machine(struct pen *p, const char *name, const Api__ConfigurationMember *member,
                         const struct top_node *n)
{
    const char *where =
        p->by_id ? print(p->top, "%s %s", member->name, member->client) : member->client;
    if (n == NULL || n->view->usage == NULL || n->view->usage->ticks == 0) {
        LINE(p, TOP_PLAIN, "%s %-45s  %s", name,
             n == NULL ? "    -" : "unknown: the node cannot read /proc/stat", where);
        return;
    }
    const double ticks = GROWN(n, ticks);
    LINE(p, TOP_PLAIN, "%s %5s %5u %12s %5s %7s %6s  %s", name,
         percent(p, GROWN(n, busy_ticks) / ticks), n->view->usage->cores,
         rate(p, 1e6 * GROWN(n, interrupts) / GROWN(n, clock_us)),
         percent(p, GROWN(n, interrupt_ticks) / ticks), percent(p, GROWN(n, iowait_ticks) / ticks),
         percent(p, GROWN(n, stolen_ticks) / ticks), where);
}

/* The width of the column of clients: what the others leave, up to that of an IPv6 address. */
static uint32_t client_columns(const struct pen *p)
{
    enum { OTHERS = 54, LEAST = 15, MOST = 39 };
    const uint32_t columns = p->picture->columns == 0 ? CELL_MAX : p->picture->columns;
    const uint32_t taken = p->width + OTHERS;
    return (uint32_t) u64_min(u64_max(columns, taken + LEAST) - taken, MOST);
}

static void draw_links(struct pen *p, const char *name, const Api__ConfigurationMember *member,
                       const struct top_node *n)
{
    (void) member;
    LINE(p, TOP_PLAIN, "%s %s", name,
         n == NULL ? "-" : why_round_trips(n->view->known, &p->top->cli->arena));
}

static void draw_clients(struct pen *p, const char *name, const Api__ConfigurationMember *member,
                         const struct top_node *n)
{
    const Api__NodeLoad *load = n == NULL ? NULL : n->view->known->load;
    (void) member;
    for (size_t i = 0; load != NULL && i < u64_min(load->n_clients, WHY_CLIENTS_MAX); i++) {
        const Api__ClientLoad *c = load->clients[i];
        LINE(p, c->waiting > 0 || c->refused > 0 ? TOP_WARNING : TOP_PLAIN,
             "%s %s %3u%% %7" PRIu64 " %8s %7" PRIu64 " %5" PRIu64 " %7" PRIu64 " %8" PRIu64, name,
             top_fit(p->top, bytes_str(why_client_name(c, &p->top->cli->arena)),
                     client_columns(p)),
             c->work_percent, c->calls, size_of(p, c->bytes), c->waiting, c->connections,
             c->streams, c->watchers);
    }
}

static void draw_table(struct pen *p, const char *title, const char *heads,
                       void (*row)(struct pen *, const char *, const Api__ConfigurationMember *,
                                   const struct top_node *))
{
    const Api__ConfigurationResponse *known = p->witness->known;
    gap(p);
    LINE(p, TOP_HEAD, "%-*s %s", (int) p->width, title, heads);
    for (size_t i = 0; i < known->n_members; i++) {
        const Api__ConfigurationMember *m = known->members[i];
        row(p, top_fit(p->top, bytes_str(label_of(p, m->id)), p->width), m,
            top_node_of(p->top, m->id));
    }
}

/* The last value, and a column for each of the rounds that fit. */
static void draw_series(struct pen *p, const char *title, enum top_series series)
{
    enum { LABELS_COLUMNS = 41 };
    static const char *const bars[2][8] = {{"_", ".", ":", "-", "=", "+", "*", "#"},
                                           {"▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"}};
    const struct top *t = p->top;
    const char *(*show)(const struct pen *, double) = series >= TOP_WRITE_US ? duration : rate;
    const uint64_t room =
        u64_min(u64_max(p->picture->columns, LABELS_COLUMNS) - LABELS_COLUMNS, TOP_HISTORY);
    const uint64_t first = t->rounds - u64_min(t->rounds, u64_max(room, 1));
    char chart[sizeof "  " + (sizeof "█" - 1) * TOP_HISTORY] = "";
    double peak = NAN;
    double value = NAN;
    double tail = NAN;
    for (uint64_t r = first; r < t->rounds; r++) {
        value = t->history[r % TOP_HISTORY].values[series];
        tail = t->history[r % TOP_HISTORY].tails[series];
        peak = fmax(peak, value);
    }
    char *to =
        chart + (room == 0 ? 0 : sprintf(chart, "  %*s", (int) (room - (t->rounds - first)), ""));
    for (uint64_t r = first; r < t->rounds && room > 0; r++) {
        const struct top_sample *s = &t->history[r % TOP_HISTORY];
        const double v = s->values[series];
        to = stpcpy(to, v > 0       ? bars[MB_CUR_MAX > 1][(int) fmin(ceil(7 * v / peak), 7)]
                        : s->outage ? "!"
                        : v == 0    ? bars[MB_CUR_MAX > 1][0]
                                    : " ");
    }
    LINE(p, TOP_PLAIN, "%-12s %8s %8s %8s%s", title, show(p, value),
         series >= TOP_WRITE_US ? show(p, tail) : "", show(p, peak), chart);
}

static void draw_cluster(struct pen *p)
{
    static const char *const titles[] = {"writes/s",    "reads/s",    "failed/s",
                                         "write, mean", "read, mean", "sync, mean"};
    const Api__ConfigurationResponse *known = p->witness->known;
    const uint32_t columns = p->picture->columns == 0 ? CELL_MAX : p->picture->columns;
    uint64_t longest = TITLE_COLUMNS;
    size_t answering = 0;
    bool clients = false;
    for (size_t i = 0; i < known->n_members; i++) {
        longest = u64_max(longest, strlen(known->members[i]->name));
        const struct top_node *n = top_node_of(p->top, known->members[i]->id);
        const Api__NodeLoad *load = n == NULL ? NULL : n->view->known->load;
        answering += n != NULL;
        clients = clients || (load != NULL && load->n_clients > 0);
    }
    p->by_id = longest > TITLE_COLUMNS && LOG_COLUMNS + 3 * longest > columns;
    p->width = p->by_id ? TITLE_COLUMNS : (uint32_t) longest;
    draw_table(p, "LOG",
               print(p->top, "ROLE       %6s      LAST   ON DISK COMMITTED   APPLIED  HEARS",
                     strcmp(known->engine, "raft") == 0 ? "TERM" : "BALLOT"),
               draw_log);
    draw_table(p, "PROCESS",
               "  CPU   MEMORY SWITCHES/S REQUESTS/S DISK WAIT    STATE QUOTA DISK FREE",
               draw_process);
    draw_table(p, "MACHINE", "  CPU CORES INTERRUPTS/S   IRQ  IOWAIT STOLEN  NODE AT",
               draw_machine);
    gap(p);
    LINE(p, TOP_HEAD, "%-14s    NOW   p99 <=     PEAK%s",
         answering == known->n_members
             ? "ALL NODES"
             : print(p->top, "%zu OF %zu NODES", answering, known->n_members),
         p->picture->columns > 0 ? "  A COLUMN A SECOND; !: IT DID NOT SERVE" : "");
    for (enum top_series i = TOP_WRITES; i <= TOP_SYNC_US; i++) {
        draw_series(p, titles[i], i);
    }
    if (clients) {
        draw_table(p, "CLIENTS",
                   print(p->top, "%-*s LOAD CALLS/S  BYTES/S WAITING CONNS STREAMS WATCHERS",
                         (int) client_columns(p), "USER OR ADDRESS"),
                   draw_clients);
    }
    if (known->n_members > 1) {
        draw_table(p, "LINKS", "ROUND TRIP TO", draw_links);
    }
}

/* ---- Lists ---- */

/* What stands above the rows of a list. */
static void begin_rows(struct pen *p, const char *about, const char *heads)
{
    SAY(p, TOP_PLAIN, "%s%s", about,
        p->top->shown.stays && p->picture->columns > 0 ? " Press r to refresh this large list."
                                                       : "");
    add(p, TOP_HEAD, heads);
    p->picture->fixed = p->picture->count;
}

static const char *origin(const struct pen *p, const Api__RangeResponse *r)
{
    return print(p->top, "at %s, revision %" PRId64 ".%s", name_of(p, p->top->shown.at[0].member),
                 r->header == NULL ? 0 : r->header->revision,
                 p->why->serves && p->top->shown.served
                     ? ""
                     : " Without a quorum it may be out of date.");
}

static void draw_keys(struct pen *p, const Api__RangeResponse *r)
{
    const struct top *t = p->top;
    const size_t count = u64_min(r->n_kvs, TOP_PAGE);
    uint32_t width = 3;
    for (size_t i = 0; i < count; i++) {
        struct bytes key = PB_BYTES(r->kvs[i]->key);
        uint32_t used = 0;
        (void) take(t, &key, p->picture->columns > 0 ? p->picture->columns / 2 : CELL_MAX, true,
                    &used);
        width = (uint32_t) u64_max(width, used);
    }
    begin_rows(p,
               print(t, "Prefix '%s', page %u: %zu of %" PRId64 " keys%s, %s", t->prefix,
                     t->page + 1, count, r->count, t->page > 0 ? " from here on" : "",
                     origin(p, r)),
               print(t, "%-*s %9s  VALUE", (int) width, "KEY", "REVISION"));
    for (size_t i = 0; i < count; i++) {
        const Api__KeyValue *kv = r->kvs[i];
        LINE(p, TOP_PLAIN, "%s %9" PRId64 "  %s", fit(t, PB_BYTES(kv->key), width, true),
             kv->mod_revision,
             t->thrift > 0 ? "(not loaded: the page is too large)"
                           : fit(t, PB_BYTES(kv->value), 0, true));
    }
}

static void draw_key(struct pen *p, const Api__RangeResponse *r)
{
    if (r->n_kvs == 0) {
        SAY(p, TOP_PLAIN, "The key is gone %s", origin(p, r));
        return;
    }
    const Api__KeyValue *kv = r->kvs[0];
    struct bytes value = bytes_of(kv->value.data, u64_min(kv->value.len, VALUE_MAX));
    wrap(p, TOP_HEAD, bytes_of(kv->key.data, u64_min(kv->key.len, VALUE_MAX)), true);
    SAY(p, TOP_PLAIN,
        "Version %" PRId64 ", created at revision %" PRId64 ", changed at %" PRId64 "%s; %s",
        kv->version, kv->create_revision, kv->mod_revision,
        kv->lease == 0 ? "" : print(p->top, ", lease %016" PRIx64, (uint64_t) kv->lease),
        origin(p, r));
    LINE(p, TOP_HEAD, "VALUE: %zu bytes%s", kv->value.len,
         value.size < kv->value.len ? "; truncated; 'synod get' prints the whole value" : "");
    while (value.size > 0) {
        const uint8_t *end = memchr(value.data, '\n', value.size);
        const size_t size = end == NULL ? value.size : (size_t) (end - value.data);
        wrap(p, TOP_PLAIN, bytes_of(value.data, size), true);
        value = bytes_after(value, size + (end != NULL));
    }
}

static const char *range_text(const struct top *t, struct bytes key, struct bytes end)
{
    struct cli_range prefix = {.key = key, .prefix = true};
    const char *text = fit(t, key, 0, true);
    ERR_IGNORE(cli_range_apply(&prefix, &t->cli->arena)); /* a prefix alone is valid */
    if (end.size == 0) {
        return bytes_compare(key, bytes_of("", 1)) <= 0 ? "all keys" : print(t, "from %s on", text);
    }
    if (end.size == key.size + 1 && end.data[key.size] == '\0' && bytes_has_prefix(end, key)) {
        return text;
    }
    return bytes_equal(end, prefix.end) ? print(t, "%s*", text)
                                        : print(t, "%s up to %s", text, fit(t, end, 0, true));
}

static void draw_watches(struct pen *p, const struct top_list *l)
{
    uint32_t nodes = 0;
    size_t count = 0;
    bool more = false;
    for (const struct top_answer *a = l->at; a < l->at + l->count; a++) {
        const Api__WatchersResponse *r = a->message;
        nodes += r != NULL;
        count += r == NULL ? 0 : r->n_watchers;
        more = more || (r != NULL && r->more);
    }
    begin_rows(p,
               print(p->top, "Watchers%s: %zu, at %u of %zu nodes.%s",
                     p->witness->auth ? " that you may see" : "", count, nodes,
                     p->witness->known->n_members, more ? " A node has more than it lists." : ""),
               "NODE       WAITS FOR REVISION  KEYS");
    for (const struct top_answer *a = l->at; a < l->at + l->count; a++) {
        const Api__WatchersResponse *r = a->message;
        for (size_t i = 0; r != NULL && i < r->n_watchers && p->picture->count < LINES_MAX; i++) {
            const Api__Watcher *w = r->watchers[i];
            LINE(p, w->stalled ? TOP_WARNING : TOP_PLAIN, "%s %18" PRId64 "  %s%s%s",
                 top_fit(p->top, bytes_str(name_of(p, a->member)), 10), w->next_revision,
                 w->stalled ? "(its client is too slow) " : "",
                 range_text(p->top, PB_BYTES(w->key), PB_BYTES(w->end)), w->cut ? " (cut)" : "");
        }
    }
}

static const char *lease_text(const struct top *t, const Api__LeaseTimeToLiveResponse *r)
{
    return r == NULL    ? "no answer"
           : r->ttl < 0 ? print(t, "%016" PRIx64 " has expired, was revoked or never existed",
                                (uint64_t) r->id)
                        : print(t, "%016" PRIx64 "  %8" PRId64 " s left of %" PRId64 " s",
                                (uint64_t) r->id, r->ttl, r->grantedttl);
}

static void draw_leases(struct pen *p, const struct top_list *l)
{
    const Api__LeaseLeasesResponse *r = l->at[0].message;
    begin_rows(p,
               print(p->top, "Page %u: %u of %zu leases.", p->top->page + 1, l->count - 1,
                     r->n_leases),
               "LEASE                 TIME");
    for (uint32_t i = 1; i < l->count; i++) {
        add(p, TOP_PLAIN, lease_text(p->top, l->at[i].message));
    }
}

static void draw_lease(struct pen *p, const Api__LeaseTimeToLiveResponse *r)
{
    begin_rows(p, print(p->top, "Lease %s.", lease_text(p->top, r)),
               print(p->top, "KEYS: %zu", r->n_keys));
    for (size_t i = 0; i < u64_min(r->n_keys, LINES_MAX); i++) {
        add(p, TOP_PLAIN, fit(p->top, PB_BYTES(r->keys[i]), 0, true));
    }
}

static void draw_list(struct pen *p, const struct top_list *l)
{
    const enum top_view view = p->top->view;
    gap(p);
    if (l->error != NULL) {
        const bool narrower =
            client_cause_of(l->error) == ERR_PERMISSION && p->picture->columns > 0;
        SAY(p, TOP_PROBLEM, "Unavailable: %s%s%s", l->error, cli_advice(p->top->cli, l->error),
            narrower ? "; press / to enter a prefix or a lease that you may read" : "");
    }
    if (l->ended_ms == 0) {
        add(p, TOP_PLAIN, "Loading...");
    } else if (view == TOP_WATCHES && l->count > 0 && !(l->error != NULL && l->stays)) {
        draw_watches(p, l);
    } else if (l->at[0].message == NULL || view == TOP_WATCHES) {
        return;
    } else if (top_tab(p->top) == TOP_KEYS) {
        (view == TOP_KEYS ? draw_keys : draw_key)(p, l->at[0].message);
    } else if (view == TOP_LEASES) {
        draw_leases(p, l);
    } else {
        draw_lease(p, l->at[0].message);
    }
}

/* ---- The whole ---- */

static void draw_tabs(struct pen *p)
{
    static const char *const names[] = {"Cluster", "Keys", "Watches", "Leases"};
    uint64_t counts[] = {0, p->witness->figures->keys, 0, p->witness->figures->leases};
    const char *line = "";
    for (size_t i = 0; i < p->witness->known->n_members; i++) {
        const struct top_node *n = top_node_of(p->top, p->witness->known->members[i]->id);
        counts[TOP_WATCHES] += n == NULL ? 0 : n->view->figures->watchers;
    }
    for (uint32_t i = 0; i < ARRAY_SIZE(names); i++) {
        const bool chosen = top_tab(p->top) == i;
        line = print(p->top, "%s%c%u %s%s%c", line, chosen ? '[' : ' ', i + 1, names[i],
                     i == TOP_CLUSTER ? "" : print(p->top, ": %" PRIu64, counts[i]),
                     chosen ? ']' : ' ');
    }
    LINE(p, TOP_CHOSEN, "%s  %s (%s)", line, p->witness->cluster, p->witness->known->engine);
}

void top_draw(struct top *t, struct top_picture *picture)
{
    struct pen p = {.top = t, .picture = picture, .why = top_why(t)};
    picture->count = picture->fixed = 0;
    if (p.why == NULL) {
        SAY(&p, TOP_PROBLEM, "no node responds; " CLI_START_THE_NODES);
        FOR_NODES(t, n) {
            if (n->endpoint[0] != '\0') {
                SAY(&p, TOP_PLAIN, "%s: %s", n->endpoint, n->error);
            }
        }
        return;
    }
    p.witness = top_node_of(t, p.why->witness)->view;
    draw_tabs(&p);
    picture->fixed = 1;
    draw_words(&p);
    if (t->view == TOP_CLUSTER) {
        draw_cluster(&p);
    } else {
        draw_list(&p, &t->shown);
    }
}
