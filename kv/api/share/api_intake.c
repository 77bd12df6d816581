/*
 * api_intake.c - see api_intake.h.
 */
#include "kv/api/share/api_intake.h"

#include "kv/api/api_internal.h"

void api_intake_init(struct api *a)
{
    list_init(&a->intake.inflating);
    a->options.grpc.inflate_budget = &a->intake.inflate_budget;
}

void api_intake_tick(struct api *a)
{
    a->intake.inflate_budget = INTAKE_INFLATE_BYTES;
}

/* The first connection keeps its place until its message is done, so no other is half inflated. */
static void inflate_work(struct api_intake *in)
{
    while (!list_empty(&in->inflating) && in->inflate_budget > 0) {
        struct api_connection *c =
            list_entry(list_first(&in->inflating), struct api_connection, intake.inflating);
        bool done = false;
        api_connection_took(c, grpc_inflate(c->grpc, &done));
        if (done) {
            list_remove(&c->intake.inflating);
            api_intake_fed(c);
        }
    }
}

void api_intake_work(struct api *a)
{
    inflate_work(&a->intake);
}

uint64_t api_intake_deadline(const struct api *a)
{
    return list_empty(&a->intake.inflating) ? UINT64_MAX : 0;
}

void api_intake_fed(struct api_connection *c)
{
    if (c->grpc != NULL && grpc_inflating(c->grpc) && !list_node_linked(&c->intake.inflating)) {
        list_push_back(&c->api->intake.inflating, &c->intake.inflating);
    }
}

void api_intake_disconnect(struct api_connection *c)
{
    if (list_node_linked(&c->intake.inflating)) {
        list_remove(&c->intake.inflating);
    }
}

bool api_intake_paused(const struct api_connection *c)
{
    return list_node_linked(&c->intake.inflating);
}
