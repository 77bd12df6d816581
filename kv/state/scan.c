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

/* Writes a field as protobuf does, which leaves out what is zero. Returns the end. */
static uint8_t *put_number(uint8_t *p, uint8_t tag, uint64_t number)
{
    if (number != 0) {
        *p++ = tag;
        p += enc_put_varint(p, number);
    }
    return p;
}

/* Key and value are hashed where they are, and the small fields between them in one piece. */
static void hash_record(struct scan *s, struct revision revision, const struct row_record *record)
{
    enum { NAME_SIZE = 8 + 1 + 8, FIELD_MAX = 1 + ENC_VARINT_MAX };
    uint8_t head[NAME_SIZE + 1 + FIELD_MAX] = {[8] = '_', [NAME_SIZE] = 't'};
    enc_put_be64(head, (uint64_t) revision.main);
    enc_put_be64(head + 9, (uint64_t) revision.sub);
    uint8_t *p = head + NAME_SIZE + (record->tombstone ? 1 : 0);
    p = put_number(p, 1 << 3 | 2, record->key.size);
    s->hash = crc32c_bytes(crc32c(s->hash, head, (size_t) (p - head)), record->key);
    if (record->tombstone) {
        return;
    }
    uint8_t fields[4 * FIELD_MAX];
    p = put_number(fields, 2 << 3, (uint64_t) record->create);
    p = put_number(p, 3 << 3, (uint64_t) revision.main);
    p = put_number(p, 4 << 3, (uint64_t) record->version);
    p = put_number(p, 5 << 3 | 2, record->value.size);
    s->hash = crc32c_bytes(crc32c(s->hash, fields, (size_t) (p - fields)), record->value);
    if (record->lease != 0) {
        p = put_number(fields, 6 << 3, (uint64_t) record->lease);
        s->hash = crc32c(s->hash, fields, (size_t) (p - fields));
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
    struct bytes rest;
    int err = row_record_key_parse(key, &revision);
    if (err == OK) {
        err = row_open(key, value, &rest);
    }
    if (err == OK) {
        err = row_record_parse(value, &record);
    }
    if (err == OK && (s->up_to == 0 || revision.main <= s->up_to)) {
        hash_record(s, revision, &record);
    }
    return err;
}

int scan_row(struct scan *s, struct bytes key, struct bytes value)
{
    struct bytes rest;
    if (!s->hash_only) {
        etcd_size_add(&s->etcd, key, value);
    }
    switch (key.size == 0 ? 0 : key.data[0]) {
    case ROW_META:
        return scan_meta(s, value);
    case ROW_RECORD:
        return scan_record(s, key, value);
    default:
        return row_open(key, value, &rest);
    }
}
