/*
 * run_repeat.c - excuses K2's exception: a write that is applied again after its session's
 * eviction.
 *
 * Each such repetition enters the history as one more operation, whose outcome is unknown. All
 * other writes are judged as usual.
 */
#include <stdio.h>

#include "base/hash/hash.h"
#include "base/mem.h"
#include "lab/run/core/run_ledger.h"

bool run_evicts_sessions(const struct scenario *s)
{
    return s->options[OPTION_SESSIONS] < scenario_ample_sessions(s);
}

uint64_t run_write_name(uint64_t session, uint64_t sequence)
{
    return hash64_mix(hash64_mix(0, session), sequence);
}

void run_write_sent(struct run *r, struct run_write write)
{
    struct run_values *v = r->values;
    if (run_evicts_sessions(r->scenario)) {
        ARRAY_GROW(v->writes, v->writes_count, v->writes_capacity);
        v->writes[v->writes_count++] = write;
    }
}

static void excuse(struct run *r, const struct run_write *w)
{
    struct ledger *l = r->ledger->checker;
    struct history_op again = *history_get(r->history, w->number);
    char client[32];
    (void) snprintf(client, sizeof client, "repeat %u", history_count(r->history)); /* it fits */
    again.client = history_client(r->history, bytes_str(client));
    again.result = HIST_UNKNOWN;
    again.ok = true;
    again.reads_count = 0;
    (void) history_add(r->history, &again);
    if (again.kind == HIST_DEL && l != NULL) {
        ledger_send_delete(l, run_ledger_key(r, w->key));
    }
    uint64_t puts = again.kind == HIST_TXN ? again.writes_count : again.kind != HIST_DEL;
    for (uint64_t put = w->value; put < w->value + puts; put++) {
        ERR_IGNORE(map_put(&r->values->repeated, put, r)); /* it may be there already */
        if (l != NULL) {
            ledger_repeat_put(l, put);
        }
    }
}

/* A write that was refused leaves its name to the next one, so the newest counts. */
void run_log_repeated(struct run *r, uint64_t name)
{
    const struct run_values *v = r->values;
    for (uint32_t i = v->writes_count; i-- > 0;) {
        if (v->writes[i].name == name) {
            if (v->writes[i].number < history_count(r->history)) {
                excuse(r, &v->writes[i]);
            }
            return;
        }
    }
}
