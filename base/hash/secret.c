/*
 * secret.c - see secret.h.
 */
#include "base/hash/secret.h"

uint64_t process_secret;
