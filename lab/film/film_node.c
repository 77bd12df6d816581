/*
 * film_node.c - the nodes in a film: what each has in memory, and what on its disk.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "lab/film/film_internal.h"
#include "lab/play/play_timer.h"

enum {
    SLOT_APPLIED = SLOT_CHOSEN + 1,
    SLOT_TRIMMED,
    UNCHOSEN_SHOWN = 16, /* a longer tail must not push all that is chosen out of sight */
    NOTES_MAX = 256,
};

void film_nodes_look(struct film *f)
{
    for (uint32_t i = 1; i <= f->sim->scenario->nodes; i++) {
        const struct node *n = &f->sim->nodes[i];
        const uint64_t ends_us[] = {n->paused_until_us, n->hung_until_us, n->state_hung_until_us,
                                    n->lies_until_us,   n->slow_until_us, n->anchor_us};
        for (size_t k = 0; k < ARRAY_SIZE(ends_us); k++) {
            film_look_at(f, ends_us[k]);
        }
        struct consensus_status *s = &f->nodes[i].status;
        if (n->replica != NULL) {
            struct replica_status all;
            replica_status(n->replica, &all);
            *s = all.consensus;
            f->nodes[i].installs = all.snapshot_from != 0;
        } else {
            *s = (struct consensus_status){.configuration = s->configuration};
        }
        f->nodes[i].leads = s->role == ROLE_LEADER;
    }
}

/* A node that waits for its welcome, or has not begun, has nothing on its disk. */
static struct observer_disk disk_of(const struct film *f, const struct node *n)
{
    return observer_disk(f->sim->observer, n->claim.made || !n->table.begun ? 0 : n->id);
}

/* ---- Slots ---- */

static const struct slot *memory_of(const struct node *n, uint64_t index)
{
    return n->replica == NULL ? NULL : log_slot(replica_log(n->replica), index);
}

static struct film_slot slot_of(const struct film *f, const struct node *n,
                                const struct observer_disk *disk, uint64_t index)
{
    const struct slot *memory = memory_of(n, index);
    const struct observer_disk_slot stored = observer_disk_slot(disk, index);
    const struct consensus_status *status = &f->nodes[n->number].status;
    bool up = n->replica != NULL;
    uint64_t applied = up ? status->applied : disk->flushed;
    struct film_slot s = {.index = index,
                          .disk_epoch = stored.epoch,
                          .disk_promised = stored.promised,
                          .disk_crc = stored.crc};
    if (index <= (up ? log_trimmed(replica_log(n->replica)).index : disk->trimmed)) {
        return (struct film_slot){index, .state = SLOT_TRIMMED, .durable = index <= disk->trimmed};
    }
    if (memory != NULL) {
        s.state = memory->state;
        s.promised = memory->promised;
        s.epoch = memory->value == NULL ? 0 : memory->epoch;
        s.crc = memory->value == NULL ? 0 : memory->value->crc;
    } else if (!up || index <= status->commit) { /* only the disk has it */
        s.promised = stored.promised;
        s.epoch = stored.epoch;
        s.crc = stored.crc;
        s.state = s.epoch == 0                                         ? SLOT_EMPTY
                  : index <= (up ? status->commit : disk->hard.commit) ? SLOT_CHOSEN
                                                                       : SLOT_ACCEPTED;
    }
    s.state = index <= applied ? SLOT_APPLIED : s.state;
    /* To accept a ballot is to promise it. */
    s.durable = s.epoch == stored.epoch && s.crc == stored.crc &&
                s.promised <= u64_max(stored.promised, stored.epoch);
    return s;
}

static void write_slot(struct film *f, const struct node *n, const struct film_slot *s)
{
    static const char *const states[] = {"empty", "accepted", "chosen", "applied", "applied"};
    const struct slot *memory = memory_of(n, s->index);
    const struct film_label *label = s->epoch != 0 && memory != NULL ? film_label(f, memory->value)
                                                                     : film_label_of_crc(f, s->crc);
    bool lacks = s->durable == 0;
    struct reel *r = &f->reel;
    reel_begin(r, 's', film_slot_key(n->number, s->index));
    reel_number(r, "index", s->index);
    film_epoch(f, "epoch", s->epoch);
    reel_text(r, "value", label->text);
    reel_text(r, "kind", s->state == SLOT_TRIMMED ? "trimmed" : label->kind);
    reel_text(r, "state", states[s->state]);
    film_epoch(f, "promised", s->promised);
    reel_bool(r, "durable", !lacks);
    film_epoch(f, "disk.epoch", lacks ? s->disk_epoch : 0);
    reel_text(r, "disk.value", lacks ? film_label_of_crc(f, s->disk_crc)->text : "");
    film_epoch(f, "disk.promised", lacks ? s->disk_promised : 0);
    reel_end(r);
}

/* The highest slot with a value or a promise, but not far beyond what is chosen. */
static uint64_t last_shown(const struct film *f)
{
    uint64_t last = 0;
    uint64_t commit = 0;
    for (uint32_t i = 1; i <= f->sim->scenario->nodes; i++) {
        const struct node *n = &f->sim->nodes[i];
        const struct consensus_status *s = &f->nodes[i].status;
        const struct observer_disk disk = disk_of(f, n);
        commit = u64_max(commit, u64_max(s->commit, disk.hard.commit));
        last = u64_max(last, u64_max(s->last, disk.last));
        for (uint64_t index = last + 1; index <= commit + UNCHOSEN_SHOWN; index++) {
            const struct slot *memory = memory_of(n, index);
            if (observer_disk_slot(&disk, index).promised != 0 ||
                (memory != NULL && memory->promised != 0)) {
                last = index;
            }
        }
    }
    return u64_min(last, u64_max(commit + UNCHOSEN_SHOWN, FILM_SLOTS));
}

/* ---- Nodes ---- */

static const char *role_of(const struct film *f, const struct node *n)
{
    uint8_t role = f->nodes[n->number].status.role;
    if (n->applies) {
        return "joining";
    }
    if (n->replica == NULL) {
        bool member = run_members(f->sim->run, f->sim->newest.number)[n->number].id != 0;
        return member ? "down" : "absent";
    }
    if (!n->table.begun) {
        return "starting";
    }
    bool asks = role == ROLE_CANDIDATE && play_only_asks(replica_consensus(n->replica));
    return asks ? "precandidate" : consensus_role_name(role);
}

/* What a frame has no field for, the most telling first, each behind a semicolon. */
static void write_notes(struct film *f, const struct node *n)
{
    const struct consensus_status *s = &f->nodes[n->number].status;
    uint64_t now_us = f->sim->now_us;
    bool up = n->replica != NULL;
    bool behind = up && s->commit + FILM_SLOTS < observer_committed(f->sim->observer);
    const struct {
        bool holds;
        const char *format;
        uint64_t number;
    } notes[] = {
        {n->paused_until_us > now_us, ";paused", 0},
        {up && f->nodes[n->number].installs, ";gets a snapshot", 0},
        {n->lies_until_us > now_us, ";disk lies", 0},
        {!up && (n->harmed[SCENARIO_FILE_LOG] || n->restored), ";disk was damaged", 0},
        {n->leaves, ";removed", 0},
        {n->shutdown.begun, ";stopping", 0},
        {n->state_hung_until_us > now_us, ";state disk hangs", 0},
        {n->factor > 1 || n->delay_us > 0, ";slow disk", 0},
        {n->slow_until_us > now_us, ";slow CPU", 0},
        {n->anchor_us > now_us, ";clock stopped", 0},
        {n->ppm != 0, ";clock drifts", 0},
        {behind, ";commit is at index %" PRIu64, s->commit},
        {up && n->id != n->number, ";member %" PRIu64, n->id},
        {up && s->configuration != f->sim->newest.number, ";in configuration %" PRIu64,
         s->configuration},
    };
    char text[NOTES_MAX] = "";
    for (size_t i = 0, size = 0; i < ARRAY_SIZE(notes); i++, size = strlen(text)) {
        if (notes[i].holds) {
            (void) snprintf(text + size, sizeof text - size, notes[i].format, notes[i].number);
        }
    }
    reel_text(&f->reel, "notes", text);
}

static uint32_t machine_of(const struct film *f, uint32_t id)
{
    return id <= OBSERVER_ID_MAX ? f->sim->homes[id] : 0;
}

static void write_node(struct film *f, const struct node *n, const struct observer_disk *disk)
{
    const struct consensus_status *s = &f->nodes[n->number].status;
    const struct consensus *c = n->replica == NULL ? NULL : replica_consensus(n->replica);
    uint8_t engine = film_engine(f, s->configuration);
    uint64_t stored_epoch = engine == ENGINE_PAXOS ? 0 : disk->hard.epoch;
    uint64_t timeout_us = c == NULL ? UINT64_MAX : sim_node_virtual(f->sim, n, play_timer(c));
    struct reel *r = &f->reel;
    reel_begin(r, 'n', n->number);
    reel_bool(r, "up", c != NULL || n->applies);
    reel_text(r, "engine", engine_name(engine_by_id(engine)));
    reel_number(r, "configuration", s->configuration);
    reel_text(r, "role", role_of(f, n));
    film_epoch(f, "epoch", c != NULL ? s->epoch : stored_epoch);
    reel_number(r, "vote", machine_of(f, c != NULL ? play_vote(c) : disk->hard.vote));
    reel_number(r, "leader", machine_of(f, s->leader));
    reel_number(r, "commit", c != NULL ? s->commit : disk->hard.commit);
    reel_number(r, "applied", c != NULL ? s->applied : disk->flushed);
    reel_number(r, "last", c != NULL ? s->last : disk->last);
    reel_number(r, "timeout", timeout_us > f->sim->now_us ? timeout_us : UINT64_MAX);
    reel_bool(r, "held", n->hung_until_us > f->sim->now_us);
    reel_number(r, "writes", c != NULL ? disk->writes : 0);
    film_epoch(f, "disk.epoch", stored_epoch);
    reel_number(r, "disk.vote", machine_of(f, disk->hard.vote));
    reel_number(r, "disk.last", disk->last);
    write_notes(f, n);
    reel_end(r);
}

uint64_t film_nodes(struct film *f)
{
    uint64_t last = last_shown(f);
    for (uint32_t i = 1; i <= f->sim->scenario->nodes; i++) {
        const struct node *n = &f->sim->nodes[i];
        const struct observer_disk disk = disk_of(f, n);
        write_node(f, n, &disk);
        for (uint64_t index = last - u64_min(last, FILM_SLOTS) + 1; index <= last; index++) {
            struct film_slot *before = &f->nodes[i].slots[index % FILM_SLOTS];
            const struct film_slot now = slot_of(f, n, &disk, index);
            if (memcmp(before, &now, sizeof now) != 0) {
                *before = now;
                write_slot(f, n, &now);
            }
        }
    }
    return last;
}
