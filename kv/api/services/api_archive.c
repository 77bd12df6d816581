/*
 * api_archive.c - synod.Archive: the committed log, for `synod archive run`.
 *
 * The stream holds one run of entries, and reads the next when the client has taken it. Its
 * messages are small, so that a client on a slow link sees progress.
 */
#include "base/mem.h"
#include "kv/api/api_call.h"
#include "kv/replica/replica_log.h"
#include "proto/archive.pb-c.h"
#include "proto/pb.h"
#include "proto/refusal.h"

enum { MESSAGE_SIZE = 32 * 1024 };

struct log_download {
    bool begun; /* the position has been sent */
    struct log_span left;
    struct blob *run;
    size_t sent;    /* bytes of `run` */
    uint32_t count; /* entries in `run` */
};

static int send_position(struct api_call *call)
{
    struct log_download *d = call->state;
    const struct replica_log_position p = replica_log_position(api_replica(call->api));
    Api__LogPosition position = API__LOG_POSITION__INIT;
    Api__ReadLogResponse response = API__READ_LOG_RESPONSE__INIT;
    position.cluster = p.cluster;
    position.repair = p.repair;
    position.first_revision = p.first_revision;
    position.configuration = p.configuration;
    position.first_index = p.first_index;
    position.index = p.index;
    position.revision = p.revision;
    position.state_hash = p.state_hash;
    position.member = p.member;
    position.members = p.members;
    response.position = &position;
    d->begun = true;
    d->left.last = p.index;
    return api_send(call, NULL, &response.base);
}

static void on_loaded(struct api_call *call, const struct replica_reply *reply);

/* Holds the next run, or has it loaded. */
static int read_run(struct api_call *call)
{
    struct log_download *d = call->state;
    struct replica *r = api_replica(call->api);
    struct buf run;
    buf_init(&run, SIZE_MAX / 2);
    int err = replica_log_read(r, d->left, &run, &d->count);
    if (err == OK) {
        api_retain(call, &d->run, blob_copy(buf_bytes(&run)));
        d->sent = 0;
        d->left.first += d->count;
    }
    buf_release(&run);
    return err == ERR_AGAIN ? api_await(call, replica_log_load(r, call->id, d->left), on_loaded)
                            : err;
}

/* It reads at once, before the load of another client replaces the entries. */
static void on_loaded(struct api_call *call, const struct replica_reply *reply)
{
    const struct log_download *d = call->state;
    int err = reply->err != OK ? reply->err : read_run(call);
    if (err == ERR_UNREADABLE && replica_log_entry_damaged(api_replica(call->api), d->left.first)) {
        api_finish(call, GRPC_UNAVAILABLE, REFUSAL_ENTRY_DAMAGED);
    } else if (err != OK) {
        api_fail(call, err);
    } else {
        api_wake(call);
    }
}

static int log_pull(struct api_call *call)
{
    struct log_download *d = call->state;
    if (call->submitted) {
        return ERR_AGAIN;
    }
    int err = api_check_root(call);
    if (err != OK || !d->begun) {
        return err != OK ? err : send_position(call);
    }
    if (d->sent == blob_bytes(d->run).size) {
        if (d->left.first == 0 || d->left.first > d->left.last) {
            return ERR_CLOSED;
        }
        err = read_run(call);
        if (err != OK || call->submitted) {
            return err != OK ? err : ERR_AGAIN;
        }
    }
    Api__ReadLogResponse response = API__READ_LOG_RESPONSE__INIT;
    const struct bytes part =
        bytes_of(d->run->data + d->sent, u64_min(d->run->size - d->sent, MESSAGE_SIZE));
    d->sent += part.size;
    response.entries = PB_DATA(part);
    response.count = d->sent == d->run->size ? d->count : 0;
    return api_send(call, NULL, &response.base);
}

static void log_release(struct api_call *call)
{
    struct log_download *d = call->state;
    api_retain(call, &d->run, NULL);
}

/* API_ROOT has made the node catch up, so the position is linearizable. */
static int archive_read_log(struct api_call *call, const struct ProtobufCMessage *request)
{
    struct log_download *d = call->state;
    d->left.first = ((const Api__ReadLogRequest *) request)->first_index;
    api_wake(call);
    return OK;
}

static const struct api_stream_ops log_stream = {
    .state_size = sizeof(struct log_download),
    .pull = log_pull,
    .release = log_release,
};

const struct api_method api_archive_methods[] = {
    {"/synod.Archive/ReadLog", archive_read_log, &api__read_log_request__descriptor, 0, &log_stream,
     API_ROOT},
    {0},
};
