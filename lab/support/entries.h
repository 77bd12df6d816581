/*
 * entries.h - numbered values for the entries of a log.
 *
 * A value made here has a number, which value_number finds again after a trip to the disk.
 */
#ifndef SYNOD_LAB_SUPPORT_ENTRIES_H
#define SYNOD_LAB_SUPPORT_ENTRIES_H

#include <stddef.h>
#include <stdint.h>

#include "consensus/message.h"

/* A value with one command whose payload has `size` bytes, at least 8, derived from `number`. The
 * caller owns the reference. Number 0: a no-op. */
struct value *value_numbered(uint64_t number, size_t size);

/* The number of a value, checking all its bytes; UINT64_MAX when they are not as they were made. */
uint64_t value_number(const struct value *value);

#endif
