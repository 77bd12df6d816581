/*
 * site.c - reads, prints and checks the sites of a scenario. See site.h.
 */
#include "lab/scenario/site.h"

#include <ctype.h>
#include <string.h>

#include "base/assert.h"
#include "lab/scenario/roles.h"
#include "lab/scenario/scenario_step.h"

/* The numbers of a line. Each is read into a variable of its own, so the offsets are 0. */
static const struct field NODE = {"site", "nodes", UNIT_COUNT, 4, 0, 1, SCENARIO_NODES_MAX, false};
static const struct field CLIENTS = {"site", "clients", UNIT_COUNT,           4,
                                     0,      0,         SCENARIO_CLIENTS_MAX, false};
static const struct field DELAY = {"site", "delays", UNIT_TIME, 8, 0, 0, SCENARIO_HOUR_US, false};

static bool is_name(struct bytes word)
{
    bool good = word.size < SCENARIO_SITE_NAME_MAX && isalpha(word.data[0]) != 0 &&
                !word_is(word, "nodes") && !word_is(word, "clients") && !word_is(word, "delays");
    for (size_t i = 0; i < word.size; i++) {
        good = good && (isalnum(word.data[i]) != 0 || word.data[i] == '-');
    }
    return good;
}

static int read_name(struct reader *r, struct scenario_sites *sites)
{
    struct bytes word;
    int err = reader_next(r, "the name of the site", &word);
    if (err != OK) {
        return err;
    }
    if (!is_name(word)) {
        return reader_bad(r, word,
                          "the name of the site is expected: a letter, and up to %d more letters, "
                          "digits and hyphens",
                          SCENARIO_SITE_NAME_MAX - 2);
    }
    for (uint32_t i = 0; i < sites->count; i++) {
        if (word_is(word, sites->at[i].name)) {
            return reader_bad(r, word, "another site has this name");
        }
    }
    if (sites->count == SCENARIO_SITES_MAX) {
        return reader_bad(r, word, "a script has at most %d sites", SCENARIO_SITES_MAX);
    }
    memcpy(sites->at[sites->count++].name, word.data, word.size);
    return OK;
}

static int read_nodes(struct reader *r, struct scenario_sites *sites)
{
    do {
        uint32_t node = 0;
        int err = reader_field(r, &NODE, &node);
        if (err != OK) {
            return err;
        }
        if (sites->of_node[node] != 0) {
            return reader_bad(r, r->words[r->at - 1], "this node is already at the site %s",
                              sites->at[sites->of_node[node] - 1].name);
        }
        sites->of_node[node] = (uint8_t) sites->count;
    } while (reader_more(r) && isdigit(r->words[r->at].data[0]) != 0);
    return OK;
}

int sites_read(struct reader *r, struct scenario_sites *sites)
{
    int err = read_name(r, sites);
    if (err != OK) {
        return err;
    }
    struct scenario_site *site = &sites->at[sites->count - 1];
    if (reader_skip(r, "nodes")) {
        err = read_nodes(r, sites);
    }
    if (err == OK && reader_skip(r, "clients")) {
        err = reader_field(r, &CLIENTS, &site->clients);
    }
    err = err == OK ? reader_keyword(r, "delays") : err;
    while (err == OK && reader_more(r) && site->delays_count < SCENARIO_SITES_MAX) {
        err = reader_field(r, &DELAY, &site->delays_us[site->delays_count++]);
    }
    return err;
}

void sites_print(struct printer *p, const struct scenario_sites *sites)
{
    for (uint32_t i = 0; i < sites->count; i++) {
        const struct scenario_site *site = &sites->at[i];
        const char *keyword = " nodes";
        printer_put(p, "site %s", site->name);
        for (uint32_t node = 1; node <= SCENARIO_NODES_MAX; node++) {
            if (sites->of_node[node] == i + 1) {
                printer_put(p, "%s %u", keyword, node);
                keyword = "";
            }
        }
        printer_put(p, " clients %u delays", site->clients);
        for (uint32_t to = 0; to < site->delays_count; to++) {
            char text[FIELD_TEXT_MAX];
            field_number_text(UNIT_TIME, site->delays_us[to], text);
            printer_put(p, " %s", text);
        }
        printer_put(p, "\n");
    }
}

int sites_check(const struct scenario *s, struct buf *error)
{
    const struct scenario_sites *sites = &s->sites;
    uint32_t clients = 0;
    if (sites->count == 0) {
        return OK;
    }
    for (uint32_t i = 0; i < sites->count; i++) {
        const struct scenario_site *site = &sites->at[i];
        if (site->delays_count != sites->count) {
            return scenario_error(error,
                                  "site %s: it needs a delay to each site, itself included: %u "
                                  "instead of %u",
                                  site->name, sites->count, site->delays_count);
        }
        clients += site->clients;
    }
    for (uint32_t node = 1; node <= SCENARIO_NODES_MAX; node++) {
        if (node <= s->nodes && sites->of_node[node] == 0) {
            return scenario_error(error, "site: node %u is at no site", node);
        }
        if (node > s->nodes && sites->of_node[node] != 0) {
            return scenario_error(error, "site %s: there is no node %u; the script has `nodes %u`",
                                  sites->at[sites->of_node[node] - 1].name, node, s->nodes);
        }
    }
    if (clients != s->clients) {
        return scenario_error(error,
                              "site: the clients of the sites add up to %u, but the script has "
                              "`clients %u`",
                              clients, s->clients);
    }
    return OK;
}

uint32_t sites_nodes(const struct scenario_sites *sites, struct bytes name)
{
    uint32_t nodes = 0;
    uint32_t target;
    for (uint32_t node = 1; node <= SCENARIO_NODES_MAX; node++) {
        uint8_t site = sites->of_node[node];
        if (site != 0 && word_is(name, sites->at[site - 1].name)) {
            nodes |= 1U << node;
        }
    }
    return target_by_name(name, &target) ? 0 : nodes;
}

uint32_t sites_of_client(const struct scenario_sites *sites, uint32_t client)
{
    uint32_t site = 0;
    while (client >= sites->at[site].clients) {
        client -= sites->at[site++].clients;
        ASSERT(site < sites->count);
    }
    return site;
}

uint64_t sites_delay_us(const struct scenario_sites *sites, uint32_t from, uint32_t to)
{
    if (sites->count == 0) {
        return 0;
    }
    return sites->at[sites->of_node[from] - 1].delays_us[sites->of_node[to] - 1];
}

uint64_t sites_round_trip_us(const struct scenario_sites *sites, uint32_t site, uint32_t node)
{
    uint32_t other = sites->of_node[node] - 1U;
    return sites->at[site].delays_us[other] + sites->at[other].delays_us[site];
}
