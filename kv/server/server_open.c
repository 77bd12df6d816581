/*
 * server_open.c - from the data directory to a replica that knows which member it is.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/text.h"
#include "base/version.h"
#include "kv/disk/remedy.h"
#include "kv/membership/repair.h"
#include "kv/server/server_internal.h"

STATIC_ASSERT((int) SIGNATURE_SIZE == (int) TLS_SIGNATURE_SIZE, "a node signs with its TLS key");

static void sign(void *identity, struct bytes text, uint8_t ret_signature[SIGNATURE_SIZE])
{
    tls_identity_sign(identity, text, ret_signature);
}

static bool verify(const struct node_key *key, struct bytes text,
                   const uint8_t signature[SIGNATURE_SIZE])
{
    return tls_verify(key->bytes, text, signature);
}

struct signer server_signer(struct tls_identity *key)
{
    return (struct signer){.sign = sign, .verify = verify, .ctx = key};
}

static int make_replica(struct server *s, struct buf *error)
{
    struct replica_options options = server_plan_options(s);
    int err;
    options.name = logstore_identity(s->data.log)->name;
    options.engine = engine_by_id(logstore_identity(s->data.log)->engine);
    options.key = s->data.key;
    options.state = s->machine;
    if (options.file == NULL && s->found.id != 0) {
        options.file = &s->found.members;
    }
    options.consensus.self = s->data.id;
    options.consensus.signer = server_signer(s->key);
    options.incarnation = s->data.incarnation;
    if (s->options->trace_path != NULL) {
        err = trace_json_new(s->options->trace_path, &s->trace, error);
        if (err != OK) {
            return err;
        }
        options.consensus.trace = trace_json_sink(s->trace);
    }
    /* Random choices differ between nodes and between lives of a node. */
    options.consensus.seed =
        uv_hrtime() ^ ((uint64_t) s->data.id << 32) ^ (s->data.incarnation << 40);
    err = replica_new(&options, &s->data.recovery, s->data.machine, &s->replica);
    if (err != OK) {
        return TEXT_FAIL(error, err,
                         "data directory %s: %s: log and state do not fit together; " REMEDY,
                         s->options->data_dir, err_text(err));
    }
    s->data.machine = NULL; /* the replica's now */
    return OK;
}

int server_lock(struct server *s, struct buf *error)
{
    struct server_process *p = s->process;
    int err = p->locked ? OK : node_dir_lock(s->options->data_dir, &p->lock_fd, error);
    p->locked = err == OK;
    return err;
}

static int open_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct buf *error)
{
    struct server *s = ctx;
    int err = create ? tls_identity_create(path, error) : OK;
    if (err == OK) {
        err = tls_identity_open(path, &s->key, error);
    }
    if (err == OK) {
        memcpy(ret_key->bytes, tls_identity_key(s->key), NODE_KEY_SIZE);
    }
    return err;
}

struct node_data_options server_data_options(struct server *s)
{
    const struct server_options *o = s->options;
    return (struct node_data_options){
        .dir = o->data_dir,
        .log_store = store_by_name(o->log_store),
        .state_store = store_by_name(o->state_store),
        .log_write_buffer = server_space_write_buffer(s),
        .state_write_buffer = s->space.plan.limits[SPACE_STATE_BUFFER],
        .state_cache = o->state_cache,
        .state_filter_bits = o->state_filter_bits,
        .identity = &s->identity,
        .members = &o->replica.consensus.members,
        .machine = &s->machine,
        .create = o->create,
        .open_key = open_key,
        .ctx = s,
    };
}

int server_not_ours(const struct server *s, const char *name, const char *cluster,
                    struct buf *error)
{
    return TEXT_FAIL(error, ERR_MISMATCH,
                     "data directory %s belongs to member %s of cluster '%s', and this command is "
                     "for another; give each node a directory of its own (--data-dir)",
                     s->options->data_dir, name, cluster);
}

int server_half_restored(const struct server *s, struct buf *error)
{
    return TEXT_FAIL(error, ERR_INVALID,
                     "data directory %s holds a restore that has not finished; run that "
                     "'synod snapshot restore' again",
                     s->options->data_dir);
}

int server_card_load(struct server *s, const char *dir, struct buf *error)
{
    node_card_load(&s->found, dir);
    if (s->found.newer == 0) {
        return OK;
    }
    return TEXT_FAIL(error, ERR_VERSION, "%s/members has " VERSION_LACKED "; %s", dir,
                     s->found.newer, CARD_VERSION, store_remedy(ERR_VERSION));
}

/* Has DIR/log a newer format? Changes no file. */
static int look_at_log(const char *dir, struct buf *error)
{
    const struct logstore_options options = {.read_only = true, .condemned = true};
    struct logstore *log = NULL;
    if (logstore_open(store_by_name("segments"), node_dir_path(dir, "log").text, &options, &log,
                      error) == ERR_VERSION) {
        return ERR_VERSION;
    }
    logstore_close(log);
    buf_clear(error); /* the real open judges the rest */
    return OK;
}

/* A newer program may have ended in the middle of a join, with the new log in either place. */
static int look_at_joining(struct server *s, struct buf *error)
{
    const char *dir = s->options->data_dir;
    const struct node_path joining = node_dir_path(dir, "joining");
    int err = server_card_load(s, joining.text, error);
    if (err != OK || !node_dir_has(joining.text, "members")) {
        return err;
    }
    return look_at_log(node_dir_has(joining.text, "log") ? joining.text : dir, error);
}

int server_open_dir(struct server *s, bool serves, struct buf *error)
{
    const struct server_options *o = s->options;
    const struct node_card *card = &s->found;
    if (node_dir_has(o->data_dir, "lock") || node_dir_has(o->data_dir, "joining")) {
        int err = server_lock(s, error);
        /* The last process may have ended between a rename and its sync. */
        err = err != OK ? err : node_dir_sync(o->data_dir, error);
        err = err != OK ? err : look_at_joining(s, error);
        err = err != OK ? err : node_dir_settle(o->data_dir, error);
        if (err != OK) {
            return err;
        }
    }
    if (node_dir_has(o->data_dir, "restoring")) {
        return server_half_restored(s, error);
    }
    if (server_card_load(s, o->data_dir, error) != OK) {
        return ERR_VERSION;
    }
    if (serves && node_card_is_foreign(card, o->data_dir)) {
        memset(&s->found, 0, sizeof s->found); /* if it is the key, the log shows that */
    }
    s->identity = o->identity;
    s->machine = o->replica.state;
    if (card->id != 0 && o->replica.file == NULL) {
        memcpy(s->identity.name, card->identity.name, CLUSTER_NAME_SIZE);
        s->machine.sessions_max = card->sessions_max;
    }
    /* A node that joined without a file could not know its number there. */
    if (card->id != 0 && (o->identity.node == 0 || card->members.number > 0) &&
        (o->self.name[0] == '\0' ||
         strcmp(o->self.name, configuration_member(&card->members, card->id)->name) == 0)) {
        s->identity.node = card->identity.node;
    }
    return OK;
}

#define GIVEN_UP "the cluster was repaired without this node"

int server_give_up(const struct server *s, struct buf *error)
{
    const struct configuration *forced = replica_members(s->replica);
    struct entry_list own = {0};
    struct replica_status status;
    char text[DIAG_TEXT_MAX / 2];
    replica_status(s->replica, &status);
    ERR_IGNORE(logstore_read(s->data.log, forced->shared + 1, forced->shared + REPAIR_CHECKSUMS_MAX,
                             UINT64_MAX, &own)); /* without them, it errs on the safe side */
    uint64_t index = repair_parted_at(forced, &own);
    entry_list_release(&own);
    /* Not the commit index: a node may hold an acknowledged write and not know that. */
    if (status.consensus.last < index) {
        (void) snprintf(text, sizeof text, GIVEN_UP ", and has all that this node holds\n");
    } else {
        (void) snprintf(text, sizeof text,
                        GIVEN_UP ", which was given up at index %" PRIu64
                                 ": it has entries up to %" PRIu64 " that the cluster may lack, so "
                                 "keep this directory ('synod dump' shows them)\n",
                        index, status.consensus.last);
    }
    return node_dir_write(s->options->data_dir, "removed", bytes_str(text), error);
}

int server_was_removed(const struct server *s, struct buf *error)
{
    char text[DIAG_TEXT_MAX / 2] = "";
    (void) node_dir_read(s->options->data_dir, "removed", (uint8_t *) text, sizeof text - 1);
    text[strcspn(text, "\n")] = '\0';
    bool given_up = strstr(text, GIVEN_UP) == text;
    return TEXT_FAIL(error, ERR_MEMBER_UNKNOWN, "data directory %s%s%s; " REMEDY_REMOVED,
                     s->options->data_dir,
                     given_up ? ": " : " is that of a member that the cluster has removed",
                     given_up ? text : "");
}

static int set_aside(void *ctx, const char *path, struct buf *error)
{
    const struct server *s = ctx;
    return node_dir_set_aside(s->options->data_dir, strrchr(path, '/') + 1, error);
}

/* Who tries a node by hand as root must not be surprised by the service's next start. */
static void warn_of_root(const char *dir)
{
    struct stat key;
    if (geteuid() == 0 && stat(node_dir_path(dir, "key").text, &key) == 0 && key.st_uid != 0) {
        DIAG_WARN("this node runs as root, and its data belongs to user %u, who cannot use the "
                  "files that root makes; before that user starts it again, run 'chown -R %u %s'",
                  (unsigned) key.st_uid, (unsigned) key.st_uid, dir);
    }
}

/* The directory is of a cluster that has not begun. If it has never taken part, --join may put it
 * aside. So a restored founder first finds out whether its token is from before the restore. */
static int check_founder(struct server *s, struct buf *error)
{
    const struct server_options *o = s->options;
    struct server_process *p = s->process;
    p->restored = s->data.recovery.trimmed.index > 0;
    if (o->identity.node != 0 && (o->join == NULL || p->join_ignored)) {
        return OK;
    }
    if (p->restored) {
        return TEXT_FAIL(error, p->join_ignored ? ERR_INVALID : ERR_NOT_FOUND,
                         "data directory %s was restored, and its cluster has not begun; give "
                         "--config FILE and --node %u%s",
                         o->data_dir, s->data.id, o->join != NULL ? " in place of --join" : "");
    }
    return TEXT_FAIL(error, ERR_NOT_FOUND,
                     "data directory %s is of a cluster that has not begun; give --config FILE and "
                     "--node N, or --init for a one-node store",
                     o->data_dir);
}

static int open_data(struct server *s, struct buf *error)
{
    server_plan_make(s, s->found.id != 0 ? &s->found.members : s->options->replica.file);
    struct node_data_options options = server_data_options(s);
    if (node_dir_has(options.dir, "removed")) {
        return server_was_removed(s, error);
    }
    warn_of_root(options.dir);
    options.state_damaged = node_dir_has(options.dir, "rebuild");
    options.set_aside = options.state_damaged ? set_aside : NULL;
    /* LevelDB rewrites files when it opens. */
    int err = node_dir_has(options.dir, "log/CURRENT") ? look_at_log(options.dir, error) : OK;
    err = err != OK ? err : node_data_open(&options, &s->data, error);
    if (options.state_damaged && (err == OK || err == ERR_COMPACTED)) {
        int deleted = node_dir_delete(options.dir, "rebuild", error);
        err = err != OK ? err : deleted;
    }
    if (err != OK) {
        return err;
    }
    const struct logstore_recovery *found = &s->data.recovery;
    s->restored_founder = found->welcome.id == 0 && found->configuration.first_revision != 0;
    s->process->restored = false;
    err = found->configuration.begun ? OK : check_founder(s, error);
    err = err != OK ? err : server_lock(s, error);
    if (err == OK && s->data.created && s->options->replica.gate.waits) {
        err =
            node_dir_write(options.dir, SERVER_NEEDS_INIT,
                           bytes_str("This directory begins a cluster only when it is told to.\n"),
                           error);
    }
    return err;
}

/* A new secret never displaces sound data: only the cluster can say that it has replaced it. */
static int check_ticket(const struct server *s, const struct configuration *members,
                        struct buf *error)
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
        DIAG_WARN("--join does not count, because this node was restored as a founder; take it out "
                  "of the command, and give --node %u",
                  s->data.id);
        return OK;
    }
    if (!ours || (name[0] != '\0' && strcmp(name, s->name) != 0)) {
        return server_not_ours(s, s->name, logstore_identity(s->data.log)->name, error);
    }
    if (s->data.incarnation > 1) { /* else this very command has made the data */
        DIAG_INFO(
            "%s holds the data of node %u; --join counts only if the cluster has removed that node",
            s->options->data_dir, s->data.id);
    }
    return OK;
}

static void warn_unused(const char *flag, const char *given, const char *real)
{
    if (given[0] != '\0' && strcmp(given, real) != 0) {
        DIAG_WARN("--%s %s does not count: this node knows its address as %s; 'synod member "
                  "update' changes that, and --listen-%s says where to listen",
                  flag, given, real, flag);
    }
}

/* Name and addresses of this member. One that is removed finds them in its card. */
static int find_self(struct server *s, struct buf *error)
{
    const struct configuration *members = replica_members(s->replica);
    const struct member_attributes *self = configuration_member(members, s->data.id);
    if (self == NULL) {
        self = s->found.id == s->data.id ? configuration_member(&s->found.members, s->data.id)
                                         : &s->options->self;
    }
    (void) snprintf(s->name, sizeof s->name, "%s", self->name); /* it fits */
    int err = s->options->join != NULL ? check_ticket(s, members, error) : OK;
    if (err != OK) {
        return err;
    }
    const char *name = s->options->self.name;
    if (name[0] != '\0' && s->options->replica.file == NULL && strcmp(name, s->name) != 0) {
        DIAG_WARN("--name %s does not count: this node is %s; 'synod member update %s --name %s' "
                  "renames it",
                  name, s->name, s->name, name);
    }
    warn_unused("peer", s->options->self.peer, self->peer);
    warn_unused("client", s->options->self.client, self->client);
    return server_listen_find(s, self, error);
}

int server_open(struct server *s, struct buf *error)
{
    int err = open_data(s, error);
    err = err != OK ? err : make_replica(s, error);
    return err != OK ? err : find_self(s, error);
}
