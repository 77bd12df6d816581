/*
 * why_long_links.h - warns of links whose round trips are too long for the election timeout.
 *
 * Both ends measure a link, and a slow node has many links. All of them share one remedy, so they
 * get one warning, whose words stay the same while the measurements jitter.
 */
#ifndef SYNOD_KV_WHY_WHY_LONG_LINKS_H
#define SYNOD_KV_WHY_WHY_LONG_LINKS_H

#include "kv/why/findings.h"
#include "kv/why/why.h"

void why_long_links(struct findings *list, const struct why_views *views,
                    const struct why_quorum *quorum);

#endif
