#!/usr/bin/env python3
"""Defragment, hashes and snapshots for clients, on real nodes and disks (docs/maintenance.md)."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from commands import etcdctl  # noqa: E402
from synod_cluster import SYNOD, Cluster, run_cases, wait_for  # noqa: E402

MB = 1000 * 1000


def fill(c, megabytes):
    for i in range(megabytes):
        c.put(f"large/{i}", os.urandom(MB))


def compact(c):
    c.wait_equal()
    etcdctl(c, "compact", str(c.status()[c.running()[0]]["header"]["revision"]))
    c.wait_equal()


def state_files(node):
    return sum(f.stat().st_size for f in os.scandir(os.path.join(node.data_dir, "state")))


def test_defragment_gives_the_disk_its_space_back():
    with Cluster(nodes=1) as c:
        c.start()
        c.put("kept", "1")
        fill(c, 10)
        etcdctl(c, "del", "large/", "--prefix")
        wait_for(lambda: state_files(c[1]) > 10 * MB, "the values to be on the disk")
        compact(c)
        assert "Finished defragmenting" in etcdctl(c, "defrag")
        assert state_files(c[1]) < MB / 10
        c.restart()
        assert c.get("kept") == "1"


run_cases(globals(), need=(SYNOD, "etcdctl"))
