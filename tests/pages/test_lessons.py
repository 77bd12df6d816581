# run-tests: starts first
"""The primer and each lesson of the playground, by clicks: as its hint says, and by its answer.

tests/process/lab/test_lessons.py checks what the lessons claim.
"""

import pytest

from browser import DESK, PLAYGROUND, view, views
import lessons

pytestmark = pytest.mark.needs(PLAYGROUND)

LESSONS = lessons.lessons()

# What a learner does who follows the hint: (selector, text) is a click; a condition plays up to it.
PUT = ("button", "Put")
TIME_OUT = (".menu button", "Time out now")
DELIVER = (".menu button", "Deliver now")
ANSWERED = "no calls state=waiting"


def node(number):
    return (f"[data-node='{number}']", "")


LEARNERS = {
    "one-decree": [PUT],
    "duel": [node(1), TIME_OUT, "nodes id=1 slots epoch=2.1 durable=true",
             (".message[data-held][aria-label*='from node 1'] .dart", ""), DELIVER],
    "adopt": [node(3), TIME_OUT],
    "one-prepare": ["nodes role=leader", PUT, ANSWERED, PUT, ANSWERED, PUT],
    "election": [node(4), TIME_OUT],
    "split-vote": [],
    "log-repair": [node(2), TIME_OUT],
    "election-restriction": [node(3), TIME_OUT, "nodes id=2 epoch=2", node(2), TIME_OUT],
    "figure-8": [node(1), (".menu button", "Crash"), node(5), (".menu button", "Restart"),
                 node(5), TIME_OUT, "no messages type=vote_request", node(5), TIME_OUT],
    "stale-read": [node(1), (".menu button", "Get here"), node(1), (".menu button", "Reconnect")],
    "partial-partition": [node(3), (".menu button", "Put here")],
    "switch": [("#switch", "raft"), PUT],
}


def variant(part, broken):
    return part.get("broken", part) if broken else part


def is_true(part):
    """JavaScript for the conditions of a part. A frame of the page has only its last events."""
    conditions = [condition for condition in part["conditions"] if "events" not in condition]
    return f"{conditions}.every(condition => holds(condition, stage.frames))"


def wait_for_lesson(page, lesson, broken=False, speed=200):
    page.find(".lesson h2", lesson["title"]["text"])
    page.wait(is_true(variant(lesson["start"], broken)), f"the start of {lesson['name']}")
    assert not page.all(".reached")
    page.js("stage.speed = arguments[0];", speed)


def play_until(page, expression):
    """The page itself pauses, at the first picture of which this is true."""
    page.js(f"""const look = () => {{
                    if (stage.playing && {expression}) {{
                        stage.removeEventListener('frame', look);
                        stage.pause();
                    }}
                }};
                stage.addEventListener('frame', look);""")
    page.click("#play")
    page.wait(f"!stage.playing && {expression}")


def play_answer(page, lesson, broken=False):
    page.click(".lesson button", "Show the answer")
    for number in range(1, len(lesson["step"]) + 1):
        page.find(".lesson h3", f"step {number} of")
        step = variant(lesson["step"][number - 1], broken)
        page.wait(f"!stage.playing && {is_true(step)}", f"step {number} of {lesson['name']}")
        page.click(".lesson button.primary")
    page.find(".reached", "Goal reached")
    assert page.js("return holds('no skipped', stage.frames);")
    page.check()


def test_a_first_visitor_meets_the_primer_and_goes_through_all_answers():
    for page in views(PLAYGROUND):
        for word in ("Slot", "Quorum", "Ballot"):
            page.find(".primer h3", word)
        page.wait("[...document.querySelectorAll('.primer img')].every(i => i.naturalWidth > 0)")
        page.wait("'ready' in document.body.dataset")
        assert not page.js("return stage.playing;"), "the first election waits for the reader"
        page.check()
        page.click("button", "Start with lesson 1")
        for lesson in LESSONS:
            wait_for_lesson(page, lesson)
            play_answer(page, lesson)
            if "break" in lesson:
                assert page.js("return holds('no harm', stage.frames);")
                page.click(".lesson button", "Break a rule")
                wait_for_lesson(page, lesson, broken=True)
                play_answer(page, lesson, broken=True)
            page.click(".reached button.primary")
        assert not page.all(".lesson")


def test_the_primer_leads_to_the_first_lesson_on_raft():
    with view(PLAYGROUND) as page:
        page.click("button", "Start with Raft")
        page.find(".lesson h2", "Raft elects a leader")


def test_each_hint_leads_to_its_goal():
    for page in views(PLAYGROUND + "#lesson=none"):
        assert 'no lesson "none"' in page.text(".sheet")
        for lesson in (one for one in LESSONS if one["name"] in LEARNERS):
            page.click(".lesson-list a", lesson["title"]["text"])
            wait_for_lesson(page, lesson, speed=10)  # one picture is less than a resend
            page.click(".lesson summary", "Hint")
            for act in LEARNERS[lesson["name"]]:
                if isinstance(act, str):
                    play_until(page, f"holds({act!r}, stage.frames)")
                elif act[0] == "#switch":
                    page.js("arguments[0].value = arguments[1];"
                            "arguments[0].dispatchEvent(new Event('change'));",
                            page.find(act[0]), act[1])
                else:
                    page.click(*act)
            play_until(page, "document.querySelector('.reached')")
            page.check()
            page.click("nav button", "Lessons")


def test_the_red_box_is_the_goal_and_only_yes_breaks_the_rule():
    for broken in "yes", "no":
        with view(f"{PLAYGROUND}#lesson=log-repair&broken={broken}") as page:
            page.find(".lesson")
            page.click(*node(2))
            page.click(*TIME_OUT)
            page.js("stage.speed = 50;")
            page.click("#play")
            page.find(".reached")
            assert bool(page.all(".alarm p")) == (broken == "yes") and not page.all(".notice:not(:empty)")


def test_the_address_keeps_lesson_and_clicks():
    with view(PLAYGROUND + "#lesson=stale-read&broken=yes", DESK) as page:
        page.find(".broken-rule")
        page.find(".cost")
        assert page.js("return stage.frames[0].calls.map(call => call.round_trips);") == [1, 1]
        page.click(*node(1))
        page.click(".menu button", "Get here")
        page.find(".reached")
        page.driver.refresh()
        page.find(".reached")
        page.click(".lesson button", "Restore the rule")
        page.wait("stage.frames[0].broken === '' && !stage.param('script')")
        assert not page.all(".reached, .broken-rule")
        page.click(".segments button", "Multi-Paxos")
        page.wait("!document.querySelector('.lesson') && !stage.param('lesson')")


def test_back_returns_to_the_learners_run():
    with view(PLAYGROUND + "#lesson=log-repair&broken=yes") as page:
        page.find(".tag", "broken: raft_")
        page.click(*PUT)
        own = page.js("return stage.script;")
        for button in "Show the answer", "Reset", "Multi-Paxos":
            page.click("button", button)
            page.wait(f"stage.script !== {own!r}")
            assert len(page.all(".tag.bad")) == (button != "Multi-Paxos")
            page.driver.back()
            page.wait(f"stage.script === {own!r} && !stage.playing")
            page.find(".lesson .question")
        page.click("#side-by-side")
        page.find(".cluster:nth-child(3) .tag.bad")
        assert len(page.all(".tag.bad")) == 1


def test_the_hinted_speed_shows_the_harm_of_a_partial_partition_soon():
    with view(PLAYGROUND + "#lesson=partial-partition&broken=yes") as page:
        page.wait("stage.frames.length > 0")
        screen_ms = page.js("""
            stage.speed = Number(document.querySelector('.lesson details').textContent.match(/(\\d+)×/)[1]);
            stage.command('put 3 milk');
            let ms = 0;
            while (holds('calls state=waiting', stage.frames)) {
                const [pace, time] = [stage.pace(), stage.track.time];
                stage.track.advance(1e6);
                ms += (stage.track.time - time) / pace;
            }
            return ms;""")
        assert 1000 < screen_ms < 15000


def test_a_wrong_turn_is_named_and_a_new_cluster_forgets_the_lesson():
    for page in views(PLAYGROUND + "#lesson=stale-read&broken=yes"):
        page.find(".status", "Nodes 1 and 2 claim to lead")
        page.find(".reading", "without check-quorum")
        page.find("#key").send_keys("y")
        page.click("button", "Heal all")
        page.find(".notice", "Paused. Press")
        page.js("stage.speed = 50;")
        play_until(page, "document.querySelector('.astray').textContent")
        page.click(".lesson button", "Reset")
        page.wait("stage.frames[0].cuts.length > 0")
        assert page.js("return stage.client.getLine(1);") == "get 1 x"
        assert not page.js("return document.querySelector('.astray').textContent;")
        page.click("button", "New cluster")
        page.wait("stage.script === 'engine raft\\nnodes 3\\n'")


def test_play_shows_the_picture_and_a_paused_step_still_ends():
    for page in views(PLAYGROUND + "#lesson=figure-8"):
        page.find(".lesson")
        page.wait("'ready' in document.body.dataset")
        page.click("#play")
        assert page.js("return document.querySelector('.ring').getBoundingClientRect().bottom <= "
                       "stage.dock.getBoundingClientRect().top;")
        page.js("stage.speed = 0.001;")  # so that the step cannot end before it is paused
        page.click(".lesson button", "Show the answer")
        page.wait("stage.stopsAtEnd && stage.playing")
        page.click("#play")
        end = page.js("stage.speed = 200; stage.restMs = 0; return stage.track.end;")
        page.click("#play")
        page.wait(f"!stage.playing && stage.track.time === {end}")
