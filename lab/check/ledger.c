/*
 * ledger.c - see ledger.h.
 *
 * Each key divides the revisions into spans about which the same is known. A change is a span of
 * one revision, and the last span is open and has no end.
 */
#include "lab/check/ledger.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

enum { SPANS_FIRST = 16, SILENCES_MAX = 1 << 18 };

static const struct witness nobody;

struct span {
    int64_t from;
    uint8_t deeds; /* These deeds are still possible. */
    bool absent;   /* The key is absent after each of these revisions. */
    bool acknowledged;
    bool implied; /* `changed_by` has named only the other put of the transaction. */
    bool shown;   /* The store has shown the change. Until then, the record has only its `put`. */
    struct ledger_record record;
    struct witness changed_by, shown_by, absent_by;
};

/* A witness has ruled out deeds. Joined spans have many witnesses, so these are kept apart. */
struct silence {
    struct witness by;
    int64_t from, end;
    uint32_t key;
    uint8_t deeds;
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
    enum lease_end lease_end;
    struct witness refused_by;
    int64_t revision; /* This is 0 until the put has a place in the history. */
};

struct ledger {
    int64_t origin;
    struct key *keys;
    uint32_t keys_count;
    struct put *puts;
    uint64_t puts_count;
    struct silence *silences; /* This is a ring of the newest ones. */
    uint64_t silences_count;
    uint32_t silences_capacity;
    bool failed;
    void *ctx;
    void (*on_violation)(void *ctx, const struct violation *v);
};

static void fail(struct ledger *l, const struct violation *v)
{
    if (!l->failed) {
        l->failed = true;
        l->on_violation(l->ctx, v);
    }
}

struct ledger *ledger_new(int64_t origin, void *ctx,
                          void (*on_violation)(void *ctx, const struct violation *v))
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
    free(l->silences);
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

/* Joins the span to the one before it if they say the same. An absence keeps its witness. */
static void join(struct key *k, size_t i)
{
    struct span *s = &k->spans[i];
    if (i > 0 && !is_change(s) && s->deeds == s[-1].deeds && !s->absent && !s[-1].absent) {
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

/* ---- Who has said what ---- */

/* Returns the property that is broken if this witness contradicts an earlier one. */
static const char *property_of(struct witness who)
{
    bool watches = who.kind == WITNESS_LOG || who.kind >= WITNESS_WATCH;
    return watches ? "K5" : who.kind == WITNESS_REVOKE ? "K6" : "K4";
}

/* The log speaks of all keys at once, so one silence stands for its whole revision. */
static void keep_silence(struct ledger *l, const struct silence *s)
{
    if (s->by.kind == WITNESS_LOG && l->silences_count > 0 &&
        l->silences[(l->silences_count - 1) % SILENCES_MAX].from == s->from) {
        return;
    }
    if (l->silences_count < SILENCES_MAX) {
        ARRAY_GROW(l->silences, (uint32_t) l->silences_count, l->silences_capacity);
    }
    l->silences[l->silences_count++ % SILENCES_MAX] = *s;
}

static struct silence find_silence(const struct ledger *l, struct ledger_cell at, uint8_t deed)
{
    for (uint64_t i = 0; i < u64_min(l->silences_count, SILENCES_MAX) && !l->failed; i++) {
        const struct silence *s = &l->silences[i];
        if ((s->key == at.key || s->by.kind == WITNESS_LOG) && (s->deeds & deed) != 0 &&
            s->from <= at.revision && at.revision < s->end) {
            return *s;
        }
    }
    return (struct silence) {0};
}

static struct observation said_silence(const struct key *k, const struct silence *s,
                                       const struct span *missed)
{
    const char *deed = deed_name(missed->deeds);
    switch (s->by.kind) {
    case WITNESS_NONE:
        return observed(nobody,
                        "Much earlier, the store had shown no %s of key %s at that revision", deed,
                        k->name);
    case WITNESS_LOG:
        return observed(s->by, "revision %" PRId64 " has no %s of key %s", missed->from, deed,
                        k->name);
    case WITNESS_WAITING:
        return observed(s->by, "the %s of key %s has not arrived", deed, k->name);
    case WITNESS_WATCH:
    case WITNESS_PROGRESS:
        return observed(s->by, "it goes past revision %" PRId64 " without the %s of key %s",
                        missed->from, deed, k->name);
    default:
        return observed(s->by,
                        "at revision %" PRId64 ", key %s still has its value of revision %" PRId64,
                        s->end - 1, k->name, s->from - 1);
    }
}

static struct observation said_change(const struct ledger *l, const struct key *k,
                                      const struct span *s)
{
    if (s->deeds == DEED_DELETE) {
        return observed(s->changed_by, "revision %" PRId64 " deletes key %s", s->from, k->name);
    }
    if (s->record.put == 0) {
        return observed(s->changed_by, "revision %" PRId64 " puts key %s", s->from, k->name);
    }
    uint64_t partner = s->record.put < l->puts_count ? l->puts[s->record.put].request.partner : 0;
    if (s->implied) {
        return observed(s->changed_by,
                        "revision %" PRId64
                        " puts key %s, in a transaction that must also put value %" PRIu64
                        " into key %s",
                        s->from, l->keys[l->puts[partner].request.key].name, s->record.put,
                        k->name);
    }
    return observed(s->changed_by, "revision %" PRId64 " puts value %" PRIu64 " into key %s%s%s",
                    s->from, s->record.put, k->name,
                    partner == 0 ? "" : ", in one transaction with key ",
                    partner == 0 ? "" : l->keys[l->puts[partner].request.key].name);
}

static struct observation said_absent(const struct key *k, const struct span *s)
{
    return s->absent_by.kind == WITNESS_NONE
               ? observed(nobody, "Key %s did not exist at the start", k->name)
               : observed(s->absent_by, "key %s does not exist at revision %" PRId64, k->name,
                          s->from);
}

static struct observation said_state(const struct ledger *l, const struct key *k,
                                     const struct span *s)
{
    return is_change(s) ? said_change(l, k, s) : said_absent(k, s);
}

static struct observation said_record(const struct key *k, const struct ledger_record *r,
                                      struct witness who)
{
    return observed(who,
                    "key %s has value %" PRIu64 " (checksum %04x), version %" PRId64
                    ", mod revision %" PRId64 ", create revision %" PRId64 " and lease %" PRId64,
                    k->name, r->put, (uint16_t) r->value_hash, r->version, r->mod, r->create,
                    r->lease);
}

static struct observation said_condition(const struct ledger *l, uint64_t put)
{
    uint64_t expected = l->puts[put].request.expected;
    return expected == 0 ? observed(nobody, "The comparison asked for an absent key")
                         : observed(nobody, "The comparison asked for value %" PRIu64, expected);
}

static const char *meaning_of_miss(struct witness silent, const struct span *missed)
{
    const struct witness other = missed->changed_by;
    if (missed->implied && silent.kind == WITNESS_WATCH && other.kind == WITNESS_WATCH &&
        silent.stream == other.stream && silent.watcher == other.watcher) {
        return "A transaction is not atomic: a watch got one half, but missed a "
               "change of the other key";
    }
    switch (silent.kind) {
    case WITNESS_NONE:
    case WITNESS_LOG:
        return "A node reported a change that is not in the store's history";
    case WITNESS_WATCH:
        return missed->shown || other.kind >= WITNESS_WATCH
                   ? "A watch missed a change"
                   : "A watch missed a change, or that write was lost";
    case WITNESS_PROGRESS:
        return "A watch reported progress although it had missed a change";
    case WITNESS_WAITING:
        return "A watch has stalled, and missed a change";
    case WITNESS_PREVIOUS:
        return "An event has a previous value that missed a change";
    default:
        return "A read missed a change that its revision includes, so it was stale "
               "or that write was lost";
    }
}

/* ---- Changes ---- */

/* `said` has the revision, the deed, the put and the witness of a change. */
static struct span *change(struct ledger *l, uint32_t key, const struct span *said)
{
    const struct key *k = &l->keys[key];
    const struct ledger_cell at = {said->from, key};
    const struct witness who = said->changed_by;
    struct span *s = isolate(l, at);
    bool other_put = s->record.put != 0 && s->record.put != said->record.put;
    if (is_change(s) && (s->deeds != said->deeds || other_put)) {
        fail(l, VIOLATION(property_of(who), violation_of_revision(s->changed_by, who),
                          said_change(l, k, s), said_change(l, k, said)));
    } else if ((s->deeds & said->deeds) == 0) {
        const struct silence silence = find_silence(l, at, said->deeds);
        fail(l, VIOLATION(property_of(who), meaning_of_miss(silence.by, said),
                          said_silence(k, &silence, said), said_change(l, k, said)));
    }
    if (!is_change(s)) {
        s->changed_by = who;
        s->implied = said->implied;
    }
    s->deeds = said->deeds;
    s->absent = s->absent || said->deeds == DEED_DELETE;
    return s;
}

static struct span *place_delete(struct ledger *l, struct ledger_cell at, struct witness who)
{
    return change(l, at.key, &(struct span) {at.revision, DEED_DELETE, .changed_by = who});
}

static struct span *place_one(struct ledger *l, struct ledger_cell at, uint64_t put,
                              struct witness who, bool implied)
{
    const struct key *k = &l->keys[at.key];
    const struct span said = {at.revision, DEED_PUT, .implied = implied, .record.put = put,
                              .changed_by = who};
    struct span *s = change(l, at.key, &said);
    if (k->kind == LEDGER_UNTRACKED || (s->record.put != 0 && s->record.put != put)) {
        return s;
    }
    struct put *p = put < l->puts_count ? &l->puts[put] : NULL;
    if (p == NULL || !p->sent || p->request.key != at.key) {
        fail(l, VIOLATION("P2", VIOLATION_INVENTED, said_change(l, k, &said),
                          observed(nobody, "No client sent that value for that key")));
    } else if (p->revision != 0 && p->revision != at.revision && !p->repeated) {
        fail(l, VIOLATION("K2", VIOLATION_TWICE, said_change(l, k, &k->spans[find(k, p->revision)]),
                          said_change(l, k, &said)));
    } else {
        p->revision = at.revision;
        s->record.put = put;
    }
    return s;
}

/* A transaction is atomic, so one of its puts proves the other, even without an answer. */
static struct span *place(struct ledger *l, struct ledger_cell at, uint64_t put, struct witness who)
{
    struct span *s = place_one(l, at, put, who, false);
    uint64_t partner = s->record.put == 0 ? 0 : l->puts[s->record.put].request.partner;
    if (partner != 0) {
        ASSERT(l->puts[partner].request.key != at.key);
        at.key = l->puts[partner].request.key;
        (void) place_one(l, at, partner, who, true);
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

void ledger_refuse_put(struct ledger *l, uint64_t put, struct witness who)
{
    ASSERT(put < l->puts_count);
    l->puts[put].refused = true;
    l->puts[put].refused_by = who;
}

void ledger_refuse_delete(struct ledger *l, uint32_t key)
{
    ASSERT(l->keys[key].deletes > 0);
    l->keys[key].deletes--;
}

void ledger_lease_ends(enum lease_end end, struct ledger *l, uint64_t put)
{
    ASSERT(put < l->puts_count);
    l->puts[put].lease_end = (uint8_t) end;
}

void ledger_compare_failed(struct ledger *l, uint64_t put, const struct ledger_record *found,
                           struct witness who)
{
    const struct ledger_request *request = &l->puts[put].request;
    /* A comparison of revisions tells the two effects of a repeated put apart. */
    bool repeated = request->expected < l->puts_count && l->puts[request->expected].repeated;
    if (request->expected == (found == NULL ? 0 : found->put) && !repeated) {
        fail(l,
             VIOLATION(property_of(who), "A comparison failed although it was true",
                       said_condition(l, put),
                       observed(who, "the comparison is false, but key %s shows the expected value",
                                l->keys[request->key].name)));
    }
}

void ledger_acknowledge(struct ledger *l, struct ledger_cell at, uint64_t put, struct witness who)
{
    struct span *s = put == 0 ? place_delete(l, at, who) : place(l, at, put, who);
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
                 struct witness who)
{
    const struct key *k = &l->keys[at.key];
    if (record == NULL) {
        struct span *s = isolate(l, at);
        s->absent_by = s->absent ? s->absent_by : who;
        s->absent = true;
        return false;
    }
    if (record->mod < 1 || record->mod > at.revision) {
        fail(l, VIOLATION(property_of(who), "A key has an impossible mod revision",
                          said_record(k, record, who),
                          observed(nobody, "That response shows the store as of revision %" PRId64,
                                   at.revision)));
        return false;
    }
    struct span *s = place(l, (struct ledger_cell) {record->mod, at.key}, record->put, who);
    bool is_new = !s->shown;
    const char *field = is_new ? NULL : difference(&s->record, record);
    if (field != NULL) {
        const struct observation what = observed(nobody, "%s, and the key has another %s",
                                                 violation_of_revision(s->shown_by, who), field);
        fail(l, VIOLATION(property_of(who), what.text, said_record(k, &s->record, s->shown_by),
                          said_record(k, record, who)));
    }
    uint64_t put = s->record.put; /* Only a number that place_one has accepted is kept. */
    s->record = *record;
    s->record.put = put;
    s->shown = true;
    s->shown_by = is_new ? who : s->shown_by;
    ledger_exclude(l, DEED_PUT | DEED_DELETE, (struct ledger_cell) {record->mod + 1, at.key},
                   at.revision + 1, who);
    return is_new;
}

void ledger_show_delete(struct ledger *l, struct ledger_cell at, struct witness who)
{
    place_delete(l, at, who)->shown = true;
}

void ledger_exclude(struct ledger *l, uint8_t deeds, struct ledger_cell from, int64_t end,
                    struct witness who)
{
    struct key *k = &l->keys[from.key];
    const struct silence silence = {who, from.revision, end, from.key, deeds};
    for (int64_t revision = from.revision; revision < end;) {
        size_t i = find(k, revision);
        const struct span *s = &k->spans[i];
        int64_t next = i + 1 < k->count && s[1].from < end ? s[1].from : end;
        if ((s->deeds & ~deeds) == 0) {
            fail(l, VIOLATION(property_of(who), meaning_of_miss(who, s), said_change(l, k, s),
                              said_silence(k, &silence, s)));
        } else if ((s->deeds & deeds) != 0) {
            keep_silence(l, &silence);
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
        fail(l, VIOLATION("K3", VIOLATION_REFUSED,
                          observed(p->refused_by,
                                   "it is refused, so key %s does not get value %" PRIu64, k->name,
                                   s->record.put),
                          said_change(l, k, s)));
    }
    /* A repeated put may be an earlier attempt, which had another condition. */
    if (before != NULL && p->request.conditional && !p->repeated &&
        p->request.expected != before->record.put) {
        const struct observation what =
            observed(nobody, "A transaction wrote although its comparison was false. %s",
                     said_condition(l, s->record.put).text);
        fail(l, VIOLATION("K1", what.text, said_state(l, k, before), said_change(l, k, s)));
    }
    struct ledger_record due = s->record;
    due.lease = p->request.lease;
    if (before != NULL && (before->absent || before->shown)) {
        due.version = (int64_t) ((uint64_t) before->record.version + 1);
        due.create = before->absent ? s->from : before->record.create;
    }
    const char *field = s->shown ? difference(&due, &s->record) : NULL;
    if (field != NULL) {
        const struct observation what = observed(nobody, "A put gave its key a wrong %s", field);
        const struct observation basis =
            before == NULL || due.lease != s->record.lease
                ? observed(nobody, "The request had lease %" PRId64, due.lease)
            : before->absent ? said_state(l, k, before)
                             : said_record(k, &before->record, before->shown_by);
        fail(l, VIOLATION("K4", what.text, basis, said_record(k, &s->record, s->shown_by)));
    }
}

static uint64_t put_at(const struct key *k, int64_t revision)
{
    const struct span *s = state_at(k, revision);
    return s == NULL ? 0 : s->record.put;
}

static int64_t lease_at(const struct ledger *l, const struct key *k, int64_t revision)
{
    uint64_t put = k->kind == LEDGER_LEASED ? put_at(k, revision) : 0;
    return put == 0 ? 0 : l->puts[put].request.lease;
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
            const struct span *s = &k->spans[find(k, revision)];
            const struct ledger_cell at = {revision, (uint32_t) (other - l->keys)};
            const struct silence silence = find_silence(l, at, DEED_DELETE);
            fail(l, VIOLATION("K6", "Two keys of the same lease were not deleted together",
                              said_change(l, k, s),
                              deeds == DEED_PUT
                                  ? said_change(l, other, &other->spans[find(other, revision)])
                                  : said_silence(other, &silence, s)));
        }
    }
    return earlier == 1;
}

static void audit_absence(struct ledger *l, const struct key *k, const struct span *s)
{
    const struct span *before = s->deeds == DEED_PUT ? s : state_at(k, s->from - 1);
    if (before != NULL && before->deeds == DEED_PUT && (s->deeds & DEED_DELETE) == 0) {
        fail(l,
             VIOLATION("K4", "An answer says that a key is gone, although no revision deleted it",
                       said_change(l, k, before), said_absent(k, s)));
    } else if (before != NULL && before->absent && s->deeds == DEED_DELETE) {
        fail(l, VIOLATION("K4", "A key was deleted although it was absent",
                          said_state(l, k, before), said_change(l, k, s)));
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
    const struct span *suspect = NULL;
    for (const struct span *s = k->spans + 1; s < k->spans + k->count && !l->failed; s++) {
        if (s->absent) {
            audit_absence(l, k, s);
        }
        if (s->deeds == DEED_PUT) {
            audit_put(l, k, s);
        } else if (s->deeds == DEED_DELETE && k->kind == LEDGER_LEASED) {
            if (audit_lease_end(l, k, s->from)) {
                totals->leases++;
                totals->ends[l->puts[put_at(k, s->from - 1)].lease_end]++;
            }
        } else if (s->deeds == DEED_DELETE) {
            deletes++;
            suspect = s->acknowledged && suspect != NULL ? suspect : s;
        }
        totals->unconfirmed += k->kind == LEDGER_PLAIN && s->acknowledged && !is_confirmed(l, s);
    }
    if (suspect != NULL && deletes > k->deletes) {
        fail(l, VIOLATION("K2", "A key was deleted more often than requested",
                          said_change(l, k, suspect),
                          observed(nobody,
                                   "The key has %" PRIu64 " deletes, but only %" PRIu64
                                   " requests can have had an effect",
                                   deletes, k->deletes)));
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
