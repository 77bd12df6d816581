/*
 * evidence.c - see evidence.h.
 */
#include "lab/real/evidence/evidence.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/mem.h"
#include "lab/check/violation.h"
#include "lab/real/process.h"

enum { TIMELINE_MAX = 16 << 20, NAME_SHOWN_MAX = 100 };

/* ---- While the run lasts ---- */

static void take_event(void *ctx, const struct trace_event *event)
{
    struct evidence *e = ctx;
    const char *text = event->kind == TRACE_BECAME_LEADER                        ? "leads"
                       : event->kind == TRACE_FAULT || event->kind == TRACE_STOP ? event->note
                                                                                 : NULL;
    if (text != NULL) {
        timeline_add(&e->timeline, (struct timeline_entry) {event->time_us, event->node,
                                                            .content = bytes_str(text)});
    }
    if (e->caller.trace.emit != NULL) {
        e->caller.trace.emit(e->caller.trace.ctx, event);
    }
}

void evidence_init(struct evidence *e, const struct run_hooks *hooks)
{
    static const struct run_hooks none;
    *e = (struct evidence) {.caller = hooks != NULL ? *hooks : none};
    e->hooks = e->caller;
    e->hooks.trace = (struct trace_sink) {take_event, e};
    e->hooks.history = e->caller.history != NULL ? e->caller.history : history_new();
    timeline_init(&e->timeline, TIMELINE_MAX);
}

void evidence_release(struct evidence *e)
{
    if (e->caller.history == NULL) {
        history_free(e->hooks.history);
    }
    timeline_release(&e->timeline);
}

void evidence_begin(struct evidence *e)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_REALTIME, &now); /* It cannot fail for this clock. */
    e->start_us = (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000;
}

/* ---- Files. These functions return false after an error, with its cause in errno. ---- */

static FILE *open_in(const char *folder, const char *name, const char *mode)
{
    char *path = process_text("%s/%s", folder, name);
    FILE *f = fopen(path, mode);
    free(path);
    return f;
}

static bool close_checked(FILE *f)
{
    bool good = ferror(f) == 0;
    return fclose(f) == 0 && good;
}

static bool copy_part(FILE *from, off_t start, size_t size, FILE *to)
{
    char chunk[1 << 16];
    bool good = fseeko(from, start, SEEK_SET) == 0;
    while (good && size > 0) {
        size_t part = u64_min(size, sizeof chunk);
        good = fread(chunk, 1, part, from) == part && fwrite(chunk, 1, part, to) == part;
        size -= part;
    }
    return good;
}

/* Copies at most `size_max` bytes of `from`, and closes it. A longer file loses its middle, because
 * the cause of a flood of messages stands before them. */
static bool keep_file(FILE *from, size_t size_max, const char *folder, const char *name)
{
    static const char cut[] = "\n(the middle is left out)\n";
    FILE *to = fseeko(from, 0, SEEK_END) == 0 ? open_in(folder, name, "we") : NULL;
    size_t size = (size_t) ftello(from);
    size_t tail = size_max / 2 - strlen(cut);
    bool good = to != NULL && copy_part(from, 0, size > size_max ? size_max / 2 : size, to);
    if (good && size > size_max) {
        good = fputs(cut, to) >= 0 && copy_part(from, (off_t) (size - tail), tail, to);
    }
    good = close_checked(from) && good;
    return to != NULL && close_checked(to) && good;
}

static bool keep_verdict(const struct evidence *e, const struct run_result *r, const char *folder)
{
    const time_t seconds = (time_t) (e->start_us / 1000000);
    struct tm date;
    char start[32] = "";
    FILE *f = open_in(folder, "verdict.txt", "we");
    if (f == NULL) {
        return false;
    }
    (void) strftime(start, sizeof start, "%FT%T", gmtime_r(&seconds, &date)); /* It fits. */
    (void) fprintf(f, "%s%s", r->property, r->property[0] == '\0' ? "" : " ");
    violation_print(r->text, 0, f);
    (void) fprintf(f, "The run turned red at %.6f s. Time 0 is %s.%06uZ.\n",
                   (double) r->at_us / 1e6, start, (unsigned) (e->start_us % 1000000));
    return close_checked(f);
}

static bool keep_script(const struct scenario *scenario, const char *folder)
{
    struct scenario any = *scenario;
    struct buf text;
    FILE *f = open_in(folder, "script.fault", "we");
    if (f == NULL) {
        return false;
    }
    any.engine = NULL; /* A script cannot name etcd. */
    buf_init(&text, EVIDENCE_FILE_MAX);
    ERR_IGNORE(scenario_print(&any, &text)); /* The longest script is far smaller. */
    (void) fwrite(text.data, 1, text.size, f);
    buf_release(&text);
    return close_checked(f);
}

/* A spare node that has never started has no log. */
static bool keep_log(const char *logs, uint32_t node, const char *folder)
{
    char name[32];
    (void) snprintf(name, sizeof name, "n%u.log", node);
    FILE *f = open_in(logs, name, "re");
    return f == NULL ? errno == ENOENT : keep_file(f, EVIDENCE_FILE_MAX, folder, name);
}

/* The whole texts are first written beside the logs, where they vanish with the run. */
static bool keep_clients(const struct evidence *e, const struct run_result *r, const char *logs,
                         const char *folder)
{
    FILE *f = open_in(logs, "timeline.txt", "w+e");
    if (f == NULL) {
        return false;
    }
    timeline_write(&e->timeline, run_shown_us(r), f);
    bool good = keep_file(f, EVIDENCE_FILE_MAX, folder, "timeline.txt");
    f = good ? open_in(logs, "history.jsonl", "w+e") : NULL;
    if (f == NULL) {
        return false;
    }
    if (history_write(e->hooks.history, f) != OK || ftello(f) > EVIDENCE_HISTORY_MAX) {
        errno = ferror(f) != 0 ? errno : EFBIG;
        (void) fclose(f); /* Nothing of it is kept. */
        return false;
    }
    return keep_file(f, EVIDENCE_HISTORY_MAX, folder, "history.jsonl");
}

/* ---- The folder ---- */

/* Adds up the files in `path`, down to `depth` levels of folders. */
static uint64_t bytes_in(const char *path, uint32_t depth)
{
    struct stat status;
    DIR *dir = depth > 0 ? opendir(path) : NULL;
    if (dir == NULL) {
        return lstat(path, &status) == 0 ? (uint64_t) status.st_size : 0;
    }
    uint64_t sum = 0;
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        char *inner = process_text("%s/%s", path, entry->d_name);
        sum += entry->d_name[0] == '.' ? 0 : bytes_in(inner, depth - 1);
        free(inner);
    }
    (void) closedir(dir); /* It was only read. */
    return sum;
}

/* Creates SCRIPT-ENGINE-N with the first free N, and returns its path, which the caller frees. */
static char *new_folder(struct evidence_place place, const struct scenario *scenario)
{
    const char *name = place.script == NULL ? "run" : place.script;
    name = strchr(name, '/') == NULL ? name : strrchr(name, '/') + 1;
    const char *ending = strstr(name, ".fault");
    size_t size = u64_min(ending == NULL ? strlen(name) : (size_t) (ending - name), NAME_SHOWN_MAX);
    bool possible = mkdir(place.folder, 0777) == 0 || errno == EEXIST;
    for (uint32_t number = 1; possible; number++) {
        char *path = process_text("%s/%.*s-%s-%u", place.folder, (int) size, name,
                                  engine_name(scenario->engine), number);
        if (mkdir(path, 0777) == 0) {
            return path;
        }
        possible = errno == EEXIST;
        free(path);
    }
    return NULL;
}

void evidence_keep(const struct evidence *e, struct evidence_place place,
                   const struct scenario *scenario, const char *logs, struct run_result *result)
{
    if (place.folder == NULL || !result->red || run_as_expected(scenario, result)) {
        return;
    }
    bool full = bytes_in(place.folder, 2) >= EVIDENCE_TOTAL_MAX;
    char *folder = full ? NULL : new_folder(place, scenario);
    if (folder == NULL) {
        (void) snprintf(result->evidence, sizeof result->evidence, "not kept in %s: %s",
                        place.folder,
                        full ? "it holds 1 GiB; remove what you no longer need" : strerror(errno));
        return;
    }
    bool good = keep_verdict(e, result, folder) && keep_script(scenario, folder);
    for (uint32_t node = 1; node <= scenario->nodes; node++) {
        good = good && keep_log(logs, node, folder);
    }
    good = good && keep_clients(e, result, logs, folder);
    (void) snprintf(result->evidence, sizeof result->evidence, "%s%s%s", folder,
                    good ? "" : ", but only in part: ", good ? "" : strerror(errno));
    free(folder);
}
