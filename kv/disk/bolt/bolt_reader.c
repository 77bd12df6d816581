/*
 * bolt_reader.c - see bolt_reader.h.
 */
#include "kv/disk/bolt/bolt_reader.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "kv/disk/bolt/bolt.h"

enum {
    PAGE_SIZE_MIN = 512,
    PAGE_SIZE_MAX = 1 << 20,
    DEPTH_MAX = 24,
    /* bbolt splits a node down to four rows. A key has 32 KiB at most, and a value as many bytes as
     * etcd allows in a request: 1.5 MiB by default. */
    BRANCH_SIZE_MAX = 4 << 20,
    LEAF_SIZE_MAX = 512 << 20,
};

static int damaged(const struct bolt_reader *r, uint64_t page, const char *how, struct error *error)
{
    return FAIL(error, ERR_CORRUPT, "%s is damaged: page %" PRIu64 " %s", r->name, page, how);
}

static int read_at(const struct bolt_reader *r, uint64_t offset, uint8_t *to, size_t size,
                   struct error *error)
{
    errno = 0;
    if (fseeko(r->stream, (off_t) offset, SEEK_SET) == 0 && fread(to, 1, size, r->stream) == size) {
        return OK;
    }
    return FAIL(error, ERR_IO, "cannot read %s: %s", r->name,
                errno != 0 ? strerror(errno) : "it was truncated while being read");
}

/* ---- The meta pages */

bool bolt_has_magic(struct bytes head)
{
    return head.size >= BOLT_AT_VERSION && (enc_get_u32(head.data + BOLT_AT_MAGIC) == BOLT_MAGIC ||
                                            enc_get_be32(head.data + BOLT_AT_MAGIC) == BOLT_MAGIC);
}

static int read_meta(const struct bolt_reader *r, uint64_t page, uint64_t file_size,
                     uint8_t meta[BOLT_META_END], struct error *error)
{
    const uint64_t offset = page * r->page_size;
    if (offset + BOLT_META_END > file_size) {
        return FAIL(error, ERR_CORRUPT, "%s is truncated: it has only %" PRIu64 " bytes", r->name,
                    file_size);
    }
    int err = read_at(r, offset, meta, BOLT_META_END, error);
    if (err != OK) {
        return err;
    }
    if (enc_get_be32(meta + BOLT_AT_MAGIC) == BOLT_MAGIC) {
        return FAIL(error, ERR_VERSION, "%s comes from a big-endian machine", r->name);
    }
    if (enc_get_u32(meta + BOLT_AT_MAGIC) != BOLT_MAGIC ||
        enc_get_u64(meta + BOLT_AT_CHECKSUM) != bolt_meta_checksum(meta)) {
        return damaged(r, page, "has a wrong checksum", error);
    }
    if (enc_get_u32(meta + BOLT_AT_VERSION) != BOLT_VERSION) {
        return FAIL(error, ERR_VERSION, "%s has version %" PRIu32 " of bbolt's format, not %d",
                    r->name, enc_get_u32(meta + BOLT_AT_VERSION), BOLT_VERSION);
    }
    const uint32_t page_size = enc_get_u32(meta + BOLT_AT_PAGE_SIZE);
    if (page_size < PAGE_SIZE_MIN || page_size > PAGE_SIZE_MAX ||
        (page > 0 && page_size != r->page_size)) {
        return damaged(r, page, "names an impossible page size", error);
    }
    return OK;
}

int bolt_reader_open(FILE *stream, const char *name, uint64_t size, struct bolt_reader *ret_reader,
                     struct error *error)
{
    struct bolt_reader r = {.stream = stream, .name = name};
    uint8_t first[BOLT_META_END];
    uint8_t second[BOLT_META_END];
    int err = read_meta(&r, 0, size, first, error);
    if (err == OK) {
        r.page_size = enc_get_u32(first + BOLT_AT_PAGE_SIZE);
        err = read_meta(&r, 1, size, second, error);
    }
    if (err != OK) {
        return err;
    }
    const uint8_t *meta =
        enc_get_u64(second + BOLT_AT_TRANSACTION) > enc_get_u64(first + BOLT_AT_TRANSACTION)
            ? second
            : first;
    r.pages = enc_get_u64(meta + BOLT_AT_PAGES);
    r.root = enc_get_u64(meta + BOLT_AT_ROOT);
    if (r.pages > size / r.page_size) {
        return FAIL(error, ERR_CORRUPT,
                    "%s is truncated: it has %" PRIu64 " of its %" PRIu64 " pages", name,
                    size / r.page_size, r.pages);
    }
    *ret_reader = r;
    return OK;
}

/* ---- Trees */

struct frame {
    struct buf node;
    uint32_t next; /* the element to visit next */
};

struct walk {
    const struct bolt_reader *reader;
    uint64_t pages_left; /* bounds the work if several branches point to one node */
    uint32_t flags;      /* that each row must have */
    bolt_row_fn *fn;
    void *ctx;
    struct error *error;
    struct buf last_key; /* of the previous leaf */
    struct buf leaf;
    struct frame branches[DEPTH_MAX];
    uint32_t depth;
};

static uint32_t node_count(const struct buf *node)
{
    return enc_get_u16(node->data + BOLT_AT_COUNT);
}

static bool elements_fit(const struct buf *node)
{
    return node->size >= BOLT_HEADER_SIZE &&
           node_count(node) <= (node->size - BOLT_HEADER_SIZE) / BOLT_ELEMENT_SIZE;
}

/* Calls fn for each row of w->leaf. Rows must not overlap, or a small file could yield without
 * bound. */
static int visit_leaf(struct walk *w, uint64_t page)
{
    const struct buf *leaf = &w->leaf;
    if (!elements_fit(leaf) || enc_get_u16(leaf->data + BOLT_AT_TYPE) != BOLT_LEAF) {
        return damaged(w->reader, page, "is not a valid leaf", w->error);
    }
    const uint64_t elements_end =
        BOLT_HEADER_SIZE + (uint64_t) node_count(leaf) * BOLT_ELEMENT_SIZE;
    uint64_t end = elements_end;
    struct bytes last = buf_bytes(&w->last_key);
    for (uint64_t at = BOLT_HEADER_SIZE; at < elements_end; at += BOLT_ELEMENT_SIZE) {
        const uint8_t *element = leaf->data + at;
        const uint64_t start = at + enc_get_u32(element + 4);
        const uint32_t key_size = enc_get_u32(element + 8);
        const uint32_t value_size = enc_get_u32(element + 12);
        if (start < end || start + key_size + value_size > leaf->size) {
            return damaged(w->reader, page, "has a row outside its bounds", w->error);
        }
        end = start + key_size + value_size;
        const struct bytes key = bytes_of(leaf->data + start, key_size);
        if (enc_get_u32(element) != w->flags || bytes_compare(key, last) <= 0) {
            return damaged(w->reader, page, "has a row that is out of place", w->error);
        }
        int err = w->fn(w->ctx, key, bytes_of(key.data + key_size, value_size));
        if (err != OK) {
            return err;
        }
        last = key;
    }
    if (node_count(leaf) == 0) {
        return OK;
    }
    buf_clear(&w->last_key);
    return buf_append_bytes(&w->last_key, last);
}

/* Reads the node at `page`. It visits a leaf, and puts a branch on the stack. */
static int enter(struct walk *w, uint64_t page)
{
    const struct bolt_reader *r = w->reader;
    uint8_t header[BOLT_HEADER_SIZE];
    if (page < BOLT_META_PAGES || page >= r->pages) {
        return damaged(r, page, "is referred to, but does not exist", w->error);
    }
    int err = read_at(r, page * r->page_size, header, sizeof header, w->error);
    if (err != OK) {
        return err;
    }
    const bool branch = enc_get_u16(header + BOLT_AT_TYPE) == BOLT_BRANCH;
    const uint64_t pages = 1 + (uint64_t) enc_get_u32(header + BOLT_AT_FURTHER_PAGES);
    if (enc_get_u64(header) != page || pages > r->pages - page) {
        return damaged(r, page, "has a wrong header", w->error);
    }
    if (pages > w->pages_left || (branch && w->depth == DEPTH_MAX)) {
        return damaged(r, page, "is part of a loop", w->error);
    }
    w->pages_left -= pages;
    struct buf *node = branch ? &w->branches[w->depth].node : &w->leaf;
    buf_clear(node);
    if (buf_reserve(node, pages * r->page_size) != OK) {
        return damaged(r, page, "begins a node that is too large", w->error);
    }
    buf_advance(node, pages * r->page_size);
    err = read_at(r, page * r->page_size, node->data, node->size, w->error);
    if (err != OK || !branch) {
        return err != OK ? err : visit_leaf(w, page);
    }
    if (!elements_fit(node) || node_count(node) == 0) {
        return damaged(r, page, "is not a valid branch", w->error);
    }
    w->branches[w->depth++].next = 0;
    return OK;
}

static int walk_tree(struct walk *w, uint64_t root)
{
    int err = enter(w, root);
    while (err == OK && w->depth > 0) {
        struct frame *f = &w->branches[w->depth - 1];
        if (f->next == node_count(&f->node)) {
            w->depth--;
        } else {
            const size_t at = BOLT_HEADER_SIZE + (size_t) f->next++ * BOLT_ELEMENT_SIZE;
            err = enter(w, enc_get_u64(f->node.data + at + 8));
        }
    }
    return err;
}

struct lookup {
    struct bytes name;
    bool found;
    struct buf value;
};

static int look_at_bucket(void *ctx, struct bytes key, struct bytes value)
{
    struct lookup *l = ctx;
    if (!bytes_equal(key, l->name)) {
        return OK;
    }
    l->found = true;
    return buf_append_bytes(&l->value, value);
}

static int walk_bucket(struct walk *w, struct bytes bucket)
{
    if (bucket.size < BOLT_BUCKET_SIZE) {
        return damaged(w->reader, w->reader->root, "has a bucket that is truncated", w->error);
    }
    buf_clear(&w->last_key);
    if (enc_get_u64(bucket.data) != 0) {
        return walk_tree(w, enc_get_u64(bucket.data));
    }
    buf_clear(&w->leaf);
    int err = buf_append_bytes(&w->leaf, bytes_after(bucket, BOLT_BUCKET_SIZE));
    ASSERT(err == OK); /* it came from a leaf */
    return visit_leaf(w, w->reader->root);
}

int bolt_reader_walk(const struct bolt_reader *r, const char *bucket, bolt_row_fn *fn, void *ctx,
                     struct error *error)
{
    struct lookup lookup = {.name = bytes_str(bucket)};
    struct walk w = {.reader = r,
                     .pages_left = r->pages,
                     .flags = BOLT_FLAG_BUCKET,
                     .fn = look_at_bucket,
                     .ctx = &lookup,
                     .error = error};
    buf_init(&lookup.value, LEAF_SIZE_MAX);
    buf_init(&w.last_key, LEAF_SIZE_MAX);
    buf_init(&w.leaf, LEAF_SIZE_MAX);
    for (size_t i = 0; i < DEPTH_MAX; i++) {
        buf_init(&w.branches[i].node, BRANCH_SIZE_MAX);
    }
    int err = walk_tree(&w, r->root);
    if (err == OK && !lookup.found) {
        err = FAIL(error, ERR_NOT_FOUND, "%s has no bucket '%s'", r->name, bucket);
    }
    if (err == OK) {
        w.flags = 0;
        w.fn = fn;
        w.ctx = ctx;
        err = walk_bucket(&w, buf_bytes(&lookup.value));
    }
    for (size_t i = 0; i < DEPTH_MAX; i++) {
        buf_release(&w.branches[i].node);
    }
    buf_release(&w.leaf);
    buf_release(&w.last_key);
    buf_release(&lookup.value);
    return err;
}
