/*
 * run_user.c - users, whose rights change while they call, and what they may be answered (K9).
 *
 * Users ask for anything about the keys u0 to u3, as whoever they last logged in as. User 0 is the
 * administrator. All other clients are root, but for every second stream of watchers.
 */
#include "base/assert.h"
#include "kv/state/auth/auth.h"
#include "kv/state/session/session.h"
#include "lab/run/core/run_ledger.h"
#include "lab/run/workloads/workload.h"
#include "lab/scenario/timing/timing.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { DEPTH_MAX = 3, RANGES_OF_A_ROLE = 3 };

struct run_user {
    uint32_t number;
    struct rng rng;
    uint64_t wake_us;
    bool waits;
    struct run_call call; /* the last one */
    struct rights_ask ask;
    uint64_t since;     /* no state before this index may judge it */
    struct arena arena; /* of its request */
};

struct auth_users {
    struct workload workload;
    struct run_user at[SCENARIO_USERS_MAX];
};

/* What must hold. */

static void answered(struct workload *w, uint32_t index, const struct run_answer *answer)
{
    struct run *r = w->run;
    struct run_user *u = &((struct auth_users *) w)->at[index];
    struct rights_window window = {u->since, 0, INT64_MAX};
    int err = answer->err;
    if (err == OK && u->ask.tag == TAG_RANGE) {
        window.revision_min = ((const Api__RangeResponse *) answer->response)->header->revision;
        window.revision_max = window.revision_min;
    }
    /* A kept refusal may be that of an earlier login. */
    if (rights_is_refusal(err)
            ? !u->call.again
            : !run_unavailable(err) && err != ERR_SESSION_EXPIRED && err != ERR_NO_SPACE_QUOTA) {
        run_user_judge(r, window, &u->ask, rights_is_refusal(err) ? err : OK,
                       run_witness(WITNESS_CALL, r, answer->node));
    }
    u->waits = false;
    u->wake_us = run_now(r) + rng_between(&u->rng, 1, timing_of(r->scenario).election_us / 4);
    run_wake(r, u->wake_us);
}

/* Requests. Each draw is a statement, as C leaves the order within an initializer open (S1). */

#define KEEP(u, message) api_keep((message), &(u)->arena)
#define AUTH(u, Type, type, ...)                                                                   \
    KEEP(u, API_NEW(Auth##Type##Request, auth_##type##_request, __VA_ARGS__))

struct range {
    struct bytes key, end;
};

/* Mostly one key; else a range, which may be empty or open. */
static struct range any_range(struct rng *rng)
{
    struct range range = {.key = rights_probe((uint32_t) rng_between(rng, 1, RIGHTS_PROBES - 1))};
    if (rng_chance(rng, 1, 2)) {
        range.end = rights_probe((uint32_t) rng_below(rng, RIGHTS_PROBES));
    } else {
        range.key.size = 2;
    }
    return range;
}

/* A transaction writes once at most, so its events are in the order of the ledger. */
static void *any_op(struct run *r, struct run_user *u, uint32_t depth)
{
    struct range at = any_range(&u->rng);
    bool flag = rng_chance(&u->rng, 1, 3);
    int64_t lease = (int64_t) rng_below(&u->rng, RIGHTS_LEASES + 1);
    switch (rng_below(&u->rng, depth < DEPTH_MAX ? 7 : 5)) {
    case 0:
    case 1:
        return KEEP(u, API_RANGE(at.key, API_TO(at.end), .serializable = flag,
                                 .revision =
                                     rng_chance(&u->rng, 1, 8) ? r->values->revision_floor : 0));
    case 2:
    case 3:
        return KEEP(u, API_PUT(bytes_of(at.key.data, 2), "v", .prev_kv = flag, .lease = lease));
    case 4:
        return KEEP(u, API_DELETE(at.key, API_TO(at.end), .prev_kv = flag));
    default:
        break;
    }
    Api__TxnRequest *txn = KEEP(u, API_TXN(.n_compare = flag ? 1 : 0));
    Api__RequestOp **ops = arena_alloc(&u->arena, 2 * sizeof *ops);
    txn->compare = arena_alloc(&u->arena, sizeof *txn->compare);
    txn->compare[0] = KEEP(u, API_COMPARE(at.key, VERSION, EQUAL, 0, API_TO(at.end)));
    ops[0] = KEEP(u, API_OP(any_op(r, u, depth + 1)));
    ops[1] = KEEP(u, API_OP(any_op(r, u, depth + 1)));
    txn->success = &ops[0];
    txn->failure = &ops[1];
    txn->n_success = rng_below(&u->rng, 3) > 0 ? 1 : 0;
    txn->n_failure = rng_below(&u->rng, 2);
    return txn;
}

static void *any_lease_call(struct run_user *u)
{
    int64_t id = (int64_t) rng_between(&u->rng, 1, RIGHTS_LEASES);
    switch (rng_below(&u->rng, 8)) {
    case 0:
        return KEEP(u, API_REVOKE(id));
    case 1:
        return KEEP(u, API_NEW(LeaseLeasesRequest, lease_leases_request));
    case 2:
    case 3:
        return KEEP(u, API_TTL(id, .keys = rng_chance(&u->rng, 3, 4)));
    case 4:
    case 5:
        return KEEP(u, API_NEW(LeaseKeepAliveRequest, lease_keep_alive_request, .id = id));
    default:
        return KEEP(u, API_GRANT(id, 1));
    }
}

/* Root is added first, so that all clients know its number. It keeps its role. */
static void *any_change(struct run *r, struct run_user *u)
{
    static const uint8_t key[AUTH_KEY_SIZE];
    const struct rights_user *root = &rights_now(&r->ledger->rights)->users[0];
    uint32_t role_number = (uint32_t) rng_between(&u->rng, 1, RIGHTS_NAMES - 1);
    char *role = (char *) rights_name(role_number);
    char *user = (char *) rights_name((uint32_t) rng_between(&u->rng, 1, RIGHTS_NAMES - 1));
    char *top = (char *) rights_name(0);
    struct rng few; /* so that revokes meet grants */
    rng_init(&few,
             r->scenario->seed << 8 | role_number << 4 | rng_below(&u->rng, RANGES_OF_A_ROLE));
    struct range at = any_range(&few);
    uint64_t percent = rng_below(&u->rng, 100);
    if (!root->roles[0]) {
        return root->id == 0 ? AUTH(u, UserAdd, user_add, .name = top)
                             : AUTH(u, UserGrantRole, user_grant_role, .user = top, .role = top);
    }
    Api__Permission *perm = KEEP(u, API_NEW(Permission, permission, .key = PB_DATA(at.key),
                                            .range_end = PB_DATA(at.end)));
    perm->permtype = (Api__Permission__Type) u64_min(rng_below(&u->rng, 4), 2);
    /* clang-format off */
    return percent < 10 ? AUTH(u, Enable, enable, .synod_key = API_DATA(bytes_of(key, sizeof key)))
         : percent < 11 ? AUTH(u, Disable, disable)
         : percent < 23 ? AUTH(u, UserAdd, user_add, .name = user, .hashedpassword = user)
         : percent < 25 ? AUTH(u, UserDelete, user_delete, .name = user)
         : percent < 27 ? AUTH(u, UserChangePassword, user_change_password, .name = user,
                               .hashedpassword = role)
         : percent < 48 ? AUTH(u, UserGrantRole, user_grant_role, .user = user,
                               .role = percent == 27 ? top : role)
         : percent < 56 ? AUTH(u, UserRevokeRole, user_revoke_role, .name = user,
                               .role = percent < 51 ? top : role)
         : percent < 66 ? AUTH(u, RoleAdd, role_add, .name = role)
         : percent < 68 ? AUTH(u, RoleDelete, role_delete, .role = role)
         : percent < 92 ? AUTH(u, RoleGrantPermission, role_grant_permission, .name = role,
                               .perm = perm)
         : percent < 99 ? AUTH(u, RoleRevokePermission, role_revoke_permission, .role = role,
                               .key = perm->key, .range_end = perm->range_end)
                        : KEEP(u, API_COMPACT(1));
    /* clang-format on */
}

/* Calls. */

static void choose(struct run *r, struct run_user *u)
{
    uint64_t percent = rng_below(&u->rng, 100);
    struct request request = {0};
    arena_reset(&u->arena);
    const ProtobufCMessage *message = u->number == 0 || percent < 5 ? any_change(r, u)
                                      : percent < 30                ? any_lease_call(u)
                                                                    : any_op(r, u, 0);
    bool renews = message->descriptor == &api__lease_keep_alive_request__descriptor;
    u->call.tag = renews ? TAG_LEASE_RENEW : api_tag(message);
    u->call.request = api_bytes(message, &u->arena);
    u->ask.tag = renews ? TAG_LEASE_REVOKE : u->call.tag;
    ERR_IGNORE(request_decode(u->ask.tag, u->call.request, UINT32_MAX, &u->arena, &request));
    u->ask.message = message;
    u->call.writes = !request.read;
    u->call.local = request.serializable;
    u->call.node = run_any_node(r, &u->rng);
    u->since = r->world->ops->applied(r->world, u->call.local ? u->call.node : 0);
    u->call.sequence = 1;
    u->call.session = 0;
    /* So many sessions would push those of other clients out of a small table. */
    bool room = r->scenario->options[OPTION_SESSIONS] > scenario_ample_sessions(r->scenario);
    if (u->call.writes && !renews && room && rng_chance(&u->rng, 1, 8)) {
        u->call.session = SESSION_CLIENT_BIT | r->result->counts[COUNT_CALLS] << 16;
    }
}

static void run_user_turn(struct workload *all, uint32_t index)
{
    struct run *r = all->run;
    struct run_user *u = &((struct auth_users *) all)->at[index];
    if (u->waits) {
        r->world->ops->cancel(r->world, u->call.client);
    }
    u->waits = !r->stopping;
    u->wake_us = r->stopping ? UINT64_MAX : run_now(r) + r->scenario->timeout_us + PATIENCE_US;
    if (r->stopping) {
        return;
    }
    /* It asks for a kept answer, often as somebody else. */
    u->call.again = u->call.session != 0 && rng_chance(&u->rng, 1, 2);
    if (u->number == 0) {
        u->ask.caller = run_root(r);
    } else if (rng_chance(&u->rng, 1, u->call.again ? 2 : 10)) {
        u->ask.caller = run_login(r, &u->rng);
    }
    if (!u->call.again) {
        choose(r, u);
    }
    u->call.caller = u->ask.caller;
    run_count(r, COUNT_CALLS);
    r->world->ops->call(r->world, &u->call);
}

static void release(struct workload *w)
{
    for (uint32_t i = 0; i < w->run->scenario->users; i++) {
        arena_release(&((struct auth_users *) w)->at[i].arena);
    }
}

static const struct workload_ops OPS = {
    .name = "users",
    .first_client = RUN_USERS_FIRST,
    .clients_max = SCENARIO_USERS_MAX,
    .due = workload_timers_due,
    .turn = workload_timers_turn,
    .wake = run_user_turn,
    .answered = answered,
    .release = release,
};

struct workload *auth_users_new(struct run *r)
{
    if (r->scenario->users == 0) {
        return NULL;
    }
    struct auth_users *all = workload_new(r, &OPS, sizeof *all);
    for (uint32_t i = 0; i < r->scenario->users; i++) {
        struct run_user *u = &all->at[i];
        u->number = i;
        workload_add_timer(&all->workload, &u->wake_us);
        u->call =
            (struct run_call){.client = RUN_USERS_FIRST + i, .timeout_us = r->scenario->timeout_us};
        workload_seed(r, &u->rng, 0x75736572, i);
        arena_init(&u->arena, 1 << 12, SIZE_MAX / 4);
    }
    return &all->workload;
}
