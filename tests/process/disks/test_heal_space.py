"""Healing and snapshots on a disk that cannot hold two states, and a log on a disk that fills."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

from load import BENCH
from small_disk import Disk
from synod_cluster import OK, Cluster, wait_for

MIB = 1 << 20
STATE_MIB = 100
SETTINGS = {
    "timing": {"election_ms": 300, "gossip_ms": 50},
    "limits": {
        "log_keep_bytes": MIB,
        "call_bytes_max": 2 * MIB,
        "snapshot_bytes_per_second": 64 * MIB,
    },
    "storage": {"state_write_buffer_bytes": MIB},
}


def fill(c, prefix, mib):
    for i in range(mib):
        assert c.cli("put", f"{prefix}{i}", "-", node=1, stdin=os.urandom(MIB)).returncode == OK


@contextlib.contextmanager
def cluster_with_one_small_disk(disk_mib, state_mib=STATE_MIB):
    with Cluster(sections=SETTINGS) as c, Disk(c, 3, disk_mib * MIB) as disk:
        c.start()
        c.put("first", "1")
        fill(c, "key", state_mib)
        c.wait_equal()
        yield c, disk


def expect_all_well(c):
    c.wait_ready(3)
    c.put("last", "1", node=3)
    c.wait_equal()
    assert "alarm NOSPACE" not in c[1].log()


def test_evidence_makes_way_after_damage_to_the_log_and_to_the_state():
    with cluster_with_one_small_disk(300) as (c, _):
        node = c[3]
        node.stop()
        Path(node.data_dir, "log", "SEGMENTS").write_text("evidence")
        node.start()
        c[1].says("node 4 (n3) is promoted")
        node.says("deleted the old state")
        expect_all_well(c)
        assert [path.read_text() for path in node.files("damaged-*/log/SEGMENTS")] == ["evidence"]

        node.stop()
        node.files("state*/CURRENT")[0].write_text("evidence")
        node.start()
        wait_for(lambda: len(node.files("damaged-*")) == 2, "the state to be set aside")
        expect_all_well(c)
        # The snapshot fits beside the old state, which goes only after the peers have scrubbed.
        wait_for(lambda: not node.files("damaged-*/state*"), "the old state to be deleted")
        expect_all_well(c)


def test_evidence_of_another_owner_stays_and_the_node_stays_an_observer():
    with cluster_with_one_small_disk(600) as (c, disk):
        node = c[3]
        node.stop()
        Path(node.data_dir, "log", "SEGMENTS").write_text("evidence")
        node.start()
        c[1].says("node 4 (n3) is promoted")
        node.stop()
        [marker] = node.files("damaged-*/expendable")
        marker.write_bytes(bytes(len(marker.read_bytes())))
        kept = sorted(marker.parent.glob("state*/**/*"))
        assert kept

        # The disk can take a third state, but then no reserve.
        Path(node.data_dir, "log", "SEGMENTS").write_text("evidence")
        shutil.rmtree(node.files("state*")[0])
        disk.leave((STATE_MIB + 100) * MIB)
        node.start()
        node.says("stays an observer")
        c.put("a", "1", node=1)
        assert sorted(marker.parent.glob("state*/**/*")) == kept
        assert "node 5 (n3) is promoted" not in c[1].log()
        shutil.rmtree(marker.parent)
        c[1].says("node 5 (n3) is promoted")
        expect_all_well(c)


def test_old_state_makes_way_for_a_snapshot_only_with_a_quorum():
    with cluster_with_one_small_disk(400, state_mib=200) as (c, _):
        node = c[3]
        node.stop()
        fill(c, "more", 8)
        c.stop(2)
        node.start()
        node.says("only while a quorum of other voters")
        assert node.files("state*/series/*.ldb")
        assert "its disk lacks the space" in node.http("/health")[1]
        c.start(2)
        node.says("has dropped that state")
        node.says("installed the snapshot")
        expect_all_well(c)
        c.restart(3)
        assert c.get("first", node=3, serializable=True) == "1"


def test_log_that_has_moved_to_a_small_disk_raises_the_alarm():
    with Cluster(nodes=1) as c:
        node = c[1]
        c.start()
        node.stop()
        data_dir = node.data_dir
        with Disk(c, 1, 256 * MIB) as disk:
            node.data_dir = data_dir
            shutil.move(Path(data_dir, "log"), disk.path)
            Path(data_dir, "log").symlink_to(Path(disk.path, "log"))
            c.start()
            # Another program takes the space that the log was planned with.
            disk.fill(40 * MIB)
            # If the disk is mounted at DIR/log, every file on it lies among the log's own.
            stranger = Path(disk.path, "stranger").rename(Path(disk.path, "log", "stranger"))
            wait_for(lambda: 0 < node.metric("synod_disk_free_bytes") <= 40 * MIB, "a measurement")
            command = [BENCH, "put", "--endpoints", node.endpoint, "--duration", "1h"]
            command += ["--value-size", "100000"]
            quiet = subprocess.DEVNULL
            with subprocess.Popen(command, stdout=quiet, stderr=quiet) as bench:
                try:
                    node.says("alarm NOSPACE")
                finally:
                    bench.kill()
            node.says("/log is filling up")
            assert c.cli("del", "", "--prefix", "--all").returncode == OK
            os.unlink(stranger)
            wait_for(lambda: c.cli("put", "a", "1").returncode == OK, "the alarm to go")
