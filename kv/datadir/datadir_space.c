/*
 * datadir_space.c - measures a node's disks at its start, and gets the limits that fit them from
 * kv/replica/space_plan.h.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/datadir/datadir.h"
#include "kv/datadir/node_evidence.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_kind.h"
#include "net/address.h"

enum {
    MIB = 1 << 20,
    COPY_BUFFERS = 12,    /* LevelDB merges so many write buffers at once, at most, */
    COPY_MORE = 64 << 20, /* and with them files of the next level */
};

/* Returns the free space of the file system that holds `dir`, or that will hold it. */
static uint64_t free_near(const char *dir)
{
    struct node_path path = node_dir_path(dir, "");
    for (char *slash = strrchr(path.text, '/'); slash != NULL; slash = strrchr(path.text, '/')) {
        slash[1] = '\0';
        if (node_dir_has(path.text, ".")) {
            return node_dir_free(path.text);
        }
        slash[0] = '\0';
    }
    return node_dir_free(".");
}

/* What the node already occupies counts as capacity, so that a restart arrives at the same plan. */
static void measure_disks(const char *dir, struct space_request *request)
{
    static const char *const databases[] = {STATE_DATABASES};
    const struct node_path log_path = node_dir_path(dir, "log");
    const uint64_t log_size = store_dir_size_at(log_path.text);
    uint64_t size = log_size;
    for (size_t i = 0; i < ARRAY_SIZE(databases); i++) {
        size += store_dir_size_at(node_dir_path(dir, databases[i]).text);
    }
    struct stat data;
    struct stat log;
    bool separate =
        stat(dir, &data) == 0 && stat(log_path.text, &log) == 0 && data.st_dev != log.st_dev;
    request->capacity =
        free_near(dir) + (request->local_members * size) + node_evidence_size(dir, NULL);
    request->log_capacity = separate ? node_dir_free(log_path.text) + log_size : UINT64_MAX;
}

/* Members with a loopback address run on this machine, and usually on this disk. */
static void count_members(const struct configuration *members, struct space_request *request)
{
    uint32_t count = members == NULL ? 0 : members->members.count;
    uint32_t local = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct address_text host;
        uint16_t port;
        if (address_split(members->attributes[i].peer, &host, &port) == OK &&
            (address_is_loopback(host.text) || strcmp(host.text, "localhost") == 0)) {
            local++;
        }
    }
    request->members = count == 0 ? 1 : count;
    request->local_members = local == 0 ? 1 : local;
}

static struct space_plan plan_for(struct datadir *d)
{
    const struct datadir_options *o = d->options;
    struct space_request *request = &d->request;
    bool reserves = o->reserve && store_persists(store_by_name(o->state_store));
    request->limits[SPACE_LOG_KEEP] = d->replica->trim_keep_bytes;
    request->limits[SPACE_CALLS] = d->replica->call_bytes_max;
    request->limits[SPACE_UNWRITTEN] = d->replica->unwritten_max;
    request->limits[SPACE_STATE_BUFFER] = o->state_write_buffer;
    request->defaults = reserves ? o->space_defaults : 0;
    request->request_bytes = o->request_bytes;
    request->flush_bytes = d->replica->flush_bytes;
    return space_plan_make(request);
}

void datadir_plan(struct datadir *d, const struct configuration *members)
{
    const struct datadir_options *o = d->options;
    struct space_request *request = &d->request;
    const char *log = store_kind_at(node_dir_path(d->path, "log").text, o->log_store);
    request->log_compacts = store_by_name(log)->needs_compaction_space;
    count_members(members, request);
    measure_disks(d->path, request);
    d->plan = plan_for(d);
}

/* Returns what the stores need on the disk. */
static struct space_options space_options(const struct datadir *d)
{
    const struct datadir_options *o = d->options;
    bool reserve = o->reserve && store_persists(store_by_name(o->state_store));
    const uint64_t *limits = d->plan.limits;
    return (struct space_options) {
        .quota_bytes = d->replica->space.quota_bytes,
        .log_bytes = reserve ? limits[SPACE_LOG_KEEP] + d->plan.log_margin : 0,
        .buffer_bytes = 2 * limits[SPACE_STATE_BUFFER], /* of two databases */
        .copy_bytes = COPY_BUFFERS * limits[SPACE_STATE_BUFFER] + COPY_MORE,
        .neighbours = d->plan.neighbours,
    };
}

struct replica_options datadir_replica_options(struct datadir *d)
{
    struct replica_options options = *d->replica;
    /* Of the planned limits, only limits.call_bytes_max can change while the node runs. */
    options.call_bytes_max = plan_for(d).limits[SPACE_CALLS];
    options.trim_keep_bytes = d->plan.limits[SPACE_LOG_KEEP];
    options.unwritten_max = d->plan.limits[SPACE_UNWRITTEN];
    options.space = space_options(d);
    return options;
}

void datadir_log_plan(const struct datadir *d)
{
    const struct space_request *request = &d->request;
    const uint64_t *limits = d->plan.limits;
    if (d->plan.scaled) {
        DIAG_INFO("the disk of %s%s is small (%" PRIu64 " MiB), so this node has lowered its "
                  "defaults: limits.log_keep_bytes is %" PRIu64 " KiB, limits.call_bytes_max "
                  "%" PRIu64 " KiB, limits.state_unwritten_bytes_max %" PRIu64 " KiB, and "
                  "storage.state_write_buffer_bytes %" PRIu64 " KiB",
                  d->path, request->log_capacity < request->capacity ? "/log" : "",
                  u64_min(request->capacity, request->log_capacity) / MIB,
                  limits[SPACE_LOG_KEEP] / 1024, limits[SPACE_CALLS] / 1024,
                  limits[SPACE_UNWRITTEN] / 1024, limits[SPACE_STATE_BUFFER] / 1024);
    }
}
