"""Real nodes behind proxies: urgent messages pass a value that is held back, and a dead connection is replaced."""

import contextlib
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from synod_cluster import PATIENCE, STEADY, Cluster, free_ports, wait_for

VALUE, PASSED_MAX = "v" * 1000000, 200000


class Valve:
    """Stands at a node's peer address, and stalls the first connection that has carried PASSED_MAX bytes.

    `open` lists the connections, oldest first. Those in `dead` stay open, and pass on neither data nor a close.
    """

    def __init__(self, node):
        (self.port,) = free_ports(1)
        self.stalled, self.released, self.breaks = threading.Event(), threading.Event(), False
        self.open, self.dead = [], []
        self.listener = socket.create_server((node.host, node.peer_port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            near = self.listener.accept()[0]
            try:
                far = socket.create_connection(("127.0.0.1", self.port))
            except OSError:
                near.close()
                continue
            connection = near, far
            self.open.append(connection)
            for ends in (near, far), (far, near):
                threading.Thread(target=self.carry, args=(connection, *ends), daemon=True).start()

    def carry(self, connection, source, sink):
        passed = 0
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                passed += len(data)
                if passed > PASSED_MAX and not self.stalled.is_set():
                    self.stalled.set()
                    self.released.wait()
                    if self.breaks:
                        break
                if connection not in self.dead:
                    sink.sendall(data)
        if source is connection[0]:
            self.open.remove(connection)
        if connection in self.dead:
            return
        for end in source, sink:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


def start_behind_valves(c):
    valves = {node.id: Valve(node) for node in c.nodes.values()}
    for number, valve in valves.items():
        c[number].start("--listen-peer", f"127.0.0.1:{valve.port}")
    c.wait_ready()
    return valves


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
        for number in c.ids:
            c.put("key", f"at {number}", node=number)
            assert c.get("key", node=1) == f"at {number}"
