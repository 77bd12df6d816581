# run-tests: needs nodes sim
"""What docs/guide/guarantees.md says about writes that time out, on real nodes and in synod-sim."""

import http.client
import json
import os
import socket
import subprocess

import pytest

from console import blocks
from synod_cluster import OK, PATIENCE, REFUSED, ROOT, Cluster, wait_for
from synod_sim import SIM


def shell(script, program, **env):
    """Runs a block of the docs with this program in its path, and returns the output."""
    env = {**os.environ, **env, "PATH": f"{os.path.dirname(program)}:{os.environ['PATH']}"}
    return subprocess.check_output(["bash", "-ec", script], cwd=ROOT, env=env, text=True, timeout=PATIENCE)


def put_old(c, node):
    return c.cli("put", "color", "old", node=node, flags=["--timeout", "500ms"]).returncode


def overwrite_elsewhere_and_heal(c, node, others):
    """Returns the key's value once the node has had the chance to send its put again."""
    c[node].pause()
    c.start(*others)
    wait_for(lambda: c.cli("put", "color", "new", node=others[0]).returncode == OK, "the majority to serve")
    c[node].resume()
    wait_for(lambda: c.cli("put", "other", "1", node=node).returncode == OK, "the node to serve")
    return c.get("color")


def test_a_put_that_timed_out_at_a_lone_leader_does_not_undo_a_newer_one():
    with Cluster(nodes=3) as c:
        c.start()
        node = c.wait_leader()
        others = [i for i in c.ids if i != node]
        c.put("color", "first", node=node)
        c.kill(*others)
        assert put_old(c, node) != OK
        wait_for(lambda: put_old(c, node) == REFUSED, "the leader to step down")
        assert overwrite_elsewhere_and_heal(c, node, others) == "new"


def test_a_minority_of_basic_paxos_refuses_a_put():
    with Cluster(nodes=3, engine="paxos") as c:
        c.start()
        c.put("color", "first", node=1)
        c.kill(2, 3)
        wait_for(lambda: put_old(c, 1) == REFUSED, "a refusal")
        assert overwrite_elsewhere_and_heal(c, 1, [2, 3]) == "new"


def test_a_put_is_sent_to_the_next_leader_for_a_client_that_has_closed_only_its_sending_side():
    with Cluster(nodes=3, sections={"timing": {"request_timeout_ms": 600000}}) as c:
        c.start()
        leader = c.wait_leader()
        follower = c[leader % 3 + 1]
        c.put("a", "first", node=follower.id)
        c[leader].pause()
        body = json.dumps({"key": "YQ==", "value": "Yg=="})
        with socket.create_connection((follower.host, follower.client_port), timeout=PATIENCE) as s:
            s.sendall(f"POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            s.shutdown(socket.SHUT_WR)
            response = http.client.HTTPResponse(s)
            response.begin()
            assert response.status == 200
        assert c.get("a", node=follower.id) == "b"


def test_the_put_of_the_guide_cannot_overwrite_a_newer_value():
    read, write = blocks("docs/guide/guarantees.md", "bash")[0].split("\n", 1)
    with Cluster(nodes=1) as c:
        c.start()
        for _ in ("the key is missing", "it exists"):
            script = f"{read}\n{write}synod put color new\n{write.strip()} || echo $?"
            assert shell(script, c.program, SYNOD_ENDPOINTS=c[1].endpoint).split() == ["OK", "OK", "8"]
            assert c.get("color") == "new"


@pytest.mark.parametrize(
    ("value", "cause"), [("old", "must adopt the value"), ("new", "its own log is more up to date")]
)
def test_only_multipaxos_revives_what_the_old_leader_accepted_alone(value, cause):
    lines = "".join(blocks("docs/learn/more-comparisons.md", "sh")).splitlines()
    (command,) = (line for line in lines if line.endswith(f"# x is {value}"))
    assert cause in shell(command, SIM)
    frame = json.loads(shell(command.replace("--text", ""), SIM).splitlines()[-1])
    assert frame["skipped"] == []
    calls = [(call["op"], call["value"], call["state"]) for call in frame["calls"] if call["key"] == "x"]
    assert calls == [("put", "old", "unknown"), ("put", "new", "ok"), ("get", value, "ok")]
