# run-tests: long
"""`make test T=NAME` builds what the test runs, and no more (CONTRIBUTING.md)."""

import os
import re
import subprocess

import pytest

from synod_cluster import ROOT

NODE = "synod synod-bench shim_preload.so"
PRODUCT = "libkv.a libnet.a libproto.a libconsensus.a libbase.a"


@pytest.mark.parametrize(
    ("name", "built"),
    [
        ("test_install_deps.py unit/test_map.c", "test_map death.c libbase.a"),
        ("unit/test_json_to_pb.c", "test_json_to_pb json_pieces.c libproto.a libconsensus.a libbase.a"),
        ("test_stuck_writes.py", f"{NODE} {PRODUCT}"),
        ("shrunk/trial-within", f"{PRODUCT} synod-sim liblab.a"),
        ("test_bench_links.py", f"{NODE} {PRODUCT} synod-sim liblab.a"),
    ],
)
def test_plan_for_an_empty_build_folder(name, built, tmp_path):
    command = [
        "make",
        "-n",
        "test",
        f"T={name}",
        *(f"{folder}={tmp_path}/{folder}" for folder in ("OUT", "BIN", "LIB")),
    ]
    plan = subprocess.check_output(command, cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True)
    assert set(re.findall(r"'  (?:LINK +\S*|AR +\S*|CC +tests/support)/(\S+)'", plan)) == set(built.split())
