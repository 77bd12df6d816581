# run-tests: long, also in asan-test, needs nodes sim broken-engines
"""The template of an engine, and what `make contract` says of it (docs/learn/own-engine.md).

`make check` builds the copies of lab/engines/broken, each with one broken rule.
"""

import os
import re
import subprocess
from pathlib import Path

import pytest

from synod_cluster import OK, SYNOD, synod

ROOT = Path(__file__).resolve().parents[3]
BUILD = Path(os.environ.get("BUILD_DIR", ROOT / "build/release"))
SIM = os.environ.get("SYNOD_SIM", ROOT / "build/synod-sim")
BROKEN = {"BUILD_DIR": str(BUILD / "broken"), "SYNOD_SIM": str(BUILD / "broken/synod-sim")}
SCREEN_LINES = 50


def run(*words, **environment):
    result = subprocess.run(words, cwd=ROOT, env={**os.environ, **environment}, text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return result.returncode, " ".join(result.stdout.split())


def test_the_template_breaks_no_rule():
    """Seed 120 has nodes that reach a quorum only through a third one."""
    code, text = run("scripts/contract", "template", "--seeds", "3")
    assert code == 0 and "3 of 3 runs" in text and "750 of 750 random runs" in text and "BROKEN" not in text, text
    assert "paper" not in text, text
    code, text = run(SIM, "run", "template:120")
    assert code == 0, text


def test_each_broken_copy_is_told_its_rule_and_how_to_see_it():
    rows = (ROOT / "docs/internals/properties.md").read_text()
    scripts = sorted(ROOT.glob("lab/engines/broken/*.sed"))
    assert len(scripts) >= 4
    for script in scripts:
        rule = re.match(r"# (\w+):", script.read_text())[1]
        code, text = run("scripts/contract", script.stem, "--seeds", "3", **BROKEN)
        sentence = re.search(rf"^\| {rule} \| (.{{30}})", rows, re.M)[1]
        found = re.search(rf"BROKEN {rule} .*? Happened: .*? See it: "
                          r"(?:make contract \S+ CASE=(\w+)|(\S+ show \S+ --text))", text)
        assert code == 1 and found and text.count(f"The rule: {sentence}") == 1, (script.name, text)
        again = ["scripts/contract", script.stem, "--case", found[1]] if found[1] else found[2].split()
        _, text = run(*again, **BROKEN)
        assert re.search(rf"ms node \d .*BROKEN {rule} |==== {rule}: ", text), (again, text[-2000:])


def test_a_red_run_leads_with_a_short_story():
    result = subprocess.run(["scripts/contract", "own-value-first", "--seeds", "1"], cwd=ROOT,
                            env={**os.environ, **BROKEN}, text=True, stdout=subprocess.PIPE, check=False)
    text = " ".join(result.stdout.split())
    found = re.search(r"(STORY Seed \d+, shrunk to (\d+) steps .* accepted in ballot .* Logs: .* Broken: P6: .*?) "
                      r"See it: (\S+ explore .*?) HARM This run loses an acknowledged write.*? "
                      r"See it: (\S+ frames \S+ --text) BROKEN P", text)
    assert result.returncode == 1 and found and int(found[2]) <= 10, result.stdout
    assert result.stdout.count("\n") <= SCREEN_LINES, result.stdout
    quoted = re.search(r"^STORY .*?^  Broken: .*?$", (ROOT / "docs/learn/own-engine.md").read_text(), re.M | re.S)[0]
    assert set(quoted.splitlines()) - set(result.stdout.splitlines()) == {"  ..."}, result.stdout
    code, text = run(*found[3].split())
    assert code == 1 and text.startswith(found[1]), text
    code, text = run(*found[4].split())
    assert code == 1 and "the write is lost" in text, text


@pytest.mark.parametrize(("engine", "told"), [
    ("one-promise", r"Broken: P6: node (\d) .* a quorum is 2 of 3, and only node \1 has durably promised this ballot. "
                    r"The rule: A proposer waits until a quorum of different nodes"),
    ("one-accept", r"Broken: P3: .* a quorum is 2 of 3, and only node \d has durably accepted it .* The rule: .* a quorum"),
])
def test_a_story_names_the_mistake(engine, told):
    code, text = run(BROKEN["SYNOD_SIM"], "explore", "--random", "--engine", engine, "--runs", "2000")
    assert code == 1 and re.search(told, text), text


def test_an_engine_is_judged_by_the_quorums_that_it_declares():
    code, text = run("scripts/contract", "flexible-4-2", "--seeds", "3", **BROKEN)
    assert code == 0 and "750 of 750 random runs" in text, text
    code, text = run(BROKEN["SYNOD_SIM"], "sweep", "-e", "flexible-4-2", "-n", "5", "--mode", "liveness", "--seeds", "4")
    assert code == 0, text
    code, text = run(BROKEN["SYNOD_SIM"], "run", "leave-one-out", "-e", "flexible-4-2")
    assert code == 2 and "the core is smaller than a quorum of this engine" in text, text
    code, text = run("scripts/contract", "flexible-3-2", "--seeds", "1", **BROKEN)
    found = re.search(r"Broken: P[16]: .*? do not meet: \{(\d \d)\} accepted .*? \{(\d \d \d)\} promised .* "
                      r"HARM This run loses an acknowledged write", text)
    assert code == 1 and found and sorted(" ".join(found.groups()).split()) == list("12345"), text
    quoted = re.search(r"its cause:\s+```(.*?)```", (ROOT / "docs/learn/own-engine.md").read_text(), re.S)[1]
    assert " ".join(quoted.split()) in text, text


def test_flexible_paxos_has_faster_puts_and_is_told_the_cause_of_its_outage(tmp_path):
    text = re.search(r"`regions.fault`:\s+```\n(.*?)```", (ROOT / "docs/learn/own-engine.md").read_text(), re.S)[1]
    script, lacked = tmp_path / "regions.fault", "a fault left flexible-4-2 a majority, but not its larger quorum"
    script.write_text(text)
    assert run(SIM, "compare", script, "-e", "template", "-o", tmp_path / "template")[0] == 0
    code, said = run(BROKEN["SYNOD_SIM"], "compare", script, "-e", "flexible-4-2", "--no-output",
                     "--baseline", tmp_path / "template.json")
    assert code == 0 and said.count("larger quorum") == 1 and f"In regions@west, {lacked}" in said, said
    assert re.search(r'Choose flexible-4-2 over baseline for [^.]*faster puts[^.]* at "europe"', said), said
    script.write_text(text + "expect available within 3s\n")
    code, said = run(BROKEN["SYNOD_SIM"], "run", f"{script}@west", "-e", "flexible-4-2")
    assert code == 1 and re.search(f"no write was answered .* note {lacked}", said), said


def test_a_story_of_a_thousand_steps_keeps_its_end(tmp_path):
    """This simulator passes every run, except that its random search tells a long story."""
    story = "STORY Seed 1.\n 999  Node 1 waits.\n1000  Node 2 waits.\n  Broken:    P1: the end.\n"
    sim = tmp_path / "synod-sim"
    sim.write_text(f"#!/bin/sh\n[ $1 = explore ] || exit 0\necho '{story}\nVIOLATION in seed 1: P1: the end'\nexit 1\n")
    sim.chmod(0o755)
    code, text = run("scripts/contract", "template", "--seeds", "1", SYNOD_SIM=str(sim))
    assert code == 1 and " ".join(story.split()) + " See it:" in text, text


def test_without_a_random_run_the_harm_is_told_with_its_events():
    code, text = run("scripts/contract", "own-value-first", "--seeds", "0", **BROKEN)
    assert code == 1 and re.search(r"HARM This run loses .* accepted in ballot .* the write is lost", text), text


def test_no_seeds_leave_only_the_contract_tests():
    code, text = run("scripts/contract", "raft", "--seeds", "0")
    assert code == 0 and re.fullmatch(r"raft: (\d+) of \1 contract tests pass", text), text


def test_a_test_of_the_paper_judges_only_its_engine(tmp_path):
    """Here, the paper's program fails each test in which it starts Multi-Paxos."""
    (tmp_path / "tests/paper").mkdir(parents=True)
    (tmp_path / "tests/contract").symlink_to(BUILD.resolve() / "tests/contract")
    paper = tmp_path / "tests/paper/test_paxos_paper"
    paper.write_text(f'#!/bin/sh\n! {BUILD.resolve()}/tests/paper/test_paxos_paper "$@" | tee -a /dev/stderr | '
                     'grep -c "^engine multipaxos"\n')
    paper.chmod(0o755)
    code, text = run("scripts/contract", "paxos", "--seeds", "1", BUILD_DIR=str(tmp_path))
    assert code == 0 and re.search(r" (\d\d) of \1 tests of the paper", text), text
    code, text = run("scripts/contract", "multipaxos", "--seeds", "1", BUILD_DIR=str(tmp_path))
    assert code == 1 and re.search(r" 0 of \d\d tests of the paper", text), text


def test_the_random_search_prints_the_seed_and_story_of_each_broken_copy():
    code, text = run(SIM, "explore", "--random", "--engine", "template", "--seed", "7", "--runs", "100")
    assert code == 0 and "template: 100 green runs from seed 7," in text, text
    for script in sorted(ROOT.glob("lab/engines/broken/*.sed")):
        code, text = run(BROKEN["SYNOD_SIM"], "explore", "--random", "--engine", script.stem, "--runs", "2000")
        found = re.search(r"(VIOLATION in seed \d+.*) The story above .* (\S+ explore --random .*)", text)
        assert code == 1 and found and re.match("STORY .* Logs: .* The rule: ", text), (script.name, text[-2000:])
        code, steps = run(*found[2].split(), "--steps")
        assert code == 1 and found[1] in steps and " deliver " in steps and "STORY" not in steps, steps[-2000:]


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
