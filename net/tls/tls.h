/*
 * tls.h - who a node is to its peers, and the encrypted stream between two of them.
 *
 * A node is known by its key pair (Ed25519), as a host is to ssh. Both ends of a stream show their
 * public key and prove that they have the private one. A stream accepts whatever key the other end
 * shows: the owner decides whose it is, and whether that node is welcome. TLS 1.3 only. The
 * certificate that TLS wants around a key is made in memory; nobody reads names or dates in it, so
 * no wrong clock locks a node out.
 *
 * Sans-I/O: bytes in, bytes out. Not here: sockets (net/peer/transport), frames (net/peer/frame),
 * clients (net/tls/tls_channel).
 */
#ifndef SYNOD_NET_TLS_TLS_H
#define SYNOD_NET_TLS_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "base/error.h"

enum {
    TLS_KEY_SIZE = 32, /* a public key */
    TLS_SIGNATURE_SIZE = 64,
    TLS_SECRET_SIZE = 16,          /* as hard to guess as Ed25519 is to break */
    TLS_RECORD_SIZE = 16 * 1024,   /* bytes of the owner's in one record, at most */
    TLS_KEY_RECORDS_MAX = 1 << 23, /* then the stream's key is renewed; AES-GCM bears 2^24.5 */
    TLS_REASON_SIZE = 160,
};

/* ---- Identity */

struct tls_identity;

/*
 * Makes a new key pair in the file `path`, which only its owner may read. When it returns, the file
 * is durable; whatever happens before, the file is complete or not there. Blocks.
 * Errors, each with a message in `error` (NULL legal): ERR_EXISTS, ERR_NO_SPACE, ERR_IO.
 */
int tls_identity_create(const char *path, struct error *error) MUST_USE;

/*
 * Reads the key pair. The identity must outlive its streams; the caller frees it. Blocks. Rights of
 * the file's group, which Kubernetes gives at each mount, are taken away.
 * Errors, each with a message in `error` (NULL legal): ERR_NOT_FOUND, ERR_INVALID (others may read
 * the file), ERR_CORRUPT (no key pair, or its halves do not belong together), ERR_IO.
 */
int tls_identity_open(const char *path, struct tls_identity **ret_identity,
                      struct error *error) MUST_USE;

/* The same, and it leaves the rights of the file as they are. */
int tls_identity_peek(const char *path, struct tls_identity **ret_identity,
                      struct error *error) MUST_USE;

/* Draws a secret from the system's generator. */
void tls_secret_draw(uint8_t ret_secret[TLS_SECRET_SIZE]);

/* The key pair that a secret stands for. The caller frees it. */
struct tls_identity *tls_identity_derive(const uint8_t secret[TLS_SECRET_SIZE]);

/* NULL legal. */
void tls_identity_free(struct tls_identity *identity);

/* The public key, TLS_KEY_SIZE bytes, borrowed. */
const uint8_t *tls_identity_key(const struct tls_identity *identity);

/* Signs `text` with the private key (Ed25519, RFC 8032). Any thread. */
void tls_identity_sign(const struct tls_identity *identity, struct bytes text,
                       uint8_t ret_signature[TLS_SIGNATURE_SIZE]);

/* Whether the owner of this public key has signed `text`. Any thread. */
bool tls_verify(const uint8_t key[TLS_KEY_SIZE], struct bytes text,
                const uint8_t signature[TLS_SIGNATURE_SIZE]);

/* ---- Stream */

/* One end of a stream. Embedded; it must not move. All members are private. */
struct tls {
    struct ssl_st *ssl;
    struct bio_method_st *method;
    struct bytes in;
    struct buf *out;
    bool accepted;
    bool secured; /* the handshake is over */
    bool broken;
    bool rushed;     /* the other end has renewed its key long before its time */
    uint8_t head[9]; /* of the record that arrives during the handshake */
    uint32_t head_size;
    uint32_t record_left;
    uint32_t records;  /* sent since the key was new */
    uint32_t received; /* since the other end's key was */
    uint8_t key[TLS_KEY_SIZE];
    char reason[TLS_REASON_SIZE];
};

/*
 * `accepted`: the other end dialled. What is to be sent to the other end is appended to `out`,
 * which is the caller's and has no limit; streams may share it if it is emptied after each call.
 * The end that dialled begins: it calls tls_receive without input once.
 */
void tls_init(struct tls *s, const struct tls_identity *identity, bool accepted, struct buf *out);

void tls_release(struct tls *s);

/*
 * Takes bytes of the other end from *in (its start moves) and puts what they say at `to`, at most
 * `size` bytes, and never more than a record holds. Answers OK and *ret_size > 0; call again. Or
 * ERR_AGAIN when *in is used up. Errors: ERR_EOF (the other end has said that it ends),
 * ERR_MALFORMED (no TLS, forged bytes, or an end without a key: tls_reason says which). After an
 * error `out` may hold a last word for the other end, and every later call fails.
 *
 * An accepted stream holds less than 80 kB until its handshake is over, whatever is announced.
 */
int tls_receive(struct tls *s, struct bytes *in, uint8_t *to, size_t size,
                size_t *ret_size) MUST_USE;

/* Encrypts, after the handshake. Each call ends a record, so that few large calls are cheaper.
 * Errors: ERR_MALFORMED (the stream is broken). */
int tls_send(struct tls *s, struct bytes data) MUST_USE;

/* The public key of the other end, TLS_KEY_SIZE bytes, borrowed; NULL before the handshake is
 * over. */
const uint8_t *tls_key(const struct tls *s);

/* Why the stream broke, for the log, to stand behind a colon. */
const char *tls_reason(const struct tls *s);

#endif
