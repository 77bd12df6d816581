/*
 * api_node.c - what every part of the API may use: the node, its calls by id, and their deadlines.
 */
#include "kv/api/api_internal.h"
#include "proto/rpc.pb-c.h"

struct replica *api_replica(const struct api *a)
{
    return a->replica;
}

const struct api_options *api_options(const struct api *a)
{
    return &a->options;
}

const struct api_node *api_node(const struct api *a)
{
    return &a->node;
}

struct api_services *api_services(struct api *a)
{
    return &a->services;
}

const struct api_tally *api_tallies(const struct api *a, uint32_t *ret_count)
{
    *ret_count = a->tallies_count;
    return a->tallies;
}

struct arena *api_arena(struct api *a)
{
    return &a->arena;
}

uint64_t api_new_id(struct api *a)
{
    return a->next_id++;
}

int api_route_add(struct api_call *call, uint64_t id)
{
    return map_put(&call->api->calls, id, call);
}

void api_route_remove(struct api *a, uint64_t id)
{
    void *removed = map_remove(&a->calls, id);
    ASSERT(removed != NULL);
}

struct api_call *api_find_call(const struct api *a, uint64_t id)
{
    return map_get(&a->calls, id);
}

/* Clients take a node with a lower term for stale. A ballot of Basic Paxos says nothing about that,
 * so all its nodes report the last epoch of their configuration, which no ballot exceeds (C3). */
static uint64_t header_term(const struct consensus_status *c)
{
    return c->engine == ENGINE_PAXOS ? epoch_first(c->configuration + 1) - 1 : u64_max(c->epoch, 1);
}

void api_status(struct api *a, struct replica_status *ret_status)
{
    replica_status(a->replica, ret_status);
    a->node.epoch = header_term(&ret_status->consensus);
    a->node.cluster_id = ret_status->cluster_id;
    a->node.self = ret_status->consensus.self;
    const struct member_attributes *own =
        configuration_member(replica_members(a->replica), a->node.self);
    a->node.learner = own != NULL && own->suffrage == SUFFRAGE_LEARNER;
}

void api_header(const struct api *a, struct Api__ResponseHeader *header)
{
    if (header != NULL) {
        header->cluster_id = a->node.cluster_id;
        header->member_id = a->node.self;
        header->raft_term = a->node.epoch;
    }
}

void api_mark_dirty(struct api_connection *c)
{
    if (!list_node_linked(&c->dirty)) {
        list_push_back(&c->api->dirty, &c->dirty);
    }
}

struct api_connection *api_next_dirty(struct api *a)
{
    struct list_node *node = list_pop_front(&a->dirty);
    return node == NULL ? NULL : container_of(node, struct api_connection, dirty);
}

bool api_one_dirty(const struct api *a)
{
    return !list_empty(&a->dirty) && list_first(&a->dirty) == list_last(&a->dirty);
}

void api_set_deadline(struct api_call *call, uint64_t timeout_us)
{
    call->deadline_us =
        call->api->node.clock_us + u64_min(timeout_us, call->api->options.request_timeout_us);
}

bool api_keep_deadline(struct api_call *call)
{
    const uint64_t used_us = call->api->node.clock_us - call->began_us;
    api_set_deadline(call, call->timeout_us - u64_min(used_us, call->timeout_us));
    return used_us < call->timeout_us;
}

bool api_given_up(const struct api_call *call)
{
    return call->connection->abandoned ||
           call->api->node.clock_us - call->began_us >= call->timeout_us;
}
