# run-tests: long, but also in asan-test
"""The template of an engine, and what `make contract` says of it (docs/learn/own-engine.md).

`make check` builds the copies of lab/engines/broken, each with one broken rule.
"""

import os
import re
import subprocess
from pathlib import Path

from synod_cluster import OK, SYNOD, synod

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("BUILD_DIR", ROOT / "build/release"))
SIM = os.environ.get("SYNOD_SIM", ROOT / "build/synod-sim")
BROKEN = {"BUILD_DIR": str(BUILD / "broken"), "SYNOD_SIM": str(BUILD / "broken/synod-sim")}


def run(*words, **environment):
    result = subprocess.run(words, cwd=ROOT, env={**os.environ, **environment}, text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return result.returncode, " ".join(result.stdout.split())


def test_the_template_breaks_no_rule():
    """Seed 120 has nodes that reach a quorum only through a third one."""
    code, text = run("scripts/contract", "template", "--seeds", "3")
    assert code == 0 and "3 of 3 runs" in text and "BROKEN" not in text, text
    code, text = run(SIM, "run", "template:120")
    assert code == 0, text


def test_each_broken_copy_is_told_its_rule_and_how_to_see_it():
    rows = (ROOT / "docs/internals/properties.md").read_text()
    scripts = sorted(ROOT.glob("lab/engines/broken/*.sed"))
    assert len(scripts) >= 4
    for script in scripts:
        rule = re.match(r"# (\w+):", script.read_text())[1]
        code, text = run("scripts/contract", script.stem, "--seeds", "3", **BROKEN)
        found = re.search(rf"BROKEN {rule} \S+ The rule: (.{{30}}).*? Happened: .*? See it: "
                          r"(?:make contract \S+ CASE=(\w+)|(\S+ show \S+ --text))", text)
        assert code == 1 and found and f"| {rule} | {found[1]}" in rows, (script.name, text)
        again = ["scripts/contract", script.stem, "--case", found[2]] if found[2] else found[3].split()
        _, text = run(*again, **BROKEN)
        assert re.search(rf"ms node \d .*BROKEN {rule} |==== {rule}: ", text), (again, text[-2000:])


def test_the_random_search_prints_the_seed_and_steps_of_each_broken_copy():
    code, text = run(SIM, "explore", "--random", "--engine", "template", "--seed", "7", "--runs", "100")
    assert code == 0 and "template: 100 green runs from seed 7," in text, text
    for script in sorted(ROOT.glob("lab/engines/broken/*.sed")):
        code, text = run(BROKEN["SYNOD_SIM"], "explore", "--random", "--engine", script.stem, "--runs", "2000")
        found = re.search(r"(VIOLATION in seed \d+.*) (\S+ explore --random .*)", text)
        assert code == 1 and found and " propose " in text, (script.name, text[-2000:])
        code, again = run(*found[2].split())
        assert code == 1 and found[1] in again, again[-2000:]


def test_only_the_simulator_knows_it():
    assert b"own_engine_add" not in Path(SYNOD).read_bytes()
    result = synod("cluster", "engine", "template")
    assert result.returncode != OK and b"paxos, multipaxos, raft" in result.stderr, result
    code, text = run(SIM, "sweep", "--seeds", "1")
    assert code == 0 and "template" not in text, text
    for words, advice in ((["explore", "--engine", "template"], "make contract"),
                          (["run", "--real", "--engine", "template", "--scenario",
                            "lab/faults/crash-leader.fault"], "the server lacks it")):
        code, text = run(SIM, *words)
        assert code == 2 and advice in text, text
    code, text = run("scripts/contract", "nobody")
    assert code == 1 and "cp lab/engines/template.c" in text, text
