/*
 * answer.h - a comparison at a glance: whether it was safe, the tables of screen.h, when
 * to choose which engine, and pictures. The terminal ends with it, and the page opens with it.
 */
#ifndef SYNOD_LAB_COMPARE_ANSWER_ANSWER_H
#define SYNOD_LAB_COMPARE_ANSWER_ANSWER_H

#include "lab/compare/ranking.h"

/* Prints all but the pictures. Errors of writing stay with `out`. */
void answer_text(const struct comparison *c, const struct ranking *r, FILE *out, uint32_t width,
                 bool colour);

/* Prints only the note on lines that were not checked, if there are any. */
void answer_unchecked_text(const struct comparison *c, FILE *out, uint32_t width);

/* Writes the member "answer" of an object. It has the pictures whose scripts were run. */
void answer_json(const struct comparison *c, const struct ranking *r, struct json *j);

#endif
