"""What a failed write leaves on a real file system: a hole in a record, or a mount that has given up."""

import re
import struct
from pathlib import Path

import pytest

from archiver import Archiver
from commands import said
from disk_damage import BLOCK, HEADER, SECTOR, append_hole, write_ahead_file
from fault_table import post
from file_errors import FileErrors
from repairing import files, plan, repair
from synod_cluster import LOCAL, OK, ROOT, Cluster, synod, wait_for
from troubled_cluster import DISK_ERROR, Troubled

REMOUNT = "stop the unit first, then unmount, check and mount"
KEYS = {f"k{i:02}": f"<{i}>" * 100 for i in range(24)}


def lone(log_keep_entries, log="segments"):
    storage = {"flush_ms": 20, "reserve": "false", "log": log}
    return Cluster(nodes=1, sections={"limits": {"log_keep_entries": log_keep_entries}, "storage": storage})


def flush(c):
    applied = c[1].metric("etcd_server_proposals_applied_total")
    wait_for(lambda: c[1].metric("synod_state_durable_index") >= applied, "the flush")


def fill(c):
    """The last entry puts all keys, so the last write to the series spans many sectors."""
    c.start()
    for i in range(24):
        c.put("early", str(i))
    flush(c)
    assert c.cli("txn", stdin="\n" + "".join(f"put {k} {v}\n" for k, v in KEYS.items()) + "\n\n").returncode == OK
    flush(c)


def has_keys(c):
    return c.cli("get", "k", "--prefix", "--print-value-only").stdout.decode().split() == [*KEYS.values()]


def rot_last_record(node, database):
    """Zeroes the beginning of the last record, which was synced."""
    path = write_ahead_file(node, database)
    data, at, last = bytearray(path.read_bytes()), 0, 0
    while at < len(data):
        size, kind = struct.unpack_from("<HB", data, at + 4)
        last = at if kind <= 2 else last  # The other kinds of fragment continue a record.
        at += HEADER + size
        at += -at % BLOCK if -at % BLOCK < HEADER else 0
    end = (last + HEADER + SECTOR) // SECTOR * SECTOR
    assert any(data[end:])
    data[last:end] = bytes(end - last)
    path.write_bytes(data)


def save(c):
    return synod("snapshot", "save", f"{c.dir}/backup", "--data-dir", c[1].data_dir, "--accept-loss")


def role(c, *words):
    return synod("role", *words, "--endpoints", c[1].endpoint)


def refuses_to_start(c, words):
    before = files(c[1])
    c[1].start()
    assert c[1].wait() == LOCAL
    assert words in c[1].log().splitlines()[-1]
    assert files(c[1]) == before


@pytest.mark.parametrize("database", ["state", "state/series"])
def test_a_lone_store_with_a_hole_is_saved_and_starts(database):
    with lone(8) as c:
        fill(c)
        wait_for(lambda: c[1].metric("synod_log_first_index") > 4, "the trim")
        c.kill()
        append_hole(c[1], database)
        before = files(c[1])
        assert synod("check", "--data-dir", c[1].data_dir).returncode == OK
        assert save(c).returncode == OK
        assert b"nothing is lost: start them" in plan(c[1]).stderr
        assert files(c[1]) == before
        c.start()
        assert has_keys(c)


def test_the_ledger_reveals_rotted_records():
    with lone(8) as c:
        fill(c)
        wait_for(lambda: c[1].metric("synod_log_first_index") > 4, "the trim")
        c.kill()
        rot_last_record(c[1], "state/series")
        refuses_to_start(c, "rows are missing")
        assert b"rows are missing" in plan(c[1]).stderr
        said(save(c), LOCAL, "nothing was saved")


@pytest.mark.parametrize("trimmed", [False, True])
def test_the_log_replaces_or_reveals_a_rotted_flush(trimmed):
    with lone(8 if trimmed else 1000) as c:
        fill(c)
        # One flush takes these entries. The role's row makes its record span sectors.
        c.stop()
        c.sections["storage"]["flush_ms"] = "1m"
        c.write_config()
        c.start()
        assert role(c, "add", "r").returncode == OK
        for i in range(24):
            assert role(c, "grant-permission", "r", "read", f"{i:064}").returncode == OK
        applied = c[1].metric("etcd_server_proposals_applied_total")
        assert c.cli("hash").returncode == OK
        flush(c)
        if trimmed:
            wait_for(lambda: c[1].metric("synod_log_first_index") > applied - 20, "the trim")
        c.kill()
        rot_last_record(c[1], "state")
        if trimmed:
            refuses_to_start(c, "but the log begins at")
            assert b"but the log begins at" in plan(c[1]).stderr
            assert b"may lack acknowledged writes" in save(c).stderr
        else:
            c.start()
            assert has_keys(c) and f"{23:064}" in role(c, "get", "r").stdout.decode()
            assert not c[1].files("damaged-*")


def test_the_last_rows_of_a_restore_cannot_pass_for_a_torn_record():
    """The values fill whole chunks, so the last chunk has only leases, which no other row counts."""
    with lone(8) as c, lone(8) as new:
        c.start()
        for lease in range(1, 101):
            next(post(c[1], "lease/grant", ID=lease, TTL=3600))
        for i in range(3):
            c.put(f"big{i}", "x" * 1450000)
        assert synod("snapshot", "save", f"{c.dir}/backup", "--endpoints", c[1].endpoint).returncode == OK
        words = "snapshot", "restore", f"{c.dir}/backup", "-c", new.config_path, "--data-dir", new[1].data_dir
        assert synod(*words, "--node", new[1].name).returncode == OK
        path = write_ahead_file(new[1], "state*")
        data = bytearray(path.read_bytes())
        at = (len(data) // SECTOR - 2) * SECTOR
        data[at : at + SECTOR] = bytes(SECTOR)
        path.write_bytes(data)
        refuses_to_start(new, path.name)


def test_a_hole_in_a_log_on_leveldb_is_damage_that_a_repair_takes():
    with lone(8, log="leveldb") as c:
        fill(c)
        c.kill()
        append_hole(c[1], "log")
        refuses_to_start(c, "a record was zeroed")
        append_hole(c[1], "state")
        append_hole(c[1], "state/series")
        repair(c, c[1])
        assert has_keys(c)


@pytest.mark.parametrize("trouble", [("EROFS", "c"), ("EIO", "orl"), ("EIO", "s"), ("EROFS", "w", "/*")])
def test_a_start_on_a_file_system_that_has_given_up_names_the_remount(trouble):
    with Troubled(1) as c:
        c.start()
        c.stop()
        c.errors[1].fail(*trouble)
        c.launch()
        assert c[1].wait() == DISK_ERROR
        assert REMOUNT in c[1].log().splitlines()[-1]


def test_a_running_node_tells_a_dead_file_system_from_a_missing_folder():
    with Troubled(1, scrub_bytes_per_second="64MiB", scrub_pause_ms=100) as c:
        c.start()
        c.stop()
        c.launch()
        c.wait_ready()
        c.errors[1].fail("EIO", "orl")
        c[1].says("a folder cannot be opened")
        c[1].says(REMOUNT)
        assert "a folder is missing" not in c[1].log()


def test_a_node_that_cannot_even_prepare_to_heal_reports_one_error():
    with Troubled(1) as c:
        c.start()
        c.stop()
        c.errors[1].hang("r", "/log/*")
        c.launch()
        wait_for(c.errors[1].met, "the first read")
        c.errors[1].fail("EIO", "rl")
        assert c[1].wait() == DISK_ERROR
        line = c[1].log().splitlines()[-1]
        assert re.search(r"n1: cannot look at \S+ Input/output error; check", line), line


@pytest.mark.parametrize("trouble", [("EROFS", "c"), ("EIO", "l"), ("EIO", "r"), ("EIO", "s")])
def test_only_the_unit_gets_another_exit_code_from_an_archiver_with_a_disk_error(trouble):
    unit = Path(ROOT, "cluster-configs/synod-archive.service").read_text()
    of_unit = dict(re.findall(r"^Environment=(\w+)=(.*)", unit, re.MULTILINE))
    assert str(DISK_ERROR) not in re.search(r"RestartPreventExitStatus=(.*)", unit)[1]
    with Cluster(nodes=1) as c, Archiver(c) as a:
        c.start()
        a.start()
        a.catch_up()
        c.put("a", "1")
        a.catch_up()
        a.kill()
        errors = FileErrors(a)
        errors.fail(*trouble)

        def run(directory, environment):
            return synod("archive", "run", directory, *a.flags, env=errors.environment | environment)

        assert run(a.data_dir, of_unit).returncode == DISK_ERROR
        assert run(a.data_dir, {}).returncode == LOCAL
        assert run(a.data_dir, {"SYNOD_DISK_EXIT_CODE": "yes"}).returncode == LOCAL
        assert run(f"{c.config_path}/archive", of_unit).returncode == LOCAL
