"""An older copy of a node's data directory is put back, or an empty one (D9, D3): the node has
forgotten what it promised, the others have not, and it stops with one line that says so, as often as
it is started. With its newest data it comes back.
"""

import os
import pathlib
import re
import shutil
import urllib.request

import pytest

from synod_cluster import LOCAL, OK, REFUSED, Cluster, synod, wait_for

LOG_LINE = re.compile(r"^\d{4}-\d\d-\d\dT\S+ (ERROR|WARN|INFO|DEBUG) ")
VICTIM = 3
FAST = {"timing": {"election_ms": 300}, "node": {"heal": "ask"}}


def put_some(c, prefix, node=None):
    for i in range(5):
        c.put(f"{prefix}{i}", prefix, node=node)


def replace(c, source):
    """The victim's directory is now a copy of `source`; gives where the one before is kept."""
    data = c[VICTIM].data_dir
    kept = os.path.join(c.dir, "newest")
    if not os.path.exists(kept):
        shutil.move(data, kept)
    shutil.rmtree(data, ignore_errors=True)
    if source is not None:
        shutil.copytree(source, data)
    return kept


OLD = ("is stale: ", "of this node", "an old copy was restored")
EMPTY = ("node 3 has no data, but its cluster does", "is at index")


def must_refuse(c, *flags, words=OLD):
    open(c[VICTIM].log_path, "wb").close()
    c[VICTIM].start(*flags)
    code = c[VICTIM].wait()
    lines = [line for line in c[VICTIM].log().splitlines() if not LOG_LINE.match(line)]
    assert code == LOCAL and len(lines) == 1, (code, lines)
    for word in (c[VICTIM].data_dir, "restore a copy of its data directory made after it last ran",
                 *words):
        assert word in lines[0], f"'{word}' is not in: {lines[0]}"


def old_copy(engine):
    with Cluster(nodes=3, engine=engine, sections=FAST) as c:
        old = os.path.join(c.dir, "old")
        c.start()
        put_some(c, "before", node=VICTIM)
        c.kill(VICTIM)
        shutil.copytree(c[VICTIM].data_dir, old)
        c.start(VICTIM)
        put_some(c, "after", node=VICTIM)
        c.kill(VICTIM)
        newest = replace(c, old)
        must_refuse(c, "--no-init")
        must_refuse(c, "--no-init")  # and it does not wear off
        replace(c, None)
        must_refuse(c, "--init", words=EMPTY)  # D3: neither may it come back empty
        put_some(c, "without", node=1)
        c.restart(1, 2)  # who knows it from their disks
        must_refuse(c, "--init", words=EMPTY)
        assert EMPTY[0] in c[1].log() + c[2].log()
        replace(c, newest)
        c.start(VICTIM)
        for prefix in ("before", "after", "without"):
            assert c.get(f"{prefix}4", node=VICTIM) == prefix
        c.wait_equal()
        c.restart(VICTIM)  # it is no older than it was
        put_some(c, "more", node=VICTIM)


def release(engine):
    """The command says what may be lost, and the node takes part again and catches up."""
    with Cluster(nodes=3, engine=engine, sections=FAST) as c:
        old = os.path.join(c.dir, "old")
        c.start()
        put_some(c, "before")
        c.kill(VICTIM)
        shutil.copytree(c[VICTIM].data_dir, old)
        c.start(VICTIM)
        put_some(c, "after", node=VICTIM)
        c.kill(VICTIM)
        replace(c, old)
        must_refuse(c)
        command = ("release", "--data-dir", c[VICTIM].data_dir)
        refused = synod(*command)
        assert refused.returncode == REFUSED, refused
        for word in (b"node 3 of cluster test", b"can be lost", b"leave this one stopped"):
            assert word in refused.stdout, (word, refused.stdout)
        must_refuse(c)  # it was only told
        assert synod(*command, "--accept-loss").returncode == OK
        c.start(VICTIM)
        put_some(c, "again", node=VICTIM)
        c.wait_equal()
        c.restart(VICTIM)  # nobody finds it out again
        assert c.get("after4", node=VICTIM) == "after"
        c.stop(VICTIM)
        assert b"nothing to release" in synod(*command).stdout


def test_raft_released_node_takes_part():
    release("raft")


def test_multipaxos_released_node_takes_part():
    release("multipaxos")


def test_paxos_released_node_takes_part():
    release("paxos")


def test_raft_old_copy_is_refused():
    old_copy("raft")


def test_multipaxos_old_copy_is_refused():
    old_copy("multipaxos")


def test_paxos_old_copy_is_refused():
    old_copy("paxos")


@pytest.mark.parametrize("store", ["segments", "leveldb"])
def test_a_log_that_lost_its_end_stays_as_it_is_until_it_is_released(store):
    with Cluster(nodes=3, sections=FAST | {"storage": {"log": store}}) as c:
        top = pathlib.Path(c[VICTIM].data_dir)
        release = ("release", "--data-dir", str(top))

        def files():
            return {path: path.read_bytes() for path in (top / "log").rglob("*") if path.is_file()}

        def lose_the_end():
            put_some(c, "before", node=VICTIM)
            tail = max(path for path, data in files().items() if b"before" in data and path.suffix != ".ldb")
            old = tail.read_bytes()
            put_some(c, "after", node=VICTIM)
            for i in 1, 2, 3:
                c.kill(i)
            whole = tail.read_bytes()
            tail.write_bytes(old)
            return tail, whole

        c.start()
        tail, whole = lose_the_end()
        before = files()
        must_refuse(c)
        assert synod(*release).returncode == REFUSED
        plan = synod("repair", "plan", "--data-dir", c[1].data_dir, str(top))
        if f"let member {VICTIM} continue".encode() in plan.stderr:  # Its state was flushed last.
            plan = synod("repair", "plan", "--data-dir", str(top), c[1].data_dir)
        assert b"1 of 3 voters survive" in plan.stdout, plan
        assert files() == before
        tail.write_bytes(whole)
        c.start()

        lose_the_end()
        assert b"is released" in synod(*release, "--accept-loss").stdout
        assert b"nothing to release" in synod(*release).stdout


def wait_heard(c, node):
    """Until its peers have told it that they applied all: a stale node is found by who remembers that."""
    def heard():
        with urllib.request.urlopen(f"http://127.0.0.1:{c[node].client_port}/metrics") as answer:
            said = re.findall(r"^synod_peer_applied_index{.*} ([0-9]+)$", answer.read().decode(), re.M)
        return {int(index) for index in said} == {c.status()[node]["raftAppliedIndex"]}
    wait_for(heard, f"node {node} to hear from its peers")


def released_one_by_one(engine):
    """Two of three nodes get old copies back; the third has what was written since."""
    with Cluster(nodes=3, engine=engine, sections=FAST) as c:
        c.start()
        put_some(c, "before")
        c.wait_equal()
        c.stop()
        old = os.path.join(c.dir, "old")
        c.save_data(old)
        c.start()
        put_some(c, "after")
        wait_heard(c, 1)
        c.kill(2, 3)
        for i in (2, 3):
            c.restore_data(old, i)
            c[i].start("--no-init")
            assert c[i].wait() == LOCAL
        for i in (2, 3):
            release = ("release", "--data-dir", c[i].data_dir)
            told = synod(*release)
            assert told.returncode == REFUSED and b"release one, start it" in b" ".join(told.stdout.split()), told
            assert synod(*release, "--accept-loss").returncode == OK
            c.start(i)
            c.wait_equal()
        assert c.running() == c.ids
        for i in c.ids:
            assert c.get("after4", node=i) == "after"


def test_raft_released_one_by_one_nothing_is_lost():
    released_one_by_one("raft")


def test_multipaxos_released_one_by_one_nothing_is_lost():
    released_one_by_one("multipaxos")


def test_paxos_released_one_by_one_nothing_is_lost():
    released_one_by_one("paxos")
