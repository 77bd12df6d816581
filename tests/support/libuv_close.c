/*
 * libuv_close.c - lets ThreadSanitizer see that libuv closes a descriptor.
 *
 * libuv closes with syscall(SYS_close), which the sanitizer does not intercept. When another thread
 * then gets the same number from openat(), the sanitizer takes the file for the old socket and
 * reports a race. With BUILD=tsan the linker puts this function in the place of syscall().
 */
#include <dlfcn.h>
#include <stdarg.h>
#include <sys/syscall.h>

enum { ARGUMENTS_MAX = 6 }; /* No system call of Linux takes more. */

void sanitizer_before_close(long fd) __asm__("__sanitizer_syscall_pre_impl_close");

long libuv_close_syscall(long number, ...)
{
    long a[ARGUMENTS_MAX];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < ARGUMENTS_MAX; i++) {
        a[i] = va_arg(arguments, long);
    }
    va_end(arguments);
    if (number == SYS_close) {
        sanitizer_before_close(a[0]);
    }
    long (*next)(long, ...) = dlsym(RTLD_NEXT, "syscall");
    return next(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
