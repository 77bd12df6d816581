"""Members whose limits differ, as they do during a rolling change."""

import shutil
from pathlib import Path

import pytest

from synod_cluster import OK, Cluster, wait_for

LOW = {"request_bytes_max": "1MiB", "frame_bytes_max": "4MiB", "peer_queue_bytes_max": "4MiB", "call_bytes_max": "1MiB"}
HIGH = {"request_bytes_max": "5MiB", "receive_bytes_max": "6MiB"}


@pytest.mark.parametrize("engine", ["raft", "multipaxos", "paxos"])
def test_members_receive_and_pass_on_a_value_above_their_own_limits(engine):
    value = "v" * 4500000
    with Cluster(engine=engine, sections={"limits": HIGH}) as c:
        high = str(shutil.copy(c.config_path, Path(c.dir, "high.yaml")))
        c.sections["limits"] = LOW
        c.write_config()
        c[1].start(config=high)
        c.start(2, 3)
        c.wait_ready(1)
        c.stop(3)
        wait_for(lambda: c.cli("put", "large", "-", stdin=value.encode(), node=1).returncode == OK, "the large put")
        c.kill(1)
        c.start(3)  # Only node 2 can give it the value.
        c.put("small", "v", node=3)
        assert len(c.get("large", node=3)) == len(value)
