/*
 * suggest.h - what somebody meant who mistyped a word.
 */
#ifndef SYNOD_BASE_TEXT_SUGGEST_H
#define SYNOD_BASE_TEXT_SUGGEST_H

#include <stdint.h>

/* The candidate that was probably meant by `word`, or NULL: at most two typing errors away, or one
 * begins with the other and `word` has three letters at least. */
const char *suggest(const char *word, const char *const *candidates, uint32_t count);

#endif
