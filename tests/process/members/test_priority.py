"""Leader priorities, and round-trip times in the commands (docs/guide/networks.md)."""

import json
import re
import signal
from pathlib import Path

import pytest

from commands import done, member, said
from load import Load, check
from synod_cluster import OK, REFUSED, USAGE, Cluster, synod, wait_for

FAST = {"timing": {"gossip_ms": 50, "reconnect_max_ms": 100}}


def write_priority(c, name, priority):
    path = Path(c.config_path)
    path.write_text(
        re.sub(rf"name: {name},( priority: \d+,)?", f"name: {name}, priority: {priority},", path.read_text())
    )


def wait_listed(c, **wanted):
    """Waits until each node that runs shows these cells in the column PRIORITY."""

    def listed(node):
        lines = member(c, "list", at=node.endpoint).stdout.decode().splitlines()
        return {row[1]: row[5] for row in map(str.split, lines) if row[0].isdigit()}

    wait_for(lambda: all(listed(c[i]) == wanted for i in c.running()), f"the priorities {wanted}")


def wait_leads(c, name):
    wait_for(lambda: c.cli("status").stdout.decode().endswith(f"leader {name}\n"), f"{name} to lead")


def test_member_update_overrides_the_file_until_it_is_taken_back():
    with Cluster(sections=FAST) as c:
        write_priority(c, "n2", 7)
        c.start()
        wait_listed(c, n1="0", n2="7", n3="0")
        for wrong in "51", "-1", "high":
            said(member(c, "update", "n2", f"--priority={wrong}"), REFUSED, "a number from 0 to 50")
        said(member(c, "update", "n2", "--priority="), USAGE, "a number from 0 to 50")
        done(c, "update", "n2", "--priority", 0)
        write_priority(c, "n2", 8)
        write_priority(c, "n3", 3)
        for i in 2, 3:
            c[i].signal(signal.SIGHUP)
        wait_listed(c, n1="0", n2="0(set)", n3="3")
        done(c, "update", "n2", "--priority", "file")
        wait_listed(c, n1="0", n2="8", n3="3")
        assert c[2].metric("synod_leader_priority") == 8

        trips = r"n2 [\d.]+ ms, n3 [\d.]+ ms"
        for words, pattern in (
            (["status", "--round-trips"], f"\nround trips from n1: {trips}\n"),
            (["top"], f"\nLINKS +ROUND TRIP TO\nn1 +{trips}\n"),
        ):
            wait_for(lambda w=words, p=pattern: re.search(p, c.cli(*w).stdout.decode()), pattern)
        wait_for(lambda: len(json.loads(c.cli("status", "-w", "json").stdout)[0].get("RoundTrips", [])) == 2, "JSON")
        c.stop()
        assert b'"priority":0' in synod("dump", "log", "--data-dir", c[1].data_dir).stdout


def moves_under_load_and_survives_healing(engine):
    with Cluster(engine=engine, sections=FAST | {"limits": {"log_keep_entries": 100}}) as c:
        c.start()
        wanted = c.wait_leader() % 3 + 1
        other = wanted % 3 + 1
        load = Load(c)
        done(c, "update", wanted, "--priority", 5)
        wait_leads(c, f"n{wanted}")
        said(member(c, "lead", other), OK, "leads")
        load.wait(1000)
        load.stop()
        assert check(c, load)[0] == 1 + load.acknowledged

        c.restart(*c.ids)
        wait_leads(c, f"n{wanted}")
        assert c[wanted].stop() == OK
        Path(c[wanted].files("log/SEGMENTS")[0]).write_text("damaged")
        c[wanted].start()
        c[other].says(f"node 4 (n{wanted}) is promoted")
        wait_listed(c, **{f"n{i}": "5(set)" if i == wanted else "0" for i in c.ids})
        wait_leads(c, f"n{wanted}")


@pytest.mark.long
def test_raft_moves_the_lead_under_load_and_a_healed_node_keeps_its_priority():
    moves_under_load_and_survives_healing("raft")


@pytest.mark.long
def test_multipaxos_moves_the_lead_under_load_and_a_healed_node_keeps_its_priority():
    moves_under_load_and_survives_healing("multipaxos")
