#!/usr/bin/env python3
"""The line of a slow request blames slow disks on the disk, and paused peers on the quorum."""

import os
import re
import struct

from synod_cluster import OK, ROOT, SYNOD, Cluster, run_cases, wait_for

SHIM = os.path.join(os.environ.get("BUILD_DIR") or f"{ROOT}/build/release", "shim_preload.so")
PAGE = struct.Struct("=I36xQ")  # struct shim_page: version, sync_delay_us
SYNC_MS = 300


def delay_syncs(c, ms):
    with open(os.path.join(c.dir, "shim"), "r+b") as page:
        page.write(PAGE.pack(3, ms * 1000))


def start_with_shim(c):
    with open(os.path.join(c.dir, "shim"), "wb") as page:
        page.truncate(4096)
    delay_syncs(c, 0)
    asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    for n in c.nodes.values():
        n.start(env={"LD_PRELOAD": SHIM, "SYNOD_SHIM_PAGE": page.name,
                     "SYNOD_SHIM_ROOT": os.path.realpath(n.data_dir),
                     "ASAN_OPTIONS": asan})
    for n in c.nodes.values():
        wait_for(n.ready, f"/readyz of {n.name}")


def line(node, method, key):
    """The fields of the first line for this key; times as numbers."""
    text = wait_for(lambda: re.search(f'slow request: {method} key="{key}" .*', node.log()), key)[0]
    print("   ", node.name, text)
    fields = {name: int(ms) for name, ms in re.findall(r"(\w+)=(\d+)ms", text)}
    assert fields.pop("total") == sum(fields.values()), text
    return fields | {"last": re.search(r"last=(\w+)", text)[1]}


def disk_ms(c, node, key):
    """The put may time out: on such disks, other nodes of Basic Paxos fight for its slot."""
    c.cli("put", key, "v", node=node, flags=["--timeout", "2s"])
    return line(c[node], "Put", key)["disk"]


def check(engine):
    with Cluster(nodes=3, engine=engine, sections={"timing": {"slow_request_ms": 200}}) as c:
        start_with_shim(c)
        leader = 1 if engine == "paxos" else c.wait_leader()
        follower, other = [i for i in c.ids if i != leader]
        c.put("quick", "v", node=leader)
        delay_syncs(c, SYNC_MS)
        syncs = 2 if engine == "paxos" else 1  # it has a phase 1 for each slot
        for i in (leader, follower):  # a node that gets the CPU late may find the others done
            assert any(disk_ms(c, i, f"disk{i}-{attempt}") > (syncs - 0.5) * SYNC_MS
                       for attempt in range(3))
        delay_syncs(c, 0)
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
