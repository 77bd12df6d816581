/*
 * run_ledger.c - enters what the store and its chosen log show into the ledger (check/ledger.h).
 *
 * The log speaks first and leaves nothing open, but only the simulator shows it. Keys are numbered
 * in the order in which the clients' requests change them, so a watcher gets the events of one
 * revision in the order of their keys.
 */
#include "lab/run/core/run_ledger.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

static void on_violation(void *ctx, const struct violation *v)
{
    run_violate(ctx, v);
}

void run_ledger_begin(struct run *r)
{
    static const enum ledger_key_kind kinds[KEY_SPACES] = {
        [KEY_LEASED] = LEDGER_LEASED, [KEY_USER] = LEDGER_UNTRACKED};
    struct run_ledger *l = r->ledger;
    l->revision = 1;
    rights_init(&l->rights);
    if (!scenario_coordinates(r->scenario)) {
        return; /* nobody consults the ledger, and it has no room for a large key space */
    }
    l->checker = ledger_new(r->world->unmanaged ? r->world->origin : 1, r, on_violation);
    for (uint8_t space = 0; space < KEY_SPACES; space++) {
        l->first[space] = l->width;
        for (uint32_t i = 0; i < run_keys_of(r, space); i++) {
            ASSERT(l->width < LEDGER_KEYS_MAX);
            struct ledger_key *k = &l->keys[l->width++];
            k->key = (struct run_key){space, i};
            k->name = run_key_text(k->text, k->key);
            ledger_add_key(l->checker, k->text, kinds[space]);
        }
    }
}

uint32_t run_ledger_key(const struct run *r, struct run_key key)
{
    return r->ledger->first[key.space] + key.number;
}

bool run_ledger_has(struct run *r, int64_t revision, struct witness who)
{
    /* A call makes one revision at most; a grant makes it when the lease ends. */
    int64_t last = r->world->unmanaged   ? LEDGER_REVISION_MAX
                   : r->world->shows_log ? r->ledger->revision
                                         : (int64_t) r->result->counts[COUNT_CALLS] + 1;
    if (revision < 1 || revision > last) {
        run_violate(r, VIOLATION("K5", "A node shows a revision that does not exist",
                                 observed(who, "there is a revision %" PRId64, revision),
                                 observed((struct witness) {0},
                                          "Only revisions 1 to %" PRId64 " were possible", last)));
    }
    return !r->result->red;
}

struct ledger_cell run_ledger_find(struct run *r, const Api__KeyValue *kv, struct witness who)
{
    struct bytes prefix = bytes_str(r->world->prefix == NULL ? "" : r->world->prefix);
    if (kv != NULL && kv->key.len > prefix.size &&
        bytes_equal(bytes_of(kv->key.data, prefix.size), prefix)) {
        struct bytes name = bytes_of(kv->key.data + prefix.size, kv->key.len - prefix.size);
        for (uint32_t i = 0; i < r->ledger->width; i++) {
            if (bytes_equal(r->ledger->keys[i].name, name)) {
                bool exists = run_ledger_has(r, kv->mod_revision, who);
                return (struct ledger_cell){exists ? kv->mod_revision : 0, i};
            }
        }
    }
    struct bytes key = kv == NULL || kv->key.len == 0 ? bytes_str("") : PB_BYTES(kv->key);
    run_violate(r, VIOLATION("K5", VIOLATION_INVENTED,
                             observed(who, "there is a key \"%.*s\"", (int) key.size,
                                      (const char *) key.data),
                             observed((struct witness) {0}, "No client sent that key")));
    return (struct ledger_cell){0};
}

/* What the store shows. */

void run_ledger_show(struct run *r, struct ledger_cell at, const Api__KeyValue *kv,
                     struct witness who)
{
    if (kv == NULL) {
        (void) ledger_show(r->ledger->checker, at, NULL, who);
        return;
    }
    const struct ledger_record record = {.put = run_value_put(PB_BYTES(kv->value)),
                                         .value_hash = hash64_bytes(0, PB_BYTES(kv->value)),
                                         .mod = kv->mod_revision,
                                         .create = kv->create_revision,
                                         .version = kv->version,
                                         .lease = kv->lease};
    if (ledger_show(r->ledger->checker, at, &record, who)) {
        (void) run_saw(r, r->ledger->keys[at.key].key, kv->mod_revision, PB_BYTES(kv->value), who);
    }
}

void run_ledger_show_delete(struct run *r, struct ledger_cell at, struct witness who)
{
    ledger_show_delete(r->ledger->checker, at, who);
    const struct run_ledger *l = r->ledger;
    if (l->keys[at.key].key.space == KEY_LEASED && l->on_leased_delete != NULL) {
        l->on_leased_delete(l->ctx, l->keys[at.key].key, at.revision, who);
    }
}

/* The chosen log. */

void run_log_revision(struct run *r, uint64_t index, const Api__RangeResponse *all)
{
    const struct witness who = run_witness(WITNESS_LOG, r, 0);
    struct run_ledger *l = r->ledger;
    const Api__KeyValue *kvs[LEDGER_KEYS_MAX] = {NULL};
    l->revision++;
    if (r->scenario->users > 0) {
        rights_keys(&r->ledger->rights, index, l->revision, all);
    }
    for (size_t i = 0; i < all->n_kvs; i++) {
        kvs[run_ledger_find(r, all->kvs[i], who).key] = all->kvs[i];
    }
    for (uint32_t i = 0; i < l->width; i++) {
        const struct ledger_cell at = {l->revision, i};
        if (kvs[i] != NULL && kvs[i]->mod_revision == l->revision) {
            run_ledger_show(r, at, kvs[i], who);
        } else if (kvs[i] == NULL && l->keys[i].there) {
            run_ledger_show_delete(r, at, who);
        } else {
            ledger_exclude(l->checker, DEED_PUT | DEED_DELETE, at, at.revision + 1, who);
        }
        l->keys[i].there = kvs[i] != NULL;
    }
}

void run_log_compacted(struct run *r, int64_t revision)
{
    if (revision > r->ledger->compacted) {
        r->ledger->compacted = revision;
    }
}
