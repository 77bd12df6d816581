/*
 * sim_member.c - how a machine gets an id and loses it: what `synod serve` does around a replica.
 *
 * A machine's name and addresses are its number. A node without an id shows its claim to one
 * machine after the other, in the hellos of kv/membership/join.h.
 */
#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "lab/sim/sim_internal.h"
#include "lab/support/test_signer.h"

enum { CLAIMS_PER_ELECTION = 4, FORGED_ONE_IN = 8 };

struct member_attributes sim_attributes(uint32_t node)
{
    static const char *const peers[] = {"1:p", "2:p", "3:p", "4:p", "5:p", "6:p", "7:p"};
    static const char *const clients[] = {"1:c", "2:c", "3:c", "4:c", "5:c", "6:c", "7:c"};
    STATIC_ASSERT(ARRAY_SIZE(peers) == SCENARIO_NODES_MAX, "an address for each machine");
    return (struct member_attributes){.name = peers[node - 1],
                                      .peer = peers[node - 1],
                                      .client = clients[node - 1]};
}

uint32_t sim_node_at(const char *address)
{
    ASSERT(address[0] >= '1' && address[0] <= '0' + SCENARIO_NODES_MAX);
    return (uint32_t) (address[0] - '0');
}

struct node_key sim_ticket(const struct change *change)
{
    struct node_key ticket = {{0}};
    enc_put_u64(ticket.bytes + 8, change->rules == RULES_ETCD ? 0 : change->id);
    return ticket;
}

struct node_key sim_new_key(struct node *n)
{
    n->keys++;
    return (struct node_key){{(uint8_t) n->number, (uint8_t) n->keys, (uint8_t) (n->keys >> 8)}};
}

void sim_member_chosen(struct sim *sim, const struct node *n, const struct stop_sign *sign)
{
    struct configuration next;
    stop_sign_configuration(sign, &next);
    struct run_configuration told = {next.number, next.engine, sign->index,
                                     next.change, true,        {{0}}};
    for (uint32_t i = 0; i < next.members.count; i++) {
        const struct member_attributes *m = &next.attributes[i];
        uint32_t id = next.members.ids[i];
        uint32_t node = sim_node_at(m->peer);
        ASSERT(id <= OBSERVER_ID_MAX);
        if (told.members[node].id != 0) {
            run_fail(sim->run, "C6", "configuration %u has two members at the address of node %u",
                     next.number, node);
        }
        told.members[node] = (struct run_member){id, m->suffrage, m->invited};
        sim->homes[id] = (uint8_t) node;
        next.attributes[i] = (struct member_attributes){.invited = m->invited};
    }
    sim_format_chosen(sim, &next, sign->index);
    if (next.number > sim->newest.number) {
        sim->newest = next;
        sim->disturbed_us = u64_max(sim->disturbed_us, sim->now_us);
    }
    run_configuration(sim->run, n->number, &told);
}

/* Joining. */

void sim_invite(struct world *w, uint32_t node, const struct change *change)
{
    struct sim *sim = (struct sim *) w;
    struct node *n = &sim->nodes[node];
    n->command =
        (struct claim){.made = true, .proof = sim_ticket(change), .since = change->from + 1};
    sim_wipe(sim, n);
}

void sim_member_heal(struct sim *sim, struct node *n)
{
    const struct claim claim = {.made = true, .proof = n->key, .since = n->claim.since};
    run_node_heals(sim->run, n->number);
    sim_wipe(sim, n);
    n->claim = claim;
    sim_member_apply(sim, n);
}

static struct applicant applicant_of(struct node *n)
{
    return (struct applicant){.key = n->claim.key,
                              .proof = n->claim.proof,
                              .signer = test_signer(&n->claim.proof),
                              .attributes = sim_attributes(n->number),
                              .format_max = n->program};
}

void sim_member_apply(struct sim *sim, struct node *n)
{
    if (node_key_none(&n->claim.key)) {
        n->claim.key = sim_new_key(n);
        observer_claimed(sim->observer, &(struct observer_claim){n->claim.proof, n->claim.key});
    }
    n->id = 0;
    n->life++;
    n->applies = true;
    run_node_up(sim->run, n->number);
    sim_greet_later(sim, n, 0);
}

static void show_claim(struct sim *sim, struct node *n)
{
    const struct applicant applicant = applicant_of(n);
    struct greeting greeting = {.key = applicant.key};
    join_hello(&applicant, &greeting.hello);
    n->contact = n->contact % sim->scenario->nodes + 1;
    if (sim_greet_reaches(sim, n, n->contact)) {
        (void) sim_greet_say(sim, n, n->contact, &greeting); /* the next one comes anyway */
    }
    sim_greet_later(sim, n, sim->scenario->options[OPTION_ELECTION] / CLAIMS_PER_ELECTION);
}

static bool has_place(const struct sim *sim, const struct node_key *key)
{
    return !node_key_none(key) && configuration_find(&sim->newest, key) != 0;
}

static void hear_verdict(struct sim *sim, struct node *n, const struct greeting *answer)
{
    const struct applicant applicant = applicant_of(n);
    struct welcome welcome;
    int err = join_hear(&applicant, &answer->hello, &welcome);
    if (err == OK) {
        sim_node_stop(sim, n, false);
        sim_node_join(sim, n, &answer->hello, &welcome);
        value_unref(welcome.sign.value);
    } else if (err == ERR_MEMBER_UNKNOWN && answer->hello.known >= n->claim.since) {
        if (has_place(sim, &applicant.key) || has_place(sim, &applicant.proof)) {
            run_fail(sim->run, "R11",
                     "node %u rejects node %u, which is a member of configuration %u",
                     answer->node, n->number, sim->newest.number);
        }
        sim_node_stop(sim, n, false);
        run_node_removed(sim->run, n->number);
    } else if (err == ERR_VERSION) {
        sim_node_stop(sim, n, false);
        sim_format_refused(sim, n);
    } else if (err == ERR_MALFORMED) {
        run_fail(sim->run, "", "node %u answers a join request with %s",
                 answer->node, err_name(err));
    }
}

void sim_member_event(struct sim *sim, struct node *n, const struct event *event)
{
    if (event->kind == EVENT_DIAL) {
        show_claim(sim, n);
    } else if (event->kind == EVENT_HELLO) {
        hear_verdict(sim, n, event->object);
    }
}

/* Leaving. */

void sim_member_turn(struct sim *sim, struct node *n)
{
    const struct configuration *members = replica_members(n->replica);
    struct replica_status status;
    if (!n->table.begun || !sim->begun) {
        return; /* the founders may still begin anew, with other keys */
    }
    observer_believes(sim->observer, n->id, &n->key, members);
    if (configuration_member(members, n->id) != NULL) {
        return;
    }
    replica_status(n->replica, &status);
    if (status.removed && !n->leaves) {
        observer_removed(sim->observer, n->id);
        replica_stop(n->replica);
        n->leaves = true;
    }
    if (n->leaves && status.calls == 0 && !replica_has_output(n->replica)) {
        sim_node_stop(sim, n, false);
        run_node_removed(sim->run, n->number);
    }
}

bool sim_member_stranded(const struct sim *sim, const struct node *n)
{
    for (uint32_t i = 0; i < n->peers_count; i++) {
        const struct node *there = &sim->nodes[n->peers[i].node];
        if (there != n && there->replica != NULL && there->table.begun &&
            (sim->newest.number == 0 || configuration_member(&sim->newest, there->id) != NULL)) {
            return false;
        }
    }
    return !n->applies && !n->leaves;
}

/* Forgeries. */

/* C10: a configuration that could follow, in which the stranger is a member. */
static void forge_chain(struct sim *sim, const struct node *n, struct greeting *g)
{
    const struct signer signer = test_signer(&g->key);
    struct configuration next = *replica_members(n->replica);
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    uint32_t stranger = configuration_id_max(&next) + 1;
    uint32_t rank = next.members.count++;
    next.members.ids[rank] = stranger;
    next.keys[rank] = g->key;
    next.attributes[rank] = sim_attributes(g->node);
    next.attributes[rank].suffrage = SUFFRAGE_LEARNER;
    next.first_leader = next.number == 0 ? 1 : next.first_leader;
    next.engine = ENGINE_RAFT;
    struct stop_sign sign = {.index = observer_committed(sim->observer) + 1,
                             .epoch = epoch_first(next.number++),
                             .signer =
                                 rng_chance(&sim->fault_rng, 1, 2) ? next.first_leader : stranger};
    sign.value = value_new_config(bytes_of(bytes, configuration_encode(&next, bytes)));
    stop_sign_sign(&sign, &signer);
    g->hello.chain_size = 4 + (uint32_t) stop_sign_encode(&sign, g->hello.chain + 4);
    enc_put_u32(g->hello.chain, g->hello.chain_size - 4);
    g->hello.from = stranger;
    g->hello.known = next.number;
    g->hello.settled = next.number;
    value_unref(sign.value);
}

bool sim_member_forge(struct sim *sim, const struct node *n, const struct greeting *g,
                      struct greeting *ret_forged)
{
    bool claims = g->hello.from == 0;
    if (!n->table.begun || (claims && node_key_none(&g->hello.claim.proof)) ||
        !rng_chance(&sim->fault_rng, 1, FORGED_ONE_IN)) {
        return false;
    }
    *ret_forged = *g;
    ret_forged->key = (struct node_key){{UINT8_MAX}};
    if (!claims) {
        forge_chain(sim, n, ret_forged);
    }
    return true;
}
