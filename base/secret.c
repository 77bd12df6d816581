/*
 * secret.c - see secret.h.
 */
#include "base/secret.h"

uint64_t process_secret;
