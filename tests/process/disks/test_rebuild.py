# run-tests: also in tsan-test
"""A node whose state alone is damaged rebuilds it, and keeps its id (docs/internals/state-transfer.md)."""

import os
import re
import shutil
import signal
import subprocess

from load import BENCH, check
from synod_cluster import LOCAL, OK, PATIENCE, SYNOD, Cluster, Skip, synod, wait_for

TRIMS = {"timing": {"election_ms": 300, "gossip_ms": 50}, "limits": {"log_keep_entries": 64}}


def fill(c):
    c.start()
    c.put("first", "kept")
    subprocess.run([BENCH, "put", "--endpoints", c[1].endpoint, "--total", "100", "--clients", "1"],
                   stdout=subprocess.DEVNULL, check=True)
    wait_for(lambda: all(c[i].metric("synod_log_first_index") > 1 for i in c.ids), "trimmed logs")


def damage(node, pattern="CURRENT"):
    for path in node.files("state*/" + pattern):
        with open(path, "r+b") as f:
            f.write(b"garbage")


def refusal(node):
    node.start()
    assert node.wait() == LOCAL
    return node.log().splitlines()[-1]


def test_two_of_three_rebuild_from_an_idle_peer_in_each_engine():
    with Cluster(engine="raft", sections=TRIMS) as c:
        fill(c)
        key = c[3].files("key")[0].read_bytes()
        for engine in ("paxos", "multipaxos", "raft"):
            assert synod("cluster", "engine", engine, "--endpoints", c[1].endpoint).returncode == OK
            c.kill()
            damage(c[2])
            damage(c[3])
            c.start(2, 3, ready=False)
            wait_for(lambda: "lost its state" in c[3].http("/health")[1], "node 3 to say so")
            local = ["--consistency", "s", "--timeout", "200ms"]
            assert c.cli("get", "first", node=3, flags=local).stderr
            c.start(1)
            c.wait_ready()
            check(c)
        assert len(c[3].files("damaged-*/state*")) == 3
        assert c[3].files("key")[0].read_bytes() == key
        c.kill(3)
        damage(c[3])
        assert "too often" in refusal(c[3])


def test_a_node_alone_finds_damage_while_it_runs_and_replays_its_log():
    with Cluster(nodes=1, sections={"limits": {"values_cache_bytes": 0}}) as c:
        c.start()
        c.put("a", "old")
        c.put("a", "new")
        applied = c[1].metric("synod_log_last_index")
        wait_for(lambda: c[1].metric("synod_state_durable_index") >= applied, "the state on disk")
        c.restart(1)
        damage(c[1], "series/*.ldb")
        wait_for(lambda: b"old" in c.cli("get", "a", flags=["--rev", "2"]).stdout, "the old value")
        assert "read failed" in c[1].log() and c[1].files("damaged-*/state")
        assert c.get("a") == "new"


def test_with_ask_the_printed_command_works():
    with Cluster(nodes=1, sections={"node": {"heal": "ask"}}) as c:
        c.start()
        c.put("a", "1")
        c.kill()
        damage(c[1])
        command = re.search("run '(.*)'", refusal(c[1]))[1]
        assert not c[1].files("damaged-*")
        subprocess.run(command, shell=True, check=True)
        c.start()
        assert c.get("a") == "1" and not c[1].files("rebuild")


def test_kill_at_every_rename_loses_neither_data_nor_evidence():
    if not shutil.which("strace") or subprocess.run(["strace", "-o", os.devnull, "true"]).returncode:
        raise Skip("strace does not work here")
    with Cluster(nodes=1) as c:
        c.start()
        c.put("a", "1")
        for point in range(1, 100):
            c.stop()
            damage(c[1])
            # With this trace it opens its data, and ends before it serves.
            run = subprocess.run(["strace", "-e", f"inject=/^rename:signal=KILL:when={point}", SYNOD,
                                  "serve", "--data-dir", c[1].data_dir, "--trace", "/no/such/trace"],
                                 stderr=subprocess.DEVNULL, timeout=PATIENCE)
            c.start()
            assert c.get("a") == "1"
            [evidence] = c[1].files("damaged-*/state")
            shutil.rmtree(evidence.parent)
            if run.returncode != -signal.SIGKILL:
                break
        assert point > 8, point


def test_a_link_is_refused_and_so_is_a_trimmed_log_without_peers():
    with Cluster(nodes=1, sections=TRIMS) as c:
        fill(c)
        c.kill()
        state = c[1].files("state")[0]
        copy = state.rename(os.path.join(c.dir, "copy"))
        state.symlink_to(copy)
        assert "is a link or a mount point" in refusal(c[1])
        state.unlink()
        before = sorted(c[1].files("*"))
        assert f"no other member; restore {state}" in refusal(c[1])
        assert sorted(c[1].files("*")) == before
        copy.rename(state)
        c.start()
        assert c.get("first") == "kept"


def test_the_last_holders_of_a_state_serve_on_until_another_is_verified():
    sections = {**TRIMS, "limits": {"log_keep_entries": 64, "values_cache_bytes": 1 << 20},
                "storage": {"scrub_bytes_per_second": 0, "state_write_buffer_bytes": 65536}}
    with Cluster(sections=sections) as c:
        c.start()
        for i in range(8):
            assert c.cli("put", f"large/{i}", "-", stdin=(b"cold" if i == 0 else b"warm") * 100000).returncode == OK
        c.stop()
        fill(c)
        c.put("large/0", "new")
        c.wait_equal()
        c.stop(3)
        for i in 1, 2:
            [table] = [path for path in c[i].files("state*/*.val") if b"coldcold" in path.read_bytes()]
            with open(table, "r+b") as f:
                f.seek(f.read().index(b"coldcold"))
                f.write(b"g")
        for words in ("get", "large/0", "--rev", "2"), ("snapshot", "save", f"{c.dir}/backup"):
            command = *words, "--endpoints", c[1].endpoint, "--timeout", "300ms"
            wait_for(lambda: b"data is damaged" in synod(*command).stderr, "a refusal")
        c[2].says("the scrubber has found damage")
        c.put("still", "here", node=1)
        assert c.get("first", node=2) == "kept"
        assert not c[1].files("damaged-*") and not c[2].files("damaged-*")
        c.start(3)
        wait_for(lambda: all(c[i].files("damaged-*") and c[i].ready() for i in (1, 2)), "both to rebuild")
        assert b"cold" * 100000 in c.cli("get", "large/0", "--rev", "2", node=1).stdout
