/*
 * menu.js - what opens at a click on a node, a link or a message: what it is, and what one can do
 * to it. Each action is a line of the script. Time stands still while the menu is open.
 */
class Menu {
    constructor(stage) {
        this.stage = stage;
        this.box = el(document.body, 'div.menu', {popover: 'auto', role: 'dialog', tabindex: -1});
    }

    get isOpen() {
        return this.box.matches(':popover-open');
    }

    close() {
        if (this.isOpen) {
            this.box.hidePopover();
        }
    }

    /* what: {node}, {link} or {message} of this frame; anchor: its element. */
    open(what, frame, anchor) {
        const message = frame.messages.find(m => m.id === what.message);
        const node = frame.nodes.find(n => n.id === what.node);
        this.close();
        this.box.replaceChildren();
        if (node) {
            this.fillNode(node, frame);
        } else if (message) {
            this.fillMessage(message, frame);
        } else if (what.link) {
            this.fillLink(what.link, frame);
        } else {
            return;
        }
        this.box.showPopover();
        this.place(anchor.getBoundingClientRect(), what.link !== undefined);
        this.box.focus({preventScroll: true});
    }

    /* Beside the anchor if there is room, else below or above it; at the middle of a link. */
    place(around, middle) {
        const {offsetWidth: width, offsetHeight: height} = this.box;
        const {clientWidth, clientHeight} = document.documentElement;
        const [x, y] = [around.left + around.width / 2, around.top + around.height / 2];
        const [reachX, reachY] = middle ? [16, 16] : [around.width / 2 + 8, around.height / 2 + 8];
        const [left, top] = x + reachX + width < clientWidth ? [x + reachX, y - 30]
            : x - reachX - width > 0 ? [x - reachX - width, y - 30]
                : [x - width / 2, y + reachY + height < clientHeight ? y + reachY
                    : y - reachY - height];
        const within = (at, max) => `${Math.max(8, Math.min(at, max - 8))}px`;
        this.box.style.left = within(left, clientWidth - width);
        this.box.style.top = within(top, clientHeight - height);
    }

    head(title, ...sentences) {
        setAttributes(this.box, {'aria-label': title});
        el(this.box, 'h3', {}, title);
        sentences.filter(text => text).forEach(text => el(this.box, 'p', {}, text));
    }

    /* actions: [[words, command, a check that may refuse it]]; a film has none. */
    offer(actions, label = '') {
        if (!this.stage.track.live || actions.every(action => !action)) {
            return;
        }
        const row = el(this.box, label ? 'div.peers' : 'div.actions');
        if (label) {
            el(row, 'span', {}, label);
        }
        actions.filter(action => action).forEach(([words, command, check]) => el(row, 'button', {
            title: command,
            onclick: () => {
                this.close();
                if (check?.() ?? true) {
                    this.stage.command(command);
                }
            },
        }, words));
    }

    fillNode(node, frame) {
        const {id, up, held} = node;
        const {client} = this.stage;
        const [has, lacks] = diskWords(node);
        const peers = frame.nodes.map(peer => peer.id).filter(peer => peer !== id);
        const cut = peers.filter(peer => cutsOf(frame, [id, peer]).length > 0);
        const whole = peers.filter(peer => !cut.includes(peer));
        const timed = frame.timers ? node.timeout : node.role !== 'leader';
        const state = [roleOf(node, frame), nodeEpochWords(node)];
        this.head(`Node ${id}: ${state.filter(words => words).join(', ')}`,
            `Its disk has ${has}.${lacks && ` Not yet on it: ${lacks}.`}`,
            ...raftIndexWords(node, frame).map(words => `${words}.`),
            node.notes?.join(', '),
            up && node.timeout && frame.timers !== false &&
                `Its timer fires in ${millis(Math.max(0, node.timeout - frame.time))}.`);
        this.offer([
            up && ['Crash', `crash ${id}`],
            ['Restart', `restart ${id}`],
            whole.length > 0 && ['Isolate', `isolate ${id}`],
            cut.length > 0 && ['Reconnect', `heal ${id}`],
            up && (held ? ['Release its disk', `release ${id}`] : ['Hold its disk', `hold ${id}`]),
            up && timed && ['Time out now', `timeout ${id}`],
            up && ['Put here', client.putLine(id), () => client.key.form.reportValidity()],
            up && ['Get here', client.getLine(id), () => client.key.reportValidity()],
        ]);
        this.offer(whole.map(peer => [peer, `cut ${id} ${peer}`]), 'Cut its link to');
        this.offer(cut.map(peer => [peer, `heal ${id} ${peer}`]), 'Heal its link to');
    }

    fillLink([a, b], frame) {
        const [cut, second] = cutsOf(frame, [a, b]);
        const ways = cut?.[2] && !second ? `from node ${cut[0]} to node ${cut[1]}` : 'both ways';
        this.head(`The link between nodes ${a} and ${b}`,
            cut ? `It is cut: messages are lost ${ways}.` : 'It carries messages both ways.');
        this.offer([cut ? ['Heal', `heal ${a} ${b}`] : ['Cut', `cut ${a} ${b}`]]);
    }

    /* Side by side, an id names another message in each cluster. A link is the same in all. */
    fillMessage(message, frame) {
        const {from, to, held, doomed} = message;
        const {meaning} = messageKind(message);
        const several = this.stage.frames.length > 1;
        const name = several ? `${from}>${to}` : `m${message.id}`;
        const engine = frame.nodes.find(node => node.id === from).engine;
        const epoch = epochWords(engine, message.epoch);
        this.head(message.words, meaning && `“${meaning}”`,
            `From node ${from} to node ${to}${epoch && `, in ${epoch}`}. ` + (held ? 'It is held.'
                : doomed ? 'As things stand, it will be lost.'
                    : `It arrives in ${millis(Math.max(0, message.due - frame.time))}.`),
            several && `Side by side, you act on all messages in flight from ${from} to ${to}.`);
        this.offer([['Deliver now', `deliver ${name}`], ['Drop', `drop ${name}`]]);
    }
}

/* Those of this link: [a, b], or [from, to, 'one-way']. */
function cutsOf(frame, link) {
    return frame.cuts.filter(ends => link.every(id => ends.includes(id)));
}
