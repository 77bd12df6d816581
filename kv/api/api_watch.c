/*
 * api_watch.c - etcdserverpb.Watch: requests into the hub (kv/watch/watch.h), responses out of it.
 *
 * A client that has sent its last request keeps getting events, as in etcd.
 */
#include "kv/api/api_error.h"
#include "kv/api/api_internal.h"
#include "kv/watch/watch.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

static int watch_request(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__WatchRequest *request = (const Api__WatchRequest *) message;
    struct watch_stream *watchers = api_watchers(call);
    switch (request->request_union_case) {
    case API__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST:
        return watch_create(watchers, request->create_request);
    case API__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST:
        watch_cancel(watchers, request->cancel_request->watch_id);
        return OK;
    case API__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST:
        watch_request_progress(watchers);
        return OK;
    default:
        return OK; /* of a newer client, perhaps: its watchers go on */
    }
}

static const char *cancel_reason(int refusal)
{
    switch (refusal) {
    case OK:
        return "";
    case ERR_EXISTS:
        return "mvcc: duplicate watch ID provided on the WatchStream";
    case ERR_INVALID:
        return "mvcc: watcher range is empty";
    default:
        return api_error_of(refusal).text;
    }
}

static int watch_pull(struct api_call *call)
{
    struct watch_response next;
    if (!watch_stream_next(api_watchers(call), &next)) {
        return ERR_AGAIN;
    }
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__WatchResponse response = API__WATCH_RESPONSE__INIT;
    header.revision = next.revision;
    response.header = &header;
    response.watch_id = next.id;
    response.created = next.created;
    response.canceled = next.canceled;
    response.fragment = next.fragment;
    response.compact_revision = next.compact_revision;
    response.cancel_reason = PB_TEXT(cancel_reason(next.refusal));
    int err = api_send(call, &header, &response.base);
    return err != OK ? err : api_send_shared(call, next.events, next.events_count);
}

static const struct api_stream_ops watch_ops = {.requests = true, .pull = watch_pull};

const struct api_method api_watch_methods[] = {
    {"/etcdserverpb.Watch/Watch", watch_request, &api__watch_request__descriptor, 0, &watch_ops},
    {0},
};
