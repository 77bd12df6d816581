/* log_cursor.c - see log_cursor.h. */
#include "kv/replica/core/log_cursor.h"

#include "base/assert.h"

enum { LOAD_BYTES_MAX = 1 << 20 };

void log_cursor_release(struct log_cursor *c)
{
    if (c->loaded.count > 0) {
        entry_list_release(&c->loaded);
    }
}

static const struct entry *find_loaded(const struct log_cursor *c, uint64_t index)
{
    const struct entry *entries = c->loaded.entries;
    const uint64_t at = c->loaded.count == 0 ? 0 : index - entries[0].index;
    return at < c->loaded.count && entries[at].index == index ? &entries[at] : NULL;
}

int log_cursor_peek(const struct log_cursor *c, uint64_t index, struct entry *ret_entry)
{
    const struct entry *loaded = find_loaded(c, index);
    if (loaded == NULL) {
        return log_entry(c->ctx->log, index, ret_entry);
    }
    *ret_entry = *loaded;
    return OK;
}

int log_cursor_get(struct log_cursor *c, uint64_t index, struct entry *ret_entry)
{
    if (find_loaded(c, index) == NULL) {
        log_cursor_release(c);
    }
    int err = log_cursor_peek(c, index, ret_entry);
    if (err == ERR_AGAIN && c->loading == 0) {
        context_mark_planned(c->ctx, MARK_MEMORY_ENTRIES_READ_BACK);
        c->loading = index;
        c->load_us = c->ctx->now_us;
        output_add_load(c->output, (struct load) {.id = c->load_id,
                                                  .first = index,
                                                  .last = log_mem_first(c->ctx->log) - 1,
                                                  .bytes_max = LOAD_BYTES_MAX});
    }
    return err;
}

bool log_cursor_loaded(struct log_cursor *c, struct entry_list *entries)
{
    ASSERT(c->loading != 0);
    const bool found = entries->count > 0 && entries->entries[0].index == c->loading;
    c->loading = 0;
    if (found) {
        log_cursor_release(c);
        c->loaded = *entries;
        *entries = (struct entry_list) {0};
    }
    return found;
}
