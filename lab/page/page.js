/*
 * page.js - what all scripts of a report need: elements, and numbers as people read them.
 *
 * The scripts of this folder are one script in the page; report.js starts it. They make elements
 * and never markup, so that nothing in the data can be more than text.
 */
"use strict";

const SVG = "http://www.w3.org/2000/svg";
const NARROWEST = 240; /* pixels of a figure: a page that is not shown has no width at all */
const FONT = "system-ui, 'Segoe UI', Roboto, 'Noto Sans', 'DejaVu Sans', sans-serif";

/* One decimal is enough for pixels. */
function round(value) {
    return typeof value === "number" ? Math.round(value * 10) / 10 : value;
}

/* Adds an element to the end of `parent`. What is undefined is left out. */
function add(parent, name, attributes = {}, text) {
    const svg = name === "svg" || parent.namespaceURI === SVG;
    const element = svg ? document.createElementNS(SVG, name) : document.createElement(name);
    for (const [key, value] of Object.entries(attributes)) {
        if (value !== undefined) {
            element.setAttribute(key, round(value));
        }
    }
    if (text !== undefined) {
        element.textContent = text;
    }
    return parent.appendChild(element);
}

/* A number keeps its unit on its line. Not for what is copied. */
function prose(text) {
    return text.replace(/(\d) (?=(%|s|ms|µs|us|B|KiB|MiB|bytes|min)(?!\w))/g, "$1\u00a0");
}

/**
 * Appends text in which words between backticks are code, and returns the element.
 * @param {Element} element
 * @param {string} text
 */
function appendProse(element, text) {
    text.split(/`([^`]+)`/).forEach((part, i) => {
        if (i % 2 === 1) {
            add(element, "code", {}, part);
        } else {
            element.append(prose(part));
        }
    });
    return element;
}

function addProse(parent, text, style) {
    return appendProse(add(parent, "p", {class: style}), text);
}

/* A fold. `fill` gets its inside when it opens for the first time; `show()` opens it at once. */
function addFold(parent, style, title, fill) {
    const fold = add(parent, "details", {class: style});
    add(fold, "summary", {}, title);
    fold.show = () => {
        fold.open = true;
        if (fold.children.length === 1) {
            fill(add(fold, "div"));
        }
    };
    fold.addEventListener("toggle", () => fold.open && fold.show());
    return fold;
}

/* "1,234.50" */
function decimals(value, digits) {
    const [whole, part] = Math.abs(value).toFixed(digits).split(".");
    return (value < 0 && /[1-9]/.test(whole + (part ?? "")) ? "−" : "") +
        whole.replace(/\B(?=(\d{3})+$)/g, ",") + (part ? "." + part : "");
}

/* Three digits, as people read them: "1,234", "12.3", "0.13". */
function number(value) {
    const size = Math.abs(value);
    if (!isFinite(value)) {
        return isNaN(value) ? "–" : value < 0 ? "−∞" : "∞";
    }
    if (value === Math.round(value) || size >= 99.95) {
        return decimals(value, 0);
    }
    const small = Math.min(1 - Math.floor(Math.log10(size)), 20);
    return decimals(value, size >= 9.995 ? 1 : size >= 0.0995 ? 2 : small);
}

/* Microseconds: "1.24 s", "287 ms", "35 µs". */
function duration(us, digits = number) {
    const size = Math.abs(us);
    if (us === 0 || !isFinite(us)) {
        return us === 0 ? "0 s" : number(us);
    }
    return size < 999.5 ? digits(us) + " µs"
        : size < 999500 ? digits(us / 1e3) + " ms" : digits(us / 1e6) + " s";
}

/* "1 script", "2 scripts" */
function counted(count, thing) {
    return `${number(count)} ${thing}${count === 1 ? "" : "s"}`;
}
