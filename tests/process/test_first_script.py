"""What synod-sim says about the plain scripts that a new user writes. test_calibration.c checks the numbers."""

import csv
import json
from pathlib import Path

from synod_sim import GREEN, RED, USAGE, expect, path, sim, write


def script(*lines):
    return write("first.fault", "\n".join(["scenario 2", "length 12s", *lines, ""]))


def compare(file, code):
    """Returns the text on one line, the JSON and the CSV's row of one trial on Raft."""
    text = expect(sim("compare", file, "-e", "raft", "--trials", 1, "-o", path("first")), code).stdout
    [row] = csv.DictReader(Path(path("first.csv")).read_text().splitlines())
    return " ".join(text.split()), json.loads(Path(path("first.json")).read_text()), row


def test_cut_off_follower_is_green_and_the_waiting_clients_are_explained():
    file = script("at 4s isolate follower for 5s", "expect available within 2s")
    expect(sim("run", file), GREEN, r"(?s)answered write: [\d.]+s\n  downtime +none, measured .*`sticky on`")
    text, data, row = compare(file, GREEN)
    assert "waiting at an unreachable node" in text and "estimate" not in text
    assert "`sticky on`" in data["answer"]["notes"][0]
    assert (row["down_us"], row["down_estimated"]) == ("0", "no")


def test_missed_expectation_is_red_but_safe():
    file = script("at 4s crash 1 2 for 5s", "expect available within 4 election-timeouts")
    missed = r"`expect available within 4 election-timeouts`: no write was answered for 1\d\.?\d? election-timeouts"
    expect(sim("run", file, "-e", "raft"), RED, f"(?s)safe, but .*{missed}.*history linearizable")
    text, _, row = compare(file, RED)
    assert "no read showed a lost write" in text and "s (missed)" in text and "may have lost" not in text
    assert (row["verdict"], row["property"]) == ("red", "R11")


def test_downtime_without_probes_is_called_an_estimate():
    file = script("clients 4 probes off", "at 4s crash 1 2 for 5s")
    expect(sim("run", file, "-e", "raft"), GREEN, "downtime .* estimate")
    text, _, row = compare(file, GREEN)
    assert "downtime (estimate)" in text and row["down_estimated"] == "yes"


def test_undecided_history_does_not_pass():
    file = write("crowd.fault", "scenario 2\nlength 1s\nclients 1024 keys 1 think 0..100ms\n")
    expect(sim("run", file, "-e", "raft"), USAGE, "^VOID .* checker gave up; use more keys")


def test_partition_of_one_role_runs_on_five_nodes():
    for role in ("leader", "follower"):
        file = script(f"at 4s partition {role} | rest for 2s", "require faults", "expect available within 2s")
        expect(sim("run", file, "-e", "raft", "--nodes", 5), GREEN, "^green .* 5 nodes of raft")


def test_partition_that_depends_on_the_size_is_not_resized():
    for groups in ("leader follower | rest", "leader | follower | rest", "1 | rest", "follower2 | rest", "leader"):
        file = script(f"at 4s partition {groups} for 2s")
        expect(sim("run", file, "-e", "raft", "--nodes", 5), USAGE, "^$", "3 nodes; .* `nodes 5` in the file")


def test_missed_expectation_names_a_partition_that_isolates_unnamed_nodes():
    file = script("at 4s partition leader for 3s", "expect available within 2s")
    expect(sim("run", file, "-e", "raft"), RED, r"note +a `partition` isolates each node that it .*\n.*`\| rest`")
    for groups, limit in (("leader | follower | rest", "2s"), ("1 | 2", "2s"), ("leader | rest", "200ms")):
        file = script(f"at 4s partition {groups} for 3s", f"expect available within {limit}")
        assert "| rest`" not in expect(sim("run", file, "-e", "raft"), RED).stdout


def test_green_run_explains_a_downtime_above_its_limit():
    faults = [f"at {second}s isolate leader for 2s" for second in (2, 5, 8)]
    explained = "it is the total of a second run"
    for limit, wanted in (("1.5s", True), ("5s", False)):
        told = expect(sim("run", script(*faults, f"expect available within {limit}"), "-e", "raft"), GREEN).stdout
        assert (explained in told) == wanted, told
