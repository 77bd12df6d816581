"""The longest turn of a node's loop, for each way to a large answer.

    python3 tests/support/python/turns.py KEYS VALUE_BYTES CACHE [WORD...]      for example: 100000 256 64MiB

A preloaded library reads the CPU time of the loop's thread between two waits for I/O.
"""

import os
import struct
import subprocess
import sys
import time
import urllib.request

from raw_grpc import (DATA, END_HEADERS, END_STREAM, HEADERS, OPEN_WINDOWS, WINDOW_UPDATE, Caller,
                      frame, headers, message)
from synod_cluster import Cluster, wait_for

PRELOAD = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static long long now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return t.tv_sec * 1000000000LL + t.tv_nsec;
}
int epoll_pwait(int fd, struct epoll_event *events, int count, int timeout, const sigset_t *mask)
{
    static volatile long long *ns, began;
    ns = ns ? ns : mmap(0, 16, PROT_READ | PROT_WRITE, MAP_SHARED, open("turns", O_RDWR), 0);
    long long turn = now() - began;
    ns[0] = turn > ns[0] ? turn : ns[0];
    ns[1] += turn;
    int ready = syscall(SYS_epoll_pwait, fd, events, count, timeout, mask, 8);
    began = now();
    return ready;
}
int epoll_wait(int fd, struct epoll_event *events, int count, int timeout)
{
    return epoll_pwait(fd, events, count, timeout, 0);
}
"""
KV, LEASE = "/etcdserverpb.KV/", "/etcdserverpb.Lease/"


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def pb(**fields):
    """A message: f1=b"key", f3=5 ..."""
    return b"".join(varint(int(name[1:]) << 3) + varint(v) if isinstance(v, int) else
                    varint(int(name[1:]) << 3 | 2) + varint(len(v)) + v
                    for name, v in fields.items())


class Measured:
    """The only node of the cluster, with the library, and a connection to it."""

    def __init__(self, cluster):
        library = os.path.join(cluster.dir, "turns.so")
        subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-o", library, "-"],
                       input=PRELOAD.encode(), check=True)
        self.file = open(os.path.join(cluster.dir, "turns"), "w+b", buffering=0)
        self.take()
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        cluster[1].start(env={"LD_PRELOAD": library, "ASAN_OPTIONS": asan})
        cluster.wait_ready(1)
        self.node = cluster[1]
        self.caller = Caller(self.node.client_port)
        self.caller.socket.sendall(OPEN_WINDOWS)
        self.stream = -1

    def take(self):
        """The longest turn and the sum of all since the last call, in ms."""
        before = os.pread(self.file.fileno(), 16, 0) or bytes(16)
        os.pwrite(self.file.fileno(), bytes(16), 0)
        return [ns / 1e6 for ns in struct.unpack("qq", before)]

    def calls(self, path, requests):
        """Sends all at once. Returns the bytes of the answers, and the trailers of the last."""
        for request in requests:
            self.stream += 2
            body = message(request)
            self.caller.socket.sendall(
                frame(HEADERS, END_HEADERS, self.stream, headers(path)) +
                b"".join(frame(DATA, END_STREAM * (at + 16384 >= len(body)), self.stream,
                               body[at:at + 16384]) for at in range(0, len(body), 16384)))
        size, left = 0, len(requests)
        while left > 0:
            kind, flags, _ = self.caller.frame()
            size += len(self.caller.payload) if kind == DATA else 0
            left -= kind == HEADERS and flags & END_STREAM
        if size > 0:
            self.caller.socket.sendall(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", size)))
        return size, self.caller.payload

    def fill(self, keys, value_bytes):
        """Keys "k/...", of lease 1, in no order of revision or value. A later key makes the
        revision that this returns an old one."""
        self.calls(LEASE + "LeaseGrant", [pb(f1=3600, f2=1)])
        each = max(1, min(125, 500000 // value_bytes))
        for first in range(0, keys, each):
            self.calls(KV + "Txn", [b"".join(
                pb(f2=pb(f2=pb(f1=b"k/%018d" % (i * 7919 % keys), f2=os.urandom(value_bytes), f3=1)))
                for i in range(first, min(first + each, keys)))])
        self.calls(KV + "Put", [pb(f1=b"z")])
        return 1 + -(-keys // each)

    def grant(self, leases):
        for first in range(0, leases, 500):
            self.calls(LEASE + "LeaseGrant", [pb(f1=3600 + i) for i in range(first, first + 500)])

    def rest(self):
        """Waits until the node has nothing to do. Returns as take()."""
        turns = [self.take()]

        def idle():
            time.sleep(0.05)
            turns.append(self.take())
            return turns[-1][1] < 2

        wait_for(idle, "an idle node", step=0)
        return max(t[0] for t in turns), sum(t[1] for t in turns)

    def ask(self, path, request):
        """The bytes of the answer, in gRPC or in JSON."""
        if path.startswith("/v3/"):
            with urllib.request.urlopen(f"http://{self.node.endpoint}{path}", request) as answer:
                return len(answer.read())
        return self.calls(path, [request])[0]

    def measure(self, path, request):
        """The bytes of the answer, the longest turn and all turns, until the answer is freed."""
        self.rest()
        return self.ask(path, request), *self.rest()


def every(**more):
    return pb(f1=b"k/", f2=b"k0", **more)


def reads(old):
    """Name: path, request."""
    return {
        "range": (KV + "Range", every()),
        "range as JSON": ("/v3/kv/range", b'{"key": "ay8=", "range_end": "azA="}'),
        "keys only": (KV + "Range", every(f8=1)),
        "count at an old revision": (KV + "Range", every(f4=old // 2, f9=1)),
        "page of 500 at an old revision": (KV + "Range", every(f3=500, f4=old)),
        "filter, limit 10": (KV + "Range", every(f3=10, f10=old // 2)),
        "sorted by revision": (KV + "Range", every(f6=3)),
        "sorted by value, limit 10": (KV + "Range", every(f3=10, f6=4)),
        "range in a reading txn": (KV + "Txn", pb(f2=pb(f1=every()))),
        "range in a writing txn": (KV + "Txn", pb(f2=pb(f2=pb(f1=b"z"))) + pb(f2=pb(f1=every()))),
        "range stream": (KV + "RangeStream", every()),
        "keys of a lease": (LEASE + "LeaseTimeToLive", pb(f1=1, f2=1)),
        "all leases": (LEASE + "LeaseLeases", b""),
        "hash": ("/etcdserverpb.Maintenance/HashKV", b""),
        "snapshot": ("/etcdserverpb.Maintenance/Snapshot", b""),
    }


def main(keys, value_bytes, cache, *words):
    keys = int(keys)
    limits = {"response_bytes_max": "1GiB", "clients_bytes_max": "2GiB", "values_cache_bytes": cache}
    with Cluster(nodes=1, sections={"limits": limits}) as c:
        m = Measured(c)
        m.caller.socket.settimeout(None)
        ways = reads(m.fill(keys, int(value_bytes)))
        half = b"k/%018d" % (keys // 2)
        ways["compare of all keys"] = KV + "Txn", pb(f1=pb(f1=1, f3=b"k/", f64=b"k0"))
        ways["delete half"] = KV + "DeleteRange", pb(f1=b"k/", f2=half)
        ways["delete half, prev_kv"] = KV + "DeleteRange", pb(f1=half, f2=b"k0", f3=1)
        print(f"{'':32}{'bytes':>12}{'longest ms':>12}{'all ms':>10}")
        for name, way in ways.items():
            if not words or any(word in name for word in words):
                if name == "all leases":
                    m.grant(keys)
                runs = [m.measure(*way) for _ in range(1 if "delete" in name else 3)]
                size, longest, total = (sorted(column)[len(runs) // 2] for column in zip(*runs))
                print(f"{name:32}{size:12}{longest:12.1f}{total:10.0f}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
