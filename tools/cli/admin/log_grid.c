/* log_grid.c - see log_grid.h. */
#include "tools/cli/admin/log_grid.h"

#include <inttypes.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "tools/cli/terminal.h"
#include "proto/live.pb-c.h"

enum {
    WIDTH_DEFAULT = 80,
    GAP = 2,
    WORDS_WIDTH_MIN = 20, /* No cell's words are cut to less than this. */
};

/* A narrow column cuts only the words. Both texts are safe for a terminal. */
struct cell {
    const char *words;
    const char *marks; /* " +2 (open)" */
};

/* A column as it is printed, for one or more members. */
struct strip {
    const char *heading;
    struct cell *cells;
    size_t width;
    size_t width_min;
    size_t width_max; /* At this width, nothing is cut. */
};

static const char *escaped(struct cli *cli, const char *text)
{
    struct buf safe;
    buf_init(&safe, SIZE_MAX / 2);
    terminal_escape(&safe, bytes_str(text), TERMINAL_WORD);
    const char *copy = safe.size == 0 ? "" : cli_format(cli, "%.*s", (int) safe.size, safe.data);
    buf_release(&safe);
    return copy;
}

static size_t width_of(const char *text)
{
    return terminal_width(bytes_str(text));
}

/* ---- Cells ---- */

static struct cell slot_cell(struct cli *cli, const Api__LogSlot *s)
{
    if (s->value[0] == '\0' && s->promised[0] == '\0') {
        return (struct cell) {"(hole)", ""};
    }
    if (s->value[0] == '\0') {
        return (struct cell) {"", escaped(cli, cli_format(cli, "(promised %.30s)", s->promised))};
    }
    const char *words =
        cli_format(cli, "%.30s%s%.400s", s->epoch, s->epoch[0] == '\0' ? "" : " ", s->value);
    const char *marks = s->commands > 1 ? cli_format(cli, " +%u", s->commands - 1) : "";
    if (s->promised[0] != '\0') {
        marks = cli_format(cli, "%s (open, promised %.30s)", marks, s->promised);
    } else if (!s->committed) {
        marks = cli_format(cli, "%s (open)", marks);
    }
    return (struct cell) {escaped(cli, words), escaped(cli, marks)};
}

static struct cell cell_at(struct cli *cli, const struct log_grid *grid, const struct log_column *c,
                           uint32_t row)
{
    if (c->log == NULL) {
        return (struct cell) {"", ""};
    }
    if (c->slots[row] != NULL) {
        return slot_cell(cli, c->slots[row]);
    }
    if (grid->from + row < c->log->first) {
        return (struct cell) {"(trimmed)", ""};
    }
    if (row > 0) {
        return (struct cell) {"", ""};
    }
    if (c->log->last == 0) {
        return (struct cell) {"(empty)", ""};
    }
    return (struct cell) {"", cli_format(cli, "(ends at slot %" PRIu64 ")", c->log->last)};
}

/* ---- Columns ---- */

static void measure(struct strip *s, uint32_t rows)
{
    s->width_min = width_of(s->heading);
    s->width_max = s->width_min;
    for (const struct cell *c = s->cells; c < s->cells + rows; c++) {
        const size_t words = width_of(c->words);
        s->width_min = u64_max(s->width_min, u64_min(words, WORDS_WIDTH_MIN) + width_of(c->marks));
        s->width_max = u64_max(s->width_max, words + width_of(c->marks));
    }
}

static struct strip strip_of(struct cli *cli, const struct log_grid *grid,
                             const struct log_column *c)
{
    struct strip s = {
        .heading =
            escaped(cli, c->remark ? cli_format(cli, "%s (%s)", c->name, c->remark) : c->name),
        .cells = arena_alloc(&cli->arena, grid->rows * sizeof *s.cells),
    };
    for (uint32_t row = 0; row < grid->rows; row++) {
        s.cells[row] = cell_at(cli, grid, c, row);
    }
    measure(&s, grid->rows);
    return s;
}

static bool same_cells(const struct strip *a, const struct strip *b, uint32_t rows)
{
    for (uint32_t row = 0; row < rows; row++) {
        if (strcmp(a->cells[row].words, b->cells[row].words) != 0 ||
            strcmp(a->cells[row].marks, b->cells[row].marks) != 0) {
            return false;
        }
    }
    return true;
}

/* Joins equal columns as long as their heading fits into `room`, and returns how many remain. */
static uint32_t merge(struct cli *cli, const struct log_grid *grid, struct strip *strips,
                      size_t room)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < grid->count; i++) {
        const struct strip next = strips[i];
        struct strip *s = strips;
        for (; s < strips + count; s++) {
            const char *heading = cli_format(cli, "%s, %s", s->heading, next.heading);
            if (GAP + width_of(heading) <= room && same_cells(s, &next, grid->rows)) {
                s->heading = heading;
                measure(s, grid->rows);
                break;
            }
        }
        if (s == strips + count) {
            strips[count++] = next;
        }
    }
    return count;
}

/* Sets the widths of as many columns as fit into `room`, but at least one. Returns their number. */
static uint32_t fit(struct strip *strips, uint32_t count, size_t room)
{
    uint32_t taken = 0;
    size_t used = 0;
    while (taken < count && (taken == 0 || used + GAP + strips[taken].width_min <= room)) {
        strips[taken].width = strips[taken].width_min;
        used += GAP + strips[taken++].width;
    }
    for (bool grown = true; grown;) {
        grown = false;
        for (struct strip *s = strips; s < strips + taken && used < room; s++) {
            if (s->width < s->width_max) {
                s->width++;
                used++;
                grown = true;
            }
        }
    }
    return taken;
}

/* ---- Printing ---- */

static const char *cut(struct cli *cli, struct cell cell, size_t width)
{
    const size_t room = width - width_of(cell.marks);
    if (width_of(cell.words) <= room) {
        return cli_format(cli, "%s%s", cell.words, cell.marks);
    }
    ASSERT(room >= WORDS_WIDTH_MIN);
    const size_t size = terminal_fit(bytes_str(cell.words), room - strlen("..."));
    return cli_format(cli, "%.*s...%s", (int) size, cell.words, cell.marks);
}

/* Prints a row, or the headings for row -1. A line does not end in spaces. */
static void print_line(struct cli *cli, const struct strip *strips, uint32_t count, int row)
{
    size_t spaces = 0;
    for (const struct strip *s = strips; s < strips + count; s++) {
        const char *text = row < 0 ? s->heading : cut(cli, s->cells[row], s->width);
        spaces += GAP;
        if (text[0] != '\0') {
            cli_print(cli, "%*s%s", (int) spaces, "", text);
            spaces = 0;
        }
        spaces += s->width - width_of(text);
    }
    cli_print(cli, "\n");
}

static void print_legend(struct cli *cli, const struct log_grid *grid)
{
    const char *term = NULL;
    const char *ballot = NULL;
    const char *block_end = NULL;
    bool open = false;
    bool batch = false;
    bool placeholder = false;
    for (const struct log_column *c = grid->columns; c < grid->columns + grid->count; c++) {
        for (uint32_t row = 0; c->log != NULL && row < grid->rows; row++) {
            const Api__LogSlot *s = c->slots[row];
            if (s != NULL) {
                const char *epoch = s->promised[0] != '\0' ? s->promised : s->epoch;
                term = epoch[0] == 't' ? epoch : term;
                const char *node = epoch[0] == 'b' ? strchr(epoch, '.') : NULL;
                if (node != NULL && strcmp(node, ".0") == 0) {
                    block_end = epoch;
                } else if (node != NULL) {
                    ballot = epoch;
                }
                open |= s->value[0] != '\0' && !s->committed;
                batch |= s->commands > 1;
                placeholder |= strcmp(s->value, "placeholder") == 0;
            }
        }
    }
    const char *notes[6];
    size_t count = 0;
    if (term != NULL) {
        notes[count++] = cli_format(cli, "%.30s: term %.30s", term, term + 1);
    }
    if (block_end != NULL) {
        notes[count++] = cli_format(cli, "%.30s: promised for all slots at a restart", block_end);
    }
    if (ballot != NULL) {
        const char *dot = strchr(ballot, '.');
        notes[count++] =
            cli_format(cli, "%.30s: ballot with round %.*s of node %.10s", ballot,
                       (int) u64_min((size_t) (dot - ballot) - 1, 30), ballot + 1, dot + 1);
    }
    if (batch) {
        notes[count++] = "+N: further commands in the slot";
    }
    if (open) {
        notes[count++] = "open: not known to be committed";
    }
    if (placeholder) {
        notes[count++] = "placeholder: an empty write, usually for one that has timed out";
    }
    if (count > 0) {
        cli_advise(cli, cli_join(cli, notes, count, "; "));
    }
}

void log_grid_print(struct cli *cli, const struct log_grid *grid)
{
    ASSERT(grid->rows > 0);
    const char *widest = cli_format(cli, "%" PRIu64, grid->from + grid->rows - 1);
    const int margin = (int) u64_max(strlen("SLOT"), strlen(widest));
    const size_t width = cli->columns > 0 ? cli->columns : WIDTH_DEFAULT;
    const size_t room = cli->table ? SIZE_MAX : width - u64_min(width, (size_t) margin);
    struct strip strips[CLIENT_ENDPOINTS_MAX];
    size_t wanted = 0;
    for (uint32_t i = 0; i < grid->count; i++) {
        strips[i] = strip_of(cli, grid, &grid->columns[i]);
        wanted += GAP + strips[i].width_max;
    }
    const uint32_t count = wanted > room ? merge(cli, grid, strips, room) : grid->count;
    for (uint32_t first = 0; first < count;) {
        const uint32_t taken = fit(strips + first, count - first, room);
        cli_print(cli, "%*s", margin, "SLOT");
        print_line(cli, strips + first, taken, -1);
        for (uint32_t row = 0; row < grid->rows; row++) {
            cli_print(cli, "%*" PRIu64, margin, grid->from + row);
            print_line(cli, strips + first, taken, (int) row);
        }
        cli_print(cli, "\n");
        first += taken;
    }
    print_legend(cli, grid);
}
