/*
 * fuzz.h - what a fuzz target is.
 *
 * A file tests/fuzz/fuzz_<name>.c defines LLVMFuzzerTestOneInput and nothing else that is public.
 * It is linked with driver.c, or with libFuzzer by `make fuzz`. Inputs worth keeping are files in
 * tests/fuzz/corpus/<name>/.
 */
#ifndef SYNOD_TESTS_FUZZ_FUZZ_H
#define SYNOD_TESTS_FUZZ_FUZZ_H

#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"

/* Feeds one input to the code under test and ASSERTs what must hold. Keeps no state, leaks nothing,
 * returns 0. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* For inputs that are programs. */
struct fuzz_input {
    const uint8_t *at;
    size_t left;
};

/* The next byte; 0 when there is none. */
static inline uint8_t fuzz_next(struct fuzz_input *in)
{
    if (in->left == 0) {
        return 0;
    }
    in->left--;
    return *in->at++;
}

/* The next bytes: so many, or all that are left. */
static inline struct bytes fuzz_bytes(struct fuzz_input *in, size_t size)
{
    const struct bytes bytes = bytes_of(in->at, size < in->left ? size : in->left);
    in->at += bytes.size;
    in->left -= bytes.size;
    return bytes;
}

#endif
