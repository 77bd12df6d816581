/*
 * grpc_window.c - flow control of what is received: which calls get their windows renewed.
 *
 * A client that sends many messages at once spreads the connection's window over all of them, and
 * may complete none. So that window is withheld only for the sake of messages that are complete,
 * and the windows of streams limit partial ones. Only a change of the settings can take back what
 * those windows allow already (RFC 9113, 6.9.2).
 */
#include <nghttp2/nghttp2.h>

#include "base/mem.h"
#include "net/http/grpc_internal.h"

static void renew(struct grpc *g, struct grpc_call *call)
{
    if (!call->held && !(g->rationed && list_node_linked(&call->ungranted))) {
        grpc_expect(g, nghttp2_session_consume_stream(g->session, (int32_t) call->id,
                                                      call->unconsumed));
        call->unconsumed = 0;
    }
}

void grpc_window_shared_used(struct grpc *g, size_t size)
{
    g->unconsumed += size;
    if (!g->withholds) {
        grpc_expect(g, nghttp2_session_consume_connection(g->session, g->unconsumed));
        g->unconsumed = 0;
    }
}

void grpc_withhold(struct grpc *g, bool withholds)
{
    g->withholds = withholds;
    if (g->unconsumed > 0) {
        grpc_window_shared_used(g, 0);
    }
}

bool grpc_awaits_window(const struct grpc *g)
{
    void *found = NULL;
    for (size_t cursor = 0; map_next(&g->calls, &cursor, NULL, &found);) {
        const struct grpc_call *call = found;
        if (nghttp2_session_get_stream_remote_window_size(g->session, (int32_t) call->id) == 0) {
            return true;
        }
    }
    return nghttp2_session_get_remote_window_size(g->session) <= 0;
}

void grpc_window_used(struct grpc *g, struct grpc_call *call, size_t size)
{
    grpc_window_shared_used(g, size);
    call->unconsumed += size;
    renew(g, call);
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

bool grpc_ration(struct grpc *g, bool rationed)
{
    const nghttp2_settings_entry entry = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE,
                                          rationed ? GRPC_RATION : g->limits.window};
    ASSERT(g->server);
    if (g->rationed == rationed || g->broken || g->lost) {
        return false;
    }
    g->rationed = rationed;
    grpc_expect(g, nghttp2_submit_settings(g->session, NGHTTP2_FLAG_NONE, &entry, 1));
    return true;
}

bool grpc_grant(struct grpc *g, size_t size_min)
{
    struct list_node *node = list_first(&g->ungranted);
    struct grpc_call *call = node == NULL ? NULL : list_entry(node, struct grpc_call, ungranted);
    if (call == NULL || call->message_size < size_min) {
        return false;
    }
    list_remove(node);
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
                                  .waiting = !list_empty(&g->ungranted)};
}
