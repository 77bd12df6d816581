# run-tests: starts first
"""The same requests to Synod and to a real etcd, which is built from its Go module: go/differ.

SEED chooses the random sequences, and OPERATIONS their length on each engine.
"""

from go_tests import go_cases
from client_programs import build
from real_etcd import etcd_program

test_go = go_cases(build("go-differ", "differ", "test", "-c", "-vet=off"),
                   on_every_engine="TestRandom",
                   ETCD=etcd_program("etcd"),
                   GOMAXPROCS="1", GOGC="400")  # one call at a time: more threads only spin
