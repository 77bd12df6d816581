/*
 * test_why.c - what `synod why`, `status` and `top` say about bad links, and which findings they
 * leave out.
 */
#include "base/mem.h"
#include "base/text/text.h"
#include "kv/why/why.h"
#include "kv/why/why_certificates.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"
#include "tests/support/test.h"

enum { ELECTION_US = 500000 };

static struct arena arena;
static Api__ConfigurationMember members[2];
static Api__ConfigurationMember *listed[] = {&members[0], &members[1]};
static Api__ConfigurationResponse known;

static int setup(void **state)
{
    (void) state;
    arena_init(&arena, 4096, SIZE_MAX);
    for (uint32_t i = 0; i < ARRAY_SIZE(members); i++) {
        api__configuration_member__init(&members[i]);
        members[i].id = i + 1;
        members[i].name = PB_TEXT(i == 0 ? "n1" : "n2");
        members[i].answers = true;
        members[i].ready = true;
    }
    api__configuration_response__init(&known);
    known.engine = PB_TEXT("raft");
    known.node = 1;
    known.leader = 1;
    known.members = listed;
    known.n_members = ARRAY_SIZE(listed);
    known.election_us = ELECTION_US;
    return 0;
}

static int teardown(void **state)
{
    (void) state;
    arena_release(&arena);
    return 0;
}

TEST_FIXTURE(setup, teardown)

/* Returns the last finding about n1, which must be a warning, or "". */
static const char *finding(void)
{
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__StatusResponse status = API__STATUS_RESPONSE__INIT;
    header.cluster_id = 1;
    status.header = &header;
    const struct why_views views = {.at = {{&status, &known}}, .count = 1};
    const Api__WhyResponse *why = why_explain(&views, &arena);
    const char *text = "";
    for (size_t i = 0; i < why->n_findings; i++) {
        if (strcmp(why->findings[i]->who, "n1") == 0) {
            assert_false(why->findings[i]->problem);
            text = why->findings[i]->text;
        }
    }
    return text;
}

TEST(test_why_certificate_is_a_warning_for_two_weeks_and_then_a_problem)
{
    Api__CertificateExpiry expiry = API__CERTIFICATE_EXPIRY__INIT;
    known.expiry = &expiry;
    expiry.peer_cert_s = WHY_CERTIFICATE_WARN_S;
    assert_string_equal(finding(), "");
    known.wall_us = 1000000;
    assert_non_null(strstr(finding(), "the peer certificate expires within 336 h"));

    struct findings list = {.arena = &arena};
    why_certificates(&list, "n1", &expiry, expiry.peer_cert_s);
    assert_int_equal(list.count, 1);
    assert_int_equal(list.at[0].severity, FINDING_PROBLEM);
    assert_non_null(strstr(list.at[0].text, "the peer certificate has expired"));
}

TEST(test_why_link_too_long_for_the_timeouts_is_told)
{
    members[1].round_trip_us = ELECTION_US / 2;
    assert_string_equal(finding(), "");
    members[1].round_trip_us = 300000;
    assert_non_null(strstr(finding(), "too short for the link to n2: a round trip takes 300 ms"));
    known.election_us = 0; /* as version 1.0.0 says */
    assert_string_equal(finding(), "");
}

TEST(test_why_saturated_link_is_told)
{
    members[1].saturated = true;
    assert_non_null(strstr(finding(), "the link to n2 is saturated"));
}

TEST(test_why_round_trips_are_those_of_peers_that_are_heard)
{
    members[1].round_trip_us = 210;
    assert_string_equal(why_round_trips(&known, &arena), "n2 0.21 ms");
    members[1].saturated = true;
    assert_string_equal(why_round_trips(&known, &arena), "n2 0.21 ms (saturated)");
    members[1].answers = false;
    assert_string_equal(why_round_trips(&known, &arena), "-");
}

/* A client's rates decay over some seconds after it has left, or has slowed down. */
TEST(test_why_names_the_client_that_overloads_now_and_not_one_that_has_stopped)
{
    Api__ClientLoad past = API__CLIENT_LOAD__INIT;
    Api__ClientLoad present = API__CLIENT_LOAD__INIT;
    Api__NodeLoad load = API__NODE_LOAD__INIT;
    past.name = PB_DATA(bytes_str("past"));
    past.work_percent = 1;
    past.calls = past.delayed = past.refused = 200;
    present.name = PB_DATA(bytes_str("present"));
    present.work_percent = 99;
    present.calls = present.delayed = present.waiting = 50;
    load.clients = (Api__ClientLoad *[]) {&past, &present};
    load.n_clients = 2;
    known.load = &load;
    assert_non_null(strstr(finding(), "present causes 99% of the load"));
    present.delayed = present.waiting = 0;
    assert_string_equal(finding(), "");
    past.waiting = 1;
    assert_non_null(strstr(finding(), "past causes 1% of the load"));
}

/* What a node of five reports. Node 5 leads those that hear it. */
struct report {
    const char *hears; /* the digits of their ids */
    const char *errors[2];
};

static struct why_view view_from(uint32_t id, const struct report *report)
{
    struct {
        Api__ResponseHeader header;
        Api__StatusResponse status;
        Api__ConfigurationResponse known;
        Api__ConfigurationMember members[5];
        Api__ConfigurationMember *listed[5];
        char *errors[2];
    } *v = arena_alloc(&arena, sizeof *v);
    api__response_header__init(&v->header);
    api__status_response__init(&v->status);
    v->header.cluster_id = 1;
    v->status.header = &v->header;
    v->status.errors = v->errors;
    for (size_t i = 0; i < 2 && report->errors[i] != NULL; i++) {
        v->errors[v->status.n_errors++] = PB_TEXT(report->errors[i]);
    }
    v->known = known;
    v->known.node = id;
    v->known.leader = 5;
    v->known.members = v->listed;
    v->known.n_members = 5;
    for (uint32_t i = 0; i < 5; i++) {
        v->listed[i] = &v->members[i];
        v->members[i] = members[0];
        v->members[i].id = i + 1;
        v->members[i].name = text_in(&arena, "n%u", i + 1);
        v->members[i].answers =
            report->hears == NULL || strchr(report->hears, '1' + (int) i) != NULL;
    }
    return (struct why_view) {&v->status, &v->known};
}

/* Returns the verdict, and each problem without its advice. A node without `hears` hears all. */
static const char *problems(const struct report reports[5])
{
    struct why_views views = {.count = 5};
    for (uint32_t i = 0; i < views.count; i++) {
        views.at[i] = view_from(i + 1, &reports[i]);
    }
    const Api__WhyResponse *why = why_explain(&views, &arena);
    const char *text = why->verdict;
    for (size_t i = 0; i < why->n_findings && why->findings[i]->problem; i++) {
        const Api__Finding *f = why->findings[i];
        text = text_in(&arena, "%s|%s: %.*s", text, f->who, (int) strcspn(f->text, ":;"), f->text);
    }
    return text;
}

TEST(test_why_partition_is_one_finding_and_explains_stuck_writes)
{
    struct report reports[5] = {{"12", {"writes are stuck"}},
                                {.hears = "12"},
                                {.hears = "345"},
                                {.hears = "345"},
                                {.hears = "345"}};
    assert_string_equal(problems(reports),
                        "quorum: 3 of 5, leader n5|n1, n2: cut off from n3, n4, n5");
    reports[0].hears = "1";
    reports[1].hears = "2";
    assert_string_equal(problems(reports),
                        "quorum: 3 of 5, leader n5|n1: cut off from n2, n3, n4, n5"
                        "|n2: cut off from n1, n3, n4, n5");
}

TEST(test_why_stuck_writes_are_a_finding_unless_a_hung_disk_explains_them)
{
    struct report reports[5] = {{.errors = {"writes are stuck"}}};
    assert_string_equal(
        problems(reports),
        "quorum: 5 of 5, leader n5; writes are stuck at 1 node|n1: writes are stuck");
    reports[4].errors[0] = "the disk of the log hangs";
    assert_string_equal(strchr(problems(reports), '|'), "|n5: the disk of the log hangs");
}

TEST(test_why_full_memory_explains_nospace_but_no_other_alarm)
{
    struct report reports[5] = {{.errors = {"memory is full", "alarm:NOSPACE"}},
                                [4] = {.errors = {"alarm:NOSPACE"}}};
    assert_string_equal(
        problems(reports),
        "quorum: 5 of 5, leader n5; alarm NOSPACE refuses writes, because memory is full"
        "|n1: memory is full");
    reports[4].errors[1] = "alarm:CORRUPT";
    assert_non_null(strstr(problems(reports), "n5: alarm"));
}
