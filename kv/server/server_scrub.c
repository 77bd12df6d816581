/*
 * server_scrub.c - rereads the data directory in the background (docs/disks.md).
 *
 * A round is the small files, the log and the state, in steps of a few megabytes. The small files
 * are written anew from memory if need be. Of other damage the replica is told, and it decides when
 * the cluster can do without this node's data.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/disk/remedy.h"
#include "kv/server/server_internal.h"

enum { PART_FILES, PART_LOG, PART_STATE, PARTS };
enum { SECOND_US = 1000 * 1000, SOON_US = 60 * SECOND_US };

void server_scrub_start(struct server *s)
{
    const struct server_options *o = s->options;
    struct server_scrub *c = &s->scrub;
    buf_init(&c->error, REASON_SIZE - 1);
    c->key_size = node_dir_read(o->dir.path, "key", c->key, sizeof c->key);
    c->due_us = UINT64_MAX;
    server_scrub_plan(s);
}

void server_scrub_plan(struct server *s)
{
    const struct server_options *o = s->options;
    struct server_scrub *c = &s->scrub;
    uint64_t pause_us = o->scrub_pause_us;
    if (o->scrub_rate == 0 || c->stepping) {
        c->due_us = UINT64_MAX;
    } else if (c->due_us == UINT64_MAX) { /* it was off */
        c->due_us = server_now_us() + u64_min(pause_us, SOON_US);
    } else {
        c->due_us = u64_min(c->due_us, server_now_us() + (c->part == PART_FILES ? pause_us : 0));
    }
}

/* ---- The worker's thread */

/* The next read goes to the disk. False: no file can be opened now, which is no damage. */
static bool uncache(const char *dir, const char *name)
{
    int fd = open(node_dir_path(dir, name).text, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void) posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* it fails only without a cache */
        (void) close(fd);                                    /* nothing was written */
    }
    return fd >= 0 || (errno != EMFILE && errno != ENFILE);
}

/* Errors: ERR_NOT_FOUND (the card is of no use), and those of writing the key. */
static int scrub_files(struct server *s)
{
    struct server_scrub *c = &s->scrub;
    const char *dir = s->dir.path;
    uint8_t key[sizeof c->key];
    int err = OK;
    c->rebuilds = datadir_decide_rebuild(dir, s->dir.options->heal).action == HEAL_REBUILD;
    if (!uncache(dir, "key") || !uncache(dir, "members")) {
        return OK; /* until the next round */
    }
    size_t size = node_dir_read(dir, "key", key, sizeof key);
    if (c->key_size > 0 && c->key_size < sizeof key &&
        !bytes_equal(bytes_of(key, size), bytes_of(c->key, c->key_size))) {
        DIAG_WARN("%s/key is damaged or missing; this node writes it anew", dir);
        err = node_dir_write(dir, "key", bytes_of(c->key, c->key_size), &c->error);
    }
    struct node_card *card = xmalloc(sizeof *card);
    node_card_load(card, dir);
    err = err == OK && card->id == 0 ? ERR_NOT_FOUND : err;
    free(card);
    return err;
}

void server_scrub_run(struct server *s)
{
    struct server_scrub *c = &s->scrub;
    buf_clear(&c->error);
    c->step_bytes = 0;
    c->err = c->part == PART_FILES ? scrub_files(s)
             : c->part == PART_LOG ? logstore_scrub(s->dir.data.log, &c->step_bytes, &c->error)
                                   : store_scrub(s->dir.data.state, &c->step_bytes, &c->error);
}

/* ---- The loop */

static uint8_t damage_of(const struct server_scrub *c)
{
    return (c->damage[0][0] != '\0' ? DAMAGE_LOG : 0) |
           (c->damage[1][0] != '\0' ? DAMAGE_STATE : 0);
}

static void note_damage(struct server *s, char damage[REASON_SIZE])
{
    struct server_scrub *c = &s->scrub;
    bool known = damage[0] != '\0';
    damage[0] = '\0';
    if (c->err == ERR_CORRUPT) {
        node_data_cut_advice(&c->error);
        (void) snprintf(damage, REASON_SIZE, "%.*s", (int) c->error.size, c->error.data); /* fits */
    }
    if (c->err == ERR_CORRUPT && !known) {
        DIAG_ERROR("the scrubber has found damage: %s; this node serves on until the others can do "
                   "without its data; if 'synod status' keeps showing it, do not restart this "
                   "node, and take a backup at a node whose state is sound: "
                   "synod snapshot save FILE --endpoints THAT_NODE",
                   damage);
    } else if (c->err == OK && known) {
        DIAG_INFO("the damaged file is no longer in use");
    }
    /* A node that will wait for a person takes its log away, too. */
    bool stays_away = damage_of(c) != 0 && !c->rebuilds;
    replica_disk_damaged(s->replica, damage_of(c) | (stays_away ? DAMAGE_LOG : 0));
}

static void end_part(struct server *s)
{
    struct server_scrub *c = &s->scrub;
    if (c->err == ERR_NOT_FOUND) {
        DIAG_WARN("%s/members is damaged or missing; this node writes it anew", s->dir.path);
        s->dir.card_due = s->dir.card.id != 0;
    } else if (c->err != OK && c->err != ERR_CORRUPT) {
        DIAG_WARN("the scrubber leaves a part to its next round: %.*s", (int) c->error.size,
                  c->error.data);
    } else if (c->part != PART_FILES) {
        note_damage(s, c->damage[c->part - PART_LOG]);
    }
    c->part = (uint8_t) ((c->part + 1) % PARTS);
}

void server_scrub_done(struct server *s)
{
    const struct server_options *o = s->options;
    struct server_scrub *c = &s->scrub;
    c->bytes += c->step_bytes;
    c->stepping = false;
    uint64_t wait_us = c->step_bytes * SECOND_US / u64_max(o->scrub_rate, 1);
    if (c->err != ERR_AGAIN) {
        end_part(s);
    }
    if (c->err != ERR_AGAIN && c->part == PART_FILES) {
        c->rounds++;
        c->round_begin = c->bytes;
        /* Trimming or a snapshot may soon rid the node of known damage. */
        wait_us += damage_of(c) != 0 ? u64_min(o->scrub_pause_us, SOON_US) : o->scrub_pause_us;
    }
    c->due_us = o->scrub_rate == 0 ? UINT64_MAX : server_now_us() + wait_us;
}

void server_scrub_mend(struct server *s)
{
    const struct server_scrub *c = &s->scrub;
    if ((damage_of(c) & DAMAGE_LOG) != 0) {
        server_fail(s, ERR_CORRUPT, "%s; " REMEDY, c->damage[0]);
    } else if (damage_of(c) != 0) {
        server_fail(s, ERR_STATE_DAMAGED, "%s", c->damage[1]);
    }
}

void server_scrub_figures(const struct server *s, struct api_figures *figures)
{
    const struct server_scrub *c = &s->scrub;
    uint64_t percent = (c->bytes - c->round_begin) * 100 / (s->log_size + s->disk_size + 1);
    figures->scrub_rounds = c->rounds;
    figures->scrub_bytes = c->bytes;
    figures->scrub_percent = c->part == PART_FILES ? 0 : (uint32_t) u64_min(percent + 1, 99);
    figures->damage = damage_of(c) == 0 ? NULL : c->damage[c->damage[0][0] == '\0'];
}
