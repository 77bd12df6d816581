"""Snapshots in etcd's format, without etcd. tests/clients/test_etcd_snapshots.py has the real one."""

import base64
import hashlib
import json
import os
import struct
import urllib.request
from pathlib import Path

import pytest

from commands import Newcomer, curl, said
from synod_cluster import LOCAL, OK, PATIENCE, USAGE, Cluster, synod


def save(c):
    file = Path(c.dir, "file.db")
    result = synod("snapshot", "save", "--format=etcd", file, "--endpoints", c[1].endpoint)
    assert result.returncode == OK, result
    return file, result


def sealed(pages):
    return pages + hashlib.sha256(pages).digest()


@pytest.mark.parametrize("layout", ["synod", "etcd"])
def test_a_save_keeps_a_sound_backup_with_a_higher_revision(layout, tmp_path):
    file = tmp_path / "backup"

    def save_as(c, wanted):
        return synod("snapshot", "save", file, "--format", wanted, "--endpoints", c[1].endpoint)

    with Cluster(nodes=1) as c, Cluster(nodes=1) as empty:
        c.start()
        empty.start()
        c.put("k", "precious")
        assert [save_as(c, wanted).returncode for wanted in ("synod", "etcd", layout)] == [OK] * 3
        good = file.read_bytes()
        for wanted in "synod", "etcd":
            said(save_as(empty, wanted), LOCAL, "backup of revision 2", "only at revision 1", "move it away")
        assert file.read_bytes() == good and os.listdir(tmp_path) == ["backup"]
        for unsound in good.replace(b"precious", b"precioux"), good[: len(good) // 2], b"":
            file.write_bytes(unsound)
            assert save_as(empty, layout).returncode == OK
        assert save_as(empty, "synod").returncode == OK
        file.write_bytes(file.read_bytes().replace(b"cluster format: ", b"cluster format: 9"))
        said(save_as(c, layout), LOCAL, "may be a later backup", "supports formats up to", "move that file away")


def test_the_token_key_from_a_file_with_passwords_is_replaced_before_the_first_login():
    def key(node):
        rows = synod("dump", "state", "--secrets", "--data-dir", node.data_dir).stdout.splitlines()
        return next(row["token_key"] for row in map(json.loads, rows) if row["type"] == "auth")

    with Cluster(nodes=1) as c, Cluster(nodes=3) as new:
        c.start()
        for words in "user add root:secret", "auth enable":
            assert synod(*words.split(), "--endpoints", c[1].endpoint).returncode == OK
        file = Path(c.dir, "file.db")
        login = "--user=root:secret", "--timeout=1m"
        assert synod("snapshot", "save", "--format=etcd", file, "--endpoints", c[1].endpoint, *login).returncode == OK
        for n in new.nodes.values():
            place = "--config", new.config_path, "--node", n.name, "--data-dir", n.data_dir
            assert synod("snapshot", "restore", file, *place).returncode == OK
        derived = key(new[1])
        new.start(ready=False)
        new[1].says("serving clients")
        # Unlike `synod log`, a read waits for the bootstrap.
        assert synod("get", "k", "--count-only", "--endpoints", new[1].endpoint, *login).returncode == OK
        assert b"replace the token key" in synod("log", "--endpoints", new[1].endpoint, *login).stdout
        new.stop()
        assert key(new[1]) != derived


def test_a_key_whose_lease_is_missing_is_detached_and_reported():
    with Cluster(nodes=1) as c, Cluster(nodes=1) as new:
        c.start()
        lease = synod("lease", "grant", "600", "--endpoints", c[1].endpoint).stdout.split()[1].decode()
        for key, flags in ("orphan", ["--lease", lease]), ("freed", ["--lease", lease]), ("freed", []):
            c.put(key, "v", flags=flags)
        file, _ = save(c)
        pages = bytearray(file.read_bytes()[:-32])
        pages[3 * 4096 + 10] = 0  # the number of rows in the leaf of leases
        file.write_bytes(sealed(pages))
        result = synod(
            "snapshot", "restore", file, "--keep-history", "--config", new.config_path, "--data-dir", new[1].data_dir
        )
        assert result.returncode == OK and b"'orphan'" in result.stderr and b"freed" not in result.stderr
        new.start()
        assert "lease" not in json.loads(new.cli("get", "orphan", "-w", "json").stdout)["kvs"][0]
        assert "lease" in json.loads(new.cli("get", "freed", "--rev=3", "-w", "json").stdout)["kvs"][0]


def test_a_file_with_the_alarm_corrupt_is_restored_only_on_request(tmp_path):
    with Cluster(nodes=1) as c:
        c.start()
        file, _ = save(c)
        pages = bytearray(file.read_bytes()[:-32])
        (leaf,) = struct.unpack_from("<Q", pages, pages.rindex(b"alarm") + len("alarm"))
        row = struct.pack("<HI4I", 1, 0, 0, 16, 4, 0) + b"\x08\x01\x10\x02"  # Its key says that member 1 is CORRUPT.
        pages[leaf * 4096 + 10 : leaf * 4096 + 10 + len(row)] = row
        file.write_bytes(sealed(pages))
        restore = "snapshot", "restore", file, "--data-dir", tmp_path / "new"
        for words in restore, ("cluster", "up", "-d", "--restore", file, "--dir", tmp_path / "new"):
            result = synod(*words)
            assert result.returncode == USAGE and b"add --accept-corrupt" in result.stderr, result
            assert not (tmp_path / "new").exists()
        assert synod(*restore, "--accept-corrupt").returncode == OK

        c.put("later", "v")
        revert = "revert", "later", "--from", file, "--other-cluster", "--yes", "--endpoints", c[1].endpoint
        result = synod(*revert)
        assert result.returncode == USAGE and b"add --accept-corrupt" in result.stderr, result
        assert c.get("later") == "v"
        assert synod(*revert, "--accept-corrupt").returncode == OK
        assert c.get("later") is None


def test_a_resumed_watch_gets_every_event_of_an_imported_history():
    def text(data):
        return base64.b64encode(data).decode()

    with Cluster(nodes=1) as c, Cluster(nodes=1) as new:
        c.start()
        for words in "put a 1", "del a", "put a 2", "put a 3", "del a":  # at revisions 2, 22, 42, 62 and 82
            c.cli(*words.split())
            for _ in range(19):  # Values this large make a leap worthwhile.
                curl(c[1], "kv/put", key=text(b"other"), value=text(bytes(20000)))
        c.cli("compact", 22)
        target = "--config", new.config_path, "--data-dir", new[1].data_dir
        result = synod("snapshot", "restore", save(c)[0], "--keep-history", *target)
        assert result.returncode == OK, result
        new.start()
        new.put("a", "last")
        for start in 22, 23, 43, 83:
            request = json.dumps({"create_request": {"key": text(b"a"), "start_revision": start}}).encode()
            seen = []
            with urllib.request.urlopen(f"http://{new[1].endpoint}/v3/watch", request, PATIENCE) as stream:
                while 102 not in seen:
                    events = json.loads(stream.readline())["result"].get("events", [])
                    seen += [int(event["kv"]["mod_revision"]) for event in events]
            assert seen == [revision for revision in range(22, 103, 20) if revision >= start]


@pytest.mark.long
def test_a_value_above_the_limits_of_all_members_reaches_a_new_one():
    large = {"request_bytes_max": "10MiB", "receive_bytes_max": "11MiB", "frame_bytes_max": "16MiB"}
    with Cluster(nodes=1, sections={"limits": large}) as old, Cluster(nodes=1) as c:
        old.start()
        old.put("a", "v" * 9000000)
        result = synod("snapshot", "restore", save(old)[0], "--config", c.config_path, "--data-dir", c[1].data_dir)
        assert result.returncode == OK, result
        c.start()
        new = Newcomer(c).invite()
        new.start()
        c.wait_ready(new.id)
        assert len(c.get("a", node=new.id)) == 9000000


def test_a_value_above_the_default_limit_is_reported():
    with Cluster(nodes=1, sections={"limits": {"request_bytes_max": 1700000}}) as c:
        c.start()
        for size, reported in (1500000, False), (1600000, True):
            c.put("a", "v" * size)
            result = synod("snapshot", "status", save(c)[0])
            assert result.returncode == OK and (b"limits.request_bytes_max" in result.stderr) == reported


def test_a_damaged_file_gets_one_line_and_leaves_nothing():
    with Cluster(nodes=1) as c:
        c.start()
        c.put("a", "1")
        file, _ = save(c)
        good = file.read_bytes()

        def changed(at):
            return good[:at] + b"\xff" + good[at + 1 : -32]

        for data, words in (
            (good[:9000], "is truncated"),
            (good[:-32], "no SHA-256"),
            (good[:-1], "damaged"),
            (changed(9000) + good[-32:], "do not match its SHA-256"),
            (sealed(changed(4096 + 32)), "page 1 has a wrong checksum"),
            (sealed(changed(8192 + 15)), "page 2 has a wrong header"),
            (sealed(changed(8192 + 11)), "page 2 is not a valid leaf"),
            (sealed(changed(8192 + 23)), "outside its bounds"),
            (sealed(changed(8192 + 40)), "invalid row"),
        ):
            file.write_bytes(data)
            said(synod("snapshot", "restore", file, "--data-dir", f"{c.dir}/new"), LOCAL, words)
            assert not os.path.exists(f"{c.dir}/new")


@pytest.mark.long
def test_a_large_file_shows_progress():
    with Cluster(nodes=1) as c:
        c.start()
        for i in range(130):  # more leaves than one branch holds
            c.put(f"k{i}", "v" * 300000)
        file, result = save(c)
        assert b"receiving: 33.6 MB of " in result.stderr, result
        result = synod("snapshot", "restore", file, "--data-dir", f"{c.dir}/new")
        assert b"restoring: 33.6 MB of " in result.stderr and b"keys: 130 " in result.stdout, result


def test_the_members_of_a_restore_count_and_not_those_of_the_start():
    with Cluster(nodes=1) as old, Cluster(nodes=3) as c:
        old.start()
        old.put("a", "1")
        file, _ = save(old)
        members = [f"{n.name}=http://{n.host}:{n.peer_port}" for n in c.nodes.values()]
        cluster = f"--initial-cluster={','.join(members)}"
        for flags, words in (
            (["--name=n1"], "need --initial-cluster"),
            ([cluster, "--name=n4"], "no member 'n4'"),
            ([cluster, "--config", c.config_path], "not both"),
        ):
            said(synod("snapshot", "restore", file, "--data-dir", c[1].data_dir, *flags), USAGE, words)
            assert not os.path.exists(c[1].data_dir)

        def start(n):  # with the flags that kubeadm has written while the cluster grew
            n.spawn(
                [
                    c.program,
                    "etcd",
                    f"--name={n.name}",
                    f"--data-dir={n.data_dir}",
                    f"--initial-cluster={','.join(members[: n.id])}",
                    f"--initial-cluster-token={n.id}",
                    f"--initial-cluster-state={'new' if n.id == 1 else 'existing'}",
                    f"--listen-peer-urls=http://{n.host}:{n.peer_port}",
                    f"--listen-client-urls=http://{n.endpoint}",
                    f"--advertise-client-urls=http://{n.endpoint}",
                ]
            )

        for n in c.nodes.values():
            result = synod("snapshot", "restore", file, "--name", n.name, "--data-dir", n.data_dir, cluster)
            assert result.returncode == OK, result
        initial = Path(c[1].data_dir, "member/initial-cluster")
        whole = initial.read_text()
        initial.write_text(whole[:-1])
        start(c[1])
        assert c[1].wait() == LOCAL and "restore this member again" in c[1].log()
        initial.write_text(whole)
        for n in c.nodes.values():
            start(n)
        c.wait_ready()
        c.put("b", "2", node=1)
        assert [c.get(key, node=3) for key in "ab"] == ["1", "2"]
