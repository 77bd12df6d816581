/*
 * api_snapshot.c - Maintenance.Snapshot: the state of this node as one file
 * (docs/internals/storage-format.md has its two formats).
 *
 * The stream holds one chunk of rows. It asks the replica for the next when the client has read it.
 * It ends when its caller is root no longer.
 */
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/api/api_call.h"
#include "kv/api/snapshot_head.h"
#include "kv/state/etcd/etcd_export.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { BLOCK_SIZE = SNAPSHOT_FILE_BLOCK, MESSAGE_SIZE = 32 * 1024 };

struct download {
    struct blob *held; /* the next bytes of the file, */
    size_t sent;       /* of which so many have left */
    uint64_t rows_left;
    uint64_t file_left; /* not sent, without the checksum */
    EVP_MD_CTX *digest; /* NULL: it was sent */
    bool etcd;          /* the file has etcd's format */
    struct etcd_export *export;
    struct buf pages; /* what `export` has just made */
};

static size_t held_size(const struct download *d)
{
    return blob_bytes(d->held).size - d->sent;
}

/* Behind the last rows come zeros, to the end of their block. */
static void hold(struct api_call *call, struct bytes more)
{
    struct download *d = call->state;
    size_t kept = held_size(d);
    struct blob *held = blob_new(d->rows_left == 0 ? d->file_left : kept + more.size);
    memset(held->data + kept + more.size, 0, held->size - kept - more.size);
    if (more.size > 0) {
        memcpy(held->data + kept, more.data, more.size);
    }
    if (kept > 0) {
        memcpy(held->data, d->held->data + d->sent, kept);
    }
    api_retain(call, &d->held, held);
    d->sent = 0;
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
    hold(call, buf_bytes(&d->pages));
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
    hold(call, bytes_of(head, sizeof head));
}

static void on_rows(struct api_call *call, const struct replica_reply *reply)
{
    struct download *d = call->state;
    int err = reply->err != OK ? reply->err : api_check_root(call);
    if (err != OK) {
        api_fail(call, err);
        return;
    }
    ASSERT(reply->view->rows.size <= d->rows_left);
    d->rows_left -= reply->view->rows.size;
    (d->etcd ? hold_as_etcd : hold)(call, reply->view->rows);
}

static int send_part(struct api_call *call, struct bytes part)
{
    const struct download *d = call->state;
    Api__SnapshotResponse response = API__SNAPSHOT_RESPONSE__INIT; /* etcd sends no header */
    response.remaining_bytes = d->file_left;
    response.blob = PB_DATA(part);
    response.version = SYNOD_API_VERSION;
    return api_send(call, NULL, &response.base);
}

static int send_digest(struct api_call *call)
{
    struct download *d = call->state;
    uint8_t sum[SHA256_DIGEST_LENGTH];
    int done = EVP_DigestFinal_ex(d->digest, sum, NULL);
    ASSERT(done == 1);
    EVP_MD_CTX_free(d->digest);
    d->digest = NULL;
    return send_part(call, bytes_of(sum, sizeof sum));
}

static int snapshot_pull(struct api_call *call)
{
    struct download *d = call->state;
    if (call->submitted) {
        return ERR_AGAIN;
    }
    if (d->file_left == 0) {
        return d->digest != NULL ? send_digest(call) : ERR_CLOSED;
    }
    if (d->rows_left > 0 && held_size(d) < MESSAGE_SIZE) {
        int err = api_await(call, replica_snapshot_read(api_replica(call->api), call->id), on_rows);
        return err != OK ? err : ERR_AGAIN;
    }
    struct bytes part = bytes_of(d->held->data + d->sent, u64_min(held_size(d), MESSAGE_SIZE));
    int done = EVP_DigestUpdate(d->digest, part.data, part.size);
    ASSERT(done == 1);
    d->sent += part.size;
    d->file_left -= part.size;
    return send_part(call, part);
}

static void snapshot_release(struct api_call *call)
{
    struct download *d = call->state;
    replica_snapshot_close(api_replica(call->api), call->id);
    api_retain(call, &d->held, NULL);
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
    const struct replica_scan_args args = {call->id, call->deadline_us, .snapshot = true};
    const char *format = ((const Api__SnapshotRequest *) request)->synod_format;
    d->etcd = format[0] == '\0' ? api_options(call->api)->etcd_snapshots
                                : strcmp(format, "etcd") == 0;
    if (!d->etcd && format[0] != '\0' && strcmp(format, "synod") != 0) {
        return api_refuse(call, GRPC_INVALID_ARGUMENT, "synod_format must be synod or etcd");
    }
    d->digest = EVP_MD_CTX_new();
    int done = d->digest == NULL ? 0 : EVP_DigestInit_ex(d->digest, EVP_sha256(), NULL);
    ASSERT(done == 1); /* only memory can lack */
    return api_await(call, replica_scan(api_replica(call->api), &args), on_scanned);
}
