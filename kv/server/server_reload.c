/*
 * server_reload.c - SIGHUP: a thread reads the configuration file, and the loop takes what it read.
 *
 * The signal is blocked in all threads and read from a descriptor, so it never ends the process. It
 * waits while the node opens its data, or reloads. Nobody waits for the thread: a file that hangs
 * holds up neither the loop nor the stop.
 */
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>
#include <uv.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/server/server_internal.h"

enum { LOOK_MS = 5, PATIENCE_MS = 5000 };

/* Shared by the loop and the thread. Who lets go last frees it. */
struct reading {
    atomic_bool alone;
    int (*read)(const char *path, struct buf *text, struct buf *error);
    char *path;
    int err;
    struct buf text;
    struct buf error;
};

struct server_reload {
    uv_poll_t poll;
    uv_timer_t timer;
    int fd;
    struct reading *reading; /* the last one; NULL: none yet */
    uint64_t began_ms;
    bool settling; /* The configuration file is done, and the TLS files may not be. */
    pid_t asker;   /* who waits for the answer (server.h); 0: nobody */
};

static void let_go(struct reading *r)
{
    if (r != NULL && atomic_exchange(&r->alone, true)) {
        buf_release(&r->text);
        buf_release(&r->error);
        free(r->path);
        free(r);
    }
}

static void *read_file(void *arg)
{
    struct reading *r = arg;
    r->err = r->read(r->path, &r->text, &r->error);
    let_go(r);
    return NULL;
}

static void refuse(struct server *s, struct bytes why)
{
    s->process->reload_failed = true;
    DIAG_ERROR("reload: %.*s; this node keeps all its settings", (int) why.size,
               (const char *) why.data);
}

static void answer(const struct server_reload *h, bool refused)
{
    const union sigval value = {.sival_int = refused ? SERVER_RELOAD_REFUSED : SERVER_RELOAD_TAKEN};
    if (h->asker > 0) {
        (void) sigqueue(h->asker, SIGURG, value); /* The asker has a timeout. */
    }
}

static void on_signal(uv_poll_t *poll, int status, int events);

static void take_file(struct server *s)
{
    struct server_reload *h = s->process->reload;
    const struct server_reload_options *o = &s->options->reload;
    struct reading *r = h->reading;
    if (!r->alone) {
        refuse(s, bytes_str("reading the configuration file takes too long; check its disk"));
    } else if (r->err != OK || o->take(o->ctx, buf_bytes(&r->text), &r->error) != OK) {
        refuse(s, buf_bytes(&r->error));
    } else {
        s->process->reload_failed = false;
        server_take_options(s);
    }
}

static void on_look(uv_timer_t *timer)
{
    struct server *s = timer->data;
    struct server_reload *h = s->process->reload;
    const bool late = uv_now(s->loop) - h->began_ms >= PATIENCE_MS;
    if (!h->settling && (h->reading->alone || late)) {
        take_file(s);
        h->settling = true;
    }
    const struct server_tls_state clients = server_tls_state(s->process->tls);
    const struct server_tls_state peers = server_tls_state(s->process->peer_tls);
    const bool pending = clients.pending || peers.pending;
    if (!h->settling || (pending && !late)) {
        return;
    }
    if (!pending || s->process->reload_failed) {
        answer(h, s->process->reload_failed || clients.refused || peers.refused);
    }
    h->settling = false;
    s->process->reloading = false;
    server_notify(s);
    ERR_IGNORE(uv_timer_stop(timer)); /* these two cannot fail */
    ERR_IGNORE(uv_poll_start(&h->poll, UV_READABLE, on_signal));
}

/* Starts the thread that reads the configuration file, or refuses the reload. */
static bool begin_reading(struct server *s)
{
    struct server_reload *h = s->process->reload;
    const struct server_reload_options *o = &s->options->reload;
    pthread_t thread;
    if (h->reading != NULL && !h->reading->alone) {
        refuse(s, bytes_str("the previous read of the configuration file has not finished yet"));
        return false;
    }
    let_go(h->reading);
    struct reading *r = h->reading = xmalloc(sizeof *r);
    *r = (struct reading){.read = o->read, .path = xstrdup(o->path)};
    buf_init(&r->text, SIZE_MAX); /* `read` has a limit */
    buf_init(&r->error, DIAG_TEXT_MAX);
    if (pthread_create(&thread, NULL, read_file, r) != 0) {
        r->alone = true;
        refuse(s, bytes_str("cannot start a thread; raise the thread limit (ulimit -u)"));
        return false;
    }
    (void) pthread_detach(thread); /* never fails for a new thread */
    return true;
}

static void on_signal(uv_poll_t *poll, int status, int events)
{
    struct server *s = poll->data;
    struct server_reload *h = s->process->reload;
    struct signalfd_siginfo info;
    (void) status;
    (void) events;
    if (read(h->fd, &info, sizeof info) <= 0) {
        return;
    }
    h->asker = info.ssi_code == SI_QUEUE ? (pid_t) info.ssi_pid : 0;
    if (s->options->reload.path == NULL) {
        DIAG_INFO("reload: this node has no --config to read; certificates reload without a "
                  "signal");
        server_take_options(s); /* This makes the answer wait for the TLS files. */
        h->settling = true;
    } else if (!begin_reading(s)) {
        answer(h, true);
        return;
    }
    h->began_ms = uv_now(s->loop);
    s->process->reloading = true;
    server_notify(s);
    ERR_IGNORE(uv_poll_stop(poll)); /* these two cannot fail */
    ERR_IGNORE(uv_timer_start(&h->timer, on_look, LOOK_MS, LOOK_MS));
}

int server_reload_start(struct server *s, struct error *error)
{
    struct server_reload *h = xcalloc(1, sizeof *h);
    sigset_t set;
    (void) sigemptyset(&set); /* these two fail only for a bad signal */
    (void) sigaddset(&set, SIGHUP);
    h->fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    if (h->fd < 0 || uv_poll_init(s->loop, &h->poll, h->fd) != 0) {
        error_add(error, ERR_IO, "cannot wait for SIGHUP: %s", strerror(errno));
        error_advise(error, "raise the limit of open files (ulimit -n)");
        (void) close(h->fd); /* if it is one */
        free(h);
        return ERR_IO;
    }
    ERR_IGNORE(uv_timer_init(s->loop, &h->timer)); /* these two cannot fail */
    ERR_IGNORE(uv_poll_start(&h->poll, UV_READABLE, on_signal));
    h->poll.data = h->timer.data = s;
    uv_unref((uv_handle_t *) &h->poll);
    uv_unref((uv_handle_t *) &h->timer);
    s->process->reload = h;
    return OK;
}

static void on_timer_closed(uv_handle_t *timer)
{
    free(container_of((uv_timer_t *) timer, struct server_reload, timer));
}

static void on_poll_closed(uv_handle_t *poll)
{
    struct server_reload *h = container_of((uv_poll_t *) poll, struct server_reload, poll);
    (void) close(h->fd); /* nothing was written */
    uv_close((uv_handle_t *) &h->timer, on_timer_closed);
}

void server_reload_stop(struct server *s)
{
    struct server_reload *h = s->process->reload;
    let_go(h->reading);
    ERR_IGNORE(uv_timer_stop(&h->timer)); /* cannot fail */
    uv_close((uv_handle_t *) &h->poll, on_poll_closed);
}
