/*
 * cluster.js - one cluster on the stage: it puts picture, counts, logs, events and rule together,
 * and raises the alarm when a frame says that a property is violated.
 */
'use strict';

const HARM_TITLES = {
    split: 'The nodes disagree about the log.',
    stale: 'A client has read a stale value.',
    lost: 'An acknowledged write is lost.',
};

class ClusterView {
    constructor(stage, parent, index) {
        const box = el(el(parent, 'article.cluster'), 'div.parts');
        this.heads = [];
        const part = (name, title) => {
            const made = el(box, `div.part.${name}-part`);
            const head = el(made, 'div.part-head');
            el(head, title ? 'h3' : 'h2', {}, title);
            this.heads.push(head.firstChild);
            return [made, head];
        };
        this.alarm = el(box, 'div.alarm', {role: 'alert'});
        const [picture, head] = part('ring', '');
        this.title = head.firstChild;
        this.status = el(head, 'p.status');
        this.ring = new Ring(picture, (what, element) => {
            stage.menu.open(what, stage.frames[index], element);
        });
        const newest = el(picture, 'p.newest', {'aria-hidden': 'true'});
        this.counts = el(picture, 'dl.counts');
        const [logs, logsHead] = part('logs', 'Logs');
        this.legend = el(logsHead, 'ul.key');
        this.logs = el(logs, 'div.logs', {tabindex: 0, role: 'group', 'aria-label': 'Logs'});
        this.calls = el(logs, 'ul.calls', {'aria-label': 'Recent client calls'});
        const list = el(part('story', 'What happens')[0], 'ol.story');
        const [rule, ruleHead] = part('rule', 'The rule behind it');
        this.caveat = el(ruleHead, 'span.bad');
        this.story = new Story({list, card: el(rule, 'div.rule'), newest}, stage.rules,
            () => {
                stage.pause();
                stage.panes.show('rule');
            });
    }

    draw(frame, events, options) {
        const {violation, harm, broken} = frame;
        const held = (frame.rules ?? []).map(({kind, from, to, type}) => {
            return `${kind} ${from || '*'}>${to || '*'} ${type}`.trim();
        });
        setText(this.title, engineTitle(frame.engine));
        this.heads.forEach(head => setAttributes(head, {'data-engine': this.title.textContent}));
        setText(this.caveat, broken ? 'The source shown is the unmodified version.' : '');
        refill(this.status, [clusterWords(frame), broken, frame.timers, held], status => {
            status.append(clusterWords(frame));
            if (broken) {
                el(status, 'span.tag.bad', {}, `broken: ${broken}`);
            }
            [...frame.timers === false ? ['timers off'] : [], ...held].forEach(words => {
                el(status, 'span.tag', {}, words);
            });
        });
        refill(this.alarm, [violation, harm], () => this.fillAlarm(violation, harm));
        this.ring.draw(frame, options);
        drawCounts(this.counts, frame);
        drawSlotLegend(this.legend, frame);
        drawLogs(this.logs, frame);
        drawCalls(this.calls, frame);
        this.story.draw(events, options.playing);
        this.drawn = true;
    }

    /* One that comes while the reader watches is brought into view. */
    fillAlarm(violation, harm) {
        const add = (title, text) => {
            el(el(this.alarm, 'p'), 'b', {}, title).after(' ', text.replace(/\.?$/, '.'));
        };
        if (violation) {
            const what = violation.missed ? 'An expectation is missed' : `${violation.property} is violated`;
            add(`${what} at ${millis(violation.time)}:`, violation.text);
        }
        if (harm) {
            add(HARM_TITLES[harm.kind], harm.text);
        }
        if (this.drawn && (violation || harm)) {
            this.alarm.scrollIntoView({block: 'nearest'});
        }
    }
}
