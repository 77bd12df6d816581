# run-tests: long
"""`make test` builds only what it runs, and each other test has a home (CONTRIBUTING.md)."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from synod_cluster import ROOT

NODE = "synod synod-bench shim_preload.so"
PRODUCT = "libtools.a libkv.a libnet.a libproto.a libconsensus.a libbase.a"


def output(*command: str) -> str:
    return subprocess.check_output(command, cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True)


def plan(folder: Path, *words: str) -> str:
    """Returns the commands that make would run if nothing were built."""
    return output("make", "-n", "V=1", *words, *(f"{name}={folder}/{name}" for name in ("OUT", "BIN", "LIB")))


def sources_run_by(commands: str) -> set[str]:
    (command,) = re.findall(r"^(?:\w+=\w+ )?(scripts/run-tests .*)", commands, re.M)
    return set(output(*command.split(), "--list").split())


@pytest.mark.parametrize(
    ("name", "built"),
    [
        ("test_install_deps.py unit/base/test_map.c", "test_map death.c libbase.a"),
        ("unit/proto/test_json_to_pb.c", "test_json_to_pb json_pieces.c libproto.a libconsensus.a libbase.a"),
        ("test_stuck_writes.py", f"{NODE} {PRODUCT}"),
        ("shrunk/trial-within", f"{PRODUCT} synod-sim liblab.a"),
        ("test_bench_links.py", f"{NODE} {PRODUCT} synod-sim liblab.a"),
    ],
)
def test_plan_for_an_empty_build_folder(name, built, tmp_path):
    commands = plan(tmp_path, "test", f"T={name}")
    assert set(re.findall(r"'  (?:LINK +\S*|AR +\S*|CC +tests/support)/(\S+)'", commands)) == set(built.split())


def test_quick_suite_links_only_what_it_runs(tmp_path: Path) -> None:
    commands = plan(tmp_path, "test")
    tests = {Path(source).stem for source in sources_run_by(commands) if re.fullmatch(r"tests/.*\.c", source)}
    assert set(re.findall(r"'  LINK +\S*/(\S+)'", commands)) == {*tests, *NODE.split(), "synod-sim"}


def test_quick_and_long_suites_together_run_every_test(tmp_path: Path) -> None:
    quick, long = (sources_run_by(plan(tmp_path, target, "SUBMAKE=true")) for target in ("test", "test-long"))
    patterns = (
        "tests/**/test_*.c",
        "tests/**/test_*.py",
        "tests/**/test_*.sh",
        "tests/fuzz/fuzz_*",
        "tests/shrunk/*",
        "lab/faults/*.fault",
        "scripts/check-*",
    )
    files = {str(path.relative_to(ROOT)) for pattern in patterns for path in Path(ROOT).glob(pattern)}
    assert {file for file in files if not file.startswith("tests/support/")} <= quick | long


def test_ci_and_the_release_run_all_of_them_and_ci_those_that_guard_data(tmp_path: Path) -> None:
    def sources(*targets: str) -> set[str]:
        return {source for target in targets for source in sources_run_by(plan(tmp_path, target, "SUBMAKE=true"))}

    ci = sources("test", "test-rest", "asan-quick")
    assert ci | sources("test-release") == sources("test", "test-long")
    assert not [source for source in ci if source.startswith(("tests/clients/", "tests/pages/"))]
    processes = {Path(source).name for source in ci if source.startswith("tests/process/")}
    names = "bad_disk damage deleted_log old_copy refused_start repair scrub trim upgrade value_files wrong_state"
    assert {f"test_{name}.py" for name in [*names.split(), "etcdctl", "browser", "library_abi"]} <= processes
