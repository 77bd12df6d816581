"""A gRPC client that begins many transactions at once, each of which writes and reads.

burst = Burst(node, [put_and(get(b"a", b"b", limit=100))] * 1000, reads=True)
while not burst.done():
    burst.pump()

Like Go's client, it obeys flow control, and renews its own window of 64 KiB behind the requests that it has sent.
"""

import collections
import socket
import struct

from raw_grpc import (
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    HELLO,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
    frame,
    headers,
    message,
)
from synod_cluster import PATIENCE

ACK = 1
INITIAL_WINDOW_SIZE = 4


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
        self.output = bytearray(HELLO + frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, reads << 30)))
        self.unsent = {2 * i + 1: message(request) for i, request in enumerate(requests)}
        for stream in self.unsent:
            self.output += frame(HEADERS, END_HEADERS, stream, headers("/etcdserverpb.KV/Txn"))
        self.input = b""
        self.credit = collections.Counter({0: 65535})  # The window of a stream is this much more than the initial one.
        self.initial_window = 65535
        self.count = len(requests)
        self.received = 0
        self.ended = set()
        self.answered = set()  # The streams that have got a part of a response.
        self.closed = False

    def close(self):
        self.socket.close()

    def done(self):
        return self.closed or len(self.ended) == self.count

    def pump(self):
        """Sends and receives what it can without waiting."""
        self.queue_requests()
        try:
            self.receive()
            del self.output[: self.socket.send(self.output)]
        except BlockingIOError:
            pass
        except OSError:
            self.closed = True

    def queue_requests(self):
        for stream in list(self.unsent):
            rest = self.unsent[stream]
            while (size := min(len(rest), 16384, self.credit[0], self.initial_window + self.credit[stream])) > 0:
                self.output += frame(DATA, END_STREAM * (size == len(rest)), stream, rest[:size])
                self.credit.subtract({0: size, stream: size})
                self.unsent[stream] = rest = rest[size:]
            if not rest:
                del self.unsent[stream]
            if self.credit[0] == 0:
                return

    def receive(self):
        try:
            more = self.socket.recv(1 << 22)
        except BlockingIOError:
            return
        self.closed = not more
        data, at, before = self.input + more, 0, self.received
        while len(data) >= (end := at + 9 + int.from_bytes(data[at : at + 3])):
            kind, flags, stream = struct.unpack_from(">BBI", data, at + 3)
            if kind == DATA:
                self.answered.add(stream)
                self.received += end - at - 9
            elif kind == WINDOW_UPDATE:
                self.credit[stream] += int.from_bytes(data[at + 9 : end])
            elif kind == SETTINGS and not flags & ACK:
                settings = dict(struct.iter_unpack(">HI", data[at + 9 : end]))
                self.initial_window = settings.get(INITIAL_WINDOW_SIZE, self.initial_window)
                self.output += frame(SETTINGS, ACK, 0)
            elif kind == RST_STREAM or (kind == HEADERS and flags & END_STREAM):
                self.ended.add(stream)
                self.unsent.pop(stream, None)
            at = end
        self.input = data[at:]
        if self.received > before:
            self.output += frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", self.received - before))
