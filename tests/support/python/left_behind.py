"""A cluster that leaves one node so far behind that it needs a snapshot."""

import json
import os
import random
import subprocess

from load import BENCH
from synod_cluster import CALL_TIMEOUT, PATIENCE, Cluster, Node, wait_for

MB = 1000 * 1000
SIZE = int(os.environ.get("SNAPSHOT_MB", "3")) * MB
LONG = PATIENCE + SIZE / MB
VALUE_SIZE = 4000
AWAY = 3
metric = Node.metric


def cluster(engine, rate=100 * MB):
    return Cluster(
        engine=engine,
        sections={
            "timing": {"election_ms": 300, "gossip_ms": 50},
            "storage": {"reserve": "false"},
            "limits": {"log_keep_bytes": max(1 << 20, SIZE // 100), "snapshot_bytes_per_second": rate},
        },
    )


def bench(c, *flags):
    command = [BENCH, "put", "--endpoints", ",".join(c.endpoints[:2]), "-w", "json", "--timeout", CALL_TIMEOUT, *flags]
    return json.loads(subprocess.run(map(str, command), stdout=subprocess.PIPE, check=True).stdout)


def leave_behind(c, size):
    """Kills node AWAY. The others write so many bytes, and on until they have trimmed its entries."""

    def write(size):
        bench(
            c,
            "--total",
            size // VALUE_SIZE,
            "--value-size",
            VALUE_SIZE,
            "--clients",
            64,
            "--key-space",
            10**9,
            "--seed",
            random.randrange(10**9),
        )

    c.kill(AWAY)
    c.wait_ready(1, 2)
    last = max(metric(c[i], "synod_log_last_index") for i in (1, 2))
    write(size)
    wait_for(
        lambda: all(metric(c[i], "synod_log_first_index") > last + 1 for i in (1, 2)) or write(MB // 4),
        "the others to trim",
        LONG,
    )
    last = max(metric(c[i], "synod_log_last_index") for i in (1, 2))  # a snapshot is the state on disk
    wait_for(lambda: all(metric(c[i], "synod_state_durable_index") >= last for i in (1, 2)), "their flush")
