"""Real nodes behind proxies: urgent messages pass a value that is held back, and a dead connection is replaced."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from synod_cluster import PATIENCE, STEADY, Cluster, wait_for
from valves import REDIAL, start_behind_valves

VALUE = "v" * 1000000


@contextlib.contextmanager
def stalled_put(**timing):
    """Gives a cluster of two, and the valve in which its leader's large put is stuck. The put must succeed later."""
    sections = {"timing": {**STEADY["timing"], "connect_timeout_ms": "10m", **timing}}
    with Cluster(nodes=2, sections=sections) as c, ThreadPoolExecutor() as background:
        valves = start_behind_valves(c)
        c.put("small", "1")
        leader = c.wait_leader()
        put, valve = background.submit(c.put, "large", VALUE, leader), valves[3 - leader]
        assert valve.stalled.wait(PATIENCE)
        yield c, valve
        valve.released.set()
        put.result()


def test_reads_pass_a_stalled_value():
    with stalled_put() as (c, _):
        assert c.get("small", node=c.wait_leader()) == "1"


@pytest.mark.parametrize(
    ("engine", "nodes", "victims", "lanes"),
    [
        pytest.param("raft", 2, [1], slice(0, 1), id="bulk lane"),
        pytest.param("raft", 2, [1], slice(1, 2), id="urgent lane"),
        pytest.param("multipaxos", 3, [1], slice(None), id="one of three"),
        pytest.param("paxos", 3, [1, 2, 3], slice(None), id="all"),
    ],
)
def test_connections_that_carry_nothing_are_replaced(engine, nodes, victims, lanes):
    # As with the defaults, the bulk lane's pings come often enough to keep a peer present.
    timing = {"election_ms": 500, "gossip_ms": 50, "connect_timeout_ms": 500}
    with Cluster(nodes, engine, {"timing": timing}) as c:
        valves = [valve for number, valve in start_behind_valves(c).items() if number in victims]
        c.put("key", "before")
        wait_for(lambda: all(len(v.open) == 2 * (nodes - 1) for v in valves), "both lanes of each peer")
        for valve in valves:
            valve.dead = valve.open[lanes]
        wait_for(lambda: not any(dead in v.open for v in valves for dead in v.dead), "the diallers to hang up")
        wait_for(lambda: any(REDIAL in node.log() for node in c.nodes.values()), "a redial in the log")
        for number in c.ids:
            c.put("key", f"at {number}", node=number)
            assert c.get("key", node=1) == f"at {number}"
