/*
 * lincheck_text.c - the verdict in words: an operation, and the order before it. See
 * lincheck_internal.h.
 */
#include <inttypes.h>

#include "base/buf.h"
#include "base/mem.h"
#include "lab/check/lincheck_internal.h"

enum { VALUE_MAX = 24, NAME_SHOWN_MAX = 40, ORDER_MAX = 8, PAIRS_MAX = 4 };

/* The buffer has no limit of its own. */
#define PUT(text, ...) ERR_IGNORE(buf_printf(text, __VA_ARGS__))

static void put_name(struct buf *t, struct bytes name)
{
    ERR_IGNORE(buf_append(t, name.data, u64_min(name.size, NAME_SHOWN_MAX)));
}

/* The end is shown of what is too long: that is where lists differ. */
static void put_value(struct buf *t, const char *before, struct history_value value)
{
    uint32_t shown = (uint32_t) u64_min(value.size, VALUE_MAX);
    PUT(t, "%s", before);
    if (value.data == NULL) {
        PUT(t, "absent");
        return;
    }
    PUT(t, value.size > shown ? "\"..." : "\"");
    ERR_IGNORE(buf_append(t, value.data + value.size - shown, shown));
    PUT(t, "\"");
}

static void put_pairs(struct buf *t, const struct history *h, const char *word,
                      const struct history_pair *pairs, uint32_t count)
{
    for (uint32_t i = 0; i < count && i < PAIRS_MAX; i++) {
        PUT(t, "%s", i == 0 ? word : ", ");
        put_name(t, history_key_text(h, pairs[i].key));
        put_value(t, "=", pairs[i].value);
    }
    PUT(t, "%s", count > PAIRS_MAX ? ", ..." : "");
}

/* get k read "3" (line 7); cas k from "1" to "2" */
static void put_op(struct buf *t, const struct history *h, const struct history_op *op)
{
    bool answered = op->result == HIST_OK;
    PUT(t, "%s ", history_kind_name(op->kind));
    if (op->kind == HIST_TXN) {
        put_pairs(t, h, "read ", op->reads, answered ? op->reads_count : 0);
        put_pairs(t, h, answered && op->reads_count > 0 ? " wrote " : "wrote ", op->writes,
                  !answered || op->ok ? op->writes_count : 0);
        return;
    }
    put_name(t, history_key_text(h, op->key));
    switch (op->kind) {
    case HIST_CAS:
        put_value(t, " from ", op->expected);
        put_value(t, " to ", op->value);
        PUT(t, "%s", answered && !op->ok ? " (did not match)" : "");
        break;
    case HIST_DEL:
        PUT(t, "%s", !answered ? "" : op->ok ? " (existed)" : " (did not exist)");
        break;
    default:
        put_value(t, op->kind == HIST_GET ? " read " : " ", op->value);
        break;
    }
    PUT(t, "%s", answered ? "" : " (unknown)");
}

static void put_line(struct buf *t, const struct history_op *op)
{
    if (op->line > 0) {
        PUT(t, " (line %u)", op->line);
    }
}

void lin_text_wrong(const struct history *h, uint32_t number, const struct u32s *order, bool exact,
                    struct buf *t)
{
    const struct history_op *op = history_get(h, number);
    const struct history_pair *pair = op->reads_count > 0 ? op->reads : op->writes;
    uint32_t shown = (uint32_t) u64_min(order->count, ORDER_MAX);
    PUT(t, "not linearizable: key ");
    put_name(t, history_key_text(h, op->kind == HIST_TXN ? pair->key : op->key));
    PUT(t, ": no order explains the return of ");
    put_op(t, h, op);
    PUT(t, " by client ");
    history_print_client(h, op->client, t);
    PUT(t, ", called at %" PRIu64 " ns, returned at %" PRIu64 " ns", op->call_ns, op->return_ns);
    put_line(t, op);
    PUT(t, "%s", exact ? "" : ", or of one after it (too many orders to tell)");
    PUT(t, "%s",
        order->count == 0 ? "; nothing came before it" : "; the longest order before it: ");
    PUT(t, "%s", order->count > shown ? "..., " : "");
    for (uint32_t i = order->count - shown; i < order->count; i++) {
        const struct history_op *before = history_get(h, order->at[i]);
        PUT(t, "%s", i > order->count - shown ? ", " : "");
        put_op(t, h, before);
        put_line(t, before);
    }
}
