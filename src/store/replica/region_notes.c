#include "store/replica/region_notes.h"
#include "base/num.h"
#include "store/store_impl.h"
#include "store/store_raise.h"

#include <stdlib.h>

#define SCALE_SHIFT 72u                 /* from the scales 24 to 55, to those that are not in use */
#define MEMORY_MAX  (UINT64_C(7) << 30) /* has the scale 55 */
#define SAVED_HASH                                                                                 \
    UINT64_C(0x52474e534f525444)               /* ends the table; its version is unsorted_until    \
                                                */
#define FACT_HASH UINT64_C(0x52474e4641435400) /* plus enum store_region_fact */

/* Without memory for it, the first table decides. */
static void
table_make(struct store *s)
{
    bool is_needed = s->regions.table == NULL && s->removals.count != 0;
    struct removals *made = is_needed ? calloc(1, sizeof *made) : NULL;
    struct removals *none = NULL;

    if (made != NULL && !(removals_init(made, num_min_u64(s->config.memory_limit, MEMORY_MAX)) &&
                          atomic_compare_exchange_strong(&s->regions.table, &none, made))) {
        removals_fini(made);
        free(made);
    }
}

void
region_notes_fini(struct region_notes *r)
{
    if (r->table != NULL) {
        removals_fini(r->table);
        free(r->table);
    }
}

/* -- which keys belong here -------------------------------------------------------------------- */

static bool
pools_have_writes(const struct pools *p, bool at_one)
{
    for (unsigned id = 0; p != NULL && id < p->id_count; id++) {
        if (p->pool[id].regions == POOL_REGIONS_WRITES && (!at_one || pools_is_at_one(p, id))) {
            return true;
        }
    }
    return false;
}

void
region_notes_set_pools(struct store *s, const struct pools *p)
{
    struct region_notes *r = &s->regions;
    const struct pools *last = r->pools[0];

    if (!pools_have_writes(p, false)) {
        return;
    }
    table_make(s);
    if (r->table != NULL) {
        r->pools[1] =
            last != NULL && last->regions_digest != p->regions_digest ? last : r->pools[1];
        r->pools[0] = p;
    }
}

/* The digest in the note of a key above level one that does not belong here. */
static uint32_t
local_digest(const struct pools *p)
{
    return (uint32_t)(p->regions_digest & POOLS_DIGEST_MAX);
}

void
region_notes_sort(const struct store *s, struct slice key, struct removal_note *note)
{
    const struct pools *p = atomic_load_explicit(&s->regions.pools[0], memory_order_acquire);

    note->is_local = true;
    if (__builtin_expect(p == NULL, 1)) {
        return;
    }
    const struct pools *earlier = s->regions.pools[1];

    note->is_local = p->pool[pools_id_of(p, key)].regions != POOL_REGIONS_WRITES &&
                     (earlier == NULL ||
                      earlier->pool[pools_id_of(earlier, key)].regions != POOL_REGIONS_WRITES);
    note->digest = note->is_local && note->digest == 0 ? local_digest(p) : note->digest;
}

/* Of a decoded note, only the digest tells that. */
static bool
note_is_local(const struct region_notes *r, const struct removal_note *note)
{
    const struct pools *p = r->pools[0];

    return note->is_local || note->digest == local_digest(p) ||
           (note->digest != 0 && note->digest == p->digest && !pools_have_writes(p, true) &&
            !pools_have_writes(r->pools[1], true));
}

/* -- notes ------------------------------------------------------------------------------------- */

void
region_notes_add(struct store *s, const struct removal_note *note, uint64_t now)
{
    struct removals *table = note->is_local ? NULL : s->regions.table;

    if (table != NULL) {
        table->horizon = s->removals.horizon;
        removals_add(table, note, now);
    }
}

static bool
key_take(struct store *s, const struct removal_note *note, bool is_resumed, uint64_t now)
{
    struct region_notes *r = &s->regions;

    if (note->hash == SAVED_HASH) {
        store_raise(&r->unsorted_until, note->version);
        r->was_saved = r->was_saved || is_resumed;
        return true;
    }
    if (note->hash - FACT_HASH < STORE_REGION_FACTS) {
        store_raise(&r->fact[note->hash - FACT_HASH], is_resumed ? note->version : 0);
        return true;
    }
    if (r->pools[0] == NULL) {
        store_raise(&r->unsorted_until, note->version);
    } else if (!note_is_local(r, note)) {
        region_notes_add(s, note, now);
    }
    return false;
}

bool
region_notes_take(struct store *s, const struct removal_note *note, bool is_resumed, uint64_t now)
{
    struct removal_note word = *note;

    if (note->kind != REMOVAL_NOTE_WORD && note->kind != REMOVAL_NOTE_OLD_WORD) {
        return note->kind == REMOVAL_NOTE_KEY && key_take(s, note, is_resumed, now);
    }
    if (note->scale <= REMOVALS_SCALE_MAX) {
        store_raise(&s->regions.resumed_until, is_resumed ? note->version : 0);
        return false;
    }
    word.scale = (uint8_t)(word.scale - SCALE_SHIFT);
    table_make(s); /* the pools may not be known yet */
    region_notes_add(s, &word, now);
    return true;
}

static uint64_t
unsorted_until(const struct region_notes *r)
{
    return num_max_u64(r->unsorted_until, r->was_saved ? 0 : r->resumed_until);
}

static void
numbers_read(const struct region_notes *r, struct store_removals *ret)
{
    for (unsigned i = 0; i < STORE_REGION_FACTS; i++) {
        ret->note[ret->count] = (struct removal_note){ .kind = REMOVAL_NOTE_KEY,
                                                       .hash = FACT_HASH + i,
                                                       .version = r->fact[i] };
        ret->count += ret->note[ret->count].version != 0;
    }
    if (r->pools[0] != NULL) {
        ret->note[ret->count++] = (struct removal_note){ .kind = REMOVAL_NOTE_KEY,
                                                         .hash = SAVED_HASH,
                                                         .version = unsorted_until(r) | 1 };
    }
}

bool
region_notes_read(struct store *s, uint64_t *cursor, struct store_removals *ret)
{
    struct removals *table = s->regions.table;

    ret->count = 0;
    if (table != NULL && *cursor < table->count) {
        table->horizon = s->removals.horizon;
        (void)removals_read(table, cursor, ret);
        for (unsigned i = 0; i < ret->count; i++) {
            if (ret->note[i].kind != REMOVAL_NOTE_KEY) {
                ret->note[i].scale = (uint8_t)(table->scale + SCALE_SHIFT);
            }
        }
        return true;
    }
    if (*cursor != REGION_NOTES_END) {
        *cursor = REGION_NOTES_END;
        numbers_read(&s->regions, ret);
    }
    return ret->count > 0;
}

void
region_notes_narrow(struct store *s, const struct store_record *r, uint64_t hash,
                    struct removals_match *m)
{
    const struct pools *p = s->regions.pools[0];
    struct removals *table = s->regions.table;
    uint64_t unsorted = unsorted_until(&s->regions);

    if (p == NULL || p->pool[pools_id_of(p, r->key)].regions != POOL_REGIONS_WRITES) {
        return;
    }
    struct removals_match here = removals_find(table, r->key, hash);
    /* Only this table has the tombstones that a flush has taken. Otherwise both must doubt. */
    bool is_flushed = store_has_flushed(s, r->key, r->version);

    m->own = num_max_u64(is_flushed ? here.own : 0,
                         num_min_u64(m->own, num_max_u64(here.own, unsorted)));
    m->learned = num_max_u64(is_flushed ? here.learned : 0,
                             num_min_u64(m->learned, num_max_u64(here.learned, unsorted)));
    if (removal_note_outdates(&here.exact, m->exact.version, m->exact.touches)) {
        m->exact = here.exact;
    }
}

/* -- store_replication.h ----------------------------------------------------------------------- */

void
store_note_for_regions(struct store_ctx *c, const struct store_record *tombstone)
{
    struct removal_note note = store_record_note(c->store, store_hash(tombstone->key), tombstone);

    region_notes_add(c->store, &note, c->wall);
}

/* A record from before as_of has been here, so the key is lost in this region in any case. */
bool
store_removals_are_crowded(struct store *s, const struct store_record *r)
{
    struct removals *table = s->regions.table;
    uint64_t hash = store_hash(r->key);

    return table != NULL && r->version > r->as_of &&
           removals_find(table, r->key, hash).exact.version < r->version &&
           removals_are_crowded(table, hash, r->version);
}

void
store_note_unsorted(struct store *s, uint64_t version)
{
    store_raise(&s->regions.unsorted_until, version);
}

uint64_t
store_region_fact(const struct store *s, enum store_region_fact fact)
{
    return s->regions.fact[fact];
}

struct removal_note
store_raise_region_fact(struct store *s, enum store_region_fact fact, uint64_t version)
{
    store_raise(&s->regions.fact[fact], version);
    return (struct removal_note){ .kind = REMOVAL_NOTE_KEY,
                                  .hash = FACT_HASH + fact,
                                  .version = s->regions.fact[fact] };
}
