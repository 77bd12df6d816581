"""`synod snapshot save --data-dir`, and the refusals that lead to it (docs/guide/backup.md)."""

import json
import re
import shutil
from pathlib import Path

import pytest

from commands import said
from repairing import files, plan, repair
from stopped_nodes import KEYS, SETTINGS, fill, has_keys, reset, start_in_format_4
from synod_cluster import LOCAL, OK, USAGE, Cluster, synod, wait_for

SAVE = "synod snapshot save FILE --data-dir DIR --accept-loss"


def prepared(nodes):
    with Cluster(nodes=nodes, sections=SETTINGS) as c:
        fill(c, KEYS)
        fill(c, {f"late{i}": "v" for i in range(24)})
        c.save_data(Path(c.dir, "saved"))
        yield c


@pytest.fixture(scope="module")
def one():
    yield from prepared(1)


@pytest.fixture(scope="module")
def three():
    yield from prepared(3)


def remove(node, *patterns):
    for pattern in patterns:
        assert node.files(pattern), pattern
        for path in node.files(pattern):
            shutil.rmtree(path) if path.is_dir() else path.unlink()


def save(c, *flags, folder=None):
    before = files(c[1])
    words = "snapshot", "save", f"{c.dir}/backup", "--data-dir", folder or c[1].data_dir
    result = synod(*words, "--accept-loss", *flags)
    assert files(c[1]) == before
    assert (result.returncode == OK) == Path(c.dir, "backup").exists() == (b"may lack" in result.stderr), result
    return result


def restores(c, late=True):
    with Cluster(nodes=1) as new:
        words = "snapshot", "restore", f"{c.dir}/backup", "-c", new.config_path, "--data-dir", new[1].data_dir
        said(synod(*words, "--node", "1", "--keep-history"), USAGE, "later revisions")
        assert synod(*words, "--node", "1").returncode == OK
        new.start()
        has_keys(new, late)


@pytest.mark.parametrize("name", ["state", "state2"])
def test_a_state_alone_is_enough(one, name):
    c = reset(one)
    remove(c[1], "[!s]*")
    Path(c[1].data_dir, "state").rename(Path(c[1].data_dir, name))
    assert save(c).returncode == OK
    piped = synod("snapshot", "save", "-", "--data-dir", c[1].data_dir, "--accept-loss")
    assert piped.stdout == Path(c.dir, "backup").read_bytes()
    restores(c)


def needs_the_flag(c, cause):
    result = synod("snapshot", "save", f"{c.dir}/backup", "--data-dir", c[1].data_dir)
    said(result, USAGE, "nothing was saved", cause, "--accept-loss")
    assert not Path(c.dir, "backup").exists()
    assert cause in save(c).stderr.decode()


@pytest.mark.parametrize("engine", ["raft", "multipaxos", "paxos"])
def test_a_lone_node_needs_no_flag_after_a_clean_stop_but_after_a_crash(engine):
    with Cluster(nodes=1, engine=engine, sections={"storage": {"flush_ms": "1m"}}) as c:
        c.start()
        c.put("first", "v")
        c.stop()
        result = synod("snapshot", "save", f"{c.dir}/whole", "--data-dir", c[1].data_dir)
        assert (result.returncode, result.stderr) == (OK, b"") and re.search(rb"keys +1\n", result.stdout), result
        c.start()
        c.put("second", "v")
        c.kill()
        needs_the_flag(c, "the log has entries that the state lacks")


@pytest.mark.parametrize(("lost", "cause"), [("log", "the log is missing"), ("written", "may have lost its end")])
def test_a_state_that_cannot_be_compared_with_a_whole_log_needs_the_flag(one, lost, cause):
    c = reset(one)
    remove(c[1], lost)
    needs_the_flag(c, cause)


def test_a_member_of_several_needs_the_flag_even_after_a_clean_stop(three):
    needs_the_flag(reset(three), "other members may have gone on")


def test_a_backup_names_the_cluster_and_its_format_as_the_node_does():
    with Cluster(nodes=1) as c:
        start_in_format_4(c)
        Path(c.dir, "backup").unlink()
        c.put("k", "v")
        assert synod("snapshot", "save", f"{c.dir}/online", "--endpoints", c[1].endpoint).returncode == OK
        c.stop()
        assert save(c).returncode == OK
        online, offline = (
            json.loads(synod("snapshot", "status", f"{c.dir}/{name}", "-w", "json").stdout)
            for name in ("online", "backup")
        )
        assert int(online["cluster"], 16) != 0
        assert (offline["cluster"], offline["format"]) == (online["cluster"], 4)


@pytest.mark.parametrize("raised", [False, True])
def test_a_backup_without_a_log_claims_format_6_only_if_the_cluster_had_it(raised):
    with Cluster(nodes=1) as c:
        start_in_format_4(c)
        Path(c.dir, "backup").unlink()
        if raised:
            assert synod("cluster", "format", "6", "--endpoints", c[1].endpoint).returncode == OK
        c.put("k", "v")
        c.stop()
        remove(c[1], "log")
        assert save(c).returncode == OK
        status = synod("snapshot", "status", f"{c.dir}/backup", "-w", "json")
        assert json.loads(status.stdout)["format"] == (6 if raised else 5)


def test_a_running_node_and_conflicting_flags_are_refused(one):
    c = reset(one)
    for flags in ("--format", "etcd"), ("--endpoints", c[1].endpoint):
        said(save(c, *flags), USAGE, flags[0])
    c.start()
    said(synod("snapshot", "save", f"{c.dir}/backup", "--data-dir", c[1].data_dir), LOCAL, "is running", "--endpoints")


def test_a_state_that_has_lost_writes_does_not_replace_a_backup(one):
    c = reset(one)
    Path(c.dir, "backup").touch()  # An empty file, as from mktemp, is no backup.
    assert save(c).returncode == OK
    remove(c[1], "state/**/*.log")
    result = synod("snapshot", "save", f"{c.dir}/backup", "--data-dir", c[1].data_dir)
    restores(c)
    said(result, LOCAL, "nothing was saved", "exists", "another name")


def test_only_the_log_tells_two_states_apart(one):
    c = reset(one)
    shutil.copytree(Path(c[1].data_dir, "state"), Path(c[1].data_dir, "state2"))
    remove(c[1], "state2/**/owner")
    assert save(c).returncode == OK
    Path(c.dir, "backup").unlink()
    remove(c[1], "log")
    said(save(c), LOCAL, "two states")
    remove(c[1], "state")
    said(save(c), LOCAL, "half received")


def test_a_missing_write_ahead_file_is_a_gap_if_a_newer_one_has_rows(one):
    c = reset(one)
    newer = max(c[1].files("state/*.log")).rename(Path(c[1].data_dir, "state/000999.log"))
    said(save(c), LOCAL, ".log is missing")
    newer.write_bytes(b"")
    assert b".log is missing" in save(c).stderr
    restores(c, late=False)


@pytest.mark.parametrize("pattern", ["series/*.log", "series/*.ldb", "*.ldb", "*.val", "CURRENT"])
def test_a_state_that_lacks_rows_is_refused(one, pattern):
    c = reset(one)
    remove(c[1], f"state/{pattern}")
    result = save(c)
    assert result.returncode == LOCAL and b"synod dump state" in result.stderr, result


def start_in_vain(c):
    for node in c.nodes.values():
        node.start("--no-init")
    for node in c.nodes.values():
        wait_for(lambda n=node: not n.running() or re.search("none can heal|has no state", n.log()), "a refusal")


@pytest.mark.parametrize("lost", ["log", "log/*", "log/SEGMENTS", "log/*.seg", "key", "[!s]*"])
@pytest.mark.parametrize("size", ["one", "three"])
def test_the_advice_leads_to_all_keys_after_every_node_has_lost_a_file(request, size, lost):
    c = reset(request.getfixturevalue(size))
    for node in c.nodes.values():
        remove(node, lost)
    start_in_vain(c)
    c.kill()
    assert "'synod repair plan'" in c[1].log()
    assert SAVE in plan(*c.nodes.values()).stderr.decode()
    assert save(c).returncode == OK
    restores(c)


def test_a_lone_node_whose_state_has_lost_its_end_names_the_backup(one):
    c = reset(one)
    remove(c[1], "state/**/*.log")
    start_in_vain(c)
    assert SAVE in c[1].log()
    assert save(c).returncode == OK
    restores(c, late=False)


def set_all_states_aside(c):
    for node in c.nodes.values():
        Path(node.data_dir, "rebuild").touch()
    start_in_vain(c)


def test_all_advice_leads_to_the_states_that_were_set_aside(three):
    c = reset(three)
    set_all_states_aside(c)
    wait_for(lambda: f"{SAVE}\n" in c.cli("why").stdout.decode(), "the advice of why")
    c.kill()
    refusal = plan(*c.nodes.values()).stderr.decode()
    assert "nothing is lost" not in refusal
    for advice in refusal, c[1].log(), synod("check", "--data-dir", c[1].data_dir).stdout.decode():
        assert SAVE in advice and "damaged-" in advice
    aside = re.search(r"the state in (\S+) reaches", refusal)[1]
    said(save(c), LOCAL, "is empty", aside)
    assert save(c, folder=aside).returncode == OK
    restores(c)


def put_state_back(node):
    remove(node, "state*")
    [state] = node.files("damaged-*/state*")
    state.rename(Path(node.data_dir, state.name))


def test_one_state_that_is_put_back_serves_the_whole_cluster(three):
    c = reset(three)
    set_all_states_aside(c)
    c.kill()
    put_state_back(c[2])
    assert b"nothing is lost: start them" in plan(*c.nodes.values()).stderr
    c.start()
    has_keys(c)


def test_a_quorum_without_a_state_is_repaired_from_a_node_with_a_damaged_log(three):
    c = reset(three)
    set_all_states_aside(c)
    c.kill()
    put_state_back(c[1])
    for path in c[1].files("log/*.seg"):
        path.write_bytes(path.read_bytes().replace(b"late23", b"lateXX"))
    repair(c, *c.nodes.values())
    has_keys(c)
