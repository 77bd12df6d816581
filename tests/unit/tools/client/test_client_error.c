/*
 * test_client_error.c - the client reads the code out of each text that a server writes for it.
 */
#include "tests/support/test.h"

#include "base/mem.h"
#include "kv/api/api_error.h"
#include "tools/client/client.h"

TEST(test_client_error_text_of_the_server_gives_its_code_back)
{
    static const int codes[] = {ERR_ALARM_CORRUPT,
                                ERR_ANSWER_TOO_LARGE,
                                ERR_AUTH_FAILED,
                                ERR_AUTH_MANAGEMENT,
                                ERR_AUTH_OFF,
                                ERR_AUTH_TOKEN,
                                ERR_COMPACTED,
                                ERR_FUTURE_REVISION,
                                ERR_LEARNER,
                                ERR_LEASE_NOT_FOUND,
                                ERR_NO_SPACE_QUOTA,
                                ERR_PERMISSION,
                                ERR_PERMISSION_NOT_GRANTED,
                                ERR_REQUEST_TOO_LARGE,
                                ERR_ROLE_EXISTS,
                                ERR_ROLE_NOT_GRANTED,
                                ERR_ROLE_UNKNOWN,
                                ERR_ROOT_ROLE,
                                ERR_ROOT_USER,
                                ERR_TIMEOUT,
                                ERR_TOO_MANY_OPS,
                                ERR_USER_EMPTY,
                                ERR_USER_EXISTS,
                                ERR_USER_UNKNOWN};
    for (size_t i = 0; i < ARRAY_SIZE(codes); i++) {
        assert_int_equal(client_cause_of(api_error_of(codes[i]).text), codes[i]);
    }
}

TEST(test_client_error_texts_of_the_transport_are_told_apart)
{
    assert_int_equal(client_cause_of("grpc: received message larger than max (9 vs. 8)"),
                     ERR_TOO_LARGE);
    assert_int_equal(client_cause_of("grpc: the answer is larger than max (9 vs. 8)"),
                     ERR_ANSWER_TOO_LARGE);
    assert_int_equal(client_cause_of("rpc error: desc = etcdserver: permission denied"),
                     ERR_PERMISSION);
    assert_int_equal(client_cause_of("cannot connect: permission denied"), OK);
}
