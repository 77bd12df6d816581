# run-tests: runs alone
"""etcd's own process-level tests, unchanged, with a link named etcd to Synod as their server.

Each test must pass unless etcd_suite.txt lists it. LISTED=differs runs the known differences instead, and
ENGINE=etcd runs real etcd. The tests use fixed ports, so each gets a network namespace that has only loopback.
They also have fixed deadlines, so scripts/run-tests runs nothing beside this file, and a test that fails during a
measured stall runs again. The output of each try stays in build/clients/etcd-suite.
"""

import itertools
import os
import re
import subprocess
import tempfile
from pathlib import Path

import pytest
from go_tests import ENGINES

from client_programs import HERE, build, need, output_folder
from real_etcd import etcd_program
from slow_machine import rerun_if_slow, unless_stalled
from synod_cluster import SYNOD, Skip

MODULE = "go.etcd.io/etcd/tests/v3"
LIMIT_S = 400
ELECTION_S = 1  # etcd's default election timeout
# The shell stays as process 1, so that the test receives signals as usual, and its servers end with it.
NAMESPACES = ["unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"]
ISOLATED = [*NAMESPACES, "sh", "-c", 'ip link set lo up && "$@"; exit', "sh"]

need("util-linux, iproute2 and curl", "unshare", "ip", "curl")
if subprocess.run([*ISOLATED, "true"], check=False).returncode != 0:
    raise Skip("needs user namespaces")

ENGINE = "etcd" if "etcd" in ENGINES else "raft"  # etcd's flags cannot choose an engine.
PACKAGES = {
    name: build(f"etcd-{name}", ".", "test", "-c", "-vet=off", "-tags=e2e", f"{MODULE}/{name}")
    for name in ("common", "e2e")
}
SOURCE = subprocess.check_output(["go", "list", "-m", "-f", "{{.Dir}}", MODULE], cwd=f"{HERE}/go", text=True).strip()
LINKS = {
    "etcd": etcd_program("etcd") if ENGINE == "etcd" else os.path.abspath(SYNOD),
    "etcdctl": etcd_program("etcdctl"),
    "etcdutl": etcd_program("etcdutl"),
    "fixtures": f"{SOURCE}/fixtures",
}


def run_package(package: str, *flags: str) -> str:
    """Returns the output. The exit code says nothing, because some tests leave a goroutine behind when run alone."""
    with tempfile.TemporaryDirectory() as top:
        for name, target in LINKS.items():
            Path(top, name).symlink_to(target)
        Path(top, "run").mkdir()  # The tests read ../fixtures.
        return subprocess.run(
            [*ISOLATED, PACKAGES[package], f"-bin-dir={top}", f"-test.timeout={LIMIT_S}s", *flags],
            cwd=Path(top, "run"),
            env={"PATH": os.environ["PATH"], "TMPDIR": top, "EXPECT_DEBUG": "1"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            timeout=2 * LIMIT_S,
            check=False,
        ).stdout


def chosen_tests() -> list[str]:
    tests = [f"{p}/{name}" for p in PACKAGES for name in re.findall(r"(?m)^Test\w+", run_package(p, "-test.list=."))]
    lines = re.findall(r"(?m)^(\w+) +(\S+)", Path(HERE, "etcd_suite.txt").read_text())
    listed = {test: kind for kind, test in lines}
    assert listed.keys() < set(tests)
    # The tests of watch delays allow 150 ms under a load that fills the CPUs, so they judge the machine.
    return [test for test in tests if listed.get(test) == os.environ.get("LISTED") and "WatchDelay" not in test]


def runs_alone(test: str) -> bool:
    """These cannot share the CPUs: they hash dozens of passwords, use tokens that soon expire, or start etcdctl
    hundreds of times before one deadline."""
    return bool(re.search("Perm$|JWT|TinySnapshotCatchup|VerifyHashKV|CertCNWithWithConcurrent", test))


def has_passed(output: str) -> bool:
    """A test that has skipped itself, or all of its subtests, has not passed."""
    return "PASS" in output.splitlines() and ("    --- PASS" if "--- SKIP" in output else "--- PASS") in output


def run_test(test: str, _engine: str) -> None:
    """Only a stall of half the deadline earns a rerun."""
    package, name = test.split("/")
    tries = itertools.count(1)

    def attempt(_scale: int) -> None:
        log = Path(output_folder("etcd-suite"), f"{package}-{name}.{next(tries)}.log")
        with unless_stalled(ELECTION_S / 2):
            output = run_package(package, "-test.v", f"-test.run=^{name}$")
            log.write_text(output)
            if not has_passed(output):
                raise AssertionError(f"{log} ends with:\n{output[-2000:]}")

    rerun_if_slow(test, attempt)


@pytest.mark.parametrize("engine", [ENGINE])
@pytest.mark.parametrize("test", sorted(chosen_tests(), key=runs_alone))
def test_etcd(test, engine, go_results):
    if runs_alone(test):  # These come last, when the pool has finished all others.
        run_test(test, engine)
    else:
        go_results[test, engine].result()


test_etcd.run = lambda test, engine: None if runs_alone(test) else run_test(test, engine)
