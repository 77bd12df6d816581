/*
 * acceptor_messages.h - applies the acceptor's rules to each slot of a request, and answers it.
 *
 * Promise and accepted leave after the write, because they promise; nack leaves at once,
 * because it promises nothing. A slot whose value is chosen is answered "chosen" with the value, or
 * with the commit index alone when the value is no longer in memory or was sent before: the asker
 * learns it by MSG_PAXOS_LEARN (learner.h). It is never answered "nothing accepted" (P10).
 *
 * A value that is known to be accepted but not to be chosen is always in memory, so that no promise
 * ever waits for the store.
 *
 * A PREPARE that a timer repeats has `reject` set, and is a probe (flow.h). If its answer would
 * carry values, a NACK with `reject` takes its place: it refuses nothing, and follows the first
 * answer in the bulk lane. A proposer that gets it and still lacks that answer asks again without
 * `reject`. An ACCEPT without entries is a probe too, and is answered by an ACCEPTED for no slot.
 * That has `reject` if the log has no room for any slot above the proposer's commit index.
 *
 *     type             fields
 *     PAXOS_PROMISE    epoch = ballot; [pos.index, last] the slots covered; entries: what was
 *                      accepted there (entry.epoch = accepted ballot); commit; ctx echoed;
 *                      hint.index = where to ask on, 0 when the promise is complete (one for all)
 *     PAXOS_ACCEPTED   epoch = ballot; [pos.index, last] the slots; commit; ctx echoed
 *     PAXOS_NACK       epoch = ballot refused; [pos.index, last] the slots; hint.epoch = promised;
 *                      ctx echoed
 *     PAXOS_CHOSEN     entries: chosen ones; commit. The other form is in learner.h
 */
#ifndef SYNOD_CONSENSUS_ROLES_ACCEPTOR_MESSAGES_H
#define SYNOD_CONSENSUS_ROLES_ACCEPTOR_MESSAGES_H

#include "consensus/engine.h"

struct acceptor;

/* engine_ops.valid of both Paxos engines: a request is made under a ballot of its sender, ranges of
 * slots are some, and what a promise shows is not chosen and not far above what is. */
bool acceptor_message_valid(const struct engine *e, const struct message *m);

/* Refuses a PREPARE for all slots: the answer tells promised_all. */
void acceptor_nack_all(const struct acceptor *a, struct engine *e, const struct message *m);

/* PREPARE for all slots from pos.index on: answers with one page of a promise, or a nack. */
void acceptor_on_prepare_all(struct acceptor *a, struct engine *e, const struct message *m);

/* PREPARE for each slot of [pos.index, last]: answers promises, nacks and chosen ones. */
void acceptor_on_prepare_slots(struct acceptor *a, struct engine *e, const struct message *m);

/* ACCEPT of m's entries under m's ballot: answers accepted, nacks and chosen ones. */
void acceptor_on_accept(struct acceptor *a, struct engine *e, const struct message *m);

#endif
