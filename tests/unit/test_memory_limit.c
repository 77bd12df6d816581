/* test_memory_limit.c - reading the limits of cgroups, and the defaults that follow from them. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "kv/config/config_internal.h"
#include "kv/config/memory_limit.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

#define MEMBERS "cluster: {members: [{id: 1, peer: 'a:1', client: 'a:2'}]}\n"

static char root[TEMPDIR_PATH_MAX];
static struct config *config;

static int setup(void **state)
{
    (void) state;
    tempdir_make(root);
    config = NULL;
    return 0;
}

static int teardown(void **state)
{
    (void) state;
    tempdir_remove(root);
    config_free(config);
    return 0;
}

TEST_FIXTURE(setup, teardown)

static void put(const char *name, const char *text)
{
    char path[2 * TEMPDIR_PATH_MAX];
    (void) snprintf(path, sizeof path, "%s%s", root, name);
    for (char *slash = path + strlen(root); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void) mkdir(path, 0700); /* it may exist */
        *slash = '/';
    }
    file_write(path, text);
}

TEST(test_memory_limit_v2_is_the_lowest_on_the_way_to_the_top)
{
    put("/proc/self/cgroup", "0::/a.slice/b:c\n");
    put("/sys/fs/cgroup/a.slice/b:c/memory.max", "3000\n");
    put("/sys/fs/cgroup/a/memory.max", "1\n");
    assert_int_equal(memory_limit_read(root), 3000);
    put("/sys/fs/cgroup/a.slice/memory.max", "2000\n");
    assert_int_equal(memory_limit_read(root), 2000);
    put("/sys/fs/cgroup/memory.high", "1000\n");
    assert_int_equal(memory_limit_read(root), 1000);
}

TEST(test_memory_limit_v1_is_found_in_a_container_and_on_a_host)
{
    put("/proc/self/cgroup", "5:cpu:/other\n4:memory:/docker/a\n0::/\n");
    put("/sys/fs/cgroup/memory/other/memory.limit_in_bytes", "1\n");
    put("/sys/fs/cgroup/memory/memory.limit_in_bytes", "2000\n");
    assert_int_equal(memory_limit_read(root), 2000);
    put("/sys/fs/cgroup/memory/docker/a/memory.limit_in_bytes", "1000\n");
    assert_int_equal(memory_limit_read(root), 1000);
}

TEST(test_memory_limit_v1_of_a_hidden_parent_is_in_the_statistics)
{
    put("/proc/self/cgroup", "4:memory:/ecs/task/container\n");
    put("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    put("/sys/fs/cgroup/memory/memory.stat", "cache 5\nhierarchical_memory_limit 3000\nrss 1\n");
    assert_int_equal(memory_limit_read(root), 3000);
}

TEST(test_memory_limit_without_a_number_is_that_of_the_machine)
{
    const uint64_t machine = memory_limit_read(root);
    assert_in_range(machine, CONFIG_MIB, CONFIG_MIB * CONFIG_GIB);
    put("/proc/self/cgroup", "\nx\n1:memory\n4:memory:/\n0::/");
    put("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    put("/sys/fs/cgroup/memory.max", "max\n");
    put("/sys/fs/cgroup/memory.high", "");
    assert_int_equal(memory_limit_read(root), machine);
}

TEST(test_memory_limit_lowers_only_defaults_and_only_below_a_gibibyte)
{
    assert_ok(config_parse(bytes_str(MEMBERS "limits.call_bytes_max: 64MiB"), "f", &config, NULL));
    const struct config small = memory_limit_fit(config, 128 * CONFIG_MIB);
    assert_int_equal(small.limits.values_cache_bytes, 8 * CONFIG_MIB);
    assert_int_equal(small.limits.call_bytes_max, 64 * CONFIG_MIB);
    for (uint64_t limit = CONFIG_GIB; limit != 0; limit *= 2) {
        const struct config ample = memory_limit_fit(config, limit);
        assert_string_equal(config_settings(&ample, &config->arena),
                            config_settings(config, &config->arena));
    }
}

TEST(test_memory_limit_keeps_a_configuration_valid)
{
    const char *text = MEMBERS "storage.flush_bytes: 40MiB\nlimits: {request_bytes_max: 20MiB, "
                               "receive_bytes_max: 21MiB, frame_bytes_max: 30MiB}";
    assert_ok(config_parse(bytes_str(text), "f", &config, NULL));
    for (uint64_t limit = 1; limit != 0; limit *= 2) {
        const struct config fitted = memory_limit_fit(config, limit);
        assert_ok(config_check(&(struct config_source) {.file = "f"}, &fitted));
    }
}
