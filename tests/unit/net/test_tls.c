/*
 * test_tls.c - key files, and two ends of a stream in memory; the other end is a bare OpenSSL where
 * a node would not do what it does.
 */

#include "net/tls/tls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "base/mem.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

static char folder[] = "/tmp/test-tls.XXXXXX";

static const char *path_of(const char *name)
{
    static char path[sizeof folder + 64];
    (void) snprintf(path, sizeof path, "%s/%s", folder, name);
    return path;
}

static struct tls_identity *identity_new(const char *name)
{
    struct tls_identity *identity = NULL;
    assert_int_equal(tls_identity_create(path_of(name), NULL), OK);
    assert_int_equal(tls_identity_open(path_of(name), &identity, NULL), OK);
    assert_int_equal(unlink(path_of(name)), 0);
    return identity;
}

TEST(test_tls_signature_fits_one_key_and_one_text)
{
    struct tls_identity *a = identity_new("a");
    struct tls_identity *b = identity_new("b");
    uint8_t signature[TLS_SIGNATURE_SIZE];
    tls_identity_sign(a, bytes_str("stop"), signature);
    assert_true(tls_verify(tls_identity_key(a), bytes_str("stop"), signature));
    assert_false(tls_verify(tls_identity_key(a), bytes_str("step"), signature));
    assert_false(tls_verify(tls_identity_key(b), bytes_str("stop"), signature));
    tls_identity_free(a);
    tls_identity_free(b);
}

/* ---- Key files */

static char *read_text(const char *path)
{
    FILE *f = fopen(path, "r");
    assert_non_null(f);
    char *text = xcalloc(1, 4096);
    assert_true(fread(text, 1, 4095, f) > 0);
    (void) fclose(f);
    return text;
}

/* The line names the file, and what the caller looks for. */
static void open_fails(const char *path, int want, const char *word)
{
    struct error error = {0};
    struct tls_identity *identity = NULL;
    assert_int_equal(tls_identity_open(path, &identity, &error), want);
    assert_null(identity);
    assert_non_null(strstr(error_line(&error).text, path));
    assert_non_null(strstr(error_line(&error).text, word));
}

TEST(test_tls_identity_is_kept_in_its_file)
{
    struct tls_identity *a = NULL;
    struct tls_identity *b = NULL;
    struct stat st;
    char path[256];
    (void) snprintf(path, sizeof path, "%s", path_of("key"));
    assert_int_equal(tls_identity_create(path, NULL), OK);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 07777, 0600);
    assert_int_equal(tls_identity_open(path, &a, NULL), OK);
    /* It is never replaced. */
    assert_int_equal(tls_identity_create(path, NULL), ERR_EXISTS);
    assert_int_equal(tls_identity_open(path, &b, NULL), OK);
    assert_memory_equal(tls_identity_key(a), tls_identity_key(b), TLS_KEY_SIZE);
    tls_identity_free(b);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(folder), 0); /* no other file was left */
    assert_int_equal(mkdir(folder, 0700), 0);
    b = identity_new("another");
    assert_memory_not_equal(tls_identity_key(a), tls_identity_key(b), TLS_KEY_SIZE);
    tls_identity_free(a);
    tls_identity_free(b);
    assert_int_equal(tls_identity_create("/no/such/folder/key", NULL), ERR_IO);
}

TEST(test_tls_key_file_that_is_no_good_is_refused)
{
    char path[256];
    (void) snprintf(path, sizeof path, "%s", path_of("bad"));
    open_fails(path, ERR_NOT_FOUND, "missing");
    assert_int_equal(tls_identity_create(path, NULL), OK);
    for (mode_t bit = 1; bit <= 04; bit *= 2) {
        assert_int_equal(chmod(path, 0600 | bit), 0);
        open_fails(path, ERR_INVALID, "chmod 600");
    }
    assert_int_equal(chmod(path, 0660), 0);
    struct tls_identity *identity = NULL;
    assert_int_equal(tls_identity_open(path, &identity, NULL), OK);
    tls_identity_free(identity);
    struct stat st;
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0600);
    char *text = read_text(path);
    char *key = strchr(text, '\n') + 1;
    size_t size = strcspn(key, "\n");
    /* Any 32 bytes are a private key, so only the public one behind it tells. */
    for (size_t i = 0; i < size; i++) {
        char good = key[i];
        key[i] = good == 'A' ? 'B' : 'A';
        file_write(path, text);
        open_fails(path, ERR_CORRUPT, "damaged");
        key[i] = good;
    }
    for (size_t cut = 0; cut < strlen(text) - 1; cut += 7) {
        char *part = xmemdup(text, cut + 1);
        part[cut] = '\0';
        file_write(path, part);
        open_fails(path, ERR_CORRUPT, "damaged");
        free(part);
    }
    free(text);
    /* A good pair of another kind. */
    EVP_PKEY *other = EVP_EC_gen("P-256");
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_int_equal(PEM_write_PKCS8PrivateKey(f, other, NULL, NULL, 0, NULL, NULL), 1);
    assert_int_equal(PEM_write_PUBKEY(f, other), 1);
    assert_int_equal(fclose(f), 0);
    EVP_PKEY_free(other);
    open_fails(path, ERR_CORRUPT, "Ed25519");
    assert_int_equal(unlink(path), 0);
}

/* ---- Two ends of ours */

struct end {
    struct tls tls;
    struct buf out;
    struct buf said; /* what the other end said */
    int err;         /* of the last tls_receive */
};

static struct tls_identity *ids[2];

static void end_init(struct end *e, int number, bool accepted)
{
    buf_init(&e->out, SIZE_MAX);
    buf_init(&e->said, SIZE_MAX);
    tls_init(&e->tls, ids[number], accepted, &e->out);
    e->err = ERR_AGAIN;
}

static void end_release(struct end *e)
{
    tls_release(&e->tls);
    buf_release(&e->out);
    buf_release(&e->said);
}

static void hear(struct end *e, struct bytes in)
{
    uint8_t to[TLS_RECORD_SIZE];
    size_t n = 0;
    do {
        e->err = tls_receive(&e->tls, &in, to, sizeof to, &n);
        if (e->err == OK) {
            assert_int_equal(buf_append(&e->said, to, n), OK);
        }
    } while (e->err == OK);
    assert_true(e->err != ERR_AGAIN || in.size == 0);
}

/* Hands over what each end has for the other, in pieces, until neither has more. */
static void talk(struct end *a, struct end *b, size_t piece)
{
    hear(a, bytes_of(NULL, 0));
    while ((a->out.size > 0 && b->err == ERR_AGAIN) || (b->out.size > 0 && a->err == ERR_AGAIN)) {
        struct end *from = a->out.size > 0 && b->err == ERR_AGAIN ? a : b;
        size_t n = (size_t) u64_min(from->out.size, piece);
        uint8_t *copy = xmemdup(from->out.data, n); /* so that a sanitizer sees its end */
        buf_consume(&from->out, n);
        hear(from == a ? b : a, bytes_of(copy, n));
        free(copy);
    }
}

static void start(struct end *dialler, struct end *listener, size_t piece)
{
    end_init(dialler, 0, false);
    end_init(listener, 1, true);
    assert_null(tls_key(&dialler->tls));
    talk(dialler, listener, piece);
    assert_non_null(tls_key(&dialler->tls));
    assert_non_null(tls_key(&listener->tls));
}

TEST(test_tls_both_ends_learn_the_key_and_hear_what_is_said)
{
    static uint8_t big[100000];
    for (size_t i = 0; i < sizeof big; i++) {
        big[i] = (uint8_t) (i * 7 + i / 256);
    }
    for (size_t piece = 1; piece <= 100000; piece *= 10) {
        struct end a;
        struct end b;
        start(&a, &b, piece);
        assert_memory_equal(tls_key(&a.tls), tls_identity_key(ids[1]), TLS_KEY_SIZE);
        assert_memory_equal(tls_key(&b.tls), tls_identity_key(ids[0]), TLS_KEY_SIZE);
        assert_int_equal(tls_send(&a.tls, bytes_str("hello")), OK);
        assert_int_equal(tls_send(&a.tls, bytes_of(big, sizeof big)), OK);
        assert_int_equal(tls_send(&b.tls, bytes_str("answer")), OK);
        talk(&a, &b, piece);
        assert_true(bytes_equal(buf_bytes(&a.said), bytes_str("answer")));
        assert_int_equal(b.said.size, 5 + sizeof big);
        assert_memory_equal(b.said.data, "hello", 5);
        assert_memory_equal(b.said.data + 5, big, sizeof big);
        end_release(&a);
        end_release(&b);
    }
}

TEST(test_tls_small_pieces_of_a_record_can_be_taken)
{
    struct end a;
    struct end b;
    start(&a, &b, SIZE_MAX);
    assert_int_equal(tls_send(&a.tls, bytes_str("0123456789")), OK);
    struct bytes in = buf_bytes(&a.out);
    char got[11] = "";
    for (size_t n = 0, at = 0; at < 10; at += n) {
        assert_int_equal(tls_receive(&b.tls, &in, (uint8_t *) got + at, 3, &n), OK);
        assert_true(n >= 1 && n <= 3);
    }
    assert_string_equal(got, "0123456789");
    size_t n = 0;
    assert_int_equal(tls_receive(&b.tls, &in, (uint8_t *) got, 3, &n), ERR_AGAIN);
    end_release(&a);
    end_release(&b);
}

TEST(test_tls_key_of_the_stream_is_renewed_in_time_and_not_before)
{
    for (int early = 0; early < 2; early++) {
        struct end a;
        struct end b;
        start(&a, &b, SIZE_MAX);
        assert_int_equal(tls_send(&a.tls, bytes_str("x")), OK);
        size_t record = a.out.size;
        a.tls.records = TLS_KEY_RECORDS_MAX;
        b.tls.received = early == 0 ? TLS_KEY_RECORDS_MAX - 1 : 1000;
        assert_int_equal(tls_send(&a.tls, bytes_str("y")), OK);
        assert_true(a.out.size > 2 * record); /* one more record says that the key changes */
        assert_int_equal(tls_send(&a.tls, bytes_str("z")), OK);
        talk(&a, &b, SIZE_MAX);
        assert_true(bytes_equal(buf_bytes(&b.said), bytes_str(early == 0 ? "xyz" : "x")));
        assert_int_equal(b.err, early == 0 ? ERR_AGAIN : ERR_MALFORMED);
        end_release(&a);
        end_release(&b);
    }
}

/* ---- Damage */

TEST(test_tls_flipped_and_cut_records_say_nothing)
{
    for (size_t bit = 0; bit < 40 * 8; bit++) {
        struct end a;
        struct end b;
        start(&a, &b, SIZE_MAX);
        assert_int_equal(tls_send(&a.tls, bytes_str("some text")), OK);
        assert_true(a.out.size < 40);
        if (bit / 8 < a.out.size) {
            a.out.data[bit / 8] ^= (uint8_t) (1 << bit % 8);
            hear(&b, buf_bytes(&a.out));
            assert_true(b.err == ERR_MALFORMED || (b.err == ERR_AGAIN && bit / 8 < 5));
            assert_true(b.err != ERR_MALFORMED || tls_reason(&b.tls)[0] != '\0');
        } else {
            hear(&b, bytes_of(a.out.data, bit % a.out.size));
            assert_int_equal(b.err, ERR_AGAIN);
        }
        assert_int_equal(b.said.size, 0);
        end_release(&a);
        end_release(&b);
    }
}

/* A node that is not done with the handshake, or knows the right key: a byte of a record's head may
 * differ without a difference. */
static bool not_fooled(const struct end *e, int other)
{
    const uint8_t *key = tls_key(&e->tls);
    return key == NULL || memcmp(key, tls_identity_key(ids[other]), TLS_KEY_SIZE) == 0;
}

TEST(test_tls_damaged_handshake_gives_no_other_key)
{
    uint32_t failed = 0;
    size_t at = 0;
    for (size_t total = 1; at < total; at++) {
        struct end a;
        struct end b;
        end_init(&a, 0, false);
        end_init(&b, 1, true);
        hear(&a, bytes_of(NULL, 0));
        size_t first = a.out.size;
        if (at < first) {
            a.out.data[at] ^= 0x11;
        }
        hear(&b, buf_bytes(&a.out));
        buf_clear(&a.out);
        if (at >= first) {
            total = first + b.out.size;
            b.out.data[at - first] ^= 0x11;
        } else {
            total = first + 1;
        }
        talk(&a, &b, SIZE_MAX);
        assert_true(not_fooled(&a, 1) && not_fooled(&b, 0));
        failed += tls_key(&b.tls) == NULL ? 1 : 0;
        end_release(&a);
        end_release(&b);
    }
    assert_true(at > 500 && failed > at - 10);
}

TEST(test_tls_who_does_not_speak_it_is_told_apart)
{
    static const struct bytes talk_of[] = {
        {(const uint8_t *) "GET / HTTP/1.1\r\n\r\n", 18},
        {(const uint8_t *) "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24},
        {(const uint8_t *) "\x1e\0\0\0abcd........", 16}, /* a frame of older versions */
    };
    for (size_t i = 0; i < ARRAY_SIZE(talk_of) * 2; i++) {
        struct end e;
        end_init(&e, 0, i % 2 == 0);
        hear(&e, bytes_of(talk_of[i / 2].data, 4));
        assert_int_equal(e.err, ERR_AGAIN);
        hear(&e, bytes_of(talk_of[i / 2].data + 4, talk_of[i / 2].size - 4));
        assert_int_equal(e.err, ERR_MALFORMED);
        assert_non_null(strstr(tls_reason(&e.tls), "does not speak TLS"));
        assert_int_equal(tls_receive(&e.tls, &(struct bytes){NULL, 0}, NULL, 0, NULL),
                         ERR_MALFORMED);
        end_release(&e);
    }
}

/* ---- Ends that are no nodes */

struct stranger {
    int version_max;
    const char *curve; /* of its key; NULL: it shows none */
    const char *end;   /* of its certificate */
};

static SSL_CTX *stranger_context(const struct stranger *options)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    assert_int_equal(SSL_CTX_set_max_proto_version(ctx, options->version_max), 1);
    if (options->curve == NULL) {
        return ctx;
    }
    EVP_PKEY *key = strcmp(options->curve, "ED25519") == 0
                        ? EVP_PKEY_Q_keygen(NULL, NULL, "ED25519")
                        : EVP_EC_gen(options->curve);
    X509 *x = X509_new();
    assert_non_null(key);
    assert_int_equal(ASN1_TIME_set_string(X509_getm_notBefore(x), "19900101000000Z"), 1);
    assert_int_equal(ASN1_TIME_set_string(X509_getm_notAfter(x), options->end), 1);
    assert_int_equal(X509_set_pubkey(x, key), 1);
    assert_true(X509_sign(x, key, strcmp(options->curve, "ED25519") == 0 ? NULL : EVP_sha256()) >
                0);
    assert_int_equal(SSL_CTX_use_certificate(ctx, x), 1);
    assert_int_equal(SSL_CTX_use_PrivateKey(ctx, key), 1);
    X509_free(x);
    EVP_PKEY_free(key);
    return ctx;
}

/* What becomes of a node that such a stranger dials. */
static void meet_stranger(const struct stranger *options, struct end *node)
{
    SSL_CTX *ctx = stranger_context(options);
    SSL *ssl = SSL_new(ctx);
    BIO *to = BIO_new(BIO_s_mem());
    BIO *from = BIO_new(BIO_s_mem());
    SSL_set_bio(ssl, from, to);
    SSL_set_connect_state(ssl);
    end_init(node, 1, true);
    for (int round = 0; round < 4; round++) {
        char data[65536];
        (void) SSL_do_handshake(ssl); /* fails where the node has refused */
        int n = BIO_read(to, data, sizeof data);
        if (n > 0) {
            hear(node, bytes_of(data, (size_t) n));
        }
        assert_int_equal(BIO_write(from, node->out.data, (int) node->out.size), node->out.size);
        buf_clear(&node->out);
    }
    SSL_free(ssl);
    SSL_CTX_free(ctx);
}

TEST(test_tls_strangers_are_refused_with_a_reason)
{
    static const struct {
        struct stranger stranger;
        const char *word; /* NULL: welcome */
    } cases[] = {
        {{TLS1_3_VERSION, "ED25519", "99991231235959Z"}, NULL},
        {{TLS1_3_VERSION, "ED25519", "19910101000000Z"}, NULL}, /* dates say nothing */
        {{TLS1_3_VERSION, NULL, NULL}, "presents no node key"},
        {{TLS1_3_VERSION, "P-256", "99991231235959Z"}, "presents no node key"},
        {{TLS1_2_VERSION, "ED25519", "99991231235959Z"}, "old TLS"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct end node;
        meet_stranger(&cases[i].stranger, &node);
        assert_int_equal(node.err, cases[i].word == NULL ? ERR_AGAIN : ERR_MALFORMED);
        assert_int_equal(tls_key(&node.tls) != NULL, cases[i].word == NULL);
        if (cases[i].word != NULL) {
            assert_non_null(strstr(tls_reason(&node.tls), cases[i].word));
        }
        end_release(&node);
    }
}

/* ---- Memory */

static size_t held;
static size_t held_most;

static void held_add(size_t more, size_t less)
{
    held += more - less;
    held_most = held > held_most ? held : held_most;
}

static void *count_malloc(size_t size, const char *file, int line)
{
    (void) file;
    (void) line;
    size_t *p = malloc(size + 16);
    if (p == NULL) {
        return NULL;
    }
    *p = size;
    held_add(size, 0);
    return (char *) p + 16;
}

static void count_free(void *p, const char *file, int line)
{
    (void) file;
    (void) line;
    if (p != NULL) {
        size_t *start_of = (size_t *) (void *) ((char *) p - 16);
        held_add(0, *start_of);
        free(start_of);
    }
}

static void *count_realloc(void *p, size_t size, const char *file, int line)
{
    void *q = count_malloc(size, file, line);
    if (p != NULL && q != NULL) {
        size_t old = *(size_t *) (void *) ((char *) p - 16);
        memcpy(q, p, old < size ? old : size);
    }
    count_free(p, file, line);
    return q;
}

TEST(test_tls_strangers_hold_little_whatever_they_announce)
{
    enum { LITTLE = 80000 };
    /* A first message of 128 kB, of which the head is there. */
    static const uint8_t announced[] = {22, 3, 1, 0x40, 0, 1, 2, 0, 0, 3, 3};
    struct end a;
    struct end b;
    start(&a, &b, SIZE_MAX); /* what OpenSSL keeps for all */
    end_release(&a);
    end_release(&b);
    const size_t none = held;
    end_init(&a, 0, false);
    hear(&a, bytes_of(NULL, 0));
    const size_t before = held;
    held_most = held;
    end_init(&b, 1, true);
    hear(&b, bytes_of(announced, sizeof announced));
    assert_int_equal(b.err, ERR_MALFORMED);
    end_release(&b);
    assert_int_equal(held, before);
    end_init(&b, 1, true);
    hear(&b, buf_bytes(&a.out));
    assert_int_equal(b.err, ERR_AGAIN);
    assert_true(held_most - before < LITTLE);
    buf_clear(&a.out);
    talk(&a, &b, SIZE_MAX);
    assert_non_null(tls_key(&b.tls));
    end_release(&a);
    assert_true(held - none < LITTLE);
    end_release(&b);
}

static bool counts_memory;

/* OpenSSL takes its first memory in tls_ignore_openssl_cnf, a constructor without a priority. */
__attribute__((constructor(101))) static void count_memory(void)
{
    counts_memory = CRYPTO_set_mem_functions(count_malloc, count_realloc, count_free) == 1;
}

static int group_setup(void **state)
{
    (void) state;
    if (!counts_memory || mkdtemp(folder) == NULL) {
        return -1;
    }
    ids[0] = identity_new("0");
    ids[1] = identity_new("1");
    return 0;
}

static int group_teardown(void **state)
{
    (void) state;
    tls_identity_free(ids[0]);
    tls_identity_free(ids[1]);
    return rmdir(folder);
}

TEST_GROUP(group_setup, group_teardown)
