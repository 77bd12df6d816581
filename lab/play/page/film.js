/*
 * film.js - shows the film that `synod-sim play` has put into the page, as the element "film":
 *
 *     {title, note, delay, end,      end: no moment behind this time is shown
 *      atViolation, atFault,         it may open just before a violation; else, the first fault
 *      runs: [{violation, reel}]}
 *
 * A reel is gzip in base64. lab/film/reel.h describes its lines, film.h its tables. Lines are
 * parsed when they are needed, from the key frame before them on.
 */
const FILM_SLOTS = 24; /* as in film.h */
const FILM_LEAD_IN = 12; /* steps that a film opens before what it is about */
const REEL_WEIGHTS = {idle: 0, step: 1, marked: 2};

/* The moments of one run. */
class Reel {
    static async unpack(run) {
        return new Reel(run, await gunzip(run.reel).text());
    }

    constructor({violation = null}, text) {
        Object.assign(this, {violation, lines: text.trimEnd().split('\n'), at: -1});
        this.times = Float64Array.from(this.lines, line => parseInt(line.slice(1, 20), 10));
        const digit = at => Uint8Array.from(this.lines, line => line[line.indexOf(',') + at]);
        this.weights = digit(1);
        this.keyFrames = digit(3);
        this.names = new Map();
        this.expanded = new WeakMap();
    }

    /* Rows of events belong to their moment alone. */
    events(at) {
        const time = this.times[at];
        const rows = JSON.parse(this.lines[at]).slice(3);
        this.learnNames(rows);
        return rows.filter(row => row[0] === 'e').map(row => ({...this.expand(row), time}));
    }

    learnNames(rows) {
        rows.filter(row => row[0] === '#').forEach(([, table, ...names]) => {
            this.names.set(table, names.map(name => name.split('.')));
        });
    }

    /* "disk.vote" is the member vote of the object disk. */
    expand(row) {
        if (!this.expanded.has(row)) {
            const object = {};
            this.names.get(row[0]).forEach(([name, inner], i) => {
                (inner ? object[name] ??= {} : object)[inner ?? name] = row[2 + i];
            });
            this.expanded.set(row, object);
        }
        return this.expanded.get(row);
    }

    seek(at) {
        let from = this.keyFrames.lastIndexOf(1, at);
        if (this.at >= from && this.at <= at) {
            from = this.at + 1;
        } else {
            this.tables = Object.fromEntries([...'fnslmc'].map(table => [table, new Map()]));
        }
        for (const line of this.lines.slice(from, at + 1)) {
            const rows = JSON.parse(line).slice(3);
            this.learnNames(rows);
            for (const row of rows) {
                const [table, key] = row;
                if (row.length === 2) {
                    this.tables[table].delete(key);
                } else {
                    this.tables[table]?.set(key, row);
                }
            }
        }
        this.at = at;
    }

    frame(time) {
        const at = lastUpTo(this.times, time);
        this.seek(at);
        const get = (table, key) => this.expand(this.tables[table].get(key));
        const all = name => [...this.tables[name]].map(([id, row]) => ({id, ...this.expand(row)}));
        const {shown, ...cluster} = get('f', 1);
        const first = Math.max(1, shown - FILM_SLOTS + 1);
        const nodes = all('n').map(node => ({
            ...node,
            notes: node.notes.split(';').slice(1),
            slots: Array.from({length: shown - first + 1}, (_, i) => {
                return get('s', node.id * FILM_SLOTS + (first + i) % FILM_SLOTS);
            }),
        }));
        const cuts = all('l').flatMap(({from, to}) => {
            const both = this.tables.l.has(8 * to + from);
            return !both ? [[from, to, 'one-way']] : from < to ? [[from, to]] : [];
        });
        const byId = (a, b) => a.id - b.id;
        return {
            ...cluster,
            time,
            nodes: nodes.sort(byId),
            cuts: cuts.sort(),
            messages: all('m').sort(byId),
            calls: all('c').sort(byId),
            events: this.times[at] === time && this.weights[at] > 0 ? this.events(at) : [],
            violation: time >= this.violation?.time ? this.violation : null,
        };
    }

    marks() {
        this.seek(this.lines.length - 1); /* the names of all tables */
        const marks = [...this.weights.keys()]
            .filter(at => this.weights[at] === REEL_WEIGHTS.marked)
            .flatMap(at => this.events(at)).filter(event => event.mark)
            .map(({time, mark, text}) => ({time, kind: mark, text}));
        return this.violation ? [...marks, {...this.violation, kind: 'violation'}] : marks;
    }
}

/* The last position whose time is not later; 0 if there is none. */
function lastUpTo(times, time) {
    let [low, high] = [0, times.length - 1];
    while (low < high) {
        const middle = Math.ceil((low + high) / 2);
        [low, high] = times[middle] <= time ? [middle, high] : [low, middle - 1];
    }
    return low;
}

/* Reels on one clock, as FilmTrack (track.js) wants them. */
class Film {
    constructor({title, note, delay, end, atViolation, atFault}, reels) {
        Object.assign(this, {title: `Replay of ${title}`, note, delay, reels});
        const all = Float64Array.from(reels.flatMap(reel => [...reel.times])).sort();
        this.times = all.filter((time, i) => time !== all[i - 1] && time <= end);
        this.length = this.times.length;
        this.marks = reels
            .flatMap((reel, cluster) => reel.marks().map(mark => ({...mark, cluster})))
            .filter(mark => mark.time <= end).sort((a, b) => a.time - b.time);
        const first = kind => this.marks.find(mark => mark.kind === kind);
        const about = (atViolation && first('violation')) || (atFault && first('fault'));
        this.start = about ? lastUpTo(this.times, about.time) : 0;
        for (let steps = 0; steps < FILM_LEAD_IN; steps++) {
            this.start = this.step(this.start, -1);
        }
    }

    time(i) {
        return this.times[i];
    }

    frame(i) {
        return this.reels.map(reel => reel.frame(this.times[i]));
    }

    step(i, way) {
        const happens = time => this.reels.some(({times, weights}) => {
            const at = lastUpTo(times, time);
            return times[at] === time && weights[at] !== REEL_WEIGHTS.idle;
        });
        do {
            i += way;
        } while (i > 0 && i < this.length - 1 && !happens(this.times[i]));
        return Math.max(0, Math.min(i, this.length - 1));
    }
}

/* A long film has too many marks for a finger, and the keyboard reaches none of them. */
function addMarkButtons(stage, marks) {
    const row = el(stage.caption, 'div.actions');
    const mark = way => way > 0 ? marks.find(({time}) => time > stage.track.time)
        : marks.findLast(({time}) => time < stage.track.time);
    [[-1, 'Previous mark'], [1, 'Next mark']].forEach(([way, words]) => {
        const button = el(row, 'button', {
            title: 'The timeline marks faults, their ends, new leaders, and a violation',
            onclick: () => mark(way) && stage.seek(mark(way).time),
        }, words);
        const draw = () => setAttributes(button, {'aria-disabled': String(!mark(way))});
        stage.addEventListener('frame', draw);
        draw();
    });
}

addEventListener('stage', async ({detail: stage}) => {
    const held = document.getElementById('film');
    if (!held) {
        return;
    }
    const data = JSON.parse(held.textContent);
    const film = Promise.all(data.runs.map(Reel.unpack)).then(reels => new Film(data, reels));
    await stage.show(film);
    setText(stage.remark, 'A slot shows the first command of its batch, and +2 counts the ' +
        'others. r3=412 is a put, and r3=412? is a conditional put.');
    const {marks} = await film;
    const wrong = marks.find(mark => mark.kind === 'violation');
    if (wrong) {
        const fold = el(stage.caption, 'details.note');
        el(fold, 'summary.bad', {}, 'What goes wrong');
        fold.append(wrong.text);
    }
    addMarkButtons(stage, marks);
});
