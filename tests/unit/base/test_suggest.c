/*
 * test_suggest.c - which word was meant.
 */
#include "base/text/suggest.h"

#include "base/mem.h"
#include "tests/support/test.h"

TEST(test_suggest_typing_errors_and_beginnings)
{
    static const char *const names[] = {"put", "get", "del", "status", "cluster up"};
    const uint32_t count = ARRAY_SIZE(names);
    assert_string_equal(suggest("gte", names, count), "get");
    assert_string_equal(suggest("statsu", names, count), "status");
    assert_string_equal(suggest("stat", names, count), "status");
    assert_string_equal(suggest("delete", names, count), "del");
    assert_string_equal(suggest("cluster upp", names, count), "cluster up");
    assert_null(suggest("xyzzy", names, count));
    assert_null(suggest("", names, count));
    assert_null(suggest("a-word-that-is-longer-than-any-flag-or-command", names, count));
}
