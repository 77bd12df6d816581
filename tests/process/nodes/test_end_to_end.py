# run-tests: quick, needs nodes sim
"""Synod's main jobs on real processes: it starts a cluster, stores keys, and compares the engines under faults.

This file is part of `make test`, so it has to stay quick and must need no optional tool.
"""

import json
from pathlib import Path

import pytest

from synod_cluster import LocalCluster
from synod_sim import GREEN, expect, path, sim, write

ENGINES = ["paxos", "multipaxos", "raft"]
# The run waits for the calls that are open at its end, and they count. Only a hang reaches their timeout.
FAULTS = """scenario 2
nodes 3
length 3s
option election 300ms
option heartbeat 30ms
clients 6 keys 4 rate 100 timeout 60s retry 50%
at 500ms crash 1
at 1s restart 1
at 1500ms isolate 2 for 500ms
"""


@pytest.mark.parametrize("store", ["leveldb", "segments"])
@pytest.mark.parametrize("nodes", [3, 5])
@pytest.mark.parametrize("engine", ENGINES)
def test_cluster_serves_without_a_minority_and_keeps_its_keys(engine: str, nodes: int, store: str) -> None:
    with LocalCluster(nodes, engine, {"storage": {"log": store}}) as c:
        c.command("up", "--detach")
        assert bool(c[1].files("log/CURRENT")) == (store == "leveldb")
        c.put("color", "red", node=1)
        assert [c.get("color", node=i) for i in c.ids] == ["red"] * nodes

        c.command("stop", "--kill", *c.ids[: nodes // 2])
        c.put("color", "blue", node=nodes)
        c.command("stop", "--kill", *c.ids[nodes // 2 :])
        c.command("up", "--detach")
        assert [c.get("color", node=i) for i in c.ids] == ["blue"] * nodes


def test_comparison_under_faults_loses_no_write_on_any_engine() -> None:
    result = sim("compare", write("faults.fault", FAULTS), "--real", "--trials", 1, "-o", path("report"))
    expect(result, GREEN, "3 of 3 runs as expected")
    report = json.loads(Path(path("report.json")).read_text())
    cells = report["scripts"][0]["engines"]
    assert report["back_end"] == "processes" and [cell["engine"] for cell in cells] == ENGINES
    for cell in cells:
        assert cell["measures"]["ok"]["median"] > 0 and cell["measures"]["lost"]["max"] == 0, cell
