/*
 * archive_files.c - see archive_files.h.
 */
#include "tools/offline/archive/archive_files.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/mem.h"
#include "base/text/parse.h"
#include "kv/disk/remedy.h"
#include "kv/state/rows.h"

enum { DIGITS = 20 }; /* of each number in a name */

static bool number_at(const char *name, uint64_t *ret_number)
{
    return strlen(name) > DIGITS && parse_digits(bytes_of(name, DIGITS), ret_number) == OK &&
           *ret_number < ROW_COUNTER_END;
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

static int compare_archives(const void *a, const void *b)
{
    const struct archive_entry *x = a;
    const struct archive_entry *y = b;
    const int order = compare_numbers(&y->base.time_us, &x->base.time_us);
    return order != 0 ? order : compare_numbers(&y->id, &x->id);
}

static struct archive_entry *entry_of(struct archive_files *f, uint64_t id)
{
    for (uint32_t i = 0; i < f->archives_count; i++) {
        if (f->archives[i].id == id) {
            return &f->archives[i];
        }
    }
    ARRAY_GROW(f->archives, f->archives_count, f->archives_capacity);
    f->archives[f->archives_count] = (struct archive_entry) {id, {.time_us = id}};
    return &f->archives[f->archives_count++];
}

/* Moves past the separator and the number that follows it, if the name goes on with both. */
static bool take_number(const char **rest, char separator, uint64_t *ret_number)
{
    const bool found = **rest == separator && number_at(*rest + 1, ret_number);
    *rest += found ? 1 + DIGITS : 0;
    return found;
}

static void add_name(struct archive_files *f, uint64_t wanted, const char *name, bool with_bases)
{
    struct base_name base = {0};
    uint64_t id = 0;
    if (!number_at(name, &base.index)) {
        return;
    }
    const char *rest = name + DIGITS;
    const bool is_base = take_number(&rest, '-', &base.time_us);
    if (take_number(&rest, '.', &id) && id == 0) {
        return;
    }
    const bool is_segment =
        base.index > 0 && (strcmp(rest, ".log") == 0 || strcmp(rest, ".open") == 0);
    if (is_base ? strcmp(rest, ".snap") != 0 : !is_segment) {
        return;
    }
    struct archive_entry *entry = entry_of(f, id);
    if (is_base && compare_bases(&base, &entry->base) > 0) {
        entry->base = base;
    }
    if (id == wanted && !is_base) {
        ARRAY_GROW(f->segments, f->segments_count, f->segments_capacity);
        f->segments[f->segments_count++] = base.index;
    } else if (id == wanted && with_bases) {
        ARRAY_GROW(f->bases, f->bases_count, f->bases_capacity);
        f->bases[f->bases_count++] = base;
    }
}

static void sort(struct archive_files *f)
{
    if (f->archives_count > 0) {
        qsort(f->archives, f->archives_count, sizeof *f->archives, compare_archives);
    }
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

int archive_files_list(struct archive archive, struct archive_files *ret_files, struct error *error)
{
    struct archive_files f = {0};
    DIR *d = opendir(archive.dir);
    /* One pass may miss both names of a segment that the archiver renames, so there are two. */
    for (uint32_t pass = 0; d != NULL && pass < 2;) {
        errno = 0;
        const struct dirent *entry = readdir(d);
        if (entry != NULL) {
            add_name(&f, archive.id, entry->d_name, pass == 0);
        } else if (errno != 0) {
            break;
        } else if (++pass == 1) {
            rewinddir(d);
        }
    }
    int err = d != NULL && errno == 0 ? OK
                                      : FAIL(error, ERR_IO, "cannot read the directory %s: %s",
                                             archive.dir, strerror(errno));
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
    free(files->archives);
    free(files->bases);
    free(files->segments);
    *files = (struct archive_files) {0};
}

int archive_find_newest(struct archive *archive, struct error *error)
{
    struct archive_files files = {0};
    int err = archive_files_list(*archive, &files, error);
    archive->id = files.archives_count > 0 ? files.archives[0].id : archive->id;
    archive_files_release(&files);
    return err;
}

uint64_t archive_file_size(struct node_path path)
{
    struct stat st;
    return stat(path.text, &st) == 0 ? (uint64_t) st.st_size : 0;
}

int archive_failed(const char *doing, const char *path, struct error *error)
{
    const bool full = errno == ENOSPC || errno == EDQUOT;
    return FAIL_ADVISE(error, full ? ERR_NO_SPACE : ERR_IO,
                       CAUSE("cannot %s %s: %s", doing, path, strerror(errno)),
                       ADVICE("%s", full ? "free space on that file system, or lower --keep"
                                         : remedy_for_file(errno)));
}

struct node_path base_path(struct archive archive, struct base_name base)
{
    char name[64];
    (void) snprintf(name, sizeof name, "%020" PRIu64 "-%020" PRIu64, base.index, base.time_us);
    return archive_path(archive, name, "snap");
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
