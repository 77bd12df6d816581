/*
 * replica_greet.c - the first word on every connection: who may connect, what is said to those who
 * may not, and how the cluster begins (kv/membership/formation.h).
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash/hash.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "kv/membership/join.h"
#include "kv/replica/replica_internal.h"

void replica_hello(const struct replica *r, uint32_t to, struct peer_hello *ret_hello)
{
    *ret_hello = (struct peer_hello){
        .format = replica_format(r),
        .format_max = r->options.format_max,
        .from = r->self,
        .to = to,
        .incarnation = r->options.incarnation,
        .start = hash64_mix(r->options.consensus.seed, r->options.incarnation),
        .engine = engine_number(r->options.engine),
        .sessions_max = r->options.state.sessions_max,
        .first_revision = r->options.first_revision,
        .applied = state_applied(r->state),
        .hash = replica_state_hash(r),
        .members = r->options.consensus.members,
        .configuration = r->formation.table,
        .known = r->roster.newest.number,
        .settled = r->roster.settled,
        .verdict = to == 0 ? r->verdict : CLAIM_PENDING,
        .client_security = r->options.client_security,
    };
    (void) snprintf(ret_hello->name, sizeof ret_hello->name, "%s", r->options.name); /* it fits */
    const struct peer *peer = replica_peer(r, to);
    if (ret_hello->verdict == CLAIM_WELCOME) {
        (void) wire_chain_add(ret_hello, &r->roster.sign); /* it fits */
    } else if (to == 0 || (peer != NULL && peer->start != 0)) {
        replica_chain_tell(r, to == 0 ? r->dialler_known : peer->known, ret_hello);
    }
}

static const char *engine_text(uint8_t id)
{
    const struct engine_ops *engine = engine_by_id(id);
    return engine == NULL ? "unknown" : engine_name(engine);
}

/* Is each end where the configuration of the other one has it? */
static int check_places(const struct replica *r, const struct peer_hello *h, uint32_t dialled,
                        struct buf *why)
{
    const char *remedy =
        h->known == 0 && r->roster.newest.number == 0
            ? "correct the addresses in the configuration"
            : "that passes if one has replaced the other; else correct the addresses";
    if (dialled != 0 && h->from != dialled) {
        return TEXT_FAIL(why, ERR_MISMATCH, "node %u answers at the address of node %u; %s",
                         h->from, dialled, remedy);
    }
    if (h->to != 0 && h->to != r->self) {
        return TEXT_FAIL(why, ERR_MISMATCH,
                         "node %u dialled node %u and reached this node, which is node %u; %s",
                         h->from, h->to, r->self, remedy);
    }
    if (h->from == r->self) {
        return TEXT_FAIL(why, ERR_MISMATCH,
                         "another node runs as node %u, too; start each node with an id of its own",
                         h->from);
    }
    return OK;
}

/* Do the two configurations describe one cluster? */
static int check_files(const struct replica *r, const struct peer_hello *h, struct buf *why)
{
    const struct membership *members = &r->options.consensus.members;
    char theirs[MEMBERSHIP_TEXT_SIZE];
    char ours[MEMBERSHIP_TEXT_SIZE];
    if (strcmp(h->name, r->options.name) != 0) {
        text_add(why,
                 "node %u belongs to cluster '%s', this node to '%s'; correct the "
                 "addresses or the name in the configuration",
                 h->from, h->name, r->options.name);
    } else if (!membership_equal(&h->members, members)) {
        text_add(why,
                 "node %u lists members %s, this node lists %s; give all nodes the "
                 "same configuration",
                 h->from, membership_text(&h->members, theirs), membership_text(members, ours));
    } else if (membership_rank(members, h->from) < 0 &&
               (h->known == 0 || !r->formation.table.begun)) {
        text_add(why, "node %u is not among the members %s", h->from,
                 membership_text(members, ours));
    } else if (h->engine != engine_number(r->options.engine) &&
               h->configuration.begun == r->formation.table.begun) {
        /* Else one of the two has lost its data, and must be told that. */
        text_add(why, "node %u runs engine %s, this node %s; give all nodes the same configuration",
                 h->from, engine_text(h->engine), engine_name(r->options.engine));
    } else if (h->sessions_max != r->options.state.sessions_max) {
        text_add(why,
                 "node %u has limits.sessions_max %u, this node %u; give all nodes "
                 "the same configuration",
                 h->from, h->sessions_max, r->options.state.sessions_max);
    } else if (h->first_revision != r->options.first_revision && !h->configuration.begun &&
               !r->formation.table.begun) {
        text_add(why,
                 "node %u has first revision %" PRIu64 ", this node %" PRIu64
                 "; give all nodes the same --first-revision",
                 h->from, u64_max(h->first_revision, 1), u64_max(r->options.first_revision, 1));
    } else {
        return OK;
    }
    return ERR_MISMATCH;
}

/* Founders begin with one state: none, or that of one snapshot file. A restore puts the checksum of
 * the file in the place of the state hash. */
static int check_origin(const struct replica *r, const struct peer_hello *h, struct buf *why)
{
    bool restored = r->formation.restored;
    if (r->formation.table.begun) {
        return OK;
    }
    if (h->configuration.begun) {
        if (!restored || configuration_find(&h->configuration, &r->options.key) != 0) {
            return OK;
        }
        text_add(why,
                 "node %u belongs to a cluster that has begun, and this node was "
                 "restored to found a new one; to keep that cluster, run 'synod "
                 "member replace' for this node; to give it up, stop all its nodes",
                 h->from);
    } else if (restored != (h->applied != 0) || r->stateless) {
        text_add(why,
                 "a founder was restored from a snapshot, but node %u is empty; stop "
                 "that node, and give it the same file with 'synod snapshot restore'",
                 restored && !r->stateless ? h->from : r->self);
    } else if (restored && h->hash != replica_state_hash(r)) {
        text_add(why,
                 "node %u was restored from a snapshot whose hash begins with %016" PRIx64 ", this "
                 "node from %016" PRIx64 "; restore all founders from one file",
                 h->from, h->hash, replica_state_hash(r));
    } else {
        return OK;
    }
    return ERR_MISMATCH;
}

/* A node that has not begun writes down what others show, and believes it for ever. */
static int check_table(const struct replica *r, const struct node_key *key,
                       const struct peer_hello *h, struct buf *why)
{
    const struct configuration *table = &h->configuration;
    const struct node_key *own = configuration_key(table, h->from); /* later members have none */
    if (table->members.count == 0 ||
        (membership_equal(&table->members, &h->members) &&
         table->cluster_id == configuration_id(table, r->options.name) &&
         (own == NULL || node_key_equal(own, key)))) {
        return OK;
    }
    return TEXT_FAIL(why, ERR_MISMATCH,
                     "node %u shows a table of the members that contradicts itself; correct "
                     "its address in the configuration",
                     h->from);
}

/* D3. `at`: a node that has begun, and how far it is. */
static void comes_empty(struct buf *why, uint32_t empty, uint32_t at, uint64_t index,
                        const char *meaning)
{
    text_add(why,
             "node %u comes empty to a cluster that has data (node %u is at index %" PRIu64 ")%s",
             empty, at, index, meaning);
}

/* Is this the disk that the id names? */
static int check_member(const struct replica *r, const struct node_key *key,
                        const struct peer_hello *h, struct buf *why)
{
    const struct configuration *table = &r->formation.table;
    if (h->configuration.begun && h->configuration.cluster_id != table->cluster_id) {
        return TEXT_FAIL(why, ERR_MISMATCH,
                         "node %u belongs to another cluster that is called '%s' (%016" PRIx64 ", "
                         "this is %016" PRIx64 "); correct the addresses in the configuration",
                         h->from, h->name, h->configuration.cluster_id, table->cluster_id);
    }
    const struct peer *peer = replica_peer(r, h->from);
    if (peer == NULL) {
        bool removed = h->from <= r->roster.newest.retired &&
                       configuration_member(&r->roster.newest, h->from) == NULL;
        return TEXT_FAIL(why, ERR_MISMATCH, "node %u is no member of configuration %u: %s", h->from,
                         r->roster.newest.number,
                         removed ? "it was removed; stop it"
                                 : "this node has yet to learn of a later one");
    }
    if (!node_key_equal(peer->key, key)) {
        comes_empty(why, h->from, r->self, state_applied(r->state),
                    ", or a stranger uses its id: the members know it by another key");
        return ERR_MISMATCH;
    }
    return OK;
}

/* Is this the process that lives at the member's address? Another one was started from a copy of
 * its directory, and each would break what the other has promised. */
static int check_copy(const struct peer *peer, const struct peer_hello *h, struct buf *why)
{
    if (h->start == peer->start) {
        return OK;
    }
    return TEXT_FAIL(why, ERR_MISMATCH,
                     "node %u runs twice, from two copies of its data directory: one answers "
                     "at its address, another one dials this node; stop the one that dials",
                     h->from);
}

/* C13: has this node's cluster begun without the disk that it has now? A member that dials in is
 * believed, whichever id it expects here: this node's file may list none of today's members. For a
 * founder that answers in the first configuration, formation_hear decides. */
static bool comes_late(const struct replica *r, const struct peer_hello *h, uint32_t dialled)
{
    const struct configuration *table = &h->configuration;
    bool exists = dialled != 0
                      ? h->known > 0
                      : table->begun && table->cluster_id == configuration_id(table, h->name);
    return !r->formation.table.begun && !r->formation.restored && exists &&
           strcmp(h->name, r->options.name) == 0 && configuration_find(table, &r->options.key) == 0;
}

static int fail_empty(struct replica *r, const struct peer_hello *h, struct buf *why)
{
    replica_mark(r, MARK_REPLICA_EMPTY);
    comes_empty(why, r->self, h->from, h->applied,
                ": its disk is not mounted, or it lost its data, and with it its votes and "
                "promises");
    r->fatal = ERR_EMPTY;
    return ERR_EMPTY;
}

/* What counts even if the connection is refused: one of the two may have old members. */
static void exchange_rosters(struct replica *r, const struct node_key *key,
                             const struct peer_hello *h)
{
    replica_chain_hear(r, h);
    const struct peer *peer = replica_peer(r, h->from);
    if (peer != NULL && node_key_equal(peer->key, key)) {
        replica_settled_hear(r, h->settled);
    }
    if (h->configuration.cluster_id == r->formation.table.cluster_id) {
        r->dialler_known = h->known;
    }
}

/* A program that is too old does not spend its secret, nor does a node that would let clients in
 * more easily than this one (C14). */
static int greet_claim(struct replica *r, const struct node_key *key, const struct peer_hello *h,
                       uint32_t dialled, struct buf *why)
{
    int err = replica_format_greet(r, h, why);
    if (err != OK) {
        return err;
    }
    bool judged = dialled == 0 && join_secure(h->client_security, r->options.client_security);
    r->verdict = (uint8_t) (judged ? replica_admit(r, key, &h->claim) : CLAIM_PENDING);
    return TEXT_FAIL(why, ERR_AGAIN, "the node there has no id yet: it asks to join");
}

int replica_greet(struct replica *r, const struct node_key *key, const struct peer_hello *hello,
                  uint32_t dialled, bool reached, struct buf *why)
{
    r->dialler_known = UINT32_MAX;
    r->verdict = CLAIM_PENDING;
    if (hello->from == 0) {
        return greet_claim(r, key, hello, dialled, why);
    }
    if (comes_late(r, hello, dialled)) {
        return fail_empty(r, hello, why);
    }
    exchange_rosters(r, key, hello);
    if (r->fatal == ERR_FORKED && configuration_forced(&r->roster.newest)) {
        return TEXT_FAIL(why, ERR_FORKED, "the cluster was repaired without node %u", r->self);
    }
    int err = replica_format_greet(r, hello, why);
    if (err == OK) {
        err = check_places(r, hello, dialled, why);
    }
    if (err == OK) {
        err = check_files(r, hello, why);
    }
    if (err == OK) {
        err = check_origin(r, hello, why);
    }
    if (err == OK) {
        err = check_table(r, key, hello, why);
    }
    if (err != OK) {
        return err;
    }
    struct peer *peer = replica_peer(r, hello->from);
    if (dialled != 0 && peer != NULL) {
        peer->known = hello->known;
        peer->start = hello->start;
        peer->resident = hello->incarnation;
        peer->format_max = hello->format_max;
    }
    if (!r->formation.table.begun) {
        r->dirty = true;
        if (dialled != 0) {
            formation_knows(&r->formation, hello->from, hello->format_max);
        }
        err = formation_hear(&r->formation, hello->from, key, &hello->configuration, dialled != 0);
        /* It may still come with a new disk, whose incarnations begin at 1. */
        return err == OK ? OK : fail_empty(r, hello, why);
    }
    err = check_member(r, key, hello, why);
    if (err == OK && dialled == 0 && reached) {
        err = check_copy(peer, hello, why);
    }
    if (err != OK) {
        return err;
    }
    if (dialled != 0) {
        peer->incarnation = u64_max(peer->incarnation, hello->incarnation);
        r->gossip_at_us = r->now_us; /* the sooner it speaks, the sooner it is spoken to */
    }
    replica_state_compare(r, peer, hello->applied, hello->hash);
    return OK;
}

bool replica_resides(const struct replica *r, uint32_t peer, uint64_t incarnation)
{
    const struct peer *p = replica_peer(r, peer);
    return p != NULL && p->resident == incarnation;
}

/* Every node has the founders' table, also one that joins or has lost its state. Only a state
 * that is empty, or still as a restore has left it, is below the first revision. */
void replica_state_begin(struct replica *r)
{
    const struct configuration *table = &r->formation.table;
    if (table->begun && (int64_t) table->first_revision > state_revision(r->state)) {
        state_begin_at(r->state, (int64_t) table->first_revision);
    }
}

void replica_configured(struct replica *r)
{
    bool agreed = r->formation.table.members.count > 0;
    bool all = formation_awaited(&r->formation) == 0;
    formation_written(&r->formation);
    replica_state_begin(r);
    replica_roster_init(r, NULL);
    if (r->formation.table.begun && !all) {
        replica_mark(r, MARK_REPLICA_TABLE_TAKEN);
    } else if (!r->formation.table.begun && agreed) {
        replica_mark(r, MARK_REPLICA_TABLE_AGAIN);
    }
    r->dirty = true;
}

int replica_order_begin(struct replica *r)
{
    r->dirty = true;
    return formation_order(&r->formation);
}

enum formation_phase replica_phase(const struct replica *r)
{
    return formation_phase(&r->formation);
}
