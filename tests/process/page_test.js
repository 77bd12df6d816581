/*
 * page_test.js - the tests of page.js, chart.js and run.js, for test_page.py. They look at the
 * markup that comes of the elements of document.js.
 */
"use strict";

/* ---- What the tests say ---- */

var passed = 0;
var failed = 0;

function is(what, actual, expected) {
    if (JSON.stringify(actual) === JSON.stringify(expected)) {
        passed++;
    } else {
        failed++;
        print(what + ": " + JSON.stringify(actual) + " instead of " + JSON.stringify(expected));
    }
}

/* STYLE is page.css. */
function hasNoStyle(name) {
    return name !== "" && !new RegExp("\\." + name + "[^a-z0-9]").test(STYLE);
}

/* Draws a figure. None has a number that is not one, a text that is markup, or a class without a
 * style. */
function draw(kind, data, width) {
    var parent = document.createElement("figure");
    kind(parent, data, width || 800);
    var markup = String(parent);
    var name = (data.title || "run") + ": ";
    is(name + "unsound", markup.match(/.{40}(NaN|undefined|null|Infinity|e\+|<b>).{9}/), null);
    is(name + "without style", (markup.match(/class="[^"]*/g) || []).reduce(function (all, text) {
        return all.concat(text.slice(7).split(" ").filter(hasNoStyle));
    }, []), []);
    return markup;
}

function plot(kind, points, more) {
    var data = {title: "T", kind: kind, x: {title: "x"}, y: {title: "y"},
                series: [{name: "raft", colour: 0, points: points}]};
    Object.keys(more || {}).forEach(function (key) { data[key] = more[key]; });
    draw(chart, data, -18);
    return draw(chart, data);
}

function has(what, markup, pattern, times) {
    is(what, (markup.match(pattern) || []).length, times);
}

/* ---- Numbers and ticks ---- */

is("numbers", [0, 2, 1.98, 0.0996, 0.00041, 9.996, 999.7, -1234.5, NaN, Infinity].map(number),
   ["0", "2", "1.98", "0.10", "0.00041", "10.0", "1,000", "−1,235", "–", "∞"]);
is("times", [0, 35, 999.6, 12345, 1240000, 1.2e9].map(duration),
   ["0 s", "35 µs", "1.00 ms", "12.3 ms", "1.24 s", "1,200 s"]);

is("linear", ticksOf(0, 1, 6), [0, 0.2, 0.4, 0.6, 0.8, 1]);
is("few", ticksOf(0, 1, 5), [0, 0.5, 1]);
is("exact", ticksOf(0.1, 0.3, 5), [0.1, 0.15, 0.2, 0.25, 0.3]);
is("below 0", ticksOf(-3, 17, 6), [0, 5, 10, 15]);
is("tiny", ticksOf(1e-7, 3e-7, 3), [1e-7, 2e-7, 3e-7]);
is("seconds", ticksOf(0, 61e6, 6, false, true), [0, 20e6, 40e6, 60e6]);
is("minutes", ticksOf(0, 240e6, 5, false, true), [0, 60e6, 120e6, 180e6, 240e6]);
is("hours", ticksOf(0, 86400e6, 3, false, true), [0, 36000e6, 72000e6]);
is("decade", ticksOf(0.1, 3, 6, true), [0.1, 0.2, 0.5, 1, 2]);
is("decades", ticksOf(1, 1e9, 6, true), [1, 100, 1e4, 1e6, 1e8]);
is("less than a decade", ticksOf(11, 14, 8, true), [11, 12, 13, 14]);
is("no range", [[1, 1], [2, 1], [NaN, 1], [0, Infinity]].map(function (range) {
    return ticksOf(range[0], range[1], 4);
}).concat([ticksOf(0, 10, 4, true)]), [[], [], [], [], []]);

for (var power = -30; power < 30; power++) {
    for (var size = 1.01; size < 1e6; size *= 1.7) {
        var min = 1.3 * Math.pow(10, power);
        var wrong = ticksOf(min, min * size, 5, power % 2 !== 0, true).filter(function (t, i) {
            return i >= 5 || t < min * 0.999999 || t > min * size * 1.000001;
        });
        if (wrong.length > 0) {
            is("ticks from " + min + " to " + min * size, wrong, []);
        }
    }
}

/* ---- Charts ---- */

var line = plot("line", [[0, 1], [1, 2], [2, null], [3, 1], [4, "Infinity"], [5, 2], [6, 3]]);
has("what is missing breaks a line", line, /class="line" d="M [^"]*"/g, 4); /* and the legend */
has("a lone point has a sign", line, /raft: 3, 1</g, 1);
has("steps go right, then up", plot("steps", [[0, 0], [1, 0.5], [2, 1]]),
    /d="M [\d.]+ [\d.]+ H [\d.]+ V [\d.]+ H [\d.]+ V /g, 1);

var clipped = plot("line", [[-1e300, 5], [5, 5], [6, 1e300], [7, 5]],
                   {x: {title: "x", min: 0, max: 10}, y: {title: "y", min: 0, max: 10}});
has("points outside have no sign", clipped, /<title>raft: /g, 2);
has("lines are clipped", clipped, /<svg class="k0" x=/g, 1);

var band = plot("line", [[1, 2, 1, 3], [2, 2, 0, 3], [3, 2], [4, 2, 1, 3]],
                {y: {title: "y", log: true}});
has("a band ends where there is none", band, /class="band"/g, 1);
has("a lone range is a whisker", band, /class="whisker"/g, 1);

["line", "steps", "bars"].forEach(function (kind) {
    [false, true].forEach(function (log) {
        var empty = plot(kind, [[1, null]], {groups: ["a", "b"], x: {title: "x", log: log},
                                             y: {title: "y", log: log}});
        has("no data: " + kind, empty, /raft \(no data\)|>no data</g, 2);
    });
});
has("no series", plot("line", [], {series: []}), />no data</g, 1);
has("units", plot("line", [[1000, 1], [2e6, 1e7]], {x: {title: "x", time: true, log: true}}),
    />(1 ms|100 ms|1 s|10 M)</g, 4);

var bars = plot("bars", [[0, 364000, 300000, 420000], [1, null], [2, "Infinity"], [3, -5000]],
                {groups: ["quorum loss", "a & b", "c", "d"], y: {title: "y", time: true}});
has("a value has a bar", bars, /<rect class="bar k0"/g, 3);
has("a bar says all", bars, /quorum loss, raft: 364 ms \(300 ms to 420 ms\)</g, 1);
has("values stand above", bars, />(364 ms|–|∞)</g, 3);
has("long names are slanted", plot("bars", [[0, 1], [1, 2]], {groups: [
    "b", "a-word-that-is-much-too-long-to-stand-below-its-group-of-bars-on-this-screen"
]}), /rotate\(-36\)/g, 2);

/* No line of a mark runs through a label. */
var marked = {width: 800, left: 40, x: {min: 0, max: 100}, data: {marks: [
    [10, 30, "cut 1 and 2 from the rest"], [11, 11, "crash 3"], [12, 12, "restart 3"],
    [50, 50, "crash 3"], [99, 99, "power-loss of all nodes"], [9, 9, "an earlier one"]]}};
marked.x.px = function (x) { return 40 + 7.4 * x; };
is("rows of marks", placeMarks(marked), 4);
marked.marks.forEach(function (a) {
    marked.marks.forEach(function (b) {
        var width = textWidth(b.text, SMALL);
        var from = b.before ? b.x - 4 - width : b.x + 4;
        if (a !== b && a.row <= b.row && a.x > from && a.x < from + width) {
            is("the line of a mark", a.text, "not through " + b.text);
        }
    });
});
var many = [];
for (var i = 0; i < 40; i++) {
    many.push([i * 1.5e6, i * 1.5e6 + 5e5, i % 2 ? "heal" : "cut"]);
}
has("marks without a label are listed",
    plot("line", [[0, 1], [60e6, 2]], {x: {title: "x", time: true}, marks: many}),
    />All 40 marks<|<dt>1\.50 s to 2 s<\/dt><dd><span>heal</g, 2);

var series = [{name: "a", colour: 0, points: [[0, 1], [1, 2]]},
              {name: "b", colour: 0, points: [[0, 1], [1, 2]]},
              {name: "c", colour: 0, points: [[0, 1], [1, 2]], dashed: true, replay: "run <b>"}];
var three = plot("line", [], {series: series, marks: [[0, 0, "</script><b>"]], about: "<b>"});
has("series of one colour differ", three, /stroke-dasharray="(none|9 3 2 3|6 4)"/g, 6);
has("commands can be read", three, /<code>run &lt;b>/g, 1);

/* ---- Runs ---- */

var history = {nodes: 5, from: 1000, to: 50000, events: [
    {at: 1000, node: 1, kind: "leader", label: "leads 1", epoch: "<b>"},
    {at: 1000, node: 1, kind: "commit", label: "commit 7"},
    {at: 1000, node: 1, to: 2, end: 2000, kind: "log", label: "append 8"},
    {at: 1000, node: 1, to: 3, kind: "log", label: "append 8"},
    {at: 1500, node: 3, to: 1, end: 90000, kind: "answer", label: "vote"},
    {at: 1500, node: 1, to: 5, end: 1700, kind: "refuse", label: "append_reply 8 refused"},
    {at: 1600, node: 0, "with": 2, kind: "call", label: "call 1"},
    {at: 1700, node: 2, end: 500, kind: "durable", label: "durable 8"},
    {at: 50000, node: 0, kind: "fault", label: "cut 1->2"}
], spans: [{node: 1, kind: "leader", from: 1000, to: 50000, text: "node 1: leader of 1"}],
   violation: {at: 50000, label: "R6 violated here"}};
[-18, 360, 1280].forEach(function (width) {
    var drawn = draw(run, history, width);
    has("one label for a moment", drawn, />leads 1, commit 7</g, 1);
    has("a cross for what is lost", drawn, /class="cross"/g, 2); /* and the legend */
    has("a message says all", drawn,
        />0\.001000 s: append 8 from 1 to 2, arrives at 0\.002000 s</, 1);
    has("the violation", drawn, />R6 violated here</g, 1);
    has("a long time", drawn, />\+ 48 ms</g, 1);
    var boxes = drawn.match(/ x="[^"]+" y="[^"]+" width="[^"]+"/g);
    is("all is within the picture", boxes.filter(function (box) {
        var numbers = box.match(/[\d.]+/g).map(Number);
        return numbers[0] + numbers[2] > Math.max(width, NARROWEST) + 1;
    }), []);
});
draw(run, {nodes: 3, from: 0, to: 0, events: [], spans: []});
