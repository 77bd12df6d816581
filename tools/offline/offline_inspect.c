/*
 * offline_inspect.c - an open data directory in words: a few lines for `synod check`, and all for
 * `synod inspect` (docs/guide/repair.md). offline_check.c opens it.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "base/version.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_kind.h"
#include "tools/offline/offline.h"
#include "kv/state/alarm.h"
#include "kv/state/auth/auth.h"
#include "kv/state/lease/lease.h"
#include "kv/state/state_show.h"
#include "kv/state/words.h"

enum { ENTRIES_SHOWN = 8, COMMANDS_SHOWN = 3, PROMISES_SHOWN = 4, KEYS_SHOWN = 5 };

#define SAY(...) text_add(report, __VA_ARGS__)
#define PLURAL(count) (uint64_t)(count), (count) == 1 ? "" : "s"

static const struct {
    const char *name; /* or its beginning, if it ends in a dash */
    const char *purpose;
} files[] = {
    {"log", "the entries, and what the node has voted for and promised; synced before it responds"},
    {STATE_FIRST, "the keys with their history, leases and users; derived from the log"},
    {STATE_SECOND, "the same data; alternates with 'state' when a snapshot arrives from a peer"},
    {"heads", "a cache of releases up to 1.9.0, which the next start deletes"},
    {"key", "the secret key that identifies this node to the others"},
    {"members", "who this node is and where its cluster is, in case the log cannot be read"},
    {"written", "counts the log's writes, to detect a truncated log"},
    {"lock", "locks out a second process"},
    {"tls", "records that the node does not start without TLS for clients"},
    {NODE_USERS_FILE, "records that users are on, in case the state is lost"},
    {"alone", "records that a restore created a one-node store"},
    {"initial-cluster", "the initial members that a restore recorded for 'synod etcd'"},
    {"joining", "new data being built while the node joins or heals"},
    {"damaged-", "data that the node has set aside as damaged"},
    {"removed-", "data of a member that the cluster has removed"},
    {"before-repair-", "the log as it was before a repair"},
};

bool offline_is_node_file(const char *name)
{
    static const char *const unlisted[] = {
        "removed",  "rebuild", "restoring",          "needs-init",
        "file.tmp", "log.tmp", (STATE_FIRST ".tmp"), (STATE_SECOND ".tmp"),
        "heads.tmp"};
    bool found = false;
    for (size_t i = 0; i < ARRAY_SIZE(unlisted); i++) {
        found = found || strcmp(name, unlisted[i]) == 0;
    }
    for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
        const size_t size = strlen(files[i].name);
        found = found || strncmp(name, files[i].name, size + (files[i].name[size - 1] != '-')) == 0;
    }
    return found;
}

/* A configuration up to the newest. */
static void configuration_at(const struct node_data *d, uint32_t number, struct configuration *ret)
{
    *ret = d->recovery.configuration;
    ret->engine = logstore_identity(d->log)->engine;
    if (number > 0 && number <= d->recovery.signs_count) {
        stop_sign_configuration(&d->recovery.signs[number - 1], ret);
    }
}

static const char *engine_of(const struct configuration *c)
{
    return engine_by_id(c->engine) == NULL ? "a newer engine"
                                           : engine_name(engine_by_id(c->engine));
}

/* "term 3", or "ballot 3.2", by the engine of the epoch's own configuration. */
static void say_epoch(const struct node_data *d, uint64_t epoch, struct buf *report)
{
    struct configuration then;
    configuration_at(d, epoch_configuration(epoch), &then);
    epoch = epoch_local(epoch);
    if (then.engine == ENGINE_RAFT) {
        SAY("term %" PRIu64, epoch);
    } else {
        SAY("ballot %" PRIu64 ".%u", ballot_round(epoch), ballot_node(epoch));
    }
}

/* ---- Who it is, and what it has given its word to ---- */

static void say_members(const struct datadir *dir, const struct configuration *c,
                        struct buf *report)
{
    SAY("Members:");
    for (uint32_t i = 0; i < c->members.count; i++) {
        uint32_t id = c->members.ids[i];
        const struct member_attributes *m = configuration_member(&dir->found.members, id);
        SAY("%s node %u", i == 0 ? "" : ",", id);
        if (m != NULL && m->name[0] != '\0') {
            SAY(" (%s)", m->name);
        }
        SAY("%s", configuration_votes(c, id) ? "" : " without a vote");
    }
    struct membership voters;
    configuration_voters(c, &voters);
    SAY(".\nA value is chosen when a majority of the voters has it on disk: %u of %u.\n",
        quorum_size(&voters), voters.count);
    if (c->number > 0) {
        SAY("The engine or the members have changed %" PRIu64 " time%s, last at entry %" PRIu64
            ".\n",
            PLURAL(c->number), dir->data.recovery.signs[dir->data.recovery.signs_count - 1].index);
    }
}

static void say_slot_promises(const struct node_data *d, uint16_t format, uint64_t chosen,
                              struct buf *report)
{
    const uint64_t block_end = ballot_round(epoch_local(d->recovery.hard.epoch));
    uint32_t open = 0;
    SAY("Basic Paxos has no leader: the node promises slot by slot to accept no lower ballot.\n");
    for (uint32_t i = 0; i < d->recovery.promises_count; i++) {
        const struct slot_promise *p = &d->recovery.promises[i];
        if (p->index > chosen && ++open <= PROMISES_SHOWN) {
            SAY("For slot %" PRIu64 " it has promised ", p->index);
            say_epoch(d, p->ballot, report);
            SAY(".\n");
        }
    }
    if (open > PROMISES_SHOWN) {
        SAY("It holds promises for %" PRIu64 " more slot%s.\n", PLURAL(open - PROMISES_SHOWN));
    }
    if (format >= FORMAT_RESERVED_PROMISES && block_end > 0) {
        SAY("It has reserved the rounds below %" PRIu64 ", and will refuse them for every slot.\n",
            block_end);
    } else if (open == 0) {
        SAY("It holds no promise for a slot that is still open.\n");
    }
    SAY("Its own next ballot will be above round %" PRIu64 ", so it never reuses one.\n",
        block_end);
}

static void say_word(const struct node_data *d, const struct configuration *now, uint64_t chosen,
                     struct buf *report)
{
    const struct hard_state *hard = &d->recovery.hard;
    if (!configuration_votes(now, d->id)) {
        SAY("It neither votes nor promises. It only follows the log.\n");
    } else if (now->engine == ENGINE_RAFT) {
        SAY("Its term is %" PRIu64 ". ", epoch_local(hard->epoch));
        if (hard->vote == 0) {
            SAY("In that term it has not voted.\n");
        } else {
            SAY("In that term it has voted for node %u, so it cannot vote for another.\n",
                hard->vote);
        }
    } else if (now->engine == ENGINE_PAXOS) {
        say_slot_promises(d, configuration_format(now), chosen, report);
    } else if (epoch_local(hard->epoch) == 0) {
        SAY("It has promised nothing yet.\n");
    } else {
        SAY("It has promised ");
        say_epoch(d, hard->epoch, report);
        SAY(" (round %" PRIu64 " of node %u) for all slots, and so accepts no lower one.\n",
            ballot_round(epoch_local(hard->epoch)), ballot_node(hard->epoch));
    }
}

/* ---- The log ---- */

static void say_range(uint64_t behind, uint64_t last, const char *what, struct buf *report)
{
    if (last == behind + 1) {
        SAY("Slot %" PRIu64 " is %s.\n", last, what);
    } else if (last > behind) {
        SAY("Slots %" PRIu64 " to %" PRIu64 " are %s.\n", behind + 1, last, what);
    }
}

static void say_value(const struct value *value, struct buf *report)
{
    struct configuration next;
    struct command command;
    size_t cursor = 0;
    if (value->kind == VALUE_NOOP) {
        SAY("no-op: it opens a term, or fills a gap");
    } else if (value->kind == VALUE_CONFIG && configuration_decode(value->bytes, &next) == OK) {
        SAY("stop-sign: the log continues under %s, with %" PRIu64 " member%s", engine_of(&next),
            PLURAL(next.members.count));
    } else if (value->kind != VALUE_COMMANDS) {
        SAY("a value written by a newer version");
    }
    for (uint32_t i = 0; value->kind == VALUE_COMMANDS && i < COMMANDS_SHOWN &&
                         value_next(value, &cursor, &command);
         i++) {
        SAY("%s", i == 0 ? "" : "; ");
        words_command(report, command);
    }
    if (value->count > COMMANDS_SHOWN) {
        SAY("; and %u more", value->count - COMMANDS_SHOWN);
    }
}

static int say_entries(const struct node_data *d, uint64_t chosen, struct buf *report)
{
    const struct logstore_recovery *log = &d->recovery;
    const uint64_t applied = state_applied(d->machine);
    const uint64_t count = u64_min(log->last - log->trimmed.index, ENTRIES_SHOWN);
    say_range(0, log->trimmed.index, "gone from the log, because the state holds the outcome",
              report);
    say_range(log->trimmed.index, applied, "chosen, and applied to the state on disk", report);
    say_range(u64_max(applied, log->trimmed.index), chosen,
              "chosen, and not yet in the state on disk", report);
    say_range(chosen, log->last,
              "open, as far as this disk knows: a choice is recorded with a later write", report);
    SAY("%s", count > 0 ? "The log ends with:\n" : "");
    for (uint64_t index = log->last - count + 1; index <= log->last; index++) {
        struct entry_list list;
        int err = logstore_read(d->log, index, index, 1, &list);
        if (err != OK) {
            return err;
        }
        SAY("  %6" PRIu64 "  ", index);
        if (list.count == 0) {
            SAY("empty");
        } else {
            SAY("%-8s  ", index <= applied ? "applied" : index <= chosen ? "chosen" : "accepted");
            if (epoch_local(list.entries[0].epoch) != 0) { /* a stop-sign that has taken effect */
                say_epoch(d, list.entries[0].epoch, report);
                SAY("  ");
            }
            say_value(list.entries[0].value, report);
        }
        SAY("\n");
        entry_list_release(&list);
    }
    return OK;
}

/* ---- The state, and the files ---- */

static int say_state(const struct node_data *d, struct buf *report)
{
    const struct alarm *alarms;
    const uint64_t keys = state_keys(d->machine);
    int err = state_say_keys(report, d->machine, d->state, KEYS_SHOWN);
    if (keys > KEYS_SHOWN) {
        SAY("  and %" PRIu64 " more\n", keys - KEYS_SHOWN);
    }
    SAY("Each write created a revision. The state keeps those from %" PRId64 " on.\n",
        state_compact_revision(d->machine) < 1 ? 1 : state_compact_revision(d->machine));
    const uint32_t alarms_count = alarms_list(d->machine, &alarms);
    SAY("It has %" PRIu64 " lease%s and %" PRIu64 " alarm%s. Clients %s.\n",
        PLURAL(leases_count(d->machine)), PLURAL(alarms_count),
        auth_enabled(d->machine) ? "must log in" : "need not log in");
    return err;
}

static void say_files(const char *dir, struct buf *report)
{
    SAY("\nIts files:\n");
    for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
        const char *name = files[i].name;
        const bool dated = name[strlen(name) - 1] == '-';
        if (dated ? node_dir_count(dir, name) > 0 : node_dir_has(dir, name)) {
            SAY("  %s%-*s  %s\n", name, 7 - (int) u64_min(strlen(name), 7), dated ? "*" : "",
                files[i].purpose);
        }
    }
}

int offline_describe(const struct datadir *dir, bool all, struct buf *report)
{
    const struct node_data *d = &dir->data;
    const struct logstore_recovery *log = &d->recovery;
    const uint64_t applied = state_applied(d->machine);
    const uint64_t chosen =
        u64_max(u64_max(applied, log->trimmed.index), u64_min(log->hard.commit, log->last));
    struct configuration now;
    configuration_at(d, log->signs_count, &now);
    SAY("It is node %u of cluster '%s'", d->id, logstore_identity(d->log)->name);
    if (log->configuration.begun) {
        SAY(", which has %" PRIu64 " member%s and runs %s.\n", PLURAL(now.members.count),
            engine_of(&now));
    } else {
        SAY(", which is not bootstrapped.\n");
    }
    if (all && log->configuration.begun) {
        say_members(dir, &now, report);
        SAY("\n");
        say_word(d, &now, chosen, report);
    }
    if (log->last > log->trimmed.index) {
        SAY("%sThe log holds entries %" PRIu64 " to %" PRIu64 ".\n", all ? "\n" : "",
            log->trimmed.index + 1, log->last);
    } else {
        SAY("%sThe log holds no entries.\n", all ? "\n" : "");
    }
    int err = all ? say_entries(d, chosen, report) : OK;
    SAY("%sThe state is at entry %" PRIu64 " and revision %" PRId64 ", with %" PRIu64 " key%s.\n",
        all ? "\n" : "", applied, state_revision(d->machine), PLURAL(state_keys(d->machine)));
    if (applied < log->trimmed.index) {
        SAY("The node must fetch the state from a peer before it can serve; " REMEDY_NO_STATE "\n");
    }
    if (all && err == OK) {
        err = say_state(d, report);
        SAY("\nThe log is stored on %s, and the state on %s.\n",
            store_kind_at(node_dir_path(dir->path, "log").text, dir->options->log_store),
            dir->options->state_store);
        say_files(dir->path, report);
    }
    return err;
}
