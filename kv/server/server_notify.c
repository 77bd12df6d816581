/*
 * server_notify.c - tells a service manager how the node does, by the datagrams of sd_notify(3).
 *
 * A timer of the loop compares how the node does with what it has said. So the signs of life end
 * when the loop stands still, and a datagram that found no room is made anew with the next look.
 */
#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/replica/replica_conditions.h"
#include "kv/server/server_internal.h"

enum { LOOK_MS = 100, WORDS_SIZE = 192, TEXT_SIZE = 512 };

#define OPENING_US UINT64_C(3600000000) /* the watchdog gives a node so long to open its data */
#define CLOSING_US UINT64_C(60000000)   /* and the manager so long, after timing.grace_ms */

enum phase { PHASE_STARTING, PHASE_READY, PHASE_RELOADING, PHASE_STOPPING };

struct server_notify {
    uv_timer_t timer;
    int fd;
    struct sockaddr_un address;
    socklen_t address_size;
    bool warned;
    enum phase phase; /* as said, like the next two */
    char status[TEXT_SIZE / 2];
    uint64_t fed_us;
};

static void warn(struct server *s, int number)
{
    DIAG_WARN("cannot report this node's status to the service manager: NOTIFY_SOCKET %s: %s",
              s->options->notify_socket, strerror(number));
}

static bool say(struct server *s, const char *text)
{
    struct server_notify *n = s->process->notify;
    bool sent = sendto(n->fd, text, strlen(text), MSG_DONTWAIT, (struct sockaddr *) &n->address,
                       n->address_size) >= 0;
    if (!sent && errno != EAGAIN && !n->warned) {
        n->warned = true;
        warn(s, errno);
    }
    return sent;
}

/* How a serving node does. True: it hears a quorum, and a rolling restart may go on. */
static bool describe(struct server *s, char words[WORDS_SIZE])
{
    struct replica_status status;
    replica_status(s->context.replica, &status);
    uint32_t leader = status.consensus.leader;
    const uint32_t conditions = replica_conditions(s->context.replica, &status);
    bool heard = status.begun && !conditions_have(conditions, CONDITION_NOT_SERVING);
    const char *trouble = conditions_manager_words(conditions);
    if (trouble != NULL) {
        (void) snprintf(words, WORDS_SIZE, "%s", trouble); /* both fit */
    } else {
        (void) snprintf(words, WORDS_SIZE, "serving as %.63s%s%.63s%s", s->context.name,
                        leader == 0 ? "" : "; the leader is ",
                        leader == 0 ? "" : peer_links_name(&s->links, leader),
                        status.alarms_count == 0 ? "" : "; see 'synod alarm list'");
    }
    return heard && status.caught_up;
}

/* The lines that take the manager to this phase. */
static void announce(const struct server *s, enum phase phase, char lines[WORDS_SIZE])
{
    if (phase == PHASE_READY) {
        (void) snprintf(lines, WORDS_SIZE, "READY=1\n"); /* all three fit */
    } else if (phase == PHASE_RELOADING) {
        (void) snprintf(lines, WORDS_SIZE, "RELOADING=1\nMONOTONIC_USEC=%" PRIu64 "\n",
                        server_now_us());
    } else {
        (void) snprintf(lines, WORDS_SIZE, "STOPPING=1\nEXTEND_TIMEOUT_USEC=%" PRIu64 "\n",
                        s->options->grace_us + CLOSING_US);
    }
}

void server_notify(struct server *s)
{
    const struct server_process *p = s->process;
    struct server_notify *n = p->notify;
    char words[WORDS_SIZE];
    char lines[WORDS_SIZE] = "";
    char status[sizeof n->status];
    char text[TEXT_SIZE];
    if (n == NULL || (!p->signalled && !server_serving(s) && s->doing == NULL)) {
        return;
    }
    bool ready = server_serving(s) && describe(s, words);
    /* Ready is for good: a restart would not bring a quorum back. */
    enum phase phase = p->signalled                                 ? PHASE_STOPPING
                       : n->phase == PHASE_STARTING && !ready       ? PHASE_STARTING
                       : n->phase != PHASE_STARTING && p->reloading ? PHASE_RELOADING
                                                                    : PHASE_READY;
    if (phase != n->phase) {
        announce(s, phase, lines);
    }
    (void) snprintf(status, sizeof status, "%s%s",
                    p->signalled        ? "stopping after the requests in flight"
                    : server_serving(s) ? words
                                        : s->doing,
                    p->reload_failed ? "; the last reload failed, see the log" : ""); /* it fits */
    uint64_t now = server_now_us();
    bool feed = s->options->watchdog_us != 0 && now - n->fed_us >= s->options->watchdog_us / 4;
    if (phase == n->phase && !feed && strcmp(status, n->status) == 0) {
        return;
    }
    (void) snprintf(text, sizeof text, "%s%sSTATUS=%s\n", lines, feed ? "WATCHDOG=1\n" : "",
                    status); /* it fits */
    if (say(s, text)) {
        n->phase = phase;
        n->fed_us = feed ? now : n->fed_us;
        memcpy(n->status, status, sizeof status);
    }
}

void server_notify_opening(struct server *s)
{
    struct server_notify *n = s->process->notify;
    char text[TEXT_SIZE];
    if (n == NULL) {
        return;
    }
    (void) snprintf(text, sizeof text, "EXTEND_TIMEOUT_USEC=%" PRIu64 "\nSTATUS=reading its data\n",
                    OPENING_US); /* it fits */
    if (say(s, text)) {
        n->status[0] = '\0';
        n->fed_us = 0; /* the next sign of life ends the extension */
    }
}

static void on_look(uv_timer_t *timer)
{
    server_notify(timer->data);
}

void server_notify_start(struct server *s)
{
    const char *path = s->options->notify_socket;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (path == NULL || path[0] == '\0') {
        return;
    }
    size_t size = strlen(path);
    bool fits = size < sizeof address.sun_path;
    int fd = fits ? socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0) {
        warn(s, fits ? errno : ENAMETOOLONG);
        return;
    }
    memcpy(address.sun_path, path, size);
    address.sun_path[0] = path[0] == '@' ? '\0' : path[0]; /* an abstract name */
    struct server_notify *n = s->process->notify = xmalloc(sizeof *n);
    *n = (struct server_notify){
        .fd = fd,
        .address = address,
        .address_size = (socklen_t) (offsetof(struct sockaddr_un, sun_path) + size),
    };
    ERR_IGNORE(uv_timer_init(s->loop, &n->timer)); /* these two cannot fail */
    ERR_IGNORE(uv_timer_start(&n->timer, on_look, 0, LOOK_MS));
    n->timer.data = s;
    uv_unref((uv_handle_t *) &n->timer);
}

static void on_closed(uv_handle_t *handle)
{
    free(container_of((uv_timer_t *) handle, struct server_notify, timer));
}

void server_notify_stop(struct server *s, int err)
{
    struct server_notify *n = s->process->notify;
    /* A removed node exits with 0. Before READY=1, systemd would call that a failure, and restart
     * the node. */
    if (n != NULL && err == OK && n->phase == PHASE_STARTING && !s->process->signalled) {
        (void) say(s, "READY=1\n"); /* If it is lost, the next start exits with 5. */
    }
    if (n != NULL) {
        (void) say(s, "STOPPING=1\n"
                      "STATUS=exited; the last lines of its log say why\n"); /* or not */
        (void) close(n->fd); /* a datagram is gone when it is sent */
        uv_close((uv_handle_t *) &n->timer, on_closed);
        s->process->notify = NULL;
    }
}
