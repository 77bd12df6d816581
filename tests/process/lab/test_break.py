"""synod-sim break, hunt and frames: a broken rule becomes a short run that loses a write."""

import json
import os
import re
import shutil
import subprocess

import pytest

from synod_cluster import ROOT, Skip
from synod_sim import GREEN, RED, SIM, USAGE, expect, path, sim, work, write


def need_wasm():
    """Under a lock, because `make install` of other tests also brings the module up to date."""
    if subprocess.run(["flock", "Makefile", "make", "-s", "wasm"], cwd=ROOT, capture_output=True).returncode != 0:
        raise Skip("make playground installs what builds WebAssembly")


def mutant(name, *args):
    return subprocess.run([f"{ROOT}/build/mutants/{name}/synod-sim", *args], capture_output=True, text=True)


def test_frames_prints_json_or_words_and_names_a_wrong_line():
    script = write("a.play", "engine paxos\nput 2 7\nrun until answered\n")
    frames = [json.loads(line) for line in expect(sim("frames", script), GREEN).stdout.splitlines()]
    assert [frame["calls"][0]["state"] for frame in frames] == ["waiting", "ok"], frames
    expect(sim("frames", script, "--text"), GREEN, r'(?s)Node 2 proposes x=7 .*Node 2 acknowledges "put x=7"')
    expect(sim("frames", write("b.play", "run 1s\nkrash 1\n")), USAGE, err=r"b.play:2: .* try crash")
    expect(sim("frames", write("c.play", "set heartbeat 500ms\n")), USAGE, err=r"c.play:1: .* set election 3000ms")


@pytest.mark.parametrize("engine", ["paxos", "multipaxos"])
def test_a_promise_in_a_story_shows_the_value_and_its_ballot(engine):
    """Nodes 2 and 3 accept x=7 without learning that it is chosen. Then one of them takes over."""
    script = write("promise.play", f"engine {engine}\n" + "run until leader 1\n" * (engine == "multipaxos") +
                   "block *>1 accepted\nput 1 7\nrun 60ms\ncrash 1\nput 3 8\nrun 2s\n")
    story = expect(sim("frames", script, "--text"), GREEN).stdout
    assert re.search(r'Node [23] sends "promise .*x=7 accepted in ballot 1\.1" to node', story), story
    assert re.search(r"Node [23] promises .* Its slot \d has x=7, accepted in ballot 1\.1\.", story), story


def test_a_hunt_finds_nothing_in_the_engines(runs=300):
    for engine in ("raft", "multipaxos", "paxos"):
        expect(sim("hunt", "--engine", engine, "--runs", runs), GREEN, "^# None of")


@pytest.mark.long
def test_nor_does_a_long_hunt():
    test_a_hunt_finds_nothing_in_the_engines(runs=10000)


def test_break_lists_the_rules_and_helps_with_a_wrong_name():
    expect(sim("break"), GREEN, r"(?s)raft_vote_before_write +R6 +A vote .*Other rules.*watch_delete_swept")
    expect(sim("break", "raft-vote-twise"), USAGE, err="names no rule; try raft_vote_twice")
    expect(sim("break", "accepted-by-one"), USAGE, err="several rules; try multipaxos_accepted_by_one or")
    expect(sim("break", "vote-twice", "-o", "/nowhere/a.html"), USAGE, err="cannot write")


def test_break_without_the_source_says_so():
    alone = shutil.copy(SIM, path("synod-sim"))
    expect(subprocess.run([alone, "break", "vote-before-sync"], capture_output=True, text=True, cwd=work),
           USAGE, err="source to compile a modified copy")


@pytest.mark.long
def test_a_vote_before_the_sync_loses_a_write_and_no_line_can_go():
    need_wasm()
    said = expect(sim("break", "vote-before-sync"), GREEN,
                  r"(?s)BROKEN: R6.*a later get at node \d finds nothing: the write is lost.*"
                  r"unbroken engine.*harms no client.*Open synod-break.html").stdout
    with open(os.path.join(work, re.search(r"script is\s+(\S+)\.\n", said)[1]), encoding="utf-8") as file:
        lines = [line for line in file if not line.startswith("#")]
    with open(path("synod-break.html"), encoding="utf-8") as file:
        page = file.read()
    assert "".join(lines) in page and len(page.encode()) < 1000000 and len(lines) < 25, lines
    for gone in range(2, len(lines)):
        told = mutant("raft_vote_before_write", "frames", "--text",
                      write("less.play", "".join(lines[:gone] + lines[gone + 1:])))
        assert not re.search("a later get .* the write is lost", told.stdout), (lines[gone], told.stdout)


@pytest.mark.long
def test_a_random_run_that_turns_red_while_a_disk_is_drained_has_a_verdict():
    program = "build/mutants/raft_vote_before_write/synod-sim"
    subprocess.run(["flock", "Makefile", "make", "-s", "BUILD=release", program], cwd=ROOT, check=True)
    said = mutant("raft_vote_before_write", "explore", "--random", "-e", "raft", "--seed", "2", "--runs", "1")
    expect(said, RED, "VIOLATION in seed 2: R6: ")
    assert float(re.search(r"in ([\d.]+) s of CPU time", said.stdout)[1]) < 5  # Only a hang needs that.


@pytest.mark.long
def test_the_mistake_of_figure_8_has_the_short_story_that_the_manual_quotes():
    program = "build/mutants/raft_commits_old_terms/synod-sim"
    subprocess.run(["flock", "Makefile", "make", "-s", "BUILD=release", program], cwd=ROOT, check=True)
    said = mutant("raft_commits_old_terms", "explore", "--random", "-e", "raft", "--runs", "5000")
    expect(said, RED, r"(?s)^STORY Seed \d+, shrunk to (\d|10) steps .*Broken: +R7: ")
    assert said.stdout.count("\n") <= 30, said.stdout
    with open(os.path.join(ROOT, "docs/learn/simulator.md"), encoding="utf-8") as page:
        assert said.stdout.split("\n\n")[0] in page.read(), said.stdout


@pytest.mark.long
def test_a_read_without_a_quorum_is_stale():
    need_wasm()
    expect(sim("break", "multipaxos_read_without_quorum"), GREEN, r"(?s)the read is stale.*gives a client a stale read")
    assert mutant("multipaxos_read_without_quorum", "hunt", "-e", "multipaxos", "--runs", "3000").returncode == RED


@pytest.mark.long
def test_a_rule_outside_the_engines_becomes_a_film():
    expect(sim("break", "logstore-not-synced", "-o", "film.html"), GREEN,
           r"(?s)The simulator finds it in \w+:\d+.*unbroken program.*Open film.html")
    with open(path("film.html"), encoding="utf-8") as file:
        assert 'id="film"' in file.read()
