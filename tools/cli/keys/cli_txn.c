/*
 * cli_txn.c - txn: a transaction in etcdctl's text format from stdin.
 */
#include "base/mem.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/keys/cli_txn_parse.h"
#include "proto/rpc.pb-c.h"

enum { STDIN_MAX = 64 * 1024 * 1024, REMARKS_MAX = 1024 * 1024 };

enum { TXN_FAIL };

static const struct cli_flag txn_flags[] = {
    [TXN_FAIL] = {"fail", 0, FLAG_SWITCH, NULL, "exit with 8 even if the failure branch writes",
                  NULL},
};

/* Whether it can change nothing; such a one is a read for the client, too. */
static bool only_reads(struct Api__RequestOp *const *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (ops[i]->request_case != API__REQUEST_OP__REQUEST_REQUEST_RANGE) {
            return false;
        }
    }
    return true;
}

static bool only_counts(const struct Api__RequestOp *op)
{
    return op->request_case == API__REQUEST_OP__REQUEST_REQUEST_RANGE &&
           op->request_range->count_only;
}

static void print_txn(struct cli *cli, const struct Api__TxnRequest *asked,
                      const struct Api__TxnResponse *txn)
{
    struct Api__RequestOp *const *ops = txn->succeeded ? asked->success : asked->failure;
    size_t count = txn->succeeded ? asked->n_success : asked->n_failure;
    if (cli->json) {
        cli_print_json(cli, &txn->base);
        return;
    }
    cli_print(cli, "%s\n", txn->succeeded ? "SUCCESS" : "FAILURE");
    for (size_t i = 0; i < txn->n_responses && i < count; i++) {
        const struct Api__ResponseOp *op = txn->responses[i];
        cli_print(cli, "\n");
        bool range = op->response_case == API__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
        if (range && only_counts(ops[i])) {
            cli_print(cli, "%lld\n", (long long) op->response_range->count);
        } else if (range) {
            cli_print_kvs(cli, op->response_range->kvs, op->response_range->n_kvs);
        } else if (op->response_case == API__RESPONSE_OP__RESPONSE_RESPONSE_PUT) {
            cli_print_put(cli, op->response_put);
        } else if (op->response_case == API__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE) {
            cli_print_del(cli, op->response_delete_range);
        }
    }
}

static int send_txn(struct cli *cli, const struct Api__TxnRequest *txn, bool must_succeed)
{
    if (txn->n_compare + txn->n_success + txn->n_failure == 0) {
        return cli_fail(cli, CLI_USAGE,
                        "the transaction is empty; give a compare or an operation on stdin");
    }
    const bool success_writes = !only_reads(txn->success, txn->n_success);
    const bool failure_writes = !only_reads(txn->failure, txn->n_failure);
    const struct cli_question question = {
        .path = CLIENT_TXN,
        .write = success_writes || failure_writes,
        .request = &txn->base,
        .answer = &api__txn_response__descriptor,
        .if_unknown = CLI_MAY_BE_APPLIED,
    };
    struct ProtobufCMessage *answer = NULL;
    const int code = cli_ask(cli, &question, &answer);
    if (code != CLI_OK) {
        return code;
    }
    const struct Api__TxnResponse *response = (void *) answer;
    print_txn(cli, txn, response);
    if (!response->succeeded && (must_succeed || !failure_writes)) {
        return CLI_NOT_MET;
    }
    return CLI_OK;
}

static int run_txn(struct cli *cli, const struct cli_args *args)
{
    struct Api__TxnRequest txn = API__TXN_REQUEST__INIT;
    struct buf text;
    cli_prompt("the compares, such as value(\"a\") = \"1\", and an empty line;\n"
               "then the operations on success, such as put a 2, and an empty line;\n"
               "then the operations on failure");
    int err = cli_read_stdin(STDIN_MAX, &text);
    int code;
    if (err != OK) {
        return cli_fail(cli, CLI_LOCAL, "cannot read the transaction from stdin: %s",
                        err_text(err));
    }
    struct buf remarks;
    buf_init(&remarks, REMARKS_MAX);
    if (cli_txn_parse(buf_bytes(&text), &cli->arena, &txn, &remarks) == OK) {
        for (struct bytes rest = buf_bytes(&remarks); rest.size > 0;) {
            const struct bytes line = unicode_next_line(&rest);
            cli_note("synod txn: warning: %.*s", (int) line.size, (const char *) line.data);
        }
        code = send_txn(cli, &txn, args->values[TXN_FAIL].set);
    } else {
        text_add(&cli->error, "%.*s; see 'synod txn --help'", (int) remarks.size,
                 (const char *) remarks.data);
        code = cli_fail_error(cli, CLI_USAGE);
    }
    buf_release(&remarks);
    buf_release(&text);
    return code;
}

const struct cli_command cli_txn = {
    .group = "Keys and values",
    .name = "txn",
    .summary = "read a transaction from stdin and run it",
    .description =
        "A transaction has three parts, and an empty line ends each: the compares, the operations\n"
        "to run if all of them hold, and those to run otherwise. Prints SUCCESS or FAILURE and\n"
        "the result of each operation. FAILURE means that a compare did not hold. The exit code\n"
        "is then 8, unless the failure branch has a put or a del. An empty transaction is an\n"
        "error. A line that starts with # is a comment.\n\n"
        "  compares    mod, create, version, lease or value of a key: = != < >\n"
        "              mod(\"key\") > \"0\"      create(\"key\") = \"0\": the key does not exist\n"
        "  operations  put KEY VALUE [--prev-kv] [--lease ID]\n"
        "              get KEY [RANGE_END] [--prefix] [--from-key] [--limit N] [--rev N]\n"
        "                  [--keys-only] [--count-only]\n"
        "              del KEY [RANGE_END --range] [--prefix] [--from-key] [--all] [--prev-kv]\n"
        "  words       bare, 'as it is', or \"with \\n \\t \\\\ \\\" \\x00 \\u00e9\"\n",
    .examples = "  synod txn <<'END'\n"
                "  create(\"lock\") = \"0\"\n"
                "\n"
                "  put lock mine\n"
                "\n"
                "  get lock\n"
                "  END\n",
    CLI_FLAGS(txn_flags),
    .client = true,
    .run = run_txn,
};
