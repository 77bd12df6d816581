"""The answer to a write that was not acknowledged says whether it may have been applied.

etcd's Go client sends a write again that was answered DeadlineExceeded or Canceled while its own
time is not over, and then it is applied twice; so these are never answers.
"""

import re
import shutil
import subprocess

from slow_machine import scaled, within
from synod_cluster import OK, REFUSED, TIMED_OUT, Cluster, Skip, wait_for

UNAVAILABLE = "14"


def begin_put(node, key, timeout):
    """A Put as any gRPC client sends it; timeout: as in the header grpc-timeout."""
    request = b"\x0a" + bytes([len(key)]) + key + b"\x12\x01v"
    command = ["curl", "--silent", "--include", "--http2-prior-knowledge", "--data-binary", "@-",
               "--header", "content-type: application/grpc", "--header", f"grpc-timeout: {timeout}",
               f"http://{node.endpoint}/etcdserverpb.KV/Put"]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    process.stdin.write(b"\0" + len(request).to_bytes(4, "big") + request)
    process.stdin.close()
    return process


def status_of(process):
    """grpc-status and grpc-message of the answer, which has nothing but them."""
    lines = process.stdout.read().decode().splitlines()
    process.wait()
    fields = dict(line.split(": ", 1) for line in lines if ": " in line)
    return fields.get("grpc-status"), fields.get("grpc-message")


@scaled
def time_out(engine, scale):
    if not shutil.which("curl"):
        raise Skip("needs curl")
    timing = {"election_ms": 1000 * scale, "request_timeout_ms": 2000 * scale}
    with Cluster(nodes=3, engine=engine, sections={"timing": timing}) as c:
        c.start()
        c.put("before", "1")
        # The node must have the calls before it misses the others, which takes an election timeout.
        # That leaves half a second beyond the two for which the calls wait.
        with within(2.5 * scale):
            node = 1 if engine == "paxos" else c.wait_leader()
            for i in c.ids:
                if i != node:
                    c[i].pause()
            # The client's deadline is a little before the server's own, and after it.
            calls = [begin_put(c[node], b"a", f"{1900 * scale}m"), begin_put(c[node], b"b", f"{9 * scale}S")]
            with within(0.5 * scale):
                result = c.cli("put", "c", "v", node=node, flags=["--timeout", f"{500 * scale}ms"])
                assert result.returncode == TIMED_OUT and b"outcome is unknown" in result.stderr, result
            for call in calls:
                answer = status_of(call)
                assert answer == (UNAVAILABLE, "etcdserver: request timed out"), answer


def test_raft_time_out_is_unavailable():
    time_out("raft")


def test_multipaxos_time_out_is_unavailable():
    time_out("multipaxos")


def test_paxos_time_out_is_unavailable():
    time_out("paxos")


def test_what_was_never_handed_on_is_not_unknown():
    """K3: a node without a leader knows that it did nothing, also at the very end of a call."""
    with Cluster(nodes=3, sections={"timing": {"election_ms": 300}}) as c:
        c.start()
        c.kill(2, 3)

        def put():
            return c.cli("put", "a", "1", node=1, flags=["--timeout", "200ms"])
        def answered_put():
            """A command that has got no answer cannot know."""
            result = put()
            assert result.returncode != OK, result
            return None if re.search(b"no (answer|connection)", result.stderr) else result

        wait_for(lambda: b"no leader" in put().stderr, "the node to know that nobody leads")
        for _ in range(10):
            result = wait_for(answered_put, "an answer within the timeout")
            assert result.returncode == REFUSED, result
            assert b"nothing was done" in result.stderr and b"unknown" not in result.stderr, result
        wait_for(lambda: "no quorum: 1 of 3 nodes here" in c[1].log(), "the log to say why")
        c[1].says("lost the connection to node 2")
        assert "leads, term" in c[1].log()


def test_done_but_the_answer_is_too_large():
    """The write is there, so "the server said no" would be wrong."""
    with Cluster(nodes=1, sections={"limits": {"response_bytes_max": 1024}}) as c:
        c.start()
        c.put("large", "x" * 2000)
        result = c.cli("txn", stdin="\nput a 1\nget large\n\n\n")
        assert result.returncode == TIMED_OUT and b"have been applied" in result.stderr, result
        assert b"unknown" not in result.stderr, result
        assert c.get("a") == "1"
