/*
 * value_fetch.c - see value_fetch.h.
 */
#include "kv/disk/values/value_fetch.h"

/* These bytes of a file are about to be read. The file is 0 if there are none. */
struct extent {
    uint64_t file;
    uint64_t offset;
    uint64_t end;
};

static size_t final_size(struct bytes key, struct bytes row)
{
    struct value_reference reference;
    return value_row_get_reference(key, row, &reference) ? reference.address.size : row.size;
}

static bool refers(const struct value_log *v, const struct store_fetch *f, uint32_t i)
{
    return value_log_in_series(v, f->keys[i].bytes) &&
           value_row_is_reference(blob_bytes(f->rows[i]));
}

static void prefetch_extent(struct value_handles *handles, struct extent e)
{
    struct value_handle *h = NULL;
    if (e.file != 0 && value_handles_borrow(handles, e.file, &h, NULL) == OK) {
        value_file_prefetch(h->fd, e.offset, e.end);
        value_handles_return(handles, h);
    }
}

/* This ignores errors, because the reads meet them again. */
static void prefetch_values(struct value_log *v, const struct store_fetch *f)
{
    struct extent e = {0};
    for (uint32_t i = 0; i < f->done; i++) {
        const struct bytes key = f->keys[i].bytes;
        struct value_reference r;
        if (!refers(v, f, i) || value_log_resolve(v, key, blob_bytes(f->rows[i]), &r, NULL) != OK) {
            continue;
        }
        if (r.address.file != e.file || r.address.offset != e.end) {
            prefetch_extent(&v->catalog.handles, e);
            store_fetch_step(f);
            e = (struct extent) {.file = r.address.file, .offset = r.address.offset};
        }
        e.end = r.address.offset + value_entry_size(key, r.address.size);
    }
    prefetch_extent(&v->catalog.handles, e);
}

/* Replaces the reference in `row` by its value. */
static int read_value(struct value_log *v, struct value_reader *reader, struct bytes key,
                      struct blob **row)
{
    struct value_handles *handles = &v->catalog.handles;
    struct value_handle *h = NULL;
    struct value_reference reference;
    struct bytes value;
    struct error error;
    error_clear(&error);
    int rc = value_log_resolve(v, key, blob_bytes(*row), &reference, &error);
    rc = rc != OK ? rc : value_handles_borrow(handles, reference.address.file, &h, &error);
    if (rc == OK) {
        rc = value_reader_get(reader, h->fd, key, reference.address, &value, &error);
        value_handles_return(handles, h);
    }
    if (rc == OK) {
        blob_unref(*row);
        *row = blob_copy(value);
    }
    return value_log_result(v, rc, &error);
}

/* Replaces the reference at `done` by the row that the caller makes from its head. */
static int take_head(struct value_log *v, struct store_fetch *f)
{
    const struct bytes key = f->keys[f->done].bytes;
    struct blob *row = f->rows[f->done];
    struct value_reference reference;
    struct error error;
    error_clear(&error);
    int rc = value_log_resolve(v, key, blob_bytes(row), &reference, &error);
    if (rc == OK) {
        f->rows[f->done] = f->from_head(key, reference.head);
        blob_unref(row);
    }
    return value_log_result(v, rc, &error);
}

int value_fetch(struct value_log *v, struct store_fetch *f)
{
    struct value_reader reader = {.dir = v->catalog.dir};
    struct value_pin pin;
    const bool whole = f->from_head == NULL;
    f->final_size = whole ? final_size : NULL;
    value_catalog_pin(&v->catalog, &pin);
    const int lookup_rc = store_fetch(v->rows, f);
    const uint32_t found = f->done;
    int rc = OK;
    if (whole && found > 1) {
        prefetch_values(v, f);
    }
    for (f->done = 0; rc == OK && f->done < found; f->done += rc == OK) {
        if (refers(v, f, f->done)) {
            rc = whole ? read_value(v, &reader, f->keys[f->done].bytes, &f->rows[f->done])
                       : take_head(v, f);
            store_fetch_step(f);
        }
    }
    for (uint32_t i = f->done; i < found; i++) {
        blob_unref(f->rows[i]);
        f->rows[i] = NULL;
    }
    value_catalog_unpin(&v->catalog, &pin);
    value_reader_release(&reader);
    return rc != OK ? rc : value_log_result(v, lookup_rc, NULL);
}
