#!/usr/bin/env bash
# The simulator is a function of its seed (S1): the same seeds give the same traces twice, on one
# core and on several, and in another build: this one and the unoptimised one, which is built here.
# The two builds also tell the same stories of red random runs.
# run-tests: long
set -u
cd "$(dirname "$0")/../../.."
unset MAKEFLAGS MAKELEVEL MFLAGS SYNOD_SEED
SYNOD_SIM=${SYNOD_SIM:-$PWD/build/synod-sim}
seeds=8
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
passed=0 failed=0

ok() { passed=$((passed + 1)); }
bad() {
  failed=$((failed + 1))
  printf 'failed: %s\n' "$1"
}

# The hashes of all traces of a sweep, one line an engine, into $work/NAME. The name, the program,
# and more flags.
hashes() {
  local name=$1 program=$2
  shift 2
  "$program" sweep --seeds "$seeds" --no-reach --quiet --json "$work/$name.json" "$@" \
    >"$work/$name.out" 2>&1
  if [ $? -gt 1 ]; then # red runs are for other tests
    bad "$name: $(tail -n 1 "$work/$name.out")"
    return 1
  fi
  grep -oE '"(engine|trace_hash)": ?"[a-z0-9]+"' "$work/$name.json" >"$work/$name"
}

# Where the traces of two programs part, to begin looking.
first_difference() {
  local engine seed
  for engine in raft multipaxos paxos; do
    for ((seed = 1; seed <= seeds; seed++)); do
      "$1" run "$engine:$seed" --trace "$work/a.jsonl" >"$work/a.out" 2>&1
      "$2" run "$engine:$seed" --trace "$work/b.jsonl" >"$work/b.out" 2>&1
      if ! cmp -s "$work/a.jsonl" "$work/b.jsonl"; then
        printf 'first difference in %s:%d, %s\n' "$engine" "$seed" \
          "$(cmp "$work/a.jsonl" "$work/b.jsonl" 2>&1 | grep -oE 'line [0-9]+')"
        diff "$work/a.jsonl" "$work/b.jsonl" | head -n 4
        return
      fi
    done
  done
  echo 'the traces that are written do not differ'
}

# same NAME1 PROGRAM1 NAME2 PROGRAM2
same() {
  if [ -s "$work/$1" ] && cmp -s "$work/$1" "$work/$3"; then
    ok
  else
    bad "the traces of $1 and $3 differ"
    first_difference "$2" "$4"
  fi
}

if ! hashes once "$SYNOD_SIM" --jobs 1; then
  echo "$passed passed, $failed failed"
  exit 1
fi

# Where nothing is laid out at random, addresses are others. A container may forbid that.
printf '#!/bin/sh\nexec setarch -R "%s" "$@"\n' "$SYNOD_SIM" >"$work/fixed.sh"
chmod +x "$work/fixed.sh"
again=$work/fixed.sh
"$again" --version >/dev/null 2>&1 || again=$SYNOD_SIM
hashes again "$again" --jobs 3 && same once "$SYNOD_SIM" again "$again"

# The stories that this program tells of the broken copies of the template.
stories() {
  local script
  for script in lab/engines/broken/*.sed; do
    "$1" explore --random --engine "$(basename "$script" .sed)" --runs 2000 | sed '/^$/,$d'
  done
}

same_stories() {
  stories build/release/broken/synod-sim >"$work/release.stories"
  stories build/plain/broken/synod-sim >"$work/debug.stories"
  if grep -q '^STORY' "$work/release.stories" && diff "$work/release.stories" "$work/debug.stories"; then
    ok
  else
    bad 'the stories of the two builds differ, or there are none'
  fi
}

debug=$PWD/build/plain/synod-sim
if make -j"$(nproc)" BUILD=debug OUT=build/plain CFLAGS=-g0 build/plain/{,broken/}synod-sim >"$work/make.log" 2>&1 &&
  make -j"$(nproc)" BUILD=release build/release/broken/synod-sim >"$work/make.log" 2>&1; then
  hashes debug "$debug" && same once "$SYNOD_SIM" debug "$debug"
  same_stories
else
  bad "the unoptimised build: $(tail -n 3 "$work/make.log")"
fi

echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
