"""A leader whose writes are stuck says so everywhere, although it has a quorum and a sound disk (H1)."""

import subprocess

import pytest

from shim import start_with_shims
from slow_machine import scaled, unless_stalled
from synod_cluster import PATIENCE, STEADY, SYNOD, Cluster, wait_for

# The leader must outlast a stall, because nobody can be elected while two logs hang. Writes count as stuck after six
# election timeouts, which would be a minute with that of STEADY.
ELECTION_S = 2


def abandon_a_put(node):
    """The client gives up only after its write has reached the log."""
    last = node.metric("synod_log_last_index")
    with subprocess.Popen([SYNOD, "put", "a", "1", "--endpoints", node.endpoint, "--timeout", "10m"]) as put:
        try:
            wait_for(lambda: node.metric("synod_log_last_index") > last, "the write to reach the log")
            with pytest.raises(subprocess.TimeoutExpired):
                put.wait(1)
        finally:
            put.kill()


@scaled
def test_probes_status_why_and_the_metric_report_stuck_writes(scale):
    timing = STEADY["timing"] | {"election_ms": f"{ELECTION_S * scale}s", "disk_stuck_ms": 600_000}
    with unless_stalled(ELECTION_S * scale / 2), Cluster(sections={"timing": timing}) as c:
        shims = start_with_shims(c)
        node = c[c.wait_leader()]
        c.put("a", "0", node=node.id)
        others = [shims[i] for i in (1, 2, 3) if i != node.id]
        for shim in others:
            shim.hang("log")
        abandon_a_put(node)

        wait_for(lambda: node.metric("synod_writes_stuck"), "the metric", 2 * PATIENCE * scale)
        for path in "/health", "/readyz":
            status, body = node.http(path)
            assert status == 503
            assert "writes are stuck" in body
        assert node.http("/livez")[0] == 200
        table = c.cli("status", node=node.id)
        assert table.returncode == 1 and b"! writes are stuck" in table.stdout, table
        why = c.cli("why")
        assert why.returncode != 0
        assert b"writes are stuck at 1 node" in why.stdout + why.stderr

        for shim in others:
            shim.hang(None)
        wait_for(lambda: node.ready() and "writes are no longer stuck" in node.log(), "the node to recover")
