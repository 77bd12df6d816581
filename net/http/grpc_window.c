/*
 * grpc_window.c - flow control of what is received: which calls get their windows renewed.
 *
 * A client that sends many messages at once spreads the connection's window over all of them, and
 * may complete none. So that window is never withheld, and only the windows of streams hold
 * messages back. Only a change of the settings can take back what those windows allow already
 * (RFC 9113, 6.9.2).
 */
#include <nghttp2/nghttp2.h>

#include "base/mem.h"
#include "net/http/grpc_internal.h"

enum {
    NARROW_WINDOW = 256,       /* Renewals, revokes and compactions fit into it. */
    WIDE_WINDOW_MAX = 1 << 29, /* It leaves room for what a single stream gets on top. */
};

/* The user pointer of a plain HTTP request, which never begins, has another type. */
static bool is_deferred(const struct grpc *g, const struct grpc_call *call)
{
    const bool has_user = call->begun && call->user != NULL;
    return g->defers != NULL && has_user && !call->granted && g->defers(call->user);
}

static void renew(struct grpc *g, struct grpc_call *call)
{
    const int32_t id = (int32_t) call->id;
    if (call->held || is_deferred(g, call) || (g->rationed && list_node_linked(&call->ungranted))) {
        return;
    }
    grpc_expect(g, nghttp2_session_consume_stream(g->session, id, call->unconsumed));
    call->unconsumed = 0;
    const bool begun = call->prefix_size > 0 || call->http != NULL;
    if (grpc_is_narrow(g) && begun &&
        nghttp2_session_get_stream_effective_local_window_size(g->session, id) < GRPC_RATION) {
        grpc_expect(g, nghttp2_session_set_local_window_size(g->session, NGHTTP2_FLAG_NONE, id,
                                                             GRPC_RATION));
    }
}

void grpc_window_used(struct grpc *g, struct grpc_call *call, size_t size)
{
    grpc_expect(g, nghttp2_session_consume_connection(g->session, size));
    call->unconsumed += call->http == NULL ? size : 0; /* http2_body_taken counts the others. */
    renew(g, call);
}

/* A message that is larger than the connection's window would need many round trips. */
void grpc_window_fit(struct grpc *g, uint32_t size)
{
    const int32_t wanted = (int32_t) u64_min(size, g->limits.window);
    nghttp2_session *session = g->session;
    if (!grpc_is_narrow(g) && wanted > nghttp2_session_get_effective_local_window_size(session)) {
        grpc_expect(g,
                    nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0, wanted));
    }
}

void grpc_window_message_end(struct grpc *g, struct grpc_call *call)
{
    if (list_node_linked(&call->ungranted)) {
        list_remove(&call->ungranted);
    }
    g->granted -= call->granted ? 1 : 0;
    call->granted = false;
}

/* nghttp2 renews a window once half of it is used, but some versions look only when bytes come. A
 * window that has shrunk may allow none. */
void grpc_window_settled(struct grpc *g)
{
    void *call = NULL;
    for (size_t cursor = 0; g->server && map_next(&g->calls, &cursor, NULL, &call);) {
        renew(g, call);
    }
}

void grpc_hold(struct grpc *g, uint32_t call, bool held)
{
    struct grpc_call *open = grpc_find_open(g, call);
    if (open != NULL) {
        open->held = held;
        renew(g, open);
    }
}

static void announce_window(struct grpc *g)
{
    const uint32_t wide = (uint32_t) u64_min(g->limits.window, WIDE_WINDOW_MAX);
    const nghttp2_settings_entry entry = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE,
                                          grpc_is_narrow(g) ? NARROW_WINDOW : wide};
    ASSERT(g->server);
    grpc_expect(g, nghttp2_submit_settings(g->session, NGHTTP2_FLAG_NONE, &entry, 1));
}

bool grpc_defer(struct grpc *g, bool (*defers)(const void *user))
{
    if (g->defers == defers || g->broken || g->lost) {
        return false;
    }
    g->defers = defers;
    announce_window(g);
    return true;
}

bool grpc_ration(struct grpc *g, bool rationed)
{
    if (g->rationed == rationed || g->broken || g->lost) {
        return false;
    }
    g->rationed = rationed;
    announce_window(g);
    return true;
}

/* Returns the call with the oldest large message that waits for a grant, or NULL. */
static struct grpc_call *oldest_ungranted(const struct grpc *g)
{
    LIST_FOR_EACH(&g->ungranted, node) {
        struct grpc_call *call = list_entry(node, struct grpc_call, ungranted);
        if (!is_deferred(g, call)) {
            return call;
        }
    }
    return NULL;
}

bool grpc_grant(struct grpc *g, size_t size_min)
{
    struct grpc_call *call = oldest_ungranted(g);
    if (call == NULL || call->message_size < size_min) {
        return false;
    }
    list_remove(&call->ungranted);
    call->granted = true;
    g->granted++;
    if (!call->widened) {
        /* The stream keeps this on top of the settings, and the sum must not overflow. */
        const int32_t more = (int32_t) u64_min(g->limits.window, INT32_MAX - g->limits.window);
        const int32_t id = (int32_t) call->id;
        const int32_t size = nghttp2_session_get_stream_effective_local_window_size(g->session, id);
        grpc_expect(g, nghttp2_session_set_local_window_size(g->session, NGHTTP2_FLAG_NONE, id,
                                                             size + more));
        call->widened = true;
    }
    renew(g, call);
    return true;
}

struct grpc_partial grpc_partial(const struct grpc *g)
{
    return (struct grpc_partial) {.bytes = g->received,
                                  .granted = g->granted,
                                  .waiting = oldest_ungranted(g) != NULL};
}
