/*
 * invitation_finder.c - see invitation_finder.h.
 */
#include "kv/server/access/invitation_finder.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "kv/membership/join.h"

struct name {
    struct address_text address;
    struct addresses found;
    struct address_lookup *lookup; /* NULL unless a lookup is running */
};

struct invitation_finder {
    struct uv_loop_s *loop;
    const char *own;
    struct name names[NODES_MAX];
    uint32_t count;
};

struct invitation_finder *invitation_finder_new(struct uv_loop_s *loop, const char *own)
{
    struct invitation_finder *f = xcalloc(1, sizeof *f);
    f->loop = loop;
    f->own = own;
    return f;
}

void invitation_finder_free(struct invitation_finder *f)
{
    for (uint32_t i = 0; f != NULL && i < f->count; i++) {
        address_lookup_cancel(f->names[i].lookup);
    }
    free(f);
}

static void on_found(void *ctx, const struct addresses *found)
{
    struct name *n = ctx;
    n->lookup = NULL;
    n->found = *found;
}

/* Returns what the host resolves to, or NULL until a lookup has succeeded. */
static const struct addresses *resolve(struct invitation_finder *f, const char *host, uint16_t port)
{
    const struct address_text address = address_text(host, port);
    struct name *n = f->names;
    while (n < f->names + f->count && strcmp(n->address.text, address.text) != 0) {
        n++;
    }
    if (n == f->names + ARRAY_SIZE(f->names)) {
        return NULL;
    }
    if (n == f->names + f->count) {
        n->address = address;
        f->count++;
    }
    if (n->found.count == 0 && n->lookup == NULL) {
        n->lookup = address_lookup_start(f->loop, host, port, on_found, n);
    }
    return n->found.count > 0 ? &n->found : NULL;
}

/* Returns OK if `invited` is the node's own address. Errors: ERR_AGAIN, ERR_NOT_FOUND. */
static int compare(struct invitation_finder *f, const char *invited)
{
    struct address_text own_host;
    struct address_text host;
    uint16_t own_port;
    uint16_t port;
    if (address_split(f->own, &own_host, &own_port) != OK ||
        address_split(invited, &host, &port) != OK || port != own_port) {
        return ERR_NOT_FOUND;
    }
    const struct addresses *ours = resolve(f, own_host.text, port);
    const struct addresses *theirs = resolve(f, host.text, port);
    if (ours == NULL || theirs == NULL) {
        return ERR_AGAIN;
    }
    for (uint32_t i = 0; i < ours->count; i++) {
        for (uint32_t k = 0; k < theirs->count; k++) {
            if (bytes_equal(bytes_of(&ours->at[i], sizeof ours->at[i]),
                            bytes_of(&theirs->at[k], sizeof theirs->at[k]))) {
                return OK;
            }
        }
    }
    return ERR_NOT_FOUND;
}

int invitation_finder_ask(struct invitation_finder *f, const struct configuration *c,
                          struct buf *expected, struct address_text *ret_address)
{
    const char *match = join_invited_at(c, f->own) != 0 ? f->own : NULL;
    const char *separator = "";
    bool unresolved = false;
    for (uint32_t i = 0; i < c->members.count && match == NULL; i++) {
        const char *invited = c->attributes[i].peer;
        if (join_invited_at(c, invited) != 0) {
            const int err = compare(f, invited);
            match = err == OK ? invited : NULL;
            unresolved = unresolved || err == ERR_AGAIN;
            text_add(expected, "%s%s%s", separator, invited,
                     err == ERR_AGAIN ? " (a lookup has not succeeded)" : "");
            separator = ", ";
        }
    }
    if (match == NULL) {
        return unresolved ? ERR_AGAIN : ERR_NOT_FOUND;
    }
    (void) snprintf(ret_address->text, sizeof ret_address->text, "%s", match); /* It fits. */
    return OK;
}
