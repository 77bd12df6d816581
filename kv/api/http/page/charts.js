/*
 * charts.js - throughput and latency over time. The nodes only count; the history is the page's.
 */

const HISTORY_MS = 300000, GAP_MS = 5000;

/* Of all nodes together. A mean of nothing is null. */
const total = (loads, tally, field) => loads.reduce((sum, load) => sum + load[tally][field], 0);
const done = tally => loads => total(loads, tally, 'count') - total(loads, tally, 'failed');
const mean = tally => loads =>
    total(loads, tally, 'count') === 0 ? null :
        total(loads, tally, 'sum_us') / total(loads, tally, 'count');

/* The bound of the bucket that holds the 99th of 100. None took longer than all together. */
const tail = tally => loads => {
    const buckets = loads.flatMap(load => load[tally].buckets).filter(b => b.count > 0);
    let left = 0.99 * total(loads, tally, 'count');
    const bucket = buckets.sort((a, b) => a.upto_us - b.upto_us).find(b => (left -= b.count) <= 0);
    const all_us = loads.reduce((sum, load) => sum + load[tally].sum_us * load.seconds, 0);
    return bucket ? Math.min(bucket.upto_us, all_us) : null;
};

/* A scale has its lines, and tells how far up a value is, from 0 to 1. */
function linear(values) {
    const max = Math.max(2, ...values), unit = 10 ** Math.floor(Math.log10(max));
    const top = unit * ([1, 2, 4, 6].find(step => step * unit >= max) ?? 10);
    return {lines: [0, top / 2, top], up: value => value / top};
}

/* For times, which one election makes a thousand times longer. */
function logarithmic(values) {
    const powers = values.map(us => Math.log10(Math.max(10, us)));
    const low = Math.floor(Math.min(3, ...powers)), high = Math.ceil(Math.max(4, ...powers));
    return {lines: Array.from({length: high - low + 1}, (_, i) => 10 ** (low + i)),
            up: us => Math.max(0, Math.log10(us) - low) / (high - low)};
}

const times = (title, tally) => ({
    title, text: timeText, scale: logarithmic, series: {mean: mean(tally), 'p99 ≤': tail(tally)},
});

const CHARTS = [
    {title: 'Requests per second', text: rough, scale: linear, series: {
        writes: done('writes'), reads: done('reads'),
        failed: loads => total(loads, 'writes', 'failed') + total(loads, 'reads', 'failed'),
    }},
    times('Write latency', 'writes'), times('Read latency', 'reads'),
    times('Log sync latency', 'log_syncs'),
];

class Charts {
    constructor(samples) {
        this.samples = samples;
        this.parts = CHARTS.map(chart => {
            const figure = el($('charts'), 'figure');
            el(figure, 'h2', chart.title);
            const legend = el(figure, 'figcaption.note.legend');
            const values = Object.keys(chart.series).map((name, k) => {
                const span = el(legend, 'span');
                span.append(el(null, `i.s${k}`), `${name} `);
                return el(span, 'b');
            });
            return {values, svg: el(figure, 'svg', '', {'aria-hidden': true})};
        });
    }

    add(cluster) {
        const at = performance.timeOrigin + performance.now();
        const loads = cluster.answering.flatMap(e => e.load ?? []);
        const values = CHARTS.map(chart =>
            Object.values(chart.series).map(of => loads.length > 0 ? of(loads) : null));
        this.samples = this.samples.filter(s => at - s.at <= HISTORY_MS);
        this.samples.push({at, values, outage: !!cluster.why && !cluster.why.serves});
        CHARTS.forEach((chart, i) => this.draw(chart, i));
    }

    draw(chart, index) {
        const {svg, values} = this.parts[index], samples = this.samples;
        const last = samples[samples.length - 1], width = svg.getBoundingClientRect().width;
        const seconds = Math.max(60, 10 * Math.ceil((last.at - samples[0].at) / 10000));
        const {lines, up} = chart.scale(samples.flatMap(s => s.values[index]).filter(Boolean));
        const top = lines[lines.length - 1];
        const x = at => (width - (width - 48) * (last.at - at) / (seconds * 1000)).toFixed(1);
        const y = value => (110 - 102 * up(value)).toFixed(1);
        const before = i => i > 0 && samples[i].at - samples[i - 1].at < GAP_MS && samples[i - 1];
        svg.replaceChildren();
        for (const value of lines) {
            el(svg, 'path.grid', '', {d: `M48,${y(value)}H${width}`});
            el(svg, 'text', chart.text(value), {x: 42, y: y(value), dy: 4, 'text-anchor': 'end'});
        }
        el(svg, 'text', `${seconds} s ago`, {x: 48, y: 126});
        el(svg, 'text', 'now', {x: width, y: 126, 'text-anchor': 'end'});
        el(svg, 'path.outage', '', {d: samples.map((s, i) => s.outage && before(i) ?
            `M${x(before(i).at)},${y(top)}H${x(s.at)}V${y(0)}H${x(before(i).at)}z` : '').join('')});
        values.forEach((label, k) => {
            const of = sample => sample ? sample.values[index][k] : null;
            const d = samples.map((s, i) => of(s) === null ? '' :
                `${of(before(i)) === null ? 'M' : 'L'}${x(s.at)},${y(of(s))}`).join('');
            const alone = samples.filter((s, i) =>
                of(s) !== null && of(before(i)) === null && of(samples[i + 1]) === null);
            for (const s of alone) el(svg, `circle.s${k}`, '', {cx: x(s.at), cy: y(of(s)), r: 2.5});
            if (k === 0 || samples.some(of)) el(svg, `path.s${k}`, '', {d});
            say(label, of(last) === null ? '–' : chart.text(of(last)));
        });
    }
}
