/*
 * server_heal.c - what a node does that cannot serve from its data directory: it joins by the token
 * in its command, or heals by its old key, or says what somebody must do (docs/members.md).
 */
#include <stdio.h>
#include <string.h>

#include "base/diag.h"
#include "base/mem.h"
#include "base/text.h"
#include "kv/datadir/node_evidence.h"
#include "kv/datadir/node_move.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_dir.h"
#include "kv/membership/heal.h"
#include "kv/server/server_internal.h"

bool server_ticket_unspent(const struct server *s)
{
    const struct ticket *ticket = s->options->join;
    if (ticket == NULL || ticket->pins_count == 0) {
        return false;
    }
    struct tls_identity *proof = tls_identity_derive(ticket->secret);
    bool spent = memcmp(tls_identity_key(proof), s->found.ticket.bytes, NODE_KEY_SIZE) == 0;
    tls_identity_free(proof);
    return !spent;
}

static bool is_volatile(const struct server_options *o)
{
    return strcmp(o->log_store, "memory") == 0 || strcmp(o->state_store, "memory") == 0;
}

static int join(struct server *s, struct buf *error)
{
    const struct ticket *ticket = s->options->join;
    if (is_volatile(s->options)) {
        return TEXT_FAIL(error, ERR_INVALID,
                         "a node that joins needs a disk; remove storage.log and "
                         "storage.state from its configuration");
    }
    struct tls_identity *proof =
        ticket->pins_count > 0 ? tls_identity_derive(ticket->secret) : NULL;
    int err = server_claim(s, ticket, proof, &s->options->self, error);
    tls_identity_free(proof);
    return err;
}

/* ---- Healing */

/* Whether the directory holds this node's log, as far as its damage lets anybody tell. Healing
 * would take away the files of a disk that was mounted there by mistake. */
static bool is_own_log(const char *path, const struct identity *own)
{
    const struct logstore_options options = {.read_only = true, .condemned = true};
    struct logstore *log = NULL;
    if (logstore_open(store_by_name("segments"), path, &options, &log, NULL) != OK) {
        return node_dir_has(path, "SEGMENTS") || node_dir_has(path, "CURRENT");
    }
    const struct identity *found = logstore_identity(log);
    bool is_own = found->node == own->node && strcmp(found->name, own->name) == 0;
    logstore_close(log);
    return is_own;
}

/* Loads the node's old key into s->key. Returns whether that is the key of its member file. */
static bool load_old_key(struct server *s)
{
    const struct node_card *card = &s->found;
    tls_identity_free(s->key);
    s->key = NULL;
    return tls_identity_peek(node_dir_path(s->options->data_dir, "key").text, &s->key, NULL) ==
               OK &&
           memcmp(tls_identity_key(s->key), configuration_key(&card->members, card->id),
                  NODE_KEY_SIZE) == 0;
}

static struct heal_facts state_facts(const struct server_options *o)
{
    return (struct heal_facts){.cause = ERR_STATE_DAMAGED,
                               .automatic = o->heal,
                               .evidence_count = node_dir_count(o->data_dir, "damaged-")};
}

/* Unless the result says that the key or the member file is lost, s->key is the node's old key. */
static struct heal_facts log_facts(struct server *s, int cause)
{
    const struct server_options *o = s->options;
    const struct node_card *card = &s->found;
    const struct node_path log = node_dir_path(o->data_dir, "log");
    struct heal_facts facts = state_facts(o);
    facts.cause = cause;
    if (card->id == 0) {
        facts.member_file_lost = true;
        facts.voters = o->replica.file == NULL ? 0 : o->replica.file->members.count;
        return facts;
    }
    facts.voters = heal_voters(&card->members, card->id);
    facts.key_lost = !load_old_key(s);
    facts.in_memory = is_volatile(o);
    /* A mount point without its disk is an empty directory. */
    facts.log_unmounted = node_dir_has(o->data_dir, "log") &&
                          (!node_dir_has(log.text, ".") || store_dir_is_vacant(log.text));
    facts.log_foreign = node_move_is_elsewhere(log.text) && !is_own_log(log.text, &card->identity);
    return facts;
}

/* Appends the command that gives the member a new disk. */
static void advise(const struct server *s, struct buf *error)
{
    const struct server_options *o = s->options;
    const struct node_card *card = &s->found;
    const struct configuration *c = card->id != 0 ? &card->members : o->replica.file;
    const char *name = card->id != 0 ? configuration_member(c, card->id)->name : o->self.name;
    uint32_t named = 0;
    text_add(error, "; run 'synod member replace %s", name[0] != '\0' ? name : "NAME");
    for (uint32_t i = 0; c != NULL && i < c->members.count && named < VOTERS_MAX; i++) {
        const struct member_attributes *m = &c->attributes[i];
        if (!m->invited && strcmp(m->name, name) != 0) {
            text_add(error, "%s%s%s", named++ == 0 ? " --endpoints " : ",",
                     o->api.tls ? "https://" : "", m->client);
        }
    }
    text_add(error,
             "' and then, with this --data-dir, the command that it prints, or " REMEDY_COPY);
}

void server_heal_cut_remedy(int cause, struct buf *error)
{
    const char *from = cause == ERR_STATE_DAMAGED ? "; " : "; " REMEDY;
    const uint8_t *remedy = memmem(error->data, error->size, from, strlen(from));
    buf_truncate(error, remedy == NULL ? error->size : (size_t) (remedy - error->data));
}

static int heal(struct server *s, int cause, struct buf *error)
{
    const struct node_card *card = &s->found;
    struct buf refusal;
    const struct heal_facts facts = log_facts(s, cause);
    const struct heal_decision decision = heal_decide(&facts);
    if (decision.action == HEAL_STOP) {
        return cause;
    }
    server_heal_cut_remedy(cause, error);
    if (facts.voters == 2) {
        DIAG_WARN("this node was one of two voters, and the other one alone cannot replace it; "
                  "unless a third has come since, " REMEDY_COPY
                  "; without one, " REMEDY_REPAIR);
    } else if (decision.action == HEAL_NEEDS_COPY) {
        return TEXT_FAIL(error, cause,
                         "; the cluster has no other voter: " REMEDY_ALONE);
    }
    if (decision.action == HEAL_ASK) {
        text_add(error, "; this node does not heal itself, because %s", decision.obstacle);
        advise(s, error);
        return cause;
    }
    DIAG_ERROR("%.*s", (int) error->size, (const char *) error->data);
    DIAG_WARN("healing: node %u asks for a new id, and keeps its data until it has one", card->id);
    if (facts.voters > 2) {
        DIAG_INFO("if most voters are damaged or gone, none can heal; then " REMEDY_REPAIR);
    }
    buf_init(&refusal, DIAG_TEXT_MAX);
    int err =
        server_claim(s, NULL, s->key, configuration_member(&card->members, card->id), &refusal);
    if (err == OK) {
        node_evidence_mark(s->options->data_dir, s->options->data_dir);
    }
    if (refusal.size > 0) {
        text_add(error, "; %.*s", (int) refusal.size, (const char *) refusal.data);
    }
    buf_release(&refusal);
    return err;
}

/* A damaged log cannot say that the command names another node's directory. */
static int check_owner(const struct server *s, struct buf *error)
{
    const struct identity *have = &s->found.identity;
    if (s->found.id == 0 ||
        (have->node == s->identity.node && strcmp(have->name, s->identity.name) == 0)) {
        return OK;
    }
    buf_clear(error);
    return server_not_ours(s, configuration_member(&s->found.members, s->found.id)->name,
                           have->name, error);
}

/* The node was stopped while it healed, and the cluster may have made the change. */
static int heal_on(struct server *s, int cause, struct buf *error)
{
    const struct node_card *card = &s->found;
    struct buf refusal;
    const struct heal_facts facts = log_facts(s, cause);
    if (!node_dir_has(s->options->data_dir, "joining/key") || heal_obstacle(&facts) != NULL) {
        return cause;
    }
    buf_init(&refusal, DIAG_TEXT_MAX);
    int err =
        server_claim(s, NULL, s->key, configuration_member(&card->members, card->id), &refusal);
    if (err != ERR_MEMBER_UNKNOWN) {
        buf_clear(error);
        ERR_IGNORE(buf_append_bytes(error, buf_bytes(&refusal)));
    }
    buf_release(&refusal);
    return err;
}

bool server_heal_rebuilds(const struct server_options *o)
{
    const struct heal_facts facts = state_facts(o);
    return heal_decide(&facts).action == HEAL_REBUILD;
}

/* The log is sound, so the node keeps its id (docs/state-transfer.md). */
static int rebuild(const struct server *s, struct buf *error)
{
    const char *dir = s->options->data_dir;
    const struct heal_facts facts = state_facts(s->options);
    const struct heal_decision decision = heal_decide(&facts);
    node_data_cut_advice(error);
    if (decision.action != HEAL_REBUILD) {
        return TEXT_FAIL(error, ERR_STATE_DAMAGED,
                         "; this node does not rebuild its state by itself, because %s; run "
                         "'touch %s/rebuild' and start it again, or " REMEDY_COPY,
                         decision.obstacle, dir);
    }
    DIAG_ERROR("%.*s; this node keeps its id and its log, and rebuilds the state",
               (int) error->size, (const char *) error->data);
    buf_clear(error);
    return node_dir_write(dir, "rebuild", bytes_str("The state is damaged.\n"), error);
}

void server_heal_foretell(struct server *s, int cause, struct buf *out)
{
    const struct heal_facts facts =
        cause == ERR_STATE_DAMAGED ? state_facts(s->options) : log_facts(s, ERR_CORRUPT);
    const struct heal_decision decision = heal_decide(&facts);
    bool asks = decision.action == HEAL_ASK;
    if (cause == ERR_STATE_DAMAGED) {
        text_add(out,
                 "The log is sound. Start the node: it keeps its id, and rebuilds the "
                 "state.\n%s %s, first run 'touch %s/rebuild'",
                 asks ? "As" : "If", asks ? decision.obstacle : "node.heal is ask",
                 s->options->data_dir);
    } else if (decision.action == HEAL_NEEDS_COPY) {
        text_add(out, "The cluster has no other voter: " REMEDY_ALONE);
    } else if (facts.voters == 2) {
        text_add(out, "The node was one of two voters, and the other one alone cannot "
                      "replace it: " REMEDY_COPY "; without one, " REMEDY_REPAIR);
    } else if (asks) {
        text_add(out, "The node does not heal itself, because %s", decision.obstacle);
        advise(s, out);
    } else {
        text_add(out, "Start the node: it heals, as soon as the others have a "
                      "quorum.\nIf node.heal is ask, it ends instead");
        advise(s, out);
    }
}

bool server_heal_may(const struct server *s, int cause)
{
    return heal_is_damage(cause) || cause == ERR_STATE_DAMAGED || cause == ERR_EMPTY ||
           cause == ERR_MEMBER_UNKNOWN || (cause == ERR_NOT_FOUND && s->options->join != NULL);
}

int server_heal(struct server *s, int cause, struct buf *error)
{
    const struct ticket *ticket = s->options->join;
    if (cause == ERR_STATE_DAMAGED) {
        return rebuild(s, error);
    }
    if (ticket != NULL &&
        (cause == ERR_NOT_FOUND || ticket->pins_count == 0 || server_ticket_unspent(s))) {
        struct buf line;
        buf_init(&line, error->size_max);
        int err = join(s, &line);
        /* The command of a service may hold a token of long ago. */
        bool outdated = (err == ERR_MEMBER_UNKNOWN || err == ERR_MISMATCH) && heal_is_damage(cause);
        if (outdated) {
            DIAG_WARN("%.*s", (int) line.size, (const char *) line.data);
        } else {
            buf_clear(error);
            ERR_IGNORE(buf_append_bytes(error, buf_bytes(&line)));
        }
        buf_release(&line);
        if (!outdated) {
            return err;
        }
    }
    int err = check_owner(s, error);
    if (err != OK) {
        return err;
    }
    return cause == ERR_MEMBER_UNKNOWN ? heal_on(s, cause, error) : heal(s, cause, error);
}
