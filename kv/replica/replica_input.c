/*
 * replica_input.c - passes the calls of clients and the messages of peers on to the modules.
 */
#include "base/version.h"
#include "kv/replica/replica_backlog.h"
#include "kv/replica/replica_damage.h"
#include "kv/replica/replica_internal.h"
#include "kv/replica/replica_link.h"

/* Calls. */

static int admit_as(struct replica *r, uint64_t id, size_t bytes, enum call_room room,
                    bool may_wait, bool serializable)
{
    const bool rescues = serializable && disk_monitor_needs_rescue(&r->disk);
    int disk = r->disk.status.refusing && !rescues ? disk_monitor_refusal(&r->disk) : OK;
    if (serializable && r->disk.status.refusing && damage_stops_writes(&r->judge.status)) {
        context_mark(&r->ctx, rescues ? MARK_DAMAGE_RESCUE_READ : MARK_DAMAGE_FROZEN_READ);
    }
    const struct call_admission admission = {
        .id = id,
        .bytes = bytes,
        .room = room,
        .may_wait = may_wait,
        .obstacle = state_check_refuses(&r->check) ? ERR_CONTESTED : disk,
        .fetches = map_size(&r->fetcher.fetches),
    };
    return call_table_admit(&r->calls, &admission);
}

static int admit(struct replica *r, uint64_t id, enum call_room room)
{
    return admit_as(r, id, 0, room, false, false);
}

static int admit_request(struct replica *r, uint64_t id, size_t bytes, struct replica_admission how,
                         bool serializable)
{
    const enum call_room room = how.reserve ? ROOM_OPERATOR : ROOM_ORDINARY;
    return admit_as(r, id, bytes, room, how.may_wait, serializable);
}

static int no_room_now(struct replica *r, struct replica_admission how)
{
    r->calls.refused += !how.may_wait;
    return how.may_wait ? ERR_AGAIN : ERR_TOO_MANY_REQUESTS;
}

int replica_write(struct replica *r, const struct replica_write_args *args)
{
    ASSERT(request_is_command(args->tag));
    if (args->session != 0 && ((args->session & SESSION_CLIENT_BIT) == 0 || args->sequence == 0)) {
        return ERR_INVALID; /* sessions without the top bit are those of nodes */
    }
    if (damage_stops_writes(&r->judge.status)) {
        return ERR_UNREADABLE;
    }
    int err = admit_request(r, args->call, args->request.size, args->admission, false);
    if (err != OK) {
        return err;
    }
    if (args->session == 0 && write_queue_full(&r->writes)) {
        return no_room_now(r, args->admission);
    }
    struct replica_write_args logged = *args;
    logged.dated =
        args->dated && args->session != 0 && members_format(&r->members) >= FORMAT_DATED_SESSIONS;
    struct blob *grant = NULL;
    bool too_new = !members_format_allows(&r->members, args->tag);
    bool no_space = !too_new && space_monitor_refuses(&r->space, args);
    uint64_t growth = 0;
    err = too_new || no_space ? OK : memory_monitor_admit(&r->memory, args, &growth);
    if (err == ERR_AGAIN) {
        return no_room_now(r, args->admission);
    }
    bool too_large = err != OK;
    if (too_new || no_space || too_large) {
        if (args->session == 0) {
            return too_new ? ERR_FORMAT_OLD : no_space ? ERR_NO_SPACE_QUOTA : ERR_TOO_LARGE;
        }
        /* Another attempt of this command may be applied, or still be in flight. Only the log can
         * tell, so its name goes there without the bytes. Whichever comes first counts (K2, K3). */
        logged.tag = TAG_REFUSED;
        logged.request = alarm_refused(too_new);
    } else if (args->tag == TAG_LEASE_GRANT) {
        grant = lessor_grant_new(&r->lessor, args->request);
        logged.request = blob_bytes(grant);
    }
    struct call *call = call_table_open(&r->calls, args->call, CALL_WRITE, args->deadline_us);
    call->too_large = too_large;
    write_queue_add(&r->writes, call, &logged);
    write_queue_count_growth(&r->writes, call, growth);
    blob_unref(grant);
    return OK;
}

int replica_read(struct replica *r, const struct replica_read_args *args)
{
    int err = admit_request(r, args->call, args->request.size, args->admission, args->serializable);
    if (err == OK) {
        struct call *call = call_table_open(&r->calls, args->call, CALL_READ, args->deadline_us);
        read_queue_add(&r->reads, call, args);
    }
    return err;
}

int replica_keep_alive(struct replica *r, const struct replica_keep_alive_args *args)
{
    int err = admit(r, args->call, ROOM_KEEP_ALIVE);
    if (err == OK) {
        struct call *call =
            call_table_open(&r->calls, args->call, CALL_KEEP_ALIVE, args->deadline_us);
        lessor_keep_alive(&r->lessor, call, args);
    }
    return err;
}

int replica_change(struct replica *r, const struct replica_change_args *args)
{
    int err = reconfig_validate(&args->change);
    err = err != OK ? err : admit(r, args->call, ROOM_OPERATOR);
    if (err == OK) {
        struct call *call = call_table_open(&r->calls, args->call, CALL_CHANGE, args->deadline_us);
        reconfig_add(&r->reconfig, call, args);
    }
    return err;
}

int replica_scan(struct replica *r, const struct replica_scan_args *args)
{
    int err = admit(r, args->call, ROOM_OPERATOR);
    if (err == OK) {
        enum call_kind kind = args->snapshot ? CALL_SNAPSHOT : CALL_HASH;
        struct call *call = call_table_open(&r->calls, args->call, kind, args->deadline_us);
        view_table_add(&r->views, call, args->skims ? VIEW_SKIMS : args->revision);
    }
    return err;
}

int replica_snapshot_read(struct replica *r, uint64_t call)
{
    return view_table_read(&r->views, call);
}

void replica_snapshot_close(struct replica *r, uint64_t call)
{
    view_table_close(&r->views, call);
}

struct replica_log_position replica_log_position(const struct replica *r)
{
    const struct state *state = r->ctx.state;
    const bool whole = !applier_entry_open(&r->applier);
    return (struct replica_log_position) {.cluster = r->formation.table.cluster_id,
                                          .repair = r->members.newest.repair,
                                          .first_revision = r->formation.table.first_revision,
                                          .configuration = r->members.newest.number,
                                          .first_index = log_first(r->ctx.log),
                                          .index = state_applied(state),
                                          .revision = whole ? state_revision(state) : 0,
                                          .state_hash = whole ? state_hash(state) : 0,
                                          .member = r->ctx.self,
                                          .members = r->members.newest.members.count};
}

bool replica_log_configuration(const struct replica *r, uint32_t number,
                               struct configuration *ret_configuration)
{
    if (number > r->ctx.configuration) {
        return false;
    }
    (void) consensus_configuration(r->ctx.consensus, number, ret_configuration);
    if (number == 0) { /* The engine does not always know the first format. */
        ret_configuration->format = r->formation.table.format;
    }
    return true;
}

int replica_log_read(struct replica *r, struct log_span span, struct buf *run, uint32_t *ret_count)
{
    return log_reader_read(&r->log_reader, span, run, ret_count);
}

int replica_log_load(struct replica *r, uint64_t call, struct log_span span)
{
    int err = admit(r, call, ROOM_OPERATOR);
    if (err == OK) {
        log_reader_load(&r->log_reader, call_table_open(&r->calls, call, CALL_SNAPSHOT, UINT64_MAX),
                        span);
    }
    return err;
}

bool replica_log_entry_damaged(const struct replica *r, uint64_t index)
{
    return r->log_reader.damaged == index && !damage_log_is_gone(&r->judge.status);
}

struct entry_list replica_log_take(struct replica *r, uint64_t first)
{
    return log_reader_take(&r->log_reader, first);
}

int replica_defragment(struct replica *r, uint64_t call)
{
    int err = admit(r, call, ROOM_OPERATOR);
    if (err == OK) {
        defragmenter_ask(&r->defragmenter,
                         call_table_open(&r->calls, call, CALL_DEFRAGMENT, UINT64_MAX));
    }
    return err;
}

struct stages replica_cancel(struct replica *r, uint64_t call)
{
    return call_table_cancel(&r->calls, call);
}

void replica_discard(struct replica *r, struct state_result *result)
{
    result_queue_discard(&r->results, result);
}

bool replica_has_backlog(const struct replica *r)
{
    return write_queue_saturated(&r->writes);
}

uint64_t replica_clients_bytes_max(const struct replica *r)
{
    return r->ctx.pools.sizes[MEMORY_CLIENTS];
}

void replica_mark(const struct replica *r, enum mark mark)
{
    context_mark(&r->ctx, mark);
}

void replica_mark_planned(const struct replica *r, enum mark mark)
{
    context_mark_planned(&r->ctx, mark);
}

/* Messages. */

/* Handles a message of the peer's replica. Errors: the fatal ones of replica_receive. */
static int dispatch(struct replica *r, struct peer *peer, const struct message *m)
{
    int err = consensus_hear(r->ctx.consensus, m);
    if (err_is_fatal(err)) {
        return err;
    }
    if (m->type == MSG_REPLICA_GOSSIP) {
        return gossip_receive(&r->gossip, peer, m); /* all configurations share one state */
    }
    if (m->type == MSG_REPLICA_CHUNK_ASK) {
        snapshot_sender_receive(&r->sender, peer, m);
    } else if (m->type == MSG_REPLICA_CHUNK) {
        snapshot_receiver_receive(&r->receiver, peer, m);
    } else if (err != OK) {
        return OK; /* the sender asks again under the next configuration */
    } else if (m->type == MSG_REPLICA_FORWARD) {
        forward_queue_receive(&r->forwards, peer, m);
    } else if (m->type == MSG_REPLICA_FORWARD_REPLY) {
        write_queue_receive(&r->writes, m);
    } else if (m->type == MSG_REPLICA_CHANGE || m->type == MSG_REPLICA_LEAD) {
        reconfig_receive(&r->reconfig, m);
    } else {
        read_queue_receive(&r->reads, peer, m);
    }
    return OK;
}

/* Whether the log has no room for the entries of this message, which then counts as lost. */
static bool drops_entries(const struct replica *r, const struct peer *from, const struct message *m)
{
    if (m->entries_count == 0 || m->type >= MSG_REPLICA_FORWARD || m->type == MSG_PAXOS_PROMISE) {
        return false;
    }
    /* A node that applies nothing trims nothing, so its log would raise NOSPACE for all. */
    if (r->disk.status.refusing && space_monitor_log_may_pause(&r->space)) {
        context_mark(&r->ctx, MARK_SPACE_LOG_PAUSED);
        return true;
    }
    return memory_monitor_drops(&r->memory, from, m);
}

int replica_receive(struct replica *r, const struct message *m, const struct envelope *envelope)
{
    struct context *ctx = &r->ctx;
    struct peer *peer = ctx->fatal == OK ? mailbox_accept(&r->mailbox, m, envelope) : NULL;
    if (peer == NULL || link_meter_receive(&r->meter, peer, m) || drops_entries(r, peer, m)) {
        return ctx->fatal;
    }
    int err =
        m->type < MSG_REPLICA_FORWARD ? consensus_step(ctx->consensus, m) : dispatch(r, peer, m);
    if (err_is_fatal(err)) {
        ctx->fatal = err;
    } else if (err != OK) {
        mailbox_drop(&r->mailbox, m, "refused by the engine");
    } else {
        forward_queue_salvage(&r->forwards, peer, m);
    }
    return ctx->fatal;
}

void replica_link_lost(struct replica *r, uint32_t peer)
{
    if (r->ctx.started && r->ctx.fatal == OK) {
        r->ctx.dirty = true;
        consensus_link_lost(r->ctx.consensus, peer);
        snapshot_receiver_link_lost(&r->receiver, peer);
        write_queue_link_lost(&r->writes, peer);
    }
}

void replica_peer_down(struct replica *r, uint32_t peer)
{
    if (r->ctx.started && r->ctx.fatal == OK) {
        r->ctx.dirty = true;
        consensus_peer_down(r->ctx.consensus, peer);
    }
}

void replica_fragment_arrived(struct replica *r, uint32_t peer)
{
    const struct peer *from = members_peer(&r->members, peer);
    if (from != NULL) {
        r->meter.links[from->slot].arrivals |= ARRIVAL_FRAGMENT;
    }
}

void replica_turn_took(struct replica *r, uint64_t time_us)
{
    r->review.busy_us += time_us;
}

int replica_greet(struct replica *r, const struct node_key *key, const struct peer_hello *hello,
                  uint32_t dialled, bool reached, struct buf *why)
{
    const int err = handshake_receive(&r->handshake, key, hello, dialled, reached, why);
    const struct peer *peer = members_peer(&r->members, dialled);
    if (err != OK || peer == NULL) {
        return err;
    }
    if (reached) { /* Only a probe is dialled beside a connection that stands. */
        link_monitor_probe_answered(&r->links, peer);
    } else {
        link_monitor_connected(&r->links, peer);
    }
    return OK;
}

/* Orders of the operator, and news about the disk. */

int replica_order_begin(struct replica *r)
{
    r->ctx.dirty = true;
    return formation_order(&r->formation);
}

int replica_transfer(struct replica *r, uint32_t to)
{
    int err = consensus_transfer(r->ctx.consensus, to);
    r->ctx.dirty = true;
    if (err == OK) {
        leadership_choose(&r->leadership, to);
    }
    return err;
}

void replica_memory_measured(struct replica *r, uint64_t resident_bytes)
{
    memory_monitor_measured(&r->memory, resident_bytes);
}

void replica_disk_measured(struct replica *r, const struct disk_measure *disk)
{
    space_monitor_measured(&r->space, disk);
    r->judge.asks = disk->asks;
    r->judge.just_healed = disk->just_healed;
}

void replica_log_has_leftovers(struct replica *r)
{
    trimmer_note_leftovers(&r->trimmer);
}

void replica_reads_measured(struct replica *r, struct read_progress progress)
{
    r->disk.reads = progress;
}

bool replica_disk_found(struct replica *r, struct disk_finding finding)
{
    const bool counts = damage_judge_found(&r->judge, finding);
    if (counts && r->judge.status.state.kind == TROUBLE_NONE) {
        r->sender.unreadable = false;
    }
    return counts;
}

uint64_t replica_scrub_wanted(const struct replica *r)
{
    return r->verifier.asked > r->verifier.served ? r->verifier.asked : 0;
}

void replica_scrubbed(struct replica *r, uint64_t wanted)
{
    if (wanted > r->verifier.served) {
        r->verifier.served = wanted;
        context_gossip_now(&r->ctx);
    }
}
