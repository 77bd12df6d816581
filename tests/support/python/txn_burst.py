"""A gRPC client that begins many transactions at once, each of which writes and reads.

burst = Burst(node, [put_and(get(b"a", b"b", limit=100))] * 1000, reads=True)
while not burst.done():
    burst.pump()

It obeys the connection's window, and its requests fit into that of a stream.
"""

import collections
import socket
import struct

from raw_grpc import (
    DATA,
    END_STREAM,
    HEADERS,
    HELLO,
    OPEN_WINDOWS,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
    call,
    frame,
    message,
)
from synod_cluster import PATIENCE


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, data):
    return varint(number << 3 | 2) + varint(len(data)) + data


def get(key, end=b"", limit=0):
    return field(1, field(1, key) + field(2, end) + b"\x18" + varint(limit))


def put_and(*gets, value=b""):
    return b"".join(field(2, op) for op in [field(2, field(1, b"counter") + field(2, value)), *gets])


class Burst:
    def __init__(self, node, requests, reads):
        self.socket = socket.create_connection((node.host, node.client_port), PATIENCE)
        self.socket.setblocking(False)
        self.unsent = collections.deque(enumerate(requests))
        self.output = bytearray(HELLO + (OPEN_WINDOWS if reads else frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 0))))
        self.input = b""
        self.window = 65535
        self.count = len(requests)
        self.ended = self.received = 0
        self.answered = set()  # The streams that have got a part of a response.
        self.closed = False

    def close(self):
        self.socket.close()

    def done(self):
        return self.closed or self.ended == self.count

    def pump(self):
        """Sends and receives what it can without waiting."""
        while self.unsent and len(body := message(self.unsent[0][1])) <= self.window:
            self.window -= len(body)
            self.output += call(2 * self.unsent.popleft()[0] + 1, body, "/etcdserverpb.KV/Txn")
        try:
            self.receive()
            del self.output[: self.socket.send(self.output)]
        except BlockingIOError:
            pass
        except OSError:
            self.closed = True

    def receive(self):
        try:
            more = self.socket.recv(1 << 22)
        except BlockingIOError:
            return
        self.closed = not more
        data, at = self.input + more, 0
        while len(data) >= (end := at + 9 + int.from_bytes(data[at : at + 3])):
            kind, flags, stream = struct.unpack_from(">BBI", data, at + 3)
            if kind == DATA:
                self.answered.add(stream)
                self.received += end - at - 9
            elif kind == WINDOW_UPDATE and stream == 0:
                self.window += int.from_bytes(data[at + 9 : end])
            elif kind == RST_STREAM or (kind == HEADERS and flags & END_STREAM):
                self.ended += 1
            at = end
        self.input = data[at:]
