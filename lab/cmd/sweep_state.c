/*
 * sweep_state.c - the file in which a sweep keeps what it has done: see sweep.h.
 *
 * Lines of words; it ends with "end", and is replaced as a whole by rename, so that it is never a
 * part of itself:
 *
 *     synod-sim sweep 2
 *     build 1.0.0 4f3a2b1c0d9e
 *     options raft,paxos from 1 nodes 0 mode -1 beyond 0
 *     elapsed 31415926             us of real time
 *     total 0 17 3                 engine of the options, enum sweep_total, value if it is not 0
 *     red 17 1500000 R6 text to the end of the line; property "-" for none
 *     void 18 0 - text             a run without a verdict
 *     end
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/mem.h"
#include "lab/cmd/cmd.h"
#include "lab/cmd/sweep.h"

enum { LINE_MAX_BYTES = 1024, HEAD_LINES = 3 };

/* The first lines: what the file is about. */
static void format_head(const struct sweep_options *o, char head[HEAD_LINES][LINE_MAX_BYTES])
{
    size_t n = 0;
    (void) snprintf(head[0], LINE_MAX_BYTES, "synod-sim sweep 2");
    (void) snprintf(head[1], LINE_MAX_BYTES, "build %s", o->build);
    for (uint32_t i = 0; i < o->engines_count; i++) {
        n += (size_t) snprintf(head[2] + n, LINE_MAX_BYTES - n, "%s%s", i == 0 ? "options " : ",",
                               engine_name(o->engines[i]));
    }
    (void) snprintf(head[2] + n, LINE_MAX_BYTES - n,
                    " from %" PRIu64 " nodes %u mode %d beyond %d%s", o->from, o->swarm.nodes,
                    o->swarm.mode, o->swarm.beyond, o->swarm.clock_faults ? " clock-faults" : "");
}

static void write_state(const struct sweep *s, FILE *f)
{
    char head[HEAD_LINES][LINE_MAX_BYTES];
    format_head(s->options, head);
    (void) fprintf(f, "%s\n%s\n%s\nelapsed %" PRIu64 "\n", head[0], head[1], head[2],
                   sweep_elapsed(s));
    for (uint32_t e = 0; e < s->options->engines_count; e++) {
        for (uint32_t i = 0; i < TOTALS; i++) {
            if (s->totals[e][i] != 0) {
                (void) fprintf(f, "total %u %u %" PRIu64 "\n", e, i, s->totals[e][i]);
            }
        }
    }
    for (uint32_t i = 0; i < sweep_kept(s); i++) {
        const struct sweep_red *r = &s->reds[i];
        (void) fprintf(f, "%s %" PRIu64 " %" PRIu64 " %s %s\n", r->is_void ? "void" : "red", r->job,
                       r->at_us, r->property[0] == '\0' ? "-" : r->property, r->text);
    }
    (void) fprintf(f, "end\n");
}

int sweep_save(const struct sweep *s, struct buf *error)
{
    const char *path = s->options->resume;
    char temporary[4096];
    char *text = NULL;
    size_t size = 0;
    FILE *f = NULL;
    errno = ENAMETOOLONG;
    if ((size_t) snprintf(temporary, sizeof temporary, "%s.new", path) < sizeof temporary) {
        f = open_memstream(&text, &size);
    }
    if (f == NULL) {
        return cmd_unwritten(error, path);
    }
    write_state(s, f); /* errors of output are sticky */
    const struct durable_file file = {.path = path, .temporary = temporary, .mode = 0666};
    bool good = ferror(f) == 0;
    good = fclose(f) == 0 && good && durable_write(file, bytes_of(text, size));
    int err = good ? OK : cmd_unwritten(error, path);
    free(text);
    return err;
}

/* ---- Reading ---- */

static bool read_red(struct sweep *s, uint32_t *reds, const char *line)
{
    struct sweep_red *r = &s->reds[*reds];
    char kind[8];
    int text = 0;
    if (*reds == SWEEP_REDS_MAX ||
        sscanf(line, "%7s %" SCNu64 " %" SCNu64 " %7s %n", kind, &r->job, &r->at_us, r->property,
               &text) != 4 ||
        text == 0) {
        return false;
    }
    r->is_void = strcmp(kind, "void") == 0;
    if (!r->is_void && strcmp(kind, "red") != 0) {
        return false;
    }
    if (strcmp(r->property, "-") == 0) {
        r->property[0] = '\0';
    }
    (void) snprintf(r->text, sizeof r->text, "%s", line + text);
    (*reds)++;
    return true;
}

/* A line after the head. */
static bool read_line(struct sweep *s, uint32_t *reds, const char *line)
{
    uint32_t e, i;
    uint64_t value;
    if (sscanf(line, "total %u %u %" SCNu64, &e, &i, &value) == 3) {
        if (e >= s->options->engines_count || i >= TOTALS) {
            return false;
        }
        s->totals[e][i] = value;
        s->runs += i == TOTAL_RUNS ? value : 0;
        s->red += i == TOTAL_RED ? value : 0;
        s->voids += i == TOTAL_VOID ? value : 0;
        return true;
    }
    return sscanf(line, "elapsed %" SCNu64, &s->before_us) == 1 || read_red(s, reds, line);
}

static int read_file(struct sweep *s, FILE *f, struct buf *error)
{
    const char *path = s->options->resume;
    char head[HEAD_LINES][LINE_MAX_BYTES];
    char line[LINE_MAX_BYTES];
    uint32_t number = 0;
    uint32_t reds = 0;
    format_head(s->options, head);
    while (fgets(line, sizeof line, f) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (number < HEAD_LINES && strcmp(line, head[number]) != 0) {
            return number == 0
                       ? cmd_wrong(error, "%s: not a --resume file; name another one", path)
                       : cmd_wrong(error,
                                   "%s belongs to another sweep (\"%.200s\", this is \"%.200s\"): "
                                   "remove it or name another file",
                                   path, line, head[number]);
        }
        if (strcmp(line, "end") == 0) {
            return reds == sweep_kept(s)
                       ? OK
                       : cmd_wrong(error,
                                   "%s: red runs are missing; remove the file to start again",
                                   path);
        }
        if (number++ >= HEAD_LINES && !read_line(s, &reds, line)) {
            return cmd_wrong(
                error, "%s: line %u does not parse: \"%.60s\"; remove the file to start again",
                path, number, line);
        }
    }
    return ferror(f) != 0
               ? cmd_wrong(error, "%s: cannot read: %s", path, strerror(errno))
               : cmd_wrong(error, "%s: no \"end\" after line %u; remove the file to start again",
                           path, number);
}

int sweep_load(struct sweep *s, struct buf *error)
{
    const char *path = s->options->resume;
    struct stat status;

    /* First of all: to open a pipe would wait for somebody at its other end. */
    if (stat(path, &status) == 0 && !S_ISREG(status.st_mode)) {
        return cmd_wrong(error, "%s: %s; name another file", path,
                         S_ISDIR(status.st_mode) ? strerror(EISDIR) : "not a regular file");
    }
    FILE *f = fopen(path, "r");
    if (f == NULL) {
        return errno == ENOENT ? OK
                               : cmd_wrong(error, "%s: cannot read: %s", path, strerror(errno));
    }
    int err = read_file(s, f, error);
    (void) fclose(f); /* only read */
    return err;
}
