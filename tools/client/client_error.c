/*
 * client_error.c - turns the error texts of a server into codes.
 *
 * etcd's API has no finer code than the gRPC status, and its lock service even reports every error
 * as Unknown. Some services also put words in front of a text, so a match may be anywhere in it.
 */
#include "base/mem.h"
#include "tools/client/client.h"
#include "proto/refusal.h"

/* The first match counts. client_retry.c takes each of these for a refusal if it begins with
 * REFUSAL_ETCD, except for the timeout. */
static const struct {
    const char *words;
    int err;
} known[] = {
    {REFUSAL_TOKEN, ERR_AUTH_TOKEN},
    {REFUSAL_ETCD "revision of auth store is old", ERR_AUTH_TOKEN},
    {REFUSAL_NO_USER, ERR_USER_EMPTY},
    {REFUSAL_PERMISSION, ERR_PERMISSION},
    {REFUSAL_LOGIN, ERR_AUTH_FAILED},
    {REFUSAL_AUTH_OFF, ERR_AUTH_OFF},
    {REFUSAL_ROOT_ROLE, ERR_ROOT_ROLE},
    {REFUSAL_LEARNER, ERR_LEARNER},
    {REFUSAL_TIMEOUT, ERR_TIMEOUT},
    {"database space exceeded", ERR_NO_SPACE_QUOTA},
    {"corrupt cluster", ERR_ALARM_CORRUPT},
    {"request is too large", ERR_REQUEST_TOO_LARGE},
    {"grpc: received message", ERR_TOO_LARGE},
    {"larger than max", ERR_ANSWER_TOO_LARGE},
    {"too many operations", ERR_TOO_MANY_OPS},
    {"too many requests", ERR_TOO_MANY_REQUESTS},
    {"key is not provided", ERR_KEY_EMPTY},
    {"key not found", ERR_KEY_NOT_FOUND},
    {"value is provided", ERR_VALUE_PROVIDED},
    {"lease is provided", ERR_LEASE_PROVIDED},
    {"duplicate key given", ERR_DUPLICATE_KEY},
    {"lease already exists", ERR_LEASE_EXISTS},
    {"too large lease TTL", ERR_LEASE_TTL},
    {"is a future revision", ERR_FUTURE_REVISION},
    {"has been compacted", ERR_COMPACTED},
    {"lease not found", ERR_LEASE_NOT_FOUND},
    {"root user does not exist", ERR_ROOT_USER},
    {"user name already exists", ERR_USER_EXISTS},
    {"user name not found", ERR_USER_UNKNOWN},
    {"role name already exists", ERR_ROLE_EXISTS},
    {"role name not found", ERR_ROLE_UNKNOWN},
    {"role is not granted", ERR_ROLE_NOT_GRANTED},
    {"permission is not granted", ERR_PERMISSION_NOT_GRANTED},
    {"invalid auth management", ERR_AUTH_MANAGEMENT},
};

int client_cause_of(const char *text)
{
    for (size_t i = 0; i < ARRAY_SIZE(known); i++) {
        if (strstr(text, known[i].words) != NULL) {
            return known[i].err;
        }
    }
    return OK;
}

bool client_wants_login(const char *text)
{
    const int cause = client_cause_of(text);
    return cause == ERR_AUTH_TOKEN || cause == ERR_USER_EMPTY;
}
