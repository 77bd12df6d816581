/*
 * server_disk.c - the workers of a node (docs/architecture.md lists the threads).
 *
 * The log writer makes everything that is queued durable with one synced batch: group commit. A
 * failed write or read is final: the node stops with the reason (D6).
 */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/text.h"
#include "kv/datadir/node_evidence.h"
#include "kv/disk/remedy.h"
#include "kv/server/server_internal.h"

enum {
    LOG_QUEUE_MAX = 1 << 16,
    LOG_QUEUE_BEHIND = 1024, /* from here on nothing more is taken from peers */
    LOG_GROUP_MAX = 512,     /* writes in one synced batch */
    LOG_GROUP_BYTES = 8 * 1024 * 1024,
    STATE_QUEUE_MAX = 4,
    READ_QUEUE_MAX = 1 << 16,
    /* snapshot_job.h, and one of each kind behind JOB_SNAPSHOT */
    SNAPSHOT_QUEUE_MAX = NODES_MAX + 2 * VIEWS_MAX + 6,
    DISK_SIZE_INTERVAL_US = 1000 * 1000,
    LOAD_BYTES_MAX = 16 * 1024 * 1024,
};

enum job_kind {
    JOB_WRITE,
    JOB_TRIM,
    JOB_FLUSH,
    JOB_LOAD,
    JOB_FETCH,
    JOB_SNAPSHOT,
    JOB_SIZE,
    JOB_SCRUB,
    JOB_CARD
};

struct disk_job {
    struct job job;
    enum job_kind kind;
    int err;
    uint64_t sync_us;           /* FLUSH, and the first WRITE of a group; else 0 */
    struct log_write *write;    /* WRITE */
    struct log_pos trim;        /* TRIM */
    struct state_flush *flush;  /* FLUSH */
    struct load load;           /* LOAD */
    struct entry_list entries;  /* LOAD */
    struct replica_fetch fetch; /* FETCH */
    struct blob **rows;
    struct snapshot_job *snapshot; /* SNAPSHOT */
    struct buf error;
    struct disk_measure disk; /* SIZE */
    uint64_t size;            /* CARD; SNAPSHOT: of the state database after a defragmentation */
    uint8_t *card;
    struct evidence_owner owner; /* SIZE, SNAPSHOT */
};

static struct disk_job *job_new(enum job_kind kind)
{
    struct disk_job *job = xcalloc(1, sizeof *job);
    job->kind = kind;
    buf_init(&job->error, SIZE_MAX);
    return job;
}

static struct disk_job *job_of(struct list_node *node)
{
    return container_of(container_of(node, struct job, node), struct disk_job, job);
}

/* Log writer's thread: the writes from `node` on that go together; returns how many. */
static uint32_t take_group(struct list *jobs, struct list_node *node,
                           const struct log_write *writes[LOG_GROUP_MAX])
{
    uint64_t bytes = 0;
    uint32_t count = 0;
    while (node != NULL && count < LOG_GROUP_MAX && bytes < LOG_GROUP_BYTES) {
        const struct disk_job *job = job_of(node);
        if (job->kind != JOB_WRITE) {
            break;
        }
        writes[count++] = job->write;
        bytes += job->write->bytes;
        node = list_next(jobs, node);
    }
    return count;
}

static void log_run(void *ctx, struct list *jobs)
{
    struct server *s = ctx;
    const struct log_write *writes[LOG_GROUP_MAX];
    struct list_node *node = list_first(jobs);
    int err = OK;
    while (node != NULL) {
        struct disk_job *job = job_of(node);
        uint32_t count = take_group(jobs, node, writes);
        if (err == OK) {
            server_space_pace(s, writes, count);
            uint64_t began_us = server_now_us();
            err = count > 0 ? logstore_write(s->dir.data.log, writes, count)
                            : logstore_trim(s->dir.data.log, job->trim);
            job->sync_us = count > 0 ? u64_max(server_now_us() - began_us, 1) : 0;
        }
        for (uint32_t i = 0; i < (count > 0 ? count : 1); i++) {
            job_of(node)->err = err;
            node = list_next(jobs, node);
        }
    }
}

static void log_done(void *ctx, struct job *base)
{
    struct server *s = ctx;
    struct disk_job *job = container_of(base, struct disk_job, job);
    if (job->err != OK) {
        server_fail(s, job->err,
                    "log database in %s: write failed: %s: %s; this node has acknowledged "
                    "nothing after it; mend the disk and start the node again",
                    s->dir.path, err_text(job->err), logstore_last_error(s->dir.data.log));
    } else if (job->kind == JOB_WRITE) {
        replica_log_stored(s->replica, job->write->id);
    } else {
        replica_log_trimmed(s->replica, job->trim);
    }
    s->log_moved_us = server_now_us();
    if (job->sync_us != 0) {
        metric_observe(&s->log_syncs, &server_sync_bounds, job->sync_us);
    }
    log_write_free(job->write);
    free(job);
}

/* ERR_CORRUPT would cost the node its id. */
static int of_state(int err)
{
    return err == ERR_CORRUPT ? ERR_STATE_DAMAGED : err;
}

static void state_run(void *ctx, struct list *jobs)
{
    struct server *s = ctx;
    struct store_batch *batch = store_batch_new();
    LIST_FOR_EACH(jobs, node) {
        struct disk_job *job = job_of(node);
        store_batch_clear(batch);
        state_flush_fill(job->flush, batch);
        uint64_t began_us = server_now_us();
        job->err = of_state(store_write(s->dir.data.state, batch, true));
        job->sync_us = server_now_us() - began_us;
    }
    store_batch_free(batch);
}

static void state_done(void *ctx, struct job *base)
{
    struct server *s = ctx;
    struct disk_job *job = container_of(base, struct disk_job, job);
    if (job->err != OK) {
        server_fail(s, job->err,
                    "state database in %s: write failed: %s: %s; nothing is lost: the "
                    "log has it; mend the disk and start the node again",
                    s->dir.path, err_text(job->err), store_last_error(s->dir.data.state));
    }
    metric_observe(&s->state_syncs, &server_sync_bounds, job->sync_us);
    replica_state_flushed(s->replica, job->flush, job->err);
    free(job);
}

static void read_run(void *ctx, struct list *jobs)
{
    struct server *s = ctx;
    LIST_FOR_EACH(jobs, node) {
        struct disk_job *job = job_of(node);
        const struct load *load = &job->load;
        if (job->kind == JOB_LOAD) {
            job->err = logstore_read(s->dir.data.log, load->first, load->last,
                                     u64_min(load->bytes_max, LOAD_BYTES_MAX), &job->entries);
        } else {
            job->err = of_state(node_fetch_rows(s->dir.data.state, &job->fetch, job->rows));
        }
    }
}

static void fetch_done(struct server *s, struct disk_job *job)
{
    if (job->err == OK && s->fatal == OK) {
        int err = replica_rows_fetched(s->replica, job->fetch.id, job->rows, job->fetch.count);
        if (err != OK) {
            server_fail(s, of_state(err),
                        "state database in %s: it lacks a row that its index names: %s; " REMEDY,
                        s->dir.path, err_text(err));
        }
    }
    for (uint32_t i = 0; i < job->fetch.count; i++) {
        blob_unref(job->rows[i]);
    }
    free(job->rows);
}

static void read_done(void *ctx, struct job *base)
{
    struct server *s = ctx;
    struct disk_job *job = container_of(base, struct disk_job, job);
    if (err_is_fatal(job->err)) {
        bool log = job->kind == JOB_LOAD;
        server_fail(s, job->err, "%s database in %s: read failed: %s: %s; " REMEDY,
                    log ? "log" : "state", s->dir.path, err_text(job->err),
                    log ? logstore_last_error(s->dir.data.log)
                        : store_last_error(s->dir.data.state));
    }
    if (job->kind == JOB_FETCH) {
        fetch_done(s, job);
    } else {
        int err = replica_log_loaded(s->replica, job->load.id, job->err, &job->entries);
        if (err != OK) {
            server_fail(s, err, "log database in %s: entries %llu to %llu: %s; " REMEDY,
                        s->dir.path, (unsigned long long) job->load.first,
                        (unsigned long long) job->load.last, err_text(err));
        }
        entry_list_release(&job->entries);
    }
    free(job);
}

static void measure(const struct server *s, struct disk_job *job)
{
    const char *dir = s->dir.path;
    const struct node_path log_path = node_dir_path(dir, "log");
    struct disk_measure *disk = &job->disk;
    struct stat data;
    struct stat log;
    disk->log = logstore_disk_size(s->dir.data.log);
    disk->state = store_disk_size(s->dir.data.state);
    disk->free = node_dir_free(dir);
    disk->log_apart =
        stat(dir, &data) == 0 && stat(log_path.text, &log) == 0 && data.st_dev != log.st_dev;
    disk->log_free = disk->log_apart ? node_dir_free(log_path.text) : 0;
    uint64_t evidence = node_evidence_size(dir, &job->owner);
    disk->evidence = s->options->dir.heal ? evidence : 0; /* with 'ask', only a person deletes it */
}

/* This thread replaces the state database, so it also measures and scrubs it. The replica keeps
 * flushes and fetches away meanwhile. */
static void snapshot_run(void *ctx, struct list *jobs)
{
    struct server *s = ctx;
    LIST_FOR_EACH(jobs, node) {
        struct disk_job *job = job_of(node);
        if (job->kind == JOB_SIZE) {
            measure(s, job);
        } else if (job->kind == JOB_SCRUB) {
            server_scrub_run(s);
        } else if (job->kind == JOB_CARD) {
            job->err =
                node_dir_write(s->dir.path, "members", bytes_of(job->card, job->size), &job->error);
        } else if (job->snapshot->kind == SNAPSHOT_DROP_EVIDENCE) {
            node_evidence_drop(s->dir.path, &job->owner);
        } else {
            node_snapshot_run(&s->dir.data, job->snapshot, &job->error);
        }
    }
}

static void defragment_run(void *ctx, struct list *jobs)
{
    struct server *s = ctx;
    struct disk_job *job = job_of(list_first(jobs)); /* there is only one */
    node_snapshot_run(&s->dir.data, job->snapshot, &job->error);
    job->size = store_disk_size(s->dir.data.state);
}

static void defragment_note(struct server *s, const struct disk_job *job)
{
    s->disk_size = job->size;
    if (job->snapshot->err != OK) {
        DIAG_WARN("cannot defragment: the disk of %s has too little free space", s->dir.path);
    } else if (job->snapshot->last) {
        DIAG_INFO("defragmented: the state database takes %.1f MB", (double) job->size / 1e6);
    }
}

static void snapshot_done(void *ctx, struct job *base)
{
    struct server *s = ctx;
    struct disk_job *job = container_of(base, struct disk_job, job);
    if (job->kind == JOB_SIZE) {
        s->disk_size = job->disk.state;
        s->log_size = job->disk.log;
        replica_disk_measured(s->replica, &job->disk);
        s->disk_size_pending = false;
    } else if (job->kind == JOB_SCRUB) {
        server_scrub_done(s);
    } else if (job->kind == JOB_CARD) {
        if (job->err != OK) {
            DIAG_WARN("%.*s; this node goes on, but may be unable to heal itself",
                      (int) job->error.size, (const char *) job->error.data);
        }
        s->card_pending = false;
        free(job->card);
    } else if (err_is_fatal(job->snapshot->err)) {
        server_fail(s, job->snapshot->err, "%.*s", (int) job->error.size,
                    (const char *) job->error.data);
        snapshot_job_free(job->snapshot);
    } else {
        if (job->snapshot->kind == SNAPSHOT_DEFRAGMENT) {
            defragment_note(s, job);
        } else if (job->snapshot->err != OK) {
            DIAG_WARN("the snapshot has rows that are damaged, or of a newer version of synod; "
                      "this node will ask for another");
        }
        replica_snapshot_done(s->replica, job->snapshot);
    }
    buf_release(&job->error);
    free(job);
}

static void password_run(void *ctx, struct list *jobs)
{
    (void) jobs; /* there is only one */
    api_password_hash(((struct server *) ctx)->api);
}

static void password_done(void *ctx, struct job *job)
{
    struct server *s = ctx;
    (void) job;
    if (s->password_worker != NULL) {
        api_clock(s->api, server_now_us());
        api_password_done(s->api);
    }
}

void server_hash_password(void *ctx)
{
    struct server *s = ctx;
    if (s->password_worker != NULL) {
        int err = worker_submit(s->password_worker, &s->password_job);
        ASSERT(err == OK); /* the API asks for one at a time */
    }
}

int server_disk_start(struct server *s, struct buf *error)
{
    const struct {
        struct worker **worker;
        struct worker_options options;
    } workers[] = {
        {&s->log_worker, {"synod-log", LOG_QUEUE_MAX, log_run, log_done, s}},
        {&s->space_worker, {"synod-space", 1, server_space_run, server_space_done, s}},
        {&s->state_worker, {"synod-state", STATE_QUEUE_MAX, state_run, state_done, s}},
        {&s->read_worker, {"synod-read", READ_QUEUE_MAX, read_run, read_done, s}},
        {&s->snapshot_worker,
         {"synod-snapshot", SNAPSHOT_QUEUE_MAX, snapshot_run, snapshot_done, s}},
        {&s->defragment_worker, {"synod-defrag", 1, defragment_run, snapshot_done, s}},
        {&s->password_worker, {"synod-password", 1, password_run, password_done, s}},
    };

    for (size_t i = 0; i < ARRAY_SIZE(workers); i++) {
        int err = worker_new(s->loop, &workers[i].options, workers[i].worker);
        if (err != OK) {
            return TEXT_FAIL(error, err,
                             "cannot start thread %s: raise the limit of threads (ulimit -u)",
                             workers[i].options.name);
        }
    }
    return OK;
}

void server_disk_stop(struct server *s)
{
    struct worker **all[] = {&s->password_worker,  &s->log_worker,  &s->space_worker,
                             &s->state_worker,     &s->read_worker, &s->snapshot_worker,
                             &s->defragment_worker};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
        struct worker *w = *all[i];
        *all[i] = NULL; /* first, so that the last password begins no other */
        worker_close(w);
    }
}

bool server_disk_behind(const struct server *s)
{
    return worker_pending(s->log_worker) >= LOG_QUEUE_BEHIND;
}

/* Queues that cannot fill by the limits above them: peers are held off, the engine's window and the
 * calls are bounded. */
static void submit(struct server *s, struct worker *w, struct disk_job *job)
{
    if (w == s->log_worker && worker_pending(w) == 0) {
        s->log_moved_us = server_now_us();
    }
    if (w == s->snapshot_worker) {
        job->owner = (struct evidence_owner) {.key = s->dir.data.key,
                                              .repair = replica_members(s->replica)->repair};
    }
    int err = worker_submit(w, &job->job);
    if (err != OK) {
        server_fail(s, ERR_IO, "the disk of %s is stuck: a queue of %u jobs is full", s->dir.path,
                    worker_pending(w));
        /* Unreachable in practice; the process ends, the job's memory with it. */
    }
}

void server_disk_save_card(struct server *s)
{
    if (s->dir.card_due && !s->card_pending) {
        struct disk_job *job = job_new(JOB_CARD);
        job->card = xmemdup(s->dir.card.bytes, s->dir.card.size);
        job->size = s->dir.card.size;
        s->dir.card_due = false;
        s->card_pending = true;
        submit(s, s->snapshot_worker, job);
    }
}

void server_disk_ask_scrub(struct server *s, uint64_t now_us)
{
    if (now_us >= s->scrub.due_us) {
        s->scrub.due_us = UINT64_MAX;
        s->scrub.stepping = true;
        submit(s, s->snapshot_worker, job_new(JOB_SCRUB));
    }
}

void server_disk_ask_size(struct server *s, uint64_t now_us)
{
    if (s->disk_size_pending ||
        (now_us < s->disk_size_due_us && !replica_disk_measure_due(s->replica))) {
        return;
    }
    s->disk_size_pending = true;
    s->disk_size_due_us = now_us + DISK_SIZE_INTERVAL_US;
    struct disk_job *job = job_new(JOB_SIZE);
    job->disk.flushed = replica_flushed_bytes(s->replica);
    submit(s, s->snapshot_worker, job);
}

void server_disk_carry_out(struct server *s, struct replica_output *output)
{
    struct disk_job *job;
    while (!list_empty(&output->writes)) {
        job = job_new(JOB_WRITE);
        job->write = container_of(list_pop_front(&output->writes), struct log_write, node);
        submit(s, s->log_worker, job);
    }
    while (!list_empty(&output->snapshot_jobs)) {
        job = job_new(JOB_SNAPSHOT);
        job->snapshot =
            container_of(list_pop_front(&output->snapshot_jobs), struct snapshot_job, node);
        bool slow = job->snapshot->kind == SNAPSHOT_DEFRAGMENT;
        submit(s, slow ? s->defragment_worker : s->snapshot_worker, job);
    }
    if (output->trim.index != 0) {
        job = job_new(JOB_TRIM);
        job->trim = output->trim;
        submit(s, s->log_worker, job);
    }
    server_space_consider(s, output->trim.index != 0);
    if (output->flush != NULL) {
        job = job_new(JOB_FLUSH);
        job->flush = output->flush;
        submit(s, s->state_worker, job);
    }
    for (uint32_t i = 0; i < output->loads_count; i++) {
        job = job_new(JOB_LOAD);
        job->load = output->loads[i];
        submit(s, s->read_worker, job);
    }
    for (uint32_t i = 0; i < output->fetches_count; i++) {
        const struct replica_fetch *fetch = &output->fetches[i];
        job = job_new(JOB_FETCH);
        job->fetch = *fetch;
        job->rows = xcalloc(fetch->count, sizeof *job->rows);
        submit(s, s->read_worker, job);
    }
}
