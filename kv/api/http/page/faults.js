/*
 * faults.js - the experiments on a local cluster: its active faults, the buttons that set and heal
 * them, and how to make load.
 */

/* Each button has its label, its action of Live.Process, the command that it runs, and a hint. */
const FAULT_BUTTONS = [
    ['Partition', 'PARTITION', 'partition NODES', 'Separate the selected nodes from the others'],
    ['Isolate', 'ISOLATE', 'isolate NODES', 'Cut all links of each selected node'],
    ['Mute', 'MUTE', 'cut NODES all', 'Drop what the selected nodes send; they still receive'],
    ['Slow', 'SLOW', 'slow NODES 200ms', 'Delay their links by 200 ms in each direction'],
    ['Pause', 'PAUSE', 'pause NODES --for 5s', 'Freeze the selected nodes for 5 s'],
    ['Heal', 'HEAL', 'heal', 'End all faults'],
];

/** @typedef {HTMLLabelElement & {control: HTMLInputElement, itemId: number}} TargetLabel */

class Faults {
    /**
     * The type is spelled out, because to tsc, NodeList is the DOM's class of that name.
     * @param {{cluster: Cluster, session: Session, agents: Cluster['answering']}} nodeList
     */
    constructor(nodeList) {
        this.nodeList = nodeList;
        this.cluster = nodeList.cluster;
        /** @type {?{command: string, before: string, until: number}} */
        this.pending = null;
        for (const [label, action, words, title] of FAULT_BUTTONS) {
            onPress(el($('breaker'), 'button', label, {title}), () => this.press(action, words));
        }
        onPress($('heal'), () => this.press('HEAL', 'heal'));
    }

    /* A paused node's last view is out of date, so a node that responds promptly comes first. */
    get agent() {
        const agents = this.nodeList.agents.filter(e => e.view.takes_faults);
        return agents.find(e => !e.late) ?? agents[0];
    }

    get active() {
        return ((this.agent?.view ?? this.cluster.view).faults ?? []).join('; ');
    }

    /**
     * Whether the active faults include all that a button would set, as `synod cluster` words them.
     * @param {string} action
     * @param {number[]} ids
     */
    isInForce(action, ids) {
        /** @type {string[]} */
        const all = [...$('targets').children].map(label => label.textContent);
        const names = ids.map(id => this.cluster.nameOf(id));
        const rest = all.filter(name => !names.includes(name));
        const texts = {
            PARTITION: [`partition ${names} ${rest}`],
            ISOLATE: names.map(name => `isolate ${name}`),
            MUTE: [`cut ${rest.length > 0 ? names : 'all'} -> all`],
            SLOW: names.map(name => `slow ${name} 200ms`),
            PAUSE: names.map(name => `pause ${name} for 5s`),
        }[action];
        return !!texts?.every(text => this.active.split('; ').includes(text));
    }

    /**
     * @param {string} action
     * @param {string} words
     */
    async press(action, words) {
        const labels = /** @type {TargetLabel[]} */ ([...$('targets').children]);
        const selected = labels.filter(label => label.control.checked);
        const members = action === 'HEAL' ? [] : selected.map(label => label.itemId);
        if (action !== 'HEAL' && members.length === 0) {
            return say($('broke'), 'Select one or more nodes first.');
        }
        if (action === 'PARTITION' && members.length === this.cluster.members.length) {
            return say($('broke'), 'Leave a node for the other side of the partition.');
        }
        const names = members.map(id => this.cluster.nameOf(id)).join();
        const command = `'synod cluster ${words.replace('NODES', () => names)}'`;
        const repeats = this.isInForce(action, members);
        const changes = action === 'HEAL' ? this.active !== '' : !repeats;
        /* If all nodes pause, none is left to report the fault. */
        const unseen = action === 'PAUSE' &&
            this.nodeList.agents.every(e => e.late || members.includes(e.id));
        const until = Date.now() + PRESS_MS;
        this.pending = changes && !unseen ? {command, before: this.active, until} : null;
        const remark = repeats ? ' That fault is in force already.' : '';
        say($('broke'), `That button runs ${command}.${remark}`);
        try {
            await this.nodeList.session.call('live/process', {members, action}, {at: this.agent});
        } catch (error) {
            this.pending = null;
            say($('broke'), `Cannot run ${command}: ${error.message}.`);
        }
    }

    drawTargets() {
        const make = () => {
            const label = el(null, 'label');
            el(label, 'input', '', {type: 'checkbox'});
            el(label, 'span');
            return label;
        };
        /** @type {(label?: TargetLabel, id?: number) => void} */
        const update = (label, id) => say(label.lastChild, this.cluster.nameOf(id));
        /** @type {Member[]} */
        const members = this.cluster.members;
        const ids = members.filter(m => !m.invited).map(m => m.id);
        fill($('targets'), ids, (/** @type {number} */ id) => id, make, update);
    }

    draw() {
        const {active, agent} = this;
        $('faults').hidden = !agent || !this.nodeList.session.root;
        $('heal').hidden = $('faults').hidden;
        $('active').hidden = !active;
        say($('active').firstElementChild, `Fault set by hand: ${active}`);
        this.drawTargets();
        if (this.pending?.before !== active) this.pending = null;
        if (this.pending && Date.now() > this.pending.until) {
            say($('broke'), `No change was seen. Run ${this.pending.command} to learn why.`);
            this.pending = null;
        }
        $('load').hidden = !agent;
        const endpoints = this.cluster.answering.map(e => e.origin).join();
        const load = 'synod-bench put --rate 200 --key-space 10 --duration 5m';
        say($('load').firstElementChild, `${load} --endpoints ${endpoints}`);
    }
}
