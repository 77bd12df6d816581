/*
 * real_supports.c - which scenarios can be carried out on real processes, and what of the machine
 * they need.
 */

#include "lab/real/loop_disk.h"
#include "lab/real/netns.h"
#include "lab/real/real_internal.h"
#include "lab/support/own_engine.h"

/* Why a step cannot be carried out; NULL: it can. */
static const char *refusal(const struct scenario_step *step, const struct real_options *o)
{
    if (step->rules == RULES_ETCD || (step->kind == STEP_ADD && step->what == SUFFRAGE_STAGING)) {
        return "only etcd's calls do that, and an operator cannot repeat those safely";
    }
    switch (step->kind) {
    case STEP_RELOAD:
        return "the processes share one configuration file";
    case STEP_DISK_ROT:
        return "real damage does not end with the faults; use `flip` on a stopped node";
    case STEP_DISK_FILL:
        return "only simulated disks have a size";
    case STEP_LOG_UNREADABLE:
    case STEP_STATE_UNREADABLE:
    case STEP_LOG_READABLE:
    case STEP_STATE_READABLE:
    case STEP_LOG_DELETE:
    case STEP_LOG_MOVE:
    case STEP_LOG_RETURN:
        return "only the simulator takes files from a running node";
    case STEP_UPGRADE:
    case STEP_DOWNGRADE:
    case STEP_RAISE:
        return "all processes run one program; tests/process/upgrades/test_upgrade.py has several";
    case STEP_CLOCK_JUMP:
    case STEP_CLOCK_STOP:
    case STEP_CLOCK_DRIFT:
        return "real processes use the machine's clock";
    case STEP_QUALITY:
        if (step->mtu != 0) {
            return "only the simulator loses messages by their size";
        }
        if (step->blackhole == SWITCH_ON) {
            return "only the simulator drops the data of open connections";
        }
        return step->duplicate_permyriad > 0 ? "TCP never delivers duplicates" : NULL;
    case STEP_CLOG:
        return o->netns ? "a namespace cannot delay packets; use the proxy" : NULL;
    default:
        return NULL;
    }
}

bool real_loses_power(const struct scenario *s)
{
    for (uint32_t i = 0; i < s->steps_count; i++) {
        if (s->steps[i].kind == STEP_POWER_LOSS) {
            return true;
        }
    }
    return false;
}

static int check_steps(const struct scenario *s, const struct real_options *o, struct buf *error)
{
    for (uint32_t i = 0; i < s->steps_count; i++) {
        const char *why = refusal(&s->steps[i], o);
        if (why != NULL) {
            ERR_IGNORE(buf_printf(error, "`")); /* only a text */
            scenario_print_step(&s->steps[i], error);
            ERR_IGNORE(buf_printf(error, "`: %s", why));
            return ERR_UNSUPPORTED;
        }
    }
    return OK;
}

int real_supports(const struct scenario *scenario, const struct real_options *options,
                  struct buf *error)
{
    int err = check_steps(scenario, options, error);
    if (err == OK && scenario->engine == &etcd_engine) {
        err = etcd_supports(scenario, options, error);
    }
    struct scenario plain;
    scenario_init(&plain, scenario->engine, 0);
    if (err == OK && scenario->duplicate_permyriad != plain.duplicate_permyriad &&
        scenario->duplicate_permyriad > 0) {
        ERR_IGNORE(buf_printf(error, "network duplicate: TCP never delivers duplicates"));
        err = ERR_UNSUPPORTED;
    }
    scenario_release(&plain);
    if (err == OK && scenario->card_rate != 0) {
        ERR_IGNORE(buf_printf(error, "network card: only the simulator's links share a card"));
        err = ERR_UNSUPPORTED;
    }
    if (err == OK && own_engine_is(scenario->engine)) {
        ERR_IGNORE(buf_printf(error, "engine %s: the server lacks it; leave out --real",
                              engine_name(scenario->engine)));
        err = ERR_UNSUPPORTED;
    }
    if (err == OK && (scenario->overhead_percent != 0 || scenario->duel_percent != 0)) {
        ERR_IGNORE(buf_printf(error, "expect overhead: only the simulator counts payload"));
        err = ERR_UNSUPPORTED;
    }
    if (err == OK && scenario->sites.count > 0 && options->netns) {
        ERR_IGNORE(buf_printf(error, "site: a namespace cannot delay packets; use the proxy"));
        err = ERR_UNSUPPORTED;
    }
    if (err == OK && scenario->users > 0) {
        ERR_IGNORE(
            buf_printf(error, "clients users: only the simulator exposes the log needed to check "
                              "them"));
        err = ERR_UNSUPPORTED;
    }
    if (err == OK) {
        err = processes_supported(scenario, error);
    }
    if (err == OK && real_loses_power(scenario)) {
        err = loop_disk_available(error);
    }
    if (err == OK && options->netns) {
        err = netns_available(error);
    }
    return err;
}
