"""A missing or extra word never widens a command (docs/guide/command-line.md)."""

import shlex

import pytest

from commands import said
from synod_cluster import OK, USAGE, Cluster, synod


@pytest.fixture(scope="module")
def c():
    with Cluster(nodes=1) as cluster:
        cluster.start()
        yield cluster


def run(c, line, **more):
    return synod("--endpoints", c[1].endpoint, *shlex.split(line), **more)


@pytest.mark.parametrize(
    "line",
    ["lock a echo -h db", "lock a echo x --help", "lock a echo -hdb", "cluster trace df -h", "put k -h", "elect a -h"],
)
def test_a_word_that_looks_like_help_is_refused(c, line):
    said(run(c, line), USAGE, "put -- before")


@pytest.mark.parametrize(
    "line",
    [
        *("lock -h a echo", "lock a -h", "cluster trace -h", "get k -h", "elect a -l -h"),
        *("put -h", "put k --help", "put k v -h", "put k --value v -h", "put k --ignore-value -h"),
    ],
)
def test_other_requests_get_help(c, line):
    result = run(c, line)
    assert result.returncode == OK and b"Usage: synod" in result.stdout


@pytest.mark.parametrize(
    ("line", "printed"),
    [("echo x", "x"), ("--wait 1m echo x", "x"), ("-- echo -h --wait -- x", "-h --wait -- x")],
)
def test_the_command_of_a_lock_gets_all_its_words(c, line, printed):
    result = run(c, f"lock a --ttl 600 {line}")
    assert (result.returncode, result.stdout.decode()) == (OK, printed + "\n")


@pytest.mark.parametrize(
    ("words", "taken"),
    [("--wait 1m x", "--wait"), ("x -wsimple", "-w"), ("-- -r x", "--"), ("x --", "--"), ("--help=no", "--help")],
)
def test_a_lock_takes_no_word_from_its_command(c, tmp_path, words, taken):
    said(run(c, f"lock a touch {tmp_path}/ran {words}"), USAGE, f"because {taken} would", "put -- before")
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("words", ["-- JOB", "-- JOB x", "me JOB", "me JOB -- x", "me JOB -h", "-l -- me JOB"])
def test_elect_runs_no_word_that_may_be_its_value(c, tmp_path, words):
    job = tmp_path / "job"
    job.write_text(f"#!/bin/sh\ntouch {tmp_path}/ran\n")
    job.chmod(0o755)
    said(run(c, f"elect e {words}".replace("JOB", str(job))), USAGE, "nothing was run")
    assert not (tmp_path / "ran").exists()


def changes(c, words):
    """Yields the result of each command that changes keys, for this range and a fresh key m."""
    for line in f"del {words}", "txn", f"revert --revision 1 --yes {words}":
        if "--from-key" not in line or not line.startswith("revert"):
            c.put("m", "1")
            yield run(c, line, stdin=f"\ndel {words}\n")


WIDE = [
    ("a z", "add --range"),
    ("a --all yes", "add --range"),
    ("--all 1 z", "add --range"),
    ("-- a z", "add --range"),
    ("a --range yes", "--range after RANGE_END"),
    ("--range a --range no", "--range after RANGE_END"),
    ("--range False z", "--range after RANGE_END"),
    ("--prefix ''", "add --all"),
    ("--from-key ''", "add --all"),
    ("--range '' z", "add --all"),
]


@pytest.mark.parametrize(("words", "advice"), WIDE)
def test_a_range_that_may_be_an_accident_is_refused(c, words, advice):
    for result in changes(c, words):
        said(result, USAGE, advice)
        assert c.get("m") == "1"


MEANT = [
    *("--range a z", "a z --range", "a --range z", "--range 0 n", "false z --range", "--range -- false z"),
    *("--prefix '' --all", "--from-key '' --all", "--range '' z --all", "--prefix m --all", "m ''"),
]


@pytest.mark.parametrize("words", MEANT)
def test_a_range_that_is_meant_is_changed(c, words):
    for result in changes(c, words):
        assert (result.returncode, result.stderr) == (OK, b"")
        assert c.get("m") is None


def test_a_permission_for_a_range_has_to_be_meant(c):
    said(run(c, "role add r"), OK)
    without_rights = run(c, "role get r").stdout
    for words, advice in WIDE:
        said(run(c, f"role grant-permission r read {words}"), USAGE, advice)
    for words in MEANT:
        assert run(c, "role get r").stdout == without_rights
        said(run(c, f"role grant-permission r read {words}"), OK)
        assert run(c, "role get r").stdout != without_rights
        said(run(c, f"role revoke-permission r {words}"), OK)


@pytest.mark.parametrize("words", ["a z", "--prefix ''", "--from-key ''"])
def test_a_read_needs_no_confirmation(c, words):
    c.put("m", "1")
    for line in f"get {words}", "txn":
        assert b"m\n1\n" in run(c, line, stdin=f"\nget {words}\n").stdout
