/*
 * proof.c - see proof.h.
 */
#include "tools/offline/archive/proof.h"

#include <inttypes.h>

#include "base/mem.h"

int proof_of_newest(const struct past_options *options, const struct survey *s, uint64_t through,
                    struct archive_block *ret_matched, struct error *error)
{
    struct archive_plan plan;
    int err = survey_plan(s, &plan, error);
    if (err != OK) {
        return err;
    }
    if (plan.last < through) {
        return FAIL(error, ERR_NOT_FOUND,
                    "%s ends at entry %" PRIu64 " instead of %" PRIu64
                    ", so its newest files are missing",
                    s->archive.dir, plan.last, through);
    }
    plan.last = through != 0 ? through : plan.last;
    return past_rehearse(options, s, plan, ret_matched, error);
}

int proof_of_all(const struct past_options *options, const struct survey *s,
                 struct archive_block *ret_matched, struct error *error)
{
    int err = OK;
    for (uint32_t i = 0; err == OK && i + 1 < s->files.bases_count; i++) {
        const struct survey_base *base = &s->bases[i];
        if (base->revision == 0) {
            continue;
        }
        const uint64_t next = base[1].revision != 0 ? base[1].name.index + 1 : UINT64_MAX;
        const struct archive_plan plan = {base->name,
                                          u64_min(next, s->ranges[base->range].to.index)};
        err = past_rehearse(options, s, plan, ret_matched, error);
        if (err == ERR_IO && archive_file_size(base_path(s->archive, base->name)) == 0) {
            error_clear(error); /* A running archiver has pruned this base. */
            err = OK;
        }
    }
    return err != OK ? err : proof_of_newest(options, s, 0, ret_matched, error);
}
