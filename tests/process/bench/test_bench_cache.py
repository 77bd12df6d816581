# run-tests: needs nothing
"""scripts/bench --base repeats a round that has lost the page cache, and blames a build only if it alone does."""

import pytest

import bench_cache
from bench_report import Report

WARM, COLD = {"ops_per_second": 1000, "read_per_byte": 0.01}, {"ops_per_second": 300, "read_per_byte": 0.4}


def test_only_rounds_that_have_lost_the_cache_are_replaced():
    again = {**WARM, "ops_per_second": 999}
    old = {"objects: list": [WARM, COLD], "objects: get": [WARM, WARM], "objects: cold list": [COLD, COLD]}
    runs = {work: {"raft": list(rounds)} for work, rounds in old.items()}
    outcomes = [COLD, again, WARM]

    def experiment():
        outcome = outcomes.pop(0)
        for systems in runs.values():
            systems["raft"].append(outcome)

    for _ in range(3):
        bench_cache.repeat(runs, old, "raft", experiment)
    assert outcomes == [WARM]
    assert {work: runs[work]["raft"] for work in runs} == {**old, "objects: list": [WARM, again]}


@pytest.mark.parametrize(
    ("then", "now", "verdict"),
    [
        (WARM, WARM, "No row is worse"),
        (WARM, COLD, "Worse than abc: only the new build"),
        (COLD, WARM, "Not checked"),
        (COLD, {**COLD, "ops_per_second": 100}, "Not checked"),
    ],
)
def test_a_row_fails_if_only_the_new_build_reads_from_the_disk(then, now, verdict):
    runs = {"objects: list": {"raft@abc": 3 * [then], "raft": 3 * [now]}}
    (line,) = Report({"about": "", "systems": ["raft@abc", "raft"], "base": "raft@abc", "runs": runs}).regressions()
    assert line.startswith(verdict)
