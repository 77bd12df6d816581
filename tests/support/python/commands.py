"""Commands as an operator gives them, and a way to step in between a command and its node."""

import json
import os
import re
import select
import shlex
import socket
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from slow_machine import rerun_if_slow, unless_stalled
from synod_cluster import CALL_TIMEOUT, OK, PATIENCE, SYNOD, Node, free_ports, synod, wait_for

LATE_S = 0.1  # CLIENT_LATE_US: a command waits this long after its timeout to hear that nothing was done.


def said(result, code, *words):
    """The command ended with this code, and with one line that has all the words."""
    line = (result.stdout + result.stderr).decode()
    assert result.returncode == code and line.count("\n") == 1, result
    assert all(word in line for word in words), result
    return line


def fails_with(command, code, *words):
    """For a command that must fail with this code and all the words, and that has a short --timeout. A stall
    may use that up first, so a measured one earns a rerun. None excuses a success. Gives the result."""
    def attempt(_scale):
        with unless_stalled(LATE_S / 2, disk=True):
            result = command()
            assert result.returncode == OK or ended_with(result, code, words), result
        assert result.returncode != OK, result
        return result
    return rerun_if_slow(f"a command that must fail with {words}", attempt)


def ended_with(result, code, words):
    return result.returncode == code and all(word in (result.stdout + result.stderr).decode() for word in words)


def wait_refusal(command, code, *words):
    """Polls with command() until a node has noticed something, such as a dead peer, and the command fails
    with this code and all the words. It must never succeed. Gives the last result."""
    results = []

    def fails_so():
        results.append(result := command())
        assert result.returncode != OK, result
        return ended_with(result, code, words)
    try:
        wait_for(fails_so, f"exit code {code} with {words}")
    except AssertionError:
        print("the last result:", *results[-1:])
        raise
    return results[-1]


def etcdctl(cluster, *args, stdin="", code=0, node=None):
    """Output of a command at all endpoints, or at one node's; `code` is what it must exit with."""
    endpoints = cluster.endpoints if node is None else [cluster[node].endpoint]
    flags = ["--endpoints", ",".join(endpoints), "--dial-timeout", CALL_TIMEOUT, "--command-timeout", CALL_TIMEOUT]
    r = subprocess.run(["etcdctl", *flags, *args], input=stdin.encode(),
                       capture_output=True, timeout=60, env=dict(os.environ, ETCDCTL_API="3"))
    assert r.returncode == code, (args, r.returncode, r.stdout[:500], r.stderr[:500])
    return r.stdout.decode() if code == 0 else r.stderr.decode()


def log_stores():
    """The name of every store that can hold a log on disk."""
    with tempfile.TemporaryDirectory() as folder:
        refusal = synod("cluster", "up", "--store", "?", "--dir", folder).stderr.decode()
    return refusal.split("choose one of ")[1].splitlines()[0].split(", ")


def curl(node, path, token="", **body):
    """The answer of a call in JSON."""
    return json.loads(subprocess.check_output(["curl", "-s", f"{node.endpoint}/v3/{path}", "-H",
                                               f"Authorization: {token}", "-d", json.dumps(body)]))


def member(c, *words, at=None, timeout="20s"):
    """`synod member WORDS` at this endpoint, or at all nodes that run."""
    endpoints = at or ",".join(c[i].endpoint for i in c.running())
    return synod("member", *words, "--endpoints", endpoints, "--timeout", timeout)


def when_ready(command):
    """The result of command(), a change of members that is safe. A cluster refuses it, and changes
    nothing, while a slow member does not count as ready; then it is repeated."""
    def judged():
        result = command()
        return None if re.search(b"would (lose its quorum|survive fewer)", result.stderr) else result
    return wait_for(judged, "enough members to be ready for the change")


def done(c, *words, **more):
    """`synod member WORDS`, which must succeed; gives its JSON."""
    return json.loads(said(when_ready(lambda: member(c, *words, "-w", "json", **more)), OK))


class Newcomer(Node):
    """A machine for a later member. Its file has the cluster's settings, and does not list it."""

    def __init__(self, c):
        taken = {port for n in c.nodes.values() for port in (n.peer_port, n.client_port)}
        ports = [port for port in free_ports(len(taken) + 2) if port not in taken]
        super().__init__(c, max(c.ids) + 1, *ports[:2])
        self.peer = f"{self.host}:{self.peer_port}"
        self.addresses = ["--peer", self.peer, "--client", self.endpoint]
        # Until invite(), as after `etcdctl member add`.
        peers = ",".join(f"{c[i].host}:{c[i].peer_port}" for i in c.running())
        self.command = ["serve", "--join", peers, "--name", self.name, *self.addresses]
        c.nodes[self.id] = self

    def invite(self, *words):
        answer = done(self.cluster, *(words or ["add"]), *self.addresses)
        assert answer["configuration"]["member"] == self.id, answer
        self.command = shlex.split(answer["command"])[1:]
        return self

    def start(self):
        self.spawn([SYNOD, *self.command, "--config", self.cluster.config_path, "--data-dir", self.data_dir])


def wait_members(c, voters, observers=()):
    """Until each of these nodes knows exactly these members, and sees all of them ready."""
    wanted = {i: (i in voters, True) for i in [*voters, *observers]}

    def agrees(node):
        assert node.running(), f"{node.name} has ended"
        answer = json.loads(member(c, "list", "-w", "json", at=node.endpoint).stdout or "{}")
        return wanted == {m["id"]: ("suffrage" not in m, "ready" in m)
                          for m in answer.get("members", [])}
    wait_for(lambda: all(agrees(c[i]) for i in wanted), f"voters {voters}, observers {observers}")


@contextmanager
def intercept(command):
    """Starts command(endpoint) with an endpoint of this test; gives connection and future."""
    with ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE)
        future = pool.submit(command, f"127.0.0.1:{server.getsockname()[1]}")
        with server.accept()[0] as client:
            yield client, future


def relay(client, node, word, before=None, lose_answer=False):
    """Joins the client to the node. Calls before() ahead of the first request with this word, or
    hangs up at the first answer with it."""
    with socket.create_connection(("127.0.0.1", node.client_port)) as server:
        while True:
            source = select.select([client, server], [], [], PATIENCE)[0][0]
            try:
                data = source.recv(65536)
                if not data or (source is server and lose_answer and word in data):
                    return
                if source is client and word in data and before:
                    before()
                    before = None
                (server if source is client else client).sendall(data)
            except ConnectionError:
                return


def text_of(result):
    return (result.stdout + result.stderr).decode()


def refused(c, words, code, text):
    result = synod("cluster", *words.split(), "--dir", c.dir)
    assert result.returncode == code, result
    assert text in result.stderr.decode(), result
