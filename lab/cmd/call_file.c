/*
 * call_file.c - see call_file.h.
 */
#include "lab/cmd/call_file.h"

#include "base/mem.h"
#include "base/text/json.h"
#include "lab/scenario/site.h"
#include "lab/scenario/timing/timing.h"

static const char *const OPS[] = {
#define X(name, word) [SCENARIO_OP_##name] = (word),
    SCENARIO_OP_MAP(X)
#undef X
};

static const char *const OUTCOMES[] = {
    [CALL_OPEN] = "open",       [CALL_ANSWERED] = "answered",   [CALL_CONFLICT] = "answered",
    [CALL_REFUSED] = "refused", [CALL_TIMED_OUT] = "timed-out", [CALL_ABANDONED] = "abandoned",
};

static void begin_line(struct json *j, const char *type)
{
    buf_clear(j->out);
    j->comma = false;
    json_begin_object(j, nullptr);
    json_text(j, "type", bytes_str(type));
}

static void end_line(struct json *j, FILE *out)
{
    json_end_object(j);
    (void) fprintf(out, "%.*s\n", (int) j->out->size, (const char *) j->out->data);
}

static void put_run(struct json *j, const struct record *r)
{
    const struct scenario *s = r->scenario;
    json_text(j, "engine", bytes_str(engine_name(s->engine)));
    json_exact(j, "seed", s->seed);
    json_u64(j, "from_us", record_begin_us(r));
    json_u64(j, "to_us", record_end_us(r));
    json_u64(j, "election_us", timing_of(s).election_us);
    json_bool(j, "probes", s->probes == SWITCH_ON);
    json_bool(j, "limited_space", scenario_limits_space(s));
}

static void put_site(struct json *j, const struct scenario_sites *sites, uint32_t site)
{
    json_text(j, "name", bytes_str(sites->at[site].name));
    json_begin_array(j, "nodes");
    for (uint32_t node = 1; node <= SCENARIO_NODES_MAX; node++) {
        if (sites->of_node[node] == site + 1) {
            json_u64(j, nullptr, node);
        }
    }
    json_end_array(j);
    json_begin_array(j, "delays_us");
    for (uint32_t other = 0; other < sites->count; other++) {
        json_u64(j, nullptr, sites->at[site].delays_us[other]);
    }
    json_end_array(j);
}

/* Writes what calls and probes have in common. */
static void put_request(struct json *j, const struct logged_call *call)
{
    json_u64(j, "node", call->node);
    json_bool(j, "majority", call->had_majority);
    json_u64(j, "first_us", call_first_us(call));
    json_u64(j, "start_us", call->start_us);
    if (call->outcome == CALL_OPEN) {
        json_none(j, "end_us");
    } else {
        json_u64(j, "end_us", call->end_us);
    }
    json_text(j, "outcome", bytes_str(call->expired ? "expired" : OUTCOMES[call->outcome]));
}

static void put_client(struct json *j, const struct scenario_sites *sites,
                       const struct logged_call *call)
{
    json_u64(j, "client", call->client);
    if (sites->count > 0) {
        json_text(j, "site", bytes_str(sites->at[sites_of_client(sites, call->client)].name));
    }
    json_text(j, "op", bytes_str(OPS[call->kind]));
    json_bool(j, "write", call->writes);
    json_bool(j, "local", call->local);
    json_bool(j, "duplicate", call->repeated);
    json_bool(j, "retried", call->retried);
}

void call_file_write(const struct record *r, FILE *out)
{
    const struct scenario_sites *sites = &r->scenario->sites;
    struct buf line;
    struct json j = {.out = &line};
    buf_init(&line, SIZE_MAX / 2);
    begin_line(&j, "run");
    put_run(&j, r);
    end_line(&j, out);
    for (uint32_t site = 0; site < sites->count; site++) {
        begin_line(&j, "site");
        put_site(&j, sites, site);
        end_line(&j, out);
    }
    for (size_t i = 0; i < r->faults.count; i++) {
        begin_line(&j, "fault");
        json_u64(&j, "from_us", r->faults.spans[i].from_us);
        json_u64(&j, "to_us", u64_min(r->faults.spans[i].to_us, r->scenario->length_us));
        end_line(&j, out);
    }
    for (size_t i = 0; i < r->calls.count + r->probes.count; i++) {
        const bool is_call = i < r->calls.count;
        begin_line(&j, is_call ? "call" : "probe");
        put_request(&j, record_call(r, i));
        if (is_call) {
            put_client(&j, sites, record_call(r, i));
        }
        end_line(&j, out);
    }
    buf_release(&line);
}
