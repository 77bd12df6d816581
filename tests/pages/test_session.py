"""The engines as WebAssembly: they give the frames of the native program, and survive a failed ASSERT."""

import json
import random

import pytest

from browser import PLAYGROUND, view
from synod_sim import GREEN, expect, path, sim, write

pytestmark = pytest.mark.needs(PLAYGROUND)

# The frames behind the set-up, as synod-sim frames prints them.
FRAMES = """
    const [setup, lines] = arguments;
    return Session.open(`${setup}${lines[0]}\\n`).then(
        (s) => JSON.stringify([s.frame, ...lines.slice(1).map((line) => s.do(line))]));"""


def random_lines(chance, nodes):
    forms = ["run {ms}ms"] * 8 + ["step 3", "put {a} k{b} v{ms}", "put {a} {ms}", "get {a}", "get leader k{b}",
                                  "crash {a}", "restart {a}", "restart down", "isolate leader", "cut {a} {b}",
                                  "heal", "heal", "hold {a}", "release all", "hold {a}>{b}", "release *>*",
                                  "deliver {a}>*", "drop *>{b}", "timeout {a}", "switch {engine}"]
    return [chance.choice(forms).format(a=chance.randint(1, nodes), b=chance.randint(1, nodes),
                                        ms=chance.randint(1, 300),
                                        engine=chance.choice(["raft", "multipaxos", "paxos"]))
            for _ in range(120)]


def test_the_page_and_the_program_give_the_same_frames():
    with view(PLAYGROUND) as page:
        for seed, (engine, nodes) in enumerate([("raft", 3), ("multipaxos", 7), ("paxos", 4)]):
            setup = f"engine {engine}\nnodes {nodes}\nseed {seed + 2**35}\nset jitter 4ms\n"
            lines = random_lines(random.Random(seed), nodes)
            native = expect(sim("frames", write("a.play", setup + "\n".join(lines))), GREEN).stdout.splitlines()
            frames = json.loads(page.js(FRAMES, setup, lines))
            assert len(frames) == len(native) == len(lines)
            for line, frame, text in zip(lines, frames, native):
                assert frame == json.loads(text), (engine, line, frame, text)
            assert frames[-1]["counts"]["writes"] > 20, frames[-1]["counts"]


def test_a_wrong_line_is_named_and_the_session_goes_on():
    with view(PLAYGROUND) as page:
        said = page.js("""return Session.open('nodes 3\\nrun 1s\\n').then((s) => {
            try { s.do('put 1 a\\ncrash 9'); } catch (e) { return [e.message, s.do('run 1s').calls[0].state]; }
        });""")
        assert said == ['line 4: "9" is not a node; use 1 to 3, leader or follower', "ok"], said


def test_a_failed_assert_is_a_violation():
    """The test sets the cluster's clock back, where the engines assert that it goes on."""
    with view(PLAYGROUND) as page:
        halted, again = page.js("""return Session.open('run 1234567us').then((s) => {
            const words = new Uint32Array(s.wasm.memory.buffer);
            words.forEach((word, at) => { words[at] = word === 1234567 ? 0 : word; });
            return [s.do('put 1 a\\nrun 1s'), s.load('run 1s')];
        });""")
        assert halted["violation"]["property"] == "ASSERT" and halted["next"] is None, halted["violation"]
        assert "consensus/" in halted["violation"]["text"], halted["violation"]
        assert again["violation"] is None and again["leader"] != 0, again


def test_break_writes_a_page_that_opens_with_the_lost_write():
    expect(sim("break", "vote-ignores-log", "-o", path("broken.html")), GREEN, "Open .*broken.html in a browser")
    with view(path("broken.html")) as page:
        page.wait("document.body.innerText.includes('the write is lost')", "the harm")
