/*
 * scan.c - see scan.h.
 */
#include "kv/state/scan.h"

#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "kv/state/rows.h"
#include "kv/state/state.h"

struct scan scan_begin(const struct state *state, int64_t up_to)
{
    return (struct scan){.up_to = up_to,
                         .hash = crc32c_bytes(0, bytes_str("key")),
                         .revision = state_revision(state),
                         .compact_revision = state_compact_revision(state)};
}

/* Fields as protobuf encodes them, without a copy of the value. It leaves out what is zero. */
static void hash_number(struct scan *s, uint8_t tag, uint64_t number)
{
    uint8_t field[1 + ENC_VARINT_MAX] = {tag};
    if (number != 0) {
        s->hash = crc32c(s->hash, field, 1 + enc_put_varint(field + 1, number));
    }
}

static void hash_bytes(struct scan *s, uint8_t tag, struct bytes data)
{
    hash_number(s, tag, data.size);
    s->hash = crc32c_bytes(s->hash, data);
}

static void hash_record(struct scan *s, struct revision revision, const struct row_record *record)
{
    uint8_t name[8 + 1 + 8 + 1] = {[8] = '_', [17] = 't'};
    enc_put_be64(name, (uint64_t) revision.main);
    enc_put_be64(name + 9, (uint64_t) revision.sub);
    s->hash = crc32c(s->hash, name, record->tombstone ? sizeof name : sizeof name - 1);
    hash_bytes(s, 1 << 3 | 2, record->key);
    if (!record->tombstone) {
        hash_number(s, 2 << 3, (uint64_t) record->create);
        hash_number(s, 3 << 3, (uint64_t) revision.main);
        hash_number(s, 4 << 3, (uint64_t) record->version);
        hash_bytes(s, 5 << 3 | 2, record->value);
        hash_number(s, 6 << 3, (uint64_t) record->lease);
    }
}

static int scan_meta(struct scan *s, struct bytes value)
{
    struct row_meta meta;
    int err = row_meta_parse(value, &meta);
    if (err == OK) {
        s->applied = meta.applied;
        s->revision = meta.revision;
        s->compact_revision = meta.compact_revision;
        s->state_hash = meta.hash;
    }
    return err;
}

static int scan_record(struct scan *s, struct bytes key, struct bytes value)
{
    struct revision revision;
    struct row_record record;
    int err = row_record_key_parse(key, &revision);
    if (err == OK) {
        err = row_record_check(revision, value, &record);
    }
    if (err == OK && (s->up_to == 0 || revision.main <= s->up_to)) {
        hash_record(s, revision, &record);
    }
    return err;
}

int scan_row(struct scan *s, struct bytes key, struct bytes value)
{
    struct bytes rest;
    etcd_size_add(&s->etcd, key, value);
    switch (key.size == 0 ? 0 : key.data[0]) {
    case ROW_META:
        return scan_meta(s, value);
    case ROW_RECORD:
        return scan_record(s, key, value);
    default:
        return row_open(key, value, &rest);
    }
}
