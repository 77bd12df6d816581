/*
 * snapshot_file.c - see snapshot_file.h.
 */
#include "kv/offline/snapshot_file.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/api/api.h"
#include "kv/api/snapshot_head.h"
#include "kv/disk/bolt/bolt_reader.h"
#include "kv/offline/etcd/etcd_file.h"
#include "kv/state/rows.h"
#include "kv/state/state.h"

enum {
    BLOCK = SNAPSHOT_FILE_BLOCK,
    ROW_SIZE_MAX = 1 << 30, /* of a request, too */
};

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

/* One pass over the file. */
struct pass {
    FILE *stream;
    EVP_MD_CTX *digest;
    uint64_t left; /* bytes of the part that it is in */
};

static struct pass pass_begin(const struct snapshot_file *f, uint64_t size)
{
    struct pass p = {f->stream, EVP_MD_CTX_new(), size};
    int done = p.digest == NULL ? 0 : EVP_DigestInit_ex(p.digest, EVP_sha256(), NULL);
    ASSERT(done == 1); /* only memory can lack */
    return p;
}

static void pass_end(struct pass *p, uint8_t ret_sum[SNAPSHOT_FILE_SUM_SIZE])
{
    int done = EVP_DigestFinal_ex(p->digest, ret_sum, NULL);
    ASSERT(done == 1);
    EVP_MD_CTX_free(p->digest);
}

static bool take(struct pass *p, uint8_t *to, uint64_t size)
{
    if (size > p->left || fread(to, 1, size, p->stream) != size) {
        return false;
    }
    int done = EVP_DigestUpdate(p->digest, to, size);
    ASSERT(done == 1);
    p->left -= size;
    return true;
}

/* A size, and so many bytes. NULL: they are not there. */
static struct blob *take_field(struct pass *p, uint64_t size_max)
{
    uint8_t varint[ENC_VARINT_MAX];
    struct reader in;
    size_t count = 0;
    do {
        if (!take(p, &varint[count], 1)) {
            return NULL;
        }
    } while (varint[count++] >= 0x80 && count < sizeof varint);
    reader_init(&in, bytes_of(varint, count));
    uint64_t size = reader_varint(&in);
    struct blob *field = in.failed || size > u64_min(size_max, p->left) ? NULL : blob_new(size);
    if (field != NULL && !take(p, field->data, size)) {
        blob_unref(field);
        return NULL;
    }
    return field;
}

/* Stops early at a row that does not parse, or whose key does not ascend. Errors: those of fn. */
static int take_rows(struct pass *p, snapshot_row_fn *fn, void *ctx, bool *ret_sound)
{
    struct blob *last = NULL;
    bool sound = true;
    int err = OK;
    while (p->left > 0 && sound && err == OK) {
        struct blob *key = take_field(p, ROW_KEY_MAX);
        struct blob *value = key == NULL ? NULL : take_field(p, ROW_SIZE_MAX);
        sound = value != NULL && bytes_compare(blob_bytes(key), blob_bytes(last)) > 0;
        err = sound ? fn(ctx, blob_bytes(key), blob_bytes(value)) : OK;
        blob_unref(value);
        blob_unref(last);
        last = key;
    }
    blob_unref(last);
    *ret_sound = sound;
    return err;
}

static uint64_t padding(const struct snapshot_file *f)
{
    return (BLOCK - f->rows_size % BLOCK) % BLOCK;
}

int snapshot_file_rows(const struct snapshot_file *f, snapshot_row_fn *fn, void *ctx,
                       struct error *error)
{
    if (f->source.rows != NULL) {
        return f->source.rows(f->source.self, fn, ctx, error);
    }
    if (f->etcd != NULL) {
        return etcd_file_rows(f->etcd, "restoring", fn, ctx, error);
    }
    uint8_t block[BLOCK];
    uint8_t sum[SNAPSHOT_FILE_SUM_SIZE];
    struct pass p = pass_begin(f, BLOCK + f->rows_size);
    bool sound = fseeko(f->stream, 0, SEEK_SET) == 0 && take(&p, block, BLOCK);
    int err = sound ? take_rows(&p, fn, ctx, &sound) : OK;
    p.left = padding(f);
    sound = sound && err == OK && take(&p, block, p.left);
    pass_end(&p, sum);
    if (err != OK || (sound && memcmp(sum, f->sum, sizeof sum) == 0)) {
        return err;
    }
    return ferror(f->stream) ? unreadable(f, error)
                             : damaged(f, "its contents do not fit its SHA-256", error);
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
    return FAIL_ADVISE(error, ERR_MALFORMED, CAUSE("%s is no snapshot of Synod or etcd", f->name),
                       ADVICE("'synod snapshot save' makes one"));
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
    (void) number_of(head, "\ncluster format: ", 10, &f->cluster_format); /* 0: the first */
    if (f->cluster_format > FORMAT_NEWEST) {
        return FAIL_ADVISE(error, ERR_VERSION,
                           CAUSE("%s is of a cluster that ran format %" PRIu64 ", and this "
                                 "program knows formats up to %d",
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
        return damaged(f, "its head is not complete", error);
    }
    uint64_t size = BLOCK + f->rows_size + padding(f) + SNAPSHOT_FILE_SUM_SIZE;
    if (f->size != size) {
        return FAIL_ADVISE(error, ERR_CORRUPT,
                           CAUSE("%s is %s: it has %" PRIu64 " bytes, and its head says %" PRIu64,
                                 f->name, f->size < size ? "cut" : "damaged", f->size, size),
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
        return damaged(f, "its SHA-256 is right, but its rows are no sound state", error);
    }
    return OK;
}

int snapshot_file_check(FILE *stream, const char *name, struct progress_sink progress,
                        struct snapshot_file *ret_file, struct error *error)
{
    struct snapshot_file f = {.stream = stream, .name = name, .progress = progress};
    int err = read_ends(&f, error);
    if (err != OK) {
        return err;
    }
    const struct state_options options = {.sessions_max = (uint32_t) f.sessions_max};
    struct trial t = {.state = state_new(&options)};
    err = f.etcd != NULL ? etcd_file_rows(f.etcd, "checking", try_row, &t, error)
                         : snapshot_file_rows(&f, try_row, &t, error);
    err = err != OK ? err : judge(&f, &t, error);
    if (err == OK) {
        f.keys = state_keys(t.state);
        *ret_file = f;
    } else {
        snapshot_file_release(&f);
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

bool snapshot_file_seal(const struct snapshot_file *f, uint32_t member, int64_t compact_revision)
{
    static const uint8_t zeros[BLOCK];
    char head[BLOCK] = "";
    uint8_t block[BLOCK];
    uint8_t sum[SNAPSHOT_FILE_SUM_SIZE];
    int size = snprintf(head, sizeof head, SNAPSHOT_FILE_HEAD, SNAPSHOT_FILE_FORMAT, f->cluster,
                        member, f->index, (int64_t) f->revision, compact_revision, f->state_hash,
                        (uint32_t) f->sessions_max, f->rows_size,
                        (unsigned) u64_max(f->cluster_format, FORMAT_FIRST));
    ASSERT(size < BLOCK);
    bool good = fseeko(f->stream, 0, SEEK_SET) == 0 && fwrite(head, BLOCK, 1, f->stream) == 1 &&
                fseeko(f->stream, (off_t) f->rows_size, SEEK_CUR) == 0 &&
                fwrite(zeros, 1, padding(f), f->stream) == padding(f) &&
                fseeko(f->stream, 0, SEEK_SET) == 0;
    struct pass p = pass_begin(f, BLOCK + f->rows_size + padding(f));
    while (good && p.left > 0) {
        good = take(&p, block, BLOCK);
    }
    pass_end(&p, sum);
    return good && fseeko(f->stream, 0, SEEK_CUR) == 0 &&
           fwrite(sum, sizeof sum, 1, f->stream) == 1 && fflush(f->stream) == 0;
}
