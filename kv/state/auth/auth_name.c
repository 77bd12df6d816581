/*
 * auth_name.c - finds the name of a user by its number, for those who show it to an operator.
 */
#include "kv/state/auth/auth_internal.h"

struct bytes auth_user_name(const struct state *s, uint64_t user)
{
    const struct fact *fact = map_get(&s->auth->users, user);
    return fact == NULL ? bytes_of(NULL, 0) : fact->name;
}
