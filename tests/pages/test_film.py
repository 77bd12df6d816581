"""Films of synod-sim play: what the page shows is what the simulator did, forwards and back."""

import json
import os
import re
import shutil
import subprocess

from browser import Keys, view, views
from synod_cluster import ROOT
from synod_sim import GREEN, SIM, USAGE, expect, path, sim, write

SCRIPT = """scenario 2
engine any
nodes 4 spare 1
length 1.5s
option election 100ms
option heartbeat 20ms
clients 3 keys 2 rate 60 timeout 300ms
network delay 1ms..3ms
at 300ms crash leader for 300ms
at 700ms cut 1->2 for 100ms
at 900ms add 4 as standby
"""


def film(*arguments):
    expect(sim("play", *arguments, "-o", path("film.html")), GREEN)
    return path("film.html")


def ready(page):
    page.find("button", "Next mark")
    return page


def test_frames_agree_with_the_trace_of_the_run_in_any_order():
    script = write("small.fault", SCRIPT)
    expect(sim("run", "--scenario", script, "-e", "raft", "--trace", path("trace")), GREEN)
    with open(path("trace"), encoding="utf-8") as f:
        events = [json.loads(line) for line in f]
    # A node that is told of a stop-sign commits it without an event "commit".
    events = [{**e, "event": "commit"} if e["event"] == "end" else e for e in events]
    told = [e for e in events if e["event"] in ("commit", "apply", "became_leader")]
    told = list({(e["t"], e["node"], e["event"]): e for e in told}.values())  # the last of a moment
    assert len(told) > 200
    with view(film(script, "-e", "raft")) as page:
        look = """const {film} = stage.track;
                  return arguments[0].map(t => JSON.stringify(film.frame(lastUpTo(film.times, t))));"""
        times = [e["t"] for e in told]
        frames = ready(page).js(look, times)
        assert page.js(look, times[::-1]) == frames[::-1]
        for event, frame in zip(told, frames):
            node = json.loads(frame)[0]["nodes"][event["node"] - 1]
            if event["event"] == "became_leader":
                assert (node["role"], node["epoch"]) == ("leader", str(event.get("epoch") % 2**48))
                continue
            assert node["commit" if event["event"] == "commit" else "applied"] == event["index"]
            known = [s["index"] for s in node["slots"] if s["state"] in ("chosen", "applied")]
            assert not known or known[-1] == node["commit"], (event, node)


def test_three_engines_go_through_the_same_faults():
    def nodes(role):
        return len(page.all(f".node[data-role={role}]"))

    for page in views(film(write("small.fault", SCRIPT))):
        assert [e.text for e in ready(page).all(".cluster h2")] == ["Basic Paxos", "Multi-Paxos", "Raft"]
        assert (nodes("leader"), nodes("absent"), nodes("down")) == (2, 3, 0)
        page.click("button", "Next mark")
        assert (page.js("return stage.track.time;"), nodes("leader"), nodes("down")) == (300000, 0, 3)
        if not page.phone:
            page.click(".panes button", "Events")
        assert "is killed" in page.text(".story")
        page.click("#back")
        assert nodes("down") == 0
        page.js("stage.seek(750000);")
        assert len(page.all(".wire[data-cut=there]")) == 3
        page.js("stage.seek(1400000);")
        assert nodes("observer") == 3
        page.click(".node .face")
        assert "Its disk has" in page.text(".menu") and not page.all(".menu button")


def test_a_red_run_opens_before_its_violation_and_plays_up_to_it():
    for page in views(film("control-stale-reads", "-e", "raft", "-s", "2")):
        assert "K1 is violated at" in ready(page).text(".film-caption")
        assert not page.all(".alarm p")
        page.click("summary", "What goes wrong")
        read = re.search(r"serializable read: key (\w+) has value (\d+)[^)]*\)\. Last fault", page.text(".film-caption"))
        page.press(Keys.ARROW_RIGHT)
        page.js("stage.speed = 16;")
        page.click("#play")
        assert "not linearizable" in page.text(".alarm p")
        assert f"get {read[1]} → {read[2]}" in page.text(".story")


def test_an_installed_program_opens_a_script_of_the_playground():
    os.makedirs(path("prefix/bin"))
    program = shutil.copy(SIM, path("prefix/bin"))
    play = [program, "play", write("mine.play", "engine multipaxos\nrun until leader\ncrash leader\n"),
            "-o", path("mine.html")]
    expect(subprocess.run(play, capture_output=True, text=True), USAGE, "^$", "make playground")
    os.makedirs(path("prefix/lib/synod/wasm"))
    shutil.copy(os.path.join(ROOT, "build/wasm/modules.js"), path("prefix/lib/synod/wasm"))
    expect(subprocess.run(play, capture_output=True, text=True), GREEN)
    with view(path("mine.html")) as page:
        page.find(".node[data-role=down]")
        assert page.text(".cluster h2") == "Multi-Paxos"
