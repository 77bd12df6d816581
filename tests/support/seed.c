/*
 * seed.c - see seed.h.
 */
#include "tests/support/seed.h"

#include <stdlib.h>

uint64_t seed_offset(void)
{
    const char *text = getenv("SYNOD_SEED");
    return text == NULL ? 0 : strtoull(text, NULL, 10);
}
