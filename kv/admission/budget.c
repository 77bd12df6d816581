/*
 * budget.c - see budget.h.
 */
#include "kv/admission/budget.h"

#include "base/assert.h"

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
