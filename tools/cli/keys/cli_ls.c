/*
 * cli_ls.c - ls: lists one level of keys, and skips the keys of the levels below.
 */
#include <string.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "tools/cli/cli_range.h"
#include "tools/cli/keys/pager.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { PAGE_KEYS_MAX = 1000 }; /* At most this many keys of one folder are ever read. */

static const struct cli_flag flags[] = {
    {"rev", 0, FLAG_NUMBER, "REV", "list the keys of this revision (0: now)", NULL},
};

struct listing {
    struct pager pager;
    size_t prefix_size;
    struct json json;
    uint64_t printed;
};

/* A key of the listed level, or a folder: what several keys share up to their next slash. */
struct entry {
    struct bytes name;
    bool folder;
};

static struct entry entry_of(const struct listing *l, struct bytes key)
{
    for (size_t i = l->prefix_size; i < key.size; i++) {
        if (key.data[i] == '/') {
            return (struct entry) {bytes_of(key.data, i + 1), true};
        }
    }
    return (struct entry) {key, false};
}

static void print_entry(struct cli *cli, struct listing *l, struct entry entry)
{
    l->printed++;
    if (cli->json) {
        json_begin_object(&l->json, NULL);
        json_base64(&l->json, "key", entry.name);
        json_bool(&l->json, "folder", entry.folder);
        json_end_object(&l->json);
    } else {
        cli_print_name(cli, entry.name);
        cli_print(cli, "\n");
    }
}

static void take_page(struct cli *cli, struct listing *l, const Api__RangeResponse *page)
{
    const uint64_t before = l->printed;
    struct entry last = {0};
    if (cli->json && l->pager.read == (int64_t) page->n_kvs) {
        json_begin_object(&l->json, NULL);
        json_begin_array(&l->json, "entries");
    }
    for (size_t i = 0; i < page->n_kvs; i++) {
        const struct entry entry = entry_of(l, PB_BYTES(page->kvs[i]->key));
        if (!bytes_equal(entry.name, last.name)) {
            print_entry(cli, l, entry);
        }
        last = entry;
    }
    if (last.folder) {
        pager_skip_folder(&l->pager, last.name);
    }
    /* A page grows only as long as its keys give new entries, so large folders cost little. */
    l->pager.keys =
        u64_min(u64_min(l->pager.keys, PAGE_KEYS_MAX), PAGER_GROWTH * (l->printed - before));
    cli_flush(cli);
}

static int run_ls(struct cli *cli, const struct cli_args *args)
{
    const char *prefix = args->words_count > 0 ? args->words[0] : "";
    struct listing l = {.prefix_size = strlen(prefix), .json.out = &cli->out};
    struct cli_range keys = {.key = bytes_str(prefix), .prefix = true};
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    ERR_IGNORE(cli_range_apply(&keys, &cli->arena)); /* A prefix alone is always valid. */
    range.key = PB_DATA(keys.key);
    range.range_end = PB_DATA(keys.end);
    range.revision = args->values[0].number;
    range.keys_only = true;
    pager_init(&l.pager, &range);
    int code = cli_connect(cli);
    while (code == CLI_OK && !l.pager.done && !cli->out_failed) {
        struct client_result failure;
        const Api__RangeResponse *page = pager_next(&l.pager, cli, &failure);
        if (page == NULL) {
            code = cli_fail_result(cli, &failure);
        } else {
            take_page(cli, &l, page);
        }
    }
    pager_release(&l.pager);
    if (code == CLI_OK && cli->json) {
        json_end_array(&l.json);
        json_end_object(&l.json);
        cli_print(cli, "\n");
    } else if (code == CLI_OK && l.printed == 0 && cli->columns > 0) {
        cli_note("synod ls: note: no key starts with '%.60s'", prefix);
    }
    return code;
}

const struct cli_command cli_ls = {
    .group = "Keys and values",
    .name = "ls",
    CLI_WORDS("[PREFIX]", 0, 1, WORD_TEXT),
    .summary = "list one level of keys, like a directory",
    .description =
        "Prints the keys that start with PREFIX, each only up to the next slash. A line that ends\n"
        "with a slash is a folder; give it as PREFIX, with the slash, to see what it holds. The\n"
        "command reads no values, and skips over large folders. In JSON, keys are in base64.\n",
    .examples = "  synod ls\n"
                "  synod ls app/\n",
    CLI_FLAGS(flags),
    .client = true,
    .run = run_ls,
};
