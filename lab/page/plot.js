/*
 * plot.js - hands a chart to Chart.js: lines, steps or grouped bars.
 *
 *     {"kind": "line", "steps" or "bars", "title": "Throughput", "about": "A sentence.",
 *      "x": {"title": "time", "time": true, "log": true, "min": 0, "max": 1}, "y": ...,
 *      "groups": ["names", "of", "bars"], "headings": [[group that follows, "text"], ...],
 *      "series": [{"name": "raft", "colour": 0, "dashed": true, "points": [[x, y, low, high]]}],
 *      "marks": [[from, to, "text"], ...]}
 *
 * Times are microseconds; x of a bar is the number of its group, and bars lie on their side. A y of
 * null is missing, and one of "Infinity" never came: both break a line, and the bar of the latter
 * goes to the end. Each colour has a sign of its own, so that a chart can be read without colour.
 * A series with "crosses" has neither a line nor a band. An axis may list its "ticks", and
 * have "names" for the values 0, 1, ... A fifth value of true says that y is only a lower bound.
 * A logarithmic axis draws a 0 only if it has "zero_at"; the CSV and the tooltip still say 0.
 * Chart.js has no marks, whiskers or values on bars: we add them.
 */
"use strict";

const CHART_WIDTH = 860; /* at most */
const LINES_HEIGHT = 310; /* without legend and marks */
const ROW = 15; /* the height of a bar with its gap, and of a row of labels */
const MARK_ROWS = 4;
const MARK_WIDTH = 190; /* of a label, at most */
const SMALL = `12px ${FONT}`;
const NORMAL = `13px ${FONT}`;
const TICK = new Intl.NumberFormat("en", {maximumSignificantDigits: 6}).format;
const SIGNS = [["circle"], ["rect"], ["triangle"], ["rectRot"], ["triangle", 180], ["cross"],
               ["triangle", 90], ["crossRot"]];
const DASHES = [[], [6, 4], [9, 3, 2, 3], [2, 3]];

/* ---- Data ---- */

/* The points of a series with numbers for all values; NaN: none. */
function pointsOf(series) {
    return series.points.map(point => {
        const [x, y, low, high] = [0, 1, 2, 3].map(i => Number(point[i] ?? NaN));
        return {x, y, low, high, bound: point[4] ? ">" : ""};
    });
}

function valueText(axis, value) {
    return axis.names?.[value] ?? (axis.time ? duration(value) : number(value));
}

/* The numbers of a chart as a table: for CSV, and for a page without Chart.js. */
function chartTable(data) {
    const column = (axis, title) => ({title: title + (axis.time ? " (us)" : ""), numbers: true});
    const cell = value => ({text: isNaN(value) ? "" : String(value)});
    const bars = data.kind === "bars";
    const names = bars ? data.groups : data.x.names;
    const ranges = data.series.some(s => s.points.some(point => point.length > 2));
    return {
        columns: [{title: "series"}, bars ? {title: "group"} : column(data.x, data.x.title),
                  ...[data.y.title, ...ranges ? ["low", "high"] : []].map(t => column(data.y, t))],
        rows: data.series.flatMap(s => pointsOf(s).map(p => [
            {text: s.name}, names ? {text: names[p.x]} : cell(p.x),
            ...[p.y, ...ranges ? [p.low, p.high] : []].map(cell)]))
    };
}

/* ---- What lines and bars share ---- */

/* Where an axis has a place for the value, that; else NaN. */
function placed(axis, value) {
    const at = value === 0 ? axis.zero_at ?? 0 : value;
    return isFinite(at) && !(axis.log && at <= 0) ? at : NaN;
}

/* These digits times the powers of ten, from below min to above max. */
function ladder(min, max, digits) {
    const all = [];
    for (let power = Math.floor(Math.log10(min)); power <= Math.log10(max) + 1; power++) {
        all.push(...digits.map(digit => Number(`${digit}e${power}`)));
    }
    return all.filter((_, i) => !(all[i + 1] <= min) && !(all[i - 1] >= max));
}

/* An axis for these values, with about `count` ticks. `tight`: it ends with the values. */
function scaleOf(axis, values, count, tight) {
    const seen = values.filter(value => !isNaN(placed(axis, value)));
    const [least, most] = [Math.min, Math.max].map(f => f(seen[0] ?? 1, ...seen));
    const from = !axis.log && least > 0 && least <= most / 2 ? 0 : least;
    const scale = {
        type: "linear", suggestedMin: from, suggestedMax: most,
        min: axis.min ?? (tight && from < most ? from : undefined),
        max: axis.max ?? (tight && from < most ? most : undefined),
        grid: {color: "faint", drawBorder: false, tickLength: 4},
        ticks: {maxTicksLimit: count, maxRotation: 0, includeBounds: false, padding: 4,
                precision: most - from > 2 && seen.every(Number.isInteger) ? 0 : undefined,
                callback: v => axis.names?.[v] ??
                    (v === 0 ? "0" : axis.time ? duration(v, TICK) : TICK(v))}
    };
    let ticks;
    if (axis.log) {
        const ends = ladder(least * 0.999, most * 1.001, [1, 2, 5]);
        const [min, max] = [scale.min || ends[0], scale.max ?? ends[ends.length - 1]];
        ticks = [[1, 1.5, 2, 3, 5, 7], [1, 2, 5], [1]].map(digits => ladder(min, max, digits))
            .find((steps, i) => steps.length <= count + 1 || i === 2).map(value => ({value}));
        Object.assign(scale, {type: "logarithmic", min, max});
    }
    scale.afterBuildTicks = s => {
        s.ticks = (axis.ticks?.map(value => ({value})) ?? ticks ?? s.ticks)
            .filter(({value}) => value >= s.min && value <= s.max);
    };
    return scale;
}

/* Series of one colour differ in their dashes, and all but the plain one have hollow signs. */
function datasetOf(series, i, all) {
    const before = all.slice(0, i)
        .filter(s => s.colour === series.colour && !!s.dashed === !!series.dashed);
    const variant = (2 * before.length + !!series.dashed) % DASHES.length;
    const [pointStyle, rotation] = series.crosses ? ["crossRot"] : SIGNS[series.colour];
    const colour = "c" + series.colour;
    const empty = pointsOf(series).every(p => isNaN(p.y));
    return {label: series.name + (empty ? " (no data)" : ""), borderColor: colour, pointStyle,
            rotation, dashes: DASHES[variant], inside: variant ? "bg" : colour, empty,
            radius: {circle: 3, crossRot: 6}[pointStyle] ?? 4, showLine: !series.crosses};
}

function write(ctx, text, x, y, {align = "left", font = SMALL, colour = "ink"} = {}) {
    Object.assign(ctx, {font, fillStyle: colour, textAlign: align, textBaseline: "middle"});
    ctx.fillText(text, x, y);
}

/* Straight lines, each [x, y, x, y]. */
function strokes(ctx, colour, width, dashes, ...lines) {
    Object.assign(ctx, {strokeStyle: colour, lineWidth: width});
    ctx.setLineDash(dashes);
    ctx.beginPath();
    lines.forEach(([a, b, c, d]) => (ctx.moveTo(a, b), ctx.lineTo(c, d)));
    ctx.stroke();
}

/* The beginning of a text that fits, with a sign that there is more. */
function clip(text, width, font = SMALL) {
    let end = text.length;
    while (end > 1 && textWidth(text.slice(0, end), font) > width) {
        end--;
    }
    return end === text.length ? text : text.slice(0, end - 1).trim() + "…";
}

function rangeText(axis, p) {
    const range = p.low <= p.high
        ? ` (${valueText(axis, p.low)} to ${valueText(axis, p.high)})` : "";
    return p.bound + valueText(axis, p.y) + range;
}

/* ---- Lines ---- */

/*
 * Labels stand right of the line of their mark, each in the first row from the top that is free
 * there, if the line runs down past the labels below. Of many marks that say the same the first is
 * labelled. A row of -1: no label.
 */
function placeMarks(marks, axis, width) {
    const ends = [];
    const said = new Set();
    const seen = marks.filter(([from, to]) => to >= axis.min && from <= axis.max);
    return seen.sort((a, b) => a[0] - b[0]).map(([from, to, text]) => {
        const x = axis.getPixelForValue(Math.max(from, axis.min));
        const label = clip(text, MARK_WIDTH);
        const size = textWidth(label, SMALL);
        const left = x + 4 + size > width ? x - 4 - size : x + 4;
        let row = Math.max(ends.map(end => end >= x).lastIndexOf(true), 0);
        while (ends[row] + 8 > left) {
            row++;
        }
        if (row >= MARK_ROWS || (seen.length > 10 && said.has(text))) {
            row = -1;
        } else {
            ends[row] = left + size;
        }
        said.add(text);
        return {from, to, text, label, x, left, size, row};
    });
}

function drawMarks({ctx, chartArea: area, scales}, marks, rows) {
    for (const m of marks) {
        const y = area.top - ROW * (rows - m.row - 0.5);
        if (m.to > m.from) {
            const end = scales.x.getPixelForValue(Math.min(m.to, scales.x.max));
            ctx.fillStyle = "span 0.17";
            ctx.beginPath();
            ctx.rect(m.x, area.top, Math.max(end - m.x, 1), area.height);
            ctx.fill();
        }
        strokes(ctx, "span", 1.2, [3, 2.5], [m.x, m.row < 0 ? area.top : y - 5, m.x, area.bottom]);
        if (m.row >= 0) {
            write(ctx, m.label, m.left, y);
        }
    }
}

/* A series, and two more without a line for the band between low and high. */
function lineDatasets(data, series, i, width) {
    const points = pointsOf(series).filter(p => !isNaN(placed(data.x, p.x)));
    const of = key =>
        points.map(p => ({x: placed(data.x, p.x), y: placed(data.y, p[key]), point: p}));
    const set = {...datasetOf(series, i, data.series), data: of("y"), segment: {} /* no Path2D */};
    const alone = k => isNaN(set.data[k - 1]?.y) && isNaN(set.data[k + 1]?.y);
    const every = points.length <= width / 20 ? 1 : Math.ceil(points.length * 100 / width);
    const band = {pointRadius: 0, borderWidth: 0, backgroundColor: set.borderColor + " 0.16"};
    return [{...set, borderWidth: 2, borderDash: set.dashes, pointBackgroundColor: set.inside,
             stepped: data.kind === "steps" && "before", pointBorderWidth: 1.4, clip: 5,
             pointRadius: points.map((_, k) =>
                 (k + 3 * i) % every === 0 || alone(k) ? set.radius : 0)},
            ...!series.crosses && points.some(p => p.low <= p.high)
                ? [{...band, data: of("low")}, {...band, data: of("high"), fill: "-1"}] : []];
}

function lines(data, width) {
    const datasets = data.series.flatMap((series, i) => lineDatasets(data, series, i, width));
    const all = key => datasets.flatMap(set => set.data.filter(p => !isNaN(p.y)).map(p => p[key]));
    const marked = (data.marks ?? []).flatMap(([from, to]) => [from, to]);
    const form = {
        type: "line", datasets, height: data.height ?? LINES_HEIGHT, marks: [], rows: 0,
        scales: {
            x: {...scaleOf(data.x, [...all("x"), ...marked], Math.max(width / 70, 6) | 0, true),
                title: {display: true, text: data.x.title, color: "ink"}},
            y: scaleOf(data.y, all("y"), 7),
            /* An axis that shows nothing keeps room for the title of y and the labels of marks. */
            room: {type: "linear", position: "top", ticks: {display: false},
                   grid: {display: false, drawBorder: false},
                   afterFit: scale => scale.height = 26 + ROW * form.rows}
        },
        say: p => `${valueText(data.x, p.x)}: ${rangeText(data.y, p)}`,
        grow(chart) {
            form.marks = placeMarks(data.marks ?? [], chart.scales.x, width);
            form.rows = Math.max(0, ...form.marks.map(m => m.row + 1));
            return ROW * form.rows;
        },
        before(chart) {
            write(chart.ctx, data.y.title, 0, chart.scales.room.top + 8, {font: NORMAL});
            drawMarks(chart, form.marks, form.rows);
        }
    };
    return form;
}

/* ---- Bars ---- */

/*
 * The names of groups stand left of their bars, or above them where the page is narrow. Where a
 * legend would be long, each bar has the name of its series at the left. Returns the labels, and
 * for each series and group the middle of its bar, in pixels from the top.
 */
function placeBars(data, width) {
    const longest = names => Math.max(0, ...names.map(name => textWidth(name, NORMAL)));
    const [ofGroups, ofSeries] = [data.groups, data.series.map(s => s.name)].map(longest);
    const named = data.series.length > 4 && ofSeries < 0.36 * width;
    const beside = !named && ofGroups < 0.36 * width;
    const left = named ? ofSeries : beside ? ofGroups : -10;
    const labels = [];
    const bars = data.series.map(() => []);
    let y = 4;
    for (let group = 0; group <= data.groups.length; group++) {
        for (const [, text] of (data.headings ?? []).filter(([before]) => before === group)) {
            labels.push({text, x: 0, y: y + 14, font: "bold " + NORMAL});
            y += 28;
        }
        if (group === data.groups.length) {
            break;
        }
        const top = y;
        y += beside ? 0 : ROW + 3;
        data.series.forEach((series, i) => {
            if (series.points.some(([x]) => x === group)) {
                bars[i][group] = y + ROW / 2;
                labels.push(
                    named && {text: series.name, x: left + 2, y: y + ROW / 2, align: "right"});
                y += ROW;
            }
        });
        const text = clip(data.groups[group], width, NORMAL);
        labels.push(beside ? {text, x: left + 2, y: (top + y) / 2, font: NORMAL, align: "right"}
                           : {text, x: 0, y: top + 9, font: (named ? "bold " : "") + NORMAL});
        y += 11;
    }
    return {labels: labels.filter(Boolean), bars, named, left, height: y};
}

/* The sign, the whisker and the value of a bar. */
function drawBarEnds({ctx, chartArea: area, scales}, data, set, {point: p, y: down}) {
    const y = scales.y.getPixelForValue(down);
    const at = value => scales.x.getPixelForValue(
        Math.max(scales.x.min, Math.min(scales.x.max, isNaN(value) ? -Infinity : value)));
    Object.assign(ctx, {fillStyle: set.inside, strokeStyle: set.borderColor, lineWidth: 1.4});
    ctx.setLineDash([]);
    Chart.helpers.drawPoint(ctx, {...set, borderWidth: 1}, area.left - 10, y);
    if (p.low < p.high) {
        const [low, high] = [at(p.low), at(p.high)];
        const whisker = [[low, y, high, y], [low, y - 3, low, y + 3], [high, y - 3, high, y + 3]];
        strokes(ctx, "bg 0.75", 3.4, [], ...whisker);
        strokes(ctx, "ink", 1.3, [], ...whisker);
    }
    write(ctx, p.bound + valueText(data.y, p.y), Math.max(at(p.y), at(p.high), at(0)) + 5, y);
}

function bars(data, width) {
    const places = placeBars(data, width);
    const values = data.series.flatMap(pointsOf).flatMap(p => [p.y, p.low, p.high]);
    const x = scaleOf(data.y, [0, ...values], Math.max(Math.floor(width / 100), 4));
    const datasets = data.series.map((series, i) => ({
        ...datasetOf(series, i, data.series), barThickness: ROW - 3, grouped: false,
        inflateAmount: 0, backgroundColor: `c${series.colour} ${series.dashed ? 0.4 : 1}`,
        data: pointsOf(series).map(p => ({
            x: p.y === Infinity ? 10 * x.suggestedMax : placed(data.y, p.y), point: p,
            y: places.bars[i][p.x]}))
    }));
    if (values.includes(Infinity)) {
        x.max = x.max ?? 1.2 * x.suggestedMax;
    }
    return {
        type: "bar", datasets, height: places.height + 48,
        padding: {left: places.left + 28, right: 52}, legend: !places.named,
        scales: {x: {...x, title: {display: true, text: data.y.title, color: "ink"}},
                 y: {type: "linear", display: false, offset: false, reverse: true, min: 0,
                     max: places.height}},
        say: p => [data.groups[p.x], rangeText(data.y, p)],
        after(chart) {
            places.labels.forEach(l =>
                write(chart.ctx, l.text, l.x, chart.scales.y.getPixelForValue(l.y), l));
            datasets.filter((_, i) => chart.isDatasetVisible(i))
                .forEach(set => set.data.forEach(bar => drawBarEnds(chart, data, set, bar)));
        }
    };
}

/* ---- The chart ---- */

function legendOf(chart) {
    return chart.data.datasets.map((set, datasetIndex) => ({
        text: set.label, datasetIndex, hidden: !chart.isDatasetVisible(datasetIndex),
        pointStyle: set.pointStyle, rotation: set.rotation, fillStyle: set.inside,
        strokeStyle: set.borderColor, lineWidth: 1.4, fontColor: set.empty ? "dim" : "ink"
    })).filter(item => item.text !== undefined);
}

function optionsOf(form) {
    const label = item => [item.dataset.label, form.say(item.raw.point)].flat();
    return {
        responsive: false, maintainAspectRatio: false, devicePixelRatio: 1, animation: false,
        indexAxis: form.type === "bar" ? "y" : "x", scales: form.scales, hover: {mode: null},
        layout: {padding: form.padding ?? {right: 4}}, events: ["mousemove", "mouseout", "click"],
        plugins: {
            legend: {display: form.legend ?? true, align: "start",
                     labels: {usePointStyle: true, boxWidth: 9, boxHeight: 7, padding: 12,
                              generateLabels: legendOf}},
            tooltip: {mode: "nearest", intersect: false, axis: form.type === "bar" ? "y" : "xy",
                      displayColors: false, backgroundColor: "ink", titleColor: "bg",
                      bodyColor: "bg", filter: item => item.dataset.label !== undefined,
                      callbacks: {title: () => "", label}}
        }
    };
}

/* Adds a chart to the end of `parent`, at most `width` pixels wide. Returns its svg, which has the
 * object of Chart.js as `chart`. */
function drawChart(parent, data, width) {
    width = Math.max(Math.min(width, CHART_WIDTH), NARROWEST);
    const form = (data.kind === "bars" ? bars : lines)(data, width);
    const svg = add(parent, "svg", {role: "img", "font-family": FONT, "aria-label":
        `${data.title}: ${data.y.title} by ${data.x?.title || "group"}. Its CSV has the numbers.`});
    const ctx = new SvgContext(svg, width, form.height + 600);
    const hook = draw => chart => {
        ctx.save();
        draw?.(chart);
        ctx.restore();
    };
    Object.assign(Chart.defaults.font, {family: FONT, size: 13});
    Chart.defaults.color = "dim";
    svg.chart = new Chart(ctx, {
        type: form.type, data: {datasets: form.datasets}, options: optionsOf(form),
        platform: svgPlatform(svg),
        plugins: [{id: "ours", beforeDatasetsDraw: hook(form.before),
                   afterDatasetsDraw: hook(form.after)}]
    });
    svg.chart.resize(width, form.height + svg.chart.legend.height + (form.grow?.(svg.chart) ?? 0));
    if (form.marks?.some(m => m.row < 0 || m.label !== m.text)) {
        addFold(parent, "more", `All ${form.marks.length} marks`, inside => {
            const list = add(inside, "dl");
            for (const m of form.marks) {
                const times = m.to > m.from ? [m.from, m.to] : [m.from];
                add(list, "dt", {}, times.map(t => valueText(data.x, t)).join(" to "));
                add(list, "dd", {}, m.text);
            }
        });
    }
    return svg;
}
