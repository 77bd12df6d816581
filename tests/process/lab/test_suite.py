"""`synod-sim suite`, the step `defrag`, and the evidence of red runs on real processes."""

import os
import re
import shlex
from pathlib import Path

import pytest

from synod_cluster import ROOT, SYNOD
from synod_sim import GREEN, RED, USAGE, expect, path, sim, work, write

UNDECIDED = 3
SHORT = (
    "scenario 2\nnodes 1\nlength 200ms\noption election 100ms\noption heartbeat 10ms\nclients 2 think 5ms timeout 60s\n"
)
MISSES = SHORT + "expect writes 1000000\n"


def kept(result):
    return [Path(work, folder) for folder in re.findall(r"evidence: (.*)", result.stdout)]


def run_real(script, *flags):
    return sim("run", "--real", "-e", "raft", write("short.fault", script), *flags)


@pytest.fixture
def dying_etcd(tmp_path):
    """Synod plays etcd. At a restart, it dies as Go programs do, after a long log."""
    program = tmp_path / "etcd"
    program.write_text(f"""#!/bin/bash
[ "$1" = --version ] && exec echo 'etcd Version: 3.5.0'
[ -e "${{@: -1}}" ] || exec {shlex.quote(SYNOD)} etcd "$@"
head -c 17M /dev/zero
echo -e "\\nflags: $*\\npanic: the index is ahead of the log"
seq -f '/src/step.go:%g' 500
exit 2
""")
    program.chmod(0o755)
    return program


@pytest.mark.parametrize(
    ("command", "folders"),
    [
        ("run --real -e etcd", ["synod-run.evidence/restart-etcd-1"]),
        ("suite", ["synod-suite.evidence/restart-etcd-1"]),
        ("compare --real -e etcd --trials 2 -o r", ["r.evidence/restart-etcd-1", "r.evidence/restart-etcd-2"]),
        ("compare --real -e etcd --trials 1 --no-output", []),
    ],
)
def test_crash_names_its_cause_and_keeps_the_evidence(dying_etcd, command, folders):
    script = write("restart.fault", SHORT + "option trim-keep 20\nat 0s crash 1 for 10ms\n")
    result = sim(*command.split(), "--etcd", dying_etcd, script)
    expect(result, RED, "exited with code 2: panic: the index is ahead of the log")
    assert "step.go" not in result.stdout
    assert kept(result) == [Path(work, folder) for folder in folders]
    for folder in kept(result):
        log = (folder / "n1.log").read_text()
        assert len(log) == 16 << 20
        assert log[8 << 20 :].startswith("\n(the middle is left out)\n")
        assert " --snapshot-count=20 " in log[-20000:]
        assert "the index is ahead" in (folder / "verdict.txt").read_text()
        assert re.search(r"(?s)node 1 crash\n.*node 1 restart\n.* RED\n", (folder / "timeline.txt").read_text())
        expect(sim("run", "-e", "raft", folder / "script.fault"), GREEN, "1 node crash")
    if command.startswith("run"):
        expect(result, RED, f"reproduce .* --engine etcd --etcd {dying_etcd} --real")


def test_defrag_is_done_and_the_history_can_be_checked():
    (folder,) = kept(expect(run_real(MISSES + "at 0s defrag 1\n", "--evidence", path("defrag")), RED))
    timeline = (folder / "timeline.txt").read_text()
    assert "node 1 defrag done\n" in timeline
    assert re.search(r'(?s)RangeRequest \{ key "r0".*node 1 client \d+ RangeResponse \{ revision \d', timeline)
    assert '"op":"get"' in (folder / "history.jsonl").read_text()
    expect(sim("check", folder / "history.jsonl"), GREEN)


def test_defrag_of_a_stopped_node_does_not_count():
    script = write("down.fault", SHORT + "at 0s crash 1\nat 0s defrag 1\nrequire faults\n")
    expect(sim("suite", "-e", "raft", "--trials", 1, script), UNDECIDED, "VOID in 1 of 1: .*defrag 1")


def test_simulator_refuses_defrag():
    for command in "run", "show", "shrink", "play":
        expect(sim(command, "defrag-crash", "-e", "raft"), USAGE, err="cannot be defragmented.*--real")
    expect(sim("compare", "defrag-crash", "--trials", 1, "-o", "refused"), RED, "skipped: defrag")


def test_green_run_and_control_leave_nothing(dying_etcd, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    flags = "--evidence", tmp_path / "kept"
    result = sim("suite", "--trials", 1, write("calm.fault", SHORT), *flags)
    expect(result, GREEN, "0 red, 3 green, 0 void, 0 skipped")
    control = write("control.fault", SHORT + "at 0s crash 1\nexpect red\n")
    expect(sim("run", "--real", "-e", "etcd", "--etcd", dying_etcd, control, *flags), GREEN, "red, as it should be")
    assert os.listdir(tmp_path) == ["etcd"]


def test_full_folder_takes_no_more_and_says_so(tmp_path):
    (tmp_path / "old").mkdir()
    with open(tmp_path / "old/n1.log", "wb") as log:
        log.truncate(1 << 30)
    expect(run_real(MISSES, "--evidence", tmp_path), RED, "evidence: not kept in .*: it holds 1 GiB")
    assert os.listdir(tmp_path) == ["old"]


def test_suite_runs_each_shipped_script_and_announces_a_skip(tmp_path):
    program = tmp_path / "etcd"
    program.write_text("#!/bin/sh\necho 'etcd Version: 3.5.0'\n")
    program.chmod(0o755)
    result = expect(sim("suite", "--etcd", program, "--trials", 1), UNDECIDED, "0 red, 0 green")
    names = re.findall(r"(?m)^  (\S+) +(?:VOID.* does not start|skipped: power-loss faults need)", result.stdout)
    assert set(names) == {"watch-after-compaction", *(file.stem for file in Path(ROOT, "lab/faults/suite").iterdir())}
    expect(sim("suite", "-e", "raft", "clocks"), UNDECIDED, "clocks +skipped: .*machine's clock")
    expect(sim("suite", "--etcd", program, "--trials", 1, "impatient", "clocks"), UNDECIDED, "skipped.*\n +impatient")


@pytest.mark.parametrize(
    ("command", "error"),
    [
        ("run -e etcd impatient", "etcd runs only in .* run --real"),
        ("run -e etcd --real --seed 3", "etcd needs a script"),
        ("run -e raft --real --etcd etcd impatient", "--etcd needs etcd among the engines"),
        ("run impatient --evidence kept", "--evidence needs --real"),
        ("suite --evidence /dev/null", "/dev/null: cannot write: Not a directory"),
        ("suite --etcd ./missing", "cannot start ./missing"),
        ("suite watch-pause", "did you mean watch-pauses"),
    ],
)
def test_wrong_usage_names_the_cause(command, error):
    expect(sim(*command.split()), USAGE, "^$", error)


@pytest.mark.long
@pytest.mark.parametrize("engine", ["paxos", "multipaxos", "raft"])
def test_suite_is_green_on_synod(engine):
    expect(sim("suite", "-e", engine, "--trials", 1, "--evidence", Path(ROOT, "build/suite.evidence")), GREEN)
