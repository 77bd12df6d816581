/*
 * test_damage.c - one damage to one file or directory of a node, and what its next start makes of
 * it (D5, D8): it has all that it acknowledged, or says in one line what is damaged and what to do.
 * A start that refuses changes no file, and one that rebuilds sets the state aside as it was.
 *
 *     DAMAGE_SEED=4711 build/release/tests/crash/test_damage     runs this case alone
 *
 * The files are real, in memory, and the product writes and reads them: segments, LevelDB, the
 * rows, node_data_open. The cluster is a model: a seeded life of votes, entries, trims, flushes,
 * restarts and snapshots. The other nodes live the same life with other contents, so their files
 * have the same names and sizes. tests/process/disks/test_damage.py has real clusters.
 *
 * run-tests: also in long and soak, starts first
 */
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hash/hash.h"
#include "base/mem.h"
#include "base/rng.h"
#include "base/version.h"
#include "consensus/consensus.h"
#include "kv/disk/remedy.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_kind.h"
#include "net/tls/tls.h"
#include "tests/crash/file_image.h"
#include "tests/support/seed.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"
#include "tests/support/dumped.h"
#include "tests/support/test_state.h"
#include "tests/support/test_store.h"
#include "tests/support/write_entry.h"

enum {
    CASES_SHORT = 300,
    CASES_LONG = 5000,
    CASES_PER_LIFE = 50,
    STEPS = 90,
    MOMENTS = 4, /* copies in a life; the last is of its end */
    SECTOR = 512,
    UNREADABLE = 1,
    HANG_SECONDS = 120,
};

enum who { SELF, PEER, STRANGER, NODES }; /* the stranger has this node's id and cluster name */
enum kind { FLIP, ZERO, CUT, EMPTY, DELETE, OLDER, SWAP, OF_PEER, OF_STRANGER, KINDS };
enum how { PLAIN, REBUILD, READ_ONLY };
enum outcome { SERVES, REBUILDS, HEALS, REFUSES, OUTCOMES };

static const char *const kinds[KINDS] = {"flipped", "zeroed",   "cut",
                                         "emptied", "deleted",  "older copy",
                                         "swapped", "a peer's", "another cluster's"};
static const struct membership members = {.count = 3, .ids = {1, 2, 3}};
static const struct state_options machine = {.sessions_max = 4};

struct life {
    uint64_t seed;
    struct file_image images[NODES][MOMENTS];
    uint64_t log;               /* this and the rest are of SELF: log_hash at the end */
    uint64_t states[STEPS + 1]; /* rows_hash by applied index */
    uint64_t untrimmed;         /* log_hash before a trim in the last step, or else 0 */
    uint64_t starts;
    struct node_key key;
};

static char dir[TEMPDIR_PATH_MAX + 8];
static char case_text[512];
static struct error error;
static struct rng chance;
static bool value_is_damaged; /* The scrubber has found damage in a value file. */
static uint64_t files_set_aside; /* This sums the hashes of what set_aside has got. */

/* The ids of logs and databases come from the seed. */
ssize_t hook_getrandom(void *data, size_t size, unsigned flags) __asm__("getrandom");
ssize_t hook_getrandom(void *data, size_t size, unsigned flags)
{
    (void) flags;
    for (size_t i = 0; i < size; i++) {
        ((uint8_t *) data)[i] = (uint8_t) rng_u64(&chance);
    }
    return (ssize_t) size;
}

/* ---- a node ---- */

static int open_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct error *line)
{
    struct tls_identity *key = NULL;
    (void) ctx;
    int err = create ? tls_identity_create(path, line) : OK;
    err = err != OK ? err : tls_identity_open(path, &key, line);
    if (err == OK) {
        memcpy(ret_key->bytes, tls_identity_key(key), NODE_KEY_SIZE);
    }
    tls_identity_free(key);
    return err;
}

static uint64_t files_hash(const char *top);

static int set_aside(void *ctx, const char *path, struct error *line)
{
    (void) ctx;
    (void) line;
    files_set_aside += files_hash(path);
    tempdir_remove(path);
    return OK;
}

static struct identity identity_of(const struct life *l, enum who who)
{
    static const uint8_t engines[] = {ENGINE_RAFT, ENGINE_MULTIPAXOS, ENGINE_PAXOS};
    return (struct identity){who == PEER ? 2 : 1, engines[l->seed % 3], "damage"};
}

static const struct store_ops *log_store_of(const struct life *l)
{
    uint32_t count = 1;
    while (test_store_persistent(count) != NULL) {
        count++;
    }
    return test_store_persistent((uint32_t) ((l->seed + 1) % count));
}

/* Segments have 8 KB. LevelDB never fills its buffer, because its thread would not obey the seed.
 */
static int start(const struct life *l, enum who who, enum how how, struct node_data *ret_data)
{
    const struct identity identity = identity_of(l, who);
    const struct store_ops *log = log_store_of(l);
    const struct node_data_options options = {
        .dir = dir,
        .log_store = log,
        .state_store = store_of_states(),
        .log_write_buffer = log->needs_compaction_space ? 0 : 64 << 10,
        .identity = &identity,
        .members = &members,
        .machine = &machine,
        .create = how != READ_ONLY,
        .open_key = open_key,
        .set_aside = how == REBUILD ? set_aside : NULL,
        .state_damaged = how == REBUILD,
        .read_only = how == READ_ONLY,
    };
    error_clear(&error);
    return node_data_open(&options, ret_data, &error);
}

static uint64_t log_hash(struct logstore *log)
{
    struct logstore_recovery r;
    assert_ok(logstore_recover(log, 1, &r, NULL));
    const uint64_t numbers[] = {r.hard.epoch,    r.hard.vote, r.hard.commit,
                                r.trimmed.index, r.written,   r.configuration.cluster_id};
    uint64_t hash = hash64_bytes(logstore_snapshots(log), bytes_of(numbers, sizeof numbers));
    for (uint32_t i = 0; i < r.entries_count; i++) {
        hash = hash64_mix(hash64_mix(hash, r.entries[i].index), r.entries[i].epoch);
        hash = hash64_bytes(hash, r.entries[i].value->bytes);
    }
    for (uint32_t i = 0; i < r.promises_count; i++) {
        hash = hash64_mix(hash64_mix(hash, r.promises[i].index), r.promises[i].ballot);
    }
    logstore_recovery_release(&r);
    return hash;
}

/* Gives UNREADABLE if the store refuses a value. */
static uint64_t rows_hash(struct store *state)
{
    struct store_iter *it = NULL;
    uint64_t hash = 0;
    assert_ok(store_iter_new(state, &it));
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        hash = hash64_bytes(hash64_bytes(hash, store_iter_key(it)), store_iter_value(it));
    }
    hash = store_iter_error(it) == OK ? hash : UNREADABLE;
    store_iter_free(it);
    return hash;
}

/* ---- its life ---- */

static void begin(const struct life *l, enum who who, struct node_data *data)
{
    static struct node_card card;
    struct configuration table = {.members = members, .begun = true, .format = FORMAT_NEWEST};
    for (uint32_t i = 0; i < members.count; i++) {
        table.keys[i] = i + 1 == data->id ? data->key : (struct node_key){{(uint8_t) (i + 1)}};
    }
    table.cluster_id = who == STRANGER ? 2 : 1;
    assert_ok(logstore_configure(data->log, &table));
    for (uint32_t i = 0; i < members.count; i++) {
        table.attributes[i] = (struct member_attributes){.name = "n", .peer = "p", .client = "c"};
    }
    card = (struct node_card){.id = data->id, .identity = identity_of(l, who)};
    node_card_set(&card, &table);
    assert_ok(node_dir_write(dir, "members", bytes_of(card.bytes, card.size), &error));
}

static void write_log(struct node_data *data, struct log_write *w)
{
    assert_ok(logstore_write(data->log, (const struct log_write *const *) &w, 1));
    log_write_free(w);
}

/* An entry, which is applied at once. A peer has voted for another, and has other values there:
 * they are not chosen, for all that the log knows. */
static void step_entry(const struct life *l, enum who who, struct node_data *data, struct rng *rng)
{
    char key[] = {(char) ('a' + rng_below(rng, 8)), '\0'};
    char value[3000] = {0};
    uint64_t index = state_applied(test.s) + 1;
    struct log_write *w = log_write_new();
    write_entry(w, (struct log_pos){index, 1 + index / 7}, index * NODES + who,
                rng_between(rng, 8, 1500));
    if (identity_of(l, who).engine == ENGINE_PAXOS) {
        log_write_promise(w, (struct slot_promise){index + 1, index * NODES + who});
    }
    w->hard_set = rng_chance(rng, 1, 2);
    w->hard = (struct hard_state){.epoch = 1 + index / 7, .vote = 1 + who, .commit = index - 1};
    write_log(data, w);
    memset(value, who == STRANGER ? 'x' : 'v', rng_below(rng, index % 2 ? sizeof value : 600));
    if (index % 25 == 0 && l->seed % 5 < 3) {
        assert_ok(compact(state_revision(test.s) - 3));
    } else {
        (void) put(key, value);
    }
}

static void step_flush(struct node_data *data)
{
    while (state_work(test.s, 100)) {
    }
    struct state_flush *f = state_flush_begin(test.s);
    struct store_batch *batch = store_batch_new();
    state_flush_fill(f, batch);
    node_data_follow_format(data, data->state);
    assert_ok(store_write(data->state, batch, true));
    store_batch_free(batch);
    write_flush(f);
    state_flush_done(test.s, f);
}

static void step_snapshot(struct node_data *data)
{
    struct snapshot_job job = {.kind = SNAPSHOT_WRITE, .last = true};
    struct log_write *w = log_write_new();
    job.chunk = chunk_of(0, test.rows_count);
    node_snapshot_run(data, &job, &error);
    assert_ok(job.err);
    value_unref(job.chunk);
    state_free(job.state);
    w->switches = true;
    write_log(data, w);
    job = (struct snapshot_job){.kind = SNAPSHOT_SWITCH};
    node_snapshot_run(data, &job, &error);
    assert_ok(job.err);
}

/* The files as kill -9 would leave them. */
static void copy_files(const char *top, struct file_image *ret_image)
{
    struct file_journal *j = file_journal_start(top);
    file_journal_stop(j);
    struct file_state *files = file_state_new(j, file_journal_count(j));
    file_image_build(files, &(struct file_loss){.data_kept = true}, ret_image);
    file_state_free(files);
    file_journal_free(j);
}

static void live(struct life *l, enum who who)
{
    static const uint32_t moments[MOMENTS] = {STEPS / 3, STEPS - 12, STEPS - 1, STEPS};
    struct node_data data;
    struct rng rng;
    uint32_t copies = 0;
    rng_init(&rng, l->seed);
    rng_init(&chance, l->seed * NODES + who);
    test_state_begin(1 << 20);
    assert_ok(start(l, who, PLAIN, &data));
    begin(l, who, &data);
    for (uint32_t step = 1; step <= STEPS; step++) {
        step_entry(l, who, &data, &rng);
        if (rng_chance(&rng, 1, 4)) {
            step_flush(&data);
            l->states[step] = rows_hash(data.state);
            if (rng_chance(&rng, 1, 25)) {
                step_snapshot(&data);
            } else if (l->seed % 7 > 0 && step > 20 && rng_chance(&rng, 1, 3)) {
                l->untrimmed = step == STEPS ? log_hash(data.log) : 0;
                assert_ok(
                    logstore_trim(data.log, (struct log_pos){step - 20, 1 + (step - 20) / 7}));
            }
        }
        if (data.incarnation < 3 && rng_chance(&rng, 1, 35)) { /* makes tables */
            node_data_close(&data);
            assert_ok(start(l, who, PLAIN, &data));
        }
        if (step == moments[copies]) {
            copy_files(dir, &l->images[who][copies++]);
        }
    }
    l->log = log_hash(data.log);
    l->starts = data.incarnation;
    l->key = data.key;
    node_data_close(&data);
    tempdir_remove(dir);
}

static void life_release(struct life *l)
{
    for (uint32_t i = 0; i < NODES * MOMENTS; i++) {
        file_image_release(&l->images[i / MOMENTS][i % MOMENTS]);
    }
}

/* ---- damage ---- */

static bool is_below(const char *path, const char *top)
{
    return bytes_has_prefix(bytes_str(path), bytes_str(top)) &&
           (path[strlen(top)] == '\0' || path[strlen(top)] == '/');
}

/* Whether the names are alike but for directory and number: both ".seg", or both "MANIFEST-". */
static bool same_sort(const char *a, const char *b)
{
    a = strrchr(a, '/') + 1;
    b = strrchr(b, '/') + 1;
    return strncmp(a + strspn(a, "0123456789"), b + strspn(b, "0123456789"), 4) == 0 ||
           (strstr(a, ".val") != NULL && strstr(b, ".val") != NULL);
}

/* The file of this name, or else one of its sort. NULL: there is none. */
static struct file_image_name *find_like(const struct file_image *image, const char *path,
                                         bool same_name, struct rng *rng)
{
    struct file_image_name *like = NULL;
    uint32_t count = 0;
    for (struct file_image_name *n = image->names; n < image->names + image->count; n++) {
        if (same_name && strcmp(n->path, path) == 0) {
            return n;
        }
        if (!n->is_dir && strcmp(n->path, path) != 0 && same_sort(n->path, path) &&
            rng_chance(rng, 1, ++count)) {
            like = n;
        }
    }
    return like;
}

/* Adds the names that are below `top`, or those that are not. Their bytes are borrowed. */
static void add_names(struct file_image *to, const struct file_image *from, const char *top,
                      bool below)
{
    for (uint32_t i = 0; i < from->count; i++) {
        if (is_below(from->names[i].path, top) == below) {
            ARRAY_GROW(to->names, to->count, to->capacity);
            to->names[to->count++] = from->names[i];
        }
    }
}

/* Changes a copy of the bytes, which lasts until the next call. The ends are hit more often. */
static size_t spoil(struct file_image_name *n, enum kind kind, struct rng *rng)
{
    static uint8_t *bytes;
    size_t span = rng_chance(rng, 1, 3) ? u64_min(n->size, 64) : n->size;
    size_t at = rng_chance(rng, 1, 2) ? rng_below(rng, span) : n->size - 1 - rng_below(rng, span);
    free(bytes);
    n->data = bytes = xmemdup(n->data, n->size);
    if (kind == FLIP) {
        bytes[at] ^= (uint8_t) (rng_chance(rng, 1, 2) ? 1U << rng_below(rng, 8) : rng_u64(rng));
    } else if (kind == ZERO) {
        at -= at % SECTOR;
        memset(bytes + at, 0, u64_min(SECTOR, n->size - at));
    } else if (kind == EMPTY) {
        n->size = 0;
    } else {
        n->size = rng_chance(rng, 1, 3) ? at - at % SECTOR : at;
    }
    return at;
}

struct damage {
    enum kind kind;
    const char *path;
    const char *other; /* that it was swapped with; else the same */
    bool is_dir;
    bool seems_torn; /* a write-ahead file ends in zeros from a sector boundary on (D13) */
};

static bool ends_in_zeros(const struct file_image_name *n)
{
    static const uint8_t zeros[SECTOR];
    const size_t size = n->size == 0 ? 0 : (n->size - 1) % SECTOR + 1;
    return size > 0 && memcmp(n->data + n->size - size, zeros, size) == 0;
}

/* Makes the files of the life's end with one damage. False: that would change nothing. */
static bool try_damage(const struct life *l, struct rng *rng, struct damage *d)
{
    const struct file_image *sound = &l->images[SELF][MOMENTS - 1];
    struct file_image_name n = sound->names[rng_below(rng, sound->count)];
    struct file_image image = {0};
    size_t at = 0;
    *d = (struct damage){(enum kind) rng_below(rng, KINDS), n.path, n.path, n.is_dir, false};
    uint64_t moment =
        d->kind == OLDER || rng_chance(rng, 1, 4) ? rng_below(rng, MOMENTS) : MOMENTS - 1;
    const struct file_image *donor = &l->images[d->kind == OF_PEER       ? PEER
                                                : d->kind == OF_STRANGER ? STRANGER
                                                                         : SELF][moment];
    if ((d->kind < DELETE && n.size == 0) || (d->kind == SWAP && n.is_dir) ||
        (strstr(n.path, "/LO") != NULL && rng_chance(rng, 9, 10))) { /* nobody reads LOG and LOCK */
        return false;
    }
    add_names(&image, sound, n.path, false);
    if (n.is_dir && d->kind != DELETE) {
        add_names(&image, donor, n.path, true);
    } else if (d->kind != DELETE) {
        struct file_image_name *other = d->kind == SWAP ? find_like(&image, n.path, false, rng)
                                                        : find_like(donor, n.path, true, rng);
        if (d->kind == SWAP && (other == NULL || rng_chance(rng, 1, 4))) {
            other = &image.names[rng_below(rng, image.count)];
        }
        const struct file_image_name before = n;
        if (d->kind < DELETE) {
            at = spoil(&n, d->kind, rng);
            d->seems_torn = strstr(n.path, ".log") != NULL && ends_in_zeros(&n);
        } else if (other != NULL && !other->is_dir) {
            n.data = other->data;
            n.size = other->size;
            if (d->kind == SWAP) {
                *other = (struct file_image_name){other->path, false, before.data, before.size};
                d->other = other->path;
            }
        }
        add_names(&image, &(struct file_image){.names = &n, .count = 1}, n.path, true);
    }
    bool changed = file_image_hash(&image) != file_image_hash(sound);
    if (changed) {
        file_image_make(&image, dir);
        (void) snprintf(case_text + strlen(case_text), sizeof case_text / 2,
                        "%s (%s): %s, at %zu, moment %" PRIu64 "\n", d->path, d->other,
                        kinds[d->kind], at, moment);
    }
    free(image.names);
    return changed;
}

/* ---- the verdict ---- */

static void expect(bool right, const char *what)
{
    if (!right) {
        tempdir_remove(dir);
        fail_msg("%s: %s%s", what, case_text, error_line(&error).text);
    }
}

static bool says(const char *text)
{
    return strstr(error_line(&error).text, text) != NULL;
}

/* A file that is wrong by its own bytes must be named. Of one that is merely old or foreign, or
 * lacks its end, the node can only know the database. */
static bool names(const struct damage *d, const char *path)
{
    char database[TEMPDIR_PATH_MAX + 32];
    const char *name = strrchr(path, '/') + 1;
    (void) snprintf(database, sizeof database, "%s%.*s", dir, 1 + (int) strcspn(path + 1, "/"),
                    path);
    bool log_lost = says(dir) && says("has no log");
    bool lacks_end = (d->kind != FLIP || d->seems_torn) &&
                     (says("is stale") || says("rows are missing") || says("ends at entry"));
    return (says(database) || log_lost) &&
           (d->is_dir || d->kind > DELETE || lacks_end || says(name));
}

static void expect_sound(const struct life *l, struct node_data *data)
{
    /* DIR/written does not count trims, because a log that loses one only has more entries. */
    const uint64_t log = log_hash(data->log);
    expect(log == l->log || log == l->untrimmed, "the log has forgotten something, or is another");
    expect(data->incarnation > l->starts || data->state_options.read_only,
           "a start is counted twice");
    uint64_t applied = state_applied(data->machine);
    uint64_t rows = rows_hash(data->state);
    expect(applied <= STEPS && (rows == UNREADABLE ? value_is_damaged : rows == l->states[applied]),
           "the state is wrong");
    node_data_close(data);
}

static uint64_t files_hash(const char *top)
{
    struct file_image image;
    if (access(top, F_OK) != 0) {
        return 0;
    }
    copy_files(top, &image);
    uint64_t hash = file_image_hash(&image);
    file_image_release(&image);
    return hash;
}

static uint64_t states_hash(void)
{
    return files_hash(node_dir_path(dir, "state").text) +
           files_hash(node_dir_path(dir, "state2").text);
}

/* Whether one of the dumps has a line about damage. All go on to their end. */
static bool dumps_tell(void)
{
    bool told = false;
    for (enum dump_part part = DUMP_LOG; part <= DUMP_LEVELDB; part++) {
        int err = dumped(dir, part, UINT32_MAX);
        expect(err == OK || err == ERR_CORRUPT || (err == ERR_NOT_FOUND && part == DUMP_LEVELDB),
               "a dump gives up");
        told = told || (err == ERR_CORRUPT && part != DUMP_LEVELDB);
    }
    return told;
}

/* What `synod check` makes of the files. ret_scrub: of the scrubber, if a start finds nothing. */
static int look_only(const struct life *l, int *ret_scrub)
{
    struct node_data data;
    uint64_t files = files_hash(dir);
    bool told = dumps_tell();
    int err = start(l, SELF, READ_ONLY, &data);
    *ret_scrub = err != OK ? OK : node_data_scrub(&data, &error);
    value_is_damaged = *ret_scrub == ERR_STATE_DAMAGED && says(".val is damaged");
    if (err == OK) {
        expect(state_applied(data.machine) >= data.recovery.trimmed.index,
               "a state that the log cannot complete is called sound");
        expect_sound(l, &data);
    }
    expect(told ? err != OK || *ret_scrub != OK : err == OK || !says("offset"),
           "a dump and a look differ");
    expect(files_hash(dir) == files, "a look has changed a file");
    return err;
}

static enum outcome judge(const struct life *l, const struct damage *d)
{
    static struct node_card card;
    struct node_data data;
    struct node_key key = {{0}};
    node_card_load(&card, dir);
    bool has_card = card.id != 0 && !node_card_is_foreign(&card, dir);
    int scrub = OK;
    int seen = look_only(l, &scrub);
    bool in_value = value_is_damaged && (says(d->path) || says(d->other));
    bool in_table = says(".ldb is damaged");
    const uint64_t files = files_hash(dir);
    const uint64_t states = states_hash();
    int err = start(l, SELF, PLAIN, &data);
    /* Which blocks of dead rows a start reads depends on LevelDB's compaction. */
    expect(seen == err || (in_table && (err == OK || (seen == OK && err == scrub))),
           "a look and a start differ");
    expect(scrub == OK || in_table || in_value, "the scrubber has no reason");
    if (err == OK) {
        expect(!has_card || node_key_equal(configuration_key(&card.members, card.id), &l->key),
               "another node's card counts");
        expect_sound(l, &data);
        return SERVES;
    }
    /* Damage to dead rows shows only when LevelDB compacts. */
    const bool found_late = seen == OK;
    expect(found_late || files_hash(dir) == files, "a refused start has changed a file");
    expect(!says("\n") && (names(d, d->path) || names(d, d->other)), "no file is named");
    expect(d->kind != FLIP || d->seems_torn || says("offset") || says("CURRENT") ||
               says(log_store_of(l)->marker) || says("/key"),
           "no record is named");
    if (err == ERR_STATE_DAMAGED) { /* the server adds the remedy */
        files_set_aside = 0;
        expect(start(l, SELF, REBUILD, &data) == OK, "the state is not made anew");
        expect(found_late || files_set_aside == states, "the evidence has changed");
        expect_sound(l, &data);
        return REBUILDS;
    }
    expect(err == ERR_CORRUPT || err == ERR_STALE || err == ERR_MISMATCH,
           "it is not called damage");
    expect(says(REMEDY) || (says("/key") && says(" from a copy")), "no remedy is named");
    /* Only LevelDB's compaction reads a block of dead rows, and a start may be done before it. */
    in_table = says(".ldb is damaged");
    if (start(l, SELF, PLAIN, &data) == OK) {
        expect(in_table, "the second start forgets the damage");
        expect_sound(l, &data);
        return SERVES;
    }
    bool has_key = open_key(NULL, node_dir_path(dir, "key").text, false, &key, NULL) == OK;
    return has_card && has_key && err != ERR_MISMATCH ? HEALS : REFUSES;
}

static void on_death(int number)
{
    ERR_IGNORE((int) write(STDERR_FILENO, case_text, strlen(case_text)));
    (void) signal(number, SIG_DFL);
    (void) raise(number);
}

/* With a seed the test has a minute (scripts/run-tests --only long), else seconds. */
TEST(test_damage_to_any_file_is_harmless_or_told)
{
    static struct life life;
    char top[TEMPDIR_PATH_MAX];
    uint32_t counts[KINDS + 1][OUTCOMES] = {{0}};
    const char *one = getenv("DAMAGE_SEED");
    uint64_t first = one != NULL ? strtoull(one, NULL, 10) : seed_offset() * CASES_LONG;
    uint64_t cases = one != NULL ? 1 : seed_offset() != 0 ? CASES_LONG : CASES_SHORT;
    tempdir_make_in_memory(top);
    (void) snprintf(dir, sizeof dir, "%s/n1", top);
    (void) signal(SIGABRT, on_death);
    (void) signal(SIGALRM, on_death);
    for (uint64_t seed = first; seed < first + cases; seed++) {
        struct damage d;
        struct rng rng;
        (void) snprintf(case_text, sizeof case_text, "DAMAGE_SEED=%" PRIu64 ": ", seed);
        (void) alarm(HANG_SECONDS);
        if (seed == first || seed % CASES_PER_LIFE == 0) {
            life_release(&life);
            life = (struct life){.seed = seed / CASES_PER_LIFE};
            for (uint32_t who = NODES; who-- > 0;) { /* SELF is last, so its hashes stay */
                live(&life, who);
            }
        }
        rng_init(&rng, seed);
        while (!try_damage(&life, &rng, &d)) {
        }
        enum outcome outcome = judge(&life, &d);
        counts[d.kind][outcome]++;
        counts[KINDS][outcome]++;
        tempdir_remove(dir);
    }
    for (uint32_t kind = 0; kind <= KINDS; kind++) {
        const uint32_t *c = counts[kind];
        printf("# %s: %u serve, %u rebuild the state, %u heal, %u refuse\n",
               kind < KINDS ? kinds[kind] : "outcomes", c[SERVES], c[REBUILDS], c[HEALS],
               c[REFUSES]);
    }
    life_release(&life);
    tempdir_remove(top);
    assert_ok(test_state_teardown(NULL));
}
