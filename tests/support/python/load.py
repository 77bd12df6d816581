"""Load on a cluster, and whether every node has what it wrote.

    load = Load(cluster, rate=1000)
    load.wait(500)                  # so many more writes
    ...do harm...
    load.stop()                     # not one of them failed
    check(cluster)
"""

import json
import os
import subprocess
import threading

from synod_cluster import OK, PATIENCE, ROOT, wait_for

BENCH = os.environ.get("SYNOD_BENCH") or os.path.join(ROOT, "build", "synod-bench")
BURST = 100


class Load(threading.Thread):
    """Writes until stop(), through all nodes or these; every write must be acknowledged."""

    def __init__(self, cluster, rate=1000, nodes=None):
        super().__init__(daemon=True)
        endpoints = [cluster[i].endpoint for i in nodes or cluster.ids]
        self.command = [BENCH, "put", "--endpoints", ",".join(endpoints), "--total", str(BURST),
                        "--connections", str(len(endpoints)), "--rate", str(rate), "--sequential", "--warmup", "0", "--timeout", "30"]
        self.acknowledged = 0
        self.stopping = False
        self.error = None
        self.start()

    def run(self):
        while not self.stopping and self.error is None:
            result = subprocess.run(self.command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                    stderr=subprocess.STDOUT)
            if result.returncode == 0:
                self.acknowledged += BURST
            else:
                self.error = result.stdout.decode(errors="replace")

    def wait(self, more, timeout=PATIENCE):
        """Until so many more writes are acknowledged. The timeout is for each burst."""
        goal = self.acknowledged + more
        wait_for(lambda: self.error or self.acknowledged >= goal, f"{more} more writes", timeout,
                 progress=lambda: self.acknowledged)
        assert self.error is None, self.error

    def stop(self):
        self.stopping = True
        self.join(2 * PATIENCE)
        assert not self.is_alive() and self.error is None, self.error


def wait_for_entry(nodes, index):
    """Waits until the logs of these nodes reach the index, as long as they keep growing. How long
    that takes depends on the machine: the slower it is, the more writes share one entry."""
    def last():
        return min(node.metric("synod_log_last_index") for node in nodes)
    wait_for(lambda: last() >= index, f"the logs to reach entry {index}", progress=last)


def read_all(cluster, node):
    """(revision, {key: row}) in the state of one node."""
    result = cluster.cli("get", "", node=node,
                         flags=["-w", "json", "--timeout", "20s", "--prefix", "--consistency", "s"])
    assert result.returncode == OK, (node, result.stderr.decode(errors="replace"))
    answer = json.loads(result.stdout)
    return int(answer["header"]["revision"]), {kv["key"]: kv for kv in answer.get("kvs", [])}


def check(cluster, load=None):
    """All nodes that run have applied the same and hold equal rows (P9, R5), whose versions count
    each write once (K2, K4), those of `load` among them (D1). Gives revision and rows."""
    cluster.wait_equal()
    states = [read_all(cluster, i) for i in cluster.running()]
    revision, rows = states[0]
    writes = sum(int(kv["version"]) for kv in rows.values())
    assert all(state == states[0] for state in states), "nodes hold different rows"
    assert revision == 1 + writes, f"revision {revision} after {writes} writes"
    assert load is None or writes >= load.acknowledged, f"{load.acknowledged} acknowledged"
    return revision, rows
