/*
 * snapshot_file.c - see snapshot_file.h.
 */
#include "tools/offline/snapshot_file.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/api/api.h"
#include "kv/api/snapshot_head.h"
#include "kv/disk/bolt/bolt_reader.h"
#include "tools/offline/etcd/etcd_file.h"
#include "kv/state/mvcc/key_table.h"
#include "kv/state/rows.h"
#include "kv/state/state.h"

enum {
    BLOCK = SNAPSHOT_FILE_BLOCK,
    ROW_SIZE_MAX = 1 << 30, /* of a request, too */
};

#define MAY_LACK_WRITES "may lack writes: 1\n"
#define OTHER_COPY "use another copy, or an older backup"

static int unreadable(const struct snapshot_file *f, struct error *error)
{
    return FAIL(error, ERR_IO, "cannot read %s: %s", f->name, strerror(errno));
}

static int damaged(const struct snapshot_file *f, const char *how, struct error *error)
{
    return FAIL_ADVISE(error, ERR_CORRUPT, CAUSE("%s is damaged: %s", f->name, how),
                       ADVICE(OTHER_COPY));
}

/* ---- Rows ---- */

static uint64_t padding(const struct snapshot_file *f)
{
    return (BLOCK - f->rows_size % BLOCK) % BLOCK;
}

static ssize_t read_stream(void *stream, uint8_t **piece, uint64_t offset)
{
    if (fseeko(stream, (off_t) offset, SEEK_SET) != 0) {
        return ferror(stream) ? -1 : 0;
    }
    const size_t size = fread(*piece, 1, SNAPSHOT_FILE_PIECE, stream);
    return ferror(stream) ? -1 : (ssize_t) size;
}

/* One pass over the file. */
struct pass {
    struct snapshot_reader reader;
    uint8_t *piece;
    struct bytes rest; /* of the piece */
    uint64_t offset;   /* of the next piece */
    int number;        /* errno of a failed read */
    struct buf joined; /* bytes that lie in more than one piece */
    EVP_MD_CTX *digest;
    bool repeats;   /* The file has been checked, so its CRC is enough to notice a change. */
    bool takes_crc; /* the file may end in `crc` instead */
    uint32_t crc;
    uint64_t summed; /* so many bytes of the file count for the checksum */
    uint64_t left;   /* bytes of the part that it is in */
    struct progress progress;
};

static struct pass pass_begin(const struct snapshot_file *f, struct snapshot_reader reader,
                              const char *activity)
{
    struct pass p = {.reader = reader,
                     .piece = xmalloc(SNAPSHOT_FILE_PIECE),
                     .digest = EVP_MD_CTX_new(),
                     .repeats = f->checked,
                     .summed = BLOCK + f->rows_size + padding(f),
                     .progress = {.sink = f->progress, .activity = activity, .total = f->size}};
    buf_init(&p.joined, ROW_SIZE_MAX);
    int done = p.digest == NULL ? 0 : EVP_DigestInit_ex(p.digest, EVP_sha256(), NULL);
    ASSERT(done == 1); /* only memory can lack */
    return p;
}

static void pass_end(struct pass *p, uint8_t ret_sum[SNAPSHOT_FILE_SUM_SIZE])
{
    int done = EVP_DigestFinal_ex(p->digest, ret_sum, NULL);
    ASSERT(done == 1);
    EVP_MD_CTX_free(p->digest);
    buf_release(&p->joined);
    free(p->piece);
}

/* Only the last piece of a file is short. */
static bool next_piece(struct pass *p)
{
    uint8_t *piece = p->piece;
    const ssize_t size = p->offset % SNAPSHOT_FILE_PIECE != 0
                             ? 0
                             : p->reader.read(p->reader.self, &piece, p->offset);
    if (size <= 0) {
        p->number = size < 0 ? errno : 0;
        return false;
    }
    p->rest = bytes_of(piece, (size_t) size);
    const size_t summed = u64_min(p->rest.size, p->summed - u64_min(p->summed, p->offset));
    int done = EVP_DigestUpdate(p->digest, piece, p->repeats ? 0 : summed);
    ASSERT(done == 1);
    p->crc = crc32c(p->crc, piece, summed);
    p->offset += p->rest.size;
    progress_add(&p->progress, p->rest.size);
    return true;
}

static struct bytes take_from_piece(struct pass *p, size_t size)
{
    const struct bytes taken = bytes_of(p->rest.data, size);
    p->rest = bytes_of(p->rest.data + size, p->rest.size - size);
    return taken;
}

/* The next bytes, borrowed until the next call. */
static bool take(struct pass *p, uint64_t size, struct bytes *ret_bytes)
{
    if (size > p->left) {
        return false;
    }
    p->left -= size;
    if (size <= p->rest.size) {
        *ret_bytes = take_from_piece(p, size);
        return true;
    }
    for (buf_clear(&p->joined); p->joined.size < size;) {
        if (p->rest.size == 0 && !next_piece(p)) {
            return false;
        }
        const struct bytes part = take_from_piece(p, u64_min(p->rest.size, size - p->joined.size));
        ERR_IGNORE(buf_append_bytes(&p->joined, part)); /* no field is too large for it */
    }
    *ret_bytes = buf_bytes(&p->joined);
    return true;
}

/* A size, and so many bytes. */
static bool take_field(struct pass *p, uint64_t size_max, struct bytes *ret_field)
{
    uint8_t varint[ENC_VARINT_MAX];
    struct bytes next;
    struct reader in;
    size_t count = 0;
    do {
        if (!take(p, 1, &next)) {
            return false;
        }
        varint[count++] = next.data[0];
    } while (next.data[0] >= 0x80 && count < sizeof varint);
    reader_init(&in, bytes_of(varint, count));
    const uint64_t size = reader_varint(&in);
    return !in.failed && size <= size_max && take(p, size, ret_field);
}

/* Stops early at a row that does not parse, or whose key does not ascend. Errors: those of fn. */
static int take_rows(struct pass *p, snapshot_row_fn *fn, void *ctx, bool *ret_sound)
{
    uint8_t copy[ROW_KEY_MAX] = {0};
    struct bytes last = bytes_of(copy, 0);
    bool sound = true;
    int err = OK;
    while (p->left > 0 && sound && err == OK) {
        struct bytes key;
        struct bytes value;
        sound = take_field(p, ROW_KEY_MAX, &key) && bytes_compare(key, last) > 0;
        if (sound) {
            last = bytes_of(memcpy(copy, key.data, key.size), key.size);
            sound = take_field(p, ROW_SIZE_MAX, &value);
        }
        err = sound ? fn(ctx, last, value) : OK;
    }
    *ret_sound = sound;
    return err;
}

#define WRONG_SUM "its contents do not match its SHA-256"

/* Gives each row to fn, and ends the pass. ret_sum gets the SHA-256. */
static int pass_over_rows(struct pass *p, const struct snapshot_file *f, snapshot_row_fn *fn,
                          void *ctx, uint8_t ret_sum[SNAPSHOT_FILE_SUM_SIZE], struct error *error)
{
    uint8_t found[SNAPSHOT_FILE_SUM_SIZE];
    uint8_t crc[SNAPSHOT_FILE_SUM_SIZE] = {0};
    struct bytes taken;
    p->left = BLOCK + f->rows_size;
    bool sound = take(p, BLOCK, &taken);
    int err = sound ? take_rows(p, fn, ctx, &sound) : OK;
    p->left = padding(f) + SNAPSHOT_FILE_SUM_SIZE;
    sound = sound && err == OK && take(p, p->left, &taken);
    if (sound) {
        memcpy(found, taken.data + padding(f), SNAPSHOT_FILE_SUM_SIZE);
    }
    pass_end(p, ret_sum);
    if (p->repeats && p->crc == f->crc) {
        memcpy(ret_sum, f->sum, sizeof f->sum);
    }
    enc_put_u32(crc, p->crc);
    sound = sound && (memcmp(found, ret_sum, sizeof found) == 0 ||
                      (p->takes_crc && memcmp(found, crc, sizeof found) == 0));
    if (err != OK || sound) {
        return err;
    }
    errno = p->number;
    return p->number != 0 ? unreadable(f, error) : damaged(f, WRONG_SUM, error);
}

static int rows_of_stream(const struct snapshot_file *f, const char *activity, snapshot_row_fn *fn,
                          void *ctx, uint32_t *ret_crc, struct error *error)
{
    if (f->etcd != NULL) {
        return etcd_file_rows(f->etcd, activity, fn, ctx, error);
    }
    uint8_t sum[SNAPSHOT_FILE_SUM_SIZE];
    struct pass p = pass_begin(f, (struct snapshot_reader){read_stream, f->stream}, activity);
    int err = pass_over_rows(&p, f, fn, ctx, sum, error);
    *ret_crc = p.crc;
    return err == OK && memcmp(sum, f->sum, sizeof sum) != 0 ? damaged(f, WRONG_SUM, error) : err;
}

int snapshot_file_rows(const struct snapshot_file *f, snapshot_row_fn *fn, void *ctx,
                       struct error *error)
{
    uint32_t crc;
    return f->source.rows != NULL ? f->source.rows(f->source.self, fn, ctx, error)
                                  : rows_of_stream(f, "restoring", fn, ctx, &crc, error);
}

/* ---- The head ---- */

/* The number behind `label`. */
static bool number_of(const char *head, const char *label, int base, uint64_t *ret_number)
{
    const char *at = strstr(head, label);
    char *end = NULL;
    *ret_number = at == NULL ? 0 : strtoull(at + strlen(label), &end, base);
    return at != NULL && end != at + strlen(label);
}

static int foreign(const struct snapshot_file *f, struct error *error)
{
    if (f->size == 0) {
        return FAIL_ADVISE(error, ERR_MALFORMED, CAUSE("%s is empty", f->name), ADVICE(OTHER_COPY));
    }
    return FAIL_ADVISE(error, ERR_MALFORMED, CAUSE("%s is not a Synod or etcd snapshot", f->name),
                       ADVICE("'synod snapshot save' creates one"));
}

static int parse_head(struct snapshot_file *f, const char *head, struct error *error)
{
    if (!bytes_has_prefix(bytes_str(head), bytes_str(SNAPSHOT_FILE_MAGIC))) {
        return foreign(f, error);
    }
    if (number_of(head, SNAPSHOT_FILE_MAGIC, 10, &f->format) && f->format > SNAPSHOT_FILE_FORMAT) {
        return FAIL_ADVISE(error, ERR_VERSION,
                           CAUSE("%s has format %" PRIu64 ", and this synod reads snapshots up "
                                 "to format %d",
                                 f->name, f->format, SNAPSHOT_FILE_FORMAT),
                           ADVICE("use the version that saved it, or a newer one"));
    }
    f->may_lack_writes = strstr(head, "\n" MAY_LACK_WRITES) != NULL;
    (void) number_of(head, "\ncluster format: ", 10, &f->cluster_format); /* 0: the first */
    if (f->cluster_format > FORMAT_NEWEST) {
        return FAIL_ADVISE(error, ERR_VERSION,
                           CAUSE("%s is from a cluster that ran format %" PRIu64 ", and this "
                                 "program supports formats up to %d",
                                 f->name, f->cluster_format, FORMAT_NEWEST),
                           ADVICE("use a newer synod"));
    }
    if (f->format == 0 || !number_of(head, "\ncluster: ", 16, &f->cluster) ||
        !number_of(head, "\nindex: ", 10, &f->index) ||
        !number_of(head, "\nrevision: ", 10, &f->revision) ||
        !number_of(head, "\nstate hash: ", 16, &f->state_hash) ||
        !number_of(head, "\nsessions max: ", 10, &f->sessions_max) ||
        !number_of(head, "\nbytes of rows: ", 10, &f->rows_size) || f->revision == 0 ||
        f->revision >= ROW_COUNTER_END || f->sessions_max == 0 || f->sessions_max > UINT32_MAX ||
        f->rows_size > INT64_MAX) {
        return damaged(f, "its header is incomplete", error);
    }
    uint64_t size = BLOCK + f->rows_size + padding(f) + SNAPSHOT_FILE_SUM_SIZE;
    if (f->size != size) {
        return FAIL_ADVISE(error, ERR_CORRUPT,
                           CAUSE("%s is %s: it has %" PRIu64 " bytes, and its header says %" PRIu64,
                                 f->name, f->size < size ? "truncated" : "damaged", f->size, size),
                           ADVICE(OTHER_COPY));
    }
    return OK;
}

static int read_ends(struct snapshot_file *f, struct error *error)
{
    char head[BLOCK + 1] = "";
    if (fseeko(f->stream, 0, SEEK_END) != 0) {
        return unreadable(f, error);
    }
    f->size = (uint64_t) ftello(f->stream);
    rewind(f->stream);
    if (fread(head, 1, BLOCK, f->stream) < BLOCK && ferror(f->stream)) {
        return unreadable(f, error);
    }
    if (bolt_has_magic(bytes_of(head, BLOCK))) {
        return etcd_file_open(f, error);
    }
    int err = parse_head(f, head, error);
    if (err == OK && (fseeko(f->stream, -SNAPSHOT_FILE_SUM_SIZE, SEEK_END) != 0 ||
                      fread(f->sum, sizeof f->sum, 1, f->stream) != 1)) {
        return unreadable(f, error);
    }
    return err;
}

/* ---- The whole ---- */

struct trial {
    struct state *state;
    int err;
    struct revision last; /* of the last record that the state was given */
};

/* Goes on behind an error, so that the checksum says first whether the file is as it was saved. */
static int try_row(void *ctx, struct bytes key, struct bytes value)
{
    struct trial *t = ctx;
    if (t->err == OK) {
        ERR_IGNORE(row_record_key_parse(key, &t->last)); /* other rows leave it alone */
        t->err = state_restore_row(t->state, key, value);
    }
    return OK;
}

static int judge(const struct snapshot_file *f, const struct trial *t, struct error *error)
{
    const struct state *s = t->state;
    int err = t->err != OK ? t->err : state_restore_done(t->state);
    if (err != OK && f->etcd != NULL) {
        return FAIL_ADVISE(error, ERR_CORRUPT,
                           CAUSE("%s is damaged: its history has a gap or a contradiction near "
                                 "revision %" PRId64,
                                 f->name, t->last.main),
                           ADVICE("use another copy; or compact etcd at its newest revision, and "
                                  "take a new snapshot"));
    }
    if (err == ERR_VERSION) {
        return FAIL_ADVISE(error, err, CAUSE("%s has rows that this synod does not know", f->name),
                           ADVICE("use the version that saved it, or a newer one"));
    }
    if (err != OK || state_applied(s) != f->index || state_hash(s) != f->state_hash ||
        (f->rows_size > 0 && (uint64_t) state_revision(s) != f->revision)) {
        return damaged(f, "its SHA-256 is right, but its rows do not form a valid state", error);
    }
    return OK;
}

int snapshot_file_check(FILE *stream, const char *name, struct progress_sink progress,
                        struct snapshot_file *ret_file, struct error *error)
{
    struct snapshot_file f = {.stream = stream, .name = name, .progress = progress};
    return snapshot_file_check_as(f, ret_file, error);
}

int snapshot_file_check_as(struct snapshot_file f, struct snapshot_file *ret_file,
                           struct error *error)
{
    int err = read_ends(&f, error);
    if (err != OK) {
        return err;
    }
    struct trial t = {.state = state_new_for_check((uint32_t) f.sessions_max)};
    err = rows_of_stream(&f, "checking", try_row, &t, &f.crc, error);
    err = err != OK ? err : judge(&f, &t, error);
    if (err == OK) {
        f.keys = state_keys(t.state);
        f.checked = true;
        *ret_file = f;
    } else {
        snapshot_file_release(&f);
    }
    state_free(t.state);
    return err;
}

int snapshot_file_follow(struct snapshot_reader reader, uint64_t size,
                         struct snapshot_file *ret_file)
{
    struct snapshot_file f = {.name = "", .size = size};
    char head[BLOCK + 1] = "";
    uint8_t *room = xmalloc(SNAPSHOT_FILE_PIECE);
    uint8_t *piece = room;
    if (reader.read(reader.self, &piece, 0) >= BLOCK) {
        memcpy(head, piece, BLOCK);
    }
    free(room);
    int err = parse_head(&f, head, NULL);
    if (err != OK) {
        return err;
    }
    struct trial t = {.state = state_new_for_check((uint32_t) f.sessions_max)};
    struct pass p = pass_begin(&f, reader, "checking");
    p.takes_crc = true;
    err = pass_over_rows(&p, &f, try_row, &t, f.sum, NULL);
    err = err != OK ? err : judge(&f, &t, NULL);
    if (err == OK) {
        f.keys = state_keys(t.state);
        *ret_file = f;
    }
    state_free(t.state);
    return err;
}

int snapshot_file_open(FILE *stream, const char *name, struct snapshot_file *ret_file,
                       struct error *error)
{
    struct snapshot_file f = {.stream = stream, .name = name};
    int err = read_ends(&f, error);
    if (err == OK) {
        *ret_file = f;
    }
    return err;
}

void snapshot_file_release(struct snapshot_file *f)
{
    if (f->source.free != NULL) {
        f->source.free(f->source.self);
        f->source = (struct snapshot_source) {0};
    }
    etcd_file_free(f->etcd);
    f->etcd = NULL;
}

static bool put_field(struct snapshot_file *f, struct bytes field)
{
    uint8_t size[ENC_VARINT_MAX];
    const size_t used = enc_put_varint(size, field.size);
    f->rows_size += used + field.size;
    return fwrite(size, 1, used, f->stream) == used &&
           fwrite(field.data, 1, field.size, f->stream) == field.size;
}

bool snapshot_file_put_row(struct snapshot_file *f, struct bytes key, struct bytes value)
{
    if (f->rows_size == 0 && fseeko(f->stream, BLOCK, SEEK_SET) != 0) {
        return false;
    }
    return put_field(f, key) && put_field(f, value);
}

bool snapshot_file_seal(const struct snapshot_file *f, uint32_t member, int64_t compact_revision)
{
    static const uint8_t zeros[BLOCK];
    char head[BLOCK] = "";
    uint8_t sum[SNAPSHOT_FILE_SUM_SIZE];
    int size = snprintf(head, sizeof head, SNAPSHOT_FILE_HEAD, SNAPSHOT_FILE_FORMAT, f->cluster,
                        member, f->index, (int64_t) f->revision, compact_revision, f->state_hash,
                        (uint32_t) f->sessions_max, f->rows_size,
                        (unsigned) u64_max(f->cluster_format, FORMAT_FIRST));
    ASSERT((size_t) size + sizeof MAY_LACK_WRITES < BLOCK);
    if (f->may_lack_writes) { /* This goes before the empty line that ends the head. */
        memcpy(head + size - 1, MAY_LACK_WRITES "\n", sizeof MAY_LACK_WRITES + 1);
    }
    bool good = fseeko(f->stream, 0, SEEK_SET) == 0 && fwrite(head, BLOCK, 1, f->stream) == 1 &&
                fseeko(f->stream, (off_t) f->rows_size, SEEK_CUR) == 0 &&
                fwrite(zeros, 1, padding(f), f->stream) == padding(f) &&
                fseeko(f->stream, 0, SEEK_SET) == 0;
    struct pass p = pass_begin(f, (struct snapshot_reader){read_stream, f->stream}, "sealing");
    while (good && p.offset < p.summed) {
        good = next_piece(&p);
    }
    pass_end(&p, sum);
    return good && fseeko(f->stream, (off_t) p.summed, SEEK_SET) == 0 &&
           fwrite(sum, sizeof sum, 1, f->stream) == 1 && fflush(f->stream) == 0;
}
