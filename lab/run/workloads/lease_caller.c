/*
 * lease_caller.c - see lease_caller.h.
 */
#include "lab/run/workloads/lease_caller.h"

#include "base/assert.h"
#include "kv/state/request.h"
#include "lab/run/workloads/workload.h"
#include "lab/support/api_make.h"
#include "lab/support/ask.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

void lease_caller_send(struct run *r, struct lease_caller *c, uint8_t tag, const void *request)
{
    struct rng beat;
    rng_init(&beat, r->scenario->seed ^ run_now(r) / BEAT_US);
    buf_clear(&r->request);
    int err = pb_pack(request, &r->request);
    ASSERT(err == OK);
    c->tag = tag;
    c->wake_us = run_now(r) + r->scenario->timeout_us + PATIENCE_US;
    run_count(r, COUNT_CALLS);
    r->world->ops->call(r->world, &(struct run_call) {.client = RUN_HOLDERS_FIRST + c->number,
                                                      .node = run_any_node(r, &beat),
                                                      .bound = true,
                                                      .writes = request_is_command(tag),
                                                      .current = true,
                                                      .caller = run_root(r),
                                                      .tag = tag,
                                                      .request = buf_bytes(&r->request),
                                                      .timeout_us = r->scenario->timeout_us});
}

void lease_caller_attach(struct run *r, struct lease_caller *c, uint32_t k, int64_t lease)
{
    char text[STORED_KEY_SIZE];
    c->key = (struct run_key) {KEY_LEASED, c->number * HOLDER_KEYS + k};
    c->put = ++r->values->last;
    struct bytes key = run_stored_key(r, text, c->key);
    struct bytes value = run_value_text(r, &r->values->texts[0], c->key, c->put);
    const struct ledger_request put = {.key = run_ledger_key(r, c->key), .lease = lease};
    ledger_send_put(r->ledger->checker, c->put, &put);
    lease_caller_send(r, c, TAG_TXN,
                      API_TXN(API_IF(API_COMPARE(key, MOD, EQUAL, c->mods[k])),
                              API_THEN(API_OP(API_PUT(key, value, .lease = lease))),
                              API_ELSE(API_OP(API_RANGE(key)))));
}

int64_t lease_caller_attached(struct run *r, struct lease_caller *c,
                              const ProtobufCMessage *response, int64_t attached[HOLDER_KEYS])
{
    const struct witness who = c->heard;
    uint32_t k = c->key.number % HOLDER_KEYS;
    struct told told;
    told_of(response, &told);
    const struct ledger_cell at = {told.revision, run_ledger_key(r, c->key)};
    if (!run_ledger_has(r, at.revision, who)) {
        return 0;
    }
    c->mods[k] = told.succeeded ? at.revision : told.keys[0].mod;
    if (told.succeeded) {
        attached[k] = at.revision;
        ledger_acknowledge(r->ledger->checker, at, c->put, who);
        return at.revision;
    }
    if (r->world->unmanaged) { /* A script may evict a node's session, which is K2's exception. */
        ledger_refuse_put(r->ledger->checker, c->put, who);
    }
    run_ledger_show(r, at, told.keys[0].kv, who);
    return at.revision;
}
