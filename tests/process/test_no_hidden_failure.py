"""Neither a rerun nor a skip can hide a failure (docs/internals/testing.md)."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from synod_cluster import ROOT

CASES = """
import os, subprocess, pytest
from commands import fails_with
from slow_machine import scaled, unless_stalled

@scaled
def test_unexplained(scale):
    with unless_stalled(3600):
        assert scale > 1

@scaled
def test_stalled(scale):
    with unless_stalled(0.1):
        subprocess.run(f"kill -STOP {os.getpid()}; sleep 0.5; kill -CONT {os.getpid()}", shell=True)
        assert scale > 1

@pytest.mark.parametrize("first", [0, 2])
def test_command(first):
    codes = [first, 1]
    def command():
        if len(codes) == 2:
            subprocess.run(f"kill -STOP {os.getpid()}; sleep 0.15; kill -CONT {os.getpid()}", shell=True)
        return subprocess.CompletedProcess([], codes.pop(0), b"", b"")
    fails_with(command, 1)

@pytest.mark.parametrize("name", ["listed", "other"])
def test_skip(name):
    pytest.skip("no tool")
"""


@pytest.fixture(scope="module")
def lines(tmp_path_factory):
    """Runs scripts/run-tests in a tree that has only the cases above."""
    top = tmp_path_factory.mktemp("tree")
    subprocess.run(
        ["cp", "--parents", "scripts/run-tests", "tests/conftest.py", "pyproject.toml", top], cwd=ROOT, check=True
    )
    shutil.copytree(Path(ROOT, "tests/support/python"), top / "tests/support/python")
    (top / "tests/process").mkdir()
    (top / "tests/process/test_it.py").write_text(CASES)
    (top / "allowed").write_text("# *\n\ntests/process/test_it.py::test_skip[listed] (*)\n")
    env = os.environ | {"ALLOWED_SKIPS": "allowed"}
    result = subprocess.run(
        [top / "scripts/run-tests", "test_it"], env=env, capture_output=True, text=True, check=False
    )
    assert result.returncode == 1, result
    return result.stdout.splitlines()


def test_only_a_measured_stall_earns_a_rerun_and_the_summary_counts_it(lines):
    assert any("test_unexplained FAILED" in line for line in lines), lines
    assert any("test_command[0] FAILED" in line for line in lines), lines
    assert lines[-1] == "2 passed, 3 failed, 1 skipped, 2 rerun", lines


def test_a_skip_that_is_not_listed_fails_with_the_line_to_add(lines):
    advice = [line.partition("add this line to allowed: ")[2] for line in lines if line.startswith("not allowed")]
    assert advice == ["tests/process/test_it.py::test_skip[other] (no tool)"], lines
