/*
 * newer_glibc.h - gives an older glibc the two changes of glibc 2.43 that break C programs, so that
 * scripts/portability finds what they would break. No program includes this file.
 */
#ifndef SYNOD_TESTS_SUPPORT_NEWER_GLIBC_H
#define SYNOD_TESTS_SUPPORT_NEWER_GLIBC_H

#include <stdlib.h>
#include <string.h>

/* <stdlib.h> declares once_flag and call_once, which used to be only here. */
#include <threads.h>

/* A search in constant memory returns a pointer to const (C23 7.26.5.1). */
#ifndef strchr
#define KEEP_CONST(in, type, call)                                                                 \
    _Generic(1 ? (in) : (void *) (size_t) 1, const void *: (const type *) (call), default: (call))
#define memchr(in, ...) KEEP_CONST(in, void, memchr(in, __VA_ARGS__))
#define strchr(in, ...) KEEP_CONST(in, char, strchr(in, __VA_ARGS__))
#define strrchr(in, ...) KEEP_CONST(in, char, strrchr(in, __VA_ARGS__))
#define strpbrk(in, ...) KEEP_CONST(in, char, strpbrk(in, __VA_ARGS__))
#define strstr(in, ...) KEEP_CONST(in, char, strstr(in, __VA_ARGS__))
#define bsearch(key, in, ...) KEEP_CONST(in, void, bsearch(key, in, __VA_ARGS__))
#endif

#endif
