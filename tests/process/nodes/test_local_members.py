"""A local cluster follows its membership changes (docs/guide/local-cluster.md)."""

import re
import shlex
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from commands import refused, when_ready
from synod_cluster import CALL_TIMEOUT, LOCAL, OK, REFUSED, SYNOD, LocalCluster, free_ports, synod, wait_for


def member(c, *words):
    result = when_ready(lambda: synod("member", *words, "--dir", c.dir, "--timeout", CALL_TIMEOUT))
    assert result.returncode == OK, result
    return result.stdout.decode()


def wait_ready(c, name):
    wait_for(lambda: re.search(rf"{name} .* ready", member(c, "list", "--endpoints", "n1")), f"{name} to be ready")


@contextmanager
def joined(c, name, words, *flags):
    """Runs the commands that `member add` or `member replace` prints."""
    peer, client = free_ports(2)
    printed = member(c, *words, "--name", name, "--peer", f"127.0.0.1:{peer}", "--client", f"127.0.0.1:{client}")
    for line in re.findall(r"synod (cert .*)", printed):
        assert synod(*shlex.split(line)).returncode == OK
    with subprocess.Popen([SYNOD, *shlex.split(printed.splitlines()[-1])[1:], *flags], cwd=c.dir) as node:
        try:
            wait_ready(c, name)
            yield node
        finally:
            node.kill()


@pytest.mark.parametrize("flags", [[], pytest.param(["--tls"], marks=pytest.mark.long)])
def test_the_printed_command_gives_a_member_that_takes_faults(flags):
    with LocalCluster(1) as c:
        c.command("up", "--detach", *flags)
        with joined(c, "n2", ["add"]) as n2, joined(c, "n3", ["add"]):
            wait_for(lambda: "3 of 3 voters" in member(c, "list"), "three voters")
            refused(c, "up --nodes 7", LOCAL, "(3 nodes)")
            c.command("isolate", "n1")
            assert synod("put", "a", "1", "--dir", c.dir, "--endpoints", "n1", "--timeout=300ms").returncode != OK
            assert synod("put", "a", "2", "--dir", c.dir, "--endpoints", "n2").returncode == OK
            env = {"SYNOD_CLUSTER_DIR": c.dir, "SYNOD_ENDPOINTS": n2.args[n2.args.index("--client") + 1]}
            assert synod("cluster", "heal", env=env).stderr == b""
            member(c, "remove", "n3", "--force")
            c.command("stop", "n2", "--kill")
            assert n2.wait() < 0
            wait_for(lambda: b"(2 nodes)" in synod("cluster", "up", "--nodes=7", "--dir", c.dir).stderr, "the count")


@pytest.mark.parametrize(
    ("name", "words"), [("n4", ["add"]), pytest.param("n3", ["replace", "n3"], marks=pytest.mark.long)]
)
def test_a_fault_that_needs_a_member_outside_the_directory_is_refused(tmp_path, name, words):
    with LocalCluster(3) as c:
        c.command("up", "--detach")
        if "replace" in words:
            c.command("stop", "n3", "--kill")
            Path(c.dir, "n3").rename(tmp_path / "lost")
        with joined(c, name, words, "--data-dir", tmp_path / name):
            for fault in "isolate n1", "slow n1 1ms", "partition n1", "cut n1 all", "stop all --kill", "restart all":
                refused(c, fault, REFUSED, f"to {c.dir}/{name}, and run 'synod cluster start {name} --dir {c.dir}'")
            assert synod("cluster", "pause", "all", "--dir", c.dir).returncode in (REFUSED, LOCAL)
            assert not Path(c.dir, "cluster.faults").exists()
            for fault in "cut n1 n2", "pause n2", "heal":
                c.command(*fault.split())
        wait_for(lambda: synod("cluster", "slow", "n1", "1ms", "--dir", c.dir).returncode == OK, "it to be missed")
        c.command("stop", "all", "--kill")
        down = synod("cluster", "down", "--dir", c.dir)
        assert down.returncode == OK and b"stop it yourself" in down.stderr
        (tmp_path / name).rename(Path(c.dir, name))
        c.command("start", "all")
        wait_ready(c, name)
        assert f"fault: isolate {name}" in c.command("isolate", name)
        assert b"warning" not in synod("cluster", "down", "--dir", c.dir).stderr


def test_the_refusal_of_a_role_names_the_leader_outside_the_directory(tmp_path):
    with LocalCluster(2) as c:
        c.command("up", "--detach")
        with joined(c, "n3", ["add"], "--data-dir", tmp_path / "n3"):
            wait_for(lambda: synod("member", "lead", "n3", "--dir", c.dir).returncode == OK, "n3 to lead")
            result = synod("cluster", "isolate", "leader", "--dir", c.dir)
            assert result.returncode == REFUSED and b"n3 runs outside" in result.stderr.splitlines()[-1], result


def test_a_shrunk_cluster_starts_with_its_old_or_its_new_size():
    with LocalCluster(2) as c:
        c.command("up", "--detach", "--nodes=2")
        assert synod("put", "a", "kept", "--dir", c.dir, "--timeout", CALL_TIMEOUT).returncode == OK
        member(c, "remove", "n2", "--force")
        wait_for(lambda: b"(1 node" in synod("cluster", "up", "--nodes=3", "--dir", c.dir).stderr, "the count")
        for nodes in "1", "2":
            c.command("down")
            c.command("up", "--detach", "--nodes", nodes)
            assert c.pid(2) is None and b"kept" in synod("get", "a", "--dir", c.dir, "--timeout", CALL_TIMEOUT).stdout
