/*
 * observer_log.c - contents of slots, images of logs, and what a restart may find.
 *
 * Not here: which content is chosen, and who may write what (observer_raft.c, observer_paxos.c).
 */
#include <stdlib.h>
#include <string.h>

#include "base/hash/hash.h"
#include "base/mem.h"
#include "kv/state/request.h"
#include "kv/state/session/session.h"
#include "lab/check/observer_internal.h"

enum { SIZE_MIN = 64 };

/* Places and records. */

void *observer_grow(void *rows, uint64_t *rows_count, size_t row_size, uint64_t index)
{
    if (index < *rows_count) {
        return rows;
    }
    uint64_t count = u64_max(SIZE_MIN, 2 * index);
    char *grown = xrealloc(rows, count * row_size);
    memset(grown + *rows_count * row_size, 0, (count - *rows_count) * row_size);
    *rows_count = count;
    return grown;
}

/* The era that a slot belongs to, for the node that is being judged. */
static struct obs_era *era_at(const struct observer *o, uint64_t index)
{
    struct obs_era *era = o->era;
    while (index <= era->base && era->before != NULL) {
        era = era->before;
    }
    return era;
}

struct obs_place *observer_place(struct observer *o, uint64_t index)
{
    struct obs_era *era = era_at(o, index);
    uint64_t row = index - era->base;
    era->places = observer_grow(era->places, &era->places_size, sizeof *era->places, row);
    return &era->places[row];
}

const struct obs_place *observer_place_find(const struct observer *o, uint64_t index)
{
    static const struct obs_place none;
    const struct obs_era *era = era_at(o, index);
    return index - era->base < era->places_size ? &era->places[index - era->base] : &none;
}

bool observer_is_chosen(const struct observer *o, uint64_t index)
{
    return observer_place_find(o, index)->chosen;
}

bool observer_has_chosen(const struct observer *o, uint64_t index, uint32_t crc)
{
    return observer_is_chosen(o, index) && observer_place_find(o, index)->chosen_crc == crc;
}

uint32_t observer_chosen_crc(const struct observer *o, uint64_t index)
{
    const struct obs_era *era = o->founders;
    while (index > era->end) {
        era = era->next;
    }
    return era->places[index - era->base].chosen_crc;
}

struct obs_record *observer_record_find(const struct observer *o, struct log_pos pos)
{
    struct obs_record *r = observer_place_find(o, pos.index)->records;
    while (r != NULL && r->epoch != pos.epoch) {
        r = r->next;
    }
    return r;
}

struct obs_record *observer_record(struct observer *o, struct log_pos pos)
{
    struct obs_place *p = observer_place(o, pos.index);
    struct obs_record *r = observer_record_find(o, pos);
    if (r == NULL) {
        r = arena_alloc(&o->arena, sizeof *r);
        *r = (struct obs_record){.epoch = pos.epoch, .next = p->records};
        p->records = r; /* the newest first: it is what is asked for */
    }
    return r;
}

uint32_t observer_count_durable(struct obs_record *r, const struct obs_node *n)
{
    if (is_voter(n)) {
        r->durable |= (uint16_t) (1u << rank_of(n));
    }
    return (uint32_t) __builtin_popcount(r->durable);
}

struct obs_report *observer_report(struct observer *o, struct obs_record *r,
                                   const struct obs_node *n)
{
    if (r->reports == NULL) {
        size_t size = o->era->voters.count * sizeof *r->reports;
        r->reports = arena_alloc(&o->arena, size);
        memset(r->reports, 0, size);
    }
    return &r->reports[rank_of(n)];
}

bool observer_made_by_node(const struct observer *o, const struct command *command)
{
    bool client = (command->session & SESSION_CLIENT_BIT) != 0;
    switch (request_plain_tag(command->tag)) {
    case TAG_LEASE_GRANT:
    case TAG_LEASE_RENEW:
    case TAG_LEASE_EXPIRE:
        return true; /* K6 judges what they do */
    case TAG_ALARM_CAUSES:
        return o->options.quota && !client;
    case TAG_REFUSED:
        return (o->options.quota || command->payload.size > 0) && client; /* or for the format */
    case TAG_TICK:
    case TAG_COMPACT:
        return o->options.compacts && !client;
    default:
        return false;
    }
}

void observer_walk(struct observer *o, struct obs_record *r, const struct obs_node *n,
                   const struct entry *entry)
{
    struct command command;
    size_t cursor = 0;
    if (r->walked || map_size(&o->commands) == OBSERVER_MAP_MAX) {
        return;
    }
    r->walked = true;
    if (entry->value->kind == VALUE_CONFIG) {
        observer_stop_sign(o, r, n, entry);
        return;
    }
    while (value_next(entry->value, &cursor, &command)) {
        uint64_t hash = hash64_bytes((uint8_t) (command.tag & ~TAG_DATED), command.payload);
        if (!RULE(o, observer_made_by_node(o, &command) || map_get(&o->commands, hash) != NULL,
                  "P2", n, at(entry->index, entry->epoch),
                  "writes a command that no client submitted", at(0, 0))) {
            return;
        }
    }
    observer_batch_written(o, r, n, entry);
}

/* Images. */

const struct obs_slot *observer_slot(const struct obs_image *image, uint64_t index)
{
    static const struct obs_slot none;
    return index < image->size ? &image->slots[index] : &none;
}

struct observer_disk observer_disk(const struct observer *o, uint32_t node)
{
    static const struct obs_node empty;
    const struct obs_node *n = o->nodes[node];
    if (n == NULL || (n->lost && !n->up && n->synced.last == 0)) {
        return (struct observer_disk){.node = &empty};
    }
    return (struct observer_disk){.hard = n->synced.hard,
                                  .trimmed = n->synced.trimmed,
                                  .last = n->synced.last,
                                  .flushed = n->flushed,
                                  .writes = n->pending_count,
                                  .node = n};
}

struct observer_disk_slot observer_disk_slot(const struct observer_disk *disk, uint64_t index)
{
    const struct obs_slot *s = observer_slot(&disk->node->synced, index);
    const uint64_t covered = observer_durable_promise(disk->node, index);
    const uint64_t promised = covered > s->epoch ? covered : s->promise;
    return (struct observer_disk_slot){s->epoch, promised, s->crc};
}

struct obs_slot *observer_slot_at(struct obs_image *image, uint64_t index)
{
    image->slots = observer_grow(image->slots, &image->size, sizeof *image->slots, index);
    return &image->slots[index];
}

void observer_image_release(struct obs_image *image)
{
    free(image->slots);
    *image = (struct obs_image){0};
}

static void image_cut(struct obs_image *image, uint64_t from)
{
    if (from <= image->trimmed) {
        from = image->trimmed + 1;
    }
    for (uint64_t i = from; i < image->size; i++) {
        image->slots[i] = (struct obs_slot){0};
    }
    image->last = u64_min(image->last, from - 1);
}

void observer_image_trim(struct obs_image *image, uint64_t index)
{
    image->trimmed = index;
    image->last = u64_max(image->last, index);
}

void observer_image_write(const struct observer *o, struct obs_image *image,
                          const struct log_write *w)
{
    if (w->truncate_from != 0) {
        image_cut(image, w->truncate_from);
    }
    for (uint32_t i = 0; i < w->entries_count; i++) {
        const struct entry *entry = &w->entries[i];
        if (entry->index <= image->trimmed) {
            continue; /* left out on the disk too (logstore.h) */
        }
        struct obs_slot *s = observer_slot_at(image, entry->index);
        const struct obs_record *r = observer_record_find(o, at(entry->index, entry->epoch));
        s->epoch = entry->epoch;
        s->crc = entry->value->crc;
        s->hash = r == NULL ? 0 : r->hash;
        image->last = u64_max(image->last, entry->index);
    }
    for (uint32_t i = 0; i < w->promises_count; i++) {
        observer_slot_at(image, w->promises[i].index)->promise = w->promises[i].ballot;
    }
    if (w->hard_set) {
        image->hard = w->hard;
    }
    if (w->snapshot != NULL) {
        observer_image_trim(image, w->snapshot->pos.index);
    }
}

void observer_image_fill(struct obs_image *image, const struct logstore_recovery *recovery)
{
    *image = (struct obs_image){.last = recovery->last,
                                .trimmed = recovery->trimmed.index,
                                .hard = recovery->hard};
    for (uint32_t i = 0; i < recovery->entries_count; i++) {
        const struct entry *entry = &recovery->entries[i];
        struct obs_slot *s = observer_slot_at(image, entry->index);
        s->epoch = entry->epoch;
        s->crc = entry->value->crc;
    }
    for (uint32_t i = 0; i < recovery->promises_count; i++) {
        observer_slot_at(image, recovery->promises[i].index)->promise =
            recovery->promises[i].ballot;
    }
}

bool observer_holds(const struct observer *o, const struct obs_image *image, uint64_t index)
{
    if (index <= image->trimmed) {
        return true; /* applied, and durable in the state database */
    }
    const struct obs_place *p = observer_place_find(o, index);
    const struct obs_slot *s = observer_slot(image, index);
    bool same = s->crc == p->chosen_crc && s->hash == p->chosen_hash; /* Paxos has no hashes */
    bool is_void = epoch_configuration(s->epoch) < epoch_configuration(p->chosen_epoch);
    return s->epoch != 0 && p->chosen && same && !is_void;
}

bool observer_on_quorum(struct observer *o, uint64_t index)
{
    uint32_t count = 0;
    const struct obs_era *era = era_at(o, index);
    for (uint32_t i = 0; i < era->voters.count && count < era->quorum; i++) {
        const struct obs_node *n = observer_node(o, era->voters.ids[i]);
        count += n->lost || observer_holds(o, &n->synced, index) ? 1 : 0;
    }
    return count >= era->quorum;
}

/* Recovery. */

/* The first place where `found` differs from what is expected. */
struct difference {
    const char *property; /* that it breaks; NULL: there is none */
    struct log_pos found;
    struct log_pos expected;
};

/* D8: what is no prefix of what was handed out. Else something that was there is not. */
static struct difference compare(const struct observer *o, const struct obs_image *expected,
                                 const struct obs_image *found)
{
    const struct hard_state *e = &expected->hard;
    const struct hard_state *f = &found->hard;
    if (e->epoch != f->epoch || e->vote != f->vote || e->commit != f->commit) {
        bool less =
            f->epoch < e->epoch || (f->epoch == e->epoch && e->vote != 0 && e->vote != f->vote);
        const char *lost = is_raft(o) ? "R1" : is_multi(o) ? "P4" : "P7";
        return (struct difference){less ? lost : "D8", at(f->commit, f->epoch),
                                   at(e->commit, e->epoch)};
    }
    uint64_t end = u64_max(expected->size, found->size);
    for (uint64_t i = found->trimmed + 1; i < end; i++) {
        const struct obs_slot *a = observer_slot(expected, i);
        const struct obs_slot *b = observer_slot(found, i);
        if (a->epoch != b->epoch || a->crc != b->crc) {
            bool less = a->epoch != 0 && b->epoch <= a->epoch;
            return (struct difference){less ? "D4" : "D8", at(i, b->epoch), at(i, a->epoch)};
        }
        if (a->promise != b->promise) {
            bool less = b->promise < a->promise;
            return (struct difference){less ? "P4" : "D8", at(i, b->promise), at(i, a->promise)};
        }
    }
    return (struct difference){0};
}

/* What is found must be what was synced and then the first so many of the writes handed out after
 * that, each whole. The synced image is used up; it is replaced by what is found anyway. */
void observer_compare(struct observer *o, struct obs_node *n, const struct obs_image *found)
{
    if (!RULE(o, found->trimmed >= n->synced.trimmed, "D4", n, at(found->trimmed, 0),
              "recovered a log trimmed to here, after", at(n->synced.trimmed, 0))) {
        return;
    }
    struct difference first = compare(o, &n->synced, found);
    const char *differs = first.property;
    for (uint32_t i = 0; differs != NULL && i < n->pending_count; i++) {
        observer_image_write(o, &n->synced, n->pending[i]);
        differs = compare(o, &n->synced, found).property;
    }
    (void) RULE(o, differs == NULL, first.property, n, first.found,
                "found that on its disk after a restart, but had synced", first.expected);
}
