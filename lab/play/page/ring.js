/*
 * ring.js - the picture of a cluster: nodes on a circle, their links, and the messages on them.
 *
 * Elements last from frame to frame, so that they keep the focus and can glide. The ring decides
 * nothing: it reports a click as onPick({node} or {link} or {message}, element).
 */
const RING = {width: 440, height: 390, low: 320, node: 24, timer: 30, lane: 7, letter: 7, row: 13};
const RING_FLATTEST = 260; /* the least height at which the words of seven nodes stay apart */
const LAYERS = ['links', 'idle', 'trails', 'nodes', 'messages']; /* the lowest first */
const GLIDE_MS = 260; /* as in stage.css */

class Ring {
    constructor(parent, onPick) {
        this.onPick = onPick;
        this.svg = el(parent, 'svg.ring', {
            role: 'group',
            'aria-label': 'The nodes, and the messages between them',
        });
        this.layers = Object.fromEntries(LAYERS.map(name => [name, el(this.svg, 'g')]));
        this.messages = new Map();
        this.room = Infinity;
        new ResizeObserver(([{contentRect}]) => this.resize(contentRect)).observe(this.svg);
    }

    /* Where panes.css limits the height, the circle is flattened so that its words stay large. */
    resize({width, height}) {
        const limited = getComputedStyle(this.svg).contain === 'size' && width > 0;
        const room = limited ? 10 * Math.floor(RING.width * height / width / 10) : Infinity;
        if (room !== this.room) {
            this.room = room;
            this.redraw?.();
        }
    }

    /* options: quiet (no idle messages), glide (a step forward has led here) */
    draw(frame, options) {
        const ids = frame.nodes.map(node => node.id);
        const usual = ids.length <= 3 ? RING.low : RING.height;
        const height = Math.min(usual, Math.max(this.room, RING_FLATTEST));
        refill(this.layers.nodes, [ids, height], () => this.build(frame.nodes, height, usual));
        this.redraw = () => this.draw(frame, {...options, glide: false});
        this.svg.classList.toggle('gliding', options.glide);
        frame.nodes.forEach(node => this.drawNode(node, frame));
        this.links.forEach(({link, group}) => {
            const cuts = cutsOf(frame, link);
            const oneWay = cuts.length === 1 && cuts[0][2];
            const way = !oneWay ? '' : cuts[0][0] === link[0] ? 'there' : 'back';
            setAttributes(group, {'data-cut': cuts.length > 0 && way});
        });
        this.drawMessages(frame, options);
    }

    pickable(element, what, keyboard) {
        const pick = () => this.onPick(what, element);
        setAttributes(element, {
            role: keyboard ? 'button' : element.hasAttribute('aria-label') && 'img',
            tabindex: keyboard && 0,
            onclick: pick,
            onkeydown: event => {
                if (event.key === 'Enter' || event.key === ' ') {
                    event.preventDefault();
                    pick();
                }
            },
        });
        return element;
    }

    /* A `height` below the `usual` one brings the nodes closer vertically only. */
    build(nodes, height, usual) {
        const count = nodes.length;
        const units = nodes.map((node, i) => {
            const angle = 2 * Math.PI * (i - (count % 2 === 0 ? 0.5 : 0)) / count;
            return count === 1 ? {x: 0, y: 0} : {x: Math.sin(angle), y: -Math.cos(angle)};
        });
        const top = Math.min(...units.map(unit => unit.y));
        const bottom = Math.max(...units.map(unit => unit.y));
        const radius = within => Math.min((within - 140) / (bottom - top), 180);
        const tall = radius(height);
        const wide = count === 2 ? 140 : Math.min(radius(usual) * 1.25, 172);
        setAttributes(this.svg, {viewBox: `0 0 ${RING.width} ${height}`});
        this.layers.links.replaceChildren();
        this.nodes = new Map(nodes.map((node, i) => [node.id, this.buildNode(node.id, units[i], {
            x: RING.width / 2 + wide * units[i].x,
            y: height / 2 + tall * (units[i].y - (top + bottom) / 2),
        })]));
        this.links = nodes.flatMap((a, i) => nodes.slice(i + 1).map(b => {
            return this.buildLink([a.id, b.id]);
        }));
    }

    /* Words and disk stand on the outer side, where no link runs. */
    buildNode(id, outward, {x, y}) {
        const group = el(this.layers.nodes, 'g.node', {
            'data-node': id,
            transform: `translate(${x} ${y})`,
        });
        const words = {x: outward.x * 14, y: outward.y < -0.01 ? -50 : 47};
        const side = outward.x < -0.01 ? -1 : 1;
        const button = this.pickable(el(group, 'g.face'), {node: id}, true);
        el(button, 'circle.reach', {r: RING.timer + 3});
        el(button, 'circle.body', {r: RING.node});
        el(button, 'text.number', {y: 7}, id);
        el(button, 'path.crown', {d: ICONS.crown, transform: 'translate(0 -11) scale(.75)'});
        el(button, 'path.strike', {d: 'M-17-17 17 17M17-17-17 17'});
        const disk = el(group, 'g.drive', {transform: `translate(${side * 43} 0)`});
        el(disk, 'path', {d: 'M-8-6v12a8 3 0 0 0 16 0V-6a8 3 0 0 0-16 0 8 3 0 0 0 16 0'});
        return {
            x, y, words, group, button, disk,
            timer: el(group, 'circle.timer', {r: RING.timer, pathLength: 1}),
            writes: el(disk, 'text', {y: 22}),
            role: el(group, 'text.role', words),
            epoch: el(group, 'text.epoch', {x: words.x, y: words.y + 14}),
            notes: el(group, 'text.notes', {x: words.x, y: words.y + (words.y < 0 ? -14 : 27)}),
        };
    }

    /* The keyboard reaches links by the menu of a node. */
    buildLink(link) {
        const [a, b] = link.map(id => this.nodes.get(id));
        const group = el(this.layers.links, 'g.wire', {'data-link': link.join('-')});
        const ends = {x1: a.x, y1: a.y, x2: b.x, y2: b.y};
        el(group, 'line.reach', ends);
        el(group, 'line.thread', ends);
        const degrees = Math.atan2(b.y - a.y, b.x - a.x) * 180 / Math.PI;
        const middle = el(group, 'g', {
            transform: `translate(${(a.x + b.x) / 2} ${(a.y + b.y) / 2}) rotate(${degrees})`,
        });
        el(middle, 'path.snip.there', {d: 'M-10-5-4 0-10 5M0-7V7'});
        el(middle, 'path.snip.back', {d: 'M10-5 4 0 10 5M0-7V7'});
        return {link, group: this.pickable(group, {link}, false)};
    }

    drawNode(node, frame) {
        const view = this.nodes.get(node.id);
        const epoch = nodeEpochWords(node);
        const role = roleOf(node, frame);
        const left = node.up && node.timeout && frame.timers !== false
            ? Math.max(0, node.timeout - frame.time) : 0;
        /* A full circle is the longest wait that this picture has seen. */
        this.longest = Math.max(this.longest ?? 1, left);
        setAttributes(view.group, {'data-role': role});
        setAttributes(view.button, {'aria-label': `Node ${node.id}: ${role} ${epoch}`});
        setAttributes(view.timer, {'stroke-dasharray': `${(left / this.longest).toFixed(3)} 1`});
        setAttributes(view.disk, {'data-state': node.held ? 'held' : node.writes > 0 && 'busy'});
        setText(view.writes, node.held ? 'held' : node.writes > 0 ? String(node.writes) : '');
        setText(view.role, role);
        setText(view.epoch, epoch);
        setText(view.notes, node.notes?.[0] ?? voteWords(node));
    }

    drawMessages(frame, {quiet, glide}) {
        const shown = frame.messages.filter(message => {
            return message.from !== message.to && !(quiet && message.idle) &&
                this.nodes.has(message.from) && this.nodes.has(message.to);
        });
        const keyOf = m => `${m.id} ${m.type} ${m.from} ${m.to} ${m.reject}`;
        const keys = new Set(shown.map(keyOf));
        for (const [key, view] of this.messages) {
            if (!keys.has(key)) {
                this.messages.delete(key);
                this.removeMessage(view, glide && view.due <= frame.time);
            }
        }
        const darts = [];
        const labelled = [];
        for (const message of shown) {
            if (!this.messages.has(keyOf(message))) {
                this.messages.set(keyOf(message), this.buildMessage(message));
            }
            const view = this.messages.get(keyOf(message));
            const place = this.placeOf(message, frame.time, darts);
            this.moveMessage(view, message, place);
            if (!message.idle) {
                labelled.push({label: view.label, ...place});
            }
        }
        const taken = [
            ...[...this.nodes.values()].flatMap(({x, y, words, role, epoch, notes}) => [
                {x, y, w: RING.node, h: RING.node},
                ...[role, epoch, notes].map(text => ({
                    x: x + words.x,
                    y: y + Number(text.getAttribute('y')) - 4,
                    w: text.textContent.length * RING.letter / 2,
                    h: RING.row / 2,
                })).filter(box => box.w > 0),
            ]),
            ...labelled.map(({x, y}) => ({x, y, w: 6, h: 6})),
        ];
        labelled.forEach(place => this.placeLabel(place, taken));
    }

    buildMessage(message) {
        const kind = messageKind(message);
        const look = {'data-family': kind.family, 'data-answer': kind.answer};
        const group = el(message.idle ? this.layers.idle : this.layers.messages, 'g.message', {
            ...look,
            'data-message': message.id,
            'data-idle': message.idle,
            'aria-label': `${message.words}, from node ${message.from} to node ${message.to}`,
        });
        el(group, 'circle.reach', {r: message.idle ? 9 : 16});
        const shape = message.idle ? 'M3.5 0-2.5 2.5v-5z' : 'M9 0-7 7-4 0-7-7z';
        const name = messageLabel(message);
        const label = message.idle ? '' : `${kind.refusal ? '✕ ' : ''}${name}`;
        return {
            group: this.pickable(group, {message: message.id}, !message.idle),
            dart: el(group, 'path.dart', {d: shape}),
            label: el(group, 'text', {}, label),
            trail: el(this.layers.trails, 'line.trail', {...look, 'data-idle': message.idle}),
        };
    }

    /* A message keeps to the right of its link, and clear of both nodes and of other `darts`. */
    placeOf(message, time, darts) {
        const [a, b] = [this.nodes.get(message.from), this.nodes.get(message.to)];
        const length = Math.hypot(b.x - a.x, b.y - a.y);
        const [dx, dy] = [(b.x - a.x) / length, (b.y - a.y) / length];
        const flown = Math.min(1, (time - message.sent) / Math.max(1, message.due - message.sent));
        const gap = Math.min(message.idle ? RING.timer : RING.timer + 26, length * 0.36);
        const at = along => ({
            x: a.x + dx * along - dy * RING.lane,
            y: a.y + dy * along + dx * RING.lane,
        });
        let along = gap + (message.held ? 0.6 : flown) * (length - gap - RING.timer - 6);
        if (!message.idle) {
            const link = `${message.from}>${message.to}`;
            const ahead = darts.filter(dart => dart.link === link).map(dart => dart.along - 15);
            along = Math.max(RING.timer + 6, Math.min(along, ...ahead));
            darts.push({link, along});
        }
        return {...at(along), dx, dy, from: at(RING.node), to: at(length - RING.node)};
    }

    moveMessage(view, message, place) {
        const {x, y, dx, dy, from} = place;
        Object.assign(view, {due: message.due, to: place.to});
        view.group.style.transform = `translate(${x.toFixed(1)}px, ${y.toFixed(1)}px)`;
        setAttributes(view.group, {'data-held': message.held, 'data-doomed': message.doomed});
        setAttributes(view.dart, {transform: `rotate(${Math.atan2(dy, dx) * 180 / Math.PI})`});
        setAttributes(view.trail, {x1: from.x, y1: from.y, x2: x, y2: y});
    }

    /*
     * Beside its dart, where it covers none of the boxes that are `taken`: their middles, and half
     * their width and height. A label that would repeat its neighbour is left out.
     */
    placeLabel({label, x, y, dx, dy}, taken) {
        const text = label.textContent;
        const [w, h] = [text.length * RING.letter / 2, RING.row / 2];
        const aside = Math.min((w + 10) / Math.abs(dy), (h + 9) / Math.abs(dx));
        const [right, left] = [1, -1].map(side => [-dy * aside * side, dx * aside * side]);
        const spots = [right, left, [0, h + 9], [0, -h - 9], [0, 3 * h + 9], [0, -3 * h - 9]]
            .map(([ox, oy]) => ({x: x + ox, y: y + oy, w, h, text}));
        const meet = (a, b) => Math.abs(a.x - b.x) < a.w + b.w && Math.abs(a.y - b.y) < a.h + b.h;
        const repeats = taken.some(box => box.text === text && meet(box, {x, y, w: 20, h: 20}));
        const spot = repeats ? undefined : spots.find(at => {
            return at.x > w && at.x < RING.width - w && !taken.some(box => meet(box, at));
        });
        setAttributes(label, {visibility: !spot && 'hidden'});
        if (spot) {
            setAttributes(label, {x: spot.x - x, y: spot.y - y + 4});
            taken.push(spot);
        }
    }

    /* After a step, a message that has arrived flies the rest of its way. */
    removeMessage({group, trail, to}, arrives) {
        trail.remove();
        if (!arrives || calm()) {
            group.remove();
            return;
        }
        setAttributes(group, {class: 'arrived', tabindex: false, role: false});
        const end = {transform: `translate(${to.x}px, ${to.y}px)`, opacity: 0.2};
        group.animate([end], {duration: GLIDE_MS, easing: 'ease-out'}).onfinish = () => {
            group.remove();
        };
    }
}
