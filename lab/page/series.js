/*
 * series.js - plots the measures of a comparison against the list of values in its script.
 */

/**
 * These are the parts of the JSON (compare_data.c) and of a chart (plot.js) that matter here.
 * @typedef {{engine: string, obstacle?: string, caveat?: string,
 *            measures: Record<string, Record<string, number>>}} SeriesCell
 * @typedef {{path: string, engines: SeriesCell[],
 *            series?: {axis: string, value: number, latency: string, word?: string,
 *                      warning?: string}}} SeriesPoint
 * @typedef {{trials: number, scripts: SeriesPoint[],
 *            measures: Record<string, {title: string, unit: string}>}} SeriesData
 * @typedef {{colour: number, points: number[][]}} SeriesLine
 */

/* Positive values that differ by such a factor get a logarithmic axis. Above a linear x, it takes
   more, because a logarithmic y would bend a straight line. */
const LOG_RATIO = 20;
const SEMI_LOG_RATIO = 100;

/** @param {number[]} values */
function needsLog(values, ratio = LOG_RATIO) {
    const least = Math.min(...values);
    return least > 0 && Math.max(...values) >= ratio * least;
}

/**
 * Returns an engine's line, and apart from it the points that have a caveat.
 * @param {SeriesPoint[]} scripts
 * @param {number} e - the index of the engine
 * @param {string} word - the name of the measure
 */
function engineSeries(scripts, e, word) {
    const {engine} = scripts[0].engines[e];
    /** @param {SeriesCell} cell */
    const isPartial = cell => "mean_partial" in cell.measures[word];
    /** @param {SeriesCell} cell */
    const caveatOf = cell =>
        [cell.caveat, isPartial(cell) && "some runs never began",
         cell.measures[word].unfinished && "lower bound"].filter(Boolean).join(", ");
    /** @param {string} caveat */
    const pointsWith = caveat => scripts.map(({series: {value}, engines: {[e]: cell}}) => {
        const m = cell.measures[word];
        if (caveatOf(cell) !== caveat) {
            return [value, null];
        }
        if (cell.obstacle) {
            return [value, m.mean_partial ?? null];
        }
        return m.mean === null ? [value, m.mean_bound ?? null]
            : [value, m.mean, Math.max(m.mean_low ?? m.min, 0), m.mean_high ?? m.max];
    });
    const caveats = new Set(scripts.map(script => caveatOf(script.engines[e])).filter(Boolean));
    return [lineOf(engine, pointsWith("")),
            ...[...caveats].map(caveat => ({
                ...lineOf(engine, pointsWith(caveat).filter(([, y]) => y !== null)),
                name: `${titleOf(engine)}, ${caveat}`, crosses: true}))];
}

/** @param {SeriesLine} series */
function heightsOf(series) {
    return series.points.map(([, y]) => y).filter(y => y !== null);
}

/**
 * @param {SeriesData} data
 * @param {SeriesPoint[]} scripts
 * @param {string[]} measure - its name in the JSON, and perhaps a shorter title
 */
function seriesChart(data, scripts, [word, name = data.measures[word].title]) {
    const {unit} = data.measures[word];
    const {axis} = scripts[0].series;
    const series = scripts[0].engines.flatMap((_, e) => engineSeries(scripts, e, word));
    const heights = series.flatMap(heightsOf);
    const values = scripts.map(script => script.series.value);
    const names = Object.fromEntries(scripts.map(({series: point}) => [point.value, point.word]));
    const logX = needsLog(values);
    const log = needsLog(heights, logX ? LOG_RATIO : SEMI_LOG_RATIO);
    const at = logX ? values.map(Math.log) : values;
    const crowded = at.some((x, i) => x - at[i - 1] < (at.at(-1) - at[0]) / 12);
    return heights.some(y => y > 0) && {
        kind: "line", title: `${name[0].toUpperCase()}${name.slice(1)} by ${axis.split(", ")[0]}`,
        about: data.trials === 1 ? "Each point is one run." : `Means of ${data.trials} runs, with ` +
            (data.trials < 6 ? "their range." : "their 95 % confidence intervals."),
        x: scripts[0].series.word
            ? {title: axis, min: values[0] - 0.5, max: values.at(-1) + 0.5, ticks: values, names}
            : {title: axis, log: logX, min: values[0], max: values.at(-1),
               ticks: crowded ? undefined : values},
        y: {title: unit === "rate" ? `${name}, operations per second` : name,
            time: unit === "us", log, min: log ? undefined : 0},
        marks: scripts.flatMap(({series: {value}, engines}) => engines.filter(c => c.obstacle)
            .map(cell => [value, value, `${titleOf(cell.engine)}: ${cell.obstacle}`])),
        series
    };
}

/**
 * Returns how much the lines of a chart rise or fall, each as a share of its height. An engine's
 * crosses count as part of its line.
 * @param {{series: SeriesLine[]}} chart
 */
function changeOf(chart) {
    return [...new Set(chart.series.map(line => line.colour))]
        .map(colour => chart.series.filter(line => line.colour === colour).flatMap(heightsOf))
        .reduce((sum, ys) => sum + (1 - Math.min(...ys) / Math.max(...ys) || 0), 0);
}

/**
 * Of the main measures, the one that the list changes most comes first. The pause is among
 * them only if runs often had downtime, because otherwise it may be just the spacing of the probes.
 * @param {SeriesData} data
 * @param {SeriesPoint[]} scripts
 */
function chartsOfSeries(data, scripts) {
    const {latency} = scripts[0].series;
    const calls = latency === "majority_p50_us" ? "call" : "put";
    const main = [["catch_up_us"], [latency, `median ${calls}`], ["throughput"]];
    const tails = [[latency.replace("p50", "p99"), `p99 ${calls}`],
                   ["majority_failed_percent", "failed calls (%)"]];
    const outages = scripts.some(({engines}) => engines.some(({measures}) =>
        measures.down_us.p75 > 0 || measures.pause_us.unfinished));
    (outages ? main : tails).unshift(["pause_us"]);
    const shown = [...main, ...tails].map(([word]) => word);
    const others = Object.keys(data.measures).filter(w => !shown.includes(w)).map(w => [w]);
    /** @param {string[][]} rows */
    const charts = rows => rows.map(row => seriesChart(data, scripts, row)).filter(Boolean);
    return [...charts(main).sort((a, b) => changeOf(b) - changeOf(a)), ...charts(tails),
            {kind: "fold", title: "Plots of the other measures", parts: charts(others)}];
}

/** @param {SeriesData} data */
function seriesParts(data) {
    /** @param {SeriesPoint} script */
    const fileOf = script => script.path.replace(/@[^@]*$/, "");
    const points = data.scripts.filter(script => script.series);
    const files = [...new Set(points.map(fileOf))];
    return files.flatMap(file => {
        const scripts = points.filter(script => fileOf(script) === file)
            .sort((a, b) => a.series.value - b.series.value);
        const {warning} = scripts[0].series;
        return scripts.length < 2 ? [] : [files.length > 1 && {kind: "command", text: file},
                                          warning && {kind: "badges", items: [[warning, "warn"]]},
                                          ...chartsOfSeries(data, scripts)];
    });
}
