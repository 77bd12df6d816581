# run-tests: long, needs nodes sim
"""The part of scripts/bench that runs over slow links: it runs, its links are slow, and it judges by the targets."""

import json
import re
import subprocess
import tempfile
from pathlib import Path

from bench_links_report import LinksReport, typical
from synod_cluster import ROOT, Skip


def bench(words):
    """Returns the tables and the runs."""
    with tempfile.TemporaryDirectory() as folder:
        command = [Path(ROOT, "scripts/bench"), "--output", folder, "--rounds", "1", *words.split()]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if "the links are left out" in result.stderr:
            raise Skip(result.stderr.partition("left out, because ")[2].splitlines()[0])
        assert result.returncode == 0, result.stderr
        return result.stdout, json.loads(Path(folder, "bench.json").read_text())["runs"]


def cells(runs):
    return [row[1:] for _, _, rows in LinksReport(runs, judged=True).tables() for row in rows]


def test_burst_takes_at_least_its_time_on_the_wire():
    tables, runs = bench("burst --links 20:2 --systems raft --seconds 0.1 --marks")
    run = runs["burst: 20 Mbit/s, 2 ms"]["raft"][0]
    assert run["seconds"] >= run["wire_seconds"] == 0.4, run
    assert "| 20 Mbit/s, 2 ms | " in tables and " s of 1.6 s" in tables, tables


def test_every_measure_has_a_row():
    tables, runs = bench("links --links 100:2 --systems multipaxos --seconds 0.1")
    assert runs["sustained: 100 Mbit/s, 2 ms"]["multipaxos"][0]["wire_per_payload"] > 0, runs
    for way in "log", "snapshot":
        assert 0 < runs[f"catch-up: 100 Mbit/s, 100 ms, by {way}"]["multipaxos"][0]["share"] <= 2, runs
    assert tables.count("|---|---|\n") == 5 and not re.search(r"\b(met|missed)\b", tables), tables


def test_link_that_is_none_is_refused():
    for link in "100", "0:20", "fast:20":
        command = [Path(ROOT, "scripts/bench"), "burst", "--links", link]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        assert result.returncode == 2 and "say MBIT:MS" in result.stderr, result


def test_sustained_puts_are_judged_by_the_link_or_by_loopback():
    run = {"bytes_per_second": 70, "link_bytes_per_second": 100, "wire_per_payload": 1.21, "elections": 0}
    systems = {"etcd": [run], "raft": [run], "multipaxos": [run], "paxos": [{**run, "wire_per_payload": 1.2}]}
    runs = {"sustained: a link": systems, "stream on loopback": {"multipaxos": [{"bytes_per_second": 80}]}}
    assert cells(runs) == [
        ["1.21 x", "1.21 x: missed", "1.21 x: missed", "1.20 x: met"],
        ["70%", "70%: missed", "88% of loopback: met", "70%"],
    ]
    systems["multipaxos"] = [{**run, "elections": 1}]
    assert cells(runs)[1][2] == "88% of loopback, elections: 1: missed"


def test_burst_and_catching_up_miss_if_slow_or_unfinished():
    burst = {"seconds": 4, "wire_seconds": 2, "recovered": True}
    catch_up = {"share": 0.8, "snapshots": 0, "recovered": True}
    runs = {
        work: {"raft": [run], "multipaxos": [{**run, **slower}], "paxos": [{**run, "recovered": False}]}
        for work, run, slower in (
            ("burst: a link", burst, {"seconds": 4.1}),
            ("catch-up: log", catch_up, {"share": 0.7}),
        )
    }
    assert cells(runs) == [
        ["4.0 s of 4.0 s: met", "4.1 s of 4.0 s: missed", "over 4.0 s of 4.0 s: missed"],
        ["80%: met", "70%: missed", "below 80%: missed"],
    ]


def test_loopback_is_judged_by_the_baseline():
    def run(rate, cpu):
        return [{"ops_per_second": rate, "server_cpu_us_per_op": cpu}]

    systems = {"raft": run(100, 10), "raft@old": run(100, 10), "paxos": run(100, 11), "paxos@old": run(100, 10)}
    row = cells({"loopback: puts": systems})[0]
    assert row[0].endswith("(1.00 x): met") and row[2].endswith("(1.10 x): missed"), row


def test_a_cell_shows_the_median_round_but_hides_no_trouble():
    rounds = [{"share": share, "elections": share // 9, "recovered": share < 9} for share in (2, 9, 1)]
    assert typical(rounds) == {"share": 2, "elections": 1, "recovered": False}
