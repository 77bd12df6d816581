/*
 * run_keys.c - see run_keys.h.
 */
#include "lab/run/workloads/run_keys.h"

#include <stdlib.h>

#include "base/mem.h"

void run_keys_init(struct run_keys *k, const struct scenario *s)
{
    bool many = s->keys > SCENARIO_FEW_KEYS;
    size_t known = many ? s->keys : u64_max(s->clients, 1) * SCENARIO_FEW_KEYS;
    *k = (struct run_keys) {.many = many,
                            .known = xcalloc(known, sizeof *k->known),
                            .unclaimed = s->preload_us != 0 ? s->keys : 0,
                            .unloaded = s->preload_us != 0 ? s->keys : 0};
}

void run_keys_release(struct run_keys *k)
{
    free(k->known);
    free(k->called);
}

uint64_t *run_keys_known(const struct run_keys *k, uint32_t client)
{
    return k->many ? k->known : k->known + (size_t) client * SCENARIO_FEW_KEYS;
}

void run_keys_called(struct run_keys *k, struct run_key key, uint32_t number)
{
    if (!k->many || number < k->called_count) {
        return;
    }
    if (k->called_count == k->called_capacity) {
        k->called_capacity = 2 * k->called_capacity + SCENARIO_FEW_KEYS;
        k->called = xrealloc(k->called, k->called_capacity * sizeof *k->called);
    }
    k->called[k->called_count++] = key;
}
