"""A block whose read fails with EIO is damage, but a passing fault is not (docs/internals/disk-trouble.md)."""

import errno
import os
import subprocess
from pathlib import Path

import pytest

from commands import log_stores
from disk_damage import PRELOAD
from repairing import files, planned
from stopped_nodes import KEYS, SETTINGS, fill, has_keys, reset
from synod_cluster import LOCAL, OK, Cluster, synod, wait_for

LATE = {f"late{i}": "." * 1000 for i in range(23)} | {"late23": "v"}


def prepared(nodes, store):
    storage = SETTINGS["storage"] | {"log": store}
    limits = SETTINGS["limits"] | {"values_cache_bytes": 0}
    with Cluster(nodes=nodes, sections=SETTINGS | {"storage": storage, "limits": limits}) as c:
        subprocess.run(
            ["cc", "-shared", "-fPIC", "-xc", "-o", f"{c.dir}/bad.so", "-"], input=PRELOAD.encode(), check=True
        )
        fill(c, KEYS)
        fill(c, LATE)
        c.save_data(Path(c.dir, "saved"))
        yield c


@pytest.fixture(scope="module", params=log_stores())
def one(request):
    yield from prepared(1, request.param)


@pytest.fixture(scope="module")
def three():
    yield from prepared(3, "segments")


def spoil(c, path, at=0):
    """Returns the environment in which this block is bad. The link keeps other files from reusing the inode."""
    link = Path(c.dir, "bad")
    link.unlink(missing_ok=True)
    if path:
        os.link(path, link)
    asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    return {"LD_PRELOAD": f"{c.dir}/bad.so", "ASAN_OPTIONS": asan, "BAD_FILE": str(link), "BAD_AT": str(at)}


def in_log(c, mark):
    path = max(p for p in c[1].files("log/[0-9]*") if mark in p.read_bytes())
    return path, path.read_bytes().rindex(mark)


def test_a_passing_fault_of_any_file_changes_no_verdict(one):
    c = reset(one)
    sound = synod("check", "--data-dir", c[1].data_dir)
    assert sound.returncode == OK
    for path in files(c[1]):
        result = synod("check", "--data-dir", c[1].data_dir, env=spoil(c, path) | {"BAD_ONCE": "1"})
        assert result.stdout == sound.stdout, (path, result)


def test_the_last_block_of_the_log_is_no_torn_end(one):
    c = reset(one)
    Path(c[1].data_dir, "written").unlink()  # It would reveal a shortened log, too.
    before = files(c[1])
    c[1].start(env=spoil(c, *in_log(c, b"late23")))
    assert c[1].wait() == LOCAL
    assert all(words in c[1].log() for words in ("is damaged", "Input/output error", "repair plan")), c[1].log()
    assert files(c[1]) == before


@pytest.mark.parametrize("links", [True, False])
def test_a_repair_keeps_the_entries_after_a_bad_block(one, links, monkeypatch):
    c = reset(one)
    c.start()
    c.put("filler", "f" * 9000 + "middle" * 4 + "f" * 9000)
    wait_for(lambda: c.cli("hash").returncode == OK, "the flush")
    state = {path: data for path, data in files(c[1]).items() if path.suffix == ".log" and path.parent.name != "log"}
    c.put("after", "only in the log")
    c.kill()
    for path, data in state.items():
        path.write_bytes(data)
    path, at = in_log(c, b"middle")
    data = path.read_bytes()
    env = spoil(c, path, at) | ({} if links else {"NO_LINKS": "1"})
    with monkeypatch.context() as patch:
        for name, value in env.items():
            patch.setenv(name, value)
        assert synod(*planned(c[1]), "--yes").returncode == OK
    [kept] = c[1].files(f"before-repair-*/{path.name}")
    at -= at % 4096
    assert kept.read_bytes() == (data if links else data[:at] + b"\xff" * 4096 + data[at + 4096 :])
    c[1].start(env=env)
    c.wait_ready(1)
    has_keys(c)
    assert c.get("after") == "only in the log"


DAMAGE = ["log/*.seg", "log/SEGMENTS", "state/CURRENT", "state/MANIFEST-*", "state/*.log", "state/*.ldb", "state/*.val"]


@pytest.mark.parametrize("pattern", [*DAMAGE, "written", "members", "state/owner"])
def test_one_of_three_nodes_recovers_from_a_bad_block(three, pattern):
    c = reset(three)
    c.start(2, 3)
    place = in_log(c, b"late23") if pattern == "log/*.seg" else (max(c[1].files(pattern)),)
    c[1].start(env=spoil(c, *place))
    c.wait_ready(1)
    has_keys(c)
    assert bool(c[1].files("damaged-*")) == (pattern in DAMAGE)
    assert ("requesting a new id" in c[1].log()) == pattern.startswith("log/")


def test_a_table_that_turns_bad_fails_only_the_reads_that_need_it(one):
    c = reset(one)
    c[1].start(env=spoil(c, None))
    c.wait_ready(1)
    if ".ldb" in Path(f"/proc/{c[1].pid}/maps").read_text():
        pytest.skip("a shared LevelDB maps its tables")
    spoil(c, min(c[1].files("state/series/*.ldb")))
    wait_for(lambda: b"is damaged" in c.cli("get", "k01", flags=["--timeout", "1s"]).stderr, "the get to fail")
    assert c.get("late23") == "v"


def test_one_failed_read_of_a_table_is_no_damage(one):
    c = reset(one)
    c[1].start(env=spoil(c, None) | {"BAD_ONCE": "1"})
    c.wait_ready(1)
    if ".ldb" in Path(f"/proc/{c[1].pid}/maps").read_text():
        pytest.skip("a shared LevelDB maps its tables")
    spoil(c, min(c[1].files("state/series/*.ldb")))
    assert c.get("k01")
    c[1].says("Input/output error")
    assert "cannot read a file" not in c[1].log()
    assert c[1].metric("synod_scrub_damaged") == 0


@pytest.mark.parametrize("number", [errno.EIO, errno.EBADMSG, errno.EUCLEAN])
def test_a_write_outlasts_one_failed_read_of_a_table(one, number):
    c = reset(one)
    c[1].start(env=spoil(c, None) | {"BAD_ONCE": "1", "BAD_ERRNO": str(number)})
    c.wait_ready(1)
    if ".ldb" in Path(f"/proc/{c[1].pid}/maps").read_text():
        pytest.skip("a shared LevelDB maps its tables")
    spoil(c, min(c[1].files("state/series/*.ldb")))
    c.cli("txn", stdin='value("k01") != "x"\n\nput k a\n\nput k b\n\n')
    c[1].says(os.strerror(number))
    assert c[1].running()
    assert c.get("k") == "a"
