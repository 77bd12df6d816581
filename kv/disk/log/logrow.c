/*
 * logrow.c - the rows of a log in an ordered store: keys, encodings, checksums.
 */

#include "kv/disk/log/logrow.h"

#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"

static const uint8_t identity_magic[8] = {'S', 'Y', 'N', 'O', 'D', 'L', 'O', 'G'};

const char *logrow_name(enum logrow_tag tag)
{
    static const char *const names[] = {
        [LOGROW_STOP_SIGN] = "stop-sign",
        [LOGROW_CONFIGURATION] = "the configuration row",
        [LOGROW_SNAPSHOTS] = "the row of snapshots",
        [LOGROW_ENTRY] = "entry",
        [LOGROW_FORGOTTEN] = "the row of what was forgotten",
        [LOGROW_HARD] = "the hard state row",
        [LOGROW_IDENTITY] = "the identity row",
        [LOGROW_WELCOME] = "the welcome row",
        [LOGROW_INCARNATION] = "the incarnation row",
        [LOGROW_PROMISE] = "promise",
        [LOGROW_STALE] = "the stale row",
        [LOGROW_TRIMMED] = "the trimmed row",
        [LOGROW_WRITTEN] = "the row of writes",
    };
    return names[tag];
}

struct logrow_key logrow_key(enum logrow_tag tag, uint64_t index)
{
    struct logrow_key key = {.size = 1};
    enc_put_u8(key.data, (uint8_t) tag);
    if (tag == LOGROW_ENTRY || tag == LOGROW_PROMISE || tag == LOGROW_STOP_SIGN) {
        enc_put_be64(key.data + 1, index);
        key.size = LOGROW_KEY_SIZE_MAX;
    }
    return key;
}

struct bytes logrow_key_bytes(const struct logrow_key *key)
{
    return bytes_of(key->data, key->size);
}

/* The checksum of a row: its key, then what follows the checksum, `size` bytes in all. */
static uint32_t row_crc(enum logrow_tag tag, uint64_t index, const uint8_t *row, size_t size)
{
    struct logrow_key key = logrow_key(tag, index);
    uint32_t crc = crc32c_bytes(0, logrow_key_bytes(&key));
    return crc32c(crc, row + LOGROW_CRC_SIZE, size - LOGROW_CRC_SIZE);
}

static void row_seal(enum logrow_tag tag, uint64_t index, uint8_t *row, size_t size)
{
    enc_put_u32(row, row_crc(tag, index, row, size));
}

/* Whether a row is at least `size` bytes long and its first `size` have the right checksum. */
static bool row_sound(enum logrow_tag tag, uint64_t index, struct bytes row, size_t size)
{
    ASSERT(size >= LOGROW_CRC_SIZE);
    return row.size >= size && enc_get_u32(row.data) == row_crc(tag, index, row.data, size);
}

void logrow_put_entry(uint8_t row[LOGROW_ENTRY_HEAD_SIZE], const struct entry *entry)
{
    const struct value *v = entry->value;
    ASSERT(v->bytes.size <= UINT32_MAX);
    /* Values are immutable; one that was written to meanwhile would make this log unreadable. */
    ASSERT(v->crc == value_crc(v->kind, v->count, v->bytes));
    enc_put_u64(row + 4, entry->epoch);
    enc_put_u8(row + 12, v->kind);
    enc_put_u32(row + 13, v->count);
    enc_put_u32(row + 17, v->crc);
    enc_put_u32(row + 21, (uint32_t) v->bytes.size);
    row_seal(LOGROW_ENTRY, entry->index, row, LOGROW_ENTRY_HEAD_SIZE);
}

int logrow_get_entry(uint64_t index, struct bytes row, struct logrow_entry *ret_entry)
{
    if (!row_sound(LOGROW_ENTRY, index, row, LOGROW_ENTRY_HEAD_SIZE)) {
        return ERR_CORRUPT;
    }
    size_t size = enc_get_u32(row.data + 21);
    if (row.size != LOGROW_ENTRY_HEAD_SIZE + size) {
        return ERR_CORRUPT;
    }
    ret_entry->epoch = enc_get_u64(row.data + 4);
    ret_entry->head.kind = enc_get_u8(row.data + 12);
    ret_entry->head.count = enc_get_u32(row.data + 13);
    ret_entry->head.crc = enc_get_u32(row.data + 17);
    ret_entry->bytes = bytes_of(row.data + LOGROW_ENTRY_HEAD_SIZE, size);
    return OK;
}

void logrow_put_hard(uint8_t row[LOGROW_HARD_SIZE], const struct hard_state *hard)
{
    enc_put_u64(row + 4, hard->epoch);
    enc_put_u32(row + 12, hard->vote);
    enc_put_u64(row + 16, hard->commit);
    row_seal(LOGROW_HARD, 0, row, LOGROW_HARD_SIZE);
}

int logrow_get_hard(struct bytes row, struct hard_state *ret_hard)
{
    if (row.size != LOGROW_HARD_SIZE || !row_sound(LOGROW_HARD, 0, row, row.size)) {
        return ERR_CORRUPT;
    }
    ret_hard->epoch = enc_get_u64(row.data + 4);
    ret_hard->vote = enc_get_u32(row.data + 12);
    ret_hard->commit = enc_get_u64(row.data + 16);
    return OK;
}

void logrow_put_trimmed(uint8_t row[LOGROW_TRIMMED_SIZE], const struct logrow_trimmed *trimmed)
{
    ASSERT(trimmed->swept <= trimmed->sweep_to);
    ASSERT(trimmed->sweep_to <= trimmed->pos.index);
    enc_put_u64(row + 4, trimmed->pos.index);
    enc_put_u64(row + 12, trimmed->pos.epoch);
    enc_put_u64(row + 20, trimmed->swept);
    enc_put_u64(row + 28, trimmed->sweep_to);
    row_seal(LOGROW_TRIMMED, 0, row, LOGROW_TRIMMED_SIZE);
}

int logrow_get_trimmed(struct bytes row, struct logrow_trimmed *ret_trimmed)
{
    if (row.size != LOGROW_TRIMMED_SIZE || !row_sound(LOGROW_TRIMMED, 0, row, row.size)) {
        return ERR_CORRUPT;
    }
    struct logrow_trimmed t = {
        .pos = {.index = enc_get_u64(row.data + 4), .epoch = enc_get_u64(row.data + 12)},
        .swept = enc_get_u64(row.data + 20),
        .sweep_to = enc_get_u64(row.data + 28),
    };
    if (t.swept > t.sweep_to || t.sweep_to > t.pos.index || t.pos.index > LOG_INDEX_MAX) {
        return ERR_CORRUPT;
    }
    *ret_trimmed = t;
    return OK;
}

void logrow_put_number(uint8_t row[LOGROW_NUMBER_SIZE], enum logrow_tag tag, uint64_t index,
                       uint64_t number)
{
    enc_put_u64(row + 4, number);
    row_seal(tag, index, row, LOGROW_NUMBER_SIZE);
}

int logrow_get_number(enum logrow_tag tag, uint64_t index, struct bytes row, uint64_t *ret_number)
{
    if (row.size != LOGROW_NUMBER_SIZE || !row_sound(tag, index, row, row.size)) {
        return ERR_CORRUPT;
    }
    *ret_number = enc_get_u64(row.data + 4);
    return OK;
}

size_t logrow_put_identity(uint8_t row[LOGROW_IDENTITY_SIZE_MAX], const struct identity *identity)
{
    size_t name_size = strnlen(identity->name, CLUSTER_NAME_SIZE);
    ASSERT(name_size > 0 && name_size < CLUSTER_NAME_SIZE);
    memcpy(row + 4, identity_magic, sizeof identity_magic);
    enc_put_u32(row + LOGROW_VERSION_AT, LOGROW_VERSION);
    enc_put_u32(row + 16, identity->node);
    enc_put_u8(row + 20, identity->engine);
    memcpy(row + LOGROW_IDENTITY_HEAD_SIZE, identity->name, name_size);
    row_seal(LOGROW_IDENTITY, 0, row, LOGROW_IDENTITY_HEAD_SIZE + name_size);
    return LOGROW_IDENTITY_HEAD_SIZE + name_size;
}

int logrow_get_identity(struct bytes row, struct identity *ret_identity)
{
    /* Checksum, magic and version stay where they are in every later version. */
    if (row.size < LOGROW_VERSION_AT + 4 || !row_sound(LOGROW_IDENTITY, 0, row, row.size) ||
        memcmp(row.data + 4, identity_magic, sizeof identity_magic) != 0) {
        return ERR_CORRUPT;
    }
    if (enc_get_u32(row.data + LOGROW_VERSION_AT) != LOGROW_VERSION) {
        return ERR_VERSION;
    }
    if (row.size <= LOGROW_IDENTITY_HEAD_SIZE || row.size > LOGROW_IDENTITY_SIZE_MAX) {
        return ERR_CORRUPT;
    }
    struct identity id = {.node = enc_get_u32(row.data + 16), .engine = enc_get_u8(row.data + 20)};
    memcpy(id.name, row.data + LOGROW_IDENTITY_HEAD_SIZE, row.size - LOGROW_IDENTITY_HEAD_SIZE);
    *ret_identity = id;
    return OK;
}

size_t logrow_put_configuration(uint8_t row[LOGROW_CONFIGURATION_SIZE_MAX],
                                const struct configuration *configuration)
{
    size_t size = LOGROW_CRC_SIZE + configuration_encode(configuration, row + LOGROW_CRC_SIZE);
    row_seal(LOGROW_CONFIGURATION, 0, row, size);
    return size;
}

/* What follows the checksum; nothing when the row is not sound. */
static struct bytes row_body(enum logrow_tag tag, uint64_t index, struct bytes row)
{
    if (row.size < LOGROW_CRC_SIZE || !row_sound(tag, index, row, row.size)) {
        return bytes_of(NULL, 0);
    }
    return bytes_of(row.data + LOGROW_CRC_SIZE, row.size - LOGROW_CRC_SIZE);
}

uint16_t logrow_format(enum logrow_tag tag, uint64_t index, struct bytes row)
{
    const struct bytes body = row_body(tag, index, row);
    size_t at = tag == LOGROW_CONFIGURATION ? 0 : STOP_SIGN_SIZE_MAX - CONFIGURATION_SIZE_MAX;
    at += tag == LOGROW_WELCOME ? 4 : 0;
    return configuration_format_of(body.size <= at ? bytes_of(NULL, 0)
                                                   : bytes_of(body.data + at, body.size - at));
}

int logrow_get_configuration(struct bytes row, struct configuration *ret_configuration)
{
    int err = configuration_decode(row_body(LOGROW_CONFIGURATION, 0, row), ret_configuration);
    return err == OK ? OK : ERR_CORRUPT;
}

size_t logrow_put_stop_sign(uint8_t row[LOGROW_STOP_SIGN_SIZE_MAX], uint32_t number,
                            const struct stop_sign *sign)
{
    size_t size = LOGROW_CRC_SIZE + stop_sign_encode(sign, row + LOGROW_CRC_SIZE);
    row_seal(LOGROW_STOP_SIGN, number, row, size);
    return size;
}

int logrow_get_stop_sign(uint64_t number, struct bytes row, struct stop_sign *ret_sign)
{
    int err = stop_sign_decode(row_body(LOGROW_STOP_SIGN, number, row), ret_sign);
    return err == OK ? OK : ERR_CORRUPT;
}

size_t logrow_put_welcome(uint8_t row[LOGROW_WELCOME_SIZE_MAX], const struct welcome *welcome)
{
    enc_put_u32(row + LOGROW_CRC_SIZE, welcome->id);
    size_t size = LOGROW_CRC_SIZE + 4 + stop_sign_encode(&welcome->sign, row + LOGROW_CRC_SIZE + 4);
    row_seal(LOGROW_WELCOME, 0, row, size);
    return size;
}

int logrow_get_welcome(struct bytes row, struct welcome *ret_welcome)
{
    const struct bytes body = row_body(LOGROW_WELCOME, 0, row);
    if (body.size < 4 ||
        stop_sign_decode(bytes_of(body.data + 4, body.size - 4), &ret_welcome->sign) != OK) {
        return ERR_CORRUPT;
    }
    ret_welcome->id = enc_get_u32(body.data);
    return OK;
}
