/*
 * explore_member.c - who votes before and after the change.
 *
 * Real founders all vote, and a standby comes by earlier changes. Here configuration 0 stands for
 * the one that those changes have made.
 */
#include "base/assert.h"
#include "base/version.h"
#include "lab/explore/explore_internal.h"

struct configuration ex_founders(const struct explore_options *o)
{
    struct configuration c = {.members = {.count = o->nodes}, .begun = true};
    c.format = o->reserves ? FORMAT_NEWEST : 0;
    for (uint32_t rank = 0; rank < o->nodes; rank++) {
        c.members.ids[rank] = rank + 1;
        c.attributes[rank].suffrage =
            rank + o->standbys < o->nodes ? SUFFRAGE_VOTER : SUFFRAGE_STANDBY;
    }
    return c;
}

static struct change change_of(const struct explore_options *o, uint32_t node)
{
    return (struct change){.id = node,
                           .engine = o->next->id,
                           .kind = o->removed != 0    ? CHANGE_REMOVE
                                   : o->standbys != 0 ? CHANGE_PROMOTE
                                                      : CHANGE_ENGINE,
                           .rules = RULES_FORCE,
                           .member = o->removed};
}

/* Number 0: there is none. All count as ready, because safety must not depend on that. */
static struct configuration plan(const struct explore_options *o, uint32_t node)
{
    const struct configuration now = ex_founders(o);
    const struct change change = change_of(o, node);
    struct configuration next = {0};
    struct change_report report;
    ERR_IGNORE(change_plan(&now, &change, UINT64_MAX, &next, &report)); /* `next` shows it */
    return next;
}

bool explore_change_valid(const struct explore_options *o)
{
    if (o->next == NULL) {
        return o->removed == 0 && o->standbys == 0;
    }
    return o->standbys < o->nodes && plan(o, 1).number != 0;
}

void ex_members_init(struct explorer *x)
{
    const struct explore_options *o = &x->options;
    const struct configuration founders = ex_founders(o);
    ASSERT(explore_change_valid(o));
    configuration_voters(&founders, &x->voters[0]);
    for (uint32_t node = 1; node <= o->nodes && o->next != NULL; node++) {
        uint8_t bytes[CONFIGURATION_SIZE_MAX];
        struct configuration next = plan(o, node);
        configuration_voters(&next, &x->voters[1]);
        next.first_leader = ex_first_leader(x, EX_VALUE_STOP + node);
        x->values[EX_VALUE_STOP + node] =
            value_new_config(bytes_of(bytes, configuration_encode(&next, bytes)));
    }
}

bool ex_votes(const struct explorer *x, uint32_t configuration, uint32_t node)
{
    return membership_rank(&x->voters[configuration], node) >= 0;
}

uint32_t ex_first_leader(const struct explorer *x, uint64_t value)
{
    return ex_votes(x, 1, ex_stopper(value)) ? ex_stopper(value) : x->voters[1].ids[0];
}

void ex_members_found(struct ex_instance *i)
{
    const struct explore_options *o = &i->x->options;
    struct engine *old = i->c->engine;
    if (o->standbys != 0) {
        i->c->border.founders = ex_founders(o);
        i->c->border.founders.engine = o->engine->id;
        consensus_engine_new(i->c, old->protocol, &old->options, i->log)->rng = old->rng;
        old->ops->destroy(old);
    }
}

void ex_members_propose(struct ex_instance *i)
{
    const struct configuration next = plan(&i->x->options, i->node);
    if (i->x->observer != NULL) {
        const struct change change = change_of(&i->x->options, i->node);
        observer_asked(i->x->observer, &change);
    }
    i->proposed = consensus_propose_change(i->c, &next) == OK || i->proposed;
}
