/*
 * play_words.h - messages and the events of consensus/trace.h in words, for live sessions and
 * films.
 */
#ifndef SYNOD_LAB_PLAY_PLAY_WORDS_H
#define SYNOD_LAB_PLAY_PLAY_WORDS_H

#include "consensus/message.h"
#include "consensus/trace.h"

enum { PLAY_EPOCH_SIZE = 24, PLAY_LABEL_SIZE = 26, PLAY_TEXT_SIZE = 200, PLAY_VALUES_SHOWN = 4 };

/* Within its configuration: a term ("3"), a ballot as round.node ("2.1"), or "" for none. */
void play_epoch_text(uint8_t engine, uint64_t epoch, char text[PLAY_EPOCH_SIZE]);

/* What the engine's papers call one place of the log: "entry" in Raft, otherwise "slot". */
const char *play_slot_noun(uint8_t engine);

/* The name that a reader sees for a type of message: "AppendEntries" where the Raft paper has a
 * name, otherwise that of consensus/message.h. It is one word, which " reply" may follow. */
const char *play_message_name(uint8_t type);

/* "Node 1 votes for node 2 in term 3." `value` names the value whose checksum the event has; NULL
 * or "": it is not known. The text is "" for kinds that no engine emits, and for marks that tell
 * a reader nothing new. */
void play_event_text(const struct trace_event *e, const char *value, char text[PLAY_TEXT_SIZE]);

/* The slots that a message speaks of. */
struct play_span {
    uint64_t first; /* 0: none */
    uint64_t last;
};
struct play_span play_span_of(const struct message *m);

/* Says in a word what a value is: "x=7". */
struct play_labels {
    void (*of)(void *ctx, const struct value *value, char label[PLAY_LABEL_SIZE]);
    void *ctx;
};

/* "accept 2 (ballot 1.1): x=7", or "promise 2 (ballot 2.3): x=7 accepted in ballot 1.1". The text
 * begins with play_message_name. */
void play_message_text(const struct message *m, struct play_labels labels,
                       char words[PLAY_TEXT_SIZE]);

/* The sentence of a SEND, a RECEIVE, or a DROP by the network, of a message with these words. */
void play_travel_text(const struct trace_event *e, const char *words, char text[PLAY_TEXT_SIZE]);

#endif
