/*
 * controls.js - the controls around the picture: the choice of engines and nodes, the client, the
 * transport with its time line, and the editor of the script. Each has draw(), for after a change.
 */
const NODES_MAX = 7;
const SIDE_BY_SIDE_MAX = 3;
const SPEEDS = [0.25, 0.5, 1, 2, 4, 16, 64, 256];

/* Other engines go through the same commands; another number of nodes begins anew. */
class SetupControls {
    constructor(stage, parent) {
        this.stage = stage;
        this.box = el(parent, 'div.setup');
        this.engines = el(this.box, 'div.segments', {role: 'group', 'aria-label': 'Engines'});
        const label = el(this.box, 'label.check');
        this.several = el(label, 'input', {
            type: 'checkbox',
            id: 'side-by-side',
            onchange: () => stage.setUp({
                engines: this.several.checked ? this.known().slice(0, SIDE_BY_SIDE_MAX)
                    : stage.track.engines.slice(-1),
            }),
        });
        label.append('Side by side');
        this.nodes = el(this.box, 'select', {
            id: 'nodes',
            'aria-label': 'Nodes',
            onchange: () => stage.setUp({nodes: this.nodes.value}),
        });
        addOptions(this.nodes, Array.from({length: NODES_MAX}, (_, i) => {
            return [i + 1, counted(i + 1, 'node')];
        }));
    }

    known() {
        const names = [...Object.keys(ENGINE_TITLES), ...Session.engines()];
        return [...new Set([...names, ...this.stage.track.engines])];
    }

    choose(engine) {
        const now = this.stage.track.engines;
        const engines = now.length === 1 ? [engine]
            : this.known().filter(name => now.includes(name) !== (name === engine));
        this.stage.setUp({engines: engines.slice(-SIDE_BY_SIDE_MAX)});
    }

    draw() {
        const {track} = this.stage;
        this.box.hidden = !track.live;
        if (!track.live || this.track === track) {
            return;
        }
        this.track = track;
        refill(this.engines, this.known(), box => this.known().forEach(engine => {
            el(box, 'button', {value: engine, onclick: () => this.choose(engine)},
                engineTitle(engine));
        }));
        for (const button of this.engines.children) {
            button.setAttribute('aria-pressed', track.engines.includes(button.value));
        }
        this.several.checked = track.engines.length > 1;
        this.nodes.value = track.frames[0].nodes.length;
    }
}

/* Calls of a client, and the faults that concern a whole cluster. */
class ClientControls {
    constructor(stage, parent) {
        this.stage = stage;
        this.box = el(parent, 'div.toolbar');
        const form = el(this.box, 'form.caller', {
            onsubmit: event => {
                event.preventDefault();
                stage.command(this.putLine(this.node.value));
            },
        });
        const word = {required: true, pattern: '[\\w.\\-]+', maxlength: 12, autocapitalize: 'off',
            title: 'At most 12 letters, digits, dots, hyphens or underscores'};
        el(form, 'span.caption', {}, 'Client');
        this.key = el(form, 'input', {...word, id: 'key', 'aria-label': 'Key', value: 'x'});
        form.append('=');
        this.value = el(form, 'input', {...word, id: 'value', 'aria-label': 'Value', value: 1});
        this.node = el(form, 'select', {id: 'at', 'aria-label': 'The node that the client calls'});
        el(form, 'button.primary', {}, 'Put');
        el(form, 'button', {
            type: 'button',
            onclick: () => this.key.reportValidity() && stage.command(this.getLine(this.node.value)),
        }, 'Get');
        this.result = el(this.box, 'p.result', {role: 'status'});
        const faults = el(this.box, 'div.faults');
        this.crash = el(faults, 'button', {onclick: () => stage.command('crash leader')});
        this.mend = el(faults, 'button', {onclick: () => stage.command(this.mendLines())},
            'Heal all');
        this.engine = el(faults, 'select', {
            id: 'switch',
            'aria-label': 'Change the engine while the cluster keeps serving',
            /* A key changes a closed list at each press, so such a choice waits for Enter. */
            onkeydown: event => {
                this.browsing = ![' ', 'Enter'].includes(event.key) && !event.altKey;
                if (event.key === 'Enter' && this.engine.value) {
                    event.preventDefault();
                    this.switchEngine();
                }
            },
            onkeyup: () => Object.assign(this, {browsing: false}),
            onblur: () => {
                this.browsing = false;
                this.engine.value = '';
            },
            onchange: () => this.browsing ? stage.say('Press Enter to switch.')
                : this.switchEngine(),
        });
        addOptions(this.engine, [['', 'Switch to…'], ...Object.entries(ENGINE_TITLES)]);
        el(this.box, 'p.hint', {}, 'Click a node, a link or a message to act on it.');
    }

    /* Back to x=1 at the leader. */
    reset() {
        this.key.form.reset();
    }

    switchEngine() {
        this.stage.command(`switch ${this.engine.value}`);
        this.engine.value = '';
    }

    putLine(node) {
        return `put ${node} ${this.key.value} ${this.value.value}`;
    }

    getLine(node) {
        return `get ${node} ${this.key.value}`;
    }

    /* The commands that end all faults; none if there are none. */
    mendLines() {
        return [...new Set(this.stage.frames.flatMap(({nodes, cuts, rules, timers}) => [
            (cuts.length > 0 || rules.some(rule => rule.kind === 'block')) && 'heal',
            rules.some(rule => rule.kind === 'hold') && 'release *>*',
            nodes.some(node => node.held) && 'release all',
            nodes.some(node => !node.up) && 'restart down',
            !timers && 'timers on',
        ]))].filter(line => line).join('\n');
    }

    draw() {
        const {track, frames} = this.stage;
        this.box.hidden = !track.live;
        if (!track.live) {
            return;
        }
        const leaders = frames.some(frame => frame.counts.leaderless !== null);
        const first = leaders ? 'the leader' : 'the first node';
        const ids = frames[0].nodes.map(node => node.id);
        refill(this.node, [first, ids], select => addOptions(select, [
            ['leader', `at ${first.replace('the ', '')}`], ...ids.map(id => [id, `at node ${id}`]),
        ]));
        setText(this.crash, `Crash ${first}`);
        setText(this.result, frames.flatMap(({engine, calls}) => calls.slice(-1).map(call => {
            const where = frames.length > 1 ? `${engineTitle(engine)}: ` : '';
            return `${where}${callName(call)} → ${callWords(call)}`;
        })).join('\n'));
        this.mend.disabled = this.mendLines() === '';
        /* A number that has been put gives way to the next, so that slots can be told apart. */
        const used = value => frames[0].calls.some(c => c.op === 'put' && c.value === value);
        while (this.value !== document.activeElement && /^\d{1,11}$/.test(this.value.value) &&
            used(this.value.value)) {
            this.value.value++;
        }
    }
}

class Transport {
    constructor(stage, parent) {
        this.stage = stage;
        const bar = el(parent, 'div.transport', {role: 'group', 'aria-label': 'Time'});
        const button = (id, title, onclick) => {
            const made = el(bar, 'button', {id, title, 'aria-label': title, onclick});
            return Object.assign(made, {icon: addIcon(made, id)});
        };
        this.back = button('back', 'Back to the previous event (←)', () => stage.back());
        this.play = button('play', 'Play', () => stage.toggle());
        this.step = button('step', 'Step to the next event (→)', () => stage.step());
        this.play.classList.add('primary');
        const line = el(bar, 'div.timeline');
        this.marks = el(line, 'div.marks', {'aria-hidden': 'true'});
        this.slider = el(line, 'input', {
            type: 'range', id: 'time', min: 0, step: 'any', 'aria-label': 'Timeline',
            oninput: () => stage.seek(Number(this.slider.value)),
        });
        this.clock = el(bar, 'span.clock');
        const speed = el(bar, 'select', {
            id: 'speed',
            'aria-label': 'Speed',
            onchange: () => Object.assign(stage, {speed: Number(speed.value)}),
        });
        addOptions(speed, SPEEDS.map(times => [times, `${times}×`]));
        speed.value = stage.speed;
        const label = el(bar, 'label.check', {
            title: 'Without them, the time between events passes faster',
        });
        this.beats = el(label, 'input', {
            type: 'checkbox',
            id: 'heartbeats',
            onchange: () => stage.setQuiet(!this.beats.checked),
        });
        label.append('Heartbeats');
    }

    draw() {
        const {track, playing, quiet} = this.stage;
        const words = playing ? 'Pause (space)' : 'Play (space)';
        setAttributes(this.play, {title: words, 'aria-label': words, 'data-playing': playing});
        setAttributes(this.play.icon, {d: playing ? ICONS.pause : ICONS.play});
        setAttributes(this.back, {'aria-disabled': String(track.atStart)});
        setAttributes(this.step, {'aria-disabled': String(track.atEnd)});
        const clock = millis(playing ? Math.round(track.time / 1000) * 1000 : track.time);
        const end = Math.max(track.end, 1);
        setText(this.clock, clock);
        setAttributes(this.slider, {max: end, 'aria-valuetext': clock});
        this.slider.value = track.time;
        this.beats.checked = !quiet;
        this.marks.style.setProperty('--end', end);
        const {marks} = track;
        refill(this.marks, marks, box => marks.forEach(({time, kind, text}) => {
            el(box, 'span', {'data-kind': kind, title: `${millis(time)}: ${text}`,
                onclick: () => this.stage.seek(time)}).style.setProperty('--at', time);
        }));
    }
}

const SCRIPT_HELP = [
    ['engine raft · nodes 5 · seed 2', 'these go first, as does set delay|jitter|disk|election ' +
                                       '10ms'],
    ['run 20ms · run until leader · step', 'let time pass; also until answered, until quiet'],
    ['put 1 x 7 · get leader x', 'a client calls a node: a number, leader or follower'],
    ['crash 2 · restart 2 · timeout 2', 'act on a node'],
    ['isolate 1 · cut 1 2 · heal', 'act on links'],
    ['hold 2 · release 2', 'stall a disk, and resume it'],
    ['deliver m17 · drop 1>2 · hold 1>* accept', 'act on messages, by id or by direction and type'],
    ['timers off · switch raft', 'only timeout starts elections; change the engine'],
];

/* The script that leads to the present: to read, to change, and to hand on as a link. */
class ScriptEditor {
    constructor(stage, parent) {
        this.stage = stage;
        this.tools = el(parent, 'div.tools');
        el(this.tools, 'button', {onclick: () => stage.setUp({fresh: true})}, 'New cluster');
        el(this.tools, 'button', {onclick: () => this.resume()}, 'Script');
        this.dialog = el(document.body, 'dialog.editor', {'aria-label': 'The script'});
        el(this.dialog, 'h2', {}, 'The script of this run');
        el(this.dialog, 'p.note', {}, 'Each click adds a line, and the same lines always give ' +
            'the same run. They are also stored in the URL of this page.');
        this.text = el(this.dialog, 'textarea', {
            rows: 12, spellcheck: 'false', autocapitalize: 'off', 'aria-label': 'Script',
            oninput: () => this.setEdited(true),
        });
        this.said = el(this.dialog, 'p.outcome', {role: 'status'});
        const row = el(this.dialog, 'div.actions');
        el(row, 'button.primary', {onclick: async () => await this.run() && this.dialog.close()},
            'Run');
        el(row, 'button', {onclick: () => this.copy()}, 'Copy link');
        el(row, 'button', {onclick: () => this.dialog.close()}, 'Close');
        this.discard = el(row, 'button', {onclick: () => this.open(stage.script)},
            'Discard the edit');
        const help = el(this.dialog, 'details');
        el(help, 'summary', {}, 'Commands');
        const list = el(help, 'dl');
        const breaks = stage.live ? Session.mutants() : [];
        const broken = breaks.map(({name, rule}) => {
            return [`break ${name}`, `as the first line, it breaks this rule: ${rule}`];
        });
        [...SCRIPT_HELP, ...broken].forEach(([commands, words]) => {
            el(el(list, 'dt'), 'code', {}, commands);
            el(list, 'dd', {}, words);
        });
    }

    /** @param {boolean} edited - whether the text has changes that have not been run */
    setEdited(edited) {
        this.edited = edited;
        this.discard.hidden = !edited;
    }

    /* An edit outlasts the dialog, until it is run or discarded. */
    resume() {
        const {edited} = this;
        this.open(edited ? this.text.value : this.stage.script);
        if (edited) {
            this.setEdited(true);
            this.say('This is your edit, which has not been run.');
        }
    }

    open(script, error = null) {
        this.stage.pause();
        this.text.value = script;
        this.setEdited(error !== null);
        this.say('');
        if (!this.dialog.open) {
            this.dialog.showModal();
        }
        if (error) {
            const rows = script.split('\n');
            const start = rows.slice(0, error.line - 1).reduce((n, row) => n + row.length + 1, 0);
            this.say(`${error.line ? `Line ${error.line}: ` : ''}${reasonOf(error)}`, true);
            this.text.focus();
            this.text.setSelectionRange(start, start + (rows[error.line - 1]?.length ?? 0));
        }
    }

    say(text, bad = false) {
        this.said.textContent = text;
        this.said.classList.toggle('bad', bad);
    }

    /* Resolves to whether the text is on the stage now. */
    async run() {
        const {engines} = this.stage.track;
        const options = {engines: engines.length > 1 ? engines : [], undoable: true};
        const loaded = await this.stage.load(this.text.value, options);
        if (loaded) {
            this.setEdited(false);
            this.stage.changedSetup();
            const named = [...this.text.value.matchAll(/^\s*engine\s+(\w+)/gm)].pop()?.[1];
            if (engines.length > 1 && named && named !== engines[0]) {
                this.stage.say(`“engine ${named}” has no effect while “Side by side” is on, ` +
                    `because the buttons choose the engines. ${this.stage.notice.textContent}`);
            }
        }
        return loaded;
    }

    async copy() {
        if (this.edited && !await this.run()) {
            return;
        }
        this.stage.remember();
        try {
            await navigator.clipboard.writeText(location.href);
            this.say('Copied. The part after # opens this run in any copy of this page.');
        } catch {
            this.say('The browser blocked copying. Copy the URL of this page instead.', true);
        }
    }

    draw() {
        this.tools.hidden = !this.stage.track.live;
    }
}
