"""`synod repair` with nodes whose logs are damaged (D14, docs/guide/repair.md)."""

import shutil
from pathlib import Path

from commands import said
from repairing import FAST, files, grow, plan, planned, repair
from synod_cluster import LOCAL, OK, REFUSED, Cluster, synod, wait_for

KEYS = 12


def flip(node, mark):
    """Flips a bit in the first place of the node's log that has these bytes."""
    path = next(p for p in sorted(Path(node.data_dir, "log").iterdir()) if mark in p.read_bytes())
    data = bytearray(path.read_bytes())
    data[data.index(mark)] ^= 1
    path.write_bytes(data)


def cluster(engine, store):
    return Cluster(engine=engine, sections={**FAST, "storage": {"log": store}})


def flush(c):
    """Puts all applied entries into the states on disk, so that later damage is below them."""
    for i in c.ids:
        assert c.cli("hash", node=i).returncode == OK


def fill(c):
    """Leaves stopped nodes. Only 1 and 2 have the new keys, and only in their logs."""
    c.start()
    for i in range(KEYS):
        c.put(f"old{i}", f"old-entry-{i:02}" + "." * 1000)
    c.wait_equal()
    flush(c)
    c.kill(3)
    for i in 1, 2:
        c[i].stop()
        shutil.copytree(Path(c[i].data_dir, "state"), f"{c[i].data_dir}.state")
    c.start(1, 2)
    for i in range(KEYS):
        c.put(f"new{i}", "acknowledged", endpoints=c.endpoints[:2])
    c.kill()
    for i in 1, 2:
        shutil.rmtree(Path(c[i].data_dir, "state"))
        shutil.move(f"{c[i].data_dir}.state", Path(c[i].data_dir, "state"))


def has_all(c, node):
    new = c.cli("get", "--prefix", "new", node=node).stdout
    old = c.cli("get", "--prefix", "old", node=node).stdout
    return (new.count(b"acknowledged"), old.count(b"old-entry-")) == (KEYS, KEYS)


def two_damaged_nodes(engine, store):
    with cluster(engine, store) as c:
        fill(c)
        flip(c[1], b"old-entry-05")
        said(plan(c[1], c[2], c[3]), REFUSED, "the survivors are a quorum")
        flip(c[2], b"old-entry-07")
        before = files(c[1])
        assert b"its log is damaged" in plan(c[1], c[2], c[3]).stdout
        assert b"may hold later writes" in plan(c[3]).stdout
        assert files(c[1]) == before
        repair(c, c[1], c[2], c[3])
        assert has_all(c, 1)
        assert Path(c[1].data_dir, "log", "CURRENT").exists() == (store == "leveldb")
        grow(c)
        assert has_all(c, c.running()[-1])


def test_two_damaged_logs_on_segments_keep_every_write():
    two_damaged_nodes("raft", "segments")


def test_two_damaged_logs_on_leveldb_keep_every_write():
    two_damaged_nodes("multipaxos", "leveldb")


def test_a_sound_heir_gets_the_writes_from_a_damaged_copy_or_names_it():
    with cluster("paxos", "segments") as c:
        fill(c)
        flip(c[1], b"old-entry-05")
        if plan(c[3], c[1]).returncode == OK:
            heir, other = c[3], c[1]
        else:  # the state of node 1 has applied an entry that node 3 does not know to be chosen
            said(plan(c[3], c[1]), REFUSED, "let member 1 continue")
            heir, other = c[1], c[3]
        repair(c, heir, other)
        assert has_all(c, heir.id)


def test_a_copy_replaces_the_lost_identity_and_table():
    with cluster("raft", "segments") as c:
        fill(c)
        for i in 1, 2:
            segment = next(Path(c[i].data_dir, "log").glob("*.seg"))
            segment.write_bytes(bytes(4096) + segment.read_bytes()[4096:])
        said(plan(c[1]), LOCAL, "reaches index")
        with cluster("raft", "segments") as stranger:
            stranger.start()
            stranger.put("k", "v")
            stranger.kill()
            said(plan(c[1], stranger[3]), LOCAL, "another node's")
            said(plan(stranger[3], c[1]), LOCAL, "does not belong to the node that its 'members' file names")
        repair(c, c[1], c[2], c[3])
        assert has_all(c, 1)


def test_the_only_voter_is_told_to_repair_and_keeps_every_write():
    with Cluster(nodes=1, sections=FAST) as c:
        c.start()
        for i in range(KEYS):
            c.put(f"old{i}", f"old-entry-{i:02}" + "." * 1000)
            c.put(f"new{i}", "acknowledged")
        flush(c)
        c[1].stop()
        flip(c[1], b"old-entry-05")
        assert b"synod repair plan" in synod("check", "--data-dir", c[1].data_dir).stdout
        repair(c, c[1])
        assert has_all(c, 1)


def test_the_writes_behind_a_lost_entry_are_kept():
    with Cluster(nodes=1, sections=FAST) as c:
        state = Path(c[1].data_dir, "state")
        c.start()
        c.put("old", "1")
        c.stop()
        shutil.copytree(state, Path(c.dir, "earlier"))
        c.start()
        for i in range(KEYS):
            c.put(f"new{i}", f"new-entry-{i:02}")
        c.kill()
        shutil.rmtree(state)
        shutil.move(Path(c.dir, "earlier"), state)
        flip(c[1], b"new-entry-02")
        assert b"no survivor holds 1" in plan(c[1]).stdout
        repair(c, c[1])
        assert c.cli("get", "--prefix", "new").stdout.count(b"new-entry-") == KEYS - 1


def test_apply_goes_on_after_a_crash_while_it_replaced_the_log():
    with cluster("raft", "segments") as c:
        fill(c)
        flip(c[1], b"old-entry-05")
        words = [*planned(c[1]), "--yes"]
        log = Path(c[1].data_dir, "log")
        assert synod(*words).returncode == OK
        for crash in lambda: shutil.rmtree(log), (log / "SEGMENTS").unlink:
            crash()
            assert synod(*words).returncode == OK
        assert b"applied already" in synod(*words).stdout
        c.start(1, ready=False)
        wait_for(c[1].ready, "the heir")
        assert has_all(c, 1)
