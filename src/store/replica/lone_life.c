/*
 * lone_life.c - keeps what a node did on its own from removing the keys of a cluster that it joins.
 *
 * Flushes and removals outrank all older records, wherever those were written. So a sweep removes
 * what is dead, and the store then forgets why. Tested in t/unit/store/replica/lone_life.c.
 */
#include "store/store_impl.h"

void
store_end_lone_life(struct store *s, bool was_member, usec_t now)
{
    bool has_past = s->slab.with_pages != 0 || s->flush_version != 0 || s->prefixes.changes != 0;

    for (unsigned part = 0; part < STORE_PARTS && !has_past; part++) {
        has_past = store_newest_removal(s, part) != 0;
    }
    if (has_past) { /* the margin covers the workers that do not have the new ring yet */
        unsigned yields = STORE_LONE_YIELDS | STORE_LONE_MIXED;

        s->lone_until = was_member ? 0 : store_version_at(s, now + USEC_PER_SEC);
        s->lone = STORE_LONE_FORGETS | STORE_LONE_LOGGED | (was_member ? 0 : yields);
    }
}

bool
store_distrust_lone_life(struct store *s)
{
    bool has_values = store_is_lone(s, STORE_LONE_FORGETS) && store_is_lone(s, STORE_LONE_YIELDS);

    if (has_values) {
        s->lone |= STORE_LONE_DROPS;
    }
    return has_values;
}

/* A delayed flush is about to be forgotten, so it takes effect early. */
static void
record_sweep(void *arg, const struct store_record *r)
{
    struct store_ctx *c = arg;
    bool must_go = r->tombstone || store_is_lone(c->store, STORE_LONE_DROPS);

    if ((must_go && r->version <= c->store->lone_until) || store_flush_due(c) != INT64_MAX) {
        (void)store_drop_foreign(c, r->key, store_hash(r->key), r->version);
    }
}

void
store_note_lone_marked(struct store *s)
{
    unsigned next = STORE_LONE_YIELDS | STORE_LONE_LOGGED, stage = next | STORE_LONE_MIXED;

    (void)atomic_compare_exchange_strong(&s->lone, &stage, next);
}

bool
store_step_lone_life(struct store_ctx *c, bool are_marked, unsigned budget)
{
    const unsigned kinds = STORE_ANY | STORE_NO_VALUES | STORE_REMOVES_DEAD;
    struct store *s = c->store;

    if (are_marked) {
        store_note_lone_marked(s);
    }
    if (are_marked && s->lone == (STORE_LONE_YIELDS | STORE_LONE_LOGGED) && !store_unverified(s)) {
        s->lone_until = 0;
        s->lone &= ~(unsigned)STORE_LONE_YIELDS;
    } else if (!are_marked && (s->lone & STORE_LONE_FORGETS) &&
               store_scan_kinds(c, &s->lone_cursor, budget, kinds, record_sweep, c)) {
        spin_lock(&s->flush_lock);
        s->flush_at = 0;
        s->flush_version = 0;
        s->floor = 0;
        s->lone_cursor = 0;
        prefix_rules_clear_locked(s);
        stub_save_flush_locked(s);
        spin_unlock(&s->flush_lock);
        if (s->lone & STORE_LONE_YIELDS) {
            removals_clear(&s->removals);
        }
        if ((s->lone & STORE_LONE_YIELDS) && s->regions.table != NULL) {
            removals_clear(s->regions.table);
        }
        s->lone &= ~(unsigned)(STORE_LONE_FORGETS | STORE_LONE_DROPS);
    }
    return !are_marked && (s->lone & STORE_LONE_FORGETS);
}

bool
store_is_lone(struct store *s, unsigned stages)
{
    unsigned stage = STORE_LONE_LOGGED;

    if (stages != STORE_LONE_LOGGED) {
        return (s->lone & stages) != 0;
    }
    return atomic_compare_exchange_strong(&s->lone, &stage, 0) || stage != 0;
}
