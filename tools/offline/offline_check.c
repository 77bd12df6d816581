/*
 * offline_check.c - what a start and the scrubber would find in a data directory, in words.
 *
 * It runs their code on stores that are read-only, so its verdict is theirs.
 */
#include <stdlib.h>

#include "base/durable.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/text.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_kind.h"
#include "tools/offline/offline.h"
#include "kv/state/auth/auth.h"
#include "kv/state/rows.h"

enum { TRIES_MAX = 10 }; /* beside a running node */

#define SAY(...) text_add(report, __VA_ARGS__)

/* Appends what a start would do about a damaged state, and what a person must do. */
static void foretell_rebuild(const struct datadir *d, struct buf *report)
{
    const struct heal_decision decision = datadir_decide_rebuild(d->path, true);
    bool asks = decision.action == HEAL_ASK;
    SAY("The log is intact. Start the node: it keeps its id, and rebuilds the state.\n"
        "%s %s, first run 'touch %s/rebuild'",
        asks ? "As" : "If", asks ? decision.obstacle : "node.heal is ask",
        shell_word(d->path).text);
}

/* Appends what a start would do about a damaged log, and what a person must do. */
static void foretell_healing(struct datadir *d, struct buf *report)
{
    const struct heal_facts facts = datadir_heal_facts(d, ERR_CORRUPT);
    const struct heal_decision decision = heal_decide(&facts);
    const bool tls = node_dir_has(d->path, "tls");
    if (decision.action == HEAL_NEEDS_COPY) {
        SAY("The cluster has no other voter: " REMEDY_ALONE);
    } else if (facts.voters == 2) {
        SAY("The node was one of two voters, and the other one alone cannot "
            "replace it: " REMEDY_COPY "; without one, " REMEDY_REPAIR);
    } else if (decision.action == HEAL_ASK) {
        SAY("The node does not heal itself, because %s", decision.obstacle);
        SAY("; %s", datadir_replace_advice(d, "", tls).text);
    } else {
        SAY("Start the node: it heals as soon as the others have a quorum.\n"
            "If node.heal is ask, it exits instead");
        SAY("; %s", datadir_replace_advice(d, "", tls).text);
    }
}

/* `starts`: only the scrubber has found it. */
static void explain(struct datadir *d, int cause, bool starts, struct error *error,
                    struct buf *report)
{
    const char *dir = d->path;
    if (cause != ERR_STATE_DAMAGED && cause != ERR_CORRUPT && cause != ERR_STALE) {
        SAY("A node cannot start from %s.\n"
            "%s\n",
            dir, error_line(error).text);
        return;
    }
    if (cause == ERR_STATE_DAMAGED) {
        error_drop_advice(error); /* A store's advice is meant for a log. */
    }
    error_set_default_advice(error, NULL);
    if (errno_is_medium(error->number)) {
        error_advise(error, REMEDY_UNREADABLE);
    }
    SAY("%s is damaged.\n%s\n", dir, error_line(error).text);
    if (starts && d->found.members.members.count == 1) {
        SAY("The node may still start, and no other node has its data. So start it, and save the "
            "keys with 'synod snapshot save FILE'. If that fails, " REMEDY_DUMP ".\n");
        return;
    }
    SAY("%s", starts ? "Startup may miss this damage; the scrubber will then find it.\n" : "");
    if (cause == ERR_STATE_DAMAGED) {
        foretell_rebuild(d, report);
    } else {
        foretell_healing(d, report);
    }
    SAY(".\n");
}

enum look { LOOK_CHECK, LOOK_STOPPED, LOOK_RUNNING };

static int tell(struct datadir *d, enum look look, struct buf *report, struct error *error)
{
    const char *dir = d->path;
    const size_t size = report->size;
    const bool has_state = state_applied(d->data.machine) >= d->data.recovery.trimmed.index;
    SAY("%s %s.\n", dir,
        look == LOOK_CHECK ? (has_state ? "is sound" : "has an intact log, but no state")
        : look == LOOK_STOPPED
            ? "belongs to a node that is stopped"
            : "belongs to a node that is running. Its memory may be ahead of its disk");
    int err = offline_describe(d, look != LOOK_CHECK, report);
    if (err != OK) {
        buf_truncate(report, size);
        error_add(error, err, "cannot read %s: %s", dir, err_text(err));
    } else if (d->data.recovery.configuration.begun &&
               (d->found.id == 0 || node_card_is_foreign(&d->found, dir))) {
        SAY("Its 'members' file is missing, damaged or another node's. Starting with --config "
            "rewrites it.\n");
    }
    return err;
}

static const struct replica_options any_replica = {.state.sessions_max = INT32_MAX};

static struct datadir_options options_of(const char *dir)
{
    const struct store_ops *log = store_of_log(node_dir_path(dir, "log").text);
    return (struct datadir_options) {.path = dir,
                                     .heal = true,
                                     .log_store = log->name,
                                     .state_store = store_of_states()->name};
}

static int look_at(const char *dir, enum look look, struct buf *report, struct error *error)
{
    const struct datadir_options options = options_of(dir);
    struct datadir *d = xmalloc(sizeof *d);
    datadir_init(d, &options, &any_replica);
    int err = datadir_open_read_only(d, look == LOOK_RUNNING, error);
    const bool starts = err == OK;
    err = starts && look == LOOK_CHECK ? node_data_scrub(&d->data, error) : err;
    err = err != OK ? err : tell(d, look, report, error);
    if (err != OK && look != LOOK_RUNNING && err != ERR_LOCKED && err != ERR_IO &&
        err != ERR_VERSION && err != ERR_AGAIN) {
        explain(d, err, starts, error, report);
        err = ERR_CORRUPT;
    }
    datadir_release(d);
    free(d);
    return err;
}

int offline_check(const char *dir, struct buf *report, struct error *error)
{
    int err = node_dir_stopped(dir, error);
    return err != OK ? err : look_at(dir, LOOK_CHECK, report, error);
}

/* A running node replaces files under the reader, which then seem damaged. So that is no verdict.
 */
int offline_inspect(const char *dir, struct buf *report, struct error *error)
{
    int err = node_dir_stopped(dir, error);
    if (err != ERR_LOCKED) {
        return err != OK ? err : look_at(dir, LOOK_STOPPED, report, error);
    }
    for (uint32_t i = 0; i < TRIES_MAX && err != OK; i++) {
        error_clear(error);
        err = look_at(dir, LOOK_RUNNING, report, error);
    }
    if (err == OK || err == ERR_VERSION) {
        return err;
    }
    error_drop_advice(error);
    error_advise(error,
                 "the node is running, and may have changed its files while they were read: try "
                 "again when it is less busy, or stop it");
    return ERR_AGAIN;
}

/* Restores one row. Errors: those of store_get and state_restore_row. */
static int restore_single(struct store *store, uint8_t letter, struct state *machine)
{
    const struct bytes key = bytes_of(&letter, 1);
    struct buf row;
    buf_init(&row, SIZE_MAX / 2);
    int err = store_get(store, key, &row);
    if (err == OK) {
        err = state_restore_row(machine, key, buf_bytes(&row));
    }
    buf_release(&row);
    return err;
}

/* Reads only two rows of a running node. A second index of its keys might not fit into memory, and
 * the node would replace files faster than they could all be read. */
static int peek_users(const char *dir, bool *ret_users)
{
    const struct logstore_options log_options = {.read_only = true, .unlocked = true};
    const struct store_options options = {.series = ROW_RECORD,
                                          .head_size = row_record_head_size,
                                          .read_only = true,
                                          .unlocked = true};
    struct logstore *log = NULL;
    int err = logstore_open_existing(node_dir_path(dir, "log").text, &log_options, &log, NULL);
    if (err != OK) {
        return err;
    }
    const struct node_path path = node_dir_path(dir, state_folder_current(log));
    logstore_close(log);
    struct store *store = NULL;
    err = store_open(store_of_states(), path.text, &options, &store, NULL);
    if (err != OK) {
        return err;
    }
    struct state *machine = state_new(&any_replica.state);
    err = restore_single(store, ROW_META, machine);
    if (err == OK) {
        err = restore_single(store, ROW_AUTH, machine);
    }
    if (err == OK) {
        *ret_users = auth_enabled(machine);
    }
    state_free(machine);
    store_close(store);
    return err;
}

bool offline_has_users(const char *dir)
{
    struct error error = {0};
    bool users = node_dir_has(dir, NODE_USERS_FILE);
    if (node_dir_stopped(dir, &error) == ERR_LOCKED) {
        int err = ERR_AGAIN;
        for (uint32_t i = 0; i < TRIES_MAX && err != OK; i++) {
            err = peek_users(dir, &users);
        }
        return users;
    }
    const struct datadir_options options = options_of(dir);
    struct datadir *d = xmalloc(sizeof *d);
    datadir_init(d, &options, &any_replica);
    error_clear(&error);
    if (datadir_open_read_only(d, false, &error) == OK && state_applied(d->data.machine) > 0) {
        users = auth_enabled(d->data.machine);
    }
    datadir_release(d);
    free(d);
    return users;
}
