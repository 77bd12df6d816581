"""Each linter of `make lint` finds a fault in a new file, and the exemption follows an old file that moves.

run-tests: long
"""

import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from synod_cluster import ROOT, Skip

pytestmark = pytest.mark.needs("git")

UNQUOTED = "#!/bin/sh\nrm $1\n"
UNTYPED = "def twice(number):\n    return 2 * number\n"


class Clone:
    """A repository whose first commit is the exempt one. That commit holds a script that shellcheck refuses."""

    def __enter__(self):
        if not any(shutil.which(name) for name in ("micromamba", "mamba", "conda")):
            raise Skip("the linters come from conda-forge, and need micromamba, mamba or conda")
        self.dir = Path(tempfile.mkdtemp())
        for name in (".clang-format", ".clang-tidy", "pyproject.toml"):
            shutil.copy(f"{ROOT}/{name}", self.dir)
        (self.dir / "old.sh").write_text(UNQUOTED)
        (self.dir / "lab").mkdir(parents=True)
        self.git("init")
        self.commit()
        self.git("tag", "release")
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.dir)

    def git(self, *words):
        settings = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *settings, *words], cwd=self.dir, check=True, capture_output=True)

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message", "step")

    def failing_linters(self):
        command = [f"{ROOT}/scripts/with-tools", f"{ROOT}/scripts/lint", "--root", self.dir]
        done = subprocess.run([*command, "--exempt-commit", "release"], capture_output=True, text=True, check=False)
        names = [line[5:] for line in done.stdout.splitlines() if line.startswith("---- ")]
        assert done.stdout.endswith(" failed\n") and done.returncode == bool(names), done
        return names


def test_each_linter_finds_a_fault_in_a_new_file():
    with Clone() as clone:
        for name, text, linters in [
            ("a.c", "int  a;\n", ["clang-format"]),
            ("tests/a.c", "int f(void)\n{\n    int *p = 0;\n    return *p;\n}\n", ["clang-tidy"]),
            ("a.h", "#define TWICE(x) x * 2\n", ["clang-tidy"]),
            ("tests/a.py", "import os\n", ["ruff"]),
            ("tests/a.py", UNTYPED, []),
            ("script", "#!/usr/bin/env python3\n" + UNTYPED, ["mypy"]),
            ("tests/script", UNQUOTED, ["shellcheck"]),
            ("tests/script", UNQUOTED.replace("/sh", "/dash"), ["shellcheck"]),
            ("lab/a.py", UNTYPED, ["mypy"]),
        ]:
            (clone.dir / name).write_text(text)
            assert clone.failing_linters() == linters, (name, text)
            (clone.dir / name).unlink()


def test_the_exemption_follows_a_file_and_not_its_path():
    with Clone() as clone:
        clone.git("mv", "old.sh", "moved.sh")
        assert clone.failing_linters() == []
        clone.commit()
        (clone.dir / "moved.sh").write_text("#!/bin/sh\nls $2 $3 $4\n")
        clone.commit()
        clone.git("mv", "moved.sh", "tests/moved.sh")
        clone.commit()
        assert clone.failing_linters() == []
        (clone.dir / "old.sh").write_text(UNQUOTED)
        assert clone.failing_linters() == ["shellcheck"]
