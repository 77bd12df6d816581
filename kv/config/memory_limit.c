/* memory_limit.c - see memory_limit.h, and cgroups(7) for the files. */
#include "kv/config/memory_limit.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/diag.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "consensus/flow.h"
#include "kv/config/config_internal.h"
#include "kv/replica/replica_defaults.h"

enum { LOG_LINE_MAX = 1024 };

static const struct {
    enum memory_size size;
    const char *section;
    const char *key;
} SETTINGS[] = {
    {MEMORY_LOG_BUFFER, "storage", "log_write_buffer_bytes"},
    {MEMORY_STATE_BUFFER, "storage", "state_write_buffer_bytes"},
    {MEMORY_STATE_CACHE, "storage", "state_cache_bytes"},
    {MEMORY_LOG_CACHE, "limits", "log_memory_bytes"},
    {MEMORY_CLIENTS, "limits", "clients_bytes_max"},
    {MEMORY_CALLS, "limits", "call_bytes_max"},
    {MEMORY_PEER_QUEUE, "limits", "peer_queue_bytes_max"},
    {MEMORY_VALUES, "limits", "values_cache_bytes"},
    {MEMORY_UNWRITTEN, "limits", "state_unwritten_bytes_max"},
    {MEMORY_LOG_ENTRIES, "limits", "log_keep_entries"},
    {MEMORY_LOG_BYTES, "limits", "log_keep_bytes"},
};

/* Returns the number after `label` at the start of a line of the file, or UINT64_MAX if there is
 * none, as when it says "max". */
static uint64_t limit_in(const char *path, const char *label)
{
    char text[128];
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return UINT64_MAX;
    }
    uint64_t limit = 0;
    while (limit == 0 && fgets(text, sizeof text, file) != NULL) {
        if (strncmp(text, label, strlen(label)) == 0) {
            limit = strtoull(text + strlen(label), NULL, 10);
        }
    }
    (void) fclose(file); /* nothing was written */
    return limit == 0 ? UINT64_MAX : limit;
}

/* Returns the lowest limit from `group` up to the top of its hierarchy. A container may have its
 * own group mounted at the top, and then the longer paths do not exist. */
static uint64_t lowest_limit(const char *root, const char *hierarchy, const char *group,
                             const char *name, const char *label)
{
    uint64_t limit = UINT64_MAX;
    for (int size = (int) strlen(group); size >= 0; size--) {
        char path[PATH_MAX];
        if ((group[size] == '/' || group[size] == '\0') &&
            snprintf(path, sizeof path, "%s/sys/fs/cgroup%s%.*s/%s", root, hierarchy, size, group,
                     name) < PATH_MAX) {
            limit = u64_min(limit, limit_in(path, label));
        }
    }
    return limit;
}

/* Returns the limit that a line "ID:CONTROLLERS:GROUP" leads to. The line is cut into pieces. */
static uint64_t cgroup_limit(const char *root, char *line)
{
    (void) strsep(&line, ":");
    const char *controllers = strsep(&line, ":");
    const char *group = strsep(&line, "\n");
    if (group == NULL) {
        return UINT64_MAX;
    }
    if (controllers[0] == '\0') {
        return u64_min(lowest_limit(root, "", group, "memory.max", ""),
                       lowest_limit(root, "", group, "memory.high", ""));
    }
    if (strstr(controllers, "memory") == NULL) {
        return UINT64_MAX;
    }
    /* The statistics also cover the parents that a container cannot see. Version 2 lacks that. */
    return u64_min(lowest_limit(root, "/memory", group, "memory.limit_in_bytes", ""),
                   lowest_limit(root, "/memory", group, "memory.stat",
                                "hierarchical_memory_limit "));
}

uint64_t memory_limit_read(const char *root)
{
    const int64_t pages = sysconf(_SC_PHYS_PAGES);
    uint64_t limit = pages > 0 ? (uint64_t) (pages * sysconf(_SC_PAGESIZE)) : UINT64_MAX;
    char text[PATH_MAX];
    (void) snprintf(text, sizeof text, "%s/proc/self/cgroup", root);
    FILE *file = fopen(text, "re");
    if (file != NULL) {
        while (fgets(text, sizeof text, file) != NULL) {
            limit = u64_min(limit, cgroup_limit(root, text));
        }
        (void) fclose(file); /* nothing was written */
    }
    return limit;
}

struct memory_request memory_limit_request(const struct config *c, uint64_t limit,
                                           struct store_costs log)
{
    /* The minimums keep the rules of config_check.c, and leave room for the largest request. */
    struct memory_request request = {
        .limit = limit,
        .request_bytes = c->limits.request_bytes_max,
        .members = u64_max(c->cluster.members_count, 1),
        .log = log,
        .state = store_by_name(c->storage.state)->memory,
        .sizes = {[MEMORY_CLIENTS].min = 4 * c->limits.receive_bytes_max,
                  [MEMORY_CALLS].min = c->limits.request_bytes_max / 3 * 4,
                  [MEMORY_PEER_QUEUE].min = c->limits.frame_bytes_max,
                  [MEMORY_UNWRITTEN].min = c->storage.flush_bytes,
                  [MEMORY_WINDOW].usual = FLOW_WINDOW_MAX},
    };
    for (size_t i = 0; i < ARRAY_SIZE(SETTINGS); i++) {
        const uint32_t row = config_key_find(SETTINGS[i].section, SETTINGS[i].key);
        struct memory_range *range = &request.sizes[SETTINGS[i].size];
        range->usual = config_key_at(row)->number;
        range->given = config_number(c, row);
        /* A retired setting may have raised a size that has no line of its own. */
        range->set = c->lines[row] != 0 || range->given != range->usual;
    }
    return request;
}

struct config memory_limit_fit(const struct config *c, const struct memory_request *request)
{
    const struct memory_plan plan = memory_plan_make(request, 0);
    struct config fitted = *c;
    for (size_t i = 0; i < ARRAY_SIZE(SETTINGS); i++) {
        const uint32_t row = config_key_find(SETTINGS[i].section, SETTINGS[i].key);
        config_number_set(&fitted, row, plan.sizes[SETTINGS[i].size]);
    }
    return fitted;
}

/* The queues grow with the largest request, and small requests can then fill them too. */
static void warn_of_request_size(const struct memory_request *request)
{
    char size[32];
    if (request->limit == 0 || request->request_bytes <= DEFAULT_REQUEST_BYTES ||
        memory_plan_make(request, 0).total <= request->limit) {
        return;
    }
    DIAG_WARN("the queues are sized for requests of %s, so a burst of writes can exceed the memory "
              "limit of %" PRIu64 " MiB; lower limits.request_bytes_max (etcd's "
              "--max-request-bytes), or give this node more memory",
              config_value_format(CONFIG_SIZE, request->request_bytes, size),
              request->limit / CONFIG_MIB);
}

void memory_limit_log(const struct config *c, const struct memory_request *request)
{
    const struct config fitted = memory_limit_fit(c, request);
    struct buf list;
    buf_init(&list, LOG_LINE_MAX);
    for (uint32_t row = 0; row < CONFIG_KEYS_COUNT; row++) {
        const struct config_key *k = config_key_at(row);
        char size[32];
        if (k->type != CONFIG_TEXT && config_number(&fitted, row) != config_number(c, row)) {
            text_add(&list, "%s%s.%s to %s", list.size == 0 ? "" : ", ", k->section, k->key,
                     config_value_format(k->type, config_number(&fitted, row), size));
        }
    }
    if (list.size > 0) {
        DIAG_INFO("memory is limited to %" PRIu64 " MiB, so this node has lowered its defaults: "
                  "%.*s",
                  request->limit / CONFIG_MIB, (int) list.size, (const char *) list.data);
    }
    buf_release(&list);
    warn_of_request_size(request);
}
