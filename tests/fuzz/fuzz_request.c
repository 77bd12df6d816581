/*
 * fuzz_request.c - arbitrary bytes as a command of the log: the first byte of the input chooses the
 * tag. Every node applies it, whatever it is, and a retry is answered alike; so is a read of the
 * same state, if it only reads.
 */

#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "kv/state/session/session.h"
#include "kv/state/state.h"
#include "kv/state/state_show.h"
#include "kv/state/words.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/auth_make.h"

static struct state_result *apply(struct state *s, const struct command *command)
{
    struct state_result *res = NULL;
    int err = state_apply(s, state_applied(s) + 1, command, true, &res);
    ASSERT(err == OK);
    ASSERT(res->missing == 0); /* nothing was written yet */
    state_apply_done(s, state_applied(s) + 1);
    return res;
}

/* Two answers are one. */
static void expect_same(const struct state_result *x, const struct state_result *y, struct arena *a)
{
    ASSERT(x->err == y->err);
    ASSERT(x->released == y->released);
    ASSERT(x->err != OK || bytes_equal(api_bytes(x->response, a), api_bytes(y->response, a)));
}

static void run(uint8_t tag, struct bytes in, struct arena *a)
{
    static const struct state_options options = {.sessions_max = 1};
    static const char *const keys[] = {"a", "b", "k", "a"};
    struct state *s = state_new(&options);
    struct request request;
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        const struct command put = {.tag = TAG_PUT,
                                    .payload = api_bytes(API_PUT(keys[i], keys[i] + i % 2), a)};
        state_result_free(apply(s, &put));
    }
    const void *const others[] = {API_GRANT(1, 5), USER_ADD("a"), ROLE_ADD("a")};
    for (size_t i = 0; tag > TAG_RANGE && i < ARRAY_SIZE(others); i++) {
        const struct command c = {.tag = api_tag(others[i]), .payload = api_bytes(others[i], a)};
        state_result_free(apply(s, &c));
    }
    struct state_result *read = NULL;
    if (request_decode(tag, in, UINT32_MAX, a, &request) == OK && request.read) {
        int err = state_read(s, (struct caller){0}, tag, in, &read);
        ASSERT(err == OK);
    }
    const struct command command = {tag, SESSION_CLIENT_BIT, 1, in};
    struct buf text;
    buf_init(&text, SIZE_MAX / 2);
    state_show_command(&(struct json){.out = &text}, command, false);
    words_command(&text, command);
    buf_release(&text);
    struct state_result *first = apply(s, &command);
    uint64_t hash = state_hash(s);
    struct state_result *again = apply(s, &command);
    ASSERT(state_hash(s) == hash);
    if (again->err != ERR_SESSION_EXPIRED) { /* else it was too large to be kept */
        expect_same(first, again, a);
    }
    if (read != NULL) {
        expect_same(first, read, a);
    }
    state_result_free(read);
    state_result_free(first);
    state_result_free(again);
    state_free(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t tags[] = {TAG_RANGE, TAG_PUT, TAG_DELETE, TAG_TXN, TAG_COMPACT};
    struct arena arena;
    arena_init(&arena, 4096, 1 << 22);
    if (size > 0 && data[0] >= 128 && request_is_command(data[0] - 128)) {
        run(data[0] - 128, bytes_of(data + 1, size - 1), &arena);
    } else if (size > 0) {
        run(tags[data[0] % ARRAY_SIZE(tags)], bytes_of(data + 1, size - 1), &arena);
    }
    arena_release(&arena);
    return 0;
}
