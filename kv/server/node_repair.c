/*
 * node_repair.c - see node_repair.h.
 */
#include "kv/server/node_repair.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <uv.h>

#include "base/mem.h"
#include "base/text.h"
#include "kv/replica/join.h"
#include "kv/server/revision_leap.h"
#include "kv/server/server_internal.h"
#include "kv/state/rows.h"
#include "net/tls.h"

enum { PROBE_MS = 2000 };

/* ---- Reading */

static int read_heir(struct node_repair *n, struct buf *error)
{
    const char *dir = n->dirs[0];
    const struct node_data_options options = {
        .dir = dir,
        .log_store = store_by_name("segments"),
        .state_store = store_by_name("leveldb"),
        .identity = &(struct identity){0},
        .machine = &(struct state_options){.sessions_max = UINT32_MAX},
        .open_key = server_peek_key,
        .read_only = true,
        .ctx = &n->key,
    };
    struct node_data data;
    if (node_dir_has(dir, "removed") || node_dir_has(dir, "joining/members")) {
        return TEXT_FAIL(error, ERR_MEMBER_UNKNOWN,
                         "%s is of a member that its cluster has removed, or gone on without; "
                         "give another survivor as --data-dir",
                         dir);
    }
    int err = node_data_open(&options, &data, error);
    if (err != OK && err != ERR_LOCKED && err != ERR_VERSION) {
        node_data_cut_advice(error);
        text_add(error, "; --data-dir must be the whole directory of a node that can start%s",
                 err == ERR_STALE ? "; if there is no other, see 'synod help release'" : "");
    }
    if (err != OK) {
        return err;
    }
    n->survivors[0] =
        (struct survivor){*logstore_identity(data.log), state_applied(data.machine), data.recovery};
    n->revision = u64_max((uint64_t) state_revision(data.machine),
                          data.recovery.configuration.first_revision);
    data.recovery = (struct logstore_recovery){0};
    node_data_close(&data);
    node_card_load(&n->card, dir);
    if (node_card_is_foreign(&n->card, dir)) {
        memset(&n->card, 0, sizeof n->card);
    }
    return OK;
}

/* The state may know of more chosen entries than the log. 0 if it cannot be read. */
static uint64_t applied_in(const char *dir, const struct logstore *log)
{
    static const uint8_t key[] = {ROW_META};
    const struct node_path path =
        node_dir_path(dir, logstore_snapshots(log) % 2 == 1 ? "state2" : "state");
    const struct store_options options = {.series = ROW_RECORD, .read_only = true};
    struct store *state = NULL;
    struct row_meta meta;
    struct buf row;
    buf_init(&row, ROW_META_SIZE);
    bool known = store_open(store_by_name("leveldb"), path.text, &options, &state, NULL) == OK &&
                 store_get(state, bytes_of(key, sizeof key), &row) == OK &&
                 row_meta_parse(buf_bytes(&row), &meta) == OK;
    buf_release(&row);
    store_close(state);
    return known ? meta.applied : 0;
}

static int open_log(const char *dir, bool read_only, struct logstore **ret_log, struct buf *error)
{
    const struct logstore_options options = {.condemned = read_only, .read_only = read_only};
    return logstore_open(store_by_name("segments"), node_dir_path(dir, "log").text, &options,
                         ret_log, error);
}

static int read_other(struct node_repair *n, uint32_t i, struct buf *error)
{
    struct survivor *s = &n->survivors[i];
    struct logstore *log = NULL;
    int err = open_log(n->dirs[i], true, &log, error);
    if (err == OK) {
        s->identity = *logstore_identity(log);
        s->applied = applied_in(n->dirs[i], log);
        err = logstore_recover(log, u64_max(survivor_chosen(n->survivors), 1), &s->log, error);
    }
    if (err == ERR_CORRUPT || err == ERR_NOT_FOUND) {
        node_data_cut_advice(error);
        text_add(error, "; copy that directory again; if the original has no sound "
                        "log either, leave it out");
    }
    logstore_close(log);
    return err;
}

int node_repair_read(struct node_repair *n, struct buf *error)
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
    struct buf *error;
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
        text_add(p->error,
                 "member %u still runs, at %s; if 'synod status' shows that no quorum "
                 "is left, stop it, and then copy its directory to this machine",
                 hello.from, p->addresses[g->dialled - 1]);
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
        uint16_t port;
        if (address_split(c->attributes[i].peer, &host, &port) == OK) {
            p->addresses[p->count++] = c->attributes[i].peer;
            p->open++;
            server_dial(t, p->count, c->attributes[i].peer);
        }
    }
}

static int probe(const struct node_repair *n, struct buf *error)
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
        return TEXT_FAIL(error, ERR_IO, "cannot ask the members: too many files are open");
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

static void explain(const struct node_repair *n, int err, struct buf *error)
{
    const struct repair *r = &n->repair;
    const char *dir = n->dirs[r->culprit];
    if (err == ERR_ROOM) {
        text_add(error,
                 "the survivors are a quorum of configuration %u, so nothing is lost: "
                 "start them; 'synod member replace' then replaces the lost members",
                 r->last.number);
    } else if (err == ERR_COMPACTED) {
        text_add(error,
                 "%s lacks entries that the others have trimmed; let member %u go on "
                 "instead: give its directory (%s) as --data-dir, on its machine",
                 n->dirs[0], survivor_id(&n->survivors[r->culprit]), dir);
    } else {
        text_add(error, "%s %s", dir,
                 err == ERR_EMPTY    ? "is of a cluster that has not begun; leave it out"
                 : err == ERR_EXISTS ? "is of the same member as another directory; give each once"
                 : err == ERR_MISMATCH
                     ? "is of another cluster than the rest, or of another history "
                       "of it; leave out those that do not belong"
                 : err == ERR_LIMIT ? "has used up the numbers of configurations; restore a backup"
                                    : "has not caught up since it joined or lost its state; give "
                                      "another survivor as --data-dir, or restore a backup");
    }
}

int node_repair_plan(struct node_repair *n, struct buf *error)
{
    const struct revision_leap leap = {.wall_us = n->clock_us, .revision = n->revision};
    struct repair_options options = {.signer = server_signer(n->key),
                                     .random = n->random,
                                     .leap_to = revision_leap_target(leap)};
    if (n->card.id != 0) {
        options.heir = *configuration_member(&n->card.members, n->card.id);
    }
    int err = repair_plan(n->survivors, n->count, &options, &n->repair);
    if (err != OK) {
        explain(n, err, error);
        return err;
    }
    return probe(n, error);
}

/* ---- Applying it */

struct node_path node_repair_kept(const struct node_repair *n)
{
    char name[48];
    (void) snprintf(name, sizeof name, "before-repair-%016" PRIx64, n->repair.id); /* it fits */
    return node_dir_path(n->dirs[0], name);
}

static int copy_log(const char *log, const char *kept, struct buf *error)
{
    uv_fs_t list = {0};
    uv_dirent_t file;
    int err = node_data_make_dirs(kept, error);
    int failure = err != OK ? 0 : uv_fs_scandir(NULL, &list, log, 0, NULL);
    while (err == OK && failure >= 0 && uv_fs_scandir_next(&list, &file) == 0) {
        const struct node_path from = node_dir_path(log, file.name);
        const struct node_path to = node_dir_path(kept, file.name);
        uv_fs_t copy;
        if (file.type != UV_DIRENT_DIR) { /* lost+found */
            failure = uv_fs_copyfile(NULL, &copy, from.text, to.text, 0, NULL);
            uv_fs_req_cleanup(&copy);
            err = failure < 0 ? OK : node_dir_sync(to.text, error);
        }
    }
    uv_fs_req_cleanup(&list);
    if (failure < 0) {
        text_add(error, "cannot copy %s to %s: %s", log, kept, uv_strerror(failure));
        return failure == UV_ENOSPC ? ERR_NO_SPACE : ERR_IO;
    }
    return err != OK ? err : node_dir_sync(kept, error);
}

int node_repair_apply(const struct node_repair *n, struct buf *error)
{
    const struct repair *r = &n->repair;
    struct logstore *log = NULL;
    int err = copy_log(node_dir_path(n->dirs[0], "log").text, node_repair_kept(n).text, error);
    err = err != OK ? err : open_log(n->dirs[0], false, &log, error);
    if (err == OK) {
        err = logstore_write(log, (const struct log_write *const *) r->writes, r->writes_count);
        text_add(error, "%s", logstore_last_error(log));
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
    tls_identity_free(n->key);
}
