"""A user's word does not pass for a flag, or for either end of a range (docs/guide/command-line.md)."""

import os
import signal
import subprocess
import time

import pytest

from commands import said
from slow_machine import rerun_if_slow, within
from synod_cluster import CALL_TIMEOUT, OK, PATIENCE, SYNOD, USAGE, Cluster, synod


@pytest.fixture(scope="module")
def c():
    with Cluster(nodes=1) as cluster:
        cluster.start()
        yield cluster


def run(c, line, **more):
    return synod("--endpoints", c[1].endpoint, *line.split(), **more)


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
    ("line", "printed", "named"),
    [
        ("echo x", "x", None),
        ("--wait 1m echo x", "x", None),
        ("-- echo -h --wait -- x", "-h --wait -- x", None),
        ("echo --wait 1m x", "x", "--wait"),
        ("echo x -wsimple", "x", "-w"),
        ("echo x -- y", "x y", "the first --"),
    ],
)
def test_a_lock_names_what_it_takes_from_its_command(c, line, printed, named):
    result = run(c, f"lock a --ttl 600 {line}")
    assert (result.returncode, result.stdout.decode()) == (OK, printed + "\n")
    assert f"note: {named} is".encode() in result.stderr if named else b"note" not in result.stderr


@pytest.mark.parametrize("word", ["true", "False", "YES", "no", "oN", "off"])
def test_the_value_of_a_switch_ends_no_range(c, word):
    c.put("B", "kept")
    for flag in "--prev-kv", "--in-parts":
        said(run(c, f"del A {flag} {word}"), USAGE, f"{flag}={word}", "--range")
    said(run(c, f"revert A --yes {word} --revision 1"), USAGE, f"--yes={word}", "after KEY")
    said(run(c, "txn", stdin=f"\ndel A --prev-kv {word}\n"), USAGE, "leave it out", "--range")
    assert run(c, f"del A --prev-kv={word}").returncode == OK
    assert c.get("B") == "kept"


@pytest.mark.parametrize(
    ("words", "advice"),
    [
        ("--prev-kv true user/7", "--prev-kv=true"),
        ("--prev-kv off user/7", "--prev-kv=off"),
        ("--prev-kv 1 user/7", "--prev-kv=1"),
        ("user/1 --range yes", "--range=yes"),
        ("--range user/1 --range yes", "--range=yes"),
    ],
)
def test_the_value_of_a_switch_starts_no_range_and_range_does_not_confirm_its_own(c, words, advice):
    c.put("user/1", "kept")
    said(run(c, f"del {words}"), USAGE, advice, "put --range before KEY")
    said(run(c, "txn", stdin=f"\ndel {words}\n"), USAGE, "leave it out", "put --range before KEY")
    assert c.get("user/1") == "kept"


@pytest.mark.parametrize(("key", "word"), [("/app/a", "1"), ("/app/a", "0"), ("/app/a", "y"), ("00", "1")])
def test_the_short_value_of_a_switch_ends_no_range(c, key, word):
    c.put(f"{key}b", "kept")
    said(run(c, f"del {key} --prev-kv {word}"), USAGE, "end of a range", f"--prev-kv={word}")
    said(run(c, "txn", stdin=f"\ndel {key} --prev-kv {word}\n"), USAGE, "leave it out")
    said(run(c, f"revert {key} --yes {word} --revision 1"), USAGE, "end of a range", f"--yes={word}")
    assert c.get(f"{key}b") == "kept"
    assert run(c, f"del --range {key} --prev-kv {word}").returncode == OK
    assert c.get(f"{key}b") is None


def test_the_value_of_a_switch_starts_no_revert(c):
    c.put("user/1", "kept")
    said(run(c, "revert --yes true user/7 --revision 1"), USAGE, "start of a range", "--yes=true", "after KEY")
    assert c.get("user/1") == "kept"
    assert run(c, "revert true user/7 --yes --revision 1").returncode == OK
    assert c.get("user/1") is None


@pytest.mark.parametrize(
    "words", ["--prev-kv true", "--range true", "--range no z", "--range --prev-kv true z", "--range on yes", "true z"]
)
def test_such_a_word_can_be_a_key_that_is_read_and_deleted(c, words):
    for line in f"del {words}", "txn":
        c.put("true", "1")
        assert b"true" in run(c, "get --keys-only true z").stdout
        assert run(c, line, stdin=f"\ndel {words}\n").returncode == OK
        assert c.get("true") is None


@pytest.mark.parametrize(
    "words", ["a --prev-kv on --range", "a on --prev-kv", "a --prev-kv -- on", "a --prev-kv y", "--prev-kv 0 c"]
)
def test_a_range_that_is_meant_is_deleted(c, words):
    for line in f"del {words}", "txn":
        c.put("b", "1")
        result = run(c, line, stdin=f"\ndel {words}\n")
        assert result.returncode == OK and b"Ctrl-C" not in result.stderr
        assert c.get("b") is None


def delete_at_terminal(c, *flags, interrupt=False):
    """Returns the exit code, and whether the command has paused."""
    c.put("lemon", "1")
    ours, theirs = os.openpty()
    command = [SYNOD, "del", "key", "space", *flags, "--endpoints", c[1].endpoint, "--timeout", CALL_TIMEOUT]
    with (
        open(ours) as screen,
        subprocess.Popen(["env", "--default-signal", *command], stdout=theirs, stderr=theirs) as p,
    ):
        os.close(theirs)
        paused = "a range" in screen.readline() and "Ctrl-C" in screen.readline()
        if interrupt:
            p.send_signal(signal.SIGINT)
        return p.wait(PATIENCE), paused


def test_a_terminal_gets_time_for_ctrl_c(c):
    def interrupt(_scale):
        with within(2):
            assert delete_at_terminal(c, interrupt=True) == (-signal.SIGINT, True)
            assert c.get("lemon") == "1"

    rerun_if_slow("an interrupted delete", interrupt)
    began = time.monotonic()
    assert delete_at_terminal(c) == (OK, True)
    assert time.monotonic() - began >= 2 and c.get("lemon") is None
    assert delete_at_terminal(c, "--range") == (OK, False)
