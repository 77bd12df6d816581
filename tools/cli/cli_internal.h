/*
 * cli_internal.h - what the commands of the program share; private to tools/cli/.
 *
 * A command is one row: texts for its help, a table of flags, a function. Commands write to stdout
 * through cli->out, which cli.c flushes and checks at the end, and complain by cli_fail: one line
 * on stderr that begins with the command and ends with what to do.
 */
#ifndef SYNOD_TOOLS_CLI_CLI_INTERNAL_H
#define SYNOD_TOOLS_CLI_CLI_INTERNAL_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/error.h"
#include "base/text/text.h"
#include "tools/cli/cli.h"
#include "tools/cli/frame/command.h"
#include "tools/client/cli_login.h"
#include "tools/client/client.h"
#include "tools/client/endpoints.h"

/* The defaults of --timeout: that of etcdctl's --command-timeout, and one for long work. */
#define CLI_TIMEOUT_S 5
#define CLI_LONG_TIMEOUT_MINUTES 10

enum { CLI_RETRY_MS = 200 }; /* the pause of a command that does not give up */

/* The timeout of a call that waits for other clients: a year. */
#define CLI_FOREVER_MS (UINT64_C(365) * 24 * 3600 * 1000)

struct config;
struct config_address;
struct json;
struct snapshot_file;
struct why_views;
struct Api__ChangeRequest;
struct Api__ConfigurationMember;
struct Api__ConfigurationResponse;
struct Api__DeleteRangeResponse;
struct Api__KeyValue;
struct Api__PutResponse;
struct Api__RangeRequest;
struct Api__RangeResponse;
struct Api__StatusResponse;
struct ProtobufCBinaryData;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;

/* The flags every command, and every client's command, has besides its own. */
extern const struct cli_flag cli_common_flags[];
enum cli_common {
    COMMON_HELP,
    COMMON_ENDPOINTS,
    COMMON_DIR,
    COMMON_USER,
    COMMON_PASSWORD,
    COMMON_CACERT,
    COMMON_CERT,
    COMMON_KEY,
    COMMON_TIMEOUT,
    COMMON_COMMAND_TIMEOUT,
    COMMON_DIAL_TIMEOUT,
    COMMON_WRITE_OUT,
    COMMON_COUNT
};

/* One run of the program. */
struct cli {
    const struct cli_env *env;
    const struct cli_program *program;
    const struct cli_command *command;
    char *const *words;   /* the arguments of the command, which messages may quote */
    uint32_t words_count;
    const char *retyped;  /* its line without the common flags; NULL if that may hold a secret */
    const char *arguments; /* the words and flags of `retyped`, each after a space */
    bool names_dir;        /* Those flags include --dir. */
    struct buf out;       /* stdout, see cli_flush */
    uint32_t columns;     /* the width of the terminal at stdout; 0: the bytes stay exact */
    bool out_failed;      /* nobody reads it any more, or the disk is full */
    struct buf error;     /* for functions that explain a failure in a buffer: see cli_fail_error */
    struct error failure; /* of the data directory, the offline tools and the server */
    struct arena arena;   /* decoded answers, and what has to live as long as the command */
    struct arena scratch; /* the answer that cli_decode gave last */

    /* Of a client's command. */
    bool json;
    bool table;
    uint64_t dial_timeout_ms; /* 0: the default */
    uint64_t timeout_ms;
    uint64_t patience_ms; /* the same, for work that takes a node long */
    bool once;            /* cli_connect makes a client that repeats no call */
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t endpoints_count;
    bool endpoints_given; /* by the user, not the default */
    uint32_t guests;      /* a bit for each endpoint that must not get the password: cli_trusts */
    const char *aim[COMMON_COUNT]; /* the flags that lead to this cluster, or NULL: cli_aimed */
    struct cli_login login;
    struct tls_files tls;
    struct client_blocking *client; /* made by cli_connect */
    uint64_t cluster_id;            /* the cluster to stay with, or 0: see one_cluster.h */

    /* How far a command of many writes has come: see key_progress_written. */
    struct {
        uint64_t keys;
        char text[1024]; /* cli_fail begins with this text. */
    } written;
};

/* ---- cli_context.c ---- */

uint64_t cli_now_ms(void); /* monotonic */

/* Returns the flags that lead a pasted command to this cluster, each after a space. */
const char *cli_aim_flags(struct cli *cli);

/* The text, with cli->aim added to each 'synod COMMAND' in it that needs a cluster. So a pasted
 * command reaches this cluster and no other. It lives as long as the command. */
const char *cli_aimed(struct cli *cli, const char *text);

/* "synod get: TEXT" on stderr, through cli_aimed. Gives `code` back, except that a command which
 * has written keys never gets CLI_UNREACHABLE. */
int cli_fail(struct cli *cli, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Whether a person reads the errors of this command, so that they may have several lines. */
bool cli_fails_at_terminal(const struct cli *cli);

/* As cli_fail, with the message in cli->failure, or else with the text of cli->error. */
int cli_fail_error(struct cli *cli, int code);

/* Another line of information on stderr. */
void cli_note(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Appends to stdout's buffer. */
void cli_print(struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));
void cli_print_bytes(struct cli *cli, struct bytes data);

/* Appends a key or a name. On a terminal, even its newlines and tabs are escaped. */
void cli_print_name(struct cli *cli, struct bytes name);

/* If stdin is a terminal, asks the user to type `what`. */
void cli_prompt(const char *what);

/* Returns a variable of the environment, or NULL if it is missing or empty. */
const char *cli_getenv(const struct cli *cli, const char *name);

/* Whether the command has an own flag of this name, and the user has set it. */
bool cli_flag_is_set(const struct cli *cli, const struct cli_args *args, const char *name);

/* Writes the buffer to stdout. On a terminal, it escapes control characters. */
void cli_flush(struct cli *cli);

/* A text of any length, which lives as long as the command. */
#define cli_format(cli, ...) text_in(&(cli)->arena, __VA_ARGS__)

/* The texts with `between` between them; as many as fit into a line for people. The same life. */
const char *cli_join(struct cli *cli, const char *const *texts, size_t count, const char *between);

/* SCHEMEhost:port, with brackets around an IPv6 address; lives as long as the command. */
char *cli_address(struct cli *cli, const char *scheme, const struct config_address *a);

/* Returns an engine's own name for "multi-paxos" and "basic-paxos", and otherwise `typed`. */
const char *cli_engine_name(const char *typed);

/* Gives CLI_OK if an engine has this name; else lists the engines and gives the exit code. */
int cli_check_engine(struct cli *cli, const char *name);

/* The files of a node or a user (`kind`) in a directory of `synod cert`; they need not exist. */
struct tls_files cli_cert_files(struct cli *cli, const char *dir, const char *kind,
                                const char *name);

/* Reads stdin to its end, at most `size_max` bytes. Errors: ERR_TOO_LARGE, ERR_IO. */
MUST_USE int cli_read_stdin(size_t size_max, struct buf *ret_data);

/* ---- cli_help.c ---- */

/* Prints the help of a command, or else of the commands that begin with `word`, or if both are
 * NULL, the overview. Returns false if there is nothing to print. */
bool cli_print_help(struct cli *cli, const struct cli_command *command, const char *word);

/* Prints the first steps and the common commands, for a terminal of 80 columns and 24 lines. */
void cli_print_everyday(struct cli *cli);

/* ---- cli_pages.c ---- */

/* Reads the range and prints each page by `print`, or if that is NULL, as JSON or a table. Gives
 * the exit code, and the number of keys in the range unless ret_count is NULL. */
int cli_pages(struct cli *cli, const struct Api__RangeRequest *range,
              void (*print)(struct cli *, void *ctx, const struct Api__RangeResponse *), void *ctx,
              int64_t *ret_count);

/* ---- cli_client.c ---- */

/* What the common flags ask of a client; it borrows from `cli`. */
struct client_options cli_client_options(const struct cli *cli);

/* Makes cli->client. Gives CLI_OK or says what is wrong and gives the exit code. */
int cli_connect(struct cli *cli);

#define CLI_MAY_BE_APPLIED "the cluster may have applied it, or may still do so"

struct cli_question {
    const char *path;
    bool write;
    bool before_write; /* a read that prepares one: a time-out means that nothing was done */
    const struct ProtobufCMessage *request;
    const struct ProtobufCMessageDescriptor *answer; /* its type */
    bool public;                                     /* see client_request */
    const char *if_timed_out; /* advice after a time-out that left nothing open; NULL: the usual */
    const char *if_unknown;   /* advice for a write whose outcome is unknown */
};

/* One call. Gives CLI_OK or says what happened and gives the exit code. */
int cli_ask(struct cli *cli, const struct cli_question *question,
            struct ProtobufCMessage **ret_answer);

/* Prints a message as one line of JSON. */
void cli_print_json(struct cli *cli, const struct ProtobufCMessage *message);

/* As cli_ask, with the advice for keys. With -w json it prints the answer; otherwise *ret_answer is
 * it, for the command to print. */
int cli_call(struct cli *cli, const char *path, bool write, const struct ProtobufCMessage *request,
             const struct ProtobufCMessageDescriptor *answer, struct ProtobufCMessage **ret_answer);

/* For commands that run for long and outlast failures. They call cli_connect first. */

/* Makes `call` with `request` as its message, and prints nothing. The result lives until the next
 * call. */
struct client_result cli_try(struct cli *cli, struct client_request call,
                             const struct ProtobufCMessage *request);

/* The message of a result, in cli->scratch. NULL if the call failed or the message is malformed. */
void *cli_decode(struct cli *cli, const struct client_result *result,
                 const struct ProtobufCMessageDescriptor *type);

/* The same, in cli->arena. */
void *cli_unpack(struct cli *cli, const struct client_result *result,
                 const struct ProtobufCMessageDescriptor *type);

/* The same, in any arena. */
void *cli_unpack_to(const struct client_result *result,
                    const struct ProtobufCMessageDescriptor *type, struct arena *arena);

/* Whether a server refused the call in a way that no retry will change. */
bool cli_is_final(const struct client_result *result);

/* Whether its text refuses the user: for no login, a wrong password or a missing permission. */
bool cli_is_denied(const char *text);

/* Prints cli_aimed's text as a line, with '?' for control bytes, which could steer a terminal. */
void cli_advise(struct cli *cli, const char *text);

/* Sets cli->aim, for a command that has taken endpoints and certificates from files. */
void cli_aim(struct cli *cli);

/* What to do about one of etcd's error texts, behind "; ". Else "". */
const char *cli_advice(struct cli *cli, const char *text);

#define CLI_START_THE_NODES "start the nodes, or specify another with --endpoints"

/* Says why cli_decode gave NULL, and gives the exit code. */
int cli_fail_result(struct cli *cli, const struct client_result *result);

/* ---- cli_kv.c ---- */

/* KEY [RANGE_END] and the flags --prefix and --from-key to a range of keys. Gives an exit code. */
int cli_make_range(struct cli *cli, const struct cli_args *args, bool prefix, bool from_key,
                   struct ProtobufCBinaryData *ret_key, struct ProtobufCBinaryData *ret_end);

/* ---- cli_snapshot.c ---- */

/* Lets `fill` write a snapshot into an empty file, checks it, and only then gives it the name
 * `path` and prints what it holds. Both functions return an exit code. */
int cli_snapshot_write(struct cli *cli, const char *path,
                       int (*fill)(struct cli *cli, FILE *stream, void *ctx), void *ctx);

#define CLI_ACCEPT_CORRUPT_FLAG                                                                    \
    {"accept-corrupt", 0, FLAG_SWITCH, NULL,                                                       \
     "restore a snapshot of etcd although it has the alarm CORRUPT", NULL}
#define CLI_ACCEPT_LOSS_FLAG                                                                       \
    {"accept-loss", 0, FLAG_SWITCH, NULL,                                                          \
     "restore an etcd member's database although it may lack writes", NULL}

/* Which of those two flags the user has given. */
struct cli_accepted {
    bool corrupt;
    bool loss;
};

/* Opens and checks a snapshot file, and chooses the first revision of a cluster that is restored
 * from it: that of the flag, or by the clock. flag NULL: 0. The caller closes the file if the exit
 * code is CLI_OK. */
int cli_snapshot_open(struct cli *cli, const char *path, const struct cli_value *flag,
                      struct cli_accepted accepted, struct snapshot_file *ret_file,
                      uint64_t *ret_first_revision);

/* Opens and checks the file whose name and restored_wal are set, like cli_snapshot_open. */
int cli_snapshot_open_restored(struct cli *cli, struct snapshot_file *file);

/* ---- cli_cert.c ---- */

#define CLI_CERT_DIR "certs"
#define CLI_CERT_NODE "node-"
#define CLI_CERT_USER "user-"

/* Makes what is missing there: the authority, the members, the user root. Gives an exit code. */
int cli_cert_complete(struct cli *cli, const char *dir, const struct config *c);

/* Returns the paths that cli_cert_complete would create, with the directory last, and then NULL. */
const char *const *cli_cert_missing(struct cli *cli, const char *dir, const struct config *c);

/* ---- cli_lease.c ---- */

/* The hexadecimal id of a lease. Gives an exit code. */
int cli_parse_lease(struct cli *cli, const char *text, int64_t *ret_id);

/* ---- cli_watch.c ---- */

/* Prints the leaders of an election, until that fails. Gives an exit code. */
int cli_listen(struct cli *cli, const char *name);

/* ---- cli_change.c ---- */

/* Prints a line with the format of the cluster, and the newest that each member knows. */
void cli_print_formats(struct cli *cli, const struct Api__ConfigurationResponse *c);

/* Reads which configuration runs; with `local`, what one node knows. Gives an exit code. */
int cli_read_configuration(struct cli *cli, bool local,
                           const struct Api__ConfigurationResponse **ret_running);

/* Gives the request an id and sends it. Where a change that the cluster made by itself came first,
 * it asks to end that configuration instead. Gives an exit code; the answer may be superseded. */
int cli_change(struct cli *cli, struct Api__ChangeRequest *request, const char *if_unknown,
               const struct Api__ConfigurationResponse **ret_next);

/* ---- cli_status.c ---- */

enum cli_responder { RESPONDER_EXPECTED, RESPONDER_OTHER_NODE, RESPONDER_OTHER_CLUSTER };

/* What one endpoint answered. */
struct cli_node_status {
    uint8_t outcome;                                /* enum client_outcome */
    uint8_t failure;                                /* enum client_failure */
    const char *error;                              /* unless CLIENT_OK */
    const struct Api__StatusResponse *status;       /* CLIENT_OK; it has a header */
    const struct Api__ConfigurationResponse *known; /* its members; NULL if it is no Synod node */
    enum cli_responder responder; /* whether the row has failed because of who has responded */
    uint64_t missing;             /* the member that cli_ask_members has missed there, or 0 */
};

/* Asks every endpoint at once; rows are as many as endpoints. Gives an exit code: of connecting,
 * not of what they answered. */
int cli_ask_status(struct cli *cli, struct cli_node_status *rows);
/* The same; then it adds the other members to the endpoints, and asks those. If it had to wait for
 * a node in vain, it asks the others once more. */
int cli_ask_members(struct cli *cli, struct cli_node_status *rows);
/* What the rows mean to kv/why, in their order; it borrows from them. */
struct why_views cli_views(const struct cli *cli, const struct cli_node_status *rows);
void cli_print_status(struct cli *cli, const struct cli_node_status *rows);
/* Prints "quorum: 2 of 3, leader n2", unless cli->json. Gives CLI_OK if the cluster can serve. */
int cli_print_quorum(struct cli *cli, const struct cli_node_status *rows);
/* Writes the fields that `status -w json` has for one endpoint. */
void cli_write_status(struct json *j, const char *endpoint, const struct cli_node_status *row);
/* CLI_OK when all have answered. */
int cli_status_exit(const struct cli_node_status *rows, uint32_t count);

/* ---- member_address.c ---- */

/* The part of an endpoint behind its scheme, if it has one. */
const char *cli_without_scheme(const char *endpoint);
/* Whether two endpoints have one address. Schemes do not count, and a wildcard is 127.0.0.1. */
bool cli_same_address(const char *first, const char *second);
/* Whether the node that knows this hears the member, and has it at this endpoint. */
bool cli_hears_at(const struct Api__ConfigurationResponse *known, uint64_t member,
                  const char *endpoint);
/* Whether the password may go to this endpoint of a member. Without TLS anybody can listen where a
 * dead member did, or beside a tunnel. So one of the first `given` endpoints must be it, or vouch.
 */
bool cli_trusts(const struct cli *cli, const struct cli_node_status *rows, uint32_t given,
                uint64_t member, const char *endpoint);
/* Where a member takes clients, with the scheme of the endpoint `like`; in cli->arena. NULL: it
 * has no address, or has not joined. */
const char *cli_member_endpoint(struct cli *cli, const struct Api__ConfigurationMember *m,
                                const char *like);

/* ---- cli_output.c ---- */

/* "KEY\nVALUE\n" of each. */
void cli_print_kvs(struct cli *cli, struct Api__KeyValue *const *kvs, size_t count);
void cli_print_put(struct cli *cli, const struct Api__PutResponse *put);
void cli_print_del(struct cli *cli, const struct Api__DeleteRangeResponse *del);

/* "12 MB", as etcdctl writes it; lives as long as the command. */
const char *cli_size(struct cli *cli, int64_t bytes);

/* A table: rows of cells, columns as wide as needed. It lives in cli->arena. */
struct cli_table {
    struct cli *cli;
    uint32_t columns;
    uint32_t cells_count;
    const char **cells;
    const char **remarks;        /* by row; NULL: none */
    const char *const *optional; /* headings to omit, in order, until the table fits a terminal */
    uint32_t optional_count;
};
/* One with these headings, and room for `rows` more. */
struct cli_table cli_table_make(struct cli *cli, const char *const *heads, uint32_t columns,
                                size_t rows);
/* The next cell; rows fill from the left. */
void cli_table_add(struct cli_table *t, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Adds a warning after the last cell of the row that is just complete. */
void cli_table_remark(struct cli_table *t, const char *text);
/* Whether the column with this heading fits the terminal. It cannot be the last one. */
bool cli_table_shows(const struct cli_table *t, const char *heading);
void cli_table_print(const struct cli_table *t);

#endif
