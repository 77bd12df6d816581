"""A running archiver, and the state that its archive restores."""

import base64
import contextlib
import http.client
import json
import time

from synod_cluster import OK, PATIENCE, SYNOD, Cluster, Node, free_ports, synod, wait_for

QUICK = {"timing": {"election_ms": 300, "heartbeat_ms": 50}}


class Archiver(Node):
    """`synod archive run`. Its data_dir is the archive, and its client port serves the metrics."""

    def __init__(self, cluster, *flags, endpoints=None):
        super().__init__(cluster, 99, 0, free_ports(1)[0])
        self.flags = [*map(str, flags), "--endpoints", ",".join(endpoints or cluster.endpoints)]

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if self.running():
            self.stop()
        if kind is not None:
            print(self.log()[-3000:])

    def start(self):
        self.spawn([SYNOD, "archive", "run", self.data_dir, "--metrics", self.endpoint, *self.flags])

    def catch_up(self):
        """Until it can restore all that was acknowledged before this call."""
        began = time.monotonic()

        def current():
            assert self.running(), self.log()
            healthy = self.http("/health")[0] == 200
            allowed = time.monotonic() - began - 0.002
            lines = self.http("/metrics")[1].splitlines()
            lags = [float(line.split()[1]) for line in lines if line.startswith("synod_archive_lag_seconds")]
            return healthy and lags and lags[0] < allowed

        wait_for(current, "the archiver to catch up", step=0.02)

    def listed(self, code=OK):
        result = synod("archive", "list", self.data_dir, "-w", "json")
        assert result.returncode == code, result
        return json.loads(result.stdout)

    def ranges(self):
        return [(r["first_revision"], r["last_revision"], r["end"]) for r in self.listed()["ranges"]]


def text(data):
    return base64.b64encode(data.encode()).decode()


def call(node, path, **body):
    connection = http.client.HTTPConnection(node.endpoint, timeout=PATIENCE)
    with contextlib.closing(connection):
        connection.request("POST", f"/v3/{path}", json.dumps(body))
        answer = connection.getresponse()
        result = json.loads(answer.read())
        assert answer.status == 200, result
        return result


def put(node, key, value="1"):
    return int(call(node, "kv/put", key=text(key), value=text(value))["header"]["revision"])


def observe(node):
    """The revision, and the state in the form of Model.state."""
    answer = call(node, "kv/range", key=text("\0"), range_end=text("\0"))
    keys = {
        base64.b64decode(kv["key"]).decode(): (
            base64.b64decode(kv["value"]).decode(),
            int(kv["mod_revision"]),
            int(kv.get("lease", 0)),
        )
        for kv in answer.get("kvs", [])
    }
    state = {
        "keys": keys,
        "leases": {int(lease["ID"]) for lease in call(node, "lease/leases").get("leases", [])},
        "users": set(call(node, "auth/user/list").get("users", [])),
        "roles": set(call(node, "auth/role/list").get("roles", [])),
    }
    return int(answer["header"]["revision"]), state


def restore(node, archive, *flags):
    member = ["--config", node.cluster.config_path, "--node", node.name, "--data-dir", node.data_dir]
    return synod("snapshot", "restore", archive, *member, *flags)


@contextlib.contextmanager
def restored(archive, *flags, nodes=1):
    with Cluster(nodes=nodes, sections=QUICK) as c:
        for node in c.nodes.values():
            result = restore(node, archive, *flags)
            assert result.returncode == OK, result
        c.start()
        yield c


def state_at(archive, *flags):
    with restored(archive, "--keep-history", *flags) as c:
        return observe(c[1])
