/*
 * scenario_version.c - see scenario_version.h.
 */
#include "lab/scenario/scenario_version.h"

/* The clients make about 25 calls a second in all. */
static const struct scenario_rules VERSION_2 = {
    .label = "script version 2, ",
    .clients = 4,
    .think = {50000, 250000},
};

/* The clients make about 400 calls a second in all, so that proposals compete. */
static const struct scenario_rules VERSION_3 = {
    .label = "",
    .clients = 16,
    .think = {0, 60000},
    .early_timeout_us = 300000,
    .spreads_calls = true,
    .faults_add_up = true,
    .loss_as_tcp = true,
    .needs_an_answer = true,
};

const struct scenario_rules *scenario_rules(const struct scenario *s)
{
    return s->version == 3 ? &VERSION_3 : &VERSION_2;
}

void scenario_default_clients(struct scenario *s, struct clients_said said)
{
    const struct scenario_rules *rules = scenario_rules(s);
    if (!said.count) {
        s->clients = rules->clients;
    }
    if (!said.think) {
        s->think = rules->think;
        if (rules->spreads_calls && s->clients > rules->clients) {
            s->think.max = rules->think.max * s->clients / rules->clients;
        }
    }
    /* Under `expect answers`, a client that gave up early would fail the run. */
    if (!said.early_timeout && !said.timeout && s->answers_us == 0) {
        s->early_timeout_us = rules->early_timeout_us;
    }
}
