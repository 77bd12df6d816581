/*
 * situation.h - the questions that a comparison answers: a script, and the measure that decides.
 *
 * The questions depend only on which scripts are run, never on the results. To pick the largest of
 * many differences afterwards would make any confidence interval meaningless. In each of these
 * measures except throughput, less is better.
 */
#ifndef SYNOD_LAB_COMPARE_SITUATION_H
#define SYNOD_LAB_COMPARE_SITUATION_H

#include "lab/compare/compare.h"

enum { SITUATIONS_MAX = 2 * COMPARE_SCRIPTS_MAX };

/* The script whose throughput over time opens the page. */
#define SITUATION_PICTURE "crash-and-partition"

/* The scripts whose latency and throughput make the second picture, by rising load. */
enum { SITUATION_LOADS = 4 };
extern const char *const situation_loads[SITUATION_LOADS];

struct situation {
    const char *title; /* static, or the name of the script */
    uint32_t script;   /* an index into the scripts of the options */
    uint32_t measure;
    const char *purpose; /* completes "Choose the winner for ..."; NULL in a named script */
};

/* Writes the names of the scripts of the standard situations, each once, and returns how many. */
uint32_t situation_scripts(const char *ret_names[COMPARE_SCRIPTS_MAX]);

/* What tables and charts call a script, and a step of the picture. */
const char *situation_title(const struct compare_options *o, const struct compare_script *script);
const char *situation_mark(const struct scenario_step *step);

/* Writes the situations of a comparison, and returns how many. If the user has named the scripts,
 * or no standard situation is among them, each script has two: its down-time and its latency. */
uint32_t situation_list(const struct compare_options *o, struct situation ret_list[SITUATIONS_MAX]);

#endif
