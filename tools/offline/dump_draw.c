/*
 * dump_draw.c - see dump.h: one database of LevelDB as drawings in text
 * (docs/internals/leveldb.md).
 *
 * As dump_leveldb.c, it takes no lock. A drawing shows one Version. If a running node deletes a
 * file of that Version too early, the drawing begins anew.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/text.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/leveldb/leveldb_check.h"
#include "tools/offline/dump.h"

enum { TRIES = 10, EDITS_MAX = 20, LEVEL_TABLES_MAX = 12 };

#define U "%" PRIu64
#define TABLE "%06" PRIu64 ".ldb"
#define SAY(p, ...) text_add(&(p)->d->line, __VA_ARGS__)

struct drawing {
    struct dump *d;
    struct leveldb_version version;
    bool printed;   /* a part has left, so it cannot begin anew */
    uint64_t edits; /* that were read so far */
    uint64_t edits_hidden;
    struct leveldb_key found; /* the newest row of a lookup; its `user` is not set */
    uint64_t found_size;      /* of its value */
    bool is_found;

    /* The open table. */
    char path[LEVELDB_PATH_SIZE];
    struct leveldb_file file;
    struct leveldb_block index;
    struct leveldb_block meta_index;
    struct leveldb_block filter;
    struct leveldb_block data;
    bool has_filter;
};

static void print(struct drawing *p)
{
    struct dump *d = p->d;
    d->ended = d->ended || !d->o->write(d->o->ctx, buf_bytes(&d->line));
    buf_clear(&d->line);
    p->printed = true;
}

/* The user's part of a key, with dashes for its first `shared` bytes. */
static void say_key(struct drawing *p, const char *before, struct bytes key, uint64_t shared)
{
    const struct bytes user = leveldb_key_parse(key).user;
    SAY(p, "%s", before);
    for (size_t i = 0; i < user.size; i++) {
        SAY(p, i < shared ? "--" : "%02x", user.data[i]);
    }
}

static void say_row(struct drawing *p, struct leveldb_key key, uint64_t value_size)
{
    SAY(p, "sequence " U ", ", key.sequence);
    SAY(p, key.deleted ? "delete\n" : "put of " U " bytes\n", value_size);
}

static void say_handle(struct drawing *p, struct leveldb_handle handle)
{
    SAY(p, " -> offset " U ", size " U "\n", handle.offset, handle.size);
}

/* ---- edits and versions ---- */

static void count_edit(void *ctx, const char *file, uint64_t offset, struct bytes edit)
{
    (void) file;
    (void) offset;
    (void) edit;
    ((struct drawing *) ctx)->edits++;
}

static void draw_version(struct drawing *p)
{
    const size_t count = map_size(&p->version.tables);
    struct leveldb_table *tables = leveldb_version_tables_new(&p->version);
    SAY(p, "  = Version%s", count == 0 ? " without tables" : "");
    for (size_t i = 0, first = 0; i < count; i++) {
        if (i == first) {
            SAY(p, "   level " U ":", tables[i].level);
        }
        if (i < first + LEVEL_TABLES_MAX) {
            SAY(p, " [" U "]", tables[i].number);
        }
        if (i + 1 == count || tables[i + 1].level != tables[i].level) {
            if (i >= first + LEVEL_TABLES_MAX) {
                SAY(p, " and %zu more", i + 1 - first - LEVEL_TABLES_MAX);
            }
            first = i + 1;
        }
    }
    SAY(p, "\n");
    free(tables);
}

/* p->version has taken the edit already. */
static void draw_edit(void *ctx, const char *file, uint64_t offset, struct bytes edit)
{
    struct drawing *p = ctx;
    struct reader r;
    struct leveldb_field f;
    if (++p->edits <= p->edits_hidden) {
        return;
    }
    SAY(p, "edit " U ", at offset " U " of %s", p->edits, offset, strrchr(file, '/') + 1);
    for (reader_init(&r, edit); leveldb_edit_next(&r, &f);) {
        if (f.tag == EDIT_LOG_NUMBER) {
            SAY(p, ": log_number " U, f.of.number);
        } else if (f.tag == EDIT_NEXT_FILE) {
            SAY(p, ", next_file_number " U, f.of.number);
        } else if (f.tag == EDIT_DELETED_FILE) {
            SAY(p, "\n  - level " U ": [" U "]", f.of.level, f.of.number);
        } else if (f.tag == EDIT_NEW_FILE) {
            SAY(p, "\n  + level " U ": [" U "] " U " bytes,", f.of.level, f.of.number, f.of.size);
            say_key(p, " keys ", f.of.first, 0);
            say_key(p, " to ", f.of.last, 0);
        }
    }
    SAY(p, "\n");
    draw_version(p);
}

static int draw_versions(struct drawing *p)
{
    const struct leveldb_visitor visitor = {.edit = draw_edit, .ctx = p};
    p->edits_hidden = p->edits - u64_min(p->edits, EDITS_MAX);
    p->edits = 0;
    if (p->edits_hidden > 0) {
        SAY(p, "edits 1 to " U " are omitted; the dump without --versions shows them all\n",
            p->edits_hidden);
    }
    leveldb_version_release(&p->version);
    return leveldb_version_read(p->d->o->dir, &visitor, &p->version, p->d->error);
}

/* ---- a table ---- */

static int table_result(struct drawing *p, int err)
{
    return err == OK ? OK : leveldb_table_failed(p->path, &p->file, err, p->d->error);
}

/* Reads all but the data blocks, as Table::Open does. */
static int table_open(struct drawing *p, uint64_t number)
{
    struct leveldb_file *f = &p->file;
    leveldb_file_close(f);
    leveldb_path(p->path, p->d->o->dir, number, "ldb");
    int err = leveldb_file_open(f, p->path);
    err = err != OK ? err : leveldb_block_read(f, f->index, true, &p->index);
    err = err != OK ? err : leveldb_block_read(f, f->meta_index, true, &p->meta_index);
    p->has_filter = err == OK && leveldb_block_next(&p->meta_index) &&
                    bytes_equal(buf_bytes(&p->meta_index.key), bytes_str(LEVELDB_FILTER_NAME));
    if (p->has_filter) {
        err = leveldb_block_read(f, leveldb_block_named(&p->meta_index), false, &p->filter);
    }
    return table_result(p, err);
}

static int data_read(struct drawing *p)
{
    const struct leveldb_handle handle = leveldb_block_named(&p->index);
    return table_result(p, leveldb_block_read(&p->file, handle, true, &p->data));
}

static void draw_border(struct drawing *p, const char *name, struct leveldb_handle handle)
{
    SAY(p, "%8" PRIu64 " +-- %s, " U " bytes\n", handle.offset, name, handle.size);
}

#define INSIDE "         |   "

static void draw_data(struct drawing *p)
{
    struct leveldb_block *b = &p->data;
    uint64_t rows = 0;
    draw_border(p, "data block", b->handle);
    for (; leveldb_block_next(b); rows++) {
        if (p->d->o->keys) {
            SAY(p, "%8" PRIu64 " | %c", b->handle.offset + b->at,
                leveldb_block_at_restart(b) ? '*' : ' ');
            say_key(p, " ", buf_bytes(&b->key), b->shared);
            SAY(p, "  ");
            say_row(p, leveldb_key_parse(buf_bytes(&b->key)), b->value.size);
        }
    }
    SAY(p, INSIDE "rows: " U ", restart points: %" PRIu32, rows, b->restarts);
    say_key(p, ", last key: ", buf_bytes(&b->key), 0);
    SAY(p, "\n");
}

static void draw_filters(struct drawing *p)
{
    struct leveldb_filter f;
    draw_border(p, "filter block", p->filter.handle);
    for (uint64_t offset = 0; leveldb_filter_find(&p->filter, offset, &f) && offset < p->file.size;
         offset += f.span) {
        SAY(p, INSIDE "filter " U ", for blocks that begin at " U " to " U ": ", f.number, offset,
            offset + f.span - 1);
        SAY(p, f.bits.size == 0 ? "empty\n" : "%zu bits, %u probes\n", 8 * f.bits.size, f.probes);
    }
}

static int draw_table(struct drawing *p)
{
    const uint64_t number = p->d->o->table;
    if (map_get(&p->version.tables, number) == NULL) {
        return FAIL_ADVISE(p->d->error, ERR_NOT_FOUND,
                           CAUSE("the current Version has no table " U, number),
                           ADVICE("'synod dump leveldb --data-dir %s --versions' ends with those "
                                  "that it has",
                                  shell_word(p->d->o->dir).text));
    }
    int err = table_open(p, number);
    const struct reader index_rows = p->index.rows;
    while (err == OK && !p->d->ended && leveldb_block_next(&p->index) &&
           (err = data_read(p)) == OK) {
        draw_data(p);
        print(p);
    }
    if (err != OK) {
        return err;
    }
    if (p->has_filter) {
        draw_filters(p);
    }
    draw_border(p, "metaindex block", p->meta_index.handle);
    if (p->has_filter) {
        SAY(p, INSIDE LEVELDB_FILTER_NAME);
        say_handle(p, p->filter.handle);
    }
    draw_border(p, "index block", p->index.handle);
    for (p->index.rows = index_rows; leveldb_block_next(&p->index);) {
        say_key(p, INSIDE "keys up to ", buf_bytes(&p->index.key), 0);
        say_handle(p, leveldb_block_named(&p->index));
    }
    draw_border(p, "footer",
                (struct leveldb_handle){p->file.size - LEVELDB_FOOTER_SIZE, LEVELDB_FOOTER_SIZE});
    SAY(p, INSIDE "metaindex");
    say_handle(p, p->file.meta_index);
    SAY(p, INSIDE "index");
    say_handle(p, p->file.index);
    SAY(p, "%8" PRIu64 " +-- end of " TABLE "\n", p->file.size, number);
    return OK;
}

/* ---- a lookup ---- */

static void take_row(struct drawing *p, struct leveldb_key key, struct bytes value)
{
    if (bytes_equal(key.user, p->d->o->key)) {
        p->is_found = true;
        p->found = (struct leveldb_key){.sequence = key.sequence, .deleted = key.deleted};
        p->found_size = value.size;
    }
}

static void search_batch(void *ctx, const char *file, uint64_t offset, struct bytes batch)
{
    struct reader r;
    struct bytes value;
    (void) file;
    (void) offset;
    reader_init(&r, batch);
    struct leveldb_key key = {.sequence = reader_u64(&r)};
    (void) reader_u32(&r);
    for (; leveldb_batch_next(&r, &key.user, &value, &key.deleted); key.sequence++) {
        take_row(ctx, key, value);
    }
}

/* Whether a row comes before the newest one of the key. An index key that LevelDB has shortened has
 * the highest sequence number, so it comes before all rows with the same user's key. */
static bool is_before(const struct drawing *p, struct bytes row_key)
{
    const struct leveldb_key key = leveldb_key_parse(row_key);
    const int order = bytes_compare(key.user, p->d->o->key);
    return order < 0 || (order == 0 && key.sequence == UINT64_MAX >> 8);
}

/* False: the data block that begins there does not have the key. */
static bool ask_filter(struct drawing *p, uint64_t offset)
{
    struct leveldb_filter f;
    if (!p->has_filter || !leveldb_filter_find(&p->filter, offset, &f)) {
        SAY(p, "  filter   there is none\n");
        return true;
    }
    bool set = f.bits.size > 0;
    SAY(p, "  filter   number " U ", %zu bits; probes:", f.number, 8 * f.bits.size);
    for (uint32_t i = 0; set && i < f.probes; i++) {
        const uint64_t bit = leveldb_filter_probe(&f, p->d->o->key, i);
        set = (f.bits.data[bit / 8] >> bit % 8 & 1) != 0;
        SAY(p, " " U "=%d", bit, set);
    }
    SAY(p, set ? " -> maybe\n" : " -> no, so the block is not read\n");
    return set;
}

/* LevelDB's binary search ends at the last restart point before the key, or at the first. */
static void search_data(struct drawing *p)
{
    struct leveldb_block *b = &p->data;
    uint64_t from = 0;
    uint64_t rows = 0;
    bool before = true;
    while (before && leveldb_block_next(b)) {
        before = is_before(p, buf_bytes(&b->key));
        if (before && leveldb_block_at_restart(b)) {
            from = b->at;
            rows = 0;
        }
        rows++;
    }
    if (!before) {
        take_row(p, leveldb_key_parse(buf_bytes(&b->key)), b->value);
    }
    SAY(p, "  data     restart point at " U ", rows read: " U " -> %s\n", b->handle.offset + from,
        rows, p->is_found ? "the key" : "not there");
}

static int search_table(struct drawing *p, const struct leveldb_table *t)
{
    int err = table_open(p, t->number);
    if (err != OK) {
        return err;
    }
    SAY(p, "level " U "    " TABLE, t->level, t->number);
    say_key(p, ", keys ", t->first, 0);
    say_key(p, " to ", t->last, 0);
    SAY(p, "\n  footer   index");
    say_handle(p, p->file.index);
    while (leveldb_block_next(&p->index)) {
        if (!is_before(p, buf_bytes(&p->index.key))) {
            const struct leveldb_handle handle = leveldb_block_named(&p->index);
            say_key(p, "  index    keys up to ", buf_bytes(&p->index.key), 0);
            say_handle(p, handle);
            if (ask_filter(p, handle.offset) && (err = data_read(p)) == OK) {
                search_data(p);
            }
            break;
        }
    }
    return err;
}

/* The order of Version::Get: level by level, and in level 0 the highest number first. */
static int compare_ages(const void *a, const void *b)
{
    const struct leveldb_table *x = a;
    const struct leveldb_table *y = b;
    return x->level != y->level ? (x->level > y->level) - (x->level < y->level)
           : x->level == 0      ? (x->number < y->number) - (x->number > y->number)
                                : leveldb_key_compare(x->first, y->first);
}

static int draw_lookup(struct drawing *p)
{
    const size_t count = map_size(&p->version.tables);
    struct leveldb_table *tables = leveldb_version_tables_new(&p->version);
    qsort(tables, count, sizeof *tables, compare_ages);
    p->version.visitor.batch = search_batch;
    int err = leveldb_logs_read(p->d->o->dir, &p->version, p->d->error);
    if (err == OK) {
        SAY(p, "memtable   write-ahead files from %06" PRIu64 ".log on -> %s\n",
            p->version.log_number, p->is_found ? "the key" : "not there");
    }
    for (size_t i = 0; err == OK && !p->is_found && i < count; i++) {
        if (bytes_compare(leveldb_key_parse(tables[i].first).user, p->d->o->key) <= 0 &&
            !is_before(p, tables[i].last)) {
            err = search_table(p, &tables[i]);
        }
    }
    if (err == OK && p->is_found) {
        SAY(p, "result     ");
        say_row(p, p->found, p->found_size);
    } else if (err == OK) {
        SAY(p, "result     no row has this key\n");
    }
    free(tables);
    return err;
}

/* ---- tries ---- */

/* LevelDB deletes a file only after the MANIFEST has grown, or CURRENT names another. */
static bool is_outdated(const struct drawing *p)
{
    struct leveldb_version now;
    ERR_IGNORE(leveldb_version_read(p->d->o->dir, NULL, &now, NULL)); /* damage does not move */
    const bool outdated = now.size != p->version.size || strcmp(now.file, p->version.file) != 0;
    leveldb_version_release(&now);
    return outdated;
}

/* Errors: ERR_AGAIN (nothing was printed), and those of dump_run. */
static int draw_once(struct dump *d)
{
    struct drawing p = {.d = d, .file.fd = -1};
    struct leveldb_block *const blocks[] = {&p.index, &p.meta_index, &p.filter, &p.data};
    const struct leveldb_visitor visitor = {.edit = count_edit, .ctx = &p};
    for (size_t i = 0; i < ARRAY_SIZE(blocks); i++) {
        leveldb_block_init(blocks[i]);
    }
    buf_clear(&d->line);
    error_clear(d->error);
    int err = leveldb_version_read(d->o->dir, &visitor, &p.version, d->error);
    if (err == OK) {
        err = d->o->part == DUMP_VERSIONS ? draw_versions(&p)
              : d->o->part == DUMP_TABLE  ? draw_table(&p)
                                          : draw_lookup(&p);
    }
    if (err == ERR_CORRUPT && !p.printed && is_outdated(&p)) {
        err = ERR_AGAIN;
    } else {
        print(&p);
    }
    for (size_t i = 0; i < ARRAY_SIZE(blocks); i++) {
        leveldb_block_release(blocks[i]);
    }
    leveldb_file_close(&p.file);
    leveldb_version_release(&p.version);
    return dump_go_on(d, err);
}

int dump_draw(struct dump *d)
{
    if (!node_dir_has(d->o->dir, "CURRENT")) {
        return FAIL_ADVISE(d->error, ERR_NOT_FOUND,
                           CAUSE("%s is not a LevelDB database that this user can read", d->o->dir),
                           ADVICE("a drawing needs one, as in: --data-dir "
                                  "/var/lib/synod/state/series"));
    }
    int err = ERR_AGAIN;
    for (uint32_t i = 0; i < TRIES && err == ERR_AGAIN; i++) {
        err = draw_once(d);
    }
    if (err == ERR_AGAIN) {
        error_clear(d->error);
        error_add(d->error, ERR_IO, "the node changed %s during each of %d attempts", d->o->dir,
                  TRIES);
        error_advise(d->error, "run the command again when the node is less busy");
    }
    return err == ERR_AGAIN ? ERR_IO : err;
}
