"""`synod member` and `etcdctl member` (docs/internals/membership.md)."""

import json
import shutil
import subprocess

import pytest

from commands import Newcomer, done, etcdctl, fails_with, intercept, member, relay, said, wait_members, wait_refusal
from load import BENCH, Load, check
from raw_grpc import Caller
from synod_cluster import (LOCAL, OK, REFUSED, STEADY, TIMED_OUT, USAGE, Cluster, Skip, synod,
                           wait_for)

NOWHERE = ["--peer", "127.0.0.1:1", "--client", "127.0.0.1:2"]


def story(engine, nodes=3, steady=False):
    """Gives the test a cluster that serves: of this engine, and in a long case of each other one."""
    sections = {"timing": {"gossip_ms": 50, "reconnect_max_ms": 200, **(STEADY["timing"] if steady else {})},
                "limits": {"log_keep_bytes": 1 << 20}}
    engines = [pytest.param(each, marks=() if each == engine else pytest.mark.long)
               for each in ("raft", "multipaxos", "paxos")]

    def decorate(test):
        @pytest.mark.parametrize("each", engines)
        def run(each):
            with Cluster(nodes=nodes, engine=each, sections=sections) as c:
                c.start()
                c.put("first", "1")
                wait_members(c, c.ids)
                test(c)
        return run
    return decorate


def join(c, *words):
    node = Newcomer(c).invite(*words)
    node.start()
    return node


def row(c, number):
    return next(line for line in member(c, "list").stdout.decode().splitlines()
                if line.startswith(f"{number} "))


def finish(c, load):
    load.wait(100)
    load.stop()
    assert check(c, load)[0] == 2 + load.acknowledged


@story("paxos", nodes=1, steady=True)
def test_one_node_grows_and_shrinks_and_each_write_counts_once(c):
    load = Load(c, nodes=[1])
    for voters in 1, 3, 5, 7:
        standby = join(c)
        wait_members(c, c.ids[:voters], [standby.id])
        assert ("voters even" if voters < 7 else "maximum number of voters") in row(c, standby.id)
        if voters < 7:
            join(c)
            wait_members(c, c.ids)
        else:
            said(member(c, "promote", 8), REFUSED, "at most 7 voters")
        load.wait(100)
    for i in range(len(c.ids), 1, -1):
        done(c, "remove", f"n{i}", *(["--force"] if i % 2 else []))
        assert c[i].wait() == OK
        wait_members(c, c.ids[:i - 1])
    said(member(c, "remove", 1, "--force"), REFUSED, "member 1 is the last voter", "first add")
    finish(c, load)


@story("raft", steady=True)
def test_local_cluster_starts_without_its_removed_members(c):
    for i in (1, 3):
        done(c, "remove", i, "--force")
        assert c[i].wait() == OK
    c.stop()
    try:
        result = synod("cluster", "up", "--detach", "--dir", c.dir)
        assert result.returncode == OK, result
        wait_for(lambda: synod("cluster", "status", "--dir", c.dir).returncode == OK, "a good status")
    finally:
        synod("cluster", "down", "--dir", c.dir)


@story("multipaxos", steady=True)
def test_leader_removes_itself_and_a_standby_steps_in(c):
    if c.engine == "paxos":
        said(member(c, "lead", 1), REFUSED, "no leader", "synod cluster engine")
    else:
        for i in (2, 3, 1, 1):
            said(member(c, "lead", f"n{i}", at=c[3].endpoint), OK, f"member {i} (n{i}) leads")
            assert c.status()[i]["synod_role"] == "leader"
    for verb in ("remove", "replace"):
        said(member(c, verb, 1), REFUSED, "1 now (3 of 3 voters ready), 0 afterwards (2 of 2)",
             "first add a member", "--force")
    standby = join(c)
    wait_members(c, [1, 2, 3], [4])
    wait_for(standby.ready, "/readyz of an observer")
    status = c.status()[4]
    assert status["synod_role"] == "observer" and not {"errors", "isLearner"} & set(status), status
    assert (standby.metric("synod_members"), standby.metric("synod_voters")) == (4, 3)
    load = Load(c, nodes=[2, 3, 4])
    load.wait(100)
    assert done(c, "remove", 1, "--dry-run")["configuration"]["after"]["spare"] == 1
    answer = done(c, "remove", 1, at=c[1].endpoint)["configuration"]
    assert answer["before"] == answer["after"] == {"voters": 3, "ready": 3, "spare": 1}, answer
    assert c[1].wait() == OK
    finish(c, load)
    c[1].start()
    assert c[1].wait() == LOCAL
    assert all(word in c[1].log().splitlines()[-1] for word in ("removed", "synod member add"))


@story("raft")
def test_lost_disk_is_replaced_by_a_snapshot_and_a_lost_secret_by_another(c):
    c.kill(3)
    shutil.rmtree(c[3].data_dir)
    said(wait_refusal(lambda: member(c, "remove", 2), REFUSED, "lose its quorum", "2 of 3 voters", "1 of 2"), REFUSED)
    reason = "no leader" if c.engine == "paxos" else "does not respond"
    said(wait_refusal(lambda: member(c, "lead", 3), REFUSED, reason), REFUSED)
    wait_for(lambda: "silent" in row(c, 3), "the list to miss node 3")
    fill = [BENCH, "put", "--endpoints", c[1].endpoint, "--total", "200", "--value-size", "4000"]
    wait_for(lambda: subprocess.check_output(fill) and
             all(c[i].metric("synod_log_first_index") > 1 for i in (1, 2)), "trimmed logs")
    lost = Newcomer(c).invite("replace", 3)
    said(member(c, "add", *lost.addresses), REFUSED, "join command is lost", "member replace 4")
    assert done(c, "replace", "n3", "--dry-run")["command"] == ""
    new = join(c, "replace", "n3")
    lost.start()
    assert lost.wait() == LOCAL
    wait_members(c, [1, 2, 5])
    assert " n3 " in row(c, 5) and new.metric("synod_snapshots_installed_total") == 1
    c.kill(1)
    c.put("last", "1", node=5)
    check(c)


@story("multipaxos")
def test_node_that_was_away_while_all_others_were_replaced_votes_again(c):
    c.kill(3)
    for old in (1, 2):
        new = join(c)
        wait_for(lambda: member(c, "remove", old).returncode == OK, f"{new.name} to step in")
        assert c[old].wait() == OK
    c[3].start()
    wait_members(c, [3, 4, 5])
    c.kill(4)
    c.put("last", "1", node=3)
    assert len(check(c)[1]) == 2


@story("paxos")
def test_observers_make_no_quorum_and_the_list_needs_none(c):
    join(c)
    wait_members(c, [1, 2, 3], [4])
    c.kill(2, 3)
    wait_for(lambda: all(c[i].http("/health")[0] == 503 for i in (1, 4)), "no health")
    wait_for(lambda: b"1 of 3 voters ready, 2 needed" in member(c, "list").stdout, "the count")
    said(wait_refusal(lambda: member(c, "remove", 3, "--force", timeout="200ms"), REFUSED, "nothing was changed"),
         REFUSED)


@story("raft", nodes=1)
def test_bad_input_gets_one_line_and_changes_nothing(c):
    for verb in ("remove", "replace", "promote", "lead"):
        for who in ("n9", "0", "", str(2**32 + 1)):
            said(member(c, verb, who), REFUSED, f"no member '{who}'", "1 (n1)")
    for address in ("0.0.0.0:1", "[::]:1", "db", "db:0", "db:65536", "http://db:1", "a;b:1",
                    "x" * 300 + ":1"):
        for flag in ("--peer", "--client"):
            said(member(c, "update", 1, flag, address), REFUSED, address[:100], "HOST:PORT")
    for name in ("7", "../x", "a b", "x" * 256):
        said(member(c, "add", *NOWHERE, "--name", name), REFUSED, "a name of at most 255")
    said(member(c, "add", *NOWHERE, "--name", "n1"), REFUSED, "name is in use by member 1")
    said(member(c, "add", *NOWHERE[:3], c[1].endpoint.replace(":", ":0")), REFUSED,
         "address is in use by member 1")
    said(member(c, "add", *NOWHERE[:3], NOWHERE[1]), REFUSED, "two different addresses")
    said(member(c, "add", *NOWHERE[:2]), USAGE, "--client")
    said(member(c, "update", 1), USAGE, "nothing to change")
    said(member(c, "promote", 1), REFUSED, "a voter already")
    said(member(c, "replace", 1), REFUSED, "the last voter")
    with Caller(c[1].client_port) as caller:
        add = b"\x08\x01\x20\x01\x3a\x03a:1"
        # A join, no format, a promotion of nobody, and invitations without a whole ticket.
        for request in (b"\x08\x01\x20\x07", b"\x08\x01\x20\x06", b"\x08\x01\x20\x04", add,
                        add + b"\x52\x01x"):
            caller.call(request, "/synod.Configuration/Change")
        for method in ("Add", "Update", "Remove", "Promote"):
            caller.call(b"", f"/etcdserverpb.Cluster/Member{method}")
    assert b"configuration 0 " in member(c, "list").stdout


@story("raft", nodes=1)
def test_node_of_another_cluster_keeps_its_data_and_spends_no_secret(c):
    new = Newcomer(c).invite()
    with Cluster(nodes=1, name="other") as other:
        other.start()
        other.put("own", "1")
        other.stop()
        new.data_dir = other[1].data_dir
        new.start()
        assert new.wait() == LOCAL and "other" in new.log().splitlines()[-1]
        other.start()
        assert other.get("own") == "1" and "invited" in row(c, 2)


@story("multipaxos", nodes=1)
def test_a_rival_change_stops_a_command_and_a_join_does_not(c):
    def add(timeout="20s", **how):
        with intercept(lambda at: member(c, "add", *NOWHERE, "--name", "late", at=at,
                                         timeout=timeout)) as (client, caller):
            relay(client, c[1], b"late", **how)
        return caller.result()
    new = Newcomer(c)
    said(add(before=new.invite), REFUSED, "another change came first", "changed nothing")
    result = add(before=lambda: (new.start(), wait_members(c, [1], [2])))
    assert b"member 3 (late) is added in configuration 3" in result.stdout, result
    done(c, "remove", "late")
    said(fails_with(lambda: add("1s", lose_answer=True), TIMED_OUT, "outcome is unknown"), TIMED_OUT,
         "synod member replace NAME")
    wait_for(lambda: b" late " in member(c, "list").stdout, "the change whose answer was lost")
    assert done(c, "replace", "late")["command"].endswith(" ".join(["late", *NOWHERE]))


@story("raft", steady=True)
def test_etcdctl_gets_the_rules_and_words_of_etcd(c):
    def run(*words):
        return etcdctl(c, "member", *words, node=1)

    def refused(text, *words, node=1):
        assert f"Error: etcdserver: {text}\n" in etcdctl(c, *words, code=1, node=node)
    if not shutil.which("etcdctl"):
        raise Skip("etcdctl is not there")
    new, elsewhere = Newcomer(c), "--peer-urls=http://127.0.0.1:1"
    url = f"--peer-urls=http://{new.peer}"
    refused("given member URLs are invalid", "member", "add", "x", "--peer-urls=http://0.0.0.0:1")
    refused("member not found", "member", "remove", "100000001")
    refused("can only promote a learner member", "member", "promote", "2")
    run("add", "n4", "--learner", elsewhere)
    run("update", "4", url)
    assert f"4, unstarted, , http://{new.peer}, , true\n" in run("list")
    refused("Peer URLs already exists", "member", "add", "x", url)
    refused("too many learner members in cluster", "member", "add", "x", "--learner", elsewhere)
    refused("can only promote a learner member which is in sync with leader", "member", "promote", "4")
    new.start()
    wait_members(c, [1, 2, 3], [4])
    assert etcdctl(c, "get", "first", "--consistency=s", node=4) == "first\n1\n"
    for words in (["get", "first"], ["put", "a", "1"]):
        said(c.cli(*words, node=4), REFUSED, "etcdserver: rpc not supported for learner")
        assert c.cli(*words, endpoints=c.endpoints[::-1]).returncode == OK
    said(c.cli("watch", "a", node=4), REFUSED, "etcdserver: rpc not supported for learner")
    assert c.status()[4]["isLearner"] and not new.ready()
    if c.engine != "paxos":
        refused("bad leader transferee", "move-leader", "4", node=c.wait_leader())
    run("promote", "4")
    wait_members(c, [1, 2, 3, 4])
    if c.engine != "paxos":
        etcdctl(c, "move-leader", "4")
        assert c.status()[4]["synod_role"] == "leader"
    c.kill(3)
    run("remove", "3")
    new = Newcomer(c)
    added = json.loads(run("add", "n5", f"--peer-urls=http://{new.peer}", "-w", "json"))
    assert added["member"] == {"ID": 5, "peerURLs": [f"http://{new.peer}"]}, added
    new.start()
    wait_members(c, [1, 2, 4, 5])
    assert f"5, started, n5, http://{new.peer}, http://{new.endpoint}, false\n" in run("list")
    check(c)
