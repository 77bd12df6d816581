/*
 * fault_list.c - see fault_list.h.
 */
#include "net/peer/fault_list.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/text/text.h"

enum { FILE_SIZE_MAX = 64 * 1024 };

/* Reads a file as a string. Errors: as for fault_list_load. */
static int read_text(const char *path, char *text, size_t capacity)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT ? ERR_NOT_FOUND : ERR_IO;
    }
    ssize_t size = read(fd, text, capacity);
    (void) close(fd); /* nothing was written */
    if (size < 0) {
        return ERR_IO;
    }
    if ((size_t) size == capacity || memchr(text, '\0', (size_t) size) != NULL) {
        return ERR_MALFORMED;
    }
    text[size] = '\0';
    return OK;
}

static bool take_number(char **at, uint32_t max, uint32_t *ret_number)
{
    const char *begin = *at;
    uint64_t number = strtoull(begin, at, 10);
    if (*at == begin || **at != ' ' || number > max) {
        return false;
    }
    *ret_number = (uint32_t) number;
    return true;
}

static bool parse_line(char *line, struct fault *f)
{
    if (!take_number(&line, UINT32_MAX, &f->id) ||
        !take_number(&line, FAULT_DELAY_MS_MAX, &f->delay_ms) ||
        !take_number(&line, INT32_MAX, &f->pid)) {
        return false;
    }
    char *end = line + strspn(line, "0123456789> ");
    if (*end != ':') {
        return false;
    }
    *end = '\0';
    f->links = line;
    f->text = end + 1;
    return true;
}

int fault_list_load(const char *dir, struct arena *arena, struct fault_list *ret_list)
{
    struct fault_list list = {0};
    char *rest = arena_alloc(arena, FILE_SIZE_MAX + 1);
    int err = read_text(text_in(arena, "%s/" FAULT_FILE, dir), rest, FILE_SIZE_MAX + 1);
    if (err != OK) {
        return err;
    }
    while (rest != NULL && *rest != '\0') {
        struct fault f;
        if (list.count == FAULTS_MAX || !parse_line(strsep(&rest, "\n"), &f)) {
            return ERR_MALFORMED;
        }
        if (f.pid == 0 || fault_process_is_stopped(f.pid)) {
            list.at[list.count++] = f;
        }
    }
    *ret_list = list;
    return OK;
}

int fault_list_save(const struct fault_list *list, const char *dir, struct arena *arena)
{
    const char *path = text_in(arena, "%s/" FAULT_FILE, dir);
    if (list->count == 0) {
        return unlink(path) == 0 || errno == ENOENT ? OK : ERR_IO;
    }
    const char *text = "";
    for (const struct fault *f = list->at; f < list->at + list->count; f++) {
        text = text_in(arena, "%s%u %u %u%s:%s\n", text, f->id, f->delay_ms, f->pid, f->links,
                       f->text);
    }
    if (strlen(text) > FILE_SIZE_MAX) {
        errno = EFBIG;
        return ERR_IO;
    }
    const struct durable_file file = {.path = path,
                                      .temporary = text_in(arena, "%s.new", path),
                                      .mode = 0644};
    return durable_write(file, bytes_str(text)) ? OK : ERR_IO;
}

/* Returns the id under which the fault's links know a member. */
static uint32_t id_in(const struct fault *f, uint32_t id)
{
    char from[16];
    char to[16];
    (void) snprintf(from, sizeof from, " %u>", id); /* Both words fit. */
    (void) snprintf(to, sizeof to, ">%u ", id);
    const bool is_named = strstr(f->links, from) != NULL || strstr(f->links, to) != NULL;
    return is_named ? id : FAULT_LATER_MEMBERS;
}

struct fault_effect fault_list_effect(const struct fault_list *list, struct fault_link link)
{
    struct fault_effect effect = {0};
    for (const struct fault *f = list->at; f < list->at + list->count; f++) {
        char word[32]; /* Two ids fit. */
        (void) snprintf(word, sizeof word, " %u>%u ", id_in(f, link.from), id_in(f, link.to));
        if (strstr(f->links, word) != NULL) {
            effect.cut = effect.cut || f->delay_ms == 0;
            effect.delay_ms = f->delay_ms > effect.delay_ms ? f->delay_ms : effect.delay_ms;
        }
    }
    return effect;
}

bool fault_process_is_stopped(uint32_t pid)
{
    char path[32];
    char text[2048];
    (void) snprintf(path, sizeof path, "/proc/%u/stat", pid); /* it fits */
    const char *name_end = read_text(path, text, sizeof text) == OK ? strrchr(text, ')') : NULL;
    return name_end != NULL && strncmp(name_end, ") T", 3) == 0;
}
