# run-tests: long, needs nodes sim
"""The leader lease of docs/learn/own-engine.md. The tests type the page's commands in a copy of the tree."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from synod_cluster import LOCAL, ROOT, free_ports

PAGE = Path(ROOT, "docs/learn/own-engine.md").read_text().split("## Example: a leader lease")[1].split("\n## ")[0]
SCRIPT, COMPARISON, STORY, STOPPED_CLOCK = re.findall(r"^```\n(.*?)^```", PAGE, re.M | re.S)


def sh(tree, command):
    """Returns the exit status and the output."""
    names = ("BUILD", "BUILD_DIR", "SYNOD", "SYNOD_SIM")
    environment = {name: value for name, value in os.environ.items() if name not in names} | {"MAKEFLAGS": ""}
    done = subprocess.run(
        command,
        shell=True,
        cwd=tree,
        env=environment,
        text=True,
        check=False,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    return done.returncode, done.stdout


def commands(block):
    return re.findall(r"^\$ (.*)", block, re.M)


def assert_shown(block, output):
    for line in block.splitlines():
        assert line.startswith("$ ") or line.strip() == "..." or line in output.splitlines(), (line, output)


@pytest.fixture(scope="module", name="typed")
def typed_in_a_copy(tmp_path_factory):
    """Returns the patched copy, and the exit status and the output of each command of the comparison."""
    tree = tmp_path_factory.mktemp("lease") / "synod"
    shutil.copytree(
        ROOT, tree, symlinks=True, ignore=lambda folder, _: {"build", ".git"} if folder == str(ROOT) else ()
    )
    (tree / "build/release").mkdir(parents=True)
    # With the objects, make compiles only what the patch changes.
    assert sh(ROOT, f"cp -a build/release/obj build/release/gen build/release/flags {tree}/build/release")[0] == 0
    code, text = sh(tree, "make build/synod-sim")
    assert code == 0, text
    (tree / "lease.fault").write_text(SCRIPT)
    return tree, [sh(tree, command) for command in commands(COMPARISON)]


def test_the_lease_passes_every_check_and_trades_failover_for_gets(typed):
    _, results = typed
    assert [code for code, _ in results] == [0] * 4, results
    assert "tests of the paper pass" in results[2][1] and "5000 of 5000 random runs pass" in results[2][1], results[2]
    assert_shown(COMPARISON, results[3][1])
    assert re.search(r"Raft has faster gets, but baseline has shorter pauses", " ".join(results[3][1].split()))


def test_only_the_stopped_clock_makes_a_read_stale(typed):
    tree, _ = typed
    script = SCRIPT.replace("at 3s crash leader\n", STOPPED_CLOCK)
    (tree / "stop.fault").write_text(script)
    (tree / "cut.fault").write_text(re.sub(r".* clock .*\n", "", script))
    code, text = sh(tree, "build/synod-sim run stop.fault -e raft")
    assert code == 1 and re.search(r"(?s)property +R9 .* knew the chosen value", text), text
    for program, name in ("build/synod-sim", "cut.fault"), (f"{ROOT}/build/synod-sim", "stop.fault"):
        code, text = sh(tree, f"{program} run {name} -e raft")
        assert code == 0, text


def test_clocks_have_faults_only_on_request(typed):
    tree, _ = typed
    for engine in "raft", "multipaxos":
        seeds = f"for seed in $(seq 20); do build/synod-sim run {engine}:$seed --print %s; done"
        assert " clock " not in sh(tree, seeds % "")[1]
        assert " clock " in sh(tree, seeds % "--clock-faults")[1]
    code, text = sh(tree, "build/synod-sim explore --random -e raft --runs 20000 --clock-faults")
    assert code == 1 and "with separate clocks" in text and "Broken:    R9" in text, text
    assert sh(tree, text.splitlines()[-1])[0] == 1, text


def test_synod_refuses_the_lease(typed):
    tree, _ = typed
    code, text = sh(tree, "make build/synod")
    assert code == 0, text
    client, peer = free_ports(2)
    code, text = sh(
        tree,
        "timeout 60 build/synod serve --data-dir data "
        f"--listen-client 127.0.0.1:{client} --listen-peer 127.0.0.1:{peer}",
    )
    assert code == LOCAL and "the engine raft of this build trusts clocks" in text, text
    assert not (tree / "data").exists()


def test_the_story_of_the_plain_lease_keeps_its_cause(typed):
    tree, _ = typed
    source = tree / "consensus/raft/raft_read.c"
    safe = source.read_text()
    source.write_text(safe.replace("keeps_vow = true", "keeps_vow = false"))
    try:
        code, text = sh(tree, *commands(STORY))
    finally:
        source.write_text(safe)
        sh(tree, "make build/synod-sim")
    assert code != 0 and "with one clock" in text and "Broken:    R9" in text, text
    assert_shown(STORY, text)
