/*
 * panes.js - the buttons that choose what stands under the pictures when clusters run side by side
 * on a low screen. panes.css decides when that is so, and hides the other panes.
 */
const PANES = {logs: 'Logs', story: 'Events', rule: 'Rule', help: 'Help'};

class Panes {
    /** @param {HTMLElement} parent */
    constructor(parent) {
        this.box = el(parent, 'div.segments.panes', {
            role: 'group',
            'aria-label': 'What to show below the diagrams',
        });
        for (const [pane, title] of Object.entries(PANES)) {
            el(this.box, 'button', {value: pane, onclick: () => this.show(pane)}, title);
        }
        this.show('logs');
    }

    /** @param {string} pane - a key of PANES */
    show(pane) {
        document.body.dataset.pane = pane;
        for (const button of this.box.children) {
            button.setAttribute('aria-pressed', button.value === pane);
        }
        /* A list cannot scroll while it is hidden, so it has not followed its newest item. */
        if (this.box.offsetParent !== null) {
            document.querySelectorAll('.story, .logs').forEach(list => {
                list.scrollTo(list.scrollWidth, list.matches('.story') ? list.scrollHeight : 0);
            });
        }
    }
}
