/*
 * words.js - what the playground calls engines, roles and messages, and what each message means.
 *
 * These are explanations for people. No rule of a protocol is decided here.
 */
const ENGINE_TITLES = {paxos: 'Basic Paxos', multipaxos: 'Multi-Paxos', raft: 'Raft'};

/*
 * By the names of consensus/message.h: [family, what it says, what it says as a refusal]. The
 * family gives the colour; an answer has none of its own and is drawn hollow.
 */
const MESSAGE_WORDS = {
    prevote: ['elect', 'Would you vote for me? Asking does not change the term.'],
    prevote_reply: ['elect answer', 'Yes, I would vote for you.',
        'No: I hear a leader, or your log or your term is older than mine.'],
    vote_request: ['elect', 'Vote for me in this term. Here are the index and term of my last ' +
                            'entry.'],
    vote: ['elect answer', 'You have my only vote in this term. It is on my disk.',
        'No: I have voted for another node, or your log or your term is older than mine.'],
    append: ['log', 'Add these entries to your log, if its entry at prevLogIndex has the term ' +
        'prevLogTerm.'],
    append_reply: ['log answer', 'My log matches yours up to here, and it is on my disk.',
        'No: I have no entry with that prevLogIndex and prevLogTerm, or your term is over.'],
    heartbeat: ['idle', 'I am alive, and this is how much of the log you may apply.'],
    heartbeat_reply: ['idle answer', 'I hear you, and I still follow you.',
        'No: I know of a newer leader.'],
    alive: ['idle', 'I am alive, and these are the nodes that I hear.'],
    read_index: ['ask', 'A client wants to read here. How much of the log must I apply first?'],
    read_index_reply: ['ask answer', 'Apply the log up to here, and then answer your client.'],
    timeout_now: ['elect', 'Take over from me: start an election now.'],
    fetch: ['log', 'Your log is newer than mine. Send me the entries I am missing, so that I can ' +
                   'run for leader.'],
    fetch_reply: ['log answer', 'Here are the entries you are missing.'],
    commit_notice: ['commit', 'My commitIndex has advanced. You may apply the log up to there.'],
    prepare: ['elect', 'Phase 1: promise to refuse lower ballots, and tell me what you have ' +
        'accepted.'],
    promise: ['elect answer', 'I will refuse lower ballots; that is on my disk. If I have ' +
        'accepted a value, it comes with this message.'],
    accept: ['log', 'Phase 2: accept this value for this slot, under my ballot.'],
    accepted: ['log answer', 'I have accepted your value. It is on my disk.',
        'My log has no room for more values now.'],
    nack: ['elect answer', 'I refuse nothing, but a repeated prepare gets no values. Ask again ' +
        'if my first answer has not reached you.',
        'No: I have promised a higher ballot, or I hear another leader.'],
    chosen: ['commit', 'A majority has accepted these slots. Their values will never change.'],
    learn: ['commit', 'I have missed some decisions. Which values were chosen for these slots?'],
    learn_reply: ['commit answer', 'These are the chosen values that you asked for.'],
    read: ['ask', 'A client wants to read here. Which slots must I apply first?'],
    read_reply: ['ask answer', 'As far as I know, the log reaches up to here.',
        'I cannot tell you now.'],
    preprepare: ['elect', 'Would you promise me a ballot? Asking does not raise any ballot.'],
    preprepare_reply: ['elect answer', 'Yes, I would promise.',
        'No: I hear a leader, or you are too far behind.'],
    paxos_timeout_now: ['elect', 'Take over from me: start phase 1 now.'],
    stop_sign: ['commit', 'The old configuration has ended at this slot. Here is the next one.'],
    pull: ['commit', 'I am behind. Send me chosen entries.'],
    pull_reply: ['commit answer', 'Here are the chosen entries you are missing.'],
    pull_offer: ['commit', 'You are missing entries that I no longer have in memory. Ask me for ' +
                           'them.'],
    forward: ['ask', 'A client gave me these commands. Please propose them.'],
    forward_reply: ['ask answer', 'I have proposed your commands.', 'I cannot propose them now.'],
    gossip: ['idle', 'This is how much I have applied, and the hash of my state.'],
    change: ['ask', 'A client wants another configuration. Please propose it.'],
    chunk_ask: ['commit', 'Send me the next chunk of your snapshot.'],
    chunk: ['commit answer', 'Here is a chunk of my snapshot.'],
    read_point_ask: ['ask', 'A client wants to read here. How much must I apply first?'],
    read_point: ['ask answer', 'Apply the log up to here, and then answer your client.'],
    lead: ['elect', 'A client wants another leader. Please hand over.'],
};

/* A probe travels as an accept without a value. These are the meanings of it and of its reply. */
const PROBE_WORDS = {
    'probe': 'I have had no answer. Did my accept reach you? This message carries no value.',
    'probe reply': 'I have received your probe. This says nothing about any value.',
};

/* The Raft paper and the Paxos papers have different words for the same log. */
const LOG_WORDS = {
    raft: {one: 'entry', many: 'entries', index: 'index', accepted: 'appended', chosen: 'committed'},
    paxos: {one: 'slot', many: 'slots', index: 'slot', accepted: 'accepted', chosen: 'chosen'},
};

function logWords(engine) {
    return LOG_WORDS[engine] ?? LOG_WORDS.paxos;
}

/* In the picture there is no room for "AppendEntries reply": [as a yes, as a refusal]. */
const REPLY_LABELS = {
    prevote_reply: ['would vote', 'would not'],
    vote: ['vote granted', 'no vote'],
    append_reply: ['success', 'refused'],
    nack: ['withheld', 'nack'],
};

/* What stands beside a message in the picture: usually the name with which its words begin. */
function messageLabel({type, reject, words}) {
    return REPLY_LABELS[type]?.[reject ? 1 : 0] ?? words.match(/^\w*/)[0].replace(/_/g, ' ');
}

/* For whom a Raft node has voted, for as long as it does not know who has won. */
function voteWords(node) {
    return node.up && node.vote && !node.leader ? `voted for ${node.vote}` : '';
}

/* A Raft node's commitIndex, and the leader's nextIndex and matchIndex for it (not in a film). */
function raftIndexWords(node, frame) {
    const leader = frame.nodes.find(one => one.id === frame.leader);
    const kept = leader?.followers?.find(follower => follower.id === node.id);
    return node.engine !== 'raft' ? [] : [
        node.up && `commitIndex ${node.commit}`,
        kept && `Leader’s view: nextIndex ${kept.next}, matchIndex ${kept.match}`,
    ].filter(words => words);
}

function engineTitle(engine) {
    return ENGINE_TITLES[engine] ?? engine;
}

/* {family, answer, refusal, meaning} of a message of a frame. */
function messageKind(message) {
    const [kind, yes, no] = MESSAGE_WORDS[message.type] ?? ['log', ''];
    const [family, answer] = kind.split(' ');
    const refusal = message.reject;
    return {
        family: refusal ? 'refuse' : family === 'idle' && !message.idle ? 'ask' : family,
        answer: answer !== undefined,
        refusal,
        meaning: message.reject ? no ?? yes : PROBE_WORDS[messageLabel(message)] ?? yes,
    };
}

/* "term 3", "ballot 2.1", or "" */
function epochWords(engine, epoch) {
    return epoch ? `${engine === 'raft' ? 'term' : 'ballot'} ${epoch}` : '';
}

/* Each node of Basic Paxos plays every role: it is called a proposer while it has work as one. */
function roleOf(node, frame) {
    if (node.role !== 'proposer') {
        return node.role === 'precandidate' ? 'pre-candidate' : node.role;
    }
    const asks = m => m.from === node.id && ['prepare', 'accept'].includes(m.type);
    const waits = call => call.node === node.id && call.op !== 'get' && call.state === 'waiting';
    return frame.messages.some(asks) || frame.calls.some(waits) ? 'proposer' : 'acceptor';
}

/* Its term, or the ballot that it has promised. Basic Paxos promises by slot: the highest seen. */
function nodeEpochWords(node) {
    return !node.up || !node.epoch ? ''
        : `${node.role === 'proposer' ? 'saw ' : ''}${epochWords(node.engine, node.epoch)}`;
}

/* One line about a whole cluster. */
function clusterWords(frame) {
    const leader = frame.nodes.find(node => node.id === frame.leader);
    if (frame.counts.leaderless === null) {
        return 'No leader: any node may propose.';
    }
    const rivals = frame.nodes.filter(node => node.role === 'leader').map(node => node.id);
    if (rivals.length > 1) {
        return `Nodes ${new Intl.ListFormat('en-GB').format(rivals.map(String))} claim to lead.`;
    }
    return leader ? `Node ${leader.id} leads in ${epochWords(leader.engine, leader.epoch)}.`
        : 'There is no leader.';
}
