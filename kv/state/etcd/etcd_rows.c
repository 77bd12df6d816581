/*
 * etcd_rows.c - see etcd_rows.h.
 */
#include "kv/state/etcd/etcd_rows.h"

#include "base/mem.h"
#include "kv/state/lease/lease_internal.h"
#include "kv/state/put.h"

enum { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };
enum { KV_KEY = 1, KV_CREATE, KV_MOD, KV_VERSION, KV_VALUE, KV_LEASE };
enum { LEASE_ID = 1, LEASE_TTL };

/* All imported leases count as granted by the first renewal. */
enum { FIRST_RENEWAL = 1 };

/* The index of keys has 48 bits for a version. */
#define VERSION_END (UINT64_C(1) << 47)

/* ---- Protobuf */

bool etcd_field_next(struct reader *in, struct etcd_field *ret_field)
{
    if (reader_left(in) == 0) {
        return false;
    }
    const uint64_t tag = reader_varint(in);
    *ret_field = (struct etcd_field) {.id = tag >> 3};
    switch (tag & 7) {
    case WIRE_VARINT:
        ret_field->number = reader_varint(in);
        break;
    case WIRE_FIXED64:
        ret_field->number = reader_u64(in);
        break;
    case WIRE_BYTES:
        ret_field->bytes = reader_bytes(in, (size_t) reader_varint(in));
        break;
    case WIRE_FIXED32:
        ret_field->number = reader_u32(in);
        break;
    default:
        in->failed = true;
    }
    in->failed |= ret_field->id == 0;
    return !in->failed;
}

bool etcd_fields_parse(struct bytes message, struct etcd_field ret_fields[ETCD_FIELDS])
{
    struct reader in;
    struct etcd_field field;
    memset(ret_fields, 0, ETCD_FIELDS * sizeof *ret_fields);
    for (reader_init(&in, message); etcd_field_next(&in, &field);) {
        if (field.id < ETCD_FIELDS) {
            ret_fields[field.id] = field;
        }
    }
    return !in.failed;
}

void etcd_put_number(struct buf *out, uint8_t id, int64_t number)
{
    if (number != 0) {
        put_u8(out, (uint8_t) (id << 3 | WIRE_VARINT));
        put_varint(out, (uint64_t) number);
    }
}

void etcd_put_bytes(struct buf *out, uint8_t id, struct bytes bytes)
{
    if (bytes.size > 0) {
        put_u8(out, (uint8_t) (id << 3 | WIRE_BYTES));
        put_sized(out, bytes);
    }
}

static size_t number_size(int64_t number)
{
    return number == 0 ? 0 : 1 + enc_varint_size((uint64_t) number);
}

static size_t bytes_size(struct bytes bytes)
{
    return number_size((int64_t) bytes.size) + bytes.size;
}

/* ---- Keys */

struct etcd_key etcd_revision_key(struct revision revision, bool tombstone)
{
    struct etcd_key key = {.data = {[8] = '_', [ETCD_REVISION_SIZE] = 't'},
                           .size = ETCD_REVISION_SIZE + (tombstone ? 1 : 0)};
    enc_put_be64(key.data, (uint64_t) revision.main);
    enc_put_be64(key.data + 9, (uint64_t) revision.sub);
    return key;
}

bool etcd_revision_parse(struct bytes key, struct revision *ret_revision)
{
    if (key.size < ETCD_REVISION_SIZE || enc_get_be64(key.data) >= ROW_COUNTER_END ||
        enc_get_be64(key.data + 9) > UINT32_MAX) {
        return false;
    }
    *ret_revision =
        (struct revision) {(int64_t) enc_get_be64(key.data), (int64_t) enc_get_be64(key.data + 9)};
    const struct etcd_key same = etcd_revision_key(*ret_revision, key.size > ETCD_REVISION_SIZE);
    return bytes_equal(key, bytes_of(same.data, same.size));
}

void etcd_record_encode(struct revision revision, const struct row_record *record, struct buf *out)
{
    etcd_put_bytes(out, KV_KEY, record->key);
    etcd_put_number(out, KV_CREATE, record->create);
    etcd_put_number(out, KV_MOD, record->tombstone ? 0 : revision.main);
    etcd_put_number(out, KV_VERSION, record->version);
    etcd_put_bytes(out, KV_VALUE, record->value);
    etcd_put_number(out, KV_LEASE, record->lease);
}

size_t etcd_record_size(struct revision revision, const struct row_record *record)
{
    return bytes_size(record->key) + number_size(record->create) +
           number_size(record->tombstone ? 0 : revision.main) + number_size(record->version) +
           bytes_size(record->value) + number_size(record->lease);
}

bool etcd_record_parse(struct bytes key, struct bytes value, struct revision *ret_revision,
                       struct row_record *ret_record)
{
    struct etcd_field f[ETCD_FIELDS];
    if (!etcd_revision_parse(key, ret_revision) || ret_revision->main == 0 ||
        !etcd_fields_parse(value, f)) {
        return false;
    }
    *ret_record =
        (struct row_record) {.tombstone = key.size > ETCD_REVISION_SIZE, .key = f[KV_KEY].bytes};
    if (bytes_empty(ret_record->key) || ret_record->tombstone) {
        return bytes_empty(ret_record->key) == bytes_empty(value);
    }
    ret_record->create = (int64_t) f[KV_CREATE].number;
    ret_record->version = (int64_t) f[KV_VERSION].number;
    ret_record->lease = (int64_t) f[KV_LEASE].number;
    ret_record->value = f[KV_VALUE].bytes;
    return (int64_t) f[KV_MOD].number == ret_revision->main && ret_record->create > 0 &&
           ret_record->version > 0 && f[KV_VERSION].number < VERSION_END;
}

/* ---- Leases */

bool etcd_lease_parse(struct bytes key, struct bytes value, struct etcd_lease *ret_lease)
{
    struct etcd_field f[ETCD_FIELDS];
    if (key.size != 8 || !etcd_fields_parse(value, f)) {
        return false;
    }
    /* etcd also raises a TTL that is too short when it starts. */
    const int64_t ttl = (int64_t) f[LEASE_TTL].number;
    *ret_lease = (struct etcd_lease) {(int64_t) f[LEASE_ID].number, ttl < 1 ? 1 : ttl};
    return ret_lease->id != 0 && f[LEASE_ID].number == enc_get_be64(key.data) &&
           ttl <= LEASE_TTL_MAX;
}

void etcd_lease_encode(struct etcd_lease lease, struct buf *out)
{
    etcd_put_number(out, LEASE_ID, lease.id);
    etcd_put_number(out, LEASE_TTL, lease.ttl);
}

size_t etcd_lease_size(struct etcd_lease lease)
{
    return number_size(lease.id) + number_size(lease.ttl);
}

bool etcd_lease_from_row(struct bytes key, struct bytes row, struct etcd_lease *ret_lease)
{
    if (key.size != LEASE_KEY_SIZE || key.data[0] != ROW_LEASE || key.data[1] != KIND_LEASE ||
        row.size < ROW_CHECK_SIZE + 8) {
        return false;
    }
    *ret_lease = (struct etcd_lease) {(int64_t) enc_get_be64(key.data + 2),
                                      (int64_t) enc_get_u64(row.data + ROW_CHECK_SIZE)};
    return true;
}

void etcd_lease_head_row(uint64_t count, struct rows *rows)
{
    const int64_t numbers[] = {FIRST_RENEWAL, (int64_t) count, 0};
    lease_rows_add(rows, KIND_HEAD, 0, numbers, ARRAY_SIZE(numbers));
}

void etcd_lease_row(struct etcd_lease lease, struct rows *rows)
{
    const int64_t numbers[] = {lease.ttl, FIRST_RENEWAL};
    lease_rows_add(rows, KIND_LEASE, (uint64_t) lease.id, numbers, ARRAY_SIZE(numbers));
}
