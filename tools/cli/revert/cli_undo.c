/*
 * cli_undo.c - synod undo: takes back the changes of some revisions, and keeps later ones.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "tools/cli/cli_range.h"
#include "tools/cli/revert/event_reader.h"
#include "tools/cli/revert/revert_apply.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { PREFIX, DETACH, YES };

static const struct cli_flag flags[] = {
    [PREFIX] = REVERT_FLAG_PREFIX,
    [DETACH] = REVERT_FLAG_DETACH,
    [YES] = REVERT_FLAG_YES,
};

/* The revisions to undo, the keys that they changed, and the smallest range with those keys. */
struct span {
    int64_t first, last;
    struct key_list changed;
    struct buf key, end; /* Each holds one key, so they need no limit. */
};

static bool widen(void *ctx, const Api__Event *event)
{
    struct span *s = ctx;
    const struct bytes key = PB_BYTES(event->kv->key);
    if (event->kv->mod_revision < s->first || event->kv->mod_revision > s->last) {
        return true;
    }
    key_list_add(&s->changed, key);
    if (s->key.size == 0 || bytes_compare(key, buf_bytes(&s->key)) < 0) {
        buf_clear(&s->key);
        ERR_IGNORE(buf_append_bytes(&s->key, key));
    }
    if (bytes_compare(key, buf_bytes(&s->end)) >= 0) {
        buf_clear(&s->end);
        ERR_IGNORE(buf_append_bytes(&s->end, key));
        ERR_IGNORE(buf_append(&s->end, "", 1));
    }
    return true;
}

/* The watch begins with the revision before the first, so that it fails if the old values have been
 * compacted. */
static int find_span(struct cli *cli, struct cli_range keys, struct revert_advice advice,
                     struct span *s)
{
    struct event_reader reader = {.cli = cli,
                                  .key = keys.key,
                                  .range_end = keys.end,
                                  .revision = s->first - 2,
                                  .exact = true,
                                  .on_event = widen,
                                  .ctx = s,
                                  .advice = advice};
    const bool complete = event_reader_until(&reader, s->last);
    event_reader_release(&reader);
    if (reader.compacted != 0) {
        return cli_fail(cli, CLI_REFUSED,
                        "the history up to revision %" PRId64 " has been compacted, and nothing "
                        "was changed; 'synod revert' can read the keys --from a backup",
                        reader.compacted);
    }
    if (!complete) {
        return event_reader_fail(&reader);
    }
    if (s->key.size == 0) {
        return cli_fail(cli, CLI_REFUSED,
                        "none of these keys changed then; 'synod history' lists their revisions");
    }
    return CLI_OK;
}

/* Whether most keys of the range at this revision are not in the list. A failure counts as yes. */
static bool is_sparse(struct cli *cli, Api__RangeRequest range, int64_t revision,
                      const struct key_list *changed)
{
    const struct client_request call = {.path = CLIENT_RANGE,
                                        .timeout_ms = cli->timeout_ms,
                                        .endpoint = CLIENT_ANY};
    range.revision = revision;
    range.count_only = true;
    const struct client_result result = cli_try(cli, call, &range.base);
    const Api__RangeResponse *m = cli_decode(cli, &result, &api__range_response__descriptor);
    return m == NULL || m->count > 2 * (int64_t) changed->count;
}

/* Single reads cost a server about twice as much for each key as a read of their range. */
static bool reads_by_key(struct cli *cli, const struct revert_request *r, struct key_list *changed)
{
    if (!key_list_finish(changed)) {
        return false;
    }
    return changed->count <= KEY_LIST_READS_MAX || is_sparse(cli, *r->range, r->now, changed) ||
           is_sparse(cli, *r->range, r->range->revision, changed);
}

static int parse_words(struct cli *cli, const struct cli_args *args, struct span *s,
                       struct cli_range *ret_keys)
{
    const char *word = args->words[0];
    const char *first = cli_format(cli, "%.*s", (int) strcspn(word, "-"), word);
    const char *last = strchr(word, '-') == NULL ? word : strchr(word, '-') + 1;
    const bool numbers =
        cli_parse_number(first, &s->first) == OK && cli_parse_number(last, &s->last) == OK;
    if (!numbers || s->first < 2 || s->last < s->first) {
        return cli_fail(cli, CLI_USAGE,
                        "'%.60s' is not a revision like 12, or several like 12-15; the first "
                        "change is revision 2, and 'synod history KEY' lists them",
                        word);
    }
    const bool has_key = args->words_count > 1;
    if (has_key ? args->words[1][0] == '\0' : args->values[PREFIX].set) {
        return cli_fail(cli, CLI_USAGE,
                        "KEY is empty; for all keys, give neither KEY nor --prefix");
    }
    *ret_keys = (struct cli_range) {.key = bytes_str(has_key ? args->words[1] : ""),
                                    .prefix = !has_key || args->values[PREFIX].set};
    ERR_IGNORE(cli_range_apply(ret_keys, &cli->arena)); /* It has only one kind of end. */
    return CLI_OK;
}

static int run_undo(struct cli *cli, const struct cli_args *args)
{
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    struct revert_request request = {.range = &range,
                                     .write = args->values[YES].set,
                                     .detach = args->values[DETACH].set};
    struct span span = {0};
    struct cli_range keys = {0};
    int code = parse_words(cli, args, &span, &keys);
    if (code == CLI_OK) {
        code = event_reader_begin(cli, keys.key, keys.end, &request.now);
    }
    if (code != CLI_OK) {
        return code;
    }
    if (span.last > request.now) {
        return cli_fail(cli, CLI_REFUSED,
                        "the cluster is only at revision %" PRId64
                        "; 'synod history KEY' lists revisions, while 'synod log' has slots",
                        request.now);
    }
    buf_init(&span.key, SIZE_MAX);
    buf_init(&span.end, SIZE_MAX);
    request.advice =
        (struct revert_advice) {.key = bytes_str(args->words_count > 1 ? args->words[1] : ""),
                                .prefix = keys.prefix,
                                .revision = span.first - 1};
    code = find_span(cli, keys, request.advice, &span);
    if (code == CLI_OK) {
        range.key = PB_DATA(buf_bytes(&span.key));
        if (keys.end.size > 0) { /* A user may have the permission for only this one key. */
            range.range_end = PB_DATA(buf_bytes(&span.end));
        }
        range.revision = span.first - 1;
        request.undone = span.last;
        request.only = reads_by_key(cli, &request, &span.changed) ? &span.changed : NULL;
        code = revert_apply(cli, &request);
    }
    key_list_release(&span.changed);
    buf_release(&span.end);
    buf_release(&span.key);
    return code;
}

const struct cli_command cli_undo = {
    .group = "Keys and values",
    .name = "undo",
    .if_missing = "'synod history KEY' lists the revisions; ",
    CLI_WORDS("REVISION[-LAST] [KEY]", 1, 2, WORD_TEXT),
    .summary = "take back the changes of a revision, and keep later ones",
    .description =
        "Gives each key that the revision changed its previous value and lease. Without --yes, it\n"
        "only shows what it would do. It skips a key that has been written since, or whose lease\n"
        "has ended, and then exits with 8. A key that you may not write is skipped with exit\n"
        "code 1. A key that is already in its old state is fine.\n"
        "\n"
        "It writes new revisions of up to 100 keys each. If it is interrupted, run it again.\n"
        "REVISION-LAST includes what other clients wrote in between, so narrow it with KEY.\n"
        "Without KEY, you need the permission to read all keys.\n",
    .examples = "  synod undo 1201\n"
                "  synod undo 1201 --yes\n"
                "  synod undo 1201-1207 --prefix app/ --yes\n",
    CLI_FLAGS(flags),
    .client = true,
    .run = run_undo,
};
