/*
 * test_api.h - the client API over the replica of test_replica.h, and one connection to it.
 *
 *     front_make(1);                                      options of a cluster of one node
 *     front_start();
 *     struct front_call *c = front_unary(CLIENT_PUT, API_PUT("a", "1"));
 *     front_settle();                                     c->status is GRPC_OK
 */
#ifndef SYNOD_TESTS_SUPPORT_TEST_API_H
#define SYNOD_TESTS_SUPPORT_TEST_API_H

#include "kv/api/api.h"
#include "tests/support/test_replica.h"

struct ProtobufCMessageDescriptor;

enum { FRONT_OPEN = -1 };

/* Requests of streams, as in api_make.h. */
#define API_WATCH(from, ...)                                                                       \
    API_WATCH_DO(CREATE, .create_request = API_NEW(WatchCreateRequest, watch_create_request,       \
                                                   .key = API_DATA(from), __VA_ARGS__))
#define API_WATCH_CANCEL(id)                                                                       \
    API_WATCH_DO(CANCEL, .cancel_request =                                                         \
                             API_NEW(WatchCancelRequest, watch_cancel_request, .watch_id = (id)))
#define API_WATCH_PROGRESS                                                                         \
    API_WATCH_DO(PROGRESS,                                                                         \
                 .progress_request = API_NEW(WatchProgressRequest, watch_progress_request))
#define API_WATCH_DO(what, ...)                                                                    \
    API_NEW(WatchRequest, watch_request,                                                           \
            .request_union_case = API__WATCH_REQUEST__REQUEST_UNION_##what##_REQUEST, __VA_ARGS__)
#define API_KEEP_ALIVE(lease)                                                                      \
    API_NEW(LeaseKeepAliveRequest, lease_keep_alive_request, .id = (lease))

/* As the client sees it. Lives until front_end. */
struct front_call {
    uint32_t id;
    int status; /* enum grpc_status, or FRONT_OPEN */
    char text[512];
    uint32_t count;      /* of answers */
    struct list answers; /* not taken yet */
};

struct test_api {
    struct api_options options;
    struct api *api;
    struct api_connection connection;
    struct grpc *client; /* its windows are 64 KiB */
    /* For the test to set. */
    bool stalled;                  /* the engine chooses nothing */
    bool reads_stalled;            /* it confirms no read */
    uint64_t timeout_us;           /* of new calls */
    bool hashes_stalled;           /* no password is hashed */
    struct api_password *hashing;  /* the one that waits for that, or NULL */
    struct grpc_metadata metadata; /* of new calls; no name: none */
};

extern struct test_api front;

void front_make(uint32_t nodes);
void front_start(void);           /* this node leads */
void front_connect(void);         /* in place of front_start, for a node that has started */
void front_end(void);             /* ASSERTs that the calls have left nothing behind */
int front_teardown(void **state); /* the same, for TEST_FIXTURE */

/* A request is a pointer to a generated struct; NULL half-closes. A call that has ended is legal.
 */
struct front_call *front_open(const char *path);
void front_send(struct front_call *call, const void *request);
struct front_call *front_unary(const char *path, const void *request);

/* Sends a request of HTTP/1.1 on a connection of its own: a POST, or a GET if `body` is NULL.
 * Returns as much of the response as comes without time passing. It lives until front_end. */
const char *front_http(const char *path, const char *body);

/* One turn as in a server, with the disk's work; whether another is due now. */
bool front_turn(void);
void front_settle(void);
void front_pass(uint64_t us); /* and settles */

/* The oldest answer not taken yet, decoded; NULL: none. */
const void *front_take(struct front_call *call, const struct ProtobufCMessageDescriptor *type);

#endif
