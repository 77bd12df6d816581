/* words.c - see words.h. Only the fields that this file names can reach the words. */
#include "kv/state/words.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "consensus/consensus.h"
#include "kv/state/state_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { DECODE_CHUNK = 16 * 1024, DECODE_MAX = 1 << 30, BYTES_SAID = 32 };

#define SAY(...) text_add(out, __VA_ARGS__)

/* ---- Bytes ---- */

/* Controls, marks of direction, and characters that look like a space or like nothing are not. */
static bool is_printable(uint32_t code_point)
{
    static const uint32_t hidden[][2] = {
        {0, 0x1f},        {0x7f, 0xa0},     {0xad, 0xad},        {0x61c, 0x61c},   {0x180e, 0x180e},
        {0x2000, 0x200f}, {0x2028, 0x202f}, {0x205f, 0x206f},    {0x3000, 0x3000}, {0x3164, 0x3164},
        {0xfeff, 0xfeff}, {0xfff0, 0xffff}, {0xe0000, 0x10ffff},
    };
    for (size_t i = 0; i < ARRAY_SIZE(hidden); i++) {
        if (code_point >= hidden[i][0] && code_point <= hidden[i][1]) {
            return false;
        }
    }
    return true;
}

void words_quoted(struct buf *out, struct bytes bytes)
{
    SAY("\"");
    for (size_t i = 0; i < bytes.size && i < BYTES_SAID;) {
        uint32_t c;
        const size_t size = unicode_get(bytes_after(bytes, i), &c);
        if (size == 0 || !is_printable(c)) {
            SAY("\\x%02x", bytes.data[i++]);
        } else if (i + size > BYTES_SAID || size > out->size_max - out->size) {
            break; /* Half a character would not be valid UTF-8. */
        } else {
            SAY("%s%.*s", c == '"' || c == '\\' ? "\\" : "", (int) size,
                (const char *) bytes.data + i);
            i += size;
        }
    }
    SAY("\"");
    if (bytes.size > BYTES_SAID) {
        SAY("... (%zu bytes)", bytes.size);
    }
}

/* Bytes go without quotes only if they cannot be mistaken for the words around them. */
static void say_bytes(struct buf *out, const char *before, struct bytes bytes)
{
    bool plain = bytes.size > 0 && bytes.size <= BYTES_SAID;
    for (size_t i = 0; plain && i < bytes.size; i++) {
        plain = bytes.data[i] != '\0' && strchr(NAME_CHARACTERS "/:@", bytes.data[i]) != NULL;
    }
    SAY("%s", before);
    if (plain) {
        SAY("%.*s", (int) bytes.size, (const char *) bytes.data);
    } else {
        words_quoted(out, bytes);
    }
}

/* ---- Commands ---- */

static void say_put(struct buf *out, const Api__PutRequest *put)
{
    say_bytes(out, "put ", PB_BYTES(put->key));
    if (put->ignore_value) {
        SAY(" with its old value");
    } else {
        say_bytes(out, "=", PB_BYTES(put->value));
    }
}

static void say_range(struct buf *out, const char *verb, ProtobufCBinaryData key,
                      ProtobufCBinaryData end)
{
    say_bytes(out, verb, PB_BYTES(key));
    if (end.len == 1 && end.data[0] == '\0') {
        SAY(" and all later keys");
    } else if (end.len > 0) {
        say_bytes(out, " up to ", PB_BYTES(end));
    }
}

/* Names the first operation in a branch of a transaction. */
static void say_branch(struct buf *out, Api__RequestOp *const *ops, size_t count)
{
    if (count == 0) {
        SAY("nothing");
        return;
    }
    const Api__RequestOp *op = ops[0];
    switch (op->request_case) {
    case API__REQUEST_OP__REQUEST_REQUEST_PUT:
        say_put(out, op->request_put);
        break;
    case API__REQUEST_OP__REQUEST_REQUEST_RANGE:
        say_range(out, "get ", op->request_range->key, op->request_range->range_end);
        break;
    case API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        say_range(out, "del ", op->request_delete_range->key, op->request_delete_range->range_end);
        break;
    default:
        SAY("txn");
    }
    SAY("%s", count > 1 ? ", ..." : "");
}

/* The log does not record which branch has run, so both are named. */
static void say_txn(struct buf *out, const Api__TxnRequest *txn)
{
    SAY("txn: ");
    if (txn->n_compare > 0) {
        say_bytes(out, "compare ", PB_BYTES(txn->compare[0]->key));
        SAY("%s then ", txn->n_compare > 1 ? ", ..." : ",");
    }
    say_branch(out, txn->success, txn->n_success);
    if (txn->n_compare > 0 && txn->n_failure > 0) {
        SAY(", else ");
        say_branch(out, txn->failure, txn->n_failure);
    }
}

/* Turns AuthUserAddRequest into "auth user add", and adds the user or role that it names. */
static void say_by_type(struct buf *out, const ProtobufCMessage *message)
{
    static const char *const subjects[] = {"name", "user", "role"};
    const char *type = message->descriptor->short_name;
    for (size_t i = 0; type[i] != '\0' && strcmp(type + i, "Request") != 0; i++) {
        SAY("%s%c", i > 0 && isupper(type[i]) ? " " : "", tolower(type[i]));
    }
    for (size_t i = 0; i < ARRAY_SIZE(subjects); i++) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field_by_name(message->descriptor, subjects[i]);
        if (field != NULL && field->type == PROTOBUF_C_TYPE_STRING) {
            const void *member = (const char *) message + field->offset;
            say_bytes(out, " ", bytes_str(*(const char *const *) member));
        }
    }
}

static void say_request(struct buf *out, uint8_t tag, const ProtobufCMessage *message)
{
    const Api__DeleteRangeRequest *del = (const Api__DeleteRangeRequest *) message;
    switch (tag) {
    case TAG_PUT:
        say_put(out, (const Api__PutRequest *) message);
        break;
    case TAG_DELETE:
        say_range(out, "del ", del->key, del->range_end);
        break;
    case TAG_TXN:
        say_txn(out, (const Api__TxnRequest *) message);
        break;
    case TAG_COMPACT:
        SAY("compact %" PRId64, ((const Api__CompactionRequest *) message)->revision);
        break;
    case TAG_LEASE_RENEW: /* The write queue uses a renewal of no lease as an empty command. */
        SAY(((const Api__LeaseBatch *) message)->n_ids > 0 ? "lease renew" : "placeholder");
        break;
    case TAG_LEASE_EXPIRE:
        SAY("lease expire");
        break;
    case TAG_RAISE:
    case TAG_LEAP:
        SAY("raise revision");
        break;
    case TAG_AUTH_REPLACE_KEY:
        SAY("replace the token key");
        break;
    default:
        say_by_type(out, message);
    }
}

void words_command(struct buf *out, struct command command)
{
    (void) command_open(&command); /* The words leave out who has asked. */
    const struct request_type *type = request_type_find(command.tag);
    ProtobufCMessage *message = NULL;
    struct arena arena;
    arena_init(&arena, DECODE_CHUNK, DECODE_MAX);
    if (type == NULL || pb_view(type->request, command.payload, &arena, &message) != OK) {
        SAY("an unknown command");
    } else {
        say_request(out, command.tag, message);
    }
    arena_release(&arena);
}

/* ---- Changes of the configuration ---- */

/* The first configuration has no names or addresses, so they count only if a change has set them.
 */
static bool is_updated(const struct member_attributes *old, const struct member_attributes *new)
{
    if (old->moved != new->moved || old->has_priority != new->has_priority ||
        old->priority != new->priority) {
        return true;
    }
    return new->moved && (strcmp(old->name, new->name) != 0 || strcmp(old->peer, new->peer) != 0 ||
                          strcmp(old->client, new->client) != 0);
}

/* Returns what a change does to a member that it keeps or adds, or NULL if it does nothing. */
static const char *verb_of(const struct member_attributes *old, const struct member_attributes *new)
{
    if (old == NULL) {
        return "add ";
    }
    if (old->invited && !new->invited) {
        return "join ";
    }
    if (old->suffrage != SUFFRAGE_VOTER && new->suffrage == SUFFRAGE_VOTER) {
        return "promote ";
    }
    return is_updated(old, new) ? "update " : NULL;
}

static void say_member(struct buf *out, const char *verb, const struct configuration *c,
                       uint32_t rank)
{
    const char *name = c->attributes[rank].name;
    if (name == NULL || name[0] == '\0') {
        SAY("%smember %u", verb, c->members.ids[rank]);
    } else {
        say_bytes(out, verb, bytes_str(name));
    }
}

void words_change(struct buf *out, const struct configuration *before,
                  const struct configuration *next)
{
    const size_t start = out->size;
    if (configuration_forced(next)) {
        SAY("repair");
        return;
    }
    if (next->engine != before->engine) {
        const struct engine_ops *engine = engine_by_id(next->engine);
        SAY("engine %s", engine == NULL ? "of a newer release" : engine_name(engine));
    }
    if (configuration_format(next) != configuration_format(before)) {
        SAY("%sformat %u", out->size > start ? ", " : "", configuration_format(next));
    }
    for (uint32_t i = 0; i < before->members.count; i++) {
        if (configuration_member(next, before->members.ids[i]) == NULL) {
            SAY("%s", out->size > start ? ", " : "");
            say_member(out, "remove ", before, i);
        }
    }
    for (uint32_t i = 0; i < next->members.count; i++) {
        const char *verb =
            verb_of(configuration_member(before, next->members.ids[i]), &next->attributes[i]);
        if (verb != NULL) {
            SAY("%s", out->size > start ? ", " : "");
            say_member(out, verb, next, i);
        }
    }
    SAY("%s", out->size == start ? "renew" : "");
}
