/*
 * target.h - the running store that `synod-sim verify` checks: who answers, who leads, how full it
 * is, and the prefix that the check owns there.
 *
 * The store may hold data that somebody needs. Every request in this module either reads a status,
 * or stays within the prefix.
 */
#ifndef SYNOD_LAB_VERIFY_TARGET_H
#define SYNOD_LAB_VERIFY_TARGET_H

#include "tools/client/client.h"
#include "lab/run/run.h"

enum {
    TARGET_FULL_PERCENT = 75, /* Writes stop when this much of the quota is used. */
    TARGET_TEXT_SIZE = 256,
};

struct target_options {
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t count; /* There are at most SCENARIO_NODES_MAX endpoints. */
    struct tls_files tls;
    const char *user; /* If this is NULL, nobody logs in. */
    const char *password;
    char prefix[RUN_PREFIX_MAX + 1]; /* The prefix ends with a slash. */
    uint64_t quota;                  /* This is assumed for a store that reports none. */
    uint64_t timeout_us;
};

struct target_endpoint {
    struct target *target;
    uint64_t call;                /* This is 0 unless a request is in flight. */
    bool answered;                /* The last request has succeeded. */
    char error[TARGET_TEXT_SIZE]; /* This says why the last request has failed. */
    uint64_t cluster;
    uint64_t answered_us; /* The last request has ended then, by uv_hrtime. */
    int64_t cleared_at;   /* The last delete of the prefix was answered with this revision. */
    int64_t count;        /* The last read of the prefix had this `count`, */
    uint64_t keys;        /* this many keys, */
    int64_t oldest;       /* and this lowest mod revision, or INT64_MAX. */
    uint64_t leader_term; /* This is 0 unless the last status said that the endpoint leads. */
    uint64_t headroom;    /* See target_headroom. */
};

struct target {
    const struct target_options *options;
    struct uv_loop_s *loop;
    struct uv_timer_s *tick;
    struct client *client;
    struct arena arena;
    struct target_endpoint endpoints[SCENARIO_NODES_MAX];
    int64_t origin;                 /* The prefix was empty at this revision. */
    char product[TARGET_TEXT_SIZE]; /* The name and version, or "" if Status was never answered. */
};

/*
 * Connects, and checks that all endpoints answer and belong to one cluster, that it has headroom,
 * and that the prefix is empty and writable. It changes no key. It borrows the options until
 * target_close, which must also follow a failure. Errors: ERR_INVALID, with a line.
 */
MUST_USE int target_open(struct target *t, const struct target_options *options, struct buf *error);
void target_close(struct target *t);

/* Runs the loop once, which takes a few milliseconds at most. */
void target_turn(struct target *t);

/* Asks each endpoint for its status, and does not wait for the answers. */
void target_poll(struct target *t);

/* Returns the number of the endpoint that leads, from 1, or 0 if none says so. */
uint32_t target_leader(const struct target *t);

/* Returns how many bytes the fullest member may grow before writes must stop, or UINT64_MAX if no
 * limit is known. */
uint64_t target_headroom(const struct target *t);

/* Deletes the prefix through every endpoint, waits, and returns how many have confirmed it. */
uint32_t target_clear(struct target *t);

/* Reads the prefix at each endpoint that has confirmed target_clear, waits, and returns how many
 * have answered. */
uint32_t target_list(struct target *t);

/* Copies a text of the store, with a question mark for each byte that is not printable ASCII. */
void target_copy_text(char to[TARGET_TEXT_SIZE], const char *from);

#endif
