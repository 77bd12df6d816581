/*
 * listener.c - see listener.h.
 */
#include "net/listener.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <uv.h>

int listener_accept(struct uv_stream_s *listener, struct uv_stream_s *connection)
{
    uv_os_fd_t listening;
    int rv = uv_accept(listener, connection);
    if (rv != UV_EAGAIN || uv_fileno((const uv_handle_t *) listener, &listening) != 0) {
        return rv;
    }
    int fd = accept4(listening, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
        return uv_translate_sys_error(errno);
    }
    rv = connection->type == UV_TCP ? uv_tcp_open((uv_tcp_t *) connection, fd)
                                    : uv_pipe_open((uv_pipe_t *) connection, fd);
    if (rv != 0) {
        (void) close(fd); /* nothing was written */
    }
    return rv;
}

bool listener_has_more(const struct uv_stream_s *listener)
{
    struct pollfd queue = {.events = POLLIN};
    return uv_fileno((const uv_handle_t *) listener, &queue.fd) == 0 && poll(&queue, 1, 0) == 1;
}

static bool is_abandoned(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    (void) snprintf(address.sun_path, sizeof address.sun_path, "%s", path); /* a URL's path fits */
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    bool refused = connect(fd, (const struct sockaddr *) &address, sizeof address) != 0 &&
                   errno == ECONNREFUSED;
    (void) close(fd); /* nothing was written */
    return refused;
}

int listener_bind_path(struct uv_pipe_s *listener, const char *path)
{
    struct stat st;
    bool exists = lstat(path, &st) == 0;
    if (exists && !S_ISSOCK(st.st_mode)) {
        return UV_EEXIST;
    }
    if (exists && is_abandoned(path) && unlink(path) != 0) {
        return uv_translate_sys_error(errno);
    }
    errno = 0;
    int rv = uv_pipe_bind(listener, path);
    /* libuv reports a missing directory as UV_EACCES. */
    return rv == UV_EACCES && errno == ENOENT ? UV_ENOENT : rv;
}
