/*
 * cli_top_ask.c - what `synod top` asks: a Look of each member every second, and the list in view.
 */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#include "base/mem.h"
#include "consensus/message.h"
#include "tools/cli/cli_range.h"
#include "tools/cli/top/cli_top_internal.h"
#include "kv/why/why.h"
#include "net/http/grpc.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"

enum {
    ROUND_MS = 1000,
    ROUND_WAIT_MS = 400, /* for the slowest node; after ROUND_MS more, its last view is void */
    RETRIES_MAX = 2,
    BUCKETS_MAX = 64,
    FOLLOW_MS = 2000,
    FOLLOW_KEYS_MAX = 10000,
    FOLLOW_LEASES_MAX = 1000,
    FOLLOW_BYTES_MAX = 256 * 1024,
    ANSWER_MAX = 8 * 1024 * 1024,
    ARENA_CHUNK = 16 * 1024,
    ARENA_MAX = 8 * ANSWER_MAX,
};

/* `message` NULL: it has no fields. */
static uint64_t call(struct top_node *n, struct client_request request,
                     const ProtobufCMessage *message)
{
    request.message = message == NULL ? blob_new(0) : pb_blob(message);
    request.timeout_ms = n->top->cli->timeout_ms;
    request.once = true;
    const uint64_t id = client_call(n->client, &request);
    blob_unref(request.message);
    return id;
}

static bool is_given(const struct top_node *n)
{
    return n < n->top->nodes + n->top->cli->endpoints_count;
}

/* Whether it answers, and is not the second way to a node. */
static bool speaks(struct top_node *n)
{
    return n->view != NULL && top_node_of(n->top, n->view->known->node) == n;
}

/* One for each slot. `trusted`: only the views of such nodes count. */
static struct why_views views_of(struct top *t, bool trusted)
{
    struct why_views views = {.count = CLIENT_ENDPOINTS_MAX,
                              .utc_offset_s = t->cli->env->utc_offset_s};
    FOR_NODES(t, n) {
        if (n->view != NULL && (n->trusted || !trusted)) {
            views.at[n - t->nodes] = (struct why_view){n->view->status, n->view->known};
        }
    }
    return views;
}

/* ---- The list ---- */

static void list_clear(struct top_list *l)
{
    for (const struct top_answer *a = l->at; a < l->at + l->count; a++) {
        if (a->call != 0) {
            client_cancel(a->node->client, a->call);
        }
    }
    arena_release(&l->arena);
    *l = (struct top_list){0};
    arena_init(&l->arena, ARENA_CHUNK, ARENA_MAX);
}

/* Whether a call is under way at this node; NULL: at any. */
static bool list_waits(const struct top_list *l, const struct top_node *n)
{
    bool waits = false;
    for (const struct top_answer *a = l->at; a < l->at + l->count; a++) {
        waits = waits || (a->call != 0 && (n == NULL || a->node == n));
    }
    return waits;
}

static void on_answer(void *ctx, const struct client_result *result)
{
    struct top_answer *a = ctx;
    struct top *t = a->top;
    struct top_list *l = &t->coming;
    a->call = 0;
    a->message = cli_unpack_to(result, a->type, &l->arena);
    if (t->view == TOP_KEYS && result->status == GRPC_RESOURCE_EXHAUSTED && t->thrift < 2) {
        t->thrift++;
        list_clear(l);
    } else if (a->message == NULL) {
        l->error = arena_strdup(&l->arena, *result->text ? result->text : "malformed response");
        l->stays = l->stays || cli_is_final(result);
    } else {
        l->stays = l->stays || result->message->size > FOLLOW_BYTES_MAX;
    }
    uv_stop(t->loop);
}

static void ask(struct top_node *n, const char *path, const ProtobufCMessage *request,
                const ProtobufCMessageDescriptor *type)
{
    struct top_answer *a = &n->top->coming.at[n->top->coming.count++];
    *a = (struct top_answer){n->top, n, .member = n->view->known->node, .type = type};
    a->call =
        call(n, (struct client_request){.path = path, .on_done = on_answer, .ctx = a}, request);
}

/* \xNN stands for a byte. */
static struct bytes typed_bytes(const char *text, struct arena *arena)
{
    uint8_t *bytes = arena_alloc(arena, strlen(text));
    size_t size = 0;
    while (*text != '\0') {
        const bool hex =
            strncmp(text, "\\x", 2) == 0 && strspn(text + 2, "0123456789abcdefABCDEF") >= 2;
        bytes[size++] = (uint8_t) (hex ? strtol((char[]){text[2], text[3], 0}, NULL, 16) : *text);
        text += hex ? 4 : 1;
    }
    return bytes_of(bytes, size);
}

/* The read is serializable, so it needs no quorum. */
static void ask_keys(struct top *t, struct top_node *n)
{
    Api__RangeRequest request = API__RANGE_REQUEST__INIT;
    struct cli_range range = {.key = typed_bytes(t->prefix, &t->cli->arena), .prefix = true};
    ERR_IGNORE(cli_range_apply(&range, &t->cli->arena)); /* a prefix alone is valid */
    if (t->view == TOP_KEY) {
        range = (struct cli_range){.key = blob_bytes(t->key)};
    } else if (t->page > 0) {
        range.key = blob_bytes(t->starts[t->page]);
    }
    request.key = PB_DATA(range.key);
    request.range_end = PB_DATA(range.end);
    request.limit = t->thrift < 2 ? TOP_PAGE : 1;
    request.keys_only = t->thrift > 0;
    request.serializable = true;
    ask(n, CLIENT_RANGE, &request.base, &api__range_response__descriptor);
}

static void ask_lease(struct top_node *n, int64_t id)
{
    Api__LeaseTimeToLiveRequest request = API__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    request.id = id;
    request.keys = n->top->view == TOP_LEASE;
    ask(n, CLIENT_LEASE_TTL, &request.base, &api__lease_time_to_live_response__descriptor);
}

static void list_begin(struct top *t)
{
    const struct why_views views = views_of(t, true);
    const struct why_quorum q = why_quorum(&views);
    if (q.witness == NULL) {
        t->coming.error =
            "no node in --endpoints responds, and without TLS another might be an impostor that "
            "wants your password; specify one that is running";
        return;
    }
    struct top_node *witness = t->nodes + (q.witness - views.at);
    t->coming.served = q.serves;
    if (top_tab(t) == TOP_KEYS) {
        ask_keys(t, witness);
    } else if (t->view == TOP_WATCHES) {
        FOR_NODES(t, n) {
            if (n->trusted && speaks(n)) {
                ask(n, CLIENT_WATCHERS, NULL, &api__watchers_response__descriptor);
            }
        }
    } else if (!q.serves) {
        t->coming.error = "leases can be read only with a quorum";
    } else if (t->view == TOP_LEASE) {
        ask_lease(witness, t->lease);
    } else {
        ask(witness, CLIENT_LEASE_LIST, NULL, &api__lease_leases_response__descriptor);
    }
}

static int by_id(const void *a, const void *b)
{
    const uint64_t x = (uint64_t) (*(Api__LeaseStatus *const *) a)->id;
    const uint64_t y = (uint64_t) (*(Api__LeaseStatus *const *) b)->id;
    return (x > y) - (x < y);
}

/* Acts on the first answer, which may ask for more. */
static void list_go_on(struct top *t, struct top_list *l)
{
    const size_t first = (size_t) t->page * TOP_PAGE;
    if (t->view == TOP_KEYS) {
        const Api__RangeResponse *r = l->at[0].message;
        l->stays = l->stays || t->thrift > 0 || r->count > FOLLOW_KEYS_MAX;
        l->more = r->more && r->n_kvs > 0 && t->page + 1 < TOP_PAGES_MAX;
        if (l->more) {
            const ProtobufCBinaryData last = r->kvs[r->n_kvs - 1]->key;
            blob_unref(t->starts[t->page + 1]);
            struct blob *start = t->starts[t->page + 1] = blob_new(last.len + 1);
            *(uint8_t *) mempcpy(start->data, last.data, last.len) = '\0';
        }
    } else if (t->view == TOP_LEASES && l->at[0].node->view != NULL) {
        const Api__LeaseLeasesResponse *r = l->at[0].message;
        if (r->n_leases > 0) {
            qsort(r->leases, r->n_leases, sizeof *r->leases, by_id);
        }
        l->stays = r->n_leases > FOLLOW_LEASES_MAX;
        l->more = r->n_leases > first + TOP_PAGE;
        for (size_t i = first; i < u64_min(r->n_leases, first + TOP_PAGE); i++) {
            ask_lease(l->at[0].node, r->leases[i]->id);
        }
    }
}

static void list_step(struct top *t, uint64_t now_ms)
{
    struct top_list *l = &t->coming;
    const bool due =
        t->shown.ended_ms == 0 || (!t->shown.stays && now_ms >= t->shown.ended_ms + FOLLOW_MS);
    if (t->view != TOP_CLUSTER && due && l->count == 0) {
        list_begin(t);
    }
    if (l->count == 1 && l->at[0].message != NULL) {
        list_go_on(t, l);
    }
    if ((l->count > 0 || l->error != NULL) && !list_waits(l, NULL)) {
        const struct top_list old = t->shown;
        t->shown = *l;
        t->shown.ended_ms = now_ms;
        *l = old;
        list_clear(l);
        t->changed = true;
    }
}

void top_show(struct top *t, enum top_view view, uint32_t page)
{
    list_clear(&t->shown);
    list_clear(&t->coming);
    t->view = view;
    t->page = page;
    t->thrift = 0;
}

/* ---- The nodes ---- */

/* Nothing that the node has said is true any more. Another one gets the list's calls. */
static void node_lose(struct top_node *n, const char *error)
{
    (void) snprintf(n->error, sizeof n->error, "%s", error); /* a longer one is cut */
    n->view = n->before = NULL;
    n->trusted = false;
    if (list_waits(&n->top->coming, n)) {
        list_clear(&n->top->coming);
    }
}

static void node_hang_up(struct top_node *n, const char *error)
{
    node_lose(n, error);
    if (n->client != NULL) {
        client_close(n->client);
    }
    n->client = NULL;
    n->asked_ms = 0;
}

/* Errors: those of client_new; cli->error has the text. */
static int node_dial(struct top_node *n)
{
    struct client_options options = cli_client_options(n->top->cli);
    const char *endpoint = n->endpoint;
    options.endpoints = &endpoint;
    options.endpoints_count = 1;
    options.answer_max = ANSWER_MAX;
    options.on_unusable_tls = NULL; /* A note would garble the screen. */
    options.twin = n->client;
    FOR_NODES(n->top, other) {
        options.twin = options.twin != NULL ? options.twin : other->client;
    }
    buf_clear(&n->top->cli->error);
    return client_new(n->top->loop, &options, &n->client, &n->top->cli->error);
}

/* Replaces the node's client. The new one inherits its certificates. */
static void node_redial(struct top_node *n, const char *error)
{
    struct client *old = n->client;
    node_lose(n, error);
    if (node_dial(n) == OK) {
        client_close(old);
    }
}

static bool is_sound_tally(const Api__Tally *tally)
{
    return tally != NULL && tally->n_buckets <= BUCKETS_MAX;
}

/* All who read a view rely on this. */
static bool is_sound(const Api__NodeView *v)
{
    return v != NULL && v->status != NULL && v->status->header != NULL && v->known != NULL &&
           v->known->n_members <= NODES_MAX && v->figures != NULL &&
           is_sound_tally(v->figures->reads) && is_sound_tally(v->figures->writes) &&
           is_sound_tally(v->figures->log_syncs);
}

static void look(struct top_node *n);

static void on_look(void *ctx, const struct client_result *result)
{
    struct top_node *n = ctx;
    struct top *t = n->top;
    const Api__NodeView *v = NULL;
    if (result->outcome == CLIENT_OK) { /* the answer takes the memory of n->before */
        struct arena *arena = &n->arenas[n->turn ^= 1];
        arena_reset(arena);
        v = cli_unpack_to(result, &api__node_view__descriptor, arena);
    }
    n->asked_ms = 0;
    n->outcome = result->outcome;
    t->changed = t->changed || !t->round_open;
    if (n->as_user && result->outcome == CLIENT_REFUSED) {
        n->guest_only = true; /* a wrong password must not hide the cluster */
    } else if (result->status == GRPC_UNAVAILABLE && result->failure == CLIENT_FAILURE_OTHER &&
               result->outcome != CLIENT_TIMED_OUT && n->retries < RETRIES_MAX) {
        n->retries++; /* a full node may close a connection before it has read the request */
        look(n);
    } else if (result->outcome == CLIENT_TIMED_OUT) {
        node_redial(n, "no response in time"); /* TCP may take minutes to find a mended network */
    } else if (!is_sound(v)) {
        bool stranger = result->outcome == CLIENT_OK || result->status == GRPC_UNIMPLEMENTED;
        node_lose(n, stranger ? "this is not a Synod node" : result->text);
    } else {
        bool same = n->view != NULL && n->view->known->node == v->known->node &&
                    n->view->status->synod_incarnation == v->status->synod_incarnation &&
                    n->view->figures->clock_us < v->figures->clock_us;
        n->before = same ? n->view : NULL;
        n->view = v;
    }
    uv_stop(t->loop);
}

/* Whether a login would show the names of clients. It needs a quorum, which a Look does not. */
static bool wants_names(struct top_node *n)
{
    const struct why_views views = views_of(n->top, true);
    const Api__NodeLoad *load = n->view == NULL ? NULL : n->view->known->load;
    return load != NULL && load->n_clients > 0 && n->view->auth && n->trusted && !n->guest_only &&
           n->top->cli->login.user[0] != '\0' && why_quorum(&views).serves;
}

static void look(struct top_node *n)
{
    const bool as_user = wants_names(n);
    const struct client_request request = {.path = CLIENT_LOOK,
                                           .guest = !as_user,
                                           .public = as_user,
                                           .on_done = on_look,
                                           .ctx = n};
    if (n->client == NULL && node_dial(n) != OK) {
        struct cli *cli = n->top->cli;
        node_lose(n, cli_format(cli, "%.*s", (int) cli->error.size, (char *) cli->error.data));
    } else if (n->asked_ms == 0) {
        n->asked_ms = cli_now_ms();
        n->as_user = as_user;
        (void) call(n, request, NULL); /* only a hang-up cancels it */
    }
}

static void node_name(struct top_node *n, const char *endpoint)
{
    (void) snprintf(n->endpoint, sizeof n->endpoint, "%s", endpoint); /* a good one fits */
    n->outcome = CLIENT_OK;
    node_lose(n, "no response yet");
}

struct top_node *top_node_of(struct top *t, uint32_t member)
{
    FOR_NODES(t, n) {
        if (n->view != NULL && n->view->known->node == member) {
            return n;
        }
    }
    return NULL;
}

const Api__WhyResponse *top_why(struct top *t)
{
    const struct why_views views = views_of(t, false);
    return why_explain(&views, &t->cli->arena);
}

/* Through a tunnel, the address of a member may lead to another cluster. */
static void drop_strangers(struct top *t)
{
    bool named = false;
    FOR_NODES(t, n) {
        const uint64_t id = n->view == NULL ? 0 : n->view->status->header->cluster_id;
        if (id != 0 && !named && is_given(n)) {
            t->cluster_id = id;
            named = true;
        } else if (id != 0 && t->cluster_id != 0 && id != t->cluster_id) {
            node_lose(n, "this node belongs to another cluster");
        }
    }
}

/* Whether `teller` hears the member as which `n` answers, and has it at that address. */
static bool hears_at(const struct top_node *teller, const struct top_node *n)
{
    return cli_hears_at(teller->view->known, n->view->known->node, n->endpoint) &&
           teller->view->status->header->cluster_id == n->view->status->header->cluster_id;
}

/* The rule of cli_trusts. While no node of --endpoints answers, their last word holds. */
static void judge_trust(struct top *t)
{
    FOR_NODES(t, n) {
        bool judged = false;
        bool vouched = false;
        for (uint32_t i = 0; n->view != NULL && i < t->cli->endpoints_count; i++) {
            const struct top_node *g = &t->nodes[i];
            judged = judged || g->view != NULL;
            vouched = vouched || (g->view != NULL && hears_at(g, g) && hears_at(g, n));
        }
        n->trusted = t->cli->login.user[0] == '\0' || is_given(n) ||
                     client_speaks_tls(&t->cli->tls, n->endpoint) ||
                     (judged ? vouched : n->trusted);
    }
}

/* The slot with this endpoint; NULL: there is none. */
static struct top_node *node_at(struct top *t, const char *endpoint)
{
    FOR_NODES(t, n) {
        if (strcmp(n->endpoint, endpoint) == 0) {
            return n;
        }
    }
    return NULL;
}

/* Gives a slot to each member that has none, and frees those of former ones. True: one is new. */
static bool follow_members(struct top *t, const struct top_node *witness)
{
    const Api__ConfigurationResponse *known = witness->view->known;
    bool wanted[CLIENT_ENDPOINTS_MAX] = {false};
    bool added = false;
    for (size_t i = 0; i < known->n_members; i++) {
        const char *endpoint = cli_member_endpoint(t->cli, known->members[i], witness->endpoint);
        struct top_node *n = endpoint == NULL ? NULL : node_at(t, endpoint);
        const struct top_node *known_as = top_node_of(t, known->members[i]->id);
        bool given = known_as != NULL && is_given(known_as);
        if (endpoint != NULL && n == NULL && !given && (n = node_at(t, "")) != NULL) {
            node_name(n, endpoint);
            look(n);
            added = true;
        }
        if (n != NULL) {
            wanted[n - t->nodes] = true;
        }
    }
    for (uint32_t i = t->cli->endpoints_count; i < CLIENT_ENDPOINTS_MAX; i++) {
        if (!wanted[i]) {
            node_hang_up(&t->nodes[i], "");
            t->nodes[i].endpoint[0] = '\0';
        }
    }
    return added;
}

/* ---- Rounds ---- */

static const Api__Tally *tally_of(const Api__NodeView *v, enum top_series series)
{
    return series == TOP_SYNC_US                          ? v->figures->log_syncs
           : series == TOP_READS || series == TOP_READ_US ? v->figures->reads
                                                          : v->figures->writes;
}

static double total_of(const Api__NodeView *v, enum top_series series)
{
    const Api__Tally *tally = tally_of(v, series);
    return (double) (series == TOP_FAILED  ? tally->failed + v->figures->reads->failed
                     : series < TOP_FAILED ? tally->count - tally->failed
                                           : tally->sum_us);
}

/* Between the node's two views: of requests, how many in a second; of times, their sum. */
static double share_of(const struct top_node *n, enum top_series series)
{
    const double grown = total_of(n->view, series) - total_of(n->before, series);
    const uint64_t us = n->view->figures->clock_us - n->before->figures->clock_us;
    return series > TOP_FAILED ? grown : grown * 1e6 / (double) us;
}

double top_requests(const struct top_node *n)
{
    return n->before == NULL
               ? NAN
               : share_of(n, TOP_WRITES) + share_of(n, TOP_READS) + share_of(n, TOP_FAILED);
}

static double slower_than(const Api__Tally *tally, uint32_t us)
{
    double count = (double) tally->count;
    for (size_t i = 0; i < tally->n_buckets; i++) {
        const Api__Bucket *b = tally->buckets[i];
        count -= b->upto_us != 0 && b->upto_us <= us ? (double) b->count : 0;
    }
    return count;
}

/* How many of the last round took longer than `us`, at all nodes; with 0, how many there were. */
static double slower_ones(struct top *t, enum top_series series, uint32_t us)
{
    double count = 0;
    FOR_NODES(t, n) {
        if (n->before != NULL && speaks(n)) {
            count += slower_than(tally_of(n->view, series), us) -
                     slower_than(tally_of(n->before, series), us);
        }
    }
    return count;
}

/* Of all nodes together. The tail is the bound of a bucket, but none took longer than all did. */
static void sample(struct top *t, enum top_series series, struct top_sample *s)
{
    const double count = slower_ones(t, series, 0);
    double sum = NAN;
    double tail = INFINITY;
    FOR_NODES(t, n) {
        if (n->before == NULL || !speaks(n)) {
            continue;
        }
        const Api__Tally *tally = tally_of(n->view, series);
        sum = (isnan(sum) ? 0 : sum) + share_of(n, series);
        for (size_t i = 0; i < tally->n_buckets; i++) {
            const uint32_t us = tally->buckets[i]->upto_us;
            tail = us != 0 && us < tail && slower_ones(t, series, us) <= count / 100 ? us : tail;
        }
    }
    s->values[series] = series <= TOP_FAILED ? sum : count > 0 ? sum / count : NAN;
    s->tails[series] = series > TOP_FAILED && count > 0 ? fmin(tail, sum) : NAN;
}

static void round_end(struct top *t, uint64_t now_ms)
{
    FOR_NODES(t, n) {
        if (n->view != NULL && n->asked_ms != 0 && now_ms >= n->asked_ms + ROUND_MS) {
            node_lose(n, "no response in time");
        }
    }
    const Api__WhyResponse *why = top_why(t);
    struct top_sample *s = &t->history[t->rounds++ % TOP_HISTORY];
    for (enum top_series i = TOP_WRITES; i <= TOP_SYNC_US; i++) {
        sample(t, i, s);
    }
    s->outage = why != NULL && !why->serves;
    t->round_open = false;
    t->changed = true;
}

uint64_t top_step(struct top *t)
{
    const uint64_t now_ms = cli_now_ms();
    bool waits = false;
    drop_strangers(t);
    judge_trust(t);
    const Api__WhyResponse *why = top_why(t);
    if (why != NULL && follow_members(t, top_node_of(t, why->witness)) && t->round_open) {
        t->round_ms = now_ms; /* the new ones get their time */
    }
    FOR_NODES(t, n) {
        waits = waits || n->asked_ms >= t->round_ms;
    }
    if (t->round_open && (!waits || now_ms >= t->round_ms + ROUND_WAIT_MS)) {
        round_end(t, now_ms);
    } else if (!t->round_open && now_ms >= t->round_ms + ROUND_MS) {
        t->round_ms = now_ms;
        t->round_open = true;
        FOR_NODES(t, n) {
            n->retries = 0;
            if (n->endpoint[0] != '\0') {
                look(n);
            }
        }
    }
    if (t->rounds > 0 && why != NULL) { /* before, it does not know all members */
        list_step(t, now_ms);
    }
    return u64_max(t->round_ms + (t->round_open ? ROUND_WAIT_MS : ROUND_MS), now_ms) - now_ms;
}

int top_open(struct top *t)
{
    int err = OK;
    FOR_NODES(t, n) {
        n->top = t;
        arena_init(&n->arenas[0], ARENA_CHUNK, ANSWER_MAX);
        arena_init(&n->arenas[1], ARENA_CHUNK, ANSWER_MAX);
    }
    arena_init(&t->shown.arena, ARENA_CHUNK, ARENA_MAX);
    arena_init(&t->coming.arena, ARENA_CHUNK, ARENA_MAX);
    for (uint32_t i = 0; i < t->cli->endpoints_count && err == OK; i++) {
        node_name(&t->nodes[i], t->cli->endpoints[i]);
        err = node_dial(&t->nodes[i]);
    }
    return err == OK ? CLI_OK : cli_fail_error(t->cli, CLI_USAGE);
}

void top_close(struct top *t)
{
    top_show(t, TOP_CLUSTER, 0);
    FOR_NODES(t, n) {
        node_hang_up(n, "");
        arena_release(&n->arenas[0]);
        arena_release(&n->arenas[1]);
    }
    for (size_t i = 0; i < TOP_PAGES_MAX; i++) {
        blob_unref(t->starts[i]);
    }
    blob_unref(t->key);
}
