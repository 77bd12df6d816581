/*
 * test_page.c - text stays text on a page. Whole pages: tests/pages/test_reports.py.
 */
#include "lab/page/page.h"

#include <stdlib.h>
#include <string.h>

#include "tests/support/test.h"

TEST(test_page_has_no_markup_of_its_callers)
{
    const struct page_data data = {"data", "application/json", bytes_str("\"</script><!-- 1<2\"<")};
    const struct page p = {
        .title = "</title><i>&amp;", .style = "", .scripts = {""}, .data = &data, .data_count = 1};
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    assert_non_null(out);
    page_write(&p, out);
    assert_int_equal(fclose(out), 0);
    assert_non_null(strstr(text, "<title>&#60;/title>&#60;i>&#38;amp;</title>"));
    assert_non_null(strstr(text, "id=\"data\">\"\\u003c/script>\\u003c!-- 1<2\"<</script>"));
    /* The hash of the empty script. */
    assert_non_null(
        strstr(text, "script-src 'sha256-47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU='\">"));
    free(text);
}
