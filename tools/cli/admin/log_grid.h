/*
 * log_grid.h - the table of `synod log`: a row for each slot, and a column for each member.
 *
 * If the columns are too wide for the terminal, members with equal cells share one. Then long
 * commands are cut, and the columns that still do not fit continue in a table below.
 */
#ifndef SYNOD_TOOLS_CLI_ADMIN_LOG_GRID_H
#define SYNOD_TOOLS_CLI_ADMIN_LOG_GRID_H

#include "tools/cli/cli_internal.h"

struct Api__LogResponse;
struct Api__LogSlot;

struct log_column {
    const char *name;
    const char *remark; /* "leader", "unreachable" and so on, or NULL */
    /* Where the member's log begins and ends. It is NULL if the member has not shown its log. */
    const struct Api__LogResponse *log;
    const struct Api__LogSlot **slots; /* one for each row; NULL where the member has none */
};

struct log_grid {
    uint64_t from; /* the slot of the first row */
    uint32_t rows;
    uint32_t count;
    struct log_column columns[CLIENT_ENDPOINTS_MAX];
};

/* Prints the table, and explains the notation that it uses. There must be at least one row. */
void log_grid_print(struct cli *cli, const struct log_grid *grid);

#endif
