/*
 * rotated.h - finds the earlier archives that `archive run --rotate` has renamed to DIR-until-TIME.
 *
 * They lie beside DIR. The file `synod-earlier` in DIR repeats their names, one on each line, so
 * that a copy of DIR alone still leads to them. The names are only hints for a person.
 *
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_ROTATED_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_ROTATED_H

#include <limits.h>
#include <stdint.h>

#include "base/error.h"

#define ROTATED_INFIX "-until-"

enum { ROTATED_MAX = 32 };

struct rotated {
    char names[ROTATED_MAX][NAME_MAX + 1]; /* The newest directories, with the newest first. */
    uint32_t count;
};

/* Returns the earlier archives beside `dir`. If there are none, returns those that its file names.
 */
struct rotated rotated_find(const char *dir);

/* Makes the file in `dir` name the archives that are beside it now. The caller has locked `dir`. */
void rotated_record(const char *dir);

/* Adds advice that names the archives beside `dir`, if the error is ERR_NO_SPACE. */
void rotated_advise(const char *dir, struct error *error);

#endif
