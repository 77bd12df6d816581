/* client_tls.c - see client_tls.h. */
#include "tools/client/client_tls.h"

#include <sys/stat.h>

#include "base/assert.h"
#include "base/hash/hash.h"

enum { REASON_MAX = 1024 };

/* Replaces the context if the files have changed. Errors: ERR_INVALID (it stays as it was). */
static int load(struct client_tls *t, struct buf *error)
{
    struct tls_texts texts;
    struct tls_context *next = NULL;
    int err = tls_texts_read(&texts, &t->files, error);
    uint64_t hash = hash64_bytes(0, buf_bytes(&texts.cert));
    hash = hash64_bytes(hash, buf_bytes(&texts.key));
    hash = hash64_bytes(hash, buf_bytes(&texts.ca));
    if (err == OK && (t->context == NULL || hash != t->files_hash)) {
        err = tls_context_new(&texts, TLS_CLIENT, &next, error);
    }
    tls_texts_release(&texts);
    if (next != NULL && t->context != NULL && t->files.cert != NULL) {
        err = tls_context_check_renewal(next, t->wall_s(), t->context, error);
    }
    if (err != OK || next == NULL) {
        tls_context_free(next);
        return err;
    }
    tls_context_free(t->context);
    t->context = next;
    t->files_hash = hash;
    return OK;
}

int client_tls_open(struct client_tls *t, const struct client_tls *twin, struct buf *error)
{
    ASSERT(t->context == NULL);
    if (twin == NULL || twin->context == NULL) {
        return load(t, error);
    }
    t->context = tls_context_copy(twin->context);
    t->files_hash = twin->files_hash;
    t->reason_hash = twin->reason_hash;
    return OK;
}

static bool is_pipe_or_device(const char *path)
{
    struct stat st;
    return path != NULL && stat(path, &st) == 0 && !S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode);
}

const struct tls_context *client_tls_refresh(struct client_tls *t)
{
    ASSERT(t->context != NULL);
    const struct tls_files *f = &t->files;
    if (is_pipe_or_device(f->cert) || is_pipe_or_device(f->key) || is_pipe_or_device(f->ca)) {
        return t->context;
    }
    struct buf reason;
    buf_init(&reason, REASON_MAX);
    const uint64_t hash = load(t, &reason) == OK ? 0 : hash64_bytes(0, buf_bytes(&reason));
    if (hash != 0 && hash != t->reason_hash && t->on_unusable != NULL) {
        t->on_unusable(buf_bytes(&reason));
    }
    t->reason_hash = hash;
    buf_release(&reason);
    return t->context;
}
