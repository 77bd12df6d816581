"""`make release-check` resumes the parts that have not yet passed on the same code (CONTRIBUTING.md)."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest

from synod_cluster import ROOT

MAKEFILE = """
one two fresh-seeds mutants other test-release:
\t@echo ran $@; echo $(FRESH_SEED) >>build/seeds; $(DURING_$@)
"""


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    files = ["scripts/release-check", "scripts/skip-part", ".gitignore"]
    subprocess.run(["cp", "--parents", *files, tmp_path], cwd=ROOT, check=True)
    (tmp_path / "Makefile").write_text(MAKEFILE)
    subprocess.run("touch a.c && git init -q && git add .", shell=True, cwd=tmp_path, check=True)
    return tmp_path


def check(tree: Path, *parts: str, **variables: str) -> tuple[int, list[str]]:
    """Returns the exit code and the parts that ran."""
    env = {"PATH": os.environ["PATH"], **variables}
    command = [f"{tree}/scripts/release-check", *(parts or ("one", "two"))]
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
    print(done.stdout)
    return done.returncode, [line.split()[1] for line in done.stdout.splitlines() if line.startswith("ran ")]


def test_only_a_failed_part_runs_again_and_it_keeps_its_seed(tree: Path) -> None:
    assert check(tree, DURING_one="false") == (1, ["one", "two"])
    assert check(tree) == (0, ["one"])
    assert check(tree) == (0, [])
    assert len(set((tree / "build/seeds").read_text().split())) == 1


def test_a_skipped_part_blocks_nothing_and_is_no_pass(tree: Path, capsys) -> None:
    skip = "scripts/skip-part the mirror is down"
    assert check(tree, DURING_one=skip) == (0, ["one", "two"])
    said = capsys.readouterr().out
    assert "release-check: one skipped, because the mirror is down\nrelease-check: 1 passed, 1 skipped" in said
    assert check(tree, DURING_one=f"{skip}; false") == (1, ["one"])
    assert check(tree) == (0, ["one"])
    assert check(tree) == (0, [])


@pytest.mark.parametrize(
    ("program", "script", "code", "said"),
    [
        ("unshare", "false", 0, "skipped, because hiding the system's headers needs root"),
        ("setpriv", "false", 0, "skipped, because the user nobody cannot enter"),
        ("micromamba", "false", 0, "skipped, because conda-forge cannot be reached"),
        ("micromamba", '[ "$1" != env ]', 1, "conda-forge cannot provide scripts/environment.yaml"),
    ],
)
def test_the_check_without_root_is_skipped_unless_its_list_is_wrong(tree, program, script, code, said):
    files = ["scripts/without-root", "scripts/environment.yaml"]
    subprocess.run(["cp", "--parents", *files, tree], cwd=ROOT, check=True)
    for name, text in {"id": "echo 0", "unshare": "", "setpriv": "", "micromamba": "false", program: script}.items():
        (tree / name).write_text(f"#!/bin/sh\n{text}\n")
        (tree / name).chmod(0o755)
    env = {"PATH": f"{tree}:{os.environ['PATH']}", "TMPDIR": str(tree)}
    done = subprocess.run([tree / files[0]], env=env, capture_output=True, text=True, check=False)
    assert done.returncode == code and said in done.stdout + done.stderr, done
    assert not list(tree.glob("synod-without-root.*"))


@pytest.mark.parametrize("change", ["echo x >a.c", "rm a.c", "touch new.c", "echo x >local.mk"])
def test_all_parts_run_again_after_a_change(tree: Path, change: str) -> None:
    assert check(tree) == (0, ["one", "two"])
    subprocess.run(change, shell=True, cwd=tree, check=True)
    assert check(tree) == (0, ["one", "two"])


def test_a_pass_with_other_settings_does_not_count(tree: Path) -> None:
    assert check(tree, SETTINGS="SEEDS=1") == check(tree) == (0, ["one", "two"])


def test_a_part_during_which_the_code_changed_does_not_count(tree: Path) -> None:
    assert check(tree, DURING_two="touch new.c") == (1, ["one", "two"])
    (tree / "new.c").unlink()
    assert check(tree) == (0, ["two"])


@pytest.mark.parametrize(
    ("path", "kept"),
    [("CHANGELOG.md", 3), ("docs/guide/tls.md", 2), ("tests/process/a.py", 1), ("tests/mutants/a", 1), ("kv/a.c", 0)],
)
def test_a_change_repeats_only_the_parts_that_read_it(tree: Path, path: str, kept: int) -> None:
    parts = ["fresh-seeds", "mutants", "other", "test-release"]
    assert check(tree, *parts) == (0, parts)
    (tree / path).parent.mkdir(parents=True, exist_ok=True)
    (tree / path).touch()
    assert check(tree, *parts) == (0, parts[kept:])


def test_ci_keeps_the_names_of_its_stages() -> None:
    done = subprocess.run([f"{ROOT}/.ci/run", "none"], capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert set(done.stderr.split("the stages are:")[1].split()) >= {
        "quick",
        "libraries",
        "rest",
        "long",
        "asan",
        "lint",
    }


def test_the_workflow_runs_ci_and_each_part_of_the_release() -> None:
    workflow = Path(ROOT, ".github/workflows/ci.yml").read_text()
    parts = re.findall(r"^RELEASE_PARTS := ((?:.*\\\n)*.*)", Path(ROOT, "mk/tests.mk").read_text(), re.M)[0]
    scheduled = re.findall(r"'schedule'\) &&\s+'(\[.*?\])'", workflow, re.S)[0]
    # check-worlds needs an idle machine, which CI does not have.
    assert "check-worlds" in parts
    assert json.loads(scheduled) == parts.replace("\\", "").replace("check-worlds", "").split()
    stages = re.findall(r"^stages=\((.*)\)", Path(ROOT, ".ci/run").read_text(), re.M)[0].split()
    assert f"|| '{json.dumps(stages)}'" in workflow
    assert 'run: .ci/run "$PART"\n' in workflow and 'run: make release-check PART="$PART"' in workflow
