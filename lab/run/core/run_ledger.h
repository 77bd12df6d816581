/*
 * run_ledger.h - what each revision and each command has done, as the workloads and the log show
 * it.
 *
 * What cannot be true fails the run, which then names the witness `who`.
 */
#ifndef SYNOD_LAB_RUN_CORE_RUN_LEDGER_H
#define SYNOD_LAB_RUN_CORE_RUN_LEDGER_H

#include "lab/run/core/run_values.h"

struct Api__KeyValue;

enum { LEDGER_KEYS_MAX = 2 * SCENARIO_FEW_KEYS + HOLDER_KEYS * SCENARIO_HOLDERS_MAX + RIGHTS_KEYS };

struct ledger_key {
    struct run_key key;
    char text[KEY_SIZE];
    struct bytes name; /* in `text` */
    bool there;        /* as the log shows */
};

struct run_ledger {
    struct ledger *checker; /* NULL unless scenario_coordinates */
    struct ledger_key keys[LEDGER_KEYS_MAX];
    uint32_t width;             /* the number of keys */
    uint32_t first[KEY_SPACES]; /* in `keys` */
    int64_t revision;           /* the last one that the log shows */
    int64_t compacted; /* as the log shows; without it, the highest that a client has asked for */
    struct rights rights;
    /* Unless NULL, this is told of each delete of a leased key that anybody shows. */
    void (*on_leased_delete)(void *ctx, struct run_key key, int64_t revision, struct witness who);
    void *ctx;
};

void run_ledger_begin(struct run *r);
uint32_t run_ledger_key(const struct run *r, struct run_key key);
bool run_ledger_has(struct run *r, int64_t revision, struct witness who); /* false once it is red */
struct ledger_cell run_ledger_find(struct run *r, const struct Api__KeyValue *kv,
                                   struct witness who);
/* The key is `kv` after this revision, or absent if that is NULL. */
void run_ledger_show(struct run *r, struct ledger_cell at, const struct Api__KeyValue *kv,
                     struct witness who);
void run_ledger_show_delete(struct run *r, struct ledger_cell at, struct witness who);

/* run_rights.c */
struct caller run_root(const struct run *r);                   /* nobody in a run without users */
struct caller run_login(const struct run *r, struct rng *rng); /* any other user, or nobody */
/* Fails the run unless a moment of the window gives the verdict that `who` got. */
void run_user_judge(struct run *r, struct rights_window window, const struct rights_ask *ask,
                    int verdict, struct witness who);

#endif
