/*
 * cli_output.c - answers as text, and tables.
 */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "tools/cli/cli_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

void cli_print_kvs(struct cli *cli, struct Api__KeyValue *const *kvs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        cli_print_name(cli, PB_BYTES(kvs[i]->key));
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
    const char **remarks = arena_alloc(&cli->arena, (rows + 1) * sizeof *remarks);
    memset(remarks, 0, (rows + 1) * sizeof *remarks);
    return (struct cli_table){cli, columns, .cells_count = columns, cells, remarks};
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

void cli_table_remark(struct cli_table *t, const char *text)
{
    ASSERT(t->cells_count % t->columns == 0);
    t->remarks[t->cells_count / t->columns - 1] =
        cli_aimed(t->cli, cli_format(t->cli, "! %.500s", text));
}

/* Gives each column but the last its width and gap, or 0 to omit it, and returns their sum. */
static size_t lay_out(const struct cli_table *t, size_t *widths)
{
    const uint32_t last = t->columns - 1;
    size_t sum = 0;
    for (uint32_t column = 0; column < last; column++) {
        widths[column] = 0;
        for (uint32_t k = column; k < t->cells_count; k += t->columns) {
            widths[column] = u64_max(widths[column], strlen(t->cells[k]) + 2);
        }
        sum += widths[column];
    }
    for (uint32_t i = 0; i < t->optional_count && t->cli->columns > 0 && !t->cli->table; i++) {
        for (uint32_t k = 0; k < last && sum + strlen(t->cells[last]) > t->cli->columns; k++) {
            if (strcmp(t->cells[k], t->optional[i]) == 0) {
                sum -= widths[k];
                widths[k] = 0;
            }
        }
    }
    return sum;
}

bool cli_table_shows(const struct cli_table *t, const char *heading)
{
    size_t *widths = arena_alloc(&t->cli->arena, t->columns * sizeof *widths);
    (void) lay_out(t, widths);
    for (uint32_t column = 0; column < t->columns - 1; column++) {
        if (strcmp(t->cells[column], heading) == 0) {
            return widths[column] > 0;
        }
    }
    return false;
}

void cli_table_print(const struct cli_table *t)
{
    ASSERT(t->cells_count % t->columns == 0);
    size_t *widths = arena_alloc(&t->cli->arena, t->columns * sizeof *widths);
    const size_t used = lay_out(t, widths);
    for (uint32_t i = 0; i < t->cells_count; i++) {
        uint32_t column = i % t->columns;
        if (column == t->columns - 1) { /* A remark that does not fit gets a line of its own. */
            const char *remark = t->remarks[i / t->columns];
            const size_t size = strlen(t->cells[i]) + (remark != NULL ? 2 + strlen(remark) : 0);
            const bool below = used < t->cli->columns && used + size > t->cli->columns;
            if (remark != NULL) {
                cli_print(t->cli, "%s%s  %.4000s\n", t->cells[i], below ? "\n" : "", remark);
            } else {
                cli_print(t->cli, "%s%.4000s\n", below ? "\n  " : "", t->cells[i]);
            }
        } else if (widths[column] > 0) {
            cli_print(t->cli, "%-*s", (int) widths[column], t->cells[i]);
        }
    }
}
