/*
 * api_wire.c - the one place where a call meets the protocol of its connection.
 */
#include "kv/api/api_internal.h"

/* A call that is gone was removed by on_end. What is left to fail is the output limit, which ends
 * the connection. */
void api_wire_reply(struct api_connection *c, uint32_t call, struct blob *message)
{
    ERR_IGNORE(grpc_reply(c->grpc, call, message));
}

void api_wire_finish(struct api_connection *c, uint32_t call, int status, const char *text)
{
    ERR_IGNORE(grpc_finish(c->grpc, call, status, text)); /* as above */
}

void api_wire_pull(struct api_connection *c, uint32_t call)
{
    grpc_pull(c->grpc, call);
}

void api_wire_cancel(struct api_connection *c, uint32_t call)
{
    grpc_cancel(c->grpc, call);
}

void api_wire_hold(struct api_connection *c, uint32_t call, bool held)
{
    grpc_hold(c->grpc, call, held);
}

void api_wire_set_user(struct api_connection *c, uint32_t call, struct api_call *user)
{
    grpc_call_set_user(c->grpc, call, user);
}

struct api_call *api_wire_user(const struct api_connection *c, uint32_t call)
{
    return grpc_call_user(c->grpc, call);
}

void api_wire_lasting(struct api_connection *c)
{
    grpc_make_room(c->grpc, c->streams);
}
