/*
 * test_ticket.c - the token of `synod serve --join`.
 */
#include "kv/server/ticket.h"

#include <stdio.h>

#include "base/mem.h"
#include "tests/support/test.h"

static int parse(const char *token, struct ticket *ret_ticket)
{
    struct buf error;
    buf_init(&error, 1024);
    int err = ticket_parse(token, ret_ticket, &error);
    assert_true((err == OK) == (error.size == 0));
    buf_release(&error);
    return err;
}

static void make_token(uint8_t members, char token[256], struct node_key *ret_key)
{
    struct ticket t;
    struct buf out;
    buf_init(&out, 1024);
    ticket_init(&t, ret_key);
    t.configuration = CONFIGURATION_NUMBER_MAX;
    for (uint8_t i = 1; i <= members; i++) {
        ticket_add_member(&t, "a:1", &(struct node_key){{i}});
    }
    assert_int_equal(ticket_command(&t, "n4", "[::1]:2", "b:3", &out), OK);
    assert_int_equal(buf_append(&out, "", 1), OK);
    assert_int_equal(sscanf((char *) out.data, "synod serve --join %255s", token), 1);
    assert_non_null(strstr((char *) out.data, " --name n4 --peer \\[::1\\]:2 --client b:3"));
    buf_release(&out);
}

TEST(test_ticket_token_gives_key_and_pins_back)
{
    for (uint8_t members = 1; members <= TICKET_PINS_MAX + 1; members++) {
        char token[256];
        struct node_key key;
        struct ticket t;
        make_token(members, token, &key);
        assert_int_equal(parse(token, &t), OK);
        assert_int_equal(t.configuration, CONFIGURATION_NUMBER_MAX);
        assert_int_equal(t.peers_count, u64_min(members, TICKET_PINS_MAX));
        assert_true(ticket_pins(&t, &(struct node_key){{members}}) == (members <= TICKET_PINS_MAX));
        struct tls_identity *identity = tls_identity_derive(t.secret);
        assert_memory_equal(tls_identity_key(identity), key.bytes, NODE_KEY_SIZE);
        tls_identity_free(identity);
    }
}

TEST(test_ticket_mistyped_code_is_refused)
{
    char token[256];
    struct node_key key;
    struct ticket t;
    make_token(3, token, &key);
    for (char *p = token; *p != '@'; p++) {
        *p ^= 1;
        assert_int_equal(parse(token, &t), ERR_MALFORMED);
        *p ^= 1;
        assert_int_equal(parse(p + 1, &t), ERR_MALFORMED);
    }
}

TEST(test_ticket_addresses_alone_have_no_secret)
{
    const char *const bad[] = {"", "a", "a:", ":1", "a:65536", "a:1,", "::1:2", "[::1:2", "a:1x"};
    struct ticket t;
    assert_int_equal(parse("a:1,[::1]:65535", &t), OK);
    assert_int_equal(t.pins_count, 0);
    assert_string_equal(t.peers[1].text, "[::1]:65535");
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        assert_int_equal(parse(bad[i], &t), ERR_MALFORMED);
    }
}

TEST(test_ticket_token_from_a_mail_or_a_file_is_the_same)
{
    char token[256];
    char saved[300];
    struct node_key key;
    struct ticket clean;
    struct ticket t;
    make_token(3, token, &key);
    (void) snprintf(saved, sizeof saved, "\xef\xbb\xbf%.20s\r\n  %s\u00a0\r", token, token + 20);
    for (char *p = saved; *p != '@'; p++) {
        *p = (char) (*p >= 'a' && *p <= 'z' ? *p - 'a' + 'A' : *p);
    }
    assert_int_equal(parse(token, &clean), OK);
    assert_int_equal(parse(saved, &t), OK);
    assert_memory_equal(t.secret, clean.secret, sizeof t.secret);
    assert_string_equal(t.peers[2].text, "a:1");
}
