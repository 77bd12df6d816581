/*
 * test_sites.c - sites in scripts: their text, the delays of links and clients, and the numbers of
 * each site.
 */
#include "lab/scenario/site.h"

#include <math.h>
#include <string.h>

#include "lab/run/measure_site.h"
#include "lab/sim/sim.h"
#include "tests/support/test.h"

enum { MS = 1000, TEXT_MAX = 4096 };

/* Node 1 leads. The matrix is not symmetric, and the office has no node. */
#define SITES                                                                                      \
    "scenario 2\nengine raft\nnodes 3\nlength 8s warm-up 4s\npriorities 1 0 0\n"                   \
    "network delay 0\ndisk log 0 state 0 read 0\n"                                                 \
    "site a nodes 1 clients 2 delays 0 10ms 30ms 50ms\n"                                           \
    "site b nodes 2 clients 1 delays 10ms 0 35ms 4ms\n"                                            \
    "site c nodes 3 delays 40ms 35ms 0 20ms\n"                                                     \
    "site office clients 1 delays 50ms 2ms 20ms 0\n"                                               \
    "clients 4 think 200ms..300ms timeout 1s retry 100%\nmix put 1\n"

static const double *measure(const char *text)
{
    static double values[SITE_VALUES];
    struct scenario s;
    struct record record;
    assert_int_equal(scenario_parse(bytes_str(text), &s, NULL), OK);
    assert_int_equal(scenario_check(&s, NULL), OK);
    record_init(&record, &s, false);
    const struct run_hooks hooks = record_hooks(&record);
    sim_execute(&s, &hooks, &record.result);
    assert_false(record.result.red);
    measure_sites(&record, values);
    record_release(&record);
    scenario_release(&s);
    return values;
}

static double value(const double *m, uint32_t site, enum site_measure measure)
{
    return m[site * SITE_MEASURES + measure];
}

static void assert_write_ms(const double *m, uint32_t site, uint64_t ms)
{
    assert_in_range((uint64_t) value(m, site, SITE_WRITE_P50), ms * MS, (ms + 1) * MS);
}

TEST(test_sites_write_takes_the_round_trips_of_the_matrix)
{
    const double *m = measure(SITES);
    assert_write_ms(m, 0, 20);
    assert_write_ms(m, 1, 20 + 20);
    assert_write_ms(m, 3, 6 + 20 + 20);
    assert_true(isnan(value(m, 2, SITE_ANSWERED)));
    assert_true(isnan(value(m, 0, SITE_READ_P50)));
    assert_true(value(m, 0, SITE_ANSWERED) > 1.5 * value(m, 1, SITE_ANSWERED));
}

TEST(test_sites_client_goes_to_the_next_nearest_node_when_its_own_is_down)
{
    const double *m = measure(SITES "at 3s crash 2\n");
    assert_write_ms(m, 0, 70);
    assert_write_ms(m, 1, 20 + 70);
    assert_write_ms(m, 3, 40 + 70 + 70);
}

TEST(test_sites_client_of_a_node_that_is_cut_off_tries_the_next_nearest)
{
    const double *m = measure(SITES "at 3s isolate 2\n");
    assert_write_ms(m, 1, 20 + 70);
    assert_true(value(m, 1, SITE_UNANSWERED) > 0);
    assert_true(value(m, 0, SITE_UNANSWERED) == 0);
}

TEST(test_sites_distance_stays_during_and_after_a_fault_of_a_link)
{
    assert_write_ms(measure(SITES "at 1s link 1<->2 delay 5ms\n"), 0, 30);
    assert_write_ms(measure(SITES "at 1s cut 1<->2 for 100ms\n"), 0, 20);
}

TEST(test_sites_are_printed_as_they_are_read)
{
    struct scenario before;
    struct scenario after;
    struct buf text;
    buf_init(&text, TEXT_MAX);
    assert_int_equal(scenario_parse(bytes_str(SITES), &before, NULL), OK);
    assert_int_equal(scenario_print(&before, &text), OK);
    assert_int_equal(scenario_parse(buf_bytes(&text), &after, NULL), OK);
    assert_int_equal(after.sites.count, 4);
    assert_memory_equal(before.sites.at, after.sites.at, sizeof before.sites.at);
    assert_memory_equal(before.sites.of_node, after.sites.of_node, sizeof before.sites.of_node);
    buf_release(&text);
    scenario_release(&before);
    scenario_release(&after);
}

/* The sites are declared after the fault, and one of them has the name of a keyword. */
static void print_fault(const char *fault, struct buf *out)
{
    struct scenario s;
    buf_init(out, TEXT_MAX);
    assert_int_equal(buf_printf(out,
                                "nodes 5\nclients 4\nat 1s %s\n"
                                "site east nodes 1 2 clients 4 delays 0 0 0\n"
                                "site us-west nodes 3 4 delays 0 0 0\n"
                                "site slow nodes 5 delays 0 0 0\n",
                                fault),
                     OK);
    assert_int_equal(scenario_parse(buf_bytes(out), &s, NULL), OK);
    assert_int_equal(scenario_check(&s, NULL), OK);
    buf_clear(out);
    assert_int_equal(scenario_print(&s, out), OK);
    assert_int_equal(buf_append(out, "", 1), OK);
    scenario_release(&s);
}

TEST(test_sites_stand_for_their_nodes_in_faults)
{
    static const char *const same[][2] = {
        {"power-loss east for 1s", "power-loss 1 2 for 1s"},
        {"crash slow", "crash 5"},
        {"crash 3 east", "crash 3 1 2"},
        {"disk east slow 10", "disk 1 slow 10\nat 1s disk 2 slow 10"},
        {"partition east 5 | us-west", "partition 1 2 5 | 3 4"},
        {"isolate east for 1s", "partition rest | 1 2 for 1s"},
        {"isolate 5 us-west", "partition rest | 5 | 3 4"},
        {"cut east <-> us-west", "cut 1<->3\nat 1s cut 1<->4\nat 1s cut 2<->3\nat 1s cut 2<->4"},
        {"cut leader->east", "cut leader->1\nat 1s cut leader->2"},
        {"cut east<->east", "cut 1->2\nat 1s cut 2->1"},
        {"link all->east delay 9ms", "link us-west->east delay 9ms\nat 1s link 5->east delay 9ms"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(same); i++) {
        struct buf texts[2];
        print_fault(same[i][0], &texts[0]);
        print_fault(same[i][1], &texts[1]);
        assert_string_equal((const char *) texts[0].data, (const char *) texts[1].data);
        buf_release(&texts[0]);
        buf_release(&texts[1]);
    }
}

TEST(test_sites_errors_name_their_cause)
{
    static const struct {
        const char *lines, *error;
    } cases[] = {
        {"site nodes 1 delays 0", "`nodes`: the name of the site is expected"},
        {"site a-name-of-twenty-four-ch delays 0", "the name of the site is expected"},
        {"site a nodes 1 2 3 clients 4", "the line ends where delays is expected"},
        {"site a nodes 1 2 3 clients 4 delays 5", "a duration such as"},
        {"site a nodes 8 delays 0", "site nodes: 8 is outside of 1 to 7"},
        {"site a delays 0 0 0 0 0 0 0 0 0", "`0`: not expected here"},
        {"site a delays\nsite a delays", "line 3: `a`: another site has this name"},
        {"site a nodes 1 delays\nsite b nodes 1 delays", "this node is already at the site a"},
        {"site a delays\nsite b delays\nsite c delays\nsite d delays\nsite e delays\n"
         "site f delays\nsite g delays\nsite h delays\nsite i delays",
         "`i`: a script has at most 8 sites"},
        {"site a nodes 1 2 3 clients 4 delays 0 0", "itself included: 1 instead of 2"},
        {"site a nodes 1 2 clients 4 delays 0", "node 3 is at no site"},
        {"site a nodes 1 2 3 4 clients 4 delays 0", "site a: there is no node 4"},
        {"site a nodes 1 2 delays 0\nat 1s crash b", "or a site that has nodes"},
        {"site a nodes 1 2 delays 0\nat 1s crash a 2", "`2`: each node may be named only once"},
        {"site a nodes 1 2 delays 0\nat 1s isolate a b", "`b`: a site or a node"},
        {"site a nodes 1 2 delays 0\nat 1s cut a<->b", "`a<->b`: a link is expected"},
        {"site a nodes 1 2 delays 0\nat 1s cut a<->all", "there is no link between"},
        {"site a nodes 1 2 3 clients 5 delays 0", "add up to 5, but the script has `clients 4`"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct scenario s;
        struct buf text;
        struct buf error;
        buf_init(&text, TEXT_MAX);
        buf_init(&error, TEXT_MAX);
        assert_int_equal(buf_printf(&text, "scenario 2\n%s\n", cases[i].lines), OK);
        int err = scenario_parse(buf_bytes(&text), &s, &error);
        assert_int_equal(err == OK ? scenario_check(&s, &error) : err, ERR_INVALID);
        if (memmem(error.data, error.size, cases[i].error, strlen(cases[i].error)) == NULL) {
            fail_msg("%s: %.*s", cases[i].lines, (int) error.size, (const char *) error.data);
        }
        scenario_release(&s);
        buf_release(&text);
        buf_release(&error);
    }
}
