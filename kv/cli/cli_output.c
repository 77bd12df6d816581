/*
 * cli_output.c - answers as text, and tables.
 */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/cli/cli_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

void cli_print_kvs(struct cli *cli, struct Api__KeyValue *const *kvs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        cli_print_bytes(cli, PB_BYTES(kvs[i]->key));
        cli_print(cli, "\n");
        cli_print_bytes(cli, PB_BYTES(kvs[i]->value));
        cli_print(cli, "\n");
    }
}

void cli_print_put(struct cli *cli, const struct Api__PutResponse *put)
{
    cli_print(cli, "OK\n");
    cli_print_kvs(cli, &put->prev_kv, put->prev_kv != NULL);
}

void cli_print_del(struct cli *cli, const struct Api__DeleteRangeResponse *del)
{
    cli_print(cli, "%lld\n", (long long) del->deleted);
    cli_print_kvs(cli, del->prev_kvs, del->n_prev_kvs);
}

const char *cli_size(struct cli *cli, int64_t bytes)
{
    static const char *const units[] = {"B", "kB", "MB", "GB", "TB"};
    double value = (double) bytes;
    size_t i = 0;
    while (value >= 1000 && i + 1 < ARRAY_SIZE(units)) {
        value /= 1000;
        i++;
    }
    return cli_format(cli, i == 0 || value >= 100 ? "%.0f %s" : "%.1f %s", value, units[i]);
}

/* ---- Tables ---- */

struct cli_table cli_table_make(struct cli *cli, const char *const *heads, uint32_t columns,
                                size_t rows)
{
    const char **cells = arena_alloc(&cli->arena, (rows + 1) * columns * sizeof *cells);
    memcpy(cells, heads, columns * sizeof *cells);
    return (struct cli_table){cli, columns, .cells_count = columns, .cells = cells};
}

void cli_table_add(struct cli_table *t, const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args); /* a longer cell is cut */
    va_end(args);
    t->cells[t->cells_count++] = cli_aimed(t->cli, text);
}

void cli_table_print(const struct cli_table *t)
{
    ASSERT(t->cells_count % t->columns == 0);
    for (uint32_t i = 0; i < t->cells_count; i++) {
        uint32_t column = i % t->columns;
        size_t width = 0;
        if (column == t->columns - 1) {
            cli_print(t->cli, "%.4000s\n", t->cells[i]);
            continue;
        }
        for (uint32_t k = column; k < t->cells_count; k += t->columns) {
            width = strlen(t->cells[k]) > width ? strlen(t->cells[k]) : width;
        }
        cli_print(t->cli, "%-*s  ", (int) width, t->cells[i]);
    }
}
