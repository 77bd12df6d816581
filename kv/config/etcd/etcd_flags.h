/*
 * etcd_flags.h - the one table of the flags of etcd 3.4 to 3.7, and what Synod does with each.
 *
 * The parser, `synod etcd --help` and the table in docs/reference/etcd-flags.md are all made from
 * it. A flag that concerns security or durability is honoured or refused; it never goes without
 * effect.
 */
#ifndef SYNOD_KV_CONFIG_ETCD_ETCD_FLAGS_H
#define SYNOD_KV_CONFIG_ETCD_ETCD_FLAGS_H

#include <stdint.h>

#include "base/buf.h"
#include "base/bytes.h"

enum { ETCD_FLAGS_MAX = 160 };

enum etcd_kind {
    ETCD_TEXT,
    ETCD_SWITCH,   /* --name, or --name=false; the next word is never its value */
    ETCD_NUMBER,   /* it may be negative */
    ETCD_DURATION, /* 5s; a number in a configuration file counts nanoseconds */
    ETCD_RELIC,    /* written like a switch, with any value */
};

enum etcd_fate {
    ETCD_HONOURED,
    ETCD_NO_EFFECT, /* the log says so */
    ETCD_REFUSED,   /* unless it is empty or has its default */
};

struct etcd_flag {
    const char *name;
    enum etcd_kind kind;
    enum etcd_fate fate;
    const char *preset; /* etcd's default; "" if it has none, or if nothing here needs it */
    /* What the flag does here, or why it does nothing or is refused. NULL: the text of the next
     * row covers this flag too. */
    const char *text;
    const char *old_name; /* its name in an earlier release, or NULL */
};

/* Returns the row with this number, or NULL after the last one. */
const struct etcd_flag *etcd_flag_at(uint32_t row);

/* Returns the number of the row that has this name or old name, or UINT32_MAX. */
uint32_t etcd_flag_find(struct bytes name);

/* Returns the text that covers this row. */
const char *etcd_flag_text(uint32_t row);

/* Appends the whole table in the layout of etcd's own help, which some programs search. */
void etcd_flags_describe(struct buf *out);

#endif
