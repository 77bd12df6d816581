"""No job destroys the last backup of another cluster (docs/guide/backup.md)."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from commands import said
from synod_cluster import OK, ROOT, SYNOD, Cluster, synod

TODAY = "2027-01-05"


@pytest.fixture(scope="module")
def c():
    with Cluster(nodes=1) as cluster:
        cluster.start()
        cluster.put("k", "precious")
        yield cluster


@pytest.fixture(scope="module")
def backups(c):
    """The contents of files, all of one revision: "own" is from the cluster `c`, and "a" and "b" are from others."""

    def saved(cluster, *flags):
        return synod("snapshot", "save", "-", *flags, "--endpoints", cluster[1].endpoint).stdout

    files = {"own": saved(c), "empty": b""}
    for name in "a", "b":
        with Cluster(nodes=1) as other:
            other.start()
            other.put("k", "precious")
            files |= {name: saved(other), "etcd": saved(other, "--format", "etcd")}
    return files | {f"damaged {name}": files[name].replace(b"precious", b"precioux") for name in ("a", "own")}


def cluster_of(backup):
    return json.loads(said(synod("snapshot", "status", "-", "-w", "json", stdin=backup), OK))["cluster"]


@pytest.mark.parametrize(
    ("old", "layout", "is_kept"),
    [
        ("a", "synod", True),
        ("own", "synod", False),
        ("damaged a", "synod", False),
        ("empty", "synod", False),
        ("etcd", "synod", False),
        ("a", "etcd", True),
        ("own", "etcd", False),
        ("etcd", "etcd", False),
    ],
)
def test_a_save_keeps_the_sound_backup_of_another_cluster(c, backups, tmp_path, old, layout, is_kept):
    file = tmp_path / "backup.snap"
    file.write_bytes(backups[old])
    done = synod("snapshot", "save", file, "--format", layout, "--endpoints", c[1].endpoint)
    assert done.returncode == OK, done
    assert int(cluster_of(file.read_bytes()), 16) in (0, int(cluster_of(backups["own"]), 16))
    others = {path.name: path.read_bytes() for path in tmp_path.iterdir() if path != file}
    assert others == ({f"backup.snap.{cluster_of(backups[old])}": backups[old]} if is_kept else {})
    assert all(f"is kept as {tmp_path / name}\n" in done.stderr.decode() for name in others), done


def test_a_kept_file_is_never_replaced(c, backups, tmp_path):
    file, kept = tmp_path / "backup", tmp_path / f"backup.{cluster_of(backups['a'])}"
    kept.write_text("from an earlier night")
    for _ in range(2):
        file.write_bytes(backups["a"])
        assert synod("snapshot", "save", file, "--endpoints", c[1].endpoint).returncode == OK
    assert kept.read_text() == "from an earlier night"
    assert [Path(f"{kept}.{n}").read_bytes() for n in (2, 3)] == [backups["a"]] * 2


def run_nightly_job(c, folder, keep="2"):
    date = f"""date() {{ command date -d '{TODAY} 11:30' "$@"; }}; . "$0" """
    path = f"{os.path.dirname(SYNOD)}:{os.environ['PATH']}"
    settings = {"SYNOD_ENDPOINTS": c[1].endpoint, "SYNOD_BACKUP_KEEP": keep, "PATH": path}
    command = ["sh", "-c", date, Path(ROOT, "cluster-configs/synod-backup")]
    return subprocess.run(command, cwd=folder, env=os.environ | settings, capture_output=True, check=False).returncode


# Each row has the files of earlier nights, from the oldest to the newest. Those with a star have to stay.
NIGHTS = [
    ["own", "damaged own", "empty", "*own"],
    ["a", "*a", "own", "*own"],
    ["a", "*a", "b", "*b", "*own"],
    ["a", "*a", "*damaged a", "*own"],
    ["etcd", "*etcd", "*own"],
]


@pytest.mark.parametrize("name", ["2026-12-0{}.snap", "2026-12-0{}T120000.snap"])
@pytest.mark.parametrize("nights", NIGHTS, ids=", ".join)
def test_the_nightly_job_keeps_the_newest_sound_backup_of_each_cluster(c, backups, tmp_path, nights, name):
    files = {name.format(day): content for day, content in enumerate(nights, 1)}
    for file, content in files.items():
        (tmp_path / file).write_bytes(backups[content.lstrip("*")])
    assert run_nightly_job(c, tmp_path) == OK
    assert set(os.listdir(tmp_path)) == {file for file in files if files[file][0] == "*"} | {f"{TODAY}.snap"}


def test_the_nightly_job_deletes_or_replaces_no_snapshot_of_today(c, backups, tmp_path):
    for day in TODAY, "9999-01-01", "9999-01-01T120000", "9999-01-02":
        (tmp_path / f"{day}.snap").write_bytes(backups["damaged own"])
    assert run_nightly_job(c, tmp_path) == OK
    assert sorted(os.listdir(tmp_path)) == [f"{TODAY}.snap", f"{TODAY}T113000.snap", "9999-01-02.snap"]
    assert (tmp_path / f"{TODAY}.snap").read_bytes() == backups["damaged own"]


@pytest.mark.parametrize("keep", ["0", "-1", "", "two"])
def test_the_nightly_job_only_saves_if_the_number_of_days_is_wrong(c, tmp_path, keep):
    (tmp_path / "2001-01-01.snap").touch()
    assert run_nightly_job(c, tmp_path, keep) == 1
    assert sorted(os.listdir(tmp_path)) == ["2001-01-01.snap", f"{TODAY}.snap"]
