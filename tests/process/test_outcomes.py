"""The words and exit codes that `run` and `compare` give each outcome of a run. Programs rely on them."""

import csv
import json
import re
import resource
import subprocess
from pathlib import Path

import pytest

from synod_sim import GREEN, RED, SIM, USAGE, expect, path, work, write

CALM = "length 3s\n"
VOID = CALM + "require count joins 1\n"
MISSED = CALM + "expect writes 99999\n"
UNDECIDED = "length 1s\nclients 1024 keys 1 think 0..100ms\n"
STUCK = CALM + "option election 10ms\noption heartbeat 2ms\nnetwork delay 5s\n"
STALE = "length 6s\nclients 12 keys 2 rate 200 timeout 1s reads local\nmix put 2 get 4\nat 2s isolate leader for 3s\n"
ENDLESS = "length 3600s\nclients 64 keys 1000 think 0\n"

# Each script has the first line and the exit code of `run`, and the verdict, CSV word and exit code of `compare`.
OUTCOMES = {
    "green": (CALM, "green .*: every check passed", GREEN, "green 1/1", "green", GREEN),
    "void": (VOID, "VOID .*: the script's requirements were not met", USAGE, "void 1/1 (seed 1)", "void", USAGE),
    "missed": (MISSED, "RED .*: safe, but an expectation was missed", RED, "RED 1/1 (R11, seed 1)", "red", RED),
    "missed-and-void": (VOID + "expect writes 99999\n", "RED .*: safe, .*", RED, "RED 1/1 (R11, seed 1)", "red", RED),
    "undecided": (UNDECIDED, "VOID .* checker gave up; .*", USAGE, "undecided 1/1 (seed 1)", "undecided", RED),
    "missed-and-undecided": (
        UNDECIDED + "expect writes 99999\n",
        "RED .*: an expectation was missed",
        RED,
        "RED 1/1 (R11, seed 1)",
        "red",
        RED,
    ),
    "stuck": (STUCK, "RED .*: a property was violated", RED, "RED 1/1 (R11, seed 1)", "red", RED),
    "violated": (STALE, "RED .*: a property was violated", RED, "RED 1/1 (K1, seed 1)", "red", RED),
    "died": (ENDLESS, "RED .*: a property was violated", RED, "died 1/1 (seed 1)", "died", RED),
    "control": (
        STALE + "expect red K1\n",
        "green .*: red, as it should be",
        GREEN,
        "red as expected 1/1",
        "red",
        GREEN,
    ),
    "green-control": (
        CALM + "expect red\n",
        "RED .*: it was expected to violate a property",
        RED,
        "not red as expected 1/1 (seed 1)",
        "green",
        RED,
    ),
}


@pytest.mark.parametrize("name", OUTCOMES)
def test_outcome_keeps_its_words_and_exit_codes(name):
    script, first_line, run_code, verdict, word, compare_code = OUTCOMES[name]
    file = write("outcome.fault", "scenario 2\n" + script)

    def limit_cpu():
        if script == ENDLESS:
            resource.setrlimit(resource.RLIMIT_CPU, (1, 1))

    def sim(*words):
        command = [SIM, *words, file, "-e", "raft"]
        return subprocess.run(command, capture_output=True, text=True, cwd=work, preexec_fn=limit_cpu, check=False)

    assert re.fullmatch(first_line, expect(sim("run"), run_code).stdout.splitlines()[0])
    as_expected = compare_code == GREEN
    result = sim("compare", "--trials", "1", "-o", path("outcome"))
    expect(result, compare_code, f"\n{int(as_expected)} of 1 run as expected\n$")
    [cell] = json.loads(Path(path("outcome.json")).read_text())["scripts"][0]["engines"]
    assert (cell["verdict"], cell["as_expected"]) == (verdict, as_expected)
    counted = {key for key in ("died", "red", "undecided", "void", "missed") if cell[key] > 0}
    if word == "red":
        assert counted - {"undecided", "missed"} == {"red"}
    assert ("undecided" in counted, "missed" in counted) == ("undecided" in name, name in ("missed", "missed-and-void"))
    assert ("void" in counted, "died" in counted) == (word == "void", word == "died")
    [row] = csv.DictReader(Path(path("outcome.csv")).read_text().splitlines())
    assert (row["verdict"], row["as_expected"]) == (word, "yes" if as_expected else "no")
