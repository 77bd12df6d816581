/*
 * delete_parts.h - deletes a range of any size in requests that need little memory on the nodes.
 *
 * It goes through the range once in key order, so a key that is put meanwhile may stay. Each part
 * is found at the newest revision, which lets the cluster compact in between.
 */
#ifndef SYNOD_TOOLS_CLI_KEYS_DELETE_PARTS_H
#define SYNOD_TOOLS_CLI_KEYS_DELETE_PARTS_H

#include "tools/cli/cli_internal.h"

struct Api__DeleteRangeRequest;

/* Prints the total like the result of one delete, and returns the exit code. */
int delete_in_parts(struct cli *cli, const struct Api__DeleteRangeRequest *whole);

/* Tells a person at a terminal which revision has deleted several keys. After a delete in parts,
 * `first` is the revision of the first part; otherwise it is 0. */
void delete_note_revisions(struct cli *cli, const struct Api__DeleteRangeResponse *del,
                           int64_t first);

#endif
