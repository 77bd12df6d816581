/*
 * replica_damage.h - what a driver does so that the last copy of a state survives (D15).
 *
 * A job that meets damage in the state does not end the run. The driver calls replica_disk_damaged,
 * reports the job as described here, and serves on until disk_status.may_mend. A snapshot job goes
 * to replica_snapshot_done as usual, with ERR_UNREADABLE.
 */
#ifndef SYNOD_KV_REPLICA_REPLICA_DAMAGE_H
#define SYNOD_KV_REPLICA_REPLICA_DAMAGE_H

#include <stdbool.h>
#include <stdint.h>

struct replica;

/* Takes the place of replica_rows_fetched. Only the calls and watchers that need the rows fail.
 * Returns true if applying needs them, which blocks the node. The driver may then repeat the
 * fetch, and replica_rows_fetched lets the node go on. */
bool replica_fetch_failed(struct replica *r, uint64_t fetch_id);
/* The driver keeps the flush, and calls replica_state_flushed only when the run ends. */
void replica_flush_failed(struct replica *r);
/* The log's files are gone, so no write can become durable, and the driver reports none as stored
 * any more. That holds back all votes and acknowledgments. New writes get ERR_UNREADABLE. */
void replica_log_deleted(struct replica *r);

/* Returns a number other than 0 while a node waits for a scrub of this node's log and state. */
uint64_t replica_scrub_wanted(const struct replica *r);
/* A whole scrub has ended, and replica_disk_damaged has its findings. `wanted` is what
 * replica_scrub_wanted returned before that scrub began. */
void replica_scrubbed(struct replica *r, uint64_t wanted);

#endif
