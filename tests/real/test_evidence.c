/*
 * test_evidence.c - the cause of a crash, and the timeline of a red run.
 */
#include <stdlib.h>
#include <string.h>

#include "lab/real/evidence/crash_cause.h"
#include "lab/real/evidence/timeline.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"

TEST(test_crash_cause_is_the_line_before_the_stack)
{
    static const char *const cases[][2] = {
        {"up\npanic: no index\n\ngoroutine 1:\nruntime/panic.go:3\n", "panic: no index"},
        {"fatal error: concurrent map writes", "fatal error: concurrent map writes"},
        {"{\"level\":\"panic\",\"msg\":\"txn\",\"error\":\"late\",\"stacktrace\":\"a\"}\n"
         "panic: txn\n",
         "\"msg\":\"txn\",\"error\":\"late\""},
        {"up\nlog.c:7: f: assertion failed: a < b\n#0 f\n", "log.c:7: f: assertion failed: a < b"},
        {"==1==ERROR: AddressSanitizer: SEGV\n#0 f\n", "==1==ERROR: AddressSanitizer: SEGV"},
        {"up\nthis member was removed\n", ""},
        {"", ""},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_true(bytes_equal(crash_cause(bytes_str(cases[i][0])), bytes_str(cases[i][1])));
    }
}

static char *text_take(struct timeline *t, uint64_t red_us)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    timeline_write(t, red_us, out);
    assert_int_equal(fclose(out), 0);
    timeline_release(t);
    return text;
}

TEST(test_timeline_shows_messages_as_text_and_marks_the_violation)
{
    const ProtobufCMessageDescriptor *type = &api__txn_request__descriptor;
    struct timeline t;
    struct arena arena;
    arena_init(&arena, 4096, 1 << 20);
    struct bytes txn = api_bytes(API_TXN(API_IF(API_COMPARE("a", MOD, EQUAL, 0)),
                                         API_THEN(API_OP(API_PUT("a", "1\n")))),
                                 &arena);
    timeline_init(&t, 4096);
    timeline_add(&t, (struct timeline_entry) {1500000, 2, "client", 7, type, txn});
    timeline_add(&t, (struct timeline_entry) {2000000, .type = type, .content = bytes_str("\xff")});
    char *text = text_take(&t, 1500000);
    assert_string_equal(text,
                        "1.500000 node 2 client 7 TxnRequest { compare { target MOD key \"a\" "
                        "mod_revision 0 } success { request_put { key \"a\" value \"1\\x0a\" "
                        "} } }\n1.500000 RED\n2.000000 invalid TxnRequest \"\\xff\"\n");
    free(text);
    arena_release(&arena);
}

TEST(test_timeline_beyond_its_limit_keeps_the_end_and_counts_the_rest)
{
    static const uint8_t large[5000];
    struct timeline t;
    timeline_init(&t, 4096);
    for (uint64_t i = 1; i <= 999; i++) {
        timeline_add(&t, (struct timeline_entry) {i, .content = bytes_str("crash")});
    }
    timeline_add(&t, (struct timeline_entry) {1000, .content = bytes_of(large, sizeof large)});
    char *text = text_take(&t, 1000);
    uint64_t crashes = strtoull(text + 1, NULL, 10);
    assert_in_range(crashes, 900, 998);
    for (const char *at = text; (at = strstr(at + 1, "crash")) != NULL;) {
        crashes++;
    }
    assert_int_equal(crashes, 999);
    assert_non_null(strstr(text, "0.000999 crash\n0.001000 (too large to keep)\n0.001000 RED\n"));
    free(text);
}
