/*
 * zipf.c - draws from a Zipf distribution by rejection. See zipf.h.
 *
 * A candidate k, counted from 1, is a uniform number of a uniformly chosen octave [2^j, 2^(j+1)).
 * Its chance is thus proportional to 2^-j. Accepting it with a chance proportional to 2^j / k^s
 * leaves the weight 1 / k^s. The comparison is between logarithms, so no power is computed.
 */
#include "lab/run/workloads/zipf.h"

enum { FRACTION_BITS = 24, ONE = 1 << FRACTION_BITS };

/* Returns log2(x) in units of 1 / ONE, for x of at least 1. Each squaring yields one bit. */
static int64_t log2_fixed(uint32_t x)
{
    int whole = 31 - __builtin_clz(x);
    uint64_t mantissa = (uint64_t) x << (31 - whole); /* from 1 to 2, in units of 2^-31 */
    int64_t result = whole;
    for (uint32_t i = 0; i < FRACTION_BITS; i++) {
        mantissa = mantissa * mantissa >> 31;
        uint64_t bit = mantissa >> 32;
        mantissa >>= bit;
        result = 2 * result + (int64_t) bit;
    }
    return result;
}

uint32_t zipf_draw(struct zipf z, struct rng *rng)
{
    if (z.hundredths == 0) {
        return (uint32_t) rng_below(rng, z.count);
    }
    int64_t s = z.hundredths;
    int64_t last_octave = log2_fixed(z.count) / ONE;
    /* The logarithm of the largest 2^j / k^s, which scales the chances to at most 1. */
    int64_t peak = s < 100 ? last_octave * ONE * (100 - s) / 100 : 0;
    for (;;) {
        int64_t octave = (int64_t) rng_below(rng, (uint64_t) last_octave + 1);
        uint64_t first = UINT64_C(1) << octave;
        uint32_t k = (uint32_t) (first + rng_below(rng, first));
        int64_t log_chance = octave * ONE - log2_fixed(k) * s / 100 - peak;
        int64_t log_uniform = log2_fixed((uint32_t) (rng_u64(rng) >> 32) | 1) - INT64_C(32) * ONE;
        if (k <= z.count && log_uniform < log_chance) {
            return k - 1;
        }
    }
}
