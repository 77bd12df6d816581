/*
 * cli_snapshot.c - snapshot save, status and restore (docs/guide/backup.md).
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/mem.h"
#include "base/text/json.h"
#include "base/version.h"
#include "tools/cli/archive/cli_archive.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/node/cli_etcd_restore.h"
#include "tools/cli/node/serve_options.h"
#include "tools/cli/node/snapshot_pipe.h"
#include "kv/config/config.h"
#include "kv/datadir/layout.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/bolt/bolt_reader.h"
#include "tools/offline/etcd/etcd_file.h"
#include "tools/offline/revision_leap.h"
#include "tools/offline/snapshot_file.h"
#include "tools/offline/snapshot_sink.h"
#include "tools/offline/state_backup.h"
#include "kv/server/server.h"
#include "net/http/grpc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { SAVE_TRIES = 3 }; /* the node may stop, or take a peer's state */

#define GROUP "Backups"

static void show_progress(void *ctx, const struct progress *p)
{
    struct cli *cli = ctx;
    cli_note("synod %s: %s: %s of %s", cli->command->name, p->activity,
             cli_size(cli, (int64_t) p->done), cli_size(cli, (int64_t) p->total));
}

static int check_file(struct cli *cli, FILE *stream, const char *name,
                      struct snapshot_file *ret_file)
{
    return snapshot_file_check(stream, name, (struct progress_sink){show_progress, cli}, ret_file,
                               &cli->failure);
}

static void close_file(struct snapshot_file *f)
{
    snapshot_file_release(f);
    if (f->stream != NULL) {
        (void) fclose(f->stream); /* nothing was written */
    }
}

/* Reports where Synod's copy of a file of etcd differs from it, or needs a setting. */
static void warn_of_changes(struct cli *cli, const struct etcd_summary *s)
{
    const char *command = cli->command->name;
    if (s->corrupt) {
        cli_note("synod %s: warning: " ETCD_FILE_CORRUPT, command);
    }
    for (uint64_t i = 0; i < u64_min(s->detached, ETCD_FILE_EXAMPLES); i++) {
        cli_note("synod %s: warning: the lease %016" PRIx64 " of the key '%s' is not in the file",
                 command, (uint64_t) s->examples[i].lease, s->examples[i].key);
    }
    if (s->detached > 0) {
        cli_note("synod %s: warning: keys that are detached from a missing lease, and will not "
                 "expire: %" PRIu64,
                 command, s->detached);
    }
    if (s->dropped > 0) {
        cli_note("synod %s: warning: permissions that allow nothing, and are skipped: %" PRIu64,
                 command, s->dropped);
    }
    if (s->largest > DEFAULT_REQUEST_BYTES) {
        cli_note("synod %s: warning: a key and its value take %s, which is more than a node "
                 "accepts by default; raise limits.request_bytes_max, or keep etcd's "
                 "--max-request-bytes, so that clients can write them and new members can receive "
                 "them",
                 command, cli_size(cli, (int64_t) s->largest));
    }
}

static void print_etcd_fields(struct cli *cli, const struct etcd_summary *s, struct json *j)
{
    const struct {
        const char *name;
        uint64_t count;
    } fields[] = {
        {"leases", s->leases}, {"users", s->users}, {"roles", s->roles}, {"detached", s->detached}};
    if (j != NULL) {
        json_text(j, "layout", bytes_str("etcd"));
    } else {
        cli_print(cli, "layout    etcd\n");
    }
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
        if (j != NULL) {
            json_u64(j, fields[i].name, fields[i].count);
        } else {
            cli_print(cli, "%-10s%" PRIu64 "\n", fields[i].name, fields[i].count);
        }
    }
}

static void print_file(struct cli *cli, const struct snapshot_file *f)
{
    uint64_t format = u64_max(f->cluster_format, FORMAT_FIRST);
    char cluster[16 + 1];
    char sum[2 * SNAPSHOT_FILE_SUM_SIZE + 1];
    (void) snprintf(cluster, sizeof cluster, "%016" PRIx64, f->cluster); /* they fit */
    for (size_t i = 0; i < SNAPSHOT_FILE_SUM_SIZE; i++) {
        (void) snprintf(sum + 2 * i, 3, "%02x", f->sum[i]);
    }
    if (!cli->json) {
        cli_print(cli,
                  "revision  %" PRIu64 "\nkeys      %" PRIu64 "\nsize      %s\nhash      %s\n"
                  "cluster   %s\nformat    %" PRIu64 "\n",
                  f->revision, f->keys, cli_size(cli, (int64_t) f->size), sum, cluster, format);
        if (f->etcd != NULL) {
            print_etcd_fields(cli, etcd_file_summary(f->etcd), NULL);
        }
        return;
    }
    struct json j = {.out = &cli->out};
    json_begin_object(&j, NULL);
    json_u64(&j, "revision", f->revision);
    json_u64(&j, "keys", f->keys);
    json_u64(&j, "size", f->size);
    json_text(&j, "hash", bytes_str(sum));
    json_text(&j, "cluster", bytes_str(cluster));
    json_u64(&j, "format", format);
    if (f->etcd != NULL) {
        print_etcd_fields(cli, etcd_file_summary(f->etcd), &j);
    }
    json_end_object(&j);
    cli_print(cli, "\n");
}

/* ---- save ---- */

enum { SAVE_SYNOD, SAVE_ETCD };

static const char *const save_formats[] = {[SAVE_SYNOD] = "synod", [SAVE_ETCD] = "etcd", NULL};

struct save {
    struct cli *cli;
    const char *path;
    const char *dir;
    const char *part; /* the name before the last */
    bool named;       /* the file has it */
    bool piped;       /* the file is temporary, and goes to stdout */
    FILE *stream;
    struct snapshot_file file;
    bool checked; /* `file` is known, because the check has followed the download */

    struct snapshot_sink *sink;
    struct cli_value format; /* the flag; without it, a real etcd may send its own */
    struct progress progress;
    uint64_t source; /* the cluster that responds, which etcd's format does not name; 0: unknown */
    uint64_t call;
    uint64_t heard_ms; /* 0: no answer yet */
    bool ended;
    int number;                  /* errno of a failed write */
    struct client_result result; /* of the call, without its message */
};

static int cannot_write(const struct save *s, int number)
{
    return cli_fail(s->cli, CLI_LOCAL, "cannot write %s: %s; nothing was saved", s->path,
                    strerror(number));
}

/* Where the file system allows it, the file has no name until it is whole. Then not even a kill
 * leaves a part of it. */
static int open_part(struct save *s)
{
    struct stat st;
    char *dir = arena_strdup(&s->cli->arena, s->path);
    char *slash = strrchr(dir, '/');
    if (slash != NULL) {
        slash[1] = '\0';
    }
    s->dir = slash == NULL ? "." : dir;
    s->part = cli_format(s->cli, "%s.%016" PRIx64 ".part", s->path, s->cli->env->seed);
    if (lstat(s->path, &st) == 0 && !S_ISREG(st.st_mode)) {
        return cli_fail(s->cli, CLI_LOCAL, "%s is not a regular file; give the name of one",
                        s->path);
    }
    int fd = access("/proc/self/fd", X_OK) == 0 ? open(s->dir, O_TMPFILE | O_RDWR, 0600) : -1;
    if (fd < 0) {
        fd = open(s->part, O_CREAT | O_EXCL | O_RDWR, 0600);
        s->named = fd >= 0;
    }
    s->stream = fd < 0 ? NULL : fdopen(fd, "w+");
    return s->stream != NULL ? CLI_OK : cannot_write(s, errno);
}

static void on_done(void *ctx, const struct client_result *result)
{
    struct save *s = ctx;
    s->result = *result;
    s->result.text = arena_strdup(&s->cli->arena, result->text);
    s->result.message = NULL;
    s->ended = true;
    client_blocking_wake(s->cli->client);
}

/* A message that does not decode leaves a gap, which the check of the file finds. */
static void on_message(void *ctx, const struct client_result *result)
{
    struct save *s = ctx;
    const Api__SnapshotResponse *part =
        cli_decode(s->cli, result, &api__snapshot_response__descriptor);
    if (part != NULL && part->blob.len > 0 &&
        !snapshot_sink_add(s->sink, PB_BYTES(part->blob), part->remaining_bytes)) {
        s->number = errno;
        client_cancel(client_blocking_client(s->cli->client), s->call);
        on_done(s, result);
    }
    if (part != NULL) {
        s->progress.total = s->progress.done + part->blob.len + part->remaining_bytes;
        progress_add(&s->progress, part->blob.len);
    }
    s->heard_ms = cli_now_ms();
}

/* The first answer takes as long as the node needs to read its state. So a linearizable read comes
 * first: within the usual time-out, it finds a node that has a quorum. A learner refuses that read,
 * and serves a snapshot all the same. False: there is no such node. */
static bool download(struct save *s)
{
    struct cli *cli = s->cli;
    struct client *client = client_blocking_client(cli->client);
    Api__MemberListRequest read = API__MEMBER_LIST_REQUEST__INIT;
    struct client_request call = {.path = CLIENT_MEMBER_LIST,
                                  .timeout_ms = cli->timeout_ms,
                                  .endpoint = CLIENT_ANY};
    read.linearizable = true;
    s->result = cli_try(cli, call, &read.base);
    if (s->result.outcome != CLIENT_OK && s->result.cause != ERR_LEARNER) {
        return false;
    }
    const Api__MemberListResponse *list =
        cli_decode(cli, &s->result, &api__member_list_response__descriptor);
    s->source = list != NULL && list->header != NULL ? list->header->cluster_id : 0;
    Api__SnapshotRequest request = API__SNAPSHOT_REQUEST__INIT;
    request.synod_format = PB_TEXT(save_formats[s->format.number]);
    request.synod_crc = snapshot_sink_takes_crc(s->sink);
    call = (struct client_request){.path = CLIENT_SNAPSHOT,
                                   .message = pb_blob(&request.base),
                                   .timeout_ms = cli->patience_ms,
                                   .endpoint = s->result.endpoint,
                                   .once = true,
                                   .half_close = true,
                                   .on_message = on_message,
                                   .on_done = on_done,
                                   .ctx = s};
    s->progress = (struct progress){.sink = {show_progress, cli}, .activity = "receiving"};
    s->heard_ms = 0;
    s->ended = false;
    s->call = client_call(client, &call);
    blob_unref(call.message);
    while (!s->ended) {
        uint64_t heard_ms = s->heard_ms;
        client_blocking_wait(cli->client, cli->timeout_ms, -1);
        if (!s->ended && heard_ms != 0 && heard_ms == s->heard_ms) {
            client_cancel(client, s->call);
            client_avoid(client, call.endpoint);
            on_done(s, &(struct client_result){.outcome = CLIENT_TIMED_OUT,
                                               .status = GRPC_UNAVAILABLE,
                                               .text = "the node has stopped sending",
                                               .endpoint = call.endpoint});
        }
    }
    return true;
}

/* etcd ignores the format that the request asks for. */
static int check_format(const struct save *s)
{
    uint8_t head[SNAPSHOT_FILE_BLOCK];
    const ssize_t size = pread(fileno(s->stream), head, sizeof head, 0);
    const bool etcd = bolt_has_magic(bytes_of(head, size < 0 ? 0 : (size_t) size));
    if (!s->format.set || etcd == (s->format.number == SAVE_ETCD)) {
        return CLI_OK;
    }
    return cli_fail(s->cli, CLI_REFUSED,
                    "nothing was saved: this server sends only %s format; leave out --format",
                    etcd ? "etcd's" : "Synod's");
}

/* A name of the file, also while it has none in its directory. */
static const char *part_path(const struct save *s)
{
    return s->named ? s->part : cli_format(s->cli, "/proc/self/fd/%d", fileno(s->stream));
}

/* Downloads into the empty file. It returns like `download`, and may set s->number. */
static bool download_to_file(struct save *s)
{
    s->sink = snapshot_sink_new(fileno(s->stream), part_path(s));
    bool found = download(s);
    if (s->number == 0 && s->result.outcome == CLIENT_OK) {
        s->number = snapshot_sink_finish(s->sink) ? 0 : errno;
        s->checked = s->number == 0 && snapshot_sink_checked(s->sink, &s->file);
    }
    snapshot_sink_free(s->sink);
    return found;
}

/* Whether to begin again after this many downloads. The client then picks the next endpoint. */
static bool tries_again(const struct save *s, uint32_t tries)
{
    if (s->result.status == GRPC_UNAVAILABLE) {
        return tries < u64_max(SAVE_TRIES, s->cli->endpoints_count);
    }
    return s->result.outcome == CLIENT_TIMED_OUT && tries < s->cli->endpoints_count;
}

static int fetch(struct save *s)
{
    for (uint32_t tries = 1;; tries++) {
        bool found = download_to_file(s);
        if (s->number != 0) {
            return cannot_write(s, s->number);
        }
        if (s->result.outcome == CLIENT_OK) {
            return check_format(s);
        }
        if (!found || !tries_again(s, tries)) {
            ERR_IGNORE(buf_printf(&s->cli->error, "nothing was saved: "));
            return cli_fail_result(s->cli, &s->result);
        }
        if (ftruncate(fileno(s->stream), 0) != 0) {
            return cannot_write(s, errno);
        }
    }
}

/* The summary goes to stderr, because stdout carries the snapshot. */
static int publish_to_stdout(struct save *s)
{
    struct cli *cli = s->cli;
    int code = snapshot_pipe_send(cli, s->stream);
    if (code == CLI_OK) {
        print_file(cli, &s->file);
        (void) fwrite(cli->out.data, 1, cli->out.size, stderr); /* The snapshot is complete. */
        buf_clear(&cli->out);
    }
    return code;
}

/* Refuses to replace a sound backup that has a higher revision, or a file that may be one.
 * ret_cluster gets the cluster of the old file if that file has to be kept, and otherwise 0. */
static int check_replaced(const struct save *s, uint64_t *ret_cluster)
{
    struct cli *cli = s->cli;
    struct error why = {0};
    struct snapshot_file old = {0};
    FILE *stream = fopen(s->path, "re");
    if (stream == NULL && errno_is_missing(errno)) {
        return CLI_OK;
    }
    int err = stream == NULL ? FAIL(&why, ERR_IO, "cannot open %s: %s", s->path, strerror(errno))
                             : snapshot_file_open(stream, s->path, &old, &why);
    const uint64_t revision = old.revision;
    const uint64_t cluster = old.cluster;
    const uint64_t own = s->file.cluster != 0 ? s->file.cluster : s->source;
    const bool foreign = cluster != 0 && cluster != own;
    snapshot_file_release(&old);
    const bool opened = err == OK;
    if (revision > s->file.revision || foreign) { /* Only now is the whole file worth checking. */
        err = snapshot_file_check(stream, s->path, (struct progress_sink){show_progress, cli}, &old,
                                  &why);
    }
    old.stream = stream;
    close_file(&old);
    const bool unsound = err == ERR_CORRUPT || err == ERR_MALFORMED || err == ERR_MISMATCH;
    if (unsound || (opened && revision <= s->file.revision)) {
        *ret_cluster = foreign && !unsound ? cluster : 0;
        return CLI_OK;
    }
    if (err != OK) {
        return cli_fail(cli, CLI_LOCAL,
                        "nothing was saved, because %s may be a later backup: %s; move that file "
                        "away, or give another name",
                        s->path, why.cause);
    }
    return cli_fail(cli, CLI_LOCAL,
                    "nothing was saved, because %s is a backup of revision %" PRIu64
                    ", and this store is only at revision %" PRIu64 "; if the store has lost its "
                    "data, restore that backup; otherwise move it away, or give another name",
                    s->path, revision, s->file.revision);
}

/* Renames the old file, which may be the last backup of that cluster. Creating the new name first
 * makes sure that the rename replaces no file that an earlier save has kept. */
static int keep_replaced(const struct save *s, uint64_t cluster)
{
    const char *first = cli_format(s->cli, "%s.%016" PRIx64, s->path, cluster);
    const char *name = first;
    int fd;
    for (uint32_t n = 2; (fd = open(name, O_CREAT | O_EXCL | O_WRONLY, 0600)) < 0; n++) {
        if (errno != EEXIST) {
            return cannot_write(s, errno);
        }
        name = cli_format(s->cli, "%s.%" PRIu32, first, n);
    }
    (void) close(fd); /* Nothing was written. */
    if (rename(s->path, name) != 0) {
        const int number = errno;
        (void) unlink(name); /* It is empty. */
        return cannot_write(s, number);
    }
    cli_note("synod %s: warning: %s may be the last backup of another cluster, or from before a "
             "restore, so it is kept as %s",
             s->cli->command->name, s->path, name);
    return durable_sync_parent(name) ? CLI_OK : cannot_write(s, errno);
}

static int publish(struct save *s)
{
    struct cli *cli = s->cli;
    int fd = fileno(s->stream);
    if (fsync(fd) != 0) {
        return cannot_write(s, errno);
    }
    (void) posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* so the check reads from the disk */
    if (!s->checked && check_file(cli, s->stream, "the new snapshot", &s->file) != OK) {
        return cli_fail(cli, CLI_LOCAL, "nothing was saved: %s", error_line(&cli->failure).text);
    }
    if (s->piped) {
        return publish_to_stdout(s);
    }
    uint64_t old_cluster = 0;
    const int code = check_replaced(s, &old_cluster);
    if (code != CLI_OK) {
        return code;
    }
    s->named =
        s->named || linkat(AT_FDCWD, part_path(s), AT_FDCWD, s->part, AT_SYMLINK_FOLLOW) == 0;
    if (!s->named || fsync(fd) != 0) {
        return cannot_write(s, errno);
    }
    if (old_cluster != 0 && keep_replaced(s, old_cluster) != CLI_OK) {
        return CLI_LOCAL;
    }
    if (!durable_rename(s->part, s->path)) {
        const int number = errno;
        return access(s->part, F_OK) == 0
                   ? cannot_write(s, number)
                   : cli_fail(cli, CLI_LOCAL, "cannot sync %s: %s", s->dir, strerror(number));
    }
    s->named = false;
    print_file(cli, &s->file);
    return CLI_OK;
}

/* Publishes the file if `code` is CLI_OK, and leaves nothing of it otherwise. */
static int end_save(struct save *s, int code)
{
    code = code != CLI_OK ? code : publish(s);
    snapshot_file_release(&s->file);
    if (s->named) {
        (void) unlink(s->part); /* the first failure is reported */
    }
    if (s->stream != NULL) {
        (void) fclose(s->stream); /* it is synced, or of no use */
    }
    return code;
}

int cli_snapshot_write(struct cli *cli, const char *path,
                       int (*fill)(struct cli *cli, FILE *stream, void *ctx), void *ctx)
{
    struct save s = {.cli = cli, .path = path};
    int code = open_part(&s);
    return end_save(&s, code != CLI_OK ? code : fill(cli, s.stream, ctx));
}

static int save_state(struct save *s, const char *dir, bool accept_loss)
{
    struct cli *cli = s->cli;
    struct error loss = {0};
    struct stat st;
    if (!s->piped && stat(s->path, &st) == 0 && st.st_size > 0) {
        return cli_fail(cli, CLI_LOCAL,
                        "nothing was saved: %s exists, and may hold writes that this state lacks; "
                        "give another name",
                        s->path);
    }
    const int err =
        state_backup(layout_find(&cli->arena, dir), accept_loss, &loss, s->stream, &cli->failure);
    if (err != OK) {
        return cli_fail(cli, err == ERR_STALE ? CLI_USAGE : CLI_LOCAL, "nothing was saved: %s",
                        error_line(&cli->failure).text);
    }
    if (accept_loss) {
        cli_note("synod snapshot save: warning: this backup may lack acknowledged writes after its "
                 "revision: %s; prefer 'synod repair plan' if that works; otherwise give the "
                 "backup with the highest revision to 'synod snapshot restore'",
                 loss.code != OK ? error_line(&loss).text : "the directory may be an older copy");
    }
    return CLI_OK;
}

enum { SAVE_FORMAT, SAVE_DATA_DIR, SAVE_ACCEPT_LOSS };

static int run_save(struct cli *cli, const struct cli_args *args)
{
    struct save s = {.cli = cli, .path = args->words[0], .format = args->values[SAVE_FORMAT]};
    const char *dir = args->values[SAVE_DATA_DIR].text;
    const bool accept_loss = args->values[SAVE_ACCEPT_LOSS].set;
    const bool aimed = cli->aim[COMMON_ENDPOINTS] != NULL || cli->aim[COMMON_DIR] != NULL;
    if (dir != NULL && (dir[0] == '\0' || aimed || s.format.number == SAVE_ETCD)) {
        return cli_fail(cli, CLI_USAGE,
                        "--data-dir needs the directory of a stopped node, and cannot be combined "
                        "with --endpoints, --dir or --format etcd");
    }
    if (dir == NULL && accept_loss) {
        return cli_fail(cli, CLI_USAGE, "--accept-loss needs --data-dir");
    }
    int code = dir == NULL ? cli_connect(cli) : CLI_OK;
    s.piped = snapshot_pipe_is_meant(s.path);
    if (code == CLI_OK && s.piped) {
        s.path = cli_format(cli, "a temporary file in %s ($TMPDIR)", cli_temporary_dir(cli));
        code = snapshot_pipe_open(cli, STDOUT_FILENO, &s.stream);
    } else if (code == CLI_OK) {
        code = open_part(&s);
    }
    if (code == CLI_OK) {
        code = dir == NULL ? fetch(&s) : save_state(&s, dir, accept_loss);
    }
    return end_save(&s, code);
}

static const struct cli_flag save_flags[] = {
    [SAVE_FORMAT] = {"format", 0, FLAG_CHOICE, "FORMAT",
                     "synod (default), or etcd for 'etcdutl snapshot restore'", save_formats},
    [SAVE_DATA_DIR] = {"data-dir", 0, FLAG_TEXT, "DIR",
                       "save a stopped node's state, without its log", NULL},
    [SAVE_ACCEPT_LOSS] = {"accept-loss", 0, FLAG_SWITCH, NULL,
                          "with --data-dir: save a state that may lack acknowledged writes", NULL},
};

const struct cli_command cli_snapshot_save = {
    .group = GROUP,
    .name = "snapshot save",
    CLI_WORDS("FILE", 1, 1, WORD_FILE),
    .summary = "back up a running cluster to one file",
    .description =
        "The file contains every write that was acknowledged before the command started, so the\n"
        "cluster needs a quorum. With auth on, it needs the role root. FILE is replaced only once\n"
        "the new snapshot is complete, verified and on disk, and never if it is a sound backup\n"
        "with a higher revision. A backup of another cluster is kept as FILE.CLUSTER-ID.\n\n"
        "Only its owner can read FILE, because it contains all values and password hashes. So\n"
        "after one save by root, the job of another account fails until you move FILE away.\n\n"
        "If FILE is -, the snapshot is verified in $TMPDIR or /var/tmp and then written to\n"
        "stdout, and the summary goes to stderr.\n\n"
        "With --data-dir, it needs no cluster, changes no file in DIR, and never replaces an\n"
        "existing backup. Unless the node was its cluster's only voter and has stopped cleanly,\n"
        "its state may lack the latest acknowledged writes, and needs --accept-loss.\n",
    .examples = "  synod snapshot save backup.snap\n"
                "  synod snapshot save --format etcd backup.db\n",
    CLI_FLAGS(save_flags),
    .client = true,
    .run = run_save,
};

/* ---- status ---- */

static int open_file(struct cli *cli, const char *path, const char *restored_wal,
                     struct snapshot_file *ret_file)
{
    FILE *stream = NULL;
    if (snapshot_pipe_is_meant(path)) {
        int code = snapshot_pipe_receive(cli, &stream);
        if (code != CLI_OK) {
            return code;
        }
        path = "the snapshot on stdin";
    } else if ((stream = fopen(path, "re")) == NULL) {
        return cli_fail(cli, CLI_LOCAL, "cannot open %s: %s", path, strerror(errno));
    }
    const struct snapshot_file file = {.stream = stream,
                                       .name = path,
                                       .progress = {show_progress, cli},
                                       .restored_wal = restored_wal};
    if (snapshot_file_check_as(file, ret_file, &cli->failure) != OK) {
        (void) fclose(stream); /* nothing was written */
        return cli_fail_error(cli, CLI_LOCAL);
    }
    if (ret_file->etcd != NULL) {
        warn_of_changes(cli, etcd_file_summary(ret_file->etcd));
    }
    return CLI_OK;
}

static bool is_directory(const char *path)
{
    struct stat st;
    return !snapshot_pipe_is_meant(path) && stat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

static int run_status(struct cli *cli, const struct cli_args *args)
{
    struct snapshot_file file = {0};
    if (is_directory(args->words[0])) {
        return cli_fail(cli, CLI_LOCAL, "%s is a directory; 'synod archive list' checks an archive",
                        args->words[0]);
    }
    int code = open_file(cli, args->words[0], NULL, &file);
    if (code == CLI_OK) {
        cli->json = args->values[0].number == 1;
        print_file(cli, &file);
        close_file(&file);
    }
    return code;
}

const struct cli_command cli_snapshot_status = {
    .group = GROUP,
    .name = "snapshot status",
    CLI_WORDS("FILE", 1, 1, WORD_FILE),
    .summary = "verify a backup and show what it holds",
    .description = "Reads the whole file, and needs no cluster. It exits with 0 only if the file "
                   "can be restored.\nFILE may also be a snapshot of etcd, or the member/snap/db "
                   "of a stopped etcd.\nIf FILE is -, it reads stdin.\n",
    .examples = "  synod snapshot status backup.snap\n"
                "  synod snapshot status backup.snap -w json\n",
    .flags = &cli_common_flags[COMMON_WRITE_OUT],
    .flags_count = 1,
    .run = run_status,
};

/* ---- restore ---- */

static int first_by_clock(struct cli *cli, const char *path, uint64_t revision, uint64_t *ret_first)
{
    const struct revision_leap leap = {.wall_us = server_wall_us(), .revision = revision};
    uint64_t first = revision_leap_target(leap);
    uint64_t clock = revision_clock(leap.wall_us);
    if (first == 0) {
        return cli_fail(cli, CLI_USAGE,
                        "%s is at revision %" PRIu64 ", and this machine's clock %s; set the "
                        "clock, or give a --first-revision above all that the old cluster has "
                        "reached",
                        path, revision,
                        clock == 0 ? "shows a year before 2026" : "does not yield a higher one");
    }
    if (first != clock) {
        cli_note("synod %s: warning: the revision of %s is ahead of this machine's clock, so the "
                 "cluster jumps to %" PRIu64 "; a later restore of an older backup may need "
                 "--first-revision",
                 cli->command->name, path, first);
    }
    if (first >= REVISION_LEAP_LIMIT) {
        cli_note("synod %s: warning: revisions will have more than 14 digits, which Lua's JSON "
                 "library rounds%s",
                 cli->command->name, first == clock ? "; check this machine's clock" : "");
    }
    *ret_first = first;
    return CLI_OK;
}

/* A restore drops etcd's alarms, so the new cluster would serve data that etcd refused to serve. */
static bool is_corrupt(const struct snapshot_file *f)
{
    return f->etcd != NULL && etcd_file_summary(f->etcd)->corrupt;
}

/* ret_newest gets the highest revision that the old cluster is known to have reached. */
static int open_backup(struct cli *cli, const char *path, struct archive_target target,
                       struct snapshot_file *ret_file, uint64_t *ret_newest)
{
    if (is_directory(path)) {
        struct past *past = NULL;
        int code = cli_past_open(cli, path, target, &past);
        const char *doubt = code == CLI_OK ? cli_time_doubt(cli, target, past) : NULL;
        if (doubt != NULL) {
            code = cli_fail(cli, CLI_LOCAL,
                            "nothing was restored: %s; for the state before that time, give "
                            "--revision %" PRId64 " instead of --time",
                            doubt, past_moment(past).revision);
            past_free(past);
        } else if (code == CLI_OK) {
            *ret_newest = (uint64_t) past_moment(past).newest;
            *ret_file = past_as_snapshot_take(past);
        }
        return code;
    }
    if ((target.revision != 0 || target.time_us != 0) &&
        (snapshot_pipe_is_meant(path) || access(path, F_OK) == 0)) {
        return cli_fail(cli, CLI_USAGE,
                        "--revision and --time need the directory of an archive, and %s is a file",
                        path);
    }
    int code = open_file(cli, path, NULL, ret_file);
    *ret_newest = code == CLI_OK ? ret_file->revision : 0;
    return code;
}

static int open_to_restore(struct cli *cli, const char *path, struct archive_target target,
                           const struct cli_value *flag, struct cli_accepted accepted,
                           struct snapshot_file *ret_file, uint64_t *ret_first_revision)
{
    uint64_t first = 0;
    uint64_t newest = 0;
    int code = flag == NULL ? CLI_OK : cli_first_revision(cli, flag, &first);
    code = code != CLI_OK ? code : open_backup(cli, path, target, ret_file, &newest);
    if (code != CLI_OK) {
        return code;
    }
    if (is_corrupt(ret_file) && !accepted.corrupt) {
        code = cli_fail(cli, CLI_USAGE,
                        "nothing was restored, because %s has the alarm CORRUPT; if its member is "
                        "one of the majority, add --accept-corrupt",
                        path);
    } else if (ret_file->etcd != NULL && etcd_file_summary(ret_file->etcd)->may_lag &&
               !accepted.loss) {
        code = cli_fail(cli, CLI_USAGE,
                        "nothing was restored, because %s " ETCD_FILE_MAY_LAG "; restore "
                        "what 'etcdctl snapshot save' writes, or if etcd no longer runs, take the "
                        "member with the highest revision in 'synod snapshot status', and add "
                        "--accept-loss",
                        path);
    } else if (flag == NULL && ret_file->may_lack_writes) {
        code = cli_fail(cli, CLI_USAGE,
                        "%s was saved with --data-dir, so clients may have seen later revisions, "
                        "which --keep-history would issue again; leave out that flag",
                        path);
    } else if (flag != NULL && !flag->set) {
        code = first_by_clock(cli, path, newest, &first);
    } else if (flag != NULL && first <= newest) {
        code = cli_fail(cli, CLI_USAGE,
                        "%s is at revision %" PRIu64 ", and --first-revision is only %" PRIu64
                        "; give a --first-revision above all that the old cluster has reached",
                        path, newest, first);
    }
    if (code != CLI_OK) {
        close_file(ret_file);
        return code;
    }
    *ret_first_revision = first;
    return CLI_OK;
}

int cli_snapshot_open_restored(struct cli *cli, struct snapshot_file *file)
{
    const int code = open_file(cli, file->name, file->restored_wal, file);
    if (code != CLI_OK || !is_corrupt(file)) {
        return code;
    }
    close_file(file);
    return cli_fail(cli, CLI_LOCAL,
                    "nothing was imported, because the snapshot has the alarm CORRUPT; if its "
                    "member is one of the majority, restore it into a new directory with 'synod "
                    "snapshot restore --accept-corrupt' in place of etcdutl");
}

int cli_snapshot_open(struct cli *cli, const char *path, const struct cli_value *flag,
                      struct cli_accepted accepted, struct snapshot_file *ret_file,
                      uint64_t *ret_first_revision)
{
    return open_to_restore(cli, path, (struct archive_target){0}, flag, accepted, ret_file,
                           ret_first_revision);
}

enum {
    RESTORE_REVISION,
    RESTORE_TIME,
    RESTORE_ARCHIVE_ID,
    RESTORE_CONFIG,
    RESTORE_NODE,
    RESTORE_DATA_DIR,
    RESTORE_FIRST_REVISION,
    RESTORE_HISTORY,
    RESTORE_ACCEPT_CORRUPT,
    RESTORE_ACCEPT_LOSS,
    RESTORE_CLUSTER,
    RESTORE_NAME,
    RESTORE_TOKEN,
    RESTORE_PEER_URL,
};

static const struct cli_flag restore_flags[] = {
    [RESTORE_REVISION] = {"revision", 0, FLAG_NUMBER, "N",
                          "from an archive: the state at this revision (default: newest)", NULL},
    [RESTORE_TIME] = {"time", 0, FLAG_TEXT, "TIME",
                      "from an archive: the state at this time, as in 2026-03-14T09:26:53Z", NULL},
    [RESTORE_ARCHIVE_ID] = CLI_ARCHIVE_ID_FLAG,
    [RESTORE_CONFIG] = {"config", 'c', FLAG_TEXT, "FILE",
                        "members of the new cluster (default: a one-node store)", NULL},
    [RESTORE_NODE] = {"node", 0, FLAG_TEXT, "N|NAME",
                      "which member of the configuration, by id or name", NULL},
    [RESTORE_DATA_DIR] = {"data-dir", 0, FLAG_TEXT, "DIR",
                          "new or empty directory (default: as for 'synod serve')", NULL},
    [RESTORE_FIRST_REVISION] = {"first-revision", 0, FLAG_NUMBER, "N",
                                "continue at this revision (default: derived from the clock)",
                                NULL},
    [RESTORE_HISTORY] = {"keep-history", 0, FLAG_SWITCH, NULL,
                         "continue at the file's revision; only if no client saw a later one",
                         NULL},
    [RESTORE_ACCEPT_CORRUPT] = CLI_ACCEPT_CORRUPT_FLAG,
    [RESTORE_ACCEPT_LOSS] = CLI_ACCEPT_LOSS_FLAG,
    [RESTORE_CLUSTER] = {"initial-cluster", 0, FLAG_TEXT, "LIST",
                         "for 'synod etcd', in place of --config: NAME=URL of each member", NULL},
    [RESTORE_NAME] = {"name", 0, FLAG_TEXT, "NAME", "member of --initial-cluster", NULL},
    [RESTORE_TOKEN] = {"initial-cluster-token", 0, FLAG_TEXT, "TEXT",
                       "name of that cluster (default: etcd-cluster, shown as 'synod')", NULL},
    [RESTORE_PEER_URL] = {"initial-advertise-peer-urls", 0, FLAG_TEXT, "URL",
                          "this member's peer URL; only compared with --initial-cluster", NULL},
};

static int run_restore(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    struct snapshot_file file = {0};
    struct config *c = NULL;
    struct etcd_restore member = {.name = v[RESTORE_NODE].text,
                                  .data_dir = v[RESTORE_DATA_DIR].text};
    const bool as_etcd = v[RESTORE_CLUSTER].set || v[RESTORE_NAME].set || v[RESTORE_TOKEN].set ||
                         v[RESTORE_PEER_URL].set;
    uint64_t first = 0;
    struct archive_target target;
    int code = cli_archive_target(cli, &v[RESTORE_REVISION], &v[RESTORE_TIME],
                                  &v[RESTORE_ARCHIVE_ID], &target);
    if (code != CLI_OK) {
        return code;
    }
    if (as_etcd && (v[RESTORE_CONFIG].set || v[RESTORE_NODE].set)) {
        return cli_fail(cli, CLI_USAGE,
                        "give --config and --node, or etcd's --initial-cluster and --name, "
                        "not both");
    }
    if (v[RESTORE_HISTORY].set && v[RESTORE_FIRST_REVISION].set) {
        return cli_fail(cli, CLI_USAGE, "give --keep-history or --first-revision, not both");
    }
    if (v[RESTORE_NODE].set && !v[RESTORE_CONFIG].set) {
        return cli_fail(cli, CLI_USAGE,
                        "--node needs --config FILE: the members of the new cluster");
    }
    if (v[RESTORE_CONFIG].set && config_load(v[RESTORE_CONFIG].text, &c, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    const struct etcd_restore_flags flags = {.name = v[RESTORE_NAME].text,
                                             .data_dir = v[RESTORE_DATA_DIR].text,
                                             .cluster = v[RESTORE_CLUSTER].text,
                                             .token = v[RESTORE_TOKEN].text,
                                             .peer_url = v[RESTORE_PEER_URL].text};
    const struct cli_value *leap = v[RESTORE_HISTORY].set ? NULL : &v[RESTORE_FIRST_REVISION];
    code = as_etcd ? etcd_restore_plan(cli, &flags, &member, &c) : CLI_OK;
    if (code == CLI_OK) {
        const struct cli_accepted accepted = {.corrupt = v[RESTORE_ACCEPT_CORRUPT].set,
                                              .loss = v[RESTORE_ACCEPT_LOSS].set};
        code = open_to_restore(cli, args->words[0], target, leap, accepted, &file, &first);
    }
    if (code == CLI_OK) {
        code = cli_serve_restore(cli, c, member.name, member.data_dir, member.initial, &file,
                                 first);
        close_file(&file);
    }
    if (code == CLI_OK) {
        /* Scripts parse this line, which has no JSON form. */
        cli_print(cli, "keys: %" PRIu64 " of revision %" PRIu64 "; first revision: %" PRIu64 "%s\n",
                  file.keys, file.revision, u64_max(first, file.revision),
                  c == NULL || c->cluster.members_count == 1 ? ""
                                                             : ", or the highest of all members");
    }
    config_free(c);
    return code;
}

const struct cli_command cli_snapshot_restore = {
    .group = GROUP,
    .name = "snapshot restore",
    CLI_WORDS("FILE|DIR", 1, 1, WORD_FILE),
    .summary = "create a member of a new cluster from a backup or an archive",
    .description =
        "Restore the same file for every member of the configuration, then start each with 'synod\n"
        "serve' and the same --config, --node and --data-dir. Names, addresses, the engine and\n"
        "the number of members may differ from the old cluster. Stop its nodes first: the new\n"
        "cluster refuses them. If FILE is -, the snapshot comes from stdin.\n\n"
        "Keys, leases, users and roles are restored. The new cluster continues above every\n"
        "revision that the old one issued, and its history is compacted, so watchers read their\n"
        "keys again. docs/guide/backup.md lists the rare cases that need --first-revision.\n\n"
        "DIR is an archive written by 'synod archive run'. Its log is replayed through a\n"
        "temporary file in $TMPDIR or /var/tmp. --time includes everything that the archiver had\n"
        "received by then, and is refused unless the archiver was following the cluster.\n\n"
        "FILE may also be an etcd snapshot, or the member/snap/db of a stopped etcd. That\n"
        "database needs --accept-loss if etcd had several voters, because it may lag. If etcd's\n"
        "clients were stopped before the snapshot, --keep-history lets them continue at the same\n"
        "revisions. For nodes that run as 'synod etcd', specify the members with the flags of\n"
        "etcdutl's restore.\n\n"
        "To fix one member of a cluster that still has a quorum, use 'synod member replace'\n"
        "instead.\n",
    .examples =
        "  synod snapshot restore backup.snap --config cluster.yaml --node 1 --data-dir new/n1\n"
        "  synod snapshot restore backup.snap && synod serve\n"
        "  synod snapshot restore /var/lib/synod-archive --time '2026-03-14 09:26' --data-dir new\n"
        "  synod cluster up --restore backup.snap --dir /tmp/drill\n",
    CLI_FLAGS(restore_flags),
    .run = run_restore,
};
