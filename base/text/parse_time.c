/*
 * parse_time.c - see parse_time.h. Each step takes its part from the front of the text.
 */
#include "base/text/parse_time.h"

#include <string.h>
#include <time.h>

#include "base/text/unicode.h"

enum { SECOND_US = 1000000, DAY_S = 24 * 60 * 60, EPOCH_DIGITS_MAX = 11 };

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

/* Finds the first and the last moment at which the local clocks show what UTC shows at `shown_s`.
 * Returns false if the clocks skip that time. mktime would pick one moment without telling. */
static bool find_local(time_t shown_s, utc_offset_fn *offset_at, time_t *ret_first_s,
                       time_t *ret_last_s)
{
    const time_t by_old_zone = shown_s - offset_at(shown_s - DAY_S);
    const time_t by_new_zone = shown_s - offset_at(shown_s + DAY_S);
    const bool old_fits = by_old_zone + offset_at(by_old_zone) == shown_s;
    const bool new_fits = by_new_zone + offset_at(by_new_zone) == shown_s;
    *ret_first_s = old_fits ? by_old_zone : by_new_zone;
    *ret_last_s = new_fits ? by_new_zone : by_old_zone;
    return old_fits || new_fits;
}

static bool take_date(struct bytes *text, utc_offset_fn *offset_at, int64_t *ret_us,
                      int64_t *ret_again_us)
{
    struct tm t = {0};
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
    /* timegm moves a time that does not exist, such as February 30, to one that does. */
    struct tm real = t;
    time_t first_s = timegm(&real) - offset_s;
    time_t last_s = first_s;
    if (local && !find_local(first_s, offset_at, &first_s, &last_s)) {
        return false;
    }
    *ret_us = first_s * SECOND_US + fraction_us;
    *ret_again_us = last_s == first_s ? 0 : last_s * SECOND_US + fraction_us;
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

int parse_time(struct bytes text, utc_offset_fn *offset_at, struct parsed_time *ret_time)
{
    int64_t us = 0;
    int64_t again_us = 0;
    text = unicode_trim(text);
    if (take_one_of(&text, "@")) {
        take_epoch(&text, &us);
    } else if (!take_date(&text, offset_at, &us, &again_us)) {
        return ERR_INVALID;
    }
    if (text.size > 0 || us <= 0) {
        return ERR_INVALID;
    }
    *ret_time = (struct parsed_time) {(uint64_t) us, (uint64_t) again_us};
    return OK;
}
