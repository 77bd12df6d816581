# run-tests: also in tsan-test
"""The scrubber finds damage in cold files of running nodes, and none where there is none (docs/guide/disks.md)."""

import glob
import os
import re
import shlex
import stat
import time

import pytest

from load import Load, check, wait_for_entry
from slow_machine import rerun_if_slow, within
from synod_cluster import LOCAL, OK, Cluster, synod, wait_for

STORAGE = {"log_write_buffer_bytes": 65536, "state_write_buffer_bytes": 65536, "flush_ms": 20,
           "scrub_pause_ms": 50, "scrub_bytes_per_second": "64MiB"}
SMALL = {"timing": {"election_ms": 300, "gossip_ms": 50}, "storage": STORAGE}
TABLE, SEGMENT = "state/series/*.ldb", "log/*.seg"


def fill(c):
    """Gives what check() says. The newest rows are in memory, so nothing reads the files."""
    c.start()
    load = Load(c, rate=4000)
    load.wait(600)
    load.stop()
    return check(c, load)


def flip(node, pattern):
    """A bit in the middle of the largest such file, which is not the last segment."""
    paths = sorted(glob.glob(os.path.join(node.data_dir, pattern)))
    path = paths[-3] if pattern == SEGMENT else max(paths, key=os.path.getsize)
    with open(path, "r+b", buffering=0) as f:
        at = os.path.getsize(path) // 2
        os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, at)[0] ^ 0x10]), at)
    return os.path.basename(path)


def rounds(node, more):
    goal = node.metric("synod_scrub_rounds_total") + more
    wait_for(lambda: node.metric("synod_scrub_rounds_total") >= goal, f"{more} rounds of {node.name}")


def kept_aside(node):
    return len(glob.glob(os.path.join(node.data_dir, "damaged-*")))


def test_a_folder_that_vanishes_for_a_moment_is_no_damage():
    with Cluster(nodes=1, sections=SMALL) as c:
        c.start()
        state = os.path.join(c[1].data_dir, "state")
        os.rename(state, state + ".away")
        wait_for(lambda: "will look again" in c[1].log() or "found damage" in c[1].log(), "the scrubber")
        os.rename(state + ".away", state)
        rounds(c[1], 2)
        assert "found damage" not in c[1].log()


def hide_the_older_write_ahead_file(folder):
    """While LevelDB writes a full buffer to a table, it has two such files. After the rename, the older seems lost."""
    with Cluster(nodes=1, sections={"storage": STORAGE | {"log": "leveldb"}}) as c:
        c.start()
        c.put("k", "v")
        (older,) = glob.glob(os.path.join(c[1].data_dir, folder, "*.log"))
        newer = os.path.join(c[1].data_dir, folder, "999999.log")
        wait_for(lambda: os.path.getsize(older), "a row in the file")
        with within(2):
            os.rename(older, newer)
            wait_for(lambda: re.search("will look again|found damage", c[1].log()), "the scrubber")
            os.rename(newer, older)
            rounds(c[1], 2)
            assert "found damage" not in c[1].log()
        os.rename(older, newer)
        c[1].says("the scrubber has found damage")


@pytest.mark.parametrize("folder", ["log", "state", "state/series"])
def test_a_lost_write_ahead_file_is_damage_only_if_the_scrubber_keeps_missing_it(folder):
    rerun_if_slow("the lost write-ahead file", lambda _: hide_the_older_write_ahead_file(folder))


def test_flipped_bits_are_found_and_healed():
    with Cluster(sections=SMALL) as c:
        rows = fill(c)
        for i, pattern, remedy in ((1, TABLE, "rebuilds the state"), (2, "state/MANIFEST-*", "rebuilds the state"),
                                   (3, SEGMENT, "healing: node 3")):
            name = flip(c[i], pattern)
            wait_for(lambda: kept_aside(c[i]), f"node {i} to heal")
            assert re.search(f"the scrubber has found damage: .*{name}.* offset \\d+", c[i].log())
            assert remedy in c[i].log()
            wait_for(c[i].ready, f"node {i} to serve")
        assert check(c) == rows


def test_node_that_may_not_heal_stops_with_file_and_remedy():
    with Cluster(sections={**SMALL, "node": {"heal": "ask"}}) as c:
        fill(c)
        name = flip(c[3], SEGMENT)
        assert c[3].wait() == LOCAL
        line = c[3].log().splitlines()[-1]
        assert name in line and "offset" in line and "synod member replace n3" in line, line


def test_small_files_are_written_anew():
    with Cluster(nodes=1, sections=SMALL) as c:
        c.start()
        rounds(c[1], 1)
        for name in "key", "members":
            with open(os.path.join(c[1].data_dir, name), "rb") as f:
                before = f.read()
            flip(c[1], name)
            rounds(c[1], 3)
            with open(f.name, "rb") as f:
                assert f.read() == before and f"{name} is damaged" in c[1].log()
        assert stat.S_IMODE(os.stat(os.path.join(c[1].data_dir, "key")).st_mode) == 0o600
        assert re.search(r" (done|\d+%) ", c.cli("status").stdout.decode())


def test_two_damaged_logs_serve_on_until_they_are_trimmed():
    """If both gave up their ids, no quorum would be left to replace them."""
    with Cluster(sections={**SMALL, "limits": {"log_keep_entries": 650}}) as c:
        fill(c)
        c[1].pause()  # so that the one that finds its damage first waits for the other
        names = {i: flip(c[i], SEGMENT) for i in (2, 3)}
        wait_for(lambda: all(c[i].metric("synod_scrub_damaged") for i in (2, 3)), "the damage to be known")
        c[1].resume()
        for i in 2, 3:
            rounds(c[i], 10)
            assert names[i] in c.cli("status", node=i).stdout.decode()
        advice = re.search("has found damage: .*: synod (.*)", c[2].log())[1]
        advice = advice.replace("FILE", f"{c.dir}/file").replace("THAT_NODE", c[2].endpoint)
        assert synod(*shlex.split(advice)).returncode == 0
        c[1].pause()  # and the one that is rid of it last
        filled = c[2].metric("synod_log_last_index")
        load = Load(c, rate=2000, nodes=[2, 3])
        wait_for_entry([c[2], c[3]], filled + 650)
        wait_for(lambda: all("no longer in use" in c[i].log() for i in (2, 3)), "the trims")
        load.stop()
        c[1].resume()
        assert not any(kept_aside(c[i]) for i in c.ids)
        check(c, load)


def test_two_damaged_states_are_rebuilt_from_the_third():
    with Cluster(sections={**SMALL, "limits": {"log_keep_entries": 8}}) as c:
        rows = fill(c)
        for i in 1, 2:
            flip(c[i], TABLE)
        wait_for(lambda: all(kept_aside(c[i]) and c[i].ready() for i in (1, 2)), "both to rebuild")
        assert check(c) == rows


def test_two_damaged_states_serve_on_if_nobody_would_rebuild_them():
    """If both stopped to ask, the third would be no quorum."""
    with Cluster(sections={**SMALL, "node": {"heal": "ask"}}) as c:
        fill(c)
        c[3].pause()  # so that the one that finds its damage first waits for the other
        for i in 1, 2:
            flip(c[i], TABLE)
        wait_for(lambda: all(c[i].metric("synod_scrub_damaged") for i in (1, 2)), "the damage to be known")
        c[3].resume()
        rounds(c[3], 20)
        assert all(c[i].running() for i in c.ids) and c.cli("put", "still", "here").returncode == OK


def test_no_false_alarm_while_files_come_and_go():
    for log in "segments", "leveldb":
        sections = {**SMALL, "limits": {"log_keep_entries": 8},
                    "storage": {**STORAGE, "log": log, "scrub_pause_ms": 1}}
        with Cluster(sections=sections) as c:
            c.start()
            for _ in range(int(os.environ.get("SYNOD_SCRUB_TURNS", 1))):
                c.kill(3)
                load = Load(c, rate=4000, nodes=[1, 2])
                load.wait(1000)
                c.start(3, ready=False)  # it needs snapshots as long as the load lasts
                for words in ("compact", "now"), ("defrag",):
                    assert c.cli(*words, node=1).returncode == OK
                load.wait(500)
                load.stop()
                c.wait_ready(3)
                rounds(c[3], 2)
            check(c)
            assert not any("damage" in c[i].log() for i in c.ids)


def test_rounds_read_the_disk_and_keep_to_their_rate():
    rate = 1 << 20
    with Cluster(nodes=1, sections={"storage": {**STORAGE, "scrub_bytes_per_second": rate}}) as c:
        fill(c)

        def look():
            rounds(c[1], 1)
            with open(f"/proc/{c[1].pid}/io", encoding="ascii") as f:
                from_disk = int(re.search(r"\nread_bytes: (\d+)", f.read())[1])
            return c[1].metric("synod_scrub_bytes_total"), from_disk
        began = time.monotonic()
        before = look()
        rounds(c[1], 3)
        checked, from_disk = (b - a for a, b in zip(before, look()))
        seconds = time.monotonic() - began
        assert 600 * 256 < checked < 1.5 * rate * seconds, (checked, seconds)
        assert from_disk == 0 or from_disk > 0.8 * checked, (from_disk, checked)  # 0: no disk, as on tmpfs
