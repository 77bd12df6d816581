/*
 * server_members.c - the pump follows the members of the cluster: whom it dials, what the log says
 * about changes, and the card (node_dir.h).
 */
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "kv/server/server_internal.h"

/* ---- Peers */

struct server_peer *server_peer(struct server *s, uint32_t id)
{
    for (size_t i = 0; i < ARRAY_SIZE(s->peers); i++) {
        if (s->peers[i].id == id) {
            return &s->peers[i];
        }
    }
    return NULL;
}

const char *server_node_name(struct server *s, uint32_t id)
{
    const struct server_peer *p = server_peer(s, id);
    return id == s->dir.data.id ? s->name : p != NULL ? p->name : "removed";
}

void server_dial(struct transport *t, uint32_t id, const char *address)
{
    struct address_text host;
    struct transport_peer peer = {.id = id, .host = host.text};
    if (address_split(address, &host, &peer.port) == OK) {
        ERR_IGNORE(transport_add_peer(t, &peer)); /* it is new */
    } else {
        DIAG_WARN("no address is known for node %u; list it in the configuration file", id);
    }
}

static bool stays(const struct server_peer *p, const struct replica_status *status)
{
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].id == p->id) {
            return strcmp(status->peers[i].address, p->address.text) == 0;
        }
    }
    return false;
}

void server_members_dial(struct server *s)
{
    struct replica_status status;
    replica_status(s->replica, &status);
    for (struct server_peer *p = s->peers; p < s->peers + ARRAY_SIZE(s->peers); p++) {
        if (p->id != 0 && !stays(p, &status)) {
            transport_remove_peer(s->transport, p->id);
            *p = (struct server_peer){0};
        }
    }
    for (uint32_t i = 0; i < status.peers_count; i++) {
        const struct replica_peer_status *now = &status.peers[i];
        struct server_peer *p = server_peer(s, now->id);
        if (p == NULL) {
            p = server_peer(s, 0);
            ASSERT(p != NULL);
            p->id = now->id;
            (void) snprintf(p->address.text, ADDRESS_TEXT_SIZE, "%s", now->address); /* it fits */
            if (!now->leaving || now->address[0] != '\0') {
                server_dial(s->transport, p->id, now->address);
            }
        }
        (void) snprintf(p->name, sizeof p->name, "%s", now->name); /* it fits */
        p->leaving = now->leaving;
    }
}

/* ---- What the log says */

/* Whether the node may already listen at an address that has changed from `was` to `is`. */
static bool listens(const char *listen, const char *was, const char *is)
{
    return strcmp(was, is) == 0 || (listen[0] != '\0' && strcmp(listen, was) != 0);
}

static void log_member(const struct server *s, uint32_t id, const struct member_attributes *was,
                       const struct member_attributes *is)
{
    bool votes = is->suffrage == SUFFRAGE_VOTER;
    if (was == NULL || was->invited != is->invited) {
        DIAG_INFO("node %u (%s, %s) %s", id, is->name, is->peer,
                  is->invited ? "is invited"
                  : votes     ? "has joined, and votes"
                              : "has joined as an observer");
    } else if (votes && was->suffrage != SUFFRAGE_VOTER) {
        DIAG_INFO("node %u (%s) is promoted: it votes", id, is->name);
    } else if (strcmp(was->peer, is->peer) != 0 || strcmp(was->client, is->client) != 0) {
        DIAG_INFO("node %u (%s) has moved: peers reach it at %s, clients at %s", id, is->name,
                  is->peer, is->client);
        if (id == s->dir.data.id &&
            (!listens(s->options->listen_peer, was->peer, is->peer) ||
             !listens(s->options->listen_client, was->client, is->client))) {
            DIAG_WARN("this node still listens where it did; restart it at its new addresses");
        }
    }
}

static void log_change(const struct server *s, const struct configuration *old,
                       const struct configuration *now)
{
    for (uint32_t i = 0; i < old->members.count; i++) {
        if (configuration_member(now, old->members.ids[i]) == NULL) {
            DIAG_INFO("node %u (%s) is removed", old->members.ids[i], old->attributes[i].name);
        }
    }
    for (uint32_t i = 0; i < now->members.count; i++) {
        uint32_t id = now->members.ids[i];
        log_member(s, id, configuration_member(old, id), &now->attributes[i]);
    }
}

static void log_file(const struct configuration *file, const struct configuration *now)
{
    char listed[MEMBERSHIP_TEXT_SIZE];
    char real[MEMBERSHIP_TEXT_SIZE];
    if (file != NULL && !membership_equal(&file->members, &now->members)) {
        DIAG_INFO("the file lists members %s, which counts only for a new cluster; this node goes "
                  "on with members %s, as its data says; see 'synod help member'",
                  membership_text(&file->members, listed), membership_text(&now->members, real));
    }
}

/* ---- The card */

void server_members_note(struct server *s)
{
    const struct configuration *now = replica_members(s->replica);
    struct node_card *card = &s->dir.card;
    bool first = card->id == 0;
    if ((!first && now->number == card->members.number) ||
        configuration_key(now, s->dir.data.id) == NULL) {
        return;
    }
    if (first) {
        log_file(s->options->replica.file, now);
    } else {
        log_change(s, &card->members, now);
    }
    if (s->options->dir.create && !s->options->unasked &&
        s->options->replica.consensus.members.count == 1 && card->members.members.count <= 1 &&
        now->members.count > 1) {
        DIAG_WARN("do not start this node with --init again: its file lists only itself, so on an "
                  "empty disk it would begin a second cluster");
    }
    card->id = s->dir.data.id;
    card->identity = *logstore_identity(s->dir.data.log);
    card->sessions_max = s->dir.machine.sessions_max;
    card->ticket = s->dir.found.ticket;
    node_card_set(card, now);
    if (!first || !bytes_equal(bytes_of(card->bytes, card->size),
                               bytes_of(s->dir.found.bytes, s->dir.found.size))) {
        s->dir.card_due = true;
    }
}
