# run-tests: long, starts first
"""The fault scripts that change members, on real processes and in each engine."""

import re
from pathlib import Path

from synod_cluster import ROOT, Skip
from synod_sim import GREEN, expect, sim, write


def run_real(script, counts, *flags):
    """The counts show that every condition of the script has come true.

    A slow machine may not get that far within the script's length, and then gets a longer run. The
    script's bound on pauses and its requirements depend on speed, so they are left to the simulator.
    """
    text = re.sub(r"(?m)^(expect available|require) .*$", "", Path(ROOT, "lab/faults", f"{script}.fault").read_text())
    wanted = rf"(?s) {counts}.*all running nodes agreed"
    for engine in ("paxos", "multipaxos", "raft"):
        for lines in (text, re.sub(r"(?m)^length .*$", "length 200s", text)):
            result = sim("run", "--real", *flags, "--engine", engine, "--scenario", write(f"{script}.fault", lines))
            if "power-loss faults need" in result.stderr:
                raise Skip(result.stderr.strip())
            unfinished = result.returncode == GREEN or "missed `expect voters" in result.stdout
            if (result.returncode == GREEN and re.search(wanted, result.stdout)) or not unfinished:
                break
        expect(result, GREEN, wanted)


def run(script, crashes, changes):
    run_real(script, f"{crashes} node crashes.* {changes} made.* 2 joined")


def test_replace_node():
    run("replace-node", crashes=4, changes=6)


def test_lost_disk():
    run("lost-disk", crashes=3, changes=5)


def test_grow_3_to_5():
    run("grow-3-to-5", crashes=2, changes=5)


def test_watches_and_leases():
    run_real("watches-and-leases", r"[1-9]\d* events watched, [1-9]\d* leases expired.* 1 joined", "--tls")
