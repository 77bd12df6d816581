/*
 * track.js - where frames come from, and how one moves through them: a script that runs live on one
 * cluster or several, or a recorded film. Nothing here draws.
 *
 * Both have
 *
 *     frames       the present frame of each cluster
 *     stories      for each cluster its newest events, oldest first
 *     time, end    microseconds of the present, and of the furthest moment so far
 *     marks        [{time, kind, text}] for the time line
 *     atStart, atEnd
 *     advance(us)  goes on by at most this time, and never beyond one event or one command
 *     step()       goes to the next event that is not idle
 *     back()       goes to the one before
 *     seek(time)
 */
const STORY_MAX = 200; /* events */
const STEP_MAX_US = 1e6; /* a step gives up if nothing happens for so long */
const TRACK_MAX_US = 600e6; /* as PLAY_TIME_MAX_US */
const TRACK_LINES_MAX = 2000;
const SETUP_LINE = /^(engine|nodes|seed|break|set)(\s|#|$)/;

/* Kinds of marks by a command's first word. Other commands leave none. */
const COMMAND_MARKS = {
    put: 'call', get: 'call', switch: 'call', crash: 'fault', isolate: 'fault', cut: 'fault',
    hold: 'fault', block: 'fault', drop: 'fault', restart: 'heal', heal: 'heal', release: 'heal',
};

/*
 * A script on one session for each engine. Its commands are `lines`: {command, notes, spans,
 * skips}, with the comments above a command, and for each cluster the time that it takes and why it
 * was skipped, if it was. The present is `into` microseconds into the line of index `at`. Sessions
 * only go forward, so going back replays.
 */
class LiveTrack {
    /* engines: none for the one that the script names. Throws a ScriptError. */
    static async open(script, engines = []) {
        const track = new LiveTrack();
        const rows = script.split('\n').map(row => row.trim());
        const count = [...rows, 'run'].findIndex(row => /^[^#]/.test(row) && !SETUP_LINE.test(row));
        track.live = true;
        track.setup = rows.slice(0, count);
        /* Only a command shows whether the settings fit together. */
        await Session.open([...track.setup, 'run 0ms'].join('\n')).catch(error => {
            const last = rows.findLastIndex(row => row) + 1;
            throw error.line > last ? new ScriptError(last, reasonOf(error)) : error;
        });
        for (const engine of engines) {
            await Session.open(`engine ${engine}`).catch(error => {
                throw new Error(`In “engines” of the URL, ${reasonOf(error)}`);
            });
        }
        track.setups = engines.length === 0 ? [track.setup] : engines.map(engine => {
            return LiveTrack.withEngine(track.setup, engine).filter(row => suits(row, engine));
        });
        track.sessions = await Promise.all(track.setups.map(one => Session.open(one.join('\n'))));
        track.engines = track.sessions.map(session => session.frame.engine);
        const shown = engines.length > 1 ? track.setup : track.setups[0];
        track.setup = LiveTrack.withEngine(shown, track.engines[0]).filter(row => row);
        track.lines = [];
        track.found = [];
        track.replay(0, 0);
        track.extend(rows.slice(count), count);
        return track;
    }

    static withEngine(setup, engine) {
        const rows = setup.map(row => /^engine\s/.test(row) ? `engine ${engine}` : row);
        return rows.includes(`engine ${engine}`) ? rows : [...rows, `engine ${engine}`];
    }

    get time() {
        return this.startOf(this.at) + this.into;
    }

    get end() {
        return this.startOf(this.lines.length);
    }

    get atStart() {
        return this.at === 0 && this.into === 0;
    }

    get atEnd() {
        return this.at === this.lines.length && this.end >= TRACK_MAX_US;
    }

    /* The text that leads to the present. */
    get script() {
        return this.textOf(this.lines.slice(0, this.at)) +
            (this.into > 0 ? `${runLine(this.into)}\n` : '');
    }

    /* The text of the whole run, with what comes after the present. */
    get wholeScript() {
        return this.textOf(this.lines);
    }

    /* The present as a word for `goTo`, or null at the end of the script. */
    get place() {
        return this.at < this.lines.length ? `${this.at}-${this.into}` : null;
    }

    /**
     * Ignores a place that this script does not have. With other engines, a line may be shorter.
     * @param {?string} place
     */
    goTo(place) {
        const [at, into] = place?.match(/^(\d+)-(\d+)$/)?.slice(1).map(Number) ?? [];
        if (at < this.lines.length) {
            this.replay(at, Math.max(0, Math.min(into, Math.max(...this.lines[at].spans) - 1)));
        }
    }

    /** @param {{command: string, notes: string[]}[]} lines */
    textOf(lines) {
        const rows = lines.flatMap(line => [...line.notes, line.command]);
        return [...this.setup, ...rows, ''].join('\n');
    }

    get marks() {
        let time = 0;
        return this.lines.flatMap(line => {
            const kind = COMMAND_MARKS[line.command.split(/\s/)[0]];
            time += Math.max(...line.spans);
            return kind ? [{time, kind, text: line.command}] : [];
        }).concat(this.found);
    }

    /* Where the line of this index begins: in one cluster, or on the time line. */
    startOf(index, cluster = null) {
        return this.lines.slice(0, index).reduce((sum, line) => {
            return sum + (cluster === null ? Math.max(...line.spans) : line.spans[cluster]);
        }, 0);
    }

    /* Carries out lines of a script now, and forgets what came later. first: lines before them. */
    extend(rows, first = 0) {
        let notes = [];
        this.branch();
        rows.forEach((row, i) => {
            if (/^[^#]/.test(row)) {
                try {
                    this.append(row, notes);
                } catch (error) {
                    this.replay(this.at, 0); /* another cluster may have taken the line */
                    throw new ScriptError(first + i + 1, reasonOf(error));
                }
                notes = [];
            } else if (row) {
                notes.push(row);
            }
        });
    }

    /* The same, but the present stays before them. */
    queue(rows) {
        if (rows.length > 0) {
            this.branch();
            const {at} = this;
            const span = Math.max(0, ...this.lines[at - 1]?.spans ?? []);
            this.extend(rows.map(row => row.trim()));
            const merged = Math.max(0, ...this.lines[at - 1]?.spans ?? []) > span;
            this.replay(merged ? at - 1 : at, merged ? span : 0);
        }
    }

    /* Forgets all that comes after the present. */
    branch() {
        const {at, into, time} = this;
        if (at < this.lines.length) {
            this.lines.length = at;
            this.found = this.found.filter(mark => mark.time <= time);
            if (into > 0) {
                this.replay(at, 0);
                this.append(runLine(into));
            }
        }
    }

    append(command, notes = []) {
        if (this.lines.length >= TRACK_LINES_MAX || this.end >= TRACK_MAX_US) {
            throw new Error(`a run has at most ${TRACK_LINES_MAX} commands and ` +
                `${TRACK_MAX_US / 1e6} s; go back, or start a new cluster`);
        }
        const before = this.frames;
        const start = this.end;
        const last = this.lines[this.lines.length - 1];
        this.feed(() => command);
        const spans = this.frames.map((frame, c) => frame.time - before[c].time);
        if (last && notes.length === 0 && isRunLine(command) && isRunLine(last.command)) {
            last.spans = last.spans.map((span, c) => span + spans[c]);
            last.command = runLine(last.spans[0]);
        } else {
            const skips = this.frames.map(({skipped}, c) => {
                const isNew = JSON.stringify(skipped) !== JSON.stringify(before[c].skipped);
                return isNew ? skipped[skipped.length - 1].text : '';
            });
            this.lines.push({command, notes, spans, skips});
        }
        this.at = this.lines.length;
        this.frames.forEach((frame, c) => this.noteMarks(frame, before[c], start));
    }

    noteMarks(frame, before, start) {
        const mark = (kind, {time, text}) => {
            this.found.push({time: start + time - before.time, kind, text});
        };
        if (frame.violation && !before.violation) {
            mark('violation', frame.violation);
        }
        if (this.sessions.length === 1) {
            frame.events.filter(e => e.kind === 'became_leader').forEach(e => mark('leader', e));
        }
    }

    /* Gives each session the command that `commandOf` its index makes. */
    feed(commandOf) {
        this.frames = this.sessions.map((session, c) => session.do(commandOf(c)));
        this.stories = longerStories(this.stories, this.frames);
    }

    replay(at, into) {
        const commands = this.lines.slice(0, at).map(line => line.command);
        this.frames = this.sessions.map((session, c) => {
            const rest = into > 0 ? [runLine(Math.min(into, this.lines[at].spans[c]))] : [];
            return session.load([...this.setups[c], ...commands, ...rest].join('\n'));
        });
        this.stories = this.frames.map(frame => frame.events);
        this.at = at;
        this.into = into;
    }

    /* Returns whether it has carried out a command that takes no time. */
    advance(us) {
        const line = this.lines[this.at];
        const waits = this.frames
            .filter((frame, c) => frame.next !== null && (!line || this.into < line.spans[c]))
            .map(frame => frame.next - frame.time);
        const by = Math.max(1, Math.min(Math.round(us), ...waits));
        if (!line) {
            this.append(runLine(by));
            return false;
        }
        const span = Math.max(...line.spans);
        if (this.into + by < span) {
            this.feed(c => runLine(Math.max(0, Math.min(by, line.spans[c] - this.into))));
            this.into += by;
        } else if (span === 0 || isRunLine(line.command)) {
            this.feed(() => span === 0 ? line.command : runLine(span - this.into));
            this.at++;
            this.into = 0;
        } else {
            this.replay(this.at + 1, 0); /* it may end between two events of one moment */
        }
        return span === 0;
    }

    step() {
        const limit = this.time + STEP_MAX_US;
        const steps = () => this.frames.map(frame => frame.steps).join();
        const before = steps();
        let commanded = false;
        while (!commanded && steps() === before && this.time < limit && !this.atEnd) {
            commanded = this.advance(limit - this.time);
        }
    }

    back() {
        const at = this.into > 0 ? this.at : this.at - 1;
        const into = this.into > 0 ? this.into : Math.max(...this.lines[at].spans);
        const earlier = this.stories.flatMap((story, c) => {
            const start = this.startOf(at, c);
            return story.filter(event => event.kind !== 'mark') /* step() passes these, too */
                .map(event => event.time - start).filter(offset => offset < into);
        });
        this.replay(at, Math.max(0, ...earlier));
    }

    /* To behind all commands of that moment, but for time 0. */
    seek(time) {
        let at = 0;
        let into = Math.round(time);
        while (time > 0 && at < this.lines.length && Math.max(...this.lines[at].spans) <= into) {
            into -= Math.max(...this.lines[at++].spans);
        }
        this.replay(at, at < this.lines.length ? into : 0);
    }
}

/**
 * Whether a line of the set-up suits this engine, and so does not break another engine's rule.
 * @param {string} row
 * @param {string} engine
 */
function suits(row, engine) {
    const name = row.match(/^break\s+([\w-]+)/)?.[1];
    return Session.mutants().every(one => one.name !== name || one.engines.includes(engine));
}

function reasonOf(error) {
    return error.message.replace(/^line \d+: /, '');
}

function runLine(us) {
    return us % 1000 === 0 ? `run ${us / 1000}ms` : `run ${us}us`;
}

function isRunLine(command) {
    return /^run \d+[um]?s$/.test(command);
}

/*
 * A recorded run: {title, note, length, start, delay, marks, time(i), frame(i), step(i, way)}.
 * frame() gives a frame of each cluster, with the events since the one before. step() gives the
 * next (1) or last (-1) index that is not idle. `delay` is what a message usually takes.
 */
class FilmTrack {
    constructor(film) {
        this.film = film;
        this.live = false;
        this.marks = film.marks ?? [];
        this.delay = film.delay;
        this.end = film.time(film.length - 1);
        this.jump(film.start ?? 0);
    }

    get atStart() {
        return this.at === 0;
    }

    get atEnd() {
        return this.at === this.film.length - 1;
    }

    jump(at, time = this.film.time(at)) {
        const told = [at];
        while (told[0] > 0 && told.length < MOMENTS_SHOWN) {
            told.unshift(Math.max(0, this.film.step(told[0], -1)));
        }
        this.stories = [];
        told.forEach(index => this.enter(index));
        this.setTime(time);
    }

    enter(at) {
        this.at = at;
        this.frames = this.film.frame(at);
        this.stories = longerStories(this.stories, this.frames);
    }

    setTime(time) {
        this.time = time;
        this.frames = this.frames.map(frame => ({...frame, time}));
    }

    advance(us) {
        const next = this.film.time(this.at + 1);
        const time = Math.min(this.time + Math.max(1, Math.round(us)), next);
        if (time === next) {
            this.enter(this.at + 1);
        }
        this.setTime(time);
        return false;
    }

    step() {
        this.enter(Math.min(this.film.step(this.at, 1), this.film.length - 1));
        this.setTime(this.film.time(this.at));
    }

    back() {
        const from = this.time > this.film.time(this.at) ? this.at + 1 : this.at;
        this.jump(Math.max(0, this.film.step(from, -1)));
    }

    seek(time) {
        let low = 0;
        let high = this.film.length - 1;
        while (low < high) {
            const middle = Math.ceil((low + high) / 2);
            [low, high] = this.film.time(middle) <= time ? [middle, high] : [low, middle - 1];
        }
        this.jump(low, Math.max(time, this.film.time(0)));
    }
}

/* A story without new events stays the same object, and is not drawn again. */
function longerStories(stories, frames) {
    return frames.map(({events}, c) => {
        const story = stories[c] ?? [];
        return events.length > 0 ? story.concat(events).slice(-STORY_MAX) : story;
    });
}
