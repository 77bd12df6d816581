"""archive run and list, and restores from an archive, on real nodes (docs/guide/backup.md)."""

import copy
import os
import random
import re
import shutil
import signal
import tempfile
import time
from pathlib import Path

import pytest

from archiver import QUICK, Archiver, call, observe, put, restore, restored, state_at, text
from commands import Newcomer, done, said, wait_members, when_ready
from small_disk import Disk
from synod_cluster import LOCAL, OK, REFUSED, USAGE, Cluster, synod, wait_for


class Model:
    """Makes random changes, and knows the last state at each revision."""

    def __init__(self, rng):
        self.rng = rng
        self.revision = 1
        self.names = 0
        self.state = {"keys": {}, "leases": set(), "users": set(), "roles": set()}
        self.at = {1: copy.deepcopy(self.state)}

    def change_keys(self, puts=(), deletes=()):
        self.revision += 1 if puts or deletes else 0
        for key, value, lease in puts:
            self.state["keys"][key] = (value, self.revision, lease)
        for key in deletes:
            del self.state["keys"][key]

    def step(self, node):
        rng, keys, leases = self.rng, self.state["keys"], self.state["leases"]
        self.names += 1
        key, value = rng.choice("abc") + rng.choice("123"), f"v{self.names}" * rng.choice([1, 1, 9000])
        lease = rng.choice([0, *sorted(leases)])
        kind = rng.choices(
            ["put", "session", "txn", "delete", "grant", "revoke", "user", "role", "compact"],
            [8, 1, 4, 1, 2, 1, 1, 1, 1],
        )[0]
        if kind == "put":
            call(node, "kv/put", key=text(key), value=text(value), lease=lease)
            self.change_keys([(key, value, lease)])
        elif kind == "session":
            node.cluster.put(key, value, node=node.id)
            self.change_keys([(key, value, 0)])
        elif kind == "txn" and key in keys:
            same = {"key": text(key), "target": "VALUE", "value": text(keys[key][0])}
            puts = [{"request_put": {"key": text(k), "value": text(value)}} for k in ("x", "y")]
            call(node, "kv/txn", compare=[same], success=puts)
            self.change_keys([("x", value, 0), ("y", value, 0)])
        elif kind == "delete":
            call(node, "kv/deleterange", key=text(key[0]), range_end=text(key[0] + "9"))
            self.change_keys(deletes=[k for k in keys if k[0] == key[0]])
        elif kind == "grant":
            call(node, "lease/grant", ID=self.names, TTL=3600)
            leases.add(self.names)
        elif kind == "revoke" and lease:
            call(node, "lease/revoke", ID=lease)
            leases.remove(lease)
            self.change_keys(deletes=[k for k in keys if keys[k][2] == lease])
        elif kind in ("user", "role"):
            more = {"options": {"no_password": True}} if kind == "user" else {}
            call(node, f"auth/{kind}/add", name=f"n{self.names}", **more)
            self.state[kind + "s"].add(f"n{self.names}")
        elif kind == "compact":
            put(node, key, value)
            self.change_keys([(key, value, 0)])
            call(node, "kv/compaction", revision=self.revision)
        self.at[self.revision] = copy.deepcopy(self.state)


def crash_archiver(a, rng):
    """As after a power loss, the unfinished segment ends in bytes that mean nothing."""
    a.kill()
    for path in a.files("*.open"):
        with path.open("ab") as f:
            f.write(rng.choice([bytes(4096), rng.randbytes(rng.randrange(200))]))


def flags_for(a, moment):
    """--time, or the flag that its refusal advises if the archiver stopped or lagged right after that moment."""
    when = "--time", f"@{moment:.6f}"
    with tempfile.TemporaryDirectory() as folder:
        result = synod("snapshot", "restore", a.data_dir, *when, "--data-dir", folder)
    advice = re.search(r"give (--revision) (\d+) instead of --time", result.stderr.decode())
    return advice.groups() if advice else when


@pytest.mark.long
@pytest.mark.parametrize("seed", [int(s) for s in os.environ.get("SEEDS", "1 2").split()])
def test_random_points_under_faults_have_the_state_of_the_model(seed):
    rng = random.Random(seed)
    model, times, finished = Model(rng), [], {}
    engines = rng.sample(["raft", "multipaxos", "paxos"], 3)
    with Cluster(engine=engines.pop(), sections=QUICK) as c, Archiver(c, "--base-every", "1500ms") as a:
        c.start()
        a.start()
        a.catch_up()
        for fault in rng.sample(["archiver", "node", "pause", "engine", "archiver", "all", "engine"], 7):
            victim = c[rng.choice(c.ids)]
            others = [n for n in c.nodes.values() if n is not victim]
            for _ in range(10):
                model.step(victim)
            if fault == "archiver":
                crash_archiver(a, rng)
            elif fault == "engine":
                words = ["cluster", "engine", engines.pop(), "--endpoints", victim.endpoint]
                assert when_ready(lambda words=words: synod(*words)).returncode == OK
            elif fault == "all":
                c.restart()
            else:
                (victim.kill if fault == "node" else victim.pause)()
            for _ in range(15):
                model.step(rng.choice(others))
            if not a.running():
                a.start()
            a.catch_up()
            times.append((time.time(), model.revision, copy.deepcopy(model.state)))
            if victim.paused:
                victim.resume()
            c.start()
            for path in a.files("*.log") + a.files("*.snap"):
                assert finished.setdefault(path, path.read_bytes()) == path.read_bytes()
        assert observe(c[1]) == (model.revision, model.state)
        assert a.stop() == OK
        c.kill()
        assert a.ranges() == [(1, model.revision, "newest")]
        assert state_at(a.data_dir) == (model.revision, model.state)
        for revision in rng.sample(sorted(model.at), 6):
            assert state_at(a.data_dir, "--revision", revision) == (revision, model.at[revision])
        for moment, revision, state in rng.sample(times, 3):
            flags = flags_for(a, moment)
            assert state_at(a.data_dir, *flags) == (revision, state if "--time" in flags else model.at[revision])


def test_a_mistaken_delete_is_undone_in_a_new_cluster():
    with Cluster(nodes=1) as c, Archiver(c) as a:
        c.start()
        put(c[1], "before")
        a.start()
        a.catch_up()
        last = put(c[1], "after")
        before = observe(c[1])[1]
        assert c.cli("del", "", "--prefix", "--all").returncode == OK
        a.catch_up()
        assert a.ranges() == [(last - 1, last + 1, "newest")]
        said(synod("archive", "run", a.data_dir, "--endpoints", c[1].endpoint), LOCAL, "another archiver")
        with restored(a.data_dir, "--revision", last, nodes=3) as new:
            revision, state = observe(new[2])
            assert state == before
            assert revision > last + 1000
            assert a.stop() == OK
            files = {path: path.read_bytes() for path in a.files("0*")}
            result = synod("archive", "run", a.data_dir, "--endpoints", new[1].endpoint)
            assert result.returncode == LOCAL
            assert b"a restored cluster is a new one" in result.stderr
            assert files == {path: path.read_bytes() for path in a.files("0*")}


def test_bad_input_gets_one_line_and_restores_nothing():
    with Cluster(nodes=1) as c, Cluster(nodes=1) as new, Archiver(c) as a:
        c.start()
        a.start()
        a.catch_up()
        put(c[1], "a")
        a.catch_up()
        a.stop()
        archive, base, segment = a.data_dir, a.files("*.snap")[0], max(a.files("*.log"))
        said(restore(new[1], archive, "--revision", 3), LOCAL, "ends earlier", "--revision 2 ")
        said(restore(new[1], archive, "--time", "2020-01-01 00:00"), LOCAL, "starts later", "--revision 1 ")
        said(restore(new[1], archive, "--time", "yesterday"), USAGE, "2026-03-14T09:26:53Z")
        said(restore(new[1], archive, "--time", "@5", "--revision", 2), USAGE, "not both")
        said(restore(new[1], base, "--revision", 1), USAGE, "is a file")
        said(restore(new[1], archive, "--time", "2020-01-01"), USAGE, "time of day", "'2020-01-01 00:00'")
        said(restore(new[1], new.dir), LOCAL, "holds no archive")
        database = Path(new.dir, "etcd/member/snap/db")
        database.parent.mkdir(parents=True)
        database.touch()
        said(restore(new[1], Path(new.dir, "etcd")), LOCAL, f"give {database}")
        said(synod("archive", "list", new.dir + "/none"), LOCAL, "No such file")
        said(synod("archive", "run", c[1].data_dir, "--endpoints", c[1].endpoint), LOCAL, "data directory")
        segment.write_bytes(segment.read_bytes()[:60])
        said(restore(new[1], archive), LOCAL, segment.name, "--revision 1 ")
        assert segment.name in a.listed(LOCAL)["problems"][0]
        assert not os.path.exists(new[1].data_dir)


@pytest.mark.long
def test_old_entries_come_from_the_disk_and_trimmed_ones_leave_a_gap():
    limits = {"log_memory_bytes": "1MiB", "log_keep_bytes": "8MiB"}
    with Cluster(nodes=1, sections={"limits": limits}) as c, Archiver(c) as a:
        c.start()
        a.start()
        a.catch_up()
        a.signal(signal.SIGSTOP)
        kept = [put(c[1], "k", str(i) * 100000) for i in range(10, 30)][-1]
        a.signal(signal.SIGCONT)
        a.catch_up()
        a.stop()
        index = c[1].metric("synod_log_last_index")
        wait_for(
            lambda: put(c[1], "k", "x" * 500000) and c[1].metric("synod_log_first_index") > index + 1,
            "the log to be trimmed",
            step=0,
        )
        resumed = put(c[1], "k")
        a.start()
        a.catch_up()
        put(c[1], "k", "newest")
        a.catch_up()
        assert a.metric("synod_archive_gaps_total") == 1
        assert a.ranges() == [(1, kept, "gap"), (resumed, resumed + 1, "newest")]
        with Cluster(nodes=1) as new:
            result = restore(new[1], a.data_dir, "--revision", kept + 1)
            said(result, LOCAL, "gap", f"--revision {kept} ", f"--revision {resumed} ")
        assert state_at(a.data_dir, "--revision", 5)[1]["keys"] == {"k": ("13" * 100000, 5, 0)}
        assert state_at(a.data_dir) == observe(c[1])


@pytest.mark.parametrize("flag", ["--keep", "--base-every"])
def test_a_period_needs_a_unit(flag, tmp_path):
    for number in "7", "0.5", "7 ":
        result = synod("archive", "run", tmp_path / "a", flag, number, "--endpoints", f"unix://{tmp_path}/none")
        said(result, USAGE, flag, "needs a unit")
    assert not (tmp_path / "a").exists()


@pytest.mark.long
def test_pruning_keeps_the_period_restorable():
    with Cluster(nodes=1) as c, Archiver(c, "--keep", "1s") as a:
        c.start()
        a.start()
        wait_for(lambda: put(c[1], "k") and a.log().count("pruned") >= 3, "three prunings")
        a.catch_up()
        a.stop()
        since = time.time() - 1
        ((first, last, _),) = a.ranges()
        assert 1 < first <= state_at(a.data_dir, *flags_for(a, since))[0] <= last
        assert state_at(a.data_dir) == observe(c[1])


@pytest.mark.long
def test_it_outlasts_the_only_member_that_it_was_given():
    with Cluster(nodes=1, sections=QUICK) as c, Archiver(c) as a:
        c.start()
        a.start()
        a.catch_up()
        for voters, observers in ([1], [2]), ([1, 2, 3], []):
            new = Newcomer(c).invite()
            new.start()
            wait_members(c, voters, observers)
        a.says("a member at " + new.endpoint)
        done(c, "remove", "1", "--force", at=new.endpoint)
        assert c[1].wait() == OK
        put(new, "a")
        a.catch_up()
        a.kill()
        put(new, "b")
        a.start()
        a.catch_up()
        assert state_at(a.data_dir) == observe(new)
        # It has learned the members without a password, so none of them may get one now.
        a.stop()
        os.remove(a.log_path)
        a.flags += ["--user", "root:secret"]
        a.start()
        a.says(c[1].endpoint)
        assert new.endpoint not in a.log()


@pytest.mark.long
def test_tls_and_users():
    tls = {"cert": '"certs/node-{name}.crt"', "key": '"certs/node-{name}.key"', "ca": "certs/ca.crt"}
    with Cluster(nodes=1, sections={"tls": tls | {"client_certs": "optional"}}) as c:
        assert synod("cert", "--dir", Path(c.dir, "certs"), "--config", c.config_path).returncode == OK
        flags = ["--cacert", Path(c.dir, "certs/ca.crt")]
        root = ["--user", "root:se cret"]
        c[1].start()
        wait_for(lambda: c.cli("get", "a", flags=flags).returncode == OK, "the node")
        for words in ["user", "add", "root:se cret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]:
            assert synod(*words, "--endpoints", c[1].endpoint, *flags).returncode == OK
        with Archiver(c, *flags) as a:
            a.start()
            assert a.wait() == REFUSED
            assert "role root" in a.log()
        with Archiver(c, *flags, *root) as a:
            a.start()
            a.catch_up()
            c.put("a", "1", flags=flags + root)
            c[1].kill()
            c[1].start()
            a.catch_up()
        with Cluster(nodes=1) as new:
            assert restore(new[1], a.data_dir).returncode == OK
            new[1].start()
            assert wait_for(lambda: new.cli("get", "a", flags=root).stdout, "the key") == b"a\n1\n"
            assert new.cli("get", "a").returncode == REFUSED


@pytest.mark.long
def test_a_repaired_cluster_and_one_that_was_set_back_are_refused():
    with Cluster(nodes=2, sections=QUICK) as c, Archiver(c, endpoints=[c[1].endpoint]) as a:
        c.start()
        c.stop()
        c.save_data(c.dir + "/old")
        c.start()
        a.start()
        a.catch_up()
        for _ in range(3):
            put(c[1], "lost")
        a.catch_up()
        a.stop()
        c.stop()
        c.restore_data(c.dir + "/old")
        c.start()
        for _ in range(10):
            put(c[1], "other")
        a.start()
        assert a.wait() == LOCAL
        assert "rolled back" in a.log()
        c.stop()
        plan = synod("repair", "plan", "--data-dir", c[1].data_dir).stdout.decode()
        assert synod(*plan.splitlines()[-1].split()[1:], "--yes").returncode == OK
        c.start(1)
        a.start()
        assert a.wait() == LOCAL
        assert "separated by a repair" in a.log()
        shutil.rmtree(a.data_dir)
        a.start()
        a.catch_up()
        put(c[1], "repaired")
        a.catch_up()
        assert state_at(a.data_dir) == observe(c[1])


@pytest.mark.long
def test_a_full_disk_only_delays_the_archive():
    with Cluster(nodes=1) as c, Archiver(c) as a:
        data_dir = c[1].data_dir
        with Disk(c, 1, "4m") as disk:
            c[1].data_dir, a.data_dir = data_dir, disk.path + "/archive"
            c.start()
            a.start()
            a.catch_up()
            disk.fill(8192)
            last = put(c[1], "large", "x" * 100000)
            a.says("No space left")
            assert a.ranges() == [(1, 1, "newest")]
            os.remove(disk.path + "/stranger")
            a.catch_up()
            a.stop()
            assert a.ranges() == [(1, last, "newest")]
            assert state_at(a.data_dir) == observe(c[1])


def test_a_copy_may_keep_unfinished_files_and_lack_the_newest():
    with Cluster(nodes=1) as c, Archiver(c) as a:
        c.start()
        a.start()
        a.catch_up()
        older = put(c[1], "k")
        a.catch_up()
        shutil.copytree(a.data_dir, c.dir + "/copy")
        newer = put(c[1], "k")
        a.catch_up()
        a.stop()
        with Cluster(nodes=1) as new:
            result = restore(new[1], c.dir + "/copy", "--time", f"@{time.time() + 60:.0f}")
            assert result.returncode == LOCAL and not os.path.exists(new[1].data_dir), result
            assert re.search(f"this copy lacks newer files.* --revision {older} ", result.stderr.decode())
            assert f"of revision {older};" in restore(new[1], c.dir + "/copy").stdout.decode()
        shutil.copytree(a.data_dir, c.dir + "/copy", dirs_exist_ok=True)
        assert state_at(c.dir + "/copy")[0] == newer


def test_damage_is_found_at_the_start_and_while_running_and_a_new_base_cures_it():
    with Cluster(nodes=1) as c, Archiver(c) as a:
        c.start()
        theirs = [Path(a.data_dir, name) for name in ("tmp.sql", "members", "file.tmp")]
        os.mkdir(a.data_dir)
        for path in theirs:
            path.write_text("theirs")
        a.start()
        a.catch_up()
        put(c[1], "k", "precious")
        a.catch_up()
        a.stop()
        assert b"at revision 2" in synod("archive", "list", a.data_dir, "--verify").stdout
        segment = max(a.files("*.log"))
        a.start()  # Resuming reads the newest segment anyway, so the damage must be in an older one.
        put(c[1], "later")
        a.catch_up()
        a.stop()
        segment.write_bytes(segment.read_bytes().replace(b"precious", b"precioux"))
        said(synod("archive", "check", a.data_dir), LOCAL, segment.name)
        a.start()
        a.catch_up()
        assert synod("archive", "check", a.data_dir).returncode == OK
        noticed = a.log().count("needs a new base")
        assert "failed verification" in a.log()
        max(a.files("*.snap")).unlink()
        wait_for(lambda: a.log().count("needs a new base") > noticed, "the archiver to miss the base")
        a.catch_up()
        assert state_at(a.data_dir) == observe(c[1])
        assert [path.read_text() for path in theirs] == ["theirs"] * 3


def test_a_time_at_which_the_archiver_was_down_is_not_guessed():
    with Cluster(nodes=1) as c, Cluster(nodes=1) as new, Archiver(c) as a:
        c.start()
        a.start()
        a.catch_up()
        a.kill()
        put(c[1], "order")
        when = "--time", f"@{time.time():.6f}"
        put(c[1], "mistake")
        revert = "revert", "", "--prefix", "--all", "--yes", "--from", a.data_dir, *when
        result = c.cli(*revert)
        assert result.returncode == LOCAL and b"nothing from revision 1" in result.stderr, result
        a.start()
        a.catch_up()
        for result in c.cli(*revert), restore(new[1], a.data_dir, *when):
            assert result.returncode == LOCAL, result
            assert b"between revision 1 (" in result.stderr and b"and revision 3 (" in result.stderr
        assert c.get("order") == "1"
        assert [(p["first_revision"], p["last_revision"]) for p in a.listed()["untimed"]] == [(1, 3)]


@pytest.mark.parametrize("event", ["restore", "rollback"])
def test_rotate_keeps_the_archive_of_another_history_and_starts_a_new_one(event):
    with Cluster(nodes=1) as c, Archiver(c, "--rotate") as a:
        c.start()
        c.stop()
        c.save_data(c.dir + "/old")
        c.start()
        os.mkdir(c.dir + "/real")
        os.symlink("real", a.data_dir)
        a.start()
        for _ in range(5):
            put(c[1], "before")
        a.catch_up()
        before = observe(c[1])
        second = synod("archive", "run", a.data_dir, *a.flags)  # Its exit code 5 has another cause.
        assert second.returncode == LOCAL and not list(Path(c.dir).glob("*-until-*"))
        c.stop()
        if event == "rollback":
            c.restore_data(c.dir + "/old")
        else:
            shutil.rmtree(c[1].data_dir)
            member = "--config", c.config_path, "--node", "1", "--data-dir", c[1].data_dir
            assert synod("snapshot", "restore", a.data_dir, *member).returncode == OK
        c.start()
        put(c[1], "after")
        a.says("starting a new archive")
        a.catch_up()
        assert a.stop() == OK
        (old,) = Path(c.dir).glob("real-until-*")
        assert old.name in a.log()
        assert state_at(str(old)) == before
        assert state_at(a.data_dir) == observe(c[1])
        assert a.listed()["earlier"] == [old.name]
        copied = shutil.copytree(a.data_dir, c.dir + "/copy")
        assert old.name in synod("archive", "list", copied).stdout.decode()
        for code, flags in (LOCAL, ["--time", "@1"]), (OK, []):
            result = synod("snapshot", "restore", copied, "--data-dir", c.dir + "/restored", *flags)
            assert result.returncode == code, result
            assert old.name in result.stderr.decode()
        shutil.rmtree(old)
        a.start()
        a.catch_up()
        assert a.listed()["earlier"] == []


def test_an_archive_without_files_names_only_its_own_predecessors(tmp_path):
    names = ["a*-until-20260102T000000Z", "a*-until-20260101T000000Z"]
    for name in "a*", *names, "ab-until-20260103T000000Z", "a*-until-later":
        (tmp_path / name).mkdir()
    (tmp_path / "copy").mkdir()
    (tmp_path / "copy/synod-earlier").write_text("\r\n".join(["\x1b" + names[0], "x" * 300 + names[0], *names]))
    for folder in "a*/", "copy":
        result = synod("archive", "list", f"{tmp_path}/{folder}")
        assert result.returncode == LOCAL
        assert result.stderr.decode().split('"')[1::2] == names


@pytest.mark.long
@pytest.mark.parametrize("inodes", [2, 3], ids=["directory", "lock"])
def test_an_archiver_that_cannot_start_on_a_full_disk_names_the_earlier_archives(inodes):
    with Cluster(nodes=1) as c, Disk(c, 1, f"1m,nr_inodes={inodes}") as disk:
        os.mkdir(disk.path + "/archive-until-20260101T000000Z")
        result = synod("archive", "run", disk.path + "/archive/", "--endpoints", c[1].endpoint)
        assert result.returncode == LOCAL, result
        assert "if space is short: archive-until-20260101T000000Z" in result.stderr.decode()


def test_a_rollback_that_ends_in_the_same_entry_is_noticed():
    with Cluster(nodes=1) as c, Archiver(c) as a:
        c.start()
        c.stop()
        c.save_data(c.dir + "/old")
        c.start()
        a.start()
        a.catch_up()
        put(c[1], "k", "lost")
        c.restart()  # The new leader's first entry is the same in both histories.
        a.catch_up()
        a.stop()
        c.stop()
        c.restore_data(c.dir + "/old")
        c.start()
        put(c[1], "k", "kept")
        c.restart()
        put(c[1], "later")
        a.start()
        wait_for(lambda: "rolled back" in a.log(), "the archiver to notice")
        if "no longer the archived one" in a.log():
            a.says("needs a new base")
            a.catch_up()
            assert state_at(a.data_dir) == observe(c[1])
        else:  # An extra election has shifted the entries.
            assert a.wait() == LOCAL


@pytest.mark.long
def test_a_full_archive_starts_over_once_it_has_expired():
    with Cluster(nodes=1) as c, Archiver(c, "--keep", "7d") as a:
        data_dir = c[1].data_dir
        with Disk(c, 1, "4m") as disk:
            c[1].data_dir, a.data_dir = data_dir, disk.path + "/archive"
            os.mkdir(a.data_dir + "-until-20260101T000000Z")
            c.start()
            a.start()
            for _ in range(5):
                a.catch_up()
                last = put(c[1], "k", "x" * 900000)
            call(c[1], "kv/compaction", revision=last, physical=True)
            a.says("No space left")
            a.says("if space is short: archive-until-20260101T000000Z")
            a.stop()
            assert a.ranges() == [(1, last - 1, "newest")]
            a.flags[1] = "1s"
            a.start()
            a.catch_up()
            a.stop()
            assert state_at(a.data_dir) == observe(c[1])
