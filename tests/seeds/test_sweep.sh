#!/usr/bin/env bash
# Runs seeds of each engine in the simulator. Each group of scripts/run-tests has its own range.
# run-tests: also in rest and long and soak-seeds
set -uo pipefail
sim=${SYNOD_SIM:-build/synod-sim}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# What must be reached is asked of many runs only, and fixed ones, so that it is red for everybody or for nobody.
reach_every_mark() {
  local seeds
  for seeds in ${SIM_SEEDS:-200 250 300 400 500 600}; do
    "$sim" sweep --seeds "$seeds" --reach --resume "$work/sweep" && return
  done
  return 1
}

# The runner shows the last line, which counts the runs.
case ${TEST_GROUP:-} in
  rest) "$sim" sweep --from 11 --seeds 40 --no-reach ;;
  long) reach_every_mark ;;
  soak-seeds) "$sim" sweep --from "${SYNOD_SEED}00000" --seconds "$SIM_SECONDS" --until-red --no-reach ;;
  *) "$sim" sweep --seeds 10 --no-reach ;;
esac 2>&1 | sed '$s/^/# outcomes: /'
