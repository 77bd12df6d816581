/* damage_judge.c - turns findings and the peers' gossip into one order for the driver. */
#include "kv/replica/storage/damage_judge.h"

#include "kv/state/state_stream.h"

enum {
    SECOND_US = 1000 * 1000,
    FILE_WAIT_US = 5 * SECOND_US,  /* A file may come back, and a pass may disprove a load. */
    LOG_WAIT_US = 30 * SECOND_US,  /* A shared folder may vanish during a rename on its host. */
    JOB_WEIGHT_US = 2 * SECOND_US, /* A blocked job fails once in a second. */
    TURN_US = 60 * SECOND_US,
    LOST_MAX = 256 * 1024 * 1024,
    LOST_OVERHEAD = 1024, /* This stands for the messages that wait for one write. */
};

/* These are the kinds of trouble in their order. With X, the finding is ignored. */
enum { N, U, A, R, B, X };
STATIC_ASSERT((int) B == TROUBLE_BROKEN, "each kind of trouble has a letter");

/* A finding can only make the trouble worse, and only the check that could have repeated it
 * withdraws it. */
static const uint8_t next_kind[TROUBLE_BROKEN + 1][FOUND_NEW_STORE + 1] = {
    /* The columns are: errno, file lost, bad bytes, broken, all files, clean pass, new store. */
    {U, A, R, B, X, N, N}, /* none */
    {U, A, R, B, X, N, N}, /* unreadable */
    {X, X, X, B, N, X, N}, /* away */
    {X, X, R, B, X, N, N}, /* rotten */
    {X, X, X, B, X, X, N}, /* broken */
};

static void set_replaceable(struct damage_judge *j, bool replaceable)
{
    const bool healing_helps = replaceable && !j->just_healed;
    j->replaceable = replaceable;
    heal_doubt_peers(&j->status.log.doubt, healing_helps, j->ctx->now_us);
    heal_doubt_peers(&j->status.state.doubt, healing_helps, j->ctx->now_us);
}

static void update_flaws(struct damage_judge *j)
{
    uint8_t flaws = damage_bits(&j->status);
    state_stream_check_rows(j->ctx->state, (flaws & DAMAGE_STATE) != 0);
    if (flaws != 0 && j->asks) {
        flaws |= DAMAGE_LOG; /* A node that will wait for a person takes its log away, too. */
    }
    if ((j->flaws & ~flaws) != 0) {
        verifier_withdraw(j->verifier);
    }
    if (flaws != j->flaws) {
        j->flaws = flaws;
        j->flaws_us = j->ctx->now_us;
        j->waited_us = 0;
        set_replaceable(j, false);
    }
}

/* Whether a job has found something that a clean pass can disprove. */
static bool is_suspicion(struct disk_finding f)
{
    const bool by_load = f.store == DAMAGE_LOG && f.what == FOUND_BAD_BYTES;
    return f.scrub_us == 0 && (f.what == FOUND_ERRNO || by_load);
}

static bool is_outweighed(const struct damage_judge *j, struct disk_finding f)
{
    if (f.store == DAMAGE_LOG) {
        /* Only a pass confirms a failed load, so two short errors cannot pass for a long one. */
        const bool known = j->status.log.kind != TROUBLE_NONE;
        return (known && is_suspicion(f)) || damage_log_is_gone(&j->status);
    }
    /* A pass may have read the spot before it turned bad. */
    const bool job_is_newer = f.scrub_us < j->job_errno_us + JOB_WEIGHT_US;
    return f.what == FOUND_CLEAN_PASS && j->status.state.kind == TROUBLE_UNREADABLE && job_is_newer;
}

static uint64_t wait_after(struct disk_finding f)
{
    if (f.store == DAMAGE_LOG && f.what == FOUND_BROKEN) {
        return f.for_good ? 0 : LOG_WAIT_US;
    }
    return f.what == FOUND_FILE_LOST || is_suspicion(f) ? FILE_WAIT_US : 0;
}

static void mark_change(const struct context *ctx, struct disk_finding f, enum trouble_kind from,
                        enum trouble_kind to)
{
    if (to == TROUBLE_UNREADABLE) {
        context_mark(ctx, MARK_DAMAGE_IN_DOUBT);
    } else if (from == TROUBLE_UNREADABLE && f.what == FOUND_CLEAN_PASS) {
        context_mark(ctx, MARK_DAMAGE_DOUBT_PASSED);
    } else if (to == TROUBLE_BROKEN && f.store == DAMAGE_LOG) {
        context_mark(ctx, MARK_DAMAGE_LOG_GONE);
    }
}

bool damage_judge_found(struct damage_judge *j, struct disk_finding f)
{
    const uint64_t now_us = j->ctx->now_us;
    struct trouble *t = f.store == DAMAGE_LOG ? &j->status.log : &j->status.state;
    const uint8_t kind = next_kind[t->kind][f.what];
    if (f.store == DAMAGE_STATE && f.scrub_us != 0) {
        /* Even a pass that a job outweighs shows whether the files can be read by name. */
        j->clean_us = f.what == FOUND_CLEAN_PASS && f.scrub_us > t->doubt.since_us ? now_us : 0;
    }
    if (f.for_good) {
        t->wait_until_us = 0; /* The log may be known to be gone already. */
    }
    if (kind == X || is_outweighed(j, f)) {
        return false;
    }
    if (kind != t->kind) {
        mark_change(j->ctx, f, t->kind, kind);
        *t = (struct trouble) {.kind = kind, .wait_until_us = now_us + wait_after(f)};
        if (is_suspicion(f)) {
            j->verifier->asked++; /* This node wants a scrub for itself. */
        }
    }
    if (kind == TROUBLE_UNREADABLE) {
        heal_doubt_read_failed(&t->doubt, now_us);
        if (heal_doubt_is_damage(&t->doubt)) {
            context_mark(j->ctx, MARK_DAMAGE_DOUBT_FINAL);
        } else if (j->replaceable && j->just_healed) {
            context_mark(j->ctx, MARK_DAMAGE_HOLDS_BACK);
        }
    }
    if (f.store == DAMAGE_STATE && is_suspicion(f)) {
        j->job_errno_us = now_us;
    }
    update_flaws(j);
    return true;
}

/* Damaged nodes go one by one, the lowest id first, once all have heard of each other. A node may
 * hold back for an hour or forever, so each lower id gets only a minute. */
static bool is_next(const struct damage_judge *j)
{
    const struct members *ms = j->members;
    uint64_t wait_us = 0;
    for (uint32_t i = 0; i < ms->count; i++) {
        const struct peer *peer = &ms->peers[i];
        if (peer->id < j->ctx->self && peer->disk_flaws != 0 && members_ready(ms, peer)) {
            wait_us += TURN_US;
        }
    }
    if (wait_us > 0 && j->waited_us >= wait_us) {
        context_mark(j->ctx, MARK_DAMAGE_TURN_OVER);
    }
    const bool heard = j->ctx->now_us >= j->flaws_us + context_peer_timeout_us(j->ctx);
    return heard && j->waited_us >= wait_us;
}

/*
 * D15: a damaged copy in a running node is worth more than none, so the node waits until its
 * replacement is verified. A node that the damage has blocked serves nobody meanwhile, and only
 * makes sure that it is not the last holder. The reclaimer keeps its files until that verification.
 */
static bool is_replaceable(struct damage_judge *j)
{
    const struct context *ctx = j->ctx;
    const bool from_own_log =
        j->flaws == DAMAGE_STATE && log_trimmed(ctx->log).index == 0 && j->trimmer->in_flight == 0;
    if (j->flaws == 0 || (!from_own_log && !others_can_replace(j->others, j->flaws, false))) {
        return false;
    }
    /* Only this time counts, or all damaged nodes would go at once when a sound peer returns. */
    j->waited_us += ctx->round_us;
    if (!is_next(j)) {
        return false;
    }
    if (from_own_log) {
        const struct peer *self = members_peer(j->members, ctx->self);
        return self != NULL && verifier_ask_self(j->verifier, self);
    }
    verifier_ask(j->verifier);
    return j->status.blocked || others_can_replace(j->others, j->flaws, true);
}

void damage_judge_tick(struct damage_judge *j)
{
    update_flaws(j);
    set_replaceable(j, is_replaceable(j));
}

enum disk_order damage_judge_order(const struct damage_judge *j)
{
    const struct damage_status *s = &j->status;
    /* A rebuild needs the log, so the state's trouble counts only while the log has none. */
    const struct trouble *t = s->log.kind != TROUBLE_NONE ? &s->log : &s->state;
    const bool doubts = t->kind == TROUBLE_UNREADABLE;
    const bool due = doubts ? heal_doubt_is_damage(&t->doubt) : j->ctx->now_us >= t->wait_until_us;
    if ((j->replaceable && due) || j->lost_bytes > LOST_MAX) {
        return DISK_HEAL;
    }
    if (t == &s->state && doubts) {
        /* Jobs may keep failing on the open files, although a pass can read them by name. */
        const bool pass_works = j->clean_us > t->doubt.since_us;
        return pass_works && j->job_errno_us > j->clean_us ? DISK_REOPEN : DISK_SERVE;
    }
    /* A store takes no write after one has failed, even if a passing read error was to blame. */
    const bool reads_again = j->flush_failed && t->kind == TROUBLE_NONE;
    return reads_again || damage_log_is_gone(s) ? DISK_REOPEN : DISK_SERVE;
}

/* The replica keeps every write that is not durable. If the others go on, and this node cannot heal
 * in time, it has to stop before its memory is full. */
void damage_judge_spare_log(struct damage_judge *j, struct replica_output *output)
{
    const struct replica_options *o = &j->ctx->options;
    if (!damage_log_is_gone(&j->status)) {
        return;
    }
    while (!list_empty(&output->writes)) {
        struct log_write *w = list_entry(list_pop_front(&output->writes), struct log_write, node);
        j->lost_bytes += w->bytes + LOST_OVERHEAD;
        if (o->withheld != NULL) {
            o->withheld(o->consensus.trace.ctx, j->ctx->self, w);
        }
        log_write_free(w);
    }
    output->trim = (struct log_pos) {0};
    output->sweep = false;
}
