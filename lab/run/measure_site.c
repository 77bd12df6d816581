/*
 * measure_site.c - see measure_site.h.
 */
#include "lab/run/measure_site.h"

#include <math.h>
#include <stdlib.h>

#include "lab/scenario/site.h"
#include "lab/support/stats.h"

struct selection {
    const struct scenario_sites *sites;
    uint32_t site;
    bool writes;
};

static bool is_selected(const void *ctx, const struct logged_call *call)
{
    const struct selection *s = ctx;
    return call->writes == s->writes && sites_of_client(s->sites, call->client) == s->site;
}

static void measure_site(const struct record *r, uint32_t site, double values[SITE_MEASURES])
{
    struct selection selection = {.sites = &r->scenario->sites, .site = site};
    const struct call_filter filter = {.from_us = r->faults.warm_up_us,
                                       .to_us = record_end_us(r),
                                       .accepts = is_selected,
                                       .ctx = &selection};
    values[SITE_ANSWERED] = 0;
    values[SITE_UNANSWERED] = 0;
    for (uint32_t writes = 0; writes < 2; writes++) {
        size_t count;
        selection.writes = writes == 1;
        double *sorted = call_log_latencies(&r->calls, &filter, &count);
        values[selection.writes ? SITE_WRITE_P50 : SITE_READ_P50] =
            stats_quantile(sorted, count, 0.5);
        values[selection.writes ? SITE_WRITE_P99 : SITE_READ_P99] =
            stats_quantile(sorted, count, 0.99);
        free(sorted);
    }
    for (size_t i = 0; i < r->calls.count; i++) {
        const struct logged_call *call = &r->calls.calls[i];
        if (call->start_us >= filter.from_us && call->start_us <= filter.to_us &&
            sites_of_client(selection.sites, call->client) == site) {
            values[SITE_ANSWERED] += call_is_answered(call);
            values[SITE_UNANSWERED] += call_has_failed(call);
        }
    }
}

void measure_sites(const struct record *r, double ret_values[SITE_VALUES])
{
    const struct scenario_sites *sites = &r->scenario->sites;
    for (uint32_t i = 0; i < SITE_VALUES; i++) {
        ret_values[i] = NAN;
    }
    for (uint32_t site = 0; site < sites->count; site++) {
        if (sites->at[site].clients > 0) {
            measure_site(r, site, &ret_values[(size_t) site * SITE_MEASURES]);
        }
    }
}
