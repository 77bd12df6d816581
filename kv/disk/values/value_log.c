/*
 * value_log.c - see value_log.h.
 */
#include "kv/disk/values/value_log.h"

#include <inttypes.h>

/* Readers do not depend on these two, so they can change without a new format. */
enum {
    VALUE_SIZE_MIN = 2048, /* A value needs this many bytes after its head to go into a file. */
    HEAD_SHARE = 4,        /* The head is stored twice, so it may be at most a quarter. */
};

bool value_log_wants(const struct value_log *v, struct bytes key, struct bytes value)
{
    if (!value_log_in_series(v, key)) {
        return false;
    }
    if (value_row_is_reference(value)) {
        return true; /* In the database, this value would be taken for a reference. */
    }
    if (value.size < VALUE_SIZE_MIN || !v->separating) {
        return false;
    }
    const size_t head = v->options.head_size(value);
    return head + VALUE_SIZE_MIN <= value.size && head <= value.size / HEAD_SHARE;
}

int value_log_append(struct value_log *v, struct value_writer *w, struct bytes key,
                     struct bytes value, struct store_batch *batch, struct error *error)
{
    const size_t head = v->options.head_size(value);
    struct value_reference reference = {.head = bytes_of(value.data, head < value.size ? head : 0)};
    int rc = w->file.id == 0 ? value_writer_create(w, error) : OK;
    rc = rc != OK ? rc : value_writer_append(w, key, value, &reference.address, error);
    if (rc != OK) {
        return rc;
    }
    value_row_put_reference(batch, key, reference);
    if (w->file.size >= v->file_size) {
        rc = value_log_sync(v, w, batch, error);
        value_writer_seal(w);
    }
    return rc;
}

int value_log_sync(struct value_log *v, struct value_writer *w, struct store_batch *batch,
                   struct error *error)
{
    if (w->synced == w->file.size) {
        return OK;
    }
    const int rc = value_writer_sync(w, error);
    if (rc == OK) {
        value_catalog_put(&v->catalog, w->file);
        value_row_put_file(batch, w->file);
    }
    return rc;
}

int value_log_resolve(struct value_log *v, struct bytes key, struct bytes row,
                      struct value_reference *ret_reference, struct error *error)
{
    const char *path = store_dir_path(v->catalog.dir);
    struct value_reference reference;
    if (!value_row_get_reference(key, row, &reference)) {
        return STORE_FAIL(error, ERR_CORRUPT, "%s: a reference to a value file is damaged", path);
    }
    const struct value_address at = reference.address;
    /* A salvage may have lost the file rows, and relies on the entry's checksum alone. */
    if (v->options.salvage.damage == NULL && at.offset + value_entry_size(key, at.size) >
                                                 value_catalog_file_size(&v->catalog, at.file)) {
        return STORE_FAIL(error, ERR_CORRUPT,
                          "%s: a row refers to offset %" PRIu64 " of %016" PRIx64
                          ".val, which is not part of this database",
                          path, at.offset, at.file);
    }
    *ret_reference = reference;
    return OK;
}

int value_log_result(struct value_log *v, int rc, const struct error *error)
{
    if (err_is_fatal(rc)) {
        const bool own = error != NULL && error->code != OK;
        store_base_note_errno(&v->base, own ? error->number : store_last_errno(v->rows),
                              own ? error->cause : store_last_error(v->rows));
    }
    return rc;
}
