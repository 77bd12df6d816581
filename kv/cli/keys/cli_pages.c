/*
 * cli_pages.c - a range of any size, read page by page at one revision and printed as it comes.
 *
 * Each page is a call of its own, so it has its own time-out and goes to another node if one fails.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "kv/cli/cli_internal.h"
#include "proto/pb.h"
#include "proto/pb_json.h"
#include "proto/rpc.pb-c.h"

enum {
    PAGE_KEYS_FIRST = 16,
    PAGE_KEYS_MAX = 10000,
    PAGE_BYTES = 2 * 1024 * 1024, /* aimed at; the sizes of the next values are not known */
};

struct pages {
    Api__RangeRequest range; /* of the next one */
    struct blob *bound;      /* its key, or its end if the order descends */
    bool whole;              /* no bound says where another order goes on: there is one page */
    uint64_t keys;           /* to ask for */
    int64_t limit;           /* the user's */
    int64_t printed;
    int64_t count;
    struct json json;
};

/* Whether the page may succeed as it is changed here. */
static bool ask_otherwise(struct pages *p, const struct client_result *result)
{
    if (strstr(result->text, "larger than max") != NULL && !p->whole && p->range.limit > 1) {
        p->keys = u64_max(1, (uint64_t) p->range.limit / 16);
        return true;
    }
    if (strstr(result->text, "future revision") != NULL && p->printed > 0 &&
        p->range.serializable) {
        p->range.serializable = false; /* this node lags behind the one that began */
        return true;
    }
    return false;
}

static int fail(struct cli *cli, const struct pages *p, const struct client_result *result)
{
    if (p->printed > 0) {
        ERR_IGNORE(buf_printf(&cli->error,
                              "the output ends after %" PRId64 " of %" PRId64 " keys: ", p->printed,
                              p->count));
    } else if (strstr(result->text, "larger than max") != NULL && p->whole) {
        ERR_IGNORE(buf_printf(&cli->error, "add --limit or leave out --sort-by, which needs all "
                                           "keys in one answer: "));
    }
    if (p->printed > 0 && strstr(result->text, "has been compacted") != NULL) {
        ERR_IGNORE(buf_printf(&cli->error,
                              "a compaction has removed revision %" PRId64 " meanwhile; run the "
                              "command again, at a newer revision",
                              p->range.revision));
        return cli_fail_error(cli, CLI_REFUSED);
    }
    return cli_fail_result(cli, result);
}

/* All pages make the document that one answer would. */
static void print_json(struct cli *cli, struct pages *p, const Api__RangeResponse *page, bool last)
{
    struct json *j = &p->json;
    if (p->printed == 0 && last) {
        cli_print_json(cli, &page->base);
        return;
    }
    if (p->printed == 0) {
        json_begin_object(j, NULL);
        pb_json_write(j, "header", &page->header->base);
        json_begin_array(j, "kvs");
    }
    for (size_t i = 0; i < page->n_kvs; i++) {
        pb_json_write(j, NULL, &page->kvs[i]->base);
    }
    if (last) {
        json_end_array(j);
        if (page->more) {
            json_bool(j, "more", true);
        }
        json_i64(j, "count", p->count);
        json_end_object(j);
        cli_print(cli, "\n");
    }
}

static void turn_page(struct pages *p, const Api__RangeResponse *page, size_t bytes)
{
    const struct bytes key = PB_BYTES(page->kvs[page->n_kvs - 1]->key);
    blob_unref(p->bound);
    p->bound = blob_resize(blob_copy(key), key.size + 1);
    p->bound->data[key.size] = 0;
    if (p->range.sort_order == API__RANGE_REQUEST__SORT_ORDER__DESCEND) {
        p->range.range_end = PB_DATA(bytes_of(p->bound->data, key.size));
    } else {
        p->range.key = PB_DATA(blob_bytes(p->bound));
    }
    p->range.revision = p->range.revision > 0 ? p->range.revision : page->header->revision;
    p->keys = u64_min(u64_min(8 * p->keys, PAGE_KEYS_MAX), page->n_kvs * PAGE_BYTES / bytes + 1);
    p->printed += (int64_t) page->n_kvs;
}

int cli_pages(struct cli *cli, const struct cli_args *args, const Api__RangeRequest *range,
              void (*print)(struct cli *, const struct cli_args *, const Api__RangeResponse *))
{
    const struct client_request call = {.path = CLIENT_RANGE,
                                        .timeout_ms = cli->timeout_ms,
                                        .endpoint = CLIENT_ANY};
    struct pages p = {
        .range = *range,
        .whole = range->sort_target != API__RANGE_REQUEST__SORT_TARGET__KEY,
        .keys = PAGE_KEYS_FIRST,
        .limit = range->limit > 0 ? range->limit : INT64_MAX,
        .json.out = &cli->out,
    };
    int code = cli_connect(cli);
    for (bool last = false; code == CLI_OK && !last && !cli->out_failed;) {
        if (!p.whole && !range->count_only) {
            p.range.limit = (int64_t) u64_min(p.keys, (uint64_t) (p.limit - p.printed));
        }
        const struct client_result result = cli_try(cli, call, &p.range.base);
        const Api__RangeResponse *page = cli_decode(cli, &result, &api__range_response__descriptor);
        if (page == NULL) {
            code = ask_otherwise(&p, &result) ? CLI_OK : fail(cli, &p, &result);
            continue;
        }
        p.count = p.printed == 0 ? page->count : p.count;
        last = !page->more || p.whole || page->n_kvs == 0 || page->header == NULL ||
               (int64_t) page->n_kvs >= p.limit - p.printed;
        if (cli->json) {
            print_json(cli, &p, page, last);
        } else {
            print(cli, args, page);
        }
        if (!last) {
            turn_page(&p, page, result.message->size);
            cli_flush(cli);
        }
    }
    blob_unref(p.bound);
    return code;
}
