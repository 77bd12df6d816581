/*
 * play.h - a live session of the playground: the server's engines on lab/small_cluster,
 * driven by a script and seen through frames.
 *
 * A session is a function of its script. The same C runs in a browser (play_wasm.c, session.js) and
 * natively (`synod-sim frames FILE`), and gives the same frames. No I/O. Going back in time replays
 * the script. The JavaScript in lab/play/page/ only draws frames and turns clicks into script
 * lines, and knows no protocol rules. A few keys in memory stand in for the state machine.
 *
 * THE SCRIPT is described in docs/learn/playground.md.
 *
 * A node treats a call as the server does. It proposes a put or forwards it to the leader, repeats
 * that until it has applied the put, and then answers. A put takes effect once.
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
 * Nor does the way of a forwarded put. Requests that share their first answer count as one.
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

/* Checks that the settings fit together, as the first command does. Errors: as play_line. */
MUST_USE int play_check_setup(const struct play *p, struct buf *error);

/* Appends the frame to `out`, which has no limit, and forgets the events in it. Starts the nodes if
 * no line has done that. */
void play_frame(struct play *p, struct buf *out);

/* An ASSERT has failed with this text, and has left play_line. From now on lines do nothing. */
void play_halt(struct play *p, const char *text);

#endif
