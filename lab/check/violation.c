/*
 * violation.c - see violation.h.
 */
#include "lab/check/violation.h"

#include <ctype.h>
#include <stdarg.h>
#include <string.h>

#include "base/mem.h"

/* A text ends where its buffer is full. */
#define PUT(out, ...) ERR_IGNORE(buf_printf(out, __VA_ARGS__))

struct observation observed(struct witness by, const char *format, ...)
{
    struct observation o = {.by = by};
    va_list args;
    va_start(args, format);
    (void) vsnprintf(o.text, sizeof o.text, format, args);
    va_end(args);
    for (char *c = o.text; *c != '\0'; c++) { /* A store may send any bytes. */
        if (*c < ' ' || *c > '~') {
            *c = '?';
        }
    }
    return o;
}

const char *violation_of_revision(struct witness a, struct witness b)
{
    if (a.kind == WITNESS_LOG || b.kind == WITNESS_LOG) {
        return "A node contradicts the committed log about what one revision did";
    }
    return a.node == b.node ? "A node contradicts itself about what one revision did"
                            : "Two nodes have diverged: they disagree about what one revision did";
}

const char *violation_of_property(const char *property)
{
    static const char *const meanings[][2] = {
        {"A1", "A call must end exactly once, with a true answer"},
        {"C5", "A read must not be stale after a change of the configuration"},
        {"C8", "A change of the configuration must have one outcome for everybody"},
        {"D1", "An acknowledged write must be on the disks of a majority"},
        {"D8", "A node must restart with everything that it has synced"},
        {"K2", "A write must take effect exactly once"},
        {"K3", "A refused write must never take effect"},
        {"K5", "A watch must deliver exactly the requested changes, once and in order"},
        {"K9", "A user must get exactly the access that was granted"},
        {"K10", "A new member must not answer before it has caught up"},
        {"R9", "A read must show every write that was committed before it began"},
        {"R11", "A connected majority must recover and answer calls"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(meanings); i++) {
        if (strcmp(meanings[i][0], property) == 0) {
            return meanings[i][1];
        }
    }
    return NULL;
}

static void put_witness(struct witness w, struct buf *out)
{
    static const char *const verbs[WITNESS_KINDS] = {
        [WITNESS_REQUEST] = "was sent a request",
        [WITNESS_CALL] = "answered a call",
        [WITNESS_READ] = "answered a read",
        [WITNESS_LOCAL_READ] = "answered a serializable read",
        [WITNESS_WRITE] = "answered a write",
        [WITNESS_RETRY] = "answered the retry of an acknowledged write",
        [WITNESS_DELETE] = "answered a delete",
        [WITNESS_TXN] = "answered a transaction",
        [WITNESS_LEASE] = "answered a lease holder",
        [WITNESS_REVOKE] = "answered the revoke of a lease",
        [WITNESS_WATCH] = "sent a response to",
        [WITNESS_PREVIOUS] = "sent an event's previous value to",
        [WITNESS_PROGRESS] = "sent a progress notification to",
        [WITNESS_WAITING] = "still owed a response to",
    };
    PUT(out, "At %.6f s, ", (double) w.at_us / 1e6);
    if (w.kind == WITNESS_LOG) {
        PUT(out, "the committed log showed");
    } else if (w.node == 0) {
        PUT(out, "a node %s", verbs[w.kind]);
    } else {
        PUT(out, "node %u %s", w.node, verbs[w.kind]);
    }
    if (w.kind >= WITNESS_WATCH && w.watcher != 0) {
        PUT(out, " watcher %u of stream %u", w.watcher, w.stream);
    } else if (w.kind >= WITNESS_WATCH) {
        PUT(out, " a %swatch", w.resumed ? "resumed " : "");
    }
    PUT(out, ": ");
}

void violation_text(const struct violation *v, struct buf *out)
{
    bool swapped = v->seen[1].by.kind != WITNESS_NONE && v->seen[1].by.at_us < v->seen[0].by.at_us;
    PUT(out, "%s", v->what);
    for (size_t i = 0; i < ARRAY_SIZE(v->seen); i++) {
        const struct observation *o = &v->seen[swapped ? 1 - i : i];
        PUT(out, "%s", o->text[0] == '\0' ? "" : ". ");
        if (o->by.kind != WITNESS_NONE) {
            put_witness(o->by, out);
        }
        PUT(out, "%s", o->text);
    }
}

void violation_print(const char *text, int indent, FILE *out)
{
    for (const char *c = text; *c != '\0'; c++) {
        if (c > text && c[-1] == '.' && c[0] == ' ' && isupper((unsigned char) c[1])) {
            (void) fprintf(out, "\n%*s", indent, "");
        } else {
            (void) fputc(*c, out);
        }
    }
    (void) fputc('\n', out);
}
