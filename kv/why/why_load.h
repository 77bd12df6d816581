/*
 * why_load.h - names the clients that overload a node, or fill one of its limits.
 */
#ifndef SYNOD_KV_WHY_WHY_LOAD_H
#define SYNOD_KV_WHY_WHY_LOAD_H

#include "kv/why/findings.h"

struct Api__ClientLoad;
struct Api__NodeLoad;

enum { WHY_CLIENTS_MAX = 5 }; /* of one node; anybody may send views */

/* Returns "user ada" or "10.0.0.7", from the arena. It is valid UTF-8 without control characters,
 * whatever the name is: other bytes appear as \xNN. */
const char *why_client_name(const struct Api__ClientLoad *client, struct arena *arena);

/* Adds what the node `who` says of its clients. `load` may be NULL. */
void why_load(struct findings *list, const char *who, const struct Api__NodeLoad *load);

#endif
