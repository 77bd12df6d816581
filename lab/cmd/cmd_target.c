/*
 * cmd_target.c - which run is meant, and by which build: see cmd.h.
 */
#include <inttypes.h>
#include <link.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/parse.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "base/version.h"
#include "lab/cmd/cmd.h"
#include "lab/compare/library.h"
#include "lab/real/etcd/etcd.h"
#include "lab/scenario/classic.h"
#include "lab/scenario/resize.h"
#include "lab/scenario/series/series.h"
#include "lab/sim/sim.h"

enum { BUILD_BYTES = 6 };

const struct cmd_flag cmd_target_flags[] = {
    {"engine", 'e', FLAG_TEXT, "ENGINE", .help = "raft, multipaxos or paxos"},
    {"seed", 's', FLAG_TEXT, "SEED", .help = "a number, or ENGINE:NUMBER as a red run prints it"},
    {"scenario", 0, FLAG_TEXT, "FILE",
     .help = "use this file or built-in script instead of a seed; it may name the engine"},
    {0},
};

const struct cmd_flag cmd_swarm_flags[] = {
    CMD_NUMBER("nodes", 'n', 1, SCENARIO_NODES_MAX,
               "1 to 7 nodes; by default, the seed or the script decides"),
    {"mode", 0, FLAG_CHOICE, "MODE",
     .help = "safety (in the end everything heals, and all nodes must agree) or liveness (only a "
             "majority heals, and must answer); by default, the seed decides",
     .choices = cmd_modes},
    {"beyond", .help = "damage more nodes than the cluster can tolerate: it may then become "
                       "unavailable, but must never give a wrong answer"},
    {"clock-faults", .help = "let clocks drift, jump and stop even if an engine trusts them"},
    {0},
};

/* ---- Build ---- */

/* The program itself is the first object; its build-id is a note of the linker. */
static int find_build_id(struct dl_phdr_info *info, size_t size, void *ctx)
{
    char *hex = ctx;
    (void) size;
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &info->dlpi_phdr[i];
        const uint8_t *at = (const uint8_t *) (info->dlpi_addr + segment->p_vaddr);
        size_t left = segment->p_memsz;
        while (segment->p_type == PT_NOTE && left >= sizeof(ElfW(Nhdr))) {
            const ElfW(Nhdr) *note = (const void *) at;
            size_t name = (note->n_namesz + 3u) & ~(size_t) 3;
            size_t used = sizeof *note + name + ((note->n_descsz + 3u) & ~(size_t) 3);
            if (used > left) {
                break;
            }
            if (note->n_type == NT_GNU_BUILD_ID && note->n_descsz >= BUILD_BYTES) {
                for (size_t b = 0; b < BUILD_BYTES; b++) {
                    (void) sprintf(hex + 2 * b, "%02x", at[sizeof *note + name + b]);
                }
                return 1;
            }
            at += used;
            left -= used;
        }
    }
    return 1;
}

void cmd_build(char build[CMD_BUILD_MAX])
{
    char hex[2 * BUILD_BYTES + 1] = "unknown";
    (void) dl_iterate_phdr(find_build_id, hex); /* the result is ours, and not needed */
    (void) snprintf(build, CMD_BUILD_MAX, "%s %s", SYNOD_VERSION, hex);
}

/* ---- Engines and seeds ---- */

static int parse_engine(const char *name, size_t size, bool real,
                        const struct engine_ops **ret_engine, struct buf *error)
{
    if (bytes_equal(bytes_of(name, size), bytes_str(engine_name(&etcd_engine)))) {
        if (!real) {
            return TEXT_FAIL(error, ERR_UNSUPPORTED,
                             "etcd runs only in synod-sim compare --real, run --real and suite");
        }
        *ret_engine = &etcd_engine;
        return OK;
    }
    for (uint32_t i = 0; engine_known(i) != NULL; i++) {
        const char *known = engine_name(engine_known(i));
        if (strlen(known) == size && memcmp(known, name, size) == 0) {
            *ret_engine = engine_known(i);
            return OK;
        }
    }
    ERR_IGNORE(buf_printf(error, "unknown engine \"%.*s\"; one of", (int) u64_min(size, 80), name));
    for (uint32_t i = 0; engine_known(i) != NULL; i++) {
        ERR_IGNORE(buf_printf(error, "%s %s", i == 0 ? "" : ",", engine_name(engine_known(i))));
    }
    return cmd_wrong(error, "%s", real ? ", etcd" : "");
}

int cmd_engines(const char *list, const struct engine_ops **engines, uint32_t max,
                uint32_t *ret_count, struct buf *error)
{
    return cmd_contestants(list, false, engines, max, ret_count, error);
}

int cmd_contestants(const char *list, bool real, const struct engine_ops **engines, uint32_t max,
                    uint32_t *ret_count, struct buf *error)
{
    uint32_t count = 0;
    if (list == NULL || strcmp(list, "all") == 0) {
        for (; engine_at(count) != NULL && count < max; count++) {
            engines[count] = engine_at(count);
        }
        *ret_count = count;
        return OK;
    }
    do {
        const struct engine_ops *engine = NULL;
        size_t size = strcspn(list, ",");
        int err = parse_engine(list, size, real, &engine, error);
        if (err != OK) {
            return cmd_wrong(error, "%s", err == ERR_INVALID ? ", or all" : "");
        }
        for (uint32_t i = 0; i < count; i++) {
            if (engines[i] == engine) {
                return cmd_wrong(error, "--engine names %s twice", engine_name(engine));
            }
        }
        ASSERT(count < max);
        engines[count++] = engine;
        list += size;
    } while (*list++ == ',');
    *ret_count = count;
    return OK;
}

int cmd_etcd(const struct cmd_args *args, const struct engine_ops *const *engines, uint32_t count,
             const char **ret_program, char *ret_version, struct buf *error)
{
    const char *program = NULL;
    for (uint32_t i = 0; i < count; i++) {
        if (engines[i] == &etcd_engine) {
            program = cmd_given(args, "etcd") ? cmd_text(args, "etcd") : "etcd";
        }
    }
    if (program == NULL && cmd_given(args, "etcd")) {
        return cmd_wrong(error, "--etcd needs etcd among the engines: name it with -e");
    }
    if (program != NULL && etcd_version(program, ret_version, error) != OK) {
        return cmd_wrong(error, "; give the path of etcd's server with --etcd FILE");
    }
    *ret_program = program;
    return OK;
}

/* Decimal or ENGINE:decimal (*engine stays as it is without one). */
static int parse_seed(const char *text, const struct engine_ops **engine, uint64_t *ret_seed,
                      struct buf *error)
{
    const char *colon = strchr(text, ':');
    const char *digits = colon == NULL ? text : colon + 1;
    uint64_t seed = 0;
    if (parse_digits(unicode_trim(bytes_str(digits)), &seed) != OK) {
        return cmd_wrong(error,
                         "bad seed \"%.80s\"; a decimal number from 0 to %" PRIu64 ", or "
                         "ENGINE:NUMBER as in raft:42; for a file, use --scenario",
                         text, UINT64_MAX);
    }
    *ret_seed = seed;
    return colon == NULL ? OK : parse_engine(text, (size_t) (colon - text), false, engine, error);
}

int cmd_plain_seed(const struct cmd_args *args, const char *flag, uint64_t *seed, struct buf *error)
{
    const char *text = cmd_text(args, flag);
    const struct engine_ops *engine = NULL;
    int err = text == NULL ? OK : parse_seed(text, &engine, seed, error);
    return err != OK || engine == NULL
               ? err
               : cmd_wrong(error, "--%s %s: write the number without an engine: --%s %" PRIu64,
                           flag, text, flag, *seed);
}

/* ---- Targets ---- */

struct swarm_options cmd_swarm(const struct cmd_args *args)
{
    return (struct swarm_options){
        .nodes = (uint32_t) cmd_number(args, "nodes", 0),
        .mode = cmd_given(args, "mode") ? (int) cmd_number(args, "mode", 0) : -1,
        .beyond = cmd_given(args, "beyond"),
        .clock_faults = cmd_given(args, "clock-faults"),
    };
}

bool cmd_is_seed(const char *word)
{
    const char *number = strchr(word, ':') == NULL ? word : strchr(word, ':') + 1;
    bool digits = number[strspn(number, "0123456789")] == '\0';
    return (digits || number != word) && strchr(word, '/') == NULL && access(word, F_OK) != 0;
}

/* A valid seed stays one even if a file has its name. */
static bool ends_in_number(const char *word)
{
    const char *colon = strchr(word, ':');
    uint64_t number;
    return parse_digits(unicode_trim(bytes_str(colon == NULL ? word : colon + 1)), &number) == OK;
}

/* If *path is a bare name that no file has, points it to the built-in script of that name. A
 * command has one script, so one buffer is enough. */
static int find_script(const char **path, struct buf *error)
{
    static char found[PATH_MAX];
    char *full = NULL;
    if (*path == NULL || strchr(*path, '/') != NULL || access(*path, F_OK) == 0) {
        return OK;
    }
    int err = library_find(*path, &full, error);
    if (err == OK) {
        (void) snprintf(found, sizeof found, "%s", full);
        *path = found;
    }
    free(full);
    return err;
}

int cmd_target_parse(const struct cmd_args *args, struct cmd_target *ret_target, struct buf *error)
{
    const char *word = args->cli.words_count > 0 ? args->cli.words[0] : NULL;
    bool script = word != NULL && !cmd_given(args, "scenario") && !cmd_is_seed(word) &&
                  !ends_in_number(word);
    const struct cmd_target_words words = {
        .seed = word != NULL && !script ? word : cmd_text(args, "seed"),
        .engine = cmd_text(args, "engine"),
        .path = script ? word : cmd_text(args, "scenario"),
        .real = strcmp(args->command, "run") == 0 && cmd_given(args, "real"),
    };
    if (cmd_given(args, "seed") && word != NULL && !script) {
        return cmd_wrong(error, "--seed %.80s and \"%.80s\": give only one seed",
                         cmd_text(args, "seed"), words.seed);
    }
    return cmd_target_of(words, cmd_swarm(args), ret_target, error);
}

int cmd_target_of(struct cmd_target_words words, struct swarm_options swarm,
                  struct cmd_target *ret_target, struct buf *error)
{
    const char *word = words.seed;
    const char *name = words.engine;
    const struct engine_ops *wanted = NULL;
    struct cmd_target t = {
        .path = words.path, .seed_set = word != NULL, .swarm = swarm, .real = words.real};
    if ((name != NULL && parse_engine(name, strlen(name), words.real, &wanted, error) != OK) ||
        (word != NULL && parse_seed(word, &t.engine, &t.seed, error) != OK)) {
        return ERR_INVALID;
    }
    if (wanted != NULL && t.engine != NULL && t.engine != wanted) {
        return cmd_wrong(error, "--engine %s and the seed \"%.80s\" contradict each other", name,
                         word);
    }
    t.engine = t.engine == NULL ? wanted : t.engine;
    if (t.path != NULL && (t.swarm.mode >= 0 || t.swarm.beyond || t.swarm.clock_faults)) {
        return cmd_wrong(error,
                         "--mode, --beyond and --clock-faults only apply to a scenario generated "
                         "from a seed; with --scenario, edit the file");
    }
    if (t.path == NULL && t.engine == &etcd_engine) {
        return cmd_wrong(error, "etcd needs a script, because a seed draws settings that it lacks");
    }
    if (t.path == NULL && (word == NULL || t.engine == NULL)) {
        return cmd_wrong(error, "which run? %s",
                         word != NULL ? "the seed also needs --engine ENGINE"
                                      : "give a SEED like raft:42, or --scenario FILE");
    }
    int err = find_script(&t.path, error);
    if (err == OK && t.engine == NULL) {
        struct series s;
        err = series_load(t.path, &s, error);
        t.engine = err == OK ? s.points[0].engine : NULL;
        for (uint32_t i = 1; i < s.count; i++) { /* A list of engines leaves it to each point. */
            t.engine = s.points[i].engine == t.engine ? t.engine : NULL;
        }
        series_release(&s);
    }
    *ret_target = t;
    return err;
}

int cmd_target_scenario(const struct cmd_target *target, struct scenario *ret_scenario,
                        struct buf *error)
{
    struct scenario s;
    if (target->classic && (target->path == NULL || target->engine == &etcd_engine)) {
        return cmd_wrong(error, "--classic needs a script, and one of Synod's engines");
    }
    if (target->path == NULL) {
        swarm_scenario(target->engine, target->seed, &target->swarm, ret_scenario);
        return OK;
    }
    int err = scenario_load(target->path, &s, error);
    if (err == OK && target->engine == NULL) {
        err = cmd_wrong(error, "%s is for any engine: add --engine ENGINE", target->path);
    }
    if (err == OK && target->swarm.nodes != 0) {
        err = series_check_resize(target->path, &s, error);
    }
    if (err == OK && s.engine != NULL && s.engine != target->engine) {
        err = cmd_wrong(error, "%s is for engine %s; leave --engine out", target->path,
                        engine_name(s.engine));
    }
    if (err == OK && target->swarm.nodes != 0 && !scenario_resize(&s, target->swarm.nodes)) {
        err = cmd_wrong(error,
                        "--nodes %u: %s depends on its %u nodes; check what it does to them, and "
                        "say `nodes %u` in the file",
                        target->swarm.nodes, target->path, s.nodes, target->swarm.nodes);
    }
    if (err == OK) {
        s.engine = target->engine;
        s.seed = target->seed_set ? target->seed : s.seed;
        err = scenario_check(&s, error);
    }
    if (err == OK && !target->real && sim_refusal(&s) != NULL) {
        err = cmd_wrong(error, "%s", sim_refusal(&s));
    } else if (err == OK && s.engine == &etcd_engine) {
        etcd_drop_expectations(&s);
    }
    if (err != OK) {
        scenario_release(&s);
        return err;
    }
    if (target->classic) {
        scenario_make_classic(&s);
    }
    *ret_scenario = s;
    return OK;
}

/* ---- In words ---- */

void cmd_target_name(const struct cmd_target *target, char name[CMD_NAME_MAX])
{
    if (target->path != NULL) {
        (void) snprintf(name, CMD_NAME_MAX, "%s %s", engine_name(target->engine), target->path);
    } else {
        (void) snprintf(name, CMD_NAME_MAX, "%s:%" PRIu64, engine_name(target->engine),
                        target->seed);
    }
}

void cmd_print_word(const char *word, FILE *out)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./+:,@%=";
    if (word[strspn(word, plain)] == '\0' && word[0] != '\0') {
        (void) fputs(word, out);
        return;
    }
    (void) fputc('\'', out);
    for (const char *c = word; *c != '\0'; c++) {
        (void) (*c == '\'' ? fputs("'\\''", out) : fputc(*c, out));
    }
    (void) fputc('\'', out);
}

void cmd_target_print(const struct cmd_target *target, const char *command, FILE *out)
{
    const char *engine = engine_name(target->engine);
    (void) fprintf(out, "%s %s ", cmd_program(), command);
    if (target->path != NULL) {
        (void) fprintf(out, "--scenario ");
        cmd_print_word(target->path, out);
        (void) fprintf(out, " --engine %s", engine);
        if (target->seed_set) {
            (void) fprintf(out, " --seed %" PRIu64, target->seed);
        }
    } else {
        (void) fprintf(out, "%s:%" PRIu64, engine, target->seed);
    }
    if (target->etcd != NULL) {
        (void) fputs(" --etcd ", out);
        cmd_print_word(target->etcd, out);
    }
    if (target->swarm.nodes != 0) {
        (void) fprintf(out, " --nodes %u", target->swarm.nodes);
    }
    if (target->swarm.mode >= 0) {
        (void) fprintf(out, " --mode %s", cmd_modes[target->swarm.mode]);
    }
    (void) fputs(target->swarm.beyond ? " --beyond" : "", out);
    (void) fputs(target->swarm.clock_faults ? " --clock-faults" : "", out);
    (void) fputs(target->classic ? " --classic" : "", out);
}
