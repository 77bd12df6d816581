/*
 * report.js - makes the page of a result out of its JSON, and the files that can be cited.
 *
 *     {"title": "...", "program": "1.0.0 BUILD", "commit": "...", "seeds": "1 to 6",
 *      "command": "what makes it again", "lead": "A paragraph.", "parts": [...],
 *      "sections": [{"name": "e1", "title": "...", "text": ["paragraphs"], "parts": [...]}]}
 *
 * A part has a "kind": a table (table.js), a chart (plot.js), a run (run.js), or one of PARTS.
 * figures and bench write their parts. The JSON of compare has "scripts" in their place, and that
 * of show a "diagram": compare.js and showReport make parts of them.
 *
 * With #all in its address the page opens the fold of each script. With #files it holds all its
 * files as JSON in an element of that id, for scripts/export-page.
 */
"use strict";

const HAS_LIBRARY = typeof Chart !== "undefined";

/* The parts that are no figures. */
const PARTS = {
    text: (parent, {text}) => text && addProse(parent, text),
    command: (parent, {text}) => add(parent, "pre", {class: "command"}, text),
    code: (parent, {text}) => add(parent, "pre", {class: "command code"}, text),
    list(parent, {items}) {
        const list = add(parent, "ul", {class: "sentences"});
        items.forEach(item => addProse(add(list, "li"), item));
    },
    badges(parent, {items}) {
        const row = add(parent, "div", {class: "badges"});
        items.forEach(([text, tone]) => add(row, "span", {class: "badge " + tone}, text));
    },
    fold(parent, {name, title, badge, parts}) {
        const fold = addFold(parent, "fold", title, inside => drawParts(inside, parts));
        if (name) {
            fold.id = name;
        }
        if (badge) {
            add(fold.firstChild, "span", {class: "badge " + badge[1]}, badge[0]);
        }
    }
};

function showReport({diagram, red, mode, seeds, script}) {
    return {
        lead: `${counted(diagram.nodes, "node")}, ${mode}, seed ${seeds}.`,
        parts: [{kind: "badges", items: [red ? ["red", "bad"] : ["green", "good"]]},
                red && {kind: "text",
                        text: `${red.property} ${red.text} (at ${seconds(red.at)} s)`},
                {kind: "run", title: "Messages and events", ...diagram},
                {kind: "fold", title: "The scenario",
                 parts: [{kind: "code", text: script ?? "It is too long to be printed."}]}]
    };
}

/* ---- Files ---- */

/* Gives each figure among the parts a name for its files, and adds it to `all` under that name. */
function nameFigures(parts, prefix, all) {
    for (const part of (parts ?? []).filter(Boolean)) {
        if (part.kind === "fold") {
            nameFigures(part.parts, part.name ?? prefix, all);
        } else if (!PARTS[part.kind]) {
            const name = `${prefix} ${part.title}`.toLowerCase().match(/[a-z0-9]+/g).join("-");
            part.file = name.slice(0, 100);
            for (let n = 2; all.has(part.file); n++) {
                part.file = `${name.slice(0, 100)}-${n}`;
            }
            all.set(part.file, part);
        }
    }
}

/* For each ending, what makes the text of that file. */
function filesOf(part) {
    if (part.kind === "table" || part.kind === "run") {
        return {csv: () => tableCsv(part.kind === "run" ? runTable(part) : part)};
    }
    const svg = () => {
        const picture = drawChart(document.createElement("div"), part, CHART_WIDTH);
        const text = svgFile(picture);
        picture.chart.destroy();
        return text;
    };
    return {csv: () => tableCsv(chartTable(part)), ...HAS_LIBRARY && {svg}};
}

function addDownload(parent, name, ending, text) {
    const label = `Save ${name}.${ending}`;
    const button = add(parent, "button", {title: label, "aria-label": label}, ending.toUpperCase());
    button.onclick = () => {
        const link = Object.assign(document.createElement("a"), {
            href: URL.createObjectURL(new Blob([text()])), download: `${name}.${ending}`});
        link.click();
        URL.revokeObjectURL(link.href);
    };
}

/* ---- The page ---- */

function drawNumbers(parent, part, width) {
    addFold(parent, "more", "synod-sim was built without Chart.js, so here are the numbers. " +
            "For charts: make deps && make", inside => drawTable(inside, chartTable(part), width));
}

/* A figure has its part as `data`, and `fit()`, which draws it if its width has changed. */
function drawFigure(parent, part) {
    const chart = part.kind !== "table" && part.kind !== "run";
    const figure = add(parent, "figure", {class: chart ? "chart" : part.kind});
    const caption = add(figure, "figcaption");
    appendProse(add(caption, "span"), part.title);
    Object.entries(filesOf(part)).forEach(([end, text]) =>
        addDownload(caption, part.file, end, text));
    const body = add(figure, "div");
    const draw = {table: drawTable, run: drawRun}[part.kind] ??
        (HAS_LIBRARY ? drawChart : drawNumbers);
    let width;
    figure.data = part;
    figure.fit = () => {
        if (figure.clientWidth !== width) {
            width = figure.clientWidth;
            body.firstChild?.chart?.destroy();
            body.replaceChildren();
            draw(body, part, width);
            if (part.about) {
                body.children[0].after(addProse(body, part.about, "note"));
            }
        }
    };
    figure.fit();
}

function drawParts(parent, parts = []) {
    parts.filter(Boolean).forEach(part => (PARTS[part.kind] ?? drawFigure)(parent, part));
}

function addSection(parent, name, title) {
    const section = add(parent, "section", {id: name});
    add(add(section, "h2"), "a", {href: "#" + name}, title);
    return section;
}

function drawCitation(parent, data, json) {
    const section = addSection(parent, "cite", "Cite and reproduce");
    const [version, build] = data.program.split(" ");
    const list = add(section, "dl", {class: "facts"});
    for (const [title, text] of [["Synod", version], ["commit", data.commit], ["build", build],
                                 ["etcd", data.etcd_version],
                                 ["seeds", data.seeds]].filter(([, text]) => text)) {
        add(list, "dt", {}, title);
        add(list, "dd", {}, text.replace(/-dirty$/, ", with uncommitted changes"));
    }
    addProse(section, "This command reproduces the page. CITATION.cff in the sources says how to " +
                      "cite Synod.");
    PARTS.command(section, {text: data.command});
    const tools = add(section, "p", {class: "tools"}, "The whole page: ");
    addDownload(tools, "synod", "json", () => json);
    add(tools, "button", {title: "Print, or save as PDF"}, "PDF").onclick = () => print();
    const licence = document.getElementById("licence").textContent;
    if (HAS_LIBRARY) {
        addFold(section, "more", `This page includes Chart.js ${Chart.version}, under the MIT ` +
                                 "licence",
                inside => PARTS.code(inside, {text: licence}));
    }
}

/* Opens the fold that the address names. */
function follow() {
    let name = location.hash.slice(1);
    try {
        name = decodeURIComponent(name);
    } catch {
        /* A percent sign that begins no escape stands for itself. */
    }
    const target = document.getElementById(name);
    target?.show?.();
    target?.scrollIntoView();
}

function drawReport() {
    const json = document.getElementById("data").textContent;
    const data = JSON.parse(json);
    const report = data.scripts ? compareReport(data) : data.diagram ? showReport(data) : data;
    const sections = report.sections ?? [];
    const figures = new Map();
    [report, ...sections].forEach(s => nameFigures(s.parts, s.name ?? "synod", figures));
    if (location.hash === "#files") {
        const files = [...figures].flatMap(([name, part]) =>
            Object.entries(filesOf(part)).map(([ending, text]) => [`${name}.${ending}`, text()]));
        add(document.body, "pre", {id: "files"}, JSON.stringify(Object.fromEntries(files)));
        return;
    }
    document.body.classList.toggle("wide", !!data.diagram);
    const header = add(document.body, "header");
    const main = add(document.body, "main");
    add(header, "h1", {}, data.title);
    if (report.lead) {
        addProse(header, report.lead, "lead");
    }
    if (sections.length > 1 && report.contents !== false) {
        const list = add(add(main, "nav", {"aria-label": "Contents"}), "ul");
        sections.forEach(s => add(add(list, "li"), "a", {href: "#" + s.name}, s.title));
    }
    drawParts(main, report.parts);
    for (const {name, title, text = [], parts} of sections) {
        const section = addSection(main, name, title);
        text.forEach(paragraph => addProse(section, paragraph));
        drawParts(section, parts);
    }
    drawCitation(main, data, json);
    if (location.hash === "#all") {
        document.querySelectorAll(".fold[id]").forEach(fold => fold.show());
    }
    /* A scroll bar, a turned phone or a fold that opens again changes the width of figures. */
    const fit = () => document.querySelectorAll("figure")
        .forEach(figure => figure.closest("details:not([open])") || figure.fit());
    fit();
    addEventListener("resize", fit);
    addEventListener("toggle", fit, true);
    addEventListener("hashchange", follow);
    addEventListener("click", event => event.target.hash === location.hash && follow());
    follow();
}

/* synod-sim page does not know what the scripts need. Half a page must not pass for the result. */
addEventListener("DOMContentLoaded", () => {
    try {
        drawReport();
    } catch (error) {
        document.querySelectorAll("header, main").forEach(part => part.remove());
        const main = add(document.body, "main");
        add(main, "h1", {}, "This result cannot be drawn");
        addProse(main, "Its JSON is damaged, or another version of Synod wrote it. To regenerate " +
                       'it, run the command in its "command" field.');
        PARTS.code(main, {text: String(error)});
        throw error;
    }
});
