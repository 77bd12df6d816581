#!/usr/bin/env python3
"""The line of a slow request blames slow disks on the disk, and paused peers on the quorum."""

import re

from shim import SHIM, start_with_shims
from synod_cluster import OK, SYNOD, Cluster, run_cases, wait_for

SYNC_MS = 300


def line(node, method, key):
    """The fields of the first line for this key; times as numbers."""
    text = wait_for(lambda: re.search(f'slow request: {method} key="{key}" .*', node.log()), key)[0]
    print("   ", node.name, text)
    fields = {name: int(ms) for name, ms in re.findall(r"(\w+)=(\d+)ms", text)}
    assert fields.pop("total") == sum(fields.values()), text
    return fields | {"last": re.search(r"last=(\w+)", text)[1]}


def disk_ms(c, node, key):
    c.put(key, "v", node=node)
    return line(c[node], "Put", key)["disk"]


def check(engine):
    with Cluster(nodes=3, engine=engine, sections={"timing": {"slow_request_ms": 200}}) as c:
        shims = start_with_shims(c)
        leader = 1 if engine == "paxos" else c.wait_leader()
        follower, other = [i for i in c.ids if i != leader]
        c.put("quick", "v", node=leader)
        for shim in shims.values():
            shim.delay_syncs(SYNC_MS)
        syncs = 2 if engine == "paxos" else 1  # it has a phase 1 for each slot
        for i in (leader, follower):  # a node that gets the CPU late may find the others done
            assert any(disk_ms(c, i, f"disk{i}-{attempt}") > (syncs - 0.5) * SYNC_MS
                       for attempt in range(3))
        for shim in shims.values():
            shim.delay_syncs(0)
        c.wait_ready()

        c[other].pause()
        for i, paused in ((follower, leader), (leader, follower)):
            c[paused].pause()
            for method, *words in (("Put", "put", f"put{i}", "v"), ("Range", "get", f"get{i}")):
                assert c.cli(*words, node=i, flags=["--timeout", "600ms"]).returncode != OK
                stages = line(c[i], method, words[1])
                assert stages["last"] == "quorum" and stages["quorum"] > 0
            c[paused].resume()


def test_raft():
    check("raft")


def test_multipaxos():
    check("multipaxos")


def test_paxos():
    check("paxos")


run_cases(globals(), need=(SYNOD, SHIM))
