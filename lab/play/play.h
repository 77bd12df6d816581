/*
 * play.h - a live session of the playground: the server's engines on lab/support/test_cluster,
 * driven by a script and seen through frames.
 *
 * A session is a function of its script. The same C runs in a browser (play_wasm.c, session.js) and
 * natively (`synod-sim frames FILE`), and gives the same frames. No I/O.
 *
 * THE SCRIPT has one command a line; `#` begins a comment. Set-up lines come first:
 *
 *     engine raft            or multipaxos, paxos
 *     nodes 3                1 to 7
 *     seed 1                 of all random time-outs
 *     break NAME             the engines must be those of tests/mutants/NAME.patch
 *     set pre_vote off       likewise check_quorum, quorum_connected: on, as in the server
 *     set delay 10ms         of a message; jitter 0ms (more delay, by chance); disk 4ms (a write)
 *     set election 300ms     heartbeat 50ms; resend 100ms; backoff 40ms (Basic Paxos, after a duel)
 *     set patience 2s        how long a client waits for its answer
 *     set entries one        a message carries one entry; or many
 *
 * The first other line starts all nodes, at time 0. Only `run` and `step` let time pass.
 *
 *     run 20ms               us, ms or s. Two runs in a row do what one of their sum does
 *     run until leader       a node leads, and has applied all its log
 *     run until leader NODE  this node has become the leader, just now or earlier
 *     run until answered     no client waits
 *     run until quiet        only idle messages, held messages and held writes are under way
 *     run until sent MESSAGES    such a message is under way
 *     step [COUNT]           to the next event that is not idle; at most 1 s
 *     put NODE [KEY] VALUE   a client's call; KEY is x unless given; at most 12 letters or digits
 *     get NODE [KEY]         a linearizable read
 *     crash NODE             it loses all that is not on its disk; what it has sent still arrives
 *     restart NODE           crashes it first if it runs; its earlier messages no longer arrive
 *     restart down           all nodes that are down
 *     isolate NODE           cuts all its links
 *     cut NODE NODE          both ways; messages are lost when they arrive
 *     heal [NODE [NODE]]     all cuts and blocks; the links of a node; one link
 *     hold NODE              its disk completes no write
 *     release NODE
 *     hold MESSAGES          these, and later ones like them, stay under way until released
 *     release MESSAGES       ends the holds that the pattern covers
 *     block MESSAGES         from now on these are lost when they arrive, until `heal`
 *     deliver MESSAGES       those under way arrive now, oldest first, even if they are held
 *     drop MESSAGES          those under way are lost
 *     timeout NODE           its election timer runs out now; Basic Paxos: its back-off ends
 *                            A candidate of Multi-Paxos then gives up, and stands at the next one
 *     timers off             from now on only `timeout` does that; or on
 *     switch ENGINE [NODE]   the cluster changes its engine, by a stop-sign in the log
 *
 * NODE is a number, `leader` (Basic Paxos: the first node that runs), or `follower` (the first
 * other node that runs); `all` suits crash, restart, hold and release. MESSAGES is an id (m17), or
 * FROM>TO with an optional type of consensus/message.h: `1>2`, `1>* accept`, `*>leader vote`.
 * Raft's requests also go by their usual names: RequestVote, AppendEntries and PreVote.
 *
 * A node treats a call as the server does. It proposes a put or forwards it to the leader, repeats
 * that until it has applied the put, and then answers. A put takes effect once.
 *
 * A session lasts at most 10 minutes and has at most 1000 calls, 16 keys and 15 switches. A link
 * carries 64 messages and holds 2 idle ones; it loses what is beyond that.
 *
 * A line that is wrong is refused, and changes nothing. A line that is right may find nothing to do
 * (no such message, no leader, a `run until` that 5 s do not fulfil): the frame lists it as
 * skipped.
 *
 * A FRAME is JSON. Times are microseconds. An epoch is text: a term ("3"), a ballot as round.node
 * ("2.1"), or "" for none. Node 0 is nobody.
 *
 *   {"time": 412000, "next": 414000,   when something happens next, idle or not; null: never
 *    "steps": 31,                      events so far at which `step` stops
 *    "engine": "raft", "broken": "",   of the newest configuration; NAME of `break`
 *    "timers": true, "leader": 1,      who leads with the highest epoch
 *    "nodes": [{"id": 1, "up": true, "engine": "raft", "configuration": 0,
 *      "role": "leader",               follower, precandidate, candidate, proposer; down
 *      "epoch": "2", "vote": 1,        in memory; the promise; Basic Paxos: highest ballot seen
 *      "leader": 1, "commit": 1, "applied": 1, "last": 2,
 *      "followers": [{"id": 2, "next": 3, "match": 1}],      a Raft leader's nextIndex, matchIndex
 *      "timeout": null,                when its election timer or back-off runs out
 *      "held": false, "writes": 1,     its disk; writes that are not durable yet
 *      "disk": {"epoch": "2", "vote": 1, "last": 1},
 *      "slots": [                      the same at most 24 indexes at all nodes; if down: its disk
 *        {"index": 1, "epoch": "2", "value": "no-op", "kind": "noop", "state": "applied",
 *         "durable": true, "promised": ""},
 *        {"index": 2, "epoch": "2", "value": "x=7", "kind": "put",       or switch; "" if empty
 *         "state": "accepted",         empty, accepted, chosen, applied: what this node knows
 *         "durable": false,            its disk has this value, epoch and promise; if not:
 *         "disk": {"epoch": "", "value": "", "promised": ""},
 *         "promised": ""}],            Basic Paxos promises slot by slot
 *      "data": {"x": "5"}}],           the keys as it has applied them
 *    "cuts": [[1, 3]],                 each link once
 *    "rules": [{"kind": "hold", "from": 1, "to": 0, "type": "accept"}],    or block; 0, "": any
 *    "messages": [{"id": 17, "from": 1, "to": 2, "type": "append", "epoch": "2",
 *      "words": "AppendEntries 2 (prevLogIndex 1, prevLogTerm 2): x=7",
 *      "reject": false, "sent": 410000, "due": 420000,
 *      "index": 2, "last": 2, "values": ["x=7"],       the slots it speaks of; at most 4 values
 *      "idle": false,                  a heartbeat or the like, which no call waits for
 *      "held": false, "doomed": false}],       doomed: as things stand, it will be lost
 *    "calls": [{"id": 2, "op": "put", "node": 1, "key": "x", "value": "7",     or get, switch
 *      "state": "waiting",             ok; unknown (it may still take effect); refused (it cannot)
 *      "index": 0,                     the slot of a put, the read point of a get
 *      "messages": 2, "round_trips": 0,                  its own, so far: see play_cost.h
 *      "begun": 410000, "ended": null, "why": ""}],        a get that found nothing: "value": null
 *    "events": [{"time": 410000, "node": 1, "engine": "raft", "kind": "append", "epoch": "2",
 *      "index": 2, "last": 2, "from": 0, "to": 0, "message": "", "note": "",
 *      "id": 0, "role": "leader",      id of the message or call; role: "" unless the node leads
 *      "text": "Node 1 appends entry 2 to its log."}],
 *    "skipped": [{"line": 9, "text": "no such message is in flight"}],         the newest 8
 *    "counts": {"messages": 14, "idle": 40, "round_trips": 3, "writes": 9, "leaderless": 352000},
 *    "violation": null,                or the first: {"time": 9, "property": "R6", "text": "..."}
 *    "harm": null}                     or the worst that clients saw: {"time", "kind", "text"}
 *
 * A frame has the newest 32 calls, and 300 messages of which idle ones come last.
 * Events are those since the last frame, at most the newest 200. Their kinds are those of
 * consensus/trace.h. The session adds `fault` (a line of the script), `request` and `reply` (a
 * client's call), `send`, `receive` and `drop` (messages that are not idle), and `apply`.
 *
 * Counts. `messages` went from one node to another, `idle` ones apart. A round trip is a request
 * and its answers; one that goes to several nodes at once counts once, and idle ones do not count.
 * Nor does the way of a forwarded put. Two in a row count as one if no node answers both.
 * `writes` became durable, on all disks together. `leaderless` is the time in which no node led
 * that a majority followed and could reach; null under Basic Paxos, which has no leader.
 *
 * A violation is a broken rule of docs/internals/properties.md, or a failed ASSERT (property
 * "ASSERT"; the session then stands still). Harm is what follows from it, from bad to worst:
 * `split` (two values are chosen for one slot), `stale` (a get misses a put that was acknowledged
 * before it began), and `lost` (a node applies another value in the slot of an acknowledged put).
 *
 * IN JAVASCRIPT, session.js defines `Session`, in a page and for node's require():
 *
 *     const s = await Session.open(script);    throws a ScriptError {line, message}
 *     s.frame                                  the newest frame
 *     s.do('put leader 7')                     one or more lines; returns the frame, or throws
 *     s.script                                 all lines so far
 *     s.load(script)                           begins again, with the same `break`; as s.do
 *     Session.mutants()                        [{name, rule, property, engines}] that `break` knows
 *
 * The modules come from the global PLAY_MODULES, which build/wasm/modules.js defines.
 */
#ifndef SYNOD_LAB_PLAY_PLAY_H
#define SYNOD_LAB_PLAY_PLAY_H

#include "base/buf.h"

struct play;

enum { PLAY_MUTANT_SIZE = 64 };

/* The patch of tests/mutants that this program was built with; "" if none. */
extern const char play_mutant[PLAY_MUTANT_SIZE];

struct play *play_new(void);
void play_free(struct play *p);

/* Does the next line of the script, which has this number and no newline. Errors: ERR_INVALID,
 * ERR_LIMIT: the line changes nothing, and a sentence in `error` says what is wrong and what would
 * be right. */
MUST_USE int play_line(struct play *p, struct bytes line, uint32_t number, struct buf *error);

/* Appends the frame to `out`, which has no limit, and forgets the events in it. Starts the nodes if
 * no line has done that. */
void play_frame(struct play *p, struct buf *out);

/* An ASSERT has failed with this text, and has left play_line. From now on lines do nothing. */
void play_halt(struct play *p, const char *text);

#endif
