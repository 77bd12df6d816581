/*
 * stage.js - the playground's page: it holds a track (track.js), moves through it, and shows the
 * frames of each cluster. It knows no rule of any protocol.
 *
 * Lessons and films plug in by the event "stage" of the window, whose detail is the Stage. A
 * listener may call load() or show(); if none does, the page opens the script in its address, or
 * else the one that it holds, or else a new cluster. That plays at once, unless a listener has
 * cancelled the event. The Stage sends "frame" after each change of `frames`, and "setup" when the
 * reader has chosen other engines, other nodes or another script.
 */
const FIRST_SCRIPT = 'engine raft\nnodes 5\n';
const LESSON_LINE = '# A lesson has set this up.'; /* a new cluster does not inherit that */

/* At speed 1. Time runs slowly while a message or a write is under way, and faster in between. */
const PACE = {
    flightMs: 1200, /* what a message takes on the screen */
    delayUs: 10000, /* and in the cluster, if nothing says better */
    commandMs: 600, /* the rest after a command of a script */
    idle: 40, /* simulated microseconds a millisecond, with heartbeats shown */
    quiet: 160, /* and without them */
    budgetMs: 12, /* of computing, for one picture */
};

const REMEMBER_MS = 400; /* browsers limit how often a page may change its address */
const SKIPS_SHOWN = 5;
const PLAY_ON = 'Paused. Press ▶\ufe0e to continue.';

const HOW_TO_READ = 'A filled arrow is a request, a hollow one is a reply, and a small grey one ' +
    'is a heartbeat. A pale one will be lost. The arc around a node is its timer. The drum ' +
    'beside it is its disk, with the number of writes in flight. A Raft entry shows its value ' +
    'and its term, and has the colour of that term. A Paxos slot shows its value and its ballot, ' +
    'and has the colour of the value. ≥ marks a promise. Ballot 2.1 is round 2 of node 1. The ' +
    'timeline marks calls ●, faults ✕, repairs ✚ and new leaders ♛. A node that is down shows ' +
    'what its disk has. Space plays and pauses; ← and → step. In the events, ↑ and ↓ move.';

class Stage extends EventTarget {
    constructor() {
        super();
        Object.assign(this, {playing: false, speed: 1, quiet: false, loads: 0, restMs: 0});
        this.live = typeof PLAY_MODULES !== 'undefined';
        this.rules = JSON.parse(document.getElementById('rules')?.textContent ?? '[]');
        document.body.classList.add('playground');
        const top = el(document.body, 'header.top');
        el(top, 'h1', {}, 'Synod playground');
        const setup = new SetupControls(this, top);
        this.nav = el(top, 'nav');
        this.editor = new ScriptEditor(this, top);
        const main = el(document.body, 'main.boards');
        this.panel = el(main, 'aside', {id: 'panel'});
        const scene = el(main, 'div.scene');
        this.caption = el(scene, 'div.film-caption');
        this.client = new ClientControls(this, scene);
        this.clusters = el(scene, 'div.clusters');
        this.remark = el(scene, 'p.note.reading');
        el(scene, 'p.note.reading', {}, HOW_TO_READ);
        this.below = el(document.body, 'div.below');
        this.dock = el(document.body, 'footer.dock');
        this.notice = el(this.dock, 'p.notice', {role: 'status'});
        this.controls = [setup, this.client, this.editor, new Transport(this, this.dock)];
        this.panes = new Panes(this.dock);
        this.menu = new Menu(this);
        this.listen();
    }

    listen() {
        addEventListener('keydown', event => this.onKey(event), {capture: true});
        addEventListener('pointerdown', () => Object.assign(this, {pointing: true}));
        addEventListener('hashchange', () => this.loadShared());
        /* The reader may be on the way to the address bar. */
        addEventListener('blur', () => this.playing && this.remember());
        /* A message or an event must stay under the finger until that is lifted. */
        this.clusters.addEventListener('pointerdown', () => Object.assign(this, {pressed: true}));
        for (const name of ['pointerup', 'pointercancel', 'contextmenu']) {
            addEventListener(name, () => Object.assign(this, {pressed: false}));
        }
    }

    /* A control keeps its keys for a reader who tabs to it; a click only leaves the focus there. */
    onKey(event) {
        this.pointing = this.pointing && event.key !== 'Tab';
        const act = {' ': 'toggle', ArrowRight: 'step', ArrowLeft: 'back'}[event.key];
        const taken = this.pointing ? '.caller input'
            : event.key === ' ' ? 'select, button, summary, [role=button], input:not(#time)'
                : 'select, pre, .logs, input:not(#time, [type=checkbox])';
        if (act && this.track && !event.altKey && !event.ctrlKey && !event.metaKey &&
            !event.target.closest(`dialog, .menu, ${taken}`)) {
            event.preventDefault();
            event.stopPropagation();
            this[act]();
        }
    }

    get frames() {
        return this.track?.frames ?? [];
    }

    /* The text that leads to the present; "" in a film. */
    get script() {
        return this.track?.script ?? '';
    }

    /* A part of the address behind #, or null. */
    param(name) {
        return new URLSearchParams(location.hash.slice(1)).get(name);
    }

    /* null removes it. Sends no "hashchange". */
    setParam(name, value) {
        const params = new URLSearchParams(location.hash.slice(1));
        if (params.get(name) !== value) {
            if (value === null) {
                params.delete(name);
            } else {
                params.set(name, value);
            }
            history.replaceState(null, '', `#${params}`);
        }
    }

    /* Writes the run, and the place of the present in it, into the address. */
    remember() {
        this.cancelRemember();
        if (this.track.live) {
            const {engines} = this.track;
            this.setParam('engines', engines.length > 1 ? engines.join(' ') : null);
            this.setParam('script', this.track.wholeScript);
            this.setParam('at', this.track.place);
        }
    }

    /* Remembers the run in a moment, unless the reader has gone to another address by then. */
    rememberSoon() {
        const {hash} = location;
        this.rememberTimer ??= setTimeout(() => {
            this.cancelRemember();
            if (location.hash === hash) {
                this.remember();
            }
        }, REMEMBER_MS);
    }

    cancelRemember() {
        clearTimeout(this.rememberTimer);
        this.rememberTimer = null;
    }

    /* Keeps the run in the browser's history, so that Back undoes what is about to replace it. */
    keepForBack() {
        if (this.track?.live) {
            this.remember();
            history.pushState(null, '', location.href);
        }
    }

    /* Returns whether the address holds a script. */
    loadShared() {
        const script = this.live ? this.param('script') : null;
        if (script !== null) {
            this.load(script, {engines: this.param('engines')?.split(' '), at: this.param('at')});
        }
        return script !== null;
    }

    /*
     * Runs a script, and pauses at its end or at the place `at`. With several `engines`, it
     * runs on each, side by side; `quiet` hides heartbeats. Resolves to whether it is on the stage
     * now. The editor shows a script that is wrong. If `undoable`, Back brings the old run back.
     */
    async load(script, {engines = [], at = null, quiet = this.quiet, undoable = false} = {}) {
        const load = ++this.loads;
        this.cancelRemember();
        try {
            const track = await LiveTrack.open(script, engines.slice(0, SIDE_BY_SIDE_MAX));
            if (load === this.loads) {
                track.goTo(at);
                if (undoable) {
                    this.keepForBack();
                }
                this.quiet = quiet;
                this.mount(track);
                this.say(`${this.breakWords()} ${this.skipWords(track.lines)}`.trim());
            }
            return load === this.loads;
        } catch (error) {
            if (this.track || (script !== FIRST_SCRIPT && await this.load(FIRST_SCRIPT))) {
                this.editor.open(script, error);
            } else {
                this.say(`The engines do not start in this browser: ${error.message}`);
            }
            return false;
        }
    }

    /* Shows a recorded run, as FilmTrack describes it, or a promise of one. */
    async show(promised) {
        this.loads++;
        this.say('Unpacking the replay…');
        const film = await promised;
        this.mount(new FilmTrack(film));
        el(this.caption, 'h2', {}, film.title);
        el(this.caption, 'p.note', {}, film.note ?? '');
    }

    mount(track) {
        Object.assign(this, {track, playing: false, stopsAtEnd: false, hasMoved: false});
        this.cancelRemember();
        this.menu.close();
        this.say('');
        const off = (track.setup ?? []).flatMap(row => row.match(/^set (\w+) off/)?.[1] ?? []);
        setText(this.remark, off.length === 0 ? '' : 'Unlike the server, these nodes run ' +
            `without ${off.join(', ').replace(/_/g, '-')}.`);
        this.caption.replaceChildren();
        this.clusters.replaceChildren();
        this.views = track.frames.map((frame, i) => new ClusterView(this, this.clusters, i));
        document.body.dataset.clusters = this.views.length;
        this.draw();
        document.body.dataset.ready = '';
    }

    /* The reader's choice: other engines under the same commands, other nodes, or a fresh start. */
    async setUp({engines = this.track.engines, nodes = null, fresh = nodes !== null}) {
        const {playing} = this;
        const kept = this.track.setup.includes(LESSON_LINE) ? /^(engine|nodes)/ : /^[^#]/;
        const setup = this.track.setup.filter(row => {
            return kept.test(row) && !(nodes && row.startsWith('nodes'));
        });
        const script = fresh ? [...setup, nodes ? `nodes ${nodes}` : ''].join('\n')
            : this.track.wholeScript;
        const at = fresh ? null : this.track.place;
        if (await this.load(script, {engines, at, undoable: true})) {
            const skips = this.skipWords(this.track.lines);
            this.changedSetup();
            if (playing) {
                this.play();
            }
            this.say(!/^\w+ m\d/m.test(script) ? skips : 'The script refers to individual ' +
                     `messages, which may be different ones here. ${skips}`);
        }
    }

    changedSetup() {
        this.dispatchEvent(new Event('setup'));
        this.remember();
    }

    /**
     * Names those of these lines of the track that have found nothing to do.
     * @param {{command: string, skips: string[]}[]} lines
     */
    skipWords(lines) {
        const {engines} = this.track;
        const told = lines.flatMap(({command, skips}) => skips.flatMap((why, c) => {
            const where = engines.length > 1 ? ` in ${engineTitle(engines[c])}` : '';
            return why ? `Nothing happened${where} at “${command}”: ${why}.` : [];
        }));
        const more = told.length > SKIPS_SHOWN ? [`And ${told.length - SKIPS_SHOWN} more.`] : [];
        return [...told.slice(0, SKIPS_SHOWN), ...more].join(' ');
    }

    /* Says so if the script breaks a rule that none of the running engines has. */
    breakWords() {
        const engines = [...this.track.engines, ...this.frames.map(frame => frame.engine)];
        const row = this.track.setup.find(one => !engines.some(engine => suits(one, engine)));
        return row ? `“${row}” breaks a rule of an engine that does not run here.` : '';
    }

    /* Carries out lines of a script now. In the past, that replaces what came later. */
    command(lines) {
        this.stopsAtEnd = false;
        if (this.track.place !== null) {
            this.keepForBack();
        }
        this.move(() => {
            this.track.branch();
            const before = this.track.lines.length;
            this.track.extend(lines.split('\n').map(row => row.trim()));
            this.say(this.skipWords(this.track.lines.slice(before)) ||
                     (this.hasMoved ? '' : PLAY_ON));
        });
        this.remember();
    }

    /* On a small screen, text and controls may have pushed the picture below the window. */
    reveal() {
        const picture = this.clusters.querySelector('.ring');
        if (picture.getBoundingClientRect().bottom > this.dock.getBoundingClientRect().top) {
            picture.parentNode.scrollIntoView({block: 'nearest'});
        }
    }

    /*
     * Lets time run. With lines of a script, it plays these and pauses behind them, also if the
     * reader pauses on the way.
     */
    play(lines = null) {
        this.say('');
        if (lines !== null) {
            this.move(() => this.track.queue(lines.split('\n')));
        } else if (this.track.atEnd) {
            this.track.seek(0);
        }
        const resumes = this.stopsAtEnd && this.track.at < this.track.lines.length;
        Object.assign(this, {stopsAtEnd: lines !== null || resumes, playing: true, hasMoved: true});
        this.menu.close();
        cancelAnimationFrame(this.nextTick);
        this.tickedMs = performance.now();
        this.tick();
    }

    pause() {
        if (this.playing) {
            this.playing = false;
            this.draw();
            this.remember();
        }
    }

    toggle() {
        if (this.playing) {
            this.pause();
        } else {
            this.reveal();
            this.play();
        }
    }

    step() {
        const {track} = this;
        const limit = track.time + STEP_MAX_US;
        this.reveal();
        this.jump(() => track.atEnd || track.step(), true);
        if (track.live && track.time >= limit) {
            this.say('A second has passed without an event. Put a value, or click a node.');
        }
    }

    back() {
        this.jump(() => this.track.atStart || this.track.back());
    }

    seek(time) {
        this.jump(() => this.track.seek(time));
    }

    jump(change, glide = false) {
        Object.assign(this, {playing: false, hasMoved: true});
        this.menu.close();
        this.say('');
        this.move(change, glide);
        this.rememberSoon();
    }

    setQuiet(quiet) {
        this.quiet = quiet;
        this.draw();
    }

    say(text) {
        setText(this.notice, text);
    }

    move(change, glide = false) {
        try {
            change();
            if (this.track.live && this.track.atEnd) {
                this.say(`A run ends after ${TRACK_MAX_US / 60e6} minutes. Go back, or start a ` +
                         'new cluster.');
            }
        } catch (error) {
            this.playing = false;
            this.say(`That did not work: ${reasonOf(error)}.`);
        }
        this.draw(glide);
    }

    /* Simulated microseconds for one millisecond on the screen. */
    pace() {
        const flights = this.frames.flatMap(frame => frame.messages)
            .filter(message => !message.idle && !message.held && message.from !== message.to)
            .map(message => message.due - message.sent).sort((a, b) => a - b);
        const writes = this.frames.some(frame => frame.nodes.some(n => n.writes > 0 && !n.held));
        const idle = this.quiet ? PACE.quiet : PACE.idle;
        const flightUs = flights[flights.length >> 1] || this.track.delay || PACE.delayUs;
        const busy = Math.min(idle, flightUs / PACE.flightMs);
        return this.speed * (flights.length > 0 || writes ? busy : idle);
    }

    tick() {
        if (!this.playing) {
            return;
        }
        const now = performance.now();
        const passedMs = Math.min(now - this.tickedMs, 100); /* the tab may have been hidden */
        this.tickedMs = now;
        this.nextTick = requestAnimationFrame(() => this.tick());
        if (!this.pressed && !this.menu.isOpen) {
            this.move(() => this.spend(passedMs));
            this.rememberSoon();
        }
    }

    /* Lets the track run for this time on the screen. It stops where something is violated. */
    spend(passedMs) {
        const {track} = this;
        const alarms = () => this.frames.map(frame => [!frame.violation, frame.harm?.kind]).join();
        const before = alarms();
        const until = performance.now() + PACE.budgetMs;
        this.restMs -= passedMs;
        while (this.playing && this.restMs < 0 && performance.now() < until) {
            const [pace, time] = [this.pace(), track.time];
            if (track.atEnd || (this.stopsAtEnd && track.at === track.lines.length)) {
                this.pause();
            } else if (track.advance(-this.restMs * pace)) {
                this.restMs = PACE.commandMs / this.speed;
            } else {
                this.restMs += (track.time - time + 0.5) / pace;
            }
            if (!this.stopsAtEnd && alarms() !== before) {
                this.say(PLAY_ON);
                this.pause();
            }
        }
        this.restMs = Math.max(this.restMs, 0);
    }

    draw(glide = false) {
        const {track, quiet, playing} = this;
        this.views.forEach((view, c) => {
            view.draw(track.frames[c], track.stories[c], {quiet, playing, glide});
        });
        this.controls.forEach(control => control.draw());
        this.dispatchEvent(new CustomEvent('frame', {detail: track.frames}));
    }
}
