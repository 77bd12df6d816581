/*
 * play_mutant.c - the name of the broken rule: none. The Makefile fills it in for a mutant.
 */
#include "lab/play/play.h"

const char play_mutant[PLAY_MUTANT_SIZE] = "";
