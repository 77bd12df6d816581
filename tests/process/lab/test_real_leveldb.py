"""Fault scripts on real processes whose log is on LevelDB, in each engine."""

import os
import subprocess
import tempfile

from synod_cluster import wait_for
from synod_sim import GREEN, SIM, USAGE, expect, sim, write

# A `for` counts from when its step was taken, so after a stall node 3 would still be down at `crash all`.
SCRIPT = """scenario 2
engine any
nodes 3
seed 1
length 2500ms
option election 150ms
option heartbeat 25ms
option resend 50ms
option backoff-max 150ms
option retry 300ms
option read-retry 60ms
option gossip 50ms
option trim-keep 20
clients 8 keys 6 rate 150 timeout 500ms retry 50%
at 300ms crash 3
at 900ms restart 3
at 1100ms isolate 1 for 400ms
at 1800ms crash all
at 1900ms restart all
"""


def run(engine):
    command = [SIM, "run", "--real", "--store", "leveldb", "--engine", engine, "--scenario", write("a.fault", SCRIPT)]
    with tempfile.TemporaryDirectory() as folder:
        env = {**os.environ, "TMPDIR": folder}
        with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True) as process:
            wait_for(
                lambda: any(at.endswith("/log") and "CURRENT" in files for at, _, files in os.walk(folder)),
                "a log on LevelDB",
            )
            said = process.communicate()[0]
    assert process.returncode == GREEN, said
    assert "4 node crashes" in said
    assert "all running nodes agreed" in said


def test_raft():
    run("raft")


def test_multipaxos():
    run("multipaxos")


def test_paxos():
    run("paxos")


def test_the_store_has_to_be_real_and_on_disk():
    expect(sim("run", "raft:1", "--store", "leveldb"), USAGE, "^$", "add --real")
    expect(sim("compare", "--real", "--store", "memory"), USAGE, "^$", "a store on disk")
