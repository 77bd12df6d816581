# run-tests: long
"""A local cluster among a machine's terminals, users, connections and file systems, and from the example files."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from local_shell import shell_in
from synod_cluster import LOCAL, PATIENCE, PORT_IN_USE, REFUSED, ROOT, SYNOD, LocalCluster, Skip, wait_for

EXAMPLES = Path(ROOT, "cluster-configs")
NOBODY = 65534


@pytest.fixture
def sh(tmp_path):
    yield from shell_in(tmp_path)


@contextlib.contextmanager
def job(sh, line):
    """Runs the line in the background. Gives its process, and a function that waits for a text in its output."""
    out = sh.home / f"{len(list(sh.home.glob('*.out')))}.out"
    out.touch()
    with subprocess.Popen([*sh.net.enter, *sh.prefix, f"exec {line} >{out.name} 2>&1"]) as process:

        def says(text):
            wait_for(lambda: text in out.read_text() or process.poll() is not None, text)
            assert text in out.read_text()

        try:
            yield process, says
        finally:
            process.terminate()


def test_a_hangup_stops_the_cluster_except_under_nohup(sh):
    with job(sh, "env --default-signal=HUP synod cluster up -n 1") as (up, says):
        says("Ctrl-C stops")
        up.send_signal(signal.SIGHUP)
        says("stopping the nodes")
    with job(sh, "nohup synod cluster up") as (up, says):
        says("Ctrl-C stops")
        up.send_signal(signal.SIGHUP)
        sh("synod cluster down")
        says("all nodes that were started here have exited")


def test_nodes_and_timers_do_not_keep_their_callers_lock(sh):
    for words in "up -d -n 1", "restart", "pause n1 --for 1h":
        sh(f"flock guard synod cluster {words}; flock -w {PATIENCE} guard true")


def test_another_user_is_sent_to_the_owner():
    if os.geteuid() != 0:
        raise Skip("needs root")
    with LocalCluster(1) as c:
        c.command("up", "-d")
        program = shutil.copy(SYNOD, c.dir)
        for path in c.dir, c.config_path, c[1].data_dir, program:
            os.chmod(path, 0o755)

        def said(words, code=LOCAL):
            command = [program, *words.split(), "--dir", c.dir]
            result = subprocess.run(command, user=NOBODY, group=NOBODY, capture_output=True, text=True, check=False)
            assert result.returncode == code and "not running" not in result.stdout + result.stderr, result
            return result.stderr

        for words in "down", "up", "heal", "stop leader", "start n1", "pause n1", "logs leader":
            assert f"user root, so run: sudo {program} cluster {words} --dir {c.dir}\n" in said(f"cluster {words}")
        line, env = [program, "cluster", "up", "--config", "a --dir b"], {"SYNOD_CLUSTER_DIR": c.dir}
        odd = subprocess.run(line, env=env, user=NOBODY, group=NOBODY, capture_output=True, text=True, check=False)
        assert odd.stderr.endswith(f' --config "a --dir b" --dir {c.dir}\n'), odd
        assert "user root" in said("cluster status", REFUSED)
        assert "user root" in said("get k")
        Path(c[1].data_dir, "lock").chmod(0o644)
        assert "may not stop n1; the cluster belongs to the user root" in said("cluster down")
        os.chmod(c.config_path, 0o600)
        for words in "cluster down", "get k":
            assert "user root" in said(words)


CONNECT = """
import signal, socket, struct, sys
server = socket.create_server(("127.0.0.1", 8080))
client = socket.create_connection(("127.0.0.1", 8080), source_address=("127.0.0.1", 2380))
accepted = server.accept()[0]
if sys.argv[1] == "open":
    for end in client, accepted:  # A reset frees the port at once.
        end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    print("connected", flush=True)
    signal.pause()
client.close()
"""


@pytest.mark.parametrize(("command", "ready"), [("cluster up -n 1", "1 node is ready"), ("serve", "serving clients")])
def test_a_start_waits_for_the_connection_that_holds_its_port(sh, command, ready):
    with job(sh, f"{sys.executable} -c '{CONNECT}' open") as (holder, holder_says):
        holder_says("connected")
        with job(sh, f"synod {command}") as (_, says):
            says("127.0.0.1:2380 yet: an open connection to 127.0.0.1:8080 holds the port")
            holder.kill()
            says(ready)


def test_the_wait_for_a_closed_connection_has_a_limit(sh):
    said = sh(f"{sys.executable} -c '{CONNECT}' closed; synod cluster up -d --wait 1ms", PORT_IN_USE)
    assert "a closed connection to 127.0.0.1:8080" in said


def test_our_own_connections_block_no_port(sh):
    sh("synod cluster up -d -e paxos; synod put k v --timeout 1m")
    ports = {int(port) for port in re.findall(r"127.0.0.1:(\d+)", sh("ss -Htan")) if int(port) >= 32768}
    assert ports
    sh(f"""{sys.executable} -c 'import socket; [socket.create_server(("127.0.0.1", p)) for p in {ports}]'""")


FLAWS = {
    "cannot sync a directory": "int fsync(int fd) { errno = EINVAL; return -1; }",
    "cannot protect a node's key": "int mkostemp(char *p, int f) { f = mkstemp(p); fchmod(f, 0777); return f; }",
    "has no hard links": "int link(const char *a, const char *b) { errno = EPERM; return -1; }",
}


@pytest.mark.parametrize("flaw", FLAWS)
def test_an_unfit_file_system_is_named_with_a_command_for_another(sh, flaw):
    (sh.home / "flaw.c").write_text("#include <errno.h>\n#include <stdlib.h>\n#include <sys/stat.h>\n" + FLAWS[flaw])
    kind = sh("cc -shared -fPIC -o flaw.so flaw.c; mkdir old; findmnt -no FSTYPE -T .").split()[-1]
    for folder in "old", "new":
        said = sh(f"LD_PRELOAD=./flaw.so synod cluster up -d -n 1 --fresh --dir {folder}", LOCAL)
        assert f"the file system of {folder} ({kind}, mounted at /" in said and flaw in said
        assert not list(sh.home.glob(f"{folder}/*"))
    assert "--fresh" not in said
    assert "1 node is ready" in sh("HOME=$PWD/home; " + said.split(": ")[-1])


def test_make_cluster_starts_a_file_only_from_its_command_line(sh):
    config = f"CONFIG={EXAMPLES}/paxos-5.yaml"
    assert "1 node is ready, engine raft" in sh.make("NODES=1 STORE=segments", env=config)
    sh("synod cluster down")
    advice = sh.make(config, LOCAL).split(": make cluster ")[1]
    for variables in advice, config, "":
        said = sh.make(variables)
        assert "5 nodes are ready, engine paxos" in said and "the log on leveldb" in said and "warning" not in said


def test_a_file_of_any_form_gets_a_store_only_for_a_new_log(sh):
    member = {"id": 7, "name": "a", "peer": "127.0.0.1:2380", "client": "127.0.0.1:2379"}
    cluster = {"cluster": {"name": "c", "members": [member], "engine": "paxos"}}
    (sh.home / "c.json").write_text(json.dumps(cluster))
    (sh.home / "set.json").write_text(json.dumps(cluster | {"storage": {"log": "segments"}}))
    sh("synod cluster up -d --config c.json")
    for variables in "CONFIG=c.json", "CONFIG=set.json FRESH=1":
        assert "the log on segments" in sh.make(variables)
        sh("synod cluster down")
    advice = sh("synod cluster up -d --config set.json --store leveldb", LOCAL).split(": ")[-1]
    assert re.search("engine paxos.*\nStores: the log on leveldb", sh(advice))


def test_serve_and_cluster_up_name_each_others_data(sh):
    config = f"--config {EXAMPLES}/paxos-1.yaml"
    with job(sh, f"synod serve {config} --wait-for-init --init-delay 0") as (_, says):
        says("serving clients")
        wait_for(lambda: "if it is new, run 'synod cluster init" in sh("synod put k v --timeout 1s || true"), "advice")
        sh("synod cluster init --timeout 1m")
    assert "$SYNOD_ENDPOINTS" in sh("synod get k || true")
    assert "n1 has data in synod-data/paxos-1/n1" in sh(f"synod cluster up -d {config}")
    assert "warning" not in sh(f"synod cluster up -d {config}; synod cluster down; rm -r synod-data/paxos-1")
    said = sh(f"synod serve {config}", LOCAL)
    assert "--data-dir synod-data/n1" in said and "member replace" not in said
    assert "synod-data/n1" not in sh(f"synod serve --config {EXAMPLES}/raft-1.yaml", LOCAL)
    with job(sh, f"synod serve {config} --wait-for-init") as (_, says):
        says("--data-dir synod-data/n1")


def test_a_refusal_folds_at_a_terminal_but_keeps_its_command_whole(sh):
    sh("synod cluster up -d -n 1 -e paxos")
    line = "stty cols 80; MAKELEVEL=1 synod cluster up -n 5 --default-store leveldb"
    lines = sh(f"script -qec '{line}' /dev/null", LOCAL).splitlines()
    assert max(map(len, lines)) <= 80
    assert lines[-1].endswith(" make cluster NODES=5 ENGINE=paxos DIR=synod-data FRESH=1")


def test_each_example_is_in_the_index_and_says_how_to_start_and_reach_it():
    patterns = re.findall(r"`([\w.*-]+)/?`", (EXAMPLES / "README.md").read_text().replace("-N.", "-*."))
    for path in EXAMPLES.iterdir():
        assert path.name == "README.md" or any(map(path.match, patterns)), path
        text = path.read_text() if path.suffix == ".yaml" else ""
        if clients := re.findall(r'client: "(127.*?)"', text):
            assert f"make cluster CONFIG=cluster-configs/{path.name}\n" in text
            assert f"export SYNOD_ENDPOINTS={','.join(clients)}\n" in text
