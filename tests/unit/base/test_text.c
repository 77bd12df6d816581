/*
 * test_text.c - words for a person.
 */
#include "base/text/text.h"

#include "tests/support/test.h"

TEST(test_text_that_does_not_fit_is_cut_and_keeps_its_error)
{
    struct buf line;
    buf_init(&line, 8);
    text_add(&line, "node %d", 1);
    assert_int_equal(TEXT_FAIL(&line, ERR_IO, ": %s", "full"), ERR_IO);
    assert_int_equal(TEXT_FAIL(NULL, ERR_IO, "nobody reads it"), ERR_IO);
    assert_true(bytes_equal(buf_bytes(&line), bytes_str("node 1: ")));
    buf_release(&line);
}
