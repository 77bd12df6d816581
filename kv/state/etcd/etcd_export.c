/*
 * etcd_export.c - see etcd_export.h.
 *
 * The trees follow each other as Synod's rows do: keys, leases, users. The file names no version of
 * etcd and no position in a log, so that `etcdutl snapshot restore` of any release can add its own.
 */
#include "kv/state/etcd/etcd_export.h"

#include <stdlib.h>

#include "base/mem.h"
#include "kv/disk/bolt/bolt.h"
#include "kv/state/etcd/etcd_auth.h"
#include "kv/state/etcd/etcd_rows.h"

/* The buckets, in the order of their names. */
enum { ALARM, AUTH, ROLES, USERS, CLUSTER, KEY, LEASE, MEMBERS, REMOVED, META, BUCKETS };

static const char *const bucket_names[BUCKETS] = {
    "alarm", "auth",  "authRoles", "authUsers",       "cluster",
    "key",   "lease", "members",   "members_removed", "meta",
};

enum {
    AUTH_BUCKETS = 3,
    /* The meta pages, a page for each bucket but those of keys, leases and users, and the root. */
    FIXED_PAGES = BOLT_META_PAGES + (BUCKETS - 2 - AUTH_BUCKETS) + 1,
};

struct etcd_export {
    struct etcd_export_options options;
    uint64_t pages;
    struct bolt_writer writer;
    struct buf value;
    uint64_t roots[BUCKETS]; /* 0: the tree is not written yet */
};

/* ---- Counting */

/* The names of users have no bound, so their trees are measured by writing them. */
static uint64_t auth_pages(struct bytes row)
{
    struct buf out;
    struct bolt_writer w;
    struct etcd_auth_roots roots;
    buf_init(&out, SIZE_MAX / 2);
    bolt_writer_init(&w, &out, 0);
    ERR_IGNORE(etcd_auth_export(row, &w, &roots)); /* the export reports it */
    bolt_writer_release(&w);
    buf_release(&out);
    return w.pages - BOLT_META_PAGES;
}

static int parse_record(struct bytes key, struct bytes row, struct revision *ret_revision,
                        struct row_record *ret_record)
{
    int err = row_record_key_parse(key, ret_revision);
    return err != OK ? err : row_record_parse(row, ret_record);
}

void etcd_size_add(struct etcd_size *size, struct bytes key, struct bytes row)
{
    struct revision revision;
    struct row_record record;
    struct etcd_lease lease;
    if (parse_record(key, row, &revision, &record) == OK) {
        bolt_size_add(&size->keys, ETCD_REVISION_SIZE + (record.tombstone ? 1U : 0U) +
                                       etcd_record_size(revision, &record));
        size->last_revision = revision.main;
    } else if (etcd_lease_from_row(key, row, &lease)) {
        bolt_size_add(&size->leases, sizeof lease.id + etcd_lease_size(lease));
    } else if (key.size > 0 && key.data[0] == ROW_AUTH) {
        size->auth_pages = auth_pages(row);
    }
}

/* A cluster that has leapt has no record at its revision. etcdutl takes the revision from the last
 * row, so it would show an old one, and --bump-revision would go back. The file then ends with a
 * deletion that has no key. */
static bool needs_marker(const struct etcd_export_options *o)
{
    return o->revision > 1 && o->revision > o->size.last_revision;
}

static uint64_t count_pages(const struct etcd_export_options *o)
{
    struct bolt_size keys = o->size.keys;
    if (needs_marker(o)) {
        bolt_size_add(&keys, ETCD_REVISION_SIZE + 1);
    }
    return FIXED_PAGES + bolt_size_pages(&keys) + bolt_size_pages(&o->size.leases) +
           u64_max(o->size.auth_pages, AUTH_BUCKETS);
}

/* ---- Writing */

struct etcd_export *etcd_export_new(const struct etcd_export_options *options, struct buf *out)
{
    struct etcd_export *e = xcalloc(1, sizeof *e);
    e->options = *options;
    e->pages = count_pages(options);
    bolt_writer_init(&e->writer, out, e->pages);
    buf_init(&e->value, SIZE_MAX / 2);
    return e;
}

void etcd_export_free(struct etcd_export *e)
{
    if (e != NULL) {
        buf_release(&e->value);
        bolt_writer_release(&e->writer);
        free(e);
    }
}

uint64_t etcd_export_size(const struct etcd_export *e)
{
    return e->pages * BOLT_PAGE_SIZE;
}

static int add_record(struct etcd_export *e, struct bytes key, struct bytes row)
{
    struct revision revision;
    struct row_record record;
    int err = parse_record(key, row, &revision, &record);
    if (err == OK) {
        const struct etcd_key name = etcd_revision_key(revision, record.tombstone);
        etcd_record_encode(revision, &record, &e->value);
        bolt_writer_add(&e->writer, bytes_of(name.data, name.size), buf_bytes(&e->value));
    }
    return err;
}

static void end_keys(struct etcd_export *e)
{
    if (e->roots[KEY] != 0) {
        return;
    }
    if (needs_marker(&e->options)) {
        const struct etcd_key name =
            etcd_revision_key((struct revision) {e->options.revision, 0}, true);
        bolt_writer_add(&e->writer, bytes_of(name.data, name.size), bytes_str(""));
    }
    e->roots[KEY] = bolt_writer_end_tree(&e->writer);
}

static void add_lease(struct etcd_export *e, struct etcd_lease lease)
{
    uint8_t id[8];
    end_keys(e);
    enc_put_be64(id, (uint64_t) lease.id);
    etcd_lease_encode(lease, &e->value);
    bolt_writer_add(&e->writer, bytes_of(id, sizeof id), buf_bytes(&e->value));
}

static int add_auth(struct etcd_export *e, struct bytes row)
{
    struct etcd_auth_roots roots = {0};
    end_keys(e);
    e->roots[LEASE] = bolt_writer_end_tree(&e->writer);
    int err = etcd_auth_export(row, &e->writer, &roots);
    e->roots[AUTH] = roots.auth;
    e->roots[USERS] = roots.users;
    e->roots[ROLES] = roots.roles;
    return err;
}

int etcd_export_row(struct etcd_export *e, struct bytes key, struct bytes row)
{
    struct etcd_lease lease;
    struct bytes rest;
    int err = bytes_empty(key) ? ERR_CORRUPT : row_open(key, row, &rest);
    buf_clear(&e->value);
    if (err == OK && key.data[0] == ROW_RECORD) {
        err = add_record(e, key, row);
    } else if (err == OK && key.data[0] == ROW_AUTH) {
        err = add_auth(e, row);
    } else if (err == OK && etcd_lease_from_row(key, row, &lease)) {
        add_lease(e, lease);
    }
    return err == OK && e->writer.pages >= e->pages ? ERR_CORRUPT : err;
}

/* The compaction counts as finished even if Synod has not swept it yet. etcd 3.4 would otherwise
 * not raise its revision to it, and etcd's next compaction removes what is left. */
static void add_compaction(struct etcd_export *e)
{
    const struct etcd_key name =
        etcd_revision_key((struct revision) {e->options.compact_revision, 0}, false);
    bolt_writer_add(&e->writer, bytes_str(ETCD_FINISHED), bytes_of(name.data, name.size));
    bolt_writer_add(&e->writer, bytes_str(ETCD_SCHEDULED), bytes_of(name.data, name.size));
}

int etcd_export_finish(struct etcd_export *e)
{
    int err = e->roots[AUTH] != 0 ? OK : add_auth(e, bytes_str(""));
    if (err != OK) {
        return err;
    }
    for (size_t i = 0; i < BUCKETS; i++) {
        if (i == META && e->options.compact_revision >= 0) {
            add_compaction(e);
        }
        e->roots[i] = e->roots[i] != 0 ? e->roots[i] : bolt_writer_end_tree(&e->writer);
    }
    for (size_t i = 0; i < BUCKETS; i++) {
        bolt_writer_add_bucket(&e->writer, bytes_str(bucket_names[i]), e->roots[i]);
    }
    return bolt_writer_end_tree(&e->writer) == e->pages - 1 ? OK : ERR_CORRUPT;
}
