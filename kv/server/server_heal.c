/*
 * server_heal.c - what a node does that cannot serve from its data directory: it joins by the token
 * in its command, or heals by its old key, or says what somebody must do
 * (docs/guide/operations.md).
 */
#include <stdio.h>
#include <string.h>

#include <uv.h>

#include "base/diag.h"
#include "base/durable.h"
#include "base/text/shell.h"
#include "kv/datadir/node_evidence.h"
#include "kv/disk/remedy.h"
#include "kv/membership/heal.h"
#include "kv/server/server_internal.h"

bool server_ticket_unspent(const struct server *s)
{
    const struct ticket *ticket = s->options->join;
    if (ticket == NULL || ticket->pins_count == 0) {
        return false;
    }
    struct tls_identity *proof = tls_identity_derive(ticket->secret);
    bool spent = memcmp(tls_identity_key(proof), s->dir.found.ticket.bytes, NODE_KEY_SIZE) == 0;
    tls_identity_free(proof);
    return !spent;
}

static int join(struct server *s, struct error *error)
{
    const struct ticket *ticket = s->options->join;
    if (datadir_is_volatile(&s->dir)) {
        return FAIL_ADVISE(error, ERR_INVALID, CAUSE("a node that joins needs a disk"),
                           ADVICE("remove storage.log and storage.state from its configuration"));
    }
    struct tls_identity *proof =
        ticket->pins_count > 0 ? tls_identity_derive(ticket->secret) : NULL;
    int err = server_claim(s, ticket, proof, &s->options->self, error);
    tls_identity_free(proof);
    return err;
}

/* ---- Files that cannot be read (struct heal_doubt) */

bool server_is_unreadable(int err, const struct error *error)
{
    const bool damage = err == ERR_CORRUPT || err == ERR_STATE_DAMAGED || err == ERR_COMPACTED;
    return damage && errno_is_medium(error->number);
}

bool server_failure_may_pass(int err, const struct error *error)
{
    const bool of_disk = err == ERR_IO || err == ERR_NO_SPACE || server_is_unreadable(err, error);
    return of_disk && errno_restart_may_help(error->number);
}

static bool in_doubt(const struct server *s)
{
    return s->process->doubt.since_us != 0 && !heal_doubt_is_damage(&s->process->doubt);
}

static void end_pause(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

/* Pauses, and looks for the peers. `advice` is for an error that lasts. Returns ERR_AGAIN, or
 * ERR_CLOSED after a signal. */
static int read_again(struct server *s, int cause, const struct error *error, const char *advice)
{
    struct server_process *p = s->process;
    const uint64_t pause_ms = heal_doubt_pause_us(&p->doubt, server_now_us()) / 1000;
    const bool lasts = p->doubt.failed_us >= p->doubt.since_us + HEAL_DOUBT_US;
    DIAG_ERROR("%s; the error may pass, so this node keeps its files, and will read them again; "
               "check the disk and the kernel log%s%s",
               error->cause, lasts ? "; if the error stays: " : "", lasts ? advice : "");
    s->doing = "cannot read its files, and tries again";
    uv_update_time(s->loop);
    ERR_IGNORE(uv_timer_start(s->timer, end_pause, pause_ms, 0)); /* It is not closing. */
    ERR_IGNORE(uv_run(s->loop, UV_RUN_DEFAULT));                  /* until uv_stop */
    if (!p->signalled) {
        const bool sound = !node_evidence_is_recent(s->dir.path, server_wall_us()) &&
                           (p->log_is_whole || server_find_peers(s, cause, pause_ms / 2));
        heal_doubt_peers(&p->doubt, sound, server_now_us());
    }
    return p->signalled ? ERR_CLOSED : ERR_AGAIN;
}

/* ---- Healing */

static int heal(struct server *s, int cause, struct error *error)
{
    const struct node_card *card = &s->dir.found;
    struct error refusal = {0};
    const struct heal_facts facts = datadir_heal_facts(&s->dir, cause);
    const struct heal_decision decision = heal_decide(&facts);
    if (decision.action == HEAL_STOP) {
        return cause;
    }
    error_set_default_advice(error, NULL); /* this function knows better */
    if (cause == ERR_EMPTY && s->options->as_etcd) {
        error_advise(error,
                     "a member that 'etcdctl member add' has just added must start with "
                     "--initial-cluster-state existing; for an older member, mount its disk, or "
                     "run 'etcdctl member remove' and 'etcdctl member add' first; for a store that "
                     "is separate from that cluster, give a new --data-dir and another "
                     "--initial-cluster-token");
        return cause;
    }
    if (facts.voters == 2 && !in_doubt(s)) {
        DIAG_WARN("this node was one of two voters, and the other one alone cannot replace it; "
                  "unless a third has joined since, " REMEDY_COPY "; without one, " REMEDY_REPAIR);
    } else if (decision.action == HEAL_NEEDS_COPY) {
        error_advise(error, "the cluster has no other voter: " REMEDY_ALONE);
        return cause;
    }
    if (decision.action == HEAL_ASK) {
        error_advise(error, "this node does not heal itself, because %s", decision.obstacle);
        error_advise(
            error, "%s",
            datadir_replace_advice(&s->dir, s->options->self.name, s->options->api.tls).text);
        if (cause == ERR_EMPTY && facts.voters == 1) {
            error_advise(error, "for a store that is separate from that cluster, give a new "
                                "--data-dir, and another cluster.name in its configuration");
        }
        return cause;
    }
    if (in_doubt(s)) {
        return ERR_AGAIN;
    }
    DIAG_ERROR("%s", error_line(error).text);
    DIAG_WARN("healing: node %u is requesting a new id, and keeps its data until it has one",
              card->id);
    if (facts.voters > 2) {
        DIAG_INFO("if most voters are damaged or gone, none can heal; then " REMEDY_REPAIR);
    }
    int err =
        server_claim(s, NULL, s->dir.key, configuration_member(&card->members, card->id), &refusal);
    if (err == OK) {
        node_evidence_mark(s->dir.path, s->dir.path);
    }
    error_advise(error, "%s", error_line(&refusal).text);
    return err;
}

/* A damaged log cannot say that the command names another node's directory. */
static int check_owner(const struct server *s, struct error *error)
{
    const struct identity *have = &s->dir.found.identity;
    if (s->dir.found.id == 0 ||
        (have->node == s->dir.identity.node && strcmp(have->name, s->dir.identity.name) == 0)) {
        return OK;
    }
    error_clear(error);
    return datadir_not_ours(&s->dir,
                            configuration_member(&s->dir.found.members, s->dir.found.id)->name,
                            have->name, error);
}

/* The node was stopped while it healed, and the cluster may have made the change. */
static int heal_on(struct server *s, int cause, struct error *error)
{
    const struct node_card *card = &s->dir.found;
    struct error refusal = {0};
    const struct heal_facts facts = datadir_heal_facts(&s->dir, cause);
    if (!node_dir_has(s->dir.path, "joining/key") || heal_obstacle(&facts) != NULL) {
        return cause;
    }
    int err =
        server_claim(s, NULL, s->dir.key, configuration_member(&card->members, card->id), &refusal);
    if (err != ERR_MEMBER_UNKNOWN) {
        *error = refusal;
    }
    return err;
}

/* The log is sound, so the node keeps its id (docs/internals/state-transfer.md). */
static int rebuild(const struct server *s, struct error *error)
{
    const char *dir = s->dir.path;
    const struct heal_decision decision = datadir_decide_rebuild(dir, s->dir.options->heal);
    error_drop_advice(error);
    if (decision.action != HEAL_REBUILD) {
        error_advise(error,
                     "this node does not rebuild its state by itself, because %s; run 'touch "
                     "%s/rebuild' and start it again, or " REMEDY_COPY,
                     decision.obstacle, shell_word(dir).text);
        return ERR_STATE_DAMAGED;
    }
    if (in_doubt(s)) {
        return ERR_AGAIN;
    }
    DIAG_ERROR("%s; this node keeps its id and its log, and rebuilds the state", error->cause);
    error_clear(error);
    return node_dir_write(dir, "rebuild", bytes_str("The state is damaged.\n"), error);
}

bool server_heal_may(const struct server *s, int cause)
{
    if (s->process->doubt.since_us != 0) {
        return true;
    }
    return heal_is_damage(cause) || cause == ERR_STATE_DAMAGED || cause == ERR_EMPTY ||
           cause == ERR_MEMBER_UNKNOWN || (cause == ERR_NOT_FOUND && s->options->join != NULL);
}

/* Works like server_heal, but returns ERR_AGAIN without a pause. */
static int find_new_data(struct server *s, int cause, struct error *error)
{
    const struct ticket *ticket = s->options->join;
    if (cause == ERR_STATE_DAMAGED) {
        return rebuild(s, error);
    }
    if (cause == ERR_COMPACTED) {
        return cause;
    }
    /* Only a new secret shows that an operator wants the old data replaced, and only the member
     * file can tell that it is new. */
    const bool may_be_old = ticket != NULL && (ticket->pins_count == 0 || s->dir.found.id == 0);
    if (may_be_old && in_doubt(s)) {
        return ERR_AGAIN;
    }
    if (ticket != NULL &&
        (cause == ERR_NOT_FOUND || ticket->pins_count == 0 || server_ticket_unspent(s))) {
        struct error refusal = {0};
        int err = join(s, &refusal);
        if (err == ERR_TIMEOUT) {
            return err;
        }
        /* The command of a service may hold a token of long ago. */
        bool outdated = (err == ERR_MEMBER_UNKNOWN || err == ERR_MISMATCH) && heal_is_damage(cause);
        if (!outdated) {
            *error = refusal;
            return err;
        }
        DIAG_WARN("%s", error_line(&refusal).text);
    }
    int err = check_owner(s, error);
    if (err != OK) {
        return err;
    }
    return cause == ERR_MEMBER_UNKNOWN ? heal_on(s, cause, error) : heal(s, cause, error);
}

int server_heal(struct server *s, int cause, struct error *error)
{
    const int err = find_new_data(s, cause, error);
    if (s->process->doubt.since_us == 0) {
        return err;
    }
    if (err == ERR_AGAIN || err == ERR_TIMEOUT) {
        return read_again(s, cause, error,
                          "the node heals when enough sound peers are running, and its last "
                          "damaged-DATE is an hour old; if most voters are damaged or "
                          "gone, " REMEDY_REPAIR);
    }
    const bool asks = datadir_decide_rebuild(s->dir.path, s->dir.options->heal).action == HEAL_ASK;
    if (err == cause && asks && !in_doubt(s)) {
        error->number = 0; /* It is damage now. A restart would only make the peers scrub again. */
        return err;
    }
    /* A node that cannot heal exits if it has just been started. If it has served, nobody may be
     * there to start it again. */
    if (err == cause && s->process->has_served) {
        return read_again(s, cause, error, error->advice);
    }
    return err;
}
