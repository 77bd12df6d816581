"""etcd's official Go client, which does not repeat writes: none fails, is lost or is doubled
(D1, K2). go/main.go is the load, and checks that."""

import contextlib
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

from go_tests import change_engine
from client_programs import build
from commands import Newcomer, wait_members
from synod_cluster import OK, PATIENCE, STEADY, Cluster

LOAD = build("go-load", ".", "build")
# From paxos on, each engine follows each other one once.
EVERY_CHANGE = ("multipaxos", "raft", "paxos", "raft", "multipaxos", "paxos")


@contextlib.contextmanager
def go_load(cluster):
    """Writes during the block. Gives a function that waits for more writes at every node, or
    makes a call of go/members.go and checks its answer."""
    load = subprocess.Popen([LOAD, *cluster.endpoints], stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE, bufsize=0)

    def more_writes(call="", expected="ok"):
        with contextlib.suppress(BrokenPipeError):
            load.stdin.write(f"{call}\n".encode())
        answer = load.stdout.readline().decode().strip()
        assert answer == expected, (call, answer or "the Go client has failed")

    try:
        yield more_writes
        print(load.communicate(timeout=PATIENCE)[0].decode(), end="")
        assert load.returncode == OK, "the Go client has failed"
    finally:
        load.kill()
    cluster.wait_equal()


def roll_under_load(engine):
    for nodes in (3, 5):
        with Cluster(nodes=nodes, engine=engine, sections=STEADY) as c:
            c.start()
            with go_load(c) as more_writes:
                c.roll(more_writes)


def test_raft_rolls_under_load():
    roll_under_load("raft")


def test_multipaxos_rolls_under_load():
    roll_under_load("multipaxos")


def test_paxos_rolls_under_load():
    roll_under_load("paxos")


def test_engine_changes_under_load():
    for nodes in (3, 5):
        with Cluster(nodes=nodes, engine="paxos", sections=STEADY) as c:
            c.start()
            with go_load(c) as more_writes:
                more_writes()
                for engine in EVERY_CHANGE:
                    change_engine(c, engine)
                    more_writes()
                    assert {s["synod_engine"] for s in c.status().values()} == {engine}


def test_engine_changes_all_through_a_rolling_restart():
    with Cluster(nodes=3, engine="paxos", sections=STEADY) as c:
        c.start()
        with go_load(c) as more_writes, ThreadPoolExecutor() as pool:
            rolling = pool.submit(c.roll, more_writes)
            while not rolling.done():
                for engine in EVERY_CHANGE:
                    change_engine(c, engine)
            rolling.result()


def test_members_change_under_load():
    for engine in ("raft", "multipaxos", "paxos"):
        with Cluster(engine=engine, sections=STEADY) as c:
            c.start()
            with go_load(c) as go:
                at, new = c[1].endpoint, Newcomer(c)
                go(f"{at} add 0 http://127.0.0.1:1", "1 2 3 4:unstarted")
                go(f"{at} update 4 http://{new.peer}", "1 2 3 4:unstarted")
                go(f"{at} learner 0 http://{new.peer}", "etcdserver: Peer URLs already exists")
                go(f"{at} remove 4", "1 2 3")
                go(f"{at} remove 4", "etcdserver: member not found")
                new = Newcomer(c)
                go(f"{at} learner 0 http://{new.peer}", "1 2 3 5:unstarted:learner")
                new.start()
                wait_members(c, [1, 2, 3], [5])
                go(f"{new.endpoint} list", "etcdserver: rpc not supported for learner")
                go(f"{at} promote 5", "1 2 3 5")
                go(f"{c[2].endpoint} list", "1 2 3 5")
                go()
                if engine != "paxos":
                    go(f"{c[c.wait_leader()].endpoint} lead 5", "")
                    assert c.status()[5]["synod_role"] == "leader"
                go(f"{at} lead 2", "etcdserver: not leader")
                go(f"{at} remove 5", "1 2 3")
                new.wait()
                go()
                go(f"{at} remove 1", "2 3")  # the writers are using it
                c[1].wait()


def test_the_load_of_the_benchmark_counts_puts_that_were_applied() -> None:
    program = build("go-bench", "bench", "build")
    with Cluster(nodes=1) as c:
        c.start()
        output = subprocess.check_output([program, "--warmup=0", "--duration=50ms", *c.endpoints], timeout=PATIENCE)
        assert 0 < json.loads(output)["done"] <= c[1].metric("etcd_mvcc_put_total")
