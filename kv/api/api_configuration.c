/*
 * api_configuration.c - synod.Configuration: Get and Change.
 */
#include "kv/api/api_internal.h"
#include "proto/configuration.pb-c.h"
#include "proto/pb.h"

static int submit(struct api_call *call, struct change change)
{
    const struct replica_change_args args = {
        .call = call->id,
        .deadline_us = call->deadline_us,
        .change = change,
    };
    int err = replica_change(call->api->replica, &args);

    if (err == OK) {
        api_submitted(call);
    }
    return err;
}

static int configuration_get(struct api_call *call, struct bytes in)
{
    (void) in; /* ConfigurationRequest has no fields */
    return submit(call, (struct change){0});
}

static int configuration_change(struct api_call *call, struct bytes in)
{
    struct ProtobufCMessage *message;
    int err = pb_unpack(&api__change_request__descriptor, in, &call->api->arena, &message);
    if (err != OK) {
        return err;
    }
    const Api__ChangeRequest *request = (const Api__ChangeRequest *) message;
    const struct engine_ops *engine = engine_by_name(request->engine);
    if (engine == NULL || request->id == 0) {
        api_finish(call, GRPC_INVALID_ARGUMENT,
                   "synod: a change needs an engine that this node knows, and an id that is not 0");
        return OK;
    }
    if (request->from >= CONFIGURATION_NUMBER_MAX) {
        api_finish(call, GRPC_OUT_OF_RANGE,
                   "synod: no configuration can follow this one: their numbers are used up");
        return OK;
    }
    return submit(call, (struct change){.id = request->id,
                                        .from = request->from,
                                        .engine = engine_number(engine)});
}

void api_answer_configuration(struct api_call *call, const struct replica_reply *reply)
{
    Api__ConfigurationResponse response = API__CONFIGURATION_RESPONSE__INIT;
    response.number = reply->configuration.number;
    response.engine = (char *) (uintptr_t) engine_name(engine_by_id(reply->configuration.engine));
    response.index = reply->configuration.index;
    response.superseded = reply->err == ERR_SUPERSEDED;
    api_answer(call, NULL, &response.base);
}

const struct api_method api_configuration_methods[] = {
    {"/synod.Configuration/Get", configuration_get, 0},
    {"/synod.Configuration/Change", configuration_change, 0},
    {NULL, NULL, 0},
};
