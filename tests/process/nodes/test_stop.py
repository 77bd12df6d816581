# run-tests: also in tsan-test
"""SIGTERM to all nodes while clients write: each ends by itself with exit code 0, and what was
acknowledged is there afterwards (D1). A restart changes nothing (K4), except that a put which
timed out may still take effect."""

import base64
import threading

from load import check
from synod_cluster import OK, PATIENCE, TIMED_OUT, Cluster, wait_for


class Writer(threading.Thread):
    """Puts one key after the other at one node, until the node has ended."""

    def __init__(self, cluster, node):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.node = node
        self.acknowledged = 0
        self.timed_out = []
        self.start()

    def key(self, number):
        return f"{self.node}/{number}"

    def run(self):
        while self.cluster[self.node].running():
            key = self.key(self.acknowledged)
            put = self.cluster.cli("put", key, "1", node=self.node, flags=["--timeout", "1s"])
            self.acknowledged += put.returncode == OK
            if put.returncode == TIMED_OUT:
                self.timed_out.append(base64.b64encode(key.encode()).decode())


def stop_under_load(engine):
    with Cluster(nodes=3, engine=engine, sections={"timing": {"election_ms": 300}}) as c:
        c.start()
        writers = [Writer(c, i) for i in c.ids]
        wait_for(lambda: all(w.acknowledged > 20 for w in writers), "writes at every node")
        assert set(c.stop().values()) == {OK}
        for w in writers:
            w.join(PATIENCE)
        c.start()
        _, before = check(c)
        for w in writers:
            for number in range(w.acknowledged):
                assert c.get(w.key(number), node=w.node, serializable=True) == "1", w.key(number)
        assert set(c.stop().values()) == {OK}
        c.start()
        _, after = check(c)
        # A put that timed out can wait in one node's log until a later election finds it. The
        # revision needs no comparison, because check() ties it to the versions.
        timed_out = [key for w in writers for key in w.timed_out]
        assert before.keys() <= after.keys()
        for key, row in after.items():
            if row != before.get(key):
                late = int(row["version"]) - int(before.get(key, {}).get("version", 0))
                assert 0 < late <= timed_out.count(key), (before.get(key), row)


def test_raft_stops_under_load():
    stop_under_load("raft")


def test_multipaxos_stops_under_load():
    stop_under_load("multipaxos")


def test_paxos_stops_under_load():
    stop_under_load("paxos")
