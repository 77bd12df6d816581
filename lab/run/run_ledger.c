/*
 * run_ledger.c - what each revision has done to each key, as far as anybody has said.
 *
 * The ledger has a cell for each revision and key. Witnesses narrow it down: the chosen log,
 * acknowledged writes, and watchers, by their events and by their silence. K5 holds if they never
 * contradict each other. The log speaks first and leaves nothing open, but only the simulator
 * shows it.
 *
 * Cells are numbered by revision, and within one in the order in which the clients' requests
 * change keys. So a watcher gets its events in the order of their cells.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "lab/run/run_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

struct ledger_cell {
    uint32_t record;  /* hash of what a put has left; 0: not said */
    uint8_t excluded; /* enum deed */
};

void run_ledger_begin(struct run *r)
{
    struct ledger *l = &r->ledger;
    l->revision = 1;
    if (!scenario_coordinates(r->scenario)) {
        return; /* nobody consults the ledger, and it has no room for a large key space */
    }
    for (uint8_t space = 0; space < KEY_SPACES; space++) {
        l->first[space] = l->width;
        for (uint32_t i = 0; i < run_keys_of(r, space); i++) {
            ASSERT(l->width < LEDGER_KEYS_MAX);
            struct ledger_key *k = &l->keys[l->width++];
            k->key = (struct run_key){space, i};
            k->name = run_key_text(k->text, k->key);
        }
    }
}

uint64_t run_ledger_row(const struct run *r, int64_t revision)
{
    return (uint64_t) revision * r->ledger.width;
}

bool run_ledger_has(struct run *r, int64_t revision, const char *who)
{
    /* A call makes one revision at most; a grant makes it when the lease ends. */
    int64_t last =
        r->world->shows_log ? r->ledger.revision : (int64_t) r->result->counts[COUNT_CALLS] + 1;
    if (revision < 1 || revision > last) {
        run_fail(r, "K5", "%s shows revision %" PRId64 ", which does not exist", who, revision);
    }
    return !run_over(r);
}

uint64_t run_ledger_find(struct run *r, const Api__KeyValue *kv, const char *who)
{
    for (uint32_t i = 0; i < r->ledger.width && kv != NULL; i++) {
        if (bytes_equal(r->ledger.keys[i].name, PB_BYTES(kv->key))) {
            bool exists = run_ledger_has(r, kv->mod_revision, who);
            return exists ? run_ledger_row(r, kv->mod_revision) + i : 0;
        }
    }
    run_fail(r, "K5", "%s shows a key that nobody wrote", who);
    return 0;
}

uint8_t run_ledger_deeds(const struct run *r, uint64_t cell)
{
    return cell < r->ledger.cells_count ? DEED_ANY ^ r->ledger.cells[cell].excluded : DEED_ANY;
}

static void contradict(struct run *r, uint64_t cell, const char *said, const char *who)
{
    run_fail(r, "K5", "%s shows %s of key %s at revision %" PRIu64 ", unlike %s", who, said,
             r->ledger.keys[cell % r->ledger.width].text, cell / r->ledger.width,
             r->world->shows_log ? "the log" : "a writer or a watcher before");
}

void run_ledger_say(struct run *r, uint64_t cell, uint8_t deeds, const char *who)
{
    struct ledger *l = &r->ledger;
    if (cell >= l->cells_count) {
        uint64_t count = 2 * cell + 1;
        l->cells = xrealloc(l->cells, count * sizeof *l->cells);
        memset(l->cells + l->cells_count, 0, (count - l->cells_count) * sizeof *l->cells);
        l->cells_count = count;
    }
    l->cells[cell].excluded |= DEED_ANY ^ deeds;
    if (l->cells[cell].excluded == DEED_ANY) {
        const char *change = deeds == DEED_PUT ? "a put" : "a delete";
        contradict(r, cell, (deeds & DEED_NOTHING) != 0 ? "no change" : change, who);
    } else if (deeds == DEED_DELETE && l->keys[cell % l->width].key.space == KEY_LEASED) {
        run_holder_misses(r, l->keys[cell % l->width].key, (int64_t) (cell / l->width));
    }
}

void run_ledger_put(struct run *r, uint64_t cell, const Api__KeyValue *kv, const char *who)
{
    uint64_t hash = hash64_bytes((uint64_t) kv->lease, PB_BYTES(kv->value));
    hash = hash64_mix(hash64_mix(hash, (uint64_t) kv->create_revision), (uint64_t) kv->version);
    uint32_t record = (uint32_t) hash | 1;
    run_ledger_say(r, cell, DEED_PUT, who);
    if (r->ledger.cells[cell].record == 0) {
        r->ledger.cells[cell].record = record;
        run_saw(r, r->ledger.keys[cell % r->ledger.width].key, kv->mod_revision,
                PB_BYTES(kv->value));
    } else if (r->ledger.cells[cell].record != record) {
        contradict(r, cell, "another record", who);
    }
}

void run_ledger_wrote(struct run *r, struct run_key key, int64_t revision, enum deed deed)
{
    if (scenario_coordinates(r->scenario) && run_ledger_has(r, revision, "an answer")) {
        uint64_t cell = run_ledger_row(r, revision) + r->ledger.first[key.space] + key.number;
        run_ledger_say(r, cell, (uint8_t) deed, "an answer");
    }
}

void run_log_revision(struct run *r, uint64_t index, const Api__RangeResponse *all)
{
    struct ledger *l = &r->ledger;
    const Api__KeyValue *kvs[LEDGER_KEYS_MAX] = {NULL};
    l->revision++;
    if (r->scenario->users > 0) {
        rights_keys(&r->rights, index, l->revision, all);
    }
    for (size_t i = 0; i < all->n_kvs; i++) {
        kvs[run_ledger_find(r, all->kvs[i], "the log") % l->width] = all->kvs[i];
    }
    for (uint32_t i = 0; i < l->width; i++) {
        uint64_t cell = run_ledger_row(r, l->revision) + i;
        if (kvs[i] != NULL && kvs[i]->mod_revision == l->revision) {
            run_ledger_put(r, cell, kvs[i], "the log");
        } else {
            bool deleted = kvs[i] == NULL && l->keys[i].there;
            run_ledger_say(r, cell, deleted ? DEED_DELETE : DEED_NOTHING, "the log");
        }
        l->keys[i].there = kvs[i] != NULL;
    }
}

void run_log_compacted(struct run *r, int64_t revision)
{
    if (revision > r->ledger.compacted) {
        r->ledger.compacted = revision;
    }
}
