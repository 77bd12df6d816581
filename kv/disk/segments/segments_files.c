/*
 * segments_files.c - the segments' file names and marker, which the writer and the reader share.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/durable.h"
#include "base/enc.h"
#include "base/version.h"
#include "kv/disk/direct_io.h"
#include "kv/disk/segments/segments_internal.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_guard.h"
#include "kv/disk/store_internal.h"

enum { VERSION = 1, MARKER_SIZE = 4 + 8 + 4 + 4 + 4 };

static const char magic[8] = {'S', 'Y', 'N', 'O', 'D', 'S', 'E', 'G'};

uint8_t *segments_transfer_new(void)
{
    uint8_t *memory = aligned_alloc(BLOCK_SIZE, (size_t) TRANSFER_SECTORS * SECTOR_SIZE);
    ASSERT(memory != NULL);
    return memory;
}

void segment_name(uint64_t file, char ret_name[SEGMENT_NAME_SIZE])
{
    (void) snprintf(ret_name, SEGMENT_NAME_SIZE, "%010" PRIu64 ".seg", file); /* it fits */
}

int segment_open(const struct segments *g, uint64_t file, int flags)
{
    char name[SEGMENT_NAME_SIZE];
    segment_name(file, name);
    return openat(store_dir_fd(g->dir), name, flags | O_CLOEXEC, 0600);
}

int segments_name_failed(const struct segments *g, const char *doing, const char *name)
{
    int number = errno;
    char line[STORE_ERROR_MAX];
    (void) snprintf(line, sizeof line, "cannot %s %s/%s: %s", doing, store_dir_path(g->dir), name,
                    strerror(number));
    store_base_note_errno(g->owner, number, line);
    return store_err_of_errno(number);
}

int segment_failed(const struct segments *g, const char *doing, uint64_t file)
{
    char name[SEGMENT_NAME_SIZE];
    segment_name(file, name);
    return segments_name_failed(g, doing, name);
}

bool segments_write_all(int fd, struct bytes data, uint64_t offset)
{
    for (size_t done = 0; done < data.size;) {
        ssize_t size =
            direct_io_write(fd, bytes_of(data.data + done, data.size - done), offset + done);
        if (size < 0 && errno != EINTR) {
            return false;
        }
        done += size < 0 ? 0 : (size_t) size;
    }
    return true;
}

int segments_write_marker(const struct segments *g)
{
    uint8_t marker[MARKER_SIZE];
    memcpy(marker + 4, magic, sizeof magic);
    enc_put_u32(marker + 12, VERSION);
    enc_put_u32(marker + 16, g->id);
    enc_put_u32(marker + 20, g->file_sectors);
    enc_put_u32(marker, crc32c(0, marker + 4, sizeof marker - 4));
    int fd = openat(store_dir_fd(g->dir), SEGMENTS_MARKER, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    bool done = fd >= 0 && segments_write_all(fd, bytes_of(marker, sizeof marker), 0);
    int rc = done ? OK : segments_name_failed(g, "write", SEGMENTS_MARKER);
    if (fd >= 0) {
        close(fd);
    }
    return rc;
}

int segments_read_marker(struct segments *g)
{
    uint8_t marker[SECTOR_SIZE] = {0};
    int fd = openat(store_dir_fd(g->dir), SEGMENTS_MARKER, O_RDONLY | O_CLOEXEC);
    (void) posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* else the cache is read */
    ssize_t size = fd < 0 ? -1 : durable_read(fd, marker, sizeof marker, 0);
    const bool unreadable = fd >= 0 && size < 0 && errno == EIO;
    int rc = size < 0 ? segments_name_failed(g, "read", SEGMENTS_MARKER) : OK;
    if (fd >= 0) {
        close(fd);
    }
    if (rc != OK) {
        return unreadable ? ERR_CORRUPT : rc;
    }
    g->id = enc_get_u32(marker + 16);
    g->file_sectors = enc_get_u32(marker + 20);
    bool sound = size >= MARKER_SIZE && memcmp(marker + 4, magic, sizeof magic) == 0 &&
                 enc_get_u32(marker) == crc32c(0, marker + 4, (size_t) size - 4);
    if (sound && enc_get_u32(marker + 12) != VERSION) {
        char line[STORE_ERROR_MAX];
        (void) snprintf(line, sizeof line, "its file " SEGMENTS_MARKER " has " VERSION_LACKED,
                        enc_get_u32(marker + 12), VERSION); /* it fits */
        store_base_note(g->owner, line);
        return ERR_VERSION;
    }
    if (!sound || g->file_sectors < FILE_SECTORS_MIN || g->file_sectors % BLOCK_SECTORS != 0) {
        store_base_note(g->owner, "its file " SEGMENTS_MARKER " is damaged");
        return ERR_CORRUPT;
    }
    return OK;
}

int segments_check_present(const struct segments *g, struct error *error)
{
    if (store_file_lost(g->dir, SEGMENTS_MARKER)) {
        return store_fail_lost(g->dir, SEGMENTS_MARKER, error);
    }
    for (uint64_t file = g->kept / g->file_sectors; file <= g->end / g->file_sectors; file++) {
        char name[SEGMENT_NAME_SIZE];
        segment_name(file, name);
        if (store_file_lost(g->dir, name)) {
            return store_fail_lost(g->dir, name, error);
        }
    }
    return OK;
}
