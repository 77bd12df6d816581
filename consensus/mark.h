/*
 * mark.h - names for rare branches, so that a test can tell whether it ever got there.
 *
 * A branch says engine_mark(e, MARK_...) or replica_mark(r, MARK_...), which is an event of kind
 * TRACE_MARK (index = number, note = name) and costs one branch when nobody traces. A sweep of the
 * simulator counts them and fails if one was never reached. A mark belongs where a rule of a
 * protocol takes its rare path, not where code merely branches. New ones go to the end of their
 * group; numbers are not stored anywhere.
 */
#ifndef SYNOD_CONSENSUS_MARK_H
#define SYNOD_CONSENSUS_MARK_H

#include <stdint.h>

#include "consensus/trace.h"

/* X(name, text, engines): engines is a bitmap of 1 << enum engine_id, those that can reach it. */
#define MARK_RAFT (1u << 3)
#define MARK_MULTIPAXOS (1u << 2)
#define MARK_PAXOS (1u << 1)
#define MARK_BOTH_PAXOS (MARK_MULTIPAXOS | MARK_PAXOS)
#define MARK_LEADERS (MARK_RAFT | MARK_MULTIPAXOS)
#define MARK_ANY (MARK_RAFT | MARK_MULTIPAXOS | MARK_PAXOS)

/* clang-format off */
#define MARK_MAP(X)                                                                                \
    /* Raft: the log. */                                                                           \
    X(RAFT_CONFLICT_TRUNCATE, "raft_conflict_truncate", MARK_RAFT)                                 \
    /* a write became durable after a later cut of what it holds was asked for */                  \
    X(RAFT_STORED_AFTER_CUT, "raft_stored_after_cut", MARK_RAFT)                                   \
    X(RAFT_APPEND_REFUSED, "raft_append_refused", MARK_RAFT)                                       \
    /* all its entries were here already: doubled, late or out of order */                         \
    X(RAFT_APPEND_REPEATED, "raft_append_repeated", MARK_RAFT)                                     \
    X(RAFT_APPEND_NO_ROOM, "raft_append_no_room", MARK_RAFT)                                       \
    /* given up after resend_us: back to probing */                                                \
    X(RAFT_APPEND_UNANSWERED, "raft_append_unanswered", MARK_RAFT)                                 \
    X(RAFT_PROBE_BACK, "raft_probe_back", MARK_RAFT)                                               \
    /* Raft 5.4.2: a quorum holds it, but it is of an older term */                                \
    X(RAFT_OLD_TERM_NOT_COMMITTED, "raft_old_term_not_committed", MARK_RAFT)                       \
    X(RAFT_COMMIT_BEFORE_OWN_DISK, "raft_commit_before_own_disk", MARK_RAFT)                       \
    /* Raft: votes and leaders. */                                                                 \
    X(RAFT_OLD_TERM_REFUSED, "raft_old_term_refused", MARK_RAFT)                                   \
    /* asked for a vote in the very term that an earlier life ended in */                          \
    X(RAFT_VOTE_RECOVERED, "raft_vote_recovered", MARK_RAFT)                                       \
    X(RAFT_VOTE_REFUSED_LOG, "raft_vote_refused_log", MARK_RAFT)                                   \
    X(RAFT_VOTE_REFUSED_TAKEN, "raft_vote_refused_taken", MARK_RAFT)                               \
    X(RAFT_VOTE_REFUSED_LEADER, "raft_vote_refused_leader", MARK_RAFT)                             \
    X(RAFT_PREVOTE_REFUSED_LOG, "raft_prevote_refused_log", MARK_RAFT)                             \
    X(RAFT_PREVOTE_REFUSED_LEADER, "raft_prevote_refused_leader", MARK_RAFT)                       \
    /* a time-out, but not linked with a quorum, or a stuck disk */                                \
    X(RAFT_MAY_NOT_STAND, "raft_may_not_stand", MARK_RAFT)                                         \
    /* a refused candidate asks for the log it lacks; and stands again with it */                  \
    X(RAFT_FETCH, "raft_fetch", MARK_RAFT)                                                         \
    X(RAFT_FETCHED, "raft_fetched", MARK_RAFT)                                                     \
    /* A candidate fetches from a node that has a newer log, but an older term. */                 \
    X(RAFT_FETCH_OLD_TERM, "raft_fetch_old_term", MARK_RAFT)                                       \
    X(RAFT_STEP_DOWN_TERM, "raft_step_down_term", MARK_RAFT)                                       \
    X(RAFT_NO_QUORUM_ANSWERS, "raft_no_quorum_answers", MARK_RAFT)                                 \
    X(RAFT_DISK_STUCK, "raft_disk_stuck", MARK_RAFT)                                               \
    /* the leader itself says that it hears no quorum: it holds nobody back */                     \
    X(RAFT_LEADER_UNCONNECTED, "raft_leader_unconnected", MARK_RAFT)                               \
    X(RAFT_TRANSFER_DONE, "raft_transfer_done", MARK_RAFT)                                         \
    X(RAFT_TRANSFER_ABORTED, "raft_transfer_aborted", MARK_RAFT)                                   \
    /* Raft: reads. */                                                                             \
    X(RAFT_READ_WAITS_OWN_TERM, "raft_read_waits_own_term", MARK_RAFT)                             \
    X(RAFT_READ_FORWARDED, "raft_read_forwarded", MARK_RAFT)                                       \
    /* Both Paxos engines: acceptor and learner. */                                                \
    X(ACCEPT_REFUSED, "accept_refused", MARK_BOTH_PAXOS)                                           \
    X(ACCEPT_OF_CHOSEN, "accept_of_chosen", MARK_BOTH_PAXOS)                                       \
    /* an acceptor can only say by its commit index that the slot is chosen (P10) */               \
    X(CHOSEN_NOT_IN_MEMORY, "chosen_not_in_memory", MARK_BOTH_PAXOS)                               \
    /* than what was accepted here */                                                              \
    X(CHOSEN_IS_ANOTHER, "chosen_is_another", MARK_BOTH_PAXOS)                                     \
    X(LEARN_ASKED, "learn_asked", MARK_BOTH_PAXOS)                                                 \
    X(LEARN_AVOIDS_LOSSY, "learn_avoids_lossy", MARK_BOTH_PAXOS)                                   \
    /* Basic Paxos. */                                                                             \
    X(PAXOS_PREPARE_REFUSED, "paxos_prepare_refused", MARK_PAXOS)                                  \
    X(PAXOS_PROMISE_WITH_VALUE, "paxos_promise_with_value", MARK_PAXOS)                            \
    X(PAXOS_VALUE_ADOPTED, "paxos_value_adopted", MARK_PAXOS)                                      \
    /* two promises bring values: P2c takes that of the higher ballot */                           \
    X(PAXOS_VALUE_OF_HIGHER_BALLOT, "paxos_value_of_higher_ballot", MARK_PAXOS)                    \
    /* our value goes to another slot; an accept for this one did or did not carry it */           \
    X(PAXOS_DISPLACED_SENT, "paxos_displaced_sent", MARK_PAXOS)                                    \
    X(PAXOS_DISPLACED_UNSENT, "paxos_displaced_unsent", MARK_PAXOS)                                \
    X(PAXOS_DUEL_BACKOFF, "paxos_duel_backoff", MARK_PAXOS)                                        \
    X(PAXOS_GAP_NOOP, "paxos_gap_noop", MARK_PAXOS)                                                \
    X(PAXOS_REPAIR, "paxos_repair", MARK_PAXOS)                                                    \
    X(PAXOS_UNCONNECTED, "paxos_unconnected", MARK_PAXOS)                                          \
    X(PAXOS_SLOW_FORWARDS, "paxos_slow_forwards", MARK_PAXOS)                                      \
    /* A short phase counts as slow, because the node is far from a quorum. */                     \
    X(PAXOS_FAR_PHASE, "paxos_far_phase", MARK_PAXOS)                                              \
    /* A node stops forwarding, because its proxy has missed a heartbeat. */                       \
    X(PAXOS_PROXY_SILENT, "paxos_proxy_silent", MARK_PAXOS)                                        \
    X(PAXOS_READ_SAW_UNCHOSEN, "paxos_read_saw_unchosen", MARK_PAXOS)                              \
    /* a life began with accepted slots that are not known to be chosen */                         \
    X(PAXOS_ACCEPTED_RECOVERED, "paxos_accepted_recovered", MARK_PAXOS)                            \
    /* A promise needs no write; a restarted acceptor refuses a ballot of its reserved block. */   \
    X(PAXOS_PROMISE_RESERVED, "paxos_promise_reserved", MARK_PAXOS)                                \
    X(PAXOS_BLOCK_REFUSES, "paxos_block_refuses", MARK_PAXOS)                                      \
    /* A proposer leaves phase 1, because its own acceptor has promised a higher ballot. */        \
    X(PAXOS_OUTBID, "paxos_outbid", MARK_PAXOS)                                                    \
    /* Multi-Paxos. */                                                                             \
    X(MULTIPAXOS_MAY_NOT_STAND, "multipaxos_may_not_stand", MARK_MULTIPAXOS)                       \
    X(MULTIPAXOS_PREPREPARE_REFUSED, "multipaxos_preprepare_refused", MARK_MULTIPAXOS)             \
    X(MULTIPAXOS_PREPARE_REFUSED_LEADER, "multipaxos_prepare_refused_leader", MARK_MULTIPAXOS)     \
    /* by a promise of an earlier life */                                                          \
    X(MULTIPAXOS_RECOVERED_REFUSES, "multipaxos_recovered_refuses", MARK_MULTIPAXOS)               \
    X(MULTIPAXOS_PROMISE_PAGES, "multipaxos_promise_pages", MARK_MULTIPAXOS)                       \
    X(MULTIPAXOS_VALUE_OF_HIGHER_BALLOT, "multipaxos_value_of_higher_ballot", MARK_MULTIPAXOS)     \
    X(MULTIPAXOS_VALUE_ADOPTED, "multipaxos_value_adopted", MARK_MULTIPAXOS)                       \
    X(MULTIPAXOS_GAP_NOOP, "multipaxos_gap_noop", MARK_MULTIPAXOS)                                 \
    X(MULTIPAXOS_PLACED_IS_CHOSEN, "multipaxos_placed_is_chosen", MARK_MULTIPAXOS)                 \
    X(MULTIPAXOS_CHOSEN_UNDER_PROMISE, "multipaxos_chosen_under_promise", MARK_MULTIPAXOS)         \
    X(MULTIPAXOS_LEADER_NACKED, "multipaxos_leader_nacked", MARK_MULTIPAXOS)                       \
    X(MULTIPAXOS_NO_QUORUM_HEARD, "multipaxos_no_quorum_heard", MARK_MULTIPAXOS)                   \
    X(MULTIPAXOS_DISK_STUCK, "multipaxos_disk_stuck", MARK_MULTIPAXOS)                             \
    X(MULTIPAXOS_TRANSFER, "multipaxos_transfer", MARK_MULTIPAXOS)                                 \
    X(MULTIPAXOS_READ_BARRIER, "multipaxos_read_barrier", MARK_MULTIPAXOS)                         \
    X(MULTIPAXOS_READ_FORWARDED, "multipaxos_read_forwarded", MARK_MULTIPAXOS)                     \
    /* Leaders. A member with more working links gets the lead */                                  \
    X(HUB_TRANSFER, "hub_transfer", MARK_LEADERS)                                                  \
    /* An election no longer waits for a disk that was slow, and has been idle since. */           \
    X(ELECTION_DISK_IDLE, "election_disk_idle", MARK_LEADERS)                                      \
    /* Configurations. Entries above the stop-sign are void (C1) */                                \
    X(BORDER_CUT, "border_cut", MARK_ANY)                                                          \
    /* the first leader leads without an election; or it has restarted, and must not (C4) */       \
    X(BORDER_APPOINTED, "border_appointed", MARK_LEADERS)                                          \
    X(BORDER_APPOINTMENT_LOST, "border_appointment_lost", MARK_LEADERS)                            \
    /* a message has waited for the write of C2 */                                                 \
    X(BORDER_EARLY, "border_early", MARK_ANY)                                                      \
    /* from a peer under this or the next configuration; under a later one; out of its store */    \
    X(BORDER_PULLED, "border_pulled", MARK_ANY)                                                    \
    X(BORDER_PULLED_FROM_AFAR, "border_pulled_from_afar", MARK_ANY)                                \
    X(BORDER_PULL_LOADED, "border_pull_loaded", MARK_ANY)                                          \
    /* a peer's stop-sign is believed; or its signature is wrong */                                \
    X(BORDER_TOLD, "border_told", MARK_ANY)                                                        \
    X(BORDER_FORGED, "border_forged", MARK_ANY)                                                    \
    /* a read point that is not below the stop-sign (C5) */                                        \
    X(REPLICA_READ_POINT_VOID, "replica_read_point_void", MARK_BOTH_PAXOS)                         \
    X(REPLICA_CHANGE_SUPERSEDED, "replica_change_superseded", MARK_ANY)                            \
    /* State transfer. An engine meets a member that is behind its memory */                       \
    X(BORDER_OFFERED, "border_offered", MARK_ANY)                                                  \
    /* a snapshot of this node's configuration; with entries above it that stay; of a later one */ \
    X(SNAPSHOT_WITHIN, "snapshot_within", MARK_ANY)                                                \
    X(SNAPSHOT_KEEPS_ENTRIES, "snapshot_keeps_entries", MARK_BOTH_PAXOS)                           \
    X(SNAPSHOT_ACROSS, "snapshot_across", MARK_ANY)                                                \
    /* a node has lost its state, and its log is trimmed; it keeps that log under a snapshot */ \
    X(REPLICA_STATELESS, "replica_stateless", MARK_ANY) \
    X(SNAPSHOT_BELOW_COMMIT, "snapshot_below_commit", MARK_ANY) \
    X(SNAPSHOT_CHUNK_AGAIN, "snapshot_chunk_again", MARK_ANY)                                      \
    /* the sender is silent or has forgotten it; the log got there first */                        \
    X(SNAPSHOT_SENDER_LOST, "snapshot_sender_lost", MARK_ANY)                                      \
    X(SNAPSHOT_OVERTAKEN, "snapshot_overtaken", MARK_ANY)                                          \
    /* a write of this node is in the snapshot, which keeps no answer to it */                     \
    X(SNAPSHOT_TOOK_ANSWER, "snapshot_took_answer", MARK_ANY)                                      \
    /* Members: the answer to a claim; the claim of a lost disk is taken */                        \
    X(MEMBER_WELCOMED, "member_welcomed", MARK_ANY)                                                \
    X(MEMBER_CLAIM_REFUSED, "member_claim_refused", MARK_ANY)                                      \
    X(MEMBER_HEALS, "member_heals", MARK_ANY)                                                      \
    /* an observer's pull was held until more was chosen */                                        \
    X(MEMBER_PULL_AWAITED, "member_pull_awaited", MARK_ANY)                                        \
    X(MEMBER_OBSERVER_READS, "member_observer_reads", MARK_ANY)                                    \
    X(MEMBER_PROMOTES, "member_promotes", MARK_ANY)                                                \
    X(MEMBER_NO_ROOM, "member_no_room", MARK_ANY)                                                  \
    X(MEMBER_HANDS_OVER, "member_hands_over", MARK_LEADERS)                                        \
    /* a leader hands over to a voter of higher priority */                                        \
    X(PRIORITY_HANDS_OVER, "priority_hands_over", MARK_LEADERS)                                    \
    /* a leader cannot replicate, and gives way */                                                 \
    X(LEADER_STALLED, "leader_stalled", MARK_LEADERS)                                              \
    /* a follower knows that the leader's process has ended */                                     \
    X(FAILOVER, "failover", MARK_LEADERS)                                                          \
    /* a hello has told of a later configuration */                                                \
    X(MEMBER_CHAIN, "member_chain", MARK_ANY)                                                      \
    X(MEMBER_CHAIN_FORGED, "member_chain_forged", MARK_ANY)                                        \
    /* a removed member is no peer any more */                                                     \
    X(MEMBER_FAREWELL, "member_farewell", MARK_ANY)                                                \
    /* The connections to a peer are open, but have carried nothing for too long. */               \
    X(MEMBER_PROBE, "member_probe", MARK_ANY)                                                      \
    X(MEMBER_REDIAL, "member_redial", MARK_ANY)                                                    \
    /* While bytes arrive, a redial, a new sender of a snapshot or an engine's timeout waits. */   \
    X(MEMBER_BACKOFF_HELD, "member_backoff_held", MARK_ANY)                                        \
    X(SNAPSHOT_AWAITS_CHUNK, "snapshot_awaits_chunk", MARK_ANY)                                    \
    X(PAYLOAD_AWAITED, "payload_awaited", MARK_BOTH_PAXOS)                                         \
    /* A slow node stays with its proxy, which takes a large value from that node's accept. */     \
    X(PAXOS_KEEPS_PROXY, "paxos_keeps_proxy", MARK_PAXOS)                                          \
    X(PAXOS_ACCEPT_SALVAGED, "paxos_accept_salvaged", MARK_PAXOS)                                  \
    /* A gap is left alone, because its chosen value is arriving. */                               \
    X(PAXOS_AWAITS_VALUE, "paxos_awaits_value", MARK_PAXOS)                                        \
    /* A leader that has just been preferred for its links does not give way again yet. */         \
    X(LEADER_PATIENT, "leader_patient", MARK_LEADERS)                                              \
    /* The replica: writes and calls. */                                                           \
    /* of a client's own session: the table knows it */                                            \
    X(REPLICA_RETRY_ANSWERED, "replica_retry_answered", MARK_ANY)                                  \
    X(REPLICA_SESSION_EXPIRED, "replica_session_expired", MARK_ANY)                                \
    /* a batch was chosen twice and its commands had their effect once */                          \
    X(REPLICA_BATCH_APPLIED_ONCE, "replica_batch_applied_once", MARK_ANY)                          \
    /* the same names again, to our own engine or to the leader */                                 \
    X(REPLICA_BATCH_PROPOSED_AGAIN, "replica_batch_proposed_again", MARK_ANY)                      \
    X(REPLICA_BATCH_FORWARDED_AGAIN, "replica_batch_forwarded_again", MARK_ANY)                    \
    X(REPLICA_FORWARD_REFUSED, "replica_forward_refused", MARK_LEADERS)                            \
    /* commands whose calls ended before anything was sent are taken out (K3) */                   \
    X(REPLICA_BATCH_RENUMBERED, "replica_batch_renumbered", MARK_ANY)                              \
    X(REPLICA_TIMEOUT_UNKNOWN, "replica_timeout_unknown", MARK_ANY)                                \
    X(REPLICA_TIMEOUT_NOT_SENT, "replica_timeout_not_sent", MARK_ANY)                              \
    X(REPLICA_REFUSED_CALLS, "replica_refused_calls", MARK_ANY)                                    \
    X(REPLICA_REFUSED_BYTES, "replica_refused_bytes", MARK_ANY)                                    \
    X(REPLICA_REFUSED_LAG, "replica_refused_lag", MARK_ANY)                                        \
    /* rows not yet on disk: new batches wait */                                                   \
    X(REPLICA_UNWRITTEN_WAITS, "replica_unwritten_waits", MARK_ANY)                                \
    X(REPLICA_READ_AGAIN, "replica_read_again", MARK_ANY)                                          \
    /* The replica: applying, start, peers. */                                                     \
    X(REPLICA_REPLAY, "replica_replay", MARK_ANY)                                                  \
    X(REPLICA_APPLY_WANTS_ROWS, "replica_apply_wants_rows", MARK_ANY)                              \
    X(REPLICA_APPLY_PAUSES, "replica_apply_pauses", MARK_ANY)                                      \
    X(REPLICA_TRIMMED, "replica_trimmed", MARK_ANY)                                                \
    X(REPLICA_HASH_COMPARED, "replica_hash_compared", MARK_ANY)                                    \
    X(REPLICA_STRAY_KEY, "replica_stray_key", MARK_ANY)                                            \
    X(REPLICA_STRAY_FOR_EARLIER_LIFE, "replica_stray_for_earlier_life", MARK_ANY)                  \
    X(REPLICA_STRAY_OF_EARLIER_LIFE, "replica_stray_of_earlier_life", MARK_ANY)                    \
    /* an old copy of the disk was found out by a peer */                                          \
    X(REPLICA_STALE, "replica_stale", MARK_ANY)                                                    \
    /* The replica: how the cluster begins. A new disk, and the members agree once more */         \
    X(REPLICA_TABLE_AGAIN, "replica_table_again", MARK_ANY)                                        \
    /* the others had begun, with this very node */                                                \
    X(REPLICA_TABLE_TAKEN, "replica_table_taken", MARK_ANY)                                        \
    /* the others had begun, with the disk that this node lost */                                  \
    X(REPLICA_EMPTY, "replica_empty", MARK_ANY)                                                    \
    /* The memory budget. The log's disk lags: own batches wait; those of other nodes wait */      \
    X(MEMORY_WRITE_WAITS, "memory_write_waits", MARK_ANY)                                          \
    X(MEMORY_FORWARD_WAITS, "memory_forward_waits", MARK_ANY)                                      \
    /* entries of peers count as lost: the log's disk lags; they follow a gap */                   \
    X(MEMORY_ENTRIES_DROPPED, "memory_entries_dropped", MARK_ANY)                                  \
    X(MEMORY_ACCEPT_DROPPED, "memory_accept_dropped", MARK_BOTH_PAXOS)                             \
    X(MEMORY_FORWARD_REFUSED, "memory_forward_refused", MARK_ANY)                                  \
    X(MEMORY_WINDOW_FULL, "memory_window_full", MARK_ANY)                                          \
    X(MEMORY_CHUNK_WAITS, "memory_chunk_waits", MARK_ANY)                                          \
    X(MEMORY_CHUNK_HELD_BACK, "memory_chunk_held_back", MARK_ANY)                                  \
    /* Seeds rarely get here, so tests/shrunk/receiver-drops-chunks.fault requires it. */          \
    X(MEMORY_CHUNK_DROPPED, "memory_chunk_dropped", 0)                                             \
    X(MEMORY_BATCH_BUFFER_FREED, "memory_batch_buffer_freed", MARK_ANY)                            \
    /* the state's disk lags; committed entries were evicted before they were applied */           \
    X(MEMORY_APPLY_WAITS, "memory_apply_waits", MARK_ANY)                                          \
    X(MEMORY_ENTRIES_EVICTED, "memory_entries_evicted", MARK_ANY)                                  \
    X(MEMORY_ENTRIES_READ_BACK, "memory_entries_read_back", MARK_ANY)                              \
    /* readers: of rows, of the pages of large answers, and of events */                           \
    X(MEMORY_FETCH_WAITS, "memory_fetch_waits", MARK_ANY)                                          \
    X(MEMORY_PAGE_WAITS, "memory_page_waits", MARK_ANY)                                            \
    X(MEMORY_EVENTS_EXCEED_POOL, "memory_events_exceed_pool", MARK_ANY)                            \
    X(MEMORY_LOG_WAITS_FOR_VOTER, "memory_log_waits_for_voter", MARK_ANY)                          \
    X(MEMORY_PAGE_EVICTED, "memory_page_evicted", MARK_ANY)                                        \
    X(MEMORY_VALUES_EVICTED, "memory_values_evicted", MARK_ANY)                                    \
    X(MEMORY_LOG_TRIMMED, "memory_log_trimmed", MARK_ANY)                                          \
    /* the watch stream with the oldest unread events ends; new events wait for that */            \
    X(MEMORY_STREAM_ENDED, "memory_stream_ended", MARK_ANY)                                        \
    X(MEMORY_EVENTS_WAIT, "memory_events_wait", MARK_ANY)                                          \
    /* clients: a connection is not read; a read, a call or a large upload waits */                \
    X(MEMORY_CLIENT_PAUSED, "memory_client_paused", MARK_ANY)                                      \
    X(MEMORY_READ_WAITS, "memory_read_waits", MARK_ANY)                                            \
    X(MEMORY_CALL_WAITS, "memory_call_waits", MARK_ANY)                                            \
    X(MEMORY_UPLOAD_WAITS, "memory_upload_waits", MARK_ANY)                                        \
    /* the heaviest client loses a waiting call; it loses a connection */                          \
    X(MEMORY_CALL_REFUSED, "memory_call_refused", MARK_ANY)                                        \
    X(MEMORY_CLIENT_CLOSED, "memory_client_closed", MARK_ANY)                                      \
    /* A write waits for the memory of its result; further writes stay at the client. */           \
    X(MEMORY_RESULT_WAITS, "memory_result_waits", MARK_ANY)                                        \
    X(MEMORY_WINDOW_WITHHELD, "memory_window_withheld", MARK_ANY)                                  \
    /* A client that reads nothing is closed; a put would make its lease too large to expire. */   \
    X(MEMORY_READER_CLOSED, "memory_reader_closed", MARK_ANY)                                      \
    X(MEMORY_LEASE_FULL, "memory_lease_full", MARK_ANY)                                            \
    /* A RangeStream that cannot begin ends with Unimplemented. */                                 \
    X(STREAM_FALLS_BACK, "stream_falls_back", MARK_ANY)                                            \
    /* two states don't fit: the old one is deleted; it only leaves memory; it comes back */       \
    X(MEMORY_STATE_DROPPED, "memory_state_dropped", MARK_ANY)                                      \
    X(MEMORY_STATE_UNLOADED, "memory_state_unloaded", MARK_ANY)                                    \
    X(MEMORY_STATE_RELOADED, "memory_state_reloaded", MARK_ANY)                                    \
    /* A watcher skips revisions that have not changed its keys. */                                \
    X(WATCH_LEAPS, "watch_leaps", MARK_ANY)                                                        \
    /* Entries for a peer cannot be read, so the node offers a snapshot. */                        \
    X(SNAPSHOT_FOR_FAILED_LOAD, "snapshot_for_failed_load", MARK_ANY)                              \
    /* No later write has deleted what a trim left. */                                             \
    X(REPLICA_LOG_SWEPT, "replica_log_swept", MARK_ANY)                                            \
    /* Other programs' files have taken the reserve of the disk. */                                \
    X(SPACE_CROWDED, "space_crowded", MARK_ANY)                                                    \
    /* A crowded node raises the alarm, because too few other voters have space. */                \
    X(SPACE_DISK_NEEDED, "space_disk_needed", MARK_ANY)                                            \
    /* A node raises the alarm, because the store has outgrown its disk. */                        \
    X(SPACE_OUTGROWN, "space_outgrown", MARK_ANY)                                                  \
    /* A node starts short of its reserve, and concludes from its old alarm whom to blame. */      \
    X(SPACE_OLD_ALARM, "space_old_alarm", MARK_ANY)                                                \
    /* A node that cannot apply entries stops taking them, because its disk is nearly full. */     \
    X(SPACE_LOG_PAUSED, "space_log_paused", MARK_ANY)                                              \
    /* A read has failed with an errno, which may pass. */                                         \
    X(DAMAGE_IN_DOUBT, "damage_in_doubt", MARK_ANY)                                                \
    /* A scrub can read the store again. */                                                        \
    X(DAMAGE_DOUBT_PASSED, "damage_doubt_passed", MARK_ANY)                                        \
    /* A read error has lasted, and the peers can replace the store. */                            \
    X(DAMAGE_DOUBT_FINAL, "damage_doubt_final", MARK_ANY)                                          \
    /* A node that has just healed keeps a store that it cannot read. */                           \
    X(DAMAGE_HOLDS_BACK, "damage_holds_back", MARK_ANY)                                            \
    /* The log was deleted or moved. */                                                            \
    X(DAMAGE_LOG_GONE, "damage_log_gone", MARK_ANY)                                                \
    /* A damaged node stops waiting for one with a lower id. */                                    \
    X(DAMAGE_TURN_OVER, "damage_turn_over", MARK_ANY)                                              \
    /* A load from a log that is gone never ends. */                                               \
    X(DAMAGE_LOAD_LOST, "damage_load_lost", MARK_ANY)                                              \
    /* A fetch that has blocked the node succeeds. */                                              \
    X(DAMAGE_FETCH_RECOVERED, "damage_fetch_recovered", MARK_ANY)                                  \
    /* A stuck node refuses a serializable read, which a peer can answer. */                       \
    X(DAMAGE_FROZEN_READ, "damage_frozen_read", MARK_ANY)                                          \
    /* A stuck node answers one, because it may hold the last copy. */                             \
    X(DAMAGE_RESCUE_READ, "damage_rescue_read", MARK_ANY)                                          \
    /* Fetches have made no progress for so long that it counts against the disk. */               \
    X(DISK_READS_STALL, "disk_reads_stall", MARK_ANY)                                              \
    /* A preferred voter does not get the lead, because its way to a quorum has become slow. */    \
    X(PRIORITY_QUORUM_SLOW, "priority_quorum_slow", MARK_LEADERS)                                  \
    /* A member that has failed as the leader has since led for long enough to be forgiven. */     \
    X(PRIORITY_FORGIVEN, "priority_forgiven", MARK_LEADERS)                                        \
    /* A node that stops gracefully waits: for its peers to take over, for its open calls, and */  \
    /* for its clients to disconnect. */                                                           \
    X(SHUTDOWN_AWAITS_PEERS, "shutdown_awaits_peers", MARK_ANY)                                    \
    X(SHUTDOWN_AWAITS_CALLS, "shutdown_awaits_calls", MARK_ANY)                                    \
    X(SHUTDOWN_AWAITS_CLIENTS, "shutdown_awaits_clients", MARK_ANY)                                \
    /* The grace period ends while calls are open, or the peers still need the node. */            \
    X(SHUTDOWN_OVERDUE, "shutdown_overdue", MARK_ANY)
/* clang-format on */

enum mark {
#define X(name, text, engines) MARK_##name,
    MARK_MAP(X)
#undef X
        MARKS
};

const char *mark_name(uint32_t mark);
uint32_t mark_engines(uint32_t mark);

/* One visit, without who and when. */
struct trace_event mark_event(enum mark mark);

#endif
