/*
 * refusal.h - the texts of errors that servers write and clients decide by.
 *
 * etcd's API has no finer code than the gRPC status, so all its clients compare these texts, and
 * etcd's are here byte for byte. kv/api/api_error.c has those that only people read.
 */
#ifndef SYNOD_PROTO_REFUSAL_H
#define SYNOD_PROTO_REFUSAL_H

#include <stdbool.h>
#include <string.h>

/* Begins each text that etcd lacks. The copy of a write that gets one has changed nothing. */
#define REFUSAL_OWN "synod: "
#define REFUSAL_SESSION REFUSAL_OWN "session expired"

#define REFUSAL_ETCD "etcdserver: "
#define REFUSAL_NO_LEADER REFUSAL_ETCD "no leader"
#define REFUSAL_TIMEOUT REFUSAL_ETCD "request timed out"
#define REFUSAL_LEARNER REFUSAL_ETCD "rpc not supported for learner"
#define REFUSAL_AUTH_OFF REFUSAL_ETCD "authentication is not enabled"
#define REFUSAL_LOGIN REFUSAL_ETCD "authentication failed, invalid user ID or password"
#define REFUSAL_NO_USER REFUSAL_ETCD "user name is empty"
#define REFUSAL_TOKEN REFUSAL_ETCD "invalid auth token"
#define REFUSAL_PERMISSION REFUSAL_ETCD "permission denied"
#define REFUSAL_ROOT_ROLE REFUSAL_ETCD "root user does not have root role"

static inline bool refusal_begins(const char *text, const char *beginning)
{
    return strncmp(text, beginning, strlen(beginning)) == 0;
}

/* What the log, the probes and `synod why` say of a node that waits for the order to begin. */
#define REFUSAL_WAITING                                                                            \
    "this node has no data, and waits; if its disk is not mounted, mount it and restart the "      \
    "node; only if the cluster is new, run 'synod cluster init'"

/* How Status begins to say that the state has filled the node's memory. */
#define REFUSAL_MEMORY "memory is full"
#define REFUSAL_LARGE_DELETE REFUSAL_OWN "a node lacks the memory to change this many keys at once"

/* How an error ends if only the response was lost. */
#define REFUSAL_APPLIED "; the writes of the request have been applied"

/* How Status begins to name damage in the log. */
#define REFUSAL_LOG_DAMAGED "the log is damaged: "

/* How ReadLog ends if the next entry has wrong bytes. */
#define REFUSAL_ENTRY_DAMAGED REFUSAL_OWN "this node's copy of the next log entry is damaged"

/* How the log, the probes and Status begin to say that writes wait and nothing moves. */
#define REFUSAL_STUCK "writes are stuck"

#endif
