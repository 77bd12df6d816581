/*
 * compare_trial.c - a trial of a comparison: a scenario in the simulator, or on real processes.
 */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "lab/compare/compare.h"
#include "lab/compare/probed_run.h"
#include "lab/real/real.h"
#include "lab/sim/sim.h"

enum { ERROR_MAX = 600 };

void compare_trial_sim(const struct scenario *scenario, struct measured *ret_measured)
{
    const char *refusal = sim_refusal(scenario);
    if (refusal != NULL) {
        ret_measured->outcome = OUTCOME_SKIPPED;
        (void) snprintf(ret_measured->text, sizeof ret_measured->text, "%s", refusal);
        return;
    }
    struct record record;
    record_init(&record, scenario, false);
    const struct run_hooks hooks = record_hooks(&record);
    sim_execute(scenario, &hooks, &record.result);
    probed_measure(&record, ret_measured);
    record_release(&record);
}

/* Says why there is no verdict. A broken setup makes the trial void. */
static void no_verdict(struct record *record, int err, const struct buf *error)
{
    struct run_result *result = &record->result;
    record->skipped = err == ERR_UNSUPPORTED;
    (void) snprintf(record->skipped ? result->text : result->unmet,
                    record->skipped ? sizeof result->text : sizeof result->unmet, "%s%.*s",
                    record->skipped ? "" : "could not be run: ", (int) error->size,
                    (const char *) error->data);
}

static struct real_options options_of(const struct compare_options *o)
{
    struct real_options options;
    real_options_init(&options);
    options.netns = o->netns;
    options.store = o->store;
    options.etcd = o->etcd;
    return options;
}

bool compare_skips(const struct compare_options *o, const struct compare_script *script,
                   const struct engine_ops *engine, struct buf *why)
{
    const struct real_options options = options_of(o);
    struct scenario s = script->scenario;
    if (s.engine != NULL && s.engine != engine) {
        ERR_IGNORE(buf_printf(why, "the script is for %s", engine_name(s.engine)));
        return true;
    }
    s.engine = engine;
    if (engine == &etcd_engine) {
        etcd_drop_expectations(&s);
    }
    return real_supports(&s, &options, why) == ERR_UNSUPPORTED;
}

void compare_trial_real(const struct scenario *scenario, const struct compare_options *o,
                        const char *name, struct measured *ret_measured)
{
    struct real_options options = options_of(o);
    struct record record;
    struct buf error;
    options.evidence = (struct evidence_place){o->run.evidence, name};
    buf_init(&error, ERROR_MAX);
    const struct scenario probed = probed_scenario(scenario);
    record_init(&record, &probed, true);
    const struct run_hooks hooks = record_hooks(&record);
    int err = real_execute(&probed, &options, &hooks, &record.result, &error);
    if (err != OK && !record.result.red) {
        no_verdict(&record, err, &error);
    }
    probed_measure(&record, ret_measured);
    memcpy(ret_measured->evidence, record.result.evidence, sizeof ret_measured->evidence);
    if (o->netns) { /* its links count no bytes */
        ret_measured->values[MEASURE_BYTES] = NAN;
    }
    /* These measures need a trace or the preloaded library. */
    static const enum measure inner[] = {MEASURE_DETECT, MEASURE_CAMPAIGNS, MEASURE_ROUNDS,
                                         MEASURE_MESSAGES, MEASURE_SYNCS, MEASURE_CATCH_UP};
    for (size_t i = 0; i < ARRAY_SIZE(inner) && scenario->engine == &etcd_engine; i++) {
        ret_measured->values[inner[i]] = NAN;
        ret_measured->bounds[inner[i]] = 0;
    }
    record_release(&record);
    buf_release(&error);
}
