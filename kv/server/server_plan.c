/*
 * server_plan.c - measures a node's disks at its start, and gets the limits that fit them from
 * kv/replica/space_plan.h.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/datadir/node_evidence.h"
#include "kv/disk/store_dir.h"
#include "kv/server/server_internal.h"

enum { MIB = 1 << 20 };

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
    static const char *const databases[] = {"state", "state/series", "state2", "state2/series"};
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

static struct space_plan plan_for(const struct server_options *o, struct space_request *request)
{
    bool reserves = o->reserve && store_persists(store_by_name(o->state_store));
    request->limits[SPACE_LOG_KEEP] = o->replica.trim_keep_bytes;
    request->limits[SPACE_CALLS] = o->replica.call_bytes_max;
    request->limits[SPACE_UNWRITTEN] = o->replica.unwritten_max;
    request->limits[SPACE_STATE_BUFFER] = o->state_write_buffer;
    request->defaults = reserves ? o->space_defaults : 0;
    request->request_bytes = o->api.request_bytes_max;
    request->flush_bytes = o->replica.flush_bytes;
    return space_plan_make(request);
}

void server_plan_make(struct server *s, const struct configuration *members)
{
    const struct server_options *o = s->options;
    struct space_request *request = &s->space.request;
    request->log_on_leveldb =
        strcmp(o->log_store, "leveldb") == 0 || node_dir_has(o->data_dir, "log/CURRENT");
    count_members(members, request);
    measure_disks(o->data_dir, request);
    s->space.plan = plan_for(o, request);
}

struct replica_options server_plan_options(struct server *s)
{
    struct replica_options options = s->options->replica;
    /* Of the planned limits, only limits.call_bytes_max can change while the node runs. */
    options.call_bytes_max = plan_for(s->options, &s->space.request).limits[SPACE_CALLS];
    options.trim_keep_bytes = s->space.plan.limits[SPACE_LOG_KEEP];
    options.unwritten_max = s->space.plan.limits[SPACE_UNWRITTEN];
    options.space = server_space_options(s);
    return options;
}

void server_plan_log(const struct server *s)
{
    const struct space_request *request = &s->space.request;
    const uint64_t *limits = s->space.plan.limits;
    if (s->space.plan.scaled) {
        DIAG_INFO("the disk of %s%s is small (%" PRIu64 " MiB), so this node has lowered its "
                  "defaults: limits.log_keep_bytes is %" PRIu64 " KiB, limits.call_bytes_max "
                  "%" PRIu64 " KiB, limits.state_unwritten_bytes_max %" PRIu64 " KiB, and "
                  "storage.state_write_buffer_bytes %" PRIu64 " KiB",
                  s->options->data_dir, request->log_capacity < request->capacity ? "/log" : "",
                  u64_min(request->capacity, request->log_capacity) / MIB,
                  limits[SPACE_LOG_KEEP] / 1024, limits[SPACE_CALLS] / 1024,
                  limits[SPACE_UNWRITTEN] / 1024, limits[SPACE_STATE_BUFFER] / 1024);
    }
}
