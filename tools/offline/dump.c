/*
 * dump.c - see dump.h: the lines, the log and the state.
 */
#include "tools/offline/dump.h"

#include <inttypes.h>
#include <string.h>

#include "base/enc.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "base/version.h"
#include "consensus/consensus.h"
#include "kv/datadir/node_dir.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/log/logrow.h"
#include "kv/disk/store_kind.h"
#include "kv/disk/values/store_values.h"
#include "kv/state/rows.h"
#include "kv/state/state_show.h"

enum { DAMAGES_MAX = 1 << 16 }; /* that are remembered; further ones may be told twice */

/* ---- lines ---- */

struct json *dump_begin(struct dump *d, const char *type)
{
    buf_clear(&d->line);
    d->j = (struct json){.out = &d->line};
    json_begin_object(&d->j, NULL);
    if (type != NULL) {
        json_text(&d->j, "type", bytes_str(type));
    }
    return &d->j;
}

void dump_end(struct dump *d)
{
    json_end_object(&d->j);
    ERR_IGNORE(buf_put_u8(&d->line, '\n')); /* it has no limit */
    d->ended = d->ended || !d->o->write(d->o->ctx, buf_bytes(&d->line));
}

/* The advice is left to `synod check`, which knows more. */
void dump_damage(void *dump, const char *cause)
{
    struct dump *d = dump;
    const struct bytes text = bytes_str(cause);
    uint64_t hash = hash64_bytes(0, text);
    if (map_get(&d->damages, hash) == NULL) {
        ERR_IGNORE(map_put(&d->damages, hash, d));
        json_text(dump_begin(d, "damage"), "text", text);
        dump_end(d);
    }
}

int dump_go_on(struct dump *d, int err)
{
    if (err != ERR_CORRUPT) {
        return err;
    }
    dump_damage(d, d->error->cause);
    error_clear(d->error);
    return OK;
}

/* Ends the line of a row, or puts another in its place if the row did not decode. */
static void end_row(struct dump *d, const char *path, struct bytes key, int err)
{
    if (err == OK) {
        dump_end(d);
    } else if (err == ERR_VERSION) {
        json_hex(dump_begin(d, "unknown"), "key", key);
        dump_end(d);
    } else {
        error_add(d->error, err, "%s: the row ", path);
        for (size_t i = 0; i < key.size; i++) {
            error_add(d->error, err, "%02x", key.data[i]);
        }
        error_add(d->error, err, " is damaged");
        ERR_IGNORE(dump_go_on(d, ERR_CORRUPT));
    }
}

/* ---- stores ---- */

struct rows_view {
    const char *path;
    struct store *store;
    struct store_iter *it;
    bool whole; /* The databases have opened without new damage. */
};

/* `values` is the directory of the value files, or NULL for a log. Close the view after an error,
 * too. */
static int view_open(struct dump *d, struct rows_view *v, const char *path, uint8_t series,
                     const char *values)
{
    struct store_options options = {
        .series = series,
        .read_only = true,
        .salvage = {.damage = dump_damage, .ctx = d},
    };
    const size_t damages = map_size(&d->damages);
    *v = (struct rows_view){.path = path};
    const struct store_ops *kind = values == NULL ? store_of_log(path) : store_of_states();
    int err = store_open(kind, path, &options, &v->store, d->error);
    v->whole = map_size(&d->damages) == damages;
    if (err == OK && values != NULL) {
        struct store *rows = v->store;
        v->store = NULL;
        options.series = ROW_RECORD;
        options.head_size = row_record_head_size;
        err = store_values_open_take(rows, values, &options, &v->store, d->error);
    }
    return err == OK ? store_iter_new(v->store, &v->it) : err;
}

/* Gives `err`, or else what has ended the iterator. */
static int view_close(struct dump *d, struct rows_view *v, int err)
{
    if (err == OK && (err = store_iter_error(v->it)) != OK) {
        error_add(d->error, err, "%s: %s", v->path, store_last_error(v->store));
    }
    store_iter_free(v->it);
    store_close(v->store);
    return dump_go_on(d, err == ERR_NOT_FOUND ? ERR_CORRUPT : err);
}

/* ---- the log ---- */

static void show_engine(struct json *j, uint8_t id)
{
    const struct engine_ops *engine = engine_by_id(id);
    json_text(j, "engine", bytes_str(engine == NULL ? "unknown" : engine_name(engine)));
}

static void show_configuration(struct json *j, const struct configuration *c)
{
    static const char *const suffrages[] = {"voter", "standby", "staging", "learner"};
    json_u64(j, "number", c->number);
    json_quoted_integer(j, "cluster_id", false, c->cluster_id);
    json_u64(j, "format", configuration_format(c));
    if (c->number == 0) {
        json_bool(j, "begun", c->begun);
        json_exact(j, "first_revision", c->first_revision);
    } else {
        show_engine(j, c->engine);
        json_u64(j, "first_leader", c->first_leader);
        json_quoted_integer(j, "change", false, c->change);
        json_u64(j, "retired", c->retired);
    }
    if (configuration_forced(c)) {
        json_bool(j, "forced", true);
    }
    json_begin_array(j, "members");
    for (uint32_t i = 0; i < c->members.count; i++) {
        const struct member_attributes *m = configuration_member(c, c->members.ids[i]);
        json_begin_object(j, NULL);
        json_u64(j, "id", c->members.ids[i]);
        json_text(j, "suffrage", bytes_str(suffrages[m->suffrage]));
        json_hex(j, "public_key", bytes_of(c->keys[i].bytes, NODE_KEY_SIZE));
        if (c->number > 0) {
            json_text(j, "name", bytes_str(m->name));
            json_text(j, "peer", bytes_str(m->peer));
            json_text(j, "client", bytes_str(m->client));
            json_bool(j, "invited", m->invited);
        }
        if (m->has_priority) {
            json_u64(j, "priority", m->priority);
        }
        json_end_object(j);
    }
    json_end_array(j);
}

/* Drops the reference to its value. */
static void show_sign_take(struct json *j, const struct stop_sign *sign)
{
    struct configuration next;
    stop_sign_configuration(sign, &next);
    json_exact(j, "after_index", sign->index);
    json_exact(j, "after_epoch", sign->epoch);
    json_u64(j, "signer", sign->signer);
    show_configuration(j, &next);
    value_unref(sign->value);
}

static int show_value(struct dump *d, struct json *j, const struct value *value)
{
    struct configuration next;
    struct command command;
    if (value->kind == VALUE_CONFIG) {
        int err = configuration_decode(value->bytes, &next);
        if (err != OK) {
            return configuration_format_of(value->bytes) > FORMAT_NEWEST ? ERR_VERSION : err;
        }
        json_begin_object(j, "configuration");
        show_configuration(j, &next);
        json_end_object(j);
    }
    json_begin_array(j, "commands");
    for (size_t cursor = 0;
         value->kind == VALUE_COMMANDS && value_next(value, &cursor, &command);) {
        json_begin_object(j, NULL);
        state_show_command(j, command, d->o->secrets);
        json_end_object(j);
    }
    json_end_array(j);
    return OK;
}

static int show_entry(struct dump *d, uint64_t index, struct bytes row)
{
    static const char *const kinds[] = {"noop", "commands", "stop_sign", "chunk"};
    struct logrow_entry entry;
    struct value *value = NULL;
    int err = logrow_get_entry(index, row, &entry);
    if (err != OK) {
        return err;
    }
    struct blob *owner = entry.bytes.size == 0 ? NULL : blob_copy(entry.bytes);
    if (value_new_adopt(&entry.head, blob_bytes(owner), owner, &value) != OK) {
        blob_unref(owner);
        return ERR_CORRUPT;
    }
    struct json *j = dump_begin(d, "entry");
    json_exact(j, "index", index);
    json_exact(j, "epoch", entry.epoch);
    json_text(j, "kind", bytes_str(kinds[value->kind]));
    json_u64(j, "size", entry.bytes.size);
    err = show_value(d, j, value);
    value_unref(value);
    return err;
}

/* The rows that say who the node and its cluster are. */
static int show_member_row(struct dump *d, enum logrow_tag tag, uint64_t index, struct bytes row)
{
    struct identity identity;
    struct configuration founders;
    struct welcome welcome;
    int err;
    if (tag != LOGROW_IDENTITY && logrow_format(tag, index, row) > FORMAT_NEWEST) {
        return ERR_VERSION;
    }
    if (tag == LOGROW_IDENTITY) {
        if ((err = logrow_get_identity(row, &identity)) == OK) {
            json_u64(dump_begin(d, "identity"), "node", identity.node);
            json_text(&d->j, "cluster", bytes_str(identity.name));
            show_engine(&d->j, identity.engine);
        }
    } else if (tag == LOGROW_CONFIGURATION) {
        if ((err = logrow_get_configuration(row, &founders)) == OK) {
            show_configuration(dump_begin(d, "configuration"), &founders);
        }
    } else if (tag == LOGROW_WELCOME) {
        if ((err = logrow_get_welcome(row, &welcome)) == OK) {
            json_u64(dump_begin(d, "welcome"), "id", welcome.id);
            show_sign_take(&d->j, &welcome.sign);
        }
    } else if ((err = logrow_get_stop_sign(index, row, &welcome.sign)) == OK) {
        show_sign_take(dump_begin(d, "configuration"), &welcome.sign);
    }
    return err;
}

/* The rows that hold numbers. The trimmed one raises `first`: rows below it no longer count. */
static int show_number_row(struct dump *d, enum logrow_tag tag, uint64_t index, struct bytes row,
                           uint64_t *first)
{
    static const char *const types[] = {
        [LOGROW_INCARNATION] = "incarnation",
        [LOGROW_WRITTEN] = "writes",
        [LOGROW_SNAPSHOTS] = "snapshots",
        [LOGROW_FORGOTTEN] = "forgotten",
        [LOGROW_STALE] = "stale",
    };
    struct hard_state hard;
    struct logrow_trimmed trimmed;
    uint64_t number;
    int err;
    if (tag == LOGROW_HARD) {
        if ((err = logrow_get_hard(row, &hard)) == OK) {
            json_exact(dump_begin(d, "hard_state"), "epoch", hard.epoch);
            json_u64(&d->j, "vote", hard.vote);
            json_exact(&d->j, "commit", hard.commit);
        }
    } else if (tag == LOGROW_TRIMMED) {
        if ((err = logrow_get_trimmed(row, &trimmed)) == OK) {
            json_exact(dump_begin(d, "trimmed"), "index", trimmed.pos.index);
            json_exact(&d->j, "epoch", trimmed.pos.epoch);
            *first = u64_max(*first, trimmed.pos.index + 1);
        }
    } else if ((err = logrow_get_number(tag, index, row, &number)) == OK && tag == LOGROW_PROMISE) {
        json_exact(dump_begin(d, "promise"), "index", index);
        json_exact(&d->j, "ballot", number);
    } else if (err == OK) {
        json_exact(dump_begin(d, types[tag]), "value", number);
    }
    return err;
}

/* All rows of one tag. Gives ERR_VERSION for the identity of a newer log. */
static int dump_tag(struct dump *d, const struct rows_view *v, enum logrow_tag tag, uint64_t *first)
{
    const bool ranged = tag == LOGROW_ENTRY || tag == LOGROW_PROMISE;
    const struct logrow_key begin = logrow_key(tag, ranged ? *first : 0);
    store_iter_seek(v->it, logrow_key_bytes(&begin));
    for (; store_iter_valid(v->it) && !d->ended; store_iter_next(v->it)) {
        const struct bytes key = store_iter_key(v->it);
        const struct bytes row = store_iter_value(v->it);
        const uint64_t index = key.size == LOGROW_KEY_SIZE_MAX ? enc_get_be64(key.data + 1) : 0;
        if (key.data[0] != tag || (ranged && index > d->o->to)) {
            break;
        }
        int err = tag == LOGROW_ENTRY                 ? show_entry(d, index, row)
                  : strchr("icjb", (int) tag) != NULL ? show_member_row(d, tag, index, row)
                                                      : show_number_row(d, tag, index, row, first);
        if (err == ERR_VERSION && tag == LOGROW_IDENTITY) {
            return err;
        }
        end_row(d, v->path, key, err);
    }
    return OK;
}

/* Opens the log as a start does. */
static int find_state(struct dump *d, const char **ret_name)
{
    const struct logstore_options options = {.condemned = true, .read_only = true};
    struct logstore *log = NULL;
    int err =
        logstore_open_existing(node_dir_path(d->o->dir, "log").text, &options, &log, d->error);
    *ret_name = state_folder_current(log);
    logstore_close(log);
    return err;
}

static int dump_log(struct dump *d)
{
    const struct node_path path = node_dir_path(d->o->dir, "log");
    struct rows_view v;
    uint64_t number = d->o->from;
    int err = view_open(d, &v, path.text, 0, NULL);
    for (const char *tag = "icjbhtnwdfsep"; err == OK && *tag != '\0'; tag++) {
        err = dump_tag(d, &v, (enum logrow_tag) * tag, &number);
    }
    if (err == ERR_VERSION && d->error->code == OK) {
        ERR_IGNORE(find_state(d, &(const char *) {NULL})); /* for its words */
    }
    return view_close(d, &v, err);
}

/* ---- the state ---- */

static void dump_rows(struct dump *d, const struct rows_view *v)
{
    json_text(dump_begin(d, "database"), "path", bytes_str(v->path));
    dump_end(d);
    store_iter_seek(v->it, bytes_str(""));
    for (; store_iter_valid(v->it) && !d->ended; store_iter_next(v->it)) {
        const struct bytes key = store_iter_key(v->it);
        if (!bytes_equal(key, bytes_str("~"))) { /* the ledger of the store */
            struct json *j = dump_begin(d, NULL);
            end_row(d, v->path, key,
                    state_show_row(j, key, store_iter_value(v->it), d->o->secrets));
        }
    }
}

static int dump_database(struct dump *d, const char *path, const char *values)
{
    struct rows_view v;
    int err = view_open(d, &v, path, 0, values);
    if (err == OK) {
        dump_rows(d, &v);
    }
    return view_close(d, &v, err);
}

/* After damage the ledger may be lost or old, and would hide records. So each of the two databases
 * is then shown by itself. */
static int dump_one_state(struct dump *d, const char *name)
{
    const struct node_path path = node_dir_path(d->o->dir, name);
    const struct node_path series = node_dir_path(path.text, "series");
    struct rows_view v;
    int err = view_open(d, &v, path.text, ROW_RECORD, path.text);
    const bool whole = err == OK && v.whole;
    if (whole) {
        dump_rows(d, &v);
    }
    err = view_close(d, &v, err);
    err = err != OK || whole ? err : dump_database(d, path.text, path.text);
    return err != OK || whole ? err : dump_database(d, series.text, path.text);
}

/* Only the log knows which of two states counts. If it is damaged, both are shown. */
static int dump_state(struct dump *d)
{
    const char *name = state_folder_find(d->o->dir, NULL);
    int err = name == NULL ? find_state(d, &name) : OK;
    if (err == ERR_CORRUPT || err == ERR_NOT_FOUND) {
        ERR_IGNORE(dump_go_on(d, ERR_CORRUPT));
        err = dump_one_state(d, STATE_SECOND);
    }
    return err != OK ? err : dump_one_state(d, name);
}

int dump_run(const struct dump_options *options, struct error *error)
{
    struct dump d = {.o = options, .error = error};
    buf_init(&d.line, SIZE_MAX / 2);
    map_init(&d.damages, DAMAGES_MAX);
    int err = options->part > DUMP_LEVELDB    ? dump_draw(&d)
              : options->part == DUMP_LEVELDB ? dump_leveldb(&d)
                                              : node_dir_stopped(options->dir, error);
    if (err == OK && options->part < DUMP_LEVELDB) {
        err = options->part == DUMP_LOG ? dump_log(&d) : dump_state(&d);
    }
    err = err == OK && map_size(&d.damages) > 0 ? ERR_CORRUPT : err;
    map_release(&d.damages);
    buf_release(&d.line);
    return err;
}
