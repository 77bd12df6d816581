/*
 * svg.js - lets Chart.js draw into an SVG element in place of a canvas.
 *
 * So a chart is sharp in print, has text that can be searched, follows light and dark without being
 * drawn again, and can be saved for a paper. This is only the part of a canvas that the charts of
 * plot.js call. A colour is the name of one in page.css, perhaps with an opacity: "c0", "c0 0.16".
 */
"use strict";

const RULER = document.createElement("canvas").getContext("2d");

function textWidth(text, font) {
    RULER.font = font;
    return RULER.measureText(text).width;
}

class SvgContext {
    constructor(svg, width, height) {
        this.canvas = {width, height, getContext: () => this};
        this.svg = this.parent = svg;
        this.saved = [];
        this.moves = "";
        this.dashes = [];
    }

    /* Chart.js begins each picture with this. */
    clearRect() {
        const {width, height} = this.canvas;
        Object.entries({width, height, viewBox: `0 0 ${width} ${height}`})
            .forEach(([key, value]) => this.svg.setAttribute(key, value));
        this.svg.replaceChildren();
    }

    save() { this.saved.push({...this}); }
    restore() { Object.assign(this, this.saved.pop(), {path: this.path}); }
    setTransform() { this.moves = ""; }
    resetTransform() { this.moves = ""; }
    translate(x, y) { this.moves += `translate(${round(x)} ${round(y)})`; }
    rotate(angle) { this.moves += `rotate(${round(angle * 180 / Math.PI)})`; }
    setLineDash(dashes) { this.dashes = dashes; }

    /* With the box around the text: the legend strikes a hidden series through by it. */
    measureText(text) {
        const {font, textAlign = "left", textBaseline = "alphabetic"} = this;
        return Object.assign(RULER, {font, textAlign, textBaseline}).measureText(text);
    }

    to(letter, ...numbers) { this.path += letter + numbers.map(round).join(" "); }
    beginPath() { this.path = ""; }
    closePath() { this.to("z"); }
    moveTo(x, y) { this.to("M", x, y); }
    lineTo(x, y) { this.to(this.path ? "L" : "M", x, y); }
    quadraticCurveTo(...numbers) { this.to("Q", ...numbers); }

    /* Always a whole circle: the sign of a point. */
    arc(x, y, radius) {
        this.to("M", x - radius, y);
        [2, -2].forEach(across => this.to("a", radius, radius, 0, 1, 0, across * radius, 0));
    }

    rect(x, y, width, height) {
        this.to("M", x, y, x + width, y, x + width, y + height, x, y + height);
        this.closePath();
        this.box = {x, y, width, height};
    }

    /* Always to a rectangle. An svg in the svg clips what is outside of it. */
    clip() {
        const viewBox = Object.values(this.box).map(round).join(" ");
        this.parent = add(this.parent, "svg", {...this.box, viewBox});
    }

    paint(name, how, colour, attributes, text) {
        const [hue, opacity] = colour.split(" ");
        add(this.parent, name, {...attributes, style: `${how}:var(--${hue})`,
                                [how + "-opacity"]: opacity, transform: this.moves || undefined},
            text);
    }

    fill() { this.paint("path", "fill", this.fillStyle, {d: this.path}); }

    stroke() {
        this.paint("path", "stroke", this.strokeStyle,
                   {d: this.path, fill: "none", "stroke-width": this.lineWidth,
                    "stroke-linejoin": "round",
                    "stroke-dasharray": this.dashes.join() || undefined});
    }

    fillText(text, x, y) {
        const [, bold, size] = this.font.match(/(bold )?(\d+)px/);
        const down = {top: 0.85, middle: 0.35, bottom: -0.2}[this.textBaseline] ?? 0;
        this.paint("text", "fill", this.fillStyle,
                   {x, y: y + down * size, "font-size": size, "font-weight": bold && 600,
                    "text-anchor": {center: "middle", right: "end"}[this.textAlign]}, text);
    }
}

/* Gives Chart.js the pointer of the SVG element, for its tooltips and its legend. */
function svgPlatform(svg) {
    return class extends Chart.BasicPlatform {
        addEventListener(chart, type, listener) {
            svg.addEventListener(type, native => {
                const box = svg.getBoundingClientRect();
                listener({type, chart, native,
                          x: native.clientX - box.x, y: native.clientY - box.y});
            });
        }
    };
}

/* A picture as a file of its own, in the colours of a light page. */
function svgFile(svg) {
    const colours = getComputedStyle(document.documentElement);
    const copy = svg.cloneNode(true);
    copy.prepend(add(copy, "rect", {width: "100%", height: "100%", style: "fill:var(--bg)"}));
    const light = name => colours.getPropertyValue(name).match(/#\w+/);
    return new XMLSerializer().serializeToString(copy)
        .replace(/style="(\w+): ?var\((--\w+)\);?"/g, (_, how, name) => `${how}="${light(name)}"`);
}
