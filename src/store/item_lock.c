#include "store/item_lock.h"
#include "store/evict/pool_count.h"
#include "store/sizing/sizing_note.h"
#include "types/tracepoints.h"

#define AGE_SAMPLE 16

bool
item_lock_try(struct store *s, struct item *it, struct item_lock *g)
{
    uint32_t meta = item_meta(it);

    if (meta_kind(meta) != ITEM_LINKED || meta_value_at(meta) > slab_room(&s->slab, it)) {
        return false;
    }
    g->hash = store_hash_key_of(it, meta);
    g->bucket = hashtable_trylock(&s->table, g->hash);
    if (g->bucket == NULL) {
        return false;
    }
    g->it = it;
    g->slot = hashtable_slot_of(&s->table, g->bucket, slab_handle(&s->slab, it));
    g->meta = item_meta(it);
    if (g->slot == NULL) {
        bucket_unlock(g->bucket);
        return false;
    }
    return true;
}

struct item *
item_lock_owner(const struct slab *s, const struct item *piece)
{
    uint64_t handle = slab_room(s, piece) >= PIECE_HEADER ? item_load_word(piece, 16) : UINT64_MAX;
    uint64_t page = handle >> (s->page_shift - 3);

    /* Only pages that were in a class once are readable. */
    if (page >= s->page_max ||
        atomic_load_explicit(&s->pages[page].class_id, memory_order_relaxed) == 0) {
        return NULL;
    }
    struct item *owner = slab_item(s, handle);
    return slab_room(s, owner) >= meta_key_at(ITEM_IS_BIG | ITEM_HAS_EXT) ? owner : NULL;
}

struct item *
item_lock_item(const struct slab *s, struct item *chunk)
{
    uint32_t meta = item_meta(chunk);

    if (meta_kind(meta) == ITEM_LINKED) {
        return slab_shown_class(s, chunk, meta) == slab_class_of(s, chunk) ? chunk : NULL;
    }
    if (meta_kind(meta) != ITEM_PIECE || !s->table.classic) {
        return NULL;
    }
    struct item *owner = item_lock_owner(s, chunk);
    bool first = owner != NULL && item_kind(owner) == ITEM_LINKED &&
                 item_first_piece(owner, item_meta(owner)) == slab_handle(s, chunk);
    return first ? owner : NULL;
}

void
item_unlock(struct item_lock *g)
{
    bucket_unlock(g->bucket);
}

bool
item_lock_is_pinned(const struct item_lock *g)
{
    return (g->meta & ITEM_IS_BIG) &&
           atomic_load_explicit(&item_big(g->it)->refs, memory_order_acquire) > 1;
}

static enum key_fate_kind
eviction_cause(const struct store_ctx *c, const struct item_lock *g, enum removal why)
{
    if (why == REMOVE_EVICT) {
        return KEY_FATE_MEMORY_FULL;
    }
    return stub_is_unreadable(c->store, g->it) ? KEY_FATE_UNREADABLE : KEY_FATE_FLASH_FULL;
}

/* Counts the removal of an item. */
static void
victim_count(struct store_ctx *c, struct slab_class *k, const struct item_lock *g, enum removal why)
{
    uint32_t seen = item_age_seen(&c->store->age, g->it, g->meta);
    bool fetched = seen_is_fetched(seen);

    if (why <= REMOVE_EVICT) {
        uint32_t idle = item_age_idle_seconds(seen, c->sec);

        /* All threads read that cache line, so only a sample of their victims write it. */
        if (atomic_load_explicit(&k->victim_age, memory_order_relaxed) != idle &&
            (c->sweeps[k->id].left == 0 || c->sweeps[k->id].evicted % AGE_SAMPLE == 0)) {
            atomic_store_explicit(&k->victim_age, idle, memory_order_relaxed);
        }
        if (c->store->ghosts.count > 0) {
            evict_ghosts_add(&c->store->ghosts, g->hash, seen);
        }
        tally_add(&c->sweeps[k->id].evicted, 1);
        tally_add(&c->sweeps[k->id].evicted_nonzero, item_ext(g->it, g->meta).expires != 0);
        tally_add(&c->sweeps[k->id].evicted_unfetched, !fetched);
        tally_add(&c->sweeps[k->id].evicted_active, (seen & SEEN_FREQ_MASK) != 0);
        if (!meta_is_deletion(g->meta)) {
            standing_note_eviction(c, k, seen, g);
        }
        if (g->meta & ITEM_TOMBSTONE) {
            explain_note_dead(c, g->hash, g->it, STORE_MISS);
            return; /* no visible item was lost */
        }
        removal_causes_add(&c->store->causes, g->hash, eviction_cause(c, g, why), c->sec);
        metric_add(c->metrics, M_EVICTIONS, 1);
        PROBE(eviction, k->chunk, idle);
        metric_add(c->metrics, M_EVICTED_UNFETCHED, !fetched);
        metric_add(c->metrics, M_EVICTED_ACTIVE, (seen & SEEN_FREQ_MASK) != 0);
        if (sampler_is_due(&c->evictions)) {
            census_note_eviction(c, g->it);
        }
        if (event_is_watched(c->store, STORE_EVENT_EVICTED)) {
            event_evicted(c, g, slab_shown_class(&c->store->slab, g->it, g->meta));
        }
        return;
    }
    bool crawler = why == REMOVE_DEAD_CRAWLER;
    enum store_found found = store_liveness(c->store, c->sec, g->it);

    explain_note_dead(c, g->hash, g->it, found);
    tally_add(&c->sweeps[k->id].reclaimed, 1);
    tally_add(&c->sweeps[k->id].crawler_reclaimed, crawler);
    metric_add(c->metrics, M_RECLAIMED, 1);
    metric_add(c->metrics, crawler ? M_CRAWLER_RECLAIMED : M_WRITER_RECLAIMED, 1);
    if (!fetched && found == STORE_EXPIRED) {
        tally_add(&c->sweeps[k->id].expired_unfetched, 1);
        metric_add(c->metrics, M_EXPIRED_UNFETCHED, 1);
    }
}

struct item *
item_lock_remove(struct store_ctx *c, struct slab_class *k, struct item_lock *g, enum removal why)
{
    victim_count(c, k, g, why);
    tombstone_gc_note_item(c, g->it);
    if (why <= REMOVE_EVICT) {
        evicted_log_note(c, g->it);
    } else {
        sizing_note_absent(c, g->hash, false);
    }
    evict_unlink(c, g->it, g->bucket, g->slot);
    if (pool_count_is_on(c->store) && why <= REMOVE_EVICT && !(g->meta & ITEM_TOMBSTONE)) {
        pool_count_eviction(c);
    }
    item_unlock(g);
    return g->it;
}

void
item_lock_evict(struct store_ctx *c, struct slab_class *k, struct item_lock *g, enum removal why)
{
    item_release(c, item_lock_remove(c, k, g, why));
}
