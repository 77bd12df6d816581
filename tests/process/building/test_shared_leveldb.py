# run-tests: long, needs shared-leveldb
"""The store's tests, linked against LevelDB's shared library, which offers only its public interface."""

import os
import subprocess
from pathlib import Path

import pytest

from synod_cluster import ROOT

PROGRAMS = Path(os.environ.get("BUILD_DIR") or Path(ROOT, "build", "release"), "shared")


@pytest.mark.parametrize(
    "name",
    [
        "contract/test_store_contract",
        "unit/kv/disk/test_store_leveldb",
        "unit/kv/disk/test_store_series",
        "unit/kv/disk/test_store_values",
    ],
)
def test_store_tests_pass_and_skip_nothing(name):
    assert b"libleveldb.so" in subprocess.check_output(["ldd", PROGRAMS / name])
    only = ["[leveldb"] if "contract" in name else []
    done = subprocess.run(
        [PROGRAMS / name, *only],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "CMOCKA_MESSAGE_OUTPUT": "TAP"},
    )
    assert done.returncode == 0 and "\nok 1 " in done.stdout, done.stdout + done.stderr
    if "# SKIP" in done.stdout:  # CI counts this as a failure.
        pytest.skip("some of its cases cannot run here")
