"""`synod status`: all members from one endpoint, the quorum in its last line and its exit code."""

import json
import re

from synod_cluster import OK, REFUSED, Cluster, free_ports, wait_for


def status(c, node, last):
    """Waits for this last line. Gives the exit code, and the rows by name as {column: cell}."""
    def ends():
        result = c.cli("status", node=node)
        return re.fullmatch(last, result.stdout.decode().splitlines()[-1]) and result
    result = wait_for(ends, last)
    heads, *rows = [re.split("  +", line, 16) for line in result.stdout.decode().splitlines()[:-1]]
    rows = [dict(zip(heads, row)) for row in rows]
    assert len({row["NAME"] for row in rows}) == len(rows), result
    return result.returncode, {row["NAME"]: row for row in rows}


def test_one_endpoint_shows_all_and_the_leader():
    with Cluster() as c:
        c.start(1, 2, ready=False)
        wait_for(lambda: c.status()[1], "node 1")
        assert status(c, 1, "quorum: 2 of 3, the cluster is not bootstrapped.*")[0] == REFUSED
        c.start()
        leader = c.wait_leader()
        a, b = (i for i in c.ids if i != leader)
        code, rows = status(c, a, "quorum: 3 of 3, leader n.")
        assert code == OK and [rows[f"n{i}"]["ENDPOINT"] for i in c.ids] == c.endpoints, rows
        assert len(json.loads(c.cli("status", "-w", "json", node=a).stdout)) == 3
        c.kill(leader)
        at_once = c.cli("status", node=a).stdout.decode()
        assert "quorum: 3 of 3" not in at_once and f"leader n{leader}" not in at_once, at_once
        code, rows = status(c, a, f"quorum: 2 of 3, leader n[{a}{b}]")
        assert code == OK and rows[f"n{leader}"]["DB SIZE"] == "connection refused", rows
        c[a].says(f"cannot reach node {leader} (n{leader}, 127.0.0.1:{c[leader].peer_port}): connection refused")
        c.kill(b)
        assert status(c, a, "quorum: 1 of 3, no leader: requests wait until 2 voters .*")[0] == REFUSED
        assert c.cli("status", "-w", "json", node=a).returncode == REFUSED


def test_basic_paxos_needs_a_quorum_and_no_leader():
    with Cluster(engine="paxos") as c:
        c.start()
        c.kill(3)
        assert status(c, 1, "quorum: 2 of 3, paxos needs no leader")[0] == OK
        c[2].pause()
        wait_for(lambda: b"quorum: 1 of 3, too few" in c.cli("status", "--timeout", "300ms", node=1).stdout, "silence")
        c.kill(2)
        assert status(c, 1, "quorum: 1 of 3, too few.*")[0] == REFUSED


def test_a_member_that_only_its_peers_reach_counts():
    with Cluster() as c:
        c[3].start("--listen-client", f"127.0.0.1:{free_ports(1)[0]}")
        c.start(1, 2)
        code, rows = status(c, 1, "quorum: 3 of 3, leader n.")
        assert code == OK and rows["n3"]["DB SIZE"].endswith("but its peers hear it"), rows


def test_a_member_behind_the_logs_is_told_and_gets_the_same_size():
    with Cluster(sections={"limits": {"log_keep_bytes": "1MiB"}}) as c:
        c.start()
        c.put("a", "1")
        c.wait_equal()
        c.kill(3)
        assert status(c, 1, "quorum: 2 of 3, leader n.")[1]["n3"]["LAG"] == "-"
        for i in range(6):
            c.put(f"large{i}", "x" * 1_000_000, node=1)
        wait_for(lambda: status(c, 1, "quorum: 2 of 3.*")[1]["n3"]["LAG"] == ">log", "the column")
        wait_for(lambda: "WARN  node 3 (n3) needs entries that this node has trimmed" in c[1].log() + c[2].log(),
                 "the warning")
        c.start(3)
        assert "WARN  catching up from a snapshot" in c[3].log()
        c.wait_equal()
        for row in status(c, 1, "quorum: 3 of 3.*")[1].values():
            assert row["LAG"] == "0" and row["DB SIZE"].endswith(" MB"), row
        wait_for(lambda: all(re.match(r"\d\.\d MB", row["DB SIZE"]) for row in status(c, 1, "quorum.*")[1].values()),
                 "sizes below 10 MB: during a flush, LevelDB has rows both in a log and in a table")
