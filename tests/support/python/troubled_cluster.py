"""A cluster whose calls on files can fail, and whose nodes restart as they would under systemd."""

import re
from pathlib import Path

from fault_table import fill, held
from file_errors import FileErrors
from synod_cluster import OK, PATIENCE, ROOT, Cluster, wait_for

UNIT = Path(ROOT, "cluster-configs/synod.service").read_text()
UNIT_ENVIRONMENT = dict(re.findall(r"^Environment=(\w+)=(.*)", UNIT, re.MULTILINE))
NOT_RESTARTED = {OK, *map(int, re.search(r"RestartPreventExitStatus=(.*)", UNIT)[1].split())}
DISK_ERROR = 7


class Troubled(Cluster):
    """Stopped nodes with trimmed logs. Their small caches stand for a store that is larger than memory."""

    def __init__(self, nodes, store="segments", **storage):
        storage = {"log": store, "state_cache_bytes": 65536, "scrub_bytes_per_second": 0} | storage
        limits = {"log_keep_entries": 16, "values_cache_bytes": 0}
        timing = {"gossip_ms": 50, "grace_ms": 500}
        super().__init__(nodes=nodes, sections={"timing": timing, "limits": limits, "storage": storage})
        self.errors = {i: FileErrors(self[i]) for i in self.ids}
        self.exits = []

    def prepare(self):
        self.keys, _ = fill(self)
        self.stop()

    def launch(self, *ids):
        for i in ids or self.ids:
            self[i].start("--no-init", "--wait-for-init", env=self.errors[i].environment | UNIT_ENVIRONMENT)

    def supervise(self):
        """Restarts what the unit restarts."""
        for i in set(self.ids) - set(self.running()):
            self.exits.append(self[i].wait())
            if self.exits[-1] not in NOT_RESTARTED:
                self.launch(i)

    def try_put(self, i, key, value):
        done = self.cli("put", key, value, node=i, flags=["--timeout=2s"]).returncode == OK
        if done:
            self.keys[key] = value
        return done

    def swap(self, i, key):
        """To apply this write, every node has to read the key's value."""
        self.cli("txn", "--timeout=1s", node=i, stdin=f'value("{key}") = "x"\n\nput k a\n\nput k b\n\n')

    def serves(self):
        probes = all(self[i].http(p)[0] == 200 for i in self.ids for p in ("/livez", "/readyz", "/health"))
        return probes and all(self.try_put(i, f"b-end{i}", "v") for i in self.ids) and self.cli("why").returncode == OK

    def assert_whole(self):
        wait_for(self.serves, "all nodes to serve", 3 * PATIENCE, 0.3)
        self.wait_equal()
        for node in self.nodes.values():
            assert held(node).items() >= self.keys.items()
            assert not node.files("damaged-*")
            assert "requesting a new id" not in node.log()
