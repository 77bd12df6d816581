"""The API server's storage package has three endpoints, and its lists succeed although node 3 cannot serve them."""

import re
import subprocess
from pathlib import Path

import pytest

from client_programs import build
from file_errors import FileErrors
from synod_cluster import Cluster, wait_for

LISTER = build("lister", "kubernetes", "build", "./lister")
PODS = 300  # These make several pages, each of which is read from the disk while it is sent.
SECTIONS = {
    "timing": {"request_timeout_ms": 2000, "disk_stuck_ms": 1000},
    "limits": {"values_cache_bytes": 0},
    "storage": {"scrub_bytes_per_second": 0, "flush_ms": 20},
}


def ask(endpoints, *orders):
    command = [LISTER, ",".join(endpoints)]
    done = subprocess.run(command, input="\n".join(orders), stdout=subprocess.PIPE, text=True, check=True)
    return done.stdout.splitlines()


def is_not_ready(c, _errors):
    c[3].stop()
    Path(c.dir, "cluster.faults").write_text("1 0 0 3>1 3>2 1>3 2>3 :a cut\n")
    c[3].start("--local-cluster", c.dir)
    wait_for(lambda: c[3].http("/livez")[0] == 200, "the node to start")
    return "no leader|no messages from n1"


def has_a_hanging_log(c, errors):
    errors.hang("s", "/log/*")
    c.put("work", "1", node=1)
    wait_for(lambda: c[3].metric("synod_disk_hangs"), "the node to notice")
    return "hangs"


def cannot_read_its_values(c, errors):
    errors.fail("EIO", "r", "/state*.val")
    c.cli("get", "/registry/pods/0", node=3, flags=["--timeout=1s"])  # etcd would end with that error.
    c[3].says("Input/output error")
    return "Input/output error"


@pytest.mark.parametrize("trouble", [is_not_ready, has_a_hanging_log, cannot_read_its_values])
def test_lists_succeed_beside_a_node_that(trouble):
    with Cluster(sections=SECTIONS) as c:
        errors = FileErrors(c[3])
        c[3].start(env=errors.environment)
        c.start()
        assert ask([c[1].endpoint], f"create {PODS}") == [f"{PODS} true"]
        c.wait_equal()
        c.stop(3)  # Its values are then only on its disk.
        c[3].start(env=errors.environment)
        c.wait_ready()
        orders = ["list"] * 6 + [f"watch {PODS}"] * 6
        assert set(ask(c.endpoints, *orders)) == {f"{PODS} true"}

        words = trouble(c, errors)
        assert set(ask(c.endpoints, *orders)) == {f"{PODS} true", f"{PODS} false"}
        for command in "status", "why":
            assert re.search(words, c.cli(command, node=3).stdout.decode())
