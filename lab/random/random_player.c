/* random_player.c - see random_player.h. */
#include "lab/random/random_player.h"

#include "lab/random/random_clients.h"
#include "lab/random/random_faults.h"

enum {
    TIMERS_MAX = 24,     /* A node that is not a candidate after this many timers stops waiting. */
    DISK_JOBS_MAX = 100, /* One step completes at most this many. */
    /* An engine that has seen a slow write waits several times as long for its peers' writes. Edits
     * can delay a write by any time, so the limit for progress grows by this multiple of it. */
    DISK_DELAY_FACTOR = 10,
    TIMER_WAIT_MAX_US = 3 * RANDOM_ELECTION_US,
};

struct player {
    const struct tape *from;
    struct player_options options;
    struct recorder recorder; /* Its tape gets the steps that happen. */
    struct random_world world;
    struct random_clients clients;
    uint64_t disk_delay_us[RANDOM_NODES_MAX]; /* How long each node has waited with a write open. */
};

/* Everything that a step needs beyond the tape. */
struct input {
    struct random_packet packet; /* Its message is borrowed from the recorder. */
    struct random_write *write;
    struct random_change change;
    struct player_input shown;
};

/* Which steps can happen. */

/* Returns the id that a step of this run had on the tape that is being played. */
static uint32_t id_at(const struct player *p, uint32_t position)
{
    ASSERT(position < p->recorder.tape->count);
    return p->recorder.tape->steps[position].id;
}

/* Returns the message that the step names, or NULL. If it was not sent and substitutes are allowed,
 * another message of its type on the same link takes its place: the newest one that is not newer
 * than the missing message, or else the oldest one. */
static struct random_packet *find_packet(const struct player *p, const struct tape_step *s)
{
    struct random_packet *substitute = NULL;
    for (uint32_t i = 0; i < p->recorder.sent_count; i++) {
        struct random_packet *packet = &p->recorder.sent[i];
        const struct message *m = packet->message;
        if (m->from != s->peer || m->to != s->node || m->type != s->message.type) {
            continue;
        }
        uint32_t sent_in = id_at(p, packet->name.sent_in);
        if (sent_in == s->message.sent_in && packet->name.rank == s->message.rank) {
            return packet;
        }
        if (substitute == NULL || sent_in <= s->message.sent_in) {
            substitute = packet;
        }
    }
    return p->options.substitutes ? substitute : NULL;
}

/* Returns the tape_fault bits that the delivery of this packet implies. */
static uint32_t faults_of(const struct recorder *r, const struct random_packet *packet)
{
    const struct message *m = packet->message;
    if (packet->delivered) {
        return TAPE_FAULT_DUPLICATE;
    }
    uint32_t faults = r->tape->faults & TAPE_FAULT_GAP; /* A known gap needs no search. */
    const struct random_packet *end = r->sent + r->sent_count;
    for (const struct random_packet *other = faults != 0 ? packet : r->sent; other < end; other++) {
        const struct message *o = other->message;
        if (o->from == m->from && o->to == m->to && message_lane(o) == message_lane(m)) {
            faults |= other < packet && !other->delivered ? TAPE_FAULT_GAP : 0;
            faults |= other > packet && other->delivered ? TAPE_FAULT_REORDER : 0;
        }
    }
    return faults;
}

static bool prepare_delivery(struct player *p, struct random_node *n, struct tape_step *s,
                             struct input *input)
{
    struct random_packet *packet = find_packet(p, s);
    if (packet == NULL || !random_hears(n, packet)) {
        return false;
    }
    uint32_t faults = faults_of(&p->recorder, packet);
    if ((faults & p->options.forbidden) != 0) {
        return false;
    }
    s->message = packet->name;
    input->packet = *packet;
    p->recorder.tape->faults |= faults;
    packet->delivered = true;
    input->shown.packet = &input->packet;
    return true;
}

static bool prepare_withdrawal(struct player *p, struct tape_step *s, struct input *input)
{
    for (uint32_t i = 0; i < RANDOM_WRITES_KEPT; i++) {
        struct random_write *write = &p->clients.recent[i];
        if (write->value != NULL && write->node->id == s->node &&
            id_at(p, write->step) == s->put_id) {
            s->put_id = write->step;
            input->write = write;
            input->shown.value = write->value;
            return true;
        }
    }
    return false;
}

/* Returns whether the step can happen now. If so, it fills in the input, and makes the step refer
 * to earlier steps by their positions in this run. */
static bool prepare(struct player *p, struct random_node *n, struct tape_step *s,
                    struct input *input)
{
    switch (s->verb) {
    case TAPE_DELIVER:
        return prepare_delivery(p, n, s, input);
    case TAPE_SYNC:
        return test_engine_due_write(&n->engine) != NULL;
    case TAPE_LOAD:
        return !list_empty(&n->engine.loads);
    case TAPE_PUT:
        if (!consensus_can_propose(n->engine.consensus)) {
            return false;
        }
        input->write = random_clients_new_write(&p->clients, n, s->large);
        input->shown.value = input->write->value;
        return true;
    case TAPE_WITHDRAW:
        return prepare_withdrawal(p, s, input);
    case TAPE_PEER_DOWN:
    case TAPE_LINK_LOST:
    case TAPE_PULL:
        return s->peer != s->node;
    case TAPE_RECONFIGURE:
        input->shown.configuration = &input->change.next;
        return random_draw_change(&p->world, n, &input->change);
    case TAPE_TRIM:
        return random_may_trim(n);
    case TAPE_FETCH_SNAPSHOT:
        return !random_has_snapshot(n);
    case TAPE_INSTALL_SNAPSHOT:
        return random_has_snapshot(n);
    default:
        return true;
    }
}

/* How they happen. */

/* Returns how far the node's clock has moved since the node last looked at it. */
static uint64_t lag_us(const struct random_world *w, const struct random_node *n)
{
    return w->now_us + n->skew_us - n->engine.now_us;
}

static void tick(struct player *p, struct random_node *n)
{
    if (test_engine_writes(&n->engine) > 0) {
        p->disk_delay_us[n->id - 1] += lag_us(&p->world, n);
    }
    (void) random_tick(&p->world, n);
}

/* On a shared clock, the waits of other nodes count towards this one. */
static void advance_clock(struct player *p, struct random_node *n, struct tape_step *s, uint64_t us)
{
    if (us == TAPE_UNTIL_TIMER) {
        uint64_t due_us = u64_max(consensus_deadline(n->engine.consensus), n->engine.now_us + 1);
        us = u64_min(due_us - n->engine.now_us, TIMER_WAIT_MAX_US);
    }
    us -= u64_min(us, lag_us(&p->world, n));
    s->waited_us += us;
    *(p->from->setup.own_clocks ? &n->skew_us : &p->world.now_us) += us;
    tick(p, n);
}

static void pass_time(struct player *p, struct random_node *n, struct tape_step *s)
{
    const struct random_world *w = &p->world;
    const uint64_t *candidacies = &w->result->events[TRACE_BECAME_CANDIDATE];
    uint64_t before = *candidacies;
    s->waited_us = 0;
    advance_clock(p, n, s, s->wait_us);
    if (s->verb == TAPE_TIME_OUT) {
        for (uint32_t i = 1; i < TIMERS_MAX && *candidacies == before && random_green(w); i++) {
            advance_clock(p, n, s, TAPE_UNTIL_TIMER);
        }
    }
}

static void give_input(struct player *p, struct random_node *n, struct tape_step *s,
                       const struct input *input)
{
    /* As in a drawn run, a node looks at the clock before these inputs from outside. */
    static const bool ticks[TAPE_VERBS] = {
        [TAPE_DELIVER] = true,   [TAPE_PUT] = true,      [TAPE_READ] = true,
        [TAPE_PEER_DOWN] = true, [TAPE_TRANSFER] = true, [TAPE_INSTALL_SNAPSHOT] = true,
    };
    struct random_world *w = &p->world;
    if (ticks[s->verb] && lag_us(w, n) > 0) {
        tick(p, n);
    }
    observer_turn_begins(w->checker, n->id);
    switch (s->verb) {
    case TAPE_WAIT:
    case TAPE_TIME_OUT:
        pass_time(p, n, s);
        break;
    case TAPE_DELIVER:
        random_receive(w, n, &input->packet);
        break;
    case TAPE_SYNC:
    case TAPE_LOAD:
        n->engine.held = s->verb == TAPE_LOAD; /* A disk that is held completes only reads. */
        random_complete_disk_job(w, n);
        n->engine.held = false;
        break;
    case TAPE_RESTART:
        random_restart(w, n, 0);
        break;
    case TAPE_PUT:
        random_write_submit(input->write, w);
        break;
    case TAPE_READ:
        random_clients_submit_read(&p->clients, w, n);
        break;
    case TAPE_WITHDRAW:
        random_write_withdraw(input->write, w);
        break;
    case TAPE_PEER_DOWN:
    case TAPE_LINK_LOST:
    case TAPE_TRANSFER:
    case TAPE_PULL:
        random_notify(w, n, s->verb, s->peer);
        break;
    case TAPE_GOSSIP:
        random_gossip(w, n);
        break;
    case TAPE_RECONFIGURE:
        random_propose_change(w, n, &input->change);
        break;
    case TAPE_SAVE_STATE:
        random_save_state(w, n);
        break;
    case TAPE_TRIM:
        random_save_state(w, n);
        random_trim(w, n);
        break;
    case TAPE_FETCH_SNAPSHOT:
        random_fetch_snapshot(w, n, &w->nodes[s->peer - 1]);
        break;
    case TAPE_INSTALL_SNAPSHOT:
        random_install_snapshot(w, n);
        break;
    case TAPE_OUTPUT:
    case TAPE_VERBS:
        break;
    }
}

static void carry_out(struct random_world *w, struct random_node *n, enum tape_output output)
{
    if (output == TAPE_OUTPUT_NONE || !random_green(w)) {
        return;
    }
    n->apply_held = output == TAPE_OUTPUT_UNAPPLIED;
    random_settle(w, n);
    for (uint32_t jobs = 0; output == TAPE_OUTPUT_ALL && jobs < DISK_JOBS_MAX; jobs++) {
        if (!random_green(w) || test_engine_disk_due(&n->engine) == UINT64_MAX) {
            return;
        }
        random_complete_disk_job(w, n);
        random_settle(w, n);
    }
}

static void play_step(struct player *p, struct tape_step step)
{
    struct random_world *w = &p->world;
    const struct player_listener *listener = p->options.listener;
    ASSERT(step.node >= 1);
    if (step.node > w->count || step.peer > w->count) {
        return;
    }
    struct random_node *n = &w->nodes[step.node - 1];
    struct input input;
    input.shown = (struct player_input) {0};
    w->rng = step.rng;
    w->step++;
    if (!prepare(p, n, &step, &input)) {
        /* A change takes its id from w->step, and a replay has to give it the same id. */
        w->step--;
        return;
    }
    if (listener != NULL) {
        listener->step_begins(listener->trace.ctx, &step, input.shown);
    }
    give_input(p, n, tape_append(p->recorder.tape, &step), &input);
    carry_out(w, n, step.output);
    if (listener != NULL && random_green(w)) {
        listener->step_ends(listener->trace.ctx, n);
    }
}

/* Ends the faults, and checks that the cluster recovers. Only a lack of progress counts here. Any
 * other violation is dropped, because the steps that lead to it are not on the tape. */
static void demand_progress(struct player *p)
{
    struct random_world *w = &p->world;
    w->recorder = NULL;
    w->listener = (struct trace_sink) {0};
    w->rng = p->from->setup.rng;
    uint64_t delay_us = 0;
    for (uint32_t i = 0; i < w->count; i++) {
        delay_us = u64_max(delay_us, p->disk_delay_us[i] + lag_us(w, &w->nodes[i]));
    }
    if (!random_demand_progress(&p->clients, w, DISK_DELAY_FACTOR * delay_us)) {
        w->result->violation[0] = '\0';
    }
}

static void play(void *ctx)
{
    struct player *p = ctx;
    struct random_world *w = &p->world;
    const struct tape_setup *setup = &p->from->setup;
    w->rng = setup->rng;
    w->message_bytes = setup->message_bytes;
    random_world_start(w, &setup->model, setup->nodes);
    w->now_us = 0; /* From here on, it only counts the waits on a shared clock. */
    RANDOM_FOR_EACH(w, n) {
        n->skew_us = n->engine.now_us;
        for (uint32_t i = 0; i < RANDOM_LANES; i++) {
            n->lanes[i].mode = RANDOM_DROP; /* The steps deliver the recorder's copies. */
        }
    }
    if (p->options.listener != NULL) {
        w->listener = p->options.listener->trace;
    }
    for (uint32_t i = 0; i < p->from->count && random_green(w); i++) {
        play_step(p, p->from->steps[i]);
    }
    if (setup->demands_progress && random_green(w)) {
        demand_progress(p);
    } else {
        p->recorder.tape->setup.demands_progress = false;
    }
}

void player_play(const struct tape *from, struct player_options options, struct tape *to)
{
    ASSERT(from != to);
    struct player p = {.from = from, .options = options};
    p.recorder = (struct recorder) {.tape = to, .names_only = true};
    p.world.recorder = &p.recorder;
    p.world.result = &to->result;
    to->setup = from->setup;
    to->count = 0;
    to->faults = 0;
    to->result = (struct random_result) {0};
    to->asserted = random_guard(&p.world, play, &p);
    to->result.steps = p.world.step;
    for (uint32_t i = 0; i < to->count; i++) {
        to->steps[i].id = i;
    }
    if (options.listener != NULL) {
        options.listener->run_ends(options.listener->trace.ctx, &p.world);
    }
    random_clients_release(&p.clients);
    random_world_release(&p.world);
    recorder_release(&p.recorder);
}
