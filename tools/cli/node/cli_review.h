/*
 * cli_review.h - `synod serve --check`: what differs or will hurt, in words; private to tools/cli/.
 *
 * cli_review.c looks at the file and at this machine, cli_review_nodes.c at the nodes that answer.
 * They only read, and need neither a login nor a quorum. Both block.
 */
#ifndef SYNOD_TOOLS_CLI_NODE_CLI_REVIEW_H
#define SYNOD_TOOLS_CLI_NODE_CLI_REVIEW_H

#include "tools/cli/cli_internal.h"
#include "kv/why/findings.h"
#include "kv/why/why_certificates.h"

struct config_member;

/* The caller sets the first five, which are borrowed, and the arena of the findings. */
struct server_options;

struct review {
    struct cli *cli;
    const struct config *config;
    const struct memory_request *memory;
    const char *data_dir;      /* NULL unless the user has chosen a node */
    const char *listen_peer;   /* HOST:PORT, or "" */
    const char *listen_client; /* a list of URLs, or "" */
    bool needs_users;          /* the nodes start only if their data has users on */
    struct findings findings;
};

/* Whether the member could serve with these files. Gives an exit code, and says why if not. */
int review_tls(struct review *r, const struct config_member *m, const struct server_options *o);

/* Warns of the certificates that expire soon. */
void review_expiry(struct review *r, const char *who, const struct Api__CertificateExpiry *expiry);

/* Returns a warning if the file sets a storage.log that the log in the data directory is not on,
 * and otherwise NULL. The text lives as long as the command. */
const char *review_log_store(struct cli *cli, const struct config *c, const char *dir);

/* Does all the rest, and prints the findings. `tls`: the files of a node. Gives the exit code. */
int review_run(struct review *r, const struct tls_files *tls);

/* The part of that which asks the nodes. It prints the lines that sum their answers up. */
int review_nodes(struct review *r, const struct tls_files *tls);

#endif
