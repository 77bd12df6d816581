"""etcd's restore runbooks, with etcd's own tools, on nodes that run as `synod etcd` (docs/reference/etcd-flags.md)."""

import os
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from client_programs import need
from commands import curl, said
from real_etcd import etcd_3_4, etcd_program
from synod_cluster import LOCAL, OK, PATIENCE, SYNOD, USAGE, Cluster, LocalCluster, synod, wait_for

ETCD, ETCDUTL = etcd_program("etcd"), etcd_program("etcdutl")


@pytest.fixture(scope="module")
def backup():
    """It holds k=saved at revision 2."""
    with Cluster(nodes=1) as c:
        c.start()
        c.put("k", "saved")
        assert synod("snapshot", "save", "--format=etcd", f"{c.dir}/db", "--endpoints", c[1].endpoint).returncode == OK
        c.kill()
        yield f"{c.dir}/db"


def peer(n):
    return f"http://{n.host}:{n.peer_port}"


def identity(n):
    members = ",".join(f"{m.name}={peer(m)}" for m in n.cluster.nodes.values())
    return f"--name={n.name}", f"--initial-cluster={members}", f"--initial-advertise-peer-urls={peer(n)}"


def flags(n):
    """They name no other member, as on kubeadm's first machine."""
    urls = [f"--{flag}-client-urls=http://{n.endpoint}" for flag in ("listen", "advertise")]
    urls += [f"--{flag}-peer-urls={peer(n)}" for flag in ("listen", "initial-advertise")]
    return f"--name={n.name}", f"--data-dir={n.data_dir}", "--heartbeat-interval=30", "--election-timeout=300", *urls


def start(c, *more):
    for n in c.nodes.values():
        n.spawn([SYNOD, "etcd", *flags(n), *more])
    c.wait_ready()


def refusal(n, *more, code=LOCAL):
    result = synod("etcd", *flags(n), *more)
    assert result.returncode == code, result
    return result.stderr.decode()


def replace_member(n, backup, *more, tool=ETCDUTL):
    scratch, member = Path(n.cluster.dir, "scratch"), Path(n.data_dir, "member")
    subprocess.run([tool, "snapshot", "restore", backup, "--data-dir", scratch, *more], check=True, capture_output=True)
    shutil.rmtree(member, ignore_errors=True)
    member.parent.mkdir(exist_ok=True)
    (scratch / "member").rename(member)
    scratch.rmdir()
    return member


def test_replacing_member_restores_once_and_removing_it_discards_all(backup):
    with Cluster(nodes=1) as c:
        member = replace_member(c[1], backup, "--bump-revision=100", "--mark-compacted")
        original = (member / "snap/db").read_bytes()
        start(c)
        assert c.get("k") == "saved" and c[1].metric("etcd_debugging_mvcc_current_revision") == 102
        c.put("k", "later")
        c.kill()
        start(c)
        assert c.get("k") == "later" and (member / "etcd/member/snap/db").read_bytes() == original
        c.kill()
        shutil.rmtree(member)
        start(c)
        assert c.get("k") is None and os.listdir(c[1].data_dir) == ["member"] and not (member / "snap/db").exists()
        c.put("k", "new")
        c.stop()
        for program, more in (ETCD, ()), (ETCD, (f"--wal-dir={c.dir}/wal",)), (etcd_3_4(), ()):
            result = subprocess.run([program, *flags(c[1]), *more], capture_output=True, timeout=PATIENCE, check=False)
            assert result.returncode != 0 and b"not a directory" in result.stderr, result
        for words in (
            "inspect",
            "check --data-dir",
            "release --data-dir",
            "dump log --data-dir",
            "dump leveldb --data-dir",
        ):
            assert synod(*words.split(), c[1].data_dir).returncode == OK, words
        said(synod("snapshot", "restore", backup, "--data-dir", c[1].data_dir), LOCAL, "is not empty")
        c[1].spawn([SYNOD, "serve", "--data-dir", c[1].data_dir])
        c.wait_ready()
        assert c.get("k") == "new"


def test_three_restored_members_form_one_cluster_that_can_move_and_be_repaired(backup):
    def all_list_their_urls():
        wanted = [([peer(n)], [f"http://{n.endpoint}"]) for n in c.nodes.values()]
        lists = (curl(n, "cluster/member/list")["members"] for n in c.nodes.values())
        return all([(m["peerURLs"], m.get("clientURLs")) for m in members] == wanted for members in lists)

    with Cluster(name="synod", sections={"timing": {"election_ms": 300}}) as c:
        for i, tool in (1, ETCDUTL), (2, ETCDUTL), (3, Path(etcd_3_4()).with_name("etcdctl")):
            replace_member(c[i], backup, *identity(c[i]), tool=tool)
        assert "without a member named n9" in refusal(c[1], "--name=n9")
        start(c)
        c.put("new", "1", node=1)
        assert [c.get(key, node=3) for key in ("k", "new")] == ["saved", "1"]
        c[1].says("configuration 3")
        c.wait_equal()

        c.stop()
        for n in c.nodes.values():
            n.peer_port, n.client_port = n.client_port, n.peer_port
        c.write_config()
        for n in c.nodes.values():
            n.start("--no-init")
        c.wait_ready()
        c.stop()
        start(c)
        wait_for(all_list_their_urls, "the new addresses")
        c[3].host = "localhost"  # An operator's update overrules the member files.
        curl(c[1], "cluster/member/update", ID="3", peerURLs=[peer(c[3])])
        assert curl(c[1], "cluster/member/list")["members"][2]["peerURLs"] == [peer(c[3])]
        c.kill()

        plan, apply = re.findall("'synod (.*?)'", refusal(c[1], "--force-new-cluster", code=USAGE))
        plan_id = re.search(r"--plan (\w+)", synod(*shlex.split(plan)).stdout.decode())[1]
        assert synod(*shlex.split(apply.replace(" ID ", f" {plan_id} ")), "--yes").returncode == OK
        c[1].spawn([SYNOD, "etcd", *flags(c[1])])
        c.wait_ready(1)
        assert c.get("new", node=1) == "1"


def test_a_member_on_which_etcd_has_run_is_refused_with_all_its_members(backup):
    with Cluster(nodes=2) as c:
        for n in c.nodes.values():
            member = replace_member(n, backup, *identity(n))
            n.spawn([ETCD, *flags(n)])
        wait_for(lambda: c[2].http("/health")[0] == 200, "etcd")
        c.stop(2)
        c.kill()
        words = shlex.split(re.search("'synod (.*?)'", refusal(c[2]))[1].replace(" NEW ", f" {c.dir}/new "))
        assert sorted(os.listdir(member)) == ["snap", "wal"]
        assert sorted(words[-1].split(",")) == [f"n1={peer(c[1])}", f"n2={peer(c[2])}"]
        assert "--accept-loss" in refusal(c[2]) and b"may lack writes" in synod(*words).stderr
        assert synod(*words, "--accept-loss").returncode == OK and os.listdir(f"{c.dir}/new") == ["member"]


def test_an_import_that_is_killed_at_any_step_is_finished_by_the_next_start(backup):
    need("strace", "strace")
    with Cluster(nodes=1) as c:
        # With this log file, the command imports, and ends before it serves.
        command = [SYNOD, "etcd", *flags(c[1]), f"--log-outputs={c.dir}/no/such/file"]
        for point in range(1, 100):
            member = replace_member(c[1], backup)
            killer = ["strace", "-o", os.devnull, "-e", f"inject=/^rename:signal=KILL:when={point}"]
            killer += [f"-P{member / name}" for name in ("file.tmp", "snap", "wal")]
            run = subprocess.run([*killer, *command], capture_output=True, timeout=PATIENCE, check=False)
            assert "for --log-outputs" in refusal(c[1], command[-1])
            assert b'"value":"c2F2ZWQ="' in synod("dump", "state", "--data-dir", c[1].data_dir).stdout
            assert synod("check", "--data-dir", c[1].data_dir).returncode == OK
            assert sorted(os.listdir(member / "etcd/member")) == ["snap", "wal"]
            assert (member / "snap").is_file() and not (member / "importing").exists()
            if run.returncode != -signal.SIGKILL:
                break
        assert point > 6, point


def test_a_wal_dir_is_imported_and_an_old_log_in_it_is_never_deleted(backup):
    with Cluster(nodes=1) as c:
        flag = f"--wal-dir={c.dir}/wal"
        replace_member(c[1], backup, flag)
        for _ in range(2):
            start(c, flag)
            assert c.get("k") == "saved"
            c.kill()
        files = sorted(Path(c.dir, "wal").rglob("*"))
        assert {".wal", ".seg"} <= {path.suffix for path in files}
        replace_member(c[1], backup)
        assert "is not empty" in refusal(c[1], flag) and sorted(Path(c.dir, "wal").rglob("*")) == files


def test_a_wal_dir_at_the_default_place_of_etcd_keeps_the_log(backup):
    with Cluster(nodes=1) as c:
        flag = f"--wal-dir={replace_member(c[1], backup)}/wal"
        start(c, flag)
        c.put("new", "1")
        c.kill()
        start(c, flag)
        assert [c.get("k"), c.get("new")] == ["saved", "1"]


@pytest.mark.parametrize(("target", "cause"), [(".", "after a failed copy"), ("member", "one level too deep")])
def test_a_restore_that_is_copied_onto_a_node_is_refused(backup, target, cause):
    with Cluster(nodes=1) as c:
        restored = replace_member(c[1], backup).rename(f"{c.dir}/member")
        start(c)
        c.put("k", "own")
        c.kill()
        subprocess.run(["cp", "-a", restored, Path(c[1].data_dir, target)], check=False, capture_output=True)
        assert cause in refusal(c[1], f"--log-outputs={c.dir}/no/such/file")
        for path in c[1].files("member/wal/*.wal") + c[1].files("member/member"):
            path.rename(f"{c.dir}/aside")
        start(c)
        assert c.get("k") == "own"


def test_no_command_takes_the_data_of_etcd_for_a_lost_disk(backup):
    with Cluster(nodes=1) as c:
        replace_member(c[1], backup)
        for words in "inspect", "check --data-dir", "repair plan --data-dir":
            said(synod(*words.split(), c[1].data_dir), LOCAL, "holds the data of etcd")
        said(synod("serve", "--data-dir", c[1].data_dir), USAGE, "holds the data of etcd")


def test_the_database_of_one_of_several_members_needs_accept_loss_once_etcd_has_run(backup):
    with Cluster(nodes=2) as c:
        for n in c.nodes.values():
            db = replace_member(n, backup, *identity(n)) / "snap/db"
        restore = "snapshot", "restore", db, "--keep-history", "--data-dir"
        assert synod(*restore, f"{c.dir}/unused").returncode == OK
        assert "--accept-loss" not in synod("serve", "--data-dir", c[2].data_dir).stderr.decode()
        for n in c.nodes.values():
            n.spawn([ETCD, *flags(n)])
        wait_for(lambda: c.cli("put", "k", "later", node=2).returncode == OK, "etcd")
        c[2].stop()
        assert synod("snapshot", "status", db).returncode == OK
        said(synod("serve", "--data-dir", c[2].data_dir), USAGE, "needs --accept-loss")
        for words in restore, ("cluster", "up", "-d", "--restore", db, "--dir"):
            said(synod(*words, f"{c.dir}/new"), USAGE, "may lack writes", "add --accept-loss")
            assert not os.path.exists(f"{c.dir}/new")
        assert synod(*restore, f"{c.dir}/new", "--accept-loss").returncode == OK
        with LocalCluster() as local:
            local.command("up", "--detach", "--restore", db, "--accept-loss")
            assert local.get("k") == "later"
            for file, may_lag in (db, True), (backup, False):
                preview = synod("revert", "k", "--from", file, "--dir", local.dir)
                assert preview.returncode == OK and (b"may lack writes" in preview.stderr) == may_lag, preview


def test_files_of_etcd_among_those_of_a_node_are_refused(backup):
    with Cluster(nodes=1) as c:
        restored = replace_member(c[1], backup).rename(f"{c.dir}/restored")
        start(c)
        c.put("k", "own")
        c.kill()
        member = Path(c[1].data_dir, "member")
        (member / "snap").unlink()
        for name in "snap", "wal":
            (restored / name).rename(member / name)
        assert "files of etcd among" in refusal(c[1])
        for name in "snap", "wal":
            shutil.rmtree(member / name)
        start(c)
        assert c.get("k") == "own"


def test_the_old_layout_refuses_a_new_member_folder_and_warns_of_an_old_one(backup):
    with Cluster(nodes=1) as c:
        restored = replace_member(c[1], backup).rename(f"{c.dir}/restored")
        c.start()
        c.put("k", "own")
        c.stop()
        restored.rename(f"{c[1].data_dir}/member")
        assert "member/ has appeared" in refusal(c[1])
        said(synod("serve", "--data-dir", c[1].data_dir), LOCAL, "member/ has appeared")
        c[1].files("state*/CURRENT")[0].touch()  # Release 1.1.0 would have started in spite of it.
        start(c)
        assert c.get("k") == "own" and "member/ is a leftover" in c[1].log()
