/*
 * etcd_wal.c - see etcd_wal.h.
 *
 * The files are named SEQUENCE-FIRSTINDEX.wal, with 16 hexadecimal digits for each number. A file
 * is a series of frames, and may end with zeros. A frame is a u64, a record and padding. The low 56
 * bits of the u64 are the size of the record; if its top bit is set, bits 56 to 58 are that of the
 * padding. The messages are protobuf:
 *
 *     record     1 type, 2 CRC-32C of the data of all records so far, 3 data
 *     entry      1 type (0: a request), 2 term, 3 index, 4 the request
 *     change     2 type (0: it adds a voter), 4 the member as JSON; in an entry of type 1
 *     state      1 term
 *     snapshot   1 index
 */
#include "tools/offline/etcd/etcd_wal.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "kv/datadir/node_dir.h"
#include "kv/state/etcd/etcd_rows.h"

enum { RECORD_TYPE = 1, RECORD_CRC, RECORD_DATA };
enum { TYPE_ENTRY = 2, TYPE_STATE = 3, TYPE_CRC = 4, TYPE_SNAPSHOT = 5 };
enum { ENTRY_TYPE = 1, ENTRY_TERM, ENTRY_INDEX, ENTRY_REQUEST };
enum { CONF_TYPE = 2, CONF_MEMBER = 4 };
enum { STATE_TERM = 1 };
enum { SNAPSHOT_INDEX = 1 };
enum { NAME_DIGITS = 16, RECORD_SIZE_MAX = 512 << 20 };

/* Fields of etcd's InternalRaftRequest. */
enum {
    REQUEST_V2 = 2, /* or the method of a bare request of the old API */
    REQUEST_ALARM = 10,
    REQUEST_CHECKPOINT = 11,
    REQUEST_HEADER = 100,
    REQUEST_LOGIN = 1012,
    REQUEST_CLUSTER_FIRST = 1300, /* the cluster's version, attributes of members, downgrades */
    REQUEST_CLUSTER_LAST = 1302,
};

struct wal {
    uint64_t applied;
    uint64_t first;   /* The index in the name of the oldest file. */
    uint64_t last;    /* the highest index so far */
    uint64_t missing; /* the highest index that the database may lack, or 0 */
    uint32_t crc;
    bool chained; /* `crc` is known */
    struct buf record;
    struct error *error;

    etcd_wal_member_fn *on_member; /* If it is set, only the records of a restore are accepted. */
    void *ctx;
    uint64_t snapshot; /* The index of the last snapshot record. */
};

/* etcd 3.4 moves its applied index only when keys or users change. So its WAL often ends with
 * entries that do not matter, even after a clean stop. */
static bool is_harmless(struct bytes request)
{
    struct reader in;
    struct etcd_field f;
    bool header = false;
    bool old_api = false;
    bool harmless = bytes_empty(request);
    for (reader_init(&in, request); etcd_field_next(&in, &f);) {
        header |= f.id == REQUEST_HEADER;
        old_api |= f.id == REQUEST_V2;
        harmless |= f.id == REQUEST_ALARM || f.id == REQUEST_CHECKPOINT || f.id == REQUEST_LOGIN ||
                    (f.id >= REQUEST_CLUSTER_FIRST && f.id <= REQUEST_CLUSTER_LAST);
    }
    return !in.failed && (harmless || (old_api && !header));
}

static bool take_restored(struct wal *w, uint64_t type, const struct etcd_field f[ETCD_FIELDS])
{
    struct etcd_field change[ETCD_FIELDS];
    if (type == TYPE_ENTRY) {
        w->last++;
        return f[ENTRY_TYPE].number == 1 && f[ENTRY_TERM].number == 1 &&
               f[ENTRY_INDEX].number == w->last &&
               etcd_fields_parse(f[ENTRY_REQUEST].bytes, change) && change[CONF_TYPE].number == 0 &&
               w->on_member(w->ctx, change[CONF_MEMBER].bytes);
    }
    w->snapshot = type == TYPE_SNAPSHOT ? f[SNAPSHOT_INDEX].number : w->snapshot;
    return type != TYPE_STATE || f[STATE_TERM].number == 1;
}

/* Returns false if the record is damaged, or not accepted. */
static bool take_record(struct wal *w, struct bytes bytes)
{
    struct etcd_field record[ETCD_FIELDS];
    struct etcd_field f[ETCD_FIELDS];
    if (!etcd_fields_parse(bytes, record)) {
        return false;
    }
    const uint64_t type = record[RECORD_TYPE].number;
    w->crc = type == TYPE_CRC && !w->chained ? (uint32_t) record[RECORD_CRC].number
                                             : crc32c_bytes(w->crc, record[RECORD_DATA].bytes);
    w->chained = true;
    if (w->crc != record[RECORD_CRC].number || type == 0 || type > TYPE_SNAPSHOT) {
        return false;
    }
    /* The checksum does not cover the type. Only an entry has a fourth field, so that shows an
     * entry whose type is damaged. */
    if (!etcd_fields_parse(record[RECORD_DATA].bytes, f) ||
        (type != TYPE_ENTRY && f[ENTRY_REQUEST].id != 0)) {
        return false;
    }
    /* Every entry has an index. A damaged tag can hide both the data and its checksum. */
    if (type == TYPE_ENTRY && f[ENTRY_INDEX].number == 0) {
        return false;
    }
    if (w->on_member != NULL) {
        return take_restored(w, type, f);
    }
    if (type != TYPE_ENTRY && type != TYPE_SNAPSHOT) {
        return true;
    }
    const uint64_t index = f[type == TYPE_ENTRY ? ENTRY_INDEX : SNAPSHOT_INDEX].number;
    w->last = u64_max(w->last, index);
    if (index > w->applied && (type == TYPE_SNAPSHOT || (f[ENTRY_TYPE].number == 0 &&
                                                         !is_harmless(f[ENTRY_REQUEST].bytes)))) {
        w->missing = u64_max(w->missing, index);
    }
    return true;
}

static bool rest_is_zeros(FILE *stream)
{
    static const uint8_t zeros[16 * 1024];
    uint8_t block[sizeof zeros];
    for (size_t size = sizeof block; size == sizeof block;) {
        size = fread(block, 1, sizeof block, stream);
        if (memcmp(block, zeros, size) != 0) {
            return false;
        }
    }
    return !ferror(stream);
}

static int read_frames(struct wal *w, FILE *stream, const char *path, uint64_t file_size)
{
    uint8_t frame[8];
    uint64_t at = 0;
    while (at < file_size && fread(frame, sizeof frame, 1, stream) == 1) {
        const uint64_t word = enc_get_u64(frame);
        const uint64_t size = word & (UINT64_MAX >> 8);
        const uint64_t padded = size + (word >> 63 == 1 ? (word >> 56) & 7 : 0);
        if (word == 0 && rest_is_zeros(stream)) { /* a lost sector must not pass for the end */
            return OK;
        }
        buf_clear(&w->record);
        if (size == 0 || padded > file_size - at || buf_reserve(&w->record, padded) != OK ||
            fread(w->record.data, padded, 1, stream) != 1 ||
            !take_record(w, bytes_of(w->record.data, size))) {
            break;
        }
        at += sizeof frame + padded;
    }
    if (ferror(stream)) {
        return FAIL(w->error, ERR_IO, "cannot read %s: %s", path, strerror(errno));
    }
    return at == file_size
               ? OK
               : FAIL(w->error, ERR_CORRUPT, "%s is torn or damaged at byte %" PRIu64, path, at);
}

static int read_file(struct wal *w, const char *path)
{
    struct stat st;
    if (stat(path, &st) == 0 && !S_ISREG(st.st_mode)) {
        return FAIL(w->error, ERR_CORRUPT, "%s is not a regular file", path);
    }
    FILE *stream = fopen(path, "re");
    int err = stream != NULL && fstat(fileno(stream), &st) == 0
                  ? read_frames(w, stream, path, (uint64_t) st.st_size)
                  : FAIL(w->error, ERR_IO, "cannot open %s: %s", path, strerror(errno));
    if (stream != NULL) {
        (void) fclose(stream); /* nothing was written */
    }
    return err;
}

static int is_wal_file(const struct dirent *entry)
{
    static const char digits[] = "0123456789abcdef";
    const char *name = entry->d_name;
    return strspn(name, digits) == NAME_DIGITS && name[NAME_DIGITS] == '-' &&
           strspn(name + NAME_DIGITS + 1, digits) == NAME_DIGITS &&
           strcmp(name + NAME_DIGITS + 1 + NAME_DIGITS, ".wal") == 0;
}

bool etcd_wal_exists(const char *dir)
{
    DIR *list = opendir(dir);
    bool found = false;
    if (list == NULL) {
        return false;
    }
    for (const struct dirent *entry; !found && (entry = readdir(list)) != NULL;) {
        found = is_wal_file(entry) != 0;
    }
    (void) closedir(list); /* nothing was written */
    return found;
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

/* A file that is missing between two others breaks the chain of checksums. */
static int read_files(struct wal *w, const char *dir)
{
    struct error *error = w->error;
    struct dirent **files = NULL;
    const int count = scandir(dir, &files, is_wal_file, by_name);
    if (count <= 0) {
        int err = count == 0 || errno == ENOENT
                      ? FAIL(error, ERR_NOT_FOUND, "there is no WAL in %s", dir)
                      : FAIL(error, ERR_IO, "cannot read %s: %s", dir, strerror(errno));
        free(files);
        return err;
    }
    w->first = strtoull(files[0]->d_name + NAME_DIGITS + 1, NULL, 16);
    int err = OK;
    buf_init(&w->record, RECORD_SIZE_MAX);
    for (int i = 0; i < count; i++) {
        err = err != OK ? err : read_file(w, node_dir_path(dir, files[i]->d_name).text);
        free(files[i]);
    }
    free(files);
    buf_release(&w->record);
    return err;
}

bool etcd_wal_is_restored(const char *dir, etcd_wal_member_fn *fn, void *ctx)
{
    struct wal w = {.on_member = fn, .ctx = ctx};
    return read_files(&w, dir) == OK && w.last > 0 && w.snapshot == w.last;
}

int etcd_wal_check(const char *dir, uint64_t applied, struct error *error)
{
    struct wal w = {.applied = applied, .error = error};
    const int err = read_files(&w, dir);
    if (err == OK && w.missing > 0) {
        return FAIL(error, ERR_MISMATCH,
                    "it ends at entry %" PRIu64 ", and its WAL has a change in entry %" PRIu64,
                    applied, w.missing);
    }
    if (err == OK && (w.last < applied || (w.first > 0 && w.first - 1 > applied))) {
        return FAIL(error, ERR_MISMATCH,
                    "it ends at entry %" PRIu64 ", and the WAL in %s does not hold that entry",
                    applied, dir);
    }
    return err;
}
