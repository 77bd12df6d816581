/*
 * rotated.c - see rotated.h.
 */
#include "tools/offline/archive/rotated.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/diag.h"
#include "base/durable.h"
#include "base/text/shell.h"
#include "base/text/text.h"
#include "tools/offline/archive/archive_files.h"

#define FILE_NAME "synod-earlier"

enum { FILE_SIZE_MAX = ROTATED_MAX * (NAME_MAX + 1) };

/* Ignores a name that no rotation gives, or that a terminal would not show as it is. */
static void add(struct rotated *r, const char *name)
{
    const bool valid = fnmatch("*" ROTATED_INFIX "????????T??????Z", name, FNM_PATHNAME) == 0 &&
                       fnmatch("*[[:cntrl:]]*", name, 0) != 0;
    if (valid && strlen(name) <= NAME_MAX && r->count < ROTATED_MAX) {
        memcpy(r->names[r->count++], name, strlen(name) + 1);
    }
}

/* Adds the archives beside `dir`. Returns false if the parent directory cannot be read. */
static bool add_siblings(struct rotated *r, const char *dir)
{
    char path[PATH_MAX];
    char prefix[PATH_MAX + sizeof ROTATED_INFIX];
    if (realpath(dir, path) == NULL) { /* A full disk may have had no space for `dir`. */
        (void) snprintf(path, sizeof path, "%s", dir);
    }
    (void) snprintf(prefix, sizeof prefix, "%s" ROTATED_INFIX, basename(path));
    struct dirent **entries = NULL;
    const int count = scandir(dirname(path), &entries, NULL, alphasort);
    for (int i = count - 1; i >= 0; i--) {
        if (bytes_has_prefix(bytes_str(entries[i]->d_name), bytes_str(prefix))) {
            add(r, entries[i]->d_name);
        }
        free(entries[i]);
    }
    free((void *) entries);
    return count >= 0;
}

struct rotated rotated_find(const char *dir)
{
    struct rotated r = {0};
    if (add_siblings(&r, dir) && r.count > 0) {
        return r;
    }
    char text[FILE_SIZE_MAX + 1];
    text[node_dir_read(dir, FILE_NAME, (uint8_t *) text, FILE_SIZE_MAX)] = '\0';
    for (char *rest = text; rest != NULL;) {
        add(&r, strsep(&rest, "\r\n"));
    }
    return r;
}

void rotated_record(const char *dir)
{
    const struct node_path path = node_dir_path(dir, FILE_NAME);
    const struct node_path temporary = node_dir_path(dir, ARCHIVE_TEMPORARY "earlier");
    const struct durable_file file = {.path = path.text, .temporary = temporary.text, .mode = 0644};
    struct rotated r = {0};
    if (!add_siblings(&r, dir)) {
        return;
    }
    struct buf text;
    buf_init(&text, FILE_SIZE_MAX + 1);
    for (uint32_t i = 0; i < r.count; i++) {
        text_add(&text, "%s\n", r.names[i]);
    }
    if (r.count == 0) {
        (void) unlink(path.text); /* Usually there is no such file. */
    } else if (!durable_write(file, buf_bytes(&text))) {
        DIAG_WARN("a copy may not name the earlier archives: cannot write %s: %s", path.text,
                  strerror(errno));
    }
    buf_release(&text);
}

void rotated_advise(const char *dir, struct error *error)
{
    struct rotated r = {0};
    if (error->code != ERR_NO_SPACE || !add_siblings(&r, dir) || r.count == 0) {
        return;
    }
    error_advise(error,
                 "earlier archives are never pruned, so move these to another disk if space is "
                 "short: %s",
                 shell_word(r.names[0]).text);
    for (uint32_t i = 1; i < r.count; i++) {
        error_advise(error, "%s", shell_word(r.names[i]).text);
    }
}
