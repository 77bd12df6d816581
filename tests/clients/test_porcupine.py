"""Porcupine, a linearizability checker that others wrote, agrees with ours.

The scripts have few clients and many keys, because Porcupine's search is exponential in the unanswered writes of a key.
"""

import json
import random
import subprocess
from collections import Counter
from pathlib import Path

import pytest
from go_tests import ENGINES

from client_programs import build
from synod_cluster import PATIENCE, Cluster
from synod_sim import GREEN, RED, expect, path, sim, write
from verifier import across_lost_disk

PORCUPINE = build("porcupine", "porcupine", "build", ".")
HEAD = "scenario 2\nnodes 3\nlength 8s\noption election 300ms\noption heartbeat 30ms\n"
CLIENTS = "clients 4 keys 12 think 0..20ms timeout 1s retry 50%"
FAULTS = "at 2s isolate leader for 1.5s\nat 5s pause leader for 1.2s\nat 7s power-loss all for 200ms\n"


def recorded():
    return [json.loads(line) for line in Path(path("run.jsonl")).read_text().splitlines()]


def record(engine, seed, script):
    """Returns the result of a simulated run, and its history."""
    scenario = write("run.fault", f"{HEAD}seed {seed}\n{script}")
    result = sim("run", "--scenario", scenario, "--engine", engine, "--history", path("run.jsonl"))
    assert result.returncode in (GREEN, RED), result
    return result, recorded()


def agreed_verdict(history):
    text = "".join(json.dumps(op) + "\n" for op in history)
    theirs = subprocess.check_output([PORCUPINE], input=text, text=True, timeout=PATIENCE)
    verdict = {"linearizable\n": GREEN, "not linearizable\n": RED}[theirs]
    expect(sim("check", write("judged.jsonl", text)), verdict)
    return verdict


@pytest.mark.parametrize("engine", ENGINES)
def test_both_accept_each_engine_under_faults(engine):
    operations = []
    for seed in range(1, 6):
        result, history = record(engine, seed, f"{CLIENTS}\n{FAULTS}")
        expect(result, GREEN)
        assert agreed_verdict(history) == GREEN
        operations += history
    assert {op["op"] for op in operations} == {"get", "put", "del", "cas", "append", "txn"}
    assert {op["result"] for op in operations} == {"ok", "fail", "unknown"}


@pytest.mark.parametrize("engine", ENGINES)
def test_both_reject_reads_without_a_quorum(engine):
    script = f"{CLIENTS} reads local\nmix put 1 get 4\nat 2s isolate leader for 4s\n"
    result, history = record(engine, 1, script)
    expect(result, RED, "K1")
    assert agreed_verdict(history) == RED


def test_both_reject_a_real_store_that_has_lost_writes():
    with Cluster(1) as c, across_lost_disk(c, "--timeout", "60s", "--history", path("run.jsonl")) as v:
        v.ends(RED)
    assert agreed_verdict(recorded()) == RED


def falsify(history, rng):
    """Returns the history with one wrong answer, or with one write that is applied although it was refused."""
    at = rng.choice([i for i, op in enumerate(history) if op["result"] == "ok"])
    op = dict(history[at])
    if op["op"] == "get":
        earlier = [o["value"] for o in history[:at] if (o["op"], o.get("key"), o["result"]) == ("get", op["key"], "ok")]
        op["value"] = earlier[-1] if earlier else None
        op["ok"] = op["value"] is not None
    elif op["op"] in ("cas", "del"):
        op["ok"] = not op["ok"]
    elif op.get("reads"):
        op["reads"] = {**op["reads"], rng.choice(sorted(op["reads"])): None}
    else:
        op["result"] = "fail"
    return [*history[:at], op, *history[at + 1 :]]


def test_both_draw_the_line_at_the_same_place():
    """Concurrency excuses some of the falsified answers, so both verdicts must occur."""
    rng = random.Random(1)
    _, history = record("raft", 1, "clients 4 keys 3 think 0..5ms timeout 1s\n")
    history = history[:300]
    # Operations that overlap the cut may have seen later ones, so their outcome is no longer known.
    end = history[-1]["call_ns"]
    history = [op if op.get("return_ns", end) < end else {**op, "result": "unknown"} for op in history]
    assert agreed_verdict(history) == GREEN
    verdicts = Counter(agreed_verdict(falsify(history, rng)) for _ in range(60))
    assert verdicts[GREEN] > 0
    assert verdicts[RED] > 20
