"""The same requests to Synod and to a real etcd, which is built from its Go module: go/differ.

SEED chooses the random sequences, and OPERATIONS their length on each engine.
"""

import os

from go_tests import ROOT, build, run_tests

os.environ["ETCD"] = build("etcd", ".", "build", "go.etcd.io/etcd/server/v3")
program = build("go-differ", "differ", "test", "-c", "-vet=off")
os.chdir(ROOT)
os.environ.update(GOMAXPROCS="1", GOGC="400")  # one call at a time: more threads only spin
run_tests(program, on_every_engine="TestRandom")
