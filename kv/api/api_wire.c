/*
 * api_wire.c - the one place where a call meets the protocol of its connection: gRPC, or else the
 * JSON gateway, which has one call at a time and acts when it is asked for output.
 */
#include "base/mem.h"
#include "kv/api/api_internal.h"
#include "kv/api/http/api_gateway.h"

/* A call that is gone was removed by on_end. What is left to fail is the output limit, which ends
 * the connection. */
void api_wire_reply(struct api_connection *c, uint32_t call, struct blob *message)
{
    if (c->grpc != NULL) {
        ERR_IGNORE(grpc_reply(c->grpc, call, message));
    } else {
        c->gateway->reply = blob_ref(message);
    }
}

void api_wire_finish(struct api_connection *c, uint32_t call, int status, const char *text)
{
    if (c->grpc != NULL) {
        ERR_IGNORE(grpc_finish(c->grpc, call, status, text)); /* as above */
    } else {
        c->gateway->status = status;
        c->gateway->error = text == NULL ? NULL : xstrdup(text);
    }
}

void api_wire_pull(struct api_connection *c, uint32_t call)
{
    if (c->grpc != NULL) {
        grpc_pull(c->grpc, call);
    } else {
        c->gateway->more = true;
    }
}

/* The gateway sees by itself that a call ends inside a message. */
void api_wire_cancel(struct api_connection *c, uint32_t call)
{
    if (c->grpc != NULL) {
        grpc_cancel(c->grpc, call);
    }
}

void api_wire_hold(struct api_connection *c, uint32_t call, bool held)
{
    if (c->grpc != NULL) {
        grpc_hold(c->grpc, call, held);
    } else if (c->gateway->held != held) {
        c->gateway->held = held;
        api_mark_dirty(c);
    }
}

void api_wire_set_user(struct api_connection *c, uint32_t call, struct api_call *user)
{
    if (c->grpc != NULL) {
        grpc_call_set_user(c->grpc, call, user);
    } else {
        c->gateway->call = user;
    }
}

struct api_call *api_wire_user(const struct api_connection *c, uint32_t call)
{
    return c->grpc != NULL ? grpc_call_user(c->grpc, call) : c->gateway->call;
}

void api_wire_lasting(struct api_connection *c)
{
    if (c->grpc != NULL) {
        grpc_make_room(c->grpc, c->streams);
    } else {
        c->gateway->lasting = true;
    }
}
