/*
 * put_batch.h - sends the lines of an import in order, many in each transaction.
 */
#ifndef SYNOD_TOOLS_CLI_TRANSFER_PUT_BATCH_H
#define SYNOD_TOOLS_CLI_TRANSFER_PUT_BATCH_H

#include "base/map.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/transfer/key_lines.h"
#include "tools/cli/transfer/key_progress.h"

enum { PUT_BATCH_MAX = 128 }; /* the default limit of a transaction, in Synod and in etcd */

enum put_mode {
    PUT_TRIAL,   /* The server checks sizes and permissions, but writes no key. */
    PUT_COMPARE, /* The keys are only read, to count the values that the lines would replace. */
    PUT_WRITE,
};

/* What the calls have shown about the store. */
struct put_findings {
    int64_t revision;      /* The store had this revision before the first write. */
    uint64_t replaced;     /* This many keys exist, and their last line has another value. */
    const char *uncounted; /* This says why `replaced` is unknown, or is NULL. */
};

struct put_batch {
    struct cli *cli;
    enum put_mode mode;
    struct put_findings *findings;
    struct map differing; /* This is the set of the hashes of the keys that count as replaced. */
    struct key_progress progress;
    struct key_line lines[PUT_BATCH_MAX];
    size_t count;
    size_t count_max; /* It shrinks if the server takes fewer operations. */
    size_t size;
    struct arena arena; /* the keys and values of `lines` */
    int code;           /* the exit code; after a failure, which it reports, nothing is sent */
};

/* Call cli_connect first. `total` is the number of lines to come. `findings` is borrowed. */
void put_batch_init(struct put_batch *b, struct cli *cli, enum put_mode mode, uint64_t total,
                    struct put_findings *findings);

/* Copies the line, after sending the earlier ones if there is no room for it. */
void put_batch_add(struct put_batch *b, const struct key_line *line);

/* Sends the remaining lines, releases the batch, and returns the exit code. */
int put_batch_finish(struct put_batch *b);

#endif
