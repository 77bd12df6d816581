/*
 * server_open.c - from the data directory to a replica that knows which member it is.
 */
#include <stdio.h>
#include <string.h>

#include <uv.h>

#include "base/diag.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_kind.h"
#include "kv/server/server_internal.h"

struct replica_options server_replica_options(struct server *s)
{
    struct replica_options options = datadir_replica_options(&s->dir);
    options.name = logstore_identity(s->dir.data.log)->name;
    options.engine = engine_by_id(logstore_identity(s->dir.data.log)->engine);
    options.key = s->dir.data.key;
    options.state = s->dir.machine;
    if (options.file == NULL && s->dir.found.id != 0) {
        options.file = &s->dir.found.members;
    }
    options.consensus.self = s->dir.data.id;
    options.consensus.signer = datadir_signer(s->dir.key);
    options.incarnation = s->dir.data.incarnation;
    return options;
}

static int make_replica(struct server *s, struct error *error)
{
    struct replica_options options = server_replica_options(s);
    int err = trace_tap_open(&s->trace, &s->context, error);
    if (err != OK) {
        return err;
    }
    options.consensus.trace = trace_tap_sink(&s->trace);
    STATIC_ASSERT(sizeof options.token_key == 2 * TLS_SECRET_SIZE, "two secrets fill the key");
    tls_secret_draw(options.token_key);
    tls_secret_draw(options.token_key + TLS_SECRET_SIZE);
    /* Random choices differ between nodes and between lives of a node. */
    options.consensus.seed =
        uv_hrtime() ^ ((uint64_t) s->dir.data.id << 32) ^ (s->dir.data.incarnation << 40);
    err = replica_new(&options, &s->dir.data.recovery, s->dir.data.machine, &s->context.replica);
    if (err != OK) {
        error_add(error, err, "data directory %s: %s: log and state do not match", s->dir.path,
                  err_text(err));
        error_set_default_advice(error, REMEDY);
        return err;
    }
    s->dir.data.machine = NULL; /* the replica's now */
    return OK;
}

/* The directory is of a cluster that has not begun. If it has never taken part, --join may put it
 * aside. So a restored founder first finds out whether its token is from before the restore. */
static int check_founder(struct server *s, struct error *error)
{
    const struct server_options *o = s->options;
    struct server_process *p = s->process;
    p->restored = s->dir.data.recovery.trimmed.index > 0;
    if (o->dir.identity.node != 0 && (o->join == NULL || p->join_ignored)) {
        return OK;
    }
    if (p->restored) {
        return FAIL_ADVISE(error, p->join_ignored ? ERR_INVALID : ERR_NOT_FOUND,
                           CAUSE("data directory %s was restored, and its cluster is not "
                                 "bootstrapped",
                                 o->dir.path),
                           ADVICE("give --config FILE and --node %u%s", s->dir.data.id,
                                  o->join != NULL ? " in place of --join" : ""));
    }
    return FAIL_ADVISE(error, ERR_NOT_FOUND,
                       CAUSE("data directory %s belongs to a cluster that is not bootstrapped",
                             o->dir.path),
                       ADVICE("give --config FILE and --node N, or --init for a one-node store"));
}

static int open_data(struct server *s, struct error *error)
{
    int err = datadir_open(&s->dir, error);
    if (err != OK) {
        return err;
    }
    const struct logstore_recovery *found = &s->dir.data.recovery;
    s->log_store = store_kind_at(node_dir_path(s->dir.path, "log").text, s->options->dir.log_store);
    s->restored_founder = found->welcome.id == 0 && found->configuration.first_revision != 0;
    s->process->restored = false;
    err = found->configuration.begun ? OK : check_founder(s, error);
    err = err != OK ? err : datadir_lock(&s->dir, &s->process->lock_fd, error);
    if (err == OK && s->dir.data.created && s->options->replica.gate.waits) {
        err =
            node_dir_write(s->dir.path, SERVER_NEEDS_INIT,
                           bytes_str("This directory begins a cluster only when it is told to.\n"),
                           error);
    }
    return err;
}

/* A new secret never displaces sound data: only the cluster can say that it has replaced it. */
static int check_ticket(const struct server *s, const struct configuration *members,
                        struct error *error)
{
    const char *name = s->options->self.name;
    bool unspent = server_ticket_unspent(s);
    bool ours = !unspent;
    if (!unspent && s->options->join->pins_count > 0) {
        return OK;
    }
    for (uint32_t i = 0; i < members->members.count; i++) {
        ours = ours || ticket_pins(s->options->join, &members->keys[i]);
    }
    /* A restore has made this founder and new keys, and its service has kept the old command. */
    if (s->process->join_ignored || (!ours && s->restored_founder)) {
        DIAG_WARN("--join is ignored, because this node was restored as an initial member; remove "
                  "it from the command, and give --node %u",
                  s->dir.data.id);
        return OK;
    }
    if (!ours || (name[0] != '\0' && strcmp(name, s->context.name) != 0)) {
        return datadir_not_ours(&s->dir, s->context.name, logstore_identity(s->dir.data.log)->name,
                                error);
    }
    if (s->dir.data.incarnation > 1) { /* else this very command has made the data */
        DIAG_INFO(
            "%s holds the data of node %u; --join applies only if the cluster has removed that "
            "node",
            s->dir.path, s->dir.data.id);
    }
    return OK;
}

static void warn_unused(const char *flag, const char *given, const char *real)
{
    if (given[0] != '\0' && strcmp(given, real) != 0) {
        DIAG_WARN("--%s %s is ignored: this node knows its address as %s; 'synod member update' "
                  "changes that, and --listen-%s says where to listen",
                  flag, given, real, flag);
    }
}

/* Name and addresses of this member. One that is removed finds them in its card. */
static int find_self(struct server *s, struct error *error)
{
    const struct configuration *members = replica_members(s->context.replica);
    const struct member_attributes *self = configuration_member(members, s->dir.data.id);
    if (self == NULL) {
        self = s->dir.found.id == s->dir.data.id
                   ? configuration_member(&s->dir.found.members, s->dir.data.id)
                   : &s->options->self;
    }
    (void) snprintf(s->context.name, sizeof s->context.name, "%s", self->name); /* it fits */
    int err = s->options->join != NULL ? check_ticket(s, members, error) : OK;
    if (err != OK) {
        return err;
    }
    const char *name = s->options->self.name;
    if (name[0] != '\0' && s->options->replica.file == NULL && strcmp(name, s->context.name) != 0) {
        DIAG_WARN("--name %s is ignored: this node is %s; 'synod member update %s --name %s' "
                  "renames it",
                  name, s->context.name, s->context.name, name);
    }
    warn_unused("peer", s->options->self.peer, self->peer);
    warn_unused("client", s->options->self.client, self->client);
    return server_listen_find(s, self, error);
}

int server_open(struct server *s, struct error *error)
{
    int err = open_data(s, error);
    err = err != OK ? err : make_replica(s, error);
    return err != OK ? err : find_self(s, error);
}
