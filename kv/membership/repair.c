/*
 * repair.c - see repair.h.
 *
 * Above what is known to be chosen, a slot gets the value that a new leader would take if the
 * survivors were a quorum. They are none, so the lost nodes may have chosen a value that loses here
 * (Raft 5.4.2, figure 8). Such rivals follow behind the merged log, where they change the outcome
 * of no other entry. One that was not chosen is a write that timed out, and takes effect late.
 * Sessions see to it that none takes effect twice (K2).
 */
#include "kv/membership/repair.h"

#include <stdlib.h>

#include "base/enc.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "consensus/consensus.h"

struct merge {
    const struct survivor *survivors;
    uint32_t count;
    const struct survivor *best; /* it knows most to be chosen, and so has all stop-signs */
    /* Those whose entries above `chosen` may have been chosen. In Raft the newest log is first. */
    const struct survivor *holders[NODES_MAX];
    uint32_t holders_count;
    uint64_t epoch; /* of all that this writes above `chosen` */
    uint64_t index; /* of the last entry so far */
    struct repair *repair;
};

uint32_t survivor_id(const struct survivor *s)
{
    return s->log.welcome.id != 0 ? s->log.welcome.id : s->identity.node;
}

uint64_t survivor_chosen(const struct survivor *s)
{
    uint64_t commit = s->log.hard.commit;
    if (s->damaged) {
        /* D14: the entry under a commit index may be one that a lost write has replaced. */
        commit = s->log.signs_count == 0 ? 0 : s->log.signs[s->log.signs_count - 1].index;
    }
    uint64_t known = u64_max(u64_max(s->applied, commit), s->log.trimmed.index);
    return u64_min(known, s->log.last);
}

/* NULL: it has none there. */
static const struct entry *entry_at(const struct survivor *s, uint64_t index)
{
    uint32_t at;
    LOWER_BOUND(at, s->log.entries_count, s->log.entries[at].index < index);
    return at < s->log.entries_count && s->log.entries[at].index == index ? &s->log.entries[at]
                                                                          : NULL;
}

static uint64_t epoch_at(const struct survivor *s, uint64_t index)
{
    const struct entry *entry = entry_at(s, index);
    return entry != NULL ? entry->epoch : index == s->log.trimmed.index ? s->log.trimmed.epoch : 0;
}

static void configuration_run(const struct survivor *s, struct configuration *ret_configuration)
{
    *ret_configuration = s->log.configuration;
    ret_configuration->engine = s->identity.engine;
    if (s->log.signs_count > 0) {
        stop_sign_configuration(&s->log.signs[s->log.signs_count - 1], ret_configuration);
    }
}

/* A node that joins knows of a configuration long before it runs it. */
static void configuration_known(const struct survivor *s, struct configuration *ret_configuration)
{
    configuration_run(s, ret_configuration);
    if (s->log.welcome.id != 0 &&
        epoch_configuration(s->log.welcome.sign.epoch) >= s->log.signs_count) {
        stop_sign_configuration(&s->log.welcome.sign, ret_configuration);
    }
}

/* ---- The verdict */

/* Is its history a beginning of that of the best one? */
static bool belongs(const struct merge *m, const struct survivor *s)
{
    const struct logstore_recovery *best = &m->best->log;
    uint32_t number = s->log.signs_count;
    struct configuration own;
    struct configuration other;
    configuration_known(s, &own);
    configuration_known(m->best, &other);
    bool same = own.cluster_id == other.cluster_id && own.repair == other.repair &&
                number <= best->signs_count &&
                (number == best->signs_count || survivor_chosen(s) < best->signs[number].index);
    for (uint32_t i = 0; same && i < number; i++) {
        same = s->log.signs[i].index == best->signs[i].index &&
               value_same(s->log.signs[i].value, best->signs[i].value);
    }
    return same;
}

static int admit(const struct merge *m, uint32_t i)
{
    const struct survivor *s = &m->survivors[i];
    if (!s->log.configuration.begun) {
        return ERR_EMPTY;
    }
    if (!belongs(m, s)) {
        return ERR_MISMATCH;
    }
    for (uint32_t k = 0; k < i; k++) {
        if (survivor_id(&m->survivors[k]) == survivor_id(s)) {
            return ERR_EXISTS;
        }
    }
    return OK;
}

/* Whether the survivor has all entries that its state lacks and that it knows to be chosen. */
static bool can_replay(const struct survivor *s)
{
    uint64_t index = survivor_chosen(s);
    while (index > s->applied && entry_at(s, index) != NULL) {
        index--;
    }
    return index <= s->applied;
}

/* Whether a survivor that can start is able to apply all entries that the others have trimmed.
 * Otherwise even a quorum would wait for a state forever. */
static bool a_state_survives(const struct merge *m)
{
    uint64_t trimmed = 0;
    uint64_t reach = 0;
    for (const struct survivor *s = m->survivors; s < m->survivors + m->count; s++) {
        if (s->damaged || s->log.condemned) {
            continue;
        }
        trimmed = u64_max(trimmed, s->log.trimmed.index);
        if (s->applied >= s->log.trimmed.index) {
            reach = u64_max(reach, s->log.last);
        }
    }
    return reach >= trimmed;
}

static int judge(const struct merge *m)
{
    const struct survivor *heir = &m->survivors[0];
    struct repair *r = m->repair;
    struct configuration known;
    struct membership voters;
    uint32_t verified = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        const struct survivor *s = &m->survivors[i];
        int err = admit(m, i);
        if (err != OK) {
            r->culprit = i;
            return err;
        }
        const bool votes =
            configuration_votes(&r->last, survivor_id(s)) && !s->log.condemned && !s->damaged;
        r->voters_left += votes;
        verified += votes && !s->unverified;
        uint64_t hash = hash64_mix(s->log.configuration.cluster_id, survivor_id(s));
        hash = hash64_mix(hash64_mix(hash, s->log.written), survivor_chosen(s));
        hash = s->damaged ? hash64_mix(hash, s->log.entries_count) : hash;
        r->id += hash64_mix(hash, i == 0); /* the others may come in any order */
    }
    configuration_voters(&r->last, &voters);
    if (verified > voters.count / 2 && a_state_survives(m)) {
        return ERR_ROOM;
    }
    configuration_known(heir, &known);
    if (heir->applied < heir->log.trimmed.index || known.number > r->last.number) {
        return ERR_MEMBER_BEHIND;
    }
    if (heir->damaged && !can_replay(heir)) {
        return ERR_CORRUPT;
    }
    return r->last.number == CONFIGURATION_NUMBER_MAX ? ERR_LIMIT : OK;
}

/* ---- The new log */

static struct log_write *write_next(struct repair *r)
{
    ARRAY_GROW(r->writes, r->writes_count, r->writes_capacity);
    return r->writes[r->writes_count++] = log_write_new();
}

static struct log_write *writing(const struct merge *m)
{
    return m->repair->writes[m->repair->writes_count - 1];
}

static void append(struct merge *m, uint64_t epoch, struct value *value)
{
    log_write_add(writing(m), &(struct entry){++m->index, epoch, value});
}

/* As the write of C2. */
static void append_stop_sign(struct merge *m, const struct stop_sign *sign)
{
    append(m, epoch_first(epoch_configuration(sign->epoch) + 1), sign->value);
    writing(m)->stop_sign = xmemdup(sign, sizeof *sign);
    writing(m)->stop_sign->value = value_ref(sign->value);
}

/* Gives the heir what others know to be chosen. Errors: ERR_COMPACTED. */
static int catch_up(struct merge *m)
{
    const struct logstore_recovery *best = &m->best->log;
    uint32_t number = m->survivors[0].log.signs_count;
    while (m->index < m->repair->chosen) {
        const struct entry *entry = NULL;
        if (number < best->signs_count && best->signs[number].index == m->index + 1) {
            append_stop_sign(m, &best->signs[number++]);
            (void) write_next(m->repair);
            continue;
        }
        for (uint32_t i = 0; i < m->count && entry == NULL; i++) {
            const struct survivor *s = &m->survivors[i];
            entry = survivor_chosen(s) > m->index ? entry_at(s, m->index + 1) : NULL;
        }
        if (entry == NULL) {
            m->repair->culprit = (uint32_t) (m->best - m->survivors);
            return ERR_COMPACTED;
        }
        append(m, entry->epoch, entry->value);
    }
    return OK;
}

/* Raft 5.4.1. */
static bool is_newer(const struct survivor *a, const struct survivor *b)
{
    uint64_t epoch_a = epoch_at(a, a->log.last);
    uint64_t epoch_b = epoch_at(b, b->log.last);
    return epoch_a != epoch_b ? epoch_a > epoch_b : a->log.last > b->log.last;
}

/* What stands above the end of a configuration is void (C1). So is a log of Raft from where it
 * contradicts a chosen entry (R3), however new its last entry is. */
static void find_holders(struct merge *m)
{
    struct repair *r = m->repair;
    r->held = r->chosen;
    m->epoch = epoch_first(r->last.number) + 1;
    for (const struct survivor *s = m->survivors; s < m->survivors + m->count; s++) {
        if (s->log.signs_count < r->last.number) {
            continue;
        }
        m->epoch = u64_max(m->epoch, s->log.hard.epoch);
        m->epoch = u64_max(m->epoch, s->damaged ? s->log.trimmed.epoch : 0);
        for (uint32_t i = 0; i < s->log.entries_count; i++) {
            m->epoch = u64_max(m->epoch, s->log.entries[i].epoch);
        }
        if (r->last.engine == ENGINE_RAFT &&
            epoch_at(s, r->chosen) != epoch_at(m->best, r->chosen)) {
            continue;
        }
        r->held = u64_max(r->held, s->log.last);
        m->holders[m->holders_count++] = s;
        if (is_newer(s, m->holders[0])) {
            m->holders[m->holders_count - 1] = m->holders[0];
            m->holders[0] = s;
        }
    }
}

/* Whether an entry may have been chosen at this index although the first holder has none. In Raft
 * that takes damage to its log. */
static bool may_be_hole(const struct merge *m, uint64_t index)
{
    const struct survivor *first = m->holders[0];
    return m->repair->last.engine != ENGINE_RAFT ||
           (first->damaged && entry_at(first, index) == NULL);
}

/* NULL: the slot is a hole. */
static const struct entry *winner(const struct merge *m, uint64_t index)
{
    const struct entry *won = entry_at(m->holders[0], index);
    for (uint32_t i = 1; i < m->holders_count && may_be_hole(m, index); i++) {
        const struct entry *entry = entry_at(m->holders[i], index);
        won = won == NULL || (entry != NULL && entry->epoch > won->epoch) ? entry : won; /* P6 */
    }
    return won;
}

/* Returns a revision that applying this value cannot exceed, if it begins at `revision`. */
static uint64_t revision_after(uint64_t revision, const struct value *value)
{
    struct command command;
    size_t cursor = 0;
    while (value->kind == VALUE_COMMANDS && value_next(value, &cursor, &command)) {
        const uint8_t tag = request_plain_tag(command.tag);
        if (tag == TAG_RAISE || tag == TAG_LEAP) { /* An earlier repair has not been applied. */
            struct reader r;
            reader_init(&r, command.payload);
            (void) reader_u8(&r); /* the number of the only field */
            revision += tag == TAG_RAISE ? RAISE_REVISIONS : LEAP_REVISIONS;
            revision = u64_max(revision, reader_varint(&r));
        } else {
            /* An expiry makes a revision for each lease, and so fewer than it has bytes. */
            revision += tag == TAG_LEASE_EXPIRE ? command.payload.size : 1;
        }
    }
    return revision;
}

/* Returns a revision that the heir cannot exceed by applying the new log as far as it is made. */
static uint64_t revision_reached(const struct merge *m, uint64_t revision)
{
    const struct survivor *heir = &m->survivors[0];
    for (uint32_t i = 0; i < heir->log.entries_count; i++) {
        const struct entry *entry = &heir->log.entries[i];
        if (entry->index > heir->applied && entry->index <= survivor_chosen(heir)) {
            revision = revision_after(revision, entry->value);
        }
    }
    for (uint32_t i = 0; i < m->repair->writes_count; i++) {
        const struct log_write *w = m->repair->writes[i];
        for (uint32_t k = 0; k < w->entries_count; k++) {
            revision = revision_after(revision, w->entries[k].value);
        }
    }
    return revision;
}

/* K4: clients may have seen revisions that no survivor knows. The clock is also above those of an
 * earlier repair or restore that no survivor has heard of. A later restore goes by the clock, too,
 * so the repair must not get ahead of it. But a clock that is behind the survivors proves nothing,
 * and then only a long leap is safe. */
static void append_raise(struct merge *m, const struct repair_options *o)
{
    const uint64_t reached = revision_reached(m, o->revision);
    const bool to_clock =
        configuration_format(&m->repair->last) >= request_format(TAG_LEAP) && o->clock > reached;
    if (to_clock) {
        m->repair->clock_awaited = u64_max(o->clock, reached + LEAP_REVISIONS);
    }
    uint8_t request[1 + ENC_VARINT_MAX] = {1 << 3}; /* protobuf: field 1, a varint */
    const size_t size = 1 + enc_put_varint(request + 1, to_clock ? o->clock : o->leap_to);
    const struct command raise = {.tag = to_clock ? TAG_LEAP : TAG_RAISE,
                                  .payload = bytes_of(request, size)};
    struct value_builder builder;
    value_builder_init(&builder, 1, 1);
    ERR_IGNORE(value_builder_add(&builder, &raise)); /* the first one always fits */
    struct value *value = value_builder_detach(&builder);
    append(m, m->epoch, value);
    value_unref(value);
    value_builder_release(&builder);
}

/* A change that no survivor knows to be chosen is dropped. The entries above it stay, because they
 * count if it was not chosen.
 *
 * The raise comes as late as it can, because a txn may compare with the revision of an entry before
 * it. But behind a hole, entries would get the revisions of the writes that were lost in it. */
static void append_winners(struct merge *m, const struct repair_options *o)
{
    struct repair *r = m->repair;
    struct value *noop = value_new_noop();
    while (m->index < r->held) {
        const struct entry *won = winner(m, m->index + 1);
        if (won == NULL && may_be_hole(m, m->index + 1) && r->holes++ == 0) {
            append_raise(m, o);
            continue;
        }
        append(m, m->epoch, won != NULL && won->value->kind == VALUE_COMMANDS ? won->value : noop);
    }
    if (r->holes == 0) {
        append_raise(m, o);
    }
    value_unref(noop);
}

static int rival_order(const void *left, const void *right)
{
    const struct entry *a = left;
    const struct entry *b = right;
    return a->index != b->index ? (a->index > b->index) - (a->index < b->index)
                                : (a->value->crc > b->value->crc) - (a->value->crc < b->value->crc);
}

/* Also void entries, because their nodes have proposed them again. But none up to `chosen`: those
 * may be so old that the sessions have forgotten them. They go by index, whoever holds them: if two
 * were chosen, that was their order. */
static void append_rivals(struct merge *m)
{
    struct repair *r = m->repair;
    struct entry *rivals = NULL;
    uint32_t count = 0;
    uint32_t capacity = 0;
    for (const struct survivor *s = m->survivors; s < m->survivors + m->count; s++) {
        for (uint32_t i = 0; i < s->log.entries_count; i++) {
            const struct entry *rival = &s->log.entries[i];
            const struct entry *won = winner(m, rival->index);
            if (rival->index > r->chosen && rival->value->kind == VALUE_COMMANDS &&
                (won == NULL || !value_same(rival->value, won->value))) {
                ARRAY_GROW(rivals, count, capacity);
                rivals[count++] = *rival;
            }
        }
    }
    if (count > 0) {
        qsort(rivals, count, sizeof *rivals, rival_order);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (i == 0 || !value_same(rivals[i].value, rivals[i - 1].value)) {
            append(m, m->epoch, rivals[i].value);
            r->rivals++;
        }
    }
    free(rivals);
}

/* The heir alone. No id comes back, also not that of a survivor that is still joining (C12). */
static void make_forced(const struct merge *m, const struct repair_options *o,
                        struct configuration *next)
{
    const struct survivor *heir = &m->survivors[0];
    uint32_t id = survivor_id(heir);
    const struct member_attributes *logged = configuration_member(&m->repair->last, id);
    *next = m->repair->last;
    for (uint32_t i = 0; i < m->count; i++) {
        struct configuration known;
        configuration_known(&m->survivors[i], &known);
        next->retired = (uint32_t) u64_max(next->retired, configuration_id_max(&known));
    }
    next->number++;
    next->members = (struct membership){.ids = {id}, .count = 1};
    next->keys[0] = logstore_own_key(&heir->log, id);
    next->attributes[0] = o->heir.name == NULL && logged != NULL ? *logged : o->heir;
    next->attributes[0].suffrage = SUFFRAGE_VOTER;
    next->first_leader = id;
    next->change = m->repair->id;
    next->repair = epoch_first(next->number) | epoch_local(o->random);
    next->shared = m->repair->chosen;
}

static void append_forced(struct merge *m, const struct repair_options *o)
{
    struct log_write *w = writing(m);
    uint8_t checksums[4 * REPAIR_CHECKSUMS_MAX];
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    struct configuration next;
    make_forced(m, o, &next);
    next.checksums = bytes_of(checksums, 0);
    for (uint32_t i = 0; i < w->entries_count && next.checksums.size < sizeof checksums; i++) {
        if (w->entries[i].index > next.shared) {
            enc_put_u32(checksums + next.checksums.size, w->entries[i].value->crc);
            next.checksums.size += 4;
        }
    }
    struct stop_sign sign = {
        .index = m->index + 1,
        .epoch = m->epoch,
        .value = value_new_config(bytes_of(bytes, configuration_encode(&next, bytes))),
        .signer = next.first_leader,
    };
    stop_sign_sign(&sign, &o->signer);
    append_stop_sign(m, &sign);
    value_unref(sign.value);
    w->hard_set = true;
    w->hard = (struct hard_state){.epoch = epoch_first(next.number) | next.first_leader,
                                  .commit = sign.index};
}

int repair_plan(const struct survivor *survivors, uint32_t count,
                const struct repair_options *options, struct repair *ret_repair)
{
    struct merge m = {.survivors = survivors,
                      .count = count,
                      .best = survivors,
                      .index = survivor_chosen(survivors),
                      .repair = ret_repair};
    ASSERT(count > 0);
    ASSERT(count <= NODES_MAX);
    for (const struct survivor *s = survivors; s < survivors + count; s++) {
        bool ours = s->log.configuration.cluster_id == survivors->log.configuration.cluster_id;
        m.best = ours && survivor_chosen(s) > survivor_chosen(m.best) ? s : m.best;
    }
    *ret_repair = (struct repair){.chosen = survivor_chosen(m.best)};
    configuration_run(m.best, &ret_repair->last);
    log_write_truncate(write_next(ret_repair), m.index + 1);
    int err = judge(&m);
    err = err != OK ? err : catch_up(&m);
    if (err != OK) {
        return err;
    }
    find_holders(&m);
    append_winners(&m, options);
    append_rivals(&m);
    append_forced(&m, options);
    return OK;
}

void repair_release(struct repair *r)
{
    for (uint32_t i = 0; i < r->writes_count; i++) {
        log_write_free(r->writes[i]);
    }
    free(r->writes);
}

uint64_t repair_parted_at(const struct configuration *forced, const struct entry_list *own)
{
    size_t same = 0;
    while (same < own->count && same < forced->checksums.size / 4 &&
           own->entries[same].index == forced->shared + 1 + same &&
           own->entries[same].value->crc == enc_get_u32(forced->checksums.data + 4 * same)) {
        same++;
    }
    return forced->shared + 1 + same;
}
