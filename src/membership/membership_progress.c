/*
 * membership_progress.c - collects the progress of the node's threads with views and resync.
 */
#include "membership/membership.h"
#include "node/core/worker.h"
#include "store/store_replication.h"

#define FETCHED_STEP (100 * USEC_PER_MSEC) /* each change is reported to membership */

/* Generous estimates for saving and loading. */
#define KEY_USEC       2u
#define BYTES_PER_USEC 256u
#define THREADS_TO_TWO 8u /* that surely halve the time for keys */

static usec_t
restart_time(const struct node *n)
{
    const struct settings *s = n->settings;

    if (!n->facts.in_file && !settings_has_flash(s) && s->disk.data_dir[0] == '\0') {
        return 0;
    }
    return (usec_t)(store_key_count(n->store) * KEY_USEC / (1 + n->worker_count / THREADS_TO_TWO) +
                    store_page_bytes(n->store) / BYTES_PER_USEC);
}

void
membership_progress_get(const struct node *n, struct membership_progress *ret)
{
    usec_t fetched_at = atomic_load_explicit(&n->fetched_at, memory_order_relaxed);
    usec_t moved_at = atomic_load_explicit(&n->moved_at, memory_order_relaxed);

    *ret = (struct membership_progress){
        .adopted = atomic_load_explicit(&n->maintenance_seen, memory_order_acquire),
        .swept = atomic_load_explicit(&n->swept, memory_order_acquire),
        .seen = workers_oldest_view(n),
        .copied = UINT64_MAX,
        .gap = atomic_load_explicit(&n->gap, memory_order_acquire),
        .unverified = store_unverified(n->store) > 0,
        .all_hidden = atomic_load_explicit(&n->all_hidden, memory_order_relaxed),
        .was_full = store_has_been_full(n->store),
        .taken_over = atomic_load_explicit(&n->taken_over, memory_order_relaxed),
        .fetched_at = (uint64_t)(fetched_at - fetched_at % FETCHED_STEP),
        .moved_at = (uint64_t)(moved_at - moved_at % USEC_PER_SEC),
        .parted = atomic_load_explicit(&n->parted, memory_order_acquire),
        .holds_stop = atomic_load(&n->holds_stop),
        .restart = cluster_restart_bits(restart_time(n)),
        .slow = (uint64_t)atomic_load(&n->slow.verdict),
        .device = (uint64_t)atomic_load(&n->slow.device),
        .asked = atomic_load(&n->config.changes),
        .uses_quorum = write_level_uses_quorum(n->settings),
        .votes_saved = atomic_load_explicit(&n->votes_saved, memory_order_acquire),
    };
    for (unsigned i = 0; i < n->worker_count; i++) {
        uint64_t adopted = atomic_load_explicit(&n->workers[i]->applied_view, memory_order_acquire);
        uint64_t copied = atomic_load_explicit(&n->workers[i]->copied, memory_order_acquire);

        ret->adopted = adopted < ret->adopted || i == 0 ? adopted : ret->adopted;
        ret->unacked += atomic_load_explicit(&n->workers[i]->unacked, memory_order_relaxed);
        ret->copied = copied < ret->copied ? copied : ret->copied;
    }
    ret->dropped_at = atomic_load_explicit(&n->dropped_at, memory_order_acquire); /* as of those */
}
