/*
 * dump_leveldb.c - see dump.h: the files of LevelDB, with the names of its source.
 *
 * It takes no lock. Beside a running node, the MANIFEST and the write-ahead files only grow, and a
 * table never changes. But a compaction may delete a file of the version that was read.
 */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kv/datadir/node_dir.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/leveldb/leveldb_check.h"
#include "tools/offline/dump.h"

struct database {
    struct dump *d;
    const char *name; /* below the data directory */
    const char *path;
    struct leveldb_version version;
    const struct leveldb_table *table; /* that is being read; NULL: the write-ahead files are */
};

static struct json *begin(const struct database *db, const char *type, const char *file)
{
    struct json *j = dump_begin(db->d, type);
    json_text(j, "db", bytes_str(db->name));
    json_text(j, "file", bytes_str(strrchr(file, '/') + 1));
    return j;
}

/* What looks like damage is none if the file no longer counts. */
static void damage_or_gone(void *ctx, const char *cause)
{
    struct database *db = ctx;
    struct leveldb_version now;
    char file[LEVELDB_PATH_SIZE];
    const uint64_t number = db->table != NULL ? db->table->number : db->version.log_number;
    bool gone =
        leveldb_version_read(db->path, NULL, &now, NULL) == OK &&
        (db->table != NULL ? map_get(&now.tables, number) == NULL : now.log_number > number);
    leveldb_version_release(&now);
    if (gone) {
        leveldb_path(file, db->path, number, db->table != NULL ? "ldb" : "log");
        (void) begin(db, "gone", file);
        dump_end(db->d);
    } else {
        dump_damage(db->d, cause);
    }
}

/* As dump_go_on. */
static int go_on(struct database *db, int err)
{
    if (err == ERR_CORRUPT) {
        damage_or_gone(db, db->d->error->cause);
        error_clear(db->d->error);
    }
    return err == ERR_CORRUPT ? OK : err;
}

static void show_key(struct json *j, struct leveldb_key key)
{
    json_hex(j, "key", key.user);
    json_quoted_integer(j, "sequence", false, key.sequence);
    json_text(j, "kind", bytes_str(key.deleted ? "delete" : "put"));
}

static void show_named_key(struct json *j, const char *name, struct bytes key)
{
    json_begin_object(j, name);
    show_key(j, leveldb_key_parse(key));
    json_end_object(j);
}

/* ---- edits and the version ---- */

static void show_table(struct json *j, const struct leveldb_table *table)
{
    json_exact(j, "number", table->number);
    json_exact(j, "file_size", table->size);
    show_named_key(j, "smallest", table->first);
    show_named_key(j, "largest", table->last);
}

static void show_list(struct json *j, const char *name, enum edit_tag tag, struct bytes edit)
{
    struct reader r;
    struct leveldb_field f;
    json_begin_array(j, name);
    for (reader_init(&r, edit); leveldb_edit_next(&r, &f);) {
        if (f.tag != tag) {
            continue;
        }
        json_begin_object(j, NULL);
        json_exact(j, "level", f.of.level);
        if (tag == EDIT_COMPACT_POINTER) {
            show_key(j, leveldb_key_parse(f.of.first));
        } else if (tag == EDIT_DELETED_FILE) {
            json_exact(j, "number", f.of.number);
        } else {
            show_table(j, &f.of);
        }
        json_end_object(j);
    }
    json_end_array(j);
}

static void visit_edit(void *ctx, const char *file, uint64_t offset, struct bytes edit)
{
    static const char *const numbers[] = {[EDIT_LOG_NUMBER] = "log_number",
                                          [EDIT_NEXT_FILE] = "next_file_number",
                                          [EDIT_PREV_LOG_NUMBER] = "prev_log_number"};
    const struct database *db = ctx;
    struct json *j = begin(db, "edit", file);
    struct reader r;
    struct leveldb_field f;
    json_u64(j, "offset", offset);
    for (reader_init(&r, edit); leveldb_edit_next(&r, &f);) {
        if (f.tag == EDIT_COMPARATOR) {
            json_text(j, "comparator", f.of.first);
        } else if (f.tag == EDIT_LAST_SEQUENCE) {
            json_quoted_integer(j, "last_sequence", false, f.of.number);
        } else if (numbers[f.tag] != NULL) {
            json_exact(j, numbers[f.tag], f.of.number);
        }
    }
    show_list(j, "compact_pointers", EDIT_COMPACT_POINTER, edit);
    show_list(j, "deleted_files", EDIT_DELETED_FILE, edit);
    show_list(j, "new_files", EDIT_NEW_FILE, edit);
    dump_end(db->d);
}

static void dump_version(const struct database *db, const struct leveldb_table *tables)
{
    const struct leveldb_version *v = &db->version;
    const struct leveldb_table *end = tables + map_size(&v->tables);
    struct json *j = begin(db, "version", v->file);
    json_exact(j, "log_number", v->log_number);
    json_exact(j, "next_file_number", v->next_file);
    json_quoted_integer(j, "last_sequence", false, v->last_sequence);
    json_begin_array(j, "levels");
    for (const struct leveldb_table *t = tables; t < end;) {
        const uint64_t level = t->level;
        json_begin_object(j, NULL);
        json_exact(j, "level", level);
        json_begin_array(j, "files");
        for (; t < end && t->level == level; t++) {
            json_begin_object(j, NULL);
            show_table(j, t);
            json_end_object(j);
        }
        json_end_array(j);
        json_end_object(j);
    }
    json_end_array(j);
    dump_end(db->d);
}

/* ---- write-ahead files ---- */

static void visit_batch(void *ctx, const char *file, uint64_t offset, struct bytes batch)
{
    const struct database *db = ctx;
    struct json *j = begin(db, "batch", file);
    struct reader r;
    struct bytes value;
    reader_init(&r, batch);
    struct leveldb_key key = {.sequence = reader_u64(&r)};
    json_u64(j, "offset", offset);
    json_u64(j, "size", batch.size);
    json_quoted_integer(j, "sequence", false, key.sequence);
    json_u64(j, "rows", reader_u32(&r));
    dump_end(db->d);
    while (db->d->o->keys && !db->d->ended &&
           leveldb_batch_next(&r, &key.user, &value, &key.deleted)) {
        show_key(begin(db, "key", file), key);
        json_u64(j, "value_size", value.size);
        dump_end(db->d);
        key.sequence++;
    }
}

/* ---- tables ---- */

struct table {
    struct database *db;
    char name[LEVELDB_PATH_SIZE];
    struct leveldb_file file;
    struct leveldb_block index;
    struct leveldb_block block;
};

static int table_go_on(struct table *t, int err)
{
    struct error *error = t->db->d->error;
    return err == OK ? OK : go_on(t->db, leveldb_table_failed(t->name, &t->file, err, error));
}

static void show_handle(struct json *j, struct leveldb_handle handle)
{
    json_exact(j, "offset", handle.offset);
    json_exact(j, "size", handle.size);
}

/* Begins its line, and leaves the block before its first row. */
static struct json *begin_block(struct table *t, const char *kind, struct leveldb_block *b)
{
    struct json *j = begin(t->db, "block", t->name);
    const struct reader rows = b->rows;
    uint64_t count = 0;
    for (; leveldb_block_next(b); count++) {
    }
    b->rows = rows;
    json_text(j, "kind", bytes_str(kind));
    show_handle(j, b->handle);
    json_u64(j, "rows", count);
    json_u64(j, "restarts", b->restarts);
    return j;
}

static void dump_data_block(struct table *t)
{
    struct dump *d = t->db->d;
    struct json *j = begin_block(t, "data", &t->block);
    json_hex(j, "index_key", leveldb_key_parse(buf_bytes(&t->index.key)).user);
    dump_end(d);
    while (d->o->keys && leveldb_block_next(&t->block)) {
        show_key(begin(t->db, "key", t->name), leveldb_key_parse(buf_bytes(&t->block.key)));
        json_u64(j, "shared", t->block.shared);
        json_u64(j, "value_size", t->block.value.size);
        dump_end(d);
    }
}

/* LevelDB's only meta block is the filter. */
static void dump_filter_block(struct table *t)
{
    struct json *j = begin(t->db, "block", t->name);
    json_text(j, "kind", bytes_str("filter"));
    show_handle(j, t->block.handle);
    json_text(j, "name", buf_bytes(&t->index.key));
    dump_end(t->db->d);
}

/* One of the two indexes, and the blocks that it names. */
static int dump_blocks(struct table *t, bool data)
{
    int err =
        leveldb_block_read(&t->file, data ? t->file.index : t->file.meta_index, true, &t->index);
    if (err != OK) {
        return table_go_on(t, err);
    }
    (void) begin_block(t, data ? "index" : "metaindex", &t->index);
    dump_end(t->db->d);
    while (err == OK && !t->db->d->ended && leveldb_block_next(&t->index)) {
        err = leveldb_block_read(&t->file, leveldb_block_named(&t->index), data, &t->block);
        if (err == OK) {
            (data ? dump_data_block : dump_filter_block)(t);
        }
        err = table_go_on(t, err);
    }
    return err;
}

static void dump_footer(const struct table *t)
{
    struct json *j = begin(t->db, "table", t->name);
    json_exact(j, "level", t->db->table->level);
    json_u64(j, "size", t->file.size);
    json_begin_object(j, "footer");
    json_u64(j, "offset", t->file.size - LEVELDB_FOOTER_SIZE);
    json_begin_object(j, "metaindex");
    show_handle(j, t->file.meta_index);
    json_end_object(j);
    json_begin_object(j, "index");
    show_handle(j, t->file.index);
    json_end_object(j);
    json_end_object(j);
    dump_end(t->db->d);
}

static int dump_table(struct database *db)
{
    struct table t = {.db = db};
    leveldb_path(t.name, db->path, db->table->number, "ldb");
    leveldb_block_init(&t.index);
    leveldb_block_init(&t.block);
    int err = leveldb_file_open(&t.file, t.name);
    if (err == OK) {
        dump_footer(&t);
        err = dump_blocks(&t, false);
        err = err != OK ? err : dump_blocks(&t, true);
    } else {
        err = table_go_on(&t, err);
    }
    leveldb_file_close(&t.file);
    leveldb_block_release(&t.index);
    leveldb_block_release(&t.block);
    return err;
}

/* ---- databases ---- */

static void manifest_damage(void *ctx, const char *cause)
{
    dump_damage(((struct database *) ctx)->d, cause);
}

static int dump_files(struct database *db)
{
    struct dump *d = db->d;
    const struct leveldb_visitor visitor = {.edit = visit_edit,
                                            .batch = visit_batch,
                                            .ctx = db,
                                            .salvage = {.damage = manifest_damage, .ctx = db}};
    int err = leveldb_version_read(db->path, &visitor, &db->version, d->error);
    if (err != OK && db->version.size == 0) {
        return dump_go_on(d, err);
    }
    struct leveldb_table *tables = leveldb_version_tables_new(&db->version);
    err = dump_go_on(d, err);
    dump_version(db, tables);
    db->version.visitor.salvage.damage = damage_or_gone;
    err = err != OK ? err : go_on(db, leveldb_logs_read(db->path, &db->version, d->error));
    for (size_t i = 0; err == OK && !d->ended && i < map_size(&db->version.tables); i++) {
        db->table = &tables[i];
        err = dump_table(db);
    }
    free(tables);
    return err;
}

int dump_leveldb(struct dump *d)
{
    static const char *const names[] = {".", "series", "log", STATE_DATABASES};
    int err = OK;
    bool found = false;
    for (size_t i = 0; err == OK && !d->ended && i < ARRAY_SIZE(names); i++) {
        const struct node_path path = node_dir_path(d->o->dir, names[i]);
        struct database db = {.d = d, .name = names[i], .path = path.text};
        if (node_dir_has(path.text, "CURRENT") || node_dir_count(path.text, "MANIFEST-") > 0) {
            found = true;
            err = dump_files(&db);
            leveldb_version_release(&db.version);
        }
    }
    if (!found) {
        error_add(d->error, ERR_NOT_FOUND, "%s has no LevelDB database that this user can read",
                  d->o->dir);
        error_advise(d->error, "give the data directory of a node (--data-dir)");
    }
    return found ? err : ERR_NOT_FOUND;
}
