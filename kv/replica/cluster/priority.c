/*
 * priority.c - probations, and the choice of an operator. See priority.h.
 */
#include "kv/replica/cluster/priority.h"

#include "base/mem.h"

enum {
    /* With default timers, the probations last 1.4 s, 11 s, 90 s and 12 minutes. */
    PROBATION_PATIENCES = 2,
    PROBATION_GROWTH_BITS = 3,
    FAILURES_MAX = 3,
    TRIAL_PATIENCES = 4, /* enough for a padded ping in each direction of a saturated link */
    /* Failures are forgiven when the last one is this many of the longest probations ago. */
    FORGIVEN_PROBATIONS = 4,
    /* They are also forgiven when the member has led for this long: five minutes by default. */
    FORGIVEN_LEAD_PATIENCES = 430,
};

/* The bytes of an encoded report. Nodes send these numbers, so they never change. */
enum { VOTERS_SHIFT = 8, OBSERVERS_SHIFT = 16, FLAGS_SHIFT = 24 };
enum { FLAG_PRESENT = 1, FLAG_HEARS_YOU = 2, FLAG_RESIGNS = 4, FLAG_CHOOSES_YOU = 8 };

uint32_t priority_report_encode(const struct priority_report *report)
{
    uint32_t flags =
        (report->present ? FLAG_PRESENT : 0U) | (report->hears_you ? FLAG_HEARS_YOU : 0U) |
        (report->resigns ? FLAG_RESIGNS : 0U) | (report->chooses_you ? FLAG_CHOOSES_YOU : 0U);
    return report->priority | (uint32_t) report->links.voters << VOTERS_SHIFT |
           (uint32_t) report->links.observers << OBSERVERS_SHIFT | flags << FLAGS_SHIFT;
}

struct priority_report priority_report_decode(uint32_t bits)
{
    uint32_t flags = bits >> FLAGS_SHIFT;
    return (struct priority_report) {
        .present = (flags & FLAG_PRESENT) != 0,
        .priority = (uint8_t) bits,
        .links = {(uint8_t) (bits >> VOTERS_SHIFT), (uint8_t) (bits >> OBSERVERS_SHIFT)},
        .hears_you = (flags & FLAG_HEARS_YOU) != 0,
        .resigns = (flags & FLAG_RESIGNS) != 0,
        .chooses_you = (flags & FLAG_CHOOSES_YOU) != 0,
    };
}

void priority_init(struct priority *p, uint64_t patience_us)
{
    *p = (struct priority) {.patience_us = patience_us};
}

void priority_tick(struct priority *p, uint64_t now_us, enum priority_leader leader)
{
    p->now_us = u64_max(now_us, 1);
    p->leader = leader;
    if (leader != PRIORITY_LEADER_SELF) {
        /* A new leader first waits for news, which may include an operator's choice. */
        p->sample_us = 0;
    }
    /* The choice comes before the hand-over, which may take a while or fail. */
    if (leader == PRIORITY_LEADER_OTHER && p->now_us > p->hold_since_us + 2 * p->patience_us) {
        p->hold_since_us = 0;
    }
}

static uint64_t probation_us(const struct priority *p, uint32_t failures)
{
    return PROBATION_PATIENCES * p->patience_us << PROBATION_GROWTH_BITS * failures;
}

/* Returns since when a condition has held, or 0 if it does not hold now. */
static uint64_t since(const struct priority *p, uint64_t since_us, bool holds)
{
    if (!holds) {
        return 0;
    }
    return since_us != 0 ? since_us : p->now_us;
}

/* The judgement waits until another member leads, because this node may only have lost sight of the
 * leader. It also waits for the member's word that it has resigned, which may come after its
 * successor's. After a restart it must not wait: the member may win the next election, too. */
static void judge_lost_lead(const struct priority *p, struct priority_record *record,
                            const struct priority_facts *facts)
{
    bool restarted = facts->incarnation != record->incarnation;
    bool replaced = !facts->leads && p->leader != PRIORITY_LEADER_NONE &&
                    p->now_us > record->led_us + p->patience_us;
    if (record->led_us == 0 || (!restarted && !replaced)) {
        return;
    }
    if (record->resigned_us < record->led_us) {
        record->failures = (uint8_t) u64_min(record->failures + 1U, FAILURES_MAX);
        record->failed_us = p->now_us;
        record->fit_since_us = 0;
    }
    record->led_us = 0;
}

static bool failed_long_ago(const struct priority *p, const struct priority_record *record)
{
    return p->now_us >= record->failed_us + FORGIVEN_PROBATIONS * probation_us(p, FAILURES_MAX);
}

static bool has_led_long(const struct priority *p, const struct priority_record *record)
{
    return record->leads_since_us != 0 &&
           p->now_us >= record->leads_since_us + FORGIVEN_LEAD_PATIENCES * p->patience_us;
}

bool priority_observe(const struct priority *p, struct priority_record *record,
                      const struct priority_facts *facts)
{
    bool restarted = facts->incarnation != record->incarnation;
    if (restarted || facts->priority != record->priority) {
        record->changed_us = p->now_us;
    }
    record->leads_since_us = since(p, record->leads_since_us, facts->leads && !restarted);
    bool redeemed = record->failures > 0 && has_led_long(p, record);
    /* An operator who sets a new priority expects it to count soon. */
    if (facts->priority != record->priority || failed_long_ago(p, record) || redeemed) {
        record->failures = 0;
    }
    record->priority = facts->priority;
    record->resigned_us = facts->resigns ? p->now_us : record->resigned_us;
    judge_lost_lead(p, record, facts);
    record->incarnation = facts->incarnation;
    record->led_us = facts->leads ? p->now_us : record->led_us;
    record->linked_since_us = since(p, record->linked_since_us, facts->linked && !restarted);
    record->fit_since_us = since(p, record->fit_since_us, facts->fit && !restarted);
    return redeemed;
}

bool priority_link_settled(const struct priority *p, const struct priority_record *record)
{
    return record->linked_since_us != 0 && p->now_us - record->linked_since_us >= p->patience_us;
}

bool priority_proven(const struct priority *p, const struct priority_record *record)
{
    return record->fit_since_us != 0 && record->led_us == 0 &&
           p->now_us - record->fit_since_us >= probation_us(p, record->failures);
}

bool priority_on_trial(const struct priority *p, const struct priority_record *record)
{
    uint64_t end_us = record->fit_since_us + probation_us(p, record->failures);
    return record->failures > 0 && record->fit_since_us != 0 && record->led_us == 0 &&
           p->now_us + TRIAL_PATIENCES * p->patience_us >= end_us;
}

/* A restart shows that the maintenance is over, and a new priority is the operator's later word. */
static bool held_back(const struct priority *p, const struct priority_record *record,
                      const struct priority_record *rival)
{
    return p->hold_since_us != 0 && p->now_us < p->hold_since_us + PRIORITY_HOLD_US &&
           u64_max(record->changed_us, rival->changed_us) <= p->hold_since_us;
}

bool priority_outranks(const struct priority *p, const struct priority_record *record,
                       const struct priority_record *rival)
{
    return record->priority > rival->priority && priority_proven(p, record) &&
           !held_back(p, record, rival);
}

bool priority_due(struct priority *p, struct priority_lead lead)
{
    bool first = p->sample_us == 0 || lead.epoch != p->epoch;
    if (p->leader != PRIORITY_LEADER_SELF || (!first && p->now_us < p->sample_us)) {
        return false;
    }
    p->epoch = lead.epoch;
    p->sample_us = p->now_us + p->patience_us / 2;
    p->last_commit = first ? lead.commit : p->next_commit;
    p->next_commit = lead.commit;
    return !first;
}
