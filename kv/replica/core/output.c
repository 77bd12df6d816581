/* output.c - what the driver has to do after a turn. */
#include "kv/replica/core/output.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

void snapshot_job_free(struct snapshot_job *job)
{
    value_unref(job->chunk);
    state_free(job->state);
    free(job);
}

void output_init(struct output *o)
{
    list_init(&o->writes);
    list_init(&o->jobs);
}

static void arrays_release(struct output_arrays *a)
{
    free(a->loads);
    free(a->fetches);
    free(a->replies);
}

void output_release(struct output *o)
{
    LIST_FOR_EACH_SAFE(&o->writes, node, after) {
        list_remove(node);
        log_write_free(list_entry(node, struct log_write, node));
    }
    LIST_FOR_EACH_SAFE(&o->jobs, node, after) {
        snapshot_job_free(list_entry(node, struct snapshot_job, node));
    }
    for (uint32_t i = 0; i < o->filling.replies_count; i++) {
        state_result_free(o->filling.replies[i].result);
    }
    arrays_release(&o->filling);
    arrays_release(&o->lent);
}

void output_add_load(struct output *o, struct load load)
{
    struct output_arrays *a = &o->filling;
    ARRAY_GROW(a->loads, a->loads_count, a->loads_capacity);
    a->loads[a->loads_count++] = load;
}

void output_add_fetch(struct output *o, struct replica_fetch fetch)
{
    struct output_arrays *a = &o->filling;
    ARRAY_GROW(a->fetches, a->fetches_count, a->fetches_capacity);
    a->fetches[a->fetches_count++] = fetch;
}

struct replica_reply *output_add_reply(struct output *o)
{
    struct output_arrays *a = &o->filling;
    ARRAY_GROW(a->replies, a->replies_count, a->replies_capacity);
    return &a->replies[a->replies_count++];
}

struct snapshot_job *output_add_job(struct output *o, enum snapshot_job_kind kind)
{
    struct snapshot_job *job = xcalloc(1, sizeof *job);
    job->kind = (uint8_t) kind;
    list_push_back(&o->jobs, &job->node);
    o->jobs_in_flight++;
    o->opens_in_flight += kind == SNAPSHOT_OPEN ? 1 : 0;
    return job;
}

void output_job_done(struct output *o, const struct snapshot_job *job)
{
    ASSERT(o->jobs_in_flight > 0);
    o->jobs_in_flight--;
    o->opens_in_flight -= job->kind == SNAPSHOT_OPEN ? 1 : 0;
    ASSERT(o->opens_in_flight <= o->jobs_in_flight);
}

bool output_empty(const struct output *o)
{
    const struct output_arrays *a = &o->filling;
    return list_empty(&o->writes) && list_empty(&o->jobs) && o->trim.index == 0 && !o->sweep &&
           o->flush == NULL && a->loads_count == 0 && a->fetches_count == 0 &&
           a->replies_count == 0;
}

void output_take(struct output *o, struct replica_output *ret_output)
{
    const struct output_arrays full = o->filling;
    list_init(&ret_output->writes);
    list_splice_back(&ret_output->writes, &o->writes);
    list_init(&ret_output->snapshot_jobs);
    list_splice_back(&ret_output->snapshot_jobs, &o->jobs);
    ret_output->trim = o->trim;
    ret_output->sweep = o->sweep;
    ret_output->flush = o->flush;
    ret_output->loads = full.loads;
    ret_output->loads_count = full.loads_count;
    ret_output->fetches = full.fetches;
    ret_output->fetches_count = full.fetches_count;
    ret_output->replies = full.replies;
    ret_output->replies_count = full.replies_count;
    o->trim = (struct log_pos) {0};
    o->sweep = false;
    o->flush = NULL;
    o->filling = o->lent;
    o->lent = full;
    o->filling.loads_count = 0;
    o->filling.fetches_count = 0;
    o->filling.replies_count = 0;
}
