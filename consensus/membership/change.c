/*
 * change.c - see change.h. A change is made first and judged afterwards, so that a refusal can show
 * the count before and after.
 */
#include "consensus/change.h"

#include <string.h>

#include "base/mem.h"

/* The next configuration while it is made. */
struct draft {
    struct configuration next;
    uint64_t ready;  /* by rank in `next` */
    uint32_t member; /* of the report */
};

static uint64_t bit(uint32_t rank)
{
    return UINT64_C(1) << rank;
}

static uint32_t size_of(uint64_t set)
{
    return (uint32_t) __builtin_popcountll(set);
}

static uint64_t those_with(const struct configuration *c, enum suffrage suffrage)
{
    uint64_t set = 0;
    for (uint32_t i = 0; i < c->members.count; i++) {
        set |= c->attributes[i].suffrage == suffrage ? bit(i) : 0;
    }
    return set;
}

static uint32_t count_with(const struct configuration *c, enum suffrage suffrage)
{
    return size_of(those_with(c, suffrage));
}

static struct room room_of(const struct configuration *c, uint64_t ready)
{
    uint64_t voters = those_with(c, SUFFRAGE_VOTER);
    struct room room = {.voters = size_of(voters), .ready = size_of(voters & ready)};
    room.spare = (int32_t) room.ready - (int32_t) (room.voters / 2 + 1);
    return room;
}

/* Steps. */

static bool given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

/* A text with commas is a list of URLs, which members may share, as they may in etcd. */
static bool same(const char *a, const char *b)
{
    return given(a) && given(b) && strcmp(a, b) == 0 && strchr(a, ',') == NULL;
}

static int describe(struct draft *d, uint32_t rank, const struct member_attributes *new)
{
    struct member_attributes *a = &d->next.attributes[rank];
    for (uint32_t i = 0; i < d->next.members.count; i++) {
        const struct member_attributes *other = &d->next.attributes[i];
        bool address = same(new->peer, other->peer) || same(new->peer, other->client) ||
                       same(new->client, other->peer) || same(new->client, other->client);
        if (i != rank && (address || same(new->name, other->name))) {
            d->member = d->next.members.ids[i];
            return address ? ERR_MEMBER_ADDRESS : ERR_MEMBER_NAME;
        }
    }
    a->name = given(new->name) ? new->name : a->name;
    a->peer = given(new->peer) ? new->peer : a->peer;
    a->client = given(new->client) ? new->client : a->client;
    return same(a->peer, a->client) ? ERR_INVALID : OK;
}

static void prioritize(struct member_attributes *a, const struct change *change)
{
    if (change->sets_priority) {
        a->has_priority = change->attributes.has_priority;
        a->priority = a->has_priority ? change->attributes.priority : 0;
    }
}

/* Gives votes to the first `count` of the set, or to all. */
static void enfranchise(struct draft *d, uint64_t set, uint32_t count)
{
    for (; set != 0 && count > 0; set &= set - 1, count--) {
        d->next.attributes[__builtin_ctzll(set)].suffrage = SUFFRAGE_VOTER;
    }
}

static uint32_t votes_left(const struct draft *d)
{
    return VOTERS_MAX - (uint32_t) u64_min(VOTERS_MAX, count_with(&d->next, SUFFRAGE_VOTER));
}

static int promote_due(struct draft *d)
{
    uint32_t before = count_with(&d->next, SUFFRAGE_VOTER);
    enfranchise(d, those_with(&d->next, SUFFRAGE_STAGING) & d->ready, votes_left(d));
    uint64_t standby = those_with(&d->next, SUFFRAGE_STANDBY) & d->ready;
    uint32_t count = (uint32_t) u64_min(size_of(standby), votes_left(d));
    if (count > 0 && (count_with(&d->next, SUFFRAGE_VOTER) + count) % 2 == 0) {
        count--; /* one more to wait for, and no more failures to survive */
    }
    enfranchise(d, standby, count);
    return count_with(&d->next, SUFFRAGE_VOTER) > before ? OK : ERR_MEMBER_BEHIND;
}

static int promote(struct draft *d, uint32_t rank)
{
    struct member_attributes *a = &d->next.attributes[rank];
    if (a->suffrage == SUFFRAGE_VOTER) {
        return ERR_MEMBER_VOTES;
    }
    /* Not even by force: it may still lack its welcome, and a voter gets none. */
    if (a->invited || (d->ready & bit(rank)) == 0) {
        return ERR_MEMBER_BEHIND;
    }
    if (votes_left(d) == 0) {
        return ERR_TOO_MANY_MEMBERS;
    }
    a->suffrage = SUFFRAGE_VOTER;
    return OK;
}

static int add(struct draft *d, struct member_attributes attributes, const struct change *change)
{
    struct configuration *c = &d->next;
    uint32_t rank = c->members.count;
    if (attributes.suffrage == SUFFRAGE_VOTER || attributes.suffrage > SUFFRAGE_LEARNER) {
        return ERR_INVALID;
    }
    if (rank >= MEMBERS_MAX) {
        return ERR_TOO_MANY_MEMBERS;
    }
    if (configuration_id_max(c) == NODE_ID_MAX) {
        return ERR_LIMIT;
    }
    attributes.invited = change->kind != CHANGE_JOIN;
    attributes.moved = false;
    prioritize(&attributes, change);
    d->member = configuration_id_max(c) + 1;
    c->members.ids[c->members.count++] = d->member;
    c->keys[rank] = change->key;
    c->attributes[rank] = attributes;
    return describe(d, rank, &change->attributes);
}

static int retire(struct draft *d, uint32_t rank)
{
    struct configuration *c = &d->next;
    c->retired = (uint32_t) u64_max(c->retired, c->members.ids[rank]);
    c->members.count--;
    for (uint32_t i = rank; i < c->members.count; i++) {
        c->members.ids[i] = c->members.ids[i + 1];
        c->keys[i] = c->keys[i + 1];
        c->attributes[i] = c->attributes[i + 1];
    }
    d->ready = (d->ready & (bit(rank) - 1)) | (d->ready >> 1 & ~(bit(rank) - 1));
    ERR_IGNORE(promote_due(d)); /* as a rule nobody is */
    return count_with(c, SUFFRAGE_VOTER) > 0 ? OK : ERR_LAST_VOTER;
}

static int replace(struct draft *d, uint32_t rank, const struct change *change)
{
    struct member_attributes heir = d->next.attributes[rank];
    uint32_t voters = count_with(&d->next, SUFFRAGE_VOTER);
    int err = retire(d, rank);
    if (heir.suffrage == SUFFRAGE_VOTER) {
        /* Back to an even number, if that is what the cluster had. */
        bool even = voters % 2 == 0 && count_with(&d->next, SUFFRAGE_VOTER) < voters;
        heir.suffrage = even ? SUFFRAGE_STAGING : SUFFRAGE_STANDBY;
    }
    return err != OK ? err : add(d, heir, change);
}

static int update(struct draft *d, uint32_t rank, const struct change *change)
{
    const struct member_attributes *new = &change->attributes;
    struct member_attributes *a = &d->next.attributes[rank];
    prioritize(a, change);
    if (change->sets_priority && !given(new->name) && !given(new->peer) && !given(new->client)) {
        return OK; /* the addresses in files go on counting */
    }
    if (given(new->peer) && !same(new->peer, a->peer) && count_with(&d->next, SUFFRAGE_VOTER) > 1) {
        d->ready &= ~bit(rank); /* the others dial where it does not listen yet */
    }
    a->moved = true;
    return describe(d, rank, new);
}

static int join(struct draft *d, uint32_t rank, const struct change *change)
{
    if (!d->next.attributes[rank].invited) {
        return replace(d, rank, change);
    }
    d->next.attributes[rank].invited = false;
    d->next.keys[rank] = change->key;
    return describe(d, rank, &change->attributes);
}

static int make(struct draft *d, const struct change *change)
{
    int rank = membership_rank(&d->next.members, change->member);
    if (change->attributes.priority > PRIORITY_MAX) {
        return ERR_INVALID;
    }
    if (change->kind == CHANGE_ENGINE) {
        return OK;
    }
    if (change->kind == CHANGE_FORMAT) {
        d->next.format = (uint16_t) u64_max(d->next.format, change->format);
        return OK;
    }
    if (change->kind == CHANGE_ADD) {
        const struct member_attributes new = {.name = "",
                                              .peer = "",
                                              .client = "",
                                              .suffrage = change->attributes.suffrage};
        return add(d, new, change);
    }
    if (change->kind == CHANGE_PROMOTE && change->member == 0) {
        return promote_due(d);
    }
    if (rank < 0) {
        return ERR_MEMBER_UNKNOWN;
    }
    switch (change->kind) {
    case CHANGE_REMOVE:
        return retire(d, (uint32_t) rank);
    case CHANGE_REPLACE:
        return replace(d, (uint32_t) rank, change);
    case CHANGE_PROMOTE:
        return promote(d, (uint32_t) rank);
    case CHANGE_UPDATE:
        return update(d, (uint32_t) rank, change);
    case CHANGE_JOIN:
        return join(d, (uint32_t) rank, change);
    default:
        return ERR_INVALID;
    }
}

/* Rules. */

/* To etcd a member votes from the moment that it is added. */
static int etcd_may_add(const struct configuration *next, const struct room *before)
{
    uint64_t voters = those_with(next, SUFFRAGE_VOTER) | those_with(next, SUFFRAGE_STAGING);
    bool learner = next->attributes[next->members.count - 1].suffrage == SUFFRAGE_LEARNER;
    uint32_t started = 0;
    for (uint32_t i = 0; i < next->members.count; i++) {
        started += (voters & bit(i)) != 0 && !next->attributes[i].invited ? 1 : 0;
    }
    if (learner && count_with(next, SUFFRAGE_LEARNER) > 1) {
        return ERR_TOO_MANY_LEARNERS;
    }
    if (!learner && size_of(voters) > VOTERS_MAX) {
        return ERR_TOO_MANY_MEMBERS;
    }
    if (!learner && size_of(voters) > 2 && started <= size_of(voters) / 2) {
        return ERR_TOO_FEW_STARTED;
    }
    uint32_t with_new = size_of(voters) + (learner ? 1 : 0); /* etcd counts even a learner here */
    uint32_t needed = with_new == 2 ? 1 : with_new / 2 + 1;
    return before->ready >= needed ? OK : ERR_ROOM;
}

static int judge(const struct configuration *next, const struct change *change,
                 const struct change_report *report)
{
    if (change->kind == CHANGE_ENGINE || change->rules == RULES_FORCE ||
        (change->rules == RULES_ETCD && change->kind == CHANGE_UPDATE)) {
        return OK;
    }
    if (change->rules == RULES_ETCD && change->kind == CHANGE_ADD) {
        return etcd_may_add(next, &report->before);
    }
    bool less = change->rules == RULES_ROOM && report->after.spare < report->before.spare;
    return less || report->after.spare < 0 ? ERR_ROOM : OK;
}

int change_plan(const struct configuration *now, const struct change *change, uint64_t ready,
                struct configuration *ret_next, struct change_report *ret_report)
{
    struct draft d = {.next = *now, .ready = ready & membership_set(&now->members)};
    d.next.number++;
    d.next.engine = change->engine != 0 ? change->engine : now->engine;
    d.next.change = change->id;
    int err = now->number == CONFIGURATION_NUMBER_MAX ? ERR_LIMIT : make(&d, change);
    *ret_report = (struct change_report){d.member, room_of(now, ready), room_of(&d.next, d.ready)};
    if (err == OK &&
        (!configuration_texts_valid(&d.next) || configuration_find(now, &change->key) != 0)) {
        err = ERR_INVALID;
    }
    if (err == OK) {
        err = judge(&d.next, change, ret_report);
    }
    if (err == OK) {
        *ret_next = d.next;
    }
    return err;
}
