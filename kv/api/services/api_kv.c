/*
 * api_kv.c - etcdserverpb.KV: Range, RangeStream, Put, DeleteRange, Txn, Compact.
 */
#include "kv/api/api_call.h"
#include "kv/replica/replica_damage.h"
#include "kv/state/state_stream.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

/* ---- RangeStream: pages at one revision, each read when the client has room for it */

enum { PAGE_KEYS = 2048 };

struct pager {
    Api__RangeRequest range; /* of the next page, without its keys: */
    struct blob *key;        /* NULL behind the last page */
    struct blob *end;
    bool reading;
    int64_t left;     /* of the client's limit */
    int64_t revision; /* this and the next: as the first page had them */
    int64_t count;
    Api__RangeStreamResponse response; /* of the page that is being sent */
    struct api_large *large;           /* NULL unless that page is a large one */
};

/* Notes where the next page begins. Only the last page keeps its header, `count` and `more`. */
static void pager_turn(struct api_call *call, const struct state_result *result,
                       Api__RangeResponse *page)
{
    struct pager *p = call->state;
    struct bytes last;
    if (p->revision == 0) {
        p->revision = page->header->revision;
        p->count = page->count;
        p->range.revision = p->range.revision > 0 ? p->range.revision : p->revision;
        p->range.serializable = true;
    }
    p->left -= state_page_records(result, &last);
    struct blob *next = NULL;
    if (p->left > 0 && page->more) {
        next = blob_resize(blob_copy(last), last.size + 1);
        next->data[last.size] = 0;
        page->header = NULL;
        page->count = 0;
        page->more = false;
    } else {
        page->header->revision = p->revision;
        page->count = p->count;
    }
    api_retain(call, &p->key, next);
}

/* Takes over the result. */
static void pager_send(struct api_call *call, const struct replica_reply *reply)
{
    struct pager *p = call->state;
    if (reply->err != OK) {
        api_fail(call, reply->err);
        return;
    }
    Api__RangeResponse *page = (Api__RangeResponse *) (uintptr_t) reply->result->response;
    pager_turn(call, reply->result, page);
    api__range_stream_response__init(&p->response);
    p->response.range_response = page;
    p->reading = false;
    api_wake(call);
    if (api_is_large(call->api, reply->result)) {
        p->large = api_large_new_take(call, reply->result, &p->response.base);
        return;
    }
    int err = api_send(call, page->header, &p->response.base);
    replica_discard(api_replica(call->api), reply->result);
    if (err != OK) {
        api_fail(call, err);
    }
}

static int pager_work(struct api_call *call)
{
    struct pager *p = call->state;
    return p->large == NULL ? OK : api_large_work(p->large);
}

static int pager_pull(struct api_call *call)
{
    struct pager *p = call->state;
    if (p->large != NULL) {
        int err = api_large_pull(p->large);
        if (err != ERR_CLOSED) {
            return err;
        }
        api_large_free(p->large);
        p->large = NULL;
    }
    if (p->reading || p->key == NULL) {
        return p->reading ? ERR_AGAIN : ERR_CLOSED;
    }
    Api__RangeRequest range = p->range;
    range.key = PB_DATA(blob_bytes(p->key));
    range.range_end = PB_DATA(blob_bytes(p->end));
    range.limit = p->left < PAGE_KEYS ? p->left : PAGE_KEYS;
    p->reading = true;
    return api_request(call, TAG_RANGE_PAGE, &range.base, pager_send);
}

static void pager_release(struct api_call *call)
{
    struct pager *p = call->state;
    api_large_free(p->large);
    api_retain(call, &p->key, NULL);
    api_retain(call, &p->end, NULL);
}

static int range_stream(struct api_call *call, const struct ProtobufCMessage *none)
{
    struct pager *p = call->state;
    struct request request;
    int err =
        request_decode(TAG_RANGE, blob_bytes(call->message), 0, api_arena(call->api), &request);
    (void) none;
    if (err != OK) {
        return err;
    }
    const Api__RangeRequest *r = (const Api__RangeRequest *) request.message;
    if (r->sort_target != API__RANGE_REQUEST__SORT_TARGET__KEY ||
        r->sort_order == API__RANGE_REQUEST__SORT_ORDER__DESCEND) {
        api_finish(call, GRPC_UNIMPLEMENTED, "RangeStream does not support custom sort orders");
        return OK;
    }
    if (r->min_mod_revision != 0 || r->max_mod_revision != 0 || r->min_create_revision != 0 ||
        r->max_create_revision != 0) {
        api_finish(call, GRPC_UNIMPLEMENTED, "RangeStream does not support revision filters");
        return OK;
    }
    /* No client can recover if a later page meets the damage. */
    const struct replica *replica = api_replica(call->api);
    if (replica_damage(replica)->state.kind != TROUBLE_NONE &&
        replica_disk_status(replica)->sound_peer) {
        return ERR_UNREADABLE;
    }
    call->takes_results = true;
    p->range = *r;
    p->range.base.n_unknown_fields = 0; /* they lie in the arena */
    p->left = r->limit > 0 ? r->limit : INT64_MAX;
    api_retain(call, &p->key, blob_copy(PB_BYTES(r->key)));
    api_retain(call, &p->end, blob_copy(PB_BYTES(r->range_end)));
    return pager_pull(call);
}

static const struct api_stream_ops pager_ops = {
    .state_size = sizeof(struct pager),
    .finite = true,
    .fallback = "Range",
    .work = pager_work,
    .pull = pager_pull,
    .release = pager_release,
};

const struct api_method api_kv_methods[] = {
    {"/etcdserverpb.KV/Range", api_execute, NULL, TAG_RANGE, NULL, API_USER},
    {"/etcdserverpb.KV/RangeStream", range_stream, NULL, 0, &pager_ops, API_USER},
    {"/etcdserverpb.KV/Put", api_execute, NULL, TAG_PUT, NULL, API_USER},
    {"/etcdserverpb.KV/DeleteRange", api_execute, NULL, TAG_DELETE, NULL, API_USER},
    {"/etcdserverpb.KV/Txn", api_execute, NULL, TAG_TXN, NULL, API_USER},
    {"/etcdserverpb.KV/Compact", api_execute, NULL, TAG_COMPACT, NULL, API_ROOT_HERE},
    {0},
};
