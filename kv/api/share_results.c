/*
 * share_results.c - applies kv/admission/result_gate.h to calls and connections: see api_share.h.
 */
#include "kv/api/api_internal.h"
#include "kv/api/api_share.h"
#include "kv/replica/replica_backlog.h"
#include "kv/state/footprint.h"

enum {
    REVIEW_US = 1000 * 1000,
    STALLED_S = 30, /* Buffers hide the progress of a slow reader for many seconds. */
};

static struct result_account *account_at(struct list_node *node)
{
    return &list_entry(node, struct api_flow, node)->results;
}

/* Returns the size of the encoded responses that the client has yet to read. */
static size_t unread_bytes(const struct api_connection *c)
{
    return c->grpc == NULL ? 0 : grpc_queued(c->grpc) + c->answers;
}

static bool backed_up(struct result_account *account)
{
    const struct api_connection *c = container_of(account, struct api_flow, results)->connection;
    const size_t unread = unread_bytes(c);
    return unread > 0 && c->api->bytes + 4 * unread > api_bytes_max(c->api);
}

void api_results_init(struct api *a)
{
    struct api_share *s = &a->share;
    s->results =
        (struct result_gate) {.budget = &s->budget,
                              .share = &s->accounts,
                              .backed_up = backed_up,
                              .stalled_s_max =
                                  a->options.stalled_s != 0 ? a->options.stalled_s : STALLED_S};
}

int api_write(struct api_call *call, const struct ProtobufCMessage *request)
{
    struct api *a = call->api;
    struct result_ticket *t = &call->share.result;
    /* A method that makes requests of its own, such as Lock, sends none of their results. */
    t->result_bytes = call->answer == NULL ? footprint_of_result(call->tag, request) : 0;
    t->request_bytes = (uint32_t) call->message->size;
    if (t->result_bytes == 0 ||
        result_gate_enter(&a->share.results, &call->share.flow->results, t)) {
        return api_submit(call);
    }
    replica_mark(a->replica, MARK_MEMORY_RESULT_WAITS);
    ASSERT(call->tag < 8);
    call->connection->held_tags |= (uint8_t) (1U << call->tag);
    /* Flow control cannot stop the headers of further calls. Closing a connection for its held
     * writes would lose the responses of its applied writes. */
    api_connection_count(call->connection);
    const bool overflows = a->share.results.held_bytes > a->share.budget.held &&
                           result_gate_crowded(&a->share.results, t->account);
    if (overflows || a->bytes > api_bytes_max(a) / 8 * 7) {
        a->share.refused_bytes++;
        fair_count(&call->share.flow->account, FAIR_REFUSED, 1);
        return ERR_TOO_MANY_REQUESTS;
    }
    return OK;
}

static void begin(struct result_ticket *t)
{
    struct api_call *call = container_of(t, struct api_call, share.result);
    struct api *a = call->api;
    /* A call that has waited for other responses gets a new request timeout. One that has waited
     * for a leader does not. */
    const bool in_time =
        a->lost_us == UINT64_MAX ? api_keep_deadline(call) : a->node.clock_us < call->deadline_us;
    const int err = in_time && !api_given_up(call) ? api_submit(call) : api_share_expired(a);
    api_mark_dirty(call->connection); /* for api_results_resume */
    if (err != OK) {
        api_fail(call, err);
    }
}

/* Before its request has come, only the method of a call tells whether it may have to be held. */
static bool is_like_a_held_write(const void *user)
{
    const struct api_call *call = user;
    return call->tag < 8 && (call->connection->held_tags >> call->tag & 1) != 0;
}

void api_results_resume(struct api_connection *c)
{
    struct result_gate *g = &c->api->share.results;
    if (c->held_tags == 0) {
        return;
    }
    bool holds = false;
    bool crowded = false;
    LIST_FOR_EACH(&c->flows, node) {
        struct result_account *account = account_at(node);
        for (struct result_ticket *t; (t = result_gate_overdraw(g, account)) != NULL;) {
            begin(t);
        }
        result_gate_offer(g, account);
        holds = holds || account->held_bytes > 0;
        crowded = crowded || result_gate_crowded(g, account);
    }
    c->held_tags = holds ? c->held_tags : 0;
    if (c->grpc != NULL && grpc_defer(c->grpc, crowded ? is_like_a_held_write : NULL) && crowded) {
        replica_mark(c->api->replica, MARK_MEMORY_WINDOW_WITHHELD);
    }
}

void api_results_progress(struct api_connection *c)
{
    LIST_FOR_EACH(&c->flows, node) {
        account_at(node)->stalled_s = 0;
    }
}

/* Reviews are counted, and not the time, so a node that was paused blames no client. */
static void review(struct api_connection *c)
{
    const bool unread = c->large_bytes + unread_bytes(c) > 0;
    const bool own_fault = c->feeds.pages == 0 && !read_gate_closed(&c->api->share.gate, &c->gate);
    if ((c->grpc != NULL && grpc_progressed(c->grpc)) || !unread || !own_fault) {
        api_results_progress(c);
        return;
    }
    LIST_FOR_EACH(&c->flows, node) {
        account_at(node)->stalled_s++;
    }
}

static uint64_t review_at_us(const struct api_share *s)
{
    return s->results.count > 0 || s->results.held_bytes > 0 ? s->review_us : UINT64_MAX;
}

void api_results_work(struct api *a)
{
    struct api_share *s = &a->share;
    while (result_gate_due(&s->results)) {
        struct result_ticket *t = result_gate_next(&s->results);
        if (t != NULL) {
            begin(t);
        }
    }
    if (a->node.now_us >= review_at_us(s)) {
        s->review_us = a->node.now_us + REVIEW_US;
        s->reviewed = true;
        LIST_FOR_EACH(&a->connections, node) {
            review(container_of(node, struct api_connection, node));
        }
    }
}

uint64_t api_results_deadline(const struct api *a)
{
    return result_gate_due(&a->share.results) ? 0 : review_at_us(&a->share);
}

struct api_connection *api_results_stalled(struct api *a)
{
    ASSERT(a->share.reviewed);
    LIST_FOR_EACH(&a->connections, link) {
        struct api_connection *c = container_of(link, struct api_connection, node);
        LIST_FOR_EACH(&c->flows, node) {
            if (result_gate_evicts(&a->share.results, account_at(node))) {
                replica_mark(a->replica, MARK_MEMORY_READER_CLOSED);
                return c;
            }
        }
    }
    a->share.reviewed = false;
    return NULL;
}
