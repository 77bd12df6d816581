"""A node whose log is deleted while it runs (docs/guide/disks.md)."""

import os
import shutil
from pathlib import Path

import pytest

from commands import log_stores
from synod_cluster import OK, Cluster, LocalCluster, synod, wait_for

STORES = log_stores()


def settings(store, **storage):
    return {"timing": {"gossip_ms": 50}, "storage": {"log": store, "scrub_bytes_per_second": 0, **storage}}


def delete(path):
    """The node may create a file there meanwhile."""
    wait_for(lambda: shutil.rmtree(path, ignore_errors=True) or not os.path.exists(path), "the deletion")


@pytest.mark.parametrize("engine", ["raft", "multipaxos", "paxos"])
def test_nodes_without_a_log_are_no_part_of_a_quorum(engine):
    with Cluster(engine=engine, sections=settings(STORES[0])) as c:
        c.start()
        c.put("k", "v")
        c.wait_equal()
        for i in 2, 3:
            c[i].pause()  # Otherwise the first one might heal.
            delete(Path(c[i].data_dir, "log"))
        for i in 2, 3:
            c[i].resume()
        for i in 2, 3:
            c[i].says("log was deleted")
            assert c[i].http("/readyz")[0] == 503
        assert b"sound: let it heal, or run 'synod member replace n2" in c.cli("why").stdout
        assert synod("put", "k", "lost", "--endpoints", c[1].endpoint, "--timeout", "1s").returncode != OK
        assert c.running() == [1, 2, 3]
        c[1].stop()  # No backup works without a leader, but the other command of the advice does.
        c[2].says("get --prefix '' --consistency s")
        assert c.cli("get", "--prefix", "", "--consistency", "s", node=2).stdout.split() == [b"k", b"v"]


def test_a_refused_backup_does_not_blame_the_disk_and_the_keys_stay_readable():
    sections = settings(STORES[0])
    sections["timing"]["disk_stuck_ms"] = 200
    with Cluster(nodes=2, sections=sections) as c:  # One other node is too few to heal it.
        c.start()
        wait_for(lambda: c.cli("put", "a", "1", node=2).returncode == OK, "a put")
        delete(Path(c[2].data_dir, "log"))
        c[2].says("log was deleted")

        def refusal():
            c.cli("put", "k", "lost", "--timeout=200ms", node=1)
            save = synod("snapshot", "save", f"{c.dir}/backup", "--endpoints", c[2].endpoint, "--timeout=500ms")
            return b"try another node" in save.stderr and save.stderr

        assert b"copy of the data is damaged" in wait_for(refusal, "node 2 to refuse a backup")
        c[1].kill()
        assert c.cli("get", "--prefix", "", "--consistency", "s", node=2).stdout.split() == [b"a", b"1"]


@pytest.mark.parametrize("store", STORES)
def test_the_last_copy_still_gives_a_backup(store):
    with Cluster(nodes=1, sections=settings(store)) as c:
        c.start()
        c.put("k", "v")
        delete(c[1].data_dir)
        c[1].says("log was deleted")
        assert synod("put", "k", "lost", "--endpoints", c[1].endpoint, "--timeout", "200ms").returncode != OK
        assert c.get("k") == "v"
        assert synod("snapshot", "save", f"{c.dir}/backup", "--endpoints", c[1].endpoint).returncode == OK


@pytest.mark.parametrize("store", STORES)
def test_a_busy_leader_heals_if_the_others_are_sound(store):
    with Cluster(sections=settings(store, log_write_buffer_bytes=65536)) as c:
        c.start()
        node = c[c.wait_leader()]
        wait_for(lambda: node.files("members"), "the member file")
        delete(Path(node.data_dir, "log"))
        for i in range(4):  # The store needs a new file, and cannot create it.
            c.put("k", str(i) * 50_000, node=node.id % 3 + 1)
        node.says("healing: node")
        wait_for(node.ready, "the node to serve")
        assert c.get("k", node=node.id) == "3" * 50_000


def test_a_renamed_directory_is_not_a_deleted_one():
    with Cluster(nodes=1) as c:
        c.start()
        moved = Path(c[1].data_dir).rename(Path(c.dir, "moved"))
        size = c[1].metric("etcd_mvcc_db_total_size_in_bytes")
        (moved / "state" / "999.ldb").write_bytes(bytes(4 << 20))
        wait_for(
            lambda: c[1].metric("etcd_mvcc_db_total_size_in_bytes") >= size + (4 << 20), "the next look at the disk"
        )
        c.put("k", "v")
        assert c[1].ready()


def test_a_node_of_a_local_cluster_exits_without_its_directory():
    with LocalCluster(nodes=1) as c:
        c.command("up", "--detach")
        pid = c.pid(1)
        delete(Path(c.dir, "n1"))
        try:
            wait_for(lambda: not os.path.exists(f"/proc/{pid}/cwd"), "the node to exit")
        except AssertionError:
            os.kill(pid, 9)
            raise
