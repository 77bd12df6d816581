/*
 * lesson.js - the lessons and the primer on the stage.
 *
 * Their text is not here: scripts/lib/lessons.py reads docs/learn/lessons, and the page holds the result.
 * A lesson is a script. This file plays it, and looks in the frames for the lesson's goal.
 */

/*
 * Whether a condition of a lesson is true of these frames; scripts/lib/lessons.py has the syntax.
 * tests/process/lab/test_lessons.py does the same without a browser.
 */
function holds(condition, frames) {
    const words = condition.split(' ');
    const count = /^(no|\d+)$/.test(words[0]) ? Number(words.shift()) || 0 : null;
    const found = words.reduce((things, word) => {
        const [, name, values] = word.match(/^(\w+)(?:=(.*))?$/);
        const fits = member => values.split('|').includes(String(member));
        return values === undefined ? things.flatMap(thing => thing[name] ?? [])
            : things.filter(thing => [thing[name]].flat().some(fits));
    }, frames);
    return count === null ? found.length > 0 : found.length === count;
}

/* Paragraphs, with **bold** words. */
function addProse(parent, text) {
    text.split('\n\n').forEach(paragraph => {
        const p = el(parent, 'p');
        paragraph.split('**').forEach((part, i) => i % 2 ? el(p, 'b', {}, part) : p.append(part));
    });
}

/* One lesson in the panel, with its rule whole or broken. */
class LessonPanel {
    constructor(course, lesson, broken) {
        Object.assign(this, {course, stage: course.stage, lesson, broken});
        const {stage, lessons} = course;
        stage.panel.replaceChildren();
        this.box = el(stage.panel, 'section.lesson.card', {'aria-label': 'Lesson'});
        const head = el(this.box, 'div.lesson-head');
        el(head, 'span', {}, `Lesson ${lessons.indexOf(lesson) + 1} of ${lessons.length}`);
        el(head, 'button.plain', {onclick: () => course.leave()}, 'Close');
        this.title = el(this.box, 'h2', {tabindex: -1}, lesson.title.text);
        this.body = el(this.box, 'div.lesson-body');
        this.ask();
    }

    /* A part of the lesson as it reads in this variant. */
    read(part) {
        return this.broken ? {...part, ...part.broken} : part;
    }

    /* Empties the body, for the question or for a step of the answer. Returns its two columns. */
    clear(telling) {
        Object.assign(this, {telling, reached: false});
        this.box.classList.toggle('telling', telling);
        this.body.replaceChildren();
        this.title.focus({preventScroll: true});
        return [el(this.body, 'div'), el(this.body, 'div')];
    }

    ask() {
        const {course, lesson, broken} = this;
        const [story, task] = this.clear(false);
        if (broken) {
            addProse(el(story, 'div.broken-rule'), `**Broken:** ${lesson.break.text}`);
        }
        addProse(story, this.read(lesson.start).text);
        addProse(el(task, 'div.question'), this.read(lesson.question).text);
        this.goal = el(task, 'div.goal', {role: 'status'});
        addProse(this.goal, `**Goal:** ${this.read(lesson.goal).text}`);
        this.astray = el(task, 'p.astray', {role: 'status'});
        const hint = el(task, 'details');
        el(hint, 'summary', {}, 'Hint');
        addProse(hint, this.read(lesson.hint).text);
        const actions = el(task, 'div.actions');
        el(actions, 'button', {onclick: () => this.replaceRun(() => this.tell(0))},
            'Show the answer');
        el(actions, 'button', {onclick: () => this.replaceRun(() => this.begin())}, 'Reset');
        if (lesson.break) {
            el(actions, 'button', {onclick: () => course.open(lesson, !broken)},
                broken ? 'Restore the rule' : 'Break a rule');
        }
    }

    /**
     * Lets the browser's Back return to the learner's own run.
     * @param {() => void} replace
     */
    replaceRun(replace) {
        this.stage.keepForBack();
        replace();
    }

    /* Puts the start on the stage, with these lines behind it. Resolves as Stage.load does. */
    async load(lines = '') {
        const {lesson, stage} = this;
        const script = `${LESSON_LINE}\n${this.broken ? lesson.break.script : ''}` +
            lesson.start.script + lines;
        stage.client.reset(); /* the hints speak of x */
        this.loading = true; /* the frames are still those of before */
        const loaded = await stage.load(script, {engines: lesson.engines, quiet: true});
        if (loaded) {
            this.loading = false;
            stage.setParam('script', null);
            stage.setParam('at', null);
            stage.setParam('engines', null);
            this.look(stage.frames);
        }
        return loaded;
    }

    /* Shows the question, at the start or behind these lines. */
    begin(lines = '') {
        this.ask();
        return this.load(lines);
    }

    /* Tells a step of the answer, and plays it from where the steps before it lead. */
    async tell(index) {
        const steps = this.lesson.step;
        const {before, script, text} = this.read(steps[index]);
        const last = index + 1 === steps.length;
        const [story, task] = this.clear(true);
        el(story, 'h3', {}, `The answer, step ${index + 1} of ${steps.length}`);
        const words = el(story, 'div.step', {id: 'lesson-step'});
        addProse(words, text);
        const actions = el(task, 'div.actions');
        el(actions, 'button.primary', {
            'aria-describedby': words.id,
            onclick: () => last ? this.begin(before + script) : this.tell(index + 1),
        }, last ? 'Conclude' : 'Next step').focus({preventScroll: true});
        el(actions, 'button', {onclick: () => this.tell(index)}, 'Replay');
        el(actions, 'button', {onclick: () => index > 0 ? this.tell(index - 1) : this.begin()},
            'Back');
        if (await this.load(before)) {
            if (index === 0) {
                document.querySelector('main').scrollIntoView();
            }
            this.stage.play(script);
        }
    }

    /* Says that the learner has taken a wrong turn, as long as that is so. */
    warn(astray) {
        const text = astray ? `${this.read(this.lesson.astray).text} Press "Reset" to start ` +
                              'over.' : '';
        if (text && !this.astray.textContent) {
            setText(this.astray, text);
            this.astray.scrollIntoView({block: 'nearest'});
        }
        setText(this.astray, text);
    }

    /* The stage pauses at the goal. Once reached, it stays so. */
    look(frames) {
        const {course, stage, lesson, goal} = this;
        const isTrue = part => this.read(part).conditions.every(one => holds(one, frames));
        if (this.loading || this.telling || this.reached) {
            return;
        }
        this.reached = isTrue(lesson.goal);
        this.warn(!this.reached && lesson.astray && isTrue(lesson.astray));
        if (!this.reached) {
            return;
        }
        stage.say('');
        goal.classList.add('reached');
        goal.querySelector('b').textContent = 'Goal reached:';
        addProse(goal, this.read(lesson.answer).text);
        const next = course.lessons[course.lessons.indexOf(lesson) + 1];
        el(goal, 'button.primary', {onclick: () => next ? course.open(next) : course.leave()},
            next ? 'Next lesson' : 'Keep playing');
        stage.pause();
        goal.scrollIntoView({block: 'nearest'});
    }
}

/* The primer, the list of lessons, and which lesson is open. The address says which that is. */
class Course {
    constructor(stage, {primer, lessons}) {
        Object.assign(this, {stage, lessons, panel: null});
        this.sheets = [
            this.addSheet('New here?', primer.title, sheet => this.fillPrimer(sheet, primer)),
            this.addSheet('Lessons', 'Lessons', sheet => this.fillList(sheet)),
        ];
        stage.addEventListener('frame', ({detail}) => this.panel?.look(detail));
        stage.addEventListener('setup', () => this.leave());
        addEventListener('hashchange', () => this.follow());
        if (location.hash === '' && !document.getElementById('script')) {
            this.showSheet(this.sheets[0]);
        } else {
            this.follow();
        }
    }

    /* Does what the address says. With a script in it, the stage goes on from that. */
    follow() {
        const {stage} = this;
        const name = stage.param('lesson');
        const lesson = this.lessons.find(one => one.name === name);
        const broken = stage.param('broken') === 'yes' && 'break' in (lesson ?? {});
        if (!lesson) {
            this.leave();
            this.showSheet(name === null ? null : this.sheets[1]);
            setText(this.unknown, name === null ? '' : `This page has no lesson "${name}".`);
        } else if (stage.param('script') === null) {
            this.open(lesson, broken);
        } else {
            this.panel = new LessonPanel(this, lesson, broken);
        }
    }

    open(lesson, broken = false) {
        this.showSheet(null);
        if (this.stage.param('script') !== null) {
            this.stage.keepForBack();
        }
        this.stage.setParam('lesson', lesson.name);
        this.stage.setParam('broken', broken ? 'yes' : null);
        this.panel = new LessonPanel(this, lesson, broken);
        this.panel.load();
    }

    /* The cluster stays as it is. */
    leave() {
        this.panel = null;
        this.stage.panel.replaceChildren();
        this.stage.setParam('lesson', null);
        this.stage.setParam('broken', null);
    }

    /* A sheet unfolds between the header and the stage, by a button in the header. */
    addSheet(label, title, fill) {
        const sheet = el(document.body, 'section.sheet', {hidden: true, 'aria-label': title});
        document.querySelector('main').before(sheet);
        el(sheet, 'h2', {}, title);
        fill(sheet);
        sheet.button = el(this.stage.nav, 'button', {
            'aria-expanded': 'false',
            onclick: () => this.showSheet(sheet.hidden ? sheet : null),
        }, label);
        return sheet;
    }

    /* null: none. */
    showSheet(shown) {
        for (const sheet of this.sheets) {
            sheet.hidden = sheet !== shown;
            sheet.button.setAttribute('aria-expanded', sheet === shown);
        }
        scrollTo(0, 0);
    }

    fillPrimer(sheet, primer) {
        addProse(sheet, primer.text);
        const words = el(sheet, 'div.primer');
        for (const {title, svg, alt, text} of primer.words) {
            const word = el(words, 'div');
            el(word, 'h3', {}, title);
            el(word, 'img', {src: `data:image/svg+xml,${encodeURIComponent(svg)}`, alt});
            addProse(word, text);
        }
        const actions = el(sheet, 'div.actions');
        el(actions, 'button.primary', {onclick: () => this.open(this.lessons[0])},
            'Start with lesson 1');
        const raft = this.lessons.find(lesson => /^engine raft$/m.test(lesson.start.script));
        el(actions, 'button', {onclick: () => this.open(raft)}, 'Start with Raft');
        el(actions, 'button', {
            onclick: () => {
                this.showSheet(null);
                this.stage.play();
            },
        }, 'Just play');
    }

    fillList(sheet) {
        this.unknown = el(sheet, 'p.bad');
        const list = el(sheet, 'ol.lesson-list');
        this.lessons.forEach((lesson, i) => {
            const link = el(el(list, 'li'), 'a.card', {href: `#lesson=${lesson.name}`});
            link.addEventListener('click', () => link.hash === location.hash && this.open(lesson));
            el(link, 'b', {}, `${i + 1}. ${lesson.title.text}`);
            addProse(link, lesson.question.text);
        });
    }
}

addEventListener('stage', event => {
    const held = document.getElementById('lessons');
    if (event.detail.live && held) {
        const course = new Course(event.detail, JSON.parse(held.textContent));
        if (course.sheets.some(sheet => !sheet.hidden)) {
            event.preventDefault(); /* else the first election passes while one reads */
        }
    }
});
