# run-tests: also in soak
"""The first table of a comparison follows from `run --calls`, as docs/reference/measures.md defines it."""

import csv
import json
import os
import random
import subprocess
import sys
from pathlib import Path

import pytest

from synod_cluster import ROOT
from synod_sim import GREEN, USAGE, expect, path, sim, write

RECOMPUTE = Path(ROOT, "docs/reference/recompute.py")
FAULTS = [
    "crash 1",
    "power-loss 2",
    "isolate leader",
    "isolate 3",
    "pause 2",
    "partition 1 | 2 | 3",
    "disk all slow 100ms",
    "link all->all loss 20%",
    "link all->all rate 8KiB",
]
MIXES = ["put 1", "put 1 get 1", "get 1 cas 1", "put 3 get 3 cas 1 del 1 append 1 txn 1 local 1 compact 1"]
SITES = "site near nodes 1 2 clients 20 delays 0 15ms\nsite far nodes 3 clients 10 delays 15ms 0"


def draw_script(seed):
    rng = random.Random(seed)
    lines = [
        "length 4s warm-up 1500ms",
        "option election 300ms heartbeat 60ms",
        f"network delay {'20ms..40ms' if seed % 2 else '100us..1ms'}",
        f"clients 30 keys 50 {rng.choice(['rate 60', 'think 0..600ms'])} timeout {rng.choice([250, 600, 3000])}ms "
        f"retry {rng.choice([0, 50, 100])}% sticky {rng.choice(['on', 'off', 'leader'])} probes on",
        f"mix {rng.choice(MIXES)}",
        rng.choice(["", "", SITES, "option quota 16KiB"]),
    ]
    for _ in range(rng.randrange(4)):
        lines.append(f"at {rng.randrange(1200, 3600)}ms {rng.choice(FAULTS)} for {rng.randrange(50, 1200)}ms")
    return "\n".join(lines) + "\n"


def calls_of(script, *words):
    result = sim("run", script, *words, "--quiet", "--calls", path("calls.jsonl"))
    return result, [json.loads(line) for line in Path(path("calls.jsonl")).read_text().splitlines()]


@pytest.mark.parametrize("number", [n if n < 8 else pytest.param(n, marks=pytest.mark.long) for n in range(60)])
def test_the_example_agrees_with_the_csv(number):
    seed = 1000 * int(os.environ.get("SYNOD_SEED", "0")) + number
    text = draw_script(seed)
    script = write("drawn.fault", text)
    expect(sim("compare", script, "--trials", 1, "--seed", seed, "--jobs", 1, "-o", path("drawn")), GREEN)
    rows = list(csv.DictReader(Path(path("drawn.csv")).read_text().splitlines()))
    assert [row["engine"] for row in rows] == ["paxos", "multipaxos", "raft"]
    for row in rows:
        expect(calls_of(script, "--engine", row["engine"], "--seed", seed)[0], GREEN)
        recomputed = json.loads(subprocess.check_output([sys.executable, RECOMPUTE, path("calls.jsonl")]))
        assert len(recomputed) == 9
        for column, value in recomputed.items():
            expected = pytest.approx(float(row[column]), rel=1e-6) if row[column] else None
            assert value == expected, f"{column} of {row['engine']}, seed {seed}:\n{text}"


def test_the_file_has_the_faults_the_sites_and_what_each_node_could_reach():
    text = f"length 4s warm-up 1s\n{SITES}\nclients 30 rate 200 timeout 40ms probes on\nmix put 1 local 1\n"
    faults = "at 1500ms isolate 3 for 1s\nat 3s pause 1 2 for 500ms\n"
    result, lines = calls_of(write("sites.fault", text + faults), "--engine", "raft")
    expect(result, GREEN)
    assert (lines[0]["type"], lines[0]["from_us"], lines[0]["to_us"]) == ("run", 1000000, 4000000)
    assert lines[1:5] == [
        {"type": "site", "name": "near", "nodes": [1, 2], "delays_us": [0, 15000]},
        {"type": "site", "name": "far", "nodes": [3], "delays_us": [15000, 0]},
        {"type": "fault", "from_us": 1500000, "to_us": 2500000},
        {"type": "fault", "from_us": 3000000, "to_us": 3500000},
    ]
    assert {line["type"] for line in lines[5:]} == {"call", "probe"}
    assert "abandoned" in {line["outcome"] for line in lines[5:]}
    for line in lines[5:]:
        assert line["type"] == "probe" or line["site"] == ("near" if line["client"] < 20 else "far")
        ms = line["start_us"] / 1000
        if ms > 1000 and ms % 500 < 460:  # A far call reaches its node up to 30 ms after it begins.
            cut_off = (1500 <= ms < 2500 and line["node"] == 3) or 3000 <= ms < 3500
            assert line["majority"] == (not cut_off), line


def test_a_file_that_cannot_be_written_is_an_error():
    script = write("short.fault", "length 1s\n")
    expect(sim("run", script, "--engine", "raft", "--calls", "/dev/full"), USAGE, err="/dev/full.*No space")
    expect(sim("run", script, "--engine", "raft", "--calls", path("c"), "--print"), USAGE, err="--calls")
