/* cmd_random.h - synod-sim explore --random: many runs of lab/random/random_run.h. */
#ifndef SYNOD_LAB_CMD_CMD_RANDOM_H
#define SYNOD_LAB_CMD_CMD_RANDOM_H

#include "lab/cmd/cmd.h"

#define RANDOM_DEFAULT_SECONDS 10

/* Searches one engine, as --seed, --runs, --seconds and --steps say. Returns what cmd.run does. */
int cmd_random(const struct cmd_args *args, const struct engine_ops *engine, struct buf *error);

#endif
