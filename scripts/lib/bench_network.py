"""Links with a rate and a delay between real processes, for scripts/bench.

Each node has a network namespace with a TUN device. A relay process carries IP packets between the
devices, so the nodes' TCP sees a real path: slow start, a queue at the bottleneck, and lost packets
when that queue is full. Each direction of each pair of nodes is a link of its own. Clients stay in
the namespace of this process, and reach every node through a veth pair without any limit.

The namespaces have no names, so they end with the processes that use them. This needs iproute2, and
either root or user namespaces, but not the kernel's netem.
"""

import contextlib
import ctypes
import fcntl
import heapq
import itertools
import multiprocessing
import os
import select
import shutil
import signal
import struct
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from unittest import SkipTest

from small_disk import become_root

CLONE_NEWNET = 0x40000000
TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
TUN_FLAGS = 0x0001 | 0x1000 | 0x4000  # IFF_TUN, IFF_NO_PI, IFF_VNET_HDR
TUN_OFFLOADS = 0x01 | 0x02  # TUN_F_CSUM, TUN_F_TSO4
VNET_HEADER = 10  # bytes of the struct virtio_net_hdr before each packet
MTU, TCP_IP_HEADERS = 1500, 52
NODES, CLIENTS = "198.18.0", "198.18.1.1"  # from the range that RFC 2544 reserves for benchmarks
QUEUE_SECONDS_MIN = 0.05
LIBC = ctypes.CDLL(None, use_errno=True)


@dataclass(frozen=True)
class Link:
    """One direction of a path. Its queue holds a round trip's worth of bytes, and at least QUEUE_SECONDS_MIN."""

    megabits: float
    round_trip_ms: float

    @property
    def bytes_per_second(self) -> float:
        return self.megabits * 1e6 / 8

    @property
    def bytes_per_round_trip(self) -> float:
        return self.bytes_per_second * self.round_trip_ms / 1000

    def __str__(self) -> str:
        return f"{self.megabits:g} Mbit/s, {self.round_trip_ms:g} ms"


def checked(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def enter_new_namespace() -> int:
    """Moves this thread into a new network namespace, and returns a file descriptor of it."""
    checked(LIBC.unshare(CLONE_NEWNET))
    ip("link set lo up")
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def isolate() -> str | None:
    """Moves this process off the machine's network for good. Returns why it cannot, or None."""
    if not shutil.which("ip"):
        return "ip is missing: apt-get install iproute2"
    try:
        if os.geteuid() != 0:
            become_root()
        os.close(enter_new_namespace())
        os.close(os.open("/dev/net/tun", os.O_RDWR))
    except (OSError, SkipTest) as error:
        return f"they need /dev/net/tun, and root or user namespaces: {error}"
    return None


def open_tun(name: str) -> int:
    tun = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", name.encode(), TUN_FLAGS))
    fcntl.ioctl(tun, TUNSETOFFLOAD, TUN_OFFLOADS)
    return tun


def allow_socket_buffers(size: float) -> None:
    """Raises this namespace's limits on TCP's buffers, as the operator of a long, fast link must."""
    for name in "tcp_wmem", "tcp_rmem":
        path = Path("/proc/sys/net/ipv4", name)
        least, first, most = map(int, path.read_text().split())
        if size > most:
            path.write_text(f"{least} {first} {size:.0f}")


def size_on_the_wire(packet: bytes) -> int:
    """The kernel hands over several TCP segments as one packet. On a wire each would have its own headers."""
    size = len(packet) - VNET_HEADER
    segment = struct.unpack_from("H", packet, 4)[0]
    return size + (TCP_IP_HEADERS * ((size - TCP_IP_HEADERS - 1) // segment) if segment else 0)


class Network:
    """The namespaces of nodes 1 to `count`, and the relay between them. Call isolate() first."""

    def __init__(self, count: int, link: Callable[[int, int], Link]) -> None:
        nodes = range(1, count + 1)
        self.links = {pair: link(*pair) for pair in itertools.product(nodes, nodes) if pair[0] != pair[1]}
        self._home = enter_new_namespace()
        self._namespaces: dict[int, int] = {}
        self._tuns: dict[int, int] = {}
        for node in nodes:
            self._add(node)
        processes = multiprocessing.get_context("fork")
        self._carried = {pair: processes.RawValue("q") for pair in self.links}
        self._relay = processes.Process(target=self._run_relay, args=(os.getpid(),), daemon=True)
        self._relay.start()

    @staticmethod
    def host(node: int) -> str:
        return f"{NODES}.{node}"

    def carried(self) -> dict[tuple[int, int], int]:
        """The bytes of IP packets that each link (from, to) has accepted so far."""
        return {pair: counter.value for pair, counter in self._carried.items()}

    @contextlib.contextmanager
    def inside(self, node: int) -> Iterator[None]:
        """Processes that this thread starts in the block run in the node's namespace."""
        checked(LIBC.setns(self._namespaces[node], CLONE_NEWNET))
        try:
            yield
        finally:
            checked(LIBC.setns(self._home, CLONE_NEWNET))

    def close(self) -> None:
        self._relay.kill()
        self._relay.join()
        for descriptor in (*self._tuns.values(), *self._namespaces.values(), self._home):
            os.close(descriptor)

    def _add(self, node: int) -> None:
        links = [link for (source, _), link in self.links.items() if source == node]
        # Packets of about a millisecond on the wire keep the relay cheap and the link smooth.
        segments = max(1, round(min(link.bytes_per_second for link in links) / 1000 / MTU))
        self._namespaces[node] = enter_new_namespace()
        with self.inside(node):
            self._tuns[node] = open_tun("peers")
            allow_socket_buffers(4 * max(link.bytes_per_round_trip for link in links))
            ip(
                f"link set peers up mtu {MTU} txqueuelen 10000 gso_max_segs {min(segments, 44)}",
                f"address add {self.host(node)}/24 dev peers",
                f"link add clients up type veth peer name n{node} netns /proc/{os.getpid()}/fd/{self._home}",
                f"route add {CLIENTS} dev clients",
            )
        ip(f"link set n{node} up", f"address add {CLIENTS} dev n{node}", f"route add {self.host(node)} dev n{node}")

    def _run_relay(self, parent: int) -> None:
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
            signal.signal(number, signal.SIG_IGN)  # the parent ends the relay, after the nodes
        with contextlib.suppress(PermissionError):
            os.nice(-15)  # a wire does not wait for a core
        sources = {tun: node for node, tun in self._tuns.items()}
        free_at = dict.fromkeys(self.links, 0.0)  # when each link will have sent all that it has accepted
        in_flight: list[tuple[float, int, bytes]] = []  # time of arrival, receiver, packet

        def accept(source: int, packet: bytes) -> None:
            pair = source, packet[VNET_HEADER + 19]  # the last byte of the IPv4 destination
            if packet[VNET_HEADER] >> 4 != 4 or pair not in self.links:
                return
            link, now, size = self.links[pair], time.monotonic(), size_on_the_wire(packet)
            round_trip = link.round_trip_ms / 1000
            if free_at[pair] - now <= max(round_trip, QUEUE_SECONDS_MIN):
                free_at[pair] = max(free_at[pair], now) + size / link.bytes_per_second
                self._carried[pair].value += size
                heapq.heappush(in_flight, (free_at[pair] + round_trip / 2, pair[1], packet))

        while os.getppid() == parent:
            wait = max(0, in_flight[0][0] - time.monotonic()) if in_flight else 1
            for tun in select.select(sources, [], [], wait)[0]:
                accept(sources[tun], os.read(tun, VNET_HEADER + 65536))
            while in_flight and in_flight[0][0] <= time.monotonic():
                _, receiver, packet = heapq.heappop(in_flight)
                os.write(self._tuns[receiver], packet)
