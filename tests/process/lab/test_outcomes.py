"""The words and exit codes that `run` and `compare` give each outcome of a run. Programs rely on them."""

import contextlib
import csv
import json
import os
import re
import resource
import signal
import subprocess
from pathlib import Path

import pytest

import synod_sim
from synod_cluster import wait_for
from synod_sim import GREEN, RED, SIM, USAGE, expect, path, work, write
from verifier import UNDECIDED as UNDECIDED_CODE

CALM = "length 3s\n"
VOID = CALM + "require count joins 1\n"
MISSED = CALM + "expect writes 99999\n"
UNDECIDED = "length 1s\nclients 1024 keys 1 think 0..100ms\n"
STUCK = CALM + "option election 10ms\noption heartbeat 2ms\nnetwork delay 5s\n"
STALE = "length 6s\nclients 12 keys 2 rate 200 timeout 1s reads local\nmix put 2 get 4\nat 2s isolate leader for 3s\n"
ENDLESS = "length 3600s\nclients 64 keys 1000 think 0\n"

# Each script has the first line and the exit code of `run`, and the verdict, CSV word and exit code of `compare`.
OUTCOMES = {
    "green": (CALM, "green .*: every check passed", GREEN, "green 1/1", "green", GREEN),
    "void": (VOID, "VOID .*: the script's requirements were not met", USAGE, "void 1/1 (seed 1)", "void", USAGE),
    "missed": (MISSED, "RED .*: safe, but an expectation was missed", RED, "RED 1/1 (R11, seed 1)", "red", RED),
    "missed-and-void": (VOID + "expect writes 99999\n", "RED .*: safe, .*", RED, "RED 1/1 (R11, seed 1)", "red", RED),
    "undecided": (UNDECIDED, "VOID .* checker gave up; .*", USAGE, "undecided 1/1 (seed 1)", "undecided", RED),
    "missed-and-undecided": (
        UNDECIDED + "expect writes 99999\n",
        "RED .*: an expectation was missed",
        RED,
        "RED 1/1 (R11, seed 1)",
        "red",
        RED,
    ),
    "stuck": (STUCK, "RED .*: a property was violated", RED, "RED 1/1 (R11, seed 1)", "red", RED),
    "violated": (STALE, "RED .*: a property was violated", RED, "RED 1/1 (K1, seed 1)", "red", RED),
    "died": (ENDLESS, "VOID .*: the run did not finish", USAGE, "died 1/1 (seed 1)", "died", USAGE),
    "died-control": (ENDLESS + "expect red\n", "VOID .* did not finish", USAGE, "died 1/1 (seed 1)", "died", USAGE),
    "no-clients": (CALM + "clients 0\n", "VOID .*", USAGE, "void 1/1 (seed 1)", "void", USAGE),
    "control": (
        STALE + "expect red K1\n",
        "green .*: red, as it should be",
        GREEN,
        "red as expected 1/1",
        "red",
        GREEN,
    ),
    "green-control": (
        CALM + "expect red\n",
        "RED .*: it was expected to violate a property",
        RED,
        "not red as expected 1/1 (seed 1)",
        "green",
        RED,
    ),
}


@pytest.mark.parametrize("name", OUTCOMES)
def test_outcome_keeps_its_words_and_exit_codes(name):
    script, first_line, run_code, verdict, word, compare_code = OUTCOMES[name]
    file = write("outcome.fault", "scenario 2\n" + script)

    def limit_cpu():
        if script.startswith(ENDLESS):
            resource.setrlimit(resource.RLIMIT_CPU, (1, 1))

    def sim(*words):
        command = [SIM, *words, file, "-e", "raft"]
        return subprocess.run(command, capture_output=True, text=True, cwd=work, preexec_fn=limit_cpu, check=False)

    assert re.fullmatch(first_line, expect(sim("run"), run_code).stdout.splitlines()[0])
    as_expected = compare_code == GREEN
    result = sim("compare", "--trials", "1", "-o", path("outcome"))
    expect(result, compare_code, f"\n{int(as_expected)} of 1 run as expected\n$")
    [cell] = json.loads(Path(path("outcome.json")).read_text())["scripts"][0]["engines"]
    assert (cell["verdict"], cell["as_expected"]) == (verdict, as_expected)
    counted = {key for key in ("died", "red", "undecided", "void", "missed") if cell[key] > 0}
    if word == "red":
        assert counted - {"undecided", "missed"} == {"red"}
    assert ("undecided" in counted, "missed" in counted) == ("undecided" in name, name in ("missed", "missed-and-void"))
    assert ("void" in counted, "died" in counted) == (word == "void", word == "died")
    [row] = csv.DictReader(Path(path("outcome.csv")).read_text().splitlines())
    assert (row["verdict"], row["as_expected"]) == (word, "yes" if as_expected else "no")


def without_memory(*words):
    def limit():
        resource.setrlimit(resource.RLIMIT_AS, (200 << 20, 200 << 20))

    if "asan" in os.environ.get("BUILD_DIR", ""):
        pytest.skip("ASan needs more address space")
    command = [SIM, *words, "-e", "raft"]
    return subprocess.run(command, capture_output=True, text=True, cwd=work, preexec_fn=limit, check=False)


@pytest.mark.parametrize("control", ["", "expect red\n"])
def test_a_run_without_memory_is_no_verdict(control):
    file = write("large.fault", "clients 16 value 100KiB\n" + control)
    advice = "(?s)did not finish, because memory ran out.*lower `length`"
    said = expect(without_memory("run", file), USAGE, advice).stdout
    assert not re.search("violate|calls|answered|trace hash", said), said
    said = expect(without_memory("compare", file, "--trials", "1", "--no-output"), USAGE, advice).stdout
    assert not re.search("FAILED|may have lost", said), said


def children(pid):
    return Path(f"/proc/{pid}/task/{pid}/children").read_text().split()


@pytest.mark.parametrize(
    "fate, code, words",
    [
        (signal.SIGKILL, USAGE, "(?s)VOID .*: the run did not finish.*perhaps for lack of memory"),
        (signal.SIGABRT, GREEN, "(?s)red, as it should be.*exited on signal 6"),
    ],
)
def test_a_real_node_that_is_killed_satisfies_no_control_unless_it_crashed(fate, code, words):
    file = write("killed.fault", "length 600s\nclients 1 rate 5\nexpect red\n")
    with subprocess.Popen(
        [SIM, "run", file, "--real", "-e", "raft"],
        cwd=work,
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as run:
        try:
            assert "watch it live" in run.stdout.readline()
            [worker] = children(run.pid)
            node = next(pid for pid in children(worker) if Path(f"/proc/{pid}/comm").read_text() == "synod\n")
            os.kill(int(node), fate)
            said = run.communicate(timeout=300)[0]
        finally:
            run.kill()
    assert run.returncode == code and re.search(words, said), said


def test_a_comparison_blames_no_engine_for_a_real_node_that_is_killed():
    def nodes_below(pid):
        for child in children(pid):
            yield from [child] if Path(f"/proc/{child}/comm").read_text() == "synod\n" else nodes_below(child)

    def serving_node():
        """The paused node shows that the run has begun."""
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            paused = {pid: "State:\tT" in Path(f"/proc/{pid}/status").read_text() for pid in nodes_below(run.pid)}
            return any(paused.values()) and min(paused, key=paused.get)

    file = write("killed.fault", "length 600s\nclients 1 rate 5\nat 100ms pause 3 for 500s\n")
    command = [SIM, "compare", file, "--real", "-e", "raft", "--trials", "1", "--no-output"]
    with subprocess.Popen(command, cwd=work, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as run:
        try:
            os.kill(int(wait_for(serving_node, "the nodes")), signal.SIGKILL)
            said = run.communicate(timeout=300)[0]
        finally:
            run.kill()
    assert run.returncode == USAGE and "did not finish" in said and "FAILED" not in said, said


# This library makes each run end by the signal in FATE, or else block forever. The clock of the supervising process
# then skips the time for which it would wait.
FATE = r"""
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>
static long now_ms;
int prctl(int option, ...) {
    if (getenv("FATE") != NULL) { signal(SIGSEGV, SIG_DFL); raise(atoi(getenv("FATE"))); }
    for (;;) pause();
}
#ifdef SKIP
int poll(struct pollfd *fds, nfds_t count, int ms) { now_ms += ms; return 0; }
int clock_gettime(clockid_t id, struct timespec *t) {
    *t = (struct timespec) {now_ms / 1000, now_ms % 1000 * 1000000};
    return 0;
}
#endif
"""


def with_fate(fate, *words):
    library = path("fate.so")
    flags = ["-DSKIP"] if fate is None else []
    subprocess.run(["cc", "-shared", "-fPIC", *flags, "-o", library, "-xc", "-"], input=FATE.encode(), check=True)
    env = {**os.environ, "LD_PRELOAD": library, "ASAN_OPTIONS": "verify_asan_link_order=0"}
    if fate is not None:
        env["FATE"] = str(int(fate))
    return subprocess.run([SIM, *words, "-e", "raft"], capture_output=True, text=True, cwd=work, env=env, check=False)


@pytest.mark.needs("cc")
@pytest.mark.parametrize("fate", [signal.SIGABRT, signal.SIGSEGV])
def test_a_crash_stays_red(fate):
    file = write("calm.fault", CALM)
    said = expect(with_fate(fate, "run", file), RED, f"^RED .*: the run crashed\n  what .* {fate.name}\n").stdout
    assert "no verdict" not in said and "calls" not in said, said
    expect(with_fate(fate, "compare", file, "--trials", "1", "--no-output"), RED, f"(?s){fate.name}.*1 run FAILED")
    listed = f"raft:1  -  the process was killed by {fate.name}\n"
    said = expect(with_fate(fate, "sweep", "--seeds", "1"), RED, listed).stdout
    assert "no verdict" not in said, said


@pytest.mark.needs("cc")
def test_the_picture_of_a_killed_run_shows_no_violation():
    expect(with_fate(signal.SIGKILL, "show", write("calm.fault", CALM), "--json", path("killed.json")), GREEN)
    text = Path(path("killed.json")).read_text()
    assert "did not finish" in text and "violated" not in text, text


@pytest.mark.needs("cc")
@pytest.mark.parametrize("command", ["run", "run --real", "compare --trials 1", "compare --real --trials 1", "suite"])
def test_the_time_limit_follows_the_script(command):
    file = write("long.fault", "length 400s\n")
    code = UNDECIDED_CODE if command == "suite" else USAGE
    expect(with_fate(None, *command.split(), file), code, "did not finish within 1000 s of real time")


@pytest.mark.needs("cc")
@pytest.mark.parametrize("command", ["bench", "explore --random --runs 1"])
def test_a_killed_run_is_not_red(command):
    expect(with_fate(signal.SIGKILL, *command.split()), USAGE, "did not finish")


@pytest.mark.parametrize("result", [None, "fail", "unknown"])
def test_a_history_without_an_answer_has_no_verdict(result):
    put = {"client": 1, "op": "put", "key": "k", "value": "v", "call_ns": 1, "return_ns": 2, "result": result}
    file = write("history.jsonl", json.dumps(put) + "\n" if result else "")
    expect(synod_sim.sim("check", file), UNDECIDED_CODE, "^no verdict: ")


@pytest.mark.parametrize(
    "faults, silent",
    [
        ("at 1s partition 1 | 2 | 3", True),
        ("at 0s clock 1 drift 200ppm\nat 1s partition 1 | 2 | 3", True),
        ("at 1s partition 1 | 2 3", False),
        ("at 1s partition 1 | 2 | 3 for 500ms", False),
        ("mix get 1\nat 1s partition 1 | 2 | 3", True),
        ("", False),
    ],
)
def test_the_quiet_line_says_if_no_write_succeeded_after_the_first_fault(faults, silent):
    result = synod_sim.sim("run", write("split.fault", f"length 5s\n{faults}\n"), "-e", "raft", "-q")
    [line] = expect(result, GREEN).stdout.splitlines()
    assert line.endswith("no write succeeded from the first fault to the end") == silent, line
