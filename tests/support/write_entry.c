/*
 * write_entry.c - see write_entry.h.
 */
#include "tests/support/write_entry.h"

#include "lab/support/entries.h"

void write_entry(struct log_write *w, struct log_pos pos, uint64_t number, size_t size)
{
    struct value *value = value_numbered(number, size);
    const struct entry entry = {.index = pos.index, .epoch = pos.epoch, .value = value};
    log_write_add(w, &entry);
    value_unref(value);
}
