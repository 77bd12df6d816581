/*
 * server_tls.c - see server_tls.h.
 *
 * The thread compares contents. So it does not matter how a file changes: in place, by a rename, or
 * by a symbolic link somewhere in its path. New contents count when two looks in a row find them,
 * because certificate and key seldom change at the same moment.
 */
#include "kv/server/server_tls.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "kv/server/server.h"
#include "net/metrics.h"
#include "proto/wire_peer.h"

enum {
    LOOK_NS = 500 * 1000 * 1000,
    DAY_S = 24 * 3600,
    LINES_MAX = 16, /* about clients, in LINES_S */
    LINES_S = 60,
    PROOFS_MARGIN = 32, /* bytes for the head of the second proof, and for signatures that vary */
};

struct server_tls {
    struct tls_files files; /* own copies: a thread that hangs outlives the caller */
    enum tls_role role;
    struct tls_policy policy; /* with its own copy of the suites */
    bool for_peers;
    pthread_t thread;

    uv_mutex_t mutex; /* of the next nine */
    uv_cond_t wake;
    struct tls_files moved; /* the thread makes them its `files` */
    struct tls_context *context;
    uint64_t reloads;
    bool renewed; /* the context is newer than `proof` */
    bool refused; /* the files are of no use */
    bool pending; /* the files of the last move are neither in use nor refused yet */
    bool reading;
    bool stopping;

    /* The thread's. Contents, by their hash. */
    uint64_t used;
    uint64_t seen;
    uint64_t blamed;
    int64_t warn_s; /* not before */

    /* The loop's. */
    struct buf proof; /* kept, because strangers could make the node sign all day */
    struct buf client_proof;
    uint8_t proof_key[TLS_KEY_SIZE];
    uint64_t failures;
    uint64_t left_out; /* since the last line */
    struct {
        uint64_t hash;
        uint64_t until_s;
    } lines[LINES_MAX];
};

static int64_t now_s(void)
{
    return (int64_t) (server_wall_us() / 1000000);
}

/* ---- The files */

/* Gives the hash of what the files hold, or of why they cannot be read: then `error` has a line. */
static uint64_t read_files(const struct server_tls *t, struct tls_texts *texts, struct buf *error)
{
    ERR_IGNORE(tls_texts_read(texts, &t->files, error));
    /* The seed tells an empty list, which gets a warning, from no list. */
    uint64_t hash = hash64_bytes(t->files.crl != NULL, buf_bytes(error));
    hash = hash64_bytes(hash, buf_bytes(&texts->cert));
    hash = hash64_bytes(hash, buf_bytes(&texts->key));
    hash = hash64_bytes(hash, buf_bytes(&texts->crl));
    hash = hash64_bytes(hash, buf_bytes(&texts->client_cert));
    hash = hash64_bytes(hash, buf_bytes(&texts->client_key));
    return hash64_bytes(hash, buf_bytes(&texts->ca));
}

/* Errors, with a line in `error`: ERR_INVALID. The caller frees *context even then. */
static int context_make(const struct server_tls *t, const struct tls_texts *texts,
                        struct tls_context **context, struct buf *error)
{
    int err = error->size > 0 ? ERR_INVALID : tls_context_new(texts, t->role, context, error);
    err = err != OK ? err : tls_context_restrict(*context, &t->policy, error);
    if (err == OK && t->for_peers) { /* a trial, so that a later proof cannot fail */
        const uint8_t key[TLS_KEY_SIZE] = {0};
        struct buf proof;
        buf_init(&proof, TLS_PROOF_MAX);
        err = tls_proof_make(*context, key, &proof, error);
        const size_t first = proof.size;
        err = err != OK ? err : tls_proof_make_client(*context, key, &proof, error);
        if (err == OK && proof.size > 0 && first + proof.size + PROOFS_MARGIN > TLS_PROOF_MAX) {
            err = TEXT_FAIL(error, ERR_INVALID,
                            "the two peer certificates and their chains must fit into %d bytes; "
                            "leave out the CA's own certificate",
                            TLS_PROOF_MAX);
        }
        buf_release(&proof);
    }
    return err;
}

/* A refused one is tried again with each look: it may only be early. */
static void reload(struct server_tls *t, const struct tls_texts *texts, struct buf *error)
{
    struct tls_context *next = NULL;
    const char *whose = t->for_peers ? " for peers" : "";
    int err = context_make(t, texts, &next, error);
    err = err != OK ? err : tls_context_check_renewal(next, now_s(), t->context, error);
    struct tls_context *unused = err == OK ? t->context : next;
    uv_mutex_lock(&t->mutex);
    t->context = err == OK ? next : t->context;
    t->renewed = t->renewed || err == OK;
    t->refused = err != OK;
    t->reloads += err == OK;
    uv_mutex_unlock(&t->mutex);
    tls_context_free(unused);
    if (err == OK) {
        t->used = t->seen;
        t->warn_s = 0;
        DIAG_INFO("the TLS files%s have changed: new connections get the certificate that is valid "
                  "until %s",
                  whose, tls_context_expiry(t->context).text);
    } else if (t->blamed != t->seen) {
        DIAG_WARN("the TLS files%s have changed, but this node keeps the old ones: %.*s", whose,
                  (int) error->size, (const char *) error->data);
    }
    t->blamed = t->seen;
}

/* Once a day, and when it happens. */
static void warn_of_dates(struct server_tls *t, struct buf *error)
{
    const struct tls_date end = tls_context_expiry(t->context);
    int64_t now = now_s();
    if (now < t->warn_s) {
        return;
    }
    buf_clear(error);
    const char *second = t->files.client_cert == NULL ? "" : t->files.client_cert;
    const char *between = second[0] == '\0' ? "" : " or ";
    if (tls_context_check_dates(t->context, now, error) != OK) {
        DIAG_WARN("%s will refuse %s%s%s: %.*s", t->for_peers ? "peers" : "clients", t->files.cert,
                  between, second, (int) error->size, (const char *) error->data);
    } else if (end.s - now < SERVER_TLS_WARN_S) {
        DIAG_WARN("%s%s%s expires at %s; renew it ('synod cert --renew')", t->files.cert, between,
                  second, end.text);
    }
    t->warn_s = now < end.s && end.s < now + DAY_S ? end.s : now + DAY_S;
}

static char *copy_or_null(const char *text)
{
    return text == NULL ? NULL : xstrdup(text);
}

static struct tls_files files_copy(const struct tls_files *files)
{
    return (struct tls_files){.cert = xstrdup(files->cert),
                              .key = xstrdup(files->key),
                              .ca = copy_or_null(files->ca),
                              .crl = copy_or_null(files->crl),
                              .client_cert = copy_or_null(files->client_cert),
                              .client_key = copy_or_null(files->client_key)};
}

static void files_replace(struct tls_files *files, struct tls_files next)
{
    free((char *) (uintptr_t) files->cert);
    free((char *) (uintptr_t) files->key);
    free((char *) (uintptr_t) files->ca);
    free((char *) (uintptr_t) files->crl);
    free((char *) (uintptr_t) files->client_cert);
    free((char *) (uintptr_t) files->client_key);
    *files = next;
}

static void destroy(struct server_tls *t)
{
    uv_cond_destroy(&t->wake);
    uv_mutex_destroy(&t->mutex);
    files_replace(&t->files, (struct tls_files){0});
    files_replace(&t->moved, (struct tls_files){0});
    free((char *) (uintptr_t) t->policy.suites);
    buf_release(&t->proof);
    buf_release(&t->client_proof);
    free(t);
}

/* Waits for the next look. False: the node stops. */
static bool begin_reading(struct server_tls *t)
{
    uv_mutex_lock(&t->mutex);
    if (!t->stopping) {
        (void) uv_cond_timedwait(&t->wake, &t->mutex, LOOK_NS); /* early is no harm */
    }
    bool reading = t->reading = !t->stopping;
    if (reading && t->moved.cert != NULL) {
        files_replace(&t->files, t->moved);
        t->moved = (struct tls_files){0};
        t->blamed = 0; /* Each reload that fails logs its reason. */
    }
    uv_mutex_unlock(&t->mutex);
    return reading;
}

static void *follow(void *arg)
{
    struct server_tls *t = arg;
    struct buf error;
    bool left = false; /* alone, by server_tls_free */
    buf_init(&error, DIAG_TEXT_MAX);
    warn_of_dates(t, &error);
    while (!left && begin_reading(t)) {
        struct tls_texts texts;
        buf_clear(&error);
        uint64_t hash = read_files(t, &texts, &error);
        uv_mutex_lock(&t->mutex);
        t->reading = false;
        t->refused = t->refused && hash != t->used;
        left = t->stopping;
        uv_mutex_unlock(&t->mutex);
        if (!left && hash == t->seen && hash != t->used) {
            reload(t, &texts, &error);
        }
        if (!left) {
            warn_of_dates(t, &error);
            uv_mutex_lock(&t->mutex);
            const bool judged = hash == t->seen || hash == t->used;
            t->pending = t->pending && (t->moved.cert != NULL || !judged);
            uv_mutex_unlock(&t->mutex);
        }
        t->seen = hash;
        t->blamed = hash == t->used ? 0 : t->blamed;
        tls_texts_release(&texts);
    }
    buf_release(&error);
    if (left) {
        destroy(t);
    }
    return NULL;
}

int server_tls_new(const struct server_tls_options *options, struct server_tls **ret_tls,
                   struct error *error)
{
    struct server_tls *t = xcalloc(1, sizeof *t);
    int err = OK;
    ASSERT(uv_mutex_init(&t->mutex) == 0);
    ASSERT(uv_cond_init(&t->wake) == 0);
    t->for_peers = options->for_peers;
    buf_init(&t->proof, TLS_PROOF_MAX);
    buf_init(&t->client_proof, TLS_PROOF_MAX);
    if (options->files.cert != NULL) {
        struct tls_texts texts;
        struct buf line;
        t->files = files_copy(&options->files);
        t->role = options->role;
        t->policy = options->policy;
        t->policy.suites = copy_or_null(t->policy.suites);
        buf_init(&line, ERROR_TEXT_SIZE);
        t->used = read_files(t, &texts, &line);
        err = context_make(t, &texts, &t->context, &line);
        if (err != OK) {
            error_add(error, err, "%.*s", (int) line.size, (const char *) line.data);
        }
        buf_release(&line);
        tls_texts_release(&texts);
    }
    if (err == OK && t->context != NULL && pthread_create(&t->thread, NULL, follow, t) != 0) {
        err = FAIL_ADVISE(error, ERR_IO, CAUSE("cannot start a thread"),
                          ADVICE("raise the thread limit (ulimit -u)"));
    }
    if (err != OK) {
        tls_context_free(t->context);
        destroy(t);
        return err;
    }
    *ret_tls = t;
    return OK;
}

void server_tls_free(struct server_tls *t)
{
    if (t == NULL) {
        return;
    }
    const pthread_t thread = t->thread;
    uv_mutex_lock(&t->mutex);
    t->stopping = true;
    bool reading = t->reading;
    if (reading) {
        tls_context_free(t->context); /* the rest is the thread's, if its read ever ends */
    }
    uv_cond_signal(&t->wake);
    uv_mutex_unlock(&t->mutex);
    if (reading) {
        (void) pthread_detach(thread); /* these two never fail for a thread of ours */
        return;
    }
    if (t->files.cert != NULL) {
        (void) pthread_join(thread, NULL);
    }
    tls_context_free(t->context);
    destroy(t);
}

void server_tls_move(struct server_tls *t, const struct tls_files *files)
{
    if (files->cert != NULL) {
        uv_mutex_lock(&t->mutex);
        files_replace(&t->moved, files_copy(files));
        t->pending = true;
        uv_mutex_unlock(&t->mutex);
    }
}

struct server_tls_state server_tls_state(struct server_tls *t)
{
    uv_mutex_lock(&t->mutex);
    const struct server_tls_state state = {.pending = t->pending, .refused = t->refused};
    uv_mutex_unlock(&t->mutex);
    return state;
}

/* ---- Clients */

struct tls_channel *server_tls_accept(struct server_tls *t)
{
    uv_mutex_lock(&t->mutex);
    struct tls_channel *channel = t->context == NULL ? NULL : tls_channel_new(t->context, NULL);
    uv_mutex_unlock(&t->mutex);
    return channel;
}

void server_tls_failed(struct server_tls *t, const char *host, const char *reason)
{
    uint64_t hash = hash64_bytes(hash64_bytes(0, bytes_str(host)), bytes_str(reason));
    uint64_t now = uv_hrtime() / 1000000000;
    size_t place = LINES_MAX;
    bool said = false;
    t->failures++;
    for (size_t i = 0; i < LINES_MAX; i++) {
        place = t->lines[i].until_s <= now ? i : place;
        said = said || (t->lines[i].until_s > now && t->lines[i].hash == hash);
    }
    if (said || place == LINES_MAX) {
        t->left_out++;
        return;
    }
    t->lines[place].hash = hash;
    t->lines[place].until_s = now + LINES_S;
    if (t->left_out == 0) {
        DIAG_WARN("client %s: %s", host, reason);
    } else {
        DIAG_WARN("client %s: %s (%" PRIu64 " earlier TLS failures were not logged)", host, reason,
                  t->left_out);
    }
    t->left_out = 0;
}

/* ---- Peers */

void server_tls_prove(struct server_tls *t, const uint8_t key[TLS_KEY_SIZE], bool dials,
                      struct peer_hello *hello)
{
    uv_mutex_lock(&t->mutex);
    if (t->context != NULL && (t->renewed || memcmp(t->proof_key, key, TLS_KEY_SIZE) != 0)) {
        t->renewed = tls_proof_make(t->context, key, &t->proof, NULL) != OK ||
                     tls_proof_make_client(t->context, key, &t->client_proof, NULL) != OK;
        memcpy(t->proof_key, key, TLS_KEY_SIZE);
    }
    uv_mutex_unlock(&t->mutex);
    hello->certificate = buf_bytes(&t->proof);
    hello->client_certificate = dials ? buf_bytes(&t->client_proof) : bytes_of(NULL, 0);
}

int server_tls_check(struct server_tls *t, const uint8_t key[TLS_KEY_SIZE], struct bytes proof,
                     const struct tls_demands *demands, struct buf *why)
{
    uv_mutex_lock(&t->mutex);
    int err = tls_proof_check(t->context, key, proof, demands, why);
    uv_mutex_unlock(&t->mutex);
    return err;
}

bool server_tls_would_pass(struct server_tls *t, struct bytes proof, const char *hosts)
{
    uv_mutex_lock(&t->mutex);
    const bool passes = tls_proof_would_pass(t->context, proof, hosts);
    uv_mutex_unlock(&t->mutex);
    return passes;
}

/* ---- Open connections after a reload */

uint64_t server_tls_reloads(struct server_tls *t)
{
    uv_mutex_lock(&t->mutex);
    const uint64_t reloads = t->reloads;
    uv_mutex_unlock(&t->mutex);
    return reloads;
}

bool server_tls_client_withdrawn(struct server_tls *t, const struct tls_channel *channel)
{
    uv_mutex_lock(&t->mutex);
    const bool withdrawn = tls_channel_withdrawn(channel, t->context);
    uv_mutex_unlock(&t->mutex);
    return withdrawn;
}

bool server_tls_peer_withdrawn(struct server_tls *t, struct bytes proof, bool client)
{
    uv_mutex_lock(&t->mutex);
    const bool withdrawn = tls_proof_withdrawn(t->context, proof, client);
    uv_mutex_unlock(&t->mutex);
    return withdrawn;
}

/* ---- Metrics */

int64_t server_tls_expiry_s(struct server_tls *t)
{
    uv_mutex_lock(&t->mutex);
    int64_t s = t->context == NULL ? 0 : tls_context_expiry(t->context).s;
    uv_mutex_unlock(&t->mutex);
    return s;
}

int64_t server_tls_ca_expiry_s(struct server_tls *t)
{
    uv_mutex_lock(&t->mutex);
    int64_t s = t->context == NULL ? 0 : tls_context_ca_expiry_s(t->context);
    uv_mutex_unlock(&t->mutex);
    return s;
}

void server_tls_metrics(struct server_tls *t, struct buf *out)
{
    int64_t expiry_s = server_tls_expiry_s(t);
    uv_mutex_lock(&t->mutex);
    bool on = t->context != NULL;
    const struct metric metrics[] = {
        {"synod_tls_failures_total", COUNTER,
         "Client connections that failed in TLS, or where only one side used TLS.", t->failures},
        {"synod_tls_certificate_expiry_seconds", GAUGE,
         "Expiry time of the client port's certificate, in seconds since the Unix epoch.",
         (uint64_t) expiry_s},
        {"synod_tls_files_refused", GAUGE,
         "1 while the TLS files are unusable, and the node serves with earlier ones.", t->refused},
    };
    const struct metric peer_metrics[] = {
        {"synod_tls_peer_certificate_expiry_seconds", GAUGE,
         "Expiry time of the peer certificate, in seconds since the Unix epoch.",
         (uint64_t) expiry_s},
        {"synod_tls_peer_files_refused", GAUGE,
         "1 while the TLS files for peers are unusable, and the node uses earlier ones.",
         t->refused},
    };
    uv_mutex_unlock(&t->mutex);
    if (t->for_peers) {
        metrics_write(out, peer_metrics, on ? ARRAY_SIZE(peer_metrics) : 0);
    } else {
        metrics_write(out, metrics, on ? ARRAY_SIZE(metrics) : 1);
    }
    const int64_t ca_expiry_s = server_tls_ca_expiry_s(t);
    const struct metric ca_metrics[] = {
        {"synod_tls_ca_expiry_seconds", GAUGE,
         "Next expiry time of a CA in tls.ca, in seconds since the Unix epoch.",
         (uint64_t) ca_expiry_s},
        {"synod_tls_peer_ca_expiry_seconds", GAUGE,
         "Next expiry time of a CA in tls.peer_ca, in seconds since the Unix epoch.",
         (uint64_t) ca_expiry_s},
    };
    metrics_write(out, &ca_metrics[t->for_peers ? 1 : 0], ca_expiry_s > 0 ? 1 : 0);
}
