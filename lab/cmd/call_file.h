/*
 * call_file.h - writes the file of `synod-sim run --calls`, which docs/reference/measures.md
 * describes. It holds all that call_measures.h uses.
 */
#ifndef SYNOD_LAB_CMD_CALL_FILE_H
#define SYNOD_LAB_CMD_CALL_FILE_H

#include <stdio.h>

#include "lab/run/record.h"

/* The record must have its result. Errors of writing stay with `out`. */
void call_file_write(const struct record *r, FILE *out);

#endif
