/*
 * api_text.h - responses of the client API as text that a test can compare.
 */
#ifndef SYNOD_TESTS_SUPPORT_API_TEXT_H
#define SYNOD_TESTS_SUPPORT_API_TEXT_H

#include "base/arena.h"
#include "base/buf.h"

struct Api__KeyValue;

/* Returns one line for each answer, such as "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=2\n".
 * The text lives as long as the arena. */
const char *api_text(const void *response, struct arena *a);

/* Appends one record in the form that api_text uses. */
void api_print_record(const struct Api__KeyValue *kv, struct buf *out);

#endif
