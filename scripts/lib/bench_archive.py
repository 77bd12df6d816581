"""What an archiver costs a cluster under a full load of puts, and how far it lags."""

import os
import re
import time
from typing import Any

from bench_cluster import LONG, System, report
from synod_cluster import Node, free_ports, wait_for


def lag(archiver: Node) -> float:
    found = re.search(r"^synod_archive_lag_seconds (\S+)", archiver.http("/metrics")[1], re.MULTILINE)
    assert found, archiver.log()
    return float(found[1])


def measure(c: System, timed: dict[str, str]) -> dict[str, Any]:
    """The report of a load of puts. The archiver shares the cores and the disk with the nodes."""
    archiver = Node(c, 0, 0, free_ports(1)[0])
    flags = ["--endpoints", ",".join(c.endpoints), "--metrics", archiver.endpoint]
    archiver.spawn([c.program, "archive", "run", os.path.join(c.dir, "archive"), *flags])
    try:
        wait_for(lambda: archiver.http("/health")[0] == 200, "the archiver's first base", LONG)
        lags = [0.0]
        with c.load("put", **timed) as load:
            while load.poll() is None:
                lags.append(lag(archiver))
                time.sleep(0.1)
            run: dict[str, Any] = report(load)
        assert archiver.metric("synod_archive_gaps_total") == 0, archiver.log()
    finally:
        archiver.kill()
    return {**run, "lag_seconds": max(lags)}
