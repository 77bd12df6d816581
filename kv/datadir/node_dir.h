/*
 * node_dir.h - what a real node keeps in its data directory beside the stores (node_data.h).
 *
 *     lock           locked by the process that uses the directory
 *     members        the node's card: who this node is, and where its cluster is
 *     removed        the cluster has removed this member
 *     rebuild        the next start sets the state aside, and deletes this file
 *     restoring      a restore has not finished, so nothing here counts
 *     alone          a restore has made a one-node store, which needs neither file nor card
 *     tls            the node has served its clients with TLS, and does not start without
 *     users          users were on at the last start, which had TLS without a CA
 *     joining/       a whole new directory in the making: key, then state and log, then members
 *     damaged-DATE/  what new data has displaced; removed-DATE/ for a removed member
 *
 * Until joining/members exists, the old data counts. From then on the new data counts, and
 * node_dir_settle moves it into place before it serves. So the key in joining/ has never served.
 *
 * All functions block. Those that give a code fail with ERR_NO_SPACE or ERR_IO, and one line in
 * `error`.
 */
#ifndef SYNOD_KV_DATADIR_NODE_DIR_H
#define SYNOD_KV_DATADIR_NODE_DIR_H

#include "base/buf.h"
#include "base/error.h"
#include "kv/disk/log/logstore.h"

#define NODE_USERS_FILE "users"

enum {
    NODE_PATH_SIZE = 4096 + 64,
    CARD_VERSION = 1,
    CARD_SIZE_MAX = 256 + NODES_MAX * (CONFIGURATION_MEMBER_SIZE + 3 * MEMBER_TEXT_SIZE)
};

struct node_path {
    char text[NODE_PATH_SIZE];
};

/* A copy of what the log says, for the day when the log cannot be read. It may lag. */
struct node_card {
    uint32_t id;              /* of this node, one of `members`; 0: there is no card */
    struct identity identity; /* as in the log, without the engine */
    uint32_t sessions_max;
    struct node_key ticket;       /* the last one that this node has spent */
    struct configuration members; /* the number, and ids, keys, suffrages and texts */
    uint8_t bytes[CARD_SIZE_MAX]; /* of the file; the texts of a decoded card point here */
    size_t size;
    uint32_t newer; /* not 0: a sound file has this later version, and all else is zero */
    int read_errno; /* Unless it is 0, the file exists, but could not be read. */
};

/* Fills `bytes` from these members and the other fields of the card, and decodes them again. The
 * texts of the members must not be in the card. */
void node_card_set(struct node_card *card, const struct configuration *members);

/* Reads DIR/members. If that is missing or of no use, all is zero but the last two fields. */
void node_card_load(struct node_card *card, const char *dir);

/* Whether the card names another key than DIR/key. Then one of the two is another node's. */
bool node_card_is_foreign(const struct node_card *card, const char *dir);

/* DIR/NAME. One that is cut is too long for the system, too. */
struct node_path node_dir_path(const char *dir, const char *name);

/* Whether DIR/NAME is certainly there, or certainly missing. If the look fails, both are false. */
bool node_dir_has(const char *dir, const char *name);
bool node_dir_lacks(const char *dir, const char *name);

/* Checks that it can be told whether the files exist whose mere presence decides what a start does.
 * A directory that does not exist passes. */
MUST_USE int node_dir_check_names(const char *dir, struct error *error);

/* How many names in the directory begin with the prefix. Hidden ones do not count. Afterwards,
 * errno is 0 unless the listing has failed. */
uint32_t node_dir_count(const char *dir, const char *prefix);

/* Bytes that this user may still write on its file system; 2^50 at most, and if that is unknown. */
uint64_t node_dir_free(const char *dir);

/* Makes the names in the directory durable. */
MUST_USE int node_dir_sync(const char *dir, struct error *error);

/* Reads the beginning of a file. Returns the number of bytes; 0 also if it cannot be read, and
 * then errno says why. */
size_t node_dir_read(const char *dir, const char *name, uint8_t *ret_bytes, size_t size_max);

/* Replaces a file, durably and as one atom. */
MUST_USE int node_dir_write(const char *dir, const char *name, struct bytes content,
                            struct error *error);

/* Locks the directory until the caller closes the descriptor. By this lock `synod cluster` finds
 * the process. More errors: ERR_LOCKED. */
MUST_USE int node_dir_lock(const char *dir, int *ret_fd, struct error *error);

/* For a command that only reads: whether a node has left data here, and does not run. It takes no
 * lock. More errors: ERR_NOT_FOUND, ERR_LOCKED. */
MUST_USE int node_dir_stopped(const char *dir, struct error *error);

/* Checks that no link or mount point in the directory will stop node_dir_settle. More errors:
 * ERR_EXISTS (DIR/log holds other files than a log), ERR_INVALID (DIR/state is a mount point). */
MUST_USE int node_dir_check_join(const char *dir, struct error *error);

/* If joining/ is complete, moves the old data aside and the new data into place. It goes on where a
 * crash has stopped it. */
MUST_USE int node_dir_settle(const char *dir, struct error *error);

/* Moves DIR/NAME into a new damaged-DATE, durably. */
MUST_USE int node_dir_set_aside(const char *dir, const char *name, struct error *error);

/* Deletes a file, durably. */
MUST_USE int node_dir_delete(const char *dir, const char *name, struct error *error);

#endif
