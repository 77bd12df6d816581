/*
 * test_engine.c - see test_engine.h.
 */
#include "lab/small_cluster/test_engine.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/disk/log/logstore.h"

enum { SLOTS_MAX = 1 << 24 };

struct write_job {
    struct list_node node;
    struct log_write *write;
    struct list after; /* messages that leave when it is durable */
    uint64_t at_us;
    bool running; /* with a rate: the disk is at it; the others wait for their turn together */
};

struct load_job {
    struct list_node node;
    struct load load;
    uint64_t at_us;
};

static struct write_job *first_write(const struct test_engine *e)
{
    struct list_node *node = list_first(&e->writes);
    return node == NULL ? NULL : list_entry(node, struct write_job, node);
}

static struct load_job *first_load(const struct test_engine *e)
{
    struct list_node *node = list_first(&e->loads);
    return node == NULL ? NULL : list_entry(node, struct load_job, node);
}

void test_engine_init(struct test_engine *e, const struct engine_ops *ops, uint32_t self,
                      uint32_t nodes)
{
    uint32_t ids[NODES_MAX];
    for (uint32_t i = 0; i < nodes; i++) {
        ids[i] = i + 1;
    }
    *e = (struct test_engine){.ops = ops, .memory_max = 1 << 20, .slots_max = 4096, .now_us = 1};
    consensus_options_init(&e->options);
    e->options.self = self;
    e->options.seed = self;
    e->options.election_us = 100000;
    e->options.heartbeat_us = 10000;
    e->options.resend_us = 30000;
    e->options.backoff_min_us = 5000;
    e->options.backoff_max_us = 100000;
    e->options.disk_stuck_us = 300000;
    int err = membership_init(&e->options.members, ids, nodes);
    ASSERT(err == OK);
    list_init(&e->writes);
    list_init(&e->loads);
    list_init(&e->sent);
    list_init(&e->seen);
}

void test_engine_crash(struct test_engine *e)
{
    struct write_job *write;
    struct load_job *load;
    while ((write = first_write(e)) != NULL) {
        list_remove(&write->node);
        log_write_free(write->write);
        message_list_free(&write->after);
        free(write);
    }
    while ((load = first_load(e)) != NULL) {
        list_remove(&load->node);
        free(load);
    }
    message_list_free(&e->sent);
    message_list_free(&e->seen);
    consensus_free(e->consensus);
    log_free(e->log);
    e->consensus = NULL;
    e->log = NULL;
}

void test_engine_release(struct test_engine *e)
{
    if (e->ops == NULL) {
        return;
    }
    test_engine_crash(e);
    for (uint64_t i = 0; i < e->slots_count; i++) {
        value_unref(e->slots[i].entry.value);
    }
    for (uint32_t i = 0; i < e->signs_count; i++) {
        value_unref(e->signs[i].value);
    }
    free(e->slots);
    *e = (struct test_engine){0};
}

/* The disk. */

static struct test_slot *slot_at(struct test_engine *e, uint64_t index)
{
    ASSERT(index < SLOTS_MAX);
    while (index >= e->slots_count) {
        uint64_t more = u64_max(e->slots_count, 64);
        e->slots = xrealloc(e->slots, (e->slots_count + more) * sizeof *e->slots);
        memset(e->slots + e->slots_count, 0, more * sizeof *e->slots);
        e->slots_count += more;
    }
    return &e->slots[index];
}

struct test_slot test_engine_slot(const struct test_engine *e, uint64_t index)
{
    return index < e->slots_count ? e->slots[index] : (struct test_slot){0};
}

void test_engine_put(struct test_engine *e, const struct entry *entry)
{
    struct entry *at = &slot_at(e, entry->index)->entry;
    struct value *value = value_ref(entry->value);
    if (at->value != NULL && at->value->crc == value->crc && at->epoch != entry->epoch) {
        e->written.rewritten++;
    }
    value_unref(at->value);
    *at = *entry;
    at->value = value;
    e->last = u64_max(e->last, entry->index);
    while (e->whole < e->last && e->slots[e->whole + 1].entry.value != NULL) {
        e->whole++;
    }
}

static void cut(struct test_engine *e, uint64_t from)
{
    for (uint64_t i = from; i < e->slots_count; i++) {
        value_unref(e->slots[i].entry.value);
        e->slots[i] = (struct test_slot){0};
    }
    e->last = u64_min(e->last, from - 1);
    e->whole = u64_min(e->whole, from - 1);
}

static void keep_sign(struct test_engine *e, const struct stop_sign *sign)
{
    ASSERT(e->signs_count < ARRAY_SIZE(e->signs));
    e->signs[e->signs_count++] = *sign;
    (void) value_ref(sign->value);
}

static void write_down(struct test_engine *e, const struct log_write *w)
{
    e->written.writes++;
    e->written.entries += w->entries_count;
    if (w->truncate_from != 0) {
        cut(e, w->truncate_from);
    }
    for (uint32_t i = 0; i < w->entries_count; i++) {
        test_engine_put(e, &w->entries[i]);
    }
    for (uint32_t i = 0; i < w->promises_count; i++) {
        slot_at(e, w->promises[i].index)->promised = w->promises[i].ballot;
    }
    if (w->stop_sign != NULL) {
        keep_sign(e, w->stop_sign);
    }
    if (w->snapshot != NULL) {
        for (uint32_t i = 0; i < w->snapshot->signs_count; i++) {
            keep_sign(e, &w->snapshot->signs[i]);
        }
        e->state = w->snapshot->pos;
        e->trimmed = w->snapshot->pos;
    }
    if (w->hard_set) {
        e->hard = w->hard;
    }
}

/* When a write is done that the disk gets now, with those that wait for their turn like it. */
static void schedule(struct test_engine *e, struct write_job *job)
{
    const struct write_job *running = first_write(e);
    uint64_t bytes = job->write->bytes;
    job->running = running == NULL;
    job->at_us = (running == NULL ? e->now_us : running->at_us) + e->disk_us;
    LIST_FOR_EACH(&e->writes, node) {
        const struct write_job *other = list_entry(node, struct write_job, node);
        bytes += other->running || job->running ? 0 : other->write->bytes;
    }
    job->at_us += bytes * 1000000 / e->disk_rate;
    LIST_FOR_EACH(&e->writes, node) {
        struct write_job *other = list_entry(node, struct write_job, node);
        other->at_us = other->running ? other->at_us : job->at_us;
    }
}

static void write_done(struct test_engine *e)
{
    struct write_job *job = first_write(e);
    uint64_t id = job->write->id;
    list_remove(&job->node);
    if (first_write(e) != NULL && !first_write(e)->running) {
        LIST_FOR_EACH(&e->writes, node) { /* their turn */
            list_entry(node, struct write_job, node)->running = true;
        }
    }
    write_down(e, job->write);
    list_splice_back(&e->sent, &job->after);
    log_write_free(job->write);
    free(job);
    consensus_stored(e->consensus, id);
}

static void load_done(struct test_engine *e)
{
    struct load_job *job = first_load(e);
    const struct load load = job->load;
    struct entry entries[256];
    uint32_t count = 0;
    uint64_t bytes = 0;
    list_remove(&job->node);
    free(job);
    for (uint64_t i = load.first; i <= load.last && count < ARRAY_SIZE(entries); i++) {
        const struct entry entry = test_engine_slot(e, i).entry;
        bytes += entry.value == NULL ? 0 : entry.value->bytes.size;
        if (entry.value == NULL || i <= e->trimmed.index || (count > 0 && bytes > load.bytes_max)) {
            break;
        }
        entries[count++] = entry;
    }
    consensus_loaded(e->consensus, load.id, count == 0 ? ERR_COMPACTED : OK, entries, count);
}

uint64_t test_engine_disk_due(const struct test_engine *e)
{
    uint64_t write_us = first_write(e) == NULL || e->held ? UINT64_MAX : first_write(e)->at_us;
    return first_load(e) == NULL ? write_us : u64_min(write_us, first_load(e)->at_us);
}

const struct log_write *test_engine_due_write(const struct test_engine *e)
{
    const struct write_job *job = first_write(e);
    return job != NULL && !e->held && job->at_us == test_engine_disk_due(e) ? job->write : NULL;
}

void test_engine_disk_done(struct test_engine *e)
{
    if (test_engine_due_write(e) != NULL) {
        write_done(e);
    } else {
        load_done(e);
    }
}

uint32_t test_engine_writes(const struct test_engine *e)
{
    uint32_t count = 0;
    LIST_FOR_EACH(&e->writes, node) {
        count++;
    }
    return count;
}

/* Life. */

void test_engine_recover(struct test_engine *e, struct logstore_recovery *ret_found)
{
    struct entry *entries = xcalloc(e->slots_count + 1, sizeof *entries);
    struct slot_promise *promises = xcalloc(e->slots_count + 1, sizeof *promises);
    uint32_t count = 0;
    uint32_t promises_count = 0;
    for (uint64_t i = e->trimmed.index + 1; i < e->slots_count; i++) {
        if (e->slots[i].entry.value != NULL) {
            entries[count++] = e->slots[i].entry;
        }
        if (e->slots[i].promised != 0) {
            promises[promises_count++] = (struct slot_promise){i, e->slots[i].promised};
        }
    }
    *ret_found = (struct logstore_recovery){
        .signs = e->signs,
        .signs_count = e->signs_count,
        .hard = e->hard,
        .trimmed = e->trimmed,
        .last = count == 0 ? e->trimmed.index : entries[count - 1].index,
        .entries = entries,
        .entries_count = count,
        .promises = promises,
        .promises_count = promises_count,
    };
}

void test_engine_start(struct test_engine *e)
{
    ASSERT(e->consensus == NULL);
    struct logstore_recovery found;
    test_engine_recover(e, &found);
    e->log = log_new(e->memory_max, e->slots_max, e->trimmed);
    int err = log_restore(e->log, found.entries, found.entries_count, found.promises,
                          found.promises_count, u64_max(e->hard.commit, e->state.index));
    ASSERT(err == OK);
    log_apply_to(e->log, e->state.index);
    free(found.entries);
    free(found.promises);
    e->options.lineage.signs = e->signs;
    e->options.lineage.count = e->signs_count;
    const struct configuration founders = {.format = e->format};
    struct consensus_options options = e->options;
    if (options.lineage.founders == NULL) {
        options.lineage.founders = &founders;
    }
    err = consensus_new(e->ops, &options, &e->hard, e->log, &e->consensus);
    ASSERT(err == OK);
    consensus_reserve_promises(e->consensus, e->reserves);
    consensus_tick(e->consensus, e->now_us);
}

void test_engine_take(struct test_engine *e, struct ready *ret_ready)
{
    consensus_take(e->consensus, ret_ready);
    if (ret_ready->ended != 0) {
        LIST_FOR_EACH(&e->writes, node) { /* C2: the old engine answers nothing any more */
            message_list_free(&list_entry(node, struct write_job, node)->after);
        }
    }
    if (ret_ready->write != NULL) {
        struct write_job *job = xcalloc(1, sizeof *job);
        job->write = ret_ready->write;
        job->at_us = e->now_us + e->disk_us;
        list_init(&job->after);
        if (e->disk_rate != 0) {
            schedule(e, job);
        }
        list_push_back(&e->writes, &job->node);
    }
    for (uint32_t i = 0; i < ret_ready->loads_count; i++) {
        struct load_job *job = xcalloc(1, sizeof *job);
        job->load = ret_ready->loads[i];
        job->at_us = e->now_us + e->load_us;
        list_push_back(&e->loads, &job->node);
    }
    list_splice_back(&e->sent, &ret_ready->now);
    if (ret_ready->after_write == 0) {
        list_splice_back(&e->sent, &ret_ready->after);
    } else {
        struct write_job *newest = list_entry(list_last(&e->writes), struct write_job, node);
        ASSERT(newest->write->id == ret_ready->after_write);
        list_splice_back(&newest->after, &ret_ready->after);
    }
}

/* By hand. */

static bool hear_itself(struct test_engine *e)
{
    LIST_FOR_EACH(&e->sent, node) {
        struct message *m = list_entry(node, struct message, node);
        if (m->to == e->options.self) {
            list_remove(node);
            int err = consensus_step(e->consensus, m);
            ASSERT(err == OK);
            message_free(m);
            return true;
        }
    }
    return false;
}

void test_engine_settle(struct test_engine *e)
{
    for (;;) {
        if (consensus_has_ready(e->consensus)) {
            struct ready ready;
            test_engine_take(e, &ready);
            e->read = ready.reads_count > 0 ? ready.reads[ready.reads_count - 1] : e->read;
            if (ready.commit > log_applied(e->log)) {
                consensus_applied(e->consensus, ready.commit);
            }
        } else if (!hear_itself(e)) {
            if (test_engine_disk_due(e) > e->now_us) {
                return;
            }
            test_engine_disk_done(e);
        }
    }
}

void test_engine_pass(struct test_engine *e, uint64_t us)
{
    uint64_t end_us = e->now_us + us;
    while (e->now_us < end_us) {
        e->now_us = u64_min(u64_max(consensus_deadline(e->consensus), e->now_us + 1), end_us);
        consensus_tick(e->consensus, e->now_us);
        test_engine_settle(e);
    }
}

int test_engine_hear(struct test_engine *e, const struct message *m)
{
    struct message *copy = message_copy(m);
    copy->engine = engine_number(e->ops);
    copy->to = e->options.self;
    int err = consensus_step(e->consensus, copy);
    message_free(copy);
    test_engine_settle(e);
    return err;
}

const struct message *test_engine_sent(struct test_engine *e, enum message_type type, uint32_t to)
{
    LIST_FOR_EACH(&e->sent, node) {
        struct message *m = list_entry(node, struct message, node);
        if (m->type == (uint8_t) type && (to == 0 || m->to == to)) {
            list_remove(node);
            list_push_back(&e->seen, node);
            return m;
        }
    }
    return NULL;
}
