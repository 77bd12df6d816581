/*
 * api_http.c - what is asked by HTTP/1.1, with etcd's paths and answers: health, version, metrics.
 */
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/api/api_internal.h"

#define PLAIN "text/plain; charset=utf-8"

/* A path. `answer` writes the body and returns the status. */
struct route {
    const char *path;
    const char *type;
    int (*answer)(struct api *a, struct bytes query, struct buf *out);
};

static int answer(struct buf *out, int status, const char *text)
{
    int err = buf_append_bytes(out, bytes_str(text));
    ASSERT(err == OK); /* no limit but memory */
    return status;
}

/* ?serializable=true asks for this node alone. Whoever asks so restarts a node that says no, which
 * cures no lost quorum. */
static int health(struct api *a, struct bytes query, struct buf *out)
{
    const struct bytes local = bytes_str("serializable=true");
    const char *reason = api_unhealthy(a);
    if (reason == NULL ||
        (query.size > 0 && memmem(query.data, query.size, local.data, local.size) != NULL)) {
        return answer(out, 200, "{\"health\":\"true\",\"reason\":\"\"}");
    }
    ERR_IGNORE(buf_printf(out, "{\"health\":\"false\",\"reason\":\"%s\"}", reason));
    return 503;
}

static int livez(struct api *a, struct bytes query, struct buf *out)
{
    (void) a;
    (void) query;
    return answer(out, 200, "ok\n");
}

static int readyz(struct api *a, struct bytes query, struct buf *out)
{
    struct replica_status status;
    (void) query;
    const char *reason = api_unhealthy(a);
    if (reason != NULL) {
        ERR_IGNORE(buf_printf(out, "[-]linearizable_read failed: %s\n", reason));
        return 503;
    }
    api_status(a, &status);
    if (!status.caught_up) { /* a rolling restart must not go on to the next node yet */
        return answer(out, 503, "[-]linearizable_read failed: this node is still catching up\n");
    }
    return answer(out, 200, "ok\n");
}

static int version(struct api *a, struct bytes query, struct buf *out)
{
    (void) a;
    (void) query;
    return answer(out, 200,
                  "{\"etcdserver\":\"" SYNOD_API_VERSION "\",\"etcdcluster\":\"" SYNOD_API_VERSION
                  "\",\"storage\":\"" SYNOD_API_VERSION "\"}");
}

static int metrics(struct api *a, struct bytes query, struct buf *out)
{
    (void) query;
    api_metrics(a, out);
    return 200;
}

static const struct route routes[] = {
    {"/health", "application/json", health},
    {"/livez", PLAIN, livez},
    {"/readyz", PLAIN, readyz},
    {"/version", "application/json", version},
    {"/metrics", "text/plain; version=0.0.4; charset=utf-8", metrics},
};

void api_http(struct api *a, const struct http1_request *request, struct http1 *h)
{
    const struct route *route = NULL;
    const char *type = PLAIN;
    struct buf out;
    int status;
    buf_init(&out, SIZE_MAX);
    for (size_t i = 0; i < ARRAY_SIZE(routes); i++) {
        if (bytes_equal(request->path, bytes_str(routes[i].path))) {
            route = &routes[i];
        }
    }
    if (route == NULL) {
        status = answer(&out, 404,
                        "404 page not found; there are /health, /livez, /readyz, /version and "
                        "/metrics\n");
    } else if (!bytes_equal(request->method, bytes_str("GET")) &&
               !bytes_equal(request->method, bytes_str("HEAD"))) {
        status = answer(&out, 405, "405 method not allowed: use GET\n");
    } else {
        status = route->answer(a, request->query, &out);
        type = route->type;
    }
    http1_answer(h, status, type, buf_bytes(&out));
    buf_release(&out);
}
