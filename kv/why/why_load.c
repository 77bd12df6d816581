/*
 * why_load.c - see why_load.h.
 */
#include "kv/why/why_load.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/escape.h"
#include "base/text/json.h"
#include "base/text/text.h"
#include "proto/configuration.pb-c.h"
#include "proto/pb.h"

enum { NAME_BYTES_MAX = 64, DELAYED_PERCENT_MIN = 20, WORK_PERCENT_MIN = 10 };

/* Whether the text begins with a C1 control, or with a character that turns or breaks the line. */
static bool begins_with_control(struct bytes text)
{
    const uint8_t *c = text.data;
    return (text.size >= 2 && c[0] == 0xc2 && c[1] < 0xa0) ||
           (text.size >= 2 && c[0] == 0xe2 && (c[1] == 0x80 || c[1] == 0x81));
}

const char *why_client_name(const Api__ClientLoad *client, struct arena *arena)
{
    if (client->hidden || client->name.len == 0) {
        return client->user ? "a user" : "an address";
    }
    const struct bytes name =
        bytes_of(client->name.data, u64_min(client->name.len, NAME_BYTES_MAX));
    bool ascii = !json_is_utf8(name);
    for (size_t i = 0; i < name.size; i++) {
        ascii = ascii || begins_with_control(bytes_after(name, i));
    }
    char text[ESCAPED_SIZE(NAME_BYTES_MAX)] = "";
    for (size_t i = 0; i < name.size; i++) {
        char *end = text + strlen(text);
        if (name.data[i] >= 0x80 && !ascii) {
            *end = (char) name.data[i];
        } else {
            (void) escape_bytes(end, bytes_of(name.data + i, 1), "");
        }
    }
    return text_in(arena, "%s%s", client->user ? "user " : "", text);
}

static const char *login_advice(const Api__ClientLoad *client)
{
    return client->hidden ? "; log in as root to see the name" : "";
}

static uint64_t field_of(const Api__ClientLoad *client, size_t offset)
{
    uint64_t value;
    memcpy(&value, (const char *) client + offset, sizeof value);
    return value;
}

/* Returns the client with the highest value in the uint64 field at this offset, or NULL. */
static const Api__ClientLoad *most(const Api__NodeLoad *load, size_t offset)
{
    const Api__ClientLoad *found = NULL;
    for (size_t i = 0; i < u64_min(load->n_clients, WHY_CLIENTS_MAX); i++) {
        if (field_of(load->clients[i], offset) > (found == NULL ? 0 : field_of(found, offset))) {
            found = load->clients[i];
        }
    }
    return found;
}

/* The rates decay slowly, so refusals alone may be those of a flood that has ended. */
static bool is_throttled(const Api__ClientLoad *c)
{
    return c->delayed > 0 && c->delayed >= c->calls / (100 / DELAYED_PERCENT_MIN) &&
           (c->waiting > 0 || (c->refused > 0 && c->work_percent >= WORK_PERCENT_MIN));
}

static void explain_calls(struct findings *list, const char *who, const Api__NodeLoad *load)
{
    const Api__ClientLoad *c = NULL;
    for (size_t i = 0; i < u64_min(load->n_clients, WHY_CLIENTS_MAX); i++) {
        const Api__ClientLoad *other = load->clients[i];
        c = is_throttled(other) && (c == NULL || other->work_percent > c->work_percent) ? other : c;
    }
    if (c == NULL) {
        return;
    }
    findings_add(list, FINDING_WARNING, who,
                 "%s causes %u%% of the load, with %" PRIu64 " calls per second on %" PRIu64 " "
                 "connection%s, so its calls are throttled%s; slow that client down if this is "
                 "unintended%s",
                 why_client_name(c, list->arena), c->work_percent, c->calls, c->connections,
                 c->connections == 1 ? "" : "s",
                 c->refused == 0
                     ? ""
                     : text_in(list->arena, ", and %" PRIu64 " per second are refused", c->refused),
                 login_advice(c));
}

void why_load(struct findings *list, const char *who, const Api__NodeLoad *load)
{
    if (load == NULL) {
        return;
    }
    const struct {
        bool full;
        size_t offset;
        const char *what;
        const char *limit;
    } limits[] = {
        {load->connections_full, offsetof(Api__ClientLoad, connections), "connections",
         "limits.connections_max (or ulimit -n)"},
        {load->streams_full, offsetof(Api__ClientLoad, streams), "streams",
         "limits.node_streams_max"},
        {load->watchers_full, offsetof(Api__ClientLoad, watchers), "watchers",
         "limits.watchers_max"},
    };
    explain_calls(list, who, load);
    for (size_t i = 0; i < ARRAY_SIZE(limits); i++) {
        const Api__ClientLoad *c = limits[i].full ? most(load, limits[i].offset) : NULL;
        if (c != NULL) {
            findings_add(list, FINDING_WARNING, who,
                         "%s is reached, and %s has the most %s: %" PRIu64 "; look for a leak in "
                         "that client, or raise the limit%s",
                         limits[i].limit, why_client_name(c, list->arena), limits[i].what,
                         field_of(c, limits[i].offset), login_advice(c));
        }
    }
}
