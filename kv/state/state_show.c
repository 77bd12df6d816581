/*
 * state_show.c - see state_show.h. Where a part keeps a whole row, the part itself reads it.
 */
#include "kv/state/state_show.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "kv/disk/store.h"
#include "kv/state/alarm.h"
#include "kv/state/auth/auth_internal.h"
#include "kv/state/lease/lease_internal.h"
#include "kv/state/session/session_internal.h"
#include "kv/state/timeline.h"
#include "kv/state/words.h"
#include "proto/auth.pb-c.h"
#include "proto/pb_to_json.h"
#include "proto/rpc.pb-c.h"

enum { DECODE_CHUNK = 16 * 1024, DECODE_MAX = 1 << 30 };

static void show_type(struct json *j, const char *type)
{
    json_text(j, "type", bytes_str(type));
}

static void show_lease_id(struct json *j, const char *key, uint64_t id)
{
    json_quoted_integer(j, key, (int64_t) id < 0, (int64_t) id < 0 ? 0 - id : id);
}

/* As the gateway writes it. The message has no packed field and no unknown one. */
static void show_message(struct json *j, const char *key, const ProtobufCMessage *message)
{
    struct pb_to_json w;
    struct blob *packed = pb_blob(message);
    struct bytes in = blob_bytes(packed);
    json_name(j, bytes_str(key));
    pb_to_json_begin(&w, message->descriptor, in.size, j->out);
    int err = pb_to_json_feed(&w, &in, SIZE_MAX);
    ASSERT(err == OK);
    j->comma = true;
    blob_unref(packed);
}

/* ---- commands ---- */

/* Drops the fields that a client has sent and we do not know. pb_unpack has limited the depth. */
static void drop_unknown(ProtobufCMessage *message)
{
    char *base = (char *) message;
    message->n_unknown_fields = 0;
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &message->descriptor->fields[i];
        void *member = base + f->offset;
        void *quantifier = base + f->quantifier_offset;
        if (f->type != PROTOBUF_C_TYPE_MESSAGE ||
            ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 && *(uint32_t *) quantifier != f->id)) {
            continue;
        }
        bool repeated = f->label == PROTOBUF_C_LABEL_REPEATED;
        ProtobufCMessage **inner = repeated ? *(ProtobufCMessage ***) member : member;
        for (size_t k = 0; k < (repeated ? *(size_t *) quantifier : *inner != NULL); k++) {
            drop_unknown(inner[k]);
        }
    }
}

static void drop_secrets(ProtobufCMessage *message, uint8_t tag)
{
    if (tag == TAG_AUTH_ENABLE || tag == TAG_AUTH_REPLACE_KEY) {
        ((Api__AuthEnableRequest *) message)->synod_key.len = 0;
    } else if (tag == TAG_USER_ADD) {
        Api__AuthUserAddRequest *add = (Api__AuthUserAddRequest *) message;
        add->password = add->hashedpassword = PB_TEXT("");
    } else if (tag == TAG_USER_PASSWORD) {
        Api__AuthUserChangePasswordRequest *change = (Api__AuthUserChangePasswordRequest *) message;
        change->password = change->hashedpassword = PB_TEXT("");
    }
}

/* Two commands share this message, and its ids are packed. */
static void show_lease_batch(struct json *j, uint8_t tag, const Api__LeaseBatch *batch)
{
    json_text(j, "name", bytes_str(tag == TAG_LEASE_RENEW ? "LeaseRenew" : "LeaseExpire"));
    json_begin_object(j, "request");
    json_begin_array(j, "ids");
    for (size_t i = 0; i < batch->n_ids; i++) {
        show_lease_id(j, NULL, (uint64_t) batch->ids[i]);
    }
    json_end_array(j);
    json_quoted_integer(j, "renewal", false, batch->renewal);
    json_end_object(j);
}

/* Some commands borrow the message of another. */
static const char *command_name(const struct request_type *type)
{
    switch (type->tag) {
    case TAG_RAISE:
    case TAG_LEAP:
        return "Raise";
    case TAG_AUTH_REPLACE_KEY:
        return "ReplaceTokenKey";
    default:
        return type->request->short_name;
    }
}

void state_show_command(struct json *j, struct command command, bool secrets)
{
    const bool dated = (command.tag & TAG_DATED) != 0;
    const struct caller caller = command_open(&command);
    const struct request_type *type = request_type_find(command.tag);
    ProtobufCMessage *message = NULL;
    struct arena arena;
    arena_init(&arena, DECODE_CHUNK, DECODE_MAX);
    json_quoted_integer(j, "session", false, command.session);
    json_exact(j, "sequence", command.sequence);
    if (dated) {
        json_bool(j, "dated", true);
    }
    if (caller.user != 0) {
        json_quoted_integer(j, "user", false, caller.user);
    }
    json_u64(j, "tag", command.tag);
    if (type == NULL || pb_unpack(type->request, command.payload, &arena, &message) != OK) {
        json_text(j, "name", bytes_str("unknown"));
        json_base64(j, "payload", secrets ? command.payload : bytes_str(""));
    } else if (type->request == &api__lease_batch__descriptor) {
        show_lease_batch(j, command.tag, (const Api__LeaseBatch *) message);
    } else {
        json_text(j, "name", bytes_str(command_name(type)));
        drop_unknown(message);
        drop_secrets(message, secrets ? 0 : command.tag);
        show_message(j, "request", message);
    }
    arena_release(&arena);
}

/* ---- rows ---- */

static int show_meta(struct json *j, struct bytes row)
{
    struct row_meta meta;
    uint8_t hash[8];
    int err = row_meta_parse(row, &meta);
    if (err != OK) {
        return err;
    }
    enc_put_be64(hash, meta.hash);
    show_type(j, "meta");
    json_exact(j, "applied", meta.applied);
    json_exact(j, "revision", (uint64_t) meta.revision);
    if (meta.compact_revision >= 0) {
        json_exact(j, "compact_revision", (uint64_t) meta.compact_revision);
    }
    if (meta.swept_revision >= 0) {
        json_exact(j, "swept_revision", (uint64_t) meta.swept_revision);
    }
    json_hex(j, "hash", bytes_of(hash, sizeof hash));
    json_exact(j, "session_clock", meta.session_clock);
    json_exact(j, "records", meta.records);
    json_bool(j, "raised", meta.raised);
    json_u64(j, "sessions", meta.sessions);
    json_u64(j, "auth_changes", meta.auth_changes);
    return OK;
}

static int show_record(struct json *j, struct bytes key, struct bytes row)
{
    struct revision revision;
    struct row_record record;
    int err = row_record_key_parse(key, &revision);
    err = err != OK ? err : row_record_check(revision, row, &record);
    if (err != OK) {
        return err;
    }
    Api__KeyValue kv = API__KEY_VALUE__INIT;
    kv.key = PB_DATA(record.key);
    kv.create_revision = record.create;
    kv.mod_revision = revision.main;
    kv.version = record.version;
    kv.value = PB_DATA(record.value);
    kv.lease = record.lease;
    show_type(j, "record");
    json_exact(j, "revision", (uint64_t) revision.main);
    json_i64(j, "sub", revision.sub);
    json_bool(j, "tombstone", record.tombstone);
    show_message(j, "kv", &kv.base);
    return OK;
}

static void show_node_session(struct json *j, const struct node_session *s)
{
    show_type(j, "node_session");
    json_u64(j, "node", s->node);
    json_u64(j, "incarnation", s->incarnation);
    json_exact(j, "mark", s->mark);
    json_begin_array(j, "above");
    for (uint64_t sequence = s->mark + 1; sequence <= s->highest; sequence++) {
        if (node_session_has(s, sequence)) {
            json_exact(j, NULL, sequence);
        }
    }
    json_end_array(j);
}

static void show_client_session(struct json *j, const struct client_session *c)
{
    show_type(j, "client_session");
    json_quoted_integer(j, "session", false, c->id);
    json_exact(j, "last_use", c->last_use);
    json_bool(j, "dated", c->dated);
    json_begin_array(j, "answers");
    for (uint64_t i = 1; i <= SESSION_ANSWERS; i++) {
        const struct session_answer *a = &c->answers[(c->highest + i) % SESSION_ANSWERS];
        if (a->sequence != 0) {
            json_begin_object(j, NULL);
            json_exact(j, "sequence", a->sequence);
            json_u64(j, "tag", a->tag);
            json_text(j, "outcome", bytes_str(err_text(a->err)));
            json_bool(j, "kept", a->kept);
            json_end_object(j);
        }
    }
    json_end_array(j);
}

static int show_session(struct json *j, struct bytes key, struct bytes row)
{
    uint64_t id = 0;
    struct session_table *t = session_table_new(1);
    int err = row_session_key_parse(key, &id);
    err = err != OK ? err : session_restore_row(t, id, row);
    if (err == OK && t->nodes_count > 0) {
        show_node_session(j, t->nodes[0]);
    } else if (err == OK && id == 0) {
        show_type(j, "evicted_sessions");
        json_exact(j, "last_use", t->evicted_use);
    } else if (err == OK) {
        show_client_session(j, map_get(&t->by_id, id));
    }
    session_table_free(t);
    return err;
}

static int show_lease(struct json *j, struct bytes key, struct bytes row)
{
    struct bytes rest;
    struct reader r;
    int err = key.size == LEASE_KEY_SIZE ? row_open(key, row, &rest) : ERR_CORRUPT;
    if (err != OK) {
        return err;
    }
    reader_init(&r, rest);
    if (key.data[1] == KIND_HEAD) {
        show_type(j, "lease_head");
        json_exact(j, "renewal", reader_u64(&r));
        json_exact(j, "leases", reader_u64(&r));
        json_exact(j, "journal_ids", reader_u64(&r));
    } else if (key.data[1] == KIND_LEASE) {
        show_type(j, "lease");
        show_lease_id(j, "id", enc_get_be64(key.data + 2));
        json_exact(j, "ttl", reader_u64(&r));
        json_exact(j, "renewal", reader_u64(&r));
    } else if (key.data[1] == KIND_JOURNAL) {
        show_type(j, "lease_journal");
        json_exact(j, "renewal", enc_get_be64(key.data + 2));
        json_begin_array(j, "ids");
        while (reader_left(&r) > 0) {
            show_lease_id(j, NULL, reader_u64(&r));
        }
        json_end_array(j);
    } else {
        return ERR_CORRUPT;
    }
    return r.failed || reader_left(&r) > 0 ? ERR_CORRUPT : OK;
}

static void show_alarms(struct json *j, const struct state *s)
{
    const struct alarm *alarms;
    uint32_t count = alarms_list(s, &alarms);
    show_type(j, "alarms");
    json_begin_array(j, "alarms");
    for (uint32_t i = 0; i < count; i++) {
        const struct alarm *a = &alarms[i];
        Api__AlarmMember member = API__ALARM_MEMBER__INIT;
        member.memberid = a->member;
        member.alarm = (Api__AlarmType) a->type;
        json_begin_object(j, NULL);
        show_message(j, "member", &member.base);
        json_bool(j, "by_client", (a->causes & ALARM_BY_CLIENT) != 0);
        json_bool(j, "by_quota", (a->causes & ALARM_BY_QUOTA) != 0);
        json_bool(j, "by_disk", (a->causes & ALARM_BY_DISK) != 0);
        json_end_object(j);
    }
    json_end_array(j);
}

static void show_timeline(struct json *j, const struct state *s)
{
    const struct timeline_point *points;
    uint32_t count = timeline_points(s, &points);
    show_type(j, "timeline");
    json_exact(j, "ticks", timeline_ticks(s));
    json_begin_array(j, "points");
    for (uint32_t i = 0; i < count; i++) {
        json_begin_object(j, NULL);
        json_exact(j, "revision", (uint64_t) points[i].revision);
        json_exact(j, "age_ms", points[i].age_ms);
        json_end_object(j);
    }
    json_end_array(j);
}

static void show_fact(struct json *j, const struct fact *f, bool secrets)
{
    json_begin_object(j, NULL);
    json_text(j, "name", f->name);
    if (f->kind == FACT_USER) {
        json_quoted_integer(j, "user", false, f->number);
        if (secrets) {
            json_text(j, "password_hash", f->hash);
        }
    } else if (f->kind == FACT_GRANT) {
        json_text(j, "role", f->key);
    } else if (f->kind == FACT_PERMIT) {
        Api__Permission permission = API__PERMISSION__INIT;
        permission.permtype = (Api__Permission__Type) f->number;
        permission.key = PB_DATA(f->key);
        permission.range_end = PB_DATA(f->end);
        show_message(j, "perm", &permission.base);
    }
    json_end_object(j);
}

static void show_auth(struct json *j, const struct auth *t, bool secrets)
{
    static const char *const lists[] = {[FACT_USER] = "users",
                                        [FACT_GRANT] = "grants",
                                        [FACT_ROLE] = "roles",
                                        [FACT_PERMIT] = "permissions"};
    show_type(j, "auth");
    json_bool(j, "enabled", t->enabled);
    json_exact(j, "changes", t->changes);
    if (secrets && t->enabled) {
        json_base64(j, "token_key", bytes_of(t->key, sizeof t->key));
    }
    for (uint32_t kind = FACT_USER, i = 0; kind < ARRAY_SIZE(lists); kind++) {
        json_begin_array(j, lists[kind]);
        for (; i < t->count && t->facts[i]->kind == kind; i++) {
            show_fact(j, t->facts[i], secrets);
        }
        json_end_array(j);
    }
}

/* The only row of a part. */
static int show_part(struct json *j, const struct part *part, struct bytes key, struct bytes row,
                     bool secrets)
{
    struct state *s = state_new(&(struct state_options){.sessions_max = 1});
    int err = part->restore(s, key, row);
    if (err == OK && part == &alarms_part) {
        show_alarms(j, s);
    } else if (err == OK && part == &timeline_part) {
        show_timeline(j, s);
    } else if (err == OK) {
        show_auth(j, s->auth, secrets);
    }
    state_free(s);
    return err;
}

int state_show_row(struct json *j, struct bytes key, struct bytes row, bool secrets)
{
    struct bytes rest;
    switch (key.size == 0 ? 0 : key.data[0]) {
    case ROW_META:
        return show_meta(j, row);
    case ROW_ALARMS:
        return show_part(j, &alarms_part, key, row, secrets);
    case ROW_TIMELINE:
        return show_part(j, &timeline_part, key, row, secrets);
    case ROW_RECORD:
        return show_record(j, key, row);
    case ROW_SESSION:
        return show_session(j, key, row);
    case ROW_LEASE:
        return show_lease(j, key, row);
    case ROW_AUTH:
        return show_part(j, &auth_part, key, row, secrets);
    default:
        return row_open(key, row, &rest) == OK ? ERR_VERSION : ERR_CORRUPT;
    }
}

/* ---- words ---- */

#define SAY(...) text_add(out, __VA_ARGS__)

static int provide_rows(struct state_result *res, struct store *store)
{
    uint8_t key[STATE_ROW_KEY_SIZE];
    struct buf row;
    int err = OK;
    buf_init(&row, DECODE_MAX);
    for (uint32_t i = 0, count = res->missing; i < count && err == OK; i++) {
        state_row_key(state_result_missing(res, i), key);
        if ((err = store_get(store, bytes_of(key, sizeof key), &row)) == OK) {
            struct blob *copy = blob_copy(buf_bytes(&row));
            state_result_provide(res, i, copy);
            blob_unref(copy);
        }
    }
    buf_release(&row);
    return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
}

int state_say_keys(struct buf *out, struct state *s, struct store *store, uint32_t count)
{
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    struct state_result *res = NULL;
    range.key = range.range_end = PB_DATA(bytes_of("", 1)); /* all keys */
    range.limit = count;
    struct blob *request = pb_blob(&range.base);
    int err =
        state_read(s, (struct caller){.user = CALLER_NODE}, TAG_RANGE, blob_bytes(request), &res);
    while (err == OK && !res->done && (err = provide_rows(res, store)) == OK) {
        state_result_step(s, res);
    }
    if (err == OK && (err = res->err) == OK) {
        const Api__RangeResponse *found = (const Api__RangeResponse *) res->response;
        for (size_t i = 0; i < found->n_kvs; i++) {
            SAY("  ");
            words_quoted(out, PB_BYTES(found->kvs[i]->key));
            SAY(" is ");
            words_quoted(out, PB_BYTES(found->kvs[i]->value));
            SAY(", since revision %" PRId64 "\n", found->kvs[i]->mod_revision);
        }
    }
    state_result_free(res);
    blob_unref(request);
    return err;
}
