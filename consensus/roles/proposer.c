/*
 * proposer.c - how one value is chosen (Paxos Made Simple 2.2 and 2.3).
 *
 * A value is chosen once a majority of the acceptors has accepted it under one ballot. Other
 * proposers may not know that, and go on with higher ballots. That is harmless as long as each of
 * them proposes the same value again.
 *
 * Phase 1 sees to it. Any two majorities share an acceptor, so a majority of promises reports every
 * value that a lower ballot has got chosen. And since those acceptors now refuse lower ballots, no
 * such ballot can get an unreported value chosen later.
 */
#include "consensus/roles/proposer.h"

/* Counts the answer if it belongs to this phase of this ballot, and returns whether it does. An
 * acceptor that answers twice counts once. */
static bool count(struct proposer *p, enum proposer_phase phase, const struct membership *acceptors,
                  struct proposer_answer answer)
{
    if (p->phase != phase || answer.ballot != p->ballot) {
        return false;
    }
    int rank = membership_rank(acceptors, answer.acceptor);
    ASSERT(rank >= 0);
    p->agreed |= UINT64_C(1) << rank;
    return true;
}

/* Phase 1a: the proposer picks a new ballot, and asks the acceptors to promise it. */
void proposer_prepare(struct proposer *p, uint64_t ballot)
{
    ASSERT(ballot > p->ballot);
    proposer_abandon(p);
    p->phase = PROPOSER_PREPARING;
    p->ballot = ballot;
}

/* Phase 1b: an acceptor has promised to accept no lower ballot, and says what it has accepted. */
bool proposer_on_promise(struct proposer *p, const struct membership *acceptors,
                         struct proposer_answer promise)
{
    if (!count(p, PROPOSER_PREPARING, acceptors, promise)) {
        return false;
    }
    if (promise.accepted != NULL) {
        (void) proposer_keep_highest(&p->highest, promise.accepted);
    }
    if (quorum_reached(acceptors, p->agreed)) {
        p->phase = PROPOSER_PREPARED;
    }
    return p->phase == PROPOSER_PREPARED;
}

/* The promises may report different values, but only that of the highest ballot can have been
 * chosen. Had a lower ballot got its value chosen, the higher one would carry that value too. */
bool proposer_keep_highest(struct entry *highest, const struct entry *reported)
{
    if (reported->epoch <= highest->epoch) { /* The epoch of an entry is its ballot. */
        return false;
    }
    value_unref(highest->value);
    *highest = *reported;
    highest->value = value_ref(reported->value);
    return true;
}

/* Phase 2a, the central rule of Paxos: the proposer must take the value of the highest-numbered
 * proposal among the promises. It may take its own only if they have reported none. */
void proposer_propose(struct proposer *p, struct value *wanted)
{
    ASSERT(p->phase == PROPOSER_PREPARED);
    p->value = value_ref(p->highest.value != NULL ? p->highest.value : wanted);
    p->phase = PROPOSER_ACCEPTING;
    p->agreed = 0;
}

/* Phase 2b: an acceptor has accepted the proposal. When a majority has, the value is chosen. */
bool proposer_on_accepted(struct proposer *p, const struct membership *acceptors,
                          struct proposer_answer accepted)
{
    if (!count(p, PROPOSER_ACCEPTING, acceptors, accepted)) {
        return false;
    }
    if (quorum_reached(acceptors, p->agreed)) {
        p->phase = PROPOSER_CHOSEN;
    }
    return p->phase == PROPOSER_CHOSEN;
}

/* A proposer may abandon a proposal at any time. Its requests may still arrive, so the value that
 * it has proposed may be chosen all the same. */
void proposer_abandon(struct proposer *p)
{
    value_unref(p->highest.value);
    value_unref(p->value);
    *p = (struct proposer) {.phase = PROPOSER_IDLE, .ballot = p->ballot};
}
