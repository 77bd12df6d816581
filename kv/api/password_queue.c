/*
 * password_queue.c - see password_queue.h.
 */
#include "kv/api/password_queue.h"

#include <crypt.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/api/api_call.h"

enum {
    SALT_DIGITS = 22,
    COST = 10, /* as etcd; each step doubles the time */
    WAITING_MAX = 512,
    ADDRESS_WAITING_MAX = 384,
    CONNECTION_WAITING_MAX = 128,
};

void password_queue_init(struct password_queue *queue)
{
    *queue = (struct password_queue) {0};
    list_init(&queue->waiting);
}

void password_queue_release(struct password_queue *queue)
{
    ASSERT(list_empty(&queue->waiting));
    free(queue->job);
}

int password_queue_add(struct password_queue *queue, struct api_call *call)
{
    uint32_t all = 0;
    uint32_t near = 0;
    uint32_t own = 0;
    LIST_FOR_EACH(&queue->waiting, node) {
        const struct api_connection *c = list_entry(node, struct api_call, node)->connection;
        all++;
        near += c->address == call->connection->address;
        own += c == call->connection;
    }
    if (all >= WAITING_MAX || near >= ADDRESS_WAITING_MAX || own >= CONNECTION_WAITING_MAX) {
        return ERR_TOO_MANY_REQUESTS;
    }
    list_push_back(&queue->waiting, &call->node);
    return OK;
}

struct api_call *password_queue_pop_expired(struct password_queue *queue, uint64_t now_us)
{
    LIST_FOR_EACH(&queue->waiting, node) {
        struct api_call *call = list_entry(node, struct api_call, node);
        if (now_us > call->deadline_us) {
            list_remove(node);
            return call;
        }
    }
    return NULL;
}

/* The lowest rank goes first. The address that had the last turn comes last, and otherwise the
 * connection that has gone without a turn longest comes first. */
static uint64_t rank(const struct password_queue *queue, const struct api_connection *c)
{
    ASSERT(c->hashed <= queue->turns);
    return c->hashed + (c->address == queue->last_address ? queue->turns + 1 : 0);
}

struct api_call *password_queue_begin_job(struct password_queue *queue)
{
    ASSERT(queue->job == NULL);
    struct api_call *next = NULL;
    LIST_FOR_EACH(&queue->waiting, node) {
        struct api_call *call = list_entry(node, struct api_call, node);
        if (next == NULL || rank(queue, call->connection) < rank(queue, next->connection)) {
            next = call;
        }
    }
    if (next != NULL) {
        list_remove(&next->node);
        next->connection->hashed = ++queue->turns;
        queue->last_address = next->connection->address;
        queue->job = xcalloc(1, sizeof *queue->job);
        queue->job->call = next->id;
    }
    return next;
}

void password_queue_end_job(struct password_queue *queue)
{
    ASSERT(queue->job != NULL);
    free(queue->job);
    queue->job = NULL;
}

/* ---- The password thread */

/* Writes bcrypt's prefix and a random salt to `setting`, because musl has no crypt_gensalt.
 * Returns `setting`, or NULL if the system has no random bytes. */
static const char *new_setting(char setting[PASSWORD_HASH_SIZE + 1])
{
    uint8_t salt[SALT_DIGITS];
    if (RAND_bytes(salt, sizeof salt) != 1) {
        return NULL;
    }
    salt[SALT_DIGITS - 1] &= 0x30; /* A salt has 128 bits, so its last digit holds only two. */
    char *to = setting + snprintf(setting, PASSWORD_HASH_SIZE + 1, "$2b$%02d$", COST);
    for (size_t i = 0; i < SALT_DIGITS; i++) {
        *to++ = BCRYPT_DIGITS[salt[i] % 64];
    }
    *to = '\0';
    return setting;
}

void api_password_hash(struct api_password *job)
{
    char fresh[PASSWORD_HASH_SIZE + 1];
    struct crypt_data *scratch = xcalloc(1, sizeof *scratch);
    const char *setting = job->known[0] != '\0' ? job->known : new_setting(fresh);
    const char *hash = setting == NULL ? NULL : crypt_r(job->text, setting, scratch);
    if (hash != NULL && strlen(hash) == PASSWORD_HASH_SIZE) {
        memcpy(job->hash, hash, PASSWORD_HASH_SIZE);
    }
    OPENSSL_cleanse(job->text, sizeof job->text);
    free(scratch);
}
