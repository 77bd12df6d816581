/*
 * password_queue.h - the calls whose passwords wait to be hashed.
 *
 * bcrypt takes 50 ms or more, so another thread hashes one password at a time. Addresses and
 * connections take turns, so that a flood of logins from one client does not lock out the others.
 */
#ifndef SYNOD_KV_API_PASSWORD_QUEUE_H
#define SYNOD_KV_API_PASSWORD_QUEUE_H

#include "base/err.h"
#include "base/list.h"
#include "kv/api/api.h"

struct api_call;

enum {
    PASSWORD_SIZE_MAX = 72, /* bcrypt ignores what follows */
    PASSWORD_HASH_SIZE = 60,
};

#define BCRYPT_DIGITS "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

/* The job of the password thread. It is all that the thread reads or writes. */
struct api_password {
    uint64_t call;        /* the id of the call, which may end during the job */
    struct caller caller; /* who logs in if the password is right; user 0 if nobody does */
    char text[PASSWORD_SIZE_MAX + 1];
    char known[PASSWORD_HASH_SIZE + 1]; /* the stored hash; if empty, a new salt is used */
    char hash[PASSWORD_HASH_SIZE + 1];  /* the result; empty if libcrypt has failed */
};

struct password_queue {
    struct list waiting;      /* of struct api_call; a call that ends unlinks itself */
    struct api_password *job; /* the job in flight, or NULL */
    uint64_t turns;           /* the number of jobs so far */
    uint64_t last_address;    /* the client address of the latest job */
};

void password_queue_init(struct password_queue *queue);
void password_queue_release(struct password_queue *queue); /* after the thread has ended */

/* Errors: ERR_TOO_MANY_REQUESTS (too many wait in all, from its address, or on its connection). */
MUST_USE int password_queue_add(struct password_queue *queue, struct api_call *call);

/* Removes and returns the oldest call that has missed its deadline, or returns NULL. */
struct api_call *password_queue_pop_expired(struct password_queue *queue, uint64_t now_us);

/* Removes and returns the call whose turn it is, and makes an empty queue->job for it. Returns NULL
 * if no call waits. No job may be in flight. */
struct api_call *password_queue_begin_job(struct password_queue *queue);
void password_queue_end_job(struct password_queue *queue);

#endif
