/*
 * fake_etcd.h - a gRPC server on a real socket that answers by a script, call by call, and records
 * what it received: for tests of clients. It runs on the test's loop.
 *
 * Status is always answered, as a Synod or a plain etcd; every other call gets the next answer of
 * the script, and when that has run out an empty message with OK. A Watch echoes its messages
 * until it is half closed. An Authenticate that is OK gives the number of that call, from 1, as the
 * token.
 */
#ifndef SYNOD_TESTS_SUPPORT_FAKE_ETCD_H
#define SYNOD_TESTS_SUPPORT_FAKE_ETCD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct uv_loop_s;
struct fake_etcd;

enum fake_action {
    FAKE_OK,      /* an empty message */
    FAKE_STATUS,  /* status and text */
    FAKE_DROP,    /* closes the connection */
    FAKE_SILENCE, /* no answer */
    FAKE_GOAWAY,  /* OK, and begins a graceful shutdown of the connection */
};

struct fake_answer {
    uint8_t action; /* enum fake_action */
    int status;
    const char *text; /* static storage */
};

/* A call as it came. */
struct fake_call {
    uint64_t session; /* from the metadata; 0: none */
    uint64_t sequence;
    uint64_t token; /* 0: none */
    size_t size;    /* of its last message */
    bool login;
    bool dated;
    bool held; /* It has met FAKE_SILENCE, and is neither answered nor canceled yet. */
};

enum { FAKE_CALLS_MAX = 256 };

/* Listens on a free port of 127.0.0.1; synod: how it answers Status. Aborts on failure. */
struct fake_etcd *fake_etcd_new(struct uv_loop_s *loop, bool synod);

/* As fake_etcd_new, but on a unix socket. A client reaches that without a lookup in another thread,
 * so a test can be repeated exactly. */
struct fake_etcd *fake_etcd_new_unix(struct uv_loop_s *loop, bool synod, const char *path);

/* Closes listener and connections; freed by later turns of the loop. */
void fake_etcd_close(struct fake_etcd *f);

/* "127.0.0.1:PORT" or "unix://PATH"; lives as long as `f`. */
const char *fake_etcd_endpoint(const struct fake_etcd *f);

/* Adds to the script. */
void fake_etcd_then(struct fake_etcd *f, struct fake_answer answer);

/* Once the script has run out, each call meets FAKE_SILENCE. */
void fake_etcd_hold(struct fake_etcd *f);

/* Answers the i-th call, which is held. */
void fake_etcd_answer(struct fake_etcd *f, uint32_t i, struct fake_answer answer);

/* A frozen server accepts connections and calls, but sends nothing until it thaws. */
void fake_etcd_freeze(struct fake_etcd *f, bool frozen);

/* What Status says of the date from now on. At first, there is none. */
void fake_etcd_date(struct fake_etcd *f, uint64_t date, bool is_old);

/* Status is not answered from now on: nobody knows what it is. */
void fake_etcd_hang_status(struct fake_etcd *f);

/* From now on, the first bytes of a connection make it close without a word. */
void fake_etcd_drop_unread(struct fake_etcd *f);

/* Calls that came, Status not counted. */
uint32_t fake_etcd_calls(const struct fake_etcd *f);
struct fake_call fake_etcd_call(const struct fake_etcd *f, uint32_t i);

/* Connections accepted so far, and those that are open. */
uint32_t fake_etcd_accepted(const struct fake_etcd *f);
uint32_t fake_etcd_open(const struct fake_etcd *f);

#endif
