/*
 * test_cli_top_picture.c - pictures of `synod top` that take minutes to come about, or a bad node.
 */
#include <locale.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "tools/cli/top/cli_top_internal.h"
#include "proto/live.pb-c.h"
#include "tests/support/test.h"

/* One node that serves alone, on a wide terminal. */
struct scene {
    struct cli_env env;
    struct cli cli;
    struct top top;
    struct top_picture picture;
    Api__NodeView view;
    Api__StatusResponse status;
    Api__ResponseHeader header;
    Api__ConfigurationResponse known;
    Api__ConfigurationMember member;
    Api__ConfigurationMember *members[1];
    Api__NodeFigures figures;
};

static int setup(void **state)
{
    struct scene *s = *state = xcalloc(1, sizeof *s);
    api__node_view__init(&s->view);
    api__status_response__init(s->view.status = &s->status);
    api__response_header__init(s->status.header = &s->header);
    api__configuration_response__init(s->view.known = &s->known);
    api__configuration_member__init(s->members[0] = &s->member);
    api__node_figures__init(s->view.figures = &s->figures);
    s->header.cluster_id = s->known.node = s->known.leader = s->member.id = 1;
    s->member.suffrage = API__CONFIGURATION_MEMBER__SUFFRAGE__VOTER;
    s->member.answers = true;
    s->known.members = s->members;
    s->known.n_members = 1;
    s->cli.env = &s->env;
    arena_init(&s->cli.arena, 4096, SIZE_MAX);
    s->top.cli = &s->cli;
    s->top.nodes[0].view = &s->view;
    s->picture.columns = 400;
    return setlocale(LC_CTYPE, "C.UTF-8") == NULL;
}

static int teardown(void **state)
{
    struct scene *s = *state;
    arena_release(&s->cli.arena);
    free(s->picture.lines);
    free(s);
    return 0;
}

TEST_FIXTURE(setup, teardown)

static bool shows(struct scene *s, const char *part)
{
    bool found = false;
    top_draw(&s->top, &s->picture);
    for (uint32_t i = 0; i < s->picture.count; i++) {
        found = found || strstr(s->picture.lines[i].text, part) != NULL;
    }
    return found;
}

TEST(test_top_chart_of_the_whole_history_fits_its_buffer)
{
    struct scene *s = *state;
    s->top.rounds = TOP_HISTORY;
    assert_true(shows(s, "▁▁▁"));
}

static void list_keys(struct scene *s, Api__RangeResponse *keys, bool served)
{
    s->top.view = TOP_KEYS;
    s->top.shown =
        (struct top_list){.at[0].message = keys, .count = 1, .ended_ms = 1, .served = served};
}

TEST(test_top_keys_from_a_node_without_a_quorum_are_in_doubt_while_the_cluster_serves)
{
    Api__RangeResponse keys = API__RANGE_RESPONSE__INIT;
    list_keys(*state, &keys, true);
    assert_false(shows(*state, "out of date"));
    list_keys(*state, &keys, false);
    assert_true(shows(*state, "out of date"));
}

TEST(test_top_more_keys_than_it_asked_for_take_no_memory)
{
    static Api__KeyValue *many[20000];
    struct scene *s = *state;
    Api__KeyValue key = API__KEY_VALUE__INIT;
    Api__RangeResponse keys = API__RANGE_RESPONSE__INIT;
    for (keys.kvs = many; keys.n_kvs < ARRAY_SIZE(many); keys.n_kvs++) {
        many[keys.n_kvs] = &key;
    }
    list_keys(s, &keys, true);
    assert_true(shows(s, "REVISION"));
    assert_true(s->cli.arena.used < 1024 * 1024);
}
