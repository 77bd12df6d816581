"""What users of earlier releases rely on: the example files, and the table of `synod members`."""

import re
from pathlib import Path

from synod_cluster import OK, ROOT, Cluster, synod


def test_example_file_of_an_engine_keeps_its_name_engine_and_addresses():
    """The default data directory is made from the names of the cluster and the node."""

    def lines(name):
        text = Path(ROOT, "cluster-configs", f"{name}.yaml").read_text()
        return [line.split(" #")[0] for line in text.splitlines() if not line.startswith("#")]

    for nodes in 1, 3, 5:
        members = lines(f"nodes-{nodes}")[3:]
        for engine in "raft", "multipaxos", "paxos":
            name = f"{engine}-{nodes}"
            assert lines(name) == ["cluster:", f"  name: {name}", f"  engine: {engine}", *members]


def test_released_example_files_keep_all_history():
    """Whoever runs with one of them would lose old revisions by an upgrade."""
    for name in "nodes-1", "nodes-3", "nodes-5", "compose-nodes":
        text = Path(ROOT, "cluster-configs", f"{name}.yaml").read_text()
        assert not re.search(r"^[^#\n]*history_keep", text, re.M), name


def test_members_prints_the_table_of_0_1_0():
    with Cluster(nodes=1) as c:
        c.start()
        result = synod("members", "--endpoints", c[1].endpoint)
        assert result.returncode == OK, result
        assert [line.split() for line in result.stdout.decode().splitlines()] == [
            ["ID", "NAME", "PEER", "CLIENT", "LEARNER"],
            ["1", "n1", f"http://127.0.0.1:{c[1].peer_port}", f"http://{c[1].endpoint}", "no"],
        ]
