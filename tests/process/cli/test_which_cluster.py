# run-tests: needs nodes sim
"""Which cluster a command reaches, and what a second start does. Each test has a network of its own."""

import json
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from local_shell import BIN, Shell, shell_in
from synod_cluster import LOCAL, OK, PATIENCE, PORT_IN_USE, REFUSED, ROOT, UNREACHABLE, USAGE, wait_for


@pytest.fixture
def sh(tmp_path: Path) -> Iterator[Shell]:
    yield from shell_in(tmp_path)


def printed(text: str) -> str:
    return re.findall(r"'(synod cluster [^']*)'", text)[0]


@pytest.mark.long
def test_bench_leaves_out_the_nodes_that_cannot_serve(sh: Shell) -> None:
    sh("synod cluster up -d -n 5; synod cluster partition n1,n4 n2,n3,n5; synod put k v --timeout 20s --endpoints n2")
    for flags in "", "--dir synod-data":
        said = sh(f"synod-bench put --total 16 {flags}")
        assert {"2379", "42379"} <= set(re.findall(r"leaving out 127.0.0.1:(\d+)", said))
    assert "leaving out" not in sh("synod-bench get --total 2 --timeout 200ms --endpoints n1,n2", 1)


def test_flags_and_printed_commands_choose_between_two_clusters(sh: Shell) -> None:
    sh("synod cluster up -d -n 1; synod cluster up -d -e paxos --dir 'a b' --base-port 4000")
    sh("synod put k first --timeout 1m; SYNOD_ENDPOINTS=127.0.0.1:2379 synod --dir 'a b' put k second --timeout 1m")
    for flags, value, node in ("--endpoints n1", "first", 1), ("--endpoints n2 --dir 'a b'", "second", 2):
        assert sh(f"synod get k --raw --timeout 1m {flags}") == value
        assert int(json.loads(sh(f"synod get k -w json --timeout 1m {flags}"))["header"]["member_id"]) == node
    assert "has no node" in sh("synod get k --dir 'a b' --endpoints 127.0.0.1:2379", USAGE)
    assert "has no node 'n2'" in sh("synod get k --endpoints n2", USAGE)
    assert "with --dir" in sh("SYNOD_ENDPOINTS=127.0.0.1:1 synod get k --endpoints n1", USAGE)
    assert "--endpoints" in sh("synod get k --node n1", USAGE)
    assert "no cluster in" in sh("synod get k --dir .", LOCAL)

    said = sh("SYNOD_CLUSTER_DIR='a b' synod cluster engine", USAGE)
    assert "runs paxos" in sh(printed(said))
    assert "secret" not in sh("SYNOD_CLUSTER_DIR='a b' synod put p secret --timeout 1m", USAGE)
    said = sh("SYNOD_ENDPOINTS=http://localhost:4002 synod cluster isolate n3 --for 1h", USAGE)
    assert printed(said).endswith("--dir synod-data")
    assert "fault: isolate n3 for 3600s" in sh(printed(said.partition("the cluster that 'get' reaches")[2]))
    why = "synod why --endpoints 127.0.0.1:4000 || true"
    sh(wait_for(lambda: re.search(r"'(synod cluster heal[^']*)'", sh(why)), "a finding")[1])
    assert not (sh.home / "a b/cluster.faults").exists()


def test_a_client_refuses_to_bypass_the_cluster_of_its_directory(sh: Shell) -> None:
    refusal = "127.0.0.1:2379 is not the cluster in synod-data"
    sh("mkdir synod-data; echo 'limits: {quota_bytes: 1GiB}' >synod-data/cluster.yaml")
    assert "start a cluster" in sh("synod put k v", UNREACHABLE)

    sh("synod cluster up -d -n 1 -e paxos --base-port 4000")
    for command in "put k v", "why", "top":
        said = sh(f"synod {command}", USAGE)
        assert refusal in said and "start" not in said and "--dir synod-data'" in said
    assert "--dir" not in sh("synod put k v --endpoints 127.0.0.1:1", UNREACHABLE)

    sh("mkdir first; cd first; synod cluster up -d -n 1; synod put k v --timeout 1m")
    for command in "del k", "del k --endpoints n1":
        assert refusal in sh(f"synod {command}", USAGE)
    assert sh("cd first; synod get k --raw --timeout 1m") == "v"
    said = sh("synod cluster engine", USAGE)
    assert "runs paxos" in sh(printed(said))
    for chosen in "synod --dir synod-data", "synod --endpoints localhost:2379", "SYNOD_ENDPOINTS=127.0.0.1:2379 synod":
        assert sh(f"{chosen} put k w --timeout 1m") == "OK\n"
    assert sh("cd first; sed -i s/:2379/:5000/ synod-data/cluster.yaml; synod get k --raw --timeout 1m") == "w"
    sh("synod cluster down; synod snapshot save file --data-dir synod-data/n1")


def test_a_cluster_at_localhost_is_not_bypassed(sh: Shell) -> None:
    sh("synod cluster up -d -n 1; synod cluster down")
    sh("sed -i s/127.0.0.1:2379/localhost:2379/ synod-data/cluster.yaml; grep localhost synod-data/cluster.yaml")
    said = sh("synod put k v", UNREACHABLE)
    assert "start a cluster" in said and "synod-data" not in said
    sh("synod cluster up -d")
    assert sh("synod put k v --timeout 1m") == "OK\n"


def test_a_client_reads_no_pipe_in_place_of_the_cluster_file(sh: Shell) -> None:
    sh("synod cluster up -d -n 1 --dir other; mkdir synod-data; ln -s /dev/stdin synod-data/cluster.yaml")
    sh("printf hello | synod put k - --timeout 1m")
    assert sh("synod get k --raw --dir other --timeout 1m") == "hello"
    sh("rm synod-data/cluster.yaml; mkfifo synod-data/cluster.yaml")
    assert "has no cluster" in sh("SYNOD_CLUSTER_DIR=synod-data synod get k", USAGE)
    assert "hello" in sh("synod get k --timeout 1m; rm synod-data/cluster.yaml")


def test_a_client_without_tls_is_not_told_to_start_the_cluster_that_runs(sh: Shell) -> None:
    sh("synod cluster up -d -n 1 --tls")
    said = sh("synod put k v", UNREACHABLE)
    assert "--cacert" in said and "start" not in said


def test_another_directory_finds_the_cluster_that_get_reaches(sh: Shell) -> None:
    sh("synod cluster up -d -e paxos --dir one; synod cluster cut 'n2<->n3' --dir one")
    sh("synod cluster up -d", PORT_IN_USE)
    assert not (sh.home / "synod-data").exists()
    assert "fault: cut n2 <-> n3" in sh("synod cluster status || true")
    advice = [printed(sh(f"synod cluster {words}", LOCAL)) for words in ("down", "pause n1", "stop leader --kill")]
    for command in "status", "heal", "logs":
        assert "no cluster in mine" in sh(f"SYNOD_CLUSTER_DIR=mine synod cluster {command}", LOCAL)
    sh("test -e one/cluster.faults; synod cluster heal; test ! -e one/cluster.faults")
    assert re.search(r"n1 \(process \d+\) stopped", sh(advice[-1]))
    wait_for(lambda: sh("synod get k || true") == "", "n1 to release its port")
    assert "n1 is not running" in sh("synod get k --endpoints n1", UNREACHABLE)
    sh("synod-bench put --total 8 --timeout 1m")
    said = sh("synod-sim verify --budget 10KiB --timeout 1m")
    assert re.findall(r"node \d is (\S+)", said) == ["127.0.0.1:22379", "127.0.0.1:32379"]

    sh("mkdir synod-data; cp one/cluster.yaml synod-data")
    assert "no node is running" in sh("synod put k v --dir synod-data", UNREACHABLE)
    assert printed(sh("synod cluster down")) == advice[0]


def test_make_cluster_switches_the_engine_and_starts_over_only_on_request(sh: Shell) -> None:
    said = sh.make("BASE_PORT=4000 NODES=1")
    assert "the log on leveldb" in said
    sh("synod put k v --dir synod-data --timeout 1m")
    said = sh.make("", env="ENGINE=paxos FRESH=1")
    assert "ready, engine raft" in said
    assert "cluster engine paxos --dir" in said.splitlines()[-1]
    sh("synod cluster down")
    assert "ready, engine paxos" in sh.make("ENGINE=paxos")
    sh("synod get k --fail --dir synod-data --timeout 1m; synod cluster down")
    for variable in "NODES=3", "STORE=segments":
        advice = sh.make(variable, LOCAL).split(": make cluster ")[1]
        assert set(advice.split()) == {variable, "ENGINE=paxos", "DIR=synod-data", "DETACH=1", "FRESH=1"}
    for variable in "DIR=x", "SYNOD_CLUSTER_DIR=x":
        assert "give DIR" in sh(f"{variable} make -snC '{ROOT}' cluster BRIEF_SUBMAKE=: FRESH=1", 2)

    said = sh.make("FRESH=1 NODES=2 STORE=segments ENGINE=paxos")
    assert "=127.0.0.1:4000,127.0.0.1:4002\n" in said
    assert sh("synod get k --dir synod-data --timeout 1m") == ""
    sh("synod cluster down")
    said = sh.make("FRESH=1 ENGINE=paxos")
    assert "=127.0.0.1:4000,127.0.0.1:4002\n" in said
    assert "the log on segments" in said


def test_make_cluster_keeps_the_store_of_a_directory_or_a_setting(sh: Shell) -> None:
    sh("synod cluster up -d -n 1; mkdir set; echo 'storage: {log: segments}' >set/cluster.yaml")
    for variables in "NODES=1", "NODES=1 DIR=set BASE_PORT=4000":
        assert "the log on segments" in sh.make(variables)
    assert "stays on segments" in sh("sed -i s/segments/leveldb/ set/cluster.yaml; synod cluster restart --dir set")


@pytest.mark.parametrize("restarts", [True, False])
def test_cluster_up_greets_briefly_and_outlasts_a_kill_of_all_nodes(sh: Shell, restarts: bool) -> None:
    out = sh.home / "out"
    out.touch()
    up = subprocess.Popen([*sh.net.enter, *sh.prefix, f"exec '{BIN}/synod' cluster up -e paxos --tls >out 2>&1"])
    wait_for(lambda: "Ctrl-C stops" in out.read_text(), "the greeting")
    assert out.read_text().split("3 nodes are ready")[1].count("\n") <= 15
    sh("synod put k v --dir synod-data --timeout 1m; synod cluster stop all --kill")
    wait_for(lambda: "all nodes are down" in out.read_text(), "the notice")
    sh("synod cluster start all" if restarts else "synod cluster down")
    if restarts:
        up.send_signal(signal.SIGINT)
    assert up.wait(PATIENCE) == OK
    assert "no node of synod-data is running" in sh("synod cluster down")


def start_with_clients_on(sh: Shell, host: str) -> None:
    sh("ip address add 172.17.0.1/32 dev lo; synod cluster up -d; synod put k v --timeout 1m; synod cluster down")
    sh(f"""sed -i 's/client: "127.0.0.1/client: "{host}/' synod-data/cluster.yaml""")
    sh("SYNOD_ALLOW_OPEN=1 synod cluster up -d")


@pytest.mark.parametrize("host", ["0.0.0.0", pytest.param("[::]", marks=pytest.mark.needs("/proc/net/if_inet6"))])
def test_a_cluster_on_all_addresses_owns_the_default_endpoint(sh: Shell, host: str) -> None:
    start_with_clients_on(sh, host)
    assert "http://127.0.0.1:2379/" in sh("synod cluster up -d")
    for endpoint in "n2", f"'{host}:22379' --dir synod-data", "localhost:22379 --dir synod-data":
        assert sh(f"synod get k --raw --timeout 1m --endpoints {endpoint}") == "v"
    sh("echo secret | synod user add root --timeout 1m; synod auth enable --timeout 1m")
    login = "--user root:secret --timeout 1m"
    assert "3 of 3 members agree" in sh(f"synod hash --endpoints 127.0.0.1:2379 {login}")
    sh("synod cluster stop n1")
    assert sh(f"synod get k --raw {login}") == "v"
    assert sh("synod status || true").count(":2379 ") == 1


@pytest.mark.needs("curl")
@pytest.mark.parametrize("host", ["172.17.0.1", "0.0.0.0"])
def test_beyond_loopback_only_the_command_line_sets_faults(sh: Shell, host: str) -> None:
    start_with_clients_on(sh, host)
    sh("synod cluster isolate n3; ! synod put k w --dir synod-data --endpoints n3 --timeout 300ms")
    sh("synod cluster heal; synod put k w --dir synod-data --endpoints n3 --timeout 1m")
    curl = "curl -s --noproxy '*' 172.17.0.1:2379/v3/live"
    assert "takes_faults" not in json.loads(sh(f"{curl}/look -d {{}}"))
    assert "non-loopback" in sh(f"""{curl}/process -d '{{"action": "PAUSE", "members": [2]}}'""")
    assert "on loopback" in sh("synod cluster trace --dir synod-data -- true", REFUSED)
    for client, is_local in ("172.17.0.1:42379", True), ("172.17.0.9:42379", False):
        said = sh(f"synod member add --learner --peer 127.0.0.1:42380 --client {client} --dir synod-data --timeout 1m")
        assert ("--local-cluster" in said) == is_local
        sh(f"synod member remove {re.findall(r'member ([0-9]+)', said)[0]} --dir synod-data --timeout 1m")
    if host != "0.0.0.0":
        sh("synod get k", USAGE)


def test_cluster_up_names_the_nodes_of_another_version(sh: Shell) -> None:
    version = sh("synod version").split()[1].encode()
    other = b"0" * len(version)
    older = sh.home / "synod"
    ours = b"(?<!_)" + re.escape(version) + b"\0"  # A symbol version such as OPENSSL_3.0.0 has to stay.
    older.write_bytes(re.sub(ours, other + b"\0", (BIN / "synod").read_bytes()))
    older.chmod(0o755)
    sh("./synod cluster up -d -n 1 --dir 'a b'")
    said = sh("synod cluster up -d --dir 'a b'")
    assert f"n1 runs synod {other.decode()}, but this program is {version.decode()}" in said
    sh(said.split("with this program: ")[1].splitlines()[0])
    assert "this program" not in sh("synod cluster up -d --dir 'a b'")
