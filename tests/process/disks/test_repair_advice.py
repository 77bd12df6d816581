"""D14 on every store: following the advice of `synod repair plan` keeps every acknowledged write that is still
readable, and never leads in a circle."""

import base64
import os
import re
import shutil
from pathlib import Path

import pytest

from commands import log_stores, said
from repairing import FAST, plan, repair
from synod_cluster import OK, REFUSED, Cluster, synod

KEYS = 8


def put_all(c, prefix):
    for i in range(KEYS):
        c.put(f"{prefix}{i}", f"{prefix}-entry-{i}" + "." * 3000, node=2)


@pytest.fixture(scope="module", params=log_stores())
def stopped(request):
    """Node 3 has the keys old*, and the reconfiguration after them. Only nodes 1 and 2 have new*."""
    with Cluster(sections={**FAST, "storage": {"log": request.param}}) as c:
        c.start()
        put_all(c, "old")
        assert c.cli("hash", node=2).returncode == OK  # This flushes the state.
        c[2].stop()
        shutil.copytree(c[2].data_dir, Path(c.dir, "early"))
        c.start(2)
        assert synod("cluster", "renew", "--endpoints", c[3].endpoint).returncode == OK
        c.put("renewed", "yes", node=3)
        c.wait_equal()
        c[3].stop()
        put_all(c, "new")
        assert b"2 of 3 members agree" in c.cli("hash", node=2).stdout
        c.kill()
        c.save_data(Path(c.dir, "saved"))
        yield c


@pytest.fixture
def c(stopped):
    stopped.restore_data(Path(stopped.dir, "saved"))
    yield stopped
    stopped.kill()


def find(c, pattern, mark):
    path = max(p for p in c[2].files(pattern) if mark in p.read_bytes())
    return path, path.read_bytes().index(mark)


def flip(path, at):
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    path.write_bytes(data)


def replace(c, part, source):
    shutil.rmtree(Path(c[2].data_dir, part))
    shutil.copytree(Path(c.dir, source, part), Path(c[2].data_dir, part))


DAMAGES = {
    "cut": lambda c: os.truncate(*find(c, "log/*", b"new-entry-5")),
    "flip": lambda c: flip(*find(c, "log/*", b"new-entry-5")),
    "empty": lambda c: os.truncate(find(c, "log/*", b"new-entry-5")[0], 0),
    "old_log": lambda c: replace(c, "log", "early"),
    "no_log": lambda c: shutil.rmtree(Path(c[2].data_dir, "log")),
    "no_written": lambda c: Path(c[2].data_dir, "written").unlink(),
    "old_state": lambda c: replace(c, "state", "early"),
    "foreign_state": lambda c: replace(c, "state", "saved/n1"),
    "bad_state": lambda c: flip(*find(c, "state/*.val", b"new-entry-1")),
}


def follow_advice(nodes):
    """Returns the nodes for which there is a plan at last, the heir first."""
    tried, last_resort = [], None
    while (result := plan(*nodes)).returncode != OK:
        advice = result.stderr.decode()
        assert all(f"the state in {n.data_dir} reaches index" in advice for n in nodes), advice
        assert "backup" in advice
        tried.append(nodes)
        last_resort = re.search(r"if that is refused too, leave (\S+) out", advice) or last_resort
        if nodes[::-1] not in tried:
            assert "as --data-dir" in advice
            nodes = nodes[::-1]
        else:
            assert last_resort, advice
            nodes = [n for n in nodes if n.data_dir != last_resort[1]]
        assert nodes not in tried, advice
    return nodes


@pytest.mark.parametrize("first", [2, 3])
@pytest.mark.parametrize(
    ("damages", "readable"),
    [
        ("cut", KEYS),
        ("flip", KEYS),
        ("empty", KEYS),
        ("old_log", KEYS),
        ("cut no_written", KEYS),
        ("cut old_state", 5),
        ("cut old_state no_written", 5),
        ("cut foreign_state", 5),
        ("cut bad_state", 5),
        ("no_log", 0),
    ],
)
def test_following_the_advice_keeps_what_is_readable(c, damages, readable, first):
    for name in damages.split():
        DAMAGES[name](c)
    heir, *others = follow_advice([c[first], c[5 - first]])
    repair(c, heir, *others)
    values = c.cli("get", "--prefix", "", node=heir.id).stdout
    assert (values.count(b"old-entry-"), values.count(b"new-entry-")) == (KEYS, readable)


def test_only_a_valid_file_written_proves_that_nothing_is_lost(c):
    said(plan(c[3], c[2]), REFUSED, "nothing is lost")
    written = Path(c[2].data_dir, "written")
    for damage in lambda: flip(written, 5), written.unlink:
        damage()
        result = plan(c[3], c[2])
        assert result.returncode == OK, result
        assert b"Try to start them" in result.stdout


def test_release_leaves_a_state_that_is_ahead_of_its_log_to_repair(c):
    DAMAGES["old_log"](c)
    for flags, code in ([], REFUSED), (["--accept-loss"], OK):
        result = synod("release", "--data-dir", c[2].data_dir, *flags)
        assert result.returncode == code and b"synod repair plan" in result.stdout, result
    heir, *others = follow_advice([c[3], c[2]])
    repair(c, heir, *others)
    assert c.cli("get", "--prefix", "", node=heir.id).stdout.count(b"new-entry-") == KEYS


def test_without_any_log_the_advice_leads_to_the_keys_of_a_state(c):
    for i in 2, 3:
        shutil.rmtree(Path(c[i].data_dir, "log"))
    assert b"'synod dump state'" in plan(c[2], c[3]).stderr
    assert synod("dump", "state", "--data-dir", c[2].data_dir).stdout.count(base64.b64encode(b"new-entry")) == KEYS
