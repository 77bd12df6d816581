/*
 * state_backup.c - see state_backup.h.
 */
#include "tools/offline/state_backup.h"

#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "base/version.h"
#include "kv/datadir/datadir.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_kind.h"
#include "tools/offline/snapshot_file.h"
#include "tools/offline/survivor_files.h"
#include "kv/state/auth/auth.h"
#include "kv/state/request.h"
#include "kv/state/rows.h"
#include "kv/state/session/session.h"

struct backup {
    struct node_path path; /* This is the folder of the state. */
    bool complete;         /* The state is known not to be a half-received snapshot. */
    const char *doubt;     /* This says why the state may lack acknowledged writes, or is NULL. */
    struct store *state;
    struct row_meta meta;
    struct snapshot_file file;
    int write_errno;
};

/* Whether no write can be acknowledged without this node. */
static bool is_only_voter(struct logstore *log, const struct logstore_recovery *r)
{
    struct configuration now = r->configuration;
    struct membership voters;
    if (r->signs_count > 0) {
        stop_sign_configuration(&r->signs[r->signs_count - 1], &now);
    }
    configuration_voters(&now, &voters);
    const uint32_t id = r->welcome.id != 0 ? r->welcome.id : logstore_identity(log)->node;
    return voters.count == 1 && voters.ids[0] == id;
}

/* Returns why the state beside this recovered log may lack acknowledged writes, or NULL. */
static const char *find_doubt(const char *dir, struct logstore *log,
                              const struct logstore_recovery *r)
{
    const struct survivor_state state = survivor_state_find(dir, log);
    if (r->condemned || !logstore_end_verified(log) || state.switched || state.applied > r->last) {
        return "the log may have lost its end";
    }
    if (state.applied < r->last) {
        return "the log has entries that the state lacks";
    }
    return is_only_voter(log, r) ? NULL : "other members may have gone on without this node";
}

/* Chooses the state. A log that is still readable helps, and tells the cluster's id and format. */
static int find_state(struct backup *b, const char *dir, struct error *error)
{
    const struct logstore_options options = {.read_only = true, .condemned = true};
    struct logstore *log = NULL;
    struct logstore_recovery recovery = {0};
    const int err = logstore_open_existing(node_dir_path(dir, "log").text, &options, &log, error);
    if (err == ERR_VERSION || err == ERR_LOCKED) {
        return err;
    }
    error_clear(error);
    b->doubt = "the log is missing or damaged";
    if (err == OK && datadir_recover_log(dir, log, UINT64_MAX, &recovery, NULL) == OK) {
        b->doubt = find_doubt(dir, log, &recovery);
        b->file.cluster = recovery.configuration.cluster_id;
        b->file.cluster_format = logstore_format(log);
    }
    const char *name = state_folder_find(dir, log);
    if (name != NULL) {
        b->path = node_dir_path(dir, name);
        b->complete = node_data_has_owner(b->path.text) ||
                      (log != NULL && strcmp(name, state_folder_current(log)) == 0);
    }
    logstore_recovery_release(&recovery);
    logstore_close(log);
    if (name == NULL) {
        return FAIL_ADVISE(error, ERR_CORRUPT,
                           CAUSE("%s has two states, and one of them may be half received", dir),
                           ADVICE("copy '" STATE_FIRST "' and '" STATE_SECOND "' into separate "
                                  "directories, and try each of those as --data-dir"));
    }
    return OK;
}

static int open_state(struct backup *b, struct error *loss, struct error *error)
{
    struct store_options options = {.series = ROW_RECORD,
                                    .head_size = row_record_head_size,
                                    .read_only = true};
    int err = store_open(store_of_states(), b->path.text, &options, &b->state, loss);
    if (err != OK) {
        options.salvage.lost_end = true;
        err = store_open(store_of_states(), b->path.text, &options, &b->state, error);
    }
    if (err != OK) {
        error_clear(loss);
    } else if (!b->complete) {
        return FAIL(error, ERR_CORRUPT, "%s may be half received, since it has no file 'owner'",
                    b->path.text);
    }
    return err;
}

/* A state machine checks the rows as at a start. It notices if only one of the state's two
 * databases has lost writes. */
static int copy_rows(struct backup *b)
{
    struct store_iter *it = NULL;
    int err = store_iter_new(b->state, &it);
    if (err != OK) {
        return err;
    }
    struct state *machine = state_new(&(struct state_options) {.sessions_max = UINT32_MAX});
    for (store_iter_seek(it, bytes_str("")); err == OK && store_iter_valid(it);
         store_iter_next(it)) {
        const struct bytes key = store_iter_key(it);
        const struct bytes value = store_iter_value(it);
        err = state_restore_row(machine, key, value);
        if (err == OK && key.data[0] == ROW_META) {
            err = row_meta_parse(value, &b->meta);
        }
        if (err == OK && key.data[0] == ROW_SESSION && session_row_has_dates(value)) {
            b->file.cluster_format = u64_max(b->file.cluster_format, FORMAT_DATED_SESSIONS);
        }
        if (err == OK && !snapshot_file_put_row(&b->file, key, value)) {
            b->write_errno = errno;
            err = ERR_IO;
        }
    }
    if (err == OK) {
        err = store_iter_error(it);
    }
    if (err == OK) {
        err = state_restore_done(machine);
    }
    if (err == OK && auth_key_is_weak(machine, false)) { /* Nobody logs in until it is replaced. */
        b->file.cluster_format =
            u64_max(b->file.cluster_format, request_format(TAG_AUTH_REPLACE_KEY));
    }
    state_free(machine);
    store_iter_free(it);
    return err;
}

static int cannot_write(int number, struct error *error)
{
    return FAIL(error, ERR_IO, "cannot write the backup: %s", strerror(number));
}

static int write_file(struct backup *b, struct error *error)
{
    const int err = copy_rows(b);
    if (b->write_errno != 0) {
        return cannot_write(b->write_errno, error);
    }
    if (err != OK) {
        const char *cause = store_last_error(b->state);
        return FAIL(error, err, "cannot read all rows of %s: %s", b->path.text,
                    cause[0] != '\0' ? cause : err_text(err));
    }
    if (b->meta.applied == 0) {
        return FAIL(error, ERR_EMPTY, "%s is empty", b->path.text);
    }
    b->file.index = b->meta.applied;
    b->file.revision = (uint64_t) b->meta.revision;
    b->file.state_hash = b->meta.hash;
    b->file.sessions_max = u64_max(b->meta.sessions, 1); /* A restore drops the sessions. */
    return snapshot_file_seal(&b->file, 0, b->meta.compact_revision) ? OK
                                                                     : cannot_write(errno, error);
}

/* `loss` already has a cause if the state has lost a file. */
static int check_loss(const struct backup *b, bool accept_loss, struct error *loss,
                      struct error *error)
{
    if (loss->code != OK) {
        error_drop_advice(loss);
        error_advise(loss, "if you can, put the file back and save again");
    } else if (b->doubt != NULL) {
        ERR_IGNORE(FAIL(loss, ERR_STALE, "%s", b->doubt));
    }
    if (loss->code == OK || accept_loss) {
        return OK;
    }
    return FAIL_ADVISE(error, ERR_STALE,
                       CAUSE("the state may lack acknowledged writes: %s", error_line(loss).text),
                       ADVICE("start the nodes and save without --data-dir, or see 'synod repair "
                              "plan'; if neither works, add --accept-loss"));
}

int state_backup(const char *dir, bool accept_loss, struct error *loss, FILE *out,
                 struct error *error)
{
    /* Without a log, only the rows can show that the cluster has been raised to a newer format. */
    struct backup b = {
        .file = {.stream = out, .cluster_format = FORMAT_VALUE_FILES, .may_lack_writes = true}};
    int err = node_dir_stopped(dir, error);
    if (err == ERR_LOCKED) { /* A stop might lose what only the node's memory still holds. */
        error_drop_advice(error);
        error_advise(error, "take the backup from that node, with --endpoints");
        error_advise(error, "if that fails, copy the directory, and give the copy as --data-dir");
    }
    if (err == OK) {
        err = find_state(&b, dir, error);
    }
    if (err != OK) {
        return err;
    }
    err = open_state(&b, loss, error);
    if (err == OK) {
        err = write_file(&b, error);
    }
    if (err == OK) { /* This comes last, so that the flag is advised only where it helps. */
        err = check_loss(&b, accept_loss, loss, error);
    }
    store_close(b.state);
    if (err == ERR_CORRUPT || err == ERR_EMPTY || err == ERR_NOT_FOUND) {
        error_drop_advice(error); /* A store's advice is meant for a log. */
        survivor_tell_states(dir, error);
        error_advise(error, "try another node's directory or a folder damaged-DATE, or restore "
                            "an older backup with 'synod snapshot restore'; " REMEDY_DUMP);
    }
    return err;
}
