"""A node with a huge --max-request-bytes under a real memory limit, which needs a build without sanitizers."""

import subprocess

from as_etcd import start_member
from cgroups import MIB, LimitedCluster
from synod_cluster import OK, SYNOD


def test_a_lifted_request_limit_keeps_a_node_within_its_memory():
    with LimitedCluster(128 * MIB, nodes=1) as c:
        start_member(c, c[1], f"--max-request-bytes={1 << 30}")
        c[1].says("so this node uses 10MiB")
        c.wait_ready()
        burst = "put --value-size 1000000 --key-space 10 --total 300 --clients 300 --timeout 5m"
        subprocess.run([f"{SYNOD}-bench", *burst.split(), "--endpoints", c[1].endpoint], check=True)
        assert c.cli("put", "k", "-", "--timeout=1m", stdin=bytes(9 * MIB)).returncode == OK
        assert b"larger than max" in c.cli("put", "k", "-", "--timeout=1m", stdin=bytes(130 * MIB)).stderr
        assert c.oom_kills() == 0
