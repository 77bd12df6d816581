/*
 * parse_time.c - see parse_time.h. Each step takes its part from the front of the text.
 */
#include "base/text/parse_time.h"

#include <string.h>
#include <time.h>

#include "base/text/unicode.h"

enum { SECOND_US = 1000000, EPOCH_DIGITS_MAX = 11 };

static bool take_one_of(struct bytes *text, const char *set)
{
    const bool found =
        text->size > 0 && text->data[0] != '\0' && strchr(set, text->data[0]) != NULL;
    *text = bytes_after(*text, found ? 1 : 0);
    return found;
}

/* Returns the digit, or -1. */
static int take_digit(struct bytes *text)
{
    const int digit = text->size > 0 ? text->data[0] - '0' : -1;
    return take_one_of(text, "0123456789") ? digit : -1;
}

static bool take_field(struct bytes *text, int digits, int *ret_number)
{
    *ret_number = 0;
    for (int i = 0; i < digits; i++) {
        const int digit = take_digit(text);
        if (digit < 0) {
            return false;
        }
        *ret_number = 10 * *ret_number + digit;
    }
    return true;
}

/* Digits beyond the microseconds are dropped. */
static int64_t take_fraction_us(struct bytes *text)
{
    int64_t us = 0;
    if (take_one_of(text, ".,")) {
        int unit = SECOND_US / 10;
        for (int digit; (digit = take_digit(text)) >= 0; unit /= 10) {
            us += (int64_t) digit * unit;
        }
    }
    return us;
}

/* Takes Z, UTC, +01, +0100 or +01:00. */
static bool take_zone(struct bytes *text, int *ret_offset_s)
{
    int hours = 0;
    int minutes = 0;
    *ret_offset_s = 0;
    if (bytes_equal(*text, bytes_str("UTC"))) {
        *text = bytes_after(*text, text->size);
        return true;
    }
    if (take_one_of(text, "Zz")) {
        return true;
    }
    const int sign = take_one_of(text, "+") ? 1 : take_one_of(text, "-") ? -1 : 0;
    if (sign == 0 || !take_field(text, 2, &hours) ||
        ((take_one_of(text, ":") || text->size > 0) && !take_field(text, 2, &minutes))) {
        return false;
    }
    *ret_offset_s = sign * 60 * (60 * hours + minutes);
    return hours < 24 && minutes < 60;
}

static bool take_date(struct bytes *text, int64_t *ret_us)
{
    struct tm t = {.tm_isdst = -1};
    if (!take_field(text, 4, &t.tm_year) || !take_one_of(text, "-") ||
        !take_field(text, 2, &t.tm_mon) || !take_one_of(text, "-") ||
        !take_field(text, 2, &t.tm_mday) || !take_one_of(text, "Tt ") ||
        !take_field(text, 2, &t.tm_hour) || !take_one_of(text, ":") ||
        !take_field(text, 2, &t.tm_min)) {
        return false;
    }
    const bool seconds = take_one_of(text, ":");
    if (seconds && !take_field(text, 2, &t.tm_sec)) {
        return false;
    }
    const int64_t fraction_us = seconds ? take_fraction_us(text) : 0;
    (void) take_one_of(text, " ");
    const bool local = text->size == 0;
    int offset_s = 0;
    if (!local && !take_zone(text, &offset_s)) {
        return false;
    }
    t.tm_year -= 1900;
    t.tm_mon -= 1;
    /* Both functions move a time that does not exist, such as February 30, to one that does. */
    struct tm real = t;
    *ret_us =
        ((int64_t) (local ? mktime(&real) : timegm(&real)) - offset_s) * SECOND_US + fraction_us;
    return real.tm_mon == t.tm_mon && real.tm_mday == t.tm_mday && real.tm_hour == t.tm_hour &&
           real.tm_min == t.tm_min;
}

static void take_epoch(struct bytes *text, int64_t *ret_us)
{
    int64_t seconds = 0;
    for (int count = 0, digit; count < EPOCH_DIGITS_MAX && (digit = take_digit(text)) >= 0;
         count++) {
        seconds = 10 * seconds + digit;
    }
    *ret_us = seconds * SECOND_US + take_fraction_us(text);
}

int parse_time(struct bytes text, uint64_t *ret_us)
{
    int64_t us = 0;
    text = unicode_trim(text);
    if (take_one_of(&text, "@")) {
        take_epoch(&text, &us);
    } else if (!take_date(&text, &us)) {
        return ERR_INVALID;
    }
    if (text.size > 0 || us <= 0) {
        return ERR_INVALID;
    }
    *ret_us = (uint64_t) us;
    return OK;
}
