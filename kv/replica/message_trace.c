/* message_trace.c - see message_trace.h. */
#include "kv/replica/message_trace.h"

#include "consensus/facade/pull_messages.h"
#include "consensus/raft/raft_messages.h"
#include "consensus/roles/paxos_messages.h"
#include "kv/replica/core/replica_messages.h"

static struct message_slots range(uint64_t first, uint64_t last)
{
    return (struct message_slots) {first, last};
}

static struct message_slots chosen_without_values(const struct message *m)
{
    if (chosen_form_of(m) == FORM_CHOSEN_SLOTS) {
        return range(chosen_slots_of(m).first_slot, chosen_slots_of(m).last_slot);
    }
    return range(0, paxos_header_of(m).commit);
}

static struct message_slots slots_without_entries(const struct message *m)
{
    switch (m->type) {
    case MSG_PAXOS_ACCEPTED: {
        const struct accepted accepted = accepted_of(m);
        return accepted.last_slot == 0 ? range(0, 0)
                                       : range(accepted.first_slot, accepted.last_slot);
    }
    case MSG_PAXOS_NACK:
        if (nack_is_withheld(m)) {
            return range(withheld_of(m).first_slot, withheld_of(m).last_slot);
        }
        return range(nack_of(m).first_slot, nack_of(m).last_slot);
    case MSG_PAXOS_LEARN:
        return range(learn_request_of(m).first_slot, learn_request_of(m).last_slot);
    case MSG_PAXOS_CHOSEN:
        return chosen_without_values(m);
    case MSG_PAXOS_READ_REPLY:
        if (m->engine == ENGINE_MULTIPAXOS) {
            return range(0, leader_read_reply_of(m).read_index);
        }
        return range(0, quorum_read_reply_of(m).highest_slot);
    case MSG_RAFT_APPEND_REPLY: {
        const struct append_reply reply = append_reply_of(m);
        return reply.success ? range(0, reply.match_index)
                             : range(reply.prev_log.index, reply.prev_log.index);
    }
    case MSG_RAFT_FETCH:
        return range(fetch_request_of(m).prev_log.index + 1, 0);
    case MSG_RAFT_PREVOTE:
        return range(0, prevote_of(m).last_log.index);
    case MSG_RAFT_VOTE:
        return range(0, request_vote_of(m).last_log_index);
    case MSG_RAFT_COMMIT:
        return range(0, commit_notice_of(m).leader_commit.index);
    case MSG_RAFT_READ_INDEX_REPLY:
        return range(0, read_index_reply_of(m).read_index);
    case MSG_PULL:
        return range(pull_request_of(m).commit + 1, 0);
    default:
        return range(0, 0);
    }
}

struct message_slots message_slots(const struct message *m)
{
    bool open_ended = m->engine == ENGINE_MULTIPAXOS; /* Its phase 1 covers all later slots. */
    if (m->type >= MSG_REPLICA_FORWARD) {
        return range(0, 0); /* The entries of the replica's own messages are not log entries. */
    }
    if (m->type == MSG_PAXOS_PREPARE) {
        return range(prepare_of(m).first_slot, open_ended ? 0 : prepare_of(m).last_slot);
    }
    if (m->type == MSG_PAXOS_PROMISE) {
        return range(promise_of(m).first_slot, open_ended ? 0 : promise_of(m).last_slot);
    }
    const struct entry_run entries = entry_run_of(m);
    if (entries.count > 0) {
        return range(entries.items[0].index, entries.items[entries.count - 1].index);
    }
    return slots_without_entries(m);
}

bool message_refuses(const struct message *m)
{
    switch (m->type) {
    case MSG_RAFT_PREVOTE_REPLY:
        return !prevote_reply_of(m).vote_granted;
    case MSG_RAFT_VOTE_REPLY:
        return !vote_reply_of(m).vote_granted;
    case MSG_RAFT_APPEND_REPLY:
        return !append_reply_of(m).success;
    case MSG_RAFT_HEARTBEAT_REPLY:
        return !raft_heartbeat_reply_of(m).success;
    case MSG_PAXOS_NACK:
        return !nack_is_withheld(m);
    case MSG_PAXOS_ACCEPTED:
        return accepted_of(m).no_room;
    case MSG_PAXOS_READ_REPLY:
        return leader_read_reply_of(m).refused; /* Basic Paxos refuses no read. */
    case MSG_PAXOS_HEARTBEAT_REPLY:
        return multi_heartbeat_reply_of(m).refused;
    case MSG_PAXOS_PREPREPARE_REPLY:
        return !preprepare_reply_of(m).would_promise;
    case MSG_REPLICA_FORWARD_REPLY:
        return forward_reply_of(m).refused;
    case MSG_REPLICA_CHUNK:
        return chunk_head_of(m).unknown;
    default:
        return false;
    }
}

const char *message_remark(const struct message *m)
{
    if (m->type == MSG_PAXOS_NACK) {
        return nack_is_withheld(m) ? "values withheld" : NULL;
    }
    return message_refuses(m) ? "refused" : NULL;
}
