/*
 * watch_reader.c - from the rows of a revision to the queues of a cohort's watchers.
 *
 * A revision is delivered in one step, when all its rows are at hand. If one is on disk only, the
 * reader asks for all that its page lacks. That may take two rounds, because only the row of a
 * change names its key, and the key leads to the previous value. A revision that is too large for
 * one step goes into its cohort's draft, a part at a time.
 */
#include <stdlib.h>

#include "kv/index/index.h"
#include "kv/state/mvcc/history.h"
#include "kv/watch/watch_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { PAGE_MIN = 16, PAGE_MAX = 2048 }; /* changes, give or take a revision */
enum { MATCHES_MAX = 1 << 18 }; /* of watchers with the series of a revision, in one step */

/* Changes of a page that belong together. */
struct changes {
    struct key_change *at;
    uint32_t count;
};

static void page_add(struct watch_reader *reader, struct revision first, uint32_t count)
{
    for (int64_t sub = first.sub; sub < first.sub + count; sub++) {
        ARRAY_GROW(reader->page, reader->count, reader->capacity);
        reader->page[reader->count++] =
            (struct key_change){.now = {.revision = {first.main, sub}, .state = SLOT_MISSING}};
    }
}

void reader_open(struct watch_reader *reader, const struct state *s, const struct cohort *c,
                 int64_t last)
{
    /* The rest of a page is read in vain when the cohort's streams fill up. So pages begin small.
     */
    const uint64_t size_min = c->landed ? 1 : PAGE_MIN;
    uint64_t size = u64_min(size_min + (uint64_t) (c->next - c->first), PAGE_MAX);
    reader->floor = history_floor(s);
    uint32_t changes = history_changes(s, c->next);
    if (changes > history_step(s) || c->draft.changes > 0) {
        reader->parted = true;
        page_add(reader, (struct revision){c->next, c->draft.changes},
                 (uint32_t) u64_min(changes - c->draft.changes, history_step(s)));
        return;
    }
    for (int64_t main = c->next; main <= last && reader->count < size; main++) {
        changes = history_changes(s, main);
        if (changes > history_step(s)) {
            break;
        }
        page_add(reader, (struct revision){main, 0}, changes);
    }
}

static void reader_consume(struct watch_reader *reader, uint32_t count)
{
    for (; count > 0; count--, reader->head++) {
        blob_unref(reader->page[reader->head].now.row);
        blob_unref(reader->page[reader->head].before.row);
    }
}

void reader_close(struct watch_reader *reader)
{
    reader_consume(reader, reader->count - reader->head);
    free(reader->page);
    free(reader->wanted);
    *reader = (struct watch_reader){0};
}

static struct changes revision_at(const struct watch_reader *reader, uint32_t first)
{
    struct changes revision = {reader->page + first, 1};
    while (first + revision.count < reader->count &&
           revision.at[revision.count].now.revision.sub > 0) {
        revision.count++;
    }
    return revision;
}

/* Ends the changes where the rows that are at hand fill a part. */
static struct changes part_cut(const struct watch_hub *hub, struct changes changes)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i + 1 < changes.count; i++) {
        bytes += blob_bytes(changes.at[i].now.row).size + blob_bytes(changes.at[i].before.row).size;
        if (bytes >= part_bytes(hub)) {
            return (struct changes){changes.at, i + 1};
        }
    }
    return changes;
}

/* ---- matching ---- */

/* Cuts the first series off the rest of a revision. */
static struct changes series_cut(struct changes *rest)
{
    struct key_change *at = rest->at;
    uint32_t count = 1;
    while (count < rest->count && at[0].now.tombstone && at[count].now.tombstone &&
           bytes_compare(at[count - 1].now.key, at[count].now.key) < 0) {
        count++;
    }
    *rest = (struct changes){at + count, rest->count - count};
    return (struct changes){at, count};
}

/* Fills hub.matches, in the order of the slices' beginnings. */
static void series_match(struct watch_hub *hub, const struct cohort *c, struct changes series)
{
    const struct row_slot *first = &series.at[0].now;
    const struct row_slot *last = &series.at[series.count - 1].now;
    struct interval *range = NULL;
    hub->matches_count = 0;
    hub->work += 8;
    while (c != NULL && (range = interval_next(c->tree, first->key, last->key, range)) != NULL) {
        struct watcher *w = container_of(range, struct watcher, range);
        uint32_t from = 0;
        uint32_t end = 1;
        hub->work++;
        if (series.count > 1) {
            LOWER_BOUND(from, series.count,
                        bytes_compare(series.at[from].now.key, range->begin) < 0);
            LOWER_BOUND(end, series.count, interval_ends_after(range, series.at[end].now.key));
        }
        bool filtered = first->tombstone ? w->no_delete : w->no_put;
        if (from < end && !filtered && !w->late && w->next <= first->revision.main) {
            ARRAY_GROW(hub->matches, hub->matches_count, hub->matches_capacity);
            hub->matches[hub->matches_count++] = (struct match){w, {NULL, from, end}};
        }
    }
}

/* Many series for many watchers would stop the node for seconds. So the surplus of the watchers
 * leaves the cohort before it has got any of this revision, and joins again in later turns. */
static void cohort_thin(struct watch_hub *hub, const struct cohort *c, struct changes revision)
{
    uint32_t series_count = 0;
    for (struct changes rest = revision; rest.count > 0; series_count++) {
        (void) series_cut(&rest);
    }
    ASSERT(series_count > 0);
    uint32_t share = 1 + MATCHES_MAX / series_count;
    while (c->count > share && revision.count > 0) {
        series_match(hub, c, series_cut(&revision));
        for (uint32_t i = share; i < hub->matches_count; i++) {
            cohort_leave(hub->matches[i].watcher);
            list_push_back(&hub->joining, &hub->matches[i].watcher->waits);
        }
    }
}

/* Walks the changes that any match with this prev_kv covers, each once. Begins zeroed. */
struct coverage {
    uint32_t match;
    uint32_t next;
};

static bool covered_next(const struct watch_hub *hub, bool prev_kv, struct coverage *c,
                         uint32_t *ret_i)
{
    for (; c->match < hub->matches_count; c->match++) {
        const struct match *m = &hub->matches[c->match];
        if (c->next < m->slice.end && m->watcher->prev_kv == prev_kv) {
            *ret_i = (uint32_t) u64_max(c->next, m->slice.first);
            c->next = *ret_i + 1;
            return true;
        }
    }
    return false;
}

/* ---- rows ---- */

static struct row_record slot_record(const struct row_slot *slot)
{
    struct row_record record;
    int err = row_record_parse(blob_bytes(slot->row), &record);
    ASSERT(err == OK); /* written here, or checked when it came */
    return record;
}

static void slot_take(struct row_slot *slot, struct blob *row)
{
    slot->row = row;
    slot->state = SLOT_LOADED;
    const struct row_record record = slot_record(slot);
    slot->key = record.key;
    slot->tombstone = record.tombstone;
}

static void slot_need(struct watch_reader *reader, struct state *s, struct row_slot *slot)
{
    if (slot->state != SLOT_MISSING) {
        return;
    }
    struct blob *row = history_row(s, slot->revision);
    if (row != NULL) {
        slot_take(slot, row);
    } else {
        ARRAY_GROW(reader->wanted, reader->wanted_count, reader->wanted_capacity);
        reader->wanted[reader->wanted_count++] = slot;
    }
}

static void previous_need(struct watch_reader *reader, struct state *s, struct key_change *change)
{
    struct row_slot *slot = &change->before;
    if (slot->state == SLOT_UNUSED) {
        bool found =
            history_previous(s, change->now.key, change->now.revision.main, &slot->revision);
        slot->state = found ? SLOT_MISSING : SLOT_NONE;
    }
    slot_need(reader, s, slot);
}

/* Takes from memory what the cohort needs of a revision, and wants the rest. */
static void revision_need(struct watch_hub *hub, struct watch_reader *reader, struct state *s,
                          const struct cohort *c, struct changes rest)
{
    uint32_t wanted = reader->wanted_count;
    for (uint32_t i = 0; i < rest.count; i++) {
        slot_need(reader, s, &rest.at[i].now);
    }
    hub->work += rest.count;
    if (reader->wanted_count > wanted) {
        return;
    }
    cohort_thin(hub, c, rest);
    while (c->prev_kv_count > 0 && rest.count > 0) {
        const struct changes series = series_cut(&rest);
        struct coverage coverage = {0};
        series_match(hub, c, series);
        for (uint32_t i; covered_next(hub, true, &coverage, &i);) {
            previous_need(reader, s, &series.at[i]);
        }
    }
}

bool watch_hub_next_fetch(struct watch_hub *hub, struct watch_fetch *ret_fetch)
{
    for (struct watch_reader *r = hub->readers; r < hub->readers + READERS; r++) {
        if (r->wanted_count > 0 && !r->fetching) {
            struct revision *revisions = xcalloc(r->wanted_count, sizeof *revisions);
            for (uint32_t i = 0; i < r->wanted_count; i++) {
                revisions[i] = r->wanted[i]->revision;
            }
            r->fetching = true;
            *ret_fetch = (struct watch_fetch){r, revisions, r->wanted_count, r->wanted_count - 1};
            return true;
        }
    }
    return false;
}

int watch_fetched(struct watch_reader *reader, const struct state *s, struct blob *const *rows,
                  uint32_t count)
{
    reader->fetching = false;
    reader->wanted_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct row_slot *slot = reader->wanted[i];
        struct row_record record;
        if (rows[i] == NULL && reader->floor < history_floor(s)) {
            reader_close(reader); /* a sweep has overtaken the page */
            return OK;
        }
        if (rows[i] == NULL && slot->revision.main == history_floor(s)) {
            /* A first revision has no change, and versions without watches swept deletes there. */
            slot->state = SLOT_NONE;
            continue;
        }
        int err = rows[i] == NULL ? ERR_CORRUPT
                                  : row_record_check(slot->revision, blob_bytes(rows[i]), &record);
        if (err != OK) {
            return err;
        }
        slot_take(slot, blob_ref(rows[i]));
    }
    return OK;
}

/* ---- unreadable rows ---- */

void watch_fetch_failed(struct watch_reader *reader)
{
    ASSERT(reader->fetching);
    if (reader->wanted_count == 1) {
        reader->unreadable = reader->wanted[0];
    }
    reader->singly = true;
    reader->fetching = false;
    reader->wanted_count = 0;
}

/* Only the row would name its key, so this asks the index. In doubt, the answer is yes. */
static bool may_have_event(struct watch_hub *hub, const struct watcher *w, const struct state *s,
                           int64_t revision)
{
    enum { KEYS_MAX = 1 << 18 };
    if (w->next > revision) {
        return false;
    }
    if (revision <= history_floor(s)) {
        return true;
    }
    const struct bytes end = bytes_empty(w->range.end) ? bytes_of("", 1) : w->range.end;
    const struct index_range range = {w->range.begin, end};
    struct index_changes changes;
    index_changes_begin(history_index(s), &range, revision, &changes);
    for (uint32_t keys = 0; keys < KEYS_MAX && changes.first > revision; keys++) {
        hub->work++;
        if (!index_changes_next(&changes)) {
            return false;
        }
    }
    return true;
}

/* Takes one watcher out of a cohort whose revision has an unreadable change. K5: it goes on after
 * that revision only if it has no event in it. */
static void pass_or_cancel(struct watch_hub *hub, struct cohort *c, const struct state *s)
{
    struct watcher *w = container_of(c->tree, struct watcher, range);
    const int64_t revision = c->next;
    if (may_have_event(hub, w, s, revision)) {
        w->denial = ERR_UNREADABLE;
        watcher_cancel(w);
        return;
    }
    cohort_leave(w);
    if (w->next == revision) {
        w->next++;
    }
    list_push_back(&hub->joining, &w->waits);
}

/* Cancels the watchers that want the value before this change. That may free the cohort. */
static void cancel_for_previous(struct watch_hub *hub, struct cohort *c, struct key_change *change)
{
    series_match(hub, c, (struct changes){change, 1});
    for (const struct match *m = hub->matches; m < hub->matches + hub->matches_count; m++) {
        if (m->watcher->prev_kv) {
            m->watcher->denial = ERR_UNREADABLE;
            watcher_cancel(m->watcher);
        }
    }
}

/* ---- events ---- */

static Api__KeyValue *key_value(const struct row_slot *slot, Api__KeyValue *kv)
{
    const struct row_record record = slot_record(slot);
    api__key_value__init(kv);
    kv->key = PB_DATA(record.key);
    kv->create_revision = record.create;
    kv->mod_revision = slot->revision.main;
    kv->version = record.version;
    kv->value = PB_DATA(record.value);
    kv->lease = record.lease;
    return kv;
}

/* A response with nothing but one event is the field that watch.h promises. Returns its size,
 * and writes it unless `to` is NULL. */
static size_t event_pack(const struct key_change *change, bool prev_kv, uint8_t *to)
{
    Api__WatchResponse response = API__WATCH_RESPONSE__INIT;
    Api__Event event = API__EVENT__INIT;
    Api__KeyValue now;
    Api__KeyValue before;
    event.type =
        change->now.tombstone ? API__EVENT__EVENT_TYPE__DELETE : API__EVENT__EVENT_TYPE__PUT;
    event.kv = key_value(&change->now, &now);
    if (prev_kv && change->before.state == SLOT_LOADED) {
        event.prev_kv = key_value(&change->before, &before);
    }
    response.events = (Api__Event *[]){&event};
    response.n_events = 1;
    return to == NULL ? api__watch_response__get_packed_size(&response)
                      : api__watch_response__pack(&response, to);
}

/* Encodes what the matches cover. */
static struct series *series_new(struct watch_hub *hub, struct changes changes)
{
    size_t size = sizeof(struct series) + (changes.count + 1) * sizeof(size_t[2]);
    struct series *series = xcalloc(1, size);
    for (int prev_kv = false; prev_kv <= true; prev_kv++) {
        struct coverage coverage = {0};
        for (uint32_t i; covered_next(hub, prev_kv, &coverage, &i); hub->work += 8) {
            series->own_at[i][prev_kv] = size;
            size += event_pack(&changes.at[i], prev_kv, NULL);
            series->own_at[i + 1][prev_kv] = size;
        }
    }
    series = xrealloc(series, size);
    series->at = series->own_at;
    series->refs = 1;
    series->revision = changes.at->now.revision.main;
    series->bytes = size;
    for (int prev_kv = false; prev_kv <= true; prev_kv++) {
        struct coverage coverage = {0};
        for (uint32_t i; covered_next(hub, prev_kv, &coverage, &i);) {
            uint8_t *to = (uint8_t *) series + series->at[i][prev_kv];
            hub->work += event_pack(&changes.at[i], prev_kv, to) / 256;
        }
    }
    return series;
}

static void series_deliver(struct watch_hub *hub, struct changes changes)
{
    struct series *series = series_new(hub, changes);
    for (struct match *m = hub->matches; m < hub->matches + hub->matches_count; m++) {
        m->slice.series = series;
        watcher_offer(m->watcher, m->slice);
    }
    hub->bytes += series->bytes;
    series_unref(hub, series);
}

/* Encodes what the matches with this prev_kv cover, at the end of the draft. */
static void series_draft(struct watch_hub *hub, struct draft *d, struct changes changes,
                         bool prev_kv)
{
    const uint32_t open = draft_open_series(d, prev_kv);
    const uint32_t base = d->series[open].count;
    struct coverage coverage = {0};
    uint32_t added = 0;
    for (uint32_t i; covered_next(hub, prev_kv, &coverage, &i); added++) {
        for (; added < i; added++) {
            (void) draft_event_add(hub, d, prev_kv, 0);
        }
        size_t size = event_pack(&changes.at[i], prev_kv, NULL);
        (void) event_pack(&changes.at[i], prev_kv, draft_event_add(hub, d, prev_kv, size));
        hub->work += 8 + size / 64; /* the pressure is measured only between turns */
    }
    for (const struct match *m = hub->matches; m < hub->matches + hub->matches_count; m++) {
        if (m->watcher->prev_kv == prev_kv) {
            draft_slice_add(d, m->watcher,
                            (struct draft_slice){open, base + m->slice.first, base + m->slice.end});
        }
    }
}

/* Adds a part of a revision to the cohort's draft. Returns whether it was the last one. */
static bool part_draft(struct watch_hub *hub, struct cohort *c, struct changes part, uint32_t total)
{
    draft_part_begin(hub, &c->draft);
    c->draft.changes += part.count;
    while (part.count > 0) {
        const struct changes series = series_cut(&part);
        series_match(hub, c, series);
        series_draft(hub, &c->draft, series, false);
        series_draft(hub, &c->draft, series, true);
    }
    return c->draft.changes == total;
}

static void revision_deliver(struct watch_hub *hub, struct changes changes, int64_t revision)
{
    hub->revisions++;
    for (struct changes rest = changes; rest.count > 0;) {
        const struct changes series = series_cut(&rest);
        series_match(hub, cohort_at(hub, revision), series); /* parking may end the cohort */
        if (hub->matches_count > 0) {
            series_deliver(hub, series);
        }
    }
    cohort_advance(hub, revision);
}

void reader_step(struct watch_hub *hub, struct watch_reader *reader, struct state *s)
{
    const struct changes all = revision_at(reader, reader->head);
    struct changes changes = part_cut(hub, all);
    int64_t revision = changes.at->now.revision.main;
    struct cohort *c = cohort_at(hub, revision);
    if (c == NULL || c->draft.changes != changes.at->now.revision.sub) {
        reader_close(reader);
        return;
    }
    if (reader->unreadable != NULL && reader->unreadable->revision.main == revision) {
        pass_or_cancel(hub, c, s);
        return;
    }
    if (reader->unreadable != NULL) { /* It is older, so it is a previous value. */
        cancel_for_previous(hub, c, container_of(reader->unreadable, struct key_change, before));
        reader->unreadable = NULL;
        return;
    }
    revision_need(hub, reader, s, c, changes);
    if (reader->wanted_count > 0 && reader->singly) {
        reader->wanted_count = 1;
        return;
    }
    if (reader->wanted_count > 0) {
        uint64_t end = hub->work + WORK_MAX;
        for (uint32_t at = reader->head + all.count;
             changes.count == all.count && at < reader->count && hub->work < end;) {
            const struct changes ahead = revision_at(reader, at);
            revision_need(hub, reader, s, c, ahead);
            at += ahead.count;
        }
        return;
    }
    changes = part_cut(hub, changes); /* revision_need may have found more rows in memory */
    if (reader->parted || changes.count < all.count || c->draft.changes > 0 || c->draft.alone ||
        !list_empty(&c->draft.late)) {
        if (part_draft(hub, c, changes, history_changes(s, revision))) {
            hub->revisions++;
            draft_deliver(hub, &c->draft, revision);
            cohort_advance(hub, revision);
        }
    } else {
        revision_deliver(hub, changes, revision);
    }
    reader_consume(reader, changes.count);
    if (reader->head == reader->count) {
        reader_close(reader);
    }
}
