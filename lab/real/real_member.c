/*
 * real_member.c - members come and go: tickets, the command that joins, and which id runs where.
 */
#include <string.h>

#include "base/assert.h"
#include "kv/datadir/node_dir.h"
#include "lab/real/real_internal.h"
#include "proto/configuration.pb-c.h"

enum { COMMAND_MAX = 4096 };

/* Operators. */

struct change real_member_change(struct real *r, const struct run_call *call)
{
    struct real_operator *o = &r->operators[call->client - SCENARIO_CLIENTS_MAX];
    struct change change = *call->change;
    if (change.kind == CHANGE_ADD || change.kind == CHANGE_REPLACE) {
        const struct real_node *n = &r->nodes[call->newcomer];
        if (o->change != change.id) {
            ticket_init(&o->ticket, &o->key);
        }
        change.key = o->key;
        change.attributes.name = n->name;
        change.attributes.peer = n->peer.text;
        change.attributes.client = n->client.text;
    }
    o->change = change.id;
    return change;
}

static void add_contacts(struct ticket *t, const Api__ConfigurationResponse *told, bool answer)
{
    for (size_t i = 0; i < told->n_members; i++) {
        const Api__ConfigurationMember *m = told->members[i];
        if (!m->invited && (m->answers != 0) == answer && m->key.len == NODE_KEY_SIZE) {
            ticket_add_member(t, m->peer, (const struct node_key *) m->key.data);
        }
    }
}

void real_member_answered(struct real *r, uint32_t client, struct run_answer *answer)
{
    struct real_operator *o = &r->operators[client - SCENARIO_CLIENTS_MAX];
    const Api__ConfigurationResponse *told = (const Api__ConfigurationResponse *) answer->response;
    if (o->change == 0) {
        answer->configuration = real_member_list(r, answer->response);
    } else {
        o->ticket.configuration = told->number;
        o->ticket.tls = r->options->tls;
        add_contacts(&o->ticket, told, true);
        add_contacts(&o->ticket, told, false);
    }
}

void real_invite(struct world *w, uint32_t node, const struct change *change)
{
    struct real *r = (struct real *) w;
    struct real_node *n = &r->nodes[node];
    const struct real_operator *o = r->operators;
    struct buf command;
    while (o->change != change->id) {
        o++;
        ASSERT(o < r->operators + RUN_OPERATORS_MAX);
    }
    buf_init(&command, COMMAND_MAX);
    int err = ticket_command(&o->ticket, n->name, n->peer.text, n->client.text, &command);
    ASSERT(err == OK);
    processes_command(r->processes, node, buf_bytes(&command));
    buf_release(&command);
    real_check(r, real_files_remove(processes_data(r->processes, node), r->error));
    n->applies = true;
}

/* Ids. */

struct run_configuration real_member_list(struct real *r, const struct ProtobufCMessage *response)
{
    const Api__ConfigurationResponse *told = (const Api__ConfigurationResponse *) response;
    struct run_configuration c = real_calls_configuration(response);
    c.listed = true;
    for (size_t i = 0; i < told->n_members; i++) {
        const Api__ConfigurationMember *m = told->members[i];
        for (uint32_t node = 1; node <= r->scenario->nodes; node++) {
            if (strcmp(m->peer, r->nodes[node].peer.text) == 0) {
                c.members[node] = (struct run_member){m->id, (uint8_t) m->suffrage, m->invited};
                r->homes[(uint16_t) m->id] = (uint8_t) node;
            }
        }
    }
    return c;
}

static void heals(struct real *r, struct real_node *n)
{
    if (!n->applies) {
        n->applies = true;
        run_node_heals(r->run, n->id);
    }
}

void real_member_event(struct real *r, uint32_t node, struct trace_event *e)
{
    struct real_node *n = &r->nodes[node];
    if (e->node > n->member) { /* ids only rise */
        heals(r, n);           /* it may have done so between two turns */
        n->applies = false;
        n->member = e->node;
        r->homes[(uint16_t) e->node] = (uint8_t) node;
        run_node_is(r->run, node, n->member);
    }
    n->configuration = e->configuration;
    e->node = node;
    e->from = r->homes[(uint16_t) e->from];
    e->to = r->homes[(uint16_t) e->to];
}

void real_member_turn(struct real *r)
{
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        if (r->scenario->options[OPTION_HEAL] != 0 &&
            node_dir_has(processes_data(r->processes, i), "joining/key")) {
            heals(r, &r->nodes[i]);
        }
        if (r->nodes[i].configuration > r->listed && processes_up(r->processes, i)) {
            real_ask_members(r, i);
        }
    }
}

bool real_member_removed(const struct real *r, uint32_t node, const char *said)
{
    return node_dir_has(processes_data(r->processes, node), "removed") ||
           (r->nodes[node].applies && strstr(said, " removed") != NULL);
}
