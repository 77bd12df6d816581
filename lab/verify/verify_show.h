/*
 * verify_show.h - the result of `synod-sim verify`, for the terminal and for its page.
 */
#ifndef SYNOD_LAB_VERIFY_VERIFY_SHOW_H
#define SYNOD_LAB_VERIFY_VERIFY_SHOW_H

#include "base/text/json.h"
#include "lab/verify/verify.h"

/* Prints the verdict with what was checked and what was not. */
void verify_show_text(const struct verify_result *r, const struct target *t, FILE *out);

/* Adds the members of a page, as report.js describes them, to an open object. */
void verify_show_json(const struct verify_result *r, const struct target *t, struct json *j);

#endif
