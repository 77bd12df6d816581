/*
 * api_http.c - what probes ask by HTTP, with etcd's paths and answers: health, version,
 * metrics. It also hands out the files of the live page.
 *
 * etcd's checks make a read. These look at what the node knows, so they never wait.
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
    int (*answer)(struct api *a, const struct http1_request *request, struct buf *out);
};

static int answer(struct buf *out, int status, const char *text)
{
    int err = buf_append_bytes(out, bytes_str(text));
    ASSERT(err == OK); /* no limit but memory */
    return status;
}

/* Whether the query has name=value; with value NULL, the name with any value or none. */
static bool query_has(struct bytes query, const char *name, const char *value)
{
    const size_t size = strlen(name);
    while (query.size > 0) {
        const uint8_t *end = memchr(query.data, '&', query.size);
        struct bytes part =
            bytes_of(query.data, end == NULL ? query.size : (size_t) (end - query.data));
        query = bytes_after(query, part.size + (end != NULL));
        if (bytes_has_prefix(part, bytes_str(name)) &&
            (part.size == size || part.data[size] == '=') &&
            (value == NULL ||
             bytes_equal(bytes_after(part, u64_min(size + 1, part.size)), bytes_str(value)))) {
            return true;
        }
    }
    return false;
}

/* ---- /health */

static const char *alarm_reason(const struct replica_status *status, struct bytes query)
{
    for (uint32_t i = 0; i < status->alarms_count; i++) {
        const int32_t type = status->alarms[i].type;
        const char *reason = type == ALARM_NOSPACE   ? "ALARM NOSPACE"
                             : type == ALARM_CORRUPT ? "ALARM CORRUPT"
                                                     : "ALARM UNKNOWN";
        if (!query_has(query, "exclude", reason + strlen("ALARM "))) {
            return reason;
        }
    }
    return NULL;
}

/* ?serializable=true asks for this node alone. Whoever asks so restarts a node that says no, which
 * cures no lost quorum. */
static int health(struct api *a, const struct http1_request *request, struct buf *out)
{
    struct replica_status status;
    api_status(a, &status);
    const char *reason = alarm_reason(&status, request->query);
    if (reason == NULL && !query_has(request->query, "serializable", "true")) {
        reason = api_unhealthy(a);
    }
    ERR_IGNORE(buf_printf(out, "{\"health\":\"%s\",\"reason\":\"%s\"}",
                          reason == NULL ? "true" : "false", reason == NULL ? "" : reason));
    return reason == NULL ? 200 : 503;
}

/* ---- /livez and /readyz: a check returns why it fails, or NULL */

/* The loop answers. A restart would cure nothing else that this node can know of. */
static const char *alive(const struct api *a, const struct replica_status *status)
{
    (void) a;
    (void) status;
    return NULL;
}

static const char *uncorrupted(const struct api *a, const struct replica_status *status)
{
    (void) a;
    for (uint32_t i = 0; i < status->alarms_count; i++) {
        if (status->alarms[i].type == ALARM_CORRUPT) {
            return "alarm activated: CORRUPT";
        }
    }
    return status->refusing ? "the state of this node differs from that of another" : NULL;
}

static const char *has_state(const struct api *a, const struct replica_status *status)
{
    return status->stateless ? api_unhealthy(a) : NULL;
}

static const char *current(const struct api *a, const struct replica_status *status)
{
    const char *reason = a->node.learner && api_serving(a) ? NULL : api_unhealthy(a);
    /* A rolling restart must not go on to the next node before this one has caught up. */
    return reason != NULL || status->caught_up ? reason : "this node is still catching up";
}

static const char *no_learner(const struct api *a, const struct replica_status *status)
{
    (void) status;
    return a->node.learner ? "not supported for learner" : NULL;
}

/* The path of one check; the path in front of its name runs all that it has. */
static const struct {
    const char *path;
    const char *(*fails)(const struct api *a, const struct replica_status *status);
} checks[] = {
    {"/livez/serializable_read", alive},      {"/readyz/data_corruption", uncorrupted},
    {"/readyz/serializable_read", has_state}, {"/readyz/linearizable_read", current},
    {"/readyz/non_learner", no_learner},
};

static int probe(struct api *a, const struct http1_request *request, struct buf *out)
{
    struct replica_status status;
    bool failed = false;
    api_status(a, &status);
    for (size_t i = 0; i < ARRAY_SIZE(checks); i++) {
        const struct bytes path = bytes_str(checks[i].path);
        const char *name = strrchr(checks[i].path, '/') + 1;
        if (!bytes_has_prefix(path, request->path) ||
            (path.size > request->path.size && query_has(request->query, "exclude", name))) {
            continue;
        }
        const char *reason = checks[i].fails(a, &status);
        ERR_IGNORE(reason == NULL ? buf_printf(out, "[+]%s ok\n", name)
                                  : buf_printf(out, "[-]%s failed: %s\n", name, reason));
        failed = failed || reason != NULL;
    }
    if (!failed && !query_has(request->query, "verbose", NULL)) {
        buf_clear(out);
    }
    return failed ? 503 : answer(out, 200, "ok\n");
}

/* ---- Paths */

static int version(struct api *a, const struct http1_request *request, struct buf *out)
{
    (void) a;
    (void) request;
    return answer(out, 200,
                  "{\"etcdserver\":\"" SYNOD_API_VERSION "\",\"etcdcluster\":\"" SYNOD_API_VERSION
                  "\",\"storage\":\"" SYNOD_API_VERSION "\"}");
}

static int metrics(struct api *a, const struct http1_request *request, struct buf *out)
{
    (void) request;
    api_metrics(a, out);
    return 200;
}

static const struct route *route_find(struct bytes path)
{
    static const struct route routes[] = {
        {"/livez", PLAIN, probe}, /* the first is also the route of each single check */
        {"/readyz", PLAIN, probe},
        {"/health", "application/json", health},
        {"/version", "application/json", version},
        {"/metrics", "text/plain; version=0.0.4; charset=utf-8", metrics},
    };
    for (size_t i = 0; i < ARRAY_SIZE(routes); i++) {
        if (bytes_equal(path, bytes_str(routes[i].path))) {
            return &routes[i];
        }
    }
    for (size_t i = 0; i < ARRAY_SIZE(checks); i++) {
        if (bytes_equal(path, bytes_str(checks[i].path))) {
            return &routes[0];
        }
    }
    return NULL;
}

bool api_http_is_probe(struct bytes path)
{
    const struct route *route = route_find(path);
    return route != NULL && route->answer != version;
}

void api_http(struct api *a, const struct http1_request *request, const struct http_exchange *x)
{
    const struct route *route = route_find(request->path);
    struct bytes file;
    const char *file_type = api_page_file(a, request->path, x, &file);
    const char *type = PLAIN;
    struct buf out;
    int status;
    buf_init(&out, SIZE_MAX);
    if (bytes_equal(request->method, bytes_str("OPTIONS"))) {
        status = 200; /* as in etcd, for any path and whatever the health: HAProxy checks so */
    } else if (route == NULL && file_type == NULL) {
        status = answer(&out, 404,
                        "404 page not found; the paths are /, /health, /livez, /readyz, /version, "
                        "/metrics and /v3/...\n");
    } else if (!bytes_equal(request->method, bytes_str("GET")) &&
               !bytes_equal(request->method, bytes_str("HEAD")) &&
               (route == NULL || route->answer != metrics)) {
        http_answer_header(x, "Allow", bytes_str("GET, HEAD"));
        status = answer(&out, 405, "405 method not allowed: use GET\n");
    } else if (route == NULL) {
        http_answer(x, 200, file_type, file);
        return;
    } else {
        status = route->answer(a, request, &out);
        type = route->type;
    }
    http_answer(x, status, type, buf_bytes(&out));
    buf_release(&out);
}
