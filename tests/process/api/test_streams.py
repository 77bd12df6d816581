# run-tests: sanitized
"""Streams on real sockets: clients that do not read, a node that stops, a cluster without quorum."""

from raw_grpc import (DATA, END_HEADERS, END_STREAM, HEADERS, OPEN_WINDOWS, RST_STREAM, Caller, frame,
                      headers, message, put_request)
from slow_machine import scaled, within
from synod_cluster import Cluster, synod, wait_for

MB = 1000 * 1000
HAS_LEADER = b"\0\x09hasleader\x04true"


def watch(node, metadata=b""):
    """A connection with a watcher of the key "a"."""
    c = Caller(node.client_port)
    c.socket.sendall(OPEN_WINDOWS +
                     frame(HEADERS, END_HEADERS, 1, headers("/etcdserverpb.Watch/Watch") + metadata))
    while c.frame()[0] != HEADERS:  # some clients send nothing before
        pass
    c.socket.sendall(frame(DATA, 0, 1, message(b"\x0a\x03\x0a\x01a")))
    assert answer(c)
    return c


def answer(c):
    """The bytes of the stream's next frame; None at its end."""
    while True:
        kind, _, stream = c.frame()
        if stream == 1:
            return c.payload if kind == DATA else None


def test_clients_that_do_not_read_stay_connected_and_hold_up_no_stop():
    limits = {"clients_bytes_max": "4MiB", "response_bytes_max": "2MiB"}
    with Cluster(nodes=1, sections={"limits": limits}) as c:
        c.start()
        deaf = [watch(c[1]) for _ in range(20)]
        for _ in range(12):
            c.put("a", b"\xfe" * MB)
        wait_for(lambda: c[1].metric("etcd_debugging_mvcc_slow_watcher_total") == 20, "full sockets")
        assert c[1].metric("synod_connections_greedy_total") == 0
        got = 0
        while got < 12 * MB:
            got += answer(deaf[0]).count(b"\xfe")
        assert c[1].stop() == 0
        assert "grace_ms has elapsed" not in c[1].log()
        while answer(deaf[0]) is not None:
            pass


def test_streams_broken_off_inside_a_message_leave_nothing():
    """With these limits, what one left behind would refuse the next."""
    with Cluster(nodes=1, sections={"limits": {"watchers_max": 1, "node_streams_max": 1}}) as c:
        c.start()
        cut = message(put_request(b"cut", b"off"))[:-5]  # the key alone would be a good request
        for end in (frame(DATA, END_STREAM, 1), frame(RST_STREAM, 0, 1, bytes(4)), None):
            with watch(c[1]) as watcher, Caller(c[1].client_port) as writer:
                assert c[1].metric("etcd_debugging_mvcc_watcher_total") == 1
                writer.socket.sendall(frame(HEADERS, END_HEADERS, 1, headers("/etcdserverpb.KV/Put")))
                for caller in (writer, watcher):
                    caller.socket.sendall(frame(DATA, 0, 1, cut) + (end or b""))
                    caller.ping()
                    if not end:
                        caller.socket.close()
                wait_for(lambda: c[1].metric("etcd_debugging_mvcc_watcher_total") == 0, "its end")
        c.put("a", "1")
        assert c.get("cut") is None


@scaled
def test_hasleader_outlasts_changes_of_the_engine_but_not_the_quorum(scale):
    with Cluster(nodes=3, sections={"timing": {"election_ms": 500 * scale}}) as c:
        c.start()
        with within(0.5 * scale):  # after an election timeout without a leader, such a call is refused
            w = watch(c[1], HAS_LEADER)
            for engine in ("multipaxos", "paxos"):
                assert synod("cluster", "engine", engine, "--endpoints", c[1].endpoint).returncode == 0
                c.put("a", engine)
                assert engine.encode() in answer(w)
            watch(c[1], HAS_LEADER)  # Basic Paxos has no leader: a quorum counts
        c.kill(2, 3)
        assert answer(w) is None
