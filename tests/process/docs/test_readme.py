# run-tests: long, needs nodes sim
"""Runs the command blocks of the README line by line, and checks their output and what their comments say.

They use fixed ports, so each case has a network namespace of its own. Their `make` builds nothing, and `make test`
is left out because it runs the tests.
"""

import contextlib
import os
import re
import signal
import subprocess
import time
from pathlib import Path

import pytest

from synod_cluster import OK, PATIENCE, REFUSED, ROOT, SYNOD, Skip, wait_for

BLOCKS = re.findall(r"^```(\w*)\n(.*?)^```", Path(ROOT, "README.md").read_text(), re.M | re.S)
CONSOLE, BREAK = (block for kind, block in BLOCKS if kind != "text")
CLUSTER, PUT, GET, COMPARE, TEST = (step.split("\n", 1) for step in re.split(r"(?m)^\$ ", CONSOLE)[1:])
BEFORE, AFTER = next(block for _, block in BLOCKS if block.startswith("SLOT")).split("\n\n")
UNKNOWN = 4
TYPING = 1.5  # A person takes this many seconds between two lines, in which an isolated leader steps down.


def like(picture):
    """Returns a pattern for the rows of a printed log, with any slots and terms."""
    rows = [" +".join(map(re.escape, row.split())) for row in picture.splitlines()[1:]]
    return "(?s)" + r" *\n.*".join(re.sub(r"(?<!=)\d+", r"\\d+", row) for row in rows)


def shown(output):
    """Returns a pattern for a command's output, with any numbers, and any lines in place of "..."."""
    return r"(?s)\A" + re.sub(r"\d+", r"\\d+", ".*".join(map(re.escape, output.split("...\n")))) + r"\Z"


class Terminal:
    def __init__(self, folder, namespace):
        self.folder = folder
        self.enter = ["nsenter", f"--target={namespace}", "--user", "--net", "--preserve-credentials", "bash", "-c"]
        self.env = {"PATH": os.environ["PATH"], "MAKEFLAGS": "SUBMAKE=true BRIEF_SUBMAKE=true TRIALS=1"}

    def run(self, line):
        options = {"capture_output": True, "text": True, "timeout": 20 * PATIENCE}
        return subprocess.run([*self.enter, line], cwd=self.folder, env=self.env, check=False, **options)

    def paste(self, lines, expected, pause=0):
        """`expected` has the exit codes and a pattern for the output of each line with a comment, by that comment."""
        for line in lines:
            time.sleep(pause)
            comment = line.partition("# ")[2]
            codes, pattern = expected.pop(comment) if comment else ({OK}, "")
            result = self.run(line)
            assert result.returncode in codes and re.search(pattern, result.stdout + result.stderr), result
        assert not expected

    @contextlib.contextmanager
    def running(self, line, ready):
        """Runs the line until the block ends with Ctrl-C."""
        log = self.folder / "output"
        with log.open("w") as file:
            command = ["env", "--default-signal=INT", *self.enter, line]
            options = {"stdout": file, "stderr": file, "start_new_session": True}
            process = subprocess.Popen(command, cwd=self.folder, env=self.env, **options)
        try:
            wait_for(lambda: ready in log.read_text() or process.poll() is not None, f"'{ready}'")
            assert process.poll() is None, log.read_text()
            yield
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGINT)
            process.wait(PATIENCE)


@pytest.fixture
def terminal(tmp_path):
    for name in "Makefile", "mk", "scripts", "base":
        (tmp_path / name).symlink_to(Path(ROOT, name))
    (tmp_path / "build").mkdir()
    for name in "synod", "synod-bench", "synod-sim":
        (tmp_path / "build" / name).symlink_to(Path(SYNOD).with_name(name))
    hold = ["unshare", "--map-root-user", "--net", "sh", "-c", "ip link set lo up && echo && exec cat"]
    with subprocess.Popen(hold, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as namespace:
        if not namespace.stdout.readline():
            raise Skip("needs a network namespace")
        yield Terminal(tmp_path, namespace.pid)


@pytest.mark.parametrize(("engine", "nodes"), [("raft", 3), ("multipaxos", 3), ("paxos", 3), ("raft", 5), ("paxos", 5)])
def test_start_a_cluster_and_break_it(terminal, engine, nodes):
    assert TEST[0] == "make test"
    as_printed = (engine, nodes) == ("raft", 5)
    with terminal.running(CLUSTER[0] if as_printed else f"make cluster NODES={nodes} ENGINE={engine}", "Ctrl-C"):
        assert (terminal.folder / "synod-data/n1/log/CURRENT").exists(), "the log is not on LevelDB"
        assert not as_printed or re.match(shown(CLUSTER[1]), (terminal.folder / "output").read_text())
        for line, output in [PUT, GET, COMPARE] if as_printed else [PUT, GET]:
            result = terminal.run(line)
            assert result.returncode == OK and re.match(shown(output), result.stdout), result
        assert (terminal.folder / "build/compare.html").exists() == as_printed
        breaking = {
            "Basic Paxos refuses: it has no leader": ({REFUSED}, "") if engine == "paxos" else ({OK}, r"n1\) leads"),
            "the logs differ, as below": ({OK}, r"(?m)^ +\d+ .*     \S+ put color=blue|\((open|promised .*)\)"),
            "n1 soon takes over the majority's log": ({OK}, "put color=blue"),  # test_log.py waits for that.
            "fails: n1 has no quorum": ({REFUSED, UNKNOWN}, ""),
            "the others still serve": ({OK}, "^OK\n$"),
            "asks for n1's stale copy: red": ({OK}, "red\n$"),
            "kill -9; the others take over": ({OK}, ""),
            "blue": ({OK}, "blue\n$"),
            "names the missing node": ({REFUSED}, r"problem: n\d: unreachable"),
            "switches the running cluster to another engine": ({OK}, "multipaxos"),
        }
        if as_printed:
            breaking["the logs differ, as below"] = ({OK}, like(BEFORE))
            breaking["n1 soon takes over the majority's log"] = ({OK}, like(AFTER))
        terminal.paste(BREAK.splitlines(), breaking, TYPING if as_printed else 0)
        if engine == "raft":
            assert terminal.run("build/synod get size --count-only").stdout == "0\n"
    assert terminal.run("ss --no-header --listening --tcp").stdout == "", "Ctrl-C has left a node running"


def test_replace_etcd(terminal):
    example = Path(ROOT, "docs/reference/etcd-flags.md").read_text().split("```sh\n")[1].split("```")[0]
    with terminal.running(f"PATH=$PWD/build:$PATH; {example}", "ready to serve client requests"):
        assert terminal.run("build/synod put k v --timeout 1m").stdout == "OK\n"
