/*
 * test_unicode.c - encodings, line ends and spaces of saved text.
 */
#include "base/text/unicode.h"

#include "base/mem.h"
#include "tests/support/test.h"

#define RAW(literal) {(const uint8_t *) (literal), sizeof(literal) - 1}

TEST(test_unicode_every_encoding_gives_the_same_text)
{
    static const struct bytes saved[] = {
        RAW("x\u00e9\u20ac\U0001f600"),
        RAW(UNICODE_BOM "x\u00e9\u20ac\U0001f600"),
        RAW("\xff\xfex\0\xe9\0\xac\x20\x3d\xd8\0\xde"),
        RAW("\xfe\xff\0x\0\xe9\x20\xac\xd8\x3d\xde\0"),
        RAW("x\0\xe9\0\xac\x20\x3d\xd8\0\xde"),
        RAW("\0x\0\xe9\x20\xac\xd8\x3d\xde\0"),
    };
    for (size_t i = 0; i < ARRAY_SIZE(saved); i++) {
        struct buf storage;
        struct bytes text;
        buf_init(&storage, 64);
        assert_int_equal(unicode_decode(saved[i], &storage, &text), OK);
        assert_true(bytes_equal(text, saved[0]));
        buf_release(&storage);
    }
}

TEST(test_unicode_broken_utf16_is_refused)
{
    static const struct bytes saved[] = {
        RAW("\xff\xfex"),
        RAW("\xff\xfe\x3d\xd8"),
        RAW("\xff\xfe\x3d\xd8x\0"),
        RAW("\xff\xfe\0\xde"),
    };
    for (size_t i = 0; i < ARRAY_SIZE(saved); i++) {
        struct buf storage;
        struct bytes text;
        buf_init(&storage, 64);
        assert_int_equal(unicode_decode(saved[i], &storage, &text), ERR_MALFORMED);
        buf_release(&storage);
    }
}

TEST(test_unicode_lines_end_as_on_any_system)
{
    static const char *const lines[] = {"a", "", "b", "c", "", "d", "e"};
    struct bytes text = bytes_str("a\n\nb\r\nc\r\rd\r\r\ne");
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
        assert_true(bytes_equal(unicode_next_line(&text), bytes_str(lines[i])));
    }
    assert_true(bytes_empty(text));
}

TEST(test_unicode_trim_keeps_letters_that_end_like_a_space)
{
    struct bytes text = bytes_str("\u00a0\t a \u00e0\u202f\r\n");
    assert_true(bytes_equal(unicode_trim(text), bytes_str("a \u00e0")));
    assert_int_equal(unicode_find_odd_space(bytes_str("a \u00e0\u00a0")), 4);
}
