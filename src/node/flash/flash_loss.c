#include "node/flash/flash_loss.h"
#include "cluster/view.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/flash/flash.h"
#include "store/store_flash.h"

#define OVERDUE    (30 * USEC_PER_SEC)
#define LOSSES_GAP (2 * USEC_PER_SEC) /* without one; each report starts the comparisons anew */

/* What the store has for a read. */
struct stub_search {
    struct worker *worker;
    const struct flash_loss_read *read;
    bool is_found, has_copy;
};

/* Only voters let a node step down. */
bool
flash_loss_has_replicas(const struct view *v)
{
    return v != NULL && v->replicas > 1 && v->count > 1 && v->quorum.has_leases;
}

static bool
key_has_copy(const struct worker *w, struct slice key, uint64_t hash)
{
    const struct view *v = w->view;
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count = flash_loss_has_replicas(v) ? ring_owners(v->ring, key, hash, owner) : 0;

    for (unsigned i = 0; i < count; i++) {
        if (owner[i] != v->self && v->node[owner[i]].serving &&
            v->node[owner[i]].state < MEMBER_DEAD) {
            return true;
        }
    }
    return false;
}

bool
flash_loss_is_overdue(const struct flash *f, usec_t now)
{
    usec_t since = atomic_load(&f->unwell_since);

    return since != 0 && now - since >= OVERDUE;
}

static void
stub_shown(void *arg, const struct store_record *r)
{
    struct stub_search *s = arg;

    s->is_found = r->place == s->read->place;
    s->has_copy = key_has_copy(s->worker, r->key, s->read->hash);
}

enum flash_loss
flash_loss_decide(struct worker *w, const struct flash_loss_read *read)
{
    struct flash *f = w->node->flash;
    struct stub_search s = { .worker = w, .read = read };

    store_show(w->ctx, read->hash, STORE_VERIFIED | STORE_NO_VALUES, stub_shown, &s);
    bool is_offer = !s.is_found && read->is_for_peer, has_copy = s.is_found && s.has_copy;

    if (!s.is_found) {
        store_show(w->ctx, read->hash, STORE_ANY | STORE_NO_VALUES, stub_shown, &s);
        has_copy = s.has_copy && !is_offer;
    }
    if (!s.is_found) {
        return FLASH_LOSS_NONE;
    }
    if (has_copy && !read->is_late) {
        store_region_fail(w->node->store, live_map_region(f->map, read->place), true);
    }
    if (read->is_harmless || ((has_copy || read->is_late) && !flash_loss_is_overdue(f, w->now))) {
        return FLASH_LOSS_KEPT;
    }
    if (has_copy) {
        atomic_store(&f->given_up_at, w->now);
    }
    return store_stub_drop(w->ctx, read->hash, read->place) ? FLASH_LOSS_GONE : FLASH_LOSS_NONE;
}

bool
flash_loss_needs_offers(struct worker *w)
{
    usec_t at = atomic_load(&w->node->flash->given_up_at);

    return at != 0 && w->now - at >= LOSSES_GAP &&
           atomic_compare_exchange_strong(&w->node->flash->given_up_at, &at, 0);
}
