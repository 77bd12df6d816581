# run-tests: also in tsan-test
"""Host names (docs/guide/service.md). Each case runs in namespaces of its own, where it has a private
/etc/hosts, a private network and a name server that never answers.
"""

import contextlib
import ctypes
import functools
import multiprocessing
import shutil
import signal
import socket
import subprocess
import tempfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import pytest

from small_disk import become_root
from synod_cluster import OK, PATIENCE, SYNOD, Cluster, Node, Skip, synod, wait_for
from valves import REDIAL, start_behind_valves

pytestmark = pytest.mark.needs("ip", "mount")

CLONE_NEWNET = 0x40000000
ETC = {"hosts": "", "host.conf": "multi on\n", "nsswitch.conf": "hosts: files dns\n",
       "resolv.conf": "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n"}


def run_inside(case):
    become_root()
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0 or subprocess.call(["ip", "link", "set", "lo", "up"]):
        raise Skip("needs a network namespace")
    global HOSTS
    with tempfile.TemporaryDirectory(prefix="synod-test-") as etc:
        HOSTS = f"{etc}/hosts"
        for name, text in ETC.items():
            with open(f"{etc}/{name}", "w", encoding="utf-8") as f:
                f.write(text)
            if subprocess.call(["mount", "--bind", f"{etc}/{name}", f"/etc/{name}"]) != 0:
                raise Skip(f"cannot mount a private /etc/{name}")
        case.__wrapped__()


def in_namespaces(case):
    """Runs the case in a child process, because no process can leave a user namespace again."""
    @functools.wraps(case)
    def run():
        with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as child:
            child.submit(run_inside, run).result()
    return run


def names(**addresses):
    """From now on only these names resolve, each to its addresses."""
    with open(HOSTS, "w", encoding="utf-8") as f:
        f.writelines(f"{a} {name}\n" for name, text in addresses.items() for a in text.split())


def cluster(*hosts):
    c = Cluster(nodes=len(hosts), sections={"timing": {"election_ms": 300, "grace_ms": 500}})
    for node, host in zip(c.nodes.values(), hosts):
        node.host = host
    c.write_config()
    return c


def writes_arrive(c):
    def revision():
        return c.status()[1]["header"]["revision"]
    first = revision()
    wait_for(lambda: revision() > first + 5, "writes to arrive")


def need_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError as error:
        raise Skip("no IPv6") from error


@contextlib.contextmanager
def silent_name_server():
    """Gives a function that waits until somebody has asked for all of these names."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.bind(("127.0.0.1", 53))
        s.settimeout(PATIENCE)

        def asked(*hosts):
            heard = b""
            while not all(host.encode() in heard for host in hosts):
                heard += s.recv(512)
        yield asked


@in_namespaces
def test_names_appear_late_and_a_member_moves():
    names(a="127.0.0.11", c="192.0.2.1")
    with cluster("a", "b", "c") as c:
        check = synod("serve", "--config", c.config_path, "--check", env={"SYNOD_ALLOW_OPEN": "1"})
        assert check.returncode == OK and check.stderr.count(b"cannot resolve") == 1, check
        assert b"n2: b: cannot resolve" in check.stderr and b"n1: a resolves to loopback" in check.stderr, check
        c.start(ready=False)
        c[1].says(f"(n2, b:{c[2].peer_port}): cannot resolve the name")
        c[2].says("yet: cannot resolve the name")
        c[3].says("yet: the name does not resolve to an address of this machine")
        names(a="127.0.0.11", b="127.0.0.12", c="127.0.0.13")
        c.wait_ready()
        c.kill(2)
        load = subprocess.Popen([SYNOD + "-bench", "put", "--rate", "100", "--duration", "600s",
                                 "--clients", "1", "--endpoints", c[3].endpoint])
        try:
            writes_arrive(c)
            load.send_signal(signal.SIGSTOP)  # it would give up while nobody listens
            c.kill(3)
            names(a="127.0.0.11", c="127.0.0.23")
            c.start(3)
            c[3].says("serving clients on 127.0.0.23:")
            load.send_signal(signal.SIGCONT)
            writes_arrive(c)
        finally:
            load.kill()
            load.wait()


def move(node):
    """Restarts the node with its peer port at 127.0.0.1, from where all connections come."""
    node.kill()
    node.start(f"--listen-peer=127.0.0.1:{node.peer_port}")


def accepts_a_put(c):
    wait_for(lambda: c.cli("put", "k", "v", node=1).returncode == OK, "a put")


@in_namespaces
def test_a_member_counts_only_at_its_name():
    names(a="127.0.0.11", b="127.0.0.12")
    with cluster("a", "b") as c:
        c.start()
        c.kill()
        for node in c.nodes.values():
            Path(node.log_path).write_text("")
        c[1].start(env={"SYNOD_PEER_FALLBACK": "1"})  # Chart 1.6.0 sets this, and it has no effect.
        move(c[2])
        c[2].says("connected to node 1")
        assert c.cli("put", "k", "v", node=1, flags=["--timeout=3s"]).returncode != OK
        assert "connected to node 2" not in c[1].log()
        names(a="127.0.0.11", b="127.0.0.1")
        accepts_a_put(c)


@in_namespaces
def test_a_copy_does_not_displace_the_member_at_the_name():
    names(a="127.0.0.11", b="127.0.0.12")
    with cluster("a", "b") as c:
        c.start()
        c.kill(2)
        copy = Node(c, 2, c[2].peer_port, c[2].client_port)
        copy.data_dir = shutil.copytree(c[2].data_dir, f"{c.dir}/copy")
        c.start(2)
        try:
            copy.start(f"--listen-peer=127.0.0.1:{copy.peer_port}", f"--listen-client={copy.endpoint}")
            c[1].says("node 2 is running twice")
            accepts_a_put(c)
        finally:
            copy.kill()


@in_namespaces
def test_several_addresses_and_ipv6():
    need_ipv6()
    names(localhost="::1 127.0.0.1", six="192.0.2.1 ::1")
    with cluster("localhost", "six", "[::1]") as c:
        c.start()
        c[1].says("serving clients on 127.0.0.1:")
        c[2].says("serving clients on [::1]:")
        c[2].says("connected to node 1 (n1, localhost:")
        c[2].says("connected to node 3 (n3, [::1]:")
        subprocess.run([SYNOD + "-bench", "put", "--total", "20", "--endpoints",
                        ",".join(c.endpoints)], check=True, stdout=subprocess.DEVNULL)


@in_namespaces
def test_a_client_passes_an_address_that_does_not_answer():
    need_ipv6()
    names(a="::1 127.0.0.1")
    with cluster("a") as c:
        c.start()
        first = ("::1", c[1].client_port)
        with socket.create_server(first, family=socket.AF_INET6, backlog=0):
            with socket.create_connection(first):  # fills the queue
                c.put("k", "v")


@in_namespaces
def test_the_next_address_does_not_hide_a_refusal():
    names(a="127.0.0.11", b="127.0.0.12 127.0.0.13")
    with cluster("a", "b") as c:
        c.start(1, ready=False)
        c[1].says("serving clients")
        c.name = "another"
        c.write_config()
        c.start(2, ready=False)
        wait_for(lambda: any("cannot reach node 2" in line and "another" in line
                             for line in c[1].log().splitlines()), "the reason")


@in_namespaces
def test_a_peer_is_redialed_while_lookups_fail_or_hang():
    names(first="127.0.0.11", second="127.0.0.12")
    with cluster("first", "second") as c:
        c.start()
        names(first="127.0.0.11")
        own = [f"--listen-peer=127.0.0.12:{c[2].peer_port}", f"--listen-client=127.0.0.12:{c[2].client_port}"]
        for name_server in contextlib.nullcontext(), silent_name_server():
            with name_server:
                c.kill(2)
                c[1].says("; at its last known address: connection refused")
                c[2].start(*own)
                wait_for(lambda: c.cli("put", "k", "v", node=1).returncode == OK, "a put")


@in_namespaces
def test_connections_that_carry_nothing_are_redialed_while_lookups_fail_or_hang():
    names(first="127.0.0.11", second="127.0.0.12")
    with cluster("first", "second") as c:
        c.sections["timing"]["connect_timeout_ms"] = 500
        c.write_config()
        valve = start_behind_valves(c)[2]
        names(first="127.0.0.11")
        for earlier, name_server in enumerate([contextlib.nullcontext, silent_name_server]):
            with name_server():
                wait_for(lambda: len(valve.open) == 2, "both lanes")
                valve.dead = valve.open[:]
                wait_for(lambda: c[1].log().count(REDIAL) > earlier, "a redial")
                accepts_a_put(c)


@in_namespaces
def test_a_command_outlasts_a_slow_and_failed_lookup():
    with cluster("127.0.0.11") as c, silent_name_server() as asked:
        c.start()
        with open("/etc/resolv.conf", "w", encoding="utf-8") as f:
            f.write("nameserver 127.0.0.1\noptions timeout:3 attempts:1\n")  # longer than one attempt to connect
        with subprocess.Popen([SYNOD, "snapshot", "save", f"{c.dir}/file", "--timeout", f"{PATIENCE:.0f}s",
                               "--endpoints", f"late:{c[1].client_port}"]) as save:
            asked("late")
            names(late="127.0.0.11")
            assert save.wait() == OK


@in_namespaces
def test_a_silent_name_server_holds_up_nothing():
    names(a="127.0.0.11", b="127.0.0.12", c="127.0.0.13", fourth="127.0.0.14", fifth="127.0.0.15")
    with cluster("a", "b", "c", "fourth", "fifth") as c, silent_name_server() as asked:
        c.start()
        c.kill()
        names(a="127.0.0.11", b="127.0.0.12", c="127.0.0.13")
        c.start(4, ready=False)
        asked("fourth")
        assert c[4].stop() == OK
        c.start(1, ready=False)
        asked("fourth", "fifth")
        c.start(2, 3)
        c.put("k", "v", node=1)
        assert c.cli("get", "k", node=5, flags=["--timeout", "200ms"]).returncode != OK
        assert c.get("k", endpoints=[c[5].endpoint, c[1].endpoint]) == "v"
        assert c.stop() == {1: OK, 2: OK, 3: OK}
        assert not any("left open" in n.log() for n in c.nodes.values())


@in_namespaces
def test_a_node_says_that_its_name_resolves_to_loopback():
    names(db1="127.0.1.1", localhost="127.0.0.1")
    with cluster("db1", "localhost") as c:
        c.start(ready=False)
        for i in c.ids:
            c[i].says("serving clients on")
        assert "db1 resolves to loopback here (127.0.1.1)" in c[1].log()
        assert f"node.listen_peer to 0.0.0.0:{c[1].peer_port}" in c[1].log()
        assert "resolves to loopback" not in c[2].log()
