/*
 * archive_files.c - see archive_files.h.
 */
#include "kv/offline/archive/archive_files.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "base/text/parse.h"
#include "kv/state/rows.h"

enum { DIGITS = 20 }; /* of each number in a name */

static bool number_at(const char *name, uint64_t *ret_number)
{
    return strlen(name) > DIGITS && parse_digits(bytes_of(name, DIGITS), ret_number) == OK &&
           *ret_number < ROW_COUNTER_END;
}

static void add_name(struct archive_files *f, const char *name, bool with_bases)
{
    struct base_name base;
    if (!number_at(name, &base.index)) {
        return;
    }
    const char *rest = name + DIGITS;
    if (base.index > 0 && (strcmp(rest, ".log") == 0 || strcmp(rest, ".open") == 0)) {
        ARRAY_GROW(f->segments, f->segments_count, f->segments_capacity);
        f->segments[f->segments_count++] = base.index;
    } else if (with_bases && rest[0] == '-' && number_at(rest + 1, &base.time_us) &&
               strcmp(rest + 1 + DIGITS, ".snap") == 0) {
        ARRAY_GROW(f->bases, f->bases_count, f->bases_capacity);
        f->bases[f->bases_count++] = base;
    }
}

static int compare_numbers(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *) a;
    const uint64_t y = *(const uint64_t *) b;
    return (x > y) - (x < y);
}

static int compare_bases(const void *a, const void *b)
{
    const struct base_name *x = a;
    const struct base_name *y = b;
    const int order = compare_numbers(&x->index, &y->index);
    return order != 0 ? order : compare_numbers(&x->time_us, &y->time_us);
}

static void sort(struct archive_files *f)
{
    if (f->bases_count > 0) {
        qsort(f->bases, f->bases_count, sizeof *f->bases, compare_bases);
    }
    if (f->segments_count > 0) {
        qsort(f->segments, f->segments_count, sizeof *f->segments, compare_numbers);
    }
    /* Each pass adds a segment, and a copy may have it both finished and unfinished. */
    uint32_t count = 0;
    for (uint32_t i = 0; i < f->segments_count; i++) {
        if (count == 0 || f->segments[count - 1] != f->segments[i]) {
            f->segments[count++] = f->segments[i];
        }
    }
    f->segments_count = count;
}

int archive_files_list(const char *dir, struct archive_files *ret_files, struct error *error)
{
    struct archive_files f = {0};
    DIR *d = opendir(dir);
    /* One pass may miss both names of a segment that the archiver renames, so there are two. */
    for (uint32_t pass = 0; d != NULL && pass < 2;) {
        errno = 0;
        const struct dirent *entry = readdir(d);
        if (entry != NULL) {
            add_name(&f, entry->d_name, pass == 0);
        } else if (errno != 0) {
            break;
        } else if (++pass == 1) {
            rewinddir(d);
        }
    }
    int err = d != NULL && errno == 0
                  ? OK
                  : FAIL(error, ERR_IO, "cannot read the directory %s: %s", dir, strerror(errno));
    if (d != NULL) {
        (void) closedir(d); /* nothing was written */
    }
    if (err != OK) {
        archive_files_release(&f);
        return err;
    }
    sort(&f);
    *ret_files = f;
    return OK;
}

void archive_files_release(struct archive_files *files)
{
    free(files->bases);
    free(files->segments);
    *files = (struct archive_files) {0};
}

struct node_path base_path(const char *dir, struct base_name base)
{
    char name[64];
    (void) snprintf(name, sizeof name, "%020" PRIu64 "-%020" PRIu64 ".snap", base.index,
                    base.time_us);
    return node_dir_path(dir, name);
}

int base_open(const char *path, bool verify, struct snapshot_file *ret_file, struct error *error)
{
    FILE *stream = fopen(path, "re");
    if (stream == NULL) {
        return FAIL(error, ERR_IO, "cannot open %s: %s", path, strerror(errno));
    }
    int err = verify
                  ? snapshot_file_check(stream, path, (struct progress_sink) {0}, ret_file, error)
                  : snapshot_file_open(stream, path, ret_file, error);
    if (err != OK) {
        (void) fclose(stream); /* nothing was written */
    }
    return err;
}

void base_close(struct snapshot_file *file)
{
    snapshot_file_release(file);
    (void) fclose(file->stream); /* nothing was written */
}

struct archive_time archive_time(uint64_t time_us)
{
    struct archive_time t = {""};
    struct tm parts = {0};
    const time_t seconds = (time_t) (time_us / 1000000);
    (void) gmtime_r(&seconds, &parts); /* 64 bits of microseconds fit its year */
    const size_t size = strftime(t.text, sizeof t.text, "%Y-%m-%dT%H:%M:%S", &parts);
    (void) snprintf(t.text + size, sizeof t.text - size, ".%06" PRIu64 "Z", time_us % 1000000);
    return t;
}
