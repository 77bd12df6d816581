/*
 * config_apply.h - copies the settings into the server's options, as their rows in config_keys.h
 * say. Flags, the members and the node's places are the caller's job.
 */
#ifndef SYNOD_KV_CONFIG_CONFIG_APPLY_H
#define SYNOD_KV_CONFIG_CONFIG_APPLY_H

struct config;
struct server_options;

/* Sets the options of a node that starts, with defaults that fit this machine's memory. The options
 * borrow their strings from `c`. Set dir.path first, because an existing log keeps its store. */
void config_apply(const struct config *c, struct server_options *o);

/* Updates the options after config_reload. It writes only those of settings that reload, because
 * other threads may be reading the rest. */
void config_apply_reloaded(const struct config *c, struct server_options *o);

#endif
