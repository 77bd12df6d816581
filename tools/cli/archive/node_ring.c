/*
 * node_ring.c - see node_ring.h.
 */
#include "tools/cli/archive/node_ring.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/diag.h"
#include "base/durable.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "kv/datadir/node_dir.h"
#include "tools/offline/archive/archive_files.h"
#include "proto/configuration.pb-c.h"
#include "proto/pb.h"

#define FILE_NAME "synod-members"
#define OLD_FILE_NAME "members" /* Release 1.1.0 used this name, but other programs may, too. */

enum { FILE_SIZE_MAX = 32 * 1024 };
enum { ASK_MS = 2000 }; /* a new member counts only once the node hears it, so it asks again */

void node_ring_init(struct node_ring *ring, struct cli *cli, struct uv_loop_s *loop)
{
    *ring = (struct node_ring) {.cli = cli, .loop = loop, .given = cli->endpoints_count};
}

void node_ring_close(struct node_ring *ring)
{
    if (ring->client != NULL) {
        client_close(ring->client);
    }
    for (uint32_t i = 0; i < CLIENT_ENDPOINTS_MAX; i++) {
        free(ring->learned[i]);
    }
    ring->cli->endpoints_count = ring->given;
}

static bool is_given(const struct node_ring *ring, const char *endpoint)
{
    for (uint32_t i = 0; i < ring->given; i++) {
        if (strcmp(cli_without_scheme(ring->cli->endpoints[i]), cli_without_scheme(endpoint)) ==
            0) {
            return true;
        }
    }
    return false;
}

int node_ring_connect(struct node_ring *ring)
{
    struct cli *cli = ring->cli;
    if (ring->client != NULL && !ring->stale) {
        return OK;
    }
    struct client_options options = cli_client_options(cli);
    options.twin = ring->client; /* Its certificates stay while their files are unusable. */
    struct client *client = NULL;
    buf_clear(&cli->error);
    int err = client_new(ring->loop, &options, &client, &cli->error);
    if (err != OK) {
        return err;
    }
    if (ring->client != NULL) {
        client_close(ring->client);
    }
    ring->client = client;
    ring->stale = false;
    ring->call = 0;
    return OK;
}

/* Replaces the learned endpoints, which are in the order of the members. */
static void replace_learned(struct node_ring *ring, char **learned, uint32_t count)
{
    struct cli *cli = ring->cli;
    char *current = xstrdup(node_ring_endpoint(ring));
    ring->stale = ring->stale || count != cli->endpoints_count;
    for (uint32_t i = ring->given; i < CLIENT_ENDPOINTS_MAX; i++) {
        if (i < count && (ring->learned[i] == NULL || strcmp(learned[i], ring->learned[i]) != 0)) {
            DIAG_INFO("the cluster has a member at %s", learned[i]);
            ring->stale = true;
        }
        free(ring->learned[i]);
        ring->learned[i] = learned[i];
        cli->endpoints[i] = learned[i];
    }
    cli->endpoints_count = count;
    ring->current = 0;
    for (uint32_t i = 0; i < count; i++) {
        ring->current = strcmp(cli->endpoints[i], current) == 0 ? i : ring->current;
    }
    free(current);
}

/* Writes the first line of the file. With other flags, cli_trusts might decide differently. */
static void write_flags(const struct node_ring *ring, struct buf *out)
{
    const struct cli *cli = ring->cli;
    for (uint32_t i = 0; i < ring->given; i++) {
        text_add(out, "%s ", cli->endpoints[i]);
    }
    text_add(out, "password=%d tls=%d\n", cli->login.user[0] != '\0',
             client_speaks_tls(&cli->tls, cli->endpoints[0]));
}

static void remember(struct node_ring *ring)
{
    const struct node_path path = node_dir_path(ring->dir, FILE_NAME);
    const struct node_path temporary = node_dir_path(ring->dir, ARCHIVE_TEMPORARY "members");
    const struct durable_file file = {.path = path.text, .temporary = temporary.text, .mode = 0644};
    struct buf text;
    buf_init(&text, FILE_SIZE_MAX);
    write_flags(ring, &text);
    for (uint32_t i = ring->given; i < ring->cli->endpoints_count; i++) {
        text_add(&text, "%s\n", ring->learned[i]);
    }
    const bool failed = !durable_write(file, buf_bytes(&text));
    if (failed && !ring->unsaved) {
        DIAG_WARN("a restart would forget the members: cannot write %s: %s", path.text,
                  strerror(errno));
    }
    ring->unsaved = failed;
    buf_release(&text);
}

/* Whoever can write the file decides where the password goes. */
static bool is_private(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid == geteuid() &&
           (st.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

static void recall_lines(struct node_ring *ring, char *line)
{
    char *learned[CLIENT_ENDPOINTS_MAX] = {0};
    uint32_t count = ring->given;
    for (char *end; count < CLIENT_ENDPOINTS_MAX && (end = strchr(line, '\n')) != NULL;
         line = end + 1) {
        struct url url;
        const char *cause;
        *end = '\0';
        if (url_parse(bytes_str(line), &url, &cause) == OK) {
            learned[count++] = xstrdup(line);
        }
    }
    replace_learned(ring, learned, count);
}

void node_ring_recall(struct node_ring *ring, const char *dir)
{
    const char *name = node_dir_has(dir, FILE_NAME) ? FILE_NAME : OLD_FILE_NAME;
    ring->dir = dir;
    if (ring->cli->login.user[0] != '\0' && !is_private(node_dir_path(dir, name).text)) {
        return;
    }
    char *text = xcalloc(1, FILE_SIZE_MAX + 1);
    struct buf flags;
    buf_init(&flags, FILE_SIZE_MAX);
    write_flags(ring, &flags);
    const size_t size = node_dir_read(dir, name, (uint8_t *) text, FILE_SIZE_MAX);
    if (bytes_has_prefix(bytes_of(text, size), buf_bytes(&flags))) {
        recall_lines(ring, text + flags.size);
    }
    buf_release(&flags);
    free(text);
}

static void on_members(void *ctx, const struct client_result *result)
{
    struct node_ring *ring = ctx;
    struct cli *cli = ring->cli;
    const Api__ConfigurationResponse *known =
        cli_decode(cli, result, &api__configuration_response__descriptor);
    ring->call = 0;
    if (known == NULL) {
        return;
    }
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX] = {0};
    char *learned[CLIENT_ENDPOINTS_MAX] = {0};
    uint32_t count = ring->given;
    rows[ring->asked].known = known;
    /* cli->arena is never emptied, so the texts of the endpoints go into one of their own. */
    const struct arena lasting = cli->arena;
    arena_init(&cli->arena, 4096, SIZE_MAX / 2);
    for (size_t i = 0; i < known->n_members && count < CLIENT_ENDPOINTS_MAX; i++) {
        const Api__ConfigurationMember *m = known->members[i];
        const char *endpoint = cli_member_endpoint(cli, m, cli->endpoints[ring->asked]);
        if (endpoint != NULL && !is_given(ring, endpoint) &&
            cli_trusts(cli, rows, cli->endpoints_count, m->id, endpoint)) {
            learned[count++] = xstrdup(endpoint);
        }
    }
    arena_release(&cli->arena);
    cli->arena = lasting;
    replace_learned(ring, learned, count);
    if (ring->stale || ring->unsaved) {
        remember(ring);
    }
}

void node_ring_learn(struct node_ring *ring, uint32_t configuration)
{
    const uint64_t now_ms = cli_now_ms();
    if (ring->call != 0 || ring->stale ||
        (configuration == ring->configuration && now_ms < ring->asked_ms + ASK_MS)) {
        return;
    }
    Api__ConfigurationRequest local = API__CONFIGURATION_REQUEST__INIT;
    local.local = true;
    const struct client_request request = {.path = CLIENT_CONFIGURATION,
                                           .message = pb_blob(&local.base),
                                           .timeout_ms = ring->cli->timeout_ms,
                                           .endpoint = (int32_t) ring->current,
                                           .once = true,
                                           .on_done = on_members,
                                           .ctx = ring};
    ring->asked = ring->current;
    ring->asked_ms = now_ms;
    ring->configuration = configuration;
    ring->call = client_call(ring->client, &request);
    blob_unref(request.message);
}
