# run-tests: starts first, needs sim lesson-mutants
"""Each lesson of docs/learn/lessons says the truth about the engines, also with its rule broken.

It plays the lessons by `synod-sim frames`, without a browser. tests/pages/test_lessons.py clicks
through them.
"""

import json
import os
import re
import subprocess

from synod_sim import GREEN, RED, SIM, write
import lessons


def holds(condition, frames):
    """As `holds` of lab/play/page/lesson.js."""
    count, words = re.fullmatch(r"(?:(no|\d+) )?(.*)", condition).groups()
    things = frames
    for word in words.split():
        name, compares, values = word.partition("=")
        members = [(thing, thing[name]) for thing in things if name in thing]
        if compares:
            things = [thing for thing, member in members
                      if any(json.dumps(one).strip('"') in values.split("|")
                             for one in (member if isinstance(member, list) else [member]))]
        else:
            things = [one for _, member in members if member is not None
                      for one in (member if isinstance(member, list) else [member])]
    return bool(things) if count is None else len(things) == int(count.replace("no", "0"))


def frame_after(before, lines, engine):
    """The frame at the end of both, with the events of `lines`."""
    script = (f"engine {engine}\n" if engine else "") + before + lines
    mutant = re.search(r"^break (\w+)", script, re.M)
    program = os.path.join(os.path.dirname(SIM), "mutants", mutant[1], "synod-sim") if mutant else SIM
    result = subprocess.run([program, "frames", write("lesson.play", script)], text=True,
                            capture_output=True)
    assert result.returncode in (GREEN, RED), result.stderr
    frames = [json.loads(line) for line in result.stdout.splitlines()]
    events = [event for frame in frames[-lines.count("\n"):] for event in frame["events"]]
    return {**frames[-1], "events": events}


def falsehoods(lesson, broken):
    """What the lesson claims, and the engines do not do."""
    def conditions(part):
        return (part.get("broken", part) if broken else part)["conditions"]

    start = (lesson["break"]["script"] if broken else "") + lesson["start"]["script"]
    parts = [("the start", "", start, lesson["start"])]
    parts += [(f"step {number}", start + step["before"], step["script"], step)
              for number, step in enumerate(lesson["step"], 1)]
    if "astray" in lesson:
        parts.append(("going astray", start, lesson["astray"]["script"], lesson["astray"]))
    reached = []
    for name, before, lines, part in parts:
        frames = [frame_after(before, lines, engine) for engine in lesson.get("engines", [None])]
        always = ["no skipped", "no violation property=ASSERT"]
        always += [] if broken else ["no violation", "no harm"]
        yield from (f"after {name}: {condition}" for condition in conditions(part) + always
                    if not holds(condition, frames))
        reached.append(all(holds(condition, frames) for condition in conditions(lesson["goal"])))
        if name == "the start" and "astray" in lesson and \
                all(holds(condition, frames) for condition in conditions(lesson["astray"])):
            yield "the learner is astray at the start"
    if "astray" in lesson and reached.pop():
        yield "the wrong turn leads to the goal"
    if reached[0] or not reached[-1]:
        yield "the goal is reached at the start" if reached[0] else "the answer misses the goal"


def test_lessons_are_true():
    example = re.search(r"```\n(title:.*?)```", lessons.read("docs/learn/playground.md"), re.S)[1]
    every = lessons.lessons() + [lessons.lesson_of(write("0-example.lesson", example))]
    wrong = [f"{lesson['name']}{', broken' if broken else ''}: {text}"
             for lesson in every for broken in {False, "break" in lesson}
             for text in falsehoods(lesson, broken)]
    assert not wrong, "not true:\n" + "\n".join(wrong)


def test_the_page_lists_each_lesson_with_its_number():
    listed = re.findall(r"^\| (\d+)\. .*`#lesson=([\w-]+)`", lessons.read("docs/learn/playground.md"), re.M)
    assert listed == [(str(i), lesson["name"]) for i, lesson in enumerate(lessons.lessons(), 1)]


def test_the_page_names_the_harm_that_the_alarm_shows():
    words = {"lost": "a write is lost", "split": "two nodes apply different values", "stale": "a client reads an old value"}
    listed = dict(re.findall(r"`#lesson=([\w-]+)` \| (.+) \|", lessons.read("docs/learn/playground.md")))
    for lesson in (lesson for lesson in lessons.lessons() if "break" in lesson):
        step = lesson["step"][-1]
        start = lesson["break"]["script"] + lesson["start"]["script"]
        harm = frame_after(start + step["before"], step["script"], None)["harm"]
        assert listed[lesson["name"]] == words[harm["kind"]] if harm else listed[lesson["name"]] not in words.values(), \
            (lesson["name"], harm)
        if harm:  # The page pauses at the alarm, so that has to be the goal.
            goal = lesson["goal"].get("broken", lesson["goal"])
            assert goal["conditions"] == [f"harm kind={harm['kind']}"], lesson["name"]


def test_a_wrong_file_is_refused_with_its_line():
    good = "title: t\nstart: s\nquestion: q\nhint: h\ngoal: g\nstep: s\n    run 1ms\nanswer: a\n"
    for text, said in ((good + "\ntitel: t\n", ":10: a lesson has no part 'titel'"),
                       (good + "hint: h\n", ":9: a lesson may have only one 'hint'"),
                       (good + "    run 1ms\n", ":9: 'answer' takes no such indented line"),
                       (good + "step: s\n    ? x > 1\n", ":10: a condition must look like"),
                       (good + "broken: b\n", ":9: 'break' must come before"),
                       (good.replace("goal: g\n", ""), "the part 'goal' is missing")):
        try:
            lessons.lesson_of(write("1-wrong.lesson", text))
        except lessons.Mistake as mistake:
            assert said in str(mistake), mistake
        else:
            assert False, said
