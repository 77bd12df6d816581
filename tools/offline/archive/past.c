/*
 * past.c - see past.h.
 */
#include "tools/offline/archive/past.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/hash/hash.h"
#include "base/mem.h"
#include "kv/index/index.h"
#include "tools/offline/archive/replay.h"
#include "tools/offline/etcd/etcd_file.h"
#include "kv/replica/replica_log.h"
#include "kv/state/mvcc/history.h"

struct past {
    struct past_options options;
    struct past_moment moment;
    struct replay replay; /* has no state if only the checksums are verified */
    struct archive_block matched;
};

/* ---- From a backup ---- */

static int open_backup(struct past *p, struct error *error)
{
    const struct past_options *o = &p->options;
    const struct replay_options options = {.temporary_dir = o->temporary_dir};
    struct snapshot_file file;
    if (o->target.time_us != 0) {
        return FAIL_ADVISE(error, ERR_NOT_FOUND,
                           CAUSE("%s is not an archive, and a backup has no timestamps", o->path),
                           ADVICE("give a revision"));
    }
    int err = base_open(o->path, false, &file, error);
    if (err != OK) {
        return err;
    }
    err = replay_begin(&p->replay, &file, &options, error);
    const bool corrupt = file.etcd != NULL && etcd_file_summary(file.etcd)->corrupt;
    const bool may_lag = file.etcd != NULL && etcd_file_summary(file.etcd)->may_lag;
    base_close(&file);
    const int64_t newest = p->replay.meta.revision;
    const int64_t oldest =
        p->replay.meta.compact_revision > 1 ? p->replay.meta.compact_revision : 1;
    p->moment =
        (struct past_moment) {.cluster = file.cluster,
                              .revision = o->target.revision != 0 ? o->target.revision : newest,
                              .newest = newest,
                              .corrupt = corrupt,
                              .may_lag = may_lag};
    if (err == OK && (p->moment.revision < oldest || p->moment.revision > newest)) {
        return FAIL(error, ERR_NOT_FOUND, "%s has only the revisions %" PRId64 " to %" PRId64,
                    o->path, oldest, newest);
    }
    return err;
}

/* ---- From an archive ---- */

/* A replay on its way through the segments. */
struct journey {
    struct past *past;
    struct archive archive;
    uint64_t applied;
    uint64_t last;
    struct progress progress;
};

static int apply_block(struct journey *j, const struct archive_block *block, struct blob *run,
                       struct error *error)
{
    struct replay *r = &j->past->replay;
    struct bytes rest = blob_bytes(run);
    int err = OK;
    for (uint64_t index = block->last - block->count + 1;
         index <= block->last && err == OK && !r->passed; index++) {
        struct value *value = NULL;
        err = log_run_next(&rest, run, &value);
        if (err == OK && index > j->applied) {
            err = r->state != NULL ? replay_apply(r, value, error) : OK;
            j->applied = index;
        }
        value_unref(value);
    }
    if (err != OK || block->last != j->applied) {
        return err;
    }
    j->past->moment.time_us = block->time_us;
    if (r->state == NULL || r->passed || block->revision == 0) {
        return OK;
    }
    if (block->revision != state_revision(r->state) || block->state_hash != state_hash(r->state)) {
        return FAIL_ADVISE(error, ERR_MISMATCH,
                           CAUSE("at revision %" PRId64 ", the replay of %s does not match the "
                                 "state that the cluster had",
                                 block->revision, j->past->options.path),
                           ADVICE("restore an earlier revision, or a later base"));
    }
    j->past->matched = *block;
    return OK;
}

static bool has_arrived(const struct journey *j)
{
    return j->applied >= j->last || j->past->replay.passed;
}

static int apply_segment(struct journey *j, uint64_t first, struct error *error)
{
    struct segment_reader r;
    int err = segment_reader_open(j->archive, first, &r, error);
    if (err != OK) {
        return err;
    }
    while (err == OK && !has_arrived(j)) {
        struct archive_block block;
        struct blob *run = NULL;
        err = segment_reader_next(&r, &block, &run, error);
        if (err == OK) {
            err = apply_block(j, &block, run, error);
            progress_add(&j->progress, block.size);
        } else if (err == ERR_CORRUPT && segment_reader_skip(&r) && r.last <= j->applied) {
            error_clear(error); /* the base has the entries that are lost */
            err = OK;
        }
        blob_unref(run);
    }
    segment_reader_close(&r);
    return err == ERR_EOF ? OK : err;
}

static int apply_segments(struct past *p, const struct survey *s, const struct archive_plan *plan,
                          struct error *error)
{
    const uint64_t *firsts = s->files.segments;
    const uint32_t count = s->files.segments_count;
    struct journey j = {
        p, s->archive, plan->base.index, plan->last, {p->options.progress, "replaying", 0, 0, 0}};
    uint32_t after = 0;
    LOWER_BOUND(after, count, firsts[after] <= j.applied + 1);
    const uint32_t from = after > 0 ? after - 1 : 0;
    for (uint32_t i = from; i < count && firsts[i] <= plan->last; i++) {
        j.progress.total += u64_max(archive_file_size(segment_path(s->archive, firsts[i], true)),
                                    archive_file_size(segment_path(s->archive, firsts[i], false)));
    }
    int err = OK;
    for (uint32_t i = from; err == OK && !has_arrived(&j); i++) {
        err = i < count && firsts[i] <= j.applied + 1
                  ? apply_segment(&j, firsts[i], error)
                  : FAIL(error, ERR_CORRUPT, "%s changed while it was being read", p->options.path);
    }
    return err;
}

static int replay_plan(struct past *p, const struct survey *s, const struct archive_plan *plan,
                       struct error *error)
{
    const struct past_options *o = &p->options;
    const struct replay_options options = {o->temporary_dir, s->history.first_revision,
                                           o->target.revision};
    const struct node_path path = base_path(s->archive, plan->base);
    struct snapshot_file base;
    int err = base_open(path.text, o->temporary_dir == NULL, &base, error);
    if (err != OK) {
        return err;
    }
    err = o->temporary_dir != NULL ? replay_begin(&p->replay, &base, &options, error) : OK;
    base_close(&base);
    return err != OK ? err : apply_segments(p, s, plan, error);
}

int past_rehearse(const struct past_options *options, const struct survey *s,
                  struct archive_plan plan, struct archive_block *ret_matched, struct error *error)
{
    struct past p = {.options = *options};
    int err = replay_plan(&p, s, &plan, error);
    replay_release(&p.replay);
    if (err == OK && p.matched.revision != 0) {
        *ret_matched = p.matched;
    }
    return err;
}

static int follow_plan(struct past *p, const struct survey *s, const struct archive_plan *plan,
                       struct error *error)
{
    const struct past_options *o = &p->options;
    p->moment = (struct past_moment) {.cluster = s->history.cluster,
                                      .time_us = plan->base.time_us,
                                      .archive_id = s->archive.id,
                                      .archives_count = s->files.archives_count};
    int err = replay_plan(p, s, plan, error);
    err = err != OK ? err : replay_end(&p->replay, error);
    p->moment.revision = p->replay.meta.revision;
    p->moment.newest = (int64_t) u64_max((uint64_t) p->moment.revision, (uint64_t) s->newest);
    if (o->target.time_us != 0) {
        p->moment.time_us = s->timed.time_us;
        p->moment.ambiguous = s->crossings > 1;
        p->moment.bounds = time_map_resolve(&s->times);
    } else if (o->target.revision == 0) {
        p->moment.time_us = s->ranges[s->ranges_count - 1].to.time_us;
    } else if (err == OK && p->moment.revision != o->target.revision) {
        return FAIL_ADVISE(error, ERR_NOT_FOUND,
                           CAUSE("%s cannot restore revision %" PRId64, o->path,
                                 o->target.revision),
                           ADVICE("the nearest point that can be restored is --revision %" PRId64,
                                  p->replay.passed ? state_revision(p->replay.state)
                                                   : p->moment.revision));
    }
    return err;
}

/* Surveys the newest archive that does not begin after the target, or else the oldest one. */
static int survey_for_target(struct survey *s, const struct past_options *o, bool verify,
                             struct error *error)
{
    struct archive_target target = o->target;
    target.skips_older = target.time_us == 0; /* The clock may have stepped back anywhere. */
    int err = survey_run(s, o->path, target, verify, error);
    for (uint32_t i = 1;
         err == OK && !o->target.has_id && i < s->files.archives_count && survey_starts_later(s);
         i++) {
        target.has_id = true;
        target.id = s->files.archives[i].id;
        survey_release(s);
        err = survey_run(s, o->path, target, verify, error);
    }
    return err;
}

static int try_archive(struct past *p, bool verify, bool *ret_suspect, struct error *error)
{
    struct survey s;
    struct archive_plan plan;
    int err = survey_for_target(&s, &p->options, verify, error);
    err = err != OK ? err : survey_plan(&s, &plan, error);
    const bool refused = err == ERR_NOT_FOUND && s.problems_count > 0;
    err = err != OK ? err : follow_plan(p, &s, &plan, error);
    if (err != OK && !p->options.target.has_id && s.files.archives_count > 1) {
        error_advise(error,
                     "this is the archive %" PRIu64
                     ", and --archive-id selects another one that 'synod archive list' shows",
                     s.archive.id);
    }
    *ret_suspect = refused || err == ERR_CORRUPT || err == ERR_IO;
    survey_release(&s);
    return err;
}

/* The first try reads only what it needs. If it meets damage, the second one verifies the files
 * first. So it finds another base, or knows the nearest point for certain. */
static int open_archive(struct past *p, struct error *error)
{
    bool suspect = false;
    int err = try_archive(p, false, &suspect, error);
    if (suspect) {
        error_clear(error);
        replay_release(&p->replay);
        err = try_archive(p, true, &suspect, error);
    }
    return err;
}

/* ---- Both ---- */

int past_open(const struct past_options *options, struct past **ret_past, struct error *error)
{
    struct past *p = xcalloc(1, sizeof *p);
    struct stat st;
    p->options = *options;
    int err = stat(options->path, &st) == 0 && S_ISDIR(st.st_mode) ? open_archive(p, error)
                                                                   : open_backup(p, error);
    if (err != OK) {
        past_free(p);
        return err;
    }
    *ret_past = p;
    return OK;
}

void past_free(struct past *p)
{
    if (p != NULL) {
        replay_release(&p->replay);
        free(p);
    }
}

struct past_moment past_moment(const struct past *p)
{
    return p->moment;
}

int past_keys(struct past *p, struct bytes key, struct bytes end, past_key_fn *fn, void *ctx,
              struct error *error)
{
    const struct index_range range = {key, end};
    struct index_cursor cursor;
    struct index_item item;
    int err = OK;
    index_seek(history_index(p->replay.state), &range, p->moment.revision, &cursor);
    while (err == OK && index_next(&cursor, &item)) {
        struct blob *row = NULL;
        struct row_record record;
        err = record_file_get(p->replay.records, item.mod, &row, error);
        if (err == OK && row_record_check(item.mod, blob_bytes(row), &record) != OK) {
            err =
                FAIL(error, ERR_IO, "the temporary file has lost revision %" PRId64, item.mod.main);
        }
        err = err != OK ? err : fn(ctx, &record, item.mod.main);
        blob_unref(row);
    }
    return err;
}

static int source_rows(void *self, snapshot_row_fn *fn, void *ctx, struct error *error)
{
    return replay_rows(&((struct past *) self)->replay, fn, ctx, error);
}

static void source_free(void *self)
{
    past_free(self);
}

struct snapshot_file past_as_snapshot_take(struct past *p)
{
    const struct replay *r = &p->replay;
    struct snapshot_file file = {.name = p->options.path,
                                 .keys = r->keys,
                                 .source = {source_rows, source_free, p},
                                 .cluster = p->moment.cluster,
                                 .cluster_format = r->format,
                                 .revision = (uint64_t) r->meta.revision,
                                 .state_hash = r->meta.hash,
                                 .rows_size = ROW_META_SIZE}; /* at least */
    enc_put_be64(file.sum, hash64_mix(file.cluster, replay_fingerprint(r)));
    return file;
}
