/*
 * budget.c - see budget.h.
 */
#include "kv/admission/budget.h"

#include "base/assert.h"
#include "base/mem.h"

enum {
    AMPLE_BYTES = 256 << 20, /* the default total */
    USUAL_WINDOW = 1 << 20,  /* the default of limits.window_bytes */
    FEW_CONNECTIONS = 16,
};

struct budget budget_plan(size_t total)
{
    struct budget b = {.total = total,
                       .partial = total / 4,
                       .turns = total / 8,
                       .waiting = total / 4,
                       .answers = total / 4,
                       .output = total / 32,
                       .held = total / 2,
                       .writes = total / 2,
                       .results = total / 4,
                       .events = total / 4};
    const size_t planned = b.partial + b.turns + b.waiting + b.answers + b.output;
    ASSERT(planned <= total);
    return b;
}

uint32_t budget_window(const struct budget *b, uint32_t window, uint64_t connections)
{
    if (window != USUAL_WINDOW) {
        return window; /* The operator has chosen it, as for a long round trip. */
    }
    const uint64_t total =
        b->total * FEW_CONNECTIONS / u64_min(u64_max(connections, 1), FEW_CONNECTIONS);
    return (uint32_t) (window * u64_min(total, AMPLE_BYTES) / AMPLE_BYTES);
}
