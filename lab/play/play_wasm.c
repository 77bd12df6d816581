/*
 * play_wasm.c - what session.js calls in a WebAssembly module. A module holds one session.
 *
 * A failed ASSERT traps. Its text is in the session by then, and a frame shows it.
 */
#include "base/diag.h"
#include "lab/play/play_internal.h"

#define EXPORT(name) __attribute__((export_name(#name))) wasm_##name

static struct play *session;
static struct buf text; /* a line on its way in; an error or a frame on its way out */

static void on_fatal(enum diag_level level, const char *line, void *ctx)
{
    (void) level;
    (void) ctx;
    play_halt(session, line);
}

/* Ends the session, and begins another one. */
void EXPORT(begin)(void)
{
    if (session != NULL) {
        play_free(session);
    }
    session = play_new();
    buf_release(&text);
    buf_init(&text, SIZE_MAX / 2);
    diag_set_json(true); /* so diag_fatal uses the sink */
    diag_set_sink(on_fatal, NULL);
}

/* Where the text is, with room for so many bytes; how long the text is. */
uint8_t *EXPORT(room)(size_t size)
{
    ERR_IGNORE(buf_reserve(&text, size)); /* it has no limit */
    return text.data;
}

size_t EXPORT(size)(void)
{
    return text.size;
}

/* Does the line that the caller has put at room(size). Not 0: the text is the error. */
int EXPORT(line)(size_t size, uint32_t number)
{
    struct buf line = text;
    buf_init(&text, SIZE_MAX / 2);
    int err = play_line(session, bytes_of(line.data, size), number, &text);
    buf_release(&line);
    return err;
}

/* Whether an ASSERT has failed. */
bool EXPORT(halted)(void)
{
    return session->halted[0] != '\0';
}

/* The text becomes the frame. */
void EXPORT(frame)(void)
{
    buf_clear(&text);
    play_frame(session, &text);
}
