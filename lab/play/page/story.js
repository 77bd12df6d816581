/*
 * story.js - the events of a cluster in words, and the rule behind one of them: its
 * property, its paper and its lines of source. rules.txt says which event has which rule.
 */
const MOMENTS_SHOWN = 30;

/* These follow from others, so their rules give way. */
const ROUTINE_KINDS = ['write', 'durable', 'apply', 'start', 'receive', 'send', 'became_follower'];
const PAPER_TITLES = {Raft: 'Raft paper', Thesis: 'Ongaro’s thesis'};

class Story {
    /* rules: as scripts/check-rules prints them. onPick: the reader has chosen an event. */
    constructor({list, card, newest}, rules, onPick) {
        Object.assign(this, {list, card, newest, rules, onPick});
        list.addEventListener('focusin', ({target}) => this.setTabStop(target));
        list.addEventListener('keydown', event => this.onKey(event));
    }

    /**
     * The list is one stop for Tab, and the arrow keys move within it.
     * @param {?Element} stop
     */
    setTabStop(stop) {
        const buttons = [...this.list.querySelectorAll('button')];
        const chosen = buttons.includes(stop) ? stop : buttons.at(-1);
        for (const button of buttons) {
            button.tabIndex = button === chosen ? 0 : -1;
        }
    }

    /** @param {KeyboardEvent} event */
    onKey(event) {
        const buttons = [...this.list.querySelectorAll('button')];
        const step = {ArrowUp: -1, ArrowDown: 1}[event.key];
        const next = step && buttons[buttons.indexOf(event.target) + step];
        if (next) {
            event.preventDefault();
            next.focus();
        }
    }

    draw(events, playing) {
        if (events === this.events && playing === this.playing) {
            return;
        }
        Object.assign(this, {events, playing});
        const moments = this.momentsOf(events).slice(-MOMENTS_SHOWN);
        this.list.replaceChildren();
        moments.forEach(moment => this.addMoment(moment));
        if (moments.length === 0) {
            el(this.list, 'li.note', {}, 'Nothing has happened yet.');
        }
        this.list.scrollTop = this.list.scrollHeight;
        this.showNewest(moments[moments.length - 1]?.lines ?? []);
        /* While time runs, routine would replace a rule before anybody has read it. */
        const ruled = moments.reverse().map(moment => moment.lines.filter(line => line.rule));
        const best = lines => lines.find(line => line.event.kind === 'mark') ??
            lines.find(line => !line.routine) ?? (playing ? undefined : lines[0]);
        this.explain(ruled.map(best).find(line => line));
    }

    /*
     * [{time, lines: [{event, nodes, text, to, rule, routine}]}]. Nodes that do the same share a
     * line, and so do the copies of a message. The lines of each node keep their order.
     */
    momentsOf(events) {
        const moments = [];
        const last = new Map(); /* by node: a mark that merely repeats is left out */
        for (const event of events.filter(told => told.text)) {
            if (event.kind === 'mark' && last.get(event.node) === event.text) {
                continue;
            }
            last.set(event.node, event.text);
            if (moments[moments.length - 1]?.time !== event.time) {
                moments.push({time: event.time, lines: []});
            }
            const {lines} = moments[moments.length - 1];
            const [, node, text, to] = /^(?:Node (\d+) )?(.*?)(?: to node (\d+)\.)?$/s
                .exec(event.text);
            const alone = (list, item) => list.length === 1 && list[0] === item;
            const own = lines.findLastIndex(line => line.nodes.includes(node));
            const same = node && lines.find((line, i) => i >= own && line.text === text &&
                (!to || alone(line.to, to) || alone(line.nodes, node)));
            const line = same || {event, text, nodes: [], to: [], rule: this.ruleOf(event),
                routine: ROUTINE_KINDS.includes(event.kind)};
            const add = (list, item) => [...new Set(item ? [...list, item] : list)].sort();
            Object.assign(line, {nodes: add(line.nodes, node), to: add(line.to, to)});
            if (!same) {
                lines.push(line);
            }
        }
        return moments;
    }

    ruleOf({engine, kind, note, message, role}) {
        const names = kind === 'mark' ? [note]
            : [`${kind} ${note?.split(',')[0]}`, `${kind} ${message}`, `${kind} ${role}`, kind];
        return names.map(name => this.rules.find(rule => {
            return rule.engines.includes(engine) && rule.events.includes(name);
        })).find(rule => rule);
    }

    addMoment({time, lines}) {
        const item = el(this.list, 'li.moment-told');
        el(item, 'time', {}, millis(time));
        const box = el(item, 'div');
        for (const line of lines) {
            line.element = el(box, line.rule ? 'button.told' : 'div.told', {
                'data-kind': line.event.kind,
                'data-routine': line.routine,
            });
            const words = el(line.element, 'span');
            line.nodes.forEach(id =>
                el(words, 'span.chip', {role: 'img', 'aria-label': `Node ${id}`}, id));
            words.append(line.nodes.length > 1 ? 'each ' : '', line.text, line.to.length === 0 ? ''
                : ` to node${line.to.length > 1 ? 's' : ''} ${line.to.join(', ')}.`);
            if (line.rule) {
                el(line.element, 'span.property', {}, line.rule.property);
                line.element.addEventListener('click', () => this.pick(line));
            }
        }
    }

    /* One line for under the picture, where the list is out of sight. */
    showNewest(lines) {
        const line = lines.findLast(told => !told.routine) ?? lines[lines.length - 1];
        this.newest.replaceChildren(...line ? [line.element.firstChild.cloneNode(true)] : []);
    }

    pick(line) {
        this.playing = false; /* so that the pause leaves this choice alone */
        this.onPick();
        this.explain(line);
        this.card.scrollIntoView({block: 'nearest', behavior: calm() ? 'auto' : 'smooth'});
    }

    explain(line) {
        this.list.querySelector('[aria-current]')?.removeAttribute('aria-current');
        line?.element.setAttribute('aria-current', 'true');
        this.setTabStop(line?.element);
        refill(this.card, line ? [line.event.text, line.rule.says] : null, card => {
            if (!line) {
                el(card, 'p.note', {}, 'When an event involves a rule of the protocol, the rule ' +
                    'appears here with the code that enforces it.');
                return;
            }
            const {rule} = line;
            el(card, 'p.because', {}, line.event.text);
            const says = el(card, 'p.says');
            el(says, 'span.property', {title: 'Its id in docs/internals/properties.md'}, rule.property);
            says.append(' ', rule.says);
            const cite = el(card, 'p.cite');
            el(cite, 'cite', {}, citation(rule));
            el(cite, 'code', {}, rule.line ? `${rule.file}:${rule.line}` : rule.file);
            if (rule.source) {
                addSource(card, rule);
            }
        });
    }
}

function citation({paper, section}) {
    const part = /^\d/.test(section) ? `, section ${section}` : section && `, ${section}`;
    return paper ? (PAPER_TITLES[paper] ?? paper) + part : 'A rule specific to Synod';
}

function addSource(parent, {source, first, line}) {
    const indent = Math.min(...source.filter(text => text).map(text => text.search(/\S/)));
    const box = el(parent, 'pre.source', {tabindex: 0, role: 'group', 'aria-label': 'The source'});
    const code = el(box, 'code');
    source.forEach((text, i) => {
        const row = el(code, first + i === line ? 'mark' : 'span', {'data-line': first + i},
            `${text.slice(indent)}\n`);
        row.classList.toggle('quiet', /^\s*(\/\*|\* |\*\/)/.test(text));
    });
}
