"""A node stays within its cgroup's memory limit, and returns the memory of keys that are gone."""

import os
import subprocess

import pytest

from cgroups import MIB, LimitedCluster
from load import BENCH
from synod_cluster import OK, PATIENCE, Cluster, Skip, wait_for

PATIENT = {"timing": {"request_timeout_ms": "5m"}}
real_malloc = pytest.mark.skipif(os.environ.get("BUILD") in ("asan", "tsan"), reason="a sanitizer has its own malloc")


def start_with_limit(c, limit):
    """The node sees this limit in a mount namespace of its own. The kernel does not enforce it."""
    script = (
        "mount -t tmpfs none /sys/fs/cgroup; mkdir /sys/fs/cgroup/memory; "
        f'echo {limit} | tee /sys/fs/cgroup/memory.max >/sys/fs/cgroup/memory/memory.limit_in_bytes; exec "$@"'
    )
    limited = ["unshare", "--map-root-user", "--mount", "sh", "-ec", script, "sh"]
    if subprocess.call([*limited, "true"]) != 0:
        raise Skip("a mount namespace needs root or user namespaces")
    c[1].spawn([*limited, *c[1].command_line((), None)])
    c.wait_ready()


def one_node():
    return Cluster(nodes=1, sections=PATIENT)


def fill(c, flags):
    command = [BENCH, "put", "--endpoints", c[1].endpoint, "--sequential", "--timeout=5m", *flags.split()]
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)


def test_large_puts_stay_within_the_limit():
    with LimitedCluster(96 * MIB, nodes=1, sections=PATIENT) as c:
        c.start()
        fill(c, "--total 1000 --value-size 100000 --clients 16")
        assert c.oom_kills() == 0
        c[1].says("memory is limited to 96 MiB")


def test_why_warns_when_the_index_nears_the_limit():
    with one_node() as c:
        start_with_limit(c, 16 * MIB)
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
