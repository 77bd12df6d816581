/*
 * cli_lease.c - lease grant, revoke, ttl, list, keep-alive. They print the lines that scripts
 * expect of etcdctl. JSON has the names of the API's messages, which etcdctl changes.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/keys/lease_id.h"
#include "tools/cli/retry_reasons.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

#define LEASE "lease %016" PRIx64
#define OF_A_LEASE .group = "Leases and locks", .client = true

/* The decimal id from JSON is also a valid hexadecimal one, which another client may have chosen.
 * Only the cluster can tell which of the two the user means. Returns an exit code. */
static int check_spelling(struct cli *cli, int64_t id, uint64_t decimal)
{
    struct Api__LeaseTimeToLiveRequest ttl = API__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    ttl.id = id;
    const struct cli_question question = {
        .path = CLIENT_LEASE_TTL,
        .request = &ttl.base,
        .answer = &api__lease_time_to_live_response__descriptor,
    };
    struct ProtobufCMessage *answer = NULL;
    int code = cli_ask(cli, &question, &answer);
    if (code == CLI_OK && ((struct Api__LeaseTimeToLiveResponse *) answer)->grantedttl == 0) {
        return cli_fail(cli, CLI_USAGE,
                        LEASE " was not found; lease ids are hexadecimal, so if this one is from "
                              "JSON, give %016" PRIx64,
                        id, decimal);
    }
    return code;
}

int cli_parse_lease(struct cli *cli, const char *text, int64_t *ret_id)
{
    size_t digits = strspn(text, "0123456789abcdefABCDEF");
    if (digits == 0 || digits > 16 || text[digits] != '\0') {
        return cli_fail(cli, CLI_USAGE,
                        "'%.60s' is not a lease id: give its hexadecimal id, as in 'synod lease "
                        "list'",
                        text);
    }
    const int64_t id = (int64_t) strtoull(text, NULL, 16);
    const uint64_t decimal = strtoull(text, NULL, 10);
    int code = decimal / LEASE_ID_MIN == 1 ? check_spelling(cli, id, decimal) : CLI_OK;
    if (code == CLI_OK) {
        *ret_id = id;
    }
    return code;
}

static int run_grant(struct cli *cli, const struct cli_args *args)
{
    struct Api__LeaseGrantRequest grant = API__LEASE_GRANT_REQUEST__INIT;
    struct ProtobufCMessage *answer = NULL;
    if (cli_parse_value("TTL:", FLAG_SECONDS, args->words[0], &grant.ttl, &cli->error) != OK) {
        return cli_fail(cli, CLI_USAGE, "not a %.*s", (int) cli->error.size,
                        (const char *) cli->error.data);
    }
    grant.id = lease_id_of(cli->env->seed, 0);
    int code = cli_call(cli, CLIENT_LEASE_GRANT, true, &grant.base,
                        &api__lease_grant_response__descriptor, &answer);
    if (answer != NULL) {
        const struct Api__LeaseGrantResponse *lease = (void *) answer;
        cli_print(cli, LEASE " granted with TTL(%" PRId64 "s)\n", lease->id, lease->ttl);
    }
    return code;
}

const struct cli_command cli_lease_grant = {
    OF_A_LEASE,
    .name = "lease grant",
    CLI_WORDS("TTL", 1, 1, WORD_TEXT),
    .summary = "create a lease, for keys that expire",
    .description =
        "Prints the id for 'synod put --lease'. The cluster deletes the lease and its keys when\n"
        "nobody has renewed it for TTL seconds. A TTL below the minimum is raised to it.\n",
    .examples = "  synod lease grant 60\n"
                "  synod put session/ada here --lease $(synod lease grant 5m | cut -d' ' -f2)\n",
    .run = run_grant,
};

static int run_revoke(struct cli *cli, const struct cli_args *args)
{
    struct Api__LeaseRevokeRequest revoke = API__LEASE_REVOKE_REQUEST__INIT;
    struct ProtobufCMessage *answer = NULL;
    int code = cli_parse_lease(cli, args->words[0], &revoke.id);
    if (code == CLI_OK) {
        code = cli_call(cli, CLIENT_LEASE_REVOKE, true, &revoke.base,
                        &api__lease_revoke_response__descriptor, &answer);
    }
    if (answer != NULL) {
        cli_print(cli, LEASE " revoked\n", revoke.id);
    }
    return code;
}

const struct cli_command cli_lease_revoke = {
    OF_A_LEASE,
    .name = "lease revoke",
    CLI_WORDS("ID", 1, 1, WORD_TEXT),
    .summary = "delete a lease and its keys",
    .description = "Deletes all its keys in one revision.\n",
    .examples = "  synod lease revoke 1f6c0a94d2e7b305\n",
    .run = run_revoke,
};

static const struct cli_flag keys_flag = {"keys", 0, FLAG_SWITCH, NULL, "also print its keys",
                                          NULL};

static void print_ttl(struct cli *cli, const struct Api__LeaseTimeToLiveResponse *lease, bool keys)
{
    if (lease->grantedttl == 0) {
        cli_print(cli, LEASE " already expired\n", lease->id);
        return;
    }
    cli_print(cli, LEASE " granted with TTL(%" PRId64 "s), remaining(%" PRId64 "s)%s", lease->id,
              lease->grantedttl, lease->ttl, keys ? ", attached keys([" : "");
    for (size_t i = 0; i < lease->n_keys; i++) {
        cli_print(cli, "%s", i == 0 ? "" : " ");
        cli_print_name(cli, PB_BYTES(lease->keys[i]));
    }
    cli_print(cli, "%s\n", keys ? "])" : "");
}

static int run_ttl(struct cli *cli, const struct cli_args *args)
{
    struct Api__LeaseTimeToLiveRequest ttl = API__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    struct ProtobufCMessage *answer = NULL;
    ttl.keys = args->values[0].set;
    int code = cli_parse_lease(cli, args->words[0], &ttl.id);
    if (code == CLI_OK) {
        code = cli_call(cli, CLIENT_LEASE_TTL, false, &ttl.base,
                        &api__lease_time_to_live_response__descriptor, &answer);
    }
    if (answer != NULL) {
        print_ttl(cli, (void *) answer, ttl.keys);
    }
    return code;
}

const struct cli_command cli_lease_ttl = {
    OF_A_LEASE,
    .name = "lease ttl",
    CLI_WORDS("ID", 1, 1, WORD_TEXT),
    .summary = "print how long a lease has left",
    .description =
        "An expired lease is not an error. In JSON its TTL is -1. An unknown ID that looks like\n"
        "a decimal id from JSON exits with 2.\n",
    .examples = "  synod lease ttl 1f6c0a94d2e7b305 --keys\n",
    .flags = &keys_flag,
    .flags_count = 1,
    .run = run_ttl,
};

static int run_list(struct cli *cli, const struct cli_args *args)
{
    const struct Api__LeaseLeasesRequest request = API__LEASE_LEASES_REQUEST__INIT;
    struct ProtobufCMessage *answer = NULL;
    (void) args;
    int code = cli_call(cli, CLIENT_LEASE_LIST, false, &request.base,
                        &api__lease_leases_response__descriptor, &answer);
    if (answer != NULL) {
        const struct Api__LeaseLeasesResponse *list = (void *) answer;
        cli_print(cli, "found %zu leases\n", list->n_leases);
        for (size_t i = 0; i < list->n_leases; i++) {
            cli_print(cli, "%016" PRIx64 "\n", list->leases[i]->id);
        }
    }
    return code;
}

const struct cli_command cli_lease_list = {
    .group = "Leases and locks",
    .name = "lease list",
    .summary = "print the ids of all leases",
    .description = "Ids are hexadecimal, but decimal in JSON.\n",
    .examples = "  synod lease list\n",
    .client = true,
    .run = run_list,
};

static const struct cli_flag keep_alive_flag = {
    "once", 0, FLAG_SWITCH, NULL, "renew once and exit", NULL,
};

/* Each renewal is a call of its own, so the client finds a node that serves. */
static int keep_alive(struct cli *cli, const struct Api__LeaseKeepAliveRequest *renew, bool once)
{
    struct client_request call = {.path = CLIENT_LEASE_KEEP_ALIVE,
                                  .timeout_ms = cli->timeout_ms,
                                  .endpoint = CLIENT_ANY};
    uint64_t ttl_ms = 0;
    struct retry_reasons reasons = {0};
    for (;;) {
        struct client_result result = cli_try(cli, call, &renew->base);
        const struct Api__LeaseKeepAliveResponse *lease =
            cli_decode(cli, &result, &api__lease_keep_alive_response__descriptor);
        if (lease == NULL && (ttl_ms == 0 || cli_is_denied(result.text))) {
            return cli_fail_result(cli, &result);
        }
        if (lease == NULL && retry_reasons_add(&reasons, result.endpoint, result.text)) {
            cli_note("synod lease keep-alive: cannot renew (%s); still trying", result.text);
        }
        if (lease == NULL) {
            client_blocking_wait(cli->client, CLI_RETRY_MS, -1);
            continue;
        }
        reasons = (struct retry_reasons){0};
        if (lease->ttl <= 0) {
            return cli_fail(cli, CLI_REFUSED, LEASE " has expired or was revoked; grant a new one",
                            renew->id);
        }
        if (cli->json) {
            cli_print_json(cli, &lease->base);
        } else {
            cli_print(cli, LEASE " keepalived with TTL(%" PRId64 ")\n", lease->id, lease->ttl);
        }
        cli_flush(cli);
        if (once || cli->out_failed) {
            return CLI_OK;
        }
        ttl_ms = (uint64_t) lease->ttl * 1000;
        call.timeout_ms = u64_min(cli->timeout_ms, ttl_ms / 2);
        client_blocking_wait(cli->client, ttl_ms / 3, -1);
    }
}

static int run_keep_alive(struct cli *cli, const struct cli_args *args)
{
    struct Api__LeaseKeepAliveRequest renew = API__LEASE_KEEP_ALIVE_REQUEST__INIT;
    int code = cli_parse_lease(cli, args->words[0], &renew.id);
    if (code == CLI_OK) {
        code = cli_connect(cli);
    }
    return code == CLI_OK ? keep_alive(cli, &renew, args->values[0].set) : code;
}

const struct cli_command cli_lease_keep_alive = {
    OF_A_LEASE,
    .name = "lease keep-alive",
    CLI_WORDS("ID", 1, 1, WORD_TEXT),
    .summary = "renew a lease until Ctrl-C",
    .description =
        "Renews every third of the TTL, at any available endpoint. Exits with 1 if the lease has\n"
        "expired or was revoked.\n",
    .examples = "  synod lease keep-alive 1f6c0a94d2e7b305\n",
    .flags = &keep_alive_flag,
    .flags_count = 1,
    .run = run_keep_alive,
};
