/*
 * etcd_translation.h - what the two halves of etcd_node_make share. etcd_node.c translates URLs
 * and members, and etcd_settings.c everything else.
 */
#ifndef SYNOD_KV_CONFIG_ETCD_ETCD_TRANSLATION_H
#define SYNOD_KV_CONFIG_ETCD_ETCD_TRANSLATION_H

#include "base/text/text.h"
#include "kv/config/etcd/etcd_node.h"

struct etcd_translation {
    struct etcd_input *in;
    struct buf yaml;                /* a line "section.key: value" for each setting */
    const struct etcd_value *https; /* a flag with a URL that asks for TLS, or NULL */
    struct etcd_node node;
};

/* Explains a failure, and evaluates to ERR_INVALID. */
#define ETCD_FAIL(t, ...) TEXT_FAIL((t)->in->error, ERR_INVALID, __VA_ARGS__)

/* Returns the value of the flag with this name. */
static inline const struct etcd_value *etcd_value(const struct etcd_translation *t,
                                                  const char *name)
{
    return etcd_input_value(t->in, name);
}

/* Cuts the first element off a list with commas, and returns it without the spaces around it.
 * Returns NULL when the list is used up. */
char *etcd_list_next(struct etcd_translation *t, const char **list);

/* Gives a text to the setting "section.key". */
void etcd_set_text(struct etcd_translation *t, const char *setting, const char *text);

/* Translates timing, limits, TLS and the log. Errors: ERR_INVALID. */
MUST_USE int etcd_settings_translate(struct etcd_translation *t);

#endif
