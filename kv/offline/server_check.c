/*
 * server_check.c - what a start and the scrubber would find in a data directory, in words.
 *
 * It runs their code on stores that are read-only, so its verdict is theirs.
 */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "kv/server/server_internal.h"

int server_peek_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct buf *error)
{
    struct tls_identity **key = ctx;
    (void) create;
    int err = tls_identity_peek(path, key, error);
    if (err == OK) {
        memcpy(ret_key->bytes, tls_identity_key(*key), NODE_KEY_SIZE);
    }
    return err;
}

enum { TRIES_MAX = 10 }; /* beside a running node */

#define SAY(...) text_add(report, __VA_ARGS__)

/* `starts`: only the scrubber has found it. */
static void explain(struct server *s, int cause, bool starts, struct buf *error, struct buf *report)
{
    const char *dir = s->options->data_dir;
    if (cause != ERR_STATE_DAMAGED && cause != ERR_CORRUPT && cause != ERR_STALE) {
        SAY("A node does not start from %s.\n%.*s\n", dir, (int) error->size, error->data);
        return;
    }
    server_heal_cut_remedy(cause, error);
    SAY("%s is damaged.\n%.*s\n", dir, (int) error->size, error->data);
    if (starts && s->found.members.members.count == 1) {
        SAY("The node may still start, and no other has its data. So start it, and save the keys "
            "with 'synod snapshot save FILE'.\n");
        return;
    }
    SAY("%s", starts ? "A start may miss this damage; then the scrubber finds it.\n" : "");
    server_heal_foretell(s, cause, report);
    SAY(".\n");
}

static int open_data(struct server *s, bool runs, struct buf *error)
{
    struct node_data_options options = server_data_options(s);
    options.members = NULL;
    options.open_key = server_peek_key;
    options.ctx = &s->key;
    options.state_damaged = node_dir_has(options.dir, "rebuild");
    options.read_only = true;
    options.unlocked = runs;
    if (node_dir_has(options.dir, "joining/members")) {
        return TEXT_FAIL(error, ERR_AGAIN,
                         "%s was stopped while new data took the place of the old; "
                         "start the node, which finishes that",
                         options.dir);
    }
    if (node_dir_has(options.dir, "restoring")) {
        return server_half_restored(s, error);
    }
    return node_dir_has(options.dir, "removed") ? server_was_removed(s, error)
                                                : node_data_open(&options, &s->data, error);
}

enum look { LOOK_CHECK, LOOK_STOPPED, LOOK_RUNNING };

static int tell(struct server *s, enum look look, struct buf *report, struct buf *error)
{
    const char *dir = s->options->data_dir;
    const size_t size = report->size;
    SAY("%s %s.\n", dir,
        look == LOOK_CHECK ? "is sound"
        : look == LOOK_STOPPED
            ? "belongs to a node that is stopped"
            : "belongs to a node that runs. Its memory may be ahead of its disk");
    int err = server_describe(s, look != LOOK_CHECK, report);
    if (err != OK) {
        buf_truncate(report, size);
        text_add(error, "cannot read %s: %s", dir, err_text(err));
    } else if (s->data.recovery.configuration.begun &&
               (s->found.id == 0 || node_card_is_foreign(&s->found, dir))) {
        SAY("Its file 'members' is missing, damaged or another node's. A start with --config "
            "writes it anew.\n");
    }
    return err;
}

static int look_at(const char *dir, enum look look, struct buf *report, struct buf *error)
{
    const struct server_options options = {
        .heal = true,
        .data_dir = dir,
        .log_store = "segments",
        .state_store = "leveldb",
        .api.tls = node_dir_has(dir, "tls"),
    };
    struct server *s = xcalloc(1, sizeof *s);
    s->options = &options;
    s->machine.sessions_max = INT32_MAX;
    int err = server_card_load(s, dir, error);
    err = err != OK ? err : open_data(s, look == LOOK_RUNNING, error);
    const bool starts = err == OK;
    err = starts && look == LOOK_CHECK ? node_data_scrub(&s->data, error) : err;
    err = err != OK ? err : tell(s, look, report, error);
    if (err != OK && look != LOOK_RUNNING && err != ERR_LOCKED && err != ERR_IO &&
        err != ERR_VERSION && err != ERR_AGAIN) {
        explain(s, err, starts, error, report);
        err = ERR_CORRUPT;
    }
    node_data_close(&s->data);
    tls_identity_free(s->key);
    free(s);
    return err;
}

int server_check(const char *dir, struct buf *report, struct buf *error)
{
    int err = node_dir_stopped(dir, error);
    return err != OK ? err : look_at(dir, LOOK_CHECK, report, error);
}

/* A running node replaces files under the reader, which then seem damaged. So that is no verdict.
 */
int server_inspect(const char *dir, struct buf *report, struct buf *error)
{
    int err = node_dir_stopped(dir, error);
    if (err != ERR_LOCKED) {
        return err != OK ? err : look_at(dir, LOOK_STOPPED, report, error);
    }
    for (uint32_t i = 0; i < TRIES_MAX && err != OK; i++) {
        buf_clear(error);
        err = look_at(dir, LOOK_RUNNING, report, error);
    }
    if (err == OK || err == ERR_VERSION) {
        return err;
    }
    node_data_cut_advice(error);
    return TEXT_FAIL(error, ERR_AGAIN,
                     "; the node runs, and may have changed its files while they were "
                     "read: try again when it has less to do, or stop it");
}
