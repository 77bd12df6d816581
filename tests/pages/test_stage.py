"""Each control of the playground does what it says, with a mouse and with a finger."""
import pytest

from browser import PLAYGROUND, Keys, view, views
import json
import os
import re
import urllib.parse

from selenium.webdriver.support.select import Select
from synod_sim import write

pytestmark = pytest.mark.needs(PLAYGROUND)

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..")
LED = "engine raft\nnodes 3\ntimers off\ntimeout 1\nrun until leader 1\nrun until quiet\n"

# Seeded moves through time and acts, on the track alone. Gives the first script whose fresh run
# differs from what the track shows, or null.
WANDER = """
    const [engines, moves] = arguments;
    const acts = ['put leader 1', 'get 2', 'crash leader', 'restart down', 'isolate 1', 'heal',
        'hold 2', 'release 2', 'drop 1>2', 'timeout 3', 'run 90ms',
        ...engines.length === 1 ? ['step 3', 'run until quiet'] : []];
    const state = ({frames}) => JSON.stringify(frames.map(f => ({...f, events: 0, skipped: 0})));
    let seed = 1;
    const below = count => (seed = seed * 48271 % 2147483647) % count;
    return (async () => {
        const track = await LiveTrack.open('nodes 3', engines);
        for (let i = 0; i < moves; i++) {
            const act = [acts[below(acts.length)]];
            [() => track.extend(act), () => track.extend(act), () => track.queue(act),
                () => track.step(), () => track.advance(below(9000)),
                () => track.atStart || track.back(),
                () => track.seek(Math.max(0, track.end - below(50000)))][below(7)]();
            if (state(track) !== state(await LiveTrack.open(track.script, engines))) {
                return track.script;
            }
        }
        return null;
    })();"""


def shared(script, **more):
    return f"{PLAYGROUND}#{urllib.parse.urlencode({'script': script, **more})}"


def opened(script, **more):
    for page in views(shared(script, **more)):
        page.wait("'ready' in document.body.dataset")
        yield page


def frame(page):
    return page.js("return stage.frames[0];")


def lines(page):
    return page.js("return stage.script;").splitlines()


def choose(page, selector, text):
    Select(page.find(selector)).select_by_visible_text(text)


def act(page, node, words):
    page.click(f".node[data-node='{node}'] .face")
    page.click(".menu button", words)


def answered(page):
    page.js("stage.command('run until answered\\nrun until quiet');")


def slots(page, node):
    """Value and look of each slot that is drawn for this node."""
    return page.js(f"""return [...document.querySelectorAll('.log-row[data-node="{node}"] .slot')]
        .map(slot => slot.firstChild.textContent + slot.className.slice(4));""")


def test_an_engine_of_ones_own_runs():
    for page in opened("engine template\nnodes 3\nput 1 x 7\n"):
        answered(page)
        page.find("button[value=template][aria-pressed=true]")
        assert "applied" in slots(page, 3)[0], slots(page, 3)


def test_a_node_crashes_restarts_and_loses_its_links():
    for page in opened(LED):
        assert page.text(".node[data-node='1']").split() == ["1leaderterm", "1"]
        act(page, 2, "Crash")
        page.find(".node[data-node='2'][data-role=down]")
        act(page, 2, "Restart")
        page.find(".node[data-node='2'][data-role=follower]")
        act(page, 3, "Isolate")
        assert len(page.all(".wire[data-cut]")) == 2
        act(page, 3, "1")
        assert frame(page)["cuts"] == [[2, 3]]
        act(page, 3, "Reconnect")
        page.click(".wire[data-link='1-2']")
        page.click(".menu button", "Cut")
        page.find(".wire[data-link='1-2'][data-cut]")
        page.click(".wire[data-link='1-2']")
        page.click(".menu button", "Heal")
        act(page, 1, "3")
        assert frame(page)["cuts"] == [[1, 3]]
        page.click("button", "Crash the leader")
        assert "There is no leader" in page.text(".status")
        act(page, 2, "Time out now")
        page.find(".node[data-node='2'][data-role=pre-candidate]")
        page.click("button", "Heal all")
        now = frame(page)
        assert now["cuts"] == [] and all(node["up"] for node in now["nodes"]) and now["timers"]
        assert now["nodes"][1]["role"] == "precandidate", "a node that runs is left alone"


def test_a_put_goes_through_slots_disks_and_counts():
    for page in opened(LED):
        before = frame(page)["counts"]
        act(page, 3, "Hold its disk")
        page.click(".caller button", "Put")
        assert slots(page, 1) == ["no-op applied", "x=1 accepted volatile"]
        assert "Not yet on disk: entry 2" in page.text(".log-row[data-node='1']")
        assert "waits" in page.text(".calls")
        answered(page)
        if page.phone:
            result = page.find(".caller + .result", "put x=1 → ok after 24")
            assert 0 < page.js("return arguments[0].getBoundingClientRect().top;", result) < 700
        assert [slots(page, node)[1] for node in (2, 3)] == ["x=1 applied", "x=1 applied volatile"]
        assert int(page.text("[data-count=writes] dd")) == before["writes"] + 2
        assert int(page.text("[data-count=round_trips] dd")) == before["round_trips"] + 1
        assert int(page.text("[data-count=messages] dd")) > before["messages"]
        assert page.text("[data-count=leaderless] dd").endswith("ms")
        act(page, 3, "Release its disk")
        act(page, 2, "Put here")
        answered(page)
        assert "term 1, voted for 1, entries 1–3" in page.text(".log-row[data-node='3']")
        choose(page, "#at", "at node 3")
        page.click(".caller button", "Get")
        act(page, 2, "Get here")
        answered(page)
        assert re.findall(r"get x at node (\d) → (\d)", page.text(".calls")) == [("2", "2"),
                                                                                  ("3", "2")]
        choose(page, "#switch", "Multi-Paxos")
        answered(page)
        assert page.text(".cluster h2") == "Multi-Paxos"


def test_a_message_is_explained_delivered_or_dropped():
    for page in opened(LED + "put 1 7\nrun 5ms\n"):
        to = {m["to"]: m["id"] for m in frame(page)["messages"] if m["type"] == "append"}
        assert page.text(f"[data-message='{to[2]}']") == "AppendEntries"
        page.click(f"[data-message='{to[2]}'] .dart")
        assert "Add these entries" in page.text(".menu") and "x=7" in page.text(".menu")
        page.click(".menu button", "Deliver now")
        page.click(f"[data-message='{to[3]}'] .dart")
        page.click(".menu button", "Drop")
        assert [slots(page, node)[1] for node in (2, 3)] == ["x=7 accepted volatile", " empty"]
        assert not page.all(".message:not([data-idle])")


def test_time_goes_forth_and_back_and_an_act_in_the_past_branches():
    for page in opened(LED + "put 1 7\n"):
        seen = [frame(page)]
        for _ in range(3):
            page.click("#step")
            seen.append(frame(page))
        assert [b["time"] - a["time"] for a, b in zip(seen, seen[1:])] == [4000, 6000, 4000]
        for earlier in reversed(seen[:-1]):
            page.click("#back")
            assert {**frame(page), "events": []} == {**earlier, "events": []}
        page.click("#back")
        assert frame(page)["calls"] == []
        page.click("#time")  # its middle
        middle = frame(page)["time"]
        assert abs(middle / seen[-1]["time"] - 0.5) < 0.05
        page.click(".marks [data-kind=call]")
        assert lines(page)[-1] == "put 1 7"
        page.click("#time")
        act(page, 3, "Crash")
        assert "put 1 7" not in lines(page) and page.js("return stage.track.end;") == middle
        choose(page, "#speed", "16×")
        page.click("#play")
        page.wait(f"stage.speed === 16 && stage.frames[0].time > {middle + 100000}")
        page.click("#play")
        paused = frame(page)["time"]
        page.settle()
        assert frame(page)["time"] == paused


def test_each_moment_is_what_its_script_gives():
    with view(shared(LED)) as page:
        for engines in (["raft"], ["paxos", "multipaxos"]):
            differs = page.js(WANDER, engines, 120)
            assert differs is None, differs


def colours(page, node):
    return page.js(f"""return [...document.querySelectorAll('.log-row[data-node="{node}"] .slot')]
        .map(slot => getComputedStyle(slot).borderColor);""")


def test_raft_colours_entries_by_term_and_paxos_by_value():
    puts = "put leader red\nrun until quiet\nput leader blue\nrun until quiet\n"
    script = LED + puts + "crash 1\nrun 20ms\ntimeout 2\nrun until leader 2\n" + puts
    with view(shared("set check_quorum off\n" + script)) as page:
        page.find(".slot", "term 2")
        seen = colours(page, 2)
        assert seen == 3 * seen[:1] + 3 * seen[-1:] and seen[0] != seen[-1], seen
    with view(shared("engine paxos\n" + 2 * puts)) as page:
        page.find(".slot.applied")
        seen = colours(page, 2)
        assert seen == 2 * seen[:2] and seen[0] != seen[1], seen


def test_raft_is_told_in_the_words_of_its_paper():
    with view(shared(LED + "hold 1>3 AppendEntries\nput 1 7\nrun until quiet\n")) as page:
        page.find(".log-row[data-node='2']", "nextIndex 3, matchIndex 2")
        assert "commitIndex 2" in page.text(".log-row[data-node='2']")
        assert "commitIndex 1" in page.text(".log-row[data-node='3']")
        assert "matchIndex 1" in page.text(".log-row[data-node='3']")
        told = page.text(".cluster")
        for words in ("RequestVote (term 1, lastLogIndex 0, lastLogTerm 0)", "becomes a candidate",
                      "AppendEntries 2 (prevLogIndex 1, prevLogTerm 1): x=7", "committed",
                      "advances its commitIndex to 2", "applies entry 2"):
            assert words in told, (words, told)
        assert not re.findall(r"slot|chosen|accepted|ballot|vote_request|append_reply", told), told


def test_a_node_shows_its_vote_until_it_knows_the_leader():
    with view(shared("nodes 3\ntimers off\ntimeout 2\nrun until sent 3>2 vote\n")) as page:
        page.find(".node[data-node='3']", "voted for 2")
        page.find(".message", "vote granted")
        answered(page)
        assert "voted" not in page.text(".ring")


def test_heartbeats_can_be_hidden():
    for page in opened(LED + "run until sent 1>2 heartbeat\n"):
        assert page.all(".message[data-idle]")
        page.click("#heartbeats")
        assert not page.all(".message")


def test_engines_stand_side_by_side_under_the_same_faults():
    def titles(page, *wanted):
        page.wait("[...document.querySelectorAll('.cluster h2')].map(h => h.textContent).join() "
                  f"=== {json.dumps(','.join(wanted))}")

    for page in opened("engine raft\nnodes 3\nrun 1s\nput 2 7\nrun 1s\n"):
        page.click(".segments button", "Basic Paxos")
        titles(page, "Basic Paxos")
        assert slots(page, 3) == ["x=7 applied"]
        page.click("#side-by-side")
        titles(page, "Basic Paxos", "Multi-Paxos", "Raft")
        act(page, 2, "Crash")
        page.click(".caller button", "Put")
        page.click("#step")
        assert len(page.all(".node[data-node='2'][data-role=down]")) == 3
        assert len(set(page.js("return stage.frames.map(f => f.time);"))) == 1
        page.check()
        page.click(".segments button", "Multi-Paxos")
        titles(page, "Basic Paxos", "Raft")
        for count, words in ((1, "1 node"), (7, "7 nodes")):
            choose(page, "#nodes", words)
            page.wait(f"document.querySelectorAll('.node').length === {2 * count}")
        page.click("#step")
        page.check()
        page.click("button", "New cluster")
        page.wait("stage.track.end === 0")


def test_the_script_is_edited_and_the_address_shares_it():
    for page in opened(LED, engines="multipaxos raft"):
        page.click(".tools button", "Script")
        editor = page.find(".editor textarea")
        editor.send_keys("crash 9")
        page.click(".editor button", "Run")
        page.find(".outcome.bad", "Line 7")
        page.press("crash 3")  # the wrong line is selected
        page.click(".editor button", "Copy link")
        page.find(".outcome:not(.bad)", "Copied")
        page.click(".editor button", "Run")
        page.find(".node[data-node='3'][data-role=down]")
        page.click(".tools button", "Script")
        page.click(".editor button", "Close")
        page.click(".caller button", "Put")
        state = "return stage.frames.map(frame => ({...frame, events: []}));"
        before = page.js(state)
        page.driver.refresh()
        page.wait("'ready' in document.body.dataset")
        assert len(before) == 2 and page.js(state) == before


def reopened(page):
    page.driver.refresh()
    page.wait("'ready' in document.body.dataset")


def test_the_rest_of_a_rewound_run_outlasts_a_reload_and_another_engine():
    with view(shared("nodes 3\nrun 1s\nput 2 7\nrun 1s\n")) as page:
        page.wait("'ready' in document.body.dataset")
        page.js("stage.seek(300000);")
        page.wait("stage.param('at')")
        reopened(page)
        assert page.js("return [stage.track.time, stage.track.end];") == [300000, 2000000]
        page.click(".segments button", "Basic Paxos")
        page.find(".cluster h2", "Basic Paxos")
        assert page.js("return [stage.track.time, stage.track.end];") == [300000, 2000000]
        page.find(".marks [data-kind=call]")


def test_back_undoes_whatever_replaces_the_run():
    def edit():
        page.click(".tools button", "Script")
        page.js("document.querySelector('textarea').select();")
        page.press("nodes 2")
        page.click(".editor button", "Run")

    def lesson():
        page.click("nav button", "New here?")
        page.click("button", "Start with lesson 1")

    with view(shared(LED)) as page:
        page.click(".caller button", "Put")
        for replace in (lambda: choose(page, "#nodes", "5 nodes"), lambda: page.click("button", "New cluster"), edit, lesson):
            replace()
            page.wait("stage.frames[0].calls.length === 0")
            page.driver.back()
            page.wait("stage.frames[0].calls.length === 1 && stage.frames[0].nodes.length === 3")
        assert not page.all(".lesson")


def test_back_undoes_a_click_in_the_past():
    with view(shared(LED + "put 1 a\nrun 50ms\nisolate 3\nput 1 b\nrun 50ms\n")) as page:
        page.wait("'ready' in document.body.dataset")
        whole = page.js("stage.seek(5000); return stage.track.wholeScript;")
        page.click(".caller button", "Get")
        assert "isolate 3" not in page.js("return stage.track.wholeScript;")
        page.driver.back()
        page.wait(f"stage.track.wholeScript === {whole!r} && stage.track.time === 5000")


def test_a_run_ends_after_ten_minutes_and_says_so():
    with view(shared("nodes 1\nrun 599990ms\n")) as page:
        page.click("#play")
        page.find(".notice", "A run ends after 10 minutes")
        page.wait("!stage.playing && stage.frames[0].time === 600e6")


def test_the_form_takes_the_words_that_a_script_takes():
    with view(shared(LED)) as page:
        page.find("#key").send_keys(".y_z")
        page.find("#value").send_keys("-val")
        page.click(".caller button", "Put")
        assert lines(page)[-1] == "put leader x.y_z 1-val"


def test_a_broken_rule_of_another_engine_is_named():
    for more, is_named in ("", True), ("switch raft\nrun 1s\n", False):
        with view(shared(f"engine paxos\nbreak raft_vote_twice\n{more}")) as page:
            page.wait("'ready' in document.body.dataset")
            assert ("does not run here" in page.js("return stage.notice.textContent;")) == is_named


def test_the_events_are_one_stop_for_tab():
    with view(shared(LED + "put 1 7\nrun 50ms\n")) as page:
        page.js("arguments[0].focus();", page.find(".logs"))
        page.press(Keys.TAB)
        first = page.find(".told:focus")
        page.press(Keys.ARROW_UP, Keys.ENTER)
        assert page.find(".told:focus[aria-current]") != first
        page.press(Keys.ARROW_UP, Keys.TAB)
        assert not page.all(".story :focus")


def test_side_by_side_says_why_it_ignores_the_engine_line():
    with view(shared(LED, engines="paxos raft")) as page:
        page.click(".tools button", "Script")
        page.js("document.querySelector('textarea').select();")
        page.press("engine paxos\nengine multipaxos")
        page.click(".editor button", "Run")
        page.find(".notice", "“engine multipaxos” has no effect while “Side by side” is on")
        assert page.js("return stage.track.engines;") == ["paxos", "raft"]


def test_settings_that_do_not_fit_together_are_refused_and_the_run_stays():
    with view(shared(LED)) as page:
        page.click(".tools button", "Script")
        page.js("document.querySelector('textarea').select();")
        page.press("nodes 3\nset election 30ms\nrun 1s")
        page.click(".editor button", "Run")
        page.find(".outcome.bad", "Line 3: the heartbeat interval must be shorter")
        assert lines(page) == LED.splitlines()


def test_an_edit_outlasts_the_dialog_and_is_in_the_link():
    with view(shared(LED)) as page:
        page.click(".tools button", "Script")
        page.find(".editor textarea").send_keys("crash 3", Keys.ESCAPE)
        page.click(".tools button", "Script")
        page.find(".outcome", "your edit")
        page.js("navigator.clipboard.writeText = async text => window.copied = text;")
        page.click(".editor button", "Copy link")
        assert "crash+3" in page.wait("window.copied")
        page.find(".editor textarea").send_keys("crash 2")
        page.click(".editor button", "Discard the edit")
        assert page.find(".editor textarea").get_property("value") == LED + "crash 3\n"


def test_the_address_follows_a_run_that_plays():
    with view(shared(LED)) as page:
        page.click("#play")
        page.wait("stage.playing && /run \\d+[um]s\\n$/.test(stage.param('script'))")
        assert page.js("dispatchEvent(new Event('blur')); return stage.param('script') === stage.script;")


def test_skipped_lines_are_named():
    with view(shared(LED + "drop m999\nrun 1ms\ndeliver m998\n")) as page:
        page.find(".notice", "drop m999")
        assert "deliver m998" in page.text(".notice") and "run" not in page.text(".notice")


def test_keys_switch_the_engine_only_when_it_is_confirmed():
    with view(shared(LED)) as page:
        page.js("arguments[0].focus();", page.find("#switch"))
        page.press(*3 * [Keys.ARROW_DOWN], Keys.ARROW_UP)
        assert lines(page) == LED.splitlines()
        page.press(Keys.ENTER)
        assert lines(page) == [*LED.splitlines(), "switch multipaxos"]


def test_the_menu_and_the_get_button_refuse_what_the_form_refuses():
    with view(shared(LED)) as page:
        page.find("#value").send_keys("#")
        act(page, 2, "Put here")
        page.find("#value:focus:invalid")
        page.find("#key").send_keys("#")
        act(page, 2, "Get here")
        page.click(".caller button", "Get")
        assert frame(page)["calls"] == []


def test_a_wrong_engine_or_rule_is_told_its_cause():
    for script, more, cause in (("engine\n", {}, "like this: engine raft"),
                                ("set heartbeat 500ms\n", {}, "Line 1: the heartbeat interval"),
                                ("break raft_vote_twise\n", {}, "try raft_vote_twice"),
                                ("break raft_other\n", {}, "run: synod-sim break raft_other"),
                                ("nodes 3\n", {"engines": "paxos raf"}, 'of the URL, "raf" is not an engine'),
                                ("engine rafft\n", {"engines": "paxos raft"}, '"rafft" is not an engine')):
        with view(shared(script, **more)) as page:
            page.find(".outcome.bad", cause)


def test_a_probe_does_not_pass_for_an_accept():
    with view(PLAYGROUND + "#lesson=duel") as page:
        page.find(".lesson")
        page.wait("stage.track?.engines[0] === 'paxos'")
        page.js("stage.command('run 20s');")
        names = page.js("return stage.frames[0].messages.filter(m => m.held).map(messageLabel);")
        assert names.count("accept") == 1 and set(names) == {"accept", "probe"}, names
        assert "no value" in page.js("return messageKind(stage.frames[0].messages.findLast(m => m.held)).meaning;")


def test_a_wrong_address_opens_the_editor():
    with view(shared("nodes 3\n<b>fly</b>\n")) as page:
        page.find(".outcome.bad", "Line 2")


def test_the_keyboard_does_what_the_pointer_does():
    with view(shared(LED + "put 1 7\n")) as page:
        page.wait("'ready' in document.body.dataset")
        start = frame(page)["time"]
        page.press(Keys.ARROW_RIGHT, Keys.ARROW_RIGHT, Keys.ARROW_LEFT)
        assert frame(page)["time"] == start + 4000
        page.js("document.querySelector('.face').focus();")
        page.press(Keys.TAB, Keys.ENTER, Keys.TAB, Keys.ENTER)
        assert lines(page)[-1] == "crash 2"
        page.press(Keys.TAB, Keys.TAB, Keys.ENTER)
        page.find(".menu", "AppendEntries")
        page.press(Keys.ESCAPE)
        page.js("document.activeElement.blur();")
        page.press(" ")
        page.wait(f"stage.frames[0].time > {start + 4000}")
        page.click(".node[data-node='1'] .face")
        held = frame(page)["time"]
        page.settle()
        assert frame(page)["time"] == held, "time stands still under an open menu"


def test_space_plays_after_a_click():
    with view(shared(LED)) as page:
        for clicks in ([(".caller button", "Put")], [(".face", "2"), (".menu button", "Crash")]):
            for click in clicks:
                page.click(*click)
            page.press(" ")
            assert page.js("return stage.playing && !stage.menu.isOpen;")
            page.press(" ")
        assert len(frame(page)["calls"]) == 1


def test_an_old_browser_gets_a_sentence():
    with view(shared(LED)) as page:
        old = page.devtools("Page.addScriptToEvaluateOnNewDocument",
                            source="delete HTMLElement.prototype.showPopover;")
        page.driver.refresh()
        page.devtools("Page.removeScriptToEvaluateOnNewDocument", **old)
        page.find("[role=alert]", "too old")


def test_a_run_that_the_page_holds_plays_from_its_start():
    data = f'<script type="text/plain" id="script">break raft_vote_before_write\n{LED}</script>'
    with open(PLAYGROUND) as plain:
        held = write("held.html", plain.read().replace("</noscript>", "</noscript>" + data, 1))
    for page in views(held):
        page.find(".film-caption", "A vote is durable")
        end = page.wait("stage.track?.end")
        page.js("stage.speed = 0.001;")  # so that the run cannot end before it is seen to play
        page.click("button", "Watch it from the start")
        page.wait(f"stage.playing && stage.track.time < {end}")
        page.js("stage.speed = 200; stage.restMs = 0;")
        page.wait(f"!stage.playing && stage.track.time === {end}")


def test_an_event_shows_its_rule_and_the_true_line_of_source():
    for page in opened(LED):
        for event, rule, paper in (("votes for node 1", "R1", "Raft paper, section 5.2"),
                                   ("appends entry 1", "R2", "Raft paper, section 5.3")):
            page.click("button.told", event)
            assert page.text(".says").startswith(rule) and page.text(".cite cite") == paper
            file, line = page.text(".cite code").split(":")
            with open(os.path.join(ROOT, file)) as source:
                text = source.readlines()[int(line) - 1]
            assert text.strip() == page.text(".source mark").strip()


def test_each_message_of_the_server_has_words():
    with open(os.path.join(ROOT, "consensus/message.h")) as header:
        types = re.findall(r'X\(\d+, \w+, "(\w+)"\)', header.read())
    with view(shared(LED)) as page:
        assert set(page.js("return Object.keys(MESSAGE_WORDS);")) == set(types)


def test_a_violation_stops_time_and_is_shown():
    script = "break raft_vote_before_write\nnodes 3\ntimers off\ntimeout 1\n"
    for page in opened(script):
        assert "violated" not in page.text(".cluster")
        choose(page, "#speed", "16×")
        page.click("#play")
        page.find(".alarm", "R6 is violated")
        page.wait("!stage.playing")
        page.find(".notice", "to continue")
        page.find(".marks [data-kind=violation]")
        page.click("#back")
        assert page.js("return document.querySelector('.alarm').textContent;") == ""


def test_only_elements_with_a_role_have_a_label():
    """ARIA prohibits a name on a generic element, and screen readers ignore it."""
    for page in opened(LED):
        page.find(".chip")
        assert not page.all(":is(span, div, pre, p, g)[aria-label]:not([role])")
