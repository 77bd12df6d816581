/*
 * site.h - the sites of a scenario: where its nodes and clients are, and how far apart.
 *
 *     site east nodes 1 2 clients 12 delays 0 40ms
 *     site west nodes 3 clients 4 delays 40ms 0
 *
 * Each line is a row of the latency matrix: the one-way delays from this site to every site, in the
 * order of the lines. They come on top of the delay that `network` or a `link` fault gives a link.
 * Clients are numbered through the sites in the same order.
 */
#ifndef SYNOD_LAB_SCENARIO_SITE_H
#define SYNOD_LAB_SCENARIO_SITE_H

#include "lab/scenario/scenario.h"

struct printer;
struct reader;

/* Reads the rest of a line that began with `site`, and adds the site. Errors: ERR_INVALID,
 * described in r->error. */
MUST_USE int sites_read(struct reader *r, struct scenario_sites *sites);

void sites_print(struct printer *p, const struct scenario_sites *sites);

/* Checks that the matrix is square, and that every node and client is at one site. Errors:
 * ERR_INVALID, described in `error`, which may be NULL. */
MUST_USE int sites_check(const struct scenario *s, struct buf *error);

/* Returns the nodes of the site with this name, as bits by their number, or 0. A word that names a
 * node or a role is not a site. */
uint32_t sites_nodes(const struct scenario_sites *sites, struct bytes name);

/* Returns the index of the site of a client. The scenario must have sites and this client. */
uint32_t sites_of_client(const struct scenario_sites *sites, uint32_t client);

/* Returns the one-way delay between the sites of two nodes, or 0 if there are no sites. */
uint64_t sites_delay_us(const struct scenario_sites *sites, uint32_t from, uint32_t to);

/* Returns the round trip between a site and a node. */
uint64_t sites_round_trip_us(const struct scenario_sites *sites, uint32_t site, uint32_t node);

#endif
