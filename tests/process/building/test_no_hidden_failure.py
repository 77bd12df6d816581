"""No rerun, skip or unread log can hide a failure (docs/internals/testing.md)."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from synod_cluster import ROOT

RUNNER = "scripts/run-tests", "scripts/lib/plan_tests.awk", "tests/defaults"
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


def failed_run(top: Path, cases: str) -> list[str]:
    """Runs scripts/run-tests in a tree that has only these cases, and returns its lines."""
    subprocess.run(["cp", "--parents", *RUNNER, "tests/conftest.py", "pyproject.toml", top], cwd=ROOT, check=True)
    shutil.copytree(Path(ROOT, "tests/support/python"), top / "tests/support/python")
    (top / "tests/process/cli").mkdir(parents=True)
    (top / "tests/process/cli/test_it.py").write_text(cases)
    (top / "allowed").write_text("# *\n\ntests/process/cli/test_it.py::test_skip[listed] (*)\n")
    env = os.environ | {"ALLOWED_SKIPS": "allowed"}
    result = subprocess.run(
        [top / "scripts/run-tests", "test_it"], env=env, capture_output=True, text=True, check=False
    )
    assert result.returncode == 1, result
    return result.stdout.splitlines()


@pytest.fixture(scope="module")
def lines(tmp_path_factory):
    return failed_run(tmp_path_factory.mktemp("tree"), CASES)


@pytest.mark.parametrize("bug", ["char *volatile p = malloc(1); return p[1];", "volatile int n = 32; return 1 << n;"])
def test_a_sanitizer_report_fails_the_test_even_if_it_ignores_the_process(tmp_path: Path, bug: str) -> None:
    (tmp_path / "bug.c").write_text(f"#include <stdlib.h>\nint main(void) {{ {bug} }}\n")
    if subprocess.run(["cc", "-fsanitize=address,undefined", "bug.c"], cwd=tmp_path, check=False).returncode != 0:
        pytest.skip("the compiler has no sanitizers")
    said = failed_run(tmp_path, "import os\ndef test_it(): os.system('./a.out 2>/dev/null')\n")
    assert said[-1] == "1 passed, 1 failed" and any("SUMMARY: " in line for line in said), said


def test_a_long_case_that_no_tier_would_run_fails_its_file(tmp_path: Path) -> None:
    cases = """
import pytest
from fault_table import cells

@pytest.mark.parametrize(("setup", "fault"), cells([(1, 1), (1, 2)], in_ci=[(1, 1)]))
def test_cell(setup, fault):
    pass
"""
    said = failed_run(tmp_path, cases)
    assert any("# run-tests: also in long" in line for line in said), said


def test_only_a_measured_stall_earns_a_rerun_and_the_summary_counts_it(lines):
    assert any("test_unexplained FAILED" in line for line in lines), lines
    assert any("test_command[0] FAILED" in line for line in lines), lines
    assert lines[-1] == "2 passed, 3 failed, 1 skipped, 2 rerun", lines


def test_a_skip_that_is_not_listed_fails_with_the_line_to_add(lines):
    advice = [line.partition("add this line to allowed: ")[2] for line in lines if line.startswith("not allowed")]
    assert advice == ["tests/process/cli/test_it.py::test_skip[other] (no tool)"], lines


def run_computation(top: Path, script: str, limit_s: int) -> subprocess.CompletedProcess[str]:
    """Runs a shell script as the only test of a tree, in the queue of tests that only compute."""
    subprocess.run(["cp", "--parents", *RUNNER, top], cwd=ROOT, check=True)
    (top / "scripts/check-it").write_text(f"#!/usr/bin/env bash\n{script}\n")
    (top / "scripts/check-it").chmod(0o755)
    env = os.environ | {"TEST_TIMEOUT": str(limit_s)}
    return subprocess.run([top / "scripts/run-tests", "check-it"], env=env, capture_output=True, text=True, check=False)


def test_the_limit_of_a_computation_counts_only_its_cpu_time(tmp_path: Path) -> None:
    done = run_computation(tmp_path, 'sleep 5.5 && [ "$(ulimit -t)" = 5 ]', limit_s=5)
    assert done.stdout.endswith("1 passed, 0 failed\n"), done


@pytest.mark.parametrize("hang", ["while :; do :; done", "sleep 3600"])
def test_a_computation_that_hangs_is_stopped(tmp_path: Path, hang: str) -> None:
    done = run_computation(tmp_path, hang, limit_s=1)
    assert done.returncode == 1 and "stopped after its limit" in done.stdout, done
