/*
 * address.c - see address.h.
 */
#include "net/address.h"

#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/parse.h"

/* The C library reports a refusal and a silence alike, but waits a second or more in silence. */
enum { SILENCE_NS = 900 * 1000 * 1000 };

struct address_lookup {
    uv_async_t done;
    uv_mutex_t mutex; /* of `ended` and `found` */
    bool ended;       /* `done` is closed, and its loop may be gone */
    struct addresses found;
    atomic_uint refs; /* loop, thread */
    pthread_t thread;
    bool joinable;
    char *host;
    uint16_t port;
    void (*on_done)(void *ctx, const struct addresses *);
    void *ctx;
};

struct address_text address_text(const char *host, uint16_t port)
{
    struct address_text t;
    (void) snprintf(t.text, sizeof t.text, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host,
                    (unsigned int) port); /* a legal name fits */
    return t;
}

int address_split(const char *text, struct address_text *ret_host, uint16_t *ret_port)
{
    struct bytes host;
    const char *cause;
    /* A join token has addresses between '@' and ','. */
    if (strlen(text) >= ADDRESS_TEXT_SIZE || strpbrk(text, "@,") != NULL ||
        parse_address(bytes_str(text), &host, ret_port, &cause) != OK) {
        return ERR_INVALID;
    }
    memcpy(ret_host->text, host.data, host.size);
    ret_host->text[host.size] = '\0';
    return OK;
}

int address_parse(const char *host, uint16_t port, struct sockaddr_storage *ret_address)
{
    struct sockaddr_storage address = {0};
    if (uv_ip4_addr(host, port, (struct sockaddr_in *) &address) != 0 &&
        uv_ip6_addr(host, port, (struct sockaddr_in6 *) &address) != 0) {
        return ERR_INVALID;
    }
    *ret_address = address;
    return OK;
}

bool address_is_loopback(const char *host)
{
    struct sockaddr_in four;
    struct sockaddr_in6 six;
    if (uv_ip6_addr(host, 0, &six) != 0) {
        return uv_ip4_addr(host, 0, &four) == 0 && ntohl(four.sin_addr.s_addr) >> 24 == 127;
    }
    return IN6_IS_ADDR_LOOPBACK(&six.sin6_addr) ||
           (IN6_IS_ADDR_V4MAPPED(&six.sin6_addr) && six.sin6_addr.s6_addr[12] == 127);
}

/* Gives 0, or the errno. */
static int try_bind(const struct sockaddr_storage *address)
{
    const int on = 1;
    int fd = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return errno;
    }
    bool good = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
                bind(fd, (const struct sockaddr *) address, sizeof *address) == 0;
    int number = good ? 0 : errno;
    (void) close(fd); /* nothing was written */
    return number;
}

bool address_is_wildcard(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

struct address_text address_as_local(const char *text)
{
    struct address_text result;
    uint16_t port;
    if (address_split(text, &result, &port) == OK && address_is_wildcard(result.text)) {
        return address_text("127.0.0.1", port);
    }
    (void) snprintf(result.text, sizeof result.text, "%s", text); /* A longer text is no address. */
    return result;
}

int address_try(const char *host, uint16_t port)
{
    struct sockaddr_storage address;
    return address_parse(host, port, &address) == OK ? try_bind(&address) : EINVAL;
}

void address_resolve(const char *host, uint16_t port, struct addresses *ret_addresses)
{
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addresses *found = ret_addresses;
    struct addrinfo *list = NULL;
    char service[8];
    memset(found, 0, sizeof *found);
    (void) snprintf(service, sizeof service, "%u", (unsigned int) port); /* it fits */
    const uint64_t began_ns = uv_hrtime();
    int rv = getaddrinfo(host, service, &hints, &list);
    if (rv != 0) {
        (void) snprintf(found->why, sizeof found->why, "cannot resolve the name: %s",
                        gai_strerror(rv)); /* a longer text is cut */
        found->temporary = rv == EAI_AGAIN || rv == EAI_SYSTEM || rv == EAI_MEMORY;
        found->timed_out = rv == EAI_AGAIN && uv_hrtime() - began_ns >= SILENCE_NS;
        return;
    }
    for (struct addrinfo *a = list; a != NULL && found->count < ADDRESSES_MAX; a = a->ai_next) {
        memcpy(&found->at[found->count++], a->ai_addr, a->ai_addrlen);
    }
    freeaddrinfo(list);
}

/* An address that is in use or forbidden counts: whoever listens on it will report that. */
static bool is_own(const struct sockaddr_storage *address)
{
    int number = try_bind(address);
    return number != EAFNOSUPPORT && number != EADDRNOTAVAIL;
}

bool addresses_own(const struct addresses *addresses, struct address_text *ret_host)
{
    const struct sockaddr_storage *best = NULL;
    for (uint32_t i = 0; i < addresses->count; i++) {
        const struct sockaddr_storage *a = &addresses->at[i];
        if ((best == NULL || (best->ss_family != AF_INET && a->ss_family == AF_INET)) &&
            is_own(a)) {
            best = a;
        }
    }
    return best != NULL && getnameinfo((const struct sockaddr *) best, sizeof *best, ret_host->text,
                                       sizeof ret_host->text, NULL, 0, NI_NUMERICHOST) == 0;
}

/* ---- Lookups */

static void lookup_drop(struct address_lookup *l)
{
    if (atomic_fetch_sub(&l->refs, 1) == 1) {
        uv_mutex_destroy(&l->mutex);
        free(l->host);
        free(l);
    }
}

static void lookup_answer(struct address_lookup *l, const struct addresses *found)
{
    uv_mutex_lock(&l->mutex);
    if (!l->ended) {
        l->found = *found;
        (void) uv_async_send(&l->done); /* never fails */
    }
    uv_mutex_unlock(&l->mutex);
}

static void *lookup_main(void *arg)
{
    struct address_lookup *l = arg;
    struct addresses found;
    address_resolve(l->host, l->port, &found);
    lookup_answer(l, &found);
    lookup_drop(l);
    return NULL;
}

static void on_answer(uv_async_t *done)
{
    struct address_lookup *l = done->data;
    if (l->joinable) { /* It is about to end, and frees the resolver's memory only then. */
        (void) pthread_join(l->thread, NULL); /* never fails */
        l->joinable = false;
    }
    address_lookup_cancel(l); /* it lives until its handle is closed */
    l->on_done(l->ctx, &l->found);
}

struct address_lookup *address_lookup_start(struct uv_loop_s *loop, const char *host, uint16_t port,
                                            void (*on_done)(void *ctx, const struct addresses *),
                                            void *ctx)
{
    struct address_lookup *l = xmalloc(sizeof *l);
    struct addresses found = {.why = "cannot resolve the name: too many threads (ulimit -u)",
                              .temporary = true};
    *l = (struct address_lookup){
        .refs = 2, .host = xstrdup(host), .port = port, .on_done = on_done, .ctx = ctx};
    ASSERT(uv_mutex_init(&l->mutex) == 0);
    ASSERT(uv_async_init(loop, &l->done, on_answer) == 0); /* the loop has its file already */
    l->done.data = l;
    if (address_parse(host, port, &found.at[0]) == OK) {
        found = (struct addresses){.at = {found.at[0]}, .count = 1};
    } else if (pthread_create(&l->thread, NULL, lookup_main, l) == 0) {
        l->joinable = true;
        return l;
    }
    l->refs = 1;
    lookup_answer(l, &found);
    return l;
}

static void on_closed(uv_handle_t *handle)
{
    lookup_drop(handle->data);
}

void address_lookup_cancel(struct address_lookup *lookup)
{
    if (lookup != NULL) {
        uv_mutex_lock(&lookup->mutex);
        lookup->ended = true;
        uv_mutex_unlock(&lookup->mutex);
        if (lookup->joinable) {
            (void) pthread_detach(lookup->thread); /* never fails */
        }
        uv_close((uv_handle_t *) &lookup->done, on_closed);
    }
}
