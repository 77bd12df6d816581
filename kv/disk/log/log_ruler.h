/*
 * log_ruler.h - measures a log, and knows positions at which it can be trimmed.
 *
 * Neither the size nor the epoch of an old entry is in memory. So the ruler sees every entry once,
 * and makes a notch whenever the log has grown by a 32nd, in entries or in bytes.
 */
#ifndef SYNOD_KV_DISK_LOG_LOG_RULER_H
#define SYNOD_KV_DISK_LOG_LOG_RULER_H

#include <stdint.h>

#include "consensus/message.h"

enum {
    LOG_RULER_NOTCHES_MAX = 256,
    LOG_RULER_ENTRY_SIZE = 64, /* about what an entry takes on disk besides its commands */
};

struct log_length {
    uint64_t entries;
    uint64_t bytes;
};

struct log_notch {
    struct log_pos pos;
    uint64_t bytes; /* of all entries that the ruler has seen, up to this one */
};

/* All zero: that of a new log. */
struct log_ruler {
    struct log_notch begin; /* the log is trimmed up to here */
    struct log_notch end;   /* the last entry seen */
    struct log_notch notches[LOG_RULER_NOTCHES_MAX];
    uint32_t count;
};

/* For a log that begins behind `trimmed`. */
void log_ruler_init(struct log_ruler *r, struct log_pos trimmed);

/* The next entry, which is chosen, and the size of its value. One that recovery has shown already
 * counts once. */
void log_ruler_add(struct log_ruler *r, struct log_pos pos, uint64_t size);

/* The highest notch up to index_max behind which the entries or the bytes of `keep` remain; index 0
 * when there is none. The caller trims the log there. */
struct log_pos log_ruler_cut(struct log_ruler *r, struct log_length keep, uint64_t index_max);

#endif
