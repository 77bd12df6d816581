/*
 * log.js - the last slots of each member's log, side by side, as `synod log` shows them.
 *
 * Neighbours that agree on a slot share its cell, so five members fit and a difference stands out.
 */

const LOG_ROWS = 8;

/**
 * @typedef {{id: number, invited?: boolean, suffrage?: string}} Member
 * @typedef {{slot: string, epoch?: string, value?: string, commands?: number, committed?: boolean,
 *            promised?: string}} Slot
 * @typedef {{name: string, remark?: string, why?: string, first?: number, last?: number,
 *            slots?: Map<number, Slot>}} Column
 * @typedef {[index: number, ...cells: string[][]]} Row
 */

/**
 * Says what is special about a member that answers. Only links that work both ways count.
 * @param {Cluster} cluster
 * @param {number} id
 */
function remarkOf(cluster, id) {
    /** @param {number} node */
    const hasQuorum = node => {
        /** @type {Member[]} */
        const members = cluster.endpoint(node).view.known.members;
        const voters = members.filter(m => !m.suffrage || m.suffrage === 'VOTER');
        const linked = voters.filter(m =>
            hears(cluster, node, m.id) && hears(cluster, m.id, node) !== false);
        return 2 * linked.length > voters.length;
    };
    if (!hasQuorum(id)) return cluster.answering.some(e => hasQuorum(e.id)) ? 'cut off' : 'no quorum';
    return cluster.endpoint(id).view.status.synod_role === 'leader' ? 'leader' : '';
}

/**
 * Returns a member's column: {name, remark}, and {first, last, slots} if it shows its log.
 * @param {Session & {cluster?: Cluster}} session
 * @param {Member} member
 * @param {number} from
 * @param {number} to
 * @returns {Promise<Column>}
 */
async function loadColumn(session, {id, invited}, from, to) {
    const cluster = session.cluster, at = cluster.endpoint(id), name = cluster.nameOf(id);
    if (!at) return {name, remark: invited ? 'invited' : 'unreachable'};
    if (!session.nodes.includes(at)) {
        return {name, remark: session.elsewhere ? 'not asked' : 'cannot log in'};
    }
    const remark = remarkOf(cluster, id), slots = new Map();
    const options = {at, ms: LOOK_MS};
    /** @type {{next?: number | string, first?: string, last?: string, slots?: Slot[]}} */
    let answer = {next: from};
    try {
        for (let calls = 0; answer.next && calls < LOG_ROWS; calls++) {
            answer = await session.call('live/log', {from: answer.next, to}, options);
            for (const slot of answer.slots ?? []) slots.set(num(slot.slot), slot);
        }
    } catch (error) {
        if ([DENIED, UNAUTHENTICATED].includes(error.code)) return {name, remark: 'cannot log in'};
        return {name, remark: error.code === 0 ? 'no answer' : 'refuses', why: error.message};
    }
    return {name, remark, slots, first: num(answer.first), last: num(answer.last)};
}

/**
 * Returns the class of a cell, and its three texts. Only the middle one may be cut.
 * @param {Column} column
 * @param {number} index
 * @param {boolean} isTop
 */
function cellOf({slots, first, last}, index, isTop) {
    /** @param {string} text */
    const absent = text => ['absent', '', text, ''];
    if (!slots) return absent('');
    if (index < first) return absent('trimmed');
    if (!slots.has(index)) return absent(!isTop ? '' : last ? `ends at slot ${last}` : 'empty');
    const {epoch = '', value, commands = 1, committed, promised} = slots.get(index);
    if (!value) return promised ? ['open', promised, '', 'promised'] : absent('hole');
    const marks = [commands > 1 && `+${commands - 1}`, !committed && 'open'].filter(Boolean);
    return [committed ? 'committed' : 'open', epoch,
            promised ? `${value}; promised ${promised}` : value, marks.join(' ')];
}

class LogGrid {
    /** @param {Session & {cluster?: Cluster}} session */
    constructor(session) {
        this.session = session;
        this.cluster = session.cluster;
        this.table = /** @type {HTMLTableElement} */ ($('grid'));
        this.loading = false;
        /* `end` is the last slot of any log. Unlike a node's status, it counts promises. */
        this.end = 0;
        this.table.parentElement.onscroll = () => this.nameHiddenColumns();
    }

    /* After each round, and after a login or its end. Nothing stays for the next user. */
    async update() {
        const {session, cluster} = this;
        if (!session.root) return this.clear('Log in as root to see the log.');
        if (this.loading || !cluster.why) return;
        const to = Math.max(this.end,
                            ...cluster.answering.map(e => num(e.view.status.synod_last_index)));
        const from = Math.max(1, to - LOG_ROWS + 1);
        this.loading = true;
        /** @type {Member[]} */
        const members = cluster.members;
        const columns = await Promise.all(members.map(m => loadColumn(session, m, from, to)))
            .finally(() => this.loading = false);
        this.end = Math.max(0, ...columns.map(c => c.last ?? 0));
        if (session.root) this.draw(columns, from, to);
    }

    /** @param {string} note */
    clear(note) {
        this.table.tHead.rows[0].replaceChildren();
        this.table.tBodies[0].replaceChildren();
        say($('notation'), note);
        this.nameHiddenColumns();
    }

    /* On a narrow screen, the members that agree may hide those that do not. */
    nameHiddenColumns() {
        const [slot, ...heads] = this.table.tHead.rows[0].cells;
        const {right} = this.table.parentElement.getBoundingClientRect();
        const hidden = heads.filter(head => {
            const box = head.getBoundingClientRect(), middle = box.left + box.width / 2;
            return middle > right || middle < slot.getBoundingClientRect().right;
        }).map(head => head.firstChild.textContent);
        say($('sideways'), hidden.length > 0 ? `Scroll sideways for ${hidden.join(', ')}.` : '');
    }

    /**
     * @param {Column[]} columns
     * @param {number} from
     * @param {number} to
     */
    draw(columns, from, to) {
        const table = this.table, slotWidth = Math.max(4, `${to}`.length) + 2, rows = [];
        const heads = [{name: 'slot'}, ...columns]
            .map(({name, remark, why}, position) => ({position, name, remark, why}));
        fill(table.tHead.rows[0], heads, JSON.stringify, (/** @type {Column} */ head) => {
            const {name, remark, why} = head;
            const th = el(null, 'th', name, {scope: 'col', title: why ?? remark ?? ''});
            if (remark) el(th, 'span', ` ${remark}`);
            return th;
        });
        table.style.setProperty('--slots', `${slotWidth}ch`);
        table.style.minWidth = `${slotWidth + 16 * columns.length}ch`;
        for (let index = from; index <= to; index++) {
            rows.push([index, ...columns.map(c => cellOf(c, index, index === from))]);
        }
        fill(table.tBodies[0], rows, JSON.stringify, (/** @type {Row} */ row) => this.makeRow(row));
        const epochs = this.cluster.view.known.engine === 'raft' ? 't2 is term 2'
                                                                 : 'b5.3 is round 5 of node 3';
        const placeholder = rows.flat(2).includes('placeholder') ?
            ' A placeholder is an empty write, usually for one that has timed out.' : '';
        const notation = rows.length === 0 ? 'No slots to show.' :
            'A cell spans the members that agree. If it is filled, they know that it is ' +
            `committed. ${epochs}, and +4 counts further commands.${placeholder}`;
        const {session} = this, {elsewhere} = session;
        sayWithLink($('notation'), !elsewhere ? notation :
            `${notation} ${session.cutOff}, so its page does not give them your login.`, elsewhere);
        this.nameHiddenColumns();
    }

    /** @param {Row} row */
    makeRow([index, ...cells]) {
        const tr = el(null, 'tr');
        el(tr, 'th', `${index}`, {scope: 'row'});
        cells.forEach((cell, i) => {
            if (JSON.stringify(cell) === JSON.stringify(cells[i - 1])) {
                tr.lastChild.colSpan++;
                return;
            }
            const [kind, ...texts] = cell;
            const td = el(tr, `td.${kind}`, '', {title: texts.filter(Boolean).join(' ')});
            const line = el(td, 'p');
            for (const [k, text] of texts.entries()) {
                if (text) el(line, k === 1 ? 'span' : 'b', text);
            }
        });
        return tr;
    }
}
