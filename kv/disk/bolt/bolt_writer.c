/*
 * bolt_writer.c - see bolt_writer.h.
 */
#include "kv/disk/bolt/bolt_writer.h"

#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "kv/disk/bolt/bolt.h"

enum {
    /* A leaf wastes half a page on average, and etcd's quota counts that. So leaves are large. */
    LEAF_SIZE = 8 * BOLT_PAGE_SIZE - BOLT_HEADER_SIZE,
    FANOUT = 118,
    /* bbolt panics when it rebalances the only child of a branch. So a full branch is written only
     * when this many children are there for the next one. */
    CHILDREN_MIN = 2,
};

STATIC_ASSERT(BOLT_HEADER_SIZE +
                      (FANOUT + CHILDREN_MIN - 1) * (BOLT_ELEMENT_SIZE + BOLT_SHORT_KEY_MAX) <=
                  BOLT_PAGE_SIZE,
              "bolt_size_pages counts one page for each branch");

/* In bolt_level.entries, the key and the value follow each of these. */
struct entry {
    uint64_t number; /* the flags in a leaf, the child's page in a branch */
    uint32_t key_size;
    uint32_t value_size;
};

static uint64_t node_pages(uint64_t size)
{
    return (BOLT_HEADER_SIZE + size + BOLT_PAGE_SIZE - 1) / BOLT_PAGE_SIZE;
}

static bool needs_new_leaf(uint64_t leaf_size, size_t row_size)
{
    return leaf_size > 0 && leaf_size + BOLT_ELEMENT_SIZE + row_size > LEAF_SIZE;
}

/* ---- Counting */

void bolt_size_add(struct bolt_size *s, size_t row_size)
{
    if (needs_new_leaf(s->open_size, row_size)) {
        s->leaves++;
        s->pages += node_pages(s->open_size);
        s->open_size = 0;
    }
    s->open_size += BOLT_ELEMENT_SIZE + row_size;
}

uint64_t bolt_size_pages(const struct bolt_size *s)
{
    uint64_t pages = s->pages + node_pages(s->open_size);
    for (uint64_t nodes = s->leaves + 1; nodes > 1;) {
        nodes = (nodes - CHILDREN_MIN) / FANOUT + 1;
        pages += nodes;
    }
    return pages;
}

/* ---- Writing */

/* Appends a node that is all zero but for its header, and returns it. */
static uint8_t *append_node(struct bolt_writer *w, enum bolt_node_type type, uint32_t count,
                            uint64_t pages)
{
    int err = buf_reserve(w->out, pages * BOLT_PAGE_SIZE);
    ASSERT(err == OK);
    ASSERT(count <= UINT16_MAX);
    uint8_t *node = memset(w->out->data + w->out->size, 0, pages * BOLT_PAGE_SIZE);
    buf_advance(w->out, pages * BOLT_PAGE_SIZE);
    enc_put_u64(node, w->pages);
    enc_put_u32(node + BOLT_AT_TYPE, type | count << 16);
    enc_put_u32(node + BOLT_AT_FURTHER_PAGES, (uint32_t) pages - 1);
    w->pages += pages;
    return node;
}

static void push(struct bolt_level *level, uint64_t number, struct bytes key, struct bytes value)
{
    const struct entry e = {number, (uint32_t) key.size, (uint32_t) value.size};
    int err = buf_append(&level->entries, &e, sizeof e);
    err = err != OK ? err : buf_append_bytes(&level->entries, key);
    err = err != OK ? err : buf_append_bytes(&level->entries, value);
    ASSERT(err == OK);
    level->count++;
}

static struct entry entry_at(const struct bolt_level *level, size_t offset)
{
    struct entry e;
    memcpy(&e, level->entries.data + offset, sizeof e);
    return e;
}

static void put_element(uint8_t *element, bool leaf, const struct entry *e, size_t offset)
{
    if (leaf) {
        enc_put_u32(element, (uint32_t) e->number);
        enc_put_u32(element + 4, (uint32_t) offset);
        enc_put_u32(element + 8, e->key_size);
        enc_put_u32(element + 12, e->value_size);
    } else {
        enc_put_u32(element, (uint32_t) offset);
        enc_put_u32(element + 4, e->key_size);
        enc_put_u64(element + 8, e->number);
    }
}

STATIC_ASSERT(sizeof(struct entry) == BOLT_ELEMENT_SIZE, "entries are as large as their node");

/* Makes a node of the first `count` entries of a level, and adds it to the level above. */
static void write_node(struct bolt_writer *w, struct bolt_level *level, uint32_t count)
{
    ASSERT(level + 1 < w->levels + BOLT_LEVELS);
    const bool leaf = level == w->levels;
    const uint64_t page = w->pages;
    size_t size = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct entry e = entry_at(level, size);
        size += sizeof e + e.key_size + e.value_size;
    }
    uint8_t *node = append_node(w, leaf ? BOLT_LEAF : BOLT_BRANCH, count, node_pages(size));
    uint8_t *element = node + BOLT_HEADER_SIZE;
    uint8_t *data = element + (size_t) count * BOLT_ELEMENT_SIZE;
    push(level + 1, page,
         count == 0
             ? bytes_str("")
             : bytes_of(level->entries.data + sizeof(struct entry), entry_at(level, 0).key_size),
         bytes_str(""));
    for (size_t at = 0; at < size; element += BOLT_ELEMENT_SIZE) {
        const struct entry e = entry_at(level, at);
        const size_t row_size = (size_t) e.key_size + e.value_size;
        put_element(element, leaf, &e, (size_t) (data - element));
        memcpy(data, level->entries.data + at + sizeof e, row_size);
        data += row_size;
        at += sizeof e + row_size;
    }
    buf_consume(&level->entries, size);
    level->count -= count;
}

/* Writes all entries of a level as one node, and then the branches that this has filled. */
static void flush_level(struct bolt_writer *w, struct bolt_level *level)
{
    write_node(w, level, level->count);
    for (level++; level->count == FANOUT + CHILDREN_MIN; level++) {
        write_node(w, level, FANOUT);
    }
}

static void add_row(struct bolt_writer *w, uint32_t flags, struct bytes key, struct bytes value)
{
    if (needs_new_leaf(w->levels->entries.size, key.size + value.size)) {
        flush_level(w, w->levels);
    }
    push(w->levels, flags, key, value);
}

void bolt_writer_init(struct bolt_writer *w, struct buf *out, uint64_t pages)
{
    *w = (struct bolt_writer) {.out = out};
    for (size_t i = 0; i < BOLT_LEVELS; i++) {
        buf_init(&w->levels[i].entries, SIZE_MAX / 2);
    }
    for (uint64_t i = 0; i < BOLT_META_PAGES; i++) {
        uint8_t *page = append_node(w, BOLT_META, 0, 1);
        enc_put_u32(page + BOLT_AT_MAGIC, BOLT_MAGIC);
        enc_put_u32(page + BOLT_AT_VERSION, BOLT_VERSION);
        enc_put_u32(page + BOLT_AT_PAGE_SIZE, BOLT_PAGE_SIZE);
        enc_put_u64(page + BOLT_AT_ROOT, pages - 1);
        enc_put_u64(page + BOLT_AT_FREE_LIST, UINT64_MAX);
        enc_put_u64(page + BOLT_AT_PAGES, pages);
        enc_put_u64(page + BOLT_AT_TRANSACTION, i);
        enc_put_u64(page + BOLT_AT_CHECKSUM, bolt_meta_checksum(page));
    }
}

void bolt_writer_release(struct bolt_writer *w)
{
    for (size_t i = 0; i < BOLT_LEVELS; i++) {
        buf_release(&w->levels[i].entries);
    }
}

void bolt_writer_add(struct bolt_writer *w, struct bytes key, struct bytes value)
{
    add_row(w, 0, key, value);
}

void bolt_writer_add_bucket(struct bolt_writer *w, struct bytes name, uint64_t root)
{
    uint8_t bucket[BOLT_BUCKET_SIZE] = {0};
    enc_put_u64(bucket, root);
    add_row(w, BOLT_FLAG_BUCKET, name, bytes_of(bucket, sizeof bucket));
}

uint64_t bolt_writer_end_tree(struct bolt_writer *w)
{
    struct bolt_level *level = w->levels;
    do {
        flush_level(w, level++);
    } while (level->count > 1); /* only the top level can have fewer than CHILDREN_MIN */
    const uint64_t root = entry_at(level, 0).number;
    buf_clear(&level->entries);
    level->count = 0;
    return root;
}
