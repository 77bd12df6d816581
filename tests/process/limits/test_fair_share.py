"""A client that fills a limit gives way to others, and neither it nor a stalled log keeps an operator out."""

import base64
import contextlib
import http.client
import json
import os
import re
import subprocess
import time

import pytest

from load import BENCH
from raw_grpc import HEADERS, Caller, call, message, put_request
from synod_cluster import OK, PATIENCE, Cluster, synod, wait_for

GREEDY, POLITE = "127.0.0.1", "127.0.0.2"  # the programs of Synod call from the first, too
WATCH = {"create_request": {"key": "aw=="}}


class Client:
    """Makes each call in JSON on a connection of its own, which stays open."""

    def __init__(self, stack, node, source, user=None):
        self.stack, self.node, self.source, self.headers = stack, node, source, {}
        if user is not None:
            self.headers = {"Authorization": self.ask("auth/authenticate", {"name": user, "password": "pw"})["token"]}

    def send(self, path, *requests):
        connection = http.client.HTTPConnection(self.node.endpoint, timeout=PATIENCE, source_address=(self.source, 0))
        self.stack.callback(connection.close)
        connection.request("POST", f"/v3/{path}", "".join(map(json.dumps, requests)), self.headers)
        return connection

    def ask(self, path, request):
        with contextlib.closing(self.send(path, request)) as connection:
            return json.load(connection.getresponse())

    def watch(self, count=1):
        """Returns the stream, and its first answers as text."""
        stream = self.send("watch", *[WATCH] * count).getresponse()
        return stream, b"".join(stream.readline() for _ in range(count)).decode()


def run(c, *words):
    result = synod(*words, "--endpoints", c[1].endpoint, f"--timeout={PATIENCE:.0f}s")
    assert result.returncode == OK, result.stderr
    return result.stdout.decode()


def enable_auth(c, *users):
    for user in "root", *users:
        run(c, "user", "add", f"{user}:pw")
    run(c, "role", "add", "all")
    run(c, "role", "grant-permission", "all", "readwrite", "", "--prefix", "--all")
    for user in users:
        run(c, "user", "grant-role", user, "all")
    run(c, "auth", "enable")


@pytest.mark.parametrize("limit", ["connections_max", "node_streams_max"])
def test_streams_that_fill_a_limit_give_way_to_another_address_and_keep_no_operator_out(limit):
    with Cluster(nodes=1, sections={"limits": {limit: 8}}) as c, contextlib.ExitStack() as stack:
        c.start()
        greedy, polite = Client(stack, c[1], GREEDY), Client(stack, c[1], POLITE)
        lease = greedy.ask("lease/grant", {"TTL": 100})["ID"]
        streams = [greedy.watch() for _ in range(8)]
        assert all("created" in text for _, text in streams)
        for _ in range(10):
            assert "too many requests" in greedy.watch()[1]
        assert c[1].metric(f'synod_limit_refusals_total{{limit="{limit}"}}') == 10
        assert c[1].ready()
        assert greedy.ask("lease/keepalive", {"ID": lease})["result"]["TTL"] == "100"
        run(c, "snapshot", "save", f"{c.dir}/backup")
        assert re.search(rf"limits.{limit}.* is reached, and {GREEDY} has the most", run(c, "why"))

        assert ["created" in polite.watch()[1] for _ in range(6)] == [True] * 4 + [False] * 2
        assert "too many requests" in greedy.watch()[1]
        assert c[1].metric("synod_streams_displaced_total") == 4
        c.put("k", "1")
        lines = [stream.readline().decode() for stream, _ in streams]
        assert sum("events" in line for line in lines) == 4
        assert sum("was closed to make room" in line for line in lines) == 4


def test_idle_connections_displace_only_those_of_their_own_address():
    with Cluster(nodes=1, sections={"limits": {"connections_max": 8}}) as c, contextlib.ExitStack() as stack:
        c.start()
        polite = stack.enter_context(Caller(c[1].client_port, POLITE))
        for _ in range(30):
            stack.enter_context(Caller(c[1].client_port, GREEDY))
        assert polite.call(put_request(b"a", b"1"))
        assert c[1].metric("synod_connections") <= 8


def test_users_at_one_address_share_the_watchers():
    with Cluster(nodes=1, sections={"limits": {"watchers_max": 20}}) as c, contextlib.ExitStack() as stack:
        c.start()
        enable_auth(c, "ada", "bob")
        ada, bob = (Client(stack, c[1], GREEDY, user) for user in ("ada", "bob"))
        stream, text = ada.watch(21)
        assert text.count("too many requests") == 1
        assert "user ada has the most watchers: 20" in run(c, "why", "--user", "root:pw")
        assert bob.watch(15)[1].count("too many requests") == 5
        for _ in range(10):
            assert "too many requests" in stream.readline().decode()
        assert c[1].metric("etcd_debugging_mvcc_watcher_total") == 20


def test_why_names_the_address_of_a_login_storm():
    with Cluster(nodes=1) as c, contextlib.ExitStack() as stack:
        c.start()
        enable_auth(c)
        storm = Client(stack, c[1], POLITE)

        def named():
            for _ in range(30):
                storm.send("auth/authenticate", {"name": "ada", "password": "pw"})
            return re.search(rf"{POLITE} causes .* throttled", run(c, "why", "--user", "root:pw"))

        wait_for(named, "the address")


@pytest.mark.long
def test_top_and_why_name_the_user_of_a_flood_to_root_alone_and_its_name_stays_text():
    name, shown = "é\x1b[2J<b>", r"user é\x1b[2J<b>"
    with Cluster(nodes=1, sections={"limits": {"calls_max": 20}}) as c, contextlib.ExitStack() as stack:
        c.start()
        enable_auth(c, name, "ada")
        flood = [BENCH, "put", f"--endpoints={c[1].endpoint}", f"--user={name}:pw", "--connections=1", "--duration=1h"]
        process = stack.enter_context(subprocess.Popen(flood, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        stack.callback(process.kill)
        wait_for(lambda: f"{shown} causes" in run(c, "why", "--user", "root:pw"), "the name")
        ada = Client(stack, c[1], GREEDY, "ada")
        for _ in range(20):
            assert "header" in ada.ask("kv/put", {"key": "aw=="})
        assert re.search(r"a user causes.*are refused.*log in as root", run(c, "why"))
        wait_for(lambda: re.search(r"\nn1 +user .*x1b\[2J<b> +\d+% ", run(c, "top", "--user", "root:pw")), "the row")
        assert "<b>" not in run(c, "top", "--user", "ada:pw") + c[1].http("/metrics")[1]


def test_waiting_calls_begin_later_unless_their_clients_have_given_up():
    with Cluster(nodes=2, sections={"limits": {"calls_max": 4}}) as c, contextlib.ExitStack() as stack:
        c.start()
        leader = c[c.wait_leader()]
        other = c[3 - leader.id]
        other.pause()
        flood = stack.enter_context(Caller(leader.client_port))
        flood.socket.sendall(b"".join(call(i, message(put_request(b"flood", b"1"))) for i in (1, 3, 5, 7)))
        flood.ping()
        client = Client(stack, leader, POLITE)

        def put(key):
            return client.send("kv/put", {"key": base64.b64encode(key.encode()).decode(), "value": "MQ=="})

        patient, gone = put("patient"), put("gone")
        wait_for(lambda: leader.metric("synod_calls_waiting") == 2, "both to wait")
        time.sleep(0.4)  # a client that closes at once may only have closed its side
        gone.close()
        assert leader.http("/livez")[0] == 200
        other.resume()
        assert patient.getresponse().status == 200
        while flood.frame()[0] != HEADERS:
            pass
        wait_for(lambda: leader.metric("synod_calls_waiting") == 0, "the queue to empty")
        c.put("last", "1", node=leader.id)
        assert (c.get("patient"), c.get("gone")) == ("1", None)


@pytest.mark.long
def test_a_node_serves_and_stops_while_nothing_reads_its_log():
    with Cluster(nodes=1) as c, contextlib.ExitStack() as stack:
        reader, writer = os.pipe()
        stack.callback(os.close, reader)
        c[1].process = subprocess.Popen(c[1].command_line(["--log-level", "debug"], None), stderr=writer)
        os.close(writer)
        c.wait_ready()
        caller = stack.enter_context(Caller(c[1].client_port))

        def overflow():
            """Each call that fails gets a line."""
            before = c[1].metric("synod_stderr_dropped_lines_total")
            while c[1].metric("synod_stderr_dropped_lines_total") == before:
                for _ in range(1000):
                    assert not caller.call(put_request(b"", b""))

        overflow()
        c.put("a", "1")
        text = b""
        while b"lines of this log were dropped" not in text:
            text = text[-100:] + os.read(reader, 1 << 20)
        overflow()
        assert c[1].stop() == OK
