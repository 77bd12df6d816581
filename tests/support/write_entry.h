/*
 * write_entry.h - fills log writes for the tests of log stores.
 */
#ifndef SYNOD_TESTS_SUPPORT_WRITE_ENTRY_H
#define SYNOD_TESTS_SUPPORT_WRITE_ENTRY_H

#include <stddef.h>
#include <stdint.h>

#include "consensus/message.h"

/* Adds an entry to the write. Its value is value_numbered(number, size). */
void write_entry(struct log_write *w, struct log_pos pos, uint64_t number, size_t size);

#endif
