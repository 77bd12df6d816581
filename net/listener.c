/*
 * listener.c - see listener.h.
 */
#include "net/listener.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <uv.h>

int listener_accept(struct uv_tcp_s *listener, struct uv_tcp_s *connection)
{
    uv_os_fd_t listening;
    int rv = uv_accept((uv_stream_t *) listener, (uv_stream_t *) connection);
    if (rv != UV_EAGAIN || uv_fileno((const uv_handle_t *) listener, &listening) != 0) {
        return rv;
    }
    int fd = accept4(listening, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
        return uv_translate_sys_error(errno);
    }
    rv = uv_tcp_open(connection, fd);
    if (rv != 0) {
        (void) close(fd); /* nothing was written */
    }
    return rv;
}

bool listener_has_more(const struct uv_tcp_s *listener)
{
    struct pollfd queue = {.events = POLLIN};
    return uv_fileno((const uv_handle_t *) listener, &queue.fd) == 0 && poll(&queue, 1, 0) == 1;
}
