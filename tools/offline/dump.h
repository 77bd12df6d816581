/*
 * dump.h - what is in a data directory, as JSON lines (docs/guide/repair.md) or as drawings
 * (docs/internals/leveldb.md).
 *
 * A dump changes no file. It holds one line at a time, and what a read-only store needs. Damage is
 * a line like any other, and the dump goes on behind it. Blocking; the caller's thread.
 */
#ifndef SYNOD_TOOLS_OFFLINE_DUMP_H
#define SYNOD_TOOLS_OFFLINE_DUMP_H

#include "base/error.h"
#include "base/map.h"
#include "base/text/json.h"
#include "kv/disk/store.h"

/* From DUMP_LEVELDB on, the node may run. The last three draw one database, and end at damage. */
enum dump_part { DUMP_LOG, DUMP_STATE, DUMP_LEVELDB, DUMP_VERSIONS, DUMP_TABLE, DUMP_LOOKUP };

struct dump_options {
    const char *dir;
    enum dump_part part;
    uint64_t from; /* of the log: the indexes of entries and promises, both included */
    uint64_t to;
    bool secrets;     /* of the log and the state: see state_show.h */
    bool keys;        /* of LevelDB: a line for each row */
    uint64_t table;   /* of DUMP_TABLE: its number */
    struct bytes key; /* of DUMP_LOOKUP */

    /* Takes whole lines. False: nobody reads on, so the dump ends soon. */
    bool (*write)(void *ctx, struct bytes line);
    void *ctx;
};

/* Errors: ERR_CORRUPT (the dump is complete, and has lines of damage). These have a line in
 * `error`: ERR_NOT_FOUND, ERR_LOCKED, ERR_VERSION, ERR_IO. */
MUST_USE int dump_run(const struct dump_options *options, struct error *error);

/* ---- between dump.c, dump_leveldb.c and dump_draw.c ---- */

struct dump {
    const struct dump_options *o;
    struct json j; /* of the line that is begun */
    struct buf line;
    struct error *error;
    struct map damages; /* by the hashes of their texts */
    bool ended;         /* nobody reads on */
};

/* A line that is begun and not ended is dropped by the next. `type` NULL: the caller adds it. */
struct json *dump_begin(struct dump *d, const char *type);
void dump_end(struct dump *d);

/* For store_salvage: writes a line about damage, once for each text. */
void dump_damage(void *dump, const char *cause);

/* If `err` is ERR_CORRUPT, it moves d->error into such a line and gives OK. Else it gives `err`. */
MUST_USE int dump_go_on(struct dump *d, int err);

MUST_USE int dump_leveldb(struct dump *d);
MUST_USE int dump_draw(struct dump *d);

#endif
