/*
 * write_if.c - see write_if.h.
 */
#include "tools/cli/keys/write_if.h"

#include "base/assert.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { KEY_SHOWN_MAX = 200 };

static Api__Compare compare_of(struct write_if condition, ProtobufCBinaryData key)
{
    Api__Compare compare = API__COMPARE__INIT;
    compare.key = key;
    compare.result = API__COMPARE__COMPARE_RESULT__EQUAL;
    if (condition.value != NULL) {
        compare.target = API__COMPARE__COMPARE_TARGET__VALUE;
        compare.target_union_case = API__COMPARE__TARGET_UNION_VALUE;
        compare.value = PB_DATA(bytes_str(condition.value));
    } else {
        compare.target = API__COMPARE__COMPARE_TARGET__MOD;
        compare.target_union_case = API__COMPARE__TARGET_UNION_MOD_REVISION;
        compare.mod_revision = condition.revision;
    }
    return compare;
}

/* Returns how an error names the key. A long key is left out, because a part of it could be taken
 * for another key, and might end in the middle of a character. */
static const char *key_name(struct cli *cli, ProtobufCBinaryData key)
{
    if (key.len > KEY_SHOWN_MAX) {
        return "the key";
    }
    return cli_format(cli, "'%.*s'", (int) key.len, (const char *) key.data);
}

/* Says how the key differs from the condition. It names no value, which may be a secret. */
static const char *difference(struct write_if condition, bool exists)
{
    if (!exists) {
        return "does not exist";
    }
    if (condition.value != NULL) {
        return "has another value";
    }
    return condition.revision == 0 ? "exists" : "has another revision";
}

static int report_not_met(struct cli *cli, struct write_if condition, const Api__RangeRequest *get,
                          const Api__RangeResponse *found)
{
    if (cli->json) {
        cli_print_json(cli, &found->base);
    } else if (!get->keys_only) {
        cli_print_kvs(cli, found->kvs, found->n_kvs);
    }
    const bool exists = found->n_kvs > 0;
    const int64_t revision = exists ? found->kvs[0]->mod_revision : 0;
    return cli_fail(cli, CLI_NOT_MET, "no key was changed, because %s %s; its revision is %lld",
                    key_name(cli, get->key), difference(condition, exists), (long long) revision);
}

/* Prints the response to the one operation that the transaction ran. The header of such a response
 * has only a revision, so the transaction's full header is printed in its place. */
static int report(struct cli *cli, struct write_if condition, const Api__RangeRequest *get,
                  const Api__TxnResponse *txn)
{
    const Api__ResponseOp *op = txn->n_responses == 1 ? txn->responses[0] : NULL;
    switch (op != NULL ? op->response_case : API__RESPONSE_OP__RESPONSE__NOT_SET) {
    case API__RESPONSE_OP__RESPONSE_RESPONSE_RANGE:
        op->response_range->header = txn->header;
        return report_not_met(cli, condition, get, op->response_range);
    case API__RESPONSE_OP__RESPONSE_RESPONSE_PUT:
        op->response_put->header = txn->header;
        if (cli->json) {
            cli_print_json(cli, &op->response_put->base);
        } else {
            cli_print_put(cli, op->response_put);
        }
        return CLI_OK;
    case API__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE:
        op->response_delete_range->header = txn->header;
        if (cli->json) {
            cli_print_json(cli, &op->response_delete_range->base);
        } else {
            cli_print_del(cli, op->response_delete_range);
        }
        return CLI_OK;
    default:
        return cli_fail(cli, CLI_TIMED_OUT,
                        "cannot decode the server's response; the outcome is unknown");
    }
}

static int run(struct cli *cli, struct write_if condition, ProtobufCBinaryData key, bool prev_kv,
               Api__RequestOp *write)
{
    Api__Compare compare = compare_of(condition, key);
    Api__RangeRequest get = API__RANGE_REQUEST__INIT;
    get.key = key;
    get.keys_only = !prev_kv;
    Api__RequestOp read = API__REQUEST_OP__INIT;
    read.request_case = API__REQUEST_OP__REQUEST_REQUEST_RANGE;
    read.request_range = &get;

    Api__TxnRequest txn = API__TXN_REQUEST__INIT;
    txn.n_compare = txn.n_success = txn.n_failure = 1;
    txn.compare = (Api__Compare *[]) {&compare};
    txn.success = &write;
    txn.failure = (Api__RequestOp *[]) {&read};

    const struct cli_question question = {
        .path = CLIENT_TXN,
        .write = true,
        .request = &txn.base,
        .answer = &api__txn_response__descriptor,
        .if_unknown = CLI_MAY_BE_APPLIED ", and a second try would then lose against this one",
    };
    struct ProtobufCMessage *answer = NULL;
    const int code = cli_ask(cli, &question, &answer);
    if (code != CLI_OK) {
        return code;
    }
    return report(cli, condition, &get, (Api__TxnResponse *) answer);
}

int write_if_put(struct cli *cli, struct write_if condition, struct Api__PutRequest *put)
{
    Api__RequestOp write = API__REQUEST_OP__INIT;
    write.request_case = API__REQUEST_OP__REQUEST_REQUEST_PUT;
    write.request_put = put;
    return run(cli, condition, put->key, put->prev_kv, &write);
}

int write_if_del(struct cli *cli, struct write_if condition, struct Api__DeleteRangeRequest *del)
{
    ASSERT(del->range_end.len == 0);
    Api__RequestOp write = API__REQUEST_OP__INIT;
    write.request_case = API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    write.request_delete_range = del;
    return run(cli, condition, del->key, del->prev_kv, &write);
}
