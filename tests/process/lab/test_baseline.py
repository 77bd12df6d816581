# run-tests: long, also in asan-test
"""compare --baseline ranks the engines against a saved one, and refuses a file that does not fit."""

import json
import shlex
from pathlib import Path

import pytest

from synod_sim import GREEN, RED, USAGE, expect, path, sim, write

SCRIPT = "length 4s\nclients 2 sticky on probes on\nat 2s isolate leader for 1s\n"
SCRIPTS = {"cut": SCRIPT, "down": SCRIPT.replace("leader for 1s", "all"), "void": SCRIPT + "require writes 99999\n"}


def compare(*words):
    return sim("compare", *words, *([] if "--trials" in words else ["--trials", "6"]))


@pytest.fixture(scope="module")
def saved():
    expect(
        compare(*[write(f"{n}.fault", text) for n, text in SCRIPTS.items()], "-e", "raft", "-o", path("before")), USAGE
    )
    return Path(path("before.json")).read_text()


def test_an_unchanged_engine_ties_and_only_its_own_runs_count(saved):
    cut = write("cut.fault", "# A comment changes nothing.\n" + SCRIPT)
    result = compare(cut, path("down.fault"), "-e", "raft", "--baseline", path("before.json"), "-o", path("after"))
    expect(result, GREEN, r"Left\sout:\svoid\s\(not\srun\snow\)")
    assert "All 12 runs passed" in result.stdout and "12 of 12 runs as expected" in result.stdout, result.stdout
    assert "clearly better than baseline" in " ".join(result.stdout.split()), result.stdout
    for script in json.loads(Path(path("after.json")).read_text())["scripts"]:
        now, then = script["engines"]
        assert then["engine"] == "baseline" and now["measures"] == then["measures"]
        assert (then["measures"]["pause_us"]["unfinished"] > 0) == (script["name"] == "down")


def test_another_engine_is_ranked_and_a_void_script_is_named(saved):
    result = compare(
        path("cut.fault"), path("void.fault"), "-e", "paxos", "--baseline", path("before.json"), "--no-output"
    )
    text = " ".join(result.stdout.split())
    assert "void (void in the baseline)" in text and "Basic Paxos has shorter pauses" in text, text


def test_a_saved_run_that_missed_an_expectation_is_marked_but_fails_nothing():
    file = write("strict.fault", SCRIPT + "expect available within {450,460}ms\n")
    expect(compare(file, "-e", "raft", "-o", path("strict")), RED)
    result = compare(file, "-e", "paxos", "--baseline", path("strict.json"), "-o", path("lenient"))
    expect(result, GREEN, r"450.*#\d(?s:.*)\n12 of 12 runs as expected")


def variant(before, after, *flags):
    """Saves a script, and compares another text with it. Returns the screen, and the script of the JSON."""
    expect(compare(write("v.fault", before), "-e", "raft", "-o", path("plain"), *flags), GREEN)
    words = write("v.fault", after), "-e", "raft", "--baseline", path("plain.json"), "-o", path("variant"), *flags
    screen = " ".join(expect(compare(*words), GREEN).stdout.split())
    return screen, json.loads(Path(path("variant.json")).read_text())["scripts"][0]


def test_changed_options_get_a_verdict_and_are_named_with_both_values():
    screen, _ = variant(SCRIPT + "option inflight 7\n", SCRIPT + "option election 200ms heartbeat 40ms\n")
    changes = "`election` from 500ms to 200ms, `heartbeat` from 100ms to 40ms, `inflight` from 7 to "
    assert f"Options changed: {changes}" in screen and "Raft has shorter pauses" in screen, screen
    assert changes in Path(path("variant.html")).read_text()


@pytest.mark.parametrize("heartbeat", ["10ms", "240ms"])
def test_a_heartbeat_alone_wins_no_pause_in_an_idle_cluster(heartbeat):
    """Probes that followed the heartbeat would report pauses of half an interval."""
    idle = "length 4s\nclients 1 think 1s probes on\noption heartbeat "
    screen, script = variant(idle + "125ms", idle + heartbeat)
    now, then = (cell["measures"] for cell in script["engines"])
    assert now["pause_us"]["mean"] == pytest.approx(then["pause_us"]["mean"], rel=0.1)
    assert "shorter pauses" not in screen and now["down_us"]["max"] == 0, screen


@pytest.mark.parametrize("flags", [[], ["--classic"]])
def test_faults_and_warm_up_keep_their_saved_times_also_in_a_replay_and_the_next_baseline(flags):
    text = "length 12s\nclients 2\nat 5s isolate follower for 2 election-timeouts\n"
    text += "option resend 0.5 election-timeouts\n"
    _, script = variant(text, text + "option election 200ms heartbeat 40ms\n", *flags)
    assert "isolate follower1 for 1s\n" in script["script"] and "option resend 100ms\n" in script["script"]
    assert script["warm_up_us"] == 2e6
    raft = script["engines"][0]
    expect(sim(*shlex.split(raft["typical"]["replay"])[1:], "--print"), GREEN, "\ntiming election 500ms")
    again = [word for word in shlex.split(raft["replay"])[1:] if word != "--no-output"]
    expect(sim(*again, "-o", path("again")), GREEN)
    replayed = json.loads(Path(path("again.json")).read_text())["scripts"][0]["engines"][0]["measures"]
    assert all(replayed[word]["samples"] == measure["samples"] for word, measure in raft["measures"].items())
    words = path("v.fault"), "-e", "raft", "--baseline", path("variant.json"), "-o", path("next")
    expect(compare(*words, *flags), GREEN)
    now, then = json.loads(Path(path("next.json")).read_text())["scripts"][0]["engines"]
    assert now["measures"] == then["measures"]


def test_a_pipe_is_refused_where_it_would_be_read_twice():
    expect(sim("compare", "/dev/stdin", "-e", "raft", "--trials", 1, "-o", path("piped"), stdin=SCRIPT), GREEN)
    words = "compare", "/dev/stdin", "--trials", 1, "--baseline", path("piped.json"), "--no-output"
    expect(sim(*words, stdin=SCRIPT + "option heartbeat 50ms\n"), USAGE, "^$", "give a file, not a pipe")


def test_a_series_stays_one_when_its_options_change():
    series = "length 3s warm-up 2s\nclients 2\nnetwork delay {1,2}ms\n"
    screen, _ = variant(series, series + "option heartbeat 50ms\n")
    assert screen.count("`heartbeat` from 100ms to 50ms") == 1 and "one-way delay" in screen, screen


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (SCRIPT.replace("for 1s", "for 400ms") + "option election 200ms\n", "for 1s` where yours has .* for 400ms`"),
        (SCRIPT + "option grpc on\n", "`grpc` from off to on, which is part of the load or the faults"),
        (SCRIPT + "option disk-size 4GiB\n", "`disk-size` from 0 to 4GiB, which is part of the load or the faults"),
        (SCRIPT + "timing heartbeat 10ms\n", "it ran other with another `timing`"),
    ],
)
def test_other_faults_loads_or_timing_are_refused(saved, text, cause):
    file = write("other.json", saved.replace('"name":"cut"', '"name":"other"'))
    expect(compare(write("other.fault", text), "--baseline", file, "--no-output"), USAGE, "^$", cause)


@pytest.mark.parametrize(
    ("old", "new", "flags", "cause"),
    [
        ("", "", ["--seed", "2"], "other seeds: --seed 1 --trials 6"),
        ("", "", ["--trials", "7"], "other seeds: --seed 1 --trials 6"),
        ("", "", ["--nodes", "5"], "`nodes 3` where yours has `nodes 5`"),
        ("", "", ["--classic"], "run without --classic"),
        ("", "", ["--real"], "run without --real"),
        ("", "", ["crash-leader"], "no script called crash-leader"),
        ("", "", ["-o", path("bad")], "would overwrite the baseline"),
        ('"engines":[', '"engines":[{"engine":"paxos"},', [], "several engines"),
        ('"rules":', '"no_rules":', [], "measured by older rules"),
        ('"interrupted":false', '"interrupted":true', [], "was interrupted"),
        ('"scripts":', '"sections":', [], "not the result of a comparison"),
        ('"samples":[', '"samples":[1,', [], "samples of ok are missing or damaged"),
        ("nodes 3", "nodes three", [], "its text of cut is missing or damaged"),
        ("}\n", "", [], "it ends too early"),
    ],
)
def test_a_baseline_that_does_not_fit_is_refused(saved, old, new, flags, cause):
    file = write("bad.json", saved.replace(old, new))
    expect(compare(path("cut.fault"), "--baseline", file, *flags), USAGE, "^$", cause)
    assert Path(file).read_text() == saved.replace(old, new)
