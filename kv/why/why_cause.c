/*
 * why_cause.c - see why_cause.h.
 */
#include "kv/why/why_cause.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "consensus/consensus.h"
#include "proto/live.pb-c.h"

struct group {
    const Api__ConfigurationMember *at[NODES_MAX];
    uint32_t count;
};

/* The members, as they appear to the node that got the call. */
struct scene {
    const struct why_views *views;
    struct arena *arena;
    const char *who;      /* the name of that node */
    struct group missing; /* the voters with which it cannot exchange messages */
    struct group hung;    /* the other voters whose disks hang */
    uint32_t spare;       /* A quorum remains without this many voters. */
};

/* Returns "n2", "n2 and n3", or "n2, n3 and n4". */
static const char *names_of(const struct group *g, struct arena *arena)
{
    const char *text = why_name(g->at[0], arena);
    for (uint32_t i = 1; i < g->count; i++) {
        text = text_in(arena, "%s%s%s", text, i + 1 < g->count ? ", " : " and ",
                       why_name(g->at[i], arena));
    }
    return text;
}

static bool group_has(const struct group *g, uint32_t id)
{
    for (uint32_t i = 0; i < g->count; i++) {
        if (g->at[i]->id == id) {
            return true;
        }
    }
    return false;
}

static void sort_voters(struct scene *s)
{
    const struct why_view *own = s->views->at;
    uint32_t voters = 0;
    for (size_t i = 0; i < u64_min(own->known->n_members, NODES_MAX); i++) {
        const Api__ConfigurationMember *m = own->known->members[i];
        const struct why_view *theirs = why_view_of(s->views, m->id);
        if (m->suffrage != API__CONFIGURATION_MEMBER__SUFFRAGE__VOTER) {
            continue;
        }
        voters++;
        if (!why_linked(s->views, own, m)) {
            s->missing.at[s->missing.count++] = m;
        } else if (theirs != NULL && why_error(theirs->status, CONDITION_DISK_HANGS) != NULL) {
            s->hung.at[s->hung.count++] = m;
        }
    }
    s->spare = voters == 0 ? 0 : (voters - 1) / 2;
}

/* The node is only said to be cut off from members that are known to run. */
static const char *tell_missing(const struct scene *s)
{
    bool all_run = true;
    const char *error = "";
    for (uint32_t i = 0; i < s->missing.count; i++) {
        const Api__ConfigurationMember *m = s->missing.at[i];
        if (why_view_of(s->views, m->id) == NULL) {
            all_run = false;
        }
        if (error[0] == '\0' && m->link_error[0] != '\0') {
            error = text_in(s->arena, " (%.300s: %.300s)", m->peer, m->link_error);
        }
    }
    return text_in(s->arena, "%s %s %s%s", s->who, all_run ? "is cut off from" : "cannot reach",
                   names_of(&s->missing, s->arena), error);
}

static const char *tell_own_trouble(const struct scene *s)
{
    static const enum condition troubles[] = {CONDITION_BLOCKED, CONDITION_CANNOT_READ,
                                              CONDITION_DISK_HANGS, CONDITION_LACKS_SPACE,
                                              CONDITION_STATE_LOST};
    const Api__StatusResponse *status = s->views->at->status;
    for (size_t i = 0; i < ARRAY_SIZE(troubles); i++) {
        const char *error = why_error(status, troubles[i]);
        if (error != NULL) {
            return text_in(s->arena, "at %s, %.300s", s->who, error);
        }
    }
    for (size_t i = 0; i < status->n_errors; i++) {
        if (conditions_have(CONDITIONS_CATCHING_UP, condition_in(status->errors[i]))) {
            return text_in(s->arena, "%s is %.300s", s->who, status->errors[i]);
        }
    }
    return NULL;
}

/* Explains a failure at a node that is sound itself, and in touch with a quorum. */
static const char *tell_others(const struct scene *s, const Api__ConfigurationMember *self)
{
    const struct why_quorum q = why_quorum(s->views);
    const uint32_t leader = q.leader == NULL ? 0 : q.leader->id;
    if (s->missing.count + s->hung.count > s->spare || group_has(&s->hung, leader)) {
        return text_in(s->arena,
                       s->hung.count == 1 ? "the disk of %s hangs" : "the disks of %s hang",
                       names_of(&s->hung, s->arena));
    }
    if (q.serves && group_has(&s->missing, leader)) {
        return text_in(s->arena, "%s is cut off from the leader, %s", s->who,
                       why_name(q.leader, s->arena));
    }
    if (q.serves && !self->ready) {
        return text_in(s->arena, "%s is catching up", s->who);
    }
    const char *stuck = why_error(s->views->at->status, CONDITION_STUCK);
    return stuck == NULL ? NULL : text_in(s->arena, "at %s, %.60s", s->who, stuck);
}

const Api__ConfigurationMember *why_old_data(const struct why_view *own)
{
    for (size_t i = 0; !why_has_begun(own) && i < own->known->n_members; i++) {
        const Api__ConfigurationMember *m = own->known->members[i];
        if (strstr(m->link_error, "has the data of a cluster") != NULL) {
            return m;
        }
    }
    return NULL;
}

const char *why_cause(const struct why_views *views, struct arena *arena)
{
    ASSERT(views->count > 0);
    const struct why_view *own = views->at;
    const Api__ConfigurationMember *self = why_member(own->known, own->known->node);
    if (self == NULL) {
        return NULL;
    }
    struct scene s = {.views = views, .arena = arena, .who = why_name(self, arena)};
    sort_voters(&s);
    if (!why_has_begun(own)) {
        const Api__ConfigurationMember *m = why_old_data(own);
        if (m != NULL) {
            return text_in(arena, "%s cannot bootstrap with %s: %.300s", s.who, why_name(m, arena),
                           m->link_error);
        }
        return s.missing.count == 0
                   ? why_not_begun(own)
                   : text_in(arena, "%s, but %s", why_not_begun(own), tell_missing(&s));
    }
    if (s.missing.count > s.spare) {
        return text_in(arena, "%s, so it has no quorum", tell_missing(&s));
    }
    const char *trouble = tell_own_trouble(&s);
    return trouble != NULL ? trouble : tell_others(&s, self);
}
