/*
 * share_limits.c - who gives way when connections, streams, watchers or memory run out.
 *
 * A connection with a stream never becomes idle, so only connections_max of them may have ordinary
 * streams. The node takes a few connections beyond that number. So a new client is always heard,
 * and what it asks for decides: a probe, a renewal or a single call needs nobody's place.
 */
#include "kv/api/api_internal.h"
#include "kv/api/api_share.h"
#include "kv/replica/replica_backlog.h"
#include "kv/watch/watch.h"

static struct api_flow *flow_of(struct fair_account *account)
{
    return container_of(account, struct api_flow, account);
}

/* ---- Connections */

static uint64_t party_connections(const struct api_connection *c)
{
    return c->flow->account.parent->held[FAIR_CONNECTIONS];
}

/* Which connections may be closed. */
struct closable {
    enum api_connection_use use_max;
    uint64_t party_min; /* their party has at least this many connections */
    uint64_t count_min; /* if fewer qualify, none may */
};

/* Returns the one that has gone without use longest, or NULL. */
static struct api_connection *least_used(const struct api *a, struct closable rule)
{
    struct api_connection *first = NULL;
    uint64_t count = 0;
    LIST_FOR_EACH(&a->connections, node) {
        struct api_connection *c = container_of(node, struct api_connection, node);
        if (!c->probes_only && api_connection_use(c) <= rule.use_max &&
            party_connections(c) >= rule.party_min) {
            first = first == NULL ? c : first;
            if (++count >= rule.count_min) {
                return first;
            }
        }
    }
    return NULL;
}

enum api_connection_use api_connection_use(const struct api_connection *c)
{
    if (c->streams == 0) {
        return c->submitted == 0 ? API_CONNECTION_IDLE : API_CONNECTION_CALLS;
    }
    return list_empty(&c->flow->streams) ? API_CONNECTION_RENEWS : API_CONNECTION_STREAMS;
}

struct api_connection *api_connection_to_close(struct api *a, uint32_t max)
{
    struct fair_account *root = &a->share.accounts.root;
    const uint64_t count = root->held[FAIR_CONNECTIONS];
    const uint64_t spare = API_CONNECTIONS_SPARE(max);
    a->share.connections_max = max;
    if (count < max) {
        return NULL;
    }
    const uint64_t many = (fair_largest(root, FAIR_CONNECTIONS)->held[FAIR_CONNECTIONS] + 1) / 2;
    /* Among only a few idle ones, even the oldest may have just come, and not spoken yet. */
    struct api_connection *c =
        least_used(a, (struct closable) {API_CONNECTION_IDLE, many, u64_min(spare / 2, max)});
    for (enum api_connection_use use = API_CONNECTION_CALLS;
         c == NULL && count >= max + spare && use <= API_CONNECTION_STREAMS; use++) {
        c = least_used(a, (struct closable) {use, many, 1});
    }
    return c;
}

/* ---- Memory. It changes too often for the accounts to follow, so they get it only here. */

struct api_connection *api_greediest(struct api *a)
{
    if (a->bytes <= api_bytes_max(a)) {
        return a->share.reviewed ? api_results_stalled(a) : NULL;
    }
    LIST_FOR_EACH(&a->connections, node) {
        struct api_connection *c = container_of(node, struct api_connection, node);
        fair_hold(&c->flow->account, FAIR_MEMORY, (int64_t) c->bytes);
    }
    struct fair_account *greediest = fair_greediest(&a->share.accounts, FAIR_MEMORY);
    LIST_FOR_EACH(&a->connections, node) {
        struct api_connection *c = container_of(node, struct api_connection, node);
        fair_hold(&c->flow->account, FAIR_MEMORY, -(int64_t) c->bytes);
    }
    if (greediest == NULL) {
        return NULL;
    }
    replica_mark_planned(a->replica, MARK_MEMORY_CLIENT_CLOSED);
    return flow_of(greediest)->connection;
}

/* ---- Streams */

/* Unavailable makes etcd's clients try again. If the limit is still full, they are refused then. */
static void end_newest_stream(struct api_flow *flow, const char *limit)
{
    struct api_call *call = list_entry(list_last(&flow->streams), struct api_call, share.stream);
    call->api->share.displaced++;
    fair_count(&flow->account, FAIR_REFUSED, 1);
    (void) api_refuse(call, GRPC_UNAVAILABLE,
                      "limits.%s is reached, and this client has more than its share, so this "
                      "stream was closed to make room for another client's",
                      limit); /* always OK */
}

/* Returns whether the flow's connection may have streams. */
static bool claim_connection(struct api *a, struct api_flow *flow)
{
    if (!list_empty(&flow->streams) ||
        a->share.accounts.root.held[FAIR_STREAMING] < a->share.connections_max) {
        return true;
    }
    struct fair_account *victim = fair_victim(&flow->account, FAIR_STREAMING, 1);
    while (victim != NULL && !list_empty(&flow_of(victim)->streams)) {
        end_newest_stream(flow_of(victim), "connections_max");
    }
    return victim != NULL;
}

static bool claim_stream(struct api *a, struct api_flow *flow, bool vital)
{
    const uint32_t reserve = vital ? (a->options.streams_max + 3) / 4 : 0;
    if (a->streams.count - a->large_count < a->options.streams_max + reserve) {
        return true;
    }
    struct fair_account *victim = fair_victim(&flow->account, FAIR_STREAMS, 1);
    if (victim != NULL) {
        end_newest_stream(flow_of(victim), "node_streams_max");
    }
    return victim != NULL;
}

int api_share_stream_begin(struct api_call *call)
{
    struct api *a = call->api;
    struct api_flow *flow = call->share.flow;
    const bool vital = call->tally->call_class != CLASS_DATA;
    if (vital && !flow->has_exempt) {
        flow->has_exempt = call->share.exempt = true;
        return OK;
    }
    const uint32_t before = a->streams.count;
    const bool connection = vital || claim_connection(a, flow);
    if (!connection || (a->streams.count == before && !claim_stream(a, flow, vital))) {
        a->refused.streams += connection;
        a->refused.connections += !connection;
        fair_count(&flow->account, FAIR_REFUSED, 1);
        return ERR_TOO_MANY_REQUESTS;
    }
    fair_hold(&flow->account, FAIR_STREAMING, list_empty(&flow->streams));
    fair_hold(&flow->account, FAIR_STREAMS, 1);
    list_push_back(&flow->streams, &call->share.stream);
    return OK;
}

/* ---- Watchers */

static void watchers_weigh(void *owner, int64_t weight)
{
    struct api_call *call = owner;
    call->share.watchers = (uint32_t) (call->share.watchers + weight);
    fair_hold(&call->share.flow->account, FAIR_WATCHERS, weight);
}

/* Streams without watchers go to the front, so that the next search need not pass them. */
static struct api_call *newest_with_watchers(struct api_flow *flow)
{
    for (;;) {
        struct list_node *node = list_last(&flow->streams);
        ASSERT(node != NULL);
        struct api_call *call = list_entry(node, struct api_call, share.stream);
        if (call->share.watchers > 0) {
            return call;
        }
        list_remove(node);
        list_push_front(&flow->streams, node);
    }
}

/* Cancels one watcher of a greedier flow. Returns false if there is none. */
static bool watchers_make_room(void *owner, uint64_t weight)
{
    const struct api_call *call = owner;
    struct fair_account *own = &call->share.flow->account;
    struct fair_account *victim = fair_victim(own, FAIR_WATCHERS, weight);
    if (victim != NULL) {
        struct api_call *other = newest_with_watchers(flow_of(victim));
        if (watch_stream_evict(api_watchers(other))) {
            call->api->share.displaced++;
            fair_count(victim, FAIR_REFUSED, 1);
            return true;
        }
    }
    fair_count(own, FAIR_REFUSED, 1);
    return false;
}

struct watch_stream *api_watchers(struct api_call *call)
{
    static const struct watch_sharing sharing = {watchers_weigh, watchers_make_room};
    if (call->stream->watchers == NULL) {
        call->stream->watchers = watch_stream_new(replica_watch_hub(call->api->replica), call);
        watch_stream_set_caller(call->stream->watchers, call->caller);
        ASSERT(list_node_linked(&call->share.stream));
        watch_stream_share(call->stream->watchers, &sharing);
    }
    return call->stream->watchers;
}
