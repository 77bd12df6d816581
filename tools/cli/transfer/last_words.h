/*
 * last_words.h - a line that the process writes if SIGINT, SIGTERM or SIGHUP ends it, or if it runs
 * out of memory. A signal still ends the process at once, and one that is ignored stays ignored.
 */
#ifndef SYNOD_TOOLS_CLI_TRANSFER_LAST_WORDS_H
#define SYNOD_TOOLS_CLI_TRANSFER_LAST_WORDS_H

/* Replaces the text, which will go to `fd`. It is cut after 255 bytes. */
void last_words_set(int fd, const char *format, ...) __attribute__((format(printf, 2, 3)));
void last_words_clear(void);

/* Writes the text, if there is one. This function allocates nothing. */
void last_words_say(void);

#endif
