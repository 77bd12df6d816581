/*
 * library.c - see library.h.
 */
#include "lab/compare/library.h"

#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"
#include "base/text/suggest.h"
#include "base/text/text.h"
#include "kv/config/cli_options.h"
#include "lab/scenario/series/series.h"

enum { PATH_TEXT_MAX = 4096, GUIDE_COLUMNS = 80 };

static const char ending[] = ".fault";

/* Where the scripts may be. The first is seen from the current directory, and the others from the
 * program's folder. */
static const char *const places[] = {
    "lab/faults",
    "../lab/faults",        /* build/ */
    "../../lab/faults",     /* build/asan/ */
    "../share/synod/fault", /* PREFIX/bin */
};

/* The folder of this program; "." when the system does not say. */
static void program_folder(char folder[PATH_TEXT_MAX])
{
    size_t size = PATH_TEXT_MAX;
    char *slash = uv_exepath(folder, &size) == 0 ? strrchr(folder, '/') : NULL;
    if (slash == NULL) {
        (void) strcpy(folder, ".");
    } else {
        *slash = '\0';
    }
}

/* The scripts of the first place that has some, by name; `looked` tells where they were looked for.
 * The caller releases both in any case. */
static void find_library(bool with_subfolders, glob_t *ret_files, struct buf *looked)
{
    char folder[PATH_TEXT_MAX];
    program_folder(folder);
    buf_init(looked, 8 * PATH_TEXT_MAX);
    *ret_files = (glob_t){0};
    for (uint32_t i = 0; i < ARRAY_SIZE(places) && ret_files->gl_pathc == 0; i++) {
        bool here = i == 0;
        char place[2 * PATH_TEXT_MAX], pattern[2 * PATH_TEXT_MAX + sizeof ending + 8];
        (void) snprintf(place, sizeof place, "%s%s%s", here ? "" : folder, here ? "" : "/",
                        places[i]);
        char *real = realpath(place, NULL); /* commands name it: short */
        (void) snprintf(pattern, sizeof pattern, "%s/*%s", here || real == NULL ? place : real,
                        ending);
        free(real);
        ERR_IGNORE(buf_printf(looked, "%s%s", i == 0 ? "" : ", ", place));
        globfree(ret_files);
        (void) glob(pattern, 0, NULL, ret_files); /* none: the next place */
        if (with_subfolders && ret_files->gl_pathc > 0) {
            (void) sprintf(strrchr(pattern, '*'), "*/*%s", ending);
            (void) glob(pattern, GLOB_APPEND, NULL, ret_files); /* It need not have any. */
        }
    }
}

static char *name_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    char *name = xstrdup(slash == NULL ? path : slash + 1);
    size_t size = strlen(name);
    size_t tail = sizeof ending - 1;
    if (size > tail && strcmp(name + size - tail, ending) == 0) {
        name[size - tail] = '\0';
    }
    return name;
}

/* The order of the paths is another: "a-b.fault" comes before "a.fault". */
static int by_name(const void *left_path, const void *right_path)
{
    char *left = name_of(*(char *const *) left_path);
    char *right = name_of(*(char *const *) right_path);
    int order = strcmp(left, right);
    free(left);
    free(right);
    return order;
}

/* Finds a script of the library by its name. `point` is "@VALUE" or "". */
static int find_built_in(const char *name, char **ret_path, const char *point, struct buf *error)
{
    const char *names[COMPARE_SCRIPTS_MAX];
    glob_t library;
    struct buf looked;
    uint32_t found = 0;
    find_library(true, &library, &looked);
    uint32_t count = (uint32_t) u64_min(library.gl_pathc, COMPARE_SCRIPTS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        names[i] = name_of(library.gl_pathv[i]);
        found = strcmp(names[i], name) == 0 ? i + 1 : found;
    }
    const char *meant = suggest(name, names, count);
    if (found > 0) {
        *ret_path = process_text("%s%s", library.gl_pathv[found - 1], point);
    } else if (access(name, F_OK) == 0) {
        text_add(error, "%s is a folder; name the scripts in it", name);
    } else if (meant != NULL) {
        text_add(error, "%s: there is no such file or script; did you mean %s?", name, meant);
    } else {
        text_add(error, "%s: there is no such file, and no script of that name in %.*s", name,
                 (int) looked.size, (const char *) looked.data);
    }
    for (uint32_t i = 0; i < count; i++) {
        free((char *) names[i]);
    }
    globfree(&library);
    buf_release(&looked);
    return found > 0 ? OK : ERR_NOT_FOUND;
}

int library_find(const char *word, char **ret_path, struct buf *error)
{
    struct stat s;
    int err = OK;
    char *file = series_file(word);
    if (stat(file, &s) == 0 && !S_ISDIR(s.st_mode)) {
        *ret_path = xstrdup(word);
    } else {
        err = find_built_in(file, ret_path, word + strlen(file), error);
    }
    free(file);
    return err;
}

static bool is_twice(const struct compare_script *scripts, uint32_t count)
{
    for (uint32_t i = 0; i + 1 < count; i++) {
        if (strcmp(scripts[i].name, scripts[count - 1].name) == 0) {
            return true;
        }
    }
    return false;
}

/* Adds a script, or each point of a series. */
static int load(const char *path, struct compare_script *scripts, uint32_t *count,
                struct buf *error)
{
    struct series series;
    char *file = series_file(path);
    char *name = name_of(file);
    int err = series_load(path, &series, error);
    if (err == OK && *count + series.count > COMPARE_SCRIPTS_MAX) {
        err = TEXT_FAIL(error, ERR_LIMIT, "too many scripts at once");
    }
    for (uint32_t i = 0; i < series.count && err == OK; i++) {
        struct compare_script *script = &scripts[(*count)++];
        const char *at = scenario_is_point(&series.points[i]) ? "@" : "";
        scenario_copy(&script->scenario, &series.points[i]);
        script->path =
            process_text("%s%s%s%s", file, at, script->scenario.point.value, series_timing(path));
        script->name = process_text("%s%s%s", name, at, script->scenario.point.value);
        if (is_twice(scripts, *count)) {
            err = TEXT_FAIL(error, ERR_INVALID, "%s is given twice", script->name);
        }
    }
    series_release(&series);
    free(name);
    free(file);
    return err;
}

int library_load(char *const *words, uint32_t count, struct compare_script **ret_scripts,
                 uint32_t *ret_count, struct buf *error)
{
    glob_t library;
    struct buf looked;
    int err = OK;
    find_library(false, &library, &looked);
    if (library.gl_pathc > 0) {
        qsort((void *) library.gl_pathv, library.gl_pathc, sizeof *library.gl_pathv, by_name);
    }
    uint32_t wanted = count == 0 ? (uint32_t) library.gl_pathc : count;
    *ret_scripts = xcalloc(COMPARE_SCRIPTS_MAX, sizeof **ret_scripts);
    *ret_count = 0;
    if (wanted == 0) {
        err = ERR_NOT_FOUND;
        ERR_IGNORE(buf_printf(error, "there are no scripts in %.*s; name a file", (int) looked.size,
                              (const char *) looked.data));
    }
    for (uint32_t i = 0; err == OK && i < wanted; i++) {
        char *path = NULL;
        err = library_find(count > 0 ? words[i] : library.gl_pathv[i], &path, error);
        if (err == OK) {
            err = load(path, *ret_scripts, ret_count, error);
        }
        free(path);
    }
    globfree(&library);
    buf_release(&looked);
    return err;
}

void library_release(struct compare_script *scripts, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        scenario_release(&scripts[i].scenario);
        free(scripts[i].path);
        free(scripts[i].name);
    }
    free(scripts);
}

void library_print_guide(uint32_t count, FILE *out)
{
    static const char *const guide[][2] = {
        {"no-faults", "What does a call cost in a healthy cluster?"},
        {"busy-writers", "How much do 64 competing writers get done?"},
        {"five-regions", "How long does a call take across five regions?"},
        {"crash-leader", "How long is the pause when the leader is killed?"},
        {"power-loss-of-the-leader", "How long is it when the leader falls silent?"},
        {"isolate-leader", "What happens to a leader that is cut off?"},
        {"isolate-follower", "Does a returning follower disturb the others?"},
        {"slow-leader", "What does a leader with a slow network cost?"},
        {"packet-loss", "What do lost packets cost?"},
        {"e8-quorum-loss", "Who leads if only one node reaches a majority?"},
        {"rolling-restart", "Do clients notice a rolling restart?"},
        {"replace-node", "Do clients notice when a node is replaced?"},
        {"state-transfer", "How does a node catch up from a snapshot?"},
        {"power-loss-under-load", "Do acknowledged writes survive a power failure?"},
        {"control-stale-reads", "Would the checks notice a stale read?"},
    };
    glob_t library;
    struct buf text;
    for (size_t i = 0; i < ARRAY_SIZE(guide); i++) {
        (void) fprintf(out, "%-26s%s\n", guide[i][0], guide[i][1]);
    }
    find_library(true, &library, &text);
    buf_clear(&text);
    for (size_t i = 0; i < library.gl_pathc; i++) {
        char *name = name_of(library.gl_pathv[i]);
        if (strstr(library.gl_pathv[i], "/series/") != NULL) {
            text_add(&text, "%s%s", text.size == 0 ? "Series, which give plots: " : ", ", name);
        }
        free(name);
    }
    (void) fputc('\n', out);
    table_paragraph(buf_bytes(&text), out, GUIDE_COLUMNS);
    (void) fprintf(out, "\n--list --all shows all %u scripts, most of them regression tests.\n",
                   count);
    globfree(&library);
    buf_release(&text);
}
