"""The known attacks on a server of HTTP and protobuf, and the limits of docs/guide/limits.md. During each
attack the node's memory stays bounded, and it serves another client."""

import contextlib
import itertools
import os
import re
import socket
import struct
import threading

from raw_grpc import (CONTINUATION, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, HELLO, PING,
                      RST_STREAM, SETTINGS, WINDOW_UPDATE, Caller, call, frame, headers, message,
                      put_request)
from synod_cluster import PATIENCE, Cluster, wait_for

MIB = 1024 * 1024
BUDGET = 8 * MIB
# Beside the budget: one decoded request, and what malloc keeps; the sanitizer keeps much more.
SLACK = (512 if os.environ.get("BUILD") == "asan" else 24) * MIB
PUT, RANGE, TXN = (f"/etcdserverpb.KV/{name}" for name in ("Put", "Range", "Txn"))
WATCH = "/etcdserverpb.Watch/Watch"


def refusals(node, limit):
    return node.metric(f'synod_limit_refusals_total{{limit="{limit}"}}')


@contextlib.contextmanager
def attacked(**limits):
    """A node at which an honest client puts all the time."""
    limits = {"clients_bytes_max": BUDGET, "response_bytes_max": MIB, **limits}
    with Cluster(nodes=1, sections={"limits": limits}) as c:
        c.start()
        over = threading.Event()
        answers = []

        def honest():
            with Caller(c[1].client_port) as s:
                while not over.wait(0.01):
                    answers.append(s.call(put_request(b"honest", b"1")))
                answers.append(s.call(put_request(b"honest", b"last")))

        thread = threading.Thread(target=honest, daemon=True)
        thread.start()
        wait_for(lambda: answers, "the first put")
        before = c[1].memory()[0]
        yield c[1]
        over.set()
        thread.join(PATIENCE)
        assert all(answers) and c.get("honest") == "last", "the honest client was not served"
        grown = c[1].memory()[1] - before
        assert grown < BUDGET + SLACK, f"{grown // MIB} MiB more"
        assert " ERROR " not in c[1].log()


def connect(node, data=b""):
    s = socket.create_connection(("127.0.0.1", node.client_port), timeout=PATIENCE)
    s.sendall(data)
    return s


def flood(node, first, pieces, reads=False):
    """Sends until the node closes the connection, which it must do within 64 MiB."""
    def discard(s):
        with contextlib.suppress(OSError):
            while s.recv(MIB):
                pass

    with connect(node, first) as s, contextlib.suppress(ConnectionError):
        if reads:
            threading.Thread(target=discard, args=[s], daemon=True).start()
        sent = 0
        while True:
            data = b"".join(itertools.islice(pieces, 1000))
            s.sendall(data)
            sent += len(data)
            assert sent < 64 * MIB, "the node puts up with it for ever"


def opening(stream, path=RANGE):
    return frame(HEADERS, END_HEADERS, stream, headers(path))


def streams():
    return itertools.count(1, 2)


def until_end(s, stream):
    """Reads until the stream ends, and returns its last frame's kind."""
    while True:
        kind, flags, of = s.frame()
        if of == stream and (kind == RST_STREAM or kind == HEADERS and flags & END_STREAM):
            return kind


def field(number, content):
    """Of protobuf, with a size."""
    size, head = len(content), bytes([number << 3 | 2])
    while size >= 128:
        size, head = size >> 7, head + bytes([size & 127 | 128])
    return head + bytes([size]) + content


def post(node, path, body):
    """The status of a call in JSON."""
    head = f"POST /v3/{path} HTTP/1.1\r\nHost:\r\nContent-Length: {len(body)}\r\n\r\n"
    with connect(node, head.encode() + body) as s:
        return int(s.recv(4096).split()[1])


def test_rapid_reset():
    """CVE-2023-44487: a call that the client resets at once is not one of its concurrent ones."""
    def calls():
        return (call(i, message(field(1, b"a")), RANGE) + frame(RST_STREAM, 0, i, b"\0\0\0\x08")
                for i in streams())

    with attacked() as node:
        flood(node, HELLO, calls(), reads=True)
        assert refusals(node, "frames") == 1


def test_resets_that_the_server_is_made_to_send():
    """MadeYouReset, CVE-2025-8671: the same with a mistake in place of the client's reset. The work
    of such a call ends with it."""
    too_far = struct.pack(">I", 2**31 - 1)
    with attacked() as node, Caller(node.client_port) as s:
        for first in range(1, 100000, 1000):
            s.socket.sendall(b"".join(
                opening(i, WATCH) + frame(DATA, 0, i, message(field(1, field(1, b"a")))) +
                frame(WINDOW_UPDATE, 0, i, too_far) for i in range(first, first + 1000, 2)))
            assert until_end(s, first + 998) == RST_STREAM
        assert node.metric("synod_streams") == node.metric("etcd_debugging_mvcc_watcher_total") == 0


def test_resets_that_nobody_reads():
    """CVE-2019-9514: each stream beyond the limit gets a reset, and those pile up."""
    with attacked() as node:
        flood(node, HELLO, (frame(HEADERS, END_HEADERS, i, b"\x83") for i in streams()))
        assert refusals(node, "streams_max") > 0
        assert node.metric("synod_connections_greedy_total") == 1


def test_ping_and_settings_floods():
    """CVE-2019-9512 and CVE-2019-9515: the same with their acknowledgements."""
    with attacked() as node:
        flood(node, HELLO, itertools.repeat(frame(PING, 0, 0, b"12345678")))
        flood(node, HELLO, itertools.repeat(frame(SETTINGS, 0, 0)))
        assert refusals(node, "frames") == 2


def test_continuation_floods():
    """CVE-2024-28182: a header block without an end, of nothing or of endless headers."""
    with attacked() as node:
        for payload in (b"", b"\0\x01a\x01b" * 3000):
            flood(node, HELLO + frame(HEADERS, 0, 1, headers(PUT)),
                  itertools.repeat(frame(CONTINUATION, 0, 1, payload)))
        assert refusals(node, "frames") == 2


def test_hpack_bomb():
    """CVE-2016-6581: each byte names a header of 4,000 bytes in the table; 10 GB in all."""
    entry = b"\x40\x01a\x7f\xa1\x1e" + b"x" * 4000
    with attacked() as node, Caller(node.client_port) as s:
        for i in range(1, 400, 2):
            s.socket.sendall(frame(HEADERS, END_HEADERS, i, headers(PUT) + entry + b"\xbe" * 12000))
            assert until_end(s, i) == HEADERS
        assert refusals(node, "headers_bytes_max") == 200


def test_endless_headers_of_http_1():
    chunked = b"POST /v3/kv/put HTTP/1.1\r\nHost:\r\nTransfer-Encoding: chunked\r\n\r\n"
    with attacked() as node:
        for first, more in ((b"GET /", b"a"), (b"GET / HTTP/1.1\r\nA: ", b"a"),
                            (b"GET / HTTP/1.1\r\n", b"A: b\r\n"), (chunked + b"1;", b"a"),
                            (chunked + b"0\r\n", b"A: b\r\n")):
            flood(node, first, itertools.repeat(more * 20))
        assert refusals(node, "headers_bytes_max") == 3  # the others are bodies


def test_header_blocks_that_stop_halfway():
    """nghttp2 holds a name of 60,000 bytes for each, also if it ignores the stream."""
    name = b"\0\x7f\xe1\xd3\x03" + b"a" * 60000
    with attacked() as node, contextlib.ExitStack() as stack:
        for i in range(800):
            stream = 1 + i % 2 * 4
            block = b"".join(frame(CONTINUATION, 0, stream, name[at:at + 16000])
                             for at in range(0, len(name), 16000))
            s = stack.enter_context(connect(node, HELLO + opening(3)))
            s.sendall(frame(HEADERS, 0, stream) + block)
        wait_for(lambda: node.metric("synod_connections_greedy_total") > 700, "fewer connections")


def test_deep_transactions():
    deep = b""
    for _ in range(20000):
        deep = field(2, field(4, deep))  # success { request_txn { ...
    with attacked() as node, Caller(node.client_port) as s:
        assert s.call(field(2, field(4, b"")), TXN) != b""
        assert s.call(deep, TXN) == b""
        assert refusals(node, "txn_ops_max") == 1
        for opens, closes in ((b'{"success":[{"request_txn":', b"}]}"), (b'{"x":[', b"]}")):
            assert post(node, "kv/txn", opens + b"{}" + closes) == 200
            assert post(node, "kv/txn", opens * 50000 + b"{}" + closes * 50000) == 400


def test_slow_loris():
    """Connections that never finish a request do not keep others out."""
    beginnings = (b"", b"GET /health HTTP/1.1\r\nA: ", HELLO + frame(HEADERS, 0, 1, b"\x83")[:-1],
                  b"POST /v3/kv/put HTTP/1.1\r\nHost:\r\nContent-Length: 999\r\n\r\n",
                  HELLO + opening(1) + frame(DATA, 0, 1, message(b"", size=999) + bytes(999))[:14])
    with Cluster(nodes=1, sections={"limits": {"connections_max": 20}}) as c:
        c.start()
        for beginning in beginnings:
            with contextlib.ExitStack() as stack:
                for _ in range(20):
                    stack.enter_context(connect(c[1], beginning))
                c.put("honest", "1")
        assert c[1].metric("synod_connections_idle_total") >= len(beginnings)
        assert c[1].metric("synod_connections_refused_total") == 0


def test_ids_that_are_made_to_collide():
    """Without the secret of base/hash/secret.h, these ids have one place in every map, and cost many times
    the CPU time of others in every measurement. So one measurement without that is enough."""
    inverses = [pow(factor, -1, 2**64) for factor in (0x94d049bb133111eb, 0xbf58476d1ce4e5b9, 1)]

    def unmix(x):
        for shift, inverse in zip((31, 27, 30), inverses):
            x = (x ^ x >> shift ^ x >> 2 * shift) * inverse % 2**64
        return x

    def cpu_seconds(node, ids):
        def clock():
            return float(re.search(r"^process_cpu_seconds_total (\S+)", node.http("/metrics")[1],
                                   re.M)[1])

        began = clock()
        body = b"".join(b'{"create_request":{"key":"YQ==","watch_id":%d}}' % i for i in ids)
        head = b"POST /v3/watch HTTP/1.1\r\nHost:\r\nContent-Length: %d\r\n\r\n" % len(body)
        with connect(node, head) as s, s.makefile("rb") as lines:
            threading.Thread(target=s.sendall, args=[body], daemon=True).start()
            assert any(b'"%d"' % ids[-1] in line for line in lines)
            return clock() - began

    colliding = [x for i in range(1, 80000) if (x := unmix(i << 32)) < 2**63]
    with Cluster(nodes=1) as c:
        c.start()
        usual = [2**62 + i for i in range(len(colliding))]
        wait_for(lambda: 3 * cpu_seconds(c[1], usual) > cpu_seconds(c[1], colliding),
                 "the chosen ids to cost about as much as others")


def test_each_limit_counts_what_it_refuses():
    limits = {"streams_max": 8, "node_streams_max": 1, "calls_max": 3, "call_bytes_max": 4096,
              "request_bytes_max": 3000, "receive_bytes_max": 4000, "response_bytes_max": 1024}

    def put(size):
        return field(1, b"a") + field(2, bytes(size))

    @contextlib.contextmanager
    def refused_by(limit):
        before = refusals(c[1], limit)
        with Caller(c[1].client_port) as s:
            yield s
            wait_for(lambda: refusals(c[1], limit) == before + 1, limit)

    with Cluster(nodes=2, sections={"limits": limits}) as c:
        c.start()
        c.put("a", b"x" * 2000)
        with refused_by("response_bytes_max") as s:
            s.call(field(1, b"a"), RANGE)
        with refused_by("request_bytes_max") as s:
            s.call(put(3500))
        with refused_by("receive_bytes_max") as s:
            s.call(put(4500))
        with refused_by("receive_bytes_max"):
            assert post(c[1], "kv/put", b'{"key":"%s"}' % (b"A" * 6000)) == 429
        with refused_by("txn_ops_max") as s:
            s.call(field(1, field(3, b"a")) * 129, TXN)
        with refused_by("node_streams_max") as s:
            s.socket.sendall(opening(1, WATCH) + opening(3, WATCH))
        with refused_by("streams_max") as s:
            s.socket.sendall(b"".join(opening(i) for i in range(1, 18, 2)))
            while s.frame()[0] != GOAWAY:
                pass
        c.kill(2)  # from now on a put stays open
        with refused_by("call_bytes_max") as s:
            s.socket.sendall(b"".join(call(i, message(put(2500))) for i in (1, 3, 5)))  # one runs, one waits
            until_end(s, 5)
            assert c[1].metric("synod_calls_bytes") > 2500
        with refused_by("calls_max") as s:
            wait_for(lambda: c[1].metric("synod_calls") == 0, "the end of the last put")
            s.socket.sendall(b"".join(call(i, message(put(1))) for i in range(1, 15, 2)))  # three run, three wait
