/*
 * name_probe.c - see name_probe.h.
 */
#include "net/peer/name_probe.h"

#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"

struct name_probe {
    struct name_probe_options options;
    struct transport_shared *shared;
    uv_timer_t timer; /* ends an attempt, and starts the next one */
    struct address_lookup *lookup;
    struct conn *conn;
    uint32_t dials;
};

static void on_timer(uv_timer_t *timer);

static void timer_start(struct name_probe *p, uint64_t wait_ms)
{
    (void) uv_timer_start(&p->timer, on_timer, wait_ms, 0); /* An open timer always starts. */
}

static void hang_up(struct name_probe *p)
{
    if (p->conn != NULL) {
        conn_close(p->conn);
        p->conn = NULL;
    }
}

static void on_ready(void *owner)
{
    struct name_probe *p = owner;
    timer_start(p, p->shared->options.handshake_timeout_ms);
    conn_begin(p->conn);
}

static void on_secured(void *owner)
{
    struct name_probe *p = owner;
    const bool found = memcmp(conn_key(p->conn), p->options.key, TLS_KEY_SIZE) == 0;
    hang_up(p);
    if (found) {
        p->options.on_found(p->options.ctx, true);
    }
}

static void on_lost(void *owner, const char *reason)
{
    (void) reason;
    hang_up(owner);
}

/* No frame can arrive, because on_secured closes the connection. */
static const struct conn_events events = {
    .on_ready = on_ready,
    .on_secured = on_secured,
    .on_lost = on_lost,
};

static void on_lookup(void *ctx, const struct addresses *found)
{
    struct name_probe *p = ctx;
    p->lookup = NULL;
    if (addresses_contain(found, p->options.address)) {
        p->options.on_found(p->options.ctx, false);
        return;
    }
    timer_start(p, p->shared->options.connect_timeout_ms + p->shared->options.reconnect_max_ms);
    if (found->count == 0) {
        return;
    }
    const struct sockaddr_storage *next = &found->at[p->dials++ % found->count];
    p->conn = conn_new(p->shared, &events, p);
    if (p->conn != NULL && conn_dial(p->conn, (const struct sockaddr *) next) < 0) {
        hang_up(p);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct name_probe *p = timer->data;
    ASSERT(p->lookup == NULL);
    hang_up(p);
    p->lookup = address_lookup_start(timer->loop, p->options.host, p->options.port, on_lookup, p);
}

struct name_probe *name_probe_new(struct transport_shared *shared,
                                  const struct name_probe_options *options)
{
    struct name_probe *p = xcalloc(1, sizeof *p);
    p->options = *options;
    p->shared = shared;
    (void) uv_timer_init(shared->loop, &p->timer); /* It only fills the handle. */
    p->timer.data = p;
    transport_hold(shared);
    timer_start(p, shared->options.reconnect_max_ms);
    return p;
}

static void on_closed(uv_handle_t *timer)
{
    struct name_probe *p = timer->data;
    struct transport_shared *shared = p->shared;
    free(p);
    transport_drop(shared);
}

void name_probe_close(struct name_probe *p)
{
    if (p != NULL) {
        hang_up(p);
        address_lookup_cancel(p->lookup);
        uv_close((uv_handle_t *) &p->timer, on_closed);
    }
}
