"""What pytest needs beyond pyproject.toml: the marks `needs` and `long`, and the lines that scripts/run-tests reads."""

import os
import re
import shutil
from collections import Counter
from pathlib import Path

import pytest

# A failed assertion shows its values in the fixtures, too.
FIXTURES = [path.stem for path in Path(__file__).parent.glob("support/python/*.py")]
pytest.register_assert_rewrite(*FIXTURES, "browser", "go_tests", "interface", "libraries")
RUNS_LONG_CASES = r"pytest\.mark\.long|^# run-tests: .*\blong\b"


def pytest_itemcollected(item):
    """Refuses a long case that no tier would run. scripts/run-tests reads a test file, but not its helpers."""
    if item.path.parent.name in ("clients", "pages"):  # These tiers run all their cases.
        return
    if item.get_closest_marker("long") and not re.search(RUNS_LONG_CASES, item.path.read_text(), re.M):
        raise pytest.UsageError(f"{item.nodeid} gets the mark long from a helper; add '# run-tests: also in long'")


def pytest_runtest_setup(item):
    for mark in item.iter_markers("needs"):
        for program in mark.args:
            if not (os.path.exists(program) if "/" in program else shutil.which(program)):
                pytest.skip(f"{program} is not there")


def pytest_unconfigure(config):
    """Says why each case was skipped, and ends with the counts. A case that runs a Go test counts its subtests."""
    terminal = config.pluginmanager.get_plugin("terminalreporter")
    if terminal is None or config.option.collectonly:
        return
    counts = Counter()
    for verdict in "passed", "failed", "error", "skipped":
        for report in terminal.stats.get(verdict, []):
            subtests = dict(getattr(report, "user_properties", [])).get("subtests")
            counts += subtests or Counter([report.outcome])
            if subtests and subtests["skipped"]:
                print(f"skipped {report.nodeid} (skipped by the Go test)")
            if report.skipped:
                print(f"skipped {report.nodeid} ({report.longrepr[2].split(': ', 1)[-1]})")
    print(f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped")
