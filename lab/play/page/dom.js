/*
 * dom.js - what all parts of the playground share: making elements, icons, and words for numbers.
 *
 * Elements are made, never parsed from markup, so nothing in a script or a film can be more than
 * text.
 */
const SVG_SPACE = 'http://www.w3.org/2000/svg';

/* Paths in a square of 24 around 0 0. */
const ICONS = {
    play: 'M-5-8 8 0-5 8z',
    pause: 'M-7-8h5v16h-5zM2-8h5v16H2z',
    step: 'M-7-7 3 0-7 7zM4-7h3V7H4z',
    back: 'M7-7-3 0 7 7zM-7-7h3V7h-3z',
    crown: 'M-9 5-10-5-4-1 0-8 4-1 10-5 9 5z',
};

/*
 * Adds an element of HTML or SVG to `parent`: el(bar, 'button.primary', {onclick}, 'Go').
 * An attribute that begins with "on" is a listener.
 */
function el(parent, selector, attributes = {}, text = undefined) {
    const [name, ...classes] = selector.split('.');
    const element = name === 'svg' || parent.namespaceURI === SVG_SPACE
        ? document.createElementNS(SVG_SPACE, name) : document.createElement(name);
    if (classes.length > 0) {
        element.classList.add(...classes);
    }
    setAttributes(element, attributes);
    if (text !== undefined) {
        element.textContent = text;
    }
    return parent.appendChild(element);
}

/* True sets an empty attribute; false, null and undefined remove it. */
function setAttributes(element, attributes) {
    for (const [key, value] of Object.entries(attributes)) {
        if (key.startsWith('on')) {
            element.addEventListener(key.slice(2), value);
        } else if (value === false || value === null || value === undefined) {
            element.removeAttribute(key);
        } else if (element.getAttribute(key) !== String(value === true ? '' : value)) {
            element.setAttribute(key, value === true ? '' : value);
        }
    }
}

/* Leaves equal text alone, so that a selection stays and a screen reader keeps quiet. */
function setText(element, text) {
    if (element.textContent !== text) {
        element.textContent = text;
    }
}

/* Empties the element and calls `fill`, unless it shows this `state` already. */
function refill(element, state, fill) {
    const key = JSON.stringify(state);
    if (element.filledWith !== key) {
        element.filledWith = key;
        element.replaceChildren();
        fill(element);
    }
}

/* Returns the path, whose `d` may be set to another of ICONS. */
function addIcon(parent, name) {
    const svg = el(parent, 'svg.icon', {viewBox: '-12 -12 24 24', 'aria-hidden': 'true'});
    return el(svg, 'path', {d: ICONS[name]});
}

/* options: [[value, text]] */
function addOptions(select, options) {
    options.forEach(([value, text]) => el(select, 'option', {value}, text));
}

/* Microseconds as "1,234 ms", with decimals only if there are any. */
function millis(us) {
    return `${(us / 1000).toLocaleString('en', {maximumFractionDigits: 2})}\u00a0ms`;
}

/* "1 write", "2 writes" */
function counted(count, noun) {
    return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
}

/* Ascending numbers as "slot 2" or "slots 1–3, 5", with the nouns `one` and `many`. */
function slotRanges(indexes, {one, many}) {
    const firsts = indexes.filter((index, i) => indexes[i - 1] !== index - 1);
    const lasts = indexes.filter((index, i) => indexes[i + 1] !== index + 1);
    const ranges = firsts.map((first, i) => first === lasts[i] ? first : `${first}–${lasts[i]}`);
    return `${indexes.length === 1 ? one : many} ${ranges.join(', ')}`;
}

function calm() {
    return matchMedia('(prefers-reduced-motion: reduce)').matches;
}
