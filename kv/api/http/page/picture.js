/*
 * picture.js - the nodes: who leads and who hears whom, how far each log and disk is, and the
 * buttons of a local cluster.
 */

const PRESS_MS = 15000; /* then a button that has had no effect says so */

/* What the node of `view` says of the member with this id. */
const toldOf = (view, id) => view?.known.members.find(m => m.id === id);

/* true, false, or undefined if the listener does not answer the page. */
function hears(cluster, listener, speaker) {
    const view = cluster.endpoint(listener)?.view, m = toldOf(view, speaker);
    return m && !m.disconnected && (!!m.answers || !view.status.header.cluster_id);
}

/* Whether the member answers the page, or a node that does hears it. */
function runs(cluster, id) {
    return !!cluster.endpoint(id) || cluster.answering.some(e => hears(cluster, e.id, id));
}

/* Whether it has a process, as far as the page can tell: one that hangs keeps its connections. */
function exists(cluster, id) {
    return !!cluster.endpoint(id) ||
        cluster.answering.map(e => toldOf(e.view, id)).some(m => m && !m.disconnected);
}

function roleOf(cluster, member) {
    const role = cluster.endpoint(member.id)?.view.status.synod_role;
    if (role || member.invited) return role || 'invited';
    return runs(cluster, member.id) || !cluster.why ? 'no answer' : 'unreachable';
}

/* The half of a link that lies at the listener. */
function drawHalf(svg, at, other, radius, heard, led) {
    const length = Math.hypot(other.x - at.x, other.y - at.y);
    const dx = (other.x - at.x) / length, dy = (other.y - at.y) / length;
    const point = (along, across = 0) =>
        `${at.x + dx * along - dy * across},${at.y + dy * along + dx * across}`;
    const tip = radius + 6, line = `M${point(tip)}L${point(length / 2)}`;
    if (heard) {
        el(svg, led ? 'path.hears.led' : 'path.hears', '',
           {d: `${line}M${point(tip + 7, 4)}L${point(tip)}L${point(tip + 7, -4)}`});
    } else if (heard === undefined) {
        el(svg, 'path.unknown', '', {d: line});
    } else {
        el(svg, 'path.deaf', '', {d: `M${point(tip + 16)}L${point(length / 2)}`});
        el(svg, 'path.cross', '', {d: `M${point(tip + 6)}m-5-5l10 10m0-10l-10 10`});
    }
}

function drawPicture(svg, cluster) {
    const count = cluster.members.length, leader = cluster.why?.leader, radius = 28;
    const ring = count === 1 ? 0 : Math.max(125, 20 * count);
    const places = cluster.members.map((member, i) => {
        const angle = 2 * Math.PI * i / count - (count === 2 ? Math.PI / 2 : 0);
        return {member, id: member.id, x: ring * Math.sin(angle), y: -ring * Math.cos(angle)};
    });
    const top = Math.min(...places.map(p => p.y)) - 62, bottom = Math.max(...places.map(p => p.y));
    const half = Math.max(ring + 50, 170), told = [];
    svg.replaceChildren();
    svg.setAttribute('viewBox', `${-half} ${top} ${2 * half} ${bottom + 56 - top}`);
    for (const at of places) {
        const others = places.filter(other => other !== at);
        for (const other of others) {
            drawHalf(svg, at, other, radius, hears(cluster, at.id, other.id),
                     at.id === leader || other.id === leader);
        }
        const heard = others.filter(o => hears(cluster, at.id, o.id))
            .map(o => cluster.nameOf(o.id));
        told.push(`${cluster.nameOf(at.id)}: ${roleOf(cluster, at.member)}` +
                  (cluster.endpoint(at.id) ? `, hears ${heard.join(', ') || 'nobody'}.` : '.'));
    }
    for (const {member, id, x, y} of places) {
        const kind = id === leader ? 'leader' : runs(cluster, id) ? '' : 'silent';
        const g = el(svg, `g.${kind}`, '', {transform: `translate(${x} ${y})`});
        const name = cluster.nameOf(id);
        el(g, 'circle', '', {r: radius});
        el(g, 'text', name.length <= 5 ? name : `${id}`, {y: id === leader ? 10 : 5});
        el(g, 'text.small.halo', roleOf(cluster, member), {y: y < -1 ? -radius - 12 : radius + 19});
        if (id === leader) el(g, 'path.crown', '', {d: 'M-8-7l-2-10 6 4 4-7 4 7 6-4-2 10z'});
    }
    svg.setAttribute('aria-label', told.join(' '));
}

/* How far the log of a member is; of one that does not answer, what its peers heard last. */
function logOf(cluster, id) {
    const view = cluster.endpoint(id)?.view;
    if (view) {
        return {last: num(view.status.synod_last_index), stable: num(view.figures.log_stable),
                committed: num(view.status.raftIndex), applied: num(view.status.raftAppliedIndex)};
    }
    const heard = cluster.answering.map(e => toldOf(e.view, id)).filter(m => m?.heard_us);
    return heard.length === 0 ? {} : {applied: Math.max(...heard.map(m => num(m.applied)))};
}

function figuresOf(view, log) {
    if (!view) return 'applied' in log ? [['applied when last heard', whole(log.applied)]] : [];
    const {status, figures} = view;
    return [
        ['applied', whole(log.applied)], ['committed', whole(log.committed)],
        ['on disk', whole(log.stable)], ['last', whole(log.last)],
        ['state', sizeText(num(status.dbSize))],
        num(status.dbSizeQuota) > 0 && ['quota', `${num(status.synod_quota_percent)} %`],
        figures.disk_free && ['disk free', sizeText(num(figures.disk_free))],
    ].filter(Boolean);
}

function roundTripsOf(cluster, id) {
    const times = (cluster.endpoint(id)?.view.known.members ?? [])
        .filter(m => m.round_trip_us && hears(cluster, id, m.id))
        .map(m => `${cluster.nameOf(m.id)} ${timeText(num(m.round_trip_us))}` +
                  (m.saturated ? ' (saturated)' : ''))
        .map(text => text.replaceAll(' ', '\u00a0'));
    return times.length > 0 ? `round trip to ${times.join(', ')}` : '';
}

/* Explains the ballot of this view, and why its round may be high. Raft has no ballots. */
function ballotNote({epoch, known: {engine}}) {
    const [round, node] = epoch.split('.');
    if (!num(node)) return '';
    const text = `Ballot ${epoch} is round ${round} of node ${node}.`;
    return engine !== 'paxos' ? text : `${text} Basic Paxos reserves a block of rounds on ` +
        'disk. A node that restarts skips the rest of them, so that it never reuses a ballot.';
}

class NodeList {
    constructor(cluster, session) {
        Object.assign(this, {cluster, session, pressed: new Map()});
    }

    /* The nodes that would start or stop one for this page. The oldest is first, because a node
     * that has started since the login may not know its token. */
    get agents() {
        const local = /^(localhost|127\.[\d.]+|\[::1\])$/.test(location.hostname);
        return this.session.nodes.filter(e => local && e.view.processes)
            .sort((a, b) => num(b.view.figures.clock_us) - num(a.view.figures.clock_us));
    }

    /* No node stops itself, and one that is about to end stops no other. So the last one stays. */
    agentFor(id) {
        const others =
            this.agents.filter(e => e.id !== id && this.pressed.get(e.id)?.verb !== 'stop');
        return others.find(e => !e.late) ?? others[0];
    }

    /**
     * Says the text beside the buttons of this node, and takes away what the others say.
     * @param {number} id
     * @param {string} text
     * @param {string} [origin] - of a page to link to
     */
    tell(id, text, origin) {
        for (const {itemId, parts} of $('nodes').children) {
            if (itemId === id) {
                sayWithLink(parts.note, text, origin);
            } else {
                say(parts.note, '');
            }
        }
    }

    async press(id, action) {
        const at = this.agentFor(id);
        const verb = action === 'START' ? 'start' : 'stop', name = this.cluster.nameOf(id);
        if (this.pressed.has(id)) return;
        if (!at && this.session.elsewhere) {
            return this.tell(id, `Cannot ${verb} ${name}: ${this.session.cutOff}.`,
                             this.session.elsewhere);
        }
        if (!at && verb === 'stop') {
            return this.tell(id, `${name} cannot stop: no other node could restart it.`);
        }
        this.pressed.set(id, {verb, until: Date.now() + PRESS_MS});
        const flag = action === 'KILL' ? ' --kill' : '';
        this.tell(id, `That button runs 'synod cluster ${verb} ${name}${flag}'.`);
        this.draw();
        try {
            await this.session.call('live/process', {member: id, action}, {at});
        } catch (error) {
            this.pressed.delete(id);
            this.tell(id, `Cannot ${verb} ${name}: ${error.message}.`);
        }
    }

    /* The verb of a button whose effect has not shown yet. */
    pending(id) {
        const {verb, until} = this.pressed.get(id) ?? {};
        const done = verb === 'start' ? !!this.cluster.endpoint(id) : !exists(this.cluster, id);
        if (verb && !done && Date.now() > until) {
            this.tell(id, `${this.cluster.nameOf(id)} did not ${verb}. ` +
                          `'synod cluster ${verb} ${this.cluster.nameOf(id)}' says why.`);
        }
        if (done || Date.now() > until) this.pressed.delete(id);
        return this.pressed.get(id)?.verb;
    }

    make({id}) {
        const li = el(null, 'li', '', {id: `node-${id}`}), head = el(li, 'div.head');
        const note = el(li, 'p.note.pressed', '', {role: 'status'});
        const role = el(li, 'p.role.dim'), bar = el(li, 'div.bar');
        li.parts = {
            name: el(head, 'b'), note, role, figures: el(li, 'p.figures'),
            trips: el(li, 'p.trips.dim'),
            kill: el(head, 'button.kill', 'Kill', {title: 'Kill it immediately, as a crash would'}),
            power: el(head, 'button.power'),
            bars: ['last', 'stable', 'committed', 'applied'].map(k => [k, el(bar, `i.${k}`)]),
        };
        li.parts.kill.onclick = () => this.press(id, 'KILL');
        li.parts.power.onclick = () => this.press(id, exists(this.cluster, id) ? 'STOP' : 'START');
        return li;
    }

    updateButtons({kill, power}, {id, invited}) {
        const up = exists(this.cluster, id), pending = this.pending(id);
        const last = up && !this.agentFor(id);
        power.hidden = this.agents.length === 0 || !this.session.root || !!invited;
        if (!up && document.activeElement === kill) power.focus();
        kill.hidden = power.hidden || !up;
        say(power, {stop: 'Stopping…', start: 'Starting…'}[pending] ?? (up ? 'Stop' : 'Start'));
        for (const button of [kill, power]) {
            enable(button, !pending && !last);
            button.setAttribute('aria-label', `${button.textContent} ${this.cluster.nameOf(id)}`);
        }
    }

    draw() {
        const cluster = this.cluster;
        const logs = new Map(cluster.members.map(m => [m.id, logOf(cluster, m.id)]));
        const indexes = [...logs.values()].flatMap(Object.values), to = Math.max(1, ...indexes);
        const lowest = Math.min(to, ...indexes);
        const from = Math.max(0, lowest - Math.max(10, Math.ceil((to - lowest) / 3)));
        say($('window'), indexes.length > 0 ? `Entries ${whole(from + 1)} to ${whole(to)}:` : '');
        say($('ballots'), ballotNote(cluster.view));
        fill($('nodes'), cluster.members, m => m.id, m => this.make(m), (li, m) => {
            const view = cluster.endpoint(m.id)?.view, log = logs.get(m.id), parts = li.parts;
            const epoch = view && (view.known.engine === 'raft' ? 'term ' : 'ballot ') + view.epoch;
            li.className = view ? '' : 'silent';
            if (parts.note.querySelector('a') && !this.session.elsewhere) say(parts.note, '');
            say(parts.name, cluster.nameOf(m.id));
            say(parts.role, [roleOf(cluster, m), epoch].filter(Boolean).join(' · '));
            for (const [kind, bar] of parts.bars) {
                bar.hidden = !(log[kind] > from);
                bar.style.width = `${100 * ((log[kind] ?? from) - from) / (to - from)}%`;
            }
            fill(parts.figures, figuresOf(view, log), ([label]) => label,
                 ([label]) => el(el(null, 'span', `${label} `), 'b').parentNode,
                 (span, [, text]) => say(span.lastChild, text));
            say(parts.trips, [m.client, roundTripsOf(cluster, m.id)].filter(Boolean).join(' · '));
            this.updateButtons(parts, m);
        });
    }
}
