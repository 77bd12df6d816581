/*
 * test_formats.c - each kind of thing that nodes write down or send has a format, and a format that
 * is promised never changes. CONTRIBUTING.md says what to do when this test is red.
 *
 * Each kind of addition waits for its format in its own way:
 *
 *   - A new command: Add it to request_format, and the replica refuses it until then. A node checks
 *     members_format_allows before it creates one itself.
 *   - A new field or rule of a command: Add a tag, which the API picks if the request needs it. The
 *     old tag has to ignore the field, because old nodes log it unread.
 *   - A new state row, or a field in one: Write it only from a new command.
 *   - A new message, value, engine, stop-sign field or file layout: Check members_format first. The
 *     stop-sign that raises the format keeps the old layout.
 *   - A new field of a message or hello: No check is needed if older nodes may ignore it, and 0
 *     means their behavior. If peers may come to rely on it, raise PEER_PROTOCOL in
 *     proto/wire_peer.h, so that a later release can refuse those that lack it.
 */
#include <protobuf-c/protobuf-c.h>
#include <stdio.h>
#include <string.h>

#include "base/hash/crc32c.h"
#include "base/version.h"
#include "consensus/consensus.h"
#include "kv/disk/log/logrow.h"
#include "kv/disk/values/value_rows.h"
#include "kv/state/state_internal.h"
#include "proto/peer.pb-c.h"
#include "tests/support/test.h"

/* For a protobuf message or enum, the numbers are those of its fields or values. */
static const struct {
    uint16_t format;
    const char *kind;
    const char *numbers;
} promises[] = {
    {4, "value", "0 1 2 3"},
    {4, "command", "1 2 3 4 6 7 10 11 12 13 14 15 16 30 31 33 34 35 36 37 40 41 42 43"},
    {4, "engine", "1 2 3"},
    {4, "message", "1 2 3 4 5 6 7 8 9 10 11 14 15 16 17 32 33 34 35 36 37 38 39 40"},
    {4, "message", "41 42 43 44 45 46 56 57 58 59 64 65 66 67 68 69 70 71 72"},
    {4, "state row", "110 111 114 115 116 117"},
    {4, "version of state rows", "1"},
    {4, "version of the log", "4"},
    {4, "AlarmAction", "0 1 2"},
    {4, "AlarmCauses", "1 2"},
    {4, "AlarmRequest", "1 2 3 1000"},
    {4, "AlarmType", "0 1 2"},
    {4, "AuthEnableRequest", "1000"},
    {4, "AuthRoleAddRequest", "1"},
    {4, "AuthRoleDeleteRequest", "1"},
    {4, "AuthRoleGrantPermissionRequest", "1 2"},
    {4, "AuthRoleRevokePermissionRequest", "1 2 3"},
    {4, "AuthUserAddRequest", "1 2 3 4"},
    {4, "AuthUserChangePasswordRequest", "1 2 3"},
    {4, "AuthUserDeleteRequest", "1"},
    {4, "AuthUserGrantRoleRequest", "1 2"},
    {4, "AuthUserRevokeRoleRequest", "1 2"},
    {4, "CompactionRequest", "1 2"},
    {4, "Compare", "1 2 3 4 5 6 7 8 64"},
    {4, "CompareResult", "0 1 2 3"},
    {4, "CompareTarget", "0 1 2 3 4"},
    {4, "DeleteRangeRequest", "1 2 3"},
    {4, "LeaseBatch", "1 2"},
    {4, "LeaseGrantRequest", "1 2 1000 1001 1002"},
    {4, "LeaseRevokeRequest", "1"},
    {4, "PeerClaim", "1 2 3 4 5"},
    {4, "PeerConfiguration", "1 2 3 4 5 30"},
    {4, "PeerHello", "1 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 30"},
    {4, "PeerMessage", "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24"},
    {4, "PeerMessage", "25 27 28 29 30 31 32 33 34"},
    {4, "Permission", "1 2 3"},
    {4, "PutRequest", "1 2 3 4 5 6"},
    {4, "RangeRequest", "1 2 3 4 5 6 7 8 9 10 11 12 13"},
    {4, "Refused", "1"},
    {4, "RequestOp", "1 2 3 4"},
    {4, "SortOrder", "0 1 2"},
    {4, "SortTarget", "0 1 2 3 4"},
    {4, "Tick", "1 2 3"},
    {4, "TxnRequest", "1 2 3"},
    {4, "Type", "0 1 2"},
    {4, "UserAddOptions", "1"},
    {5, "version of value rows", "128"},
    {6, "command", "17 46"},
    {6, "flag of commands", "64"},
};

/* The checksums of the lines above, for each format that a release has. Format 7 has no lines. */
static const uint32_t seals[] = {[4] = 0xa09a6fc8, [5] = 0x3edcc482, [6] = 0x64af4550, [7] = 0};

/* Fields that belong to no format: older nodes may ignore them, and 0 means what those do. */
static const struct {
    const char *kind;
    uint32_t number;
} ignorable[] = {
    {"PeerHello", 20}, {"PeerHello", 21}, {"PeerHello", 23}, {"PeerHello", 24}, {"PeerHello", 25},
    {"PeerHello", 26}, {"PeerHello", 27}, {"PeerHello", 28},
};

static struct {
    const char *kind;
    uint32_t number;
} found[1024];
static size_t found_count;

/* False: it was found before. */
static bool find(const char *kind, uint32_t number)
{
    for (size_t i = 0; i < found_count; i++) {
        if (found[i].number == number && strcmp(found[i].kind, kind) == 0) {
            return false;
        }
    }
    ASSERT(found_count < ARRAY_SIZE(found));
    found[found_count].kind = kind;
    found[found_count++].number = number;
    return true;
}

static void find_fields(const ProtobufCMessageDescriptor *message)
{
    for (uint32_t i = 0; i < message->n_fields && find(message->short_name, message->fields[i].id);
         i++) {
        const ProtobufCFieldDescriptor *field = &message->fields[i];
        const ProtobufCEnumDescriptor *values = field->descriptor;
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            find_fields(field->descriptor);
        }
        for (uint32_t k = 0; field->type == PROTOBUF_C_TYPE_ENUM && k < values->n_values; k++) {
            (void) find(values->short_name, (uint32_t) values->values[k].value);
        }
    }
}

static void find_all(void)
{
    for (uint8_t n = 0; n < TAG_WITH_CALLER; n++) {
        if (n < TAG_DATED && request_is_command(n)) {
            (void) find("command", n);
            find_fields(request_type_find(n)->request);
        }
        const struct value_head head = {.kind = n, .crc = value_crc(n, 0, bytes_of(NULL, 0))};
        struct value *value = NULL;
        if (value_new_adopt(&head, bytes_of(NULL, 0), NULL, &value) == OK) {
            (void) find("value", n);
            value_unref(value);
        }
        if (engine_by_id(n) != NULL) {
            (void) find("engine", n);
        }
    }
#define X(number, name, text) (void) find("message", number);
    MESSAGE_MAP(X)
#undef X
    (void) find("value", VALUE_COMMANDS); /* the others may be empty */
    for (uint32_t i = 0; i < PARTS_COUNT; i++) {
        (void) find("state row", state_parts[i]->letter);
    }
    find_fields(&synod__peer__peer_hello__descriptor);
    find_fields(&synod__peer__peer_message__descriptor);
    (void) find("flag of commands", TAG_DATED);
    (void) find("version of state rows", ROW_FORMAT);
    (void) find("version of value rows", VALUE_ROW_VERSION);
    (void) find("version of the log", LOGROW_VERSION);
}

/* The format that the table gives it; 0: none. */
static uint16_t promised(const char *kind, uint32_t number)
{
    char word[16];
    char line[256];
    (void) snprintf(word, sizeof word, " %u ", number);
    for (size_t i = 0; i < ARRAY_SIZE(promises); i++) {
        (void) snprintf(line, sizeof line, " %s ", promises[i].numbers);
        if (strcmp(promises[i].kind, kind) == 0 && strstr(line, word) != NULL) {
            return promises[i].format;
        }
    }
    for (size_t i = 0; i < ARRAY_SIZE(ignorable); i++) {
        if (strcmp(ignorable[i].kind, kind) == 0 && ignorable[i].number == number) {
            return FORMAT_FIRST;
        }
    }
    return 0;
}

TEST(test_formats_each_kind_has_one_and_none_is_gone)
{
    size_t count = ARRAY_SIZE(ignorable);
    find_all();
    for (size_t i = 0; i < found_count; i++) {
        uint16_t format = promised(found[i].kind, found[i].number);
        if (format == 0 || format > FORMAT_NEWEST) {
            fail_msg("%s %u is new: give it the next format", found[i].kind, found[i].number);
        }
    }
    for (size_t i = 0; i < ARRAY_SIZE(promises); i++) {
        for (const char *at = promises[i].numbers; at != NULL; at = strchr(at + 1, ' ')) {
            count++;
        }
    }
    assert_int_equal(found_count, count);
    for (uint8_t tag = 0; tag < TAG_DATED; tag++) {
        const uint16_t format = promised("command", tag);
        assert_int_equal(request_format(tag), format);
        assert_int_equal(request_format(tag | TAG_DATED), format == 0 ? 0 : u64_max(format, 6));
    }
}

TEST(test_formats_that_are_sealed_get_nothing_new)
{
    uint32_t sums[FORMAT_NEWEST + 1] = {0};
    for (size_t i = 0; i < ARRAY_SIZE(promises); i++) {
        assert_in_range(promises[i].format, FORMAT_FIRST, FORMAT_NEWEST);
        uint32_t *sum = &sums[promises[i].format];
        *sum = crc32c_bytes(*sum, bytes_str(promises[i].kind));
        *sum = crc32c_bytes(*sum, bytes_str(promises[i].numbers));
    }
    for (size_t format = FORMAT_FIRST; format < ARRAY_SIZE(seals); format++) {
        assert_int_equal(sums[format], seals[format]);
    }
}

/* Every later program must write this for a raise, or an older one cannot learn that it is too old.
 */
TEST(test_formats_stop_sign_of_a_raise_keeps_its_bytes)
{
    struct configuration c = {
        .cluster_id = 0x1122334455667788,
        .members = {.count = 2, .ids = {1, 3}},
        .keys = {{{7}}, {{8}}},
        .begun = true,
        .format = 500,
        .number = 1,
        .engine = ENGINE_RAFT,
        .first_leader = 1,
        .change = 9,
        .retired = 2,
        .attributes = {{"a", "b:1", "b:2", SUFFRAGE_VOTER, false, true, false, 0},
                       {"c", "d:1", "", SUFFRAGE_LEARNER, true, false, false, 0}},
    };
    uint8_t row[LOGROW_STOP_SIGN_SIZE_MAX];
    struct stop_sign sign = {.index = 77, .epoch = 5, .signer = 1, .signature = {6}};
    sign.value = value_new_config(bytes_of(row, configuration_encode(&c, row)));
    const struct bytes bytes = bytes_of(row, logrow_put_stop_sign(row, 1, &sign));
    value_unref(sign.value);
    assert_int_equal(crc32c_bytes(0, bytes), 0xdecfa355);
    assert_int_equal(logrow_format(LOGROW_STOP_SIGN, 1, bytes), 500);
}
