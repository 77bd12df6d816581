"""Whom a node serves by default: nobody beyond loopback, and on loopback only its owner."""

import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from load import BENCH
from local_shell import BIN, shell_in
from machines import Namespace
from synod_cluster import LOCAL, OK, PATIENCE, REFUSED, SYNOD, USAGE, Cluster, LocalCluster, Skip, synod, wait_for

OPEN = {"SYNOD_ALLOW_OPEN": "1"}
SHARED = {"SYNOD_ALLOW_LOCAL": "1"}
TLS = {"cert": "certs/node-n1.crt", "key": "certs/node-n1.key"}
OTHER, SUDOER = 61001, 61002
NOT_YOURS = "belongs to another account"


@pytest.fixture
def sh(tmp_path):
    yield from shell_in(tmp_path)


# ---- Beyond loopback


class Networked(Cluster):
    """Nodes at 10.9.0.1, in a network namespace that leads nowhere."""

    def __init__(self, nodes=1, **sections):
        super().__init__(nodes=nodes, sections=sections)
        self.stack = contextlib.ExitStack()
        self.net = Namespace(self.stack, ["unshare", "--user", "--map-root-user", "--net"])
        self.net.run("ip", "address", "add", "10.9.0.1/32", "dev", "lo")
        for node in self.nodes.values():
            node.host = "10.9.0.1"
        self.write_config()
        self.scheme = "https://" if "tls" in sections else ""
        self.run("cert", "--config", self.config_path)

    def close(self):
        super().close()
        self.stack.close()

    def run(self, *words, code=OK, env=()):
        trust = ["SYNOD_CACERT=certs/ca.crt"] if self.scheme else []
        endpoints = ",".join(self.scheme + endpoint for endpoint in self.endpoints)
        result = self.net.attempt("env", "-C", self.dir, f"SYNOD_ENDPOINTS={endpoints}", *trust, *env, SYNOD, *words)
        assert result.returncode == code, result
        return result.stdout + result.stderr

    def check(self, code, *flags):
        return self.run("serve", "--config", self.config_path, "--check", *flags, code=code)

    def launch(self, number=1, *flags, env=None):
        Path(self[number].log_path).write_text("")
        self[number].spawn([*self.net.enter, *self[number].command_line(flags, None)], env)

    def serves(self, *flags, env=None):
        self.launch(1, *flags, env=env)
        self[1].says("serving clients")

    def refuses(self, *flags):
        self.launch(1, *flags)
        assert self[1].wait() == LOCAL
        return self[1].log()


@pytest.mark.parametrize(
    ("sections", "advice"),
    [
        ({}, "--tls-dir"),
        ({"node": {"listen_client": "0.0.0.0:1"}}, "--tls-dir"),
        ({"node": {"listen_client": "http://127.0.0.1:1,0.0.0.0:2"}}, "--tls-dir"),
        ({"tls": TLS}, "tls.ca"),
    ],
)
def test_an_open_node_is_refused_unless_the_variable_is_set(sections, advice):
    with Networked(**sections) as c:
        for said in c.check(LOCAL, "--node", 1), c.refuses():
            assert said.index(advice) < said.index("SYNOD_ALLOW_OPEN=1")
        assert not os.path.exists(c[1].data_dir)
        c.run("serve", "--config", c.config_path, "--check", env=["SYNOD_ALLOW_OPEN=1"])
        c.serves(env=OPEN)
        assert c[1].stop() == OK
        assert advice in c.refuses()
        assert "give 1 (on) or 0 (off)" in c.run("serve", code=USAGE, env=["SYNOD_ALLOW_OPEN=maybe"])


@pytest.mark.parametrize("how", ["http", "optional"])
def test_settings_can_say_that_it_is_meant_and_why_warns_until_users_are_on(how):
    with Networked(**({"tls": TLS | {"client_certs": "optional"}} if how == "optional" else {})) as c:
        flags = ["--listen-client", f"http://{c[1].endpoint}"] if how == "http" else []
        c.check(OK, *flags)
        c.serves(*flags)
        c.run("user", "add", "root:secret", "--timeout=1m")
        assert "warning: n1: open to the network" in c.run("why")
        c.run("auth", "enable", "--timeout=1m")
        assert "open" not in c.run("why")


def test_a_host_name_counts_for_the_address_to_which_it_leads():
    with Networked() as c:
        assert "has no TLS" in c.refuses("--listen-client", "10.9.1:1")  # The resolver makes this 10.9.0.1.
        c.check(LOCAL, "--listen-client", "10.9.1:1")
        c.serves("--listen-client", "127.1:1")


def is_flushed(status_json):
    """A start goes by the state on disk, and a stop does not always wait for the last flush."""
    status = json.loads(status_json)[0]["Status"]
    return status.get("synod_durable_index", 0) >= status["raftAppliedIndex"]


def test_tls_with_users_on_starts_and_heals_but_not_once_they_are_off():
    def flushed():
        return is_flushed(c.run("status", "-w", "json", *login, "--endpoints", f"https://{c[1].endpoint}"))

    def stop():
        wait_for(flushed, "the flush")
        assert c[1].stop() == OK

    login = "--user=root:secret", "--timeout=1m"
    with Networked(3, tls=TLS) as c:
        for number in c.ids:
            c.launch(number, env=OPEN)
            c[number].says("serving clients")
        c.run("user", "add", "root:secret", "--timeout=1m")
        assert "they are off" in c.check(REFUSED)
        c.run("auth", "enable", "--timeout=1m")
        assert "users" not in c.check(OK)
        c.run("get", "a", *login, "--endpoints", f"https://{c[1].endpoint}")
        stop()
        c.check(OK, "--data-dir", c[1].data_dir)
        c.serves()
        for lost in "state", "log":
            assert c[1].stop() == OK
            shutil.rmtree(Path(c[1].data_dir, lost))
            c.serves("--no-init")
            c.run("get", "a", *login, "--endpoints", f"https://{c[1].endpoint}")
        at_first = *login, "--endpoints", f"https://{c[1].endpoint}"
        assert "SYNOD_ALLOW_OPEN=1 on every node" in c.run("auth", "disable", *at_first, code=REFUSED)
        assert "true" in c.run("auth", "status", *at_first)
        c.run("auth", "disable", *login, "--endpoints", f"https://{c[2].endpoint}")
        c.run("get", "a", "--timeout=1m", "--endpoints", f"https://{c[1].endpoint}")
        stop()
        assert "users" in c.check(LOCAL, "--data-dir", c[1].data_dir)
        assert "users" in c.refuses()
        shutil.rmtree(Path(c[1].data_dir, "state"))
        assert "users" in c.check(LOCAL, "--data-dir", c[1].data_dir)
        assert "users" in c.refuses("--no-init")


def test_the_check_of_a_running_node_builds_no_second_index():
    """A package upgrade runs this check beside a node, whose keys may take most of the machine's memory."""

    def peak_of_check():
        measure = (
            "import resource, subprocess, sys; subprocess.run(sys.argv[1:], stdout=sys.stderr);"
            "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss * 1024)"
        )
        result = c.net.attempt(
            "env",
            "-C",
            c.dir,
            sys.executable,
            "-c",
            measure,
            SYNOD,
            "serve",
            "--check",
            "--config",
            c.config_path,
            "--data-dir",
            c[1].data_dir,
        )
        assert "does not have users on" in result.stderr, result
        return int(result.stdout)

    keys, key_size = 100_000, 1000
    with Networked(tls=TLS, storage={"state_write_buffer_bytes": "1MiB", "log_write_buffer_bytes": "1MiB"}) as c:
        c.serves(env=OPEN)
        c.run("user", "add", "root:secret", "--timeout=1m")
        before = peak_of_check()
        c.net.run(
            BENCH,
            "put",
            "--sequential",
            f"--total={keys}",
            f"--key-space={keys}",
            f"--key-size={key_size}",
            "--value-size=1",
            "--timeout=1m",
            f"--cacert={c.dir}/certs/ca.crt",
            f"--endpoints={c[1].endpoint}",
        )
        assert peak_of_check() - before < keys * key_size / 2


def test_a_refused_joiner_keeps_its_token_and_is_checked_at_its_own_address():
    with Networked() as c:
        c.serves("--listen-client", f"http://{c[1].endpoint}")
        said = c.run("member", "add", "--learner", "--peer=10.9.0.1:1", "--client=10.9.0.1:2", "--timeout=1m")
        join = [*said[said.index("synod serve --join") :].splitlines()[0].split()[1:], "--data-dir=joiner"]
        assert "has no TLS" in c.run(*join, code=LOCAL)
        with subprocess.Popen([*c.net.enter, SYNOD, *join], cwd=c.dir, env=os.environ | OPEN) as joiner:
            try:
                wait_for(Path(c.dir, "joiner/members").exists, "the join")
            finally:
                joiner.terminate()
        assert "10.9.0.1:2 has no TLS" in c.check(LOCAL, "--data-dir=joiner")
        assert c[1].stop() == OK
        assert "node-n2.crt" in c.check(LOCAL, "--data-dir=joiner", "--tls-dir=certs")
        c.run("cert", "--node=n2", "--hosts=10.9.0.1")
        c.check(OK, "--data-dir=joiner", "--tls-dir=certs")


def test_a_local_cluster_remembers_the_choice_and_a_restart_checks_first(sh):
    def processes():
        return [node["Pid"] for node in json.loads(sh("synod cluster status -w json 2>&- || true"))["Nodes"]]

    sh("synod cluster up -d")
    before = processes()
    for address, cause in ("10.9.0.1", "does not have the address"), ("0.0.0.0", "--tls"):
        sh(f"""sed -i '/n3/s/client: "[0-9.]*/client: "{address}/' synod-data/cluster.yaml""")
        allow = int(address != "0.0.0.0")
        assert cause in sh(f"SYNOD_ALLOW_OPEN={allow} synod cluster restart", LOCAL)
        assert processes() == before
    sh("synod cluster restart n3", LOCAL)
    sh("SYNOD_ALLOW_OPEN=1 synod cluster restart n3; synod cluster restart n3; synod cluster down; synod cluster up -d")
    sh("SYNOD_ALLOW_OPEN=0 synod cluster restart n1; synod cluster restart n1")
    sh("synod cluster restart n3", LOCAL)


# ---- Other accounts


@contextlib.contextmanager
def account(uid):
    """A socket belongs to the account that creates it."""
    if os.getuid() != 0:
        raise Skip("needs root")
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


def send(node, uid, path, body, family=socket.AF_INET):
    with account(uid):
        connection = socket.socket(family)
    connection.settimeout(PATIENCE)
    connection.connect((node.host if family == socket.AF_INET else f"::ffff:{node.host}", node.client_port))
    connection.sendall(f"POST /v3/{path} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    return connection


def answer(node, uid, path="kv/range", body='{"key": "YQ=="}', family=socket.AF_INET):
    with send(node, uid, path, body, family) as connection:
        return connection.makefile().read()


def is_served(node, uid, family=socket.AF_INET):
    said = answer(node, uid, family=family)
    assert (NOT_YOURS in said) != ('"header"' in said), said
    return NOT_YOURS not in said


def test_a_local_cluster_serves_its_owner_root_and_the_caller_of_sudo():
    owner = 61003
    with account(0), LocalCluster(1) as c:
        program = shutil.copy(SYNOD, c.dir)
        os.chown(c.dir, owner, owner)
        environment = os.environ | {"SUDO_UID": str(SUDOER)}
        subprocess.run([program, "cluster", "up", "-d", "--dir", c.dir], user=owner, env=environment, check=True)
        assert [is_served(c[1], uid) for uid in (owner, 0, SUDOER, OTHER)] == [True, True, True, False]
        assert NOT_YOURS in answer(c[1], OTHER, "live/process", '{"action": "PAUSE", "members": [1]}')
        assert NOT_YOURS in answer(c[1], OTHER, "watch", '{"create_request": {"key": "YQ=="}}')
        for words in "user add root:secret", "auth enable":
            assert synod(*words.split(), "--endpoints", c[1].endpoint).returncode == OK
        assert '"token"' in answer(c[1], OTHER, "auth/authenticate", '{"name": "root", "password": "secret"}')


def test_a_local_cluster_that_root_starts_serves_the_owner_of_its_directory():
    with account(0), LocalCluster(1) as c:
        os.chown(c.dir, SUDOER, SUDOER)
        c.command("up", "-d")
        assert [is_served(c[1], uid) for uid in (SUDOER, OTHER)] == [True, False]


def test_a_connection_from_another_network_namespace_is_not_blamed_on_an_account(sh):
    """That is how Windows reaches WSL's mirrored network."""
    join = "ip addr add 192.0.2.$1/24 dev $2; ip link set $2 up; echo 1 >/proc/sys/net/ipv4/conf/$2/route_localnet"
    said = sh(f"""synod cluster up -d -n 1; echo '{join}' >join
        unshare --net sh -ec "ip link add windows type veth peer name linux netns $$
            nsenter --target $$ --net sh -e join 1 linux; sh -e join 2 windows; ip route add 127.0.0.1 via 192.0.2.1
            synod get k --endpoints 127.0.0.1:2379 || true" """)
    assert "as when Windows connects to WSL" in said and NOT_YOURS not in said


@pytest.mark.parametrize("variable", ["SYNOD_ALLOW_OPEN", "SYNOD_ALLOW_LOCAL"])
def test_a_variable_shares_a_local_cluster_until_it_is_set_to_0(variable):
    with account(0), LocalCluster(1) as c:
        assert synod("cluster", "up", "-d", "--dir", c.dir, env={variable: "1"}).returncode == OK
        c.command("restart")
        assert is_served(c[1], OTHER)
        assert synod("cluster", "restart", "--dir", c.dir, env={variable: "0"}).returncode == OK
        c.command("restart")
        assert not is_served(c[1], OTHER)


def test_a_local_cluster_that_other_accounts_share_stays_closed_to_the_network(sh):
    sh("SYNOD_ALLOW_LOCAL=1 synod cluster up -d -n 1; test ! -e synod-data/cluster.open")
    sh("""sed -i 's/client: "[0-9.]*/client: "0.0.0.0/' synod-data/cluster.yaml""")
    assert "SYNOD_ALLOW_OPEN=1" in sh("SYNOD_ALLOW_LOCAL=1 synod cluster restart", LOCAL)
    assert "SYNOD_ALLOW_LOCAL yes: give 1 (on) or 0 (off)" in sh("SYNOD_ALLOW_LOCAL=yes synod serve", USAGE)


CERTS = "tls: {cert: node-n1.crt, key: node-n1.key, "
ASK = """setpriv --reuid $1 curl -sk --cert user-root.crt --key user-root.key -d {} $2/v3/maintenance/status"""


@pytest.mark.needs("curl", "setpriv")
@pytest.mark.parametrize(
    ("words", "settings", "url", "shared"),
    [
        ("synod serve", "", "127.0.0.1:2379", False),
        ("synod serve --data-dir data --init", "", "127.0.0.1:2379", False),
        ("synod serve --init", "node.data_dir: data", "127.0.0.1:2379", False),
        ("synod serve", "node.listen_client: 'http://localhost:1'", "localhost:1", False),
        ("synod serve", "node.listen_client: '[::1]:1'", "[::1]:1", False),
        ("synod serve", "node.listen_client: [127.0.0.1:1, 'unix://socket']", "127.0.0.1:1", False),
        ("synod serve", "node.listen_metrics: 'http://0.0.0.0:1'", "127.0.0.1:2379", False),
        ("synod serve", CERTS + "ca: ca.crt, client_certs: optional}", "https://127.0.0.1:2379", False),
        ("synod serve --listen-client 10.9.0.1:1,http://127.0.0.1:2", CERTS + "ca: ca.crt}", "127.0.0.1:2", False),
        ("SYNOD_ALLOW_LOCAL=0 SYNOD_ALLOW_OPEN=0 synod serve", "", "127.0.0.1:2379", False),
        ("SYNOD_ALLOW_LOCAL=1 synod serve", "", "127.0.0.1:2379", True),
        ("SYNOD_ALLOW_OPEN=1 synod serve", "", "127.0.0.1:2379", True),
        ("synod etcd", None, "127.0.0.1:2379", True),
        ("synod serve", CERTS + "ca: ca.crt}", "https://127.0.0.1:2379", True),
        ("synod serve --listen-client 127.0.0.1:1,http://10.9.0.1:2", "", "127.0.0.1:1", True),
        (
            "synod serve --listen-client 127.0.0.1:1,10.9.0.1:2",
            CERTS + "client_certs: optional}",
            "https://127.0.0.1:1",
            True,
        ),
        ("synod serve --listen-client 127.0.0.1:1,unix://socket", "", "--unix-socket socket localhost", True),
    ],
)
def test_whom_a_node_serves_on_loopback(words, settings, url, shared):
    with account(0), Cluster(1) as c:
        Path(c.dir, "settings.yaml").write_text(settings or "{}")
        script = f"""ip link set lo up; ip address add 10.9.0.1/32 dev lo; umask 0
            synod cert --dir . --node n1 --hosts 127.0.0.1 >&2; synod cert --dir . --user root >&2
            chmod a+rx . user-root.key
            {words} {"" if settings is None else "--config settings.yaml"} &
            ask() {{ {ASK}; }}
            until ask 0 '{url}' | grep -q header; do kill -0 $!; sleep 0.05; done
            ask {OTHER} '{url}'"""
        said = subprocess.check_output(
            ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "sh", "-efc", script],
            cwd=c.dir,
            env={"PATH": f"{BIN}:{os.environ['PATH']}"},
            text=True,
            timeout=PATIENCE,
        )
        assert '"header"' in said if shared else NOT_YOURS in said and "SYNOD_ALLOW_LOCAL=1" in said, said


# ---- Kernels that tell less

# Like gVisor, this has no netlink. With NO_TABLE, it has no /proc/net either.
SANDBOX = """
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
long syscall(long number, ...);
int socket(int family, int type, int protocol)
{
    errno = EAFNOSUPPORT;
    return family == 16 /* AF_NETLINK */ ? -1 : (int) syscall(SYS_socket, family, type, protocol);
}
void *fopen64(const char *path, const char *mode)
{
    void *(*next)(const char *, const char *) = dlsym(RTLD_NEXT, "fopen64");
    return next(getenv("NO_TABLE") && strstr(path, "/proc/net/") ? "/dev/null" : path, mode);
}
void *fopen(const char *path, const char *mode)
{
    return fopen64(path, mode);
}
"""


def sandbox(c):
    library = f"{c.dir}/sandbox.so"
    subprocess.run(
        ["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-xc", "-", "-o", library], input=SANDBOX.encode(), check=True
    )
    return {"LD_PRELOAD": library, "ASAN_OPTIONS": "verify_asan_link_order=0"}


@pytest.mark.needs("cc")
def test_a_node_without_sock_diag_asks_the_table_of_sockets():
    with account(0), Cluster(1) as c:
        c[1].start(env=sandbox(c))
        c.wait_ready()
        assert [is_served(c[1], uid) for uid in (0, OTHER)] == [True, False]
        assert [is_served(c[1], uid, socket.AF_INET6) for uid in (0, OTHER)] == [True, False]


@pytest.mark.needs("cc")
def test_a_node_that_cannot_tell_who_connects_needs_users_or_the_variable():
    def cluster(*words, code=OK, **more):
        result = synod("cluster", *words, "--dir", c.dir, env=blind | more)
        assert result.returncode == code, result
        return result.stderr.decode()

    with account(0), LocalCluster(1) as c:
        blind = sandbox(c) | {"NO_TABLE": "1"}
        assert "SYNOD_ALLOW_LOCAL=1" in cluster("up", "-d", code=LOCAL)
        cluster("up", "-d", **SHARED)
        assert "SYNOD_ALLOW_LOCAL=1" in cluster("restart", code=LOCAL, SYNOD_ALLOW_LOCAL="0")
        assert is_served(c[1], OTHER), "a refused restart stops nothing"
        for words in "user add root:secret", "auth enable":
            assert synod(*words.split(), "--endpoints", c[1].endpoint).returncode == OK
        login = "--user=root:secret", "--endpoints", c[1].endpoint
        wait_for(lambda: is_flushed(synod("status", "-w", "json", *login).stdout), "the flush")
        cluster("down")
        cluster("up", "-d", SYNOD_ALLOW_LOCAL="0")
        assert '"token"' in answer(c[1], OTHER, "auth/authenticate", '{"name": "root", "password": "secret"}')
        assert "SYNOD_ALLOW_LOCAL=1" in synod("auth", "disable", *login).stderr.decode()


@pytest.mark.needs("cc")
@pytest.mark.parametrize("sandboxed", [False, True])
def test_a_connection_that_has_closed_is_refused_and_one_that_waits_is_served(sandboxed):
    with account(0), Cluster(1) as c:
        c[1].start(env=sandbox(c) if sandboxed else None)
        c.wait_ready()
        c[1].pause()
        send(c[1], OTHER, "kv/put", '{"key": "YQ=="}').close()
        with send(c[1], 0, "kv/put", '{"key": "Yg=="}') as waiting:
            waiting.shutdown(socket.SHUT_WR)
            c[1].resume()
            assert '"header"' in waiting.makefile().read()
        assert (c.get("a"), c.get("b")) == (None, "")


@pytest.mark.needs("cc")
@pytest.mark.parametrize(("sandboxed", "count"), [(False, 3000), (True, 100)])
def test_the_owner_is_never_refused_among_short_connections(sandboxed, count):
    with Cluster(1) as c:
        c[1].start(env=sandbox(c) if sandboxed else None)
        c.wait_ready()

        def call(number):
            with socket.create_connection((c[1].host, c[1].client_port), PATIENCE) as connection:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", number % 2, 0))
                connection.sendall(b"POST /v3/maintenance/status HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}")
                return number % 3 == 0 or '"header"' in connection.makefile().read()

        with ThreadPoolExecutor(16) as pool:
            assert all(pool.map(call, range(count)))
