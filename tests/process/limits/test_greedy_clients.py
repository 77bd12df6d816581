# run-tests: long, also in asan-test
"""Clients that take and do not give: what they may cost a node is bounded, and the others go on."""

import contextlib
import os
import re
import socket
import threading
import time
from pathlib import Path

from raw_grpc import (DATA, END_HEADERS, END_STREAM, HEADERS, HELLO, OPEN_WINDOWS, PING, RST_STREAM,
                      Caller, call, frame, headers, message, put_request, range_request)
from synod_cluster import PATIENCE, Cluster, wait_for

MIB = 1024 * 1024
BUDGET = 96 * MIB
LIMITS = {"clients_bytes_max": BUDGET, "response_bytes_max": 64 * MIB}
# Beside the budget: one answer in the making, and what malloc keeps; the sanitizer keeps much more.
SLACK = (512 if os.environ.get("BUILD") == "asan" else 48) * MIB
RANGE = "/etcdserverpb.KV/Range"


def test_clients_that_read_nothing_cost_bounded_memory_and_nobody_waits():
    with Cluster(nodes=1, sections={"limits": LIMITS}) as c:
        c.start()
        for i in range(40):
            c.put(f"big/{i:02}", b"x" * (128 * 1024))
        with Caller(c[1].client_port) as reader:  # the answer was in memory once
            reader.socket.sendall(OPEN_WINDOWS)
            reader.call(range_request(b"big/", b"big0"), RANGE)
        before = c[1].memory()[0]
        bystander = Caller(c[1].client_port)
        greedy = []
        for _ in range(40):
            s = socket.create_connection(("127.0.0.1", c[1].client_port), timeout=PATIENCE)
            s.sendall(HELLO + OPEN_WINDOWS)
            greedy.append(s)
        for i in range(100):
            for s in greedy:
                try:
                    s.sendall(call(2 * i + 1, message(range_request(b"big/", b"big0")), RANGE))
                except OSError:
                    pass  # closed in its face
        with bystander:  # the others never read, so a put that waited for them would not end
            for i in range(100):
                assert bystander.call(put_request(b"bystander", b"%d" % i))
                time.sleep(0.05)  # meanwhile the node makes their answers
        most = c[1].memory()[1] - before
        print(f"    {most / MIB:.0f} MiB more")
        assert most < BUDGET + SLACK
        for s in greedy:
            s.close()


def test_a_client_that_asks_for_more_than_the_budget_gets_it_as_it_reads():
    with Cluster(nodes=1, sections={"limits": LIMITS,
                                    "timing": {"request_timeout_ms": 4000}}) as c:
        c.start()
        for i in range(8):
            c.put(f"big/{i}", b"x" * MIB)
        with Caller(c[1].client_port) as s:
            s.socket.sendall(OPEN_WINDOWS)
            open_calls = set(range(1, 33, 2))
            for stream in open_calls:
                s.socket.sendall(call(stream, message(range_request(b"big/", b"big0")), RANGE))
            time.sleep(4.5)  # what waits for its own client does not run out of time
            answered = set()
            while open_calls:
                kind, flags, stream = s.frame()
                assert kind != RST_STREAM
                if kind == DATA:
                    answered.add(stream)
                if kind == HEADERS and flags & END_STREAM:
                    assert stream in answered, "an error"
                    open_calls.remove(stream)


def test_half_sent_requests_cost_bounded_memory():
    with Cluster(nodes=1, sections={"limits": LIMITS}) as c:
        c.start()
        before = c[1].memory()[0]
        with Caller(c[1].client_port) as s:
            try:
                for i in range(300):
                    s.socket.sendall(frame(HEADERS, END_HEADERS, 2 * i + 1, headers(RANGE)) +
                                     frame(DATA, 0, 2 * i + 1, message(b"", size=MIB)))
                    for _ in range(3):  # as flow control allows
                        s.socket.sendall(frame(DATA, 0, 2 * i + 1, bytes(16 * 1024)) * 20)
                        s.ping()
            except OSError:
                pass  # closed in its face
        assert c[1].memory()[1] - before < BUDGET + SLACK
        c.put("a", "1")


def test_idle_connections_make_room_and_busy_ones_stay():
    with Cluster(nodes=3, sections={"limits": {"connections_max": 5}}) as c:
        c.start()
        c.kill(3)
        address = ("127.0.0.1", c[1].client_port)
        idle = [socket.create_connection(address, timeout=PATIENCE) for _ in range(20)]
        idle[1].sendall(b"GET /health HT")  # half a request is none
        c.put("a", "1", node=1)
        assert idle[0].recv(1) == b"", "the one that was idle longest is still there"
        c.kill(2)  # from now on a put stays open
        busy = [Caller(c[1].client_port) for _ in range(5)]
        for s in busy:
            s.socket.sendall(call(1, message(put_request(b"a", b"2"))))
            s.ping()
        assert c[1].http("/livez")[0] == 200, "a probe needs nobody's place"
        c.start(2)
        for s in busy:
            while s.frame()[0] != HEADERS:  # the answer; else ConnectionError
                pass
            s.socket.close()
        for s in idle:
            s.close()


def discard(s):
    with contextlib.suppress(OSError):
        while s.recv(MIB):
            pass


def overtakes(node, opening, flood):
    """Whether the node answers three requests of another client before it gets to the put at the end
    of `flood`. It finds both waiting when it resumes, so only the order of its work decides."""
    ask = b"GET /metrics HTTP/1.1\r\nHost:\r\n"
    address = ("127.0.0.1", node.client_port)
    with socket.create_connection(address, PATIENCE) as first, socket.create_connection(address, PATIENCE) as other:
        wait_for(lambda: node.metric("synod_connections") == 3, "both to be accepted")
        first.sendall(opening)
        heard = b""
        while opening and b"was read" not in heard:
            more = first.recv(MIB)
            assert more, "closed by the server"
            heard += more
        node.pause()
        wait_for(lambda: ") T " in Path(f"/proc/{node.pid}/stat").read_text(), "the node to stop")
        queued = first.send(flood)
        other.sendall((ask + b"\r\n") * 2 + ask + b"Connection: close\r\n\r\n")
        node.resume()
        first.sendall(flood[queued:])
        puts = re.findall(rb'^grpc_server_started_total{.*"Put".* (\d+)$', other.makefile("rb").read(), re.M)
        threading.Thread(target=discard, args=[first], daemon=True).start()
        wait_for(lambda: node.metric("etcd_mvcc_put_total"), "the put at the end")
    return puts == [b"0"] * 3


def test_clients_that_send_fast_take_turns_with_others():
    put = b'POST /v3/kv/put HTTP/1.1\r\nHost:\r\nContent-Length: 14\r\n\r\n{"key":"YQ=="}'
    nothing = frame(0x77, 0, 0)
    for what, opening, flood in (
            ("1000 requests that were sent ahead", b"", b"HEAD /metrics HTTP/1.1\r\nHost:\r\n\r\n" * 1000 + put),
            # The opening makes the kernel enlarge the socket's buffer, so that the flood fits into it.
            ("half a MiB of frames without a meaning",
             HELLO + nothing * (16 * MIB // 9) + frame(PING, 0, 0, b"was read"),
             nothing * (MIB // 18) + call(1, message(put_request(b"a", b"1"))))):
        with Cluster(nodes=1) as c:
            c.start()
            assert overtakes(c[1], opening, flood), f"another client has waited for {what}"


def test_connections_that_come_together_are_all_served():
    with Cluster(nodes=1) as c:
        c.start()
        c[1].pause()
        together = []
        for _ in range(300):
            s = socket.create_connection(("127.0.0.1", c[1].client_port), timeout=PATIENCE)
            s.sendall(b"GET /health HTTP/1.1\r\nHost:\r\n\r\n")
            together.append(s)
        c[1].resume()
        for s in together:
            assert s.recv(4096).startswith(b"HTTP/1.1 200")
            s.close()


def test_calls_that_ended_cost_little():
    with Cluster(nodes=1) as c:
        c.start()
        before = c[1].memory()[0]
        idle = []
        streams = range(1, 2001, 2)
        for _ in range(50):
            s = Caller(c[1].client_port)
            s.socket.sendall(b"".join(frame(HEADERS, END_HEADERS, i, headers(RANGE)) for i in streams))
            s.ping()  # all are open
            s.socket.sendall(b"".join(frame(DATA, END_STREAM, i) for i in streams))
            ended = 0
            while ended < len(streams):
                kind, flags, _ = s.frame()
                ended += kind == HEADERS and flags & END_STREAM
            idle.append(s)
        took = (c[1].memory()[0] - before) / len(idle)
        print(f"    {took / 1024:.0f} KiB a connection")
        assert took < 215 * 1024 or os.environ.get("BUILD") == "asan"
        for s in idle:
            s.socket.close()
