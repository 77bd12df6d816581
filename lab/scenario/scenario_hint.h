/*
 * scenario_hint.h - what to write instead of a word that people try, but the language lacks.
 */
#ifndef SYNOD_LAB_SCENARIO_SCENARIO_HINT_H
#define SYNOD_LAB_SCENARIO_SCENARIO_HINT_H

#include "lab/scenario/scenario.h"

/* Where the word stands. */
enum hint_place {
    HINT_LINE = 1,        /* It begins a line. */
    HINT_FAULT = 2,       /* It follows the time or the condition. */
    HINT_NODE = 4,        /* It stands for a node. */
    HINT_EXPECTATION = 8, /* It follows `expect`. */
    HINT_REST = 16,       /* It begins a step whose words after the node are missing or wrong. */
};

/* Returns static advice for an error message, or NULL if there is none for this word. */
const char *scenario_hint(enum hint_place place, struct bytes word);

/* These are the names of the options in a script. */
extern const char *const scenario_option_words[SCENARIO_OPTIONS];

/* Returns the key of a node's configuration that an option stands for, or NULL. */
const char *scenario_option_setting(enum scenario_option option);

/* Returns the option that a misspelled word or the name of a setting probably means, or NULL. */
const char *scenario_option_meant(struct bytes word);

/* Adds the value of an option, as a script writes it. */
void scenario_print_option(const struct scenario *s, enum scenario_option option, struct buf *out);

#endif
