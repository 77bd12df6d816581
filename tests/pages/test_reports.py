"""The pages of compare, figures, show and bench draw their JSON, fit their column, and give files to cite."""

import csv
import functools
import json
import re
import subprocess
import xml.etree.ElementTree
from pathlib import Path

from browser import DESK, PHONE, Keys, view, views
from synod_cluster import ROOT, Cluster, wait_for
from synod_sim import GREEN, RED, expect, path, sim, write
from bench_report import Report
from verifier import across_lost_disk

SHORT = "scenario 2\nnodes 3\nlength 5s\noption election 300ms\noption heartbeat 30ms\nclients 4 rate 50 timeout 1s\n"
FAULTS = {"cut": "at 2s isolate leader for 1s\n",
          "crash": "at 2s power-loss leader\n", "pause": "at 2s pause leader for 1s\n",
          "jump": "at 2s clock 2 jump 1ms\n"}
ENGINES = ["paxos", "multipaxos", "raft"]
TITLES = ["Basic Paxos", "Multi-Paxos", "Raft"]

# What is wrong with any page: headings, ids, links, classes, raw backticks, and what leaves its column.
FLAWS = """
    const all = selector => [...document.querySelectorAll(selector)];
    const style = document.querySelector('style').textContent;
    const levels = all('h1, h2, h3').map(h => +h.tagName[1]);
    const out = (e, column) => {
        const [a, b] = [e, column].map(x => x.getBoundingClientRect());
        return a.width > 0 && (a.left < b.left - 1 || a.right > b.right + 1);
    };
    return [
        ...levels.filter((level, i) => level > (levels[i - 1] ?? 0) + 1 || (level === 1) !== (i === 0)),
        ...[...all('[id]').filter(e => document.getElementById(e.id) !== e),
            ...all('a').filter(a => !document.getElementById(a.getAttribute('href').slice(1))),
            ...all('[class]').filter(e => [...e.classList].some(c => !new RegExp(`\\\\.${c}\\\\b`).test(style))),
            ...all('p, figcaption, th, td, summary').filter(e => e.textContent.includes('`')),
            ...all('th, td, text').filter(e => out(e, e.closest('figure'))),
        ].map(e => e.outerHTML.slice(0, 200))];"""

# For each chart that is open: its data, and what the SVG has, measured along the axes.
CHARTS = """return [...document.querySelectorAll('figure.chart')].map(figure => {
    const svg = figure.querySelector('svg'), {x, y} = svg.chart.scales;
    const corners = e => e.getAttribute('d').match(/-?[\\d.]+ -?[\\d.]+/g).map(pair => pair.split(' ').map(Number));
    const bars = figure.data.kind === 'bars';
    return {part: figure.data, texts: [...svg.querySelectorAll('text')].map(e => e.textContent),
        series: figure.data.series.map(s => ({
            drawn: [...svg.querySelectorAll(bars ? '[fill-opacity="1"]' : '[stroke-width="2"]')]
                .filter(e => e.getAttribute('style').includes(`--c${s.colour})`)).flatMap(corners),
            due: s.points.filter(p => p[1] !== null && !(figure.data.y.log && p[1] <= 0)).map(p =>
                bars ? [x.getPixelForValue(p[1])] : [x.getPixelForValue(p[0]), y.getPixelForValue(p[1])])}))};
});"""

TABLES = """return [...document.querySelectorAll('figure.table')].map(figure =>
    [...figure.querySelectorAll('tbody tr')]
        .map(row => [...row.cells].map(cell => cell.textContent.replaceAll('\\u00a0', ' '))));"""

# Where the first table and the first chart end, in heights of the screen.
TABLE_END = "return document.querySelector('figure.table').getBoundingClientRect().bottom / innerHeight;"
CHART_END = "return document.querySelector('.chart svg').getBoundingClientRect().bottom / innerHeight;"


def load(name):
    return json.loads(Path(path(name + ".json")).read_text(encoding="utf-8"))


@functools.cache
def compared():
    # One script must have no down-time at all. With several clients, a duel of Basic Paxos can cause a little.
    alone = SHORT.replace("clients 4", "clients 1")
    files = [write(name + ".fault", (alone if name == "jump" else SHORT) + fault) for name, fault in FAULTS.items()]
    expect(sim("compare", *files, "--trials", 2, "-o", path("compare")), GREEN)
    return load("compare")


def check(page, data):
    """Each point of each chart is in its picture, and the page can be cited. Gives the charts."""
    assert not (flaws := page.js(FLAWS)), (page.width, flaws[:5])
    charts = page.js(CHARTS)
    for chart in charts:
        for given, series in zip(chart["part"]["series"], chart["series"]):
            assert any(text.startswith(given["name"]) for text in chart["texts"]), (given["name"], chart["texts"])
            for due in series["due"] if len(series["due"]) > 1 else ():
                assert any(all(abs(a - b) < 0.2 for a, b in zip(due, at)) for at in series["drawn"]), (chart["part"], due)
    cite = page.text("#cite")
    for fact in data["command"], data["seeds"], data["commit"].removesuffix("-dirty"), *data["program"].split():
        assert fact in cite, (fact, cite)
    page.check()
    return [chart["part"] for chart in charts]


def check_parts(page, data, parts):
    """The page has these tables and charts, as the JSON has them."""
    drawn = [{key: value for key, value in chart.items() if key != "file"} for chart in check(page, data)]
    assert drawn == [part for part in parts if "series" in part] and drawn
    assert page.js(TABLES) == [[[cell["text"] for cell in row] for row in part["rows"]] for part in parts if "rows" in part]


def saved(page, name):
    """Clicks the button of a file, and gives the file."""
    folder = Path(path(f"saved-{page.width}"))
    page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(folder))
    page.click(f'button[title="Save {name}"]')
    wait_for(lambda: (folder / name).exists() and (folder / name).stat().st_size, name)
    return (folder / name).read_text(encoding="utf-8")


def test_compare_opens_with_which_engine_wins():
    data = compared()
    down = {s["name"]: [c["measures"]["down_us"]["median"] for c in s["engines"]] for s in data["scripts"]}
    longest = {s["name"]: max(c["measures"]["down_us"]["max"] for c in s["engines"]) for s in data["scripts"]}
    crashes = sorted(["crash", "pause"], key=lambda name: -longest[name])
    for page in views(path("compare.html")):
        assert page.js("return [...document.querySelectorAll('main li, figure')].map(e => e.className);") \
            == ["", "", "", "table", "chart", "table", "table", "chart", "table"]
        assert page.text("figcaption span") == data["answer"]["summary"]["title"]
        tables = [data["answer"][name] for name in ("summary", "leads", "tails")]
        assert "too few trials" not in page.text() and "at least 6 trials" in page.text("#differences")
        assert page.phone or page.js(CHART_END) <= 1
        assert page.js(TABLES)[:3] == [[[cell["text"] for cell in row] for row in t["rows"]] for t in tables]
        assert "no read showed a lost write" in page.text("main li")
        assert page.text(".badge") == "24 of 24 runs as expected"
        _, chart = check(page, data)
        assert chart["groups"] == [*crashes, "cut", "jump"], chart
        assert chart["headings"] == [[0, "Crashes"], [2, "Network"], [3, "Clocks"]], chart
        rows = list(csv.reader(saved(page, "down-time-median-downtime-by-fault.csv").splitlines()))
        assert [(engine, name, float(us)) for engine, name, us, _, _ in rows[1:]] \
            == [(engine, name, down[name][e]) for e, engine in enumerate(TITLES) for name in chart["groups"]], rows
        assert all(float(low) <= float(us) <= float(high) for _, _, us, low, high in rows[1:]), rows
        assert json.loads(saved(page, "synod.json")) == data
        row = next(csv.DictReader(page.js("return tableCsv(arguments[0]);", tables[0]).splitlines()))
        assert abs(float(row["longest pause, ms Raft (value)"]) - float(row["longest pause, ms Raft"])) <= 0.5, row


def test_the_wait_for_the_timeout_is_that_of_the_timeline():
    [crash] = (s for s in compared()["scripts"] if s["name"] == "crash")
    for run in (cell["typical"] for cell in crash["engines"][1:]):
        began = float(re.findall(r"election began at ([\d.]+)s", str(run["timeline"]))[-1])
        assert abs(2 + run["timeout_wait_us"] / 1e6 - began) < 0.001, run


def test_of_two_cuts_the_wait_is_that_of_the_longest_pause_and_notes_have_code():
    cuts = "# The leader is cut off by `isolate`.\n" + SHORT + "at 1500ms isolate leader for 1s\nat 3s isolate leader for 1s\n"
    expect(sim("compare", write("cuts.fault", cuts), "-e", "raft", "--trials", 1, "-o", path("cuts")), GREEN)
    timeline = load("cuts")["scripts"][0]["engines"][0]["typical"]["timeline"]
    _, ends = max((int(pause[1]), at) for at, text in timeline if (pause := re.match(r"a gap of (\d+)ms", text)))
    began = float(re.findall(r"election began at ([\d.]+)s", str([line for line in timeline if line[0] <= ends]))[-1])
    with view(path("cuts.html")) as page:
        said = page.find("p", "in the longest pause").text
        assert abs((3 if began > 3 else 1.5) + int(re.search(r"after (\d+)\sms", said)[1]) / 1000 - began) < 0.002
        page.find("p code", "isolate")
        check(page, load("cuts"))


def test_a_baseline_is_explained_at_the_top_and_charts_say_when_they_lack_it():
    command = "compare", "crash-and-partition", "-e", "raft", "--trials", 2
    expect(sim(*command, "-o", path("before")), GREEN)
    expect(sim(*command, "--baseline", path("before.json"), "-o", path("after")), GREEN)
    with view(path("after.html")) as page:
        assert "The baseline is raft in" in page.text("header") and "baseline is raft" not in page.text("main")
        page.click("summary", "Distributions")
        page.find("figcaption", "Longest gap")
        charts = check(page, load("after"))
        assert len(charts) == 5
        for chart in charts:
            is_drawn = any(series["name"] == "baseline" for series in chart["series"])
            assert is_drawn != chart["about"].endswith("The baseline is not drawn."), chart["title"]


def test_a_first_commit_does_not_pass_for_the_recovery_of_a_run_that_stalled():
    data = json.loads(json.dumps(compared()))
    measures = data["scripts"][0]["engines"][0]["measures"]
    about = "const [data] = arguments; return measuresTable(data, data.scripts[0]).about;"
    data["scripts"][0]["engines"][1:] = []
    with view(path("compare.html")) as page:
        for times, is_told in (1, False), (3, True):
            measures["gap_us"]["max"] = times * measures["pause_us"]["max"]
            assert ("did not recover that soon" in page.js(about, data)) == is_told


def test_a_baseline_that_missed_an_expectation_gives_its_script_no_badge():
    data = json.loads(json.dumps(compared()))
    data["scripts"] = [data["scripts"][0]] * 2
    badge = "return scriptsSection(arguments[0]).parts[0].badge;"
    with view(path("compare.html")) as page:
        for engine in "raft", "baseline":
            data["scripts"][0]["engines"][0].update(engine=engine, as_expected=False)
            assert bool(page.js(badge, data)) == (engine == "raft")


def test_a_phone_keeps_groups_of_cells_together_and_any_fragment_opens_the_report():
    columns = compared()["answer"]["summary"]["columns"]
    with view(path("compare.html#5%"), PHONE) as page:
        page.find("figure.table")
        per_line = page.js("""const tops = [...document.querySelector('tbody tr').querySelectorAll('td:not(.key)')]
            .map(cell => cell.offsetTop);
            return [...new Set(tops)].map(top => tops.filter(other => other === top).length);""")
        assert per_line == [len(ENGINES)] * len({column["group"] for column in columns if "group" in column})


def test_compare_opens_with_the_picture_and_keeps_formulas_out_of_csv():
    loads = "busy-writers-1", "busy-writers-4", "busy-writers-16", "busy-writers"
    expect(sim("compare", "crash-and-partition", *loads, "-e", "raft", "--trials", 1, "-o", path("picture")), GREEN)
    with view(path("picture.html")) as page:
        picture, curve = check(page, load("picture"))[:2]
        assert picture["marks"] == [[4e6, 6e6, "Leader is killed"], [8e6, 11e6, "Leader is cut off"],
                                    [11e6, 11e6, "Waiting calls finish"]], picture
        assert curve["series"][0]["points"] \
            == [[at["throughput"], at["put_p50_us"]] for at in load("picture")["answer"]["loads"]["raft"]], curve
        assert [at["clients"] for at in load("picture")["answer"]["loads"]["raft"]] == [1, 4, 16, 64]
        rates = dict(picture["series"][0]["points"])
        assert rates[8_250_000] == 0 and 100 < rates[3_050_000] < 400, rates
        assert page.js("return tableCsv({columns: [{title: '=a'}], rows: [[{text: '-1+1', value: -2}]]});") \
            == "'=a,'=a (value)\r\n'-1+1,-2\r\n"


def test_the_standard_comparison_opens_with_its_verdict():
    expect(sim("compare", "--situations", "-e", "raft", "--trials", 1, "-o", path("standard")), GREEN)
    data = load("standard")
    for page in views(path("standard.html")):
        assert page.js("return document.querySelector('main').firstChild.className;") == "sentences"
        assert page.text("main li") == data["answer"]["advice"].split(". ")[0] + "."
        tables = [data["answer"][name] for name in ("summary", "costs", "tails")]
        assert page.js(TABLES)[:3] == [[[cell["text"] for cell in row] for row in t["rows"]] for t in tables]
        assert page.phone or page.js(TABLE_END) <= 1
        assert check(page, data)[0]["marks"] == [[2e6, 5e6, "Leader is cut off"]]
        page.click("summary", "Leader cut off")
        said = page.find("details[open] p", "wait for their election timeout").text
        assert 450 <= int(re.search(r"after (\d+)\sms on Raft", said)[1]) <= 1000, said
        page.find("details[open] figure", "at a node that can reach a majority")
    waited = [s["title"] for s in data["scripts"] if s["engines"][0]["typical"]["timeout_wait_us"]]
    assert waited == ["Leader cut off", "2 of 5 cut off"]


def test_a_series_opens_with_plots_of_the_numbers_in_its_table():
    lines = "length 3s warm-up 2s\nclients 1\nmix put 1\nnetwork delay {1,40,2,5,10}ms\n"
    lines += "option reserve-promises off\n"  # With one sync, Basic Paxos ties with Raft at a follower.
    file = write("far.fault", lines + "expect writes {1,999,1,1,1}\nrequire writes {1,1,1,1,999}\n")
    expect(sim("compare", file, "-e", "paxos,raft", "--trials", 6, "-o", path("far")), RED)
    data = load("far")
    table = {float(row[0]["text"]): row[4].get("value") for row in data["answer"]["summary"]["rows"]}
    for page in views(path("far.html")):
        assert page.js(CHART_END) <= 1 and "wins by" in page.text("#differences")
        chart = check(page, data)[0]
        assert (chart["x"]["title"], chart["y"]["title"]) == ("one-way delay, ms", "median put")
        assert chart["x"]["log"] and chart["y"]["log"]
        line, red = chart["series"][2:]
        assert [p[:2] for p in line["points"]] == [[x, None if x >= 10 else table[x]] for x in sorted(table)]
        assert line["points"][0][2] < table[1] < line["points"][0][3]
        assert red["name"] == "Raft, red" and red["points"][0][:2] == [40, table[40]]
        assert [10, 10, "Raft: void"] in chart["marks"]
        for ending in "svg", "csv":
            assert "one-way delay, ms" in saved(page, f"synod-median-put-by-one-way-delay.{ending}")


def test_a_series_of_words_has_its_names_a_warning_and_crosses():
    lines = "axis <b>lost</b> node\nlength 1400ms warm-up 1s\nclients 4\nat 1s isolate {follower,leader}\n"
    expect(sim("compare", write("who.fault", lines), "-e", "raft", "--trials", 2, "-o", path("who")), GREEN)
    for page in views(path("who.html")):
        page.find(".badge", "isolate follower leader")
        [chart] = (c for c in check(page, load("who")) if c["y"]["title"] == "longest pause")
        assert chart["title"] == "Longest pause by <b>lost</b> node" and not page.all("b")
        line, bound = chart["series"]
        assert line["points"][1] == [1, None] and bound["crosses"] and bound["points"][0][0] == 1
        assert '"Raft, lower bound",leader,' in saved(page, "synod-longest-pause-by-b-lost-b-node.csv")
        assert ">follower<" in saved(page, "synod-longest-pause-by-b-lost-b-node.svg")


def test_a_series_does_not_open_with_the_spacing_of_its_probes():
    lines = "length 3s warm-up 2s\nclients 1 think 200ms probes on\nmix put 1\noption heartbeat {20,100}ms\n"
    expect(sim("compare", write("idle.fault", lines), "-e", "raft", "--trials", 2, "-o", path("idle")), GREEN)
    for page in views(path("idle.html")):
        assert [chart["y"]["title"] for chart in check(page, load("idle"))].index("longest pause") > 0


def test_compare_has_each_script_on_demand():
    data = compared()
    cells = data["scripts"][0]["engines"]
    for page in views(path("compare.html")):
        page.click("th a", "cut")
        for fold in "Commands that reproduce", "Distributions", "One run on Raft", "The script":
            page.click("#cut summary", fold)
        assert FAULTS["cut"].split(" for")[0] in page.text("#cut .code")
        assert cells[0]["replay"] in page.text("#cut .more dl")
        page.find("#cut .run .arrow")
        page.find("#cut li", cells[2]["typical"]["timeline"][-1][1])
        _, _, rates, _, gaps, _ = check(page, data)
        for e, cell in enumerate(cells):
            assert [y for _, y in rates["series"][e]["points"]] == [r for r in cell["profile"]["rates"] if r is not None]
            assert [x for x, _ in gaps["series"][e]["points"][1:]] == sorted(cell["measures"]["gap_us"]["samples"])
        assert rates["marks"][0][0] == 2e6, rates["marks"]
        rows = {row["measure"]: row for row in csv.DictReader(saved(page, "cut-medians-over-the-trials.csv").splitlines())}
        for word in "ok", "down_us", "syncs_per_commit":
            row = rows[data["measures"][word]["title"]]
            assert [float(row[e + " (value)"]) for e in TITLES] == [c["measures"][word]["median"] for c in cells], row
            assert [row["measure"], *(row[e] for e in TITLES)] in page.js(TABLES)[4]


def test_compare_says_what_went_wrong():
    wrong = write("wrong.fault", "# </script><b>\n" + SHORT + "expect red K1\n")
    expect(sim("compare", wrong, write("calm.fault", SHORT), "--trials", 1, "-e", "raft", "-o", path("wrong")), RED)
    for page in views(path("wrong.html") + "#wrong"):
        assert page.text(".badge") == "1 of 2 runs not as expected"
        assert "</script><b>" in page.text("#wrong p") and not page.all("b")
        page.find("td.bad", "not red as expected")
        page.click("#wrong summary", "seed 1, not as expected")
        page.find("#wrong .run")
        check(page, load("wrong"))


def test_damaged_json_is_said_and_not_half_drawn():
    damaged = {**compared(), "overview": None}
    expect(sim("page", write("damaged.json", json.dumps(damaged)), "--html", path("damaged.html")), GREEN)
    with view(path("damaged.html")) as page:
        assert "TypeError" in "".join(page.console())
        assert page.text("h1") == "This result cannot be drawn" and not page.all("section")


def test_charts_answer_the_pointer():
    compared()
    for page in views(path("compare.html")):
        page.click(".chart svg")
        page.wait("[...document.querySelectorAll('.chart text[style*=bg]')].some(e => /Paxos|Raft/.test(e.textContent))",
                  "a tooltip")
        page.js("const {x, y, height} = arguments[0].getBoundingClientRect();"  # only the svg takes the pointer
                "arguments[0].dispatchEvent(new MouseEvent('click', {bubbles: true, clientX: x + 9, clientY: y + height / 2}));",
                page.find(".chart text", "Multi-Paxos"))
        page.wait("!document.querySelector('.chart svg').chart.isDatasetVisible(1)", "a series that the legend hides")


def test_figures_are_those_of_the_json():
    expect(sim("figures", "e4", "e2", "--trials", 3, "-o", path("figures")), GREEN)
    data = load("figures")
    for page in views(path("figures.html")):
        page.click("nav a", data["sections"][1]["title"])
        page.click("#e4 summary", "Commands that reproduce")
        assert data["sections"][0]["parts"][0]["rows"][0][0]["replay"] in page.text("#e4 .more dl")
        check_parts(page, data, [part for section in data["sections"] for part in section["parts"]])
    with view(path("figures.html")) as page:
        page.devtools("Emulation.setDeviceMetricsOverride", width=688, height=900, deviceScaleFactor=1, mobile=False)
        page.settle()
        page.devtools("Emulation.setEmulatedMedia", media="print")  # A4 within its margins
        assert not (flaws := page.js(FLAWS)), flaws[:5]


def test_show_has_every_node_and_event():
    expect(sim("show", "raft:3", "--nodes", 7, "--html", path("run.html"), "--json", path("run.json")), GREEN)
    data = load("run")
    events = data["diagram"]["events"]
    for page in views(path("run.html")):
        lanes = page.js("return [...document.querySelectorAll('.lane')].map(e => e.getBoundingClientRect().x);")
        assert len(lanes) == 8 and 0 < min(lanes) and max(lanes) < page.width, lanes
        assert page.js("return new Set([...document.querySelectorAll('[data-item]')].map(e => e.dataset.item)).size;") \
            == len(events)
        page.click(".run .leader text")
        said = page.text(".said")
        page.press(Keys.ARROW_DOWN)
        assert any(e["label"] in said for e in events if e["kind"] == "leader") and page.text(".said") != said, said
        page.click("summary", "The scenario")
        assert page.text(".code").strip() == data["script"].strip()
        rows = csv.DictReader(saved(page, "synod-messages-and-events.csv").splitlines())
        assert [(int(row["at (us)"]), row["label"]) for row in rows] == [(e["at"], e["label"]) for e in events]
        check(page, data)


def test_both_benches_are_their_json():
    expect(sim("bench", "--length", "2s", "-o", path("sim")), GREEN)
    systems = ["etcd", "raft", "multipaxos"]
    runs = {work: {s: [{"ops_per_second": 9000 * (i + k), "server_cpu_us_per_op": 80 / i, "p50_us": 900 * k, "p99_us": 7000 * k}]
                   for i, s in enumerate(systems, 1)}
            for k, work in enumerate(["put", "tail", "latency=50", "latency=100", "clients=1", "clients=64"], 1)}
    results = {"about": "`scripts/bench`: made up", "systems": systems, "runs": runs, "command": "scripts/bench",
               "program": "1.0.0", "commit": "", "seeds": "none"}
    write("bench.json", json.dumps({**results, **Report(results).page()}))
    subprocess.run([Path(ROOT, "scripts/bench"), "--show", path("bench.json"), "--output", path("")], check=True,
                   capture_output=True)
    assert load("bench")["parts"][0]["series"][3] == \
        {"name": "raft p99", "colour": 2, "dashed": True, "points": [[45000, 21000], [54000, 28000]]}
    for name in "sim", "bench":
        for page in views(path(name + ".html")):
            check_parts(page, load(name), load(name)["parts"])


def test_odd_data_are_drawn():
    compared()
    with view(path("compare.html")) as page:
        wrong = page.js(Path(__file__).with_name("drawing.js").read_text(encoding="utf-8"))
        assert not wrong, "\n".join(wrong)


def test_the_library_has_its_licence_and_may_be_missing():
    compared()
    with view(path("compare.html"), DESK) as page:
        page.click("summary", "Chart.js")
        assert "Permission is hereby granted" in page.text("#cite .code")
    text = Path(path("compare.html")).read_text(encoding="utf-8")
    write("bare.html", re.sub(r"<script>/\*!.*?</script>", "", text, 1, re.S))
    with view(path("bare.html"), PHONE) as page:
        page.click("summary", "built without Chart.js")
        assert "Multi-Paxos" in page.text(".chart table")


def test_a_command_exports_files_and_a_pdf():
    """With the pictures of docs/learn/engines.md: each has the three engines in turn."""
    expect(sim("compare", "switch-engine", "--engine", "paxos", "--trials", 1, "-o", path("switch")), GREEN)
    for page in views(path("switch.html")):
        check(page, load("switch"))
    subprocess.run([Path(ROOT, "scripts/export-page"), path("switch.html"), path("cite")], check=True, capture_output=True)
    folder = Path(path("cite"))
    for name in "throughput", "latency":
        svg = (folder / f"while-serving-{name}.svg").read_text(encoding="utf-8")
        marks = xml.etree.ElementTree.fromstring(svg).findall(".//*[@font-size='12']")
        assert [m.text.split(",")[0] for m in marks] == TITLES and "var(" not in svg, svg
        with open(folder / f"while-serving-{name}.csv", encoding="utf-8", newline="") as file:
            assert {row["series"] for row in csv.DictReader(file)} == set(TITLES)
    assert (folder / "switch-engine-latency-of-calls.csv").exists()  # it is in a fold
    pdf = (folder / "page.pdf").read_bytes()
    assert pdf.startswith(b"%PDF") and len(re.findall(rb"/Type /Page\b", pdf)) > 1 and b"/Subtype /Image" not in pdf


def test_verify_opens_with_its_verdict_and_marks_it_on_the_timeline():
    with Cluster(1) as c, across_lost_disk(c, "-o", path("verify")) as v:
        v.ends(RED)
    data = load("verify")
    for page in views(path("verify.html")):
        check_parts(page, data, data["parts"])
        assert page.text(".badge") == "red"
        assert "wrong answer" in page.js(CHARTS)[0]["texts"]
