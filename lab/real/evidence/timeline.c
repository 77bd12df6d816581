/*
 * timeline.c - see timeline.h.
 */
#include "lab/real/evidence/timeline.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/escape.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { SHOWN_MAX = 48, ARENA_CHUNK = 1 << 14, ARENA_MAX = 1 << 28 };

void timeline_init(struct timeline *t, size_t size_max)
{
    t->dropped = 0;
    buf_init(&t->entries, size_max);
}

void timeline_release(struct timeline *t)
{
    buf_release(&t->entries);
}

static struct timeline_entry entry_at(const struct timeline *t, size_t offset)
{
    struct timeline_entry entry;
    memcpy(&entry, t->entries.data + offset, sizeof entry);
    entry.content.data = t->entries.data + offset + sizeof entry;
    return entry;
}

void timeline_add(struct timeline *t, struct timeline_entry entry)
{
    size_t quarter = t->entries.size_max / 4;
    if (sizeof entry + entry.content.size > quarter) {
        entry.type = NULL;
        entry.content = bytes_str("(too large to keep)");
    }
    /* Making room moves all entries, so a quarter of them go at once. */
    bool full = t->entries.size + sizeof entry + entry.content.size > t->entries.size_max;
    for (; full && t->entries.size > 3 * quarter; t->dropped++) {
        buf_consume(&t->entries, sizeof entry + entry_at(t, 0).content.size);
    }
    ERR_IGNORE(buf_append(&t->entries, &entry, sizeof entry)); /* Both fit now. */
    ERR_IGNORE(buf_append_bytes(&t->entries, entry.content));
}

static void write_quoted(struct bytes text, FILE *out)
{
    char shown[ESCAPED_SIZE(SHOWN_MAX)];
    const struct bytes kept = bytes_of(text.data, u64_min(text.size, SHOWN_MAX));
    (void) fprintf(out, "\"%s\"%s", escape_bytes(shown, kept, ""),
                   kept.size < text.size ? "..." : "");
}

static void write_message(const ProtobufCMessage *message, FILE *out);

/* Writes element `i` of a field's values, unless it is a default that the message omits. */
static void write_value(const ProtobufCFieldDescriptor *f, const void *values, size_t i, FILE *out)
{
    bool wide = f->type == PROTOBUF_C_TYPE_INT64 || f->type == PROTOBUF_C_TYPE_UINT64;
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        const ProtobufCMessage *inner = ((const ProtobufCMessage *const *) values)[i];
        if (inner != NULL && inner->descriptor == &api__response_header__descriptor) {
            (void) fprintf(out, " revision %" PRId64,
                           ((const Api__ResponseHeader *) inner)->revision);
        } else if (inner != NULL) {
            (void) fprintf(out, " %s", f->name);
            write_message(inner, out);
        }
    } else if (f->type == PROTOBUF_C_TYPE_BYTES || f->type == PROTOBUF_C_TYPE_STRING) {
        struct bytes text = f->type == PROTOBUF_C_TYPE_STRING
                                ? bytes_str(((const char *const *) values)[i])
                                : PB_BYTES(((const ProtobufCBinaryData *) values)[i]);
        if (text.size > 0) {
            (void) fprintf(out, " %s ", f->name);
            write_quoted(text, out);
        }
    } else {
        int64_t number = wide ? ((const int64_t *) values)[i] : ((const int32_t *) values)[i];
        const ProtobufCEnumValue *named =
            f->type == PROTOBUF_C_TYPE_ENUM
                ? protobuf_c_enum_descriptor_get_value(f->descriptor, (int) number)
                : NULL;
        bool shown = number != 0 || f->quantifier_offset != 0;
        if (shown && named != NULL) {
            (void) fprintf(out, " %s %s", f->name, named->name);
        } else if (shown) {
            (void) fprintf(out, " %s %" PRId64, f->name, number);
        }
    }
}

/* The gateway's JSON would hide keys and values in base64. pb_unpack has limited the depth. */
static void write_message(const ProtobufCMessage *message, FILE *out)
{
    (void) fputs(" {", out);
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &message->descriptor->fields[i];
        const void *member = (const char *) message + f->offset;
        const void *quantifier = (const char *) message + f->quantifier_offset;
        if (f->label == PROTOBUF_C_LABEL_REPEATED) {
            for (size_t k = 0; k < *(const size_t *) quantifier; k++) {
                write_value(f, *(const void *const *) member, k, out);
            }
        } else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0 ||
                   *(const uint32_t *) quantifier == f->id) {
            write_value(f, member, 0, out);
        }
    }
    (void) fputs(" }", out);
}

static void write_entry(const struct timeline_entry *e, struct arena *arena, FILE *out)
{
    ProtobufCMessage *message = NULL;
    (void) fprintf(out, "%.6f", (double) e->time_us / 1e6);
    if (e->node != 0) {
        (void) fprintf(out, " node %u", e->node);
    }
    if (e->who != NULL) {
        (void) fprintf(out, " %s %u", e->who, e->number);
    }
    arena_reset(arena);
    if (e->type == NULL) {
        (void) fprintf(out, " %.*s", (int) e->content.size, (const char *) e->content.data);
    } else if (pb_unpack(e->type, e->content, arena, &message) == OK) {
        (void) fprintf(out, " %s", e->type->short_name);
        write_message(message, out);
    } else {
        (void) fprintf(out, " invalid %s ", e->type->short_name);
        write_quoted(e->content, out);
    }
    (void) fputc('\n', out);
}

/* Writes the entries from *offset on that are not later than `until_us`. */
static void write_until(const struct timeline *t, size_t *offset, uint64_t until_us, FILE *out)
{
    struct arena arena;
    arena_init(&arena, ARENA_CHUNK, ARENA_MAX);
    while (*offset < t->entries.size && entry_at(t, *offset).time_us <= until_us) {
        const struct timeline_entry e = entry_at(t, *offset);
        write_entry(&e, &arena, out);
        *offset += sizeof e + e.content.size;
    }
    arena_release(&arena);
}

void timeline_write(const struct timeline *t, uint64_t red_us, FILE *out)
{
    size_t offset = 0;
    if (t->dropped > 0) {
        (void) fprintf(out, "(%" PRIu64 " earlier lines are left out)\n", t->dropped);
    }
    write_until(t, &offset, red_us, out);
    (void) fprintf(out, "%.6f RED\n", (double) red_us / 1e6);
    write_until(t, &offset, UINT64_MAX, out);
}
