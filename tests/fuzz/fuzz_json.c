/*
 * fuzz_json.c - the converters of the gateway on any text. The first byte chooses a type and how
 * the rest is cut up.
 *
 * The cuts make no difference. What is accepted is JSON for jansson, too, and a message for
 * protobuf-c; its JSON gives the same message again.
 */
#include "tests/fuzz/fuzz.h"

#include <jansson.h>

#include "base/assert.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/json_pieces.h"

/* jansson is stricter about the characters of strings, and about the size of numbers. */
static void check_grammar(struct bytes text)
{
    json_error_t error;
    json_t *tree = json_loadb((const char *) text.data, text.size,
                              JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, &error);
    ASSERT(tree != NULL || json_error_code(&error) == json_error_invalid_utf8 ||
           json_error_code(&error) == json_error_numeric_overflow ||
           json_error_code(&error) == json_error_null_byte_in_key ||
           strstr(error.text, "invalid Unicode") != NULL);
    json_decref(tree);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    static const ProtobufCMessageDescriptor *const types[] = {
        &api__status_response__descriptor, &api__txn_request__descriptor,
        &api__auth_role_grant_permission_request__descriptor,
        &api__auth_user_add_request__descriptor};
    const ProtobufCMessageDescriptor *type = types[data[0] % 2 + data[0] / 128 * 2];
    const struct bytes text = bytes_of(data + 1, size - 1);
    struct buf whole;
    struct buf pieces;
    buf_init(&whole, SIZE_MAX);
    buf_init(&pieces, SIZE_MAX);
    int err = json_in_pieces(type, text, size, &whole);
    ASSERT(json_in_pieces(type, text, data[0] / 8 % 16 + 1u, &pieces) == err);
    ASSERT(bytes_equal(buf_bytes(&whole), buf_bytes(&pieces)));
    if (err == OK) {
        check_grammar(text);
        check_grammar(buf_bytes(&whole));
        buf_clear(&pieces);
        ASSERT(json_in_pieces(type, buf_bytes(&whole), whole.size, &pieces) == OK);
        ASSERT(bytes_equal(buf_bytes(&whole), buf_bytes(&pieces)));
    }
    buf_release(&whole);
    buf_release(&pieces);
    return 0;
}
