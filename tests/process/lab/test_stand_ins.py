"""Basic Paxos has no leader, so a comparison names its stand-ins, and ranks it only if the nodes are alike."""

import json
from pathlib import Path

import pytest

from synod_sim import GREEN, expect, path, sim, write

BASE = "length 2s warm-up 1500ms\noption election 200ms heartbeat 40ms\nmix put 1\nclients 2 probes on"
FAR = "\nsite far nodes 1 delays 0 10ms\nsite near nodes 2 3 clients 2 delays 10ms 0"
ALIKE = "\nsite a nodes 1 clients 1 delays 0 5ms 9ms\nsite b nodes 2 clients 1 delays 5ms 0 9ms"
ALIKE += "\nsite c nodes 3 delays 9ms 9ms 0"
CRASH = "\nat 1600ms crash leader"


def is_ranked(report):
    verdicts = {row[2]["text"] for row in json.loads(Path(path(report)).read_text())["verdicts"][0]["rows"]}
    return verdicts != {"not compared: a role fell on unlike nodes"}


@pytest.mark.parametrize(
    ("lines", "priorities", "ranked"),
    [
        (CRASH, "1 2 1", True),
        (FAR + CRASH, "1 2 1", False),
        (FAR + CRASH, "2 1 1", True),
        (ALIKE + CRASH, "1 2 1", True),
        (ALIKE + "\nat 1600ms crash follower", "1 2 1", False),
        ("\nat 0s link 1<->all delay 10ms" + CRASH, "1 2 1", False),
        (" sticky leader" + FAR, "1 2 1", False),
        (" sticky leader" + FAR, "2 1 1", True),
    ],
)
def test_the_numbering_picks_no_winner(lines, priorities, ranked):
    script = write("s.fault", f"{BASE}{lines}\npriorities {priorities}\n")
    result = expect(sim("compare", script, "-e", "paxos,raft", "--trials", 2, "-o", path("s")), GREEN)
    said = " ".join(result.stdout.split())
    stand_in = "node 2 for `follower1`" if "follower" in lines else "node 1 for `leader`"
    assert f"In s, Basic Paxos used {stand_in}." in said
    assert is_ranked("s.json") == ranked == ("a stand-in was not like" not in said), said


def test_a_role_that_falls_on_both_kinds_of_node_gets_no_verdict():
    script = write("t.fault", f"{BASE}{FAR}{CRASH}\nat 1900ms pause leader for 20ms\npriorities 2 1 1\n")
    expect(sim("compare", script, "-e", "paxos,raft", "--trials", 2, "-o", path("t")), GREEN)
    assert not is_ranked("t.json")


def test_a_baseline_remembers_its_roles_and_a_run_names_them():
    script = write("b.fault", f"{BASE}{FAR}{CRASH} follower\npriorities 1 2 1\n")
    expect(sim("compare", script, "-e", "raft", "--trials", 2, "-o", path("before")), GREEN)
    expect(sim("compare", script, "-e", "paxos", "--trials", 2, "--baseline", "before.json", "-o", path("b")), GREEN)
    assert not is_ranked("b.json")
    expect(sim("run", script, "-e", "paxos"), GREEN, "stand-ins +node 1 for `leader`, and node 2 for `follower1`")
    assert "stand-ins" not in sim("run", script, "-e", "raft").stdout
