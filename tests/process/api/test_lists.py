# run-tests: also in tsan-test
"""Lists of real nodes: the cache after a start, pages that several threads read, and old keys."""

import base64
import json
import random
from pathlib import Path

import pytest

from commands import curl, etcdctl
from synod_cluster import OK, Cluster, wait_for

KEYS = 2000
EVERY = {"key": base64.b64encode(b"k").decode(), "range_end": base64.b64encode(b"l").decode()}
QUIET = {"scrub_bytes_per_second": 0}


def value(number):
    return f"<{number:04}>" + "v" * 1000


def fill(c):
    c.start()
    for at in range(0, KEYS, 100):
        puts = "".join(f"put k{i:04} {value(i)}\n" for i in range(at, at + 100))
        assert c.cli("txn", stdin=f"\n{puts}\n\n").returncode == OK
    assert c.cli("hash").returncode == OK  # This flushes the state.
    c.restart(1)


def listed(node, **filters):
    return [base64.b64decode(kv["value"]).decode() for kv in curl(node, "kv/range", **filters, **EVERY)["kvs"]]


def read_bytes(node):
    return int(Path(f"/proc/{node.pid}/io").read_text().split()[1])


@pytest.mark.parametrize(
    ("limits", "warm"),
    [({}, True), ({"values_cache_bytes": "1MiB"}, False), ({"memory_bytes": "64MiB"}, False)],
)
def test_a_start_fills_the_cache_only_if_the_store_fits(limits, warm):
    with Cluster(nodes=1, sections={"storage": QUIET, "limits": limits}) as c:
        fill(c)
        before = read_bytes(c[1])
        assert len(listed(c[1], min_mod_revision=KEYS // 100 + 1)) == 100  # A full cache would keep the newest.
        assert (read_bytes(c[1]) - before < 50 * 1000) == warm
        assert listed(c[1]) == [value(i) for i in range(KEYS)]


@pytest.mark.needs("etcdctl")
@pytest.mark.parametrize("number", [10, 170])  # They lie in the first and the last part of a page.
def test_a_damaged_row_fails_only_its_list(number):
    """The log is trimmed, so this node cannot rebuild its state, and goes on with what it can read."""
    with Cluster(nodes=1, sections={"storage": QUIET, "limits": {"values_cache_bytes": 0, "log_keep_entries": 4}}) as c:
        fill(c)
        assert c[1].metric("synod_log_first_index") > 1
        needle = value(number).encode()
        [table] = [path for path in c[1].files("state*/series/*.ldb") if needle in path.read_bytes()]
        with open(table, "r+b") as file:
            file.seek(file.read().index(needle))
            file.write(b"=")
        etcdctl(c, "get", "k", "--prefix", "--limit", "180", code=1)
        c[1].says("is damaged on this node")
        assert c.get("k1999") == value(1999)
        assert "lacks a row" not in c[1].log()  # The parts that were read must not pass for the whole page.


def test_old_keys_are_the_stored_ones_after_a_snapshot():
    rng = random.Random(2)
    with Cluster(sections={"limits": {"log_keep_entries": 8}, "storage": {"flush_ms": 20}}) as c:
        c.start()
        c.stop(3)
        leases = ["0"] + [curl(c[1], "lease/grant", TTL=3600)["ID"] for _ in range(2)]
        for _ in range(120):
            number = rng.randrange(6)
            key = base64.b64encode(b"k%d" % number).decode()
            if rng.random() < 0.1:
                curl(c[1], "kv/deleterange", key=key)
            else:
                lease = rng.choice(leases) if number < 2 else leases[number % 3]
                curl(c[1], "kv/put", key=key, lease=lease)
        curl(c[1], "kv/compaction", revision=40)
        wait_for(lambda: all(c[i].metric("synod_log_first_index") > 100 for i in (1, 2)), "trimmed logs")
        c.start(3)
        wait_for(lambda: c[3].metric("synod_snapshots_installed_total"), "a snapshot")
        newest = json.loads(c.cli("get", "k", "-w", "json", node=3).stdout)["header"]["revision"]
        for revision in range(40, int(newest) + 1, 3):
            stored = curl(c[1], "kv/range", revision=revision, **EVERY)["kvs"]
            assert curl(c[3], "kv/range", revision=revision, keys_only=True, **EVERY)["kvs"] == stored
