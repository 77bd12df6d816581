/*
 * answer_feed.h - a large answer on its way to a client, as the sender sees it.
 *
 * The sender opens a feed for the result, and reads the encoded records from it whenever the client
 * has room for more. The replica fetches them page by page (calls/answer_feeder.h).
 */
#ifndef SYNOD_KV_REPLICA_ANSWER_FEED_H
#define SYNOD_KV_REPLICA_ANSWER_FEED_H

#include "base/buf.h"
#include "base/err.h"
#include "base/list.h"
#include "base/pressure.h"

struct answer_feed;
struct answer_feeder;
struct replica;
struct state_result;

/* The feeds of one connection take turns. The sender embeds this, initializes the list, and keeps
 * it until those feeds are freed. */
struct answer_client {
    struct list waiting; /* the feeds that want a page */
    uint32_t pages;      /* how many feeds have one, or are about to */
};

struct answer_feeder *replica_answer_feeder(struct replica *r);

/* Results with more than about `size` bytes of records are streamed from the next turn on
 * (kv/state/state_stream.h). A new replica streams none. */
void answer_feeder_stream_above(struct answer_feeder *a, size_t size);

/* Whether the results that are being collected or sent exceed results_bytes_max. */
bool answer_feeder_borrows_memory(const struct answer_feeder *a);
/* Whether a result that exceeded results_bytes_max is still being freed. */
bool answer_feeder_returns_memory(const struct answer_feeder *a);
/* Under pressure, a result that exceeds results_bytes_max by itself is given up. */
void answer_feeder_set_pressure(struct answer_feeder *a, enum pressure pressure);

/* Returns the `user` of a feed that has got a page or has failed, or NULL if there is no other. */
void *answer_feeder_next_ready(struct answer_feeder *a);

/* Takes over a result that is done, whether it is streamed or not. The caller may go on reading its
 * response as long as answer_feed_error returns OK. */
struct answer_feed *answer_feed_new_take(struct answer_feeder *a, struct state_result *result,
                                         struct answer_client *client, void *user);
void answer_feed_free(struct answer_feed *feed);

/* Returns OK, or why the replica has given the answer up: ERR_COMPACTED (a compaction has waited
 * too long for the client), ERR_LIMIT (other answers or the node need its memory),
 * ERR_STOPPED (a snapshot replaces the state), or an error of state_result_step. */
int answer_feed_error(const struct answer_feed *feed);

/* Tells that the client has taken bytes of the answer which did not come from answer_feed_read. */
void answer_feed_touch(struct answer_feed *feed);

/* Appends between 1 and size_max bytes of the records to `out`, which has no limit. The feed has
 * not failed, and has records left. Errors: ERR_AGAIN (wait for answer_feeder_next_ready). */
MUST_USE int answer_feed_read(struct answer_feed *feed, struct buf *out, size_t size_max);

#endif
