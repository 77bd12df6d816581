/*
 * api_snapshot.c - Maintenance.Snapshot: the state of this node as one file
 * (docs/internals/storage-format.md has its two formats).
 *
 * The stream holds two chunks of rows: the replica reads one while the client gets the other.
 * It ends when its caller is root no longer.
 */
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <protobuf-c/protobuf-c.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/api/api_call.h"
#include "kv/api/snapshot_head.h"
#include "kv/state/etcd/etcd_export.h"
#include "proto/rpc.pb-c.h"

enum {
    BLOCK_SIZE = SNAPSHOT_FILE_BLOCK,
    MESSAGE_SIZE = 32 * 1024, /* on a slow link, the client must see in time that bytes come */
    FAST_MESSAGE_SIZE = 256 * 1024,
    FAST_BYTES_MIN = 16 << 20, /* more than the buffers on the way can hide */
    FAST_BYTES_PER_US = 8,
};

struct download {
    struct blob *held; /* the next bytes of the file, */
    size_t sent;       /* of which so many have left */
    struct blob *next; /* the bytes behind those, or NULL */
    struct bytes shared[2]; /* of the current message: its part of `held`, and its last field */
    uint8_t version[2 + sizeof SYNOD_API_VERSION];
    uint64_t began_us;
    uint64_t file_sent;
    uint64_t rows_left; /* that the replica has not given yet */
    uint64_t file_left; /* not sent, without the checksum */
    EVP_MD_CTX *digest; /* NULL: the client has asked for `crc` instead */
    uint32_t crc;
    bool ended;         /* the checksum was sent */
    bool etcd;          /* the file has etcd's format */
    struct etcd_export *export;
    struct buf pages; /* what `export` has just made */
};

static size_t held_size(const struct download *d)
{
    return blob_bytes(d->held).size - d->sent;
}

/* Takes over the next bytes of the file. */
static void hold_take(struct api_call *call, struct blob *more)
{
    struct download *d = call->state;
    ASSERT(d->next == NULL);
    api_retain(call, &d->next, more);
    api_wake(call);
}

/* Converts the next rows to etcd's format, and holds the pages that they complete. */
static void hold_as_etcd(struct api_call *call, struct bytes rows)
{
    struct download *d = call->state;
    struct reader in;
    int err = OK;
    for (reader_init(&in, rows); err == OK && reader_left(&in) > 0;) {
        const struct bytes key = reader_bytes(&in, reader_varint(&in));
        err = etcd_export_row(d->export, key, reader_bytes(&in, reader_varint(&in)));
    }
    err = err == OK && d->rows_left == 0 ? etcd_export_finish(d->export) : err;
    if (err != OK) {
        api_fail(call, err);
        return;
    }
    hold_take(call, blob_copy(buf_bytes(&d->pages)));
    buf_release(&d->pages); /* only what is held counts as memory of the connection */
}

static void begin_as_etcd(struct api_call *call, const struct scan *scan)
{
    struct download *d = call->state;
    const struct etcd_export_options options = {.size = scan->etcd,
                                                .revision = scan->revision,
                                                .compact_revision = scan->compact_revision};
    buf_init(&d->pages, SIZE_MAX / 2);
    d->export = etcd_export_new(&options, &d->pages);
    d->file_left = etcd_export_size(d->export);
    hold_as_etcd(call, bytes_str(""));
}

static void on_scanned(struct api_call *call, const struct replica_reply *reply)
{
    struct download *d = call->state;
    const struct replica_view *view = reply->view;
    char head[BLOCK_SIZE] = "";
    int err = reply->err != OK ? reply->err : api_check_root(call);
    if (err != OK) {
        api_fail(call, err);
        return;
    }
    d->rows_left = view->bytes;
    d->began_us = api_node(call->api)->now_us;
    if (d->etcd) {
        begin_as_etcd(call, &view->scan);
        return;
    }
    int size = snprintf(head, sizeof head, SNAPSHOT_FILE_HEAD, SNAPSHOT_FILE_FORMAT,
                        api_node(call->api)->cluster_id, api_node(call->api)->self,
                        view->scan.applied, view->scan.revision, view->scan.compact_revision,
                        view->scan.state_hash, view->sessions_max, view->bytes,
                        configuration_format(replica_members(api_replica(call->api))));
    ASSERT(size < BLOCK_SIZE);
    d->file_left = BLOCK_SIZE + (view->bytes + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    hold_take(call, blob_copy(bytes_of(head, sizeof head)));
}

static void on_rows(struct api_call *call, const struct replica_reply *reply)
{
    struct download *d = call->state;
    int err = reply->err != OK ? reply->err : api_check_root(call);
    if (err != OK) {
        api_fail(call, err);
        return;
    }
    struct blob *rows = reply->view->rows;
    ASSERT(rows->size <= d->rows_left);
    d->rows_left -= rows->size;
    if (d->etcd) {
        hold_as_etcd(call, blob_bytes(rows));
    } else {
        hold_take(call, blob_ref(rows));
    }
}

/* Sends a SnapshotResponse without a copy of `part`. As from etcd, it has no header. */
static int send_part(struct api_call *call, struct bytes part)
{
    enum { BLOB_TAG = 3 << 3 | 2 };
    struct download *d = call->state;
    uint8_t own[2 * (1 + ENC_VARINT_MAX)];
    Api__SnapshotResponse before = API__SNAPSHOT_RESPONSE__INIT;
    Api__SnapshotResponse behind = API__SNAPSHOT_RESPONSE__INIT;
    before.remaining_bytes = d->file_left;
    behind.version = SYNOD_API_VERSION;
    size_t size = protobuf_c_message_pack(&before.base, own);
    own[size++] = BLOB_TAG;
    size += enc_put_varint(own + size, part.size);
    d->shared[0] = part;
    d->shared[1] = bytes_of(d->version, protobuf_c_message_pack(&behind.base, d->version));
    return api_send_encoded(call, bytes_of(own, size), d->shared, ARRAY_SIZE(d->shared));
}

static int send_digest(struct api_call *call)
{
    struct download *d = call->state;
    api_retain(call, &d->held, blob_new(SHA256_DIGEST_LENGTH));
    memset(d->held->data, 0, d->held->size);
    enc_put_u32(d->held->data, d->crc);
    int done = d->digest == NULL ? 1 : EVP_DigestFinal_ex(d->digest, d->held->data, NULL);
    ASSERT(done == 1);
    d->ended = true;
    return send_part(call, blob_bytes(d->held));
}

/* Moves the next bytes behind what is left of `held`. Behind the last rows come zeros, to the end
 * of their block. */
static void turn_over(struct api_call *call)
{
    struct download *d = call->state;
    const size_t kept = held_size(d);
    struct blob *held = kept == 0 ? blob_ref(d->next) : NULL;
    if (held == NULL) {
        held = blob_new(d->next != NULL ? kept + d->next->size : d->file_left);
        memset(held->data, 0, held->size);
        if (kept > 0) {
            memcpy(held->data, d->held->data + d->sent, kept);
        }
        if (d->next != NULL) {
            memcpy(held->data + kept, d->next->data, d->next->size);
        }
    }
    api_retain(call, &d->held, held);
    api_retain(call, &d->next, NULL);
    d->sent = 0;
}

/* A fast client gets each chunk as it is. Others get messages of one size, as from etcd. */
static bool is_fast(const struct api_call *call)
{
    const struct download *d = call->state;
    const uint64_t us = api_node(call->api)->now_us - d->began_us;
    return d->file_sent >= u64_max(FAST_BYTES_MIN, us * FAST_BYTES_PER_US);
}

static int snapshot_pull(struct api_call *call)
{
    struct download *d = call->state;
    if (d->file_left == 0) {
        return call->submitted ? ERR_AGAIN : d->ended ? ERR_CLOSED : send_digest(call);
    }
    const bool fast = is_fast(call);
    const size_t least = fast ? 1 : u64_min(MESSAGE_SIZE, d->file_left);
    while (held_size(d) < least && (d->next != NULL || d->rows_left == 0)) {
        turn_over(call);
    }
    if (d->rows_left > 0 && d->next == NULL && !call->submitted) {
        int err = api_await(call, replica_snapshot_read(api_replica(call->api), call->id), on_rows);
        if (err != OK) {
            return err;
        }
    }
    if (held_size(d) < least) {
        return ERR_AGAIN;
    }
    const size_t size = u64_min(held_size(d), fast ? FAST_MESSAGE_SIZE : MESSAGE_SIZE);
    const struct bytes part = bytes_of(d->held->data + d->sent, size);
    if (d->digest != NULL) {
        int done = EVP_DigestUpdate(d->digest, part.data, part.size);
        ASSERT(done == 1);
    } else {
        d->crc = crc32c_bytes(d->crc, part);
    }
    d->sent += part.size;
    d->file_sent += part.size;
    d->file_left -= part.size;
    return send_part(call, part);
}

static void snapshot_release(struct api_call *call)
{
    struct download *d = call->state;
    replica_snapshot_close(api_replica(call->api), call->id);
    api_retain(call, &d->held, NULL);
    api_retain(call, &d->next, NULL);
    EVP_MD_CTX_free(d->digest);
    etcd_export_free(d->export);
    buf_release(&d->pages);
}

const struct api_stream_ops api_snapshot_stream = {
    .state_size = sizeof(struct download),
    .pull = snapshot_pull,
    .release = snapshot_release,
};

int api_snapshot(struct api_call *call, const struct ProtobufCMessage *request)
{
    struct download *d = call->state;
    const char *format = ((const Api__SnapshotRequest *) request)->synod_format;
    d->etcd = format[0] == '\0' ? api_options(call->api)->etcd_snapshots
                                : strcmp(format, "etcd") == 0;
    if (!d->etcd && format[0] != '\0' && strcmp(format, "synod") != 0) {
        return api_refuse(call, GRPC_INVALID_ARGUMENT, "synod_format must be synod or etcd");
    }
    const struct replica_scan_args args = {call->id, call->deadline_us, .snapshot = true,
                                           .skims = !d->etcd};
    if (d->etcd || !((const Api__SnapshotRequest *) request)->synod_crc) {
        d->digest = EVP_MD_CTX_new();
        int done = d->digest == NULL ? 0 : EVP_DigestInit_ex(d->digest, EVP_sha256(), NULL);
        ASSERT(done == 1); /* only memory can lack */
    }
    return api_await(call, replica_scan(api_replica(call->api), &args), on_scanned);
}
