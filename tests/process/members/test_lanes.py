"""Real nodes whose link holds a large value back: urgent messages pass it, and it is sent again if the link breaks."""

import contextlib
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

from synod_cluster import PATIENCE, STEADY, Cluster, free_ports

VALUE, PASSED_MAX = "v" * 1000000, 200000


class Valve:
    """Stands at a node's peer address, and stalls the first connection that has carried PASSED_MAX bytes."""

    def __init__(self, node):
        (self.port,) = free_ports(1)
        self.stalled, self.released, self.breaks = threading.Event(), threading.Event(), False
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
            for ends in (near, far), (far, near):
                threading.Thread(target=self.carry, args=ends, daemon=True).start()

    def carry(self, source, sink):
        passed = 0
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                passed += len(data)
                if passed > PASSED_MAX and not self.stalled.is_set():
                    self.stalled.set()
                    self.released.wait()
                    if self.breaks:
                        break
                sink.sendall(data)
        for end in source, sink:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def stalled_put(**timing):
    """Gives a cluster of two, and the valve in which its leader's large put is stuck. The put must succeed later."""
    sections = {"timing": {**STEADY["timing"], "connect_timeout_ms": "10m", **timing}}
    with Cluster(nodes=2, sections=sections) as c, ThreadPoolExecutor() as background:
        valves = {node.id: Valve(node) for node in c.nodes.values()}
        for number, valve in valves.items():
            c[number].start("--listen-peer", f"127.0.0.1:{valve.port}")
        c.wait_ready()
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
