/*
 * sim_greet.c - connections between nodes, as net/peer/transport makes them: each node dials every
 * peer, both ends say a hello, and the newest connection of a pair takes the place of the one
 * before.
 *
 * A hello may be old when it arrives: who sent it may be gone, and even its disk. Messages do not
 * wait for connections here; sim_network.c delivers them as soon as the receiver is up.
 */
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/sim/sim_internal.h"

enum { REDIAL_US = 50000, WHY_MAX = 4096, TOTAL_LOSS = 10000 };

void sim_greet_later(struct sim *sim, const struct node *n, uint64_t after_us)
{
    sim_push(sim, (struct event){.time_us = sim->now_us + after_us,
                                 .kind = EVENT_DIAL,
                                 .node = n->number,
                                 .life = n->life});
}

static void redial_later(struct sim *sim, const struct node *n, struct sim_peer *peer)
{
    peer->dialled = CONNECTION_DOWN;
    sim_greet_later(sim, n, REDIAL_US);
}

bool sim_greet_say(struct sim *sim, const struct node *n, uint32_t to, struct greeting *greeting)
{
    const struct link *link = &sim->links[n->number][to];
    if (sim_network_loses(sim, link)) {
        return false;
    }
    greeting->node = n->number;
    greeting->life = n->life;
    sim_push(sim, (struct event){.time_us = sim_network_arrival(sim, link),
                                 .kind = EVENT_HELLO,
                                 .node = to,
                                 .life = sim->nodes[to].life,
                                 .object = xmemdup(greeting, sizeof *greeting)});
    return true;
}

static bool apart(const struct sim *sim, uint32_t a, uint32_t b)
{
    return sim->links[a][b].state.cut || sim->links[b][a].state.cut;
}

bool sim_greet_reaches(const struct sim *sim, const struct node *n, uint32_t to)
{
    return !apart(sim, n->number, to) && sim->nodes[to].replica != NULL;
}

/* Returns false if the link loses every hello. The caller then has to dial again later. */
static bool dial(struct sim *sim, struct node *n, struct sim_peer *peer)
{
    peer->connection = ++sim->connection_number;
    peer->dialled = CONNECTION_DOWN;
    if (!sim_greet_reaches(sim, n, peer->node)) {
        return true; /* what ends that lets it dial again */
    }
    struct greeting greeting = {.key = n->key, .connection = peer->connection};
    replica_hello(n->replica, peer->id, &greeting.hello);
    if (sim_greet_say(sim, n, peer->node, &greeting)) {
        peer->dialled = CONNECTION_DIALLED;
    } else if (sim->links[n->number][peer->node].state.loss_permyriad == TOTAL_LOSS) {
        return false;
    } else {
        redial_later(sim, n, peer);
    }
    return true;
}

/* Each EVENT_DIAL dials every peer. So the links that lose everything share one, or the number of
 * events would multiply in each round. */
static void dial_all(struct sim *sim, struct node *n, bool anew)
{
    bool again = false;
    for (uint32_t i = 0; i < n->peers_count; i++) {
        if (anew || n->peers[i].dialled == CONNECTION_DOWN) {
            again |= !dial(sim, n, &n->peers[i]);
        }
    }
    if (again) {
        sim_greet_later(sim, n, REDIAL_US);
    }
}

struct sim_peer *sim_greet_peer(struct node *n, uint32_t id)
{
    for (uint32_t i = 0; i < n->peers_count; i++) {
        if (n->peers[i].id == id) {
            return &n->peers[i];
        }
    }
    return NULL;
}

void sim_greet_peers(struct sim *sim, struct node *n)
{
    struct sim_peer peers[ARRAY_SIZE(n->peers)] = {{0}};
    struct replica_status status;
    replica_status(n->replica, &status);
    ASSERT(status.peers_count <= ARRAY_SIZE(peers));
    for (uint32_t i = 0; i < status.peers_count; i++) {
        const struct replica_peer_status *p = &status.peers[i];
        const struct sim_peer *old = sim_greet_peer(n, p->id);
        peers[i] =
            old != NULL ? *old : (struct sim_peer){.id = p->id, .node = sim_node_at(p->address)};
    }
    memcpy(n->peers, peers, sizeof peers);
    n->peers_count = status.peers_count;
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) { /* it hangs up on all others */
        struct node *other = &sim->nodes[i];
        struct sim_peer *back = sim_greet_peer(other, n->id);
        if (back != NULL && back->dialled != CONNECTION_DOWN &&
            sim_greet_peer(n, other->id) == NULL) {
            redial_later(sim, other, back);
        }
    }
    sim_greet_all(sim);
    sim_network_resume(sim, n);
}

void sim_greet_again(struct sim *sim, struct node *n)
{
    dial_all(sim, n, true);
}

static bool passes_probe(const struct sim *sim, uint32_t from, uint32_t to)
{
    const struct link_state *link = &sim->links[from][to].state;
    return !link->cut && link->loss_permyriad != TOTAL_LOSS && link->clog_until_us <= sim->now_us &&
           sim->nodes[to].paused_until_us <= sim->now_us;
}

/* Only the answer to a probe travels, under the number of the connection that stands. */
void sim_greet_probe(struct sim *sim, struct node *n, uint32_t id)
{
    const struct sim_peer *peer = sim_greet_peer(n, id);
    if (peer == NULL || peer->dialled != CONNECTION_UP || !sim_greet_reaches(sim, n, peer->node)) {
        return;
    }
    if (passes_probe(sim, n->number, peer->node) && passes_probe(sim, peer->node, n->number)) {
        const struct node *other = &sim->nodes[peer->node];
        struct greeting answer = {.key = other->key,
                                  .connection = peer->connection,
                                  .answer = true};
        replica_hello(other->replica, 0, &answer.hello);
        (void) sim_greet_say(sim, other, n->number, &answer); /* It may be lost. */
    }
}

void sim_greet_redial(struct sim *sim, struct node *n, uint32_t id)
{
    struct sim_peer *peer = sim_greet_peer(n, id);
    if (peer != NULL && peer->dialled == CONNECTION_UP) {
        sim_network_break(sim, n->number, peer->node);
        redial_later(sim, n, peer);
    }
}

void sim_greet_all(struct sim *sim)
{
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        if (sim->nodes[i].replica != NULL) {
            dial_all(sim, &sim->nodes[i], false);
        }
    }
}

void sim_greet_gone(struct sim *sim, struct node *n)
{
    n->peers_count = 0;
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        for (uint32_t k = 0; k < sim->nodes[i].peers_count; k++) {
            struct sim_peer *peer = &sim->nodes[i].peers[k];
            peer->dialled = peer->node == n->number ? CONNECTION_DOWN : peer->dialled;
        }
    }
}

/* NULL: the node has closed that connection. */
static struct sim_peer *awaited(struct node *n, uint64_t connection)
{
    for (uint32_t i = 0; i < n->peers_count; i++) {
        if (n->peers[i].connection == connection && n->peers[i].dialled != CONNECTION_DOWN) {
            return &n->peers[i];
        }
    }
    return NULL;
}

static int greet(struct node *n, const struct greeting *g, uint32_t dialled)
{
    const struct sim_peer *own = sim_greet_peer(n, g->hello.from);
    struct buf why;
    buf_init(&why, WHY_MAX);
    int err = replica_greet(n->replica, &g->key, &g->hello, dialled,
                            own != NULL && own->dialled == CONNECTION_UP, &why);
    buf_release(&why);
    return err;
}

/* A hello arrives: of who dialled, or the answer to this node's. */
static void arrive(struct sim *sim, struct node *n, const struct greeting *g)
{
    struct node *from = &sim->nodes[g->node];
    struct sim_peer *peer = awaited(g->answer ? n : from, g->connection);
    struct greeting other;
    bool cut = apart(sim, n->number, g->node);
    if (cut && peer != NULL) {
        peer->dialled = CONNECTION_DOWN;
    }
    if (cut || (g->answer && peer == NULL)) {
        return;
    }
    uint32_t dialled = g->answer ? peer->id : 0;
    sim_node_enter(sim, n);
    if (sim_member_forge(sim, n, g, &other) && greet(n, &other, dialled) == OK) {
        run_fail(sim->run, "C10", "node %u accepts an unauthenticated connection", n->number);
    }
    int err = greet(n, g, dialled);
    if (!n->table.begun && g->hello.format > n->program) {
        err = ERR_VERSION; /* it only waits and says why, so its operator ends it */
    }
    if (err_is_fatal(err)) {
        sim_node_fatal(sim, n, err, "a hello");
        return;
    }
    if (!g->answer && g->hello.configuration.begun) {
        /* C13: an operator may give the order by mistake once a member has reached the node. */
        ERR_IGNORE(replica_order_begin(n->replica));
    }
    if (g->answer && err == OK && !g->refused) {
        peer->dialled = CONNECTION_UP;
        sim_network_resume(sim, n);
    } else if (g->answer) {
        redial_later(sim, n, peer);
    } else if (peer != NULL || (from->applies && from->life == g->life)) {
        other = (struct greeting){.key = n->key,
                                  .connection = g->connection,
                                  .answer = true,
                                  .refused = err != OK};
        replica_hello(n->replica, 0, &other.hello);
        if (!sim_greet_say(sim, n, g->node, &other) && peer != NULL) {
            redial_later(sim, from, peer);
        }
    }
    sim_node_leave(sim, n);
}

void sim_greet_event(struct sim *sim, struct node *n, struct event *event)
{
    if (event->kind == EVENT_DIAL) {
        dial_all(sim, n, false);
    } else {
        arrive(sim, n, event->object);
    }
}

/* How clusters begin. */

void sim_greet_table(struct sim *sim, struct node *n, const struct configuration *table)
{
    uint32_t begun = 0;
    n->table = *table;
    for (uint32_t i = 1; i <= sim->scenario->nodes && table->begun; i++) {
        const struct configuration *other = &sim->nodes[i].table;
        begun += other->begun ? 1 : 0;
        if (other->begun && !configuration_equal(other, table)) {
            run_fail(sim->run, i > scenario_founders(sim->scenario) ? "C13" : "D3",
                     "two clusters have bootstrapped: one at node %u, another at node %u",
                     i, n->number);
        }
    }
    if (table->begun) {
        sim_format_chosen(sim, table, 0);
        run_reason_gone(sim->run, n->number, REASON_WIPED);
    }
    if (begun > scenario_founders(sim->scenario) / 2) {
        sim->begun = true;
        run_begun(sim->run);
    }
}

bool sim_greet_last(const struct sim *sim, const struct node *n)
{
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        bool replaced = i <= scenario_founders(sim->scenario) && sim->nodes[i].command.made;
        if (replaced || (i != n->number && sim->nodes[i].table.begun)) {
            return false;
        }
    }
    return sim->begun;
}
