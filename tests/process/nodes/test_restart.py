"""SIGTERM to one node after the other fails no write, and loses or doubles none (D1, K2)."""

import json
import signal
import subprocess

import pytest

from load import BENCH, check
from raw_grpc import (DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, PING, Caller, call, frame,
                      headers, message, put_request)
from synod_cluster import CALL_TIMEOUT, OK, PATIENCE, STEADY, UNREACHABLE, Cluster, wait_for

PUT = message(put_request(b"a", b"1"))


def roll_under_load(engine, nodes):
    with Cluster(nodes=nodes, engine=engine) as c:
        c.start()
        bench = subprocess.Popen(
            [BENCH, "put", "--endpoints", ",".join(c.endpoints), "--connections", "15", "--clients",
             "60", "--key-space", "100", "--warmup", "0", "--duration", "600s", "-w", "json",
             "--timeout", CALL_TIMEOUT],
            stdout=subprocess.PIPE)

        def revision():
            assert bench.poll() is None, "synod-bench has ended"
            return min(s["header"]["revision"] for s in c.status().values() if s)

        def more_writes():
            goal = revision() + 1000
            wait_for(lambda: revision() > goal, "more writes")

        try:
            c.roll(more_writes)
        finally:
            bench.send_signal(signal.SIGINT)
        report = json.loads(bench.communicate(timeout=PATIENCE)[0])
        assert report["failed"] == 0 and report["moved"] > 0, report
        # The writes of synod-bench carry no session, so a repeated one would count twice.
        assert check(c)[0] == 1 + report["done"], report


def test_three_nodes_roll_under_load(nodes=3):
    for engine in ("raft", "multipaxos", "paxos"):
        roll_under_load(engine, nodes)


@pytest.mark.long
def test_five_nodes_roll_under_load():
    test_three_nodes_roll_under_load(nodes=5)


def test_bench_needs_every_endpoint_at_its_start():
    with Cluster(nodes=1) as c:
        c.start()
        result = subprocess.run([BENCH, "put", "--endpoints", f"{c[1].endpoint},127.0.0.1:1"],
                                capture_output=True, timeout=PATIENCE)
        assert result.returncode == UNREACHABLE and b"127.0.0.1:1:" in result.stderr, result


def test_leader_without_clients_stays_until_another_leads():
    for engine in ("raft", "multipaxos"):
        with Cluster(nodes=3, engine=engine, sections=STEADY) as c:
            c.start()
            old = c[c.wait_leader()]
            assert old.stop() == OK
            assert ") leads" in old.log().split("SIGTERM")[1]


def kinds_until_closed(caller):
    kinds = []
    try:
        while True:
            kinds.append(caller.frame()[0])
    except ConnectionError:
        return kinds


def test_call_that_crosses_the_goaway_is_answered():
    with Cluster(nodes=1) as c:
        c.start()
        with Caller(c[1].client_port) as caller, Caller(c[1].client_port) as slow:
            slow.socket.sendall(frame(HEADERS, END_HEADERS, 1, headers("/etcdserverpb.KV/Put")))
            slow.ping()
            caller.ping()
            c[1].signal(signal.SIGTERM)
            assert [caller.frame()[0], caller.frame()[0]] == [GOAWAY, PING]
            caller.socket.sendall(call(1, PUT) + frame(PING, 1, 0, bytes(8)))
            assert DATA in kinds_until_closed(caller)
            for _ in range(100):  # a closed socket would answer these with a reset
                caller.socket.sendall(frame(PING, 0, 0, bytes(8)))
            # This one never answers the PING. It still learns which calls the node has seen.
            slow.socket.sendall(frame(DATA, END_STREAM, 1, PUT))
            assert kinds_until_closed(slow) == [GOAWAY, PING, HEADERS, DATA, HEADERS, GOAWAY]
        assert c[1].wait() == OK and "timing.grace_ms" not in c[1].log()


def test_half_sent_call_has_the_whole_grace_and_no_more():
    with Cluster(nodes=1, sections={"timing": {"grace_ms": 800}}) as c:
        c.start()
        with Caller(c[1].client_port) as slow:
            slow.socket.sendall(frame(HEADERS, END_HEADERS, 1, headers("/etcdserverpb.KV/Put")))
            slow.ping()
            assert c[1].stop() == OK and "timing.grace_ms" in c[1].log()
