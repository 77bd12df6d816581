/*
 * config_flat.h - the settings of a configuration file, whatever form of YAML or JSON it has.
 */
#ifndef SYNOD_KV_CONFIG_CONFIG_FLAT_H
#define SYNOD_KV_CONFIG_CONFIG_FLAT_H

#include "base/arena.h"
#include "base/bytes.h"

/* Returns a line `section.key: "value"` for each value that the text sets outside the section
 * "cluster", in the text's order, or "" if it cannot be read. The lines are in the arena. */
const char *config_flat_settings(struct bytes text, struct arena *a);

#endif
