"""The line of a slow request blames slow disks on the disk, and paused peers on the quorum."""

import itertools
import re

from shim import start_with_shims
from synod_cluster import OK, STEADY, Cluster, wait_for

SYNC_MS = 300
KEYS = (f"k{i}" for i in itertools.count())


def line(node, method, key):
    """The fields of the line for this key; times as numbers. Empty if the call got no line."""
    wait_for(lambda: node.metric("synod_calls") == 0, "the end of the call")
    found = re.search(f'slow request: {method} key="{key}" .*', node.log())
    if not found:
        return {}
    text = found[0]
    print("   ", node.name, text)
    fields = {name: int(ms) for name, ms in re.findall(r"(\w+)=(\d+)ms", text)}
    assert fields.pop("total") == sum(fields.values()), text
    return fields | {"last": re.search(r"last=(\w+)", text)[1]}


def disk_ms(c, node):
    key = next(KEYS)
    c.put(key, "v", node=node)
    return line(c[node], "Put", key).get("disk", 0)


def blames_the_quorum(c, node, method, command, *value):
    """A slow machine may time the call out before it is sent, or while it still waits for the disk."""
    key = next(KEYS)
    result = c.cli(command, key, *value, node=node, flags=["--timeout", "600ms"])
    assert result.returncode != OK, result
    stages = line(c[node], method, key)
    return stages and stages["last"] == "quorum" and stages["quorum"] > 0


def check(engine, syncs=1):
    sections = {"timing": {**STEADY["timing"], "slow_request_ms": 200},
                "consensus": {"reserve_promises": "true" if syncs == 1 else "false"}}
    with Cluster(nodes=3, engine=engine, sections=sections) as c:
        shims = start_with_shims(c)
        leader = 1 if engine == "paxos" else c.wait_leader()
        follower, other = [i for i in c.ids if i != leader]
        c.put("quick", "v", node=leader)
        for shim in shims.values():
            shim.delay_syncs(SYNC_MS)
        for i in (leader, follower):  # a node that gets the CPU late may find the others done
            wait_for(lambda: disk_ms(c, i) > (syncs - 0.5) * SYNC_MS, "a line that blames the disk")
        for shim in shims.values():
            shim.delay_syncs(0)
        c.wait_ready()

        c[other].pause()
        for i, paused in ((follower, leader), (leader, follower)):
            c[paused].pause()
            for call in (("Put", "put", "v"), ("Range", "get")):
                wait_for(lambda: blames_the_quorum(c, i, *call), "a line that blames the quorum")
            c[paused].resume()


def test_raft():
    check("raft")


def test_multipaxos():
    check("multipaxos")


def test_paxos():
    check("paxos")


def test_paxos_that_writes_each_promise():
    check("paxos", syncs=2)
