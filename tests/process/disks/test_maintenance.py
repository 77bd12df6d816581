# run-tests: sanitized, also in tsan-test
"""Defragment, hashes and snapshots for clients, on real nodes and disks (docs/guide/space.md)."""

import hashlib
import http.client
import json
import os
from base64 import b64decode
from pathlib import Path

import pytest

from commands import Newcomer, etcdctl, wait_members
from console import CLUSTER, blocks, console, localized
from synod_cluster import OK, REFUSED, TIMED_OUT, Cluster, wait_for

pytestmark = pytest.mark.needs("etcdctl")

MB = 1000 * 1000


def fill(c, megabytes):
    for i in range(megabytes):
        c.put(f"large/{i}", os.urandom(MB))


def compact(c):
    c.wait_equal()
    etcdctl(c, "compact", str(c.status()[c.running()[0]]["header"]["revision"]))
    c.wait_equal()


def state_files(node):
    return sum(f.stat().st_size for database in ("state", "state/series")
               for f in os.scandir(os.path.join(node.data_dir, database)) if f.is_file())


def test_defragment_gives_the_disk_its_space_back():
    with Cluster(nodes=1) as c:
        c.start()
        c.put("kept", "1")
        fill(c, 10)
        etcdctl(c, "del", "large/", "--prefix")
        wait_for(lambda: state_files(c[1]) > 10 * MB, "the values to be on the disk")
        compact(c)
        sizes, = json.loads(c.cli("defrag", "-w", "json").stdout)
        assert sizes["in_use"] <= sizes["after"] < MB / 10 and state_files(c[1]) < MB / 10, sizes
        assert "Finished defragmenting" in etcdctl(c, "defrag")
        c.restart()
        assert c.get("kept") == "1"


def verdict(c, code):
    def ask():
        """The command gives each member a second to say who it is, and leaves out one that is late."""
        result = c.cli("hash", "-w", "json", node=1)
        members = json.loads(result.stdout or "{}").get("members")
        late = not members or any("refused" not in m["error"] and "another cluster" not in m["error"]
                                  for m in members if "error" in m)
        return None if late else result
    result = wait_for(ask, "every member that runs to answer")
    assert result.returncode == code, result
    return json.loads(result.stdout)


def test_hash_is_equal_after_a_restart_and_a_state_transfer():
    with Cluster(nodes=3, sections={"limits": {"log_keep_bytes": "1MiB"}}) as c:
        c.start()
        c.kill(3)
        fill(c, 3)
        fill(c, 3)
        compact(c)
        c.put("later", "1")
        before = verdict(c, TIMED_OUT)
        assert before["verdict"] == "incomplete" and "error" in before["members"][2], before
        wait_for(lambda: all(c[i].metric("synod_log_first_index") > 3 for i in (1, 2)), "a trim")
        c.start(3)
        c[3].says("installed the snapshot")
        c.restart(2)
        after = verdict(c, OK)
        assert {m["hash"] for m in after["members"]} == {before["members"][0]["hash"]}, after
        lines = etcdctl(c, "endpoint", "hashkv", "--cluster", node=1).splitlines()
        assert [int(line.split(",")[1]) for line in lines] == [m["hash"] for m in after["members"]]


def test_hash_tells_of_a_member_with_other_keys():
    with Cluster(nodes=3) as c, Cluster(nodes=1) as other:
        c.start()
        c.put("a", "1")
        c.kill(3)
        other[1].client_port = c[3].client_port
        other.write_config()
        other.start()
        other.put("a", "2")
        assert verdict(c, REFUSED)["verdict"] == "different"


def test_etcdctl_saves_a_snapshot_from_a_learner():
    with Cluster(nodes=1) as c:
        c.start()
        Newcomer(c).invite("add", "--learner").start()
        wait_members(c, [1], [2])
        value = os.urandom(MB)
        c.put("last", value, node=1)
        path = Path(c.dir, "saved")
        etcdctl(c, "snapshot", "save", str(path), node=2)
        saved = path.read_bytes()
        assert saved.startswith(b"Synod snapshot, format 1. ") and value in saved
        assert hashlib.sha256(saved[:-32]).digest() == saved[-32:]
        assert len(verdict(c, OK)["members"]) == 1


def test_hash_snapshot_auth_and_downgrade_over_json():
    with Cluster(nodes=1) as c:
        c.start()
        c.put("a", "1")

        def post(path):
            connection = http.client.HTTPConnection(c[1].endpoint)
            connection.request("POST", "/v3/" + path, "{}")
            return [json.loads(line) for line in connection.getresponse().read().splitlines()]

        plain, = post("maintenance/hash")
        assert plain.keys() == {"header", "hash"}, plain
        assert plain["hash"] == post("maintenance/hashkv")[0]["hash"]
        assert [len(b64decode(m["result"]["blob"])) for m in post("maintenance/snapshot")] == [1024, 32]
        assert post("auth/status")[0].keys() == {"header", "authRevision"}
        assert "downgrades are not implemented" in post("maintenance/downgrade")[0]["message"]


# Continues the page with garbage to give back, and with the whole output of `synod hash`.
AFTER_THE_PAGE = localized(r"""
you$ head -c 1000000 /dev/urandom | synod put large - --timeout 25s
OK
you$ synod put large small
OK
you$ synod compact 4
compacted revision 4
you$ synod defrag --cluster
https://10.0.0.1:2379: ... ... before, ... ... now, ... B in use
https://10.0.0.2:2379: ... ... before, ... ... now, ... B in use
https://10.0.0.3:2379: ... ... before, ... ... now, ... B in use
you$ synod hash
https://10.0.0.1:2379: member 1 has hash ... (compacted at revision 4)
https://10.0.0.2:2379: member 2 has hash ... (compacted at revision 4)
https://10.0.0.3:2379: member 3 has hash ... (compacted at revision 4)
equal: 3 of 3 members agree at revision 4
""")


def test_the_commands_of_the_page():
    with console() as run:
        for block in CLUSTER, *blocks("docs/guide/space.md"), AFTER_THE_PAGE:
            run(block)
