/*
 * formation.c - how a new cluster begins. Each rule says what goes wrong without it.
 */
#include "kv/membership/formation.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"

static uint64_t bit(uint32_t rank)
{
    return UINT64_C(1) << rank;
}

static uint64_t others(const struct formation *f)
{
    uint64_t set = 0;
    for (uint32_t i = 0; i < f->heard.members.count; i++) {
        set |= f->heard.members.ids[i] == f->self ? 0 : bit(i);
    }
    return set;
}

static const struct node_key *own_key(const struct formation *f)
{
    return configuration_key(&f->heard, f->self);
}

static bool outbids(const struct formation *f, const struct configuration *table)
{
    return f->restored && table->first_revision > f->heard.first_revision;
}

static uint64_t silent(const struct formation *f)
{
    uint64_t set = 0;
    for (uint32_t i = 0; i < f->heard.members.count; i++) {
        set |= node_key_none(&f->heard.keys[i]) ? bit(i) : 0;
    }
    return set;
}

static void write_down(struct formation *f, const struct configuration *next)
{
    ASSERT(f->write == FORMATION_IDLE);
    f->next = *next;
    f->write = FORMATION_DUE;
}

/* (b) and (c), when they are due. */
static void advance(struct formation *f)
{
    if (f->table.begun || f->write != FORMATION_IDLE) {
        return; /* never back: clients may have been answered under this table */
    }
    struct configuration next = f->heard;
    next.format = UINT16_MAX;
    for (uint32_t i = 0; i < next.members.count; i++) {
        next.format = (uint16_t) u64_min(next.format, f->formats[i]);
        if (node_key_none(&next.keys[i])) {
            return;
        }
    }
    /* A member has another key than in the table on this disk: begun with the old one, the member's
     * new disk would be shut out, though nothing was lost with the old one. */
    if (!configuration_equal(&f->table, &next)) {
        if (f->gate.waits || f->gate.listen_us != 0) {
            return; /* C13: the cluster may exist, on disks that are not mounted here */
        }
        next.cluster_id = configuration_id(&next, f->name);
        write_down(f, &next);
        return;
    }
    /* Every member must have the table on its disk first. Else one that has not may lose its disk,
     * and the rest agree on another table with the new one, while this node has begun. */
    if (formation_awaited(f) == 0) {
        next = f->table;
        next.begun = true;
        write_down(f, &next);
    }
}

void formation_init(struct formation *f, const char *name, uint32_t self,
                    const struct node_key *key, const struct membership *members,
                    uint64_t first_revision, const struct configuration *table, bool restored,
                    uint16_t format_max, struct formation_gate gate)
{
    int rank = membership_rank(members, self);
    ASSERT(rank >= 0 || table->begun);
    ASSERT(!node_key_none(key));
    ASSERT(table->members.count == 0 || membership_equal(&table->members, members));
    *f = (struct formation){.self = self,
                            .heard = {.members = *members, .first_revision = first_revision},
                            .table = *table,
                            .restored = restored};
    if (!restored && !table->begun) {
        f->gate = gate;
    }
    if (outbids(f, table)) {
        f->heard.first_revision = table->first_revision;
    }
    (void) snprintf(f->name, sizeof f->name, "%s", name);
    if (rank >= 0) {
        f->heard.keys[rank] = *key;
        f->formats[rank] = restored ? configuration_format(table) : format_max;
    }
    f->asked = others(f);
    advance(f); /* alone, it has heard everybody */
}

bool formation_tick(struct formation *f, uint64_t now_us)
{
    if (f->gate.listen_us == 0) {
        return false;
    }
    if (f->listen_end_us == 0) {
        f->listen_end_us = now_us + f->gate.listen_us;
    }
    if (now_us < f->listen_end_us) {
        return false;
    }
    f->gate.listen_us = 0;
    advance(f);
    return true;
}

uint64_t formation_deadline(const struct formation *f)
{
    return f->gate.listen_us == 0 ? UINT64_MAX : f->listen_end_us;
}

int formation_order(struct formation *f)
{
    if (f->table.begun) {
        return ERR_EXISTS;
    }
    if (f->gate.listen_us != 0 || silent(f) != 0) {
        return ERR_AGAIN;
    }
    f->gate.waits = false;
    advance(f);
    return OK;
}

enum formation_phase formation_phase(const struct formation *f)
{
    return f->table.begun           ? FORMATION_BEGUN
           : f->gate.waits          ? FORMATION_WAITING
           : f->gate.listen_us != 0 ? FORMATION_LISTENING
                                    : FORMATION_MEETING;
}

void formation_knows(struct formation *f, uint32_t from, uint16_t format_max)
{
    int rank = membership_rank(&f->heard.members, from);
    ASSERT(rank >= 0);
    f->formats[rank] = format_max;
}

/* What a member said on a connection that it dialled. It may be as old as that: taken at its word,
 * a disk that was lost would bring its key back, and with it a table that others have given up. So
 * the member is asked. Not twice at a time: two nodes that dial each other again at each word, and
 * close the connection before, never hear an answer. */
static void overhear(struct formation *f, uint64_t member, bool news)
{
    if (news && (f->asked & member) != 0) {
        f->news |= member;
    } else if (news) {
        f->greet = true;
    }
}

int formation_hear(struct formation *f, uint32_t from, const struct node_key *key,
                   const struct configuration *shown, bool answer)
{
    int rank = membership_rank(&f->heard.members, from);
    ASSERT(rank >= 0 && from != f->self);
    uint64_t member = bit((uint32_t) rank);
    struct node_key *known = &f->heard.keys[rank];
    bool agrees = f->table.members.count > 0 && configuration_equal(shown, &f->table);
    if (f->table.begun) {
        return OK;
    }
    /* A table that this node has on its own disk passes on no order: that one is spent. */
    bool orders = f->gate.waits && !agrees && configuration_find(shown, own_key(f)) == f->self;
    if (!answer) {
        overhear(f, member,
                 !node_key_equal(known, key) || shown->begun || outbids(f, shown) || orders ||
                     (agrees && (f->agreed & member) == 0));
        return OK;
    }
    f->asked &= ~member;
    f->greet = f->greet || (f->news & member) != 0;
    if (shown->begun) {
        const struct node_key *own = configuration_key(shown, f->self);
        if (own == NULL || !node_key_equal(own, own_key(f))) {
            return ERR_EMPTY; /* it would vote again where the lost disk has voted (D3) */
        }
        if (f->write == FORMATION_IDLE) { /* else this comes again, with the next greeting */
            write_down(f, shown);
        }
        return OK;
    }
    *known = *key;
    f->gate.waits = f->gate.waits && !orders;
    if (outbids(f, shown)) {
        f->heard.first_revision = shown->first_revision;
    }
    f->agreed = agrees ? f->agreed | member : f->agreed & ~member;
    advance(f);
    return OK;
}

void formation_overtaken(struct formation *f)
{
    struct configuration next = f->table;
    next.begun = true;
    if (f->write == FORMATION_IDLE) {
        write_down(f, &next);
    }
}

const struct configuration *formation_write(struct formation *f)
{
    if (f->write != FORMATION_DUE) {
        return NULL;
    }
    f->write = FORMATION_WRITING;
    return &f->next;
}

void formation_written(struct formation *f)
{
    ASSERT(f->write == FORMATION_WRITING);
    f->write = FORMATION_IDLE;
    f->table = f->next; /* shown from now on, not before: a crash could still take it back */
    f->agreed = 0;
    f->greet = true;
    advance(f);
}

bool formation_greet(struct formation *f)
{
    bool greet = f->greet;
    f->greet = false;
    if (greet) {
        f->asked = others(f);
        f->news = 0;
    }
    return greet;
}

uint64_t formation_awaited(const struct formation *f)
{
    if (f->table.begun) {
        return 0;
    }
    return silent(f) != 0 ? silent(f) : others(f) & ~f->agreed;
}
