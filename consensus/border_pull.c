/*
 * border_pull.c - what nodes of different configurations say to each other (docs/configurations.md:
 * C3, and "A node that missed the change").
 *
 *     taker, under n                          giver, under a later one
 *                  <---- any message ----
 *                  ---- PULL: commit --->
 *                  <----- PULL_REPLY ----     chosen entries; again until they reach e - 1
 *                  <----- STOP_SIGN -----     the taker makes the write of C2
 *
 * Nothing here has a timer. Nodes that are ahead keep talking, and that repeats a lost pull.
 */
#include "base/mem.h"
#include "consensus/consensus_internal.h"

enum {
    EARLY_MAX = 256,         /* messages that wait for the next configuration */
    EARLY_FULL_MAX = 4,      /* and their payload, in full messages */
    PULL_ENTRIES_MAX = 4096, /* in one reply */
};

/* The giver. */

static void tell(struct consensus *c, uint32_t rank)
{
    struct engine *e = c->engine;
    struct border_peer *peer = &c->border.peers[rank];
    const struct stop_sign *sign = &c->border.signs[peer->number];
    uint8_t bytes[STOP_SIGN_SIZE_MAX];
    const struct entry entry = {sign->index, sign->epoch,
                                value_new_config(bytes_of(bytes, stop_sign_encode(sign, bytes)))};
    struct message *m = message_new(MSG_STOP_SIGN, e->options.members.ids[rank]);
    message_add_entry(m, &entry);
    value_unref(entry.value);
    engine_send_now(e, m);
    peer->tell_us = e->now_us + e->options.resend_us;
}

void border_announce(struct consensus *c)
{
    c->border.giver = 0;
    for (uint32_t i = 0; i < c->engine->options.members.count; i++) {
        c->border.peers[i] = (struct border_peer){.number = c->border.count - 1};
        if ((int) i != c->engine->self_rank) {
            tell(c, i);
        }
    }
}

/* Answers a pull with what follows `commit`: the loaded entries, and more from memory. */
static void give(struct consensus *c, uint32_t rank, uint64_t commit, const struct entry *loaded,
                 uint32_t count)
{
    struct engine *e = c->engine;
    uint32_t number = c->border.peers[rank].number;
    const struct stop_sign *sign = &c->border.signs[number];
    struct message *m = message_new(MSG_PULL_REPLY, e->options.members.ids[rank]);
    m->ctx = number;
    m->epoch = sign->epoch;
    m->pos.index = commit;
    for (uint32_t i = 0; i < count; i++) {
        message_add_entry(m, &loaded[i]);
    }
    struct entry entry;
    uint64_t next = commit + count + 1;
    while (next < sign->index && m->entries_count < PULL_ENTRIES_MAX &&
           log_entry(e->log, next, &entry) == OK &&
           (m->entries_count == 0 ||
            m->bytes + entry.value->bytes.size <= e->options.message_bytes_max)) {
        message_add_entry(m, &entry);
        next++;
    }
    engine_send_now(e, m);
    if (next == sign->index) {
        tell(c, rank);
    }
}

static void on_pull(struct consensus *c, uint32_t rank, uint64_t commit)
{
    struct engine *e = c->engine;
    struct border_peer *peer = &c->border.peers[rank];
    uint64_t end = c->border.signs[peer->number].index;
    if (commit + 1 >= end) {
        tell(c, rank);
    } else if (commit + 1 >= log_mem_first(e->log)) {
        give(c, rank, commit, NULL, 0);
    } else if (commit + 1 >= log_first(e->log) && peer->load_id == 0) {
        uint64_t last = u64_min(u64_min(end, log_mem_first(e->log)) - 1, commit + PULL_ENTRIES_MAX);
        peer->load_id = engine_load(e, commit + 1, last, e->options.message_bytes_max);
    }
}

bool border_loaded(struct consensus *c, uint64_t load_id, const struct entry *entries,
                   uint32_t count)
{
    for (uint32_t i = 0; i < c->engine->options.members.count; i++) {
        if (c->border.peers[i].load_id != load_id) {
            continue;
        }
        c->border.peers[i].load_id = 0;
        if (count > 0) {
            engine_mark(c->engine, MARK_BORDER_PULL_LOADED);
            give(c, i, entries[0].index - 1, entries, count);
        }
        return true;
    }
    return false;
}

static void on_older(struct consensus *c, uint32_t rank, const struct message *m)
{
    struct border_peer *peer = &c->border.peers[rank];
    if (m->stamp.checksum != border_stamp(&c->border, m->stamp.number).checksum) {
        return; /* our log does not continue that of the sender */
    }
    if (peer->number != m->stamp.number) {
        *peer = (struct border_peer){.number = m->stamp.number};
    }
    if (m->type == MSG_PULL) {
        on_pull(c, rank, m->pos.index);
    } else if (c->engine->now_us >= peer->tell_us) {
        tell(c, rank);
    }
}

/* The taker. */

/* May the last pull still wait for the disk? More would pile up, and each bring the same. */
static bool pull_waits(const struct consensus *c)
{
    const struct list_node *oldest = list_first(&c->out.outstanding);
    return oldest != NULL &&
           list_entry(oldest, const struct outstanding, node)->write->id <= c->border.pull_write;
}

void border_pull(struct consensus *c)
{
    struct engine *e = c->engine;
    if (c->border.giver == 0 || pull_waits(c) || !log_has_room(e->log, log_commit(e->log) + 1)) {
        return;
    }
    struct message *m = message_new(MSG_PULL, c->border.giver);
    m->pos.index = log_commit(e->log);
    engine_send_after_write(e, m); /* so the disk sets the pace */
    c->border.pull_write = c->out.write_id + 1;
    c->border.giver = 0;
}

/* Do the entries follow m->pos without a gap? A stop-sign comes only with its signature. */
static bool entries_follow(const struct message *m)
{
    for (uint32_t i = 0; i < m->entries_count; i++) {
        if (m->entries[i].index != m->pos.index + 1 + i ||
            m->entries[i].value->kind == VALUE_CONFIG) {
            return false;
        }
    }
    return true;
}

static void on_pull_reply(struct consensus *c, const struct message *m)
{
    struct engine *e = c->engine;
    uint64_t commit = log_commit(e->log);
    uint64_t last = m->pos.index + m->entries_count;
    if (m->ctx != c->border.count || m->pos.index > commit || last <= commit ||
        !entries_follow(m) || !consensus_numbers_valid(c, m)) {
        return;
    }
    engine_mark(e, m->stamp.number > c->border.count + 1 ? MARK_BORDER_PULLED_FROM_AFAR
                                                         : MARK_BORDER_PULLED);
    engine_trace(e, (struct trace_event){.kind = TRACE_PULLED,
                                         .from = m->from,
                                         .epoch = m->epoch,
                                         .index = commit + 1,
                                         .last = last});
    e->ops->step(e, m);
    /* On with this giver, and with no other for as long as it answers. */
    c->border.giver = m->from;
    for (uint32_t i = 0; i < e->options.members.count; i++) {
        c->border.peers[i].pull_us = e->now_us + e->options.resend_us;
    }
}

static void on_stop_sign(struct consensus *c, const struct message *m)
{
    struct engine *e = c->engine;
    struct stop_sign sign;
    if (m->entries_count != 1 || stop_sign_decode(m->entries[0].value->bytes, &sign) != OK) {
        return;
    }
    if (sign.index == log_commit(e->log) + 1 && border_may_follow(c, sign.value) &&
        consensus_epoch_believed(c, sign.epoch)) {
        struct configuration now;
        (void) consensus_configuration(c, c->border.count, &now);
        bool genuine = stop_sign_verify(&sign, &now, &e->options.signer);
        engine_mark(e, genuine ? MARK_BORDER_TOLD : MARK_BORDER_FORGED);
        if (genuine) {
            border_end(c, &(struct entry){sign.index, sign.epoch, sign.value}, m->from);
        }
    }
    value_unref(sign.value);
}

static void on_newer(struct consensus *c, uint32_t rank, const struct message *m)
{
    const struct engine *e = c->engine;
    struct border *b = &c->border;
    if (m->type < MSG_STOP_SIGN && m->stamp.number == b->count + 1 && b->early_count < EARLY_MAX &&
        b->early_bytes < EARLY_FULL_MAX * (uint64_t) e->options.message_bytes_max) {
        list_push_back(&b->early, &message_copy(m)->node);
        b->early_count++;
        b->early_bytes += m->bytes;
    }
    if (c->phase != PHASE_RUNNING) {
        return;
    }
    if (m->type == MSG_PULL_REPLY) {
        on_pull_reply(c, m);
    } else if (m->type == MSG_STOP_SIGN) {
        on_stop_sign(c, m);
    }
    /* Each peer in its own time: the one that talks most may not hear us. */
    if (e->now_us >= b->peers[rank].pull_us) {
        b->peers[rank].pull_us = e->now_us + e->options.resend_us;
        b->giver = m->from;
    }
}

int border_hear(struct consensus *c, uint32_t rank, const struct message *m)
{
    const struct stamp own = c->engine->stamp;
    if (m->stamp.number == own.number) {
        return m->stamp.checksum == own.checksum ? OK : ERR_FORKED;
    }
    if ((int) rank != c->engine->self_rank) {
        (m->stamp.number < own.number ? on_older : on_newer)(c, rank, m);
    }
    return ERR_MISMATCH;
}
