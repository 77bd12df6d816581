"""No cluster begins by accident (C13), and no node joins with weaker security (C14): nodes that
wait for `synod cluster init`, founders that listen, etcd's leftovers, and --join after a restore.
"""

import json
import os
import shutil
import ssl
import urllib.request
from pathlib import Path

from commands import member, said, wait_refusal, when_ready
from synod_cluster import LOCAL, OK, PATIENCE, REFUSED, SYNOD, USAGE, Cluster, synod, wait_for

FAST = {"timing": {"election_ms": 300, "reconnect_max_ms": 100}}
WAITS = "this node has no data, and waits"


def start_waiting(c, *numbers):
    for i in numbers or c.ids:
        c[i].start("--no-init", "--wait-for-init")
    for i in numbers or c.ids:
        wait_for(lambda i=i: WAITS in c[i].http("/readyz")[1], f"node {i} to wait")


def init(c, *flags, node=1):
    return synod("cluster", "init", *flags, "--endpoints", c[node].endpoint)


def addresses(node):
    return ["--peer", f"{node.host}:{node.peer_port}", "--client", node.endpoint]


def serve(node, *flags):
    node.spawn([SYNOD, "serve", "--data-dir", node.data_dir, *flags])


def invite(c, *words):
    """Returns the flags of the command that `synod member WORDS` prints."""
    result = when_ready(lambda: member(c, *words, at=c[1].endpoint))
    assert result.returncode == OK, result
    return result.stdout.decode().splitlines()[-1].split()[2:]


def test_nodes_wait_for_one_order_and_wait_again_without_their_disks():
    with Cluster(nodes=3, sections=FAST) as c:
        start_waiting(c, 1, 2)
        wait_refusal(lambda: init(c, "--timeout", "300ms"), REFUSED, "only 2 of 3")
        start_waiting(c, 3)
        said(init(c, node=2), OK, "is bootstrapped\n")
        c.wait_ready()
        c.put("a", "1")
        said(init(c, node=3), OK, "is already bootstrapped")
        assert json.loads(init(c, "-w", "json").stdout)["already"] is True

        c.kill()
        for n in c.nodes.values():
            os.rename(n.data_dir, n.data_dir + ".disk")
            os.mkdir(n.data_dir)
        start_waiting(c)
        wait_for(lambda: b"quorum: 3 of 3, the cluster is not bootstrapped" in c.cli("status").stdout, "all to meet")
        why = c.cli("why")
        assert why.returncode == REFUSED and f"n1, n2, n3: {WAITS}; if its disk is not" in why.stdout.decode(), why
        assert WAITS in c[1].log() and WAITS in c[1].http("/health")[1] and c[1].http("/livez")[0] == 200

        c.kill(2, 3)  # these two get their disks back, and node 1 learns that it has lost its own
        for n in c[2], c[3]:
            shutil.rmtree(n.data_dir)
            os.rename(n.data_dir + ".disk", n.data_dir)
            n.start("--wait-for-init")
        assert c[1].wait() == LOCAL and "has no data, but its cluster does" in c[1].log()
        c.wait_ready(2, 3)
        assert c.get("a", node=2) == "1"


def test_a_directory_that_waited_begins_only_by_an_order_or_with_init():
    with Cluster(nodes=1) as c:
        start_waiting(c)
        c.kill()
        c[1].start()
        wait_for(lambda: WAITS in c[1].http("/readyz")[1], "the node to wait without the flag")
        c.kill()
        c[1].start("--wait-for-init", "--init")  # the unit file, with the flags of release 1.0.0
        c.wait_ready()


def test_no_order_is_taken_while_the_node_listens():
    with Cluster(nodes=1) as c:
        c[1].start("--no-init", "--wait-for-init", "--init-delay", "1h")
        wait_refusal(lambda: init(c, "--timeout", "300ms"), REFUSED, "still checking")
        flags = "serve", "--config", c.config_path, "--init"
        said(synod(*flags, env={"SYNOD_INIT_DELAY": "soon"}), USAGE, "SYNOD_INIT_DELAY soon")
        said(synod(*flags, "--init-delay", "2h"), USAGE, "at most 1h")


def test_a_founder_listens_by_default():
    with Cluster(nodes=1, sections=FAST) as c:
        c[1].start(env={"SYNOD_INIT_DELAY": ""})
        c.wait_ready()
        assert "it listens for 200 ms" in c[1].log()


def test_a_sole_founder_without_its_disk_begins_no_second_cluster():
    with Cluster(nodes=2, sections=FAST) as c:
        serve(c[1], "--init", *addresses(c[1]))
        c.wait_ready(1)
        serve(c[2], *invite(c, "add", *addresses(c[2])))
        c.wait_ready(2)
        for flag in "--init", "--wait-for-init":
            c.kill(1)
            shutil.rmtree(c[1].data_dir)
            os.remove(c[1].log_path)
            serve(c[1], flag, "--init-delay", "1h", *addresses(c[1]))
            assert c[1].wait() == LOCAL and "has no data, but its cluster does" in c[1].log()


def test_the_leftovers_of_etcd_do_not_pass_in_silence():
    with Cluster(nodes=1) as c:
        member = Path(c[1].data_dir, "member")
        (member / "wal").mkdir(parents=True)
        c[1].start(env={"ETCD_AUTH_TOKEN": "hush", "ETCDCTL_API": "3"})
        assert c[1].wait() == LOCAL and os.listdir(c[1].data_dir) == ["member"]
        log = c[1].log()
        assert "synod snapshot restore" in log and "/member/snap/db" in log
        assert "holds the data of etcd" in log and "ETCD_AUTH_TOKEN is ignored" in log
        assert "hush" not in log and "ETCDCTL" not in log
        shutil.rmtree(member)
        c.start()
        c.kill()
        member.mkdir()  # release 1.0.0 made its data beside etcd's
        c.start()


def test_a_joiner_without_tls_keeps_its_invitation_and_hears_of_other_limits():
    with Cluster(nodes=2, sections=FAST) as c:
        certs = Path(c.dir, "certs")
        assert synod("cert", "--config", c.config_path, "--dir", certs).returncode == OK
        joiner = c.nodes.pop(2)
        c.sections = FAST | {"limits": {"quota_bytes": "1GiB"}}
        c.write_config()
        c.nodes[2] = joiner
        c[1].start("--no-init", "--wait-for-init", "--tls-dir", str(certs))
        ca, cert, key = certs / "ca.crt", certs / "user-root.crt", certs / "user-root.key"
        said(init(c, "--cacert", ca, "--cert", cert, "--key", key), OK, "is bootstrapped\n")

        context = ssl.create_default_context(cafile=ca)
        context.load_cert_chain(cert, key)
        body = json.dumps({"peerURLs": [f"https://{joiner.host}:{joiner.peer_port}"]}).encode()
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        c[1].says("leads")
        opener.open(f"https://{c[1].endpoint}/v3/cluster/member/add", body, PATIENCE).close()

        flags = ["--join", f"{c[1].host}:{c[1].peer_port}", "--name", "n2", *addresses(joiner)]
        serve(joiner, *flags)
        assert joiner.wait() == LOCAL and "requires client certificates" in joiner.log()
        shutil.rmtree(joiner.data_dir)  # the next try has another key, so it needs the invitation
        serve(joiner, *flags, "--tls-dir", str(certs))
        joiner.says("serving clients on https://")
        assert f"limits.quota_bytes differs: this node has {24 << 30}, node 1 has {1 << 30}" in joiner.log()
        assert joiner.log().count(" differs: ") == 1


def restore(c, node, backup):
    shutil.rmtree(node.data_dir)
    flags = "--config", c.config_path, "--node", node.id, "--data-dir", node.data_dir
    assert synod("snapshot", "restore", backup, *flags).returncode == OK


def test_a_restored_node_follows_a_new_token_and_ignores_an_old_one():
    with Cluster(nodes=3, sections=FAST) as c:
        backup = os.path.join(c.dir, "backup")
        c.start()
        c.put("a", "1")
        assert synod("snapshot", "save", backup, "--endpoints", c[1].endpoint).returncode == OK
        c.stop(3)
        restore(c, c[3], backup)
        flags = ["--config", c.config_path, "--wait-for-init", *invite(c, "replace", "n3")]
        serve(c[3], *flags)
        c.wait_ready(3)
        assert "joined cluster" in c[3].log()

        c.kill()
        for n in c.nodes.values():
            restore(c, n, backup)
        for i in 1, 2:
            c[i].start("--wait-for-init")
        for starts in 1, 2:
            serve(c[3], *flags)
            c.wait_ready()
            assert c.get("a", node=3) == "1" and c[3].log().count("--join is ignored") == starts
            c.stop(3)
