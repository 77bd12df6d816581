/*
 * test_endpoints.c - lists of endpoints as people type them.
 */
#include "tools/client/endpoints.h"

#include "tests/support/test.h"

TEST(test_endpoints_any_separator_and_any_case_of_the_scheme_is_taken)
{
    char list[] = "\xef\xbb\xbf\"HTTPS://Host:1; [::1]:2,\u00a0b:3\"\r\n";
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    assert_int_equal(endpoints_split(list, endpoints, &count, NULL), OK);
    assert_int_equal(count, 3);
    assert_string_equal(endpoints[0], "https://Host:1");
    assert_string_equal(endpoints[1], "[::1]:2");
    assert_string_equal(endpoints[2], "b:3");
}

TEST(test_endpoints_none_or_too_many_are_refused)
{
    char none[] = " ;\r\n";
    char many[2 * CLIENT_ENDPOINTS_MAX + 3] = "";
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    for (size_t i = 0; i < sizeof many - 1; i++) {
        many[i] = i % 2 == 0 ? 'a' : ',';
    }
    assert_int_equal(endpoints_split(none, endpoints, &count, NULL), ERR_INVALID);
    assert_int_equal(endpoints_split(many, endpoints, &count, NULL), ERR_INVALID);
}
