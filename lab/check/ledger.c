/*
 * ledger.c - see ledger.h.
 *
 * Each key divides the revisions into spans about which the same is known. A change is a span of
 * one revision, and the last span is open and has no end.
 */
#include "lab/check/ledger.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

enum { TEXT_SIZE = 512, SPANS_FIRST = 16 };

struct span {
    int64_t from;
    uint8_t deeds; /* These deeds are still possible. */
    bool absent;   /* The key is absent after each of these revisions. */
    bool acknowledged;
    bool shown; /* The store has shown the change. Until then, the record has only its `put`. */
    struct ledger_record record;
};

struct key {
    const char *name;
    enum ledger_key_kind kind;
    uint64_t deletes; /* This many delete requests may have had an effect. */
    struct span *spans;
    size_t count, capacity;
};

struct put {
    struct ledger_request request;
    bool sent, refused, repeated;
    int64_t revision; /* This is 0 until the put has a place in the history. */
};

struct ledger {
    int64_t origin;
    struct key *keys;
    uint32_t keys_count;
    struct put *puts;
    uint64_t puts_count;
    bool failed;
    void *ctx;
    void (*on_violation)(void *ctx, const char *property, const char *text);
};

__attribute__((format(printf, 3, 4))) static void fail(const char *property, struct ledger *l,
                                                       const char *format, ...)
{
    char text[TEXT_SIZE];
    va_list args;
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (!l->failed) {
        l->failed = true;
        l->on_violation(l->ctx, property, text);
    }
}

struct ledger *ledger_new(int64_t origin, void *ctx,
                          void (*on_violation)(void *ctx, const char *property, const char *text))
{
    struct ledger *l = xmalloc(sizeof *l);
    *l = (struct ledger) {.origin = origin, .ctx = ctx, .on_violation = on_violation};
    return l;
}

void ledger_free(struct ledger *l)
{
    if (l == NULL) {
        return;
    }
    for (uint32_t i = 0; i < l->keys_count; i++) {
        free(l->keys[i].spans);
    }
    free(l->keys);
    free(l->puts);
    free(l);
}

void ledger_add_key(struct ledger *l, const char *name, enum ledger_key_kind kind)
{
    struct span *spans = xcalloc(SPANS_FIRST, sizeof *spans);
    spans[0] = (struct span) {.deeds = DEED_NOTHING, .absent = true};
    spans[1] = (struct span) {.from = l->origin + 1, .deeds = DEED_ANY};
    l->keys = xrealloc(l->keys, (l->keys_count + 1) * sizeof *l->keys);
    l->keys[l->keys_count++] =
        (struct key) {name, kind, .spans = spans, .count = 2, .capacity = SPANS_FIRST};
}

/* ---- Spans ---- */

static bool is_change(const struct span *s)
{
    return (s->deeds & DEED_NOTHING) == 0;
}

static const char *deed_name(uint8_t deed)
{
    return deed == DEED_PUT ? "put" : "delete";
}

/* Returns the index of the span that contains the revision, which is usually a recent one. */
static size_t find(const struct key *k, int64_t revision)
{
    ASSERT(revision >= 0);
    size_t high = k->count;
    size_t low = k->spans[high - 2].from <= revision ? high - 2 : 0;
    while (high - low > 1) {
        size_t middle = (low + high) / 2;
        *(k->spans[middle].from <= revision ? &low : &high) = middle;
    }
    return low;
}

/* Makes a span begin at the revision, and returns its index. */
static size_t split(struct key *k, int64_t revision)
{
    size_t i = find(k, revision);
    if (k->spans[i].from == revision) {
        return i;
    }
    if (k->count == k->capacity) {
        k->capacity *= 2;
        k->spans = xrealloc(k->spans, k->capacity * sizeof *k->spans);
    }
    memmove(&k->spans[i + 1], &k->spans[i], (k->count++ - i) * sizeof *k->spans);
    k->spans[i + 1].from = revision;
    return i + 1;
}

/* Joins the span to the one before it if they say the same. */
static void join(struct key *k, size_t i)
{
    struct span *s = &k->spans[i];
    if (i > 0 && !is_change(s) && s->deeds == s[-1].deeds && s->absent == s[-1].absent) {
        memmove(s, s + 1, (--k->count - i) * sizeof *s);
    }
}

/* Returns a span of only this revision, which is valid until the key's spans change. */
static struct span *isolate(struct ledger *l, struct ledger_cell at)
{
    struct key *k = &l->keys[at.key];
    size_t i = split(k, at.revision);
    (void) split(k, at.revision + 1);
    return &k->spans[i];
}

static struct span *change(struct ledger *l, struct ledger_cell at, uint8_t deed,
                           struct ledger_witness who)
{
    struct span *s = isolate(l, at);
    if ((s->deeds & deed) == 0) {
        fail(who.property, l,
             "%s implies a %s of key %s at revision %" PRId64
             ", which is missing from the history that others saw",
             who.name, deed_name(deed), l->keys[at.key].name, at.revision);
    }
    s->deeds = deed;
    s->absent = s->absent || deed == DEED_DELETE;
    return s;
}

static struct span *place_one(struct ledger *l, struct ledger_cell at, uint64_t put,
                              struct ledger_witness who)
{
    const struct key *k = &l->keys[at.key];
    struct span *s = change(l, at, DEED_PUT, who);
    if (k->kind == LEDGER_UNTRACKED) {
        return s;
    }
    struct put *p = put < l->puts_count ? &l->puts[put] : NULL;
    if (s->record.put != 0 && s->record.put != put) {
        fail(who.property, l,
             "%s gives key %s value %" PRIu64 " at revision %" PRId64 ", where others saw %" PRIu64,
             who.name, k->name, put, at.revision, s->record.put);
    } else if (p == NULL || !p->sent || p->request.key != at.key) {
        fail("P2", l, "%s gives key %s a value at revision %" PRId64 " that nobody wrote there",
             who.name, k->name, at.revision);
    } else if (p->revision != 0 && p->revision != at.revision && !p->repeated) {
        fail("K2", l, "one put of key %s was applied twice, at revisions %" PRId64 " and %" PRId64,
             k->name, p->revision, at.revision);
    } else {
        p->revision = at.revision;
        s->record.put = put;
    }
    return s;
}

/* A transaction is atomic, so one of its puts proves the other, even without an answer. */
static struct span *place(struct ledger *l, struct ledger_cell at, uint64_t put,
                          struct ledger_witness who)
{
    struct span *s = place_one(l, at, put, who);
    uint64_t partner = s->record.put == 0 ? 0 : l->puts[s->record.put].request.partner;
    if (partner != 0) {
        ASSERT(l->puts[partner].request.key != at.key);
        at.key = l->puts[partner].request.key;
        (void) place_one(l, at, partner, who);
    }
    return s;
}

/* ---- Requests ---- */

void ledger_send_put(struct ledger *l, uint64_t put, const struct ledger_request *request)
{
    ASSERT(put > 0);
    if (put >= l->puts_count) {
        l->puts = xrealloc(l->puts, 2 * put * sizeof *l->puts);
        memset(l->puts + l->puts_count, 0, (2 * put - l->puts_count) * sizeof *l->puts);
        l->puts_count = 2 * put;
    }
    l->puts[put].request = *request;
    l->puts[put].sent = true;
}

void ledger_send_delete(struct ledger *l, uint32_t key)
{
    l->keys[key].deletes++;
}

void ledger_repeat_put(struct ledger *l, uint64_t put)
{
    ASSERT(put < l->puts_count);
    l->puts[put].repeated = true;
}

void ledger_refuse_put(struct ledger *l, uint64_t put)
{
    ASSERT(put < l->puts_count);
    l->puts[put].refused = true;
}

void ledger_refuse_delete(struct ledger *l, uint32_t key)
{
    ASSERT(l->keys[key].deletes > 0);
    l->keys[key].deletes--;
}

void ledger_compare_failed(struct ledger *l, uint64_t put, const struct ledger_record *found,
                           struct ledger_witness who)
{
    const struct ledger_request *request = &l->puts[put].request;
    /* A comparison of revisions tells the two effects of a repeated put apart. */
    bool repeated = request->expected < l->puts_count && l->puts[request->expected].repeated;
    if (request->expected == (found == NULL ? 0 : found->put) && !repeated) {
        fail(who.property, l, "%s fails a comparison of key %s, but shows the expected value",
             who.name, l->keys[request->key].name);
    }
}

void ledger_acknowledge(struct ledger *l, struct ledger_cell at, uint64_t put,
                        struct ledger_witness who)
{
    struct span *s = put == 0 ? change(l, at, DEED_DELETE, who) : place(l, at, put, who);
    s->acknowledged = true;
}

/* ---- What the store shows ---- */

static const char *difference(const struct ledger_record *a, const struct ledger_record *b)
{
    return a->value_hash != b->value_hash ? "value"
           : a->version != b->version     ? "version"
           : a->create != b->create       ? "create revision"
           : a->lease != b->lease         ? "lease"
                                          : NULL;
}

bool ledger_show(struct ledger *l, struct ledger_cell at, const struct ledger_record *record,
                 struct ledger_witness who)
{
    const char *name = l->keys[at.key].name;
    if (record == NULL) {
        isolate(l, at)->absent = true;
        return false;
    }
    if (record->mod < 1 || record->mod > at.revision) {
        fail(who.property, l, "%s gives key %s the mod revision %" PRId64 " at revision %" PRId64,
             who.name, name, record->mod, at.revision);
        return false;
    }
    struct span *s = place(l, (struct ledger_cell) {record->mod, at.key}, record->put, who);
    bool is_new = !s->shown;
    const char *field = is_new ? NULL : difference(&s->record, record);
    if (field != NULL) {
        fail(who.property, l, "%s gives key %s another %s at revision %" PRId64 " than others saw",
             who.name, name, field, record->mod);
    }
    uint64_t put = s->record.put; /* Only a number that place_one has accepted is kept. */
    s->record = *record;
    s->record.put = put;
    s->shown = true;
    ledger_exclude(l, DEED_PUT | DEED_DELETE, (struct ledger_cell) {record->mod + 1, at.key},
                   at.revision + 1, who);
    return is_new;
}

void ledger_show_delete(struct ledger *l, struct ledger_cell at, struct ledger_witness who)
{
    change(l, at, DEED_DELETE, who)->shown = true;
}

void ledger_exclude(struct ledger *l, uint8_t deeds, struct ledger_cell from, int64_t end,
                    struct ledger_witness who)
{
    struct key *k = &l->keys[from.key];
    for (int64_t revision = from.revision; revision < end;) {
        size_t i = find(k, revision);
        const struct span *s = &k->spans[i];
        int64_t next = i + 1 < k->count && s[1].from < end ? s[1].from : end;
        if ((s->deeds & ~deeds) == 0) {
            fail(who.property, l, "%s misses the %s%s of key %s at revision %" PRId64, who.name,
                 s->acknowledged ? "acknowledged " : "", deed_name(s->deeds), k->name, revision);
        } else if ((s->deeds & deeds) != 0) {
            i = split(k, revision);
            (void) split(k, next);
            k->spans[i].deeds &= (uint8_t) ~deeds;
            join(k, i + 1);
            join(k, i);
        }
        revision = next;
    }
}

/* ---- Conclusions ---- */

int64_t ledger_next_change(const struct ledger *l, struct ledger_cell from, uint8_t deeds)
{
    const struct key *k = &l->keys[from.key];
    for (size_t i = find(k, from.revision); i < k->count; i++) {
        if ((k->spans[i].deeds & ~deeds) == 0) {
            return k->spans[i].from;
        }
    }
    return 0;
}

/* Returns the put that the key holds after the revision, a span in which it is absent, or NULL if
 * its state is unknown. */
static const struct span *state_at(const struct key *k, int64_t revision)
{
    const struct span *s = &k->spans[find(k, revision)];
    while (s->deeds == DEED_NOTHING && !s->absent) {
        s--;
    }
    return s->absent || s->deeds == DEED_PUT ? s : NULL;
}

static void audit_put(struct ledger *l, const struct key *k, const struct span *s)
{
    const struct put *p = &l->puts[s->record.put];
    const struct span *before = state_at(k, s->from - 1);
    if (p->refused && !p->repeated) {
        fail("K3", l, "a refused put of key %s was applied at revision %" PRId64, k->name, s->from);
    }
    /* A repeated put may be an earlier attempt, which had another condition. */
    if (before != NULL && p->request.conditional && !p->repeated &&
        p->request.expected != before->record.put) {
        fail("K1", l, "key %s was put at revision %" PRId64 " although the comparison was false",
             k->name, s->from);
    }
    struct ledger_record due = s->record;
    due.lease = p->request.lease;
    if (before != NULL && (before->absent || before->shown)) {
        due.version = (int64_t) ((uint64_t) before->record.version + 1);
        due.create = before->absent ? s->from : before->record.create;
    }
    const char *field = s->shown ? difference(&due, &s->record) : NULL;
    if (field != NULL) {
        fail("K4", l, "key %s has a wrong %s at revision %" PRId64, k->name, field, s->from);
    }
}

static int64_t lease_at(const struct ledger *l, const struct key *k, int64_t revision)
{
    const struct span *s = k->kind == LEDGER_LEASED ? state_at(k, revision) : NULL;
    return s == NULL || s->record.put == 0 ? 0 : l->puts[s->record.put].request.lease;
}

/* Checks the delete of a leased key. Returns whether it is the second one of its lease. */
static bool audit_lease_end(struct ledger *l, const struct key *k, int64_t revision)
{
    int64_t lease = lease_at(l, k, revision - 1);
    uint32_t earlier = 0;
    for (const struct key *other = l->keys; other < l->keys + l->keys_count; other++) {
        if (lease == 0 || lease_at(l, other, revision - 1) != lease) {
            continue;
        }
        uint8_t deeds = other->spans[find(other, revision)].deeds;
        earlier += other < k && deeds == DEED_DELETE;
        if ((deeds & DEED_DELETE) == 0) {
            fail("K6", l, "revision %" PRId64 " deletes key %s, but not key %s of the same lease",
                 revision, k->name, other->name);
        }
    }
    return earlier == 1;
}

static void audit_absence(struct ledger *l, const struct key *k, const struct span *s)
{
    const struct span *before = s->deeds == DEED_PUT ? s : state_at(k, s->from - 1);
    if (before != NULL && before->deeds == DEED_PUT && (s->deeds & DEED_DELETE) == 0) {
        fail("K4", l,
             "an answer says that key %s is gone at revision %" PRId64
             ", but nothing deleted the put of revision %" PRId64,
             k->name, s->from, before->from);
    } else if (before != NULL && before->absent && s->deeds == DEED_DELETE) {
        fail("K4", l, "revision %" PRId64 " deletes key %s, which was absent", s->from, k->name);
    }
}

static bool is_confirmed(const struct ledger *l, const struct span *s)
{
    uint64_t partner = s->record.put == 0 ? 0 : l->puts[s->record.put].request.partner;
    if (partner == 0) {
        return s->shown;
    }
    const struct key *other = &l->keys[l->puts[partner].request.key];
    return s->shown && other->spans[find(other, s->from)].shown;
}

static void audit_key(struct ledger *l, const struct key *k, struct ledger_totals *totals)
{
    uint64_t deletes = 0;
    int64_t unacknowledged = 0;
    for (const struct span *s = k->spans + 1; s < k->spans + k->count && !l->failed; s++) {
        if (s->absent) {
            audit_absence(l, k, s);
        }
        if (s->deeds == DEED_PUT) {
            audit_put(l, k, s);
        } else if (s->deeds == DEED_DELETE && k->kind == LEDGER_LEASED) {
            totals->leases += audit_lease_end(l, k, s->from);
        } else if (s->deeds == DEED_DELETE) {
            deletes++;
            unacknowledged = s->acknowledged ? unacknowledged : s->from;
        }
        totals->unconfirmed += k->kind == LEDGER_PLAIN && s->acknowledged && !is_confirmed(l, s);
    }
    if (deletes > k->deletes) {
        fail("K2", l, "key %s was deleted more often than requested, as at revision %" PRId64,
             k->name, unacknowledged);
    }
}

struct ledger_totals ledger_audit(struct ledger *l)
{
    struct ledger_totals totals = {0};
    for (uint32_t i = 0; i < l->keys_count; i++) {
        if (l->keys[i].kind != LEDGER_UNTRACKED) {
            audit_key(l, &l->keys[i], &totals);
        }
    }
    return totals;
}
