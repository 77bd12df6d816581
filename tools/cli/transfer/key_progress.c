/*
 * key_progress.c - see key_progress.h.
 */
#include "tools/cli/transfer/key_progress.h"

#include <inttypes.h>

#include "tools/cli/cli_internal.h"

enum { EVERY_KEYS = 100000, EVERY_MS = 5000 };

void key_progress_add(struct key_progress *p, uint64_t keys)
{
    const uint64_t now_ms = cli_now_ms();
    p->told_ms = p->done == 0 ? now_ms : p->told_ms;
    p->done += keys;
    if (p->done == p->total || (p->done - p->told < EVERY_KEYS && now_ms - p->told_ms < EVERY_MS)) {
        return;
    }
    if (p->total == 0) {
        cli_note("%s %" PRIu64 " keys so far", p->verb, p->done);
    } else {
        cli_note("%s %" PRIu64 " of %" PRIu64 " keys", p->verb, p->done, p->total);
    }
    p->told = p->done;
    p->told_ms = now_ms;
}
