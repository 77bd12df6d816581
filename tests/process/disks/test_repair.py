"""`synod repair` (docs/guide/repair.md). tests/crash/test_repair.c judges the merge."""

import json
import os
import pty
import re
import resource
import shutil
import subprocess
import time

from commands import Newcomer, curl, said, wait_members
from repairing import FAST, files, grow, plan, planned, repair
from synod_cluster import LOCAL, OK, REFUSED, SYNOD, USAGE, Cluster, synod, wait_for

YEAR_2026 = 1767225600


def revision(c, node):
    return int(json.loads(c.cli("put", "r", "", "-w", "json", node=node).stdout)["header"]["revision"])


def ends(node, *words):
    """It ends by itself, and says so again at its next start."""
    for again in False, True:
        if again:
            node.start()
        assert node.wait() == LOCAL
        assert all(word in node.log().splitlines()[-1] for word in words), node.log()[-500:]
    return node.log().splitlines()[-1]


def test_a_node_that_comes_back_alone_names_the_writes_that_it_holds():
    with Cluster(engine="raft", sections=FAST) as c:
        c.start()
        c.wait_equal()
        c.kill(1)
        c.put("a", "lost", endpoints=c.endpoints[1:])
        c.kill()  # before a disk says that the put is chosen
        repair(c, c[1])
        c[2].start()
        ends(c[2], "that the cluster may lack, so keep this directory")


def test_an_old_majority_that_went_on_stops_and_harms_nobody():
    with Cluster(engine="raft", sections=FAST) as c:
        c.start()
        c.put("a", "1")
        c.wait_equal()
        c.kill(1)
        c.put("a", "lost", endpoints=c.endpoints[1:])
        for engine in "paxos", "multipaxos":
            assert synod("cluster", "engine", engine, "--endpoints", c[2].endpoint).returncode == OK
        seen = revision(c, 2)
        c.kill()
        last = int(re.search(rb"may be lost: every index from (\d+)", plan(c[1]).stdout)[1])
        repair(c, c[1])
        c.restart(1)  # no record has the raised revision yet
        assert c.get("a", node=1) == "1" and revision(c, 1) > seen
        assert b"compacted" in c.cli("get", "a", "--rev", seen, node=1).stderr
        grow(c)
        c.start(2, 3, ready=False)
        for i in 2, 3:
            ends(c[i], f"given up at index {last}:")
        said(plan(c[2]), REFUSED, "continued without")
        assert [c.get("a", node=i) for i in c.running()] == ["1"] * 3

        seen = revision(c, 5)
        c.kill()  # and once more
        repair(c, c[5])
        c[1].start()
        ends(c[1], "repaired without this node")
        assert c.get("a", node=5) == "1" and revision(c, 5) > seen + 10**6
        assert revision(c, 5) < (time.time() - YEAR_2026) * 100_000  # where a restore would begin


def test_two_of_five_merge_their_logs_and_the_second_joins_again():
    with Cluster(nodes=5, engine="paxos", sections=FAST) as c:
        c.start()
        c.put("a", "1")
        c.kill(1)
        assert synod("cluster", "renew", "--endpoints", c[2].endpoint).returncode == OK
        c.put("b", "2", node=2)
        c.kill(3, 4, 5)
        copy = os.path.join(c.dir, "copy")
        shutil.copytree(f"{c[2].data_dir}/log", f"{copy}/log")
        said(plan(c[1], c[2]), REFUSED, "running process")
        said(plan(c[1], copy), REFUSED, "member 2 is still running")
        c.kill(2)
        said(plan(c[1], c[2], c[3]), REFUSED, "are a quorum")
        said(plan(c[1], c[2], copy), REFUSED, "same member")
        repair(c, c[1], c[2])
        assert (c.get("a", node=1), c.get("b", node=1)) == ("1", "2")
        c[2].start()
        ends(c[2], "has all that this node holds")
        grow(c, c[2].data_dir)


def test_a_learner_goes_on_where_a_voter_is_behind_the_trimmed_log():
    with Cluster(engine="multipaxos", sections=FAST | {"limits": {"log_keep_bytes": 1 << 20}}) as c:
        c.start()
        learner = Newcomer(c).invite("add", "--learner")
        learner.start()
        wait_members(c, [1, 2, 3], [4])
        c.kill(1)
        for i in range(8):
            c.put("big", str(i) * 500_000, node=2)
        wait_for(lambda: "needs entries that this node has trimmed" in learner.log(), "a trim")
        c.put("last", "1", node=2)
        wait_for(lambda: c.get("last", node=4, serializable=True), "the learner to have it")
        assert learner.stop() == OK
        c.kill()
        said(plan(c[1], learner), REFUSED, "trimmed", "let member 4 continue")
        assert synod(*planned(learner, c[1]), "--yes").returncode == OK
        learner.start()
        c.wait_ready(4)
        assert c.get("last", node=4) == "1"
        grow(c)  # by a snapshot
        assert c.get("big", node=6) == "7" * 500_000


def login(node, name):
    return curl(node, "auth/authenticate", name=name, password="pw")["token"]


def without_1(c):
    """Stops node 1, and returns a node that serves on."""
    c.wait_equal()
    c.kill(1)
    c.put("a", "lost", endpoints=c.endpoints[1:])
    return c[2]


def test_the_id_of_a_lost_lease_goes_to_nobody_else():
    with Cluster(sections=FAST) as c:
        c.start()
        lost = curl(without_1(c), "lease/grant", TTL=600)["ID"]
        c.kill()
        repair(c, c[1])
        assert curl(c[1], "lease/grant", TTL=600)["ID"] != lost  # its holder would renew that one


def test_the_token_of_a_lost_user_is_not_that_of_the_next_one():
    with Cluster(sections=FAST) as c:
        c.start()
        old = c[2]
        for words in ("user", "add", "root:pw"), ("auth", "enable"):
            assert synod(*words, "--endpoints", c[1].endpoint).returncode == OK
        root = login(c[1], "root")
        assert c[1].stop() == OK
        wait_for(lambda: "header" in curl(old, "auth/user/add", root, name="guest", password="pw"), "a quorum")
        guest = login(old, "guest")
        c.kill()
        repair(c, c[1])
        root = login(c[1], "root")
        assert "header" in curl(c[1], "auth/user/add", root, name="admin", password="pw")
        assert "header" in curl(c[1], "auth/user/grant", root, user="admin", role="root")
        assert "invalid auth token" in curl(c[1], "auth/user/list", guest).get("message", "accepted")


def test_a_repair_from_another_survivor_repeats_no_revision_of_the_first():
    with Cluster(sections=FAST) as c:
        c.start()
        c.kill()
        repair(c, c[1])
        seen = revision(c, 1)
        c.kill()
        repair(c, c[2])
        assert seen < revision(c, 2) < 10**14


def test_a_majority_that_was_only_cut_off_can_go_on_in_place_of_the_heir():
    with Cluster(sections=FAST) as c:
        c.start()
        without_1(c)
        c.kill()
        repair(c, c[1])
        c.start(2, 3, ready=False)
        for i in 2, 3:
            assert c[i].wait() == LOCAL
            os.remove(f"{c[i].data_dir}/removed")
        c.kill(1)
        c.start(2, 3)
        assert c.get("a", node=2) == "lost"


def at_terminal(words, answer):
    master, slave = pty.openpty()
    os.write(master, answer)
    result = subprocess.run([SYNOD, *words], stdin=slave, capture_output=True, check=False)
    os.close(master)
    os.close(slave)
    assert b"An archive may hold more" in result.stdout, result
    assert b"may be lost" in result.stdout and b"Type yes" in result.stderr, result
    return result.returncode


def test_apply_asks_checks_its_plan_and_can_be_repeated():
    with Cluster(sections=FAST) as c, Cluster(nodes=1) as other:
        c.start()
        other.start()
        other.kill()
        c.kill()
        old = planned(c[1])
        c.start()
        c.put("a", "1", node=1)
        said(synod(*old, "--yes"), REFUSED, "is still running")
        c.kill()
        before = files(c[1])
        words = planned(c[1])
        said(plan(c[1], other[1]), REFUSED, "a different cluster")
        said(plan(c[1], c.dir), LOCAL, "copy that directory again")
        said(synod(*old, "--yes"), REFUSED, "changed since")
        said(synod("repair", "apply", "--data-dir", c[1].data_dir), USAGE, "--plan")
        result = synod(*words, stdin="yes\n")
        assert result.returncode == REFUSED and b"no terminal" in result.stderr
        assert at_terminal(words, b"y\n") == REFUSED
        assert files(c[1]) == before

        cut_short = subprocess.run([SYNOD, *words, "--yes"], capture_output=True, check=False,
                                   preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (4096, 4096)))
        assert cut_short.returncode != OK
        assert before.items() <= files(c[1]).items()

        assert at_terminal(words, b"yes\n") == OK
        said(synod(*words), OK, "applied already")
        assert synod("check", "--data-dir", c[1].data_dir).returncode == OK
        assert b'"forced":true' in synod("dump", "log", "--data-dir", c[1].data_dir).stdout
        shutil.rmtree(f"{c[1].data_dir}/log")
        os.rename(f"{c[1].data_dir}/before-repair-{words[3]}", f"{c[1].data_dir}/log")
        assert files(c[1]) == before  # so that takes it back
        repair(c, c[1])
        assert c.get("a", node=1) == "1"
