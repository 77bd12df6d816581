"""An error names its cause, and separate stores never pass for one cluster."""

import contextlib
import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from as_etcd import start_as_etcd
from commands import text_of, wait_refusal
from local_shell import shell_in
from lying_proxy import Proxy, RefusalError
from shim import start_with_shims
from synod_cluster import LOCAL, OK, REFUSED, SYNOD, TIMED_OUT, USAGE, Cluster, LocalCluster, synod, wait_for

CHANGED = "this command began with cluster"
OUT_OF_RANGE = 11


# ---- Separate stores


def test_nodes_that_first_ran_alone_do_not_pass_for_one_cluster():
    with Cluster() as c:
        nodes = list(c.nodes.values())
        for n in c[2], c[3]:
            start_as_etcd(n, [n])
        c.wait_ready(2, 3)
        c.stop(2, 3)
        assert "applies only to a new cluster" not in c[2].log()
        for n in nodes:
            start_as_etcd(n, nodes)
        c.wait_ready(2, 3)
        c[2].says("--initial-cluster lists other members, but applies only to a new cluster")
        wait_refusal(lambda: c.cli("why", node=1), REFUSED, "has the data of a cluster that began with members 1,")

        for command in "why", "status", "hash", "log":
            result = c.cli(command)
            groups = rf"2 clusters respond.*: \w{{16}} at {c[2].endpoint}, \w{{16}} at {c[3].endpoint}; .*member add"
            assert result.returncode == REFUSED and re.search(groups, text_of(result)), result
        assert "serves" not in json.loads(c.cli("why", "-w", "json").stdout)
        assert len(json.loads(c.cli("status", "-w", "json").stdout)) == 3

        for command in "why", "status", "log":
            result = c.cli(command, endpoints=c.endpoints[:2])  # n1 has no cluster id.
            groups = f"not bootstrapped waits at {c[1].endpoint} .* another one runs at {c[2].endpoint}; .*member add"
            assert result.returncode == REFUSED and re.search(groups, text_of(result)), result
            assert "quorum: 1 of 1" not in text_of(result), result
        assert c.cli("why", node=2).returncode == OK

        error = wait_for(lambda: "cannot bootstrap with" in (text := text_of(put_at(c, 1)())) and text, "the cause")
        assert "member add" in error and "nothing was done" in error and "cluster init" not in error, error


def test_a_wiped_member_can_become_a_store_of_its_own_and_then_stands_in_for_nobody():
    with Cluster() as c:
        for n in c.nodes.values():
            start_as_etcd(n, c.nodes.values())
        c.wait_ready()
        wait_for(lambda: c[3].endpoint in text_of(c.cli("status", node=1)), "n1 to know the address of n3")
        c.kill(3)
        shutil.rmtree(c[3].data_dir)
        start_as_etcd(c[3], c.nodes.values())
        assert c[3].wait() == LOCAL
        assert "give a new --data-dir and another --initial-cluster-token" in c[3].log()
        shutil.rmtree(c[3].data_dir)
        start_as_etcd(c[3], [c[3]], "--initial-cluster-token=own")
        c.wait_ready()
        foreign = "another cluster responds at this address"
        assert foreign in text_of(c.cli("status", node=1))
        wait_refusal(lambda: c.cli("hash", node=1), REFUSED, foreign, "different")


@pytest.fixture(scope="module")
def both():
    with Cluster(nodes=1) as first, Cluster(nodes=1) as second:
        first.start()
        second.start()
        yield first, second


def rows(value):
    return "".join(json.dumps({"key": f"k{i:03}", "value": value}) + "\n" for i in range(300))


def count(c, value):
    return c.cli("export").stdout.count(f'"{value}"'.encode())


class Failover(Proxy):
    """Passes `calls` calls of one method to the first store, and everything from the next one on to the second."""

    def __init__(self, stores, method, calls):
        super().__init__(stores[0][1].client_port)
        self.other, self.method, self.left = Proxy(stores[1][1].client_port), method, calls

    def call(self, method, request):
        self.left -= method == self.method
        return (self if self.left >= 0 else self.other).forward(method, request)

    def close(self):
        self.other.close()
        super().close()


def fail_over(stores, method, calls, *words, stdin=None):
    with contextlib.closing(Failover(stores, method, calls)) as proxy:
        result = synod(*words, "--endpoints", proxy.endpoint, "--timeout", "20s", stdin=stdin)
    assert CHANGED in result.stderr.decode(), result
    return result


@pytest.fixture
def stores(both):
    """Two stores with the same keys at the same revision, so each can serve any page of the other."""
    for c in both:
        assert c.cli("import", stdin=rows("old")).returncode == OK
    while (lead := revision(both[0]) - revision(both[1])) != 0:
        both[lead > 0].put("k000", "old")
    return both


def revision(c):
    return c.status()[1]["header"]["revision"]


@pytest.mark.parametrize("words", [["get", "k", "--prefix"], ["export"]])
def test_pages_stop_when_another_cluster_responds(stores, words):
    result = fail_over(stores, "KV/Range", 1, *words)
    assert result.returncode == REFUSED and b"the output ends after 16 of 300 keys" in result.stderr, result


def test_a_revision_that_the_other_cluster_lacks_is_not_blamed(stores):
    with contextlib.closing(Failover(stores, "KV/Range", 1)) as proxy:
        proxy.other.forward = refusing_ranges(proxy.other.forward)
        assert CHANGED in text_of(synod("export", "--endpoints", proxy.endpoint, "--timeout", "20s"))


def refusing_ranges(forward):
    """The proxy does not pass on the text of a refusal."""

    def call(method, request):
        if method == "KV/Range":
            raise RefusalError(OUT_OF_RANGE, b"etcdserver: mvcc: required revision is a future revision")
        return forward(method, request)

    return call


def test_an_import_says_what_it_has_written_to_each_cluster(stores):
    result = fail_over(stores, "KV/Txn", 5, "import", stdin=rows("new"))  # A trial and three reads come first.
    assert result.returncode == TIMED_OUT
    assert b"after 128 of 300 keys, and the next 128 (lines 129 to 256) were written to another" in result.stderr
    assert [count(c, "new") for c in stores] == [128, 128]


def test_a_revert_says_what_it_has_written_to_each_cluster(stores):
    words = "revert", "k", "--prefix", "--yes", "--revision", str(revision(stores[0]))
    for c in stores:
        assert c.cli("import", stdin=rows("new")).returncode == OK
    assert b"nothing was changed" in fail_over(stores, "KV/Range", 1, *words).stderr
    result = fail_over(stores, "KV/Txn", 1, *words)
    assert b'after 100 keys, and the next 100, from "k100" on, may have been changed in another' in result.stderr
    assert [count(c, "old") for c in stores] == [100, 100]


# ---- The cause of a failed call


def put_at(c, node):
    return lambda: c.cli("put", "k", "v", node=node, flags=["--timeout", "500ms"])


def test_a_failed_put_says_what_keeps_its_node_from_a_quorum():
    with LocalCluster() as c:
        c.command("up", "--detach")
        c.command("isolate", "n1")
        wait_refusal(put_at(c, 1), REFUSED, "put: n1 is cut off from n2 and n3, so it has no quorum; timed out",
                     "etcdserver: no leader", "nothing was done")  # fmt: skip
        c.command("stop", "n2", "n3", "--kill")
        wait_refusal(put_at(c, 1), REFUSED, "n1 cannot reach n2 and n3", "connection refused")


def test_a_failed_put_names_what_the_bootstrap_waits_for_and_the_disks_that_hang():
    with Cluster() as c:
        c.start(1, 2, ready=False)
        wait_for(lambda: re.search("not bootstrapped.*n1 cannot reach n3 ", text_of(put_at(c, 1)())), "the cause")
    with Cluster(engine="paxos", sections={"timing": {"election_ms": 300, "disk_stuck_ms": 600}}) as c:
        shims = start_with_shims(c)
        for i in 2, 3:
            shims[i].hang("log")
        wait_refusal(put_at(c, 1), TIMED_OUT, "the disks of n2 and n3 hang", "the outcome is unknown")


# ---- Operators


@pytest.fixture
def sh(tmp_path):
    yield from shell_in(tmp_path)


def test_a_store_on_loopback_is_told_how_to_grow(sh):
    """The shell has a network of its own, and the other machine is an address in it."""
    sh("ip address add 10.9.0.1/24 dev lo; synod cluster up --nodes 1 --detach")
    add = "synod member add --timeout 20s --name far --peer {0}:3380 --client {0}:3379"
    assert "loopback" not in sh(add.format("127.0.0.1") + " --dry-run")
    advice = "'synod member update n1 --peer HOST:2380 --client HOST:2379'"
    assert advice in sh(add.format("10.9.0.2") + " --dry-run")
    assert re.search(f"{advice}\n.*'synod member replace 2'", sh(add.format("10.9.0.2")))
    assert advice in sh("synod why")

    moved = sh("synod member update n1 --peer 10.9.0.1:2380 --client 10.9.0.1:2379 --timeout 20s")
    assert "a plain restart is enough" in moved and "'synod member replace 2'" in moved
    assert "need 10.9.0.1:2379 instead of 127.0.0.1:2379 in --endpoints" in moved
    sh("synod cluster stop n1; SYNOD_ALLOW_OPEN=1 synod cluster start n1")
    assert "@10.9.0.1:2380" in sh("synod member replace 2 --endpoints 10.9.0.1:2379 --timeout 20s")
    assert re.search("has moved since.*'synod member replace .*3", sh("synod why --endpoints 10.9.0.1:2379"))


def test_heal_resumes_a_node_that_was_removed_while_it_was_paused():
    with LocalCluster() as c:
        c.command("up", "--detach")
        status = Path(f"/proc/{c.pid(3)}/status")

        def frozen():
            with contextlib.suppress(OSError):  # A removed node exits once it runs again.
                return "State:\tT" in status.read_text()

        c.command("pause", "n3")
        remove = "member", "remove", "n3", "--force", "--endpoints", c[1].endpoint, "--timeout", "20s"
        wait_for(lambda: synod(*remove).returncode == OK, "the removal")
        wait_for(lambda: "n3.log" not in c.command("logs"), "the member files to lack n3")
        assert frozen()
        c.command("heal")
        assert not frozen()


@pytest.mark.parametrize(
    "value", ["-5", "-Xms1g -Xmx2g", "--release", "-----BEGIN KEY-----\nsecret", "-wide", "-w", "-o", "--timeout=x"]
)
def test_a_value_with_a_dash_gets_the_hint(value):
    result = synod("put", "k", value)
    assert result.returncode == USAGE and b"put -- before" in result.stderr and b"secret" not in result.stderr, result


def test_keys_suggests_ls():
    assert b"did you mean 'ls'?" in synod("keys").stderr


@pytest.mark.needs("script")
def test_status_explains_a_ballot_that_has_jumped():
    with Cluster(nodes=1, engine="paxos") as c:

        def status(columns):
            line = f"stty cols {columns}; {SYNOD} status --endpoints {c[1].endpoint} --timeout 20s"
            return subprocess.check_output(["script", "-qec", line, "/dev/null"], text=True)

        c.start()
        c.put("k", "v")
        assert "ballot" not in status(200)
        c.restart()
        c.put("k", "v")
        assert re.search(r"TERM 1\d{2}\.1 is a ballot .* restart", status(200))
        assert "TERM" not in status(70) and b"ballot" not in c.cli("status").stdout
