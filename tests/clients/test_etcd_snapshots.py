"""Data moves between Synod and real etcd 3.4 and 3.7 by snapshot, and nothing changes on the way."""

import base64
import contextlib
import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from commands import curl, said
from real_etcd import etcd_program, identity, spawn_etcd
from synod_cluster import LOCAL, OK, PATIENCE, REFUSED, Cluster, synod, wait_for

ETCDCTL, ETCDUTL = etcd_program("etcdctl"), etcd_program("etcdutl")
ROOT_USER = "--user=root:secret"


@pytest.fixture(scope="module")
def release(etcd):
    """Gives the server, and the program that restores its snapshots. That is etcdctl for 3.4, which has no etcdutl."""
    etcdutl = Path(etcd).with_name("etcdutl")
    return etcd, etcdutl if etcdutl.exists() else etcdutl.with_name("etcdctl")


def ctl(node, *words, stdin="", code=0):
    command = [ETCDCTL, "--endpoints", node.endpoint, f"--command-timeout={PATIENCE}s", *map(str, words)]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert result.returncode == code, result
    return result.stdout + (result.stderr if code else "")


@contextlib.contextmanager
def serving(release, snapshot=None, restore=(), flags=()):
    with Cluster(nodes=1) as c:
        node = c[1]
        if snapshot:
            for words in ["status"], ["restore", *identity(node), *restore]:
                subprocess.run([release[1], "snapshot", *words, snapshot], check=True, capture_output=True)
        spawn_etcd(node, release[0], "--bcrypt-cost=4", "--heartbeat-interval=20", "--election-timeout=200", *flags)
        wait_for(lambda: node.http("/health")[0] == 200, "etcd")
        yield node


@contextlib.contextmanager
def restored(file, *flags, nodes=1):
    with Cluster(nodes=nodes) as c:
        for n in c.nodes.values():
            result = synod(
                "snapshot", "restore", file, "--config", c.config_path, "--node", n.id, "--data-dir", n.data_dir, *flags
            )
            assert result.returncode == OK, result
        c.start(ready=False)
        wait_for(lambda: all(n.ready() for n in c.nodes.values()), "the restored cluster")
        yield c


def save_for_etcd(c, file, *flags):
    result = synod("snapshot", "save", "--format=etcd", file, "--endpoints", c[1].endpoint, *flags)
    assert result.returncode == OK, result


def fill(node):
    """Writes history, values larger than a page, a lease and users. Gives the lease."""
    lease = ctl(node, "lease", "grant", 600).split()[1]
    for line in ("put a 1", "put gone 1", "put a 2", "del gone", f"put leased 1 --lease={lease}", "put a 3"):
        ctl(node, *line.split())
    for batch in range(2):
        puts = "".join(f"put k{batch}/{i} {'v' * 20000}\n" for i in range(59))
        ctl(node, "txn", stdin=f"\n{puts}\n\n")
    ctl(node, "put", "large", stdin="x" * 1000000)
    for line in (
        "del k0/ --prefix",
        "compact 4",
        "user add root:secret",
        "user add alice:wonder",
        "user add robot --no-password",
        "role add root",
        "role add reader",
        "role grant-permission reader read a",
        "user grant-role alice reader",
        "user grant-role root root",
        "auth enable",
    ):
        ctl(node, *line.split())
    return lease


def contents(node, lease):
    def ask(*words):
        answer = json.loads(ctl(node, ROOT_USER, "-w", "json", *words))
        return answer.pop("header", {}).get("revision"), answer

    assert ctl(node, "--user=alice:wonder", "get", "a") == "a\n3\n"
    assert "permission denied" in ctl(node, "--user=alice:wonder", "put", "a", 4, code=1)
    assert "compacted" in ctl(node, ROOT_USER, "get", "a", "--rev=3", code=1)
    held = ask("lease", "timetolive", lease, "--keys")[1]
    assert (held["granted-ttl"], held["keys"]) == (600, [base64.b64encode(b"leased").decode()])
    return [
        *(ask("get", "", "--prefix", f"--rev={revision}") for revision in (4, 5, 9, 0)),
        ask("user", "list"),
        ask("user", "get", "alice"),
        ask("role", "get", "reader"),
    ]


def test_everything_moves_there_and_back(release, tmp_path):
    there, back = tmp_path / "there.db", tmp_path / "back.db"
    with serving(release) as node:
        lease = fill(node)
        expected = contents(node, lease)
        ctl(node, ROOT_USER, "snapshot", "save", there)
    status = json.loads(synod("snapshot", "status", there, "-w", "json").stdout)
    assert [status[name] for name in ("revision", "keys", "leases", "users", "roles")] == [11, 62, 1, 3, 2]
    with restored(there, "--keep-history", nodes=3) as c:
        assert contents(c[2], lease) == expected
        save_for_etcd(c, back, ROOT_USER)
    with serving(release, back) as node:
        assert contents(node, lease) == expected
        for line in "del k1/ --prefix", "del large", "compact 13 --physical", "defrag", "put a 4":
            ctl(node, ROOT_USER, *line.split())


def test_a_backup_job_works_under_the_name_etcd(release, tmp_path):
    with Cluster(nodes=1) as c:
        spawn_etcd(c[1], c.program, "etcd")
        c.wait_ready()
        c.put("a", "1")
        ctl(c[1], "snapshot", "save", tmp_path / "nightly.db")
    with serving(release, tmp_path / "nightly.db") as node:
        assert ctl(node, "get", "a") == "a\n1\n"


def test_revisions_that_leapt_stay(release, tmp_path):
    first, second, third = (tmp_path / name for name in "abc")
    with serving(release) as node:
        ctl(node, "put", "a", 1)
        ctl(node, "snapshot", "save", first)
    with restored(first) as c:  # a client of etcd may have seen revision 3
        assert revision_of_a_put(c[1]) > 10**9
        assert "compacted" in ctl(c[1], "watch", "a", "--rev=3", code=5)
    with restored(first, "--first-revision=5000") as c:
        save_for_etcd(c, second)
    with serving(release, second) as node:
        ctl(node, "snapshot", "save", third)
        assert revision_of_a_put(node) == 5001
    with restored(third, "--keep-history") as c:
        assert revision_of_a_put(c[1]) == 5001
        assert c.get("a") == "1"


def revision_of_a_put(node):
    return json.loads(ctl(node, "put", "b", 1, "-w", "json"))["header"]["revision"]


@pytest.mark.parametrize("etcd", ["3.7"], indirect=True)  # etcd 3.4 cannot bump
def test_a_bumped_revision_stays(release, tmp_path):
    bump = "--bump-revision=1000", "--mark-compacted"
    first, second, third, fourth = (tmp_path / name for name in "abcd")
    with serving(release) as node:
        ctl(node, "put", "a", 1)
        ctl(node, "snapshot", "save", first)
    subprocess.run(
        [ETCDUTL, "snapshot", "restore", first, "--data-dir", tmp_path / "unstarted", *bump],
        check=True,
        capture_output=True,
    )
    with serving(release, first, bump) as node:
        ctl(node, "snapshot", "save", second)
    for file in tmp_path / "unstarted/member/snap/db", second:
        with restored(file, "--keep-history") as c:
            save_for_etcd(c, third)
            assert "compacted" in ctl(c[1], "get", "a", "--rev=1001", code=1)
            assert ctl(c[1], "get", "", "--prefix", "--rev=1002") == "a\n1\n"
            assert revision_of_a_put(c[1]) == 1003
    with serving(release, third, bump) as node:  # no key was written at the revision of this file
        assert revision_of_a_put(node) == 2003
        ctl(node, "snapshot", "save", fourth)
    with restored(fourth, "--keep-history") as c:
        assert "compacted" in ctl(c[1], "get", "a", "--rev=2001", code=1)
        assert ctl(c[1], "get", "", "--prefix") == "a\n1\nb\n1\n"
        assert revision_of_a_put(c[1]) == 2004


def test_the_database_of_a_member_needs_its_wal(release, tmp_path):
    with serving(release) as node:
        db = Path(node.data_dir, "member/snap/db")
        ctl(node, "put", "a", 1)
        ctl(node, "snapshot", "save", tmp_path / "early")
        ctl(node, "put", "a", 2)
        said(synod("snapshot", "status", db), LOCAL, "in use by a running etcd")
        node.stop()
        with restored(db) as c:
            assert c.get("a") == "2"
        os.makedirs(tmp_path / "member/snap")
        alone = shutil.copy(db, tmp_path / "member/snap")
        said(synod("snapshot", "status", alone), LOCAL, "there is no WAL", "--skip-hash-check")
        subprocess.run(
            [release[1], "snapshot", "restore", alone, "--skip-hash-check", "--data-dir", tmp_path / "again"],
            check=True,
            capture_output=True,
        )
        assert synod("snapshot", "status", tmp_path / "again/member/snap/db").returncode == OK
        db.write_bytes((tmp_path / "early").read_bytes()[:-32])  # as a kill leaves it
        said(
            synod("snapshot", "restore", db, "--data-dir", tmp_path / "new"),
            LOCAL,
            "its WAL has a change",
            "etcdctl snapshot save",
        )
        assert not (tmp_path / "new").exists()


def test_a_corrupt_alarm_needs_a_flag(release):
    with serving(release) as node:
        file = node.data_dir + ".db"
        for alarm in "NOSPACE", "CORRUPT":
            assert curl(node, "maintenance/alarm", action="ACTIVATE", memberID=1, alarm=alarm)["alarms"]
            ctl(node, "snapshot", "save", file)
            restore = "snapshot", "restore", file, "--data-dir", file + alarm
            result = synod(*restore)
            if alarm == "CORRUPT":
                assert result.returncode != OK and b"--accept-corrupt" in result.stderr, result
                result = synod(*restore, "--accept-corrupt")
            assert result.returncode == OK and (b"CORRUPT alarm" in result.stderr) == (alarm == "CORRUPT"), result


def test_import_and_export_work_against_etcd(release):
    lines = "".join(f'{{"key":"k{i:03}","value":"{i}"}}\n' for i in range(300))
    lines += '{"key_base64":"/w==","value_base64":"gA=="}\n'
    with serving(release, flags=["--max-txn-ops=50", "--max-request-bytes=4096"]) as node:
        aim = "--endpoints", node.endpoint
        refused = synod("import", *aim, stdin=lines + json.dumps({"key": "large", "value": "v" * 5000}))
        assert b"refuses line 302" in refused.stderr
        assert synod("export", "--allow-empty", *aim).stdout == b""
        assert synod("import", *aim, stdin=lines).stdout == b"imported 301 keys\n"
        assert ctl(node, "get", "k299") == "k299\n299\n"
        assert synod("export", *aim).stdout.decode() == lines


def test_a_dry_run_of_import_checks_sizes_and_raises_no_alarm(release):
    with serving(release, flags=["--quota-backend-bytes=500000"]) as node:
        for size, code in (1_000_000, OK), (1_800_000, REFUSED):
            line = json.dumps({"key": "k", "value": "v" * size})
            assert synod("import", "--dry-run", "--endpoints", node.endpoint, stdin=line).returncode == code
        assert ctl(node, "alarm", "list") == ctl(node, "get", "k") == ""
