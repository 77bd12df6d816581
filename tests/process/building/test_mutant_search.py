"""How scripts/mutants and scripts/break read a sweep. Few seeds are void, so a script stands in for the simulator."""

import importlib
import sys

import pytest

from synod_cluster import ROOT

# Seed 2 is void, and seed 4 is red. Like `sweep --until-red`, this stops at either.
SWEEP = """
import json, sys
flags = dict(zip(sys.argv, sys.argv[1:]))
first, seeds = int(flags["--from"]), int(flags["--seeds"])
failed = [seed for seed in (2, 4) if first <= seed < first + seeds][:1]
reds = [{"seed": f"raft:{seed}", "void": seed == 2, "text": ""} for seed in failed]
runs = failed[0] - first + 1 if failed else seeds
with open(flags["--json"], "w") as file:
    json.dump({"runs": runs, "void": failed.count(2), "real_us": runs * 1000000, "reds": reds}, file)
sys.exit(len(failed))
"""


@pytest.mark.parametrize(
    ("seeds", "seconds", "found", "runs"),
    [(2, None, None, 2), (3, None, None, 3), (9, None, "raft:4", 4), (9, 60, "raft:4", 4), (9, 2, None, 2)],
)
def test_a_void_run_neither_finds_a_mutant_nor_ends_the_search(tmp_path, monkeypatch, seeds, seconds, found, runs):
    monkeypatch.syspath_prepend(f"{ROOT}/scripts/lib")
    program = tmp_path / "synod-sim"
    program.write_text(f"#!{sys.executable}{SWEEP}")
    program.chmod(0o755)
    mutant = importlib.import_module("mutant").Mutant("raft_commits_old_terms")
    mutant.program, mutant.folder = str(program), str(tmp_path)
    red, count = mutant.sweep(1, seeds, seconds)
    assert (red and red["seed"], count) == (found, runs)
