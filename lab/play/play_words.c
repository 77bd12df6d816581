/*
 * play_words.c - see play_words.h.
 */
#include "lab/play/play_words.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "consensus/consensus.h"
#include "consensus/mark.h"
#include "consensus/raft/raft_messages.h"
#include "consensus/roles/paxos_messages.h"
#include "kv/replica/message_trace.h"
#include "lab/support/own_engine.h"

void play_epoch_text(uint8_t engine, uint64_t epoch, char text[PLAY_EPOCH_SIZE])
{
    uint64_t local = epoch_local(epoch);
    if (local == 0) {
        text[0] = '\0';
    } else if (engine == ENGINE_RAFT) {
        (void) snprintf(text, PLAY_EPOCH_SIZE, "%" PRIu64, local);
    } else {
        (void) snprintf(text, PLAY_EPOCH_SIZE, "%" PRIu64 ".%u", ballot_round(local),
                        ballot_node(local));
    }
}

const char *play_slot_noun(uint8_t engine)
{
    return engine == ENGINE_RAFT ? "entry" : "slot";
}

const char *play_message_name(uint8_t type)
{
    static const char *const papers[] = {
        [MSG_RAFT_PREVOTE] = "PreVote",      [MSG_RAFT_PREVOTE_REPLY] = "PreVote reply",
        [MSG_RAFT_VOTE] = "RequestVote",     [MSG_RAFT_VOTE_REPLY] = "RequestVote reply",
        [MSG_RAFT_APPEND] = "AppendEntries", [MSG_RAFT_APPEND_REPLY] = "AppendEntries reply",
    };
    return type < ARRAY_SIZE(papers) && papers[type] != NULL ? papers[type] : message_name(type);
}

/* What follows "Node N " at a rare branch. rules.txt has the rule behind each. */
static const char *const marks[MARKS] = {
    [MARK_RAFT_APPEND_REFUSED] =
        "refuses AppendEntries: it has no entry with that prevLogIndex and prevLogTerm",
    [MARK_RAFT_PROBE_BACK] = "lowers the nextIndex of the follower that refused",
    [MARK_RAFT_OLD_TERM_NOT_COMMITTED] =
        "does not commit an entry of an older term, though a majority has it",
    [MARK_RAFT_OLD_TERM_REFUSED] = "refuses a request of an older term",
    [MARK_RAFT_VOTE_REFUSED_LOG] = "refuses its vote: its own log is more up to date",
    [MARK_RAFT_VOTE_REFUSED_TAKEN] = "refuses its vote: it has voted for another node in this term",
    [MARK_RAFT_VOTE_REFUSED_LEADER] = "keeps its term, because it hears a leader",
    [MARK_RAFT_PREVOTE_REFUSED_LOG] = "would not vote: its own log is more up to date",
    [MARK_RAFT_PREVOTE_REFUSED_LEADER] = "would not vote: it hears a leader",
    [MARK_RAFT_MAY_NOT_STAND] = "does not start an election: it cannot reach a majority, or its "
                                "disk hangs",
    [MARK_RAFT_FETCH] = "asks for the missing entries that it needs to be elected",
    [MARK_RAFT_READ_WAITS_OWN_TERM] = "holds a read back until an entry of its term is committed",
    [MARK_RAFT_READ_FORWARDED] = "asks the leader which index a read must wait for",
    [MARK_ACCEPT_REFUSED] = "refuses to accept: it has promised a higher ballot",
    [MARK_CHOSEN_IS_ANOTHER] = "gives up the value that it had accepted: another is chosen",
    [MARK_LEARN_ASKED] = "asks a peer for chosen values that it has missed",
    [MARK_PAXOS_PREPARE_REFUSED] = "refuses to promise: it has promised a higher ballot",
    [MARK_PAXOS_PROMISE_WITH_VALUE] = "reports the value that it has accepted",
    [MARK_PAXOS_VALUE_ADOPTED] = "must adopt the value that a promise reports",
    [MARK_PAXOS_VALUE_OF_HIGHER_BALLOT] = "hears of two proposals, and takes the higher ballot's",
    [MARK_PAXOS_DUEL_BACKOFF] = "has lost a duel, and waits before it tries again",
    [MARK_PAXOS_REPAIR] = "takes over an unfinished slot",
    [MARK_MULTIPAXOS_MAY_NOT_STAND] = "does not start an election: it cannot reach a majority, or "
                                      "its disk hangs",
    [MARK_MULTIPAXOS_PREPREPARE_REFUSED] = "would not promise a new ballot now",
    [MARK_MULTIPAXOS_RECOVERED_REFUSES] = "keeps a promise from before its restart",
    [MARK_MULTIPAXOS_VALUE_OF_HIGHER_BALLOT] =
        "hears of two proposals, and takes the higher ballot's",
    [MARK_MULTIPAXOS_VALUE_ADOPTED] = "must adopt the value that a promise reports",
    [MARK_MULTIPAXOS_READ_BARRIER] =
        "holds a read back until the slots of earlier leaders are chosen",
    [MARK_MULTIPAXOS_READ_FORWARDED] = "asks the leader which index a read must wait for",
    [MARK_BORDER_APPOINTED] = "is the first leader of the new configuration",
};

/* What follows "Node N ". $ and a letter stand for a part of the event: see fill. */
static const char *sentence(const struct trace_event *e)
{
    static const char *const usual[TRACE_KINDS] = {
        [TRACE_BECAME_LEADER] = "becomes the leader of $e",
        [TRACE_BECAME_FOLLOWER] = "follows $t in $e",
        [TRACE_BECAME_CANDIDATE] = "becomes a candidate in $e",
        [TRACE_VOTE] = "votes for $t in $e",
        [TRACE_PROMISE] = "promises $e for $s",
        [TRACE_ACCEPT] = "accepts $v for $s in $e",
        [TRACE_PROPOSE] = "proposes $v for $s in $e",
        [TRACE_APPEND] = "appends $s in $e",
        [TRACE_TRUNCATE] = "truncates its log from $s on",
        [TRACE_COMMIT] = "knows that everything up to $s is chosen",
        [TRACE_CHOSEN] = "learns that $v is chosen for $s",
        [TRACE_DISPLACED] = "gives up $s, and tries another one for $v",
        [TRACE_GAP_FILLED] = "fills the gap in $s with a no-op",
        [TRACE_TAKE_OVER] = "takes over $s",
        [TRACE_READ_READY] = "may answer a read once it has applied $s",
        [TRACE_STEP_DOWN] = "steps down: $n",
        [TRACE_DROP] = "ignores the $m of $f: $n",
        [TRACE_WRITE] = "starts writing $s to its disk",
        [TRACE_DURABLE] = "has its write on disk",
        [TRACE_START] = "starts, with a log up to $s",
        [TRACE_END] = "stops its engine at the stop-sign in $s",
        [TRACE_BEGIN] = "continues with $g",
        [TRACE_PULLED] = "gets $s from $f",
        [TRACE_INSTALL] = "installs a snapshot up to $s",
    };
    static const char *const of_raft[TRACE_KINDS] = {
        [TRACE_BECAME_FOLLOWER] = "is a follower of $t in $e",
        [TRACE_APPEND] = "appends $s to its log",
        [TRACE_TRUNCATE] = "deletes $s and everything after it",
        [TRACE_COMMIT] = "advances its commitIndex to $i",
    };
    bool raft = e->engine == ENGINE_RAFT;
    if (e->kind == TRACE_MARK) {
        return e->index < MARKS ? marks[e->index] : NULL;
    } else if (e->kind == TRACE_BECAME_FOLLOWER && e->to == 0) {
        return "is a follower in $e, and knows no leader";
    } else if (e->kind == TRACE_BECAME_CANDIDATE && !raft) {
        return "starts an election";
    } else if (e->kind == TRACE_BECAME_CANDIDATE && e->note != NULL && e->note[0] == 'p') {
        return "asks whether it could win $e";
    } else if (e->kind == TRACE_PROMISE && own_engine_kin(e->engine) == ENGINE_MULTIPAXOS) {
        return "promises $e for all slots from $s on";
    } else if (e->kind == TRACE_PROMISE && e->note != NULL) {
        return "promises $e for $s, which its disk has reserved";
    } else if (e->kind == TRACE_WRITE && e->index == 0) {
        return raft ? "starts writing its term and vote to its disk"
                    : "starts writing a ballot to its disk";
    } else if (e->kind == TRACE_START && e->index == 0) {
        return "starts with an empty log";
    } else if (raft && e->kind < TRACE_KINDS && of_raft[e->kind] != NULL) {
        return of_raft[e->kind];
    }
    return e->kind < TRACE_KINDS ? usual[e->kind] : NULL;
}

static int fill(const struct trace_event *e, char letter, const char *value, char *out, size_t size)
{
    char epoch[PLAY_EPOCH_SIZE];
    switch (letter) {
    case 'e':
        play_epoch_text(e->engine, e->epoch, epoch);
        return snprintf(out, size, "%s %s", e->engine == ENGINE_RAFT ? "term" : "ballot",
                        epoch[0] == '\0' ? "0" : epoch);
    case 's':
        return e->last > e->index
                   ? snprintf(out, size, "%s %" PRIu64 " to %" PRIu64,
                              e->engine == ENGINE_RAFT ? "entries" : "slots", e->index, e->last)
                   : snprintf(out, size, "%s %" PRIu64, play_slot_noun(e->engine), e->index);
    case 'i':
        return snprintf(out, size, "%" PRIu64, e->index);
    case 'f':
    case 't':
        return snprintf(out, size, "node %u", letter == 'f' ? e->from : e->to);
    case 'v':
        return snprintf(out, size, "%s", value == NULL || value[0] == '\0' ? "a value" : value);
    case 'm':
        return snprintf(out, size, "%s", play_message_name(e->message));
    case 'g':
        return snprintf(out, size, "%s", engine_name(engine_by_id(e->engine)));
    default:
        return snprintf(out, size, "%s", e->note == NULL ? "" : e->note);
    }
}

void play_event_text(const struct trace_event *e, const char *value, char text[PLAY_TEXT_SIZE])
{
    enum { PART_SIZE = 64 };
    const char *rest = sentence(e);
    text[0] = '\0';
    if (rest == NULL) {
        return;
    }
    size_t size = (size_t) snprintf(text, PLAY_TEXT_SIZE, "Node %u ", e->node);
    for (; *rest != '\0' && size + PART_SIZE + 2 < PLAY_TEXT_SIZE; rest++) {
        if (*rest == '$') {
            (void) fill(e, *++rest, value, text + size, PART_SIZE); /* a longer part is cut */
            size += strlen(text + size);
        } else {
            text[size++] = *rest;
        }
    }
    memcpy(text + size, ".", 2);
}

struct play_span play_span_of(const struct message *m)
{
    const struct entry_run entries = entry_run_of(m);
    if (m->type == MSG_PAXOS_PREPARE || m->type == MSG_PAXOS_PROMISE) {
        const struct message_slots slots = message_slots(m);
        bool ranged = own_engine_kin(m->engine) == ENGINE_PAXOS;
        return (struct play_span){slots.first, ranged ? slots.last : slots.first};
    }
    if (entries.count > 0) {
        return (struct play_span){entries.items[0].index, entries.items[entries.count - 1].index};
    }
    if (m->type == MSG_RAFT_APPEND_REPLY && append_reply_of(m).success) {
        return (struct play_span){append_reply_of(m).match_index, append_reply_of(m).match_index};
    }
    if (m->type == MSG_PAXOS_ACCEPTED ||
        (m->type == MSG_PAXOS_CHOSEN && chosen_form_of(m) == FORM_CHOSEN_SLOTS)) {
        return (struct play_span){message_slots(m).first, message_slots(m).last};
    }
    return (struct play_span){0, 0};
}

static void add_candidate(uint64_t term, struct log_pos last_log, struct buf *b)
{
    ERR_IGNORE(buf_printf(b,
                          " (term %" PRIu64 ", lastLogIndex %" PRIu64 ", lastLogTerm %" PRIu64 ")",
                          epoch_local(term), last_log.index, epoch_local(last_log.epoch)));
}

static void add_vote(uint64_t term, bool granted, struct buf *b)
{
    ERR_IGNORE(buf_printf(b, " (term %" PRIu64 ")%s", epoch_local(term), granted ? ": yes" : ""));
}

/* Appends the arguments of a Raft message in brackets, under their names in the paper's figure 2.
 * Other messages get nothing. */
static void add_raft_arguments(const struct message *m, struct buf *b)
{
    if (m->type == MSG_RAFT_PREVOTE) {
        add_candidate(prevote_of(m).next_term, prevote_of(m).last_log, b);
    } else if (m->type == MSG_RAFT_VOTE) {
        const struct request_vote args = request_vote_of(m);
        add_candidate(args.term, (struct log_pos){args.last_log_index, args.last_log_term}, b);
    } else if (m->type == MSG_RAFT_PREVOTE_REPLY) {
        add_vote(prevote_reply_of(m).term, prevote_reply_of(m).vote_granted, b);
    } else if (m->type == MSG_RAFT_VOTE_REPLY) {
        add_vote(vote_reply_of(m).term, vote_reply_of(m).vote_granted, b);
    } else if (m->type == MSG_RAFT_APPEND) {
        const struct append_entries args = append_entries_of(m);
        ERR_IGNORE(buf_printf(b, " (prevLogIndex %" PRIu64 ", prevLogTerm %" PRIu64 ")",
                              args.prev_log_index, epoch_local(args.prev_log_term)));
    } else if (m->type == MSG_RAFT_APPEND_REPLY && append_reply_of(m).success) {
        ERR_IGNORE(buf_printf(b, ": success up to %" PRIu64, append_reply_of(m).match_index));
    }
}

/* Appends the term or ballot of a heartbeat or its reply, and its read round if it has one. */
static void add_heartbeat(const struct message *m, uint64_t epoch, uint64_t round, struct buf *b)
{
    char text[PLAY_EPOCH_SIZE];
    play_epoch_text(m->engine, epoch, text);
    ERR_IGNORE(buf_printf(b, " (%s %s", m->engine == ENGINE_RAFT ? "term" : "ballot",
                          text[0] == '\0' ? "0" : text));
    if (round != 0) {
        ERR_IGNORE(buf_printf(b, ", read round %" PRIu64, round));
    }
    ERR_IGNORE(buf_printf(b, ")"));
}

/* Appends the id of a read or its reply, and the read index of a reply, unless that is 0. */
static void add_read(uint64_t id, uint64_t index, struct buf *b)
{
    ERR_IGNORE(buf_printf(b, " (id %" PRIu64 ")", id));
    if (index != 0) {
        ERR_IGNORE(buf_printf(b, ": up to %" PRIu64, index));
    }
}

/* Appends what ties a reply to its heartbeat or read, so that a reader can spot a stale one. */
static void add_request_identity(const struct message *m, struct buf *b)
{
    const bool multi = own_engine_kin(m->engine) == ENGINE_MULTIPAXOS;
    if (m->type == MSG_RAFT_HEARTBEAT) {
        add_heartbeat(m, raft_heartbeat_of(m).term, raft_heartbeat_of(m).read_round, b);
    } else if (m->type == MSG_RAFT_HEARTBEAT_REPLY) {
        const struct raft_heartbeat_reply reply = raft_heartbeat_reply_of(m);
        add_heartbeat(m, reply.term, reply.read_round, b);
    } else if (m->type == MSG_PAXOS_HEARTBEAT && multi) {
        const struct multi_heartbeat beat = multi_heartbeat_of(m);
        if (beat.leader_ballot != 0) { /* Only a leader's heartbeat gets a reply. */
            add_heartbeat(m, beat.leader_ballot, beat.read_round, b);
        }
    } else if (m->type == MSG_PAXOS_HEARTBEAT_REPLY) {
        const struct multi_heartbeat_reply reply = multi_heartbeat_reply_of(m);
        add_heartbeat(m, reply.leader_ballot, reply.read_round, b);
    } else if (m->type == MSG_RAFT_READ_INDEX) {
        add_read(read_index_request_of(m).id, 0, b);
    } else if (m->type == MSG_RAFT_READ_INDEX_REPLY) {
        add_read(read_index_reply_of(m).id, read_index_reply_of(m).read_index, b);
    } else if (m->type == MSG_PAXOS_READ) {
        add_read(multi ? leader_read_of(m).id : quorum_read_of(m).id, 0, b);
    } else if (m->type == MSG_PAXOS_READ_REPLY && multi) {
        add_read(leader_read_reply_of(m).id, leader_read_reply_of(m).read_index, b);
    } else if (m->type == MSG_PAXOS_READ_REPLY) {
        add_read(quorum_read_reply_of(m).id, quorum_read_reply_of(m).highest_slot, b);
    }
}

/* A probe travels as an accept, but has no value, and must not pass for phase 2. */
static const char *name_of(const struct message *m)
{
    if (m->type == MSG_PAXOS_ACCEPT && accept_of(m).values.count == 0) {
        return "probe";
    }
    if (m->type == MSG_PAXOS_ACCEPTED && accepted_of(m).last_slot == 0) {
        return "probe_reply";
    }
    return play_message_name(m->type);
}

/* Returns the words at the end of a message. A nack needs no "no", because its name says so. */
static const char *ending(const struct message *m)
{
    if (m->type == MSG_PAXOS_NACK) {
        return nack_is_withheld(m) ? ": values withheld" : "";
    }
    return message_refuses(m) ? ": no" : "";
}

void play_message_text(const struct message *m, struct play_labels labels,
                       char words[PLAY_TEXT_SIZE])
{
    const struct play_span span = play_span_of(m);
    bool ballot = m->type >= MSG_PAXOS_PREPARE && m->type <= MSG_PAXOS_NACK;
    char part[PLAY_LABEL_SIZE];
    struct buf b;
    buf_init(&b, PLAY_TEXT_SIZE - 1); /* what does not fit is left out */
    ERR_IGNORE(buf_printf(&b, "%s", name_of(m)));
    if (span.first != 0 && m->type != MSG_RAFT_APPEND_REPLY) {
        ERR_IGNORE(buf_printf(&b, " %" PRIu64, span.first));
    }
    if (span.first != 0 && span.last > span.first) {
        ERR_IGNORE(buf_printf(&b, "..%" PRIu64, span.last));
    } else if (own_engine_kin(m->engine) == ENGINE_MULTIPAXOS && m->type <= MSG_PAXOS_PROMISE) {
        ERR_IGNORE(buf_printf(&b, ".."));
    }
    add_raft_arguments(m, &b);
    add_request_identity(m, &b);
    if (ballot) {
        play_epoch_text(m->engine, m->epoch, part);
        ERR_IGNORE(buf_printf(&b, " (ballot %s)", part[0] == '\0' ? "0" : part));
    }
    for (uint32_t i = 0; i < m->entries_count && i <= PLAY_VALUES_SHOWN && m->type != MSG_STOP_SIGN;
         i++) {
        labels.of(labels.ctx, m->entries[i].value, part);
        ERR_IGNORE(
            buf_printf(&b, "%s %s", i == 0 ? ":" : ",", i < PLAY_VALUES_SHOWN ? part : "..."));
        if (m->type == MSG_PAXOS_PROMISE && i < PLAY_VALUES_SHOWN) {
            play_epoch_text(m->engine, m->entries[i].epoch, part);
            ERR_IGNORE(buf_printf(&b, " accepted in ballot %s", part[0] == '\0' ? "0" : part));
        }
    }
    (void) snprintf(words, PLAY_TEXT_SIZE, "%.*s%s", (int) b.size, (const char *) b.data,
                    ending(m));
    buf_release(&b);
}

void play_travel_text(const struct trace_event *e, const char *words, char text[PLAY_TEXT_SIZE])
{
    const char *verb = e->kind == TRACE_SEND      ? "sends"
                       : e->kind == TRACE_RECEIVE ? "gets"
                                                  : "never gets";
    bool lost = e->kind == TRACE_DROP;
    (void) snprintf(text, PLAY_TEXT_SIZE, "Node %u %s \"%.130s\" %s node %u%s%s.", e->node, verb,
                    words, e->kind == TRACE_SEND ? "to" : "from",
                    e->kind == TRACE_SEND ? e->to : e->from, lost ? ": " : "", lost ? e->note : "");
}
