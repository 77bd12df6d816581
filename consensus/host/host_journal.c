/*
 * host_journal.c - the writes of a host, as records one after another.
 *
 *     record   size u32 | checksum of the body u32 | checksum of these and the offset u32 | body
 *     body     kind, cluster, node; for a write then:
 *              truncate_from, hard_set, epoch, vote, commit | count | entries | count | promises
 *
 * The numbers of a body are varints; host_datagram.c shows an entry. A record is durable before the
 * next one begins, so a crash can tear only the last.
 */
#include "base/hash/crc32c.h"
#include "consensus/host/host_internal.h"

enum { HEAD_SIZE = 12, START_SIZE_MAX = HEAD_SIZE + 1 + 5 + 1 };

static uint32_t head_checksum(const uint8_t *head, uint64_t offset)
{
    uint8_t place[8];
    enc_put_u64(place, offset);
    return crc32c(crc32c(0, place, sizeof place), head, 8);
}

static bool head_at(struct bytes journal, size_t offset)
{
    return journal.size - offset >= HEAD_SIZE && enc_get_u32(journal.data + offset) != 0 &&
           enc_get_u32(journal.data + offset + 8) == head_checksum(journal.data + offset, offset);
}

/* Empty if no whole record begins there. */
static struct bytes body_at(struct bytes journal, size_t offset)
{
    if (head_at(journal, offset)) {
        const uint8_t *head = journal.data + offset;
        struct bytes body = bytes_of(head + HEAD_SIZE, enc_get_u32(head));
        if (body.size <= journal.size - offset - HEAD_SIZE &&
            crc32c_bytes(0, body) == enc_get_u32(head + 4)) {
            return body;
        }
    }
    return bytes_of(NULL, 0);
}

static void write_fold(struct reader *r, struct log_write *sum)
{
    uint64_t truncate_from = host_get(r, LOG_INDEX_MAX);
    bool hard_set = host_get(r, 1) == 1;
    struct hard_state hard = {.epoch = reader_varint(r)};
    hard.vote = (uint32_t) host_get(r, HOST_NODES_MAX);
    hard.commit = host_get(r, LOG_INDEX_MAX);
    if (hard_set) {
        sum->hard = hard;
    }
    if (truncate_from != 0) {
        log_write_truncate(sum, truncate_from);
    }
    for (uint64_t count = reader_varint(r); count > 0 && !r->failed; count--) {
        struct entry entry = host_get_entry(r);
        if (!r->failed) {
            log_write_add(sum, &entry);
        }
        value_unref(entry.value);
    }
    for (uint64_t count = reader_varint(r); count > 0 && !r->failed; count--) {
        struct slot_promise promise = {.index = host_get(r, LOG_INDEX_MAX)};
        promise.ballot = reader_varint(r);
        r->failed |= promise.index == 0 || promise.ballot == 0;
        if (!r->failed) {
            log_write_promise(sum, promise);
        }
    }
}

static int record_fold(const struct host *h, struct bytes body, struct log_write *sum)
{
    struct reader r;
    reader_init(&r, body);
    uint64_t kind = reader_varint(&r);
    if (reader_varint(&r) != h->cluster || reader_varint(&r) != h->options.self) {
        return ERR_MISMATCH;
    }
    if (kind == HOST_RECORD_STALE) {
        return ERR_STALE;
    }
    if (kind == HOST_RECORD_WRITE) {
        write_fold(&r, sum);
    }
    return r.failed || reader_left(&r) > 0 ? ERR_CORRUPT : OK;
}

int host_journal_read(struct host *h, struct bytes journal, struct log_write *sum)
{
    size_t end = 0;
    struct bytes body;
    while (!bytes_empty(body = body_at(journal, end))) {
        int err = record_fold(h, body, sum);
        if (err != OK) {
            return err;
        }
        end += HEAD_SIZE + body.size;
        h->records++;
    }
    h->journal_size = end;
    /* If another record has begun behind the bad one, that was whole once, and promised things.
     * Only the record of a start may be followed by what it was to cut. */
    size_t bad_size = head_at(journal, end) ? enc_get_u32(journal.data + end) : 0;
    if (bad_size > START_SIZE_MAX - HEAD_SIZE && bad_size < journal.size - end - HEAD_SIZE) {
        return ERR_CORRUPT;
    }
    for (size_t offset = end + 1; offset < journal.size; offset++) {
        if (head_at(journal, offset)) {
            return ERR_CORRUPT;
        }
    }
    return end == 0 && journal.size > START_SIZE_MAX ? ERR_CORRUPT : OK;
}

int host_journal_add(struct host *h, enum host_record kind, const struct log_write *w)
{
    struct buf *out = &h->out;
    buf_clear(out);
    ASSERT(buf_append(out, (uint8_t[HEAD_SIZE]){0}, HEAD_SIZE) == OK);
    HOST_PUT(out, kind, h->cluster, h->options.self);
    if (w != NULL) {
        HOST_PUT(out, w->truncate_from, w->hard_set, w->hard.epoch, w->hard.vote, w->hard.commit);
        host_put_entries(out, w->entries, w->entries_count);
        HOST_PUT(out, w->promises_count);
        for (uint32_t i = 0; i < w->promises_count; i++) {
            HOST_PUT(out, w->promises[i].index, w->promises[i].ballot);
        }
    }
    ASSERT(out->size <= UINT32_MAX);
    enc_put_u32(out->data, (uint32_t) (out->size - HEAD_SIZE));
    enc_put_u32(out->data + 4, crc32c(0, out->data + HEAD_SIZE, out->size - HEAD_SIZE));
    enc_put_u32(out->data + 8, head_checksum(out->data, h->journal_size));
    if (h->options.store(h->options.ctx, h->journal_size, buf_bytes(out)) != OK) {
        return ERR_IO;
    }
    h->journal_size += out->size;
    h->records++;
    return OK;
}
