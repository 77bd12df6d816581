/*
 * why_loopback.c - see why_loopback.h.
 */
#include "kv/why/why_loopback.h"

#include <string.h>

#include "base/mem.h"
#include "consensus/consensus.h"
#include "proto/configuration.pb-c.h"
#include "proto/refusal.h"

/* Judges HOST:PORT by its text alone, because this folder may not ask a name service. */
static bool is_loopback(const char *address)
{
    const bool numeric = address[strspn(address, "0123456789.:")] == '\0';
    return (numeric && refusal_begins(address, "127.")) || refusal_begins(address, "localhost:") ||
           refusal_begins(address, "[::1]:");
}

static bool is_remote(const char *address)
{
    return address[0] != '\0' && !is_loopback(address);
}

/* Returns ":2380" for "127.0.0.1:2380". */
static const char *port_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    return colon == NULL ? ":PORT" : colon;
}

bool why_loopback(struct findings *list, const Api__ConfigurationResponse *known,
                  const char *new_peer)
{
    const size_t count = u64_min(known->n_members, NODES_MAX);
    const char *remote = new_peer;
    bool found = false;
    for (size_t i = 0; i < count && !is_remote(remote); i++) {
        remote = known->members[i]->peer;
    }
    for (size_t i = 0; i < count && is_remote(remote); i++) {
        const Api__ConfigurationMember *m = known->members[i];
        if (is_loopback(m->peer)) {
            const char *name = why_name(m, list->arena);
            findings_add(list, FINDING_WARNING, name,
                         "its peer address %.300s is on loopback, so a member on another machine "
                         "(%.300s) cannot reach it; give it an address of its machine with 'synod "
                         "member update %s --peer HOST%.6s --client HOST%.6s'",
                         m->peer, remote, name, port_of(m->peer), port_of(m->client));
            found = true;
        }
    }
    return found;
}
