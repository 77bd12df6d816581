/*
 * store_defaults.h - the sizes that a store uses where its struct store_options say 0.
 *
 * A running node uses smaller sizes for its state, which has two databases: see the settings
 * storage.state_write_buffer_bytes and storage.state_cache_bytes.
 */
#ifndef SYNOD_KV_DISK_STORE_DEFAULTS_H
#define SYNOD_KV_DISK_STORE_DEFAULTS_H

/* This is also the default of storage.log_write_buffer_bytes. With 4 MiB, LevelDB needs twice the
 * CPU time for a log, and stalls for 40 to 100 ms. */
#define DEFAULT_WRITE_BUFFER_BYTES (64U << 20)

#define DEFAULT_STORE_CACHE_BYTES (8U << 20)

#endif
