"""`synod cluster engine` and `renew`: under load, with nodes that die, and with rival callers."""

import itertools
import json
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from commands import fails_with, intercept, relay, said, wait_refusal
from load import Load, check
from raw_grpc import END_HEADERS, END_STREAM, HEADERS, PREFACE, SETTINGS, Caller, frame
from synod_cluster import (LOCAL, OK, PATIENCE, REFUSED, STEADY, TIMED_OUT, USAGE, Cluster, synod,
                           wait_for)

FAST = {"timing": {"election_ms": 300}}
# From paxos on, each engine follows each.
TOUR = "multipaxos raft raft paxos paxos raft multipaxos multipaxos paxos".split()
background = ThreadPoolExecutor(4).submit


def command(endpoints, *words, timeout="20s"):
    return synod("cluster", *words, "--endpoints", ",".join(endpoints), "--timeout", timeout)


def tour(c):
    """Asks the nodes that run in turn, and yields after each change."""
    nodes = itertools.cycle(c.running())
    for number, (old, new) in enumerate(zip(["paxos", *TOUR], TOUR), 1):
        result = command([c[next(nodes)].endpoint], *(["renew"] if old == new else ["engine", new]))
        assert said(result, OK).startswith(f"configuration {number} runs {new}, starting at"), result
        yield number, new


def wait_running(c, number, engine):
    wait_for(lambda: all(s and (s.get("synod_configuration"), s["synod_engine"]) == (number, engine)
                         for s in c.status().values()), f"all nodes to run {number}, {engine}")


def http(node, path):
    """The body; any status but 200 raises."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{node.endpoint}{path}", timeout=PATIENCE) as answer:
        return answer.read().decode()


@contextmanager
def meanwhile(step):
    """Calls step(0), step(1), ... during the block; gives the growing list of their results."""
    results, over = [], threading.Event()

    def repeat():
        while not over.is_set():
            results.append(step(len(results)))
    future = background(repeat)
    try:
        yield results
    finally:
        over.set()
        future.result()


def test_changes_under_load_fail_no_write_and_raise_no_alarm():
    with Cluster(engine="paxos", sections=STEADY) as c:
        c.start()
        load = Load(c)
        load.wait(100)
        with meanwhile(lambda i: http(c[1 + i % 3], "/health")), meanwhile(lambda _: c.status()) as seen:
            for _ in tour(c):
                load.wait(100)
        load.stop()
        assert check(c, load)[0] == 1 + load.acknowledged
        assert "no leader" not in str(seen)
        for node in c.nodes.values():
            assert "no leader" not in node.log()
            for number, engine in enumerate(TOUR, 1):
                assert node.log().count(f"configuration {number} has started, engine {engine}") == 1


def test_node_that_missed_many_changes_follows_and_votes():
    with Cluster(engine="paxos") as c:
        c.start()
        c.kill(3)
        for number, engine in tour(c):
            c.put(f"k{number}", engine)
        c.restart()  # so the others have the old entries on disk only
        wait_running(c, len(TOUR), TOUR[-1])
        c.kill(1)
        c.put("last", "1", node=3)
        assert len(check(c)[1]) == len(TOUR) + 1


def test_kill_during_changes_loses_and_doubles_nothing():
    with Cluster(engine="paxos", sections=FAST) as c:
        c.start()

        def change(i):
            return said(command(c.endpoints, "engine", TOUR[i % len(TOUR)]), OK)
        with meanwhile(change) as lines, \
                meanwhile(lambda i: c.put(f"k{i}", "v", flags=["--timeout", "20s"])) as puts:
            for victims in ([1], [2], [3], [1, 2], [1], [1, 3]):
                goal = len(lines) + 2
                wait_for(lambda: len(lines) >= goal, "two more changes")
                c.restart(*victims)
        assert not any("came first" in line for line in lines), lines
        wait_running(c, sum("already" not in line for line in lines),
                     TOUR[(len(lines) - 1) % len(TOUR)])
        revision, rows = check(c)
        assert revision - 1 == len(rows) == len(puts)


def test_one_node_keeps_its_engine_whatever_the_file_says():
    with Cluster(nodes=1, engine="paxos", sections=FAST) as c:
        c.start()
        for number, engine in tour(c):
            c.put(f"k{number}", engine)
        said(command(c.endpoints, "engine", "raft"), OK)
        for c.engine in ("paxos", "multipaxos", "raft"):
            c.write_config()
            c.restart()
            said(command(c.endpoints, "engine"), OK, "configuration 10 runs raft\n")
            assert (f"the file names engine {c.engine}" in c[1].log()) == (c.engine != "raft")
        assert len(check(c)[1]) == len(TOUR)


def test_nodes_of_two_histories_stop_and_the_advice_works():
    with Cluster(engine="paxos", sections=FAST) as c:
        c.start()
        c.kill()
        c.save_data(f"{c.dir}/old")
        for other, engine in ((3, "raft"), (2, "multipaxos")):
            c.restore_data(f"{c.dir}/old", 1)
            c.start(1, other)
            said(command([c[other].endpoint], "engine", engine), OK)
            c.kill()
        c.start(2, 3, ready=False)
        node = wait_for(lambda: [c[i] for i in (2, 3) if not c[i].running()], "a node to stop")[0]
        assert node.wait() == LOCAL and "two histories" in node.log().splitlines()[-1]
        c.kill()
        c.start(1, 2)


def test_headers_have_one_term_for_each_configuration_of_basic_paxos():
    def term():
        return json.loads(c.cli("put", "a", "v", "-w", "json").stdout)["header"]["raft_term"]

    with Cluster(nodes=1, engine="paxos") as c:
        c.start()
        assert term() == 2**48 - 1 > c.status()[1]["raftTerm"]
        said(command(c.endpoints, "engine", "raft"), OK)
        assert term() == c.status()[1]["raftTerm"] >= 2**48
        said(command(c.endpoints, "engine", "paxos"), OK)
        assert term() == 3 * 2**48 - 1


def test_people_see_the_term_within_the_configuration():
    with Cluster(nodes=1, engine="paxos") as c:
        c.start()
        answer = json.loads(said(command(c.endpoints, "engine", "raft", "-w", "json"), OK))
        assert (answer["number"], answer["engine"]) == (1, "raft")
        number, term = divmod(c.status()[1]["raftTerm"], 2**48)
        row = c.cli("status").stdout.decode().splitlines()[1].split()
        assert number == 1 and row[3:7] == ["1", "raft", "leader", str(term)], row
        assert f"leads, term {term}\n" in c[1].log()
        for text in ("\nsynod_configuration 1\n", f"\nsynod_epoch {term}\n", 'engine="raft"'):
            assert text in http(c[1], "/metrics")


def test_needless_and_wrong_requests_change_nothing():
    with Cluster(nodes=1, engine="paxos", sections={"timing": {"request_timeout_ms": 500}}) as c:
        c.start()
        said(command(c.endpoints, "engine", "paxos"), OK, "already; nothing was changed")
        said(command(c.endpoints, "engine", "zab"), USAGE, "no engine 'zab'", "multipaxos")
        raft = b"\x1a\x04raft"
        with Caller(c[1].client_port) as caller:
            # No message, no id, no engine, and two configurations that do not exist.
            for request in (b"\xff", raft, b"\x08\x01", b"\x08\x01\x10\x05" + raft,
                            b"\x08\x01\x10\xff\xff\xff\xff\x0f" + raft):
                caller.call(request, "/synod.Configuration/Change")
        said(command(c.endpoints, "engine"), OK, "configuration 0 runs paxos")


def intercepted(*others, timeout="20s"):
    return intercept(lambda first: command([first, *others], "engine", "raft", timeout=timeout))


def test_loser_is_told_what_came_instead():
    for winner, code, text in (("multipaxos", REFUSED, "another"), ("raft", OK, "an identical")):
        with Cluster(engine="paxos") as c:
            c.start()
            with intercepted() as (client, loser):
                relay(client, c[1], b"raft",
                      lambda: said(command([c[2].endpoint], "engine", winner), OK))
            said(loser.result(), code, f"{text} change came first: configuration 1 runs {winner}")
            wait_running(c, 1, winner)


def test_each_configuration_has_one_winner():
    with Cluster(engine="paxos") as c:
        c.start()
        won = []
        for _ in range(10):
            calls = [background(command, [e], "renew", "-w", "json") for e in c.endpoints]
            answers = [json.loads(said(call.result(), OK)) for call in calls]
            won += [a["number"] for a in answers if not a.get("superseded")]
        assert sorted(won) == list(range(1, len(won) + 1)), won
        wait_running(c, len(won), "paxos")


def test_lost_answer_is_given_again_by_another_node():
    with Cluster(engine="paxos") as c:
        c.start()
        with intercepted(c[2].endpoint) as (client, caller):
            relay(client, c[1], b"raft", lose_answer=True)
        assert said(caller.result(), OK).startswith("configuration 1 runs raft, starting at")
        wait_running(c, 1, "raft")


def test_without_a_quorum_the_advice_works():
    with Cluster(engine="paxos") as c:
        c.start()

        def change_as_the_others_die():
            c.start()
            with intercepted(timeout="1s") as (client, caller):
                relay(client, c[1], b"raft", lambda: c.kill(2, 3))
            return caller.result()

        for attempt in change_as_the_others_die, lambda: command(c.endpoints, "renew", timeout="200ms"):
            said(wait_refusal(attempt, REFUSED, "nothing was changed", "a majority"), REFUSED)
        c.start()
        said(command(c.endpoints, "engine", "raft"), OK, "configuration 1 runs raft")


def test_a_change_whose_answer_is_lost_has_an_unknown_outcome():
    with Cluster(engine="paxos") as c:
        c.start()

        def change():
            with intercepted(timeout="1s") as (client, caller):
                relay(client, c[1], b"raft", lose_answer=True)
            return caller.result()

        said(fails_with(change, TIMED_OUT, "outcome is unknown"), TIMED_OUT, "'synod cluster engine --endpoints ")


def test_server_without_the_service_is_named():
    """etcd answers so: status 200, and grpc-status Unimplemented."""
    answer = b"\x88\0\x0ccontent-type\x10application/grpc\0\x0bgrpc-status\x0212"
    with intercepted() as (client, caller), client.makefile("rb") as stream:
        stream.read(len(PREFACE))
        client.sendall(frame(SETTINGS, 0, 0))
        calls = []
        while len(calls) < 2:  # Status and Get
            head = stream.read(9)
            stream.read(int.from_bytes(head[:3], "big"))
            calls += [head[8]] if head[3] == HEADERS else []
        client.sendall(b"".join(frame(HEADERS, END_HEADERS | END_STREAM, i, answer) for i in calls))
        said(caller.result(), REFUSED, "Unimplemented", "Synod cluster with --endpoints")
