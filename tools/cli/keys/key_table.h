/*
 * key_table.h - prints the pages of a range as one table, with a line for each key.
 */
#ifndef SYNOD_TOOLS_CLI_KEYS_KEY_TABLE_H
#define SYNOD_TOOLS_CLI_KEYS_KEY_TABLE_H

#include "tools/cli/cli_internal.h"

/* The first page sets the width of the keys, so it should have this many. */
enum { KEY_TABLE_FIRST_KEYS = 200 };

struct key_table {
    bool keys_only;
    int key_width; /* It is 0 until the heading is printed. */
    int revision_width;
};

void key_table_print(struct key_table *t, struct cli *cli, const struct Api__RangeResponse *page);

#endif
