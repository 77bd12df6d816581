"""Proxies at the peer addresses of real nodes, which stall a large value or drop the data of open connections."""

import contextlib
import socket
import threading

from synod_cluster import free_ports

PASSED_MAX = 200000
REDIAL = "messages have stopped getting through"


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
