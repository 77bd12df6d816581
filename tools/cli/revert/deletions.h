/*
 * deletions.h - watches which keys of a range are deleted while a revert runs.
 *
 * A transaction can check that a key is missing, but not that it has been missing all along. Only a
 * watch shows a key that was created and deleted again.
 */
#ifndef SYNOD_TOOLS_CLI_REVERT_DELETIONS_H
#define SYNOD_TOOLS_CLI_REVERT_DELETIONS_H

#include "base/map.h"
#include "tools/cli/revert/event_reader.h"

struct deletions {
    struct event_reader reader;
    bool given_up;     /* later deletions stay unknown */
    struct map hashes; /* of the deleted keys after `passed` */
    struct buf passed; /* the last key that deletions_pass was asked about */
};

/* Deletions count if they are in the reader's range, and come after its revision. */
void deletions_init(struct deletions *d, struct event_reader reader);
void deletions_release(struct deletions *d);

/* Waits for every deletion that was acknowledged before this call, and returns an exit code. If
 * that is impossible, an exact reader fails. Any other warns once and gives up, because a revert
 * that stops halfway may not find its old values again. */
int deletions_catch_up(struct deletions *d);

/* Returns whether the key is known to have been deleted. Ask in ascending order: later deletions up
 * to this key are ignored, so the revert's own take no memory. */
bool deletions_pass(struct deletions *d, struct bytes key);

#endif
