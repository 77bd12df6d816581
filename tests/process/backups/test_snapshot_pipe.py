# run-tests: sanitized
"""Snapshots through stdin and stdout (docs/guide/backup.md)."""

import subprocess

import pytest

from commands import said
from synod_cluster import LOCAL, OK, PATIENCE, SYNOD, USAGE, Cluster


@pytest.mark.parametrize("layout", ["synod", "etcd"])
def test_a_snapshot_goes_through_pipes_whole_or_the_command_fails(layout, tmp_path):
    def snapshot(*words, data=b"", out=subprocess.PIPE):
        command = [SYNOD, "snapshot", *words]
        return subprocess.run(
            command, cwd=tmp_path, input=data, stdout=out, stderr=subprocess.PIPE, timeout=PATIENCE, check=False
        )

    with Cluster(nodes=1) as c, open("/dev/full", "wb") as full:
        c.start()
        c.put("k", "v" * 100000)
        save = "save", "-", "--format", layout, "--endpoints", c[1].endpoint
        saved, failed = snapshot(*save), snapshot(*save, out=full)
    assert saved.returncode == OK and b"keys      1" in saved.stderr
    assert failed.returncode == LOCAL and b"incomplete" in failed.stderr
    assert snapshot("status", "-", data=saved.stdout).stdout == saved.stderr
    said(snapshot("status", "-"), LOCAL, "stdin is empty")
    said(snapshot("restore", "-", data=saved.stdout[:-32]), LOCAL, "truncated")
    said(snapshot("restore", "-", "--revision", "1", data=saved.stdout), USAGE, "archive")
    assert not list(tmp_path.iterdir())
    assert b"keys: 1 of revision 2" in snapshot("restore", "-", "--data-dir", "new", data=saved.stdout).stdout
