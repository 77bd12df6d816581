# run-tests: sanitized, also in tsan-test
"""Nodes that get a new id: by `serve --join`, or by healing (docs/internals/membership.md)."""

import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from commands import curl, when_ready
from healing import FAST, back, damage
from slow_machine import scaled, within
from synod_cluster import (LOCAL, OK, PATIENCE, PORT_IN_USE, SYNOD, USAGE, Cluster, Node, Skip,
                           free_ports, synod, wait_for)


def begin(c):
    c.start()
    c.put("old", "kept")
    wait_for(lambda: all(c[i].files("members") for i in c.ids), "the cards")


def refused(flags, *words, code=LOCAL):
    result = synod("serve", *flags)
    last = result.stderr.decode().splitlines()[-1]
    assert result.returncode == code and all(w in last for w in words), (result.returncode, last)
    return last


def usual(node):
    return ["--config", node.cluster.config_path, "--node", str(node.id), "--data-dir", node.data_dir]


def serve(node, *flags):
    node.spawn([SYNOD, "serve", *flags, "--data-dir", node.data_dir])


def member(c, *words):
    """Gives the flags of the `synod serve` that the command prints, if any."""
    result = when_ready(lambda: synod("member", *words, "--endpoints", c[1].endpoint))
    assert result.returncode == OK, result.stderr
    found = re.search(r"--join \S+ --name \S+ --peer \S+ --client \S+", result.stdout.decode())
    return found and shlex.split(found.group())


# ---- Healing

def test_without_a_quorum_the_data_stays_and_then_the_node_heals():
    with Cluster(engine="multipaxos", sections=FAST) as c:
        begin(c)
        c.kill(2)
        damage(c[3])
        c[3].start()
        c[3].says("it needs a quorum of the other members")
        assert f"{c[2].peer_port}: connection refused" in c[3].log()
        refused(usual(c[3]), "in use by a running process")
        assert c[3].stop() == OK
        assert c[3].files("log/SEGMENTS") and not c[3].files("damaged-*")
        c.start(2, 3)
        back(c, c[3], 4)
        assert os.path.getsize(c[3].files("damaged-*/log/SEGMENTS")[0]) == len("evidence")
        c.kill(2)
        c.restart(3)
        c.put("new", "with its vote", node=3)


def test_an_old_copy_heals_while_it_runs_and_synod_cluster_finds_it():
    with Cluster(engine="paxos", sections=FAST) as c:
        begin(c)
        c.kill(3)
        shutil.copytree(c[3].data_dir, os.path.join(c.dir, "copy", "n3"))
        c.start(3)
        for i in range(5):
            c.put("later", str(i), node=3)
        c.kill(3)
        c.restore_data(os.path.join(c.dir, "copy"), 3)
        c[3].start()
        back(c, c[3], 4)
        assert "is stale" in c[3].log()
        try:
            assert synod("cluster", "down", "--dir", c.dir).returncode == OK
            assert c[3].wait() == OK
            assert b"3 nodes are ready" in synod("cluster", "up", "--detach", "--dir", c.dir).stdout
        finally:
            synod("cluster", "down", "--dir", c.dir)


def need_strace():
    if not shutil.which("strace") or subprocess.run(["strace", "-o", os.devnull, "true"]).returncode:
        raise Skip("strace does not work here")


def serve_under_strace(c, options, flags):
    """Returns the exit code and the traced calls. The start may take any time while it makes such calls."""
    calls = Path(c.dir, "strace")
    calls.write_text("")
    process = subprocess.Popen(["strace", "-o", calls, *options, SYNOD, "serve", *flags], stderr=subprocess.DEVNULL)
    try:
        wait_for(lambda: process.poll() is not None, "the start to end", step=0.01, progress=lambda: calls.stat().st_size)
    finally:
        process.terminate()
    return process.returncode, calls.read_text()


def test_the_names_of_new_directories_are_synced():
    need_strace()
    with Cluster(nodes=1) as c:
        top = os.path.realpath(c.dir)
        flags = [*usual(c[1])[:-1], f"{top}/a/b", "--init", "--trace", "/no/such/trace"]
        _, calls = serve_under_strace(c, ["-y", "-e", "fsync"], flags)
        assert f"<{top}>" in calls and f"<{top}/a>" in calls, calls


def test_kill_at_every_rename_of_a_healing():
    need_strace()
    with Cluster(sections=FAST) as c:
        begin(c)
        damage(c[3])
        copy = os.path.join(c.dir, "copy")
        # With this trace it opens its new data and ends before it serves, so the key stays new.
        flags = [*usual(c[3]), "--trace", "/no/such/trace"]
        for point in range(1, 100):
            kill = ["-e", "trace=/^rename,fsync,fdatasync", "-e", f"inject=/^rename:signal=KILL:when={point}"]
            code, _ = serve_under_strace(c, kill, flags)
            if point == 1:
                shutil.copytree(c[3].data_dir, os.path.join(copy, "n3"))
            refused(flags, "/no/such/trace")
            kept = sorted(os.path.basename(f) for f in c[3].files("damaged-*/*"))
            assert set(kept) - {"expendable"} == {"key", "log", "members", "state"}, (point, kept)
            assert not c[3].files("joining")
            if code != -signal.SIGKILL:
                break
            c.restore_data(copy, 3)
        assert point > 15, point
        c[3].start()
        back(c, c[3], 4)


@scaled
def test_a_damaged_copy_does_not_displace_the_original(scale):
    with Cluster(sections={"timing": {**FAST["timing"], "election_ms": 100 * scale, "heartbeat_ms": 20,
                                      "resend_ms": 50, "gossip_ms": 500 * scale}}) as c:
        begin(c)
        copy = os.path.join(c.dir, "copy")
        shutil.copytree(c[3].data_dir, copy, ignore=shutil.ignore_patterns("log", "state"))
        peer, client = (f"127.0.0.1:{port}" for port in free_ports(2))
        refused([*usual(c[2])[:4], "--data-dir", copy], "belongs to member n3")
        with within(0.6 * scale):  # an original that is silent for so long counts as dead
            refused([*usual(c[3])[:4], "--data-dir", copy, "--listen-peer", peer, "--listen-client", client],
                    "has no log", "is running elsewhere")
            assert "is removed" not in c[1].log()


def test_a_log_that_may_only_need_mounting_does_not_heal():
    with Cluster(sections=FAST) as c:
        begin(c)
        c.kill(3)
        log = c[3].files("log")[0]
        shutil.rmtree(log)
        os.symlink("/no/such/disk", log)
        refused(usual(c[3]), "may only need mounting")
        os.unlink(log)
        os.mkdir(log)
        for _ in range(2):
            refused(usual(c[3]), "may only need mounting")


def test_the_only_voter_does_not_heal():
    with Cluster(nodes=1) as c:
        begin(c)
        damage(c[1])
        refused(usual(c[1]), "SEGMENTS is damaged", "no other voter", "restore a copy")


# ---- Joining

def test_the_printed_commands_bring_back_a_node_that_cannot_heal():
    with Cluster(sections=FAST) as c:
        begin(c)
        damage(c[3])
        for i in range(3):
            os.mkdir(os.path.join(c[3].data_dir, f"damaged-{i}"))
        refused(usual(c[3]), "damaged too often")
        os.unlink(c[3].files("key")[0])
        line = refused(usual(c[3]), "its key is lost")
        serve(c[3], *member(c, *re.search("'synod member (.*?)'", line).group(1).split()))
        back(c, c[3], 4)
        c.restart(3)  # by the command that the machine had before

        c.kill(2)
        shutil.rmtree(c[2].data_dir)
        refused([*usual(c[2]), "--init"], "has no data, but its cluster does", "synod member replace n2")
        join = member(c, "replace", "n2")
        serve(c[2], *join, "--config", c.config_path)
        back(c, c[2], 5)
        damage(c[2])
        serve(c[2], *join, "--config", c.config_path)  # the secret is spent, so it heals
        back(c, c[2], 6)

        c.kill(2)
        serve(c[2], *member(c, "replace", "n2"))  # over sound data that does not know it yet
        back(c, c[2], 7)
        assert c[2].files("removed-*/log")


def test_a_member_joins_restarts_and_leaves():
    with Cluster(nodes=1, sections={"limits": {"sessions_max": 99}}) as c, Cluster(nodes=1) as other:
        begin(c)
        begin(other)
        n = c.nodes[2] = Node(c, 2, *free_ports(2))
        add = ["add", "--name", "n2", "--peer", f"{n.host}:{n.peer_port}", "--client", n.endpoint]
        join = member(c, *add)
        here = ["--data-dir", n.data_dir]
        refused(["--join", join[1][1:], *here], "mistyped", code=USAGE)
        refused(["--join", f"{join[1].split('@')[0]}@{n.host}:{other[1].peer_port}", *here],
                "another cluster")
        refused([*join, "--data-dir", "/proc/synod"], "cannot create the directory")
        other.stop()
        refused([*join[:2], "--data-dir", other[1].data_dir], "belongs to member n1")
        with socket.create_server((n.host, n.client_port)):
            refused([*join, *here], n.endpoint, "in use", code=PORT_IN_USE)
        assert "has joined" not in c[1].log()
        for flags in (join, join, [], ["--config", c.config_path]):
            n.kill()
            serve(n, *flags)
            c.wait_ready(2)
        assert not n.files("damaged-*")
        refused([*join[:2], "--data-dir", os.path.join(c.dir, "second")], "was already used")
        member(c, "remove", "n2")
        assert n.wait() == OK and "the cluster has removed this node" in n.log()
        assert [node.log().count("keep its data until then") for node in (c[1], n)] == [0, 1]
        refused([*join, *here], "has removed", "synod member add")
        serve(n, *member(c, *add))
        c.wait_ready(2)
        assert c.get("old", node=2) == "kept" and n.files("removed-*/key")


@pytest.mark.parametrize(("invited", "own"), [("localhost", "127.0.0.1"), ("127.0.0.1", "localhost"),
                                              ("LOCALHOST", "localhost")])
def test_a_member_without_a_token_may_spell_its_address_otherwise(invited, own):
    with Cluster(nodes=1, sections=FAST) as c:
        begin(c)
        n = c.nodes[2] = Node(c, 2, *free_ports(2))
        curl(c[1], "cluster/member/add", peerURLs=[f"http://{invited}:{n.peer_port}"], isLearner=True)
        join = ["--join", f"{n.host}:{c[1].peer_port}", "--name", "n2", "--client", n.endpoint, "--data-dir", n.data_dir]
        wrong = f"127.0.0.2:{n.peer_port}" if own == "127.0.0.1" else f"{own}:{free_ports(1)[0]}"
        refused([*join, "--peer", wrong], f"expects no new member at {wrong}, but at {invited}:{n.peer_port};")
        n.spawn([SYNOD, "serve", *join, "--peer", f"{own}:{n.peer_port}"])
        n.says("joined cluster")
        c[1].says("connected to node 2")


def test_a_member_joins_after_etcdctl():
    if not shutil.which("etcdctl"):
        raise Skip("etcdctl is not there")
    with Cluster(nodes=1, sections=FAST) as c:
        begin(c)
        n = c.nodes[2] = Node(c, 2, *free_ports(2))
        peer = f"{n.host}:{n.peer_port}"
        join = ["--join", f"{n.host}:{c[1].peer_port}", "--peer", peer, "--client", n.endpoint]
        refused([*join, "--name", "n2", "--data-dir", n.data_dir], "expects no new member", peer)
        subprocess.run(["etcdctl", "--endpoints", c[1].endpoint, "member", "add", "n2", "--peer-urls",
                        f"http://{peer}"], check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE)
        refused([*join, "--name", "n1", "--data-dir", n.data_dir], "another member has this name")
        for client in (peer, "$(reboot):1"):
            refused([*join[:-1], client, "--listen-client", n.endpoint, "--name", "n2", "--data-dir",
                     n.data_dir], "correct --name or --client")
        for _ in range(2):
            n.kill()
            serve(n, *join, "--name", "n2")
            back(c, n, 2)
