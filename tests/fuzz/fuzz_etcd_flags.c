/*
 * fuzz_etcd_flags.c - any text as etcd's flags, variables or configuration file.
 *
 * If the first line begins with '-', each line is an argument, or a variable if it begins with
 * "ETCD_". Otherwise the text is the file. A byte 1 and the byte after it stand for the name of a
 * flag. Every step that `synod etcd` takes before it starts a node succeeds, or says why not.
 *
 * run-tests: 2000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/enc.h"
#include "kv/config/config.h"
#include "kv/config/etcd/etcd_node.h"
#include "kv/config/etcd/etcd_ports.h"

enum { LINES_MAX = 64 };

static uint16_t fixed_port(void)
{
    return 4000;
}

static bool passes(int rc, struct buf *error)
{
    ASSERT(rc == OK || rc == ERR_INVALID);
    ASSERT((rc == OK) == (error->size == 0));
    buf_clear(error);
    return rc == OK;
}

static void translate(struct etcd_input in, enum etcd_data data)
{
    struct etcd_node node;
    struct config *config = NULL;
    if (passes(etcd_node_make(&in, data, &node), in.error)) {
        ASSERT(node.data_dir[0] != '\0');
        const int rc =
            config_parse_translated(bytes_str(node.settings), "flags", &config, in.error);
        ASSERT(passes(rc, in.error) == (config != NULL));
    }
    config_free(config);
}

static void run(char *const *arguments, char *const *variables)
{
    struct arena arena;
    struct buf error;
    arena_init(&arena, 4096, SIZE_MAX / 2);
    buf_init(&error, 4096);
    struct etcd_input in = {.arena = &arena, .error = &error};
    if (passes(etcd_input_read(&in, arguments, variables), &error) && !in.help && !in.version) {
        ASSERT(etcd_ports_choose(&in, fixed_port) == OK);
        translate(in, ETCD_DATA_NONE);
        translate(in, ETCD_DATA_ALONE);
        translate(in, ETCD_DATA_MEMBER);
    }
    buf_release(&error);
    arena_release(&arena);
}

static void run_lines(char *text)
{
    char *arguments[LINES_MAX + 1] = {NULL};
    char *variables[LINES_MAX + 1] = {NULL};
    size_t arguments_count = 0;
    size_t variables_count = 0;
    if (strstr(text, "config-file") != NULL || strstr(text, "CONFIG_FILE") != NULL) {
        return; /* The input must not choose a file to open. */
    }
    for (size_t i = 0; i < LINES_MAX && text != NULL && text[0] != '\0'; i++) {
        char *line = strsep(&text, "\n");
        if (strncmp(line, "ETCD_", 5) == 0) {
            variables[variables_count++] = line;
        } else {
            arguments[arguments_count++] = line;
        }
    }
    run(arguments, variables);
}

static void run_file(struct bytes text)
{
    char flag[64];
    const int fd = memfd_create("etcd.yaml", 0);
    ASSERT(fd >= 0);
    ASSERT(write(fd, text.data, text.size) == (ssize_t) text.size);
    (void) snprintf(flag, sizeof flag, "--config-file=/proc/self/fd/%d", fd);
    run((char *[]) {flag, NULL}, NULL);
    close(fd);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    struct buf text;
    buf_init(&text, SIZE_MAX);
    while (in.left > 0) {
        const uint8_t c = fuzz_next(&in);
        const struct etcd_flag *flag = c == 1 ? etcd_flag_at(fuzz_next(&in)) : NULL;
        ERR_IGNORE(flag == NULL ? buf_put_u8(&text, c) : buf_printf(&text, "%s", flag->name));
    }
    ERR_IGNORE(buf_put_u8(&text, 0));
    if (text.data[0] == '-') {
        run_lines((char *) text.data);
    } else {
        run_file(bytes_of(text.data, text.size - 1));
    }
    buf_release(&text);
    return 0;
}
