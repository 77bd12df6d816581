/*
 * key_progress.h - tells on stderr how far an export or an import has come.
 */
#ifndef SYNOD_TOOLS_CLI_TRANSFER_KEY_PROGRESS_H
#define SYNOD_TOOLS_CLI_TRANSFER_KEY_PROGRESS_H

#include <stdint.h>

struct key_progress {
    const char *verb; /* such as "exported" */
    uint64_t total;   /* It is 0 if it is not known. */
    uint64_t done;
    uint64_t told; /* the value of `done` in the last line */
    uint64_t told_ms;
};

/* Counts more keys, and prints a line after every 100,000 keys or five seconds. */
void key_progress_add(struct key_progress *p, uint64_t keys);

#endif
