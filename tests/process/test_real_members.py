#!/usr/bin/env python3
# run-tests: long
"""The fault scripts that change members, on real processes and in each engine."""

from synod_cluster import ROOT, Skip, run_cases
from synod_sim import GREEN, SIM, expect, sim


def run(script, crashes, changes):
    """The counts show that every condition of the script has come true."""
    for engine in ("paxos", "multipaxos", "raft"):
        result = sim("run", "--real", "--engine", engine, "--scenario", f"{ROOT}/tests/fault/{script}.fault")
        if "disks that lose their power need" in result.stderr:
            raise Skip(result.stderr.strip())
        expect(result, GREEN, rf"(?s) {crashes} node crashes.* {changes} made.* 2 joined.*all running nodes agreed")


def test_replace_node():
    run("replace-node", crashes=4, changes=6)


def test_lost_disk():
    run("lost-disk", crashes=3, changes=5)


def test_grow_3_to_5():
    run("grow-3-to-5", crashes=2, changes=5)


def test_watches_and_leases():
    for engine in ("paxos", "multipaxos", "raft"):
        result = sim("run", "--real", "--tls", "--engine", engine,
                     "--scenario", f"{ROOT}/tests/fault/watches-and-leases.fault")
        expect(result, GREEN, r"(?s) [1-9]\d* events watched, [1-9]\d* leases expired.* 1 joined.*all running nodes agreed")


run_cases(globals(), need=(SIM,))
