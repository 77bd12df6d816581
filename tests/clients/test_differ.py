#!/usr/bin/env python3
"""The same requests to Synod and to a real etcd, which is built from its Go module: go/differ.

SEED chooses the random sequences, and OPERATIONS their length on each engine.
"""

import os
import tempfile

from go_tests import ROOT, build, run_tests

os.environ["ETCD"] = build("etcd", ".", "build", "go.etcd.io/etcd/server/v3")
program = build("go-differ", "differ", "test", "-c", "-vet=off")
os.chdir(ROOT)
os.environ.update(GOMAXPROCS="1", GOGC="400")  # one call at a time: more threads only spin
with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:  # or each write waits for an fsync
    tempfile.tempdir = os.environ["TMPDIR"] = memory
    run_tests(program, on_every_engine="TestRandom")
