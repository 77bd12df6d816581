"""One node has a wrong state on its disk, and a sound log (R5): a majority finds out which one it
is and goes on; where there is no majority nobody is answered, and nobody stops.
"""

import os
import shutil

from commands import wait_refusal
from load import Load, check
from synod_cluster import LOCAL, REFUSED, STEADY, TIMED_OUT, Cluster, wait_for

ODD = 3
TIMING = {"timing": {"election_ms": 300}, "node": {"heal": "ask"}}
REMEDY = "restore a copy of its data directory made after it last ran"


def state_of_another_cluster(c):
    """Gives the odd node the state of a cluster that has seen other writes, and fewer."""
    with Cluster(nodes=1, engine=c.engine) as other:
        other.start()
        for i in range(5):
            other.put(f"other{i}", "of another cluster")
        wait_for(lambda: other.status()[1].get("synod_durable_index", 0) > 3, "the state on disk")
        other.kill()
        state = os.path.join(c[ODD].data_dir, "state")
        shutil.rmtree(state)
        shutil.copytree(os.path.join(other[1].data_dir, "state"), state,
                        ignore=shutil.ignore_patterns("owner"))  # which would tell at once


def cluster(engine, sections=TIMING):
    c = Cluster(nodes=3, engine=engine, sections=sections)
    c.start()
    for i in range(20):
        c.put(f"k{i}", "right")
    c.wait_equal()
    return c


def must_stop(c):
    """The odd node ends by itself and says why."""
    assert c[ODD].wait() == LOCAL
    last = c[ODD].log().splitlines()[-1]
    for words in (c[ODD].data_dir, "a majority of the members has a different state", REMEDY):
        assert words in last, f"'{words}' is not in: {last}"


def majority_goes_on(engine):
    with cluster(engine, TIMING | STEADY) as c:
        c.stop(ODD)
        state_of_another_cluster(c)
        load = Load(c, nodes=(1, 2))
        load.wait(200)
        c.start(ODD, ready=False)
        must_stop(c)
        load.wait(500)
        load.stop()
        for i in (1, 2):
            assert f"node {ODD} has a wrong state" in c[i].log()
            assert "clients are refused" not in c[i].log()
            assert c.get("k19", node=i) == "right"
        check(c, load)


def refused(c, node, *command, flags=()):
    """Waits until the node says that its state is contested, and that it did nothing."""
    wait_refusal(lambda: c.cli(*command, node=node, flags=["--timeout", "300ms", *flags]),
                 REFUSED if command[0] == "put" else TIMED_OUT, "no majority has decided")


def one_against_one(engine):
    with cluster(engine) as c:
        c.kill()
        state_of_another_cluster(c)
        c.start(1, ODD, ready=False)
        for i in (1, ODD):
            refused(c, i, "get", "k1")
        for i in (1, ODD):
            refused(c, i, "get", "k1", flags=["--consistency", "s"])
            refused(c, i, "put", "k1", "new")
            assert "waiting for node 2" in c[i].log()
        assert c.running() == [1, ODD]
        c.start(2, ready=False)
        must_stop(c)
        c.wait_ready(1, 2)
        for i in (1, 2):
            assert c.get("k1", node=i) == "right"
        c.put("k1", "new")
        assert c.running() == [1, 2]


def test_the_odd_node_heals():
    with cluster("raft") as c:
        c.kill(ODD)
        state_of_another_cluster(c)
        c.sections = {"timing": TIMING["timing"]}
        c.write_config()
        c[ODD].start()
        wait_for(lambda: f"node 4 (n{ODD}) is promoted" in c[1].log(), "its new vote")
        assert "a majority of the members has a different state" in c[ODD].log()
        check(c)


def test_raft_majority_goes_on():
    majority_goes_on("raft")


def test_multipaxos_majority_goes_on():
    majority_goes_on("multipaxos")


def test_paxos_majority_goes_on():
    majority_goes_on("paxos")


def test_raft_one_against_one():
    one_against_one("raft")


def test_multipaxos_one_against_one():
    one_against_one("multipaxos")


def test_paxos_one_against_one():
    one_against_one("paxos")
