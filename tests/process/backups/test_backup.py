# run-tests: also in tsan-test
"""snapshot save, status and restore on real nodes and files (docs/guide/backup.md)."""

import contextlib
import functools
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import pytest

from commands import Newcomer, curl, etcdctl, intercept, relay, said, wait_members
from console import CLUSTER, blocks, console
from synod_cluster import (LOCAL, OK, PATIENCE, REFUSED, SYNOD, USAGE, Cluster, Skip, free_ports,
                           synod, wait_for)

pytestmark = pytest.mark.needs("etcdctl", "curl")

FILES = tempfile.TemporaryDirectory(prefix="synod-test-")


def do(c, line, code=OK, node=None, **more):
    endpoints = c[node].endpoint if node else ",".join(c[i].endpoint for i in c.running())
    done = synod(*line.split(), "--endpoints", endpoints, "--timeout", "20s", **more)
    assert done.returncode == code, done
    return (done.stdout + done.stderr).decode()


def everything(c, node=None):
    """(revision, keys with all their fields)"""
    answer = json.loads(do(c, "get / --from-key -w json", node=node))
    return answer["header"]["revision"], answer.get("kvs")


@functools.cache
def backups():
    """Two files of one cluster, with history, a lease and an alarm; the keys and the lease of both."""
    first, second = Path(FILES.name, "first"), Path(FILES.name, "second")
    with Cluster(nodes=1) as c:
        c.start()
        lease = do(c, "lease grant 600").split()[1]
        for line in "put a old", "put a new", "put gone 1", f"put held 1 --lease {lease}", "del gone":
            do(c, line)
        do(c, f"snapshot save {first}")
        assert curl(c[1], "maintenance/alarm", action="ACTIVATE", memberID=1, alarm="NOSPACE")["alarms"]
        etcdctl(c, "snapshot", "save", second)
        return first, second, everything(c)[1], lease


def restoring(node, file):
    return ["snapshot", "restore", str(file), "--config", node.cluster.config_path,
            "--node", node.name, "--data-dir", node.data_dir]


def restore(node, file, *flags):
    done = synod(*restoring(node, file), *flags)
    assert done.returncode == OK, done
    rest = b", or the highest of all members" if len(node.cluster.ids) > 1 else b""
    return int(re.search(rb"\nkeys: \d+ of revision \d+; first revision: (\d+)%s\n\Z" % rest, done.stdout)[1])


def traced(injection, *words):
    if not shutil.which("strace") or subprocess.run(["strace", "-o", os.devnull, "true"]).returncode:
        raise Skip("strace does not work here")
    options = os.environ.get("ASAN_OPTIONS", "") + ":detect_leaks=0"
    return subprocess.run(["strace", "-o", os.devnull, "-e", f"inject={injection}", SYNOD, *words],
                          capture_output=True, timeout=PATIENCE,
                          env=os.environ | {"ASAN_OPTIONS": options})


def goes_on(engine):
    _, file, keys, lease = backups()
    with Cluster(engine=engine, name="other") as c:
        first = max(restore(c[i], file) for i in (3, 1, 2))
        c.start()
        assert [everything(c, i) for i in c.ids] == [(first, keys)] * 3
        assert "compacted" in do(c, f"get a --rev {first - 1}", REFUSED)
        assert "compacted" in do(c, "watch a --rev 6", REFUSED)
        assert "600s" in do(c, f"lease ttl {lease}")
        # Then the leap is on the disks, and no record has its revision.
        wait_for(lambda: b"3 of 3" in c.cli("hash").stdout, "equal hashes")
        c.restart()
        assert [everything(c, i) for i in c.ids] == [(first, keys)] * 3
        assert not any("damaged" in n.log() for n in c.nodes.values())

        late = Newcomer(c).invite()
        late.start()
        wait_members(c, [1, 2, 3], [late.id])
        assert everything(c, late.id) == (first, keys)
        for i in c.ids:  # node 1 had a session and an alarm in the old cluster
            assert json.loads(do(c, "put b 1 -w json", node=i))["header"]["revision"] == first + i
        do(c, f"lease revoke {lease}")
        assert c.get("held") is None
        c.wait_equal()


def test_raft_goes_on_from_a_backup():
    goes_on("raft")


def test_multipaxos_goes_on_from_a_backup():
    goes_on("multipaxos")


def test_paxos_goes_on_from_a_backup():
    goes_on("paxos")


def test_revisions_rise_over_restores_of_the_same_file_and_of_its_successors():
    file, _, keys, _ = backups()
    seen = 0
    for source in file, file, Path(FILES.name, "successor"):
        with Cluster(nodes=1) as c:
            said(synod(*restoring(c[1], source), "--first-revision", 6), USAGE, "is at revision")
            restore(c[1], source)
            c.start()
            assert seen < everything(c)[0] < 10**14 and everything(c)[1][:2] == keys
            c.put("z", "1")
            seen = everything(c)[0]
            do(c, f"snapshot save {FILES.name}/successor")


def test_a_file_with_a_revision_of_16_digits_goes_on_at_the_microseconds_since_1970():
    with Cluster(nodes=1) as old, Cluster(nodes=1) as new:
        restore(old[1], backups()[0], "--first-revision", 10**15)
        old.start()
        do(old, f"snapshot save {old.dir}/file")
        before = time.time_ns() // 1000
        assert before <= restore(new[1], f"{old.dir}/file") <= time.time_ns() // 1000


def test_history_stays_if_asked_and_a_node_keeps_no_old_session():
    with Cluster(nodes=1) as c:
        c.start()
        for value in "1", "2", "3":  # the old node has had more lives than the new one
            c.restart()
            etcdctl(c, "put", "a", value)
        do(c, f"snapshot save {c.dir}/file")
        c.kill()
        shutil.rmtree(c[1].data_dir)
        assert restore(c[1], f"{c.dir}/file", "--keep-history") == 4
        c.start()
        etcdctl(c, "put", "a", "4")
        assert do(c, "get a --rev 2") + do(c, "get a --rev 5") == "a\n1\na\n4\n"


def test_a_one_node_store_starts_with_the_command_that_the_restore_prints():
    file, _, keys, _ = backups()
    with Cluster(nodes=1) as c:
        n = c[1]
        for flags in [], ["--data-dir", "other"]:
            printed = subprocess.check_output([SYNOD, "snapshot", "restore", file, *flags], cwd=c.dir, text=True)
            words = printed.splitlines()[0].split("with: synod ")[1].split()
            assert "--init" not in words  # in a script, it would make an empty store on a lost disk
            n.command_line = lambda *_: [SYNOD, *words, "--client", n.endpoint, "--peer", f"{n.host}:{n.peer_port}"]
            c.restart()
            assert everything(c)[1] == keys


def test_a_cluster_that_has_applied_nothing():
    with Cluster(nodes=1, engine="paxos") as old, Cluster(nodes=1) as new:
        old.start()
        do(old, f"snapshot save {old.dir}/file")
        first = restore(new[1], f"{old.dir}/file", "--first-revision", 77)
        new.start()
        assert everything(new) == (first, None) == (77, None)


def test_founders_refuse_an_empty_node_and_another_file():
    file, other, keys, _ = backups()
    with Cluster() as c:
        restore(c[1], file)
        restore(c[2], file)
        c.start(ready=False)
        for words, source in ("but node 3 is empty", other), ("restore all initial members from one", file):
            wait_for(lambda: all(words in n.log() for n in c.nodes.values()), words)
            assert not any(n.ready() for n in c.nodes.values())
            c[3].kill()
            shutil.rmtree(c[3].data_dir)
            restore(c[3], source)
            c[3].start()
        c.wait_ready()
        assert everything(c, 3)[1] == keys


def test_a_node_of_the_old_cluster_is_refused_before_and_after_the_beginning():
    with Cluster() as c:
        c.start()
        c.put("a", "saved")
        do(c, f"snapshot save {c.dir}/file")
        c.put("a", "later")

        def exchange(i):
            c[i].kill()
            os.rename(c[i].data_dir, f"{c.dir}/old{i}")
            restore(c[i], f"{c.dir}/file")
            c[i].start()
        exchange(1)
        exchange(2)
        wait_for(lambda: "was restored to bootstrap a new one" in c[1].log(), "the refusal")
        exchange(3)
        c.wait_ready()
        c[3].kill()
        c[3].data_dir = f"{c.dir}/old3"
        c[3].start()
        wait_for(lambda: "node 3 belongs to another cluster" in c[1].log(), "the refusal")
        assert c.get("a", node=1) == "saved" and not c[3].ready()


def test_a_new_member_shows_nothing_before_it_has_the_keys():
    with Cluster(nodes=1, sections={"limits": {"snapshot_bytes_per_second": 65536}}) as c:
        c.start()
        for key in "abcd":
            c.put(key, "x" * 300000)
        do(c, f"snapshot save {c.dir}/file")
        c.kill()
        shutil.rmtree(c[1].data_dir)
        restore(c[1], f"{c.dir}/file")
        c.start()
        late = Newcomer(c).invite()
        late.start()
        wait_for(lambda: "snapshot" in late.log(), "the transfer")
        read = c.cli("get", "a", node=late.id, flags=["--consistency", "s", "--timeout", "500ms"])
        assert read.returncode != OK or len(read.stdout) > 300000, read


def test_bad_files_get_one_line_and_make_no_directory():
    good = backups()[0].read_bytes()

    def flipped(at):
        return good[:at] + bytes([good[at] ^ 1]) + good[at + 1:]

    def sealed(data):
        return data[:-32] + hashlib.sha256(data[:-32]).digest()
    cases = [(b"", "is empty"), (b"key,value\n", "not a Synod or etcd snapshot"),
             (bytes(16) + bytes.fromhex("edda0ced") + bytes(4096), "page 0 has a wrong checksum"),
             (good.replace(b"format 1", b"format 9"), "has format 9, and this synod reads snapshots up to format 1"),
             (good[:100], "damaged"), (good[:-1], "is truncated"), (good[:512], "is truncated"), (good + b"\n", "damaged"),
             (sealed(flipped(good.index(b"new", 512))), "do not form a valid state"),
             *((flipped(at), "do not match its SHA-256") for at in (60, 512, 600, len(good) - 33, len(good) - 1))]
    with Cluster(nodes=1) as c:
        file = Path(c.dir, "file")
        for data, words in cases:
            file.write_bytes(data)
            said(synod("snapshot", "status", file), LOCAL, words)
            said(synod(*restoring(c[1], file)), LOCAL, words)
            assert not os.path.exists(c[1].data_dir)
    status = json.loads(synod("snapshot", "status", backups()[0], "-w", "json").stdout)
    assert (status["revision"], status["keys"], status["size"], status["hash"]) == (
        6, 2, len(good), good[-32:].hex())


def test_a_file_of_many_pieces_has_the_size_that_the_node_has_kept_count_of():
    """Rows of each width of a size come and go. The node counts them without reading them."""
    with Cluster(nodes=1) as c:
        c.start()
        file = Path(c.dir, "file")
        for step in "written", "compacted", "restarted":
            if step == "restarted":
                c.restart()
            for size in 0, 200, 20000, 700000:
                do(c, f"put key{size} -", stdin="x" * size + "y")
            if step == "compacted":
                do(c, "del key200")
                do(c, "compact now --physical")
            saved = json.loads(do(c, f"snapshot save {file} -w json"))
            data = file.read_bytes()
            assert saved["hash"] == hashlib.sha256(data[:-32]).hexdigest() == data[-32:].hex()
            assert saved == json.loads(synod("snapshot", "status", file, "-w", "json").stdout)
        assert len(data) > 2**20


def test_a_restore_overwrites_nothing():
    with Cluster(nodes=1) as c:
        Path(c[1].data_dir, "lost+found").mkdir(parents=True)
        restore(c[1], backups()[0])
        before = {p: p.read_bytes() for p in Path(c.dir).rglob("*") if p.is_file()}
        said(synod(*restoring(c[1], backups()[1])), LOCAL, "is not empty")
        said(synod("cluster", "up", "--restore", backups()[1], "--dir", c.dir), LOCAL, "never overwrites data")
        assert before == {p: p.read_bytes() for p in Path(c.dir).rglob("*") if p.is_file()}


def test_a_repeated_restore_leaves_other_files_on_the_disk_of_the_log():
    _, file, _, _ = backups()
    with Cluster(nodes=1) as c:
        other = Path(c[1].data_dir, "log", "notes")
        other.parent.mkdir(parents=True)
        other.touch()
        Path(c[1].data_dir, "restoring").touch()
        said(synod("snapshot", "restore", file, "--data-dir", c[1].data_dir), LOCAL, "files that are not a log")
        assert other.exists()


def test_a_restore_that_is_killed_or_fails_at_any_step_can_be_repeated():
    file, _, keys, _ = backups()
    with Cluster(nodes=1) as c:
        for fault, step in ("/^rename:signal=KILL", 1), ("fdatasync:error=ENOSPC", 5):
            for point in range(1, 200, step):
                done = traced(f"{fault}:when={point}", *restoring(c[1], file))
                left = set(os.listdir(c[1].data_dir)) - {"lock", "file.tmp"}
                if done.returncode == OK or (left and "restoring" not in left):
                    break
                if "error" in fault:
                    said(done, LOCAL, "nothing was restored")
                if left and point % 5 == 1:
                    said(synod(*c[1].command_line([], None)[1:]), LOCAL, "an unfinished restore")
            assert point > 5
            c.start()
            assert everything(c)[1] == keys
            c.kill()
            shutil.rmtree(c[1].data_dir)


def test_a_save_that_fails_leaves_the_previous_file_and_nothing_else():
    with Cluster(nodes=2) as c:
        c.start()
        c.put("a", "x" * 500000)
        file = Path(c.dir, "saved", "file")
        file.parent.mkdir()
        do(c, f"snapshot save {file}")
        good = file.read_bytes()
        assert file.stat().st_mode & 0o777 == 0o600
        c.put("b", "1")
        save = ["snapshot", "save", str(file), "--endpoints", c[1].endpoint]
        assert traced("fsync:signal=KILL", *save).returncode == -signal.SIGKILL
        said(traced("fsync:error=EIO:when=2", *save), LOCAL, "nothing was saved")
        small = subprocess.run(["sh", "-c", 'trap "" XFSZ; ulimit -f 100; exec "$@"', "sh", SYNOD, *save],
                               capture_output=True)
        said(small, LOCAL, "File too large", "nothing was saved")
        assert "not a regular file" in do(c, f"snapshot save {file.parent}", LOCAL)
        c[2].kill()
        assert synod(*save, "--timeout", "500ms").returncode != OK
        assert os.listdir(file.parent) == ["file"] and file.read_bytes() == good


def test_a_restore_is_unfinished_until_it_has_recorded_the_members():
    """Without that file, `synod etcd` would take the members from the flags of its start."""
    _, file, _, _ = backups()
    with Cluster(nodes=1) as c:
        where = "snapshot", "restore", file, "--data-dir", c[1].data_dir
        member = "--name=a", "--initial-cluster=a=http://127.0.0.1:1"
        for flags, name in ((), "alone"), (member, "initial-cluster"):
            for point in range(1, 100):
                done = traced(f"rename,renameat,renameat2:signal=KILL:when={point}", *where, *flags)
                left = set(os.listdir(c[1].data_dir)) - {"lock", "file.tmp"}
                if done.returncode == OK:
                    break
                assert not left or "restoring" in left, left
            assert left & {"restoring", "alone", "initial-cluster"} == {name}
            Path(c[1].data_dir, "restoring").touch()  # the next restore must not inherit that file


def test_a_save_whose_connection_breaks_begins_again_and_a_learner_serves_one():
    with Cluster(nodes=1) as c:
        c.start()
        learner = Newcomer(c).invite("add", "--learner")
        learner.start()
        wait_members(c, [1], [learner.id])
        c.put("a", "x" * 500000 + "the end", node=1)

        def save(endpoint):
            return synod("snapshot", "save", f"{c.dir}/file", "-w", "json",
                         "--endpoints", f"{endpoint},{c[1].endpoint}")
        with intercept(save) as (client, saved):
            relay(client, c[1], b"the end", lose_answer=True)
            client.close()
        assert json.loads(said(saved.result(), OK))["keys"] == 1
        do(c, f"snapshot save {c.dir}/file", node=learner.id)


@contextlib.contextmanager
def local_cluster(folder, *flags):
    """Gives the flags for its clients."""
    try:
        port = free_ports(2)[0]
        up = synod("cluster", "up", "--nodes", 1, "--base-port", port, "--tls", "--detach", "--dir", folder, *flags)
        assert up.returncode == OK, up
        yield ["--endpoints", f"127.0.0.1:{port}", "--cacert", f"{folder}/certs/ca.crt",
               "--cert", f"{folder}/certs/user-root.crt", "--key", f"{folder}/certs/user-root.key"]
    finally:
        synod("cluster", "down", "--dir", folder)


def test_tls_and_users_from_one_local_cluster_to_the_next():
    file = f"{FILES.name}/secure"
    with local_cluster(f"{FILES.name}/old") as root:
        for line in "put a 1", "user add root --no-password", "user add ada:pw", "auth enable":
            assert synod(*line.split(), *root).returncode == OK
        said(synod("snapshot", "save", file, *root, "--user", "ada:pw"), REFUSED, "permission denied")
        assert synod("snapshot", "save", file, *root).returncode == OK
    with local_cluster(f"{FILES.name}/new", "--restore", file) as root:
        assert synod("get", "a", *root).stdout == b"a\n1\n"
        said(synod("get", "a", *root, "--user", "ada:pw"), REFUSED, "permission denied")


def test_a_token_of_the_old_cluster_is_refused():
    with Cluster(nodes=1) as c:
        c.start()
        do(c, "user add root:pw")
        do(c, "auth enable")
        token = curl(c[1], "auth/authenticate", name="root", password="pw")["token"]
        do(c, f"snapshot save {c.dir}/file --user root:pw")
        assert "header" in curl(c[1], "kv/range", token, key="YQ==")
        c.kill()
        shutil.rmtree(c[1].data_dir)
        restore(c[1], f"{c.dir}/file")
        c.start(ready=False)
        wait_for(c[1].ready, "the restored node")
        assert "invalid auth token" in curl(c[1], "kv/range", token, key="YQ==")["message"]


def test_the_commands_of_the_page():
    with console() as run:
        run(CLUSTER)
        for block in blocks("docs/guide/backup.md"):
            run(block)
