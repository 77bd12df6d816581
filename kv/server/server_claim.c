/*
 * server_claim.c - a node without an id asks members for one (kv/membership/join.h), and fills
 * DIR/joining with the answer (node_dir.h). It touches nothing else in the directory.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <uv.h>

#include "base/diag.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "kv/membership/join.h"
#include "kv/server/access/invitation_finder.h"
#include "kv/server/server_internal.h"

enum {
    ASK_MS = 400,          /* each member at least this often */
    TELL_MS = 2000,        /* the log says what the node waits for, first after this */
    REPEAT_MS = 60 * 1000, /* and then after this */
    LAG_MS = 2000,         /* a member learns of an invitation within this */
    NAMES_MS = 30 * 1000,  /* the name of a new machine gets this long to resolve, as in etcd */
    ALIVE_ELECTIONS = 20,  /* a member that is heard for so long is not this node's last life */
    ARENA_CHUNK = 16 * 1024,
    ARENA_MAX = 1024 * 1024,
};

struct contact {
    const char *address;
    char reason[256]; /* why its last answer was no welcome */
    bool foreign;
    bool inquires;      /* The next hello to this contact claims no address: see make_hello. */
    uint64_t in_use_ms; /* since when it says so; 0: it does not */
};

struct claim {
    struct server *server;
    const struct ticket *ticket; /* NULL: the old key is the proof */
    struct applicant applicant;
    struct invitation_finder *finder; /* NULL unless the node joins without a token */
    struct address_text invited;      /* the node's peer address, as the cluster spells it */
    struct tls_identity *key;
    struct node_path dir; /* joining/ */
    struct contact contacts[NODES_MAX];
    uint32_t contacts_count;
    uint8_t sought; /* Unless it is 0, nothing is claimed: it seeks peers without this damage. */
    uint64_t sound_votes; /* The voters that this search has found. */
    uint64_t began_ms;
    bool pending; /* a member works on it */
    bool found;   /* a member of the cluster that the ticket names has answered */
    struct peer_hello answer;
    struct welcome welcome;
    int result; /* ERR_AGAIN: none yet */
    struct error *error;
};

/* ---- Whom to ask */

static void add_contact(struct claim *c, const char *address)
{
    for (uint32_t i = 0; i < c->contacts_count; i++) {
        if (strcmp(c->contacts[i].address, address) == 0) {
            return;
        }
    }
    if (c->contacts_count < NODES_MAX) {
        c->contacts[c->contacts_count++] = (struct contact) {address, .reason = "no response yet"};
    }
}

static void add_members(struct claim *c, const struct configuration *members)
{
    for (uint32_t i = 0; members != NULL && i < members->members.count; i++) {
        const struct member_attributes *m = &members->attributes[i];
        if (strcmp(m->name, c->applicant.attributes.name) != 0) {
            add_contact(c, m->peer);
        }
    }
}

static bool is_trusted(const struct claim *c, const struct node_key *key)
{
    if (c->ticket == NULL) {
        return configuration_find(&c->server->dir.found.members, key) != 0;
    }
    return c->ticket->pins_count == 0 || ticket_pins(c->ticket, key);
}

/* ---- Answers. Each function gives ERR_AGAIN to go on, and says why in `why`. */

static int hear_foreign(const struct claim *c, struct buf *why)
{
    bool all = c->ticket != NULL;
    for (uint32_t i = 0; i < c->contacts_count; i++) {
        all = all && c->contacts[i].foreign;
    }
    text_add(why, "it is a node of another cluster, or has a new key%s",
             all ? "; correct the addresses in the token, or get a new command from "
                   "'synod member replace'"
                 : "");
    return all ? ERR_MISMATCH : ERR_AGAIN;
}

/* Looks for this node's invitation in the answer, and claims it from now on. It returns like
 * invitation_finder_ask. */
static int find_invitation(struct claim *c, struct buf *expected)
{
    struct stop_sign sign;
    struct configuration members;
    struct address_text found;
    uint32_t cursor = 0;
    if (!wire_chain_next(&c->answer, &cursor, &sign)) {
        return ERR_NOT_FOUND;
    }
    stop_sign_configuration(&sign, &members);
    const int err = invitation_finder_ask(c->finder, &members, expected, &found);
    value_unref(sign.value);
    if (err == OK && strcmp(found.text, c->applicant.attributes.peer) != 0) {
        DIAG_INFO("the cluster expects this node as %s", found.text);
        c->invited = found;
        c->applicant.attributes.peer = c->invited.text;
    }
    return err;
}

static int hear_uninvited(struct claim *c, uint64_t waited_ms, struct buf *why)
{
    struct buf expected;
    buf_init(&expected, DIAG_TEXT_MAX / 8);
    const int err = find_invitation(c, &expected);
    if (err == OK) {
        text_add(why, "it has not accepted this node as %s yet", c->applicant.attributes.peer);
    } else if (expected.size > 0) {
        text_add(why,
                 "cluster '%s' expects no new member at %s, but at %.*s; correct this node's peer "
                 "address, or that in the cluster",
                 c->answer.name, c->applicant.attributes.peer, (int) expected.size,
                 (const char *) expected.data);
    } else {
        text_add(why,
                 "cluster '%s' expects no new member at %s without a join token; run 'etcdctl "
                 "member add' with this peer address, or 'synod member add'",
                 c->answer.name, c->applicant.attributes.peer);
    }
    buf_release(&expected);
    const bool may_change = c->pending || waited_ms < (err == ERR_AGAIN ? NAMES_MS : LAG_MS);
    return err == OK || may_change ? ERR_AGAIN : ERR_MEMBER_UNKNOWN;
}

static int hear_unknown(struct claim *c, uint64_t waited_ms, struct buf *why)
{
    const struct member_attributes *self = &c->applicant.attributes;
    if (c->ticket == NULL) {
        text_add(why, "the cluster has removed or replaced this member; " REMEDY_REMOVED);
    } else if (c->ticket->pins_count > 0) {
        text_add(why,
                 "this join token was already used, or its member was removed; to start a node "
                 "that has joined, give its --data-dir; otherwise 'synod member replace %s' or "
                 "'synod member add' prints a new command",
                 self->name[0] != '\0' ? self->name : "NAME");
    } else {
        return hear_uninvited(c, waited_ms, why);
    }
    return ERR_MEMBER_UNKNOWN;
}

/* A copy that waited on would displace the original at its next restart. */
static int hear_in_use(const struct claim *c, uint64_t waited_ms, struct buf *why)
{
    uint64_t patience_us = ALIVE_ELECTIONS * c->server->options->replica.consensus.election_us;
    if (c->ticket != NULL && c->ticket->pins_count == 0) {
        return TEXT_FAIL(why, ERR_EXISTS,
                         "another member has this name or client address, or one of them is not "
                         "valid; correct --name or --client");
    }
    text_add(why,
             "this member is running elsewhere, from another copy of the directory; keep this copy "
             "stopped");
    return waited_ms * 1000 < patience_us ? ERR_AGAIN : ERR_EXISTS;
}

static int hear_insecure(const struct claim *c, struct buf *why)
{
    bool certificates = c->answer.client_security == CLIENT_SECURITY_CERTIFICATES;
    return TEXT_FAIL(
        why, ERR_INVALID,
        "this cluster %s, and this node would serve its keys %s; repeat this command "
        "with --tls-dir DIR, without plain client addresses, and with the cluster's tls "
        "settings if it has --config; "
        "the invitation is still open",
        certificates ? "requires client certificates" : "uses TLS with its clients",
        c->applicant.client_security == CLIENT_SECURITY_PLAIN ? "in plain text"
                                                              : "to clients without one");
}

static int hear(struct claim *c, struct contact *contact, struct buf *why)
{
    const struct server *s = c->server;
    uint64_t now = uv_now(s->loop);
    uint32_t since = c->ticket != NULL ? c->ticket->configuration : s->dir.found.members.number;
    if (c->answer.known < since) {
        return TEXT_FAIL(why, ERR_AGAIN, "it has not heard of configuration %u yet", since);
    }
    int err = join_hear(&c->applicant, &c->answer, &c->welcome);
    contact->in_use_ms = err != ERR_EXISTS ? 0 : contact->in_use_ms != 0 ? contact->in_use_ms : now;
    switch (err) {
    case OK:
        return OK;
    case ERR_MEMBER_UNKNOWN:
        return hear_unknown(c, now - c->began_ms, why);
    case ERR_EXISTS:
        return hear_in_use(c, now - contact->in_use_ms, why);
    case ERR_AGAIN:
        c->pending = true;
        return TEXT_FAIL(why, err, "%s",
                         c->answer.configuration.begun ? "it needs a quorum of the other members"
                                                       : "its cluster is not bootstrapped");
    case ERR_INVALID:
        return hear_insecure(c, why);
    case ERR_VERSION:
        return TEXT_FAIL(why, err,
                         "the cluster runs format %u, and this program supports formats up to %u; "
                         "repeat this command with a newer synod",
                         c->answer.format, c->applicant.format_max);
    default:
        return TEXT_FAIL(why, ERR_AGAIN, "its join response is malformed");
    }
}

/* A new state needs one peer that has a state, and a new id needs a quorum of voters. A member file
 * that is lost or outdated cannot name those, so then any member of the cluster has to do. */
static int hear_search(struct claim *c, const struct contact *contact)
{
    const struct datadir *dir = &c->server->dir;
    const struct configuration *members = &dir->found.members;
    const char *name = dir->identity.name;
    const bool outdated = dir->found.id == 0 || c->answer.known > members->number;
    const bool named = outdated && (name[0] == '\0' || strcmp(c->answer.name, name) == 0);
    const bool sound = c->answer.configuration.begun && (c->answer.damage & c->sought) == 0;
    if (!sound || (contact->foreign && !named)) {
        return ERR_AGAIN;
    }
    if (c->sought == DAMAGE_STATE) {
        return c->answer.applied > 0 ? OK : ERR_AGAIN;
    }
    if (outdated) {
        return OK;
    }
    struct membership voters;
    configuration_voters(members, &voters);
    const int rank = membership_rank(&voters, c->answer.from);
    if (rank >= 0) {
        c->sound_votes |= UINT64_C(1) << rank;
    }
    return quorum_reached(&voters, c->sound_votes) ? OK : ERR_AGAIN;
}

/* ---- The transport's callbacks. Every connection ends after the hellos. */

/* A member tells nothing to a node whose certificate lacks the host that it claims. That host may
 * only be another spelling, so every other hello after such a refusal asks without an address. */
static int make_hello(void *ctx, uint32_t to, struct buf *out)
{
    const struct claim *c = ctx;
    struct peer_hello hello;
    struct applicant applicant = c->applicant;
    if (c->contacts[to - 1].inquires) {
        applicant.attributes = (struct member_attributes) {0};
    }
    join_hello(&applicant, &hello);
    peer_trust_prove(&c->server->context, tls_identity_key(c->key), true, &hello);
    return wire_hello_encode(&hello, out);
}

static int on_hello(void *ctx, const struct transport_greeting *g, uint32_t *ret_peer,
                    struct buf *why)
{
    struct claim *c = ctx;
    struct contact *contact = &c->contacts[g->dialled - 1];
    struct node_key key;
    struct arena arena;
    (void) ret_peer;
    arena_init(&arena, ARENA_CHUNK, ARENA_MAX);
    int err = c->result == ERR_AGAIN ? wire_hello_decode(g->body, &arena, &c->answer) : ERR_CLOSED;
    const bool inquired = contact->inquires;
    if (err == OK) {
        contact->inquires = c->finder != NULL && c->answer.certificate_refused && !inquired;
        err = wire_hello_check_release(&c->answer, why);
    }
    if (err == OK) {
        err =
            peer_check_certificate(&c->server->context, g->key, &c->answer, contact->address, why);
    }
    arena_release(&arena);
    if (err != OK) {
        return err;
    }
    memcpy(key.bytes, g->key, NODE_KEY_SIZE);
    contact->foreign = !is_trusted(c, &key);
    c->found = c->found || (!contact->foreign && c->answer.configuration.begun);
    if (c->sought != 0) {
        c->result = hear_search(c, contact);
    } else if (inquired) {
        ERR_IGNORE(find_invitation(c, NULL)); /* The next hello shows whether that has helped. */
        text_add(why, "it refuses this node's certificate; its log says why");
    } else {
        c->result = contact->foreign ? hear_foreign(c, why) : hear(c, contact, why);
    }
    if (c->result != ERR_AGAIN) {
        uv_stop(c->server->loop);
    }
    if (c->result != ERR_AGAIN && c->result != OK) {
        error_add(c->error, c->result, "cannot join at %s: %.*s", contact->address, (int) why->size,
                  (const char *) why->data);
    }
    return ERR_CLOSED;
}

static void on_link(void *ctx, uint32_t peer, bool up, const char *reason)
{
    struct contact *contact = &((struct claim *) ctx)->contacts[peer - 1];
    (void) up;
    (void) snprintf(contact->reason, sizeof contact->reason, "%s", reason); /* cut */
}

/* The peers may have gone since they were seen, and the old files may be readable again. But a copy
 * of a running member has to wait for its refusal. */
static bool gives_up(const struct claim *c)
{
    bool in_use = false;
    for (uint32_t i = 0; i < c->contacts_count; i++) {
        in_use = in_use || c->contacts[i].in_use_ms != 0;
    }
    const bool waited = uv_now(c->server->loop) >= c->began_ms + REPEAT_MS;
    return c->server->process->doubt.since_us != 0 && waited && !in_use;
}

static void tell(uv_timer_t *timer)
{
    struct claim *c = timer->data;
    struct buf line;
    if (c->result == ERR_AGAIN && (c->sought != 0 || gives_up(c))) {
        c->result = ERR_TIMEOUT;
    }
    if (c->result != ERR_AGAIN) {
        uv_stop(c->server->loop);
        return;
    }
    if (c->server->process->restored && !c->found) {
        c->result = ERR_MISMATCH; /* the ticket's cluster is gone */
        uv_stop(c->server->loop);
        return;
    }
    buf_init(&line, DIAG_TEXT_MAX / 2 + sizeof c->contacts[0].reason);
    for (uint32_t i = 0; i < c->contacts_count; i++) {
        text_add(&line, "%s: %s; ", c->contacts[i].address, c->contacts[i].reason);
    }
    if (c->server->options->as_etcd && c->ticket != NULL && !c->found) {
        DIAG_WARN("found no running cluster to join; if the cluster has never run, start this "
                  "member with --initial-cluster-state=new, because the bootstrap needs every "
                  "member of --initial-cluster");
    }
    DIAG_WARN("waiting to join the cluster: %.*sthese must be the peer addresses of members, and a "
              "majority must be running; trying again",
              (int) line.size, (const char *) line.data);
    buf_release(&line);
    c->pending = false; /* another node may have taken the invitation meanwhile */
}

/* Runs the loop until there is a result or a signal. */
static int ask(struct claim *c, uint64_t tell_ms)
{
    struct server *s = c->server;
    struct transport *transport;
    struct transport_options options = s->options->transport;
    options.identity = c->key;
    options.reconnect_min_ms = u64_min(options.reconnect_min_ms, ASK_MS);
    options.reconnect_max_ms = ASK_MS;
    options.make_hello = make_hello;
    options.on_hello = on_hello;
    options.on_link = on_link;
    options.ctx = c;
    int err = transport_new(s->loop, &options, &transport, c->error);
    if (err != OK) {
        return err;
    }
    for (uint32_t i = 0; i < c->contacts_count; i++) {
        peer_dial(transport, i + 1, c->contacts[i].address);
    }
    uv_update_time(s->loop);
    c->began_ms = uv_now(s->loop);
    if (c->sought == 0) {
        s->doing = "asking to join the cluster; a majority of the members must be running";
    }
    s->timer->data = c;
    ERR_IGNORE(uv_timer_start(s->timer, tell, tell_ms, REPEAT_MS)); /* not closing */
    ERR_IGNORE(uv_run(s->loop, UV_RUN_DEFAULT));                    /* until uv_stop */
    ERR_IGNORE(uv_timer_stop(s->timer));
    transport_close(transport, NULL, NULL);
    return c->result == ERR_AGAIN ? ERR_CLOSED : c->result;
}

bool server_find_peers(struct server *s, int cause, uint64_t timeout_ms)
{
    /* Without a proof or an address, no member gives an id to this key, which is used only once. */
    uint8_t secret[TLS_SECRET_SIZE];
    if (uv_random(NULL, NULL, secret, sizeof secret, 0, NULL) != 0) {
        return false;
    }
    struct claim c = {
        .server = s,
        .applicant = {.attributes.name = s->options->self.name,
                      .format_max = s->options->replica.format_max},
        .key = tls_identity_derive(secret),
        .sought = cause == ERR_CORRUPT ? DAMAGE_LOG : DAMAGE_STATE,
        .result = ERR_AGAIN,
    };
    for (uint32_t i = 0; s->options->join != NULL && i < s->options->join->peers_count; i++) {
        add_contact(&c, s->options->join->peers[i].text);
    }
    add_members(&c, &s->dir.found.members);
    add_members(&c, s->options->replica.file);
    const int err = ask(&c, timeout_ms);
    tls_identity_free(c.key);
    return err == OK;
}

/* ---- The new directory */

/* The cluster may have taken the key of an earlier attempt, so that one stays. */
static int open_new_key(struct claim *c)
{
    const struct node_path path = node_dir_path(c->dir.text, "key");
    int err = tls_identity_open(path.text, &c->key, c->error);
    if (err == ERR_NOT_FOUND || (err == ERR_CORRUPT && c->error->number == 0)) {
        error_clear(c->error);
        (void) unlink(path.text); /* else the next call fails */
        err = tls_identity_create(path.text, c->error);
        err = err != OK ? err : tls_identity_open(path.text, &c->key, c->error);
    }
    if (err == OK) {
        c->applicant.format_max = c->server->options->replica.format_max;
        memcpy(c->applicant.key.bytes, tls_identity_key(c->key), NODE_KEY_SIZE);
    }
    return err;
}

static int fill(struct claim *c)
{
    struct server *s = c->server;
    struct node_card *card = &s->dir.card;
    struct configuration members;
    const char *dir = c->dir.text;
    uint32_t machine =
        c->ticket == NULL ? s->dir.found.identity.node : s->options->dir.identity.node;
    card->id = c->welcome.id;
    card->identity.node = machine != 0 ? machine : card->id;
    card->identity.engine = c->answer.engine;
    memcpy(card->identity.name, c->answer.name, CLUSTER_NAME_SIZE);
    card->sessions_max = c->answer.sessions_max;
    card->ticket = c->ticket == NULL ? s->dir.found.ticket : c->applicant.proof;
    stop_sign_configuration(&c->welcome.sign, &members);
    node_card_set(card, &members);
    DIAG_INFO("joined cluster '%s' as node %u (%s)", card->identity.name, card->id,
              configuration_member(&members, card->id)->name);

    server_limits_compare(s->options, &c->answer);
    datadir_plan(&s->dir, &members);
    struct node_data_options o = datadir_data_options(&s->dir);
    o.dir = dir;
    o.identity = &card->identity;
    int err = store_destroy(o.log_store, node_dir_path(dir, "log").text, NULL, c->error);
    if (err == OK) {
        err = store_destroy(o.state_store, node_dir_path(dir, "state").text, NULL, c->error);
    }
    if (err == OK) {
        err = node_data_join(&o, &c->answer.configuration, &c->welcome, c->error);
    }
    return err != OK ? err
                     : node_dir_write(dir, "members", bytes_of(card->bytes, card->size), c->error);
}

int server_claim(struct server *s, const struct ticket *ticket, struct tls_identity *proof,
                 const struct member_attributes *self, struct error *error)
{
    struct claim c = {
        .server = s,
        .ticket = ticket,
        .applicant = {.signer = datadir_signer(proof), .attributes = *self},
        .dir = node_dir_path(s->dir.path, "joining"),
        .result = ERR_AGAIN,
        .error = error,
    };
    if (ticket != NULL) { /* a node that heals is a member already */
        c.applicant.client_security = s->options->replica.client_security;
    }
    if (proof != NULL) {
        memcpy(c.applicant.proof.bytes, tls_identity_key(proof), NODE_KEY_SIZE);
    }
    for (uint32_t i = 0; ticket != NULL && i < ticket->peers_count; i++) {
        add_contact(&c, ticket->peers[i].text);
    }
    if (ticket == NULL || ticket->pins_count == 0) {
        add_members(&c, &s->dir.found.members);
        add_members(&c, s->options->replica.file);
    }
    /* A secret works once, so all that can fail here comes before it is spent. */
    int err = server_listen_try(s, self, error);
    err = err != OK ? err : node_dir_check_join(s->dir.path, error);
    err = err != OK ? err : node_data_make_dirs(c.dir.text, error);
    err = err != OK ? err : datadir_lock(&s->dir, &s->process->lock_fd, error);
    err = err != OK ? err : open_new_key(&c);
    err = err != OK ? err : node_dir_sync(s->dir.path, error);
    if (ticket != NULL && ticket->pins_count == 0) {
        c.finder = invitation_finder_new(s->loop, self->peer);
    }
    err = err != OK ? err : ask(&c, TELL_MS);
    invitation_finder_free(c.finder);
    if (err == OK) {
        err = fill(&c);
        value_unref(c.welcome.sign.value);
    } else if (s->process->restored && err == ERR_MISMATCH) {
        error_clear(error);
        s->process->join_ignored = true;
        err = OK;
    }
    tls_identity_free(c.key);
    return err;
}
