#!/usr/bin/env bash
# run-tests: long
# The check scripts find what they are for, and do not find what is right: each case is a tree of
# one file, and the rule it should break ("" for none).
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
passed=0 failed=0
# The start of Python costs more than a case: so no wrapper such as pyenv's, and no site packages.
python=$(python3 -c 'import sys; print(sys.executable)')

# expect SCRIPT PATH RULE TEXT: runs the script over a tree that holds TEXT at PATH.
expect() {
  local script=$1 path=$2 rule=$3 text=$4 output status
  rm -rf "$work/tree"
  mkdir -p "$work/tree/$(dirname "$path")"
  printf '%b' "$text" >"$work/tree/$path"
  output=$("$python" -S "$root/scripts/$script" "$work/tree" 2>&1)
  status=$?
  if [ -z "$rule" ] && [ $status -eq 0 ]; then
    passed=$((passed + 1))
  elif [ -n "$rule" ] && [ $status -eq 1 ] && grep -q "^$path:[0-9]*: .*$rule" <<<"$output"; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    printf 'failed: %s %s should say "%s"; exit status %d:\n%s\n' \
      "$script" "$path" "$rule" "$status" "$output"
  fi
}
layers() { expect check-layers "$@"; }
style() { expect check-style "$@"; }

layers base/a.c 'base/ may not include' '#include "kv/disk/store.h"\n'
layers base/a.c '' '#include "base/err.h"\n#include <string.h>\n'
layers base/a.c '<uv.h>: not in this file' '#include <uv.h>\n'
layers base/a.c 'no threads' '#include <pthread.h>\n'
layers consensus/a.c 'consensus/ may not include' '#include "proto/wire_kv.h"\n'
layers consensus/a.c 'consensus/ may not include' '#include "net/http/grpc.h"\n'
layers consensus/a.c 'does no I/O' '#include <unistd.h>\n'
layers consensus/a.c '' '#include "base/err.h"\n#include "consensus/log.h"\n'
layers proto/a.c '' '#include "consensus/message.h"\n'
layers proto/a.c 'proto/ may not include' '#include "consensus/engine.h"\n'
layers proto/wire_a.c '' '#include "proto/kv.pb-c.h"\n#include <protobuf-c/protobuf-c.h>\n'
layers proto/a.h 'generated headers' '#include "proto/kv.pb-c.h"\n'
layers kv/state/a.c '' '#include "proto/kv.pb-c.h"\n'
layers kv/replica/a.c 'generated headers' '#include "proto/kv.pb-c.h"\n'
layers consensus/raft/a.c '' '#include "consensus/log.h"\n'
layers consensus/raft/a.c 'consensus/raft/ may not' '#include "consensus/paxos/paxos.h"\n'
layers consensus/a.c 'consensus/ may not' '#include "consensus/raft/raft.h"\n'
layers kv/disk/a.c 'kv/disk/ may not' '#include "kv/state/mvcc/mvcc.h"\n'
layers kv/state/a.c 'kv/state/ may not' '#include "kv/replica/replica.h"\n'
layers kv/replica/a.c 'kv/replica/ may not' '#include "kv/api/api.h"\n'
layers kv/api/a.c 'kv/api/ may not' '#include "kv/server/server.h"\n'
layers kv/server/a.c 'kv/server/ may not' '#include "kv/cli/cli.h"\n'
layers kv/server/a.c '' '#include "base/err.h"\n#include "kv/api/api.h"\n#include "kv/disk/store.h"\n'
layers kv/state/a.c 'no threads' '#include <pthread.h>\n'
layers net/a.c 'net/ may not include' '#include "consensus/consensus.h"\n'
layers net/a.c '' '#include <uv.h>\n#include <nghttp2/nghttp2.h>\n#include <openssl/ssl.h>\n'
layers net/a.h 'no third-party header in a header' '#include <uv.h>\n'
layers kv/replica/a.c '<uv.h>' '#include <uv.h>\n'
layers kv/server/a.c '' '#include <uv.h>\n'
layers kv/state/a.c '<leveldb/c.h>' '#include <leveldb/c.h>\n'
layers kv/disk/leveldb/store_leveldb.c '' '#include <leveldb/c.h>\n'
layers kv/disk/store_leveldb.h 'in a header' '#include <leveldb/c.h>\n'
layers kv/a.c 'unknown header' '#include <lzma.h>\n'
layers kv/a.c 'from the root' '#include "store.h"\n'
layers kv/a.c '' '/*\n#include <uv.h>\n*/\n'
layers lab/sim/a.c '<uv.h>' '#include <uv.h>\n'
layers lab/run/a.c 'lab/run/ may not' '#include "lab/sim/sim.h"\n'
layers lab/cmd/a.c 'lab/cmd/ may not' '#include "tests/support/test.h"\n'
mkdir -p "$work/full/net"
touch "$work/full/net/"{1..37}.c
if "$root/scripts/check-layers" "$work/full" | grep -q '^net:1: 37 files'; then
  passed=$((passed + 1))
else
  failed=$((failed + 1))
  echo 'failed: check-layers should refuse a folder of 37 files'
fi
layers tests/unit/test_a.c '' '#include <cmocka.h>\n'
layers kv/a.c 'reads a clock' 'int f(void) { return time(0); }\n'
layers kv/a.c 'reads a clock' 'int f(void) { return clock_gettime (0, 0); }\n'
layers kv/a.c 'random' 'int f(void) { return rand(); }\n'
layers kv/a.c 'environment' 'char *f(void) { return getenv("HOME"); }\n'
layers kv/a.c 'sleeps' 'void f(void) { usleep(1); }\n'
layers kv/a.c 'ends the process' 'void f(void) { exit(1); }\n'
layers kv/main.c '' 'void f(void) { exit(getenv("HOME") != 0); }\n'
layers base/diag_stderr.c '' 'int f(void) { return time(0); }\n'
layers base/diag_stderr.c 'sleeps' 'int f(void) { return sleep(1); }\n'
layers kv/a.c '' 'void f(void) { x->time(1); x.exit(2); uv_sleep(3); s = "exit(1)"; /* rand() */ }\n'
layers tests/unit/test_a.c 'sleeps' 'void f(void) { usleep(1); }\n'
layers tests/unit/test_a_timing.c '' 'void f(void) { usleep(1); }\n'

good='/*\n * a file.\n */\n\n'
long=$(printf '%0100d' 0)
style kv/a.c '' "${good}int x; /* TODO(#12): more */\nconst char *u = \"http://x\";\n"
style kv/a.c '// comment' "${good}int x; // why\n"
style kv/a.c '103 columns' "${good}/*$long*\n*/\n"
style kv/a.c 'tab' "${good}\tint x;\n"
style kv/a.c 'blanks at the end' "${good}int x; \n"
style kv/a.c 'no newline at the end' "${good}int x;"
style kv/a.c 'begins with a comment' 'int x;\n'
style kv/a.c 'typedef of a struct' "${good}typedef struct a b;\n"
style kv/a.c 'typedef of a enum' "${good}typedef enum { A } b;\n"
style kv/a.c 'size_t2_t: names' "${good}typedef int size_t2_t;\n"
style kv/a.c 'fn_t: names' "${good}typedef void (*fn_t)(size_t n);\n"
style kv/a.c '' "${good}typedef void (*a_fn)(size_t n);\n"
style kv/a.c 'TODO without' "${good}/* TODO: more */\n"
style kv/a.h 'begins with a comment' '#ifndef A\n#define A\n\n/* a file. */\n\n#endif\n'
style kv/a.h '' '/* a file. */\n#ifndef A\n#define A\n#endif\n'
style kv/a.h 'a guard follows' '/* a file. */\nint x;\n'
style kv/a.h 'guard ends at the end' '/* a file. */\n#ifndef A\n#define A\n#endif\nint x;\n'
style kv/a_impl.h 'end in _internal.h' '/* a file. */\n#ifndef A\n#define A\n#endif\n'
style kv/a.c 'sizeof .p: parentheses are for types' "${good}int x = sizeof(*p);\n"
style kv/a.c '' "${good}int x = sizeof(struct a) + sizeof *p;\n#define A(x) sizeof(*x)\n"
style kv/a.c 'n: declare it where' "${good}void f(void)\n{\n    int n;\n    g();\n    n = 1;\n}\n"
style kv/a.c '' "${good}void f(void)\n{\n    int n;\n    g(&n);\n    n = 1;\n}\n"
style kv/a.c '1203 lines' "$good$(printf '%01199d' 0 | sed 's/0/\\n/g')"
style kv/a.c '' "$good$(printf '%01190d' 0 | sed 's/0/\\n/g')"

# What is cited is there. This file must not cite what is not: so these two are in parts.
no_id=K''99 no_page=lost.''md
style kv/a.c "$no_id is not in docs" "${good}/* $no_id */\n"
style kv/a.c "$no_page is not in the tree" "${good}/* ($no_page 4) */\n"
style kv/a.c '' "${good}const char *s = \"$no_id $no_page\"; /* 0xD1, P2c */\n"
style scripts/a "$no_page is not in the tree" "# docs/$no_page\n"
style docs/properties.md '' '| R1 | as in R1 |\n'
style docs/properties.md "$no_id is not in docs" "| R1 | not $no_id |\n"
style docs/properties.md 'test_gone is no test' '`test_gone`\n'
style README.md '' "See README.md and https://example.org/$no_page.\n"

# The own header comes first; this needs two files.
mkdir -p "$work/two/kv"
printf '/* a. */\n#ifndef A\n#define A\n#endif\n' >"$work/two/kv/a.h"
printf '/* a. */\n#include <stdio.h>\n#include "kv/a.h"\n' >"$work/two/kv/a.c"
if "$root/scripts/check-style" "$work/two" | grep -q '^kv/a.c:2: .*included first'; then
  passed=$((passed + 1))
else
  failed=$((failed + 1))
  echo 'failed: an own header that is not first was not found'
fi

# `make` asks this before it builds.
if "$root/scripts/install-deps" --check &&
  [ "$(PROTOC_C=nowhere "$root/scripts/install-deps" --check 2>&1)" = \
    'deps: error: missing: nowhere; run: make deps' ]; then
  passed=$((passed + 1))
else
  failed=$((failed + 1))
  echo 'failed: install-deps --check does not say what is missing'
fi

echo "$passed passed, $failed failed"
[ $failed -eq 0 ]
