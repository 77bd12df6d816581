/*
 * drawing.js - tests of the scripts in lab/page, with data that results seldom have. It runs
 * inside a page, for test_reports.py, and returns what is wrong.
 */
const wrong = [];

function is(what, actual, expected) {
    if (JSON.stringify(actual) !== JSON.stringify(expected)) {
        wrong.push(`${what}: ${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`);
    }
}

const texts = (parent, selector) => [...parent.querySelectorAll(selector)].map(e => e.textContent);
const has = (what, markup, pattern, times) => is(what, (markup.match(pattern) ?? []).length, times);

/* No figure has a number that is not one, or a text that is markup. */
function draw(how, data, width = 800) {
    const parent = add(document.body, "div");
    how(parent, data, width);
    parent.querySelectorAll("details").forEach(fold => fold.show());
    parent.remove();
    is(`${data.kind}: unsound`,
       parent.innerHTML.match(/.{40}(NaN|undefined|null|Infinity|e\+).{9}/), null);
    is(`${data.kind}: markup`, parent.querySelector("b"), null);
    return parent;
}

function plot(kind, points, more) {
    const data = {title: "<b>", kind, x: {title: "x"}, y: {title: "y"},
                  series: [{name: "raft", colour: 0, points}], ...more};
    draw(drawChart, data, -18);
    return draw(drawChart, data);
}

const linesOf = parent => [...parent.querySelectorAll('[stroke-width="2"]')];
const ticksOf = (parent, axis) => parent.firstChild.chart.scales[axis].ticks.map(t => t.label);

/* ---- Numbers and ticks ---- */

is("numbers", [0, 2, 1.98, 0.0996, 0.00041, 9.996, 999.7, -1234.5, NaN, Infinity].map(number),
   ["0", "2", "1.98", "0.10", "0.00041", "10.0", "1,000", "−1,235", "–", "∞"]);
is("times", [0, 35, 999.6, 12345, 1240000, 1.2e9].map(us => duration(us)),
   ["0 s", "35 µs", "1.00 ms", "12.3 ms", "1.24 s", "1,200 s"]);
is("units stay with numbers", prose("9 % in 15 ms, 2 sets"), "9\u00a0% in 15\u00a0ms, 2 sets");

const time = {title: "x", time: true, log: true};
is("linear", ticksOf(plot("line", [[0, 0], [1, 1]]), "y"), ["0", "0.2", "0.4", "0.6", "0.8", "1"]);
is("decades", ticksOf(plot("line", [[1000, 1], [1e7, 2]], {x: time}), "x"),
   ["1 ms", "10 ms", "100 ms", "1 s", "10 s"]);
is("less than a decade", ticksOf(plot("line", [[9e4, 1], [25e4, 2]], {x: time}), "x"),
   ["100 ms", "150 ms", "200 ms"]);

/* ---- Charts ---- */

const broken = plot("line", [[0, 1], [1, 2], [2, null], [3, 1], [4, "Infinity"], [5, 2], [6, 3]]);
has("what is missing breaks a line", linesOf(broken).map(e => e.outerHTML).join(), /M\d/g, 2);
const many = Array.from({length: 99}, (_, x) => [x, x === 49 || x === 51 ? null : 1]);
is("a lone point has a sign",
   plot("line", many).firstChild.chart.data.datasets[0].pointRadius[50], 3);
has("steps go right, then up", linesOf(plot("steps", [[0, 0], [1, 1]]))[0].getAttribute("d"),
    /^M\S+ (\S+)L(\S+) \1L\2 /g, 1);

const axis = {title: "x", log: true, zero_at: 0.1};
const zero = {x: axis, y: axis, series: [{name: "raft", colour: 0, points: [[0, 0], [1, 2]]}]};
const {x, y} = plot("line", [], zero).firstChild.chart.data.datasets[0].data[0];
is("a 0 has a place, and stays 0", [x, y, chartTable(zero).rows[0].map(cell => cell.text)],
   [0.1, 0.1, ["raft", "0", "0"]]);

const clipped = plot("line", [[-1e9, 5], [5, 5], [6, 1e9], [7, 5]],
                     {x: {title: "x", min: 0, max: 10}, y: {title: "y", min: 0, max: 10}});
is("points outside have no sign",
   clipped.querySelectorAll('svg svg [d*="a"][style^=fill]').length, 2 + 1 /* the legend */);
is("lines are clipped", linesOf(clipped)[0].matches("svg > svg > path"), true);

const band = plot("line", [[1, 2, 1, 3], [2, 2, 1, 3], [3, 2], [4, 2, 1, 3], [5, 2, 1, 3]]);
has("a band ends where there is none", band.innerHTML, /fill-opacity="0.16"/g, 2);

for (const kind of ["line", "steps", "bars"]) {
    for (const log of [false, true]) {
        const axes = {groups: ["a", "b"], x: {title: "x", log}, y: {title: "y", log}};
        has("no data: " + kind, plot(kind, [[1, null]], axes).innerHTML, /raft \(no data\)/g, 1);
        plot(kind, [[0, 0], [1, 0]], axes);
        plot(kind, [], {...axes, series: []});
    }
}

const long = "a-name-that-is-much-too-long-to-stand-beside-its-bars-on-this-screen";
const barred = plot("bars", [[0, 364000, 300000, 420000], [1, null], [2, "Infinity"], [3, -5000]],
                    {groups: ["quorum loss", "a & <b>", long, "d"], y: {title: "y", time: true}});
has("a value has a bar", barred.innerHTML, /fill-opacity="1"/g, 3);
has("values stand beside", barred.innerHTML, />(364 ms|–|∞|−5 ms)</g, 4);
has("a range is a whisker", barred.innerHTML, /stroke:var\(--ink\)/g, 1);
is("names are whole", texts(barred, "text").includes(long), true);

const marked = placeMarks([[10, 30, "cut 1 and 2 from the rest"], [11, 11, "crash 3"],
                           [12, 12, "restart 3"], [50, 50, "crash 3"], [9, 9, "an earlier one"],
                           [99, 99, "power-loss of all nodes"]],
                          {min: 0, max: 100, getPixelForValue: x => 40 + 7.4 * x}, 800);
is("rows of marks", marked.map(m => m.row), [0, 1, 2, 3, 0, 0]);
is("no line of a mark runs through a label", marked.filter(a => marked.some(
    b => a !== b && a.row <= b.row && a.x > b.left && a.x < b.left + b.size)), []);
const marks = Array.from({length: 40},
                         (_, i) => [i * 1.5e6, i * 1.5e6 + 5e5, i % 2 ? "<b>" : "cut"]);
has("marks without a label are listed",
    plot("line", [[0, 1], [60e6, 2]], {x: {title: "x", time: true}, marks}).innerHTML,
    />All 40 marks<|<dt>1\.50 s to 2 s<\/dt><dd>&lt;b/g, 2);

const series = [false, false, true]
    .map(dashed => ({name: "<b>", colour: 0, dashed, points: [[0, 1], [1, 2]]}));
is("series of one colour differ",
   new Set(linesOf(plot("line", [], {series}))
       .map(e => e.getAttribute("stroke-dasharray"))).size, 3);

/* ---- Tables ---- */

const table = {kind: "table", title: "<b>", columns: [
    {title: "fault"}, {title: "engine"},
    ...["ok", "lost", "p99"].map(title => ({title, numbers: true}))
], rows: [
    [{text: "cut & <b>"}, {text: "raft"}, {text: "10", replay: "run 1 > x", details: "<b>"},
     {text: "0", replay: "run 1 > x", tone: "good"},
     {text: "1.2 s", value: 1234567, replay: "run 2"}],
    ["a \"b\", c", "paxos", "1", "0", "-"].map(text => ({text}))
]};
const tabled = draw(drawTable, table);
is("commands can be read without a mouse; neighbours share one", texts(tabled, "dt, dd"),
   ["cut & <b>, raft", "ok: 10<b>", "lost: 0", "run 1 > x", "p99: 1.2 s", "run 2"]);
is("tone and tooltip", [texts(tabled, ".good"), tabled.querySelector("[title]").title],
   [["0"], "<b>\nrun 1 > x"]);
is("CSV", tableCsv(table), "fault,engine,ok,lost,p99,p99 (value)\r\n" +
   'cut & <b>,raft,10,0,1.2 s,1234567\r\n"a ""b"", c",paxos,1,0,-,\r\n');

/* ---- Runs ---- */

const run = {kind: "run", nodes: 5, from: 1000, to: 50000, why: "<b>", total: 9,
             unrecorded: 7, events: [
    {at: 1000, node: 1, kind: "leader", label: "leads 1", epoch: "<b>"},
    {at: 1000, node: 1, kind: "commit", label: "commit 7"},
    {at: 1000, node: 1, to: 2, end: 2000, kind: "log", label: "append 8"},
    {at: 1000, node: 1, to: 3, kind: "log", label: "append 8"},
    {at: 1500, node: 3, to: 1, end: 90000, kind: "answer", label: "vote"},
    {at: 1500, node: 1, to: 5, end: 1700, kind: "refuse", label: "append_reply 8 refused"},
    {at: 1600, node: 0, with: 2, kind: "call", label: "call 1"},
    {at: 1700, node: 2, end: 500, kind: "durable", label: "durable 8"},
    {at: 50000, node: 0, kind: "fault", label: "cut 1->2"}
], spans: [{node: 1, kind: "leader", from: 1000, to: 50000, text: "node 1: leader of 1"}],
   violation: {at: 50000, label: "R6 violated here"}};
for (const width of [-18, 360, 1280]) {
    const drawn = draw(drawRun, run, width);
    const markup = drawn.innerHTML;
    has("one label for a moment", markup, />leads 1, commit 7</g, 1);
    has("a cross for what is lost", markup, /class="cross"/g, 2); /* and the legend */
    has("a message says all", markup,
        />0\.001000 s: append 8 from 1 to 2, arrives at 0\.002000 s</, 1);
    has("the violation", markup, />R6 violated here</g, 1);
    has("a long time", markup, />\+ 48 ms</g, 1);
    has("a full log is told", markup, /7 events at the end of the run exceeded the recording limit/g, 1);
    is("all is within the picture", [...drawn.querySelectorAll("rect")].filter(
        box => box.x.baseVal.value + box.width.baseVal.value > Math.max(width, NARROWEST) + 1), []);
}
draw(drawRun, {...run, nodes: 3, to: 1000, events: [], spans: [], violation: undefined});

return wrong;
