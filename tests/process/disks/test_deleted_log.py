"""A node whose log is deleted or moved away while it runs (docs/internals/disk-trouble.md)."""

import os
import re
import shutil
import signal
from pathlib import Path

import pytest

from commands import log_stores
from slow_machine import scaled, unless_stalled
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


def test_small_files_that_go_with_the_log_are_written_again_at_once():
    """The node needs them to heal, also after a restart."""
    with Cluster(nodes=1, sections=settings(STORES[0])) as c:
        c.start()
        c.put("k", "v")
        wait_for(lambda: c[1].files("members"), "the member file")
        small = {path: path.read_bytes() for path in c[1].files("key") + c[1].files("members")}
        for path in small:
            path.unlink()
        delete(Path(c[1].data_dir, "log"))
        wait_for(lambda: all(path.exists() for path in small), "the files to be written")
        assert {path: path.read_bytes() for path in small} == small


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
        assert b"is the only member and may stop at any time, so take a backup" in c.cli("why").stdout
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


def leave_node_3_behind(c):
    """Node 3 then lacks entries that the others have only on their disks."""
    c.start()
    c.put("k", "old")
    c.wait_equal()
    c.stop(3)
    for value in "newer", "newest":
        c.put("k", value, node=1)
    c.wait_equal()
    c.stop()
    c.start(1, 2)
    c.put("other", "v", node=1)
    c.wait_equal()


@pytest.mark.parametrize("engine", ["raft", "multipaxos", "paxos"])
@pytest.mark.parametrize("store", STORES)
def test_a_lagging_member_does_not_stop_the_last_copies(engine, store):
    with Cluster(engine=engine, sections=settings(store)) as c:
        leave_node_3_behind(c)
        for i in 1, 2:
            delete(c[i].data_dir)
        c[3].start()
        for i in 1, 2:
            c[i].says("log was deleted")
        assert c.cli("put", "k", "lost", "--timeout=3s", node=3).returncode != OK  # It asks for the entries meanwhile.
        assert c.running() == [1, 2, 3]
        assert [c.get("k", node=i, serializable=True) for i in (1, 2)] == ["newest"] * 2


@pytest.mark.parametrize("engine", ["raft", "multipaxos", "paxos"])
@pytest.mark.parametrize("store", STORES)
def test_a_lagging_member_catches_up_past_a_leader_without_a_log(engine, store):
    sections = settings(store)
    sections["timing"]["disk_stuck_ms"] = 2000  # The leader gives way after this time, which Cluster would raise.
    with Cluster(engine=engine, sections=sections) as c:
        leave_node_3_behind(c)
        node = c[1 if engine == "paxos" else c.wait_leader()]
        delete(Path(node.data_dir, "log"))
        c[3].start()
        node.says("log was deleted")
        wait_for(lambda: c.cli("put", "other", "w", node=3).returncode == OK, "a put")
        assert c.get("k", node=3) == "newest"
        node.says("healing: node")


@scaled
def test_a_leader_without_a_log_stays_for_a_backup_if_nobody_can_succeed_it(scale):
    sections = settings("segments")
    sections["timing"]["election_ms"] = 1000 * scale  # No election could succeed after the deletion.
    sections["timing"]["disk_stuck_ms"] = 1000 * scale
    with Cluster(engine="raft", sections=sections) as c, unless_stalled(scale / 2, disk=True):
        leave_node_3_behind(c)
        leader = c.wait_leader()
        for i in 3 - leader, leader:
            delete(c[i].data_dir)
            c[i].says("log was deleted")
        c[3].start()
        wait_for(lambda: c.status()[3], "node 3 to listen")
        # Node 3 asks for the entries meanwhile. Giving way would take disk_stuck_ms and one election timeout.
        assert c.cli("put", "k", "lost", f"--timeout={3 + 2 * scale}s", node=3).returncode != OK
        saved = synod("snapshot", "save", f"{c.dir}/backup", "--endpoints", c[leader].endpoint, "--timeout=20s")
        assert saved.returncode == OK, saved.stderr


def move_files(source, target, pattern="*"):
    target.mkdir(exist_ok=True)
    for path in source.glob(pattern):
        path.rename(target / path.name)


def take_log_away(node):
    """Moves the log's files into a folder, and returns that."""
    away = Path(node.cluster.dir, f"{node.name}-away")
    move_files(Path(node.data_dir, "log"), away)
    node.says("log was deleted")
    return away


def marker_in(log):
    return next(name for name in ("SEGMENTS", "CURRENT") if (log / name).exists())


def newest_file_in(log):
    return max([*log.glob("*.seg"), *log.glob("*.log")])


def assert_keeps_refusing(c, cause, value):
    wait_for(lambda: re.search(f"keeps refusing writes: .*{cause}", c[1].log()), f"a refusal with '{cause}'")
    assert not c[1].ready()
    assert synod("put", "k", "lost", "--endpoints", c[1].endpoint, "--timeout", "200ms").returncode != OK
    assert c.get("k") == value
    assert "opens it again" not in c[1].log()


def assert_serves_again(c, value):
    c[1].says("opens it again")
    c.wait_ready()
    assert c.get("k") == value
    c.put("k", "after")
    c.restart()
    assert c.get("k") == "after"


@pytest.mark.parametrize("store", STORES)
def test_a_log_that_comes_back_is_served_again_every_time(store):
    with Cluster(nodes=1, sections=settings(store)) as c:
        c.start()
        for times in 1, 2:
            c.put("k", str(times))
            away = take_log_away(c[1])
            wait_for(lambda: not c[1].ready(), "the node to refuse")
            assert synod("put", "k", "lost", "--endpoints", c[1].endpoint, "--timeout", "200ms").returncode != OK
            move_files(away, Path(c[1].data_dir, "log"))
            wait_for(lambda times=times: c[1].log().count("opens it again") == times, "the node to reopen its log")
            c.wait_ready()
            assert c.get("k") == str(times)
        assert_serves_again(c, "2")


@pytest.mark.parametrize("engine", ["raft", "multipaxos", "paxos"])
def test_a_member_whose_log_comes_back_keeps_its_id_and_catches_up(engine):
    with Cluster(engine=engine, sections=settings(STORES[0])) as c:
        c.start()
        c.put("k", "before")
        away = take_log_away(c[3])
        c.put("k", "meanwhile", node=1)
        c[1].says("verifying the log and the state now")  # Node 3 could heal from now on.
        move_files(away, Path(c[3].data_dir, "log"))
        c[3].says("opens it again")
        c.wait_ready(3)
        c[1].kill()
        assert c.get("k", node=3) == "meanwhile"
        c.put("k", "after", node=3)
        assert "healing" not in c[3].log()


@pytest.mark.parametrize("store", STORES)
@pytest.mark.parametrize("unseen", [False, True], ids=["later", "between_two_looks"])
def test_an_old_copy_is_refused(store, unseen):
    with Cluster(nodes=1, sections=settings(store)) as c:
        c.start()
        c.put("k", "old")
        c.stop()
        c.save_data(f"{c.dir}/old")
        c.start()
        c.put("k", "new")
        if unseen:
            for path in Path(c.dir, "old", "n1", "log").iterdir():
                path.rename(Path(c[1].data_dir, "log", path.name))
        else:
            delete(c[1].data_dir)
            c[1].says("log was deleted")
            Path(c.dir, "old", "n1").rename(c[1].data_dir)
        assert_keeps_refusing(c, "not the ones that this node has open", "new")
        assert synod("snapshot", "save", f"{c.dir}/backup", "--endpoints", c[1].endpoint).returncode == OK


@pytest.mark.parametrize("store", STORES)
@pytest.mark.parametrize("contents", ["old", "half"])
def test_old_or_half_copied_contents_in_the_same_files_are_refused(store, contents):
    with Cluster(nodes=1, sections=settings(store)) as c:
        c.start()
        log = Path(c[1].data_dir, "log")
        c.put("k", "old")
        file = newest_file_in(log)
        old = file.read_bytes()
        c.put("k", "new")
        away = take_log_away(c[1])
        new = (away / file.name).read_bytes()
        # Most of a new segment is blank, so the cut has to come early to hit a record.
        (away / file.name).write_bytes(old if contents == "old" else new[: min(len(new) // 2, 1024)])
        move_files(away, log)
        assert_keeps_refusing(c, "has only" if contents == "old" else "", "new")
        file.write_bytes(new)
        assert_serves_again(c, "new")


@pytest.mark.parametrize("store", STORES)
def test_a_half_finished_return_and_a_current_copy_are_refused(store):
    with Cluster(nodes=1, sections=settings(store)) as c:
        c.start()
        log = Path(c[1].data_dir, "log")
        c.put("k", "v")
        away = take_log_away(c[1])
        move_files(away, log, marker_in(away))
        assert_keeps_refusing(c, "cannot (open|read)", "v")
        file = newest_file_in(away)
        shutil.copy(file, log)
        file = file.rename(Path(c.dir, file.name))
        move_files(away, log)
        assert_keeps_refusing(c, f"{file.name} is missing or was replaced", "v")
        file.rename(log / file.name)
        assert_serves_again(c, "v")


@pytest.mark.parametrize("name", ["state", "key", "lock"])
def test_a_log_is_not_reopened_before_the_rest_of_the_directory_is_back(name):
    with Cluster(nodes=1, sections=settings(STORES[0])) as c:
        c.start()
        c.put("k", "v")
        wait_for(lambda: c[1].files("members"), "the member file")
        path = Path(c[1].data_dir, name)
        aside = path.rename(Path(c.dir, name))
        if name == "key":  # The node would rewrite a missing one.
            path.mkdir()
        move_files(take_log_away(c[1]), Path(c[1].data_dir, "log"))
        assert_keeps_refusing(c, f"n1/{name}", "v")
        if name == "key":
            path.rmdir()
        aside.rename(path)
        assert_serves_again(c, "v")


def wait_until_trimmed(node):
    """Waits for an empty log, and for the end of the compaction that a node's first trim starts."""
    log = Path(node.data_dir, "log")
    wait_for(lambda: node.metric("synod_log_first_index") > node.metric("synod_log_last_index"), "the last trim")
    wait_for(lambda: "compacted to" in (log / "LOG").read_text(), "the compaction")
    wait_for(lambda: len(list(log.glob("*.ldb"))) == 1, "the deletion of the old tables")


def test_a_log_is_not_reopened_beside_a_state_that_ends_before_it():
    with Cluster(nodes=1, sections=settings("leveldb") | {"limits": {"log_keep_entries": 0}}) as c:
        c.start()
        wait_for(lambda: c.put("k", "v") or c[1].metric("synod_log_first_index") > 2, "a trim")
        wait_until_trimmed(c[1])
        away = take_log_away(c[1])
        state = Path(c[1].data_dir, "state")
        file = newest_file_in(state)
        contents = file.read_bytes()
        os.truncate(file, 8)  # The node would save the rows of an empty file.
        move_files(away, Path(c[1].data_dir, "log"))
        assert_keeps_refusing(c, "state is older than the log", "v")
        with open(file, "r+b") as f:
            f.write(contents)
        assert_serves_again(c, "v")


def test_a_node_of_a_local_cluster_waits_for_files_that_may_come_back():
    with LocalCluster(nodes=1) as c:
        c.command("up", "--detach")
        data, away = Path(c.dir, "n1"), Path(c.dir, "away")
        pid = c.pid(1)
        os.kill(pid, signal.SIGSTOP)
        move_files(data / "log", Path(c.dir, "log-away"))
        move_files(data, away)
        os.kill(pid, signal.SIGCONT)
        try:
            wait_for(lambda: "log was deleted" in Path(c.dir, "n1.log").read_text(), "the node to notice")
        finally:
            move_files(away, data)
            move_files(Path(c.dir, "log-away"), data / "log")
        wait_for(lambda: "opens it again" in Path(c.dir, "n1.log").read_text(), "the node to reopen its log")
        assert c.pid(1) == pid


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
