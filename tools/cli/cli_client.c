/*
 * cli_client.c - a command's connection to the servers, and what it says of failures.
 */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "base/text/shell.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/failure_cause.h"
#include "tools/cli/terminal.h"
#include "net/http/grpc.h"
#include "proto/pb.h"
#include "proto/pb_json.h"
#include "proto/refusal.h"
#include "proto/rpc.pb-c.h"

#define SEE_STATUS "see 'synod status'"
#define SEE_ALARMS "'synod alarm list' says why, and what to do"

static void note_unusable_tls(struct bytes reason)
{
    cli_note("synod: warning: keeping the previous TLS files: %.*s", (int) reason.size,
             (const char *) reason.data);
}

struct client_options cli_client_options(const struct cli *cli)
{
    struct client_options options;
    client_options_init(&options);
    options.endpoints = cli->endpoints;
    options.endpoints_count = cli->endpoints_count;
    options.tls = cli->tls;
    options.on_unusable_tls = note_unusable_tls;
    options.seed = cli->env->seed;
    options.step_ms = cli->timeout_ms;
    options.connect_ms = cli->dial_timeout_ms > 0 ? cli->dial_timeout_ms : options.connect_ms;
    options.retry = !cli->once;
    options.user = cli->login.user[0] != '\0' ? cli->login.user : NULL;
    options.password = cli->login.password;
    return options;
}

int cli_connect(struct cli *cli)
{
    if (cli->client != NULL) {
        return CLI_OK;
    }
    const struct client_options options = cli_client_options(cli);
    int err = client_blocking_new(&options, &cli->client, &cli->error);
    return err == OK ? CLI_OK : cli_fail_error(cli, err == ERR_INVALID ? CLI_USAGE : CLI_LOCAL);
}

static bool changes(const struct cli_question *question)
{
    return question->write || question->before_write;
}

static int exit_of(const struct client_result *result, const struct cli_question *question)
{
    if (result->unknown) {
        return CLI_TIMED_OUT;
    }
    switch (result->outcome) {
    case CLIENT_UNREACHABLE:
        return CLI_UNREACHABLE;
    case CLIENT_TIMED_OUT: /* to a script, this code of a write means "perhaps applied" */
        return changes(question) ? CLI_REFUSED : CLI_TIMED_OUT;
    default:
        return CLI_REFUSED;
    }
}

/* Returns the endpoints of which the result's text is true. */
static const char *where(struct cli *cli, const struct client_result *result)
{
    const char *names[CLIENT_ENDPOINTS_MAX];
    size_t count = 0;
    for (int32_t i = 0; i < CLIENT_ENDPOINTS_MAX; i++) {
        if (i == result->endpoint || (result->alike >> i & 1) != 0) {
            names[count++] = client_endpoint(client_blocking_client(cli->client), (uint32_t) i);
        }
    }
    return count == 0 ? "no endpoint" : cli_join(cli, names, count, ", ");
}

void cli_advise(struct cli *cli, const char *text)
{
    char *line = cli_format(cli, "%s", cli_aimed(cli, text));
    for (char *at = line; *at != '\0'; at++) {
        *at = iscntrl((unsigned char) *at) ? '?' : *at;
    }
    terminal_wrap(&cli->out, line, cli->columns);
}

void cli_aim(struct cli *cli)
{
    cli->aim[COMMON_ENDPOINTS] = cli_join(cli, cli->endpoints, cli->endpoints_count, ",");
    cli->aim[COMMON_CACERT] = cli->tls.ca;
    cli->aim[COMMON_CERT] = cli->tls.cert;
    cli->aim[COMMON_KEY] = cli->tls.key;
}

/* Without a login, the server takes the common name of the certificate. */
static const char *denied_advice(struct cli *cli)
{
    bool certified = cli->login.user[0] == '\0' && cli->tls.cert != NULL;
    const char *name = cli->login.user[0] == '\0' ? "NAME" : cli->login.user;
    return cli_format(
        cli,
        "the user %s%.200s may not do this; 'synod user get %.200s --detail' shows what it may "
        "do, and root can grant more (see 'synod help role grant-permission'); users, members and "
        "maintenance need the role root",
        certified ? "of " : "", certified ? cli->tls.cert : name, shell_word(name).text);
}

/* Returns what to do about a server's error text, or NULL. */
static const char *advice_for(struct cli *cli, const char *text)
{
    static const struct {
        int cause;
        const char *text;
    } advice[] = {
        {ERR_NO_SPACE_QUOTA, SEE_ALARMS},
        {ERR_ALARM_CORRUPT, SEE_ALARMS},
        {ERR_TOO_LARGE,
         "split the request, or raise limits.request_bytes_max and limits.receive_bytes_max"},
        {ERR_TOO_MANY_OPS, "split the transaction, or raise limits.txn_ops_max (128 by default)"},
        {ERR_FUTURE_REVISION, "'synod status' shows the newest one"},
        {ERR_COMPACTED, "compaction has removed that history"},
        {ERR_LEASE_NOT_FOUND,
         "it has expired, was revoked or never existed; 'synod lease list' shows the leases"},
        {ERR_AUTH_FAILED, "check --user and the password; root sets a new one with "
                          "'synod user passwd NAME --user root'"},
        {ERR_ROOT_USER, "create it with 'synod user add root'"},
        {ERR_USER_EXISTS, "'synod user passwd NAME' changes its password"},
        {ERR_USER_UNKNOWN, "'synod user list' shows the users"},
        {ERR_ROLE_EXISTS, "'synod role get ROLE' shows it"},
        {ERR_ROLE_UNKNOWN, "create it with 'synod role add ROLE', or see 'synod role list'"},
        {ERR_ROLE_NOT_GRANTED, "'synod user get NAME' shows the user's roles"},
        {ERR_PERMISSION_NOT_GRANTED, "name the range as 'synod role get ROLE' shows it"},
        {ERR_AUTH_MANAGEMENT,
         "a range must not be empty, and the user root and its role root cannot be removed "
         "before 'synod auth disable'"},
    };
    const int cause = client_cause_of(text);
    if (cli->login.user[0] == '\0' && client_wants_login(text)) {
        return "the cluster requires a login: give --user NAME, or set SYNOD_USER";
    }
    if (cli->guests != 0 && client_wants_login(text)) {
        return "without TLS, the password is sent only to --endpoints and to members that they "
               "are connected to; add this address to --endpoints if it is one of your nodes";
    }
    if (cause == ERR_PERMISSION) {
        return denied_advice(cli);
    }
    for (size_t i = 0; i < ARRAY_SIZE(advice); i++) {
        if (cause == advice[i].cause) {
            return advice[i].text;
        }
    }
    return NULL;
}

const char *cli_advice(struct cli *cli, const char *text)
{
    const char *advice = advice_for(cli, text);
    return advice == NULL ? "" : cli_format(cli, "; %s", advice);
}

/* Returns what separates the cause, the outcome and the next step of a failure. */
static const char *separator(const struct cli *cli)
{
    return cli_fails_at_terminal(cli) ? "\n" : "; ";
}

/* Adds the cause to the text if a node could not serve, and returns the words for its refusal.
 * etcd's API has only "no leader" for a missing quorum, which misleads under Basic Paxos. */
static const char *add_cause(struct cli *cli, const struct client_result *result, struct buf *text)
{
    const bool unavailable =
        result->outcome == CLIENT_TIMED_OUT ||
        (result->outcome == CLIENT_REFUSED && result->status == GRPC_UNAVAILABLE);
    if (!unavailable || result->endpoint < 0) {
        return result->text;
    }
    const struct failure_cause cause =
        failure_cause_find(cli_client_options(cli), (uint32_t) result->endpoint, &cli->arena);
    if (cause.text != NULL) {
        text_add(text, "%.1000s%s", cause.text, separator(cli)); /* The outcome must still fit. */
        if (cause.old_data && strstr(result->text, "'synod cluster init'") != NULL) {
            return "the cluster is not bootstrapped"; /* The server's advice would not help. */
        }
    }
    const bool no_leader = strcmp(result->text, REFUSAL_NO_LEADER) == 0;
    return cause.leaderless && no_leader ? "no quorum" : result->text;
}

/* Whether to assure the user that the whole command has changed nothing. */
static bool did_nothing(const struct cli *cli, const struct client_result *result,
                        const struct cli_question *question)
{
    if (result->unknown || cli->written.keys > 0) {
        return false;
    }
    switch (result->outcome) {
    case CLIENT_UNREACHABLE:
        return true;
    case CLIENT_TIMED_OUT:
        return changes(question) && question->if_timed_out == NULL;
    default:
        return result->cause == ERR_NO_SPACE_QUOTA || result->cause == ERR_ALARM_CORRUPT;
    }
}

/* Returns what the user can do after a call whose outcome is known, or NULL. */
static const char *next_step(struct cli *cli, const struct client_result *result,
                             const struct cli_question *question)
{
    if (result->outcome == CLIENT_TIMED_OUT) {
        return question->if_timed_out != NULL ? question->if_timed_out : SEE_STATUS;
    }
    if (result->status == GRPC_UNIMPLEMENTED) {
        return "this server does not support this call; specify the nodes of a Synod cluster with "
               "--endpoints";
    }
    return result->outcome == CLIENT_REFUSED ? advice_for(cli, result->text) : NULL;
}

/* What to say about a result that is not OK. */
static void describe(struct cli *cli, const struct client_result *result,
                     const struct cli_question *question, struct buf *ret_text)
{
    const char *text = add_cause(cli, result, ret_text);
    const char *next = separator(cli);

    /* The line begins with the program's name already. */
    size_t own = refusal_begins(result->text, REFUSAL_OWN) ? strlen(REFUSAL_OWN) : 0;

    /* Only texts: what does not fit is left out. */
    switch (result->outcome) {
    case CLIENT_UNREACHABLE:
        if (result->others[0] == '\0') {
            text_add(ret_text, "no endpoint can be reached (%s): %s", where(cli, result), text);
        } else {
            text_add(ret_text, "no endpoint can be reached: %s (%s)%s", text, where(cli, result),
                     result->others);
        }
        break;
    case CLIENT_TIMED_OUT:
        ERR_IGNORE(buf_printf(ret_text, "timed out after %g s: %s (%s)%s",
                              (double) cli->timeout_ms / 1000, text, where(cli, result),
                              result->others));
        break;
    default:
        ERR_IGNORE(buf_printf(ret_text, "%s (%s, from %s)", text + own,
                              grpc_status_name(result->status), where(cli, result)));
        break;
    }
    if (strstr(result->text, REFUSAL_APPLIED) != NULL) {
        return;
    }
    if (did_nothing(cli, result, question)) {
        text_add(ret_text, "%snothing was done", next);
    }
    /* Whoever named a cluster must not be led to an empty one in its place. A disagreement about
     * TLS shows that a server is already running. */
    if (result->outcome == CLIENT_UNREACHABLE && !cli->endpoints_given &&
        result->failure != CLIENT_FAILURE_TLS) {
        text_add(ret_text,
                 "%sif other nodes are running, list them in --endpoints or $SYNOD_ENDPOINTS; "
                 "otherwise start a cluster with 'synod cluster up'",
                 next);
    }
    if (result->unknown) {
        /* The server's text is true of the last attempt alone. */
        const char *why = result->attempts > 1 ? "an earlier attempt may have succeeded, so " : "";
        text_add(ret_text, "%s%sthe outcome is unknown: %s", next, why, question->if_unknown);
        if (result->outcome == CLIENT_TIMED_OUT) {
            text_add(ret_text, "%s" SEE_STATUS, next);
        }
        return;
    }
    const char *step = next_step(cli, result, question);
    if (step != NULL) {
        text_add(ret_text, "%s%s", next, step);
    }
}

static int fail(struct cli *cli, const struct client_result *result,
                const struct cli_question *question)
{
    if (result->outcome == CLIENT_OK && question->write) {
        return cli_fail(cli, CLI_TIMED_OUT,
                        "cannot decode the server's response; the outcome is unknown: %s",
                        question->if_unknown);
    }
    if (result->outcome == CLIENT_OK) {
        return cli_fail(cli, CLI_REFUSED,
                        "cannot decode the server's response; is this an etcd v3 server?");
    }
    if (result->cause == ERR_MISMATCH) { /* The text is from one_cluster_stays. */
        text_add(&cli->error, "%s", result->text);
    } else {
        describe(cli, result, question, &cli->error);
    }
    return cli_fail_error(cli, exit_of(result, question));
}

int cli_ask(struct cli *cli, const struct cli_question *question,
            struct ProtobufCMessage **ret_answer)
{
    struct client_request call = {
        .path = question->path,
        .write = question->write,
        .public = question->public,
        .timeout_ms = cli->timeout_ms,
        .endpoint = CLIENT_ANY,
    };
    int code = cli_connect(cli);

    if (code != CLI_OK) {
        return code;
    }
    struct client_result result = cli_try(cli, call, question->request);
    struct ProtobufCMessage *answer = cli_unpack(cli, &result, question->answer);
    if (answer == NULL) {
        return fail(cli, &result, question);
    }
    *ret_answer = answer;
    return CLI_OK;
}

void cli_print_json(struct cli *cli, const struct ProtobufCMessage *message)
{
    struct json j = {.out = &cli->out};
    pb_json_write(&j, NULL, message);
    cli_print(cli, "\n");
}

int cli_call(struct cli *cli, const char *path, bool write, const struct ProtobufCMessage *request,
             const struct ProtobufCMessageDescriptor *answer, struct ProtobufCMessage **ret_answer)
{
    const struct cli_question question = {
        .path = path,
        .write = write,
        .request = request,
        .answer = answer,
        .if_unknown = CLI_MAY_BE_APPLIED,
    };
    struct ProtobufCMessage *message = NULL;
    int code = cli_ask(cli, &question, &message);

    if (code != CLI_OK) {
        return code;
    }
    if (cli->json) {
        cli_print_json(cli, message);
    } else {
        *ret_answer = message;
    }
    return CLI_OK;
}

struct client_result cli_try(struct cli *cli, struct client_request call,
                             const struct ProtobufCMessage *request)
{
    struct client_result result;
    call.message = pb_blob(request);
    call.guest = call.endpoint >= 0 && (cli->guests >> call.endpoint & 1) != 0;
    client_blocking_call(cli->client, &call, 1, &result);
    blob_unref(call.message);
    return result;
}

void *cli_unpack_to(const struct client_result *result,
                    const struct ProtobufCMessageDescriptor *type, struct arena *arena)
{
    struct ProtobufCMessage *message;
    if (result->message == NULL ||
        pb_unpack(type, blob_bytes(result->message), arena, &message) != OK) {
        return NULL;
    }
    return message;
}

void *cli_decode(struct cli *cli, const struct client_result *result,
                 const struct ProtobufCMessageDescriptor *type)
{
    arena_reset(&cli->scratch);
    return cli_unpack_to(result, type, &cli->scratch);
}

void *cli_unpack(struct cli *cli, const struct client_result *result,
                 const struct ProtobufCMessageDescriptor *type)
{
    return cli_unpack_to(result, type, &cli->arena);
}

bool cli_is_final(const struct client_result *result)
{
    return result->status == GRPC_INVALID_ARGUMENT || result->status == GRPC_UNIMPLEMENTED ||
           result->status == GRPC_RESOURCE_EXHAUSTED || result->status == GRPC_PERMISSION_DENIED ||
           result->status == GRPC_UNAUTHENTICATED || cli_is_denied(result->text);
}

/* By the text, because etcd's lock service gives all of them the code Unknown. */
bool cli_is_denied(const char *text)
{
    const int cause = client_cause_of(text);
    return cause == ERR_PERMISSION || cause == ERR_AUTH_FAILED || cause == ERR_USER_EMPTY;
}

int cli_fail_result(struct cli *cli, const struct client_result *result)
{
    const struct cli_question question = {.if_unknown = "you can safely repeat this command"};
    return fail(cli, result, &question);
}
