/*
 * logrow.h - the rows of a log in an ordered store: keys, encodings, checksums. No I/O.
 *
 * docs/internals/storage-format.md shows every byte. Each row begins with a crc32c over the row's
 * key and the rest of the row, so that a row in the wrong place is as wrong as one with a flipped
 * bit. Of an entry it covers the head only: the head holds the value's own checksum, which covers
 * the rest.
 */
#ifndef SYNOD_KV_DISK_LOG_LOGROW_H
#define SYNOD_KV_DISK_LOG_LOGROW_H

#include <stdint.h>

#include "base/bytes.h"
#include "consensus/message.h"
#include "kv/disk/log/logstore.h"

enum {
    LOGROW_VERSION = 4,     /* of the whole layout; in the identity row */
    LOGROW_VERSION_AT = 12, /* in every version */

    LOGROW_VERSION_0_1_0 = 1, /* the layout of release 0.1.0, which only `synod migrate` reads */

    LOGROW_CRC_SIZE = 4,
    LOGROW_KEY_SIZE_MAX = 1 + 8,
    LOGROW_ENTRY_HEAD_SIZE = LOGROW_CRC_SIZE + 8 + 1 + 4 + 4 + 4,
    LOGROW_HARD_SIZE = LOGROW_CRC_SIZE + 8 + 4 + 8,
    LOGROW_TRIMMED_SIZE = LOGROW_CRC_SIZE + 8 + 8 + 8 + 8,
    LOGROW_NUMBER_SIZE = LOGROW_CRC_SIZE + 8,
    LOGROW_IDENTITY_HEAD_SIZE = LOGROW_CRC_SIZE + 8 + 4 + 4 + 1,
    LOGROW_IDENTITY_SIZE_MAX = LOGROW_IDENTITY_HEAD_SIZE + CLUSTER_NAME_SIZE - 1,
    LOGROW_CONFIGURATION_SIZE_MAX = LOGROW_CRC_SIZE + CONFIGURATION_SIZE_MAX,
    LOGROW_STOP_SIGN_SIZE_MAX = LOGROW_CRC_SIZE + STOP_SIGN_SIZE_MAX,
    LOGROW_WELCOME_SIZE_MAX = LOGROW_STOP_SIGN_SIZE_MAX + 4,
};

/* First byte of a key. Entries, promises and stop-signs go on with their index, big-endian. */
enum logrow_tag {
    LOGROW_STOP_SIGN = 'b', /* its index is the number of the configuration that it begins */
    LOGROW_CONFIGURATION = 'c',
    LOGROW_SNAPSHOTS = 'd', /* a number */
    LOGROW_ENTRY = 'e',
    LOGROW_FORGOTTEN = 'f', /* a number */
    LOGROW_HARD = 'h',
    LOGROW_IDENTITY = 'i',
    LOGROW_WELCOME = 'j',     /* founders have none */
    LOGROW_INCARNATION = 'n', /* a number */
    LOGROW_PROMISE = 'p',     /* a number: the ballot */
    LOGROW_STALE = 's',       /* a number */
    LOGROW_TRIMMED = 't',
    LOGROW_WRITTEN = 'w', /* a number */
};

/* What messages call a row with this tag. */
const char *logrow_name(enum logrow_tag tag);

struct logrow_key {
    uint8_t data[LOGROW_KEY_SIZE_MAX];
    size_t size;
};

/* The key of a row; `index` is ignored by tags that have none. */
struct logrow_key logrow_key(enum logrow_tag tag, uint64_t index);
struct bytes logrow_key_bytes(const struct logrow_key *key);

/* What a trim left to do: rows in (swept, sweep_to] are below `pos` and may still be there. */
struct logrow_trimmed {
    struct log_pos pos;
    uint64_t swept;
    uint64_t sweep_to;
};

/* An entry's row, its bytes borrowed. */
struct logrow_entry {
    uint64_t epoch;
    struct value_head head;
    struct bytes bytes;
};

/* Each put fills `row` and, where the size varies, returns it. An entry's row is this head followed
 * by the value's bytes. */
void logrow_put_entry(uint8_t row[LOGROW_ENTRY_HEAD_SIZE], const struct entry *entry);
void logrow_put_hard(uint8_t row[LOGROW_HARD_SIZE], const struct hard_state *hard);
void logrow_put_trimmed(uint8_t row[LOGROW_TRIMMED_SIZE], const struct logrow_trimmed *trimmed);
size_t logrow_put_identity(uint8_t row[LOGROW_IDENTITY_SIZE_MAX], const struct identity *identity);
size_t logrow_put_configuration(uint8_t row[LOGROW_CONFIGURATION_SIZE_MAX],
                                const struct configuration *configuration);
size_t logrow_put_stop_sign(uint8_t row[LOGROW_STOP_SIGN_SIZE_MAX], uint32_t number,
                            const struct stop_sign *sign);
size_t logrow_put_welcome(uint8_t row[LOGROW_WELCOME_SIZE_MAX], const struct welcome *welcome);

/* The row of a tag that is a number; `index` counts for promises only. */
void logrow_put_number(uint8_t row[LOGROW_NUMBER_SIZE], enum logrow_tag tag, uint64_t index,
                       uint64_t number);

/* The cluster's format as a sound configuration, welcome or stop-sign row names it, also one that
 * only a newer program decodes. FORMAT_FIRST if the row is damaged. */
uint16_t logrow_format(enum logrow_tag tag, uint64_t index, struct bytes row);

/*
 * Each get checks and decodes. That of an entry checks head and size, not yet the value's checksum:
 * value_new_adopt or value_crc do.
 * Errors: ERR_CORRUPT; logrow_get_identity also ERR_VERSION.
 */
MUST_USE int logrow_get_entry(uint64_t index, struct bytes row, struct logrow_entry *ret_entry);
MUST_USE int logrow_get_hard(struct bytes row, struct hard_state *ret_hard);
MUST_USE int logrow_get_trimmed(struct bytes row, struct logrow_trimmed *ret_trimmed);
MUST_USE int logrow_get_identity(struct bytes row, struct identity *ret_identity);
MUST_USE int logrow_get_configuration(struct bytes row, struct configuration *ret_configuration);
MUST_USE int logrow_get_stop_sign(uint64_t number, struct bytes row, struct stop_sign *ret_sign);
MUST_USE int logrow_get_welcome(struct bytes row, struct welcome *ret_welcome);
MUST_USE int logrow_get_number(enum logrow_tag tag, uint64_t index, struct bytes row,
                               uint64_t *ret_number);

#endif
