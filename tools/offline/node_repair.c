/*
 * node_repair.c - see node_repair.h.
 */
#include "tools/offline/node_repair.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <unistd.h>
#include <uv.h>

#include "base/diag.h"
#include "base/durable.h"
#include "base/mem.h"
#include "kv/datadir/datadir.h"
#include "kv/disk/log/logstore_salvage.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_kind.h"
#include "kv/membership/join.h"
#include "tools/offline/revision_leap.h"
#include "tools/offline/survivor_files.h"
#include "net/address.h"
#include "net/peer/transport.h"
#include "net/tls/tls.h"

enum { PROBE_MS = 2000 };

/* This ends the advice to let another directory continue, which would otherwise lead back. */
#define LAST_RESORT "if that is refused too, leave %s out"

/* ---- Reading */

static struct node_path kept_path(const char *dir, uint64_t plan, const char *suffix)
{
    char name[48];
    (void) snprintf(name, sizeof name, "before-repair-%016" PRIx64 "%s", plan, suffix); /* fits */
    return node_dir_path(dir, name);
}

static int open_log(const char *dir, bool read_only, struct logstore **ret_log, struct error *error)
{
    const struct logstore_options options = {.condemned = read_only, .read_only = read_only};
    return logstore_open_existing(node_dir_path(dir, "log").text, &options, ret_log, error);
}

static void load_card(struct node_card *card, const char *dir)
{
    node_card_load(card, dir);
    if (node_card_is_foreign(card, dir)) {
        memset(card, 0, sizeof *card);
    }
}

/* Makes a salvaged log begin where its node's state ends. A damaged state cannot take the place of
 * any entry, so the log of such a copy keeps them all. open_heir judges the heir's state. */
static int fit_to_state(struct node_repair *n, uint32_t which, struct logstore *log,
                        const struct logstore_salvage_options *options, struct error *error)
{
    const struct survivor_state state = survivor_state_find(n->dirs[which], log);
    const struct log_write *const writes[] = {&(struct log_write) {.switches = true}};
    const bool lost = which > 0 && state.applied > 0 && node_data_is_damaged(state.path.text);
    const uint64_t applied = lost ? 0 : state.applied;
    n->survivors[which].applied = applied;
    n->lost_states[which] = lost ? state.applied : 0;
    int err = state.switched ? logstore_write(log, writes, 1) : OK;
    err = err != OK ? err : logstore_salvage_borrow(log, options, applied);
    return err != OK ? err : logstore_salvage_trim(log, applied, error);
}

/* Gives what is left of the log at `path`, from the end of the state in n->dirs[which] on. With a
 * card, the other directories supply lost rows. The caller closes the log, also after an error. */
static int salvage(struct node_repair *n, uint32_t which, const char *path,
                   const struct node_card *card, struct logstore **log, struct error *error)
{
    struct node_path *paths = xcalloc(n->count, sizeof *paths);
    const char *donors[NODES_MAX];
    struct logstore_salvage_options options = {.donors = donors};
    for (uint32_t i = 0; i < n->count && card != NULL; i++) {
        if (i != which) {
            paths[i] = node_dir_path(n->dirs[i], "log");
            donors[options.donors_count++] = paths[i].text;
        }
    }
    options.identity = card != NULL && card->id != 0 ? &card->identity : NULL;
    int err = logstore_salvage(path, &options, log, error);
    err = err != OK ? err : fit_to_state(n, which, *log, &options, error);
    free(paths);
    return err;
}

/* D14: whoever goes on without a directory must know what it holds. */
static void tell_reach(const struct node_repair *n, struct error *error)
{
    for (uint32_t i = 0; i < n->count; i++) {
        survivor_tell_states(n->dirs[i], error);
    }
    error_advise(error, "a plan that keeps less than a state has loses writes, which a backup may "
                        "hold ('synod snapshot restore'); if no plan can use a state, " REMEDY_STATE
                        ", and 'synod dump state' still prints its keys");
}

static int open_heir(struct node_repair *n, struct error *error)
{
    const struct node_data_options options = {
        .dir = n->dirs[0],
        .log_store = store_of_log(node_dir_path(n->dirs[0], "log").text),
        .state_store = store_of_states(),
        .identity = &(struct identity) {0},
        .machine = &(struct state_options) {.sessions_max = UINT32_MAX},
        .open_key = datadir_peek_key,
        .read_only = true,
        .reads_values = true,
        .log = n->salvaged,
        .ctx = &n->key,
    };
    struct node_data data;
    int err = node_data_open(&options, &data, error);
    if (err != OK) {
        return err;
    }
    /* A start leaves the entries below the commit index on the disk, but a repair needs them. */
    logstore_recovery_release(&data.recovery);
    err = logstore_recover(data.log, state_applied(data.machine), &data.recovery, error);
    n->survivors[0] = (struct survivor) {.identity = *logstore_identity(data.log),
                                         .applied = state_applied(data.machine),
                                         .log = data.recovery,
                                         .damaged = n->salvaged != NULL,
                                         .unverified = !logstore_end_verified(data.log)};
    n->revision = u64_max((uint64_t) state_revision(data.machine),
                          data.recovery.configuration.first_revision);
    data.recovery = (struct logstore_recovery){0};
    data.log = n->salvaged != NULL ? NULL : data.log;
    node_data_close(&data);
    return err;
}

/* Opens the heir with what is left of the log at `path`. */
static int salvage_heir(struct node_repair *n, const char *path, struct error *error)
{
    error_clear(error);
    tls_identity_free(n->key);
    n->key = NULL;
    int err = salvage(n, 0, path, &n->card, &n->salvaged, error);
    return err != OK ? err : open_heir(n, error);
}

static int read_heir(struct node_repair *n, struct error *error)
{
    const char *dir = n->dirs[0];
    if (node_dir_has(dir, "removed") || node_dir_has(dir, "joining/members")) {
        return FAIL_ADVISE(error, ERR_MEMBER_UNKNOWN,
                           CAUSE("%s belongs to a member that its cluster has removed, or "
                                 "continued without",
                                 dir),
                           ADVICE("give another survivor as --data-dir"));
    }
    load_card(&n->card, dir);
    bool damaged = survivor_log_is_damaged(dir);
    int err = damaged ? ERR_CORRUPT : open_heir(n, error);
    damaged = damaged || err == ERR_STALE;
    const struct node_path kept = kept_path(dir, n->plan, "");
    if ((damaged || err == ERR_CORRUPT) && node_dir_has(kept.text, ".")) {
        err = salvage_heir(n, kept.text, error); /* a crash has interrupted replace_log */
    } else if (damaged) {
        err = salvage_heir(n, node_dir_path(dir, "log").text, error);
    }
    if (err != OK && err != ERR_LOCKED && err != ERR_VERSION) {
        error_drop_advice(error);
        if (err == ERR_STATE_DAMAGED && !damaged) {
            error_advise(error, "the log is intact, so first start the node, which tries to "
                                "rebuild its state");
        }
        error_advise(error,
                     "--data-dir must be the whole directory of a node with its key and an intact "
                     "state%s; otherwise give another survivor as --data-dir, and this directory "
                     "as a copy",
                     damaged ? "; copies of the other nodes may replace what its log has lost"
                             : "");
        tell_reach(n, error);
        if (err == ERR_CORRUPT && node_dir_count(dir, "before-repair-") > 0) {
            error_advise(error, "if 'synod repair apply' was interrupted, run that command again");
        }
    }
    return err;
}

/* Whether the log has the card's key for its node. Rows from another cluster would not. */
static bool fits_card(const struct survivor *s, const struct node_card *card)
{
    const struct node_key logged = logstore_own_key(&s->log, survivor_id(s));
    return node_key_equal(&logged, configuration_key(&card->members, card->id));
}

static int read_other(struct node_repair *n, uint32_t i, struct error *error)
{
    const char *dir = n->dirs[i];
    struct survivor *s = &n->survivors[i];
    struct logstore *log = NULL;
    struct node_card *card = xcalloc(1, sizeof *card);
    s->damaged = survivor_log_is_damaged(dir);
    if (s->damaged) {
        load_card(card, dir);
    }
    int err = s->damaged ? salvage(n, i, node_dir_path(dir, "log").text,
                                   card->id != 0 ? card : NULL, &log, error)
                         : open_log(dir, true, &log, error);
    if (err == OK) {
        s->identity = *logstore_identity(log);
        /* The state may know of more chosen entries than the log. */
        s->applied = s->damaged ? s->applied : survivor_state_find(dir, log).applied;
        const uint64_t from = u64_max(survivor_chosen(n->survivors), 1);
        err = s->damaged ? logstore_recover(log, from, &s->log, error)
                         : datadir_recover_log(dir, log, from, &s->log, error);
        s->unverified = !logstore_end_verified(log);
    }
    if (err == OK && card->id != 0 && !fits_card(s, card)) {
        err = FAIL(error, ERR_CORRUPT,
                   "the damaged log of %s, with the rows that the other directories supply, does "
                   "not belong to the node that its 'members' file names",
                   dir);
    }
    free(card);
    if (err == ERR_CORRUPT || err == ERR_NOT_FOUND) {
        error_drop_advice(error);
        error_advise(error,
                     "copy that directory again, with its file 'members'; if the original is no "
                     "better, give it as --data-dir on its machine; " LAST_RESORT,
                     dir);
        tell_reach(n, error);
    }
    logstore_close(log);
    return err;
}

int node_repair_read(struct node_repair *n, struct error *error)
{
    int err = read_heir(n, error);
    for (uint32_t i = 1; i < n->count && err == OK; i++) {
        err = read_other(n, i, error);
    }
    return err;
}

bool node_repair_done(const struct node_repair *n, uint64_t id)
{
    const struct logstore_recovery *log = &n->survivors[0].log;
    for (uint32_t i = 0; i < log->signs_count; i++) {
        struct configuration c;
        stop_sign_configuration(&log->signs[i], &c);
        if (configuration_forced(&c) && c.change == id) {
            return true;
        }
    }
    return false;
}

/* ---- Does a node still run? It answers the hello of a node that has no id. */

struct probe {
    uint64_t cluster_id;
    const char *addresses[2 * NODES_MAX]; /* by the number under which it is dialled, from 1 */
    bool over[2 * NODES_MAX];
    uint32_t count;
    uint32_t open;
    int result;
    struct error *error;
};

static int make_hello(void *ctx, uint32_t to, struct buf *out)
{
    struct peer_hello hello;
    (void) ctx;
    (void) to;
    join_hello(&(struct applicant){0}, &hello);
    return wire_hello_encode(&hello, out);
}

static int on_hello(void *ctx, const struct transport_greeting *g, uint32_t *ret_peer,
                    struct buf *why)
{
    struct probe *p = ctx;
    struct peer_hello hello;
    struct arena arena;
    (void) ret_peer;
    (void) why;
    arena_init(&arena, TRANSPORT_HELLO_MAX, 64 * TRANSPORT_HELLO_MAX);
    if (p->result == OK && wire_hello_decode(g->body, &arena, &hello) == OK &&
        hello.configuration.cluster_id == p->cluster_id) {
        p->result = ERR_LOCKED;
        error_add(p->error, ERR_LOCKED, "member %u is still running at %s", hello.from,
                  p->addresses[g->dialled - 1]);
        error_advise(p->error,
                     "if 'synod status' shows that no quorum is left, stop it, and then copy its "
                     "directory to this machine");
    }
    arena_release(&arena);
    return ERR_CLOSED;
}

static void on_link(void *ctx, uint32_t peer, bool up, const char *reason)
{
    struct probe *p = ctx;
    (void) up;
    (void) reason;
    p->open -= !p->over[peer - 1];
    p->over[peer - 1] = true;
}

static void on_timeout(uv_timer_t *timer)
{
    ((struct probe *) timer->data)->count = 0;
}

static void probe_add(struct probe *p, struct transport *t, const struct configuration *c)
{
    for (uint32_t i = 0; i < c->members.count; i++) {
        struct address_text host;
        struct transport_peer peer = {.id = p->count + 1, .host = host.text};
        if (address_split(c->attributes[i].peer, &host, &peer.port) == OK) {
            p->addresses[p->count++] = c->attributes[i].peer;
            p->open++;
            ERR_IGNORE(transport_add_peer(t, &peer)); /* it is new */
        }
    }
}

static int probe(const struct node_repair *n, struct error *error)
{
    struct probe p = {.cluster_id = n->repair.last.cluster_id, .error = error};
    const struct transport_options options = {
        .queue_bytes_max = 2 * TRANSPORT_HELLO_MAX,
        .queue_frames_max = 1,
        .frame_size_max = TRANSPORT_HELLO_MAX,
        .reconnect_min_ms = PROBE_MS,
        .reconnect_max_ms = PROBE_MS,
        .connect_timeout_ms = PROBE_MS,
        .handshake_timeout_ms = PROBE_MS,
        .identity = n->key,
        .make_hello = make_hello,
        .on_hello = on_hello,
        .on_link = on_link,
        .ctx = &p,
    };
    struct transport *transport;
    uv_timer_t timer = {.data = &p};
    uv_loop_t loop;
    if (uv_loop_init(&loop) != 0) {
        return FAIL(error, ERR_IO, "cannot query the members: too many files are open");
    }
    ERR_IGNORE(uv_timer_init(&loop, &timer)); /* these cannot fail */
    ERR_IGNORE(uv_timer_start(&timer, on_timeout, PROBE_MS, 0));
    p.result = transport_new(&loop, &options, &transport, error);
    if (p.result == OK) {
        probe_add(&p, transport, &n->card.members);
        probe_add(&p, transport, &n->repair.last);
        while (p.result == OK && p.open > 0 && p.count > 0) {
            ERR_IGNORE(uv_run(&loop, UV_RUN_ONCE));
        }
        transport_close(transport, NULL, NULL);
    }
    uv_close((uv_handle_t *) &timer, NULL);
    ERR_IGNORE(uv_run(&loop, UV_RUN_DEFAULT));
    ERR_IGNORE(uv_loop_close(&loop));
    return p.result;
}

/* ---- The plan */

static void explain(const struct node_repair *n, int err, struct error *error)
{
    const struct repair *r = &n->repair;
    const char *dir = n->dirs[r->culprit];
    if (err == ERR_ROOM) {
        error_add(error, err,
                  "the survivors are a quorum of configuration %u, so nothing is lost: start them",
                  r->last.number);
        error_advise(error, "'synod member replace' then replaces the lost members");
        error_advise(error,
                     "if a survivor cannot start, give a copy of it without its file 'written'");
    } else if (err == ERR_CORRUPT) {
        error_add(error, err,
                  "the damaged log of %s lacks chosen entries that its state has not applied", dir);
        error_advise(error, "give another survivor as --data-dir, and this directory as a copy");
    } else if (err == ERR_COMPACTED) {
        error_add(error, err, "%s lacks entries that the others have trimmed%s", n->dirs[0],
                  n->survivors[r->culprit].damaged ? ", or hold in a damaged log" : "");
        error_advise(error,
                     "let member %u continue instead: give its directory (%s) as --data-dir, on "
                     "its machine; " LAST_RESORT,
                     survivor_id(&n->survivors[r->culprit]), dir, dir);
    } else {
        static const struct {
            int err;
            const char *cause;
            const char *advice;
        } faults[] = {
            {ERR_EMPTY, "belongs to a cluster that is not bootstrapped", "leave it out"},
            {ERR_EXISTS, "belongs to the same member as another directory", "give each once"},
            {ERR_MISMATCH,
             "belongs to a different cluster than the rest, or to a different history of it",
             "leave out those that do not belong"},
            {ERR_LIMIT, "has run out of configuration numbers", "restore a backup"},
            {OK, "has not caught up since it joined or lost its state", /* any other error */
             "give another survivor as --data-dir, or restore a backup"},
        };
        size_t i = 0;
        while (faults[i].err != err && faults[i].err != OK) {
            i++;
        }
        error_advise(error_add(error, err, "%s %s", dir, faults[i].cause), "%s", faults[i].advice);
    }
}

int node_repair_plan(struct node_repair *n, struct error *error)
{
    const struct revision_leap leap = {.wall_us = n->clock_us, .revision = n->revision};
    struct repair_options options = {.signer = datadir_signer(n->key),
                                     .random = n->random,
                                     .revision = n->revision,
                                     .clock = revision_clock(n->clock_us),
                                     .leap_to = revision_leap_target(leap)};
    if (n->card.id != 0) {
        options.heir = *configuration_member(&n->card.members, n->card.id);
    }
    int err = repair_plan(n->survivors, n->count, &options, &n->repair);
    if (err != OK) {
        explain(n, err, error);
        if (err != ERR_ROOM && err != ERR_EXISTS) {
            tell_reach(n, error);
        }
        return err;
    }
    return probe(n, error);
}

/* ---- Applying it */

struct node_path node_repair_kept(const struct node_repair *n)
{
    return kept_path(n->dirs[0], n->repair.id, "");
}

/* A log that is about to be deleted is kept by links if possible, which even keep its bad blocks.
 */
static int copy_log(const char *log, const char *kept, bool links, struct error *error)
{
    uv_fs_t list = {0};
    uv_dirent_t file;
    int err = node_data_make_dirs(kept, error);
    int failure = err != OK ? 0 : uv_fs_scandir(NULL, &list, log, 0, NULL);
    while (err == OK && failure >= 0 && uv_fs_scandir_next(&list, &file) == 0) {
        const struct node_path from = node_dir_path(log, file.name);
        const struct node_path to = node_dir_path(kept, file.name);
        if (file.type != UV_DIRENT_DIR) { /* lost+found */
            const bool linked = links && link(from.text, to.text) == 0 && durable_sync(to.text);
            failure = linked || durable_copy_damaged(from.text, to.text)
                          ? 0
                          : uv_translate_sys_error(errno);
        }
    }
    uv_fs_req_cleanup(&list);
    if (failure < 0) {
        return FAIL(error, failure == UV_ENOSPC ? ERR_NO_SPACE : ERR_IO, "cannot copy %s to %s: %s",
                    log, kept, uv_strerror(failure));
    }
    return err != OK ? err : node_dir_sync(kept, error);
}

/* The copy of a damaged log gets its name when it is complete, because read_heir relies on it. */
static int keep_damaged_log(const struct node_repair *n, struct error *error)
{
    const struct node_path kept = node_repair_kept(n);
    const struct node_path partial = kept_path(n->dirs[0], n->repair.id, ".tmp");
    if (node_dir_has(kept.text, ".")) {
        return node_dir_sync(n->dirs[0], error);
    }
    int err = copy_log(node_dir_path(n->dirs[0], "log").text, partial.text, true, error);
    if (err == OK && !durable_rename(partial.text, kept.text)) {
        return FAIL(error, ERR_IO, "cannot rename %s: %s", partial.text, strerror(errno));
    }
    return err;
}

/* Puts a new log of the same kind in the place of the damaged one. It holds the repair from its
 * first moment, so no node ever starts on salvaged votes and promises. */
static int replace_log(const struct node_repair *n, struct error *error)
{
    const struct repair *r = &n->repair;
    const struct node_path path = node_dir_path(n->dirs[0], "log");
    int err = keep_damaged_log(n, error);
    const struct store_ops *kind = store_of_log(node_repair_kept(n).text);
    /* The counts of writes and starts may be old, so they leap as after `synod release`. */
    err = err != OK ? err : logstore_release(n->salvaged);
    if (err == OK) {
        err = logstore_write(n->salvaged, (const struct log_write *const *) r->writes,
                             r->writes_count);
    }
    err = err != OK ? err : store_destroy(kind, path.text, NULL, error);
    return err != OK ? err : logstore_salvage_save(n->salvaged, kind, path.text, error);
}

int node_repair_apply(const struct node_repair *n, struct error *error)
{
    if (n->salvaged != NULL) {
        return replace_log(n, error);
    }
    const struct repair *r = &n->repair;
    struct logstore *log = NULL;
    int err =
        copy_log(node_dir_path(n->dirs[0], "log").text, node_repair_kept(n).text, false, error);
    err = err != OK ? err : open_log(n->dirs[0], false, &log, error);
    if (err == OK) {
        err = logstore_write(log, (const struct log_write *const *) r->writes, r->writes_count);
        error_add(error, err, "%s", logstore_last_error(log));
    }
    logstore_close(log);
    return err;
}

void node_repair_release(struct node_repair *n)
{
    repair_release(&n->repair);
    for (uint32_t i = 0; i < n->count; i++) {
        logstore_recovery_release(&n->survivors[i].log);
    }
    logstore_close(n->salvaged);
    tls_identity_free(n->key);
}
