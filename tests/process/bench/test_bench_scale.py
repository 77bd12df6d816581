# run-tests: long
"""scripts/bench-scale, and its load `synod-bench update`."""

import json
import subprocess
from pathlib import Path

from load import BENCH
from synod_cluster import PATIENCE, ROOT, Cluster


def scale(folder, words):
    command = [Path(ROOT, "scripts/bench-scale"), "--output", folder, *words.split()]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_each_update_of_one_client_succeeds():
    with Cluster(nodes=1) as c:
        c.start()
        flags = f"update --endpoints {c[1].endpoint} --clients 1 --key-space 3 --total 200 --value-size 7"
        subprocess.run([BENCH, *flags.split()], capture_output=True, check=True, timeout=PATIENCE)
        keys = json.loads(c.cli("get", "k", "--prefix", "-w", "json").stdout)["kvs"]
        assert (len(keys), sum(key["version"] for key in keys)) == (3, 100)


def test_a_size_that_does_not_fit_is_refused_before_anything_is_written(tmp_path):
    done = scale(tmp_path, "--gigabytes 1e9")
    assert done.returncode == 1 and "GB free; lower --gigabytes" in done.stderr, done
    assert not list(tmp_path.iterdir())


def test_the_script_times_every_step_and_leaves_no_data(tmp_path):
    done = scale(tmp_path, "--nodes 3 --gigabytes 0.005 --calls 1200")
    assert done.returncode == 0, done
    assert all(f"| {step} |" in done.stdout for step in ("backup", "replacing a member", "restore")), done
    assert [path.name for path in tmp_path.iterdir()] == ["scale.json"]
