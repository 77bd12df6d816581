"""The table of commands against bad endpoints, and the proxies that make an endpoint bad.

A row is a fault, and a column is a command. All commands of a row run side by side, each through proxies of its own.
Where the first endpoint gives no sign of life, the timeouts are so long that a command that waits for them hangs.
"""

import contextlib
import json
import queue
import socket
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from slow_machine import rerun_if_slow, unless_stalled
from synod_cluster import LOCAL, OK, TIMED_OUT, synod

CHUNK = 16 * 1024
ACKNOWLEDGMENT_MAX = 26  # Two window updates have this many bytes, and every call has more.
SETTINGS_AND_GOAWAY = bytes.fromhex("000000 04 00 00000000  000008 07 00 00000000 00000000 00000000")
SESSION_HEADER = bytes.fromhex("47aa8f22c82a1063d5")  # Only writes have "synod-session", here in HPACK's Huffman code.
NO_TIMEOUT = ["--timeout=1h", "--dial-timeout=1h"]


class Wire:
    """Carries this many bytes a second, for all that share it."""

    def __init__(self, rate):
        self.rate, self.free_at, self.lock = rate, 0, threading.Lock()

    def carry(self, size):
        with self.lock:
            # The credit of 50 ms makes up for sleeps that end late.
            end = self.free_at = max(self.free_at, time.monotonic() - 0.05) + size / self.rate
        time.sleep(max(0, end - time.monotonic()))


class Endpoint:
    """A proxy in front of a node.

    A `fault` of "refused" has no listener, "off" drops packets, and "frozen" accepts and never speaks. Without one,
    the proxy can add a `round_trip` in seconds, pass its bytes over a `wire`, or hang up at once for its first
    `down_for` seconds. With `flights`, the node hears only this many turns of the client, and then seems to hang.
    A `draining` proxy greets each connection with a GOAWAY. Of the proxies that share a lock as their `trap`, the
    first to see a write without TLS takes it, and hangs from that write on.
    """

    def __init__(self, node, fault=None, round_trip=0, wire=None, down_for=0, flights=None, draining=False, trap=None):
        self.port, self.delay, self.wire, self.flights = node.client_port, round_trip / 2, wire, flights
        self.up_at = time.monotonic() + down_for
        self.draining, self.trap = draining, trap
        self.missed = False  # The node has not heard a call.
        self.sockets = [listener := socket.socket()]
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, CHUNK)  # A link holds few bytes.
        listener.bind(("127.0.0.1", 0))
        self.name = f"127.0.0.1:{listener.getsockname()[1]}"
        if fault != "refused":
            listener.listen(0 if fault == "off" else 16)
        if fault == "off":
            self.sockets.append(socket.create_connection(listener.getsockname()))  # This fills the backlog.
        if fault is None:
            threading.Thread(target=self.accept, args=(listener,), daemon=True).start()

    def accept(self, listener):
        with contextlib.suppress(OSError):
            while True:
                self.sockets.append(client := listener.accept()[0])
                if time.monotonic() < self.up_at:
                    client.close()
                    continue
                if self.draining:
                    client.sendall(SETTINGS_AND_GOAWAY)
                    continue
                self.sockets.append(server := socket.create_connection(("127.0.0.1", self.port)))
                speakers = [client]
                for source, sink in (client, server), (server, client):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    in_flight = queue.SimpleQueue()
                    threading.Thread(target=self.read, args=(source, in_flight, speakers), daemon=True).start()
                    threading.Thread(target=self.write, args=(sink, in_flight), daemon=True).start()

    def read(self, source, in_flight, speakers):
        """`speakers` lists whose turn it has been, beginning with the client."""
        with contextlib.suppress(OSError):
            while data := source.recv(CHUNK):
                if speakers[-1] is not source:
                    speakers.append(source)
                if self.trap and SESSION_HEADER in data and self.trap.acquire(blocking=False):
                    self.flights = 0
                if self.flights is not None and source is speakers[0] and speakers.count(source) > self.flights:
                    self.missed |= len(data) > ACKNOWLEDGMENT_MAX
                    continue
                if self.wire:
                    self.wire.carry(len(data))
                in_flight.put((time.monotonic() + self.delay, data))
        in_flight.put(None)

    def write(self, sink, in_flight):
        with contextlib.suppress(OSError):
            for due, data in iter(in_flight.get, None):
                time.sleep(max(0, due - time.monotonic()))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def close(self):
        for s in self.sockets:
            with contextlib.suppress(OSError):
                s.shutdown(socket.SHUT_RDWR)
            s.close()


@contextlib.contextmanager
def endpoints(c, settings):
    """Makes an Endpoint of each dictionary, in front of the nodes in turn, and yields them."""
    with contextlib.ExitStack() as stack:
        yield [
            stack.enter_context(contextlib.closing(Endpoint(c[i % len(c.ids) + 1], **more)))
            for i, more in enumerate(settings)
        ]


def names(proxies):
    return "--endpoints=" + ",".join(proxy.name for proxy in proxies)


def row(fault, seconds, tls):
    """Returns the settings of the endpoints, and whether the commands need `seconds` as their timeout."""
    return {
        "refused": ([{"fault": "refused"}, {}, {}], False),
        "off": ([{"fault": "off"}, {}, {}], False),
        "frozen": ([{"fault": "frozen"}, {}, {}], False),
        "off and frozen": ([{"fault": "off"}, {"fault": "frozen"}, {}], False),
        "slow": ([{"round_trip": 600}, {}, {}], False),
        "hangs": ([{"flights": 2 if tls else 1}, {}, {}], True),
        "write hangs": ([{"trap": threading.Lock()}] * 3, True),
        # An attempt has an eighth of the timeout, and TLS, a login and the call take four round trips together.
        "all slow": ([{"round_trip": seconds / 7}] * 7, True),
        "all restart": ([{"down_for": seconds / 4}] * 3, True),
    }[fault]


FAULTS = ["refused", "off", "frozen", "off and frozen", "slow", "hangs", "all slow", "all restart"]
# Each command has its words, its input, its exit code and a part of its output. KEY is a key that only it uses.
COMMANDS = {
    "get": ("get old", "", OK, "old\nvalue\n"),
    "put": ("put KEY 1", "", OK, "OK"),
    "txn": ("txn", 'version("KEY") = "0"\n\nput KEY 1\n\n', OK, "SUCCESS"),
    "import": ("import", '{"key": "KEY", "value": "1"}\n', OK, "imported 1 key"),
    "ls": ("ls", "", OK, "old"),
    "export": ("export old", "", OK, '"value"'),
    "watch": ("watch old --rev 1 --exec false", "", LOCAL, "PUT\nold\nvalue\n"),
    "lock": ("lock KEY --ttl 600 echo held", "", OK, "held"),
    "keep-alive": ("lease keep-alive --once LEASE", "", OK, "keepalived"),
    "snapshot": ("snapshot save FILE", "", OK, ""),
    "leases": ("lease list", "", OK, "found"),
}
WRITES = "put", "txn", "import"
WRITERS = (*WRITES, "lock")


class Table:
    """A cluster of three nodes that serves, and the flags that its clients need."""

    def __init__(self, c, flags=(), etcd=False):
        self.c, self.flags, self.etcd = c, list(flags), etcd
        self.direct("put", "old", "value")
        self.lease = self.direct("lease", "grant", 3600).split()[1]

    def direct(self, *words, stdin=None):
        result = synod(*words, *self.flags, "--endpoints", ",".join(self.c.endpoints), stdin=stdin)
        assert result.returncode == OK, result
        return result.stdout.decode()

    def version(self, key):
        return sum(kv["version"] for kv in json.loads(self.direct("get", key, "-w", "json")).get("kvs", []))

    def run(self, command, settings, flags):
        """Returns the command's result and its key."""
        key = f"key-{uuid.uuid4()}"
        words, stdin = (text.replace("KEY", key) for text in COMMANDS[command][:2])
        words = [{"LEASE": self.lease, "FILE": Path(self.c.dir, key)}.get(word, word) for word in words.split()]
        with endpoints(self.c, settings) as proxies:
            result = synod(names(proxies), *flags, *self.flags, *words, stdin=stdin)
        assert not proxies[0].trap or proxies[0].trap.locked(), f"no write has hung: {result}"
        return result, key

    def check_row(self, fault, commands=tuple(COMMANDS)):
        def attempt(scale):
            seconds = 4 * scale

            def run(command):
                settings, timed = row(fault, seconds, tls="--cacert" in self.flags)
                return self.run(command, settings, [f"--timeout={seconds}s"] if timed else NO_TIMEOUT)

            with unless_stalled(seconds / 20, disk=True), ThreadPoolExecutor(len(commands)) as pool:
                results = list(pool.map(run, commands))
                for command, (result, key) in zip(commands, results, strict=True):
                    self.check_cell(fault, command, result, key)

        rerun_if_slow(f"the commands against endpoints that are: {fault}", attempt)

    def check_cell(self, fault, command, result, key):
        # An endpoint that hangs may do so at the question for a date already, and then never gets the write.
        in_doubt = fault == "write hangs" or (fault == "hangs" and result.returncode != OK)
        if self.etcd and in_doubt and command in WRITERS:
            assert result.returncode == TIMED_OUT, result
            # An import fails in its trial, which changes nothing.
            assert (b"the outcome is unknown" in result.stderr) == (command != "import"), result
            assert self.version(key) == 0, "etcd got a second copy"
            return
        code, output = COMMANDS[command][2:]
        assert result.returncode == code and output in result.stdout.decode(), f"{command}: {result.stderr.decode()}"
        if command in WRITES:
            assert self.version(key) == 1, result
