# run-tests: sanitized
"""Faults, targets, stores and printed commands of a local cluster (docs/guide/local-cluster.md)."""

import json
import re
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from commands import refused
from synod_cluster import LOCAL, OK, PATIENCE, REFUSED, USAGE, Cluster, LocalCluster, free_ports, synod, wait_for


def post(node, path, **body):
    try:
        with urllib.request.urlopen(f"http://{node.endpoint}/v3/{path}", json.dumps(body).encode(), PATIENCE) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code


def faults(node):
    return post(node, "live/look").get("faults", [])


def link(node, peer):
    return post(node, "live/look")["known"]["members"][peer - 1]


def status(c):
    return json.loads(synod("cluster", "status", "-w", "json", "--dir", c.dir).stdout)


def is_paused(pid):
    return ") T" in Path(f"/proc/{pid}/stat").read_text()


def test_a_minority_refuses_puts_and_serves_stale_reads_until_it_is_healed():
    with LocalCluster(5) as c:
        c.command("up", "--detach")
        c.put("k", "old", node=1)
        said = c.command("partition", "n1,2", "rest")
        assert "fault: partition n1,n2 n3,n4,n5\n" in said
        c.command("restart", "n2", "--kill")
        c.put("k", "new", node=3)
        for node, words in (2, ["put", "other", "1"]), (1, ["get", "k"]):
            assert synod(*words, "--endpoints", c[node].endpoint, "--timeout", "200ms").returncode != OK
        assert c.get("k", node=1, serializable=True) == "old"
        assert c.get("k", node=2, serializable=True) != "new"
        assert status(c)["Faults"] == faults(c[2]) == ["partition n1,n2 n3,n4,n5"]
        assert said in c.command("up", "--detach")

        roles = re.search(r"partition n(\d) n(\d) n(\d) ", c.command("partition", "leader", "follower", "follower2"))
        leader, *followers = map(int, roles.groups())
        assert followers == [leader % 5 + 1, (leader + 1) % 5 + 1]
        assert len(faults(c[1])) == 1
        assert "partition n1,n2 n3 n4 n5\n" in c.command("partition", "1", "2", "|", "3")
        assert "partition n1,n2 n3,n4,n5\n" in c.command("partition", "1 2 | rest")
        refused(c, "partition n1 n2,n3", OK, "no group has a quorum of 3")
        assert synod("cluster", "partition", "n1,n2", "--dir", c.dir).stderr == b""
        c.command("stop", "n5", "--kill")
        refused(c, "partition n1,n2", OK, "no group has a quorum of 3")
        c.command("heal")
        assert c.get("k", node=1) == "new"


def test_cuts_delays_and_pauses():
    with LocalCluster(engine="paxos") as c:
        c.command("up", "--detach")
        for words, code, text in (
            ("logs leader", OK, "Basic Paxos has no leader, so n1 stands in"),
            ("pause n2 5s", USAGE, "give --for 5s"),
            ("cut n1", USAGE, "an argument is missing"),
            ("partition 1 | | 2", USAGE, "has no node ''"),
            ("stop n1 n9", USAGE, "has no node 'n9'"),
            ("partition n1,n2 n2", USAGE, "n2 cannot be in two groups"),
            ("partition all", USAGE, "affects no link"),
            ("slow n1 n2", USAGE, "expected a duration"),
            ("slow n1 0s", USAGE, "expected a duration"),
            ("isolate n1 --for 0s", USAGE, "expected a duration"),
            ("slow n1 2m", USAGE, "at most 60s"),
        ):
            refused(c, words, code, text)
        for members in [], [9]:
            assert post(c[1], "live/process", action="ISOLATE", members=members) == 400
        assert faults(c[1]) == []

        c.command("cut", "n1", "n2")
        c.command("slow", "n3", "100ms")
        wait_for(lambda: link(c[1], 2).get("answers") and not link(c[2], 1).get("answers"), "a one-way cut")
        wait_for(lambda: int(link(c[1], 3).get("round_trip_us", 0)) > 100000, "a delay in both directions")
        assert b"the fault 'cut n1 -> n2' is active" in c.cli("why").stderr
        pid = c.pid(3)
        c.command("pause", "n3")
        assert is_paused(pid)
        assert faults(c[1]) == ["cut n1 -> n2", "slow n3 100ms", "pause n3"]
        for words in "pause n3", "isolate n2", "cut n1 n2", "slow n3 1ms":
            c.command(*words.split(), "--for", "50ms")
        wait_for(lambda: faults(c[1]) == ["cut n1 -> n2", "slow n3 100ms", "pause n3"], "only the timed faults to end")
        assert is_paused(pid)
        c.command("heal")
        c.command("pause", "n3", "--for", "50ms")
        wait_for(lambda: faults(c[3]) == [], "the timed pause to end")
        c.command("pause", "n3", "--for", "1h")
        assert post(c[1], "live/process", action="HEAL") == {}
        wait_for(lambda: faults(c[3]) == [], "the button to heal")

        c.command("stop", "n1", "n2", "--kill")
        assert ["Pid" in node for node in status(c)["Nodes"]] == [False, False, True]
        c.command("start", "all")
        assert "slow n3 100ms" in c.command("logs", "n3", "-n", "1000")
        c.command("pause", "all")
        c.command("down")
        assert "SIGTERM" in c[3].log()
        assert not Path(c.dir, "cluster.faults").exists()


@pytest.mark.parametrize(
    ("words", "links"),
    [
        ("isolate n1", "1>0 0>1"),
        ("slow n1 1ms", "1>0 0>1"),
        ("cut n1 all", "1>0"),
        ("cut n1 n2", ""),
        ("partition n1", "1>0 0>1"),
        ("partition n1 n2", "1>0 0>1 2>0 0>2"),
    ],
)
def test_a_fault_covers_the_members_that_join_later(three_nodes, words, links):
    three_nodes.command(*words.split())
    written = Path(three_nodes.dir, "cluster.faults").read_text()
    three_nodes.command("heal")
    assert set(re.findall(r"\d>0|0>\d", written)) == set(links.split())


def test_a_timed_partition_leaves_a_lasting_one_in_force(three_nodes):
    three_nodes.command("partition", "n1")
    three_nodes.command("partition", "n2", "--for", "50ms")
    wait_for(lambda: faults(three_nodes[1]) == ["partition n1 n2,n3"], "only the timed partition to end")
    three_nodes.command("heal")


def test_the_log_counts_only_links_that_work_both_ways(three_nodes):
    three_nodes.command("cut", "n1,n2", "all")
    wait_for(lambda: three_nodes.cli("log").stdout.count(b"(no quorum)") == 3, "every member to lack a quorum")
    three_nodes.command("heal")


@pytest.fixture(scope="module")
def three_nodes():
    with LocalCluster() as c:
        c.command("up", "--detach")
        yield c


def test_status_tells_its_own_nodes_from_others_on_the_same_ports(tmp_path):
    with LocalCluster(1) as c:
        c.command("up", "--detach")
        (tmp_path / "cluster.yaml").write_text(Path(c.config_path).read_text())
        assert b"another server responds" in synod("cluster", "status", "--dir", tmp_path).stderr
        assert synod("cluster", "status", "--dir", c.dir).stderr == b""


def test_status_does_not_list_a_pause_that_ended_before_the_node_responded():
    with LocalCluster(1) as c:
        c.command("up", "--detach")
        c.command("pause", "n1", "--for", "500ms")
        assert wait_for(lambda: "Status" in (now := status(c))["Nodes"][0] and now, "a response")["Faults"] == []


def test_a_node_that_was_started_by_hand_takes_no_faults():
    with Cluster(2) as c:
        Path(c.dir, "cluster.faults").write_text("1 0 0 1>2 2>1 :isolate n1\n")
        c.start()
        c.put("k", "v")
        for words in "isolate n1", "pause n1":
            refused(c, words, REFUSED, "n1 takes no faults")
        assert post(c[1], "live/process", action="PAUSE", members=[2]) == 403


def test_stores_are_named_and_settings_survive():
    with LocalCluster(1) as c:
        settings, config = Path(c.dir, "settings.yaml"), Path(c.config_path)
        config.write_text(config.read_text().replace("name: test", "name: local-1"))
        settings.write_text("limits:\n  quota_byte: 1GiB\n")
        refused(c, f"up --config {settings}", LOCAL, "settings.yaml:2:")
        settings.write_text("limits:\n\tquota_bytes: 1GiB\n")
        refused(c, f"up --config {settings} --nodes 1", USAGE, "settings.yaml:2:")
        refused(c, "up --store memory", USAGE, "one of leveldb, segments")
        settings.write_text("limits:\n  quota_bytes: 1GiB # mine\nstorage:\n  log: segments\n")
        for _ in range(2):
            said = c.command("up", "-d", "--config", settings, "--store", "leveldb", "--engine", "multi-paxos")
            assert "the log on leveldb, the state on leveldb" in said
        c.command("down")
        assert c[1].files("log/CURRENT")
        assert b"log is stored on leveldb" in synod("inspect", c[1].data_dir).stdout
        refused(c, "up --store segments", LOCAL, "has its log on leveldb")

        config.write_text(config.read_text().replace("leveldb", "segments"))
        refused(c, "up -d", OK, "stays on leveldb")
        c[1].says("stays on leveldb")
        assert json.loads(c.cli("status", "-w", "json").stdout)[0]["Stores"] == {"log": "leveldb", "state": "leveldb"}
        check = synod("serve", "--check", "--config", config, "--node", 1, "--data-dir", c[1].data_dir)
        assert b"stays on leveldb" in check.stderr
        c.command("down")
        assert "the log on segments" in c.command("up", "-d", "--fresh", "-n", 1, "--base-port", port_pair())
        assert "quota_bytes: 1GiB # mine" in config.read_text()


def port_pair():
    return wait_for(lambda: (ports := free_ports(2))[1] == ports[0] + 1 and ports[0], "two adjacent ports")


def test_printed_commands_address_their_own_cluster_from_any_directory():
    with LocalCluster(1) as c:
        folder = Path(c.dir, "it's $one node")
        folder.mkdir()
        (folder / "cluster.yaml").write_text('{"storage": {"log": "leveldb"}}')
        try:
            said = synod("cluster", "up", "-d", "-n", 1, "--base-port", port_pair(), "--dir", folder).stdout.decode()
            assert "the log on leveldb" in said
            env = {"SYNOD_CLUSTER_DIR": str(folder), "SYNOD_ENDPOINTS": c[1].endpoint}
            assert b"names another" in synod("cluster", "status", env=env).stderr
            assert synod("cluster", "pause", "n1", env=env).returncode == USAGE
            assert synod("cluster", "up", "--fresh", env=env).returncode == USAGE
            script = "\n".join(re.findall(r"(?m)^  (?:export|synod cluster down).*", said))
            ran = subprocess.run(["sh", "-ec", script], cwd="/", capture_output=True, check=True)
            assert re.fullmatch(rb"n1 \(process \d+\) stopped\n", ran.stderr), ran
        finally:
            synod("cluster", "down", "--dir", folder)
