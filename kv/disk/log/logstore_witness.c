/*
 * logstore_witness.c - the file outside the log that shows when the log has lost its end (D8).
 *
 *     crc u32 of the node's key and the rest | writes u64 | starts u64 | epoch u64
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "kv/disk/log/logstore_internal.h"
#include "kv/disk/store_internal.h"

enum { WITNESS_SIZE = 4 + 3 * 8 };

/* Final, as every failed write (D6). */
static int failed(struct logstore *s, const char *path)
{
    char line[STORE_ERROR_MAX];
    s->failure = store_err_of_errno(errno);
    (void) snprintf(line, sizeof line, "cannot %s %s: %s", s->read_only ? "read" : "write", path,
                    strerror(errno));
    store_base_note_errno(s->store, errno, line);
    pthread_mutex_lock(&s->store->write_lock);
    s->store->fatal = s->failure;
    pthread_mutex_unlock(&s->store->write_lock);
    return s->failure;
}

int logstore_tell_witness(struct logstore *s)
{
    uint8_t bytes[WITNESS_SIZE];
    if (s->witness == NULL) {
        return OK;
    }
    /* The kernel would have to read a bad block before it could change a part of it. */
    if (s->witness_unreadable && ftruncate(s->witness_fd, 0) != 0) {
        return failed(s, s->witness);
    }
    s->witness_unreadable = false;
    enc_put_u64(bytes + 4, s->at.written);
    enc_put_u64(bytes + 12, s->incarnation);
    enc_put_u64(bytes + 20, s->epoch);
    enc_put_u32(bytes, crc32c(s->witness_seed, bytes + 4, sizeof bytes - 4));
    errno = ENOSPC; /* for a short write */
    bool done = pwrite(s->witness_fd, bytes, sizeof bytes, 0) == sizeof bytes;
    return done ? OK : failed(s, s->witness);
}

static int explained(struct logstore *s, int rc, struct error *error)
{
    return STORE_FAIL_ERRNO(error, rc, store_last_errno(s->store), "%s",
                            store_last_error(s->store));
}

int logstore_witness(struct logstore *s, const char *path, const struct node_key *key,
                     struct error *error)
{
    struct hard_state hard;
    uint8_t bytes[WITNESS_SIZE];
    int rc = logstore_load_hard(s, &hard, error);
    if (rc != OK) {
        return rc;
    }
    s->epoch = hard.epoch;
    s->witness_seed = crc32c(0, key->bytes, NODE_KEY_SIZE);
    s->witness_fd = open(path, (s->read_only ? O_RDONLY : O_RDWR | O_CREAT) | O_CLOEXEC, 0600);
    if (s->witness_fd < 0) {
        return s->read_only && errno == ENOENT ? OK : explained(s, failed(s, path), error);
    }
    s->witness = xstrdup(path);
    const ssize_t size = durable_read(s->witness_fd, bytes, sizeof bytes, 0);
    s->witness_unreadable = size < 0 && errno == EIO;
    if (size < 0 && !s->witness_unreadable) {
        return STORE_FAIL_ERRNO(error, ERR_IO, errno, "cannot read %s: %s", path, strerror(errno));
    }
    if (size != sizeof bytes ||
        enc_get_u32(bytes) != crc32c(s->witness_seed, bytes + 4, sizeof bytes - 4)) {
        return OK;
    }
    uint64_t seen = enc_get_u64(bytes + 4);
    if (seen > s->at.written) {
        s->condemned = true;
        s->seen = u64_max(s->seen, seen);
        s->forgotten = epoch_configuration(enc_get_u64(bytes + 20));
        return logstore_stale(s, seen, error);
    }
    s->end_verified = true;
    s->incarnation =
        u64_max(s->incarnation, enc_get_u64(bytes + 12)); /* a start promises nothing */
    return OK;
}

bool logstore_end_verified(const struct logstore *s)
{
    return s->end_verified;
}
