/*
 * client_tls.h - a client's certificate and CA, which follow their files.
 *
 * Each new connection reads the files again. While they are missing, half replaced or not valid,
 * the client keeps what it has. A pipe is read only once.
 */
#ifndef SYNOD_TOOLS_CLIENT_CLIENT_TLS_H
#define SYNOD_TOOLS_CLIENT_CLIENT_TLS_H

#include "net/tls/tls_channel.h"

struct client_tls {
    struct tls_files files; /* The paths are borrowed. */
    int64_t (*wall_s)(void);
    /* Reports once why the new files are unusable. It may be NULL. */
    void (*on_unusable)(struct bytes reason);
    struct tls_context *context; /* It is owned, and NULL until the files have been read. */
    uint64_t files_hash;         /* The hash of the contents that `context` was made from. */
    uint64_t reason_hash;        /* The hash of the reason that was last reported, or 0. */
};

/* Makes the first context, from `twin` if that has one, and otherwise from the files. `twin` may be
 * NULL. Errors: ERR_INVALID (`error` gets a line). */
MUST_USE int client_tls_open(struct client_tls *t, const struct client_tls *twin,
                             struct buf *error);

/* Returns the context for a new connection, which is valid until the next call. It blocks. */
const struct tls_context *client_tls_refresh(struct client_tls *t);

#endif
