"""The examples in the help that write a user's file keep it when there is nothing to write."""

import os
import subprocess
from pathlib import Path

import pytest

from synod_cluster import PATIENCE, SYNOD, Cluster, synod


def run_example(command, file, endpoint, home):
    """Runs the example of the command that names the file. Its stand-in for systemctl logs the file,
    and ends a watch by failing at the value 'last'."""
    (line,) = (line for line in synod("help", command).stdout.decode().splitlines() if file in line)
    systemctl = home / "systemctl"
    systemctl.write_text(f"#!/bin/sh\n(cat {file}; echo) >>reloads\n! grep -q last {file}\n")
    systemctl.chmod(0o755)
    path = f"{home}:{Path(SYNOD).resolve().parent}:{os.environ['PATH']}"
    line += " --rev 1" if command == "watch" else ""
    subprocess.run(
        ["sh", "-c", line], cwd=home, env={"PATH": path, "SYNOD_ENDPOINTS": endpoint}, timeout=PATIENCE, check=False
    )


def test_watch_skips_a_delete(tmp_path):
    with Cluster(nodes=1) as c:
        c.start()
        c.put("config", "first")
        c.cli("del", "config")
        c.put("config", "last")
        run_example("watch", "app.conf", c[1].endpoint, tmp_path)
        assert (tmp_path / "reloads").read_text() == "first\nlast\n"


@pytest.mark.parametrize(("command", "file"), [("get", "picture.png"), ("export", "all.jsonl")])
def test_a_failed_read_keeps_the_old_file(tmp_path, command, file):
    (tmp_path / file).write_text("old")
    with Cluster(nodes=1) as c:
        c.start()
        c.put("picture", "new")
        run_example(command, file, "not an endpoint", tmp_path)
        assert (tmp_path / file).read_text() == "old"
        run_example(command, file, c[1].endpoint, tmp_path)
        assert "new" in (tmp_path / file).read_text()
