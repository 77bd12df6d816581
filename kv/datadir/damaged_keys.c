/*
 * damaged_keys.c - see damaged_keys.h.
 */
#include "kv/datadir/damaged_keys.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/diag.h"
#include "base/mem.h"
#include "base/text/escape.h"
#include "base/text/text.h"
#include "kv/state/mvcc/mvcc.h"
#include "kv/state/rows.h"

enum {
    NAME_SIZE_MAX = 512,
    SEARCH_KEYS_MAX = 2000000, /* The search of a larger index would hold up the node. */
};

struct damaged_key {
    struct revision revision;
    struct buf name;
};

/* No byte of a key may pass for a part of the log. */
static void add_key(struct buf *name, struct bytes key)
{
    size_t i = 0;
    text_add(name, "the key \"");
    for (; i < key.size && name->size + sizeof "\\x00\"..." < NAME_SIZE_MAX; i++) {
        char one[ESCAPED_SIZE(1)];
        text_add(name, "%s", escape_bytes(one, bytes_of(key.data + i, 1), "\""));
    }
    text_add(name, i < key.size ? "\"..." : "\"");
}

struct damaged_key *damaged_key_new(struct store *state, struct revision revision)
{
    struct damaged_key *key = xmalloc(sizeof *key);
    struct store_iter *it = NULL;
    struct row_record head;
    uint8_t row[ROW_RECORD_KEY_SIZE];
    key->revision = revision;
    buf_init(&key->name, NAME_SIZE_MAX);
    row_record_key(revision, row);
    if (store_iter_new(state, &it) == OK) {
        store_iter_skim(it, true);
        store_iter_seek(it, bytes_of(row, sizeof row));
    }
    if (it != NULL && store_iter_valid(it) &&
        bytes_equal(store_iter_key(it), bytes_of(row, sizeof row)) &&
        row_record_parse(store_iter_value(it), &head) == OK) {
        add_key(&key->name, head.key);
    }
    store_iter_free(it);
    return key;
}

static void search_index(struct damaged_key *key, const struct index *index)
{
    const struct index_range all = {bytes_of("", 1), bytes_of("", 1)};
    struct index_cursor cursor;
    struct index_item item;
    index_seek(index, &all, key->revision.main, &cursor);
    while (index_size(index) <= SEARCH_KEYS_MAX && index_next(&cursor, &item)) {
        if (revision_compare(item.mod, key->revision) == 0) {
            add_key(&key->name, item.key);
            return;
        }
    }
    text_add(&key->name, "a key");
}

void damaged_keys_log_take(struct damaged_keys *keys, struct damaged_key *key,
                           const struct state *state, int number)
{
    bool is_new = keys->count < DAMAGED_KEYS_MAX;
    for (uint32_t i = 0; is_new && i < keys->count; i++) {
        is_new = revision_compare(keys->logged[i], key->revision) != 0;
    }
    if (is_new && key->name.size == 0) {
        search_index(key, state->mvcc->index);
    }
    if (is_new) {
        keys->logged[keys->count++] = key->revision;
        DIAG_WARN("the value of %.*s at revision %" PRId64 " %s on this node", (int) key->name.size,
                  (const char *) key->name.data, key->revision.main,
                  number == 0 ? "is damaged" : "cannot be read");
    }
    buf_release(&key->name);
    free(key);
}
