/*
 * run.js - a run as a space-time diagram: a lane for the clients and one for each node, messages as
 * arrows between them, time downwards.
 *
 *     {"nodes": 5, "from": 1200000, "to": 1300000, "why": "this window", "all": false,
 *      "total": events of the run, "unrecorded": events at its end that did not fit,
 *      "events": [{"at": 1200345, "node": 3, "kind": "commit", "label": "commit 7"},
 *                 {"at": ..., "node": 1, "to": 2, "end": ..., "missed": true, "kind": "log",
 *                  "label": "append 8", "epoch": "3", "commit": 7}],
 *      "spans": [{"node": 3, "kind": "leader", "from": ..., "to": ..., "text": "node 3: leads"}],
 *      "violation": {"at": ..., "label": "R6 violated here"}}
 *
 * Times are microseconds, events in their order. Node 0 are the clients; a fault there is one of
 * the network. An event with `to` is a message: without `end` it was lost, `missed` says that the
 * receiver was down. A durable write began at `end`. A call or reply is one of node `with`.
 *
 * Distances grow with the logarithm of time, and make room for labels: the axis has the numbers.
 */
"use strict";

var AXIS = 74; /* pixels left of the lanes, for times */
var LINE = 14; /* of text */
var CHARACTER = 6.4; /* the width of one in a label */
var LONG_GAP = 20000; /* microseconds */

var SHAPES = {
    leader: "M0 -7l7 11h-14z",
    fault: "M0 -6l6 6l-6 6l-6 -6z",
    vote: "M-3.5 -3.5h7v7h-7z",
    commit: "M-3.4 0a3.4 3.4 0 1 0 6.8 0a3.4 3.4 0 1 0 -6.8 0z",
    start: "M-4.5 0a4.5 4.5 0 1 0 9 0a4.5 4.5 0 1 0 -9 0z",
    dot: "M-2.6 0a2.6 2.6 0 1 0 5.2 0a2.6 2.6 0 1 0 -5.2 0z",
    durable: "M-10 -1.8h12v3.6h-12z"
};
/* Of several events at one moment on one lane the first of these gives the label its colour. */
var WEIGHTS = ["fault", "leader", "vote"];

/* The legend: [kind, words]. */
var ARROWS = [["elect", "elections"], ["log", "the log"], ["answer", "answers"],
              ["refuse", "refusals"], ["ask", "forwarded, reads"]];
var SPANS = [["leader", "leads"], ["down", "down"], ["paused", "paused"], ["disk", "disk hangs"]];
var EVENTS = [["leader", "became leader"], ["fault", "fault"], ["start", "start"],
              ["commit", "commit"], ["vote", "vote, promise, takeover"],
              ["durable", "write, then durable"]];

/* Letters and numbers: addPath(svg, "line", ["M", 0, 0, "H", 5]). */
function addPath(parent, style, parts) {
    return add(parent, "path", {"class": style, d: parts.map(round).join(" ")});
}

/* A shape whose path is around 0 0. */
function addShape(parent, style, shape, x, y, degrees = 0) {
    const transform = `translate(${round(x)} ${round(y)}) rotate(${round(degrees)})`;
    return add(parent, "path", {"class": style, d: shape, transform});
}

function addText(parent, style, x, y, text) {
    return add(parent, "text", {"class": style, x, y}, text);
}

/* What a pointer that rests on an element is shown. */
function addTitle(element, text) {
    add(element, "title", {}, text);
}

function seconds(us) {
    return (us / 1e6).toFixed(6);
}

/* All there is to say of an event. */
function textOf(e) {
    var text = seconds(e.at) + " s: " + e.label;
    if (e.to !== undefined) {
        text += " from " + e.node + " to " + e.to + (e.end === undefined ? ", lost"
            : (e.missed ? ", finds nobody at " : ", arrives at ") + seconds(e.end) + " s");
    } else if (e.node || e.with) {
        text += ", node " + (e.node || e.with);
    }
    return text + (e.epoch ? ", epoch " + e.epoch : "") + (e.commit ? ", commit " + e.commit : "");
}

/* ---- Where things are ---- */

function weight(kind) {
    return WEIGHTS.indexOf(kind) < 0 ? WEIGHTS.length : WEIGHTS.indexOf(kind);
}

/* What happens at one moment on one lane, messages aside, has one label. */
function laneLabels(r) {
    var labels = [];
    var last = {};
    r.data.events.forEach(function (e, i) {
        var label = last[e.node];
        if (e.to !== undefined || e.kind === "durable") {
            return;
        }
        if (!label || label.at !== e.at) {
            label = {at: e.at, node: e.node, kind: e.kind, item: i, texts: []};
            last[e.node] = label;
            labels.push(label);
        } else if (weight(e.kind) < weight(label.kind)) {
            label.kind = e.kind;
            label.item = i;
        }
        if (label.texts.indexOf(e.label) < 0) {
            label.texts.push(e.label);
        }
    });
    labels.forEach(function (label) { placeLabel(r, label); });
    return labels;
}

/* Right of its lane, or left of it where the picture ends. */
function placeLabel(r, label) {
    var x = r.x(label.node);
    var gap = label.node === 0 ? 9 : 15;
    var network = label.node === 0 && label.kind === "fault";
    var room = network ? r.width - x - 20 : Math.max(r.lane - 34, 130);
    var text = label.texts.join(", ");
    var fits = Math.floor(room / CHARACTER);
    label.text = text.length > fits ? text.slice(0, fits - 1) + "…" : text;
    label.width = label.text.length * CHARACTER;
    label.x = x + gap + label.width > r.width ? x - gap - label.width : x + gap;
}

function overlap(a, b) {
    return a.x < b.x + b.width && b.x < a.x + a.width;
}

/* All times at which something is drawn, in their order. */
function timesOf(data) {
    var times = {};
    function take(t) {
        if (t >= data.from && t <= data.to) {
            times[t] = t;
        }
    }
    take(data.from);
    take(data.to);
    data.events.forEach(function (e) { take(e.at); take(e.end); });
    data.spans.forEach(function (s) { take(s.from); take(s.to); });
    if (data.violation) {
        take(data.violation.at);
    }
    return Object.keys(times).map(Number).sort(function (a, b) { return a - b; });
}

/* Each time gets its y, below earlier labels that are in the way of its own. Labels of one moment
 * that do not fit side by side stand below each other. */
function placeTimes(r) {
    var labels = r.labels.slice();
    var placed = []; /* labels that reach down to y */
    var y = LINE;
    r.y = {};
    r.times.forEach(function (t, i) {
        var mine = [];
        while (labels.length > 0 && labels[0].at === t) {
            mine.push(labels.shift());
        }
        y += i > 0 ? 4 + 8 * Math.log(1 + (t - r.times[i - 1]) / 100) / Math.LN10 : 0;
        placed.forEach(function (p) {
            if (mine.some(function (label) { return overlap(label, p); })) {
                y = Math.max(y, p.y + LINE);
            }
        });
        placed = placed.filter(function (p) { return p.y + LINE > y; });
        mine.forEach(function (label) {
            label.y = placed.reduce(function (below, p) {
                return overlap(label, p) ? Math.max(below, p.y + LINE) : below;
            }, y);
            placed.push(label);
        });
        r.y[t] = y;
    });
    r.height = Math.max(y, ...placed.map(p => p.y)) + 2 * LINE;
}

/* ---- Labels ---- */

/* A part of the picture that says all of an event: hovered, tapped or reached by arrow keys. */
function addItem(r, parent, number, style) {
    var g = add(parent, "g", {"class": style, "data-item": number});
    addTitle(g, textOf(r.data.events[number]));
    return g;
}

function drawLabel(r, label) {
    var g = addItem(r, r.words, label.item, label.kind);
    var row = Math.floor(label.y / LINE);
    add(g, "rect", {"class": "behind", x: label.x - 1, y: label.y - 6, width: label.width + 2,
                    height: 12});
    addText(g, "", label.x, label.y + 3.5, label.text);
    r.rows[row] = (r.rows[row] || []).concat(label);
}

function isFree(r, label) {
    var row = Math.floor(label.y / LINE);
    return [row - 1, row, row + 1].every(function (near) {
        return (r.rows[near] || []).every(function (other) {
            return Math.abs(other.y - label.y) >= LINE - 3 || !overlap(other, label);
        });
    });
}

/* Beside the arrow, between two lanes, nearest to the receiver first; nowhere when all places are
 * taken. */
function labelArrow(r, e, number, from, to) {
    var label = {text: e.label, width: e.label.length * CHARACTER, kind: e.kind, item: number};
    var step = r.lane / Math.abs(to.x - from.x);
    function fits(shift) {
        label.y = from.y + (to.y - from.y) * at + shift;
        return isFree(r, label);
    }
    for (var at = 1 - step / 2; at > 0; at -= step) {
        label.x = Math.max(from.x + (to.x - from.x) * at - label.width / 2, AXIS);
        label.x = Math.min(label.x, r.width - label.width - 1);
        if (label.width < Math.abs(to.x - from.x) && [-6, 8, -18, 20, 0].some(fits)) {
            drawLabel(r, label);
            return;
        }
    }
}

/* ---- Messages and events ---- */

function drawArrow(parent, from, to, lost, later) {
    addPath(parent, lost || later ? "arrow lost" : "arrow", ["M", from.x, from.y, "L", to.x, to.y]);
    if (lost) {
        addShape(parent, "cross", "M-4 -4l8 8m0 -8l-8 8", to.x, to.y);
    } else {
        var degrees = Math.atan2(to.y - from.y, to.x - from.x) * 180 / Math.PI;
        addShape(parent, "head", "M0 0l-8 4v-8z", to.x, to.y, degrees);
    }
}

function drawMessage(r, e, number) {
    var from = {x: r.x(e.node), y: r.y[e.at]};
    var to = {x: r.x(e.to) + (e.to > e.node ? -3 : 3), y: r.y[e.end]};
    var lost = e.end === undefined;
    if (to.y === undefined) { /* it ends on its way, or below the picture */
        to.x = from.x + (to.x - from.x) * (lost ? 0.6 : 0.8);
        to.y = Math.min(from.y + (lost ? 1 : 3) * LINE, r.height);
    }
    drawArrow(addItem(r, r.arrows, number, e.kind), from, to, lost || e.missed, e.end > r.data.to);
    labelArrow(r, e, number, from, to);
}

function drawEvent(r, e, number) {
    var x = r.x(e.node);
    var y = r.y[e.at];
    var g = addItem(r, e.kind === "dot" ? r.arrows : r.marks, number, e.kind);
    if (e.with !== undefined) {
        addPath(g, "client", ["M", x, y, "H", r.x(e.with)]);
        addShape(g, "mark", SHAPES.dot, r.x(e.kind === "call" ? 0 : e.with), y);
    } else if (e.kind === "fault" && e.node === 0) {
        addPath(g, "network", ["M", AXIS, y, "H", r.width]);
    } else {
        if (e.kind === "durable" && e.end !== undefined) {
            addPath(g, "write", ["M", x - 6, r.y[e.end] || 0, "V", y]);
        }
        addShape(g, "mark", SHAPES[e.kind], x, y);
    }
}

function drawViolation(r, v) {
    var y = (r.y[v.at] || r.height - 2 * LINE) + LINE - 4;
    var g = add(r.words, "g", {"class": "fault"});
    addPath(g, "violation", ["M", 0, y, "H", r.width]);
    addText(g, "end", r.width, y + LINE, v.label);
}

/* ---- Times and lanes ---- */

function drawTimes(r) {
    var last = -LINE;
    r.times.forEach(function (t, i) {
        var y = r.y[t];
        var gap = i > 0 ? t - r.times[i - 1] : 0;
        if (gap >= LONG_GAP) { /* it has room: distances grow with time */
            addText(r.back, "end", AXIS - 10, (y + r.y[r.times[i - 1]]) / 2 + 3.5,
                    "+ " + duration(gap));
            last = Math.min(last, y - LINE);
        }
        if (y - last >= LINE) {
            last = y;
            addPath(r.back, "grid", ["M", AXIS - 6, y, "H", r.width]);
            addText(r.back, "end", AXIS - 10, y + 3.5, seconds(t));
        }
    });
}

function drawLanes(r, names) {
    addText(names, "end", AXIS - 10, 19, "seconds");
    for (var n = 0; n <= r.data.nodes; n++) {
        var name = n === 0 ? (r.lane < 45 ? "cl." : "clients")
            : r.lane < 60 ? String(n) : "node " + n;
        addText(names, "ink middle", r.x(n), 19, name);
        addPath(r.back, "lane", ["M", r.x(n), 0, "V", r.height]);
    }
    r.data.spans.forEach(function (s) {
        var from = s.from <= r.data.from ? 0 : r.y[s.from];
        var to = s.to >= r.data.to ? r.height : r.y[s.to] + 1;
        addTitle(addPath(r.back, "stay " + s.kind, ["M", r.x(s.node), from, "V", to]), s.text);
    });
}

/* The legend of what is in the picture. */
function drawKeys(parent, {events, spans, to}) {
    const list = add(parent, "ul", {"class": "legend"});
    const among = (things, keys) => keys.filter(([kind]) => things.some(t => t.kind === kind));
    const arrow = (g, x, lost, later) => drawArrow(g, {x: 0, y: 7}, {x, y: 7}, lost, later);
    function key(style, text) {
        const item = add(list, "li");
        const svg = add(item, "svg", {width: 28, height: 14, "aria-hidden": true});
        add(item, "span", {}, text);
        return add(svg, "g", {"class": style});
    }
    among(events, ARROWS).forEach(a => arrow(key(...a), 27));
    if (events.some(e => e.to !== undefined && (e.end === undefined || e.missed))) {
        arrow(key("log", "lost"), 20, true);
    }
    if (events.some(e => e.end > to)) {
        arrow(key("log", "arrives later"), 27, false, true);
    }
    among(spans, SPANS).forEach(s => addPath(key("", s[1]), "stay " + s[0], ["M", 14, 0, "V", 14]));
    among(events, EVENTS).forEach(e => addShape(key(...e), "mark", SHAPES[e[0]], 14, 7));
    if (events.some(e => e.with !== undefined)) {
        addPath(key("", "client call"), "client", ["M", 0, 7, "H", 28]);
    }
}

/* ---- The run ---- */

/* All of an event stands below the picture when it is tapped or chosen by the arrow keys. */
function makeReadable(r, svg, parent) {
    var chosen = -1;
    var said = add(parent, "p", {"class": "said", "aria-live": "polite"},
                   "Click or tap an event for details, or step through with the arrow keys.");
    function mark(number, how) {
        var parts = svg.querySelectorAll('[data-item="' + number + '"]');
        Array.prototype.forEach.call(parts, function (g) { g.classList[how]("chosen"); });
        return parts[0];
    }
    function choose(number) {
        if (number >= 0 && number < r.data.events.length) {
            mark(chosen, "remove");
            chosen = number;
            said.textContent = textOf(r.data.events[number]);
            mark(number, "add").scrollIntoView({block: "nearest"});
        }
    }
    svg.addEventListener("click", function (event) {
        var g = event.target.closest("[data-item]");
        if (g) {
            choose(Number(g.getAttribute("data-item")));
        }
    });
    svg.addEventListener("keydown", function (event) {
        var step = {ArrowDown: 1, ArrowUp: -1}[event.key];
        if (step) {
            event.preventDefault();
            choose(chosen + step);
        }
    });
}

/* What is drawn, for CSV. */
function runTable(data) {
    const keys = ["at", "end", "node", "to", "with", "missed", "kind", "label", "epoch", "commit"];
    return {columns: keys.map((key, i) => ({title: i < 2 ? key + " (us)" : key})),
            rows: data.events.map(e => keys.map(key => ({text: String(e[key] ?? "")})))};
}

function describe(parent, data) {
    addProse(parent, `Shown: ${data.events.length} of ${counted(data.total, "event")}, ` +
        `${seconds(data.from)} s to ${seconds(data.to)} s (${data.why})` +
        (data.all ? "" : "; heartbeats and gossip are left out") +
        ". Time runs downwards, stretched where much happens." + (data.unrecorded > 0
        ? ` ${data.unrecorded} events at the end of the run exceeded the recording limit.` : ""));
}

/* Adds the picture of a run to the end of `parent`, `width` pixels wide. */
function drawRun(parent, data, width) {
    width = Math.max(width, NARROWEST);
    var r = {data: data, width: width, lane: (width - AXIS) / (data.nodes + 1), rows: {}};
    r.x = function (node) { return AXIS + 20 + node * r.lane; };
    r.labels = laneLabels(r);
    r.times = timesOf(data);
    placeTimes(r);
    describe(parent, data);
    drawKeys(parent, data);
    var names = add(parent, "svg", {"class": "names", width: width, height: 28,
                                    viewBox: `0 0 ${width} 28`});
    var svg = add(parent, "svg", {width: width, height: r.height, tabindex: 0, role: "img",
                                  viewBox: `0 0 ${width} ${round(r.height)}`,
                                  "aria-label": "Messages and events of " + data.nodes + " nodes"});
    r.back = add(svg, "g");
    r.arrows = add(svg, "g");
    r.marks = add(svg, "g");
    r.words = add(svg, "g"); /* over everything else */
    drawTimes(r);
    drawLanes(r, names);
    r.labels.forEach(function (label) { drawLabel(r, label); });
    data.events.forEach(function (e, i) {
        (e.to === undefined ? drawEvent : drawMessage)(r, e, i);
    });
    if (data.violation) {
        drawViolation(r, data.violation);
    }
    makeReadable(r, svg, parent);
}
