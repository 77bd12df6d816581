/*
 * data.js - keys, watches and leases, a page at a time and as the user who has logged in.
 *
 * A list follows the cluster only while it is cheap to load. Else it waits for the button Show.
 */

const PAGE = 20, FOLLOW_MS = 2000;
const FOLLOW_KEYS_MAX = 10000, FOLLOW_LEASES_MAX = 1000;
const PAGE_BYTES_MAX = 256 * 1024, ANSWER_BYTES_MAX = 8 * 1024 * 1024;
const VALUES_BYTES_MAX = 4 * 1024 * 1024; /* one load fetches this much of single values */
const RANGES_SHOWN = 20;

/*
 * A loader gives {rows, about, next, follows}: `next` is where the next page starts, if there is
 * one. A row is {id, cells, version, open}; open(div) fills in what is below it, once a version.
 */

/**
 * Returns the listed keys with their values, or undefined for those that there was no room for.
 * A value is fetched only if it is not among the `known` ones.
 * @typedef {{key: string, mod_revision: string, value?: string}} KeyValue
 * @param {Session} session
 * @param {KeyValue[]} listed
 * @param {KeyValue[]} known
 */
async function loadValues(session, listed, known) {
    const kvs = [];
    let bytesMax = VALUES_BYTES_MAX;
    for (const {key, mod_revision} of listed) {
        let kv = known.find(old => old?.key === key && old.mod_revision === mod_revision);
        if (!kv && bytesMax > 0) {
            const answer = await session.call('kv/range', {key, serializable: true}, {bytesMax})
                .catch(error => isTooLarge(error) ? null : Promise.reject(error));
            kv = answer?.kvs?.[0];
            bytesMax = answer ? bytesMax - (kv?.value?.length ?? 0) : 0;
        }
        kvs.push(kv);
    }
    return kvs;
}

/** @param {{code: number}} error */
const isTooLarge = error => [TOO_LARGE, EXHAUSTED].includes(error.code);

/* The node cannot cut values, so a page with large ones comes without any, and one of huge keys
 * with fewer. Its values then come one by one, and `before` spares those that have not changed.
 * Reads are serializable: they need no quorum. */
async function loadKeys(session, {range, start}, before) {
    const {witness, why} = session.cluster, at = session.node;
    if (!session.root && session.user.ranges.length === 0) {
        return {rows: [], about: 'Your roles do not let you read any keys.'};
    }
    const request = {key: btoa(start ?? (range.begin || '\0')), range_end: btoa(range.end || '\0'),
                     serializable: true};
    const doubt = !why.serves ? ' Without a quorum they may be out of date.' :
        at && at !== witness && !hears(session.cluster, at.id, witness.id)
            ? ' That node is cut off, so they may be out of date.' : '';
    const tries = [[PAGE, false, PAGE_BYTES_MAX], [PAGE, true, PAGE_BYTES_MAX], [1, true]];
    for (const [limit, keys_only, bytesMax] of tries.slice(before.values ? 1 : 0)) {
        const answer = await session
            .call('kv/range', {...request, limit, keys_only}, {at, bytesMax})
            .catch(error => isTooLarge(error) && limit > 1 ? null : Promise.reject(error));
        if (!answer) continue;
        const kvs = answer.kvs ?? [], revision = answer.header.revision;
        const values = keys_only ? await loadValues(session, kvs, before.values ?? []) : kvs;
        const count = kvs.length === 0 ? 'No keys' : answer.more
            ? `${kvs.length} keys, and ${whole(num(answer.count) - kvs.length)} more`
            : several(kvs.length, 'key');
        return {
            rows: kvs.map((kv, i) => keyRow(session, values[i] ?? kv, !values[i])),
            about: `${count}, read from ${session.cluster.nameOf(at.id)} at revision ` +
                `${revision}.${doubt}`,
            next: answer.more ? `${bytesOf(kvs[kvs.length - 1].key)}\0` : undefined,
            follows: values.every(Boolean) && num(answer.count) <= FOLLOW_KEYS_MAX,
            values: keys_only ? values : undefined,
            revision,
        };
    }
}

/**
 * In a preview, indented lines such as those of JSON are joined by single spaces.
 * @param {string} bytes
 */
function unindented(bytes) {
    return /\n[ \t]/.test(bytes) ? bytes.replace(/\r?\n[ \t\r\n]*/g, ' ').replace(/ $/, '') : bytes;
}

function keyRow(session, listed, bare) {
    const value = bytesOf(listed.value);
    const preview = bare ? '…' : valueText(value).binary ? `binary, ${sizeText(value.length)}`
                                                         : lineOf(unindented(value), 120);
    async function open(div) {
        const request = {key: listed.key, serializable: true};
        const kv = bare ? (await session.call('kv/range', request)).kvs?.[0] : listed;
        if (!kv) return el(div, 'p.note', 'The key is gone.');
        const bytes = bytesOf(kv.value), {text, shown, binary} = valueText(bytes);
        el(div, 'p.note', [
            several(bytes.length, 'byte') + (binary ? ', in hexadecimal' : '') +
                (bytes.length > shown ? `; showing the first ${whole(shown)}` : ''),
            `version ${kv.version}`, `created at revision ${kv.create_revision}`,
            kv.lease && `lease ${leaseText(kv.lease)}`,
        ].filter(Boolean).join(' · '));
        if (bytes.length === 0) return;
        el(div, 'pre', text, {tabindex: 0});
        onPress(el(div, 'button', 'Save the value'), () => {
            const href = URL.createObjectURL(new Blob([arrayOf(bytes)],
                                                      {type: 'application/octet-stream'}));
            el(null, 'a', '', {href, download: 'value'}).click();
            setTimeout(() => URL.revokeObjectURL(href), 60000);
        });
    }
    return {id: listed.key, version: listed.mod_revision, open,
            cells: [lineOf(bytesOf(listed.key)), preview, `revision ${listed.mod_revision}`]};
}

/* A watcher lives at the node of its client, so the page asks each. */
async function loadWatches(session, {start = 0}) {
    const cluster = session.cluster, rows = [];
    const answers = await Promise.allSettled(session.nodes.map(async at =>
        ({at, ...await session.call('live/watchers', {}, {at, ms: LOOK_MS})})));
    const good = answers.flatMap(a => a.value ?? []);
    if (good.length === 0) throw answers[0]?.reason ?? failure(0, 'no node responds');
    for (const {at, watchers = []} of good.sort((a, b) => a.at.id - b.at.id)) {
        rows.push(...watchers.map(w => [
            rangeText({begin: bytesOf(w.key), end: bytesOf(w.end)}) +
                (w.cut ? ' (truncated)' : ''),
            w.stalled ? 'its client is too slow' : `waits for revision ${w.next_revision ?? 1}`,
            `at ${cluster.nameOf(at.id)}`,
        ]));
    }
    rows.sort((a, b) => `${a}`.localeCompare(`${b}`));
    return {
        rows: rows.slice(start, start + PAGE).map((cells, id) => ({id, cells})),
        about: `${several(rows.length, 'watcher')}${session.root ? '' : ' of your own'}, at ` +
            `${good.length} of ${several(cluster.members.length, 'node')}.` +
            (good.some(a => a.more) ? ' A node has more than it lists.' : ''),
        next: start + PAGE < rows.length ? start + PAGE : undefined,
        follows: true,
    };
}

async function loadLeases(session, {text, start = 0}) {
    if (!session.cluster.why.serves) throw failure(0, 'leases can be read only with a quorum');
    session.refuseIfCutOff();
    if (!/^[0-9a-f]{0,16}$/i.test(text)) throw failure(INVALID, 'an id has up to 16 hex digits');
    const ids = text ? [BigInt.asIntN(64, BigInt(`0x${text}`)).toString()] :
        ((await session.call('lease/leases', {}, {bytesMax: ANSWER_BYTES_MAX})).leases ?? [])
            .map(lease => lease.ID).sort();
    const leases = await Promise.all(ids.slice(start, start + PAGE)
        .map(ID => session.call('lease/timetolive', {ID}).then(lease => ({...lease, ID}))));
    const rows = leases.filter(lease => num(lease.TTL) >= 0).map(({ID, TTL, grantedTTL, header}) => ({
        id: ID,
        version: header.revision, /* any write may attach or remove a key */
        cells: [leaseText(ID), `granted for ${whole(grantedTTL)} s`, `${whole(TTL)} s left`],
        async open(div) {
            const {keys = []} = await session.call('lease/timetolive', {ID, keys: true},
                                                   {bytesMax: ANSWER_BYTES_MAX});
            const cut = keys.length > 100 ? '; showing the first 100' : '';
            el(div, 'p.note', several(keys.length, 'key') + cut);
            const lines = keys.slice(0, 100).map(key => lineOf(bytesOf(key)));
            if (lines.length > 0) el(div, 'pre', lines.join('\n'), {tabindex: 0});
        },
    }));
    return {rows, about: `${several(text ? rows.length : ids.length, 'lease')}.`,
            next: start + PAGE < ids.length ? start + PAGE : undefined,
            follows: ids.length <= FOLLOW_LEASES_MAX};
}

/**
 * Says why the user may not list this range.
 * @typedef {{begin: string, end: string}} KeyRange
 * @param {Session} session
 * @param {{range: KeyRange}} query
 */
function whyKeysAreDenied(session, {range}) {
    /** @param {KeyRange} own */
    const overlaps = own => (own.end === '' || range.begin < own.end) &&
        (range.end === '' || own.begin < range.end);
    return session.user?.ranges.some(overlaps)
        ? 'Your roles do not let you read all of these keys. Choose from those that you may read.'
        : 'Your roles do not let you read any key with this prefix.';
}

const TABS = {
    keys: {load: loadKeys, label: 'Prefix', hint: '\\xNN is a byte', denied: whyKeysAreDenied},
    watches: {load: loadWatches},
    leases: {load: loadLeases, label: 'Id', hint: 'all leases',
             denied: () => 'Only a user who may read the keys of all leases can list them. ' +
                           'Enter an id.'},
};

class Browser {
    constructor(session, kept) {
        Object.assign(this, {session, kept, cluster: session.cluster, loads: 0, user: undefined});
        for (const tab in TABS) onPress($(tab), () => this.choose({tab}));
        $('search').onsubmit = event => {
            event.preventDefault();
            this.search($('search').elements.text.value);
        };
        onPress($('next'), () => this.turn([...this.starts, this.page.next]));
        onPress($('back'), () => this.turn(this.starts.slice(0, -1)));
    }

    /**
     * A text such as C:\new can be read with or without escapes. Keys that begin with the very
     * characters decide that.
     * @param {string} text
     */
    async search(text) {
        const literal = utf8(text);
        let begin = typedBytes(text);
        if (this.tab === 'keys' && begin !== literal) {
            const request = {key: btoa(literal), range_end: btoa(prefixEnd(literal)), limit: 1,
                             keys_only: true, serializable: true};
            const found = await this.session.call('kv/range', request).catch(() => ({}));
            if (this.tab !== 'keys' || !this.user) return;
            begin = found.kvs ? literal : begin;
        }
        this.show({text: text.trim(), range: {begin, end: prefixEnd(begin)}});
    }

    /* Where the reader is; `choose` takes it. */
    get place() {
        const {tab, query, starts} = this, typed = $('search').elements.text.value;
        return this.user ? {tab, typed, query, later: starts.slice(1)} : undefined;
    }

    /* A user who may not read everything begins with a range of its roles. */
    choose({tab, typed = '', query, later}) {
        const ranges = tab === 'keys' && !this.session.root ? this.session.user.ranges : [];
        const {label, hint} = TABS[tab], search = $('search');
        this.tab = tab;
        for (const other in TABS) $(other).setAttribute('aria-pressed', other === tab);
        search.hidden = !label;
        say(search.querySelector('span'), label ?? '');
        Object.assign(search.elements.text, {value: typed, placeholder: hint ?? ''});
        $('rows').replaceChildren();
        $('ranges').replaceChildren(...ranges.length > 0 ? ['You may read'] : []);
        for (const range of ranges.slice(0, RANGES_SHOWN)) {
            const button = el($('ranges'), 'button', rangeText(range));
            onPress(button, () => {
                const isPrefix = range.end === prefixEnd(range.begin);
                search.elements.text.value = isPrefix ? lineOf(range.begin, Infinity) : '';
                this.show({text: '', range});
            });
        }
        this.show(query ?? {text: '', range: ranges[0] ?? {begin: '', end: ''}}, later);
    }

    show(query, later = []) {
        this.query = query;
        this.turn([undefined, ...later]);
    }

    turn(starts) {
        Object.assign(this, {starts, page: {}});
        say($('about'), 'Loading…');
        enable($('next'), false);
        this.load();
    }

    async load() {
        const load = ++this.loads, {starts, cluster} = this, tab = TABS[this.tab];
        const source = this.source;
        let page, emptied = false;
        this.loadedAt = Infinity;
        try {
            if (!cluster.why) throw failure(0, 'no node responds');
            page = await tab.load(this.session, {...this.query, start: starts[starts.length - 1]},
                                  this.page);
            emptied = page.rows.length === 0 && page.next === undefined && starts.length > 1;
        } catch (error) {
            page = {rows: [], follows: ![DENIED, INVALID, TOO_LARGE].includes(error.code),
                    elsewhere: this.session.elsewhere,
                    about: error.code === DENIED && tab.denied?.(this.session, this.query) ||
                        `Unavailable: ${error.message}.`};
        }
        if (load !== this.loads) return;
        if (emptied) return this.turn(starts.slice(0, -1));
        Object.assign(this, {page, loadedFrom: source, loadedAt: Date.now()});
        fill($('rows'), page.rows, row => row.id, row => this.make(row), (li, row) => {
            row.cells.forEach((text, i) => say(li.cells[i], text));
            const changed = li.row && li.row.version !== row.version;
            li.row = row;
            if (changed) li.firstChild.ontoggle?.();
        });
        const frozen = page.rows.length > 0 && !page.follows;
        const advice = frozen ? ' Press Show to refresh this large list.' : '';
        sayWithLink($('about'), page.about + advice, page.elsewhere);
        enable($('back'), starts.length > 1);
        enable($('next'), page.next !== undefined);
        $('back').hidden = $('next').hidden = starts.length === 1 && page.next === undefined;
    }

    make({open}) {
        const li = el(null, 'li'), details = open && el(li, 'details');
        const line = open ? el(details, 'summary.row') : el(li, 'p.row');
        li.cells = ['code', this.tab === 'keys' ? 'code' : 'span', 'span'].map(t => el(line, t));
        if (open) {
            el(details, 'div');
            details.ontoggle = async () => {
                const div = el(null, 'div');
                if (details.open) {
                    await li.row.open(div)
                        .catch(e => el(div, 'p.note', `Unavailable: ${e.message}.`));
                }
                if (div.textContent !== details.lastChild.textContent) {
                    details.lastChild.replaceWith(div);
                }
            };
        }
        return li;
    }

    /* What a list says of itself: whose it is, and whether it may be out of date. */
    get source() {
        return `${this.session.node?.id} ${this.cluster.why?.serves}`;
    }

    /* Only a page of keys has a revision: the others may change at any time. */
    get due() {
        const {revision} = this.cluster.view.status.header;
        return this.page.follows && Date.now() - this.loadedAt > FOLLOW_MS &&
            (this.page.revision !== revision || this.loadedFrom !== this.source);
    }

    /* After each round, and after a login or its end. Nothing of one user stays for the next. */
    update() {
        const {session, cluster} = this, user = session.auth ? session.user : 'anybody';
        $('login').hidden = !session.wanted;
        $('browser').hidden = session.wanted || !cluster.view;
        if (!cluster.view) return;
        const watchers = cluster.answering.reduce((n, e) => n + num(e.view.figures.watchers), 0);
        const counts = {...cluster.view.figures, watches: watchers};
        for (const tab in TABS) say($(tab).lastChild, whole(counts[tab]));
        if (user !== this.user) {
            this.user = user;
            this.loads++;
            $('rows').replaceChildren();
            $('ranges').replaceChildren();
            if (user) this.choose(this.kept ?? {tab: 'keys'});
            this.kept = null;
        } else if (user && cluster.why && this.due) {
            this.load();
        }
    }
}
