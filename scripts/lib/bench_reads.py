"""What scripts/bench measures of paged lists and of watches. The client only counts the bytes of the answers, which
Python can do fast enough."""

import contextlib
import itertools
import random
import re
import socket
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import raw_grpc as h2
from bench_cluster import LONG, PUT, RANGE, System, ask
from synod_cluster import Node

Figures = dict[str, Any]

TXN, WATCH = "/etcdserverpb.KV/Txn", "/etcdserverpb.Watch/Watch"
LIST_KEYS, PAGE_KEYS = 5_000, 500
TXN_BYTES = 50_000  # A request has to fit the first window of HTTP/2.
FILL_CLIENTS = 16
PAGED_KEYS, SCATTER_EVERY, TXN_PUTS = 450_000, 30, 100
RESUMED_WATCHES, RESUME_PUTS, RESUME_BYTES, RESUME_PARTS = 100, 20_000, 4_000, 10
LAST_VALUE = b"this is the last event"


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, value: int | bytes) -> bytes:
    """Encodes one field of a protobuf message."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def key(number: int) -> bytes:
    return b"k%015d" % number


class Reader:
    """A connection for large answers, with one call at a time."""

    def __init__(self, node: Node) -> None:
        self.socket = socket.create_connection((node.host, node.client_port), LONG)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(h2.HELLO + h2.OPEN_WINDOWS)
        self.answers = self.socket.makefile("rb", 1 << 20)
        self.stream = -1

    def close(self) -> None:
        with contextlib.suppress(OSError):  # The node may have closed it.
            self.socket.shutdown(socket.SHUT_RDWR)  # This ends a read in another thread.
        self.answers.close()
        self.socket.close()

    def call(self, path: str, request: bytes) -> Iterator[bytes]:
        """Yields the answer frame by frame."""
        self.stream += 2
        self.socket.sendall(
            h2.frame(h2.HEADERS, h2.END_HEADERS, self.stream, h2.headers(path))
            + h2.frame(h2.DATA, h2.END_STREAM * (path != WATCH), self.stream, h2.message(request))
        )
        size = kind = flags = 0
        while kind != h2.HEADERS or not flags & h2.END_STREAM:
            head = self.answers.read(9)
            assert head, "the connection has ended"
            kind, flags = head[3:5]
            payload = self.answers.read(int.from_bytes(head[:3], "big"))
            if kind == h2.DATA:
                size += len(payload)
                yield payload
        if size > 0:
            self.socket.sendall(h2.frame(h2.WINDOW_UPDATE, 0, 0, struct.pack(">I", size)))


def read_bytes(cluster: System) -> int:
    """What all nodes have read from the disk. It leaves out the scrubber's thread, which bypasses the page cache."""
    total = 0
    for node in cluster.nodes.values():
        for task in Path(f"/proc/{node.pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has ended.
                if (task / "comm").read_text() != "synod-snapshot\n":
                    total += int(re.findall(r"read_bytes: (\d+)", (task / "io").read_text())[0])
    return total


@contextlib.contextmanager
def measured(cluster: System, count: int, value_bytes: int) -> Iterator[Figures]:
    """Yields a dict that gets the figures of a block which reads `count` values."""
    run: Figures = {}
    read, cpu, began = read_bytes(cluster), cluster.cpu_seconds(), time.monotonic()
    yield run
    run["ops_per_second"] = count / (time.monotonic() - began)
    run["server_cpu_us_per_op"] = (cluster.cpu_seconds() - cpu) * 1e6 / count
    run["read_per_byte"] = (read_bytes(cluster) - read) / (count * value_bytes)


def fill_shuffled(node: Node, keys: int, value_bytes: int) -> None:
    """Puts each key once. Objects are seldom written in the order of their names."""
    rng = random.Random(1)
    order, value = rng.sample(range(keys), keys), field(2, rng.randbytes(value_bytes))
    count = TXN_BYTES // value_bytes

    def write(at: int) -> bytes:
        puts = (field(2, field(2, field(1, key(number)) + value)) for number in order[at : at + count])
        return bytes(ask(node, TXN, b"".join(puts)))

    with ThreadPoolExecutor(FILL_CLIENTS) as pool:
        assert all(pool.map(write, range(0, keys, count))), "a transaction has failed"


def paged_list(cluster: System, nodes: list[Node], keys: int, value_bytes: int) -> Figures:
    """Lists the first keys at each of these nodes in turn, as kube-apiserver does. One list has at most LIST_KEYS,
    because etcd counts the rest of the range for every page."""
    with measured(cluster, keys * len(nodes), value_bytes) as run:
        for node in nodes:
            with contextlib.closing(Reader(node)) as reader:
                for at in range(0, keys, PAGE_KEYS):
                    limit, end = min(PAGE_KEYS, keys - at), at - at % LIST_KEYS + LIST_KEYS
                    page = reader.call(RANGE, field(1, key(at)) + field(2, key(end)) + field(3, limit))
                    assert sum(map(len, page)) > limit * value_bytes, "a page is incomplete"
    return run


def scatter_keys(node: Node, keys: int) -> None:
    """Creates new keys all over the range of the first keys."""
    puts = [field(2, field(2, field(1, key(number) + b"new"))) for number in range(0, keys, SCATTER_EVERY)]
    for at in range(0, len(puts), TXN_PUTS):
        assert ask(node, TXN, b"".join(puts[at : at + TXN_PUTS])), "a transaction has failed"


def paged_keys(cluster: System, keys: int, revision: int) -> Figures:
    """Lists the first keys as one range, in pages at this revision. Values would hide the cost of the counts."""
    rest = field(2, key(keys)) + field(3, PAGE_KEYS) + field(4, revision) + field(8, 1)
    with contextlib.closing(Reader(cluster[1])) as reader, measured(cluster, keys, len(key(0))) as run:
        for at in range(0, keys, PAGE_KEYS):
            page = reader.call(RANGE, field(1, key(at)) + rest)
            assert sum(map(len, page)) > min(PAGE_KEYS, keys - at) * len(key(0)), "a page is incomplete"
    return run


def whole_list(cluster: System, nodes: list[Node], keys: int, value_bytes: int, keys_at: int = 0) -> Figures:
    """Lists the first keys in one response at each node. With `keys_at`, it lists no values, at that revision."""
    request = field(1, key(0)) + field(2, key(keys))
    size = value_bytes
    if keys_at:
        request += field(4, keys_at) + field(8, 1)
        size = len(key(0))
    with measured(cluster, keys * len(nodes), value_bytes) as run:
        for node in nodes:
            with contextlib.closing(Reader(node)) as reader:
                assert sum(map(len, reader.call(RANGE, request))) > keys * size, "the list is incomplete"
    return run


def watch_all(reader: Reader, options: bytes) -> Iterator[bytes]:
    return reader.call(WATCH, field(1, field(1, b"k") + field(2, b"l") + options))


def put_last_event(node: Node) -> None:
    assert ask(node, PUT, field(1, b"klast") + field(2, LAST_VALUE)), "a put has failed"


def await_last_event(frames: Iterator[bytes], size_min: int) -> None:
    size, tail = 0, b""
    for frame in frames:
        size, tail = size + len(frame), (tail + frame)[-len(LAST_VALUE) :]
        if tail == LAST_VALUE:
            break
    assert tail == LAST_VALUE, "the watch has ended"
    assert size > size_min, "events are missing"


def history(cluster: System, node: Node, events: int, value_bytes: int) -> Figures:
    """Watches from the first revision on."""
    put_last_event(node)
    with contextlib.closing(Reader(node)) as reader, measured(cluster, events, value_bytes) as run:
        await_last_event(watch_all(reader, field(3, 1)), events * value_bytes)
    return run


def write_quiet_history(cluster: System, puts: int) -> list[bytes]:
    """Returns the quiet keys. Each changes once among this many puts of other keys, and once after them."""
    leader, keys = cluster.by_rank()[0], [b"quiet%d" % number for number in range(RESUMED_WATCHES)]
    for part in range(RESUME_PARTS):
        for quiet in keys[part::RESUME_PARTS]:
            assert ask(leader, PUT, field(1, quiet) + field(2, bytes(RESUME_BYTES))), "a put has failed"
        load = cluster.run("put", total=max(puts // RESUME_PARTS, 1), value_size=RESUME_BYTES, timeout="60s")
        assert not load["failed"], load
    for quiet in keys:
        assert ask(leader, PUT, field(1, quiet) + field(2, LAST_VALUE)), "a put has failed"
    return keys


def resumed_watches(cluster: System, keys: list[bytes]) -> Figures:
    """Watches each quiet key from the first revision on, on a new connection to one node."""
    node, watches = cluster.by_rank()[0], []
    with contextlib.ExitStack() as stack, measured(cluster, len(keys), RESUME_BYTES) as run:
        for quiet in keys:
            reader = stack.enter_context(contextlib.closing(Reader(node)))
            frames = reader.call(WATCH, field(1, field(1, quiet) + field(3, 1)))
            watches.append(itertools.chain([next(frames)], frames))
        for watch in watches:
            await_last_event(watch, RESUME_BYTES)
    del run["read_per_byte"]  # The events are so few that one block from the disk would count as a lost cache.
    return run


def watched_puts(cluster: System, puts: int, value_bytes: int, **flags: Any) -> Figures:
    """Overwrites keys while each node has a watch with prev_kv. The time ends with the last event."""
    nodes = cluster.by_rank()
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        watches = [watch_all(stack.enter_context(contextlib.closing(Reader(node))), field(6, 1)) for node in nodes]
        for watch in watches:
            next(watch)  # The first answer says that the watch exists.
        ends = [pool.submit(await_last_event, watch, 2 * puts * value_bytes) for watch in watches]
        with measured(cluster, puts, value_bytes * len(nodes)) as run:
            load = cluster.run("put", total=puts, value_size=value_bytes, timeout="60s", **flags)
            assert not load["failed"], load
            put_last_event(nodes[0])
            written = time.monotonic()
            for end in ends:
                end.result()
            run["lag_seconds"] = time.monotonic() - written
    return run
