/*
 * value_fetch.h - store_fetch for a store with value files.
 *
 * It looks up all references, asks the kernel for all their entries, and only then waits for the
 * first. So one thread keeps many reads in flight, and neighboring entries become one read.
 */
#ifndef SYNOD_KV_DISK_VALUES_VALUE_FETCH_H
#define SYNOD_KV_DISK_VALUES_VALUE_FETCH_H

#include "kv/disk/store_fetch.h"
#include "kv/disk/values/value_log.h"

MUST_USE int value_fetch(struct value_log *v, struct store_fetch *f);

#endif
