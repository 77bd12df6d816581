/*
 * cli_review.c - see cli_review.h: the findings, and those that need no running node.
 */
#include "tools/cli/node/cli_review.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/url.h"
#include "kv/config/config.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_kind.h"
#include "kv/server/access/peer_trust.h"
#include "kv/server/server.h"
#include "kv/server/server_tls.h"
#include "kv/why/why_certificates.h"
#include "net/address.h"
#include "proto/configuration.pb-c.h"

enum { TMPFS = 0x01021994 /* statfs(2) */ };

/* ---- Certificates ---- */

STATIC_ASSERT((int) WHY_CERTIFICATE_WARN_S == (int) SERVER_TLS_WARN_S, "the log warns as early");

/* Checks the files for clients, or those for peers. Errors: ERR_INVALID, with a line in cli->error.
 */
static int review_files(struct review *r, const struct config_member *m,
                        const struct server_options *o, bool peers)
{
    const struct tls_files *files = peers ? &o->peer_tls : &o->tls;
    const char *host = peers ? m->peer.host : m->client.host;
    struct buf *error = &r->cli->error;
    struct tls_context *context = NULL;
    if (files->cert == NULL) {
        return OK;
    }
    int err = tls_context_open(files, TLS_SERVER, &context, error);
    err = err != OK ? err : tls_context_restrict(context, &o->tls_policy, error);
    err = err != OK ? err
                    : tls_context_check_dates(context, (int64_t) server_wall_us() / 1000000, error);
    if (err == OK) {
        Api__CertificateExpiry expiry = API__CERTIFICATE_EXPIRY__INIT;
        *(peers ? &expiry.peer_cert_s : &expiry.cert_s) = tls_context_expiry(context).s;
        *(peers ? &expiry.peer_ca_s : &expiry.ca_s) = tls_context_ca_expiry_s(context);
        review_expiry(r, m->name, &expiry);
    }
    /* Clients may use another address, and the file names only those of the members it lists. */
    if (err == OK && !r->config->alone && m->id != 0 && !tls_context_covers(context, host)) {
        findings_add(&r->findings, peers ? FINDING_PROBLEM : FINDING_WARNING, m->name,
                     "%s is not valid for %s, its %s address; add it (--hosts in 'synod help "
                     "cert')",
                     files->cert, host, peers ? "peer" : "client");
    }
    tls_context_free(context);
    return err;
}

/* Warns if the member would demand no certificate of newcomers, because its own would not pass. */
static int review_newcomers(struct review *r, const struct config_member *m,
                            const struct server_options *o)
{
    struct tls_files files = o->tls;
    if (o->peer_tls.cert != NULL) {
        files.cert = o->peer_tls.cert;
        files.key = o->peer_tls.key;
    }
    struct tls_context *context = NULL;
    const int err = tls_context_open(&files, TLS_SERVER, &context, &r->cli->error);
    if (err != OK) {
        return err;
    }
    const uint8_t any_key[TLS_KEY_SIZE] = {0};
    const char *hosts = cli_format(r->cli, "%s,%s", m->peer.host, m->client.host);
    struct buf proof;
    buf_init(&proof, TLS_PROOF_MAX);
    if (tls_proof_make(context, any_key, &proof, NULL) != OK ||
        !tls_proof_would_pass(context, buf_bytes(&proof), hosts)) {
        findings_add(&r->findings, FINDING_WARNING, m->name,
                     "new members need no certificate, because the node's own is not one that "
                     "tls.ca has issued for its address; set tls.peer_cert, tls.peer_key and "
                     "tls.peer_ca");
    }
    buf_release(&proof);
    tls_context_free(context);
    return OK;
}

int review_tls(struct review *r, const struct config_member *m, const struct server_options *o)
{
    struct cli *cli = r->cli;
    buf_clear(&cli->error);
    int err = review_files(r, m, o, false);
    err = err != OK ? err : review_files(r, m, o, true);
    if (err == OK && m->id != 0 && peer_trust_uses_client_ca(o)) {
        err = review_newcomers(r, m, o);
    }
    const char *hint = "; --node NAME checks only one node, and --tls-dir DIR reads other files";
    return err == OK ? CLI_OK
                     : cli_fail(cli, CLI_LOCAL, "TLS of %s: %.*s%s", m->name, (int) cli->error.size,
                                (const char *) cli->error.data, r->data_dir == NULL ? hint : "");
}

/* ---- Addresses ---- */

enum reach { REACH_UNKNOWN, REACH_LOOPBACK, REACH_NETWORK, REACH_WILDCARD };

/* Where the address leads. A name that does not resolve may exist later, or where the nodes run. */
static enum reach reach_of(struct review *r, const char *who, const struct config_address *a)
{
    struct addresses found;
    char host[ADDRESS_TEXT_SIZE] = "";
    address_resolve(a->host, a->port, &found);
    if (found.count == 0) {
        findings_add(&r->findings, FINDING_WARNING, who,
                     "%s: %s; check the spelling, unless the name will be created later", a->host,
                     found.why);
        return REACH_UNKNOWN;
    }
    ERR_IGNORE(uv_ip_name((const struct sockaddr *) &found.at[0], host, sizeof host)); /* it fits */
    if (address_is_wildcard(host)) {
        return REACH_WILDCARD;
    }
    return address_is_loopback(host) ? REACH_LOOPBACK : REACH_NETWORK;
}

/* Of node.listen_peer or node.listen_client; `otherwise` if it is not set. */
static enum reach reach_of_listener(struct review *r, const char *key, const char *text,
                                    enum reach otherwise)
{
    struct address_text host;
    struct config_address a = {.host = host.text};
    return address_split(text, &host, &a.port) == OK ? reach_of(r, key, &a) : otherwise;
}

/* Returns the furthest reach of the client addresses that speak plain text. `own` is that of the
 * members' addresses, which count if node.listen_client is not set. */
static enum reach reach_of_plain_text(struct review *r, bool tls, enum reach own)
{
    const struct url_list urls = url_list_of(r->listen_client);
    enum reach furthest = urls.count == 0 && !tls ? own : REACH_UNKNOWN;
    for (const struct url *url = urls.at; url < urls.at + urls.count; url++) {
        enum reach reach = url->is_path
                               ? REACH_LOOPBACK
                               : reach_of_listener(r, "node.listen_client", url->address, own);
        furthest = !url_speaks_tls(url, tls) && reach > furthest ? reach : furthest;
    }
    return furthest;
}

/* One address of a member. `spread`: some member is reached over a network. */
static void review_address(struct review *r, const struct config_member *m, bool peer,
                           enum reach reach, bool spread)
{
    const char *host = peer ? m->peer.host : m->client.host;
    const char *key = peer ? "peer" : "client";
    bool literal = address_is_loopback(host) || strcmp(host, "localhost") == 0;
    if (reach == REACH_WILDCARD) {
        findings_add(&r->findings, FINDING_PROBLEM, m->name,
                     "others connect to the %s address, and %s would point them at themselves; "
                     "write the machine's own address or name, and put %s into node.listen_%s",
                     key, host, host, key);
    } else if (reach == REACH_LOOPBACK && spread && literal) {
        findings_add(
            &r->findings, peer ? FINDING_PROBLEM : FINDING_WARNING, m->name,
            "the %s address is on loopback, where other machines cannot reach it; write the "
            "machine's own address or name",
            key);
    } else if (reach == REACH_LOOPBACK && spread &&
               (peer ? r->listen_peer : r->listen_client)[0] == '\0') {
        findings_add(&r->findings, FINDING_WARNING, m->name,
                     "%s resolves to loopback here, so other machines could not reach a node that "
                     "listens there; correct /etc/hosts, or set node.listen_peer and "
                     "node.listen_client",
                     host);
    }
}

static void review_addresses(struct review *r, bool tls)
{
    const struct config *c = r->config;
    const struct config_member *members = c->cluster.members;
    uint32_t count = c->cluster.members_count;
    enum reach *peers = arena_alloc(&r->cli->arena, 2 * sizeof *peers * count);
    enum reach *clients = peers + count;
    enum reach listens = REACH_UNKNOWN; /* the furthest, of clients */
    bool spread = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct config_member *m = &members[i];
        peers[i] = reach_of(r, m->name, &m->peer);
        clients[i] =
            strcmp(m->client.host, m->peer.host) == 0 ? peers[i] : reach_of(r, m->name, &m->client);
        spread = spread || peers[i] == REACH_NETWORK;
        listens = clients[i] > listens ? clients[i] : listens;
    }
    for (uint32_t i = 0; i < count; i++) {
        review_address(r, &members[i], true, peers[i], spread);
        review_address(r, &members[i], false, clients[i], spread);
        for (uint32_t k = 0; k < count && peers[i] == REACH_NETWORK; k++) {
            if (k != i && strcmp(members[i].peer.host, members[k].peer.host) == 0) {
                findings_add(&r->findings, FINDING_WARNING, members[i].name,
                             "they share the machine %s, and fail together; give each its own",
                             members[i].peer.host);
            }
        }
    }
    (void) reach_of_listener(r, "node.listen_peer", r->listen_peer, REACH_UNKNOWN); /* it warns */
    if (reach_of_plain_text(r, tls, listens) >= REACH_NETWORK) {
        findings_add(&r->findings, FINDING_WARNING, c->file,
                     "clients use plain text beyond loopback, so others on the network can read "
                     "and change their traffic; see 'synod help cert', then set tls.cert or give "
                     "--tls-dir");
    }
}

/* ---- Settings ---- */

static void review_settings(struct review *r)
{
    const struct config *c = r->config;
    uint32_t count = c->cluster.members_count;
    const struct {
        bool holds;
        enum severity severity;
        const char *text;
    } rules[] = {
        {count == 2, FINDING_WARNING,
         "2 members tolerate no failure: the cluster stops if either fails; list 3"},
        {count > 2 && count % 2 == 0, FINDING_WARNING,
         "an even number of members tolerates no more failures than one member fewer; list an odd "
         "number"},
        {!store_persists(store_by_name(c->storage.log)), FINDING_PROBLEM,
         "storage.log is memory, so a node that stops loses acknowledged writes; delete that line"},
        {!store_persists(store_by_name(c->storage.state)), FINDING_PROBLEM,
         "storage.state is memory, so a node that stops loses its keys; delete that line"},
        {!c->storage.reserve, FINDING_WARNING,
         "storage.reserve is false, so all nodes may fill their disks and stop together; delete "
         "that line"},
        {c->storage.scrub_bytes_per_second == 0, FINDING_WARNING,
         "storage.scrub_bytes_per_second is 0, so disk corruption is detected only when the data "
         "is needed; delete that line"},
        {!c->consensus.pre_vote || !c->consensus.check_quorum || !c->consensus.quorum_connected,
         FINDING_WARNING,
         "consensus.pre_vote, check_quorum or quorum_connected is false, so one node with a bad "
         "link can keep the cluster from working; delete that line"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rules); i++) {
        if (rules[i].holds) {
            findings_add(&r->findings, rules[i].severity, c->file, "%s", rules[i].text);
        }
    }
    for (const struct config_warning *w = c->warnings; w != NULL; w = w->next) {
        findings_add(&r->findings, FINDING_WARNING, w->place, "%s", w->text);
    }
}

static void review_memory(struct review *r)
{
    const uint64_t limit = r->memory->limit;
    const uint64_t state = memory_plan_state_max(limit);
    const uint64_t total = memory_plan_make(r->memory, state).total;
    if (total > limit) {
        findings_add(&r->findings, FINDING_WARNING, r->config->file,
                     "caches and buffers may take %" PRIu64 " MiB, but a full store leaves only "
                     "%" PRIu64 " of the node's %" PRIu64 " MiB, so it may run out of memory "
                     "before the alarm; give it more, or lower any sizes that you have set",
                     ((total - state - 1) >> 20) + 1, (limit - state) >> 20, limit >> 20);
    }
}

const char *review_log_store(struct cli *cli, const struct config *c, const char *dir)
{
    const char *found = store_kind_at(node_dir_path(dir, "log").text, c->storage.log);
    for (uint32_t i = 0; strcmp(found, c->storage.log) != 0 && config_key_at(i) != NULL; i++) {
        if (c->lines[i] != 0 && strcmp(config_key_at(i)->section, "storage") == 0 &&
            strcmp(config_key_at(i)->key, "log") == 0) {
            return cli_format(cli,
                              "storage.log is %s, but the log in %s stays on %s, because the "
                              "setting applies only to a new log; to move it, replace the member "
                              "or restore a snapshot",
                              c->storage.log, dir, found);
        }
    }
    return NULL;
}

/* The file system that has the data directory, or will get it. */
static void review_disk(struct review *r)
{
    const struct config *c = r->config;
    char *dir = arena_strdup(&r->cli->arena, r->data_dir);
    const char *near = dir;
    uv_fs_t request;
    while (near == dir && !node_dir_has(dir, ".")) {
        char *slash = strrchr(dir, '/');
        near = slash == NULL ? "." : slash == dir ? "/" : dir;
        *(slash == NULL ? dir : slash) = '\0';
    }
    if (uv_fs_statfs(NULL, &request, near, NULL) == 0 &&
        ((const uv_statfs_t *) request.ptr)->f_type == TMPFS) {
        findings_add(&r->findings, FINDING_WARNING, c->self->name,
                     "%s is in memory (tmpfs), so a reboot loses it; choose a directory on a disk",
                     r->data_dir);
    }
    uv_fs_req_cleanup(&request);
    const char *store = review_log_store(r->cli, c, r->data_dir);
    if (store != NULL) {
        findings_add(&r->findings, FINDING_WARNING, c->self->name, "%s", store);
    }
    uint64_t room = node_dir_free(near);
    if (!node_dir_has(r->data_dir, "log") && room < c->limits.quota_bytes) { /* else it tells */
        findings_add(&r->findings, FINDING_WARNING, c->self->name,
                     "the disk of %s has %s free, less than limits.quota_bytes, so it fills up "
                     "first; choose a larger disk, or lower the quota",
                     r->data_dir, cli_size(r->cli, (int64_t) room));
    }
}

/* Gives how many there are. */
static uint32_t print_findings(const struct review *r, enum severity severity, const char *word)
{
    uint32_t count = 0;
    for (const struct finding *f = r->findings.at; f < r->findings.at + r->findings.count; f++) {
        if (f->severity == severity) {
            cli_note("%s: %s: %s", word, f->who, cli_aimed(r->cli, f->text));
            count++;
        }
    }
    return count;
}

int review_run(struct review *r, const struct tls_files *tls)
{
    const struct config *c = r->config;
    bool valid = true;
    review_settings(r);
    review_memory(r);
    review_addresses(r, tls->cert != NULL);
    if (r->data_dir != NULL) {
        review_disk(r);
    }
    for (uint32_t i = 0; i < r->findings.count; i++) {
        valid = valid && r->findings.at[i].severity != FINDING_PROBLEM;
    }
    cli_print(r->cli, "%.3000s %s: cluster '%s', engine %s, %u member%s\n", c->file,
              valid ? "is valid" : "needs a change", c->cluster.name, c->cluster.engine,
              c->cluster.members_count, c->cluster.members_count == 1 ? "" : "s");
    int code = review_nodes(r, tls);
    uint32_t problems = print_findings(r, FINDING_PROBLEM, "problem");
    uint32_t warnings = print_findings(r, FINDING_WARNING, "warning");
    if (code == CLI_OK && r->findings.count == 0) {
        cli_print(r->cli, "nothing to mend\n");
    } else if (code == CLI_OK) {
        cli_print(r->cli, "%u problem%s, %u warning%s\n", problems, problems == 1 ? "" : "s",
                  warnings, warnings == 1 ? "" : "s");
    }
    return code == CLI_OK && problems > 0 ? CLI_REFUSED : code;
}
