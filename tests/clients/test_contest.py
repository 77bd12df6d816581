"""The harness breaks and judges real etcd, in `compare --real` and in `verify`."""

import contextlib
import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from libraries import three_nodes

from real_etcd import etcd_program, start_etcd
from synod_cluster import OK, SYNOD, Cluster, free_ports, synod, wait_for
from synod_sim import GREEN, RED, USAGE, expect, path, sim, write
from verifier import Verifier

CLIENTS = "clients 12 keys 4 rate 50 timeout 500ms retry 50%"


def contest(etcd, script, code=GREEN):
    """Runs the script once on etcd, and returns its cell."""
    file = write("contest.fault", f"scenario 2\nnodes 3\n{script}\n")
    expect(sim("compare", "--real", "-e", "etcd", "--etcd", etcd, "--trials", 1, "-o", path("contest"), file), code)
    return json.loads(Path(path("contest.json")).read_text())["scripts"][0]["engines"][0]


@pytest.mark.parametrize("fault", ["crash leader", "pause leader for 10s", "isolate leader", "transfer follower"])
def test_fault_reaches_the_leader(etcd, fault, monkeypatch):
    monkeypatch.setenv("ETCD_DATA_DIR", path("not-ours"))
    cell = contest(etcd, f"length 10s\n{CLIENTS}\nat 1s {fault}\nrequire faults")
    assert cell["verdict"] == "green 1/1"
    assert cell["measures"]["leaders"]["median"] >= 1
    assert cell["measures"]["messages_per_op"]["median"] is None
    assert shlex.split(cell["replay"])[-2:] == ["--etcd", etcd]


def test_no_message_crosses_a_partition(etcd):
    """After five seconds etcd gives up its streams, and tries other connections."""
    cell = contest(etcd, f"length 17s warm-up 7s\n{CLIENTS}\nmix put 1\nat 5s isolate all")
    assert cell["measures"]["gap_us"]["median"] == 10_000_000  # This is all the time after the warm-up.
    assert cell["measures"]["unknown"]["median"] > 0


def test_serializable_reads_during_a_partition_are_red(etcd):
    cell = contest(etcd, f"length 6s\n{CLIENTS} reads local\nmix put 1 get 4\nat 0s isolate follower\nexpect red K1")
    assert cell["verdict"] == "red as expected 1/1"


def test_verify_as_a_user_across_a_crash():
    with three_nodes("etcd") as c:
        for command in "user add root:top", "user grant-role root root", "auth enable":
            assert synod(*command.split(), "--endpoints", c[1].endpoint).returncode == OK
        expect(sim("verify", "--endpoints", c[1].endpoint), USAGE, err="log in with --user")
        with Verifier(c, "--user", "root:top") as v:
            v.wait_each_kind()
            c.kill(1)
            v.counts("failed")
            v.interrupt()
            v.ends(GREEN, "Checking etcd 3", "The keys are removed")


def test_watch_after_compaction_finds_the_missing_delete_only_in_3_4(etcd):
    result = sim(
        "compare", "--real", "-e", "etcd", "--etcd", etcd, "--trials", 1, "--no-output", "watch-after-compaction"
    )
    if "etcd-3.4" in etcd:
        expect(result, RED, out=r"(?s)K5 .* without the delete of key r\d")
    else:
        expect(result, GREEN)


@contextlib.contextmanager
def grpc_proxy(etcd, c):
    endpoint = f"127.0.0.1:{free_ports(1)[0]}"
    flags = ["--endpoints", ",".join(c.endpoints), "--listen-addr", endpoint, "--advertise-client-url", endpoint]
    with subprocess.Popen([etcd, "grpc-proxy", "start", *flags], cwd=c.dir, stderr=subprocess.DEVNULL) as proxy:
        try:
            wait_for(lambda: synod("put", "other", "1", "--endpoints", endpoint).returncode == OK, "the proxy")
            yield endpoint
        finally:
            proxy.kill()


def test_verify_is_green_through_kills_pauses_compactions_and_the_grpc_proxy(etcd):
    with Cluster() as c:
        start_etcd(c, etcd)
        with grpc_proxy(etcd, c) as proxy, Verifier(c, "--timeout", "1s", endpoints=[*c.endpoints, proxy]) as v:

            def compact_at(node):
                v.counts("writes", 40)
                revision = int(node.metric("etcd_debugging_mvcc_current_revision"))
                wait_for(lambda: synod("put", "other", "2", "--endpoints", node.endpoint).returncode == OK, "a leader")
                assert synod("compact", str(revision), "--endpoints", node.endpoint).returncode == OK

            v.wait_each_kind()
            for number in c.ids:
                node, other = c[number], c[number % 3 + 1]
                command = node.process.args
                node.pause()
                compact_at(other)
                node.resume()
                v.counts("writes", 20)
                node.kill()
                compact_at(other)
                node.spawn(command)
                c.wait_ready()
            v.interrupt()
            v.ends(GREEN, "Watches: [1-9]", "Leases: [1-9]")


def program(name, text):
    file = Path(write(name, f"#!/bin/sh\n{text}\n"))
    file.chmod(0o755)
    return file


@pytest.mark.parametrize(
    "line",
    ["at 1s disk 1 hang for 1s", "at 1s remove 3", "when election starts crash it", "option quota 8MB"],
)
def test_what_cannot_apply_is_named_and_not_run(line):
    cell = contest(program("version", "echo 'etcd Version: 3.5.0'"), line, code=1)
    assert re.match(f"skipped: unsupported for etcd: {line[:12]}", cell["verdict"])


def test_wrong_program_is_a_usage_error():
    compare = ("compare", "no-faults", "--no-output")
    alias = program("alias", f'exec {shlex.quote(SYNOD)} etcd "$@"')
    for file, text in (path("missing"), "cannot start"), (program("other", "true"), "is not etcd"), (alias, "is Synod"):
        expect(sim(*compare, "--real", "-e", "etcd", "--etcd", file), USAGE, err=f"{text}.*--etcd FILE")
    expect(sim(*compare, "-e", "raft,etcd"), USAGE, err="only in synod-sim compare --real")
    expect(sim(*compare, "--real", "--etcd", alias), USAGE, err="needs etcd among the engines")


@pytest.mark.parametrize("engine", ["paxos", "multipaxos", "raft", "etcd"])
@pytest.mark.parametrize(
    "lines",
    ["nodes 3\nclients 2 think 2s\nat 3s crash 1 2 for 5s", "nodes 5\nat 3s isolate all for 5s"],
    ids=["idle-clients", "default-clients"],
)
def test_lost_majority_is_downtime_on_real_processes(engine, lines):
    """A slow machine can only add downtime, so only the lower bound is asserted."""
    file = write("outage.fault", f"scenario 2\nlength 11s\n{lines}\nrequire faults\n")
    flags = ["--etcd", etcd_program("etcd")] if engine == "etcd" else []
    result = sim("compare", "--real", "-e", engine, *flags, "--trials", 1, "-o", path("outage"), file)
    expect(result, GREEN, "probes ran beside the clients")
    cell = json.loads(Path(path("outage.json")).read_text())["scripts"][0]["engines"][0]
    assert cell["measures"]["down_us"]["min"] >= 4.5e6
    assert cell["measures"]["bytes_per_op"]["min"] > 0
    assert cell["down_estimated"] == 0
