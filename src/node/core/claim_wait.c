#include "node/core/claim_wait.h"

static void
due_lower(struct claim_waits *all, usec_t at)
{
    all->due = at < all->due ? at : all->due;
}

/* The worker is armed before the claim is marked, so the claim's end finds it armed. */
struct claim_wait *
claim_wait_new(struct client *d, claim_cell *cell, uint64_t claim, size_t bytes)
{
    struct worker *w = d->worker;
    struct claim_waits *all = &w->claims;
    struct deferred_target no_slot = { .is_peer = true };
    struct claim_wait *wait =
        claim_wait_has_room(w) ? deferred_new(d, DEFERRED_CLAIM, &no_slot, bytes) : NULL;

    if (wait == NULL) {
        return NULL;
    }
    *wait = (struct claim_wait){
        .deferred = wait->deferred, .cell = cell, .claim = claim, .until = claim_deadline(claim)
    };
    *(all->first != NULL ? &all->last->next : &all->first) = wait;
    all->last = wait;
    all->count++;
    bool was_armed = atomic_exchange(&all->is_armed, true);

    due_lower(all, claim_await(cell, claim) && was_armed ? wait->until : w->now);
    return wait;
}

void
claim_wait_cut(struct claim_wait *wait, usec_t until)
{
    wait->until = until < wait->until ? until : wait->until;
    due_lower(&wait->deferred.client->worker->claims, until);
}

void
claim_wait_unblock(struct claim_wait *wait)
{
    blocked_end(wait->deferred.client);
    blocked_wake(wait->deferred.client);
}

void
claim_wait_wake(struct worker *w)
{
    for (unsigned i = 0; i < w->node->worker_count; i++) {
        struct worker *other = w->node->workers[i];

        if (atomic_load(&other->claims.is_armed) &&
            atomic_exchange(&other->claims.is_armed, false) && other != w) {
            w->wakes |= UINT64_C(1) << i;
        }
    }
}

void
claim_wait_poll(struct worker *w)
{
    struct claim_waits *all = &w->claims;

    atomic_store(&all->is_armed, true);
    all->due = INT64_MAX;
    for (struct claim_wait **at = &all->first, *wait; (wait = *at) != NULL;) {
        bool has_client = wait->deferred.client != NULL;

        if (has_client && w->now < wait->until && claim_is_awaited(wait->cell, wait->claim)) {
            due_lower(all, wait->until);
            all->last = wait;
            at = &wait->next;
            continue;
        }
        *at = wait->next;
        all->count--;
        if (has_client) {
            wait->on_end(wait);
        }
        deferred_free(w, &wait->deferred);
    }
}
