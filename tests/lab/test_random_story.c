/* test_random_story.c - recording, playing, shrinking and telling the runs of the random search. */
/* run-tests: also in long and soak */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "consensus/engine.h"
#include "lab/compare/pool.h"
#include "lab/random/random_player.h"
#include "lab/random/random_shrink.h"
#include "lab/random/random_story.h"
#include "tests/support/seed.h"
#include "tests/support/test.h"

enum { SEEDS = 60, EDITED_RUNS_PER_SEED = 12, EDITS_PER_RUN = 3, STORY_SIZE = 8192 };

static const struct engine_ops *engine;

static const char *choose(uint32_t i)
{
    engine = engine_at(i);
    return engine == NULL ? NULL : engine_name(engine);
}
TEST_VARIANTS(choose)

TEST(test_story_a_tape_repeats_its_run)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct random_result plain = {0};
        struct tape recorded = {0};
        struct tape played = {0};
        assert_true(random_run((struct random_options) {.engine = engine}, seed, NULL, &plain));
        random_record((struct random_options) {.engine = engine}, seed, &recorded);
        player_play(&recorded, (struct player_options) {0}, &played);
        assert_memory_equal(&recorded.result, &plain, sizeof plain);
        assert_string_equal(played.result.violation, "");
        assert_memory_equal(played.result.events, plain.events, sizeof plain.events);
        tape_release(&played);
        tape_release(&recorded);
    }
}

/* If an edit could make a run that cannot happen, a story might blame an engine for it. */
TEST(test_story_edited_runs_of_a_sound_engine_stay_green)
{
    uint64_t verbs[TAPE_VERBS] = {0};
    uint64_t commits = 0;
    for (uint64_t seed = seed_offset() + 1; seed <= seed_offset() + SEEDS; seed++) {
        struct rng rng;
        struct tape tape = {0};
        struct tape played = {0};
        rng_init(&rng, seed);
        random_record((struct random_options) {.engine = engine}, seed, &tape);
        for (uint32_t run = 0; run < EDITED_RUNS_PER_SEED; run++) {
            for (uint32_t i = 0; i < EDITS_PER_RUN; i++) {
                shrink_edit(&tape, &rng);
            }
            tape.setup.demands_progress = run % 4 == 3;
            player_play(&tape, (struct player_options) {.substitutes = run % 3 != 0}, &played);
            if (tape_red(&played)) {
                fail_msg("seed %" PRIu64 ", run %u: %s", seed, run, played.result.violation);
            }
            for (uint32_t i = 0; i < played.count; i++) {
                verbs[played.steps[i].verb]++;
            }
            commits += played.result.events[TRACE_COMMIT];
        }
        tape_release(&played);
        tape_release(&tape);
    }
    /* Runs in which the player left out nearly everything would be green too. */
    assert_true(commits > SEEDS * EDITED_RUNS_PER_SEED);
    for (enum tape_verb verb = 0; verb < TAPE_VERBS; verb++) {
        if (verbs[verb] == 0 && verb != TAPE_PULL && verb != TAPE_WITHDRAW) {
            fail_msg("no edited run has verb %d", verb);
        }
    }
}

/* Edits can stretch writes far beyond those of a drawn run, and an engine then waits longer too. */
TEST(test_story_a_sound_engine_gets_time_to_recover_from_very_slow_writes)
{
    static const struct tape_step slow_election[] = {
        {.verb = TAPE_TIME_OUT, .output = TAPE_OUTPUT_UNSYNCED, .wait_us = TAPE_UNTIL_TIMER},
        {.verb = TAPE_WAIT, .output = TAPE_OUTPUT_UNSYNCED, .wait_us = 100 * RANDOM_ELECTION_US},
        {.verb = TAPE_SYNC, .output = TAPE_OUTPUT_UNSYNCED},
    };
    struct tape tape = {.setup = {.nodes = 3, .demands_progress = true}};
    struct tape played = {0};
    struct consensus_options *options = &tape.setup.model.options;
    test_engine_init(&tape.setup.model, engine, 1, 3);
    options->pre_vote = options->check_quorum = options->quorum_connected = false;
    rng_init(&tape.setup.rng, 1);
    for (uint32_t node = 1; node <= 3; node++) {
        for (size_t i = 0; i < 2 * ARRAY_SIZE(slow_election); i++) {
            tape_append(&tape, &slow_election[i % ARRAY_SIZE(slow_election)])->node = node;
        }
    }
    player_play(&tape, (struct player_options) {0}, &played);
    assert_string_equal(played.result.violation, "");
    assert_true(played.result.events[TRACE_COMMIT] > 0);
    tape_release(&played);
    tape_release(&tape);
}

/* Node 1 makes a write and handles its output as told. Returns whether it can then trim its log. */
static bool trims_after(enum tape_output output)
{
    const struct tape_step steps[] = {
        {.node = 1, .verb = TAPE_PUT, .output = output}, /* Only Basic Paxos takes this step. */
        {.node = 1, .verb = TAPE_TIME_OUT, .output = output, .wait_us = TAPE_UNTIL_TIMER},
        {.node = 1, .verb = TAPE_TRIM},
    };
    struct tape tape = {.setup = {.nodes = 3}};
    struct tape played = {0};
    struct consensus_options *options = &tape.setup.model.options;
    test_engine_init(&tape.setup.model, engine, 1, 3);
    options->pre_vote = options->check_quorum = options->quorum_connected = false;
    rng_init(&tape.setup.rng, 1);
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        (void) tape_append(&tape, &steps[i]);
    }
    player_play(&tape, (struct player_options) {0}, &played);
    assert_string_equal(played.result.violation, "");
    const bool trims = played.steps[played.count - 1].verb == TAPE_TRIM;
    tape_release(&played);
    tape_release(&tape);
    return trims;
}

TEST(test_story_a_trim_never_overtakes_a_write)
{
    assert_true(trims_after(TAPE_OUTPUT_ALL));
    assert_false(trims_after(TAPE_OUTPUT_UNSYNCED));
    assert_false(trims_after(TAPE_OUTPUT_NONE));
}

/* Writes the story of the first red seed into `story`, with single spaces between its words. */
static void first_story(const struct engine_ops *broken, char story[STORY_SIZE])
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    for (uint64_t seed = 1;
         seed <= SEEDS && !random_story((struct random_options) {.engine = broken}, seed, out);
         seed++) {
    }
    ASSERT(fclose(out) == 0);
    ASSERT(size < STORY_SIZE);
    char *rest = text;
    story[0] = '\0';
    for (char *word; (word = strtok_r(rest, " \n", &rest)) != NULL;) {
        story = stpcpy(stpcpy(story, word), " ");
    }
    free(text);
}

static void expect_words(const char *story, const char *words)
{
    if (strstr(story, words) == NULL) {
        fail_msg("\"%s\" is not in: %s", words, story);
    }
}

static void expect_short(const char *story)
{
    const char *length = strstr(story, "shrunk to ");
    assert_non_null(length);
    assert_in_range(strtoul(length + strlen("shrunk to "), NULL, 10), 1, 10);
}

static int read_locally(struct engine *e, uint64_t ctx)
{
    engine_read_done(e, (struct read_state) {ctx, log_commit(e->log), OK});
    return OK;
}

TEST(test_story_of_a_stale_read_is_short_and_repeatable)
{
    struct engine_ops broken = *engine;
    broken.read = read_locally;
    char story[STORY_SIZE];
    first_story(&broken, story);
    char again[STORY_SIZE];
    first_story(&broken, again);
    expect_short(story);
    expect_words(story, " gets a read from a client.");
    expect_words(story, " Logs: node 1: ");
    expect_words(story, " Broken: R9: node ");
    expect_words(story, " The rule: A linearizable read shows everything that was committed ");
    assert_string_equal(story, again);
}

TEST(test_story_is_short_even_if_the_first_attempt_needs_all_the_work)
{
    struct engine_ops broken = *engine;
    broken.read = read_locally;
    struct tape recorded = {0};
    struct tape tape = {0};
    for (uint64_t seed = 1; seed <= SEEDS && !(tape_red(&tape) && tape.count > 30); seed++) {
        tape_release(&recorded);
        random_record((struct random_options) {.engine = &broken}, seed, &recorded);
        player_play(&recorded, (struct player_options) {0}, &tape);
    }
    assert_true(tape_red(&tape) && tape.count > 30);
    shrink_tape(&tape, 1);
    assert_in_range(tape.count, 1, 15);
    tape_release(&tape);
    tape_release(&recorded);
}

static int assert_an_empty_log(struct engine *e, uint64_t ctx)
{
    ASSERT(log_commit(e->log) == 0);
    return engine->read(e, ctx);
}

TEST(test_story_can_end_in_a_failed_assertion)
{
    struct engine_ops broken = *engine;
    broken.read = assert_an_empty_log;
    char *story = pool_slots(1, STORY_SIZE);
    ASSERT(story != NULL);
    pid_t child = fork(); /* Each failed assertion loses memory, which a sanitizer would report. */
    if (child == 0) {
        first_story(&broken, story);
        _exit(0);
    }
    assert_int_equal(waitpid(child, NULL, 0), child);
    expect_short(story);
    expect_words(story, ", committed)");
    expect_words(story, "assertion failed: log_commit(e->log) == 0.");
    pool_slots_free(story, 1, STORY_SIZE);
}

static int never_answer(struct engine *e, uint64_t ctx)
{
    (void) e, (void) ctx;
    return OK;
}

TEST(test_story_of_a_stuck_run_ends_with_the_faults)
{
    struct engine_ops broken = *engine;
    broken.read = never_answer;
    char story[STORY_SIZE];
    first_story(&broken, story);
    expect_short(story);
    expect_words(story, " From now on nothing fails");
    expect_words(story, " Broken: R11: node ");
    expect_words(story, " a fit voter of higher priority or with better links. ");
}
