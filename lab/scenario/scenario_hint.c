/*
 * scenario_hint.c - see scenario_hint.h.
 */
#include "lab/scenario/scenario_hint.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/suggest.h"
#include "lab/scenario/scenario_field.h"

enum { HINT_WORDS_MAX = 6 };

static const struct {
    uint32_t places; /* This is a set of enum hint_place. */
    const char *words[HINT_WORDS_MAX];
    const char *advice;
} HINTS[] = {
    {HINT_LINE | HINT_FAULT,
     {"put", "get", "del", "cas", "write", "read"},
     "clients call by themselves throughout the run; choose their calls with a line such as "
     "`mix put 1 get 1`"},
    {HINT_LINE | HINT_FAULT,
     {"every", "repeat", "loop"},
     "write one `at` line for each time, or repeat a fault with "
     "`when writes 500 times 5 crash leader for 1s`"},
    {HINT_LINE | HINT_FAULT,
     {"drop", "loss", "lose"},
     "to lose packets, write `network loss 10%`, or `at 4s link all<->all loss 10% for 5s`"},
    {HINT_LINE | HINT_FAULT,
     {"delay", "latency"},
     "to delay messages, write `network delay 50ms`, or `at 4s link all<->all delay 50ms for 5s`"},
    {HINT_LINE,
     {"axis"},
     "this line names a list of values, so the script needs one, such as `nodes {3,5,7}`"},
    {HINT_FAULT, {"kill"}, "unknown fault; to kill a node, write `crash`"},
    {HINT_NODE,
     {"random", "any"},
     "name a role, `leader` or `follower`; which node has it depends on the seed"},
    {HINT_NODE,
     {"majority", "minority", "followers"},
     "name each node, by its number or by its role, as in `crash follower1 follower2`"},
    {HINT_EXPECTATION,
     {"unavailable", "down", "downtime"},
     "leave this line out; a simulated run is red if a write succeeds without a majority, and its "
     "report shows the downtime"},
    {HINT_EXPECTATION,
     {"linearizable", "consistent"},
     "leave this line out; every run checks that its history is linearizable"},
    {HINT_REST,
     {"add"},
     "write `add 4 as staging` for a new voter, or `as standby` or `as learner`; node 4 comes "
     "from `nodes 4 spare 1`"},
    {HINT_REST, {"change"}, "name the new engine, as in `change leader to raft`"},
    {HINT_REST, {"prioritize"}, "name the priority, as in `prioritize 2 as 3`"},
};

const char *const scenario_option_words[SCENARIO_OPTIONS] = {
#define X(name, text, ...) text,
    SCENARIO_OPTION_MAP(X)
#undef X
};

/* The key that stands for an option. NULL: none. */
static const char *const KEYS[SCENARIO_OPTIONS] = {
    [OPTION_ELECTION] = "election_ms",
    [OPTION_HEARTBEAT] = "heartbeat_ms",
    [OPTION_RESEND] = "resend_ms",
    [OPTION_BACKOFF_MIN] = "backoff_min_ms",
    [OPTION_BACKOFF_MAX] = "backoff_max_ms",
    [OPTION_DISK_STUCK] = "disk_stuck_ms",
    [OPTION_RETRY] = "retry_ms",
    [OPTION_READ_RETRY] = "read_retry_ms",
    [OPTION_GOSSIP] = "gossip_ms",
    [OPTION_FLUSH] = "flush_ms",
    [OPTION_TRIM_KEEP] = "log_keep_entries",
    [OPTION_TRIM_KEEP_BYTES] = "log_keep_bytes",
    [OPTION_LOG_MEMORY] = "log_memory_bytes",
    [OPTION_SNAPSHOT_RATE] = "snapshot_bytes_per_second",
    [OPTION_LOG_SLOTS] = "log_slots_max",
    [OPTION_BATCH_COMMANDS] = "batch_commands_max",
    [OPTION_BATCH_BYTES] = "batch_bytes_max",
    [OPTION_INFLIGHT] = "inflight_max",
    [OPTION_MESSAGE_BYTES] = "message_bytes_max",
    [OPTION_CACHE_BYTES] = "values_cache_bytes",
    [OPTION_CALLS] = "calls_max",
    [OPTION_CALL_BYTES] = "call_bytes_max",
    [OPTION_APPLY_LAG] = "apply_lag_max",
    [OPTION_UNWRITTEN] = "state_unwritten_bytes_max",
    [OPTION_SESSIONS] = "sessions_max",
    [OPTION_PEER_QUEUE] = "peer_queue_bytes_max",
    [OPTION_GRACE] = "grace_ms",
    [OPTION_QUOTA] = "quota_bytes",
    [OPTION_HISTORY_KEEP] = "history_keep_ms",
    [OPTION_WATCH_BUFFER] = "watch_buffer_bytes",
    [OPTION_WATCH_PROGRESS] = "watch_progress_ms",
    [OPTION_ELECTION_SPREAD] = "election_spread_ms",
    [OPTION_CANDIDATE] = "candidate_ms",
    [OPTION_CANDIDATE_SPREAD] = "candidate_spread_ms",
    [OPTION_CANDIDATE_BACKOFF] = "candidate_backoff",
    [OPTION_REPLACE_SLOW_LEADER] = "replace_slow_leader",
    [OPTION_RESERVE_PROMISES] = "reserve_promises",
    [OPTION_PRE_VOTE] = "pre_vote",
    [OPTION_CHECK_QUORUM] = "check_quorum",
    [OPTION_QUORUM_CONNECTED] = "quorum_connected",
};

const char *scenario_hint(enum hint_place place, struct bytes word)
{
    for (size_t i = 0; i < ARRAY_SIZE(HINTS); i++) {
        for (size_t k = 0; k < HINT_WORDS_MAX && HINTS[i].words[k] != NULL; k++) {
            if ((HINTS[i].places & place) != 0 && word_is(word, HINTS[i].words[k])) {
                return HINTS[i].advice;
            }
        }
    }
    return NULL;
}

const char *scenario_option_setting(enum scenario_option option)
{
    return KEYS[option];
}

const char *scenario_option_meant(struct bytes word)
{
    char text[FIELD_TEXT_MAX];
    (void) snprintf(text, sizeof text, "%.*s", (int) word.size, (const char *) word.data);
    const char *dot = strrchr(text, '.');
    const char *key = dot != NULL ? dot + 1 : text;
    for (uint32_t i = 0; i < SCENARIO_OPTIONS; i++) {
        if (KEYS[i] != NULL && strcmp(KEYS[i], key) == 0) {
            return scenario_option_words[i];
        }
    }
    return suggest(key, scenario_option_words, SCENARIO_OPTIONS);
}

void scenario_print_option(const struct scenario *s, enum scenario_option option, struct buf *out)
{
    char text[FIELD_TEXT_MAX];
    const struct bytes word = bytes_str(scenario_option_words[option]);
    field_text(field_find(scenario_fields, "option", word), s, text);
    text_add(out, "%s", text);
}
