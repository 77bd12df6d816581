"""The JSON gateway over HTTP/2, where many requests share one connection."""

import base64
import json
import struct

import pytest

from raw_grpc import (
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    OPEN_WINDOWS,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
    Caller,
    frame,
)
from synod_cluster import Cluster, wait_for

PUT = b'{"key": "YQ==", "value": "MQ=="}'
WATCH = b'{"create_request": {"key": "Yg=="}}'
INITIAL_WINDOW_SIZE = 4


def head(stream, path, *more):
    fields = [(":method", "POST"), (":scheme", "http"), (":path", path), (":authority", "127.0.0.1"), *more]
    block = b"".join(bytes([0, len(n)]) + n.encode() + bytes([len(v)]) + v.encode() for n, v in fields)
    return frame(HEADERS, END_HEADERS, stream, block)


def post(stream, path, body, *more):
    return head(stream, path, *more) + frame(DATA, END_STREAM, stream, body)


def next_line(s, stream):
    """Reads until the stream has sent a line or has ended, and skips what other streams send."""
    text = b""
    while not text.endswith(b"\n"):
        kind, flags, of = s.frame()
        text += s.payload if (kind, of) == (DATA, stream) else b""
        if of == stream and (kind == RST_STREAM or flags & END_STREAM):
            break
    return text


@pytest.fixture(name="c")
def one_node():
    with Cluster(nodes=1) as c:
        c.start()
        yield c


def test_a_body_of_another_length_than_announced_has_no_effect(c):
    with Caller(c[1].client_port) as s:
        for stream, length in (1, len(PUT) - 1), (3, len(PUT) + 1), (5, "many"):
            s.socket.sendall(post(stream, "/v3/kv/put", PUT, ("content-length", str(length))))
            assert b"revision" not in next_line(s, stream)
        s.socket.sendall(post(7, "/v3/kv/put", PUT, ("content-length", str(len(PUT)))))
        assert json.loads(next_line(s, 7))["header"]["revision"] == "2"


def test_a_client_that_expects_100_continue_gets_it(c):
    with Caller(c[1].client_port) as s:
        s.socket.sendall(head(1, "/v3/kv/put", ("expect", "100-Continue")))
        while (interim := s.frame())[2] != 1:
            pass
        assert interim == (HEADERS, END_HEADERS, 1)
        s.socket.sendall(frame(DATA, END_STREAM, 1, PUT))
        assert b"revision" in next_line(s, 1)


def test_watches_that_are_not_read_cost_little_and_hold_up_no_other_stream(c):
    streams, value = range(1, 400, 2), b"v" * 1000000
    with Caller(c[1].client_port) as s:
        s.socket.sendall(OPEN_WINDOWS + frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, 1000)))
        s.socket.sendall(b"".join(post(i, "/v3/watch", WATCH) for i in streams))
        wait_for(lambda: c[1].metric("etcd_debugging_mvcc_watcher_total") == len(streams), "the watchers")
        begun = set()
        c.put("b", value)
        while len(begun) < len(streams):
            kind, _, stream = s.frame()
            begun |= {stream} if kind == DATA and b"events" in s.payload else set()
        s.socket.sendall(post(401, "/v3/kv/put", PUT))
        assert b"revision" in next_line(s, 401)
        assert c[1].metric("synod_clients_bytes") < len(streams) * len(value) / 10
        s.socket.sendall(frame(WINDOW_UPDATE, 0, 1, struct.pack(">I", 2 * len(value))))
        assert base64.b64encode(value)[2000:] in next_line(s, 1)


def test_a_node_that_stops_tells_an_open_watch(c):
    with Caller(c[1].client_port) as s:
        s.socket.sendall(post(1, "/v3/watch", WATCH))
        assert b"created" in next_line(s, 1)
        c[1].process.terminate()
        assert json.loads(next_line(s, 1))["error"]["code"] == 14
    assert c[1].wait() == 0
