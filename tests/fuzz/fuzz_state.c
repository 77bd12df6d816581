/*
 * fuzz_state.c - the start of a node on state rows with anything in them, under right checksums.
 *
 * The rows are refused, or give a state that works and that its own rows restore again.
 *
 * run-tests: 5000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "kv/state/state.h"
#include "tests/support/damaged_rows.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct store *rows = damaged_state_rows(&(struct fuzz_input){data, size});
    struct state *s = NULL;
    const int err = damaged_state_restore(rows, &s);
    ASSERT(err == OK || (size > 0 && (err == ERR_CORRUPT || err == ERR_VERSION)));
    if (err == OK) {
        damaged_state_use(s, rows);
    }
    state_free(s);
    store_close(rows);
    return 0;
}
