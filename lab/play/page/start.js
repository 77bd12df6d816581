/*
 * start.js - what the playground's page does first: it checks the browser, builds the stage, and
 * puts a run on it. stage.js says how lessons and films get in before that.
 */
const OLD_BROWSER = 'This browser is too old for the playground, or has WebAssembly switched ' +
    'off. Open this file in Chrome 114, Firefox 125, Safari 17 or later.';

/* Popovers came last of all that the page uses. A film needs no WebAssembly. */
function browserSuffices() {
    return 'showPopover' in HTMLElement.prototype && 'DecompressionStream' in window &&
        ('WebAssembly' in window || document.getElementById('film') !== null);
}

/* A script that the page holds opens at its end. This says so, and offers its beginning. */
function introduce(stage, script) {
    const name = script.match(/^break (\S+)/m)?.[1];
    const mutant = Session.mutants().find(one => one.name === name);
    const box = el(stage.panel.parentNode, 'div.film-caption');
    stage.caption.before(box);
    el(box, 'h2', {}, `This page contains a run${mutant ? ' on engines that break a rule' : ''}`);
    el(box, 'p.note', {}, mutant ? `The rule: ${mutant.rule}` : '');
    el(el(box, 'div.actions'), 'button', {
        onclick: async () => {
            if (await stage.load(script)) {
                stage.seek(0);
                stage.stopsAtEnd = true;
                stage.toggle();
            }
        },
    }, 'Watch it from the start');
    stage.addEventListener('frame', ({detail: [frame]}) => {
        box.hidden = stage.panel.hasChildNodes() || frame.broken !== (name ?? '');
    });
}

addEventListener('DOMContentLoaded', async () => {
    if (!browserSuffices()) {
        el(document.body, 'p', {role: 'alert'}, OLD_BROWSER);
        return;
    }
    const stage = new Stage();
    const held = document.getElementById('script')?.textContent;
    window.stage = stage;
    if (held && stage.live) {
        introduce(stage, held);
    }
    const plays = dispatchEvent(new CustomEvent('stage', {detail: stage, cancelable: true}));
    if (stage.loads > 0 || stage.loadShared()) {
        return;
    }
    if (!stage.live) {
        stage.say('This page has no engines. `make playground` writes one that does.');
    } else if (await stage.load(held ?? FIRST_SCRIPT) && plays && !held && !calm()) {
        stage.play();
    }
});
