/* random_clients.c - see random_clients.h. */
#include "lab/random/random_clients.h"

#include <inttypes.h>

#include "lab/support/entries.h"

enum { LARGE_BYTES = 4200 }; /* Some rules of the engines apply only from 4 KiB on. */

void random_clients_init(struct random_clients *c, struct random_world *w)
{
    *c = (struct random_clients) {0};
    c->write_chance = RANDOM_ONE_OF(w, 2, 5, 15);
    c->read_chance = RANDOM_ONE_OF(w, 0, 2, 8);
    c->large_chance = RANDOM_ONE_OF(w, 0, 0, 0, 0, 0, 30);
    c->withdraw_chance = RANDOM_ONE_OF(w, 0, 0, 0, 5);
}

void random_clients_release(struct random_clients *c)
{
    for (uint32_t i = 0; i < RANDOM_WRITES_KEPT; i++) {
        value_unref(c->recent[i].value);
    }
}

void random_clients_propose(struct random_clients *c, struct random_world *w, struct random_node *n)
{
    if (!consensus_can_propose(n->engine.consensus)) {
        return;
    }
    struct value *value =
        value_numbered(++c->calls, random_percent(w, c->large_chance) ? LARGE_BYTES : 8);
    struct random_write *write = &c->recent[c->calls % RANDOM_WRITES_KEPT];
    value_unref(write->value);
    *write = (struct random_write) {.value = value, .node = n};
    struct command command;
    for (size_t cursor = 0; value_next(value, &cursor, &command);) {
        uint64_t name = observer_submit(w->checker, command.tag, command.payload);
        write->checked = observer_write_begins(w->checker, n->id, name);
    }
    random_say(w, "node %u: propose %08" PRIx32, n->id, value->crc);
    ERR_IGNORE(consensus_propose(random_tick(w, n), value)); /* The tick may have deposed it. */
}

void random_clients_withdraw(struct random_clients *c, struct random_world *w)
{
    struct random_write *write = &c->recent[random_below(w, RANDOM_WRITES_KEPT)];
    if (write->value != NULL) {
        random_say(w, "node %u: withdraw %08" PRIx32, write->node->id, write->value->crc);
        (void) consensus_withdraw(write->node->engine.consensus, write->value);
        observer_write_ends(w->checker, write->checked, ERR_TIMEOUT);
        value_unref(write->value);
        write->value = NULL;
    }
}

void random_clients_read(struct random_clients *c, struct random_world *w, struct random_node *n)
{
    random_say(w, "node %u: read", n->id);
    ERR_IGNORE(consensus_read(random_tick(w, n), ++c->calls)); /* It may know no leader. */
}
