/*
 * key_table.c - see key_table.h.
 */
#include "tools/cli/keys/key_table.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "tools/cli/terminal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    KEY_WIDTH_MAX = 80,       /* A longer key shifts only its own row. */
    OTHER_COLUMNS_WIDTH = 31, /* the version, the lease and all gaps */
    VALUE_WIDTH_MIN = 12,
};

/* Appends the key, and returns its width, up to KEY_WIDTH_MAX. */
static int add_key(struct buf *out, const Api__KeyValue *kv)
{
    const size_t start = out->size;
    terminal_escape(out, PB_BYTES(kv->key), TERMINAL_WORD);
    return (int) u64_min(terminal_width(bytes_after(buf_bytes(out), start)), KEY_WIDTH_MAX);
}

/* Appends the value. On a terminal, it is cut to what the other columns leave of the line. */
static void add_value(const struct key_table *t, struct cli *cli, const Api__KeyValue *kv)
{
    const size_t used = (size_t) t->key_width + (size_t) t->revision_width + OTHER_COLUMNS_WIDTH;
    const size_t width = u64_max(cli->columns, used + VALUE_WIDTH_MIN) - used;
    const size_t start = cli->out.size;
    terminal_escape(&cli->out, PB_BYTES(kv->value), TERMINAL_WORD);
    const struct bytes text = bytes_after(buf_bytes(&cli->out), start);
    if (cli->columns > 0 && terminal_fit(text, width) < text.size) {
        buf_truncate(&cli->out, start + terminal_fit(text, width - strlen("...")));
        cli_print(cli, "...");
    }
}

static void widen(int *width, int needed)
{
    *width = needed > *width ? needed : *width;
}

void key_table_print(struct key_table *t, struct cli *cli, const Api__RangeResponse *page)
{
    const bool first = t->key_width == 0;
    const size_t printed = cli->out.size;
    widen(&t->key_width, (int) strlen("KEY"));
    widen(&t->revision_width, (int) strlen("MODIFIED"));
    for (size_t i = 0; i < page->n_kvs; i++) {
        widen(&t->key_width, add_key(&cli->out, page->kvs[i]));
        buf_truncate(&cli->out, printed);
        widen(&t->revision_width, snprintf(NULL, 0, "%" PRId64, page->kvs[i]->mod_revision));
    }
    if (first) {
        cli_print(cli, "%-*s  %-*s  VERSION  LEASE%s\n", t->key_width, "KEY", t->revision_width,
                  "MODIFIED", t->keys_only ? "" : "             VALUE");
    }
    for (size_t i = 0; i < page->n_kvs; i++) {
        const Api__KeyValue *kv = page->kvs[i];
        char lease[sizeof "0123456789abcdef"] = "-";
        if (kv->lease != 0) {
            (void) snprintf(lease, sizeof lease, "%016" PRIx64, kv->lease); /* It fits. */
        }
        const int gap = t->key_width - add_key(&cli->out, kv);
        cli_print(cli, "%*s  %-*" PRId64 "  %-7" PRId64 "  %-*s", gap, "", t->revision_width,
                  kv->mod_revision, kv->version, kv->value.len > 0 ? 18 : 0, lease);
        add_value(t, cli, kv);
        cli_print(cli, "\n");
    }
}
