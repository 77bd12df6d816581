/* random_clients.h - the callers of the random search, who propose, withdraw and read. */
#ifndef SYNOD_LAB_RANDOM_RANDOM_CLIENTS_H
#define SYNOD_LAB_RANDOM_RANDOM_CLIENTS_H

#include "lab/random/random_world.h"

enum { RANDOM_WRITES_KEPT = 4 };

struct random_write {
    struct value *value; /* The write holds a reference until it is withdrawn or forgotten. */
    struct random_node *node;
    struct observer_write *checked;
    uint32_t step; /* In a run with a recorder, the position of its put on the tape. */
};

/* The chances are in percent. */
struct random_clients {
    uint32_t write_chance;
    uint32_t read_chance;
    uint32_t large_chance;
    uint32_t withdraw_chance;
    uint64_t calls;
    struct random_write recent[RANDOM_WRITES_KEPT];
};

/* Draws the chances of one run. */
void random_clients_init(struct random_clients *c, struct random_world *w);
void random_clients_release(struct random_clients *c);

/* Proposes a new value, if the node takes one. */
void random_clients_propose(struct random_clients *c, struct random_world *w,
                            struct random_node *n);

/* Withdraws one of the recent values, which must then get no new slot (K13). */
void random_clients_withdraw(struct random_clients *c, struct random_world *w);

void random_clients_read(struct random_clients *c, struct random_world *w, struct random_node *n);

/* The following are the parts of those calls that draw nothing and tell no node the time. */

/* Makes a write for this node, in the place of an old one. */
struct random_write *random_clients_new_write(struct random_clients *c, struct random_node *n,
                                              bool large);
void random_write_submit(struct random_write *write, struct random_world *w);
void random_write_withdraw(struct random_write *write, struct random_world *w);
void random_clients_submit_read(struct random_clients *c, struct random_world *w,
                                struct random_node *n);

#endif
