/*
 * base_keeper.c - see base_keeper.h.
 */
#include "tools/cli/archive/base_keeper.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/diag.h"
#include "base/mem.h"
#include "tools/cli/archive/cli_archive.h"
#include "tools/offline/archive/rotated.h"
#include "kv/server/server.h"

enum {
    PAUSE_MIN_MS = 500,
    PAUSE_MAX_MS = 300000,
    PRUNE_MS = 60000,
    PROVE_MIN_MS = 10000,
    PROVE_REST = 50, /* The pause after a proof is this many times its duration. */
    LOOK_MS = 1000,
    ACCEPTED_MS = 10000, /* The cluster counts as reachable for this long after an answer. */
    WORDS_MAX = 24,
    CHILD_NICENESS = 10,
};

/* A restore replays no more log than this, or than the size of a base. */
#define REPLAY_BYTES (UINT64_C(1) << 30)

static void drop_staged(const struct base_keeper *k)
{
    if (k->staged.path != NULL && !k->staged.needed) {
        (void) unlink(k->staged.path); /* Usually there is no such file. */
    }
}

static void save_failed(struct base_keeper *k, int err, const char *cause)
{
    struct error error = {0};
    rotated_advise(k->writer->archive.dir, error_add(&error, err, "%s", cause));
    k->pause_ms = u64_min(u64_max(2 * k->pause_ms, PAUSE_MIN_MS), PAUSE_MAX_MS);
    k->save_at_ms = cli_now_ms() + k->pause_ms;
    k->stage = KEEPER_IDLE;
    k->failures++;
    archive_writer_sweep(k->writer);
    drop_staged(k);
    DIAG_WARN("no base was added: %s; retrying in %.1f s", error_line(&error).text,
              (double) k->pause_ms / 1000);
}

static void check_ended(struct base_keeper *k, bool sound)
{
    struct error error = {0};
    k->stage = KEEPER_IDLE;
    k->check_failed = !sound;
    if (!sound) {
        DIAG_WARN("nothing was pruned, because %s failed verification", k->file.text);
        k->failures++;
    } else if (archive_prune(k->writer->archive, k->checked, &error) != OK) {
        DIAG_WARN("pruning failed: %s", error_line(&error).text);
        k->failures++;
    } else {
        DIAG_INFO("pruned everything before the base of %s", archive_time(k->checked.time_us).text);
    }
}

/* Resuming makes the writer forget files that are gone, and fetch a damaged tail again. */
static void found_damage(struct base_keeper *k, const char *cause)
{
    DIAG_WARN("%s; the archive needs a new base", cause);
    k->verified = false;
    k->damaged = true;
    k->failures++;
    k->writer->resumed = false;
}

static void proof_ended(struct base_keeper *k, int code)
{
    const uint64_t now_ms = cli_now_ms();
    k->stage = KEEPER_IDLE;
    k->prove_at_ms = now_ms + u64_max(PROVE_MIN_MS, PROVE_REST * (now_ms - k->began_ms));
    k->verified = code == CLI_OK;
    if (code == CLI_LOCAL) {
        found_damage(k, "the newest state has failed verification");
    } else if (code != CLI_OK) {
        DIAG_WARN("the archive does not count as restorable, because it could not be verified");
        k->failures++;
    } else {
        k->damaged = false;
        k->repair_pause_ms = 0;
        k->staged.needed = false;
        drop_staged(k);
    }
}

/* ---- The child ---- */

static void on_child_closed(uv_handle_t *handle)
{
    free(handle);
}

static void child_ended(struct base_keeper *k, int code)
{
    const bool success = code == CLI_OK;
    uv_close((uv_handle_t *) k->child, on_child_closed);
    k->child = NULL;
    if (k->stage == KEEPER_PROVING) {
        proof_ended(k, code);
    } else if (k->stage == KEEPER_CHECKING) {
        check_ended(k, success);
    } else if (k->stage == KEEPER_SAVING && success) {
        k->stage = KEEPER_SAVED;
        k->saved_ms = cli_now_ms();
    } else if (k->stage == KEEPER_SAVING) {
        /* The exit code does not tell a full disk from other trouble with the file. */
        save_failed(k, code == CLI_LOCAL ? ERR_NO_SPACE : ERR_IO, "'synod snapshot save' failed");
    }
}

static void on_child_exit(uv_process_t *child, int64_t status, int signal_number)
{
    child_ended(child->data, signal_number == 0 ? (int) status : CLI_REFUSED);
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
    k->began_ms = cli_now_ms();
    k->child = xcalloc(1, sizeof *k->child);
    const int rc = uv_spawn(k->follower->ring->loop, k->child, &options);
    k->child->data = k;
    (void) close(ends[0]);
    if (rc != 0) {
        DIAG_WARN("cannot start a process: %s", uv_strerror(rc));
        child_ended(k, CLI_REFUSED);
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
    drop_staged(k);
}

/* ---- Proofs ---- */

/* The temporary directory may share its disk with a node, so half of its free space stays free. */
static bool fits_temporary_dir(const struct base_keeper *k, uint64_t size)
{
    const char *dir = cli_temporary_dir(k->cli);
    return access(dir, W_OK | X_OK) == 0 && node_dir_free(dir) / 2 > size;
}

static void prove(struct base_keeper *k, bool clears_base)
{
    const struct archive_writer *w = k->writer;
    const bool replays = fits_temporary_dir(k, w->base_size + w->size_since_base);
    char id[40];
    char through[40];
    (void) snprintf(id, sizeof id, "--archive-id=%" PRIu64, w->archive.id);
    (void) snprintf(through, sizeof through, "--through=%" PRIu64, w->synced_last);
    const char *words[WORDS_MAX] = {k->cli->env->name, "archive",    "check", id,
                                    through,           "--no-replay"};
    const uint32_t count = replays ? 5 : 6;
    words[count] = "--";
    words[count + 1] = w->archive.dir;
    if (!replays && !k->replay_skipped) {
        DIAG_WARN("verifying only checksums, because %s has no room for a replay; set TMPDIR",
                  cli_temporary_dir(k->cli));
    }
    k->replay_skipped = !replays;
    k->clears_base = clears_base;
    k->resumptions = k->follower->resumptions;
    k->stage = KEEPER_PROVING;
    start_child(k, words);
}

/* The proofs of a large store are hours apart, and this costs next to nothing. */
static void look_for_base(struct base_keeper *k)
{
    const struct archive_writer *w = k->writer;
    k->look_at_ms = cli_now_ms() + LOOK_MS;
    if (archive_file_size(base_path(w->archive, w->base)) != w->base_size) {
        found_damage(k, "the newest base is missing or truncated");
    }
}

/* ---- Bases ---- */

static bool base_is_due(const struct base_keeper *k)
{
    const struct archive_writer *w = k->writer;
    const struct retention *r = &k->retention;
    if (k->damaged) {
        return r->base_age_ms >= k->repair_pause_ms;
    }
    return !w->base_follows || w->size_since_base > u64_max(REPLAY_BYTES, w->base_size) ||
           (r->base_age_ms >= r->every_ms && w->tail.last > w->base.index);
}

static bool all_has_expired(const struct base_keeper *k)
{
    const struct retention *r = &k->retention;
    return r->keep_ms != 0 && r->now.monotonic_ms - k->advanced_ms >= r->keep_ms;
}

/* A base may fail for other reasons than space, so then both places are tried in turn. */
static bool staging_is_due(const struct base_keeper *k, uint64_t now_ms)
{
    const struct log_follower *f = k->follower;
    return all_has_expired(k) && f->accepted_ms != 0 && now_ms - f->accepted_ms < ACCEPTED_MS &&
           (f->disk_full || (f->following && k->pause_ms != 0 && !k->staging));
}

static void save(struct base_keeper *k, bool staging)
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
    k->file = node_dir_path(k->writer->archive.dir, name);
    words[count++] = "--";
    words[count] = staging ? k->staged.path : k->file.text;
    k->staging = staging;
    archive_writer_sweep(k->writer);
    if (staging && !fits_temporary_dir(k, k->writer->base_size)) {
        save_failed(k, ERR_NO_SPACE,
                    "there is no room to stage one; set TMPDIR to a directory on another disk");
        return;
    }
    if (!staging && node_dir_free(k->writer->archive.dir) < k->writer->base_size) {
        save_failed(k, ERR_NO_SPACE,
                    "the disk has no space for one; free space there, or lower --keep");
        return;
    }
    k->stage = KEEPER_SAVING;
    start_child(k, words);
}

static void add_base(struct base_keeper *k)
{
    struct error error = {0};
    rotated_record(k->writer->archive.dir); /* The disk may have been full at the start. */
    k->staged.history = k->follower->history;
    if (k->staging) {
        DIAG_WARN("the archive has not advanced for the whole of --keep; starting over "
                  "with the verified snapshot %s",
                  k->staged.path);
    }
    int err = k->staging
                  ? archive_start_over(k->writer, &k->staged, server_wall_us(), &error)
                  : archive_writer_add_base(k->writer, k->file.text, server_wall_us(), &error);
    if (err == OK) {
        DIAG_INFO("added the base %s", base_path(k->writer->archive, k->writer->base).text);
        k->stage = KEEPER_IDLE;
        k->pause_ms = 0;
        k->gaps += k->staging && k->follower->disk_full ? 1 : 0;
        k->verified = k->verified && !k->staging;
        k->prove_at_ms = k->verified ? k->prove_at_ms : 0;
        k->repair_pause_ms =
            k->damaged ? u64_min(2 * k->repair_pause_ms + PROVE_MIN_MS, k->retention.every_ms) : 0;
        k->damaged = false;
        k->clears_base = false;
        k->retention.base_age_ms = 0;
        k->advanced_ms = k->writer->base_follows ? k->retention.now.monotonic_ms : k->advanced_ms;
        /* An archiver that cannot keep up must not make the cluster send snapshots all the time. */
        k->save_at_ms = cli_now_ms() + (k->saved_ms - k->began_ms);
    } else if (err != ERR_AGAIN || k->staging) {
        save_failed(k, err, error_line(&error).text);
    }
}

static void prune(struct base_keeper *k)
{
    struct base_name base;
    k->prune_at_ms = cli_now_ms() + u64_min(PRUNE_MS, k->retention.every_ms);
    if (retention_plan(&k->retention, k->writer->archive, &base, NULL) != OK) {
        return;
    }
    if (k->check_failed && memcmp(&base, &k->checked, sizeof base) == 0) {
        k->prune_at_ms +=
            k->retention.every_ms / 8; /* the check may have failed for lack of memory */
        k->check_failed = false;
        return;
    }
    k->checked = base;
    k->file = base_path(k->writer->archive, base);
    k->stage = KEEPER_CHECKING;
    start_child(k, (const char *[]) {k->cli->env->name, "snapshot", "status", "--", k->file.text,
                                     NULL});
}

/* ---- The schedule ---- */

static struct archive_clocks read_clocks(void)
{
    return (struct archive_clocks) {server_wall_us(), cli_now_ms()};
}

void base_keeper_start(struct base_keeper *k)
{
    retention_start(&k->retention, k->writer, read_clocks());
    k->advanced_ms = k->retention.now.monotonic_ms;
    k->staged.path = cli_format(k->cli, "%s/synod-base-%016" PRIx64 ".snap",
                                cli_temporary_dir(k->cli), k->cli->env->seed);
}

/* A base is added only after a later answer has shown that no repair came between. */
static void settle_download(struct base_keeper *k)
{
    const struct log_follower *f = k->follower;
    if (k->staging && !all_has_expired(k)) {
        k->stage = KEEPER_IDLE;
        drop_staged(k);
    } else if (!k->staging && !k->writer->resumed) {
        /* The log may need the file's space, or a pruning, before it can reach the base. */
        save_failed(k, ERR_IO, "the log cannot be written");
    } else if (k->staging ? f->accepted_ms >= k->saved_ms && f->poll.call == 0
                          : k->writer->placed && f->current_ms >= k->saved_ms) {
        add_base(k);
    }
}

static void begin_work(struct base_keeper *k, uint64_t now_ms)
{
    const struct log_follower *f = k->follower;
    const struct archive_writer *w = k->writer;
    const bool may_save = now_ms >= k->save_at_ms;
    const bool base_due = may_save && w->resumed && w->placed && f->following && base_is_due(k);
    /* The history may have changed while the follower was away, and a new base would hide that. */
    const bool proof_first =
        base_due && !k->damaged && !k->clears_base && k->resumptions != f->resumptions;
    const bool has_asked = f->resumptions > 0 || f->failures > 0;
    if (k->verified && now_ms >= k->look_at_ms) {
        look_for_base(k);
    } else if (w->base_follows && has_asked && (proof_first || now_ms >= k->prove_at_ms)) {
        prove(k, base_due);
    } else if (may_save && staging_is_due(k, now_ms)) {
        save(k, true);
    } else if (base_due) {
        save(k, false);
    } else if (now_ms >= k->prune_at_ms && (f->following || !w->resumed)) {
        prune(k);
    }
}

void base_keeper_tick(struct base_keeper *k)
{
    const struct archive_writer *w = k->writer;
    const struct archive_clocks now = read_clocks();
    retention_tick(&k->retention, now);
    if (!w->base_follows) {
        k->verified = false;
        k->prove_at_ms = 0;
    } else if (k->follower->following || w->synced_last > k->advanced_last) {
        k->advanced_ms = now.monotonic_ms;
        k->advanced_last = w->synced_last;
    }
    if (k->stage == KEEPER_SAVED) {
        settle_download(k);
    } else if (k->stage == KEEPER_IDLE) {
        begin_work(k, now.monotonic_ms);
    }
}
