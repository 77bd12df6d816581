/*
 * test_observer.c - the observer itself: each case does first what is right, then what violates a
 * property. tests/support/observer_steps.h says how to read the steps.
 */
#include "tests/support/observer_steps.h"

#include "base/mem.h"
#include "tests/support/test.h"

#define RAFT "raft", 3
#define RAFT5 "raft", 5
#define PAXOS "paxos", 3
#define MULTI "multipaxos", 3

/* Raft: node 1 leads term 1, index 1 of it is durable on 1 and 2, and committed. */
#define ONE "elect 1 epoch=1 by=12; write 12 1@1=7; commit 1 1;"
/* Basic Paxos: value 7 is chosen in slot 1 under ballot 1.1, and node 1 knows. */
#define SEVEN                                                                                      \
    "promises 12 1@1.1; propose 1 1@1.1=7; accepts 12 1@1.1=7; chosen 1 1@1.1=7; commit 1 1;"
/* Multi-Paxos: node 1 leads under ballot 1.1, with the promise of node 2. */
#define LED "promises 12 1@1.1; became_leader 1 epoch=1.1;"
/* Multi-Paxos: the same under 2.1; node 2 tells in two pages what it accepted in slots 1 and 2. */
#define PAGES                                                                                      \
    "promises 2 1@1.2; accepts 2 1@1.2=7; accepts 2 2@1.2=8; promises 12 1@2.1 silently;"          \
    "send 2 promise to=1 1@2.1 next=2 1@1.2=7; send 2 promise to=1 2@2.1 2@1.2=8;"                 \
    "became_leader 1 epoch=2.1; propose 1 1@2.1=7;"
/* Raft: slot 2 ends configuration 0; a quorum holds slot 3 too. Then node 1 knows of the end. */
#define STOP ONE "write 12 2@1=raft1 3@1=8;"
#define ENDED STOP "commit 1 2; end 1 2=raft1;"
/* The same, but node 1 enters term 2 in its last turn. */
#define ENDED_LATER STOP "commit 1 2; became_follower 1 epoch=2; end 1 2=raft1;"
/* The write that begins configuration 1; nodes 1 and 2 have made it. */
#define BEGIN " sign cut=3 epoch=1:1 vote=1 commit=2 2@1:0=raft1;"
#define BEGUN ENDED "commit 2 1; end 2 2=raft1 from=1; write 12" BEGIN
/* Basic Paxos: slots 2 and 3 hold chosen stop-signs. */
#define STOPS SEVEN "accepts 12 3@1.2=raft1; accepts 12 2@1.1=multipaxos1; commit 1 2;"
/* Node 3 installs a snapshot of index 1; of index 2, behind the border. */
#define INSTALL ONE "apply 1 1 hash=5; install 3 1@1;"
#define SNAPSHOT " snapshot 1@1 epoch=1 commit=1"
#define ACROSS BEGUN "apply 1 1; apply 1 2; install 3 2@1:0;"
/* Slot 2 gives configuration 1 these members; these nodes begin it; slot 3 changes them again. */
#define FIRST(members) ONE "write 12 2@1=raft1/" members "; commit 2 1;"
#define CROSS(nodes, members)                                                                      \
    "end " nodes " 2=raft1/" members " from=1; write " nodes                                       \
    " sign cut=3 epoch=1:1 vote=1 commit=2 2@1:0=raft1/" members ";"
#define SECOND(members) "write 12 3@1:1=raft2/" members
#define PULLS(node) "restart " node "; write " node " epoch=1 1@1=7; commit " node " 1;"
/* Node 3 is removed; node 4 is invited; node 4 has replaced the disk of node 3. */
#define REMOVED "asks 3 remove id=1;" FIRST("vv")
#define INVITED "asks 4 add id=1;" FIRST("vvvi") CROSS("12", "vvvi")
#define HEALED(members) "believes 3; claims 4 from=3;" FIRST(members) CROSS("12", members)
#define CAUGHT_UP(members) HEALED(members) PULLS("4") CROSS("4", members)

static const struct observer_case cases[] = {
    /* Elections. */
    {"second leader of a term", RAFT5, "R1",
     "elect 1 epoch=1 by=123; became_follower 1 epoch=2; elect 2 epoch=2 by=123",
     "elect 4 epoch=2 by=45"},
    {"leader without a quorum of votes", RAFT5, "R1", "", "elect 1 epoch=1 by=12"},
    {"second vote in a term, over a restart", RAFT, "R1",
     "elect 1 epoch=1 by=12; restart 2 epoch=1 vote=1; send 2 vote to=1 epoch=1;"
     "write 2 epoch=2 vote=2",
     "send 2 vote to=3 epoch=1"},
    {"vote lost by a restart", RAFT, "R1", "elect 1 epoch=1 by=12", "restart 2 epoch=1"},
    {"changed vote, when it is written", RAFT, "R1", "write 2 epoch=1 vote=1",
     "write 2 epoch=1 vote=3"},
    {"changed vote, before it is durable", RAFT, "R1", "hand 1 epoch=2 vote=3",
     "hand 1 epoch=2 vote=1"},
    {"vote sent before it is durable", RAFT, "R6", "hand 2 epoch=1 vote=1",
     "send 2 vote to=1 epoch=1"},
    {"own vote counted before it is durable", RAFT, "R6",
     "hand 1 epoch=1 vote=1; write 23 epoch=1 vote=1; send 23 vote to=1 epoch=1",
     "became_leader 1 epoch=1"},
    {"vote for a shorter log", RAFT, "R4",
     ONE "send 3 vote_request to=2 epoch=2", "vote 2 epoch=2 to=3"},
    {"match before the term is durable", RAFT, "R6", ONE "hand 3 epoch=1",
     "send 3 append_reply to=1 epoch=1"},
    {"leader without what is committed", RAFT, "R4",
     ONE "became_follower 1 epoch=2; elect 2 epoch=2 by=12; became_follower 2 epoch=3",
     "elect 3 epoch=3 by=13"},
    /* It hears of its votes late, lacks what came after, and may. */
    {"late winner of an old term need not be complete", RAFT, NULL,
     "write 23 epoch=1 vote=3; send 2 vote to=3 epoch=1; elect 1 epoch=2 by=12; write 12 1@2=7;"
     "commit 1 1; became_leader 3 epoch=1",
     NULL},
    {"term that falls", RAFT, "R7", "became_follower 1 epoch=4", "became_follower 1 epoch=3"},
    {"term written that falls", RAFT, "R7", "write 1 epoch=2; write 1 epoch=2 vote=3",
     "write 1 epoch=1"},

    /* Logs of Raft. */
    {"leader that cuts its log", RAFT, "R2",
     "elect 1 epoch=1 by=12; write 1 1@1=7; became_follower 1 epoch=2; truncate 1 1@2;"
     "write 1 epoch=2 cut=1; elect 1 epoch=3 by=12; write 1 1@3=7",
     "write 1 cut=1"},
    {"cut traced by a leader", RAFT, "R2", "truncate 1 1@1; elect 1 epoch=1 by=12",
     "truncate 1 1@1"},
    {"leader that overwrites its log", RAFT, "R2",
     "elect 1 epoch=1 by=12; write 1 1@1=7; write 1 1@1=7", "write 1 1@1=8"},
    {"two entries of one index and term", RAFT, "R3",
     "write 12 1@1=7; write 3 1@2=8; write 3 2@2=8", "write 2 2@2=9"},
    {"equal entries over different ones", RAFT, "R3", "write 1 1@1=7; write 2 1@2=7; write 1 2@3=8",
     "write 2 2@3=8"},
    {"hole in a log", RAFT, "R3", "write 1 1@1=7", "write 1 3@1=8"},
    {"trim at another term", RAFT, "R3", ONE "apply 1 1; flush 1 1", "trim 1 1@2"},
    {"cut of what is chosen", RAFT, "R4", ONE "write 3 1@1=7", "write 3 epoch=2 cut=1"},
    {"slow cut of what a later term has chosen meanwhile", RAFT5, "R4",
     "elect 1 epoch=1 by=124; write 14 1@1=7; elect 3 epoch=2 by=235; hand 4 epoch=2 cut=1 1@2=8;"
     "elect 1 epoch=3 by=125; write 125 1@1=7 2@3=0; sync 4",
     "hand 2 cut=1"},
    {"fetch over a chosen entry, where the copy did not count and where it did", RAFT5, "R4",
     "elect 1 epoch=1 by=124; write 14 1@1=7; elect 3 epoch=2 by=235; write 3 1@2=8;"
     "elect 1 epoch=3 by=125; write 125 1@1=7 2@3=0; write 4 epoch=3 cut=1 1@2=8",
     "hand 2 cut=1 1@2=8"},
    {"cut of what is chosen meanwhile", RAFT, "R4",
     "elect 1 epoch=1 by=12; write 1 1@1=7; hand 2 1@1=7; hand 2 cut=1; sync 2", "sync 2"},
    {"log trimmed before it is applied", RAFT, "R10",
     ONE "apply 1 1 hash=99; flush 1 1; trim 1 1@1; write 1 2@1=8;"
         "restart 1 epoch=1 vote=1 trimmed=1 2@1=8 applied=1",
     "trim 2 1@1"},
    {"command that no client submitted", RAFT, "P2", "write 1 1@1=7 2@1=0", "write 1 3@1=99"},

    /* What followers say. */
    {"match sent before it is durable", RAFT, "R6",
     "elect 1 epoch=1 by=12; write 12 1@1=7; send 2 append_reply to=1 epoch=1 last=1;"
     "send 2 heartbeat_reply to=1 epoch=1 last=1; write 1 2@1=8; hand 2 2@1=8",
     "send 2 heartbeat_reply to=1 epoch=1 last=2"},
    {"match with another log", RAFT, "R6",
     "write 2 1@1=7; elect 1 epoch=2 by=13; write 1 1@2=8; write 2 epoch=2",
     "send 2 append_reply to=1 epoch=2 last=1"},
    /* Two writes become durable together; the answer to the first is released after both. */
    {"answer of before a cut comes once after it", RAFT5, "R6",
     "elect 1 epoch=1 by=123; write 1 1@1=7; hand 2 1@1=7; hand 2 cut=1; sync 2; sync 2;"
     "durable 2 ctx=3; send 2 append_reply to=1 epoch=1 last=1; write 2 epoch=1 vote=1",
     "send 2 append_reply to=1 epoch=1 last=1"},
    {"match sent while the log is cut there", RAFT5, "R6",
     "elect 1 epoch=1 by=123; write 12 1@1=7 2@1=8; hand 2 cut=2;"
     "send 2 heartbeat_reply to=1 epoch=1 last=1",
     "send 2 heartbeat_reply to=1 epoch=1 last=2"},
    {"match made before a later term cuts the log in the same turn", RAFT5, NULL,
     "elect 1 epoch=1 by=123; write 12 1@1=7 2@1=8; hand 2 epoch=2 cut=2;"
     "send 2 heartbeat_reply to=1 epoch=1 last=2",
     NULL},
    {"match sent in a term that another node leads", RAFT5, "R6",
     "elect 1 epoch=1 by=123; write 12 1@1=7; send 2 append_reply to=1 epoch=1 last=1;"
     "elect 3 epoch=2 by=234",
     "send 2 append_reply to=1 epoch=2 last=1"},
    {"message from an earlier life is acted on", RAFT, "R6", /* who restarts has heard nobody */
     "receive 12 from=3 ctx=2; restart 1; receive 1 from=3 ctx=1", "receive 2 from=3 ctx=1"},

    /* Commit and apply in Raft. 5.4.2, figure 8: on a majority, and not chosen by it. */
    {"entry of an old term committed by counting", RAFT5, "R7",
     "elect 1 epoch=1 by=123; write 12 1@1=7; elect 1 epoch=2 by=123; write 3 1@1=7", "commit 1 1"},
    {"entry of the own term commits what is below", RAFT5, NULL,
     "elect 1 epoch=1 by=123; write 1 1@1=7; elect 2 epoch=2 by=234; elect 1 epoch=3 by=123;"
     "write 1 2@3=0; write 23 1@1=7; write 23 2@3=0; commit 1 2; apply 1 1 hash=50;"
     "apply 1 2 hash=51; expect committed=2",
     NULL},
    {"commit of what no quorum holds", RAFT, "R7", ONE "write 1 2@1=8", "commit 1 2"},
    {"follower ahead of every leader", RAFT, "R7", ONE "commit 2 1; write 12 2@1=8",
     "commit 2 2"}, /* chosen, but nobody knows */
    /* With this turn it may still hand out the right one, so a message must follow. */
    {"commit of another entry", RAFT, "R7", ONE "write 3 1@2=8; commit 3 1",
     "send 3 vote to=1 epoch=0"},
    {"commit that does not rise", RAFT, "R7", ONE, "commit 1 1"},
    {"commit written ahead", RAFT, "R7", "write 1 epoch=1", "write 1 epoch=1 commit=1"},
    {"message that says more is committed than is chosen", RAFT, "R7",
     ONE "send 1 heartbeat to=3 commit=1", "send 1 heartbeat to=3 commit=2"},
    {"state ahead of the log at a restart", RAFT, "R7",
     ONE "restart 2 epoch=1 vote=1 1@1=7 applied=1", "restart 2 epoch=1 vote=1 1@1=7 applied=2"},
    {"apply out of order", RAFT, "R7", ONE "write 12 2@1=8; commit 1 2", "apply 1 2 hash=99"},
    {"apply of what is not known to be committed", RAFT, "R5", ONE "apply 1 1 hash=99",
     "apply 2 1 hash=99"},
    {"states that differ, over a restart", RAFT, "R5",
     ONE "apply 1 1 hash=99; commit 2 1; apply 2 1 hash=99; restart 2 epoch=1 vote=1 1@1=7;"
         "commit 2 1",
     "apply 2 1 hash=98"},
    /* An old image lets a second log be chosen. */
    {"two logs on quorums", RAFT, "R5", ONE "restart 2 restored=1; write 23 epoch=2; write 2 1@2=8",
     "write 3 1@2=8"},
    {"log on a quorum over another one", RAFT, "R5",
     ONE "restart 2 restored=1; write 23 epoch=3; write 23 1@2=8; write 2 2@3=9", "write 3 2@3=9"},

    /* Clients. */
    {"read index below a commit", RAFT, "R9",
     "read_asked 3 ctx=1;" ONE "read_asked 3 ctx=2; send 1 append to=3; read_ready 3 ctx=1",
     "read_ready 3 ctx=2"},
    {"read index below a slot that is known beyond a gap", PAXOS, "R9",
     "accepts 12 2@1.1=7; chosen 1 2@1.1=7; read_asked 3 ctx=1; accepts 12 1@1.1=8;"
     "read_asked 3 ctx=2; accepts 12 3@1.1=9; read_asked 3 ctx=3; send 1 chosen to=3;"
     "read_ready 3 ctx=1; read_ready 3 2 ctx=3",
     "read_ready 3 1 ctx=2"},
    {"read index without a quorum", RAFT5, "R9",
     "read_asked 1 ctx=1; send 2 prevote to=1; read_asked 1 ctx=2; send 3 prevote to=1;"
     "read_ready 1 ctx=1",
     "read_ready 1 ctx=2"},
    {"read before its read index is applied", RAFT, "R9", ONE "read_ready 1 1 time=5",
     "read 1 time=5"},
    {"fresh state but a stale read index", RAFT, "R9",
     ONE "apply 1 1; read_ready 1 time=5; read 1 time=5", "read 1 time=5 floor=1"},
    {"commit whose entry is missing at the end of the turn", RAFT, "R7",
     ONE "hand 3 epoch=1; input 3; commit 3 1; sync 3", "output 3"},
    {"read of the past", RAFT, "R9", /* a local one has no floor */
     ONE "expect committed=1; answer 1 floor=1 applied=1; answer 3 applied=0",
     "answer 3 floor=1 applied=0"},
    {"write answered beyond what is durable", RAFT, "D1",
     ONE "answer 1 floor=1 applied=1 write=1; write 1 2@1=8", "answer 1 floor=1 applied=2 write=1"},
    /* What a node has lost for good is not asked of the others. */
    {"lost node holds nothing", RAFT, "R7",
     ONE "lose 2; apply 1 1 hash=99; answer 1 floor=1 applied=1 write=1; write 1 2@1=8",
     "commit 1 2"},

    /* What a restart finds. */
    {"restart without a durable entry", RAFT, "D4", /* what was under way may be there */
     "write 1 1@1=7; hand 1 2@1=8; restart 1 1@1=7 2@1=8", "restart 1 1@1=7"},
    {"restart without what was under way is right", RAFT, NULL,
     "write 1 1@1=7; hand 1 epoch=2 cut=1; restart 1 1@1=7", NULL},
    {"trim undone by a restart", RAFT, "D4",
     ONE "apply 1 1; restart 1 epoch=1 vote=1 1@1=7 applied=1; trim 1 1@1",
     "restart 1 epoch=1 vote=1 1@1=7 applied=1"},
    {"restart with a torn write", RAFT, "D8", "hand 1 1@1=7 2@1=8", "restart 1 1@1=7"},
    {"restart with a later write alone", RAFT, "D8", "hand 1 1@1=7; hand 1 epoch=3",
     "restart 1 epoch=3"},
    {"restart without an accepted value", PAXOS, "D4", "accepts 1 2@1.2=7; restart 1 2@1.2=7",
     "restart 1"},
    {"reserved rounds lost by a restart", PAXOS, "P7", "write 1 epoch=9.1", "restart 1"},
    {"promise lost by a restart", PAXOS, "P4", "promises 1 1@2.2; restart 1 1@2.2", "restart 1"},
    {"promise for all slots lost by a restart", MULTI, "P4",
     "promises 1 1@2.2; restart 1 epoch=2.2", "restart 1 epoch=1.2"},
    {"old image that votes again", RAFT, "D9", /* the same again harms nobody */
     "elect 1 epoch=1 by=12; restart 2 restored=1; write 2 epoch=1 vote=1;"
     "send 2 vote to=1 epoch=1; restart 2 restored=1",
     "write 2 epoch=1 vote=3"},
    {"old image that promises again", MULTI, "D9",
     "promises 2 1@2.1; restart 2 restored=1; promises 2 1@1.3 silently",
     "send 2 promise to=3 1@1.3"},
    {"index out of all bounds", PAXOS, "D4", "write 1 1000@1.1",
     "write 1 18446744073709551615@1.1"},
    {"trace out of all bounds", PAXOS, "P3", "", "accept 1 18446744073709551615@1.1"},

    /* What Paxos chooses. */
    {"second value chosen for a slot", PAXOS, "P1", SEVEN "accepts 3 1@2.2=8", "accepts 2 1@2.2=8"},
    /* Accepts count that a later one has replaced, and those of nodes that are lost. */
    {"accepts at different times make a quorum", PAXOS, NULL,
     "accepts 1 1@1.1=7; accepts 1 1@2.1=7; accepts 2 1@1.1=7; lose 1; chosen 3 1@1.1=7", NULL},
    {"learner of what is not chosen", PAXOS, "P3", SEVEN "accepts 1 2@1.1=8", "chosen 1 2@1.1=8"},
    {"learner of another value", PAXOS, "P3", SEVEN "write 3 1@1.1=7", "chosen 3 1@1.1=9"},
    {"value written as learned and not chosen", PAXOS, "P3", "accepts 1 1@1.1=7",
     "write 3 1@1.1=7"},
    {"commit over a gap", PAXOS, "P3", "accepts 12 2@1.1=8; chosen 1 2@1.1=8", "commit 1 2"},
    {"commit written ahead by Paxos", MULTI, "P3", "write 1 epoch=1.1",
     "write 1 epoch=1.1 commit=1"},
    {"notice of what is not chosen", PAXOS, "P3",
     SEVEN "send 1 chosen to=3 1@1.1=7; send 1 chosen to=3 1@1.1 last=1 commit=1",
     "send 1 chosen to=3 1@1.1 last=2"},
    {"notice under a ballot that chose nothing", PAXOS, "P3",
     "accepts 12 1@2.1=7; send 1 chosen to=3 1@2.1 last=1", "send 1 chosen to=3 1@1.1 last=1"},
    {"learn reply with another value", PAXOS, "P3", SEVEN, "send 1 learn_reply to=3 1@1.1=9"},
    {"commit of Paxos that does not rise", PAXOS, "P8", "accepts 12 1@1.2=7; commit 1 1",
     "commit 1 1"},
    {"states of Paxos nodes that differ", PAXOS, "P9",
     SEVEN "apply 1 1 hash=5; chosen 2 1@1.1=7; commit 2 1", "apply 2 1 hash=6"},
    {"apply of what was overwritten", PAXOS, "D1", /* as if phase 1 had not found 7 */
     SEVEN "accepts 2 1@2.2=9", "apply 1 1 hash=5"},

    /* Acceptors keep their promises. */
    {"accept below a promise", PAXOS, "P4", /* first in another slot */
     "promises 1 1@2.2; accepts 1 1@2.2=7; accepts 1 2@1.1=7", "accepts 1 1@1.1=7"},
    {"promise for all slots binds each", MULTI, "P4", "promises 3 1@2.2; accepts 3 5@2.2=7",
     "accepts 3 6@1.1=8"},
    {"accept that does not raise the promise", MULTI, "P4", "promises 3 1@2.2; accepts 3 1@2.2=7",
     "accepts 3 2@3.3=7"},
    {"accept written behind a promise", MULTI, "P4", "accept 2 1@1.1=7; write 2 epoch=2.3",
     "write 2 1@1.1=7"},
    {"promise written that falls", PAXOS, "P4", "promises 1 1@1.1; promises 1 1@2.2",
     "write 1 1@1.1"},
    {"promise traced that falls", PAXOS, "P4", "promise 1 1@2.2; promise 1 2@1.2",
     "promise 1 1@1.2"},
    {"accept sent below a promise", MULTI, "P4",
     "promises 2 1@1.1; accepts 2 1@1.1=7; promises 2 1@2.3 1@1.1=7",
     "send 2 accepted to=1 1@1.1 last=1"},
    {"ballot for all slots that falls", MULTI, "P4", "write 1 epoch=2.1", "write 1 epoch=1.1"},
    {"acceptor that cuts its log", PAXOS, "P4", "accepts 1 1@1.2=7", "write 1 cut=1"},
    {"promise of a trimmed slot", PAXOS, "P10",
     SEVEN "apply 1 1 hash=5; flush 1 1; trim 1 1@1.1; promises 1 2@2.2",
     "send 1 promise to=2 1@2.2 last=1"},
    {"page that forgets a trimmed slot", MULTI, "P10",
     LED "propose 1 1@1.1=7; accepts 12 1@1.1=7; chosen 2 1@1.1=7; commit 2 1; apply 2 1 hash=5;"
         "flush 2 1; trim 2 1@1.1; promises 2 1@2.3 commit=1",
     "send 2 promise to=3 1@2.3"},
    {"trim ahead of the state", PAXOS, "P10", SEVEN "apply 1 1", "trim 1 1@1.1"},
    {"promise sent before it is durable", PAXOS, "P14", "promises 1 1@2.2",
     "send 1 promise to=3 1@3.3 last=1"},
    {"promise beyond the reserved block", PAXOS, "P14",
     "write 1 epoch=9.1; promise 1 1@8.2 reserved; send 1 promise to=2 1@8.2 last=1",
     "promise 1 1@9.2 reserved"},
    {"promise in a block that is not durable", PAXOS, "P14", "hand 1 epoch=9.1",
     "promise 1 1@2.2 reserved"},
    {"promise within the block that was never made", PAXOS, "P14", "write 1 epoch=9.1",
     "send 1 promise to=2 1@2.2 last=1"},
    {"reserved promise with a value that is not durable", PAXOS, "P14",
     "write 1 epoch=9.1; accept 1 1@1.2=7", "promise 1 1@2.1 reserved"},
    {"reserved promise in Multi-Paxos", MULTI, "P14", "write 1 epoch=9.1",
     "promise 1 1@9.1 reserved"},
    {"reserved promise forgotten at the second restart", PAXOS, "P4",
     "write 1 epoch=9.1; promise 1 1@3.2 reserved; restart 1 epoch=9.1; restart 1 epoch=9.1",
     "accept 1 1@2.3=7"},
    {"block ignored after a restart", PAXOS, "P4",
     "write 1 epoch=9.1; restart 1 epoch=9.1; promise 1 1@9.2", "promise 1 2@8.2"},
    {"own reserved promise counts only once it is made", PAXOS, "P6",
     "write 3 epoch=9.3; promises 1 1@1.3; promise 3 1@1.3 reserved; propose 3 1@1.3=7;"
     "promises 1 2@1.3",
     "propose 3 2@1.3=7"},
    {"promise for all slots sent before it is durable", MULTI, "P14", "promises 1 1@2.2",
     "send 1 promise to=3 1@3.3"},
    {"accept sent before it is durable", PAXOS, "P14", /* to itself: counted alike */
     "accepts 1 1@1.1=7", "send 1 accepted to=1 1@1.1 last=2"},
    {"message from an earlier life is acted on by Paxos", PAXOS, "P14", "receive 1 from=2 ctx=2",
     "receive 1 from=2 ctx=1"},
    {"value sent with a promise before it is durable", MULTI, "P14",
     "write 2 epoch=2.3; send 2 promise to=3 1@2.3", "send 2 promise to=3 1@2.3 1@1.1=7"},

    /* Proposers propose what is safe. */
    {"two values of one slot and ballot", PAXOS, "P5", "accepts 1 1@1.1=7; accepts 2 2@1.1=8",
     "accepts 2 1@1.1=8"},
    {"value other than that of the highest ballot promised", PAXOS, "P6",
     "accepts 1 1@1.1=7; accepts 2 1@2.2=8; promises 1 1@3.3 1@1.1=7; promises 2 1@3.3 1@2.2=8;"
     "propose 3 1@3.3=8; promises 1 1@4.3 1@1.1=7; promises 2 1@4.3 1@2.2=8",
     "propose 3 1@4.3=7"},
    /* Any quorum of those that promised will do; its own promise needs no message. */
    {"value is free by a quorum that accepted none", PAXOS, NULL,
     "accepts 1 1@1.1=7; promises 1 1@3.3 1@1.1=7; promises 2 1@3.3; promises 3 1@3.3 silently;"
     "propose 3 1@3.3=9",
     NULL},
    {"value that is not free", PAXOS, "P6",
     "accepts 1 1@1.1=7; promises 1 1@3.3 1@1.1=7; promises 3 1@3.3 silently", "propose 3 1@3.3=9"},
    {"proposal whose own promise is not durable", PAXOS, "P6",
     "promises 12 1@1.3; propose 3 1@1.3=7; promises 1 2@1.3; promise 3 2@1.3; hand 3 2@1.3",
     "propose 3 2@1.3=7"},
    /* What is chosen binds every higher ballot, whatever promises seem to say. */
    {"proposal against what is chosen", PAXOS, "P6",
     SEVEN "promises 2 1@2.3 1@1.1=7; promises 3 1@2.3; propose 3 1@2.3=7;"
           "promises 2 1@3.3 1@1.1=7; promises 3 1@3.3",
     "propose 3 1@3.3=8"},
    {"promise that hides a value", PAXOS, "P6", "accepts 1 1@1.1=7; promises 1 1@2.2 1@1.1=7",
     "promises 1 1@3.3"},
    {"promise that hides a value found at a restart", MULTI, "P6",
     "promises 2 1@1.1; accepts 2 1@1.1=7; restart 2 epoch=1.1 1@1.1=7; promises 2 1@2.3 silently",
     "send 2 promise to=3 1@2.3"},
    {"value of a later page is proposed", MULTI, NULL, PAGES "propose 1 2@2.1=8", NULL},
    {"value of a later page binds the leader", MULTI, "P6", PAGES, "propose 1 2@2.1=9"},
    {"proposal by a node that does not lead", MULTI, "P6", "promises 12 1@1.1",
     "propose 1 1@1.1=7"},
    {"gap filled with a new value", MULTI, "P8",
     "promises 2 1@1.2; accepts 2 3@1.2=7; promises 1 1@2.1; promises 2 1@2.1 3@1.2=7;"
     "became_leader 1 epoch=2.1; propose 1 1@2.1=0",
     "propose 1 2@2.1=9"},
    {"slot passed over by a leader", MULTI, "P8", LED "propose 1 1@1.1=7; propose 1 2@1.1=8",
     "propose 1 4@1.1=9"},

    /* Ballots and their leaders. */
    {"duel that does not end", PAXOS, "P12", "duel 1 1=7 last=64", "accept 1 1@65.1=7"},
    {"leader without a quorum of whole promises", MULTI, "P6",
     LED "promises 3 1@2.3; promises 2 1@2.3 next=4", "became_leader 3 epoch=2.3"},
    {"leader whose own promise is not durable", MULTI, "P14", "hand 1 epoch=1.1; promises 23 1@1.1",
     "became_leader 1 epoch=1.1"},
    {"ballot led twice", MULTI, "R1", LED "step_down 1 transfer", "became_leader 1 epoch=1.1"},
    {"leader under the ballot of another node", MULTI, "P7", "write 1 epoch=1.2",
     "became_leader 1 epoch=1.2"},
    {"proposal under the ballot of another node", PAXOS, "P7", "", "propose 1 1@1.2"},
    {"prepare under the ballot of another node", PAXOS, "P7",
     "write 1 epoch=9.1; send 1 prepare to=2 1@1.1 last=1", "send 1 prepare to=2 1@1.2 last=1"},
    {"ballot used by an earlier life", PAXOS, "P7", /* within a life they need not rise */
     "write 1 epoch=9.1; send 1 prepare to=2 1@3.1; send 1 prepare to=2 1@2.1;"
     "restart 1 epoch=9.1; send 1 prepare to=2 1@4.1",
     "send 1 prepare to=2 1@3.1"},
    {"ballot sent before it is reserved", PAXOS, "P7",
     "write 1 epoch=9.1; send 1 prepare to=2 1@9.1", "send 1 prepare to=2 1@10.1"},
    {"reserved rounds that fall", PAXOS, "P7", "write 1 epoch=2.1", "write 1 epoch=1.1"},

    /* The end of a configuration. */
    {"commit beyond the stop-sign", RAFT, "C1", STOP, "commit 1 3"},
    {"message that says a void slot is committed", RAFT, "C1", STOP,
     "send 1 heartbeat to=3 commit=3"},
    {"apply of what is void", RAFT, "R8", ENDED "apply 1 1; apply 1 2", "apply 1 3"},
    {"end at the second stop-sign", PAXOS, "C1", STOPS "end 1 2=multipaxos1", "end 2 3=raft1"},
    {"end that no quorum holds", PAXOS, "R8", STOPS "accepts 2 2@2.2=9", "end 1 2=multipaxos1"},
    {"stop-sign proposed again", RAFT, "C1", BEGUN, "write 1 3@1:1=raft1"},
    {"old stop-sign committed by an entry of the own term", RAFT, NULL,
     ONE "write 12 2@1=raft1; elect 2 epoch=2 by=12; write 12 3@2=0; commit 2 2", NULL},
    {"old stop-sign committed by counting", RAFT, "R7",
     ONE "write 12 2@1=raft1; elect 2 epoch=2 by=12; write 2 3@2=0", "commit 2 2"},
    {"forged stop-sign believed", RAFT, "C10", ONE, "end 1 2=raft1 from=3"},
    {"stop-sign taken over a gap", RAFT, "C2", ENDED, "end 3 2=raft1 from=1"},

    /* The beginning of the next. */
    {"void slot used again, while a node is behind", RAFT, NULL,
     BEGUN "changed 1; became_leader 1 epoch=1:1; write 12 3@1:1=9; commit 1 3;"
           "write 3 epoch=1 1@1=7 2@1=raft1 3@1=8",
     NULL},
    {"next engine is judged by its own rules", PAXOS, "P8",
     STOPS "end 1 2=multipaxos1; write 1 sign cut=3 epoch=1:1 commit=2 2@1:0=multipaxos1;"
           "became_leader 1 epoch=1:1; propose 1 3@1:1=9",
     "propose 1 5@1:1=8"},
    {"beginning without the cut", RAFT, "C2", ENDED,
     "hand 1 sign epoch=1:1 vote=1 commit=2 2@1:0=raft1"},
    {"beginning with the stop-sign under its old epoch", RAFT, "C2", ENDED,
     "hand 1 sign cut=3 epoch=1:1 vote=1 commit=2 2@1=raft1"},
    {"beginning without the commit", RAFT, "C2", ENDED,
     "hand 1 sign cut=3 epoch=1:1 vote=1 2@1:0=raft1"},
    {"beginning without the vote", RAFT, "C4", ENDED,
     "hand 1 sign cut=3 epoch=1:1 commit=2 2@1:0=raft1"},
    {"beginning of another successor", RAFT, "C8", ENDED,
     "hand 1 sign cut=3 epoch=1:1 commit=2 2@1:0=paxos1"},
    {"beginning written twice", RAFT, "C2", BEGUN, "hand 1" BEGIN},
    {"engine started before the beginning is durable", RAFT, "C2", ENDED "hand 1" BEGIN, "start 1"},
    {"message sent before the beginning is durable", RAFT, "C2",
     ENDED "hand 1" BEGIN "send 1 heartbeat to=2 epoch=1", "send 1 heartbeat to=2 epoch=1:1"},
    {"state flushed before the beginning is durable", RAFT, "C2", ENDED "hand 1" BEGIN "flush 1 1",
     "flush 1 2"},
    {"entry of the old configuration written", RAFT, "C3", BEGUN, "hand 2 3@1=8"},
    {"message of the old engine sent", RAFT, "C3", BEGUN, "send 1 heartbeat to=3 epoch=1"},
    {"first leader after a restart", RAFT, "C4", BEGUN "restart 1 1@1=7" BEGIN,
     "became_leader 1 epoch=1:1"},
    {"entries pulled without the term of their giver", RAFT, "C11", BEGUN "pulled 3 from=1 epoch=1",
     "hand 3 1@1=7"},
    {"entries given without the last term", RAFT, "C11",
     BEGUN "send 1 pull_reply to=3 epoch=1 1@1=7", "send 1 pull_reply to=3 1@1=7"},
    {"reply that was queued before the last term", RAFT, "C11",
     ENDED_LATER "hand 1" BEGIN "send 1 pull_reply to=3 epoch=1 1@1=7; sync 1",
     "send 1 pull_reply to=3 epoch=1 1@1=7"},
    {"queued reply without the term of the commit", RAFT, "C11", ENDED_LATER "hand 1" BEGIN,
     "send 1 pull_reply to=3 1@1=7"},
    {"last term lost in a crash, together with the end", RAFT, NULL,
     ENDED_LATER "restart 1 epoch=1 vote=1 1@1=7 2@1=raft1 3@1=8;"
                 "send 1 pull_reply to=3 epoch=1 1@1=7",
     NULL},

    /* Snapshots. */
    {"log goes on behind a snapshot", RAFT, NULL,
     INSTALL "write 3" SNAPSHOT "; start 3; restored 3 1 hash=5; write 13 2@1=8; commit 13 2;"
             "apply 3 2",
     NULL},
    {"snapshot of another state", RAFT, "R10", INSTALL "write 3" SNAPSHOT, "restored 3 1 hash=6"},
    {"snapshot used before its write is durable", RAFT, "R10", INSTALL "hand 3" SNAPSHOT,
     "restored 3 1 hash=5"},
    {"snapshot of another term", RAFT, "R10", INSTALL, "install 2 1@2"},
    {"snapshot of what the node has committed", RAFT, "R10", INSTALL, "install 1 1@1"},
    {"snapshot under a running engine", RAFT, "R10", INSTALL, "hand 2" SNAPSHOT},
    {"snapshot without its term", RAFT, "C11", INSTALL, "hand 3 snapshot 1@1 epoch=0 commit=1"},
    {"snapshot that takes back a vote", RAFT, "R1", INSTALL "install 2 1@1", "hand 2" SNAPSHOT},
    {"snapshot that cuts what follows it", RAFT, "R10", INSTALL "write 2 2@1=8; install 2 1@1",
     "hand 2 vote=1 cut=2" SNAPSHOT},
    {"snapshot that keeps what does not follow it", RAFT, "R3",
     "elect 3 epoch=1 by=23; write 3 1@1=8 2@1=9; elect 1 epoch=2 by=12; write 12 1@2=7;"
     "commit 1 1; apply 1 1; install 3 1@2",
     "hand 3 snapshot 1@2 epoch=2 commit=1"},
    {"promise of a slot below a snapshot", PAXOS, "P10",
     SEVEN "apply 1 1; install 3 1@1.1; write 3 snapshot 1@1.1 epoch=0 commit=1",
     "send 3 promise to=2 1@2.2 last=1"},
    {"snapshot without its stop-sign", RAFT, "C10", ACROSS,
     "hand 3 snapshot 2@1:0 cut=3 epoch=1:1 vote=1 commit=2"},
    {"snapshot that keeps what is void", RAFT, "C2", ACROSS,
     "hand 3 snapshot 2@1:0 2=raft1 epoch=1:1 vote=1 commit=2"},
    {"old engine behind a snapshot", RAFT, "C3",
     ACROSS "write 3 snapshot 2@1:0 2=raft1 cut=3 epoch=1:1 vote=1 commit=2; start 3",
     "hand 3 3@1=8"},

    /* Clients at the border. */
    {"read by a void read point", RAFT, "C5",
     STOP "read_ready 1 1 time=5; read_ready 1 2 time=7; commit 1 2; end 1 2=raft1; apply 1 1;"
          "apply 1 2; read 1 time=4",
     "read 1 time=6"},
    {"change answered before a quorum runs it", RAFT, "C8", ENDED "write 1" BEGIN, "changed 1"},
    {"change that takes effect twice", RAFT, "C8", BEGUN "write 1 3@1:1=raft2",
     "write 2 3@1:1=raft2"},

    /* Nodes without a vote. */
    {"observer that campaigns", RAFT, "R8", "restart 4", "became_candidate 4 epoch=1"},
    {"observer that votes", RAFT, "R8", "restart 4; write 4 epoch=1", "hand 4 epoch=1 vote=1"},
    {"observer that promises", PAXOS, "R8", "restart 4", "hand 4 1@1.1"},
    {"observer that answers an engine", RAFT, "R8", ONE PULLS("4"),
     "send 4 append_reply to=1 epoch=1 last=1"},
    {"observer that holds what is not chosen", RAFT, "R8", ONE PULLS("4") "write 1 2@1=8",
     "hand 4 2@1=8"},
    {"observer that signs", RAFT, "C10", STOP PULLS("4") "end 4 2=raft1 from=1",
     "hand 4 by=4" BEGIN},
    {"observer that reads alone", RAFT, "R9",
     "restart 4; receive 4 read_point from=1 time=5; read 4 time=5", "read_ready 4 time=6"},
    {"read point for an earlier life", RAFT, "R9",
     "receive 1 read_point_ask from=4 ctx=1; send 1 read_point to=4; receive 1 from=4 ctx=2",
     "send 1 read_point to=4"},
    {"engine that keeps a removed voter", RAFT, "R8",
     REMOVED CROSS("12", "vv") "send 1 heartbeat to=2 epoch=1:1",
     "send 1 heartbeat to=3 epoch=1:1"},
    {"lost disk excuses only its own copy", "paxos", 5, "D1",
     "accepts 123 1@1.1=7; commit 1 1; lose 3; apply 1 1; accepts 2 1@2.2=9",
     "answer 1 applied=1 write=1"},

    /* Members come and go. */
    {"member added unasked", RAFT, "C12", "", FIRST("vvvi")},
    {"member removed unasked", RAFT, "C8", "", FIRST("vv")},
    {"member that stays after its removal", RAFT, "C8", "asks 3 remove id=1", FIRST("vvv")},
    {"voter that loses its vote", RAFT, "C8", "", FIRST("vvs")},
    {"new member that votes at once", RAFT, "C6", "", HEALED("vv-v")},
    {"id that comes back", RAFT, "C12", REMOVED CROSS("12", "vv") "asks 3 add id=2", SECOND("vvi")},
    {"member that gets another key", RAFT, "C12", "believes 3", FIRST("vvV")},
    {"second disk under an id", RAFT, "C12", "believes 3", "believes 3 key=9"},
    {"invited node joins", RAFT, NULL, INVITED "claims 4;" SECOND("vvvs"), NULL},
    {"join by another proof than the ticket", RAFT, "C12", INVITED "claims 4 from=9",
     SECOND("vvvs")},
    {"disk replaced by the key of another", RAFT, "C12", "believes 23; claims 4 from=2",
     FIRST("vv-s")},
    {"standby is promoted", RAFT, NULL, CAUGHT_UP("vv-s") SECOND("vv-v"), NULL},
    {"laggard promoted", RAFT, "C6", HEALED("vv-s") "asks 4 promote id=2", SECOND("vv-v")},
    {"learner is promoted by name", RAFT, NULL,
     CAUGHT_UP("vv-l") "asks 4 promote id=2;" SECOND("vv-v"), NULL},
    {"learner promoted unasked", RAFT, "C6", CAUGHT_UP("vv-l"), SECOND("vv-v")},
    {"promotion to an even number", RAFT, "C6", CAUGHT_UP("vv-s") "asks 2 remove id=2",
     SECOND("v--v")},
    {"silent member is removed", RAFT, NULL,
     "receive 1 from=2 time=5; read_ready 1 time=5;" REMOVED, NULL},
    {"change that needs a silent member", RAFT, "C6",
     "receive 1 from=3 time=5; read_ready 1 time=5", REMOVED},
    {"silent member is needed by force", RAFT, NULL,
     "read_ready 1 time=5; asks 3 remove id=1 force=1;" FIRST("vv"), NULL},
    {"configuration believed that was not chosen", RAFT, "C10", REMOVED "believes 3 2=raft1/vv",
     "believes 3 2=raft1/v-v"},
    {"removed node leaves", RAFT, NULL, REMOVED CROSS("12", "vv") "removed 3; changed 1", NULL},
    {"removed node leaves by the old quorum", RAFT, "C7", REMOVED PULLS("3") CROSS("13", "vv"),
     "removed 3"},
    {"member that takes itself to be removed", RAFT, "C7", BEGUN, "removed 3"},
};

static const struct observer_case *now;

static const char *choose(uint32_t i)
{
    now = i < ARRAY_SIZE(cases) ? &cases[i] : NULL;
    return now == NULL ? NULL : now->name;
}

TEST_VARIANTS(choose)

TEST(test_observer_sees)
{
    observer_case_run(now);
}
