#!/usr/bin/env python3
# run-tests: long, but also in asan-test
"""Clients that take and do not give: what they may cost a node is bounded, and the others go on."""

import os
import socket
import statistics
import threading
import time

from raw_grpc import (DATA, END_HEADERS, END_STREAM, HEADERS, HELLO, OPEN_WINDOWS, PING, RST_STREAM,
                      Caller, call, frame, headers, message, put_request, range_request)
from synod_cluster import PATIENCE, Cluster, run_cases

MIB = 1024 * 1024
BUDGET = 96 * MIB
LIMITS = {"clients_bytes_max": BUDGET, "response_bytes_max": 64 * MIB}
# Beside the budget: one answer in the making, and what malloc keeps; the sanitizer keeps much more.
SLACK = (512 if os.environ.get("BUILD") == "asan" else 48) * MIB
RANGE = "/etcdserverpb.KV/Range"


class Bystander(threading.Thread):
    """Puts at fixed moments; a put counts from the moment it was due, so that nothing is hidden by
    waiting for the one before."""

    def __init__(self, node, seconds, interval=0.05):
        super().__init__(daemon=True)
        self.caller = Caller(node.client_port)
        self.count = int(seconds / interval)
        self.interval = interval
        self.latencies = []
        self.start()

    def run(self):
        began = time.monotonic()
        for i in range(self.count):
            due = began + i * self.interval
            time.sleep(max(0, due - time.monotonic()))
            self.caller.call(put_request(b"bystander", b"%d" % i))
            self.latencies.append(time.monotonic() - due)
        self.caller.socket.close()

    def median(self):
        self.join(PATIENCE)
        assert len(self.latencies) == self.count, "the bystander was not served to the end"
        return statistics.median(self.latencies)


def test_clients_that_read_nothing_cost_bounded_memory_and_nobody_waits():
    with Cluster(nodes=1, sections={"limits": LIMITS}) as c:
        c.start()
        for i in range(40):
            c.put(f"big/{i:02}", b"x" * (128 * 1024))
        with Caller(c[1].client_port) as reader:  # the answer was in memory once
            reader.socket.sendall(OPEN_WINDOWS)
            reader.call(range_request(b"big/", b"big0"), RANGE)
        calm = Bystander(c[1], 3).median()
        before = c[1].memory()[0]
        bystander = Bystander(c[1], 8)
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
        median = bystander.median()
        most = c[1].memory()[1] - before
        print(f"    median {calm * 1000:.1f} ms alone, {median * 1000:.1f} ms beside; "
              f"{most / MIB:.0f} MiB more")
        assert most < BUDGET + SLACK
        assert median < 10 * calm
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
        with socket.create_connection(address, timeout=PATIENCE) as late:
            assert late.recv(1) == b"", "there was no room for this one"
        c.start(2)
        for s in busy:
            while s.frame()[0] != HEADERS:  # the answer; else ConnectionError
                pass
            s.socket.close()
        for s in idle:
            s.close()


def calls_beside(node, data, last):
    """How many calls of another client are answered before the node has read all of `data`, which
    makes it say `last` at its end."""
    ended = threading.Event()

    def flood():
        with socket.create_connection(("127.0.0.1", node.client_port), timeout=PATIENCE) as s:
            threading.Thread(target=s.sendall, args=[data], daemon=True).start()
            end = b""
            while last not in end:
                more = s.recv(1024 * 1024)
                assert more, "closed by the server"
                end = end[-len(last):] + more
        ended.set()

    count = 0
    with Caller(node.client_port) as bystander:
        flooding = threading.Thread(target=flood, daemon=True)
        flooding.start()
        while flooding.is_alive():
            bystander.ping()
            count += 1
    assert ended.is_set()
    return count


def test_clients_that_send_fast_take_turns_with_others():
    with Cluster(nodes=1) as c:
        c.start()
        ahead = b"HEAD /metrics HTTP/1.1\r\nHost:\r\n"
        beside = calls_beside(c[1], (ahead + b"\r\n") * 6000 + ahead + b"Connection: close\r\n\r\n",
                              b"Connection: close")
        assert beside > 50, f"{beside} calls beside 6000 requests that were sent ahead"
        beside = calls_beside(c[1], HELLO + frame(0x77, 0, 0) * (32 * MIB // 9) +
                              frame(PING, 0, 0, b"was read"), b"was read")
        assert beside > 50, f"{beside} calls beside 32 MiB of frames without a meaning"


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


run_cases(globals())
