/*
 * node_evidence.c - see node_evidence.h.
 */
#include "kv/datadir/node_evidence.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/diag.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_dir.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/store_dir.h"

#define MARKER "expendable"

enum { MARKER_SIZE = NODE_KEY_SIZE + 8 };

static const char *const states[] = {STATE_FOLDERS};

/* Writes in place, and leaves no temporary file. A torn marker matches no owner, which is safe. */
static bool marker_write(const char *evidence, struct bytes content)
{
    int fd = open(node_dir_path(evidence, MARKER).text, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) {
        return false;
    }
    bool good = write(fd, content.data, content.size) == (ssize_t) content.size && fsync(fd) == 0;
    return close(fd) == 0 && good;
}

void node_evidence_mark(const char *dir, const char *holder)
{
    struct node_card *card = xmalloc(sizeof *card);
    node_card_load(card, dir);
    const struct node_key *key = configuration_key(&card->members, card->id);
    bool own = key != NULL;
    for (size_t i = 0; i < ARRAY_SIZE(states) && own; i++) {
        own = !node_data_is_foreign(node_dir_path(holder, states[i]).text, key);
    }
    free(card);
    if (own) {
        const struct node_path old = node_dir_path(dir, "joining/old");
        (void) mkdir(old.text, 0755); /* it may exist; any other failure stops the write, too */
        (void) marker_write(old.text, bytes_str("")); /* without it, the evidence stays */
    }
}

/* An empty marker is new, and becomes this owner's. */
static bool is_expendable(const char *evidence, const struct evidence_owner *owner)
{
    uint8_t wanted[MARKER_SIZE];
    uint8_t found[MARKER_SIZE];
    struct stat st;
    if (owner == NULL) {
        return node_dir_has(evidence, MARKER);
    }
    memcpy(wanted, owner->key.bytes, NODE_KEY_SIZE);
    enc_put_u64(wanted + NODE_KEY_SIZE, owner->repair);
    if (stat(node_dir_path(evidence, MARKER).text, &st) == 0 && st.st_size == 0) {
        return marker_write(evidence, bytes_of(wanted, sizeof wanted));
    }
    return node_dir_read(evidence, MARKER, found, sizeof found) == sizeof found &&
           memcmp(found, wanted, sizeof found) == 0;
}

static uint64_t states_size(const char *evidence)
{
    uint64_t size = 0;
    for (size_t i = 0; i < ARRAY_SIZE(states); i++) {
        const struct node_path state = node_dir_path(evidence, states[i]);
        size += store_dir_size_at(state.text);
        size += store_dir_size_at(node_dir_path(state.text, "series").text);
    }
    return size;
}

static uint64_t states_drop(const char *evidence)
{
    uint64_t size = states_size(evidence);
    for (size_t i = 0; i < ARRAY_SIZE(states); i++) {
        const struct node_path state = node_dir_path(evidence, states[i]);
        /* The line in the log says how much has really gone. */
        ERR_IGNORE(store_dir_destroy(node_dir_path(state.text, "series").text, NULL, NULL));
        ERR_IGNORE(store_dir_destroy(state.text, NULL, NULL));
    }
    size -= u64_min(size, states_size(evidence));
    /* What could not be deleted now must not count as free space any longer. */
    ERR_IGNORE(node_dir_delete(evidence, MARKER, NULL));
    DIAG_WARN("deleted the old state in %s (%.1f MB): the disk is short of space, and a quorum of "
              "other voters has verified a state that is at least as new",
              evidence, (double) size / 1e6);
    return size;
}

/* Calls `visit` for each expendable damaged-DATE, and returns the sum of its results. */
static uint64_t for_each(const char *dir, const struct evidence_owner *owner,
                         uint64_t (*visit)(const char *evidence))
{
    uint64_t sum = 0;
    DIR *list = opendir(dir);
    if (list == NULL) {
        return 0;
    }
    for (const struct dirent *e = readdir(list); e != NULL; e = readdir(list)) {
        const struct node_path evidence = node_dir_path(dir, e->d_name);
        if (bytes_has_prefix(bytes_str(e->d_name), bytes_str("damaged-")) &&
            is_expendable(evidence.text, owner)) {
            sum += visit(evidence.text);
        }
    }
    (void) closedir(list); /* nothing was written */
    return sum;
}

uint64_t node_evidence_size(const char *dir, const struct evidence_owner *owner)
{
    return for_each(dir, owner, states_size);
}

void node_evidence_drop(const char *dir, const struct evidence_owner *owner)
{
    (void) for_each(dir, owner, states_drop); /* the next measurement sees the space */
}

bool node_evidence_is_recent(const char *dir, uint64_t wall_us)
{
    enum { HOUR_S = 3600 };
    bool recent = false;
    DIR *list = opendir(dir);
    if (list == NULL) {
        return false;
    }
    for (const struct dirent *e = readdir(list); e != NULL && !recent; e = readdir(list)) {
        struct stat st;
        recent = bytes_has_prefix(bytes_str(e->d_name), bytes_str("damaged-")) &&
                 stat(node_dir_path(dir, e->d_name).text, &st) == 0 &&
                 llabs((int64_t) (wall_us / 1000000) - st.st_mtime) < HOUR_S;
    }
    (void) closedir(list); /* Nothing was written. */
    return recent;
}
