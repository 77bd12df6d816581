/*
 * base_keeper.c - see base_keeper.h.
 */
#include "kv/cli/archive/base_keeper.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/server/server.h"

enum {
    PAUSE_MIN_MS = 500,
    PAUSE_MAX_MS = 300000,
    PRUNE_MS = 60000,
    WORDS_MAX = 24,
    CHILD_NICENESS = 10,
};

/* A restore replays no more log than this, or than the size of a base. */
#define REPLAY_BYTES (UINT64_C(1) << 30)

static void save_failed(struct base_keeper *k, const char *cause)
{
    k->pause_ms = u64_min(u64_max(2 * k->pause_ms, PAUSE_MIN_MS), PAUSE_MAX_MS);
    k->save_at_ms = cli_now_ms() + k->pause_ms;
    k->stage = KEEPER_IDLE;
    k->failures++;
    archive_writer_sweep(k->writer);
    DIAG_WARN("no base was added: %s; retrying in %.1f s", cause, (double) k->pause_ms / 1000);
}

static void check_ended(struct base_keeper *k, bool sound)
{
    struct error error = {0};
    k->stage = KEEPER_IDLE;
    k->damaged = !sound;
    if (!sound) {
        DIAG_WARN("nothing was pruned, because %s failed verification", k->file.text);
        k->failures++;
    } else if (archive_prune(k->writer->dir, k->checked, &error) != OK) {
        DIAG_WARN("pruning failed: %s", error_line(&error).text);
        k->failures++;
    } else {
        DIAG_INFO("pruned everything before the base of %s", archive_time(k->checked.time_us).text);
    }
}

/* ---- The child ---- */

static void on_child_closed(uv_handle_t *handle)
{
    free(handle);
}

static void child_ended(struct base_keeper *k, bool success)
{
    uv_close((uv_handle_t *) k->child, on_child_closed);
    k->child = NULL;
    if (k->stage == KEEPER_CHECKING) {
        check_ended(k, success);
    } else if (k->stage == KEEPER_SAVING && success) {
        k->stage = KEEPER_SAVED;
        k->saved_ms = cli_now_ms();
    } else if (k->stage == KEEPER_SAVING) {
        save_failed(k, "'synod snapshot save' failed");
    }
}

static void on_child_exit(uv_process_t *child, int64_t status, int signal_number)
{
    child_ended(child->data, status == 0 && signal_number == 0);
}

/* The password goes through a pipe, where other users cannot see it. */
static void start_child(struct base_keeper *k, const char *const *words)
{
    const char *password = k->cli->login.password;
    int ends[2] = {-1, -1};
    const bool piped = pipe2(ends, O_CLOEXEC) == 0 &&
                       dprintf(ends[1], "%s\n", k->cli->login.user[0] != '\0' ? password : "") > 0;
    (void) close(ends[1]); /* if it is open */
    uv_stdio_container_t streams[] = {
        {.flags = piped ? UV_INHERIT_FD : UV_IGNORE, .data.fd = ends[0]},
        {.flags = UV_IGNORE},
        {.flags = UV_INHERIT_FD, .data.fd = STDERR_FILENO},
    };
    const uv_process_options_t options = {.exit_cb = on_child_exit,
                                          .file = k->cli->env->program,
                                          .args = (char **) (uintptr_t) words,
                                          .stdio_count = ARRAY_SIZE(streams),
                                          .stdio = streams};
    k->child = xcalloc(1, sizeof *k->child);
    const int rc = uv_spawn(k->follower->ring->loop, k->child, &options);
    k->child->data = k;
    (void) close(ends[0]);
    if (rc != 0) {
        DIAG_WARN("cannot start a process: %s", uv_strerror(rc));
        child_ended(k, false);
    } else {
        (void) uv_os_setpriority(k->child->pid, CHILD_NICENESS); /* it is only a courtesy */
    }
}

void base_keeper_stop(struct base_keeper *k)
{
    k->stage = KEEPER_IDLE;
    if (k->child != NULL) {
        (void) uv_process_kill(k->child, SIGKILL); /* it may have ended already */
    }
}

/* ---- Bases ---- */

static bool base_is_due(const struct base_keeper *k)
{
    const struct archive_writer *w = k->writer;
    /* The difference wraps around if the base is from the future, which is worth a new one, too. */
    const bool old = (server_wall_us() - w->base.time_us) / 1000 >= k->every_ms;
    return !w->base_follows || w->size_since_base > u64_max(REPLAY_BYTES, w->base_size) ||
           (old && w->tail.last > w->base.index);
}

static void save(struct base_keeper *k)
{
    const struct cli *cli = k->cli;
    const bool logs_in = cli->login.user[0] != '\0';
    const char *const flags[][2] = {
        {"--endpoints", node_ring_endpoint(k->follower->ring)},
        {"--format", "synod"},
        {"--cacert", cli->tls.ca},
        {"--cert", cli->tls.cert},
        {"--key", cli->tls.key},
        {"--user", logs_in ? cli->login.user : NULL},
        {"--password", logs_in ? "-" : NULL},
    };
    const char *words[WORDS_MAX] = {cli->env->name, "snapshot", "save"};
    uint32_t count = 3;
    for (size_t i = 0; i < ARRAY_SIZE(flags); i++) {
        if (flags[i][1] != NULL) {
            words[count++] = flags[i][0];
            words[count++] = flags[i][1];
        }
    }
    /* The child of an archiver that was killed may still be at work, so the name is unique. */
    char name[64];
    (void) snprintf(name, sizeof name, ARCHIVE_TEMPORARY "%016" PRIx64, cli->env->seed);
    k->file = node_dir_path(k->writer->dir, name);
    words[count++] = "--";
    words[count] = k->file.text;
    archive_writer_sweep(k->writer);
    if (node_dir_free(k->writer->dir) < k->writer->base_size) {
        save_failed(k, "the disk has no space for one; free space there, or lower --keep");
        return;
    }
    k->stage = KEEPER_SAVING;
    k->began_ms = cli_now_ms();
    start_child(k, words);
}

static void add_base(struct base_keeper *k)
{
    struct error error = {0};
    int err = archive_writer_add_base(k->writer, k->file.text, server_wall_us(), &error);
    if (err == OK) {
        DIAG_INFO("added the base %s", base_path(k->writer->dir, k->writer->base).text);
        k->stage = KEEPER_IDLE;
        k->pause_ms = 0;
        /* An archiver that cannot keep up must not make the cluster send snapshots all the time. */
        k->save_at_ms = cli_now_ms() + (k->saved_ms - k->began_ms);
    } else if (err != ERR_AGAIN) {
        save_failed(k, error_line(&error).text);
    }
}

static void prune(struct base_keeper *k)
{
    const uint64_t now_us = server_wall_us();
    const uint64_t since_us = now_us - 1000 * u64_min(k->keep_ms, now_us / 1000);
    struct base_name base;
    k->prune_at_ms = cli_now_ms() + u64_min(PRUNE_MS, k->every_ms);
    if (archive_prune_plan(k->writer->dir, since_us, &base, NULL) != OK) {
        return;
    }
    if (k->damaged && memcmp(&base, &k->checked, sizeof base) == 0) {
        k->prune_at_ms += k->every_ms / 8; /* the check may have failed for lack of memory */
        k->damaged = false;
        return;
    }
    k->checked = base;
    k->file = base_path(k->writer->dir, base);
    k->stage = KEEPER_CHECKING;
    start_child(k, (const char *[]) {k->cli->env->name, "snapshot", "status", "--", k->file.text,
                                     NULL});
}

void base_keeper_tick(struct base_keeper *k)
{
    const struct log_follower *f = k->follower;
    const uint64_t now_ms = cli_now_ms();
    const bool writable = k->writer->resumed && k->writer->placed;
    if (k->stage == KEEPER_SAVED && !k->writer->resumed) {
        /* The log may need the file's space, or a pruning, before it can reach the base. */
        save_failed(k, "the log cannot be written");
    } else if (k->stage == KEEPER_SAVED && writable && f->current_ms >= k->saved_ms) {
        add_base(k); /* an answer after the download shows that no repair came between */
    } else if (k->stage == KEEPER_IDLE && writable && f->following && now_ms >= k->save_at_ms &&
               base_is_due(k)) {
        save(k);
    } else if (k->stage == KEEPER_IDLE && k->keep_ms != 0 && now_ms >= k->prune_at_ms &&
               (f->following || !k->writer->resumed)) {
        prune(k);
    }
}
