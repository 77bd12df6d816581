/*
 * cli_pages.c - a range of any size, read page by page at one revision and printed as it comes.
 */
#include <inttypes.h>

#include "base/text/json.h"
#include "tools/cli/keys/key_table.h"
#include "tools/cli/keys/pager.h"
#include "proto/pb_json.h"
#include "proto/rpc.pb-c.h"

struct pages {
    struct pager pager;
    int64_t printed;
    int64_t count;
    struct json json;
};

static int fail(struct cli *cli, const struct pages *p, const struct client_result *result)
{
    if (p->printed > 0) {
        ERR_IGNORE(buf_printf(&cli->error,
                              "the output ends after %" PRId64 " of %" PRId64 " keys: ", p->printed,
                              p->count));
    } else if (result->cause == ERR_ANSWER_TOO_LARGE && p->pager.whole) {
        ERR_IGNORE(buf_printf(&cli->error,
                              "add --limit or leave out --sort-by, which needs all keys in one "
                              "response: "));
    }
    if (p->printed > 0 && result->cause == ERR_COMPACTED) {
        ERR_IGNORE(buf_printf(&cli->error,
                              "revision %" PRId64 " was compacted in the meantime; run the command "
                              "again, at a newer revision",
                              p->pager.range->revision));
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

int cli_pages(struct cli *cli, const Api__RangeRequest *range,
              void (*print)(struct cli *, void *ctx, const Api__RangeResponse *), void *ctx,
              int64_t *ret_count)
{
    struct pages p = {.json.out = &cli->out};
    struct key_table table = {.keys_only = range->keys_only};
    Api__RangeRequest next = *range;
    pager_init(&p.pager, &next);
    p.pager.keys = cli->table ? KEY_TABLE_FIRST_KEYS : p.pager.keys;
    int code = cli_connect(cli);
    while (code == CLI_OK && !p.pager.done && !cli->out_failed) {
        struct client_result failure;
        const Api__RangeResponse *page = pager_next(&p.pager, cli, &failure);
        if (page == NULL) {
            code = fail(cli, &p, &failure);
            break;
        }
        p.count = p.printed == 0 ? page->count : p.count;
        if (print != NULL) {
            print(cli, ctx, page);
        } else if (cli->json) {
            print_json(cli, &p, page, p.pager.done);
        } else {
            key_table_print(&table, cli, page);
        }
        p.printed = p.pager.read;
        cli_flush(cli);
    }
    pager_release(&p.pager);
    if (code == CLI_OK && ret_count != NULL) {
        *ret_count = p.count;
    }
    return code;
}
