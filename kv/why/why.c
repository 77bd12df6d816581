/*
 * why.c - see why.h.
 */
#include "kv/why/why.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/text.h"
#include "consensus/consensus.h"
#include "kv/disk/remedy.h"
#include "kv/why/why_certificates.h"
#include "kv/why/why_far_leader.h"
#include "kv/why/why_load.h"
#include "kv/why/why_long_links.h"
#include "kv/why/why_loopback.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"
#include "proto/refusal.h"

enum {
    ERRORS_MAX = 16, /* of one node, as the next one; anybody may send views */
    BAD_LINKS_MAX = 8,
    NAMES_BYTES_MAX = 1024,
    ALARM_BYTES_MAX = 128,
    SECOND_US = 1000 * 1000,
    STARTING_US = 2 * SECOND_US, /* By default, peers try to reconnect at least once a second. */
    OLD_S = 12 * 3600,
};

static size_t members_count(const Api__ConfigurationResponse *known)
{
    return u64_min(known->n_members, NODES_MAX);
}

bool why_has_begun(const struct why_view *view)
{
    return view->status->header->cluster_id != 0 &&
           view->known->phase == API__CONFIGURATION_RESPONSE__PHASE__BEGUN;
}

static bool waits(const struct why_view *view)
{
    return view->known->phase == API__CONFIGURATION_RESPONSE__PHASE__WAITING;
}

/* Where an error says "alarm:"; NULL: it does not. Anybody may send a long one. */
static const char *alarm_in(const char *error)
{
    return memmem(error, strnlen(error, ALARM_BYTES_MAX), "alarm:", strlen("alarm:"));
}

const char *why_name(const Api__ConfigurationMember *m, struct arena *arena)
{
    return m->name[0] == '\0' ? text_in(arena, "%u", m->id) : text_in(arena, "%.255s", m->name);
}

const Api__ConfigurationMember *why_member(const Api__ConfigurationResponse *known, uint32_t id)
{
    for (size_t i = 0; i < members_count(known); i++) {
        if (known->members[i]->id == id) {
            return known->members[i];
        }
    }
    return NULL;
}

bool why_hears(const Api__ConfigurationMember *m)
{
    return m->answers && !m->disconnected;
}

bool why_in_touch(const struct why_view *view, const Api__ConfigurationMember *m)
{
    return why_has_begun(view) ? why_hears(m) : !m->disconnected;
}

bool why_linked(const struct why_views *views, const struct why_view *view,
                const Api__ConfigurationMember *m)
{
    const struct why_view *theirs = why_view_of(views, m->id);
    const Api__ConfigurationMember *back =
        theirs == NULL ? NULL : why_member(theirs->known, view->known->node);
    return why_in_touch(view, m) && (back == NULL || why_in_touch(theirs, back));
}

/* ---- The quorum ---- */

static bool votes(const Api__ConfigurationMember *m)
{
    return m->suffrage == API__CONFIGURATION_MEMBER__SUFFRAGE__VOTER;
}

struct why_quorum why_quorum_at(const struct why_views *views, const struct why_view *view)
{
    const Api__ConfigurationResponse *c = view->known;
    const struct engine_ops *engine = engine_by_name(c->engine);
    struct why_quorum q = {.witness = view,
                           .leaderless = engine != NULL && !engine_has_leader(engine)};
    for (size_t i = 0; i < members_count(c); i++) {
        const Api__ConfigurationMember *m = c->members[i];
        q.voters += votes(m);
        q.heard += votes(m) && why_linked(views, view, m);
        q.leader = m->id == c->leader && why_hears(m) ? m : q.leader;
    }
    const bool is_led = q.leader != NULL && why_linked(views, view, q.leader);
    q.serves = why_has_begun(view) && q.heard > q.voters / 2 && (q.leaderless || is_led);
    for (size_t i = 0; i < u64_min(view->status->n_errors, ERRORS_MAX) && q.alarm == NULL; i++) {
        const char *found = alarm_in(view->status->errors[i]);
        q.alarm = found == NULL ? NULL : found + strlen("alarm:");
    }
    return q;
}

/* The best witness has the newest configuration; then it sees a cluster that serves; then it leads;
 * then its cluster has begun; then it hears most. */
static uint64_t credit(const struct why_quorum *q)
{
    const Api__ConfigurationResponse *c = q->witness->known;
    return (uint64_t) c->number << 32 | (uint64_t) q->serves << 31 |
           (uint64_t) (q->serves && c->leader == c->node) << 30 |
           (uint64_t) why_has_begun(q->witness) << 29 | q->heard;
}

const char *why_error(const Api__StatusResponse *status, enum condition condition)
{
    for (size_t i = 0; i < u64_min(status->n_errors, ERRORS_MAX); i++) {
        if (condition_in(status->errors[i]) == condition) {
            return status->errors[i];
        }
    }
    return NULL;
}

bool why_memory_full(const Api__StatusResponse *status)
{
    return why_error(status, CONDITION_MEMORY_FULL) != NULL;
}

struct why_quorum why_quorum(const struct why_views *views)
{
    struct why_quorum best = {0};
    uint32_t stuck = 0;
    bool memory_full = false;
    for (const struct why_view *v = views->at; v < views->at + views->count; v++) {
        if (v->known != NULL) {
            const struct why_quorum q = why_quorum_at(views, v);
            best = best.witness == NULL || credit(&q) > credit(&best) ? q : best;
            stuck += q.heard > q.voters / 2 && why_error(v->status, CONDITION_STUCK) != NULL;
            const Api__ConfigurationMember *self = why_member(v->known, v->known->node);
            memory_full |= self != NULL && votes(self) && why_memory_full(v->status);
        }
    }
    best.stuck = stuck;
    best.memory_full = memory_full;
    return best;
}

const char *why_not_begun(const struct why_view *view)
{
    if (waits(view)) {
        return "the cluster is not bootstrapped: nodes without data are waiting for their disks, "
               "or for 'synod cluster init'";
    }
    if (view->known->phase == API__CONFIGURATION_RESPONSE__PHASE__LISTENING) {
        return "the cluster is not bootstrapped: its initial members are checking for an existing "
               "cluster";
    }
    return "the cluster is not bootstrapped: all initial members must be running and connected";
}

static const char *leadership(const struct why_quorum *q, struct arena *arena)
{
    if (q->serves) {
        return q->leaderless ? text_in(arena, "%.60s needs no leader", q->witness->known->engine)
                             : text_in(arena, "leader %s", why_name(q->leader, arena));
    }
    if (!why_has_begun(q->witness)) {
        return why_not_begun(q->witness);
    }
    if (q->heard > q->voters / 2) {
        return "no leader: requests wait for an election";
    }
    return text_in(arena, "%s: requests wait until %u voters are running and can reach each other",
                   q->leaderless ? "too few" : "no leader", q->voters / 2 + 1);
}

/* `pointer` follows what only the findings explain. */
static const char *verdict(const struct why_quorum *q, const char *pointer, struct arena *arena)
{
    const char *text =
        text_in(arena, "quorum: %u of %u, %s", q->heard, q->voters, leadership(q, arena));
    if (q->alarm != NULL) {
        const bool memory = q->memory_full && refusal_begins(q->alarm, "NOSPACE");
        text = text_in(arena, "%s; alarm %.20s refuses writes%s%s", text, q->alarm,
                       memory ? ", because " REFUSAL_MEMORY : "",
                       memory ? pointer : ": see 'synod alarm list'");
    }
    if (q->stuck > 0 && q->serves) {
        text = text_in(arena, "%s; " REFUSAL_STUCK " at %u node%s%s", text, q->stuck,
                       q->stuck == 1 ? "" : "s", pointer);
    }
    return text;
}

const char *why_verdict(const struct why_quorum *q, struct arena *arena)
{
    return verdict(q, ": see 'synod why'", arena);
}

/* ---- One node ---- */

const char *why_epoch(const Api__StatusResponse *status, struct arena *arena)
{
    const uint64_t epoch = epoch_local(status->raftterm);
    return strstr(status->synod_engine, "paxos") != NULL
               ? text_in(arena, "%" PRIu64 ".%" PRIu32, ballot_round(epoch), ballot_node(epoch))
               : text_in(arena, "%" PRIu64, epoch);
}

const char *why_duration(uint64_t us, struct arena *arena)
{
    return text_in(arena, us < 10000 ? "%.2f ms" : "%.0f ms", (double) us / 1000);
}

const char *why_round_trips(const Api__ConfigurationResponse *known, struct arena *arena)
{
    const char *text = "";
    for (size_t i = 0; i < members_count(known); i++) {
        const Api__ConfigurationMember *m = known->members[i];
        if (m->round_trip_us != 0 && why_hears(m)) {
            text = text_in(arena, "%s%s%s %s%s", text, text[0] == '\0' ? "" : ", ",
                           why_name(m, arena), why_duration(m->round_trip_us, arena),
                           m->saturated ? " (saturated)" : "");
        }
    }
    return text[0] == '\0' ? "-" : text;
}

/* A node without the memory alarm reports no percentage. Nothing protects it, so its warning comes
 * earlier. */
static void explain_memory(struct findings *list, const char *who, const struct why_view *view)
{
    enum { INDEX_PERCENT_MAX = 40, MIB = 1 << 20 };
    const Api__ConfigurationResponse *known = view->known;
    const uint64_t percent = view->status->synod_memory_percent;
    if (why_memory_full(view->status)) {
        findings_add(list, FINDING_PROBLEM, who,
                     REFUSAL_MEMORY ": its limit of %" PRIu64 " MiB has no room for more keys, "
                     "history or leases; " WHY_MEMORY_ADVICE,
                     known->memory_limit / MIB);
    } else if (percent >= WHY_NEARLY_FULL_PERCENT) {
        findings_add(list, FINDING_WARNING, who,
                     "the memory for keys is %" PRIu64 " %% full, and at 100 %% the cluster "
                     "refuses puts; " WHY_MEMORY_ADVICE,
                     percent);
    } else if (percent == 0 && known->memory_limit != 0 &&
               known->index_memory >= known->memory_limit / 100 * INDEX_PERCENT_MAX) {
        findings_add(list, FINDING_WARNING, who,
                     "the key index takes %" PRIu64 " MiB of the %" PRIu64 " MiB that this node "
                     "may use, so it may run out of memory; " WHY_MEMORY_ADVICE,
                     known->index_memory / MIB, known->memory_limit / MIB);
    }
}

bool why_worth_shrinking(const Api__StatusResponse *status)
{
    enum { WORTH_SHRINKING = 64 * 1000 * 1000 };
    return status->dbsize >= WORTH_SHRINKING;
}

/* The disk's percentage counts the node's reserve as used, and leaves out the files of other
 * programs. So it has no upper bound, and says nothing about who has filled the disk. */
static void explain_space(struct findings *list, const char *who, const Api__StatusResponse *status)
{
    enum { MB = 1000 * 1000 };
    static const char shrink[] =
        "delete keys, or drop old revisions with 'synod compact REV'" CONDITION_ENDS_UNDO;
    if (status->synod_quota_percent >= WHY_NEARLY_FULL_PERCENT) {
        findings_add(list, FINDING_WARNING, who,
                     "the quota is %" PRIu64 " %% full, and at 100 %% the cluster refuses puts; %s",
                     status->synod_quota_percent, shrink);
    }
    if (status->synod_disk_percent >= WHY_NEARLY_FULL_PERCENT &&
        why_error(status, CONDITION_DISK_CROWDED) == NULL) {
        const bool large = why_worth_shrinking(status);
        findings_add(list, FINDING_WARNING, who,
                     "the disk is %" PRIu64 " %% full, and at 100 %% the cluster may refuse puts; "
                     "the store takes %s%.1f MB, so free other space on that disk%s%s",
                     u64_min(status->synod_disk_percent, 100), large ? "" : "only ",
                     (double) status->dbsize / MB, large ? ", " : "", large ? shrink : "");
    }
}

/* The symptoms that another finding explains, and that are therefore left out. */
struct explained {
    bool nospace;
    bool stuck;
};

static void explain_health(struct findings *list, const char *who, const struct why_view *view,
                           struct explained explained)
{
    const Api__StatusResponse *status = view->status;
    for (size_t i = 0; i < u64_min(status->n_errors, ERRORS_MAX); i++) {
        const char *error = status->errors[i];
        const char *alarm = alarm_in(error);
        const enum condition condition = condition_in(error);
        if ((explained.nospace && alarm != NULL && refusal_begins(alarm, "alarm:NOSPACE")) ||
            (explained.stuck && condition == CONDITION_STUCK)) {
            continue;
        }
        if (alarm != NULL) {
            findings_add(
                list, FINDING_PROBLEM, who,
                "%.60s is active, so the cluster refuses writes; 'synod alarm list' says what to "
                "do",
                alarm);
        } else if (conditions_have(CONDITIONS_CATCHING_UP, condition)) {
            findings_add(list, FINDING_WARNING, who, "%.300s; wait before you stop another node",
                         error);
        } else if (condition == CONDITION_STUCK) {
            findings_add(list, FINDING_PROBLEM, who,
                         "%.60s; check the disks, and that large packets pass "
                         "between this node and the others in both directions (MTU)",
                         error);
        } else if (condition == CONDITION_LOG_DAMAGED && view->known->n_members == 1) {
            findings_add(list, FINDING_PROBLEM, who,
                         "%.2000s; an I/O error may pass by itself; "
                         "this node is the only member and may stop at any time, so take "
                         "a backup, and do not restart it",
                         error);
        } else if (condition == CONDITION_LOG_DAMAGED) {
            const Api__ConfigurationMember *self = why_member(view->known, view->known->node);
            findings_add(list, FINDING_PROBLEM, who,
                         "%.2000s; an I/O error may pass by itself; otherwise "
                         "this node may stop at any time, so replace its data while the "
                         "others are sound: let it heal, or run 'synod member replace %s'; if "
                         "they are not, take a backup, and do not restart it",
                         error, self == NULL ? "NAME" : why_name(self, list->arena));
        } else if (condition == CONDITION_STATE_LOST) {
            findings_add(list, FINDING_PROBLEM, who, "%.300s; " REMEDY_NO_STATE, error);
        } else if (condition == CONDITION_DISK_CROWDED) {
            findings_add(list, FINDING_PROBLEM, who, "%.60s; " CONDITION_CROWDED_ADVICE, error);
        } else if (condition == CONDITION_BLOCKED) {
            findings_add(list, FINDING_PROBLEM, who, "%.60s; " CONDITION_BLOCKED_ADVICE, error);
        } else if (condition != CONDITION_NO_LEADER && condition != CONDITION_MEMORY_FULL) {
            findings_add(list, FINDING_PROBLEM, who, "%.2000s; its log says what to do", error);
        }
    }
    if (waits(view)) {
        findings_add(list, FINDING_PROBLEM, who, REFUSAL_WAITING);
    }
    if (view->known->contested) {
        findings_add(list, FINDING_PROBLEM, who,
                     "the state differs from that of another node, so clients are refused until a "
                     "majority has decided; start the nodes that are down");
    }
    explain_memory(list, who, view);
    explain_space(list, who, status);
}

void why_health(struct findings *list, const char *who, const struct why_view *view)
{
    explain_health(list, who, view, (struct explained) {.nospace = why_memory_full(view->status)});
}

static const char *link_error(struct arena *arena, const char *error)
{
    return error[0] == '\0' ? "" : text_in(arena, " (%.300s)", error);
}

void why_disconnected(struct findings *list, const char *who, const Api__ConfigurationMember *m)
{
    findings_add(list, FINDING_PROBLEM, who,
                 "no connection to %s at %.300s, although that node is running%s; check the log "
                 "for the reason, and make sure that its peer port is open",
                 why_name(m, list->arena), m->peer, link_error(list->arena, m->link_error));
}

/* ---- All nodes ---- */

/* What the other nodes know of a member. Times are since 1970. */
struct rumour {
    bool heard;          /* by one of them, now */
    bool connected;      /* to one of them, now */
    bool ready;          /* One of them takes it for ready. */
    bool beyond_log;     /* of one of them */
    uint64_t heard_us;   /* when one of them heard it last; 0: none has since it started */
    uint64_t started_us; /* of the one that has run longest; 0: unknown */
    const char *error;   /* why one of them has no connection; "": unknown */
};

static struct rumour rumour_of(const struct why_views *views, uint32_t id)
{
    struct rumour r = {.error = ""};
    for (const struct why_view *v = views->at; v < views->at + views->count; v++) {
        const Api__ConfigurationMember *m = v->known == NULL ? NULL : why_member(v->known, id);
        if (m == NULL || v->known->node == id) {
            continue;
        }
        r.heard = r.heard || why_in_touch(v, m);
        r.connected = r.connected || !m->disconnected;
        r.ready = r.ready || m->ready;
        r.beyond_log = r.beyond_log || m->beyond_log;
        r.heard_us = u64_max(r.heard_us, m->heard_us);
        r.started_us = u64_min(r.started_us - 1, v->known->started_us - 1) + 1; /* 0 loses */
        r.error = r.error[0] == '\0' ? m->link_error : r.error;
    }
    return r;
}

const struct why_view *why_view_of(const struct why_views *views, uint32_t id)
{
    for (const struct why_view *v = views->at; v < views->at + views->count; v++) {
        if (v->known != NULL && v->known->node == id) {
            return v;
        }
    }
    return NULL;
}

struct inquiry {
    const struct why_views *views;
    struct why_quorum quorum;
    struct findings list;
    bool disk_hangs; /* at any node */
    bool loopback;   /* Some members have a loopback address, and others do not. */

    /* The members that answer, or that a node hears. */
    const Api__ConfigurationMember *running[NODES_MAX];
    uint32_t side[NODES_MAX]; /* equal for running members that a chain of links connects */
    uint32_t running_count;
};

#define NOT_RUNNING UINT32_MAX

static uint32_t side_of(const struct inquiry *in, uint32_t id)
{
    for (uint32_t i = 0; i < in->running_count; i++) {
        if (in->running[i]->id == id) {
            return in->side[i];
        }
    }
    return NOT_RUNNING;
}

static void join_sides(struct inquiry *in, const struct why_view *view)
{
    uint32_t own = side_of(in, view->known->node);
    for (size_t i = 0; i < members_count(view->known); i++) {
        const Api__ConfigurationMember *m = view->known->members[i];
        const uint32_t other = why_in_touch(view, m) ? side_of(in, m->id) : own;
        own = own == NOT_RUNNING ? other : own; /* a removed node has no side itself */
        for (uint32_t k = 0; k < in->running_count; k++) {
            in->side[k] = in->side[k] == other ? own : in->side[k];
        }
    }
}

/* " since 14:02" on the reader's clock, with the date if it is long ago; "" for 0. */
static const char *since(const struct inquiry *in, uint64_t wall_us)
{
    const int64_t then_s = (int64_t) (wall_us / SECOND_US);
    const int64_t now_s = (int64_t) (in->quorum.witness->known->wall_us / SECOND_US);
    const time_t local = (time_t) (then_s + in->views->utc_offset_s);
    struct tm t;
    if (wall_us == 0 || gmtime_r(&local, &t) == NULL) {
        return "";
    }
    return now_s - then_s < OLD_S
               ? text_in(in->list.arena, " since %02d:%02d", t.tm_hour, t.tm_min)
               : text_in(in->list.arena, " since %d-%02d-%02d %02d:%02d", t.tm_year + 1900,
                         t.tm_mon + 1, t.tm_mday, t.tm_hour, t.tm_min);
}

/* Whether this voter is heard, but its disk keeps it from applying writes. Such a node may stop
 * taking entries at any time. Disks that are all equally slow leave their nodes ready. */
static bool is_stuck_voter(const struct inquiry *in, const Api__ConfigurationMember *m)
{
    static const enum condition causes[] = {CONDITION_DISK_HANGS, CONDITION_CANNOT_READ,
                                            CONDITION_BLOCKED, CONDITION_LOG_DAMAGED,
                                            CONDITION_LACKS_SPACE};
    const struct why_view *view = why_view_of(in->views, m->id);
    const struct rumour rumour = rumour_of(in->views, m->id);
    if (view == NULL || !votes(m) || !why_hears(m) || !rumour.heard || rumour.ready) {
        return false;
    }
    for (size_t i = 0; i < ARRAY_SIZE(causes); i++) {
        if (why_error(view->status, causes[i]) != NULL) {
            return true;
        }
    }
    return false;
}

/* An upgrade is not finished until the format is raised, because some fixes need that. */
static void explain_format(struct inquiry *in)
{
    const struct why_view *witness = in->quorum.witness;
    uint32_t supported = witness->status->synod_format_max;
    for (size_t i = 0; i < members_count(witness->known); i++) {
        const Api__ConfigurationMember *m = witness->known->members[i];
        if (!m->invited && m->format_max < supported) {
            supported = m->format_max;
        }
    }
    if (in->quorum.serves && supported > witness->status->synod_format) {
        findings_add(&in->list, FINDING_WARNING, "cluster",
                     "it runs format %u, which lacks fixes that all members support; once you no "
                     "longer need to roll back, finish the upgrade with 'synod cluster format %u'",
                     witness->status->synod_format, supported);
    }
}

static void explain_quorum(struct inquiry *in)
{
    const struct why_quorum *q = &in->quorum;
    uint32_t stuck = 0;
    for (size_t i = 0; i < members_count(q->witness->known); i++) {
        stuck += is_stuck_voter(in, q->witness->known->members[i]);
    }
    const uint32_t sound = q->heard - stuck;
    if (q->serves && sound < q->voters && sound <= q->voters / 2 + 1) {
        const char *also = ", including those whose disks keep them from applying writes";
        findings_add(&in->list, FINDING_WARNING, "cluster",
                     "one more failure makes it unavailable; bring the missing voters back first%s",
                     stuck > 0 ? also : "");
    } else if (!q->serves && why_has_begun(q->witness)) {
        findings_add(&in->list, FINDING_PROBLEM, "cluster", "%s",
                     q->heard > q->voters / 2
                         ? "no leader; if none is elected within seconds, check the nodes' logs"
                         : "no quorum; bring the others back; only if they are permanently lost, "
                           "see 'synod help repair plan'");
    }
}

static const char *names_on(const struct inquiry *in, uint32_t side, bool inside)
{
    struct buf names;
    buf_init(&names, NAMES_BYTES_MAX);
    for (uint32_t i = 0; i < in->running_count; i++) {
        if ((in->side[i] == side) == inside) {
            text_add(&names, "%s%s", names.size == 0 ? "" : ", ",
                     why_name(in->running[i], in->list.arena));
        }
    }
    const char *text = text_in(in->list.arena, "%.*s", (int) names.size, (const char *) names.data);
    buf_release(&names);
    return text;
}

/* Whether the member has started so recently that its links may not be up yet. */
static bool is_starting(const struct inquiry *in, uint32_t id)
{
    const struct why_view *v = why_view_of(in->views, id);
    return v != NULL && v->known->started_us != 0 &&
           v->known->wall_us - v->known->started_us < STARTING_US;
}

static void explain_starting(struct inquiry *in, const char *who)
{
    findings_add(&in->list, FINDING_PROBLEM, who,
                 "just started, and not yet in touch with all peers; ask again in a moment");
}

/* Whether all running members inside the side, or else all outside it, have just started. */
static bool all_starting(const struct inquiry *in, uint32_t side, bool inside)
{
    for (uint32_t i = 0; i < in->running_count; i++) {
        if ((in->side[i] == side) == inside && !is_starting(in, in->running[i]->id)) {
            return false;
        }
    }
    return true;
}

/* Adds a finding if the node with this view cannot connect to the member `m` because it has another
 * address for it than that member itself has. Returns whether it did. */
static bool explain_address(struct inquiry *in, const struct why_view *view,
                            const Api__ConfigurationMember *m)
{
    const struct why_view *there = why_view_of(in->views, m->id);
    if (!m->disconnected || there == NULL || there->known->number != view->known->number) {
        return false;
    }
    const Api__ConfigurationMember *own = why_member(there->known, m->id);
    const Api__ConfigurationMember *caller = why_member(view->known, view->known->node);
    if (own == NULL || caller == NULL || strcmp(own->peer, m->peer) == 0) {
        return false;
    }
    const char *name = why_name(m, in->list.arena);
    findings_add(&in->list, FINDING_PROBLEM, name,
                 "its peer address is %.300s, but %s knows it as %.300s; if it has moved, run "
                 "'synod member update %s --peer %s --client %s'",
                 own->peer, why_name(caller, in->list.arena), m->peer, shell_word(name).text,
                 shell_word(own->peer).text, shell_word(own->client).text);
    return true;
}

/* Adds one finding for all the broken links between this side and the other running members. */
static void explain_side(struct inquiry *in, uint32_t side)
{
    const bool starting = all_starting(in, side, true);
    if (starting || all_starting(in, side, false)) {
        explain_starting(in, names_on(in, side, starting));
        return;
    }
    uint64_t heard_us = 0;
    const char *error = "";
    for (uint32_t i = 0; i < in->running_count; i++) {
        const struct why_view *v = why_view_of(in->views, in->running[i]->id);
        for (uint32_t k = 0; v != NULL && k < in->running_count; k++) {
            const Api__ConfigurationMember *m = why_member(v->known, in->running[k]->id);
            if (m != NULL && (in->side[i] == side) != (in->side[k] == side)) {
                if (explain_address(in, v, m)) {
                    return;
                }
                heard_us = u64_max(heard_us, m->heard_us);
                if (error[0] == '\0' && m->disconnected && m->link_error[0] != '\0') {
                    error = text_in(in->list.arena, " (%.300s: %.300s)", m->peer, m->link_error);
                }
            }
        }
    }
    findings_add(&in->list, FINDING_PROBLEM, names_on(in, side, true),
                 "cut off from %s%s%s; check the network between them%s", names_on(in, side, false),
                 since(in, heard_us), error, error[0] == '\0' ? "" : ", and their logs");
}

/* Explains each side but that of the reporting node, or the first if that node is not a member. */
static void explain_sides(struct inquiry *in)
{
    const uint32_t own = side_of(in, in->quorum.witness->known->node);
    for (uint32_t i = 0; i < in->running_count; i++) {
        if (in->side[i] == i && i != (own == NOT_RUNNING ? in->side[0] : own)) {
            explain_side(in, i);
        }
    }
}

static const char *advice_on_absent(const struct inquiry *in, const struct rumour *r)
{
    if (!r->connected) {
        return "start the node, or fix the network";
    }
    if (in->loopback) {
        return "a connection to it is open, but it may be unable to connect back to a loopback "
               "address";
    }
    return "a connection to it is still open, so look for a process or machine that hangs, or a "
           "network that drops packets";
}

/* Returns the advice to replace this absent member by a standby, or "". A removal promotes the
 * first ready standby if it would otherwise leave an even number of voters (change.c). */
static const char *advice_on_standby(const struct inquiry *in,
                                     const Api__ConfigurationMember *absent)
{
    const Api__ConfigurationResponse *known = in->quorum.witness->known;
    struct arena *arena = in->list.arena;
    if (!in->quorum.serves || !votes(absent) || in->quorum.voters % 2 == 0) {
        return "";
    }
    for (size_t i = 0; i < members_count(known); i++) {
        const Api__ConfigurationMember *m = known->members[i];
        const bool standby = m->suffrage == API__CONFIGURATION_MEMBER__SUFFRAGE__STANDBY;
        if (standby && m->ready && why_hears(m)) {
            return text_in(arena,
                           "; if it is gone for good, 'synod member remove %s' gives its vote to "
                           "the standby %s",
                           shell_word(why_name(absent, arena)).text, why_name(m, arena));
        }
    }
    return "";
}

/* A member that has not answered the reader. */
static void explain_absent(struct inquiry *in, const Api__ConfigurationMember *m)
{
    struct findings *list = &in->list;
    const struct rumour r = rumour_of(in->views, m->id);
    const char *who = why_name(m, list->arena);
    if (m->invited) {
        findings_add(
            list, FINDING_WARNING, who,
            "invited, but no node has joined yet; run the command that 'synod member add' printed, "
            "or, after etcdctl's, 'synod serve --join' with its peer address; if a member has "
            "moved since, the old command is outdated, and 'synod member replace %u' prints a new "
            "one",
            m->id);
    } else if (r.heard && m->client[0] == '\0') {
        findings_add(list, FINDING_WARNING, who,
                     "connected, but the client address is not known yet; add it to --endpoints "
                     "to see what this node waits for");
    } else if (r.heard) {
        findings_add(list, FINDING_WARNING, who,
                     "no response from %.300s, but its peers hear it; check the network path from "
                     "here to that address, and whether both ends use TLS",
                     m->client);
    } else {
        findings_add(list, FINDING_PROBLEM, who, "unreachable%s%s%s%s; %s%s",
                     since(in, r.heard_us != 0 ? r.heard_us : r.started_us),
                     r.heard_us == 0 && r.started_us != 0 ? " or earlier" : "",
                     link_error(list->arena, r.error),
                     r.beyond_log ? ", and it will need a snapshot" : "",
                     advice_on_absent(in, &r), advice_on_standby(in, m));
    }
}

/* What is wrong with the link to a member that the node hears. False: nothing is. */
static bool explain_link(struct findings *list, const char *who, const Api__ConfigurationMember *m)
{
    if (m->saturated) {
        findings_add(list, FINDING_WARNING, who,
                     "the link to %s is saturated, or that node's disk cannot keep up; write "
                     "less, or give the link more bandwidth",
                     why_name(m, list->arena));
    }
    return m->saturated;
}

static void explain_present(struct inquiry *in, const Api__ConfigurationMember *self,
                            const struct why_view *view)
{
    struct findings *list = &in->list;
    const char *who = why_name(self, list->arena);
    const Api__ConfigurationMember *own = why_member(view->known, self->id);
    const struct why_quorum seen = why_quorum_at(in->views, view);
    const uint32_t side = side_of(in, self->id);
    const bool cut_off = seen.heard <= seen.voters / 2;
    explain_health(list, who, view,
                   (struct explained) {.nospace = in->quorum.memory_full,
                                       .stuck = cut_off || !in->quorum.serves || in->disk_hangs});
    if (view->known->open) {
        findings_add(list, FINDING_WARNING, who,
                     "open to the network, where anybody can read and change all keys; require "
                     "certificates ('synod help cert'), or run 'synod auth enable'");
    }
    if (view->known->reload_failed) {
        findings_add(list, FINDING_PROBLEM, who,
                     "the last reload failed, so the node keeps its old settings; correct what its "
                     "log names, and reload again");
    }
    if (view->known->tls_files_refused) {
        findings_add(list, FINDING_PROBLEM, who,
                     "the node refuses its TLS files, and keeps its old certificates and "
                     "revocations; correct what its log names");
    }
    why_load(list, who, view->known->load);
    why_certificates(list, who, view->known->expiry, (int64_t) (view->known->wall_us / SECOND_US));
    if (in->quorum.serves && !cut_off && own != NULL && !own->ready &&
        view->status->n_errors == 0) {
        findings_add(list, FINDING_WARNING, who, "catching up; wait before you stop another node");
    }
    for (size_t i = 0, told = 0; i < members_count(view->known) && told < BAD_LINKS_MAX; i++) {
        const Api__ConfigurationMember *m = view->known->members[i];
        if (why_in_touch(view, m)) {
            told += explain_link(list, who, m);
            continue;
        }
        if (side_of(in, m->id) != side) {
            continue; /* explain_absent or explain_side covers that member */
        }
        told++;
        if (explain_address(in, view, m)) {
            continue;
        }
        if (is_starting(in, self->id) || is_starting(in, m->id)) {
            explain_starting(in, is_starting(in, self->id) ? who : why_name(m, list->arena));
        } else if (m->disconnected) {
            why_disconnected(list, who, m);
        } else {
            findings_add(list, FINDING_PROBLEM, who,
                         "no messages from %s%s, although that node is running; check the network "
                         "from there to here",
                         why_name(m, list->arena), since(in, m->heard_us));
        }
    }
}

static void add_findings(Api__WhyResponse *response, const struct findings *list,
                         enum severity severity)
{
    for (const struct finding *f = list->at; f < list->at + list->count; f++) {
        if (f->severity == severity) {
            Api__Finding *to = arena_alloc(list->arena, sizeof *to);
            api__finding__init(to);
            to->problem = severity == FINDING_PROBLEM;
            to->who = PB_TEXT(f->who);
            to->text = PB_TEXT(f->text);
            response->findings[response->n_findings++] = to;
        }
    }
}

bool why_is_outsider(const struct why_view *view, const struct why_view *witness)
{
    if (view->known == NULL || why_has_begun(view) || !why_has_begun(witness)) {
        return false;
    }
    if (view->known->number > 0) {
        return false; /* It is joining, and the witness may not have heard of that yet. */
    }
    const Api__ConfigurationMember *self = why_member(view->known, view->known->node);
    const Api__ConfigurationMember *listed = why_member(witness->known, view->known->node);
    return self != NULL && (listed == NULL || strcmp(listed->name, self->name) != 0);
}

/* The view of an outsider gets a finding, and stops counting. */
static void drop_outsiders(struct findings *list, struct why_views *views,
                           const struct why_view *witness)
{
    for (struct why_view *v = views->at; v < views->at + views->count; v++) {
        if (why_is_outsider(v, witness)) {
            findings_add(list, FINDING_PROBLEM,
                         why_name(why_member(v->known, v->known->node), list->arena),
                         "not a member of this cluster, and waiting to bootstrap another; the "
                         "node's log says what it waits for");
            v->known = NULL;
        }
    }
}

Api__WhyResponse *why_explain(const struct why_views *given, struct arena *arena)
{
    struct why_views counted = *given;
    const struct why_views *views = &counted;
    struct inquiry in = {.views = views, .quorum = why_quorum(views), .list.arena = arena};
    if (in.quorum.witness == NULL) {
        return NULL;
    }
    drop_outsiders(&in.list, &counted, in.quorum.witness);
    const Api__ConfigurationResponse *known = in.quorum.witness->known;
    for (size_t i = 0; i < members_count(known); i++) {
        const uint32_t id = known->members[i]->id;
        if (why_view_of(views, id) != NULL || rumour_of(views, id).heard) {
            in.side[in.running_count] = in.running_count;
            in.running[in.running_count++] = known->members[i];
        }
    }
    for (const struct why_view *v = views->at; v < views->at + views->count; v++) {
        if (v->known != NULL) {
            join_sides(&in, v);
            in.disk_hangs = in.disk_hangs || why_error(v->status, CONDITION_DISK_HANGS) != NULL ||
                            why_error(v->status, CONDITION_CANNOT_READ) != NULL ||
                            why_error(v->status, CONDITION_BLOCKED) != NULL;
        }
    }
    /* Members on one machine get along with a mix of addresses, so it is only a warning. */
    in.loopback = why_loopback(&in.list, known, "");
    explain_quorum(&in);
    explain_sides(&in);
    why_far_leader(&in.list, views, &in.quorum);
    why_long_links(&in.list, views, &in.quorum);
    for (size_t i = 0; i < members_count(known); i++) {
        const struct why_view *view = why_view_of(views, known->members[i]->id);
        if (view == NULL) {
            explain_absent(&in, known->members[i]);
        } else {
            explain_present(&in, known->members[i], view);
        }
    }
    explain_format(&in);
    Api__WhyResponse *response = arena_alloc(arena, sizeof *response);
    api__why_response__init(response);
    response->verdict = PB_TEXT(verdict(&in.quorum, "", arena));
    response->serves = in.quorum.serves;
    response->witness = known->node;
    response->leader = in.quorum.leader == NULL ? 0 : in.quorum.leader->id;
    response->findings = arena_alloc(arena, in.list.count * sizeof *response->findings);
    add_findings(response, &in.list, FINDING_PROBLEM);
    add_findings(response, &in.list, FINDING_WARNING);
    return response;
}
