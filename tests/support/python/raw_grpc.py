"""Frames of HTTP/2 and messages of gRPC by hand, for what no decent client sends.

    with Caller(port) as c:
        c.call(put_request(b"a", b"1"))              # answered
        c.socket.sendall(call(99, message(b"")))     # or whatever
"""

import socket
import struct

from synod_cluster import PATIENCE

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
CONTINUATION = 9
END_STREAM, END_HEADERS = 1, 4


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def headers(path):
    fields = ((":method", "POST"), (":scheme", "http"), (":path", path), (":authority", "x"),
              ("content-type", "application/grpc"), ("te", "trailers"))
    return b"".join(b"\0" + bytes([len(n)]) + n.encode() + bytes([len(v)]) + v.encode()
                    for n, v in fields)


def call(stream, body, path="/etcdserverpb.KV/Put"):
    starts = range(0, max(len(body), 1), 16384)
    return frame(HEADERS, END_HEADERS, stream, headers(path)) + b"".join(
        frame(DATA, END_STREAM * (i == starts[-1]), stream, body[i:i + 16384]) for i in starts)


def message(body, size=None, compressed=0):
    return struct.pack(">BI", compressed, len(body) if size is None else size) + body


def put_request(key, value):
    return b"\x0a" + bytes([len(key)]) + key + b"\x12" + bytes([len(value)]) + value


# PutRequest and RangeRequest number their first two fields alike.
range_request = put_request

HELLO = PREFACE + frame(SETTINGS, 0, 0)
# The answers of all streams may come at once: 2^31 - 1 bytes.
OPEN_WINDOWS = (frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 2**31 - 1)) +
                frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 2**31 - 1 - 65535)))


class Caller:
    """A connection with one call at a time."""

    def __init__(self, port, source=None):
        self.socket = socket.create_connection(("127.0.0.1", port), PATIENCE, source and (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(HELLO)
        self._stream = -1
        self._buffered = b""
        self.payload = b""
        while self.frame()[:2] != (SETTINGS, 0):
            pass
        self.socket.sendall(frame(SETTINGS, 1, 0))  # now its windows are as large as it said

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def frame(self):
        """The next frame from the server: kind, flags, stream. Its bytes are in `payload`."""
        while True:
            size = int.from_bytes(self._buffered[:3], "big")
            if len(self._buffered) >= 9 + size:
                head = struct.unpack(">BBI", self._buffered[3:9])
                self.payload = self._buffered[9:9 + size]
                self._buffered = self._buffered[9 + size:]
                return head
            more = self.socket.recv(65536)
            if not more:
                raise ConnectionError("closed by the server")
            self._buffered += more

    def call(self, request, path="/etcdserverpb.KV/Put"):
        """Returns when the call has ended, however it did, with the bytes of its answer."""
        answer = []
        self._stream += 2
        self.socket.sendall(call(self._stream, message(request), path))
        while True:
            kind, flags, stream = self.frame()
            if stream == self._stream and kind == DATA:
                answer.append(self.payload)
            if stream == self._stream and (kind == RST_STREAM or
                                           (kind == HEADERS and flags & END_STREAM)):
                return b"".join(answer)

    def ping(self):
        """Returns when the server has seen everything that was sent."""
        self.socket.sendall(frame(PING, 0, 0, b"12345678"))
        while self.frame()[0] != PING:
            pass
