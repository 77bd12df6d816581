/*
 * text.js - elements, numbers and bytes as text. The Makefile joins the scripts, this one first.
 *
 * Keys, values and names are hostile. They reach the page only as text nodes; its policy forbids
 * every other way. Bytes are strings with one character for each, as atob gives them.
 */
'use strict';

const $ = id => document.getElementById(id);
const SVG_TAGS = ['svg', 'g', 'path', 'circle', 'text'];

/* Appends an element such as 'span.dim' to the parent, if there is one. */
function el(parent, what, text = '', attributes = {}) {
    const [tag, ...classes] = what.split('.').filter(Boolean);
    const e = SVG_TAGS.includes(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag)
                                     : document.createElement(tag);
    if (classes.length > 0) e.classList.add(...classes);
    e.textContent = text;
    for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value);
    parent?.append(e);
    return e;
}

/* Leaves an equal text alone, so that a selection stays and a screen reader keeps quiet. */
function say(e, text) {
    if (e.textContent !== text) e.textContent = text;
}

/**
 * Says the text, and after it links to the page at `origin`, if there is one.
 * @param {HTMLElement} e
 * @param {string} text
 * @param {string} [origin]
 */
function sayWithLink(e, text, origin) {
    if (!origin) return say(e, text);
    if (e.textContent === `${text} Open ${origin}/`) return;
    e.replaceChildren(`${text} Open `, el(null, 'a', `${origin}/`, {href: `${origin}/`}));
}

/* Gives the parent one child for each item. A child whose id stays is kept, with its focus. */
function fill(parent, items, idOf, make, update = () => {}) {
    const ids = new Set(items.map(idOf));
    [...parent.children].filter(e => !ids.has(e.itemId)).forEach(e => e.remove());
    const old = new Map([...parent.children].map(e => [e.itemId, e]));
    items.forEach((item, i) => {
        const e = old.get(idOf(item)) ?? Object.assign(make(item), {itemId: idOf(item)});
        if (parent.children[i] !== e) parent.insertBefore(e, parent.children[i] ?? null);
        update(e, item);
    });
}

/* A button that is really disabled would drop the focus. */
function enable(button, on) {
    button.setAttribute('aria-disabled', !on);
}

function onPress(button, action) {
    button.onclick = () => button.getAttribute('aria-disabled') === 'true' || action();
    return button;
}

/* ---- Numbers. The gateway leaves out zeros, and writes those of 64 bits as strings. */

const num = field => Number(field ?? 0);
const whole = field => BigInt(field ?? 0).toLocaleString('en');
const rough = n => n.toLocaleString('en', {maximumSignificantDigits: n < 10 ? 2 : 3});
const several = (n, word) => `${whole(n)} ${word}${num(n) === 1 ? '' : 's'}`;
const leaseText = id => BigInt.asUintN(64, BigInt(id)).toString(16).padStart(16, '0');

function sizeText(bytes) {
    const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
    return `${rough(bytes / 1000 ** power)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

function timeText(us) {
    return us >= 1e6 ? `${rough(us / 1e6)} s` : `${rough(us / 1e3)} ms`;
}

/* ---- Bytes */

const bytesOf = field => atob(field ?? '');
const arrayOf = bytes => Uint8Array.from(bytes, c => c.charCodeAt(0));
const hex = c => c.charCodeAt(0).toString(16).padStart(2, '0');
const byte = code => String.fromCharCode(code);
const utf8 = text => Array.from(new TextEncoder().encode(text), byte).join('');
const ESCAPES = {'\n': '\\n', '\\': '\\\\'};
const escaped = bytes => bytes.replace(/[^]/g, c => ESCAPES[c] ?? `\\x${hex(c)}`);

/* The first `max` bytes as text; null if they are no UTF-8. */
function decoded(bytes, max) {
    try {
        return new TextDecoder('utf-8', {fatal: true, ignoreBOM: true})
            .decode(arrayOf(bytes.slice(0, max)), {stream: bytes.length > max});
    } catch {
        return null;
    }
}

/* One line. What is invisible, or turns the text around, becomes \n or \xNN. So does a space,
 * unless it stands alone between other characters. A backslash is doubled, as in the log. */
function lineOf(bytes, max = 300) {
    const line = decoded(bytes, max)?.replace(/(?! )[\p{C}\p{Z}\\]/gu, c => escaped(utf8(c))) ??
        bytes.slice(0, max).replace(/[^ -~]|\\/g, escaped);
    const text = line.replace(/^ +| +$| {2,}/g, escaped);
    return bytes.length > max ? `${text}…` : text;
}

/* The reverse, for what a person types. */
function typedBytes(text) {
    return utf8(text).replace(/\\[n\\]|\\[xX]([0-9a-fA-F]{2})/g,
                              (all, n = all === '\\n' ? '0a' : '5c') => byte(parseInt(n, 16)));
}

/* The first key behind all with this prefix; '' if there is none. */
function prefixEnd(prefix) {
    let size = prefix.length;
    while (size > 0 && prefix[size - 1] === '\xff') size--;
    return size === 0 ? '' : prefix.slice(0, size - 1) + byte(prefix.charCodeAt(size - 1) + 1);
}

/* The keys from `begin` up to `end`, which is '' if there is no bound. */
function rangeText({begin, end}) {
    if (end === '') return begin === '\0' || begin === '' ? 'all keys' : `from ${lineOf(begin)} on`;
    if (end === `${begin}\0`) return lineOf(begin);
    return end === prefixEnd(begin) ? `${lineOf(begin)}*` : `${lineOf(begin)} up to ${lineOf(end)}`;
}

/* The start of a value, as text or else in hexadecimal, and how many bytes of it that shows. */
function valueText(bytes) {
    const TEXT_MAX = 16384, BINARY_MAX = 1024;
    const text = decoded(bytes, TEXT_MAX);
    if (text !== null && !/[^\P{Cc}\t\r\n]/u.test(text)) {
        return {text: text.replace(/\p{Bidi_Control}/gu, c => escaped(utf8(c))), shown: TEXT_MAX};
    }
    return {text: Array.from(bytes.slice(0, BINARY_MAX), hex).join(' '), shown: BINARY_MAX,
            binary: true};
}
