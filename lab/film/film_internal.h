/*
 * film_internal.h - what the files of a film share.
 *
 *     film.c          its moments, events and counts
 *     film_node.c     nodes, their logs and their disks
 *     film_network.c  messages and links
 *     film_client.c   calls, and the words for values
 */
#ifndef SYNOD_LAB_FILM_FILM_INTERNAL_H
#define SYNOD_LAB_FILM_FILM_INTERNAL_H

#include "lab/film/film.h"
#include "lab/play/play_tally.h"
#include "lab/play/play_words.h"
#include "lab/sim/sim_internal.h"

enum { FILM_EVENTS = 400, FILM_LABELS = 1 << 16 }; /* of one moment; remembered */

/* Without padding, so that memcmp tells whether a row must be written again. */
struct film_slot {
    uint64_t index;
    uint64_t epoch, promised;
    uint64_t disk_epoch, disk_promised;
    uint32_t crc, disk_crc;
    uint32_t state; /* enum slot_state, or one of film_node.c */
    uint32_t durable;
};

struct film_node {
    struct consensus_status status; /* of this moment; while it is down, the last with no role */
    bool installs;                  /* a snapshot is on its way to it */
    bool leads;                     /* at the event that comes now */
    struct film_slot slots[FILM_SLOTS];
};

/* What a value is called. */
struct film_label {
    uint32_t crc;
    const char *kind; /* NULL: none is here */
    char text[PLAY_LABEL_SIZE];
};

struct film_event {
    struct trace_event trace;
    bool leads;
    const char *mark;
    char text[PLAY_TEXT_SIZE]; /* "": that of the trace, when its value is known */
};

/* A request in a few words. */
struct film_request {
    char op[PLAY_LABEL_SIZE];
    char key[PLAY_LABEL_SIZE];
    char value[PLAY_LABEL_SIZE];
};

struct film_call {
    uint64_t id; /* 0: it is answered */
    uint64_t begun_us;
    uint32_t node;
    bool writes;
    struct film_request request;
};

struct film {
    struct sim *sim; /* NULL while that is being made */
    struct reel reel;
    struct film_node nodes[SCENARIO_NODES_MAX + 1];
    struct buf engines; /* by configuration, a byte each */
    struct film_label labels[FILM_LABELS];
    struct arena arena; /* of one request */

    struct film_event events[FILM_EVENTS];
    uint32_t events_count;

    struct list letters; /* of film_network.c: messages under way, oldest first */
    struct map letters_by_id;
    struct link_state links[SCENARIO_NODES_MAX + 1][SCENARIO_NODES_MAX + 1]; /* as told last */

    struct film_call calls[RUN_CALLERS_MAX]; /* by client */
    uint64_t calls_count;
    uint32_t reads; /* that wait */

    struct play_tally tally;
    uint64_t look_us; /* the next time of film_look_at */
    uint64_t looked_us;
    bool led; /* then */
    uint64_t leaderless_us;
};

/* film.c */

/* Something that is shown ends then, with or without an event of the simulator. */
void film_look_at(struct film *f, uint64_t us);

/* Adds an event with this sentence. mark: "fault", "heal", "leader", "call", or "" for none. */
void film_say(struct film *f, struct trace_event event, const char *mark, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Of a configuration; of the newest that a node has begun, if it is newer. */
uint8_t film_engine(const struct film *f, uint32_t configuration);
void film_epoch(struct film *f, const char *name, uint64_t epoch); /* a value of a row */

/* film_node.c */

/* Fills in the status of each node. */
void film_nodes_look(struct film *f);

/* Writes their rows. Returns the last slot that is shown. */
uint64_t film_nodes(struct film *f);

/* film_network.c */

void film_sent(void *film, const struct message *m, uint64_t send_us, uint64_t arrive_us);
void film_arrives(void *film, const struct flight *flight);
void film_network(struct film *f); /* at the end of a moment */
void film_network_release(struct film *f);

/* film_client.c */

void film_called(void *film, const struct run_call *call);
void film_answered(void *film, uint32_t client, const struct run_answer *answer);

/* Valid until the next film_label. By its checksum a value is known only if it was labelled not
 * long ago; the label of another is empty. */
const struct film_label *film_label(struct film *f, const struct value *value);
const struct film_label *film_label_of_crc(const struct film *f, uint32_t crc);

#endif
