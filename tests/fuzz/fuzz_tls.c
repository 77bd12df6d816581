/*
 * fuzz_tls.c - any bytes, in any pieces, at a peer port and at a client port with TLS, before the
 * handshake is over.
 *
 * The first byte chooses how the rest is cut up. Nothing that was not said under a key ever comes
 * out, and pieces and the whole end alike.
 */

#include "tests/fuzz/fuzz.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/tls/tls.h"
#include "net/tls/tls_issue.h"

static struct tls_identity *identity;
static struct tls_context *context;

/* Made once, and kept until the end: each input has a stream of its own. */
static void make_identity(void)
{
    char folder[] = "/tmp/fuzz-tls.XXXXXX";
    char key[sizeof folder + 4];
    char cert[sizeof folder + 4];
    struct tls_date end;
    ASSERT(mkdtemp(folder) != NULL);
    (void) snprintf(key, sizeof key, "%s/key", folder);
    (void) snprintf(cert, sizeof cert, "%s/crt", folder);
    int err = tls_identity_create(key, NULL);
    err = err != OK ? err : tls_identity_open(key, &identity, NULL);
    (void) unlink(key);
    const struct tls_order order = {.cert = cert, .key = key, .name = "fuzz", .days = 1};
    const struct tls_files files = {.cert = cert, .key = key, .ca = cert};
    err = err != OK ? err : tls_issue_authority(&order, &end, NULL);
    err = err != OK ? err : tls_context_open(&files, TLS_SERVER_STRICT, &context, NULL);
    ASSERT(err == OK);
    (void) unlink(key);
    (void) unlink(cert);
    (void) rmdir(folder);
}

static void feed_channel(struct bytes in, size_t piece)
{
    struct tls_channel *c = tls_channel_new(context, NULL);
    struct buf plain;
    int err = OK;
    buf_init(&plain, SIZE_MAX);
    for (size_t at = 0; at < in.size && err == OK; at += piece) {
        err = tls_channel_feed(c, bytes_of(in.data + at, u64_min(piece, in.size - at)), &plain);
        (void) tls_channel_output(c, bytes_of(NULL, 0));
    }
    ASSERT(err == OK || tls_channel_reason(c)[0] != '\0');
    ASSERT(plain.size == 0 && !tls_channel_secured(c));
    buf_release(&plain);
    tls_channel_free(c);
}

static int read_all(const uint8_t *data, size_t size, size_t piece)
{
    uint8_t plain[TLS_RECORD_SIZE];
    struct buf out;
    struct tls s;
    int err = ERR_AGAIN;
    buf_init(&out, SIZE_MAX);
    tls_init(&s, identity, true, &out);
    while (size > 0 && err == ERR_AGAIN) {
        struct bytes in = bytes_of(data, size < piece ? size : piece);
        size_t n = 0;
        data += in.size;
        size -= in.size;
        err = tls_receive(&s, &in, plain, sizeof plain, &n);
        ASSERT(err == ERR_AGAIN || err == ERR_MALFORMED);
        ASSERT((err == ERR_MALFORMED) == (tls_reason(&s)[0] != '\0'));
    }
    ASSERT(tls_key(&s) == NULL);
    tls_release(&s);
    buf_release(&out);
    return err;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (identity == NULL) {
        make_identity();
    }
    if (size > 0) {
        int whole = read_all(data + 1, size - 1, SIZE_MAX);
        int pieces = read_all(data + 1, size - 1, (size_t) data[0] + 1);
        ASSERT(whole == pieces);
        feed_channel(bytes_of(data + 1, size - 1), (size_t) data[0] + 1);
    }
    return 0;
}
