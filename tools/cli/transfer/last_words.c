/*
 * last_words.c - see last_words.h.
 */
#include "tools/cli/transfer/last_words.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

enum { NONE = -1 };

/* A signal handler can reach only globals. It reads one slot while the other is being filled. */
static struct {
    int fd;
    char text[256];
} slots[2];
static volatile sig_atomic_t current = NONE;

static void on_signal(int number)
{
    last_words_say();
    (void) raise(number); /* SA_RESETHAND has restored the default action. */
}

static void catch_signals(void)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int) (SA_RESETHAND | SA_NODEFER)};
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        struct sigaction old;
        if (sigaction(numbers[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL) {
            (void) sigaction(numbers[i], &action, NULL); /* It fails only for a bad signal. */
        }
    }
}

void last_words_set(int fd, const char *format, ...)
{
    const int next = current == 0;
    va_list args;
    slots[next].fd = fd;
    va_start(args, format);
    (void) vsnprintf(slots[next].text, sizeof slots[next].text, format, args); /* It may be cut. */
    va_end(args);
    if (current == NONE) {
        catch_signals();
    }
    current = next;
}

void last_words_clear(void)
{
    current = NONE;
}

void last_words_say(void)
{
    const int slot = current;
    if (slot != NONE && write(slots[slot].fd, slots[slot].text, strlen(slots[slot].text)) > 0) {
        current = NONE;
    }
}
