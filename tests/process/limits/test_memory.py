"""A node stays within its cgroup's memory limit, and returns the memory of keys that are gone."""

import contextlib
import http.client
import os
import subprocess
from pathlib import Path

import pytest

from cgroups import MIB, LimitedCluster
from load import BENCH
from shim import Shim
from synod_cluster import OK, PATIENCE, REFUSED, STEADY, Cluster, synod, wait_for

PATIENT = {"timing": {"request_timeout_ms": "5m"}}
real_malloc = pytest.mark.skipif(os.environ.get("BUILD") in ("asan", "tsan"), reason="a sanitizer has its own malloc")


def one_node(**limits):
    return Cluster(nodes=1, sections=PATIENT | ({"limits": limits} if limits else {}))


def fill(c, flags):
    command = [BENCH, "put", "--endpoints", c[1].endpoint, "--sequential", "--timeout=5m", *flags.split()]
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)


def test_large_puts_stay_within_the_limit():
    with LimitedCluster(96 * MIB, nodes=1, sections=PATIENT) as c:
        c.start()
        fill(c, "--total 1000 --value-size 100000 --clients 16")
        assert c.oom_kills() == 0
        c[1].says("memory is limited to 96 MiB")


def test_little_waits_in_the_socket_of_a_client_that_does_not_read():
    with one_node(memory_bytes="128MiB") as c, contextlib.closing(http.client.HTTPConnection(c[1].endpoint)) as client:
        c.start()
        fill(c, "--total 100 --value-size 100000 --clients 4")
        client.request("POST", "/v3/kv/range", '{"key": "aw==", "range_end": "bA=="}')

        def unsent():
            assert c[1].ready()  # The node has had another turn.
            rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
            return sum(int(row[4].split(":")[0], 16) for row in rows if row[1].endswith(f":{c[1].client_port:04X}"))

        wait_for(lambda: unsent() > 8000, "the socket to fill")
        assert max(unsent() for _ in range(30)) < MIB / 4


def test_why_warns_without_the_alarm_too():
    with one_node(memory_bytes="16MiB", memory_alarm="false") as c:
        c.start()
        fill(c, "--total 5000 --key-size 1000")
        assert b"key index" not in c.cli("why").stdout
        fill(c, "--total 7000 --key-size 1000")
        why = c.cli("why")
        assert why.returncode == OK and b"warning: n1: the key index takes 7 MiB of the 16 MiB" in why.stdout, why


@real_malloc
def test_memory_returns_after_a_delete_and_a_compaction():
    with one_node() as c:
        c.start()
        fill(c, "--total 50000 --key-size 200 --value-size 1000")
        full = c[1].memory()[0]
        patient = ["--timeout", f"{PATIENCE:.0f}s"]
        assert c.cli("del", "k", "--prefix", flags=patient).returncode == OK
        fill(c, "--total 1")  # deletes at the compact revision would stay
        assert c.cli("compact", c[1].metric("etcd_debugging_mvcc_current_revision"), flags=patient).returncode == OK
        wait_for(lambda: c[1].memory()[0] < full - 50 * MIB, "the memory to return", 4 * PATIENCE)


def test_full_memory_raises_the_alarm_and_the_way_out_fits():
    """Only node 1 has a limit, and the clients talk to node 2."""
    with LimitedCluster({1: 64 * MIB}, nodes=2, sections=STEADY) as c:
        c.start()
        c.fill()
        assert b"n1: memory is full" in c.cli("why").stdout
        advice = synod("alarm", "list", "--endpoints", c[2].endpoint).stdout
        assert b"memory is full at member 1" in advice and b"quota_bytes" not in advice, advice
        assert c.cli("import", "--dry-run", stdin='{"key":"a","value":""}').returncode == REFUSED
        assert c[1].metric("synod_state_memory_bytes") >= c[1].metric("synod_state_memory_max_bytes") > 0
        refused = c.cli("del", "k", "--prefix", node=2)
        assert refused.returncode == REFUSED and b"--in-parts" in refused.stderr, refused
        keys = c.cli("get", "k", "--prefix", "--count-only").stdout
        assert c.cli("del", "k", "--prefix", "--in-parts", node=2).stdout == keys
        c.restart(1)
        assert c.has_alarm()
        assert c.cli("compact", "now").returncode == OK
        wait_for(lambda: not c.has_alarm(), "the alarm to clear")
        c.fill()


SHORT_LOG = {"limits": {"log_keep_entries": 200}}


def leave_a_full_node_behind(c):
    """Node 1 is stopped. It needs a snapshot, and its memory cannot hold two states."""
    c.start()
    c.put("key", "old")
    assert all(c.put_keys(seed) and c.wait_equal() for seed in range(1, 10))
    last = c[1].metric("synod_log_last_index") + 20
    assert c[1].stop() == OK
    c.put("key", "new", node=2, flags=["--timeout", f"{PATIENCE:.0f}s"])
    more = [BENCH, "put", "--endpoints", c[2].endpoint, "--total=200", "--clients=1"]
    while any(c[i].metric("synod_log_first_index") <= last for i in (2, 3)):
        subprocess.run(more, capture_output=True, check=True)


def test_a_node_that_is_nearly_full_catches_up_by_snapshot():
    with LimitedCluster({1: 80 * MIB}, sections=STEADY | SHORT_LOG) as c:
        leave_a_full_node_behind(c)
        c.start(1)
        c.wait_equal()
        c[1].says("has dropped that state")
        assert c.oom_kills() == 0


def test_a_node_that_is_nearly_full_and_needed_for_the_quorum_keeps_its_files_until_it_has_caught_up():
    patient = ["--timeout", f"{PATIENCE:.0f}s"]
    with LimitedCluster(
        {1: 80 * MIB}, sections=SHORT_LOG | {"timing": {"election_ms": "1s", "request_timeout_ms": "5m"}}
    ) as c:
        leave_a_full_node_behind(c)
        c.stop(2, 3)
        shim = Shim(c[1])

        def expect_old_state():
            wait_for(lambda: b"old" in c.cli("get", "key", "--consistency", "s", node=1).stdout, "the old state")

        def unload():
            """A hung disk keeps the snapshot from completing."""
            expect_old_state()
            commit = c[1].metric("etcd_server_proposals_committed_total")
            wait_for(lambda: c[1].metric("synod_state_durable_index") >= commit, "a flush")
            shim.hang("state")
            c.start(3, ready=False)
            wait_for(lambda: c[1].metric("etcd_debugging_mvcc_keys_total") == 0, "the state to be unloaded")
            c[1].says("has unloaded that state")
            c.kill(3)

        shim.start()
        unload()
        shim.hang(None)  # The transfer fails.
        unload()
        c.kill(1)  # The node crashes.
        shim.hang(None)
        shim.start()
        expect_old_state()

        c.start(3)
        c.wait_ready(1)
        assert c.get("key", node=1) == "new"
        c.put("key", "newer", node=1, flags=patient)
        assert c.oom_kills() == 0 and "has dropped" not in c[1].log()


def test_a_delete_in_parts_shrinks_them_and_stays_in_its_range():
    with one_node(memory_bytes="20MiB") as c:
        c.start()
        fill(c, "--total 4000 --key-size 1000 --value-size 8")
        assert b"warning: n1: the memory for keys is 8" in c.cli("why").stdout
        assert c.cli("del", f"k{1:0999}", f"k{3999:0999}", "--range", "--in-parts").stdout == b"3998\n"
        assert c.cli("del", f"k{0:0999}", "--in-parts").stdout == b"1\n"
        assert c.cli("del", "none", "--prefix", "--in-parts").stdout == b"0\n"
        assert c.cli("get", "k", "--prefix", "--keys-only").stdout.decode() == f"k{3999:0999}\n"
