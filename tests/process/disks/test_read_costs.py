# run-tests: long
"""A node reads no more from its files than it needs."""

import base64
from pathlib import Path

import pytest

from commands import curl, log_stores
from synod_cluster import OK, Cluster

KEYS, SIZE = 100, 100_000


def read_bytes(node):
    """Counts only this process, and also what came from the page cache."""
    return int(Path(f"/proc/{node.pid}/io").read_text().split()[1])


def fill(c):
    c.start()
    for i in range(KEYS):
        c.put(f"k{i}", "v" * SIZE)
    assert c.cli("hash").returncode == OK  # This flushes the state.


@pytest.mark.parametrize("store", log_stores())
def test_a_start_reads_the_log_once(store):
    with Cluster(nodes=1, sections={"storage": {"log": store, "scrub_bytes_per_second": 0}}) as c:
        fill(c)
        for _ in range(2):  # The first restart may rewrite the newest file.
            c.restart(1)
        assert read_bytes(c[1]) < 2 * sum(path.stat().st_size for path in c[1].files("log/*"))


def test_old_keys_leave_the_value_files_unread():
    every = {"key": base64.b64encode(b"k").decode(), "range_end": base64.b64encode(b"l").decode()}
    with Cluster(nodes=1, sections={"storage": {"scrub_bytes_per_second": 0}}) as c:
        fill(c)
        expected = curl(c[1], "kv/range", keys_only=True, **every)
        old = {"revision": expected["header"]["revision"], **every}
        c.restart(1)
        curl(c[1], "kv/deleterange", **every)
        before = read_bytes(c[1])
        assert curl(c[1], "kv/range", keys_only=True, **old)["kvs"] == expected["kvs"]
        assert read_bytes(c[1]) - before < KEYS * SIZE / 10
        assert base64.b64decode(curl(c[1], "kv/range", limit=1, **old)["kvs"][0]["value"]) == b"v" * SIZE
