/*
 * test_error.c - the parts of an error, and the line that joins them.
 */
#include "base/error.h"

#include <errno.h>
#include <string.h>

#include "tests/support/test.h"

TEST(test_error_advice_is_replaced_and_a_cause_with_a_semicolon_stays_whole)
{
    struct error e = {0};
    assert_int_equal(FAIL_ADVISE(&e, ERR_CORRUPT, CAUSE("%s is damaged", "a; b"),
                                 ADVICE("%d writes may be lost", 2)),
                     ERR_CORRUPT);
    error_set_default_advice(&e, "restore it");
    assert_int_equal(e.code, ERR_CORRUPT);
    assert_string_equal(error_line(&e).text, "a; b is damaged; 2 writes may be lost; restore it");
    error_set_default_advice(&e, NULL);
    assert_string_equal(error_line(&e).text, "a; b is damaged; 2 writes may be lost");
    error_drop_advice(&e);
    error_advise(&e, "leave it out");
    assert_string_equal(error_line(&e).text, "a; b is damaged; leave it out");
}

TEST(test_error_advice_that_is_added_later_follows_the_default_advice)
{
    struct error e = {0};
    error_set_default_advice(error_add(&e, ERR_IO, "no write"), "check the disk");
    error_advise(&e, "%s", "");
    error_advise(&e, "then try again");
    assert_string_equal(error_line(&e).text, "no write; check the disk; then try again");
    error_clear(&e);
    assert_int_equal(e.code, OK);
    assert_string_equal(error_line(&e).text, "");
}

TEST(test_error_that_is_too_long_is_cut_and_leaves_errno_alone)
{
    struct error e = {0};
    errno = EBUSY;
    error_advise(error_add(&e, ERR_IO, "%*s", ERROR_TEXT_SIZE - 2, "x"), "%*s", 9000, "y");
    error_advise(error_add(&e, ERR_IO, "abc"), "more");
    assert_int_equal(errno, EBUSY);
    assert_int_equal(strlen(e.advice), ERROR_TEXT_SIZE - 1);
    assert_string_equal(error_line(&e).text + ERROR_TEXT_SIZE - 3, "xa");
    assert_int_equal(FAIL_ADVISE(NULL, ERR_IO, CAUSE("unread"), ADVICE("unread")), ERR_IO);
}
