/*
 * fuzz_base64.c - any text as a value of type bytes in the gateway's JSON. The first byte says how
 * the text is cut up.
 *
 * The gateway takes just the texts that are base64, and reads in them what OpenSSL reads.
 */
#include "tests/fuzz/fuzz.h"

#include <openssl/evp.h>

#include "base/assert.h"
#include "base/enc.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/json_pieces.h"

enum { TEXT_MAX = 1300 }; /* json_in_pieces takes messages of 1,000 bytes */

/* The JSON of the same value, in the usual alphabet and with padding. False: it is no base64. */
static bool expected(struct bytes in, struct buf *out)
{
    char text[TEXT_MAX + 8];
    uint8_t value[TEXT_MAX];
    size_t size = 0;
    for (size_t i = 0; i < in.size; i++) {
        const char c = (char) in.data[i];
        if (c != '\r' && c != '\n') {
            text[size++] = c == '-' ? '+' : c == '_' ? '/' : c;
        }
    }
    text[size] = '\0';
    const size_t digits =
        strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");
    const size_t padded = (digits + 3) / 4 * 4;
    if (digits % 4 == 1 || digits + strspn(text + digits, "=") != size ||
        (size != digits && size != padded)) {
        return false;
    }
    memset(text + digits, '=', padded - digits);
    ASSERT(EVP_DecodeBlock(value, (uint8_t *) text, (int) padded) >= 0);
    EVP_EncodeBlock((uint8_t *) text, value, (int) (digits * 3 / 4));
    ERR_IGNORE(digits == 0 ? buf_printf(out, "{}") : buf_printf(out, "{\"value\":\"%s\"}", text));
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    const size_t piece = (size_t) 1 << fuzz_next(&in) % 13;
    const struct bytes text = fuzz_bytes(&in, TEXT_MAX);
    struct buf json;
    struct buf got;
    buf_init(&json, SIZE_MAX);
    buf_init(&got, SIZE_MAX);
    ERR_IGNORE(buf_printf(&json, "{\"value\":\""));
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        ERR_IGNORE(c < ' ' || c == '"' || c == '\\' ? buf_printf(&json, "\\u%04x", c)
                                                    : buf_put_u8(&json, c));
    }
    ERR_IGNORE(buf_printf(&json, "\"}"));
    const int err = json_in_pieces(&api__put_request__descriptor, buf_bytes(&json), piece, &got);
    buf_clear(&json);
    ASSERT(err == (expected(text, &json) ? OK : ERR_MALFORMED));
    ASSERT(err != OK || bytes_equal(buf_bytes(&got), buf_bytes(&json)));
    buf_release(&json);
    buf_release(&got);
    return 0;
}
