/*
 * play_run.h - live sessions outside a browser, where a failed ASSERT of a mutant would end the
 * program.
 */
#ifndef SYNOD_LAB_PLAY_PLAY_RUN_H
#define SYNOD_LAB_PLAY_PLAY_RUN_H

#include "lab/play/play.h"

/* Calls body(ctx). If an ASSERT fails in it, this calls failed(ctx, text) and returns; some memory
 * may be lost then. Takes over the sink of base/diag.h. For programs with one thread. */
void play_guard(void (*body)(void *ctx), void (*failed)(void *ctx, const char *text), void *ctx);

/* play_line under play_guard: a failed ASSERT only halts the session, as in a browser. */
MUST_USE int play_run_line(struct play *p, struct bytes line, uint32_t number, struct buf *error);

/* Takes the first line from the script, without its newline. False: there is none left. */
bool play_next_line(struct bytes *script, struct bytes *ret_line);

/* Appends what has happened since the last frame or story, a line for each thing: time and
 * sentence, and the violation and the harm when they are new. Of the events `all` keeps those of
 * each message and each write, too. */
void play_story(struct play *p, bool all, struct buf *out);

#endif
