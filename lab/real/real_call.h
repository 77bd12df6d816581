/*
 * real_call.h - calls of a run's clients to real nodes, by the client library (tools/client).
 *
 * Each client has a connection to each node. With the chance `retry` a call that is not bound to
 * its node goes by a client of the library that repeats it at other nodes, under the name of its
 * session; else it is sent once. Loop thread only.
 */
#ifndef SYNOD_LAB_REAL_REAL_CALL_H
#define SYNOD_LAB_REAL_REAL_CALL_H

#include "base/buf.h"
#include "base/err.h"
#include "lab/real/evidence/timeline.h"
#include "lab/run/run.h"
#include "net/tls/tls_channel.h"

struct client;
struct client_result;
struct uv_loop_s;
struct real_calls;

struct real_calls_options {
    const struct scenario *scenario;
    const char *const *endpoints; /* "host:port" by node - 1; copied */
    struct tls_files tls;
    const char *user; /* If this is NULL, the clients do not log in. */
    const char *password;
    /* The store need not be Synod, so only an error that rejects the request itself proves that a
     * write that was sent is not applied. */
    bool foreign;
    void (*on_answer)(void *ctx, uint32_t client, const struct run_answer *answer);
    /* It sees each request, answer and failure, without a time. May be NULL. */
    void (*on_message)(void *ctx, struct timeline_entry entry);
    void *ctx;
};

/* Errors: ERR_INVALID (an endpoint), with a line. */
MUST_USE int real_calls_new(struct uv_loop_s *loop, const struct real_calls_options *options,
                            struct real_calls **ret_calls, struct buf *error);
/* on_answer comes once, from the loop. */
void real_calls_begin(struct real_calls *calls, const struct run_call *call);
/* on_answer does not come any more. */
void real_calls_cancel(struct real_calls *calls, uint32_t client);
uint32_t real_calls_node(const struct real_calls *calls, uint32_t client); /* see waits_at */
/* Lends a client's connections and login, for a stream beside its calls. */
struct client *real_calls_client(struct real_calls *calls, uint32_t client);
void real_calls_close(struct real_calls *calls); /* later turns of the loop close what is open */

/* What a ConfigurationResponse says, without the members. */
struct run_configuration real_calls_configuration(const struct ProtobufCMessage *response);

/* Decodes a message of a Watch stream, and reports it to the run. */
void real_calls_watched(struct run *run, uint32_t stream, const struct client_result *result);

#endif
