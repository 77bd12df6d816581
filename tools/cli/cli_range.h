/*
 * cli_range.h - KEY [RANGE_END], --prefix and --from-key as etcd's key and range_end.
 */
#ifndef SYNOD_TOOLS_CLI_CLI_RANGE_H
#define SYNOD_TOOLS_CLI_CLI_RANGE_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"

struct cli;
struct cli_args;

/* The rows of the flags that cli_confirm_range looks for. */
#define CLI_FLAG_RANGE                                                                             \
    {"range", 0, FLAG_SWITCH, NULL, "all keys from KEY up to but excluding RANGE_END", NULL}
#define CLI_FLAG_ALL                                                                               \
    {"all", 0, FLAG_SWITCH, NULL, "allow an empty KEY, which starts at the first key", NULL}

struct cli_range {
    struct bytes key;
    struct bytes end; /* data NULL: not given, the one key; "\0": no upper bound */
    bool prefix;
    bool from_key;
    bool range;
    bool all;
    bool autocorrected;                      /* A word looks like a flag with a typographic dash. */
    bool range_before_key, range_before_end; /* That word could be meant as a value of --range. */
};

/* Sets key and end to what the flags mean; an empty key with one is all keys. The end may be in
 * `a`. Errors: ERR_INVALID (more than one of end, prefix and from_key). */
MUST_USE int cli_range_apply(struct cli_range *r, struct arena *a);

/* Returns why a command must not change this range, or NULL if it may. A range needs --range, and
 * an empty prefix or start needs --all. Call it before cli_range_apply. */
const char *cli_range_objection(const struct cli_range *r);

/* Refuses a command line to which cli_range_objection objects. KEY is args->words[key_at], and may
 * be missing. The flags are found by their names. Returns an exit code. */
int cli_confirm_range(struct cli *cli, const struct cli_args *args, uint32_t key_at);

#endif
