/*
 * test_disk_faithful.c - the model disk against LevelDB: the same writes, the same damage, the same
 * outcome.
 *
 * Write-ahead files of the model have the sizes and offsets of the real ones, so there the outcome
 * must be equal: the error, or the rows. Where a table has its blocks is LevelDB's business: there
 * both must show the same shapes.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "base/rng.h"
#include "kv/disk/leveldb/leveldb_check.h"
#include "kv/disk/store.h"
#include "lab/sim/disk_internal.h"
#include "tests/support/test.h"
#include "tests/support/test_store.h"

enum {
    HISTORIES = 10,
    DAMAGES = 16, /* per history */
    FLIPS = 30,   /* per copy */
    PATH_SIZE = TEMPDIR_PATH_MAX,
};

/* A store in both worlds, and what is damaged again and again. */
struct pair {
    struct test_store *real;
    struct test_store *model;
    struct store_batch *batch;
    char sound[PATH_SIZE];        /* a copy of the real one before it was damaged */
    struct sim_disk_image *image; /* and of the model */
};

static int setup(void **state)
{
    struct pair *p = xcalloc(1, sizeof *p);
    p->real = test_store_new(store_by_name("leveldb"));
    p->model = test_store_simulated(1, 64 << 20);
    p->batch = store_batch_new();
    (void) snprintf(p->sound, sizeof p->sound, "%.400s/sound", p->real->dir);
    *state = p;
    return 0;
}

static int teardown(void **state)
{
    struct pair *p = *state;
    sim_disk_image_free(p->image);
    test_store_free(p->real);
    test_store_free(p->model);
    store_batch_free(p->batch);
    free(p);
    return 0;
}

static void open_both(struct pair *p, bool create)
{
    test_store_open(p->real, create);
    test_store_open(p->model, create);
}

/* Makes both anew, and leaves them open. */
static void create_both(struct pair *p)
{
    test_store_close(p->model);
    sim_disk_wipe(p->model->disk);
    test_store_close(p->real);
    tempdir_remove(p->real->path);
    open_both(p, true);
}

static void write_both(struct pair *p)
{
    int rc = store_write(p->real->store, p->batch, true);
    ASSERT(rc == OK);
    rc = store_write(p->model->store, p->batch, true);
    ASSERT(rc == OK);
}

/* Closes both and keeps them; `restore` takes back what was done to them since. */
static void keep(struct pair *p)
{
    test_store_close(p->real);
    test_store_close(p->model);
    tempdir_remove(p->sound);
    tempdir_copy(p->real->path, p->sound);
    sim_disk_image_free(p->image);
    p->image = sim_disk_save(p->model->disk);
}

static void restore(struct pair *p)
{
    test_store_close(p->real);
    test_store_close(p->model);
    tempdir_remove(p->real->path);
    tempdir_copy(p->sound, p->real->path);
    sim_disk_restore(p->model->disk, p->image);
}

static struct sim_db *model_db(struct pair *p)
{
    return sim_disk_db(p->model->disk, SCENARIO_FILE_STATE);
}

static const char *real_file(struct pair *p, const char *prefix, const char *suffix)
{
    static char file[PATH_SIZE];
    int found = tempdir_find(p->real->path, prefix, suffix, 0, file);
    ASSERT(found);
    return file;
}

/* ---- the same writes ---- */

static void add_row(struct pair *p, uint32_t n, size_t size)
{
    uint8_t key[4];
    uint8_t *value = xmalloc(size + 1);
    enc_put_be32(key, n);
    for (size_t i = 0; i < size; i++) {
        value[i] = (uint8_t) (n * 31 + size + i);
    }
    store_batch_put(p->batch, bytes_of(key, sizeof key), bytes_of(value, size));
    free(value);
}

/* A value that ends its record 0 to 8 bytes before the end of a block: where padding begins. */
static size_t fitting_size(const struct sim_wal *w, struct rng *rng)
{
    uint64_t left = SIM_WAL_BLOCK - w->size % SIM_WAL_BLOCK;
    uint64_t overhead = SIM_WAL_HEADER + 12 + 1 + 1 + 4 + 3 + rng_below(rng, 9);
    return left > overhead + 20000 ? (size_t) (left - overhead) : 100;
}

static void write_some(struct pair *p, struct rng *rng)
{
    uint8_t key[4];
    store_batch_clear(p->batch);
    if (rng_chance(rng, 1, 4)) {
        add_row(p, (uint32_t) rng_below(rng, 40),
                fitting_size(sim_files_wal(&model_db(p)->files), rng));
    } else {
        for (uint64_t rows = rng_between(rng, 1, 3); rows > 0; rows--) {
            uint64_t size_max = rng_chance(rng, 1, 12) ? 70000 : 400;
            add_row(p, (uint32_t) rng_below(rng, 40), rng_below(rng, size_max));
        }
        if (rng_chance(rng, 1, 4)) {
            enc_put_be32(key, (uint32_t) rng_below(rng, 40));
            store_batch_delete(p->batch, bytes_of(key, sizeof key));
        }
    }
    write_both(p);
}

/* Writes and restarts; then the write-ahead files are as long as each other. */
static void make_history(struct pair *p, struct rng *rng)
{
    create_both(p);
    for (uint64_t more = rng_between(rng, 4, 24); more > 0; more--) {
        write_some(p, rng);
        if (rng_chance(rng, 1, 10)) {
            open_both(p, false);
        }
    }
    keep(p);
    ASSERT(file_size(real_file(p, NULL, ".log")) == sim_files_wal(&model_db(p)->files)->size);
}

/* ---- the same outcome ---- */

/* What a reader gets before the end or an error. */
struct contents {
    uint64_t rows;
    uint64_t hash;
};

static int read_all(struct test_store *t, struct contents *ret)
{
    struct store_iter *it = NULL;
    int rc = store_iter_new(t->store, &it);
    ASSERT(rc == OK);
    *ret = (struct contents){0, 0};
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        ret->hash = hash64_bytes(ret->hash, store_iter_key(it));
        ret->hash = hash64_bytes(ret->hash, store_iter_value(it));
        ret->rows++;
    }
    rc = store_iter_error(it);
    store_iter_free(it);
    return rc;
}

/* Opens and reads both; what both give, or 1 behind a message of what differs. */
static int same_outcome(struct pair *p, const char *what)
{
    struct test_store *const both[] = {p->real, p->model};
    struct contents found[2] = {{0, 0}, {0, 0}};
    int rc[2];
    for (size_t i = 0; i < 2; i++) {
        rc[i] = test_store_try_open(both[i], false);
        if (rc[i] == OK) {
            rc[i] = read_all(both[i], &found[i]);
        }
    }
    if (rc[0] == rc[1] && (rc[0] != OK || found[0].hash == found[1].hash)) {
        return rc[0];
    }
    print_message("%s: LevelDB gives %s and %u rows, the model %s and %u\n", what, err_name(rc[0]),
                  (unsigned) found[0].rows, err_name(rc[1]), (unsigned) found[1].rows);
    return 1;
}

/* ---- the same damage ---- */

/* A place in a write-ahead file, often in the header of a record. */
static uint64_t draw_place(const struct sim_wal *w, struct rng *rng)
{
    uint64_t at = rng_below(rng, w->size);
    if (rng_chance(rng, 1, 2)) {
        uint64_t i = rng_chance(rng, 1, 3) ? w->count : rng_below(rng, w->count + 1u);
        uint64_t start = i == 0 ? 0 : w->records[i - 1]->end;
        if (rng_chance(rng, 1, 3)) { /* of a later fragment, or padding before it */
            start = start / SIM_WAL_BLOCK * SIM_WAL_BLOCK;
            start -= start > 0 && rng_chance(rng, 1, 2) ? SIM_WAL_HEADER : 0;
        }
        at = u64_min(start + rng_below(rng, SIM_WAL_HEADER + 2), w->size - 1);
    }
    return at;
}

static void cut_both(const char *log, struct sim_wal *w, uint64_t size)
{
    file_cut(log, (size_t) size);
    sim_wal_cut(w, size);
}

static void flip_both(const char *log, struct sim_wal *w, struct rng *rng)
{
    if (w->size > 0) {
        uint64_t at = draw_place(w, rng);
        uint8_t mask = (uint8_t) (1 << rng_below(rng, 8));
        file_flip(log, (size_t) at, mask);
        sim_wal_flip(w, at, mask);
    }
}

static void flip_real(const char *file, struct rng *rng)
{
    file_flip(file, (size_t) rng_below(rng, file_size(file)), (uint8_t) (1 << rng_below(rng, 8)));
}

static const char *damage(struct pair *p, struct rng *rng)
{
    struct sim_db *db = model_db(p);
    struct sim_wal *w = sim_files_wal(&db->files);
    char log[PATH_SIZE];
    char file[PATH_SIZE];
    (void) snprintf(log, sizeof log, "%s", real_file(p, NULL, ".log"));
    switch (rng_below(rng, 12)) {
    case 0:
        return "nothing";
    case 1:
    case 2:
        cut_both(log, w, rng_below(rng, w->size + 1));
        return "a cut write-ahead file";
    case 3:
    case 4:
    case 5:
        cut_both(log, w, rng_below(rng, w->size + 1));
        flip_both(log, w, rng);
        return "a cut write-ahead file with a flip";
    case 6:
    case 7:
        flip_both(log, w, rng);
        return "a flip in the write-ahead file";
    case 8:
        (void) unlink(log);
        sim_db_lose(db, SIM_CLASS_WAL_OLDER);
        return "a lost write-ahead file";
    case 9: {
        bool manifest = rng_chance(rng, 1, 2);
        (void) unlink(real_file(p, manifest ? "MANIFEST-" : "CURRENT", NULL));
        sim_db_lose(db, manifest ? SIM_CLASS_MANIFEST : SIM_CLASS_CURRENT);
        return "a lost MANIFEST or CURRENT";
    }
    case 10: {
        bool manifest = rng_chance(rng, 1, 2);
        flip_real(real_file(p, manifest ? "MANIFEST-" : "CURRENT", NULL), rng);
        sim_db_flip(db, manifest ? SIM_CLASS_MANIFEST : SIM_CLASS_CURRENT);
        return "a flip in MANIFEST or CURRENT";
    }
    default: {
        bool real = tempdir_find(p->real->path, NULL, ".ldb", 0, file) != 0;
        bool model = sim_db_lose(db, SIM_CLASS_TABLE);
        ASSERT(real == model);
        (void) unlink(real ? file : "");
        return "a lost table";
    }
    }
}

TEST_FIXTURE(setup, teardown)

/* D4, D5, D8. */
TEST(test_disk_faithful_damage_has_the_outcome_of_leveldb)
{
    struct pair *p = *state;
    uint32_t opened = 0;
    uint32_t refused = 0;
    for (uint64_t seed = 0; seed < HISTORIES; seed++) {
        struct rng rng;
        rng_init(&rng, seed);
        make_history(p, &rng);
        for (uint32_t i = 0; i < DAMAGES; i++) {
            restore(p);
            int rc = same_outcome(p, damage(p, &rng));
            assert_true(rc <= OK);
            opened += rc == OK ? 1 : 0;
            refused += rc == ERR_CORRUPT ? 1 : 0;
        }
    }
    assert_int_equal(opened + refused, HISTORIES * DAMAGES);
    assert_true(opened > 30);
    assert_true(refused > 30);
}

/* D8, D13. */
TEST(test_disk_faithful_zeros_from_a_sector_on_have_the_outcome_of_leveldb)
{
    struct pair *p = *state;
    uint32_t opened = 0;
    uint32_t refused = 0;
    for (uint64_t seed = 0; seed < HISTORIES / 2; seed++) {
        struct rng rng;
        rng_init(&rng, 2000 + seed);
        make_history(p, &rng);
        for (uint32_t i = 0; i < DAMAGES; i++) {
            restore(p);
            struct sim_wal *w = sim_files_wal(&model_db(p)->files);
            if (w->size == 0) {
                break;
            }
            const uint64_t near = w->records[rng_below(&rng, w->count)]->end - 1;
            const uint64_t at = i % 4 < 2 ? near : rng_below(&rng, w->size);
            const uint64_t from = at / SIM_SECTOR * SIM_SECTOR;
            const char *log = real_file(p, NULL, ".log");
            while (i % 2 == 0 && w->count > 1 && w->records[w->count - 2]->end > from) {
                cut_both(log, w, w->records[w->count - 2]->end); /* they begin in the last record */
            }
            file_zero(log, (size_t) from, (size_t) (w->size - from));
            sim_wal_zero(w, from);
            int rc = same_outcome(p, "zeros at the end");
            assert_true(rc == OK || rc == ERR_CORRUPT);
            opened += rc == OK ? 1 : 0;
            refused += rc == ERR_CORRUPT ? 1 : 0;
        }
    }
    assert_true(opened > 10);
    assert_true(refused > 10);
}

/* A cut as a crash makes it, or near the end of a record, in its header or in its padding. */
static uint64_t draw_cut(const struct sim_wal *w, struct rng *rng)
{
    uint64_t near = w->records[rng_below(rng, w->count)]->end + rng_below(rng, 12);
    uint64_t size = rng_chance(rng, 1, 2) ? near : rng_below(rng, w->size + 1);
    if (rng_chance(rng, 1, 3)) {
        size = (size + SIM_SECTOR) / SIM_SECTOR * SIM_SECTOR;
    }
    return u64_min(size, w->size);
}

/* D8, and no more than the check of files: it decides what is a torn end, and many flips can be
 * tried on one copy. */
TEST(test_disk_faithful_flip_in_torn_end_is_judged_alike)
{
    struct pair *p = *state;
    uint32_t passed = 0;
    uint32_t refused = 0;
    for (uint64_t seed = 0; seed < HISTORIES; seed++) {
        struct rng rng;
        char log[PATH_SIZE];
        rng_init(&rng, 1000 + seed);
        make_history(p, &rng);
        for (uint32_t i = 0; i < 20 * FLIPS; i++) {
            struct sim_wal *w = sim_files_wal(&model_db(p)->files);
            if (i % FLIPS == 0) {
                restore(p);
                w = sim_files_wal(&model_db(p)->files);
                (void) snprintf(log, sizeof log, "%s", real_file(p, NULL, ".log"));
                if (w->count > 0) {
                    cut_both(log, w, draw_cut(w, &rng));
                }
            }
            if (w->size > 0) {
                uint64_t at = draw_place(w, &rng);
                uint8_t mask = (uint8_t) (1 << rng_below(&rng, 8));
                sim_wal_flip(w, at, mask);
                file_flip(log, (size_t) at, mask);
                int model = sim_files_check(&model_db(p)->files, "model", NULL);
                int real = leveldb_check(p->real->path, false, NULL);
                assert_int_equal(model, real);
                if (file_size(log) < w->size) { /* the flip made zeros, which the check cut off */
                    i += FLIPS - 1 - i % FLIPS;
                    continue;
                }
                file_flip(log, (size_t) at, mask);
                w->damaged = false;
                passed += real == OK ? 1 : 0;
                refused += real == ERR_CORRUPT ? 1 : 0;
            }
        }
    }
    assert_true(passed > 500);
    assert_true(refused > 500);
}

/* ---- two write-ahead files ---- */

/* The real one by hand, as LevelDB is too fast to be met there: a copy of the store goes on, and
 * its next file comes behind the first. */
static void make_two_logs(struct pair *p, struct rng *rng)
{
    char other[PATH_SIZE];
    char newer[PATH_SIZE + 16];
    uint32_t n = 0;
    (void) snprintf(other, sizeof other, "%.400s/other", p->real->dir);
    create_both(p);
    for (uint32_t file = 0; file < 2; file++) {
        for (uint64_t more = rng_between(rng, 1, 6); more > 0; more--) {
            store_batch_clear(p->batch);
            add_row(p, n++, rng_below(rng, rng_chance(rng, 1, 5) ? 40000 : 300));
            write_both(p);
        }
        if (file == 0) {
            sim_files_begin_wal(&model_db(p)->files);
            model_db(p)->wait = SIM_WAIT_MAX; /* No table yet. */
            tempdir_copy(p->real->path, other);
            p->real->path = other;
            test_store_open(p->real, false);
        }
    }
    test_store_close(p->real);
    (void) snprintf(newer, sizeof newer, "%s/000999.log", p->real->own_path);
    int rc = rename(real_file(p, NULL, ".log"), newer);
    ASSERT(rc == 0);
    tempdir_remove(other);
    p->real->path = p->real->own_path;
    keep(p);
    ASSERT(model_db(p)->files.wals_count == 2);
    ASSERT(file_size(real_file(p, NULL, ".log")) == model_db(p)->files.wals[0].size);
}

/* Not here: an older file that is cut between two records. Only the real check sees that hole. */
static const char *damage_two(struct pair *p, struct rng *rng)
{
    struct sim_db *db = model_db(p);
    struct sim_wal *older = &db->files.wals[0];
    struct sim_wal *newer = &db->files.wals[1];
    char older_log[PATH_SIZE];
    char newer_log[PATH_SIZE + 16];
    (void) snprintf(older_log, sizeof older_log, "%s", real_file(p, NULL, ".log"));
    (void) snprintf(newer_log, sizeof newer_log, "%s/000999.log", p->real->path);
    switch (rng_below(rng, 6)) {
    case 0:
        cut_both(older_log, older, rng_below(rng, older->size + 1));
        return "a cut older file";
    case 1:
        cut_both(older_log, older, rng_below(rng, older->size + 1));
        cut_both(newer_log, newer, rng_below(rng, newer->size + 1));
        return "two cut files";
    case 2:
        flip_both(older_log, older, rng);
        return "a flip in the older file";
    case 3:
        flip_both(newer_log, newer, rng);
        return "a flip in the newer file";
    case 4:
        (void) unlink(newer_log);
        sim_db_lose(db, SIM_CLASS_WAL_NEWER);
        return "a lost newer file";
    default:
        (void) unlink(older_log);
        sim_db_lose(db, SIM_CLASS_WAL_OLDER);
        return "a lost older file";
    }
}

TEST(test_disk_faithful_two_logs_have_the_outcome_of_leveldb)
{
    struct pair *p = *state;
    uint32_t opened = 0;
    uint32_t refused = 0;
    for (uint64_t seed = 0; seed < HISTORIES; seed++) {
        struct rng rng;
        rng_init(&rng, seed);
        make_two_logs(p, &rng);
        for (uint32_t i = 0; i < DAMAGES / 2; i++) {
            restore(p);
            int rc = same_outcome(p, damage_two(p, &rng));
            assert_true(rc <= OK);
            opened += rc == OK ? 1 : 0;
            refused += rc == ERR_CORRUPT ? 1 : 0;
        }
    }
    assert_true(opened > 15);
    assert_true(refused > 15);
}

/* ---- tables ---- */

enum shape { SHAPE_NONE, SHAPE_BLOCK, SHAPE_WHOLE, SHAPE_WRONG, SHAPES };

enum { TABLE_ROWS = 300 };

/* How damage shows: by get a run of rows, and by iterator from the first of these on, also when a
 * newer row is over it. */
static enum shape shape_of(struct test_store *t)
{
    uint32_t first = TABLE_ROWS;
    uint32_t last = 0;
    uint32_t bad = 0;
    struct contents before;
    struct contents after;
    int rc = read_all(t, &before);
    for (uint32_t n = 0; n < TABLE_ROWS; n++) {
        int got = test_store_get(t, n);
        if (got == ERR_CORRUPT) {
            first = bad == 0 ? n : first;
            last = n;
            bad++;
        } else if (got != OK) {
            return SHAPE_WRONG;
        }
    }
    if (bad == 0) {
        return rc == OK && before.rows == TABLE_ROWS ? SHAPE_NONE : SHAPE_WRONG;
    }
    if (test_store_put(t, first, 1, true) != OK || test_store_get(t, first) != OK ||
        rc != ERR_CORRUPT || read_all(t, &after) != ERR_CORRUPT || before.rows != first ||
        after.rows != first || bad != last - first + 1) {
        return SHAPE_WRONG;
    }
    /* LevelDB ends a block when it is 4096 bytes long, and rows share parts of keys. */
    return bad == TABLE_ROWS             ? SHAPE_WHOLE
           : bad <= 4096 / TEST_ROW_SIZE ? SHAPE_BLOCK
                                         : SHAPE_WRONG;
}

/* D5. */
TEST(test_disk_faithful_table_damage_has_the_shapes_of_leveldb)
{
    struct pair *p = *state;
    uint32_t real[SHAPES] = {0};
    uint32_t model[SHAPES] = {0};
    struct rng rng;
    rng_init(&rng, 7);
    create_both(p);
    store_batch_clear(p->batch);
    for (uint32_t n = 0; n < TABLE_ROWS; n++) {
        add_row(p, n, TEST_ROW_SIZE);
    }
    write_both(p);
    open_both(p, false);
    keep(p);
    size_t size = file_size(real_file(p, NULL, ".ldb"));
    for (uint32_t i = 0; i < 60; i++) {
        restore(p);
        /* Half of them where the index and the footer are. */
        size_t at = i % 2 == 0 ? rng_below(&rng, size) : size - 1 - rng_below(&rng, 300);
        file_flip(real_file(p, NULL, ".ldb"), at, (uint8_t) (1 << rng_below(&rng, 8)));
        assert_true(sim_db_flip(model_db(p), SIM_CLASS_TABLE));
        open_both(p, false);
        real[shape_of(p->real)]++;
        model[shape_of(p->model)]++;
    }
    print_message("harmless, block, table: LevelDB %u %u %u, model %u %u %u\n", real[SHAPE_NONE],
                  real[SHAPE_BLOCK], real[SHAPE_WHOLE], model[SHAPE_NONE], model[SHAPE_BLOCK],
                  model[SHAPE_WHOLE]);
    for (uint32_t i = 0; i < SHAPES; i++) {
        assert_int_equal(real[i] > 0, i != SHAPE_WRONG);
        assert_true(real[i] > 0 || model[i] == 0);
    }
    assert_true(model[SHAPE_BLOCK] > 0);
    assert_true(model[SHAPE_WHOLE] > 0);
}
