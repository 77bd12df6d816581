"""Anybody who reaches the port of the peers can connect to it: whatever he says or announces, and
however often, the nodes go on, their peers get in, and their memory stays."""

import os
import socket
import ssl
import struct
import tempfile
import threading
import time

from load import Load
from synod_cluster import PATIENCE, Cluster

MIB = 1024 * 1024

# A key that is no node's. Names and dates in a certificate say nothing.
KEY = """-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEIJlvtsbHYStuV/u3GdJDBLIihYoogYfYf2L4yCrpHRpr
-----END PRIVATE KEY-----
-----BEGIN CERTIFICATE-----
MIIBFDCBx6ADAgECAhREC9IhCP3D/znzJthcRjg4p044ATAFBgMrZXAwADAeFw0y
NjEyMTcxNjM4MzBaFw0yNjEyMTgxNjM4MzBaMAAwKjAFBgMrZXADIQBXfYnmO9KZ
jQ8xlNOLbm+kjigf2o8x7jTlERSEUy2SXaNTMFEwHQYDVR0OBBYEFDhrj7Kz9iR5
N4eMDDs+iXGz12G9MB8GA1UdIwQYMBaAFDhrj7Kz9iR5N4eMDDs+iXGz12G9MA8G
A1UdEwEB/wQFMAMBAf8wBQYDK2VwA0EAjyAktbUkrE6LxRYKsAisOP+/6Xwgf2YZ
KCxP1luqZIywIZok0nYoY3XOmXWvlOZbPBFbdBlDZC+55/2M/OQPCg==
-----END CERTIFICATE-----
"""


def context(role):
    c = ssl.SSLContext(role)
    c.check_hostname = False
    c.verify_mode = ssl.CERT_NONE
    with tempfile.NamedTemporaryFile("w") as f:
        f.write(KEY)
        f.flush()
        c.load_cert_chain(f.name)
    return c


DIALLING = context(ssl.PROTOCOL_TLS_CLIENT)
ACCEPTING = context(ssl.PROTOCOL_TLS_SERVER)


def dial(port):
    """From an address that no node has."""
    return socket.create_connection(("127.0.0.1", port), timeout=PATIENCE,
                                    source_address=("127.0.0.9", 0))


def say(port, data, tls):
    """Sends, then reads until the node closes or is silent."""
    try:
        with dial(port) as s:
            if tls:
                s = DIALLING.wrap_socket(s)
            s.sendall(data)
            s.settimeout(0.1)
            while s.recv(65536):
                pass
    except OSError:
        pass  # silent, or closed in our face: both legal


def frame(body, size=None):
    return struct.pack("<I", len(body) if size is None else size) + body


def hello_of(node, others_port):
    """What a node says to the peer that it dials on others_port: its hello, as a frame."""
    with socket.create_server(("127.0.0.1", others_port)) as listener:
        node.start()
        with ACCEPTING.wrap_socket(listener.accept()[0], server_side=True) as s:
            data = b""
            while len(data) < 4 or len(data) < 4 + struct.unpack("<I", data[:4])[0]:
                data += s.recv(65536)
            return data


def garbage(hello):
    """Pairs: the bytes, and whether they are said in TLS."""
    noise = os.urandom(20000)
    yield noise, False
    yield b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", False
    yield b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + noise[:500], False  # a first message
    yield hello, False
    yield noise, True
    yield b"\xff\xff\xff\xff" + noise, True
    yield frame(b""), True
    yield frame(noise[:200]), True
    yield hello[:-1], True
    yield hello[:-1] + bytes([hello[-1] ^ 1]), True
    yield hello + noise, True
    yield hello + frame(noise[:2000]), True
    yield hello + frame(b""), True
    yield hello + hello, True
    yield hello + frame(noise, size=7 * MIB), True  # never complete


def test_garbage_on_the_peer_port_harms_nobody():
    with Cluster(nodes=3, sections={"timing": {"election_ms": 300}}) as c:
        hello = hello_of(c[2], c[1].peer_port)
        c.start(1, 3)
        load = Load(c, rate=500)
        load.wait(100)
        pids = [c[i].pid for i in c.ids]
        for i in c.ids:
            for data, tls in garbage(hello):
                say(c[i].peer_port, data, tls)
        load.wait(100)
        assert c.running() == c.ids and pids == [c[i].pid for i in c.ids]
        assert not any(" ERROR " in n.log() for n in c.nodes.values())
        assert "127.0.0.9" in c[1].log() and "does not speak TLS" in c[1].log()
        load.stop()
        c.wait_equal()


def forged():
    """As from node 2 to node 1 (proto/peer.proto): gossip of Raft that has seen 2^60 log writes of
    the receiver, who would find its own log too old."""
    far = b"\x80" * 8 + b"\x10"  # 2^60
    body = b"\x08\x42\x10\x03\x18\x02\x20\x01\x28" + far + b"\x30" + far + b"\xf0\x01" + far
    return frame(struct.pack("<I", len(body)) + body)


def test_words_in_the_name_of_a_member_do_nothing():
    with Cluster(nodes=3) as c:
        hello = hello_of(c[2], c[1].peer_port)
        c.kill(2)
        c[1].start()
        end = threading.Event()
        welcome = threading.Event()

        def pose():
            """As node 2, with another key, also in the moment in which the cluster begins."""
            while not end.is_set():
                try:
                    with DIALLING.wrap_socket(dial(c[1].peer_port)) as s:
                        s.sendall(hello)
                        if s.recv(5)[4:] == b"\1":
                            welcome.set()
                        while not end.wait(0.001):
                            s.sendall(forged())
                except OSError:
                    pass  # refused, or the real one has come

        posing = threading.Thread(target=pose, daemon=True)
        posing.start()
        try:
            assert welcome.wait(PATIENCE), "nobody has a key yet, so any is good"
            c.start(2, 3)
            c.put("a", "1")
        finally:
            end.set()
            posing.join()
        say(c[1].peer_port, hello + forged(), True)
        lines = c[1].log().count("127.0.0.9")
        began = time.monotonic()
        for i in range(40):  # each has another reason to be refused
            say(c[1].peer_port, hello.replace(b"test", b"%04d" % i) + forged(), True)
        lines = c[1].log().count("127.0.0.9") - lines
        assert lines <= 2 + time.monotonic() - began, f"{lines} lines in the log"
        assert c.running() == c.ids
        c.restart()  # a log that was found too old would not be opened again
        c.put("a", "2")
        c.wait_equal()


def memory(pid):
    with open(f"/proc/{pid}/status", encoding="ascii") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("VmRSS:")) * 1024


def test_flood_of_the_peer_port_takes_little_and_keeps_no_peer_out():
    with Cluster(nodes=3) as c:
        c.start()
        port = c[1].peer_port
        before = memory(c[1].pid)
        held = []
        for i in range(250):
            s = dial(port)
            held.append(s)
            try:
                s = DIALLING.wrap_socket(s)
                held.append(s)
                # The largest hello there may be: the node has to wait for it.
                s.sendall(frame(b"x", size=6000 if i % 2 else 8 * MIB))
            except OSError:
                pass  # closed in our face
        took = memory(c[1].pid) - before
        limit = (192 if os.environ.get("BUILD") == "asan" else 12) * MIB  # it keeps what is freed
        assert took < limit, f"250 connections took {took / MIB:.1f} MiB"
        end = threading.Event()

        def flood():
            while not end.is_set():
                held.append(dial(port))
                held.append(dial(port))
                held[-1].sendall(b"\x16\x03\x01\x00\x80\x01\x00\x00\x7c\x03\x03")
                while len(held) > 200:
                    held.pop(0).close()

        flooding = threading.Thread(target=flood, daemon=True)
        flooding.start()
        try:
            c.restart(2, 3)
            c.put("a", "1", node=1)
            c.wait_equal()
        finally:
            end.set()
            flooding.join()
        for s in held:
            s.close()
