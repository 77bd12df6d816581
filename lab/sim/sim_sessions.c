/* sim_sessions.c - see sim_sessions.h. */
#include "lab/sim/sim_sessions.h"

#include "base/assert.h"
#include "kv/state/session/session.h"
#include "lab/sim/sim_internal.h"

void sim_sessions_init(struct sim_sessions *s)
{
    map_init(&s->used, SIZE_MAX / 64); /* the length of the run limits both */
    map_init(&s->applied, SIZE_MAX / 64);
}

void sim_sessions_release(struct sim_sessions *s)
{
    map_release(&s->used);
    map_release(&s->applied);
}

/* Stores the clock under this key, and returns what was there, or 0. */
static uint64_t stamp(const struct sim_sessions *s, struct map *m, uint64_t key)
{
    uint64_t before = (uintptr_t) map_remove(m, key);
    int err = map_put(m, key, (void *) (uintptr_t) s->clock);
    ASSERT(err == OK);
    return before;
}

static uint64_t sessions_used_after(const struct sim_sessions *s, uint64_t clock)
{
    uint64_t count = 0;
    void *used;
    for (size_t cursor = 0; map_next(&s->used, &cursor, NULL, &used);) {
        count += (uintptr_t) used > clock;
    }
    return count;
}

void sim_sessions_check(struct sim *sim, const struct command *command)
{
    struct sim_sessions *s = &sim->sessions;
    if ((command->session & SESSION_CLIENT_BIT) == 0) {
        return;
    }
    s->clock++;
    (void) stamp(s, &s->used, command->session);
    if (state_verdict(sim->replayed) != SESSION_APPLY) {
        return;
    }
    uint64_t before = stamp(s, &s->applied, run_write_name(command->session, command->sequence));
    if (before == 0) {
        return;
    }
    if ((command->tag & TAG_DATED) != 0) {
        run_fail(sim->run, "K2", "a command of a dated session was applied twice");
    } else if (sessions_used_after(s, before) > sim->scenario->options[OPTION_SESSIONS]) {
        run_log_repeated(sim->run, run_write_name(command->session, command->sequence));
    } else {
        run_fail(sim->run, "K2",
                 "a command was applied twice, although its session was not evicted");
    }
}
