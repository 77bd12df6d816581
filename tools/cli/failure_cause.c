/*
 * failure_cause.c - see failure_cause.h.
 */
#include "tools/cli/failure_cause.h"

#include "base/assert.h"
#include "base/text/text.h"
#include "kv/why/why_cause.h"
#include "net/address.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"

enum { ASK_MS = 250 };

/* Adds the view in a result, unless it is from another cluster than the first view. Through a
 * tunnel, the address of a member may lead to another cluster. */
static void add_view(struct why_views *views, const struct client_result *result,
                     struct arena *arena)
{
    struct ProtobufCMessage *message;
    if (result->message == NULL || pb_unpack(&api__node_view__descriptor,
                                             blob_bytes(result->message), arena, &message) != OK) {
        return;
    }
    const Api__NodeView *v = (const Api__NodeView *) message;
    if (v->known == NULL || v->status == NULL || v->status->header == NULL) {
        return;
    }
    if (views->count == 0 ||
        v->status->header->cluster_id == views->at->status->header->cluster_id) {
        views->at[views->count++] = (struct why_view) {v->status, v->known};
    }
}

/* Asks all endpoints of the options at once. */
static void ask(const struct client_options *options, struct why_views *views, struct arena *arena)
{
    struct client_request requests[CLIENT_ENDPOINTS_MAX];
    struct client_result results[CLIENT_ENDPOINTS_MAX];
    struct client_blocking *client;
    ASSERT(views->count + options->endpoints_count <= WHY_VIEWS_MAX);
    if (options->endpoints_count == 0 || client_blocking_new(options, &client, NULL) != OK) {
        return;
    }
    struct blob *empty = blob_new(0);
    for (uint32_t i = 0; i < options->endpoints_count; i++) {
        requests[i] = (struct client_request) {.path = CLIENT_LOOK,
                                               .message = empty,
                                               .timeout_ms = ASK_MS,
                                               .endpoint = (int32_t) i};
    }
    client_blocking_call(client, requests, options->endpoints_count, results);
    for (uint32_t i = 0; i < options->endpoints_count; i++) {
        add_view(views, &results[i], arena);
    }
    blob_unref(empty);
    client_blocking_free(client);
}

struct failure_cause failure_cause_find(struct client_options options, uint32_t endpoint,
                                        struct arena *arena)
{
    ASSERT(endpoint < options.endpoints_count);
    const char *endpoints[CLIENT_ENDPOINTS_MAX] = {options.endpoints[endpoint]};
    const char *scheme = client_speaks_tls(&options.tls, endpoints[0]) ? "https://" : "http://";
    struct why_views views = {0};
    options.endpoints = endpoints;
    options.endpoints_count = 1;
    options.user = NULL;
    options.retry = false;
    ask(&options, &views, arena);
    if (views.count == 0) {
        return (struct failure_cause) {0};
    }
    const Api__ConfigurationResponse *known = views.at->known;
    options.endpoints_count = 0;
    for (size_t i = 0; i < known->n_members && options.endpoints_count + 1 < WHY_VIEWS_MAX; i++) {
        const Api__ConfigurationMember *m = known->members[i];
        struct address_text host;
        uint16_t port;
        if (m->id != known->node && !m->invited && address_split(m->client, &host, &port) == OK) {
            endpoints[options.endpoints_count++] = text_in(arena, "%s%s", scheme, m->client);
        }
    }
    ask(&options, &views, arena);
    return (struct failure_cause) {.text = why_cause(&views, arena),
                                   .leaderless = why_quorum(&views).leaderless,
                                   .old_data = why_old_data(views.at) != NULL};
}
