/* log_reader.c - applied entries for clients, and the encoding of a run of them. */
#include "kv/replica/storage/log_reader.h"

#include "base/enc.h"
#include "base/mem.h"
#include "kv/replica/core/log_cursor.h"

void log_run_add(struct buf *run, const struct value *value)
{
    uint8_t head[LOG_RUN_ENTRY_HEAD] = {value->kind};
    enc_put_u32(head + 1, value->count);
    enc_put_u32(head + 5, value->crc);
    enc_put_u32(head + 9, (uint32_t) value->bytes.size);
    int err = buf_append(run, head, sizeof head);
    err = err != OK ? err : buf_append_bytes(run, value->bytes);
    ASSERT(err == OK); /* the buffer has no limit */
}

int log_run_next(struct bytes *rest, struct blob *owner, struct value **ret_value)
{
    struct reader in;
    struct value_head head;
    reader_init(&in, *rest);
    head.kind = reader_u8(&in);
    head.count = reader_u32(&in);
    head.crc = reader_u32(&in);
    const struct bytes bytes = reader_bytes(&in, reader_u32(&in));
    int err = in.failed ? ERR_MALFORMED : value_new_adopt(&head, bytes, owner, ret_value);
    if (err == OK) {
        (void) blob_ref(owner); /* the value has taken this reference */
        *rest = bytes_after(*rest, LOG_RUN_ENTRY_HEAD + bytes.size);
    }
    return err;
}

void log_reader_init(struct log_reader *l)
{
    list_init(&l->waiting);
    l->entries_max = UINT32_MAX;
}

void log_reader_release(struct log_reader *l)
{
    entry_list_release(&l->loaded);
}

struct entry_list log_reader_take(struct log_reader *l, uint64_t first)
{
    struct entry_list taken = {0};
    if (l->loaded.count > 0 && l->loaded.entries[0].index == first) {
        taken = l->loaded;
        l->loaded = (struct entry_list) {0};
    }
    return taken;
}

int log_reader_read(struct log_reader *l, struct log_span span, struct buf *run,
                    uint32_t *ret_count)
{
    ASSERT(span.first <= span.last);
    ASSERT(span.last <= log_commit(l->ctx->log));
    struct entry_list loaded = log_reader_take(l, span.first);
    uint32_t count = 0;
    int err = OK;
    for (uint64_t index = span.first; index <= span.last && run->size < LOG_RUN_BYTES; index++) {
        struct entry entry;
        if (count < loaded.count && loaded.entries[count].index == index) {
            entry = loaded.entries[count];
        } else if ((err = log_entry(l->ctx->log, index, &entry)) != OK) {
            break;
        }
        log_run_add(run, entry.value);
        count++;
    }
    entry_list_release(&loaded);
    if (count == 0) {
        return err == ERR_AGAIN ? err : ERR_COMPACTED;
    }
    *ret_count = count;
    return OK;
}

void log_reader_load(struct log_reader *l, struct call *call, struct log_span span)
{
    list_push_back(&l->waiting, &call->node);
    if (!l->loading) {
        l->loading = true;
        span.last = u64_min(span.last, log_mem_first(l->ctx->log) - 1);
        span.last = u64_min(span.last, span.first + l->entries_max - 1);
        l->span = span;
        output_add_load(l->output, (struct load) {.id = LOAD_LOG_READER,
                                                  .first = span.first,
                                                  .last = span.last,
                                                  .bytes_max = LOG_RUN_BYTES});
    }
}

void log_reader_loaded(struct log_reader *l, int err, struct entry_list *entries)
{
    ASSERT(l->loading);
    l->loading = false;
    entry_list_release(&l->loaded);
    l->loaded = *entries;
    *entries = (struct entry_list) {0};
    l->entries_max = (uint32_t) u64_min(UINT64_C(2) * l->entries_max, UINT32_MAX);
    l->damaged = 0;
    if (err == ERR_CORRUPT && l->span.first < l->span.last) {
        l->entries_max = 1;
        err = OK;
    } else if (err_is_fatal(err)) {
        l->damaged = err == ERR_CORRUPT ? l->span.first : 0;
        err = ERR_UNREADABLE;
    } else {
        /* After a trim, each client learns from its next read whether that concerns it. */
        err = err == OK && l->loaded.count == 0 ? ERR_COMPACTED : OK;
    }
    for (struct list_node *node; (node = list_first(&l->waiting)) != NULL;) {
        call_table_reply(l->calls, list_entry(node, struct call, node), err, NULL);
    }
}
