/*
 * config_flat.h - the settings of a configuration file, whatever form of YAML or JSON it has.
 */
#ifndef SYNOD_KV_CONFIG_CONFIG_FLAT_H
#define SYNOD_KV_CONFIG_CONFIG_FLAT_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/bytes.h"

/* Whether the text sets something, but nothing in the section "cluster". */
bool config_has_only_settings(struct bytes text, struct arena *a);

/* Whether the text sets storage.log. */
bool config_sets_log_store(struct bytes text, struct arena *a);

/* Validates a text that need not list members. `file` names it in `error`. Errors: ERR_INVALID. */
MUST_USE int config_check_settings(struct bytes text, const char *file, struct buf *error);

/* Appends the section "cluster" of a valid configuration to `text`, without its comments. */
void config_copy_cluster(struct bytes from, struct arena *a, struct buf *text);

/* Appends what `from` sets outside the section "cluster" to `text`, which has only that section.
 * Comments stay if the lines can be copied, unlike those of JSON. Unless `log_store` is NULL, it
 * becomes the value of storage.log. */
void config_copy_settings(struct bytes from, const char *log_store, struct arena *a,
                          struct buf *text);

#endif
