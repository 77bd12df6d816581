/*
 * api_cluster.c - etcdserverpb.Cluster: the members as etcd's clients see and change them.
 *
 * These calls name no configuration and follow etcd's rules. A plain MemberAdd makes an observer
 * that gets its vote when it has caught up; to etcd's clients it is a voter from the start.
 */
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "consensus/member_urls.h"
#include "kv/api/api_call.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

/* A list of one URL. */
static char **urls_of(struct api *a, bool tls, const char *address)
{
    char **urls = arena_alloc(api_arena(a), sizeof *urls);
    urls[0] = text_in(api_arena(a), "%s://%s", tls ? "https" : "http", address);
    return urls;
}

static int url_order(const void *a, const void *b)
{
    return strcmp(*(char *const *) a, *(char *const *) b);
}

/* Lists URLs as they were given, and sorts them as etcd does. */
static void client_urls_set(struct api *a, Api__Member *m, const struct member_urls *urls)
{
    if (urls->head[0] == '\0') {
        m->clienturls = urls_of(a, api_options(a)->tls, urls->address);
        m->n_clienturls = urls->address[0] != '\0';
        return;
    }
    /* A new cluster answers a moment before its members have announced their URLs. */
    const struct api_options *o = api_options(a);
    const bool early = urls->clients[0] == '\0' && o->client_urls != NULL;
    char *rest = arena_strdup(api_arena(a),
                              early ? o->client_urls(o->ctx, (uint32_t) m->id) : urls->clients);
    m->clienturls = (char **) arena_alloc(api_arena(a), URLS_MAX * sizeof *m->clienturls);
    for (char *url; m->n_clienturls < URLS_MAX && (url = strtok_r(rest, ",", &rest)) != NULL;) {
        m->clienturls[m->n_clienturls++] = url;
    }
    qsort((void *) m->clienturls, m->n_clienturls, sizeof *m->clienturls, url_order);
}

static Api__Member *member_of(struct api *a, uint32_t id)
{
    const struct member_attributes *from =
        configuration_member(replica_members(api_replica(a)), id);
    Api__Member *m = arena_alloc(api_arena(a), sizeof *m);
    api__member__init(m);
    m->id = id;
    if (from == NULL) {
        return m; /* a later change has removed it */
    }
    const struct member_urls urls = member_urls_of(from->client);
    const bool unsaid = urls.head[0] == '\0' && !from->invited;
    m->peerurls = urls_of(a, unsaid ? api_options(a)->peer_tls : urls.peer_https, from->peer);
    m->n_peerurls = from->peer[0] != '\0';
    m->islearner = from->suffrage == SUFFRAGE_LEARNER;
    if (!from->invited) { /* without a name, etcdctl shows "unstarted" */
        m->name = PB_TEXT(from->name);
        client_urls_set(a, m, &urls);
    }
    return m;
}

static void answer(struct api_call *call, const struct replica_reply *reply)
{
    struct api *a = call->api;
    const struct membership *ids = &replica_members(api_replica(a))->members;
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT; /* without a revision, as in etcd */
    Api__Member *members[NODES_MAX];
    for (uint32_t i = 0; i < ids->count; i++) {
        members[i] = member_of(a, ids->ids[i]);
    }
    if (reply->err != OK) {
        api_fail(call, reply->err);
    } else if (call->kind == CHANGE_ADD) {
        Api__MemberAddResponse response = API__MEMBER_ADD_RESPONSE__INIT;
        response.header = &header;
        response.member = member_of(a, reply->report.member);
        response.members = members;
        response.n_members = ids->count;
        api_answer(call, &header, &response.base);
    } else {
        Api__MemberListResponse response = API__MEMBER_LIST_RESPONSE__INIT;
        response.header = &header;
        response.members = members;
        response.n_members = ids->count;
        api_answer(call, &header, &response.base);
    }
}

static int submit(struct api_call *call, struct change change)
{
    change.id = rng_u64(&api_services(call->api)->rng) | 1;
    change.from = CHANGE_FROM_ANY;
    change.rules = RULES_ETCD;
    return api_change(call, (struct replica_change_args){.change = change}, answer);
}

/* Returns the `client` that records the scheme of a member's new peer URL, or NULL to leave it.
 * A plain address stays, because release 1.0.0 must be able to listen there. */
static const char *client_with_scheme(struct api *a, uint32_t id, bool https)
{
    const struct member_attributes *m = configuration_member(replica_members(api_replica(a)), id);
    const struct member_urls urls = member_urls_of(m == NULL ? "" : m->client);
    if (https == urls.peer_https || (urls.head[0] == '\0' && urls.address[0] != '\0')) {
        return NULL;
    }
    return text_in(api_arena(a), "%s%s", member_urls_head(https), urls.clients);
}

static int submit_urls(struct api_call *call, struct change change, char **urls, size_t count)
{
    if (count > 1) {
        return api_refuse(call, GRPC_INVALID_ARGUMENT,
                          "a member has one peer URL; a host name may stand for several addresses");
    }
    if (count == 1 &&
        (strncmp(urls[0], "http://", 7) == 0 || strncmp(urls[0], "https://", 8) == 0)) {
        change.attributes.peer = api_address(call->api, strchr(urls[0], '/') + 2);
    }
    if (change.attributes.peer == NULL) {
        api_finish(call, GRPC_INVALID_ARGUMENT, "etcdserver: given member URLs are invalid");
        return OK;
    }
    change.attributes.client =
        client_with_scheme(call->api, change.member, strncmp(urls[0], "https", 5) == 0);
    return submit(call, change);
}

static int member_list(struct api_call *call, const struct ProtobufCMessage *message)
{
    if (((const Api__MemberListRequest *) message)->linearizable) {
        return api_change(call, (struct replica_change_args){0}, answer);
    }
    answer(call, &(struct replica_reply){0});
    return OK;
}

static int member_add(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__MemberAddRequest *request = (const Api__MemberAddRequest *) message;
    const struct change change = {
        .kind = CHANGE_ADD,
        .attributes.suffrage = request->islearner ? SUFFRAGE_LEARNER : SUFFRAGE_STAGING,
    };
    return submit_urls(call, change, request->peerurls, request->n_peerurls);
}

static int member_update(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__MemberUpdateRequest *request = (const Api__MemberUpdateRequest *) message;
    const struct change change = {.kind = CHANGE_UPDATE, .member = api_member_id(request->id)};
    return submit_urls(call, change, request->peerurls, request->n_peerurls);
}

static int member_remove(struct api_call *call, const struct ProtobufCMessage *message)
{
    uint32_t id = api_member_id(((const Api__MemberRemoveRequest *) message)->id);
    return submit(call, (struct change){.kind = CHANGE_REMOVE, .member = id});
}

static int member_promote(struct api_call *call, const struct ProtobufCMessage *message)
{
    uint32_t id = api_member_id(((const Api__MemberPromoteRequest *) message)->id);
    return submit(call, (struct change){.kind = CHANGE_PROMOTE, .member = id});
}

const struct api_method api_cluster_methods[] = {
    {"/etcdserverpb.Cluster/MemberList", member_list, &api__member_list_request__descriptor, 0,
     NULL, API_USER_HERE},
    {"/etcdserverpb.Cluster/MemberAdd", member_add, &api__member_add_request__descriptor, 0, NULL,
     API_ROOT},
    {"/etcdserverpb.Cluster/MemberUpdate", member_update, &api__member_update_request__descriptor,
     0, NULL, API_ROOT},
    {"/etcdserverpb.Cluster/MemberRemove", member_remove, &api__member_remove_request__descriptor,
     0, NULL, API_ROOT},
    {"/etcdserverpb.Cluster/MemberPromote", member_promote,
     &api__member_promote_request__descriptor, 0, NULL, API_ROOT},
    {0},
};
