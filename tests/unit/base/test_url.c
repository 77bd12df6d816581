/* test_url.c - addresses, URLs and lists of them. */
#include "base/text/url.h"

#include <string.h>

#include "base/mem.h"
#include "tests/support/test.h"

TEST(test_url_list_each_form_is_read)
{
    const struct url expected[] = {
        {URL_UNSAID, false, "unix:1"}, {URL_PLAIN, false, "[::1]:2"},  {URL_TLS, false, "a:3"},
        {URL_PLAIN, true, "/run/s"},   {URL_TLS, true, "localhost:4"},
    };
    const struct url_list list =
        url_list_of("unix:1,http://[::1]:2, https://a:3/ ,unix:///run/s,unixs://localhost:4");
    assert_int_equal(list.count, ARRAY_SIZE(expected));
    for (size_t i = 0; i < ARRAY_SIZE(expected); i++) {
        assert_int_equal(list.at[i].security, expected[i].security);
        assert_int_equal(list.at[i].is_path, expected[i].is_path);
        assert_string_equal(list.at[i].address, expected[i].address);
    }
    assert_int_equal(url_list_of("").count, 0);
}

TEST(test_url_list_bad_text_names_the_cause)
{
    char long_path[URL_PATH_SIZE + 8] = "unix://";
    memset(long_path + strlen(long_path), 'x', URL_PATH_SIZE);
    const char *const cases[][2] = {
        {"ftp://a:1", "the scheme must be"},
        {"http://a:1/v3", "no path"},
        {"http://a", "expected host:port"},
        {"a:1,", "expected host:port"},
        {"https://a:0", "from 1 to 65535"},
        {"unix://", "1 to 107 bytes"},
        {long_path, "1 to 107 bytes"},
        {"unix://@name", "abstract"},
        {"a:1,a:2,a:3,a:4,a:5,a:6,a:7,a:8,a:9", "at most 8"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct url_list list;
        const char *cause = "";
        assert_int_equal(url_list_parse(cases[i][0], &list, &cause), ERR_INVALID);
        assert_non_null(strstr(cause, cases[i][1]));
    }
}
