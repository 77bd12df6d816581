"""`go vet` has no finding in the Go files that `make lint` covers. It runs here, because it compiles etcd's modules."""

import fcntl
import json
import os
import subprocess
from pathlib import Path

import pytest

import client_programs
from synod_cluster import ROOT

pytestmark = pytest.mark.needs("go", "git", f"{ROOT}/.git")


def findings(files):
    """Vets the packages of the files, and returns what it says about those files."""
    found = []
    for folder in sorted({file.parent for file in files}):
        command = ["go", "vet", "-json", "-tags=pin", *client_programs.QUICKLY, "."]
        # The lock and the flags are those of client_programs.build, so that each package is compiled once.
        with open(client_programs.__file__, "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            output = subprocess.check_output(command, cwd=folder, env={"GOGC": "400", **os.environ}, text=True)
        while output := output.strip():
            packages, end = json.JSONDecoder().raw_decode(output)
            output = output[end:]
            for analyzers in packages.values():
                found += [finding for some in analyzers.values() for finding in some]
    return [finding for finding in found if Path(finding["posn"].rsplit(":", 2)[0]) in files]


def test_only_the_given_files_count(tmp_path):
    (tmp_path / "go.mod").write_text("module example\n")
    for name in "Old", "New":
        source = f'package example\nimport "fmt"\nfunc {name}() {{ fmt.Printf("%d", "text") }}\n'
        (tmp_path / f"{name}.go").write_text(source)
    (finding,) = findings({tmp_path / "New.go"})
    assert "New.go:3:" in finding["posn"]


def test_new_files_have_no_finding():
    def listed(*command):
        return {
            Path(ROOT, line).resolve() for line in subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
        }

    files = listed("git", "ls-files", "--cached", "--others", "--exclude-standard", "*.go")
    files -= listed("scripts/lint", "--list-exempt")
    assert files
    assert findings(files) == []
