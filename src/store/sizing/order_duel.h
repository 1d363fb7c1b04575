/*
 * order_duel.h - decides in which order a store evicts the items beyond its window (evict_rank.h).
 *
 * Two simulated caches of one size get the same accesses. One evicts by reads, size and age, the
 * other by age alone. The order with clearly fewer misses leads. After set dueling (Qureshi et al.,
 * ISCA 2007).
 *
 * Either order does its harm some time before the misses show it, so a tie needs a rule. It goes to
 * age, which is close to memcached. It does not while most writes are of keys that the simulation
 * has never seen: they may be a scan, which would flush the hot items.
 *
 * Private to store/. One thread. Tested in t/unit/store/sizing/order_duel.c.
 */
#pragma once
#include "store/evict/item_age.h"

#include <math.h>

#define ORDER_DUEL_TIE    0.005                     /* of the misses; twice that in a scan */
#define ORDER_DUEL_MEMORY (2.0 * ITEM_AGE_TURNOVER) /* epochs in which a miss fades to 1/e */
#define ORDER_DUEL_MOMENT 4.0                       /* the same for `novelty` */

/* Starts zeroed. */
struct order_duel {
    double worth_misses, age_misses;
    double novelty; /* new keys, minus the misses of known ones */
    uint32_t epoch; /* of the last decision */
    bool age_leads;
};

/* Counts a read of a known key, which stands for `weight` keys. */
static inline void
order_duel_read(struct order_duel *d, double weight, bool worth_has_it, bool age_has_it)
{
    d->worth_misses += worth_has_it ? 0 : weight;
    d->age_misses += age_has_it ? 0 : weight;
    d->novelty -= age_has_it ? 0 : weight;
}

static inline void
order_duel_new_key(struct order_duel *d, double weight)
{
    d->novelty += weight;
}

/* Decides again in each new epoch of one of the two caches. */
static inline void
order_duel_judge(struct order_duel *d, uint32_t epoch)
{
    double epochs = epoch - d->epoch, tie = ORDER_DUEL_TIE * (d->novelty < 0 ? 1 : -2);

    if (epochs > 0) {
        /* The 1 ends a lead once all misses have faded. */
        d->age_leads = d->age_misses + 1 < d->worth_misses * (1 + tie);
        d->worth_misses *= exp(-epochs / ORDER_DUEL_MEMORY);
        d->age_misses *= exp(-epochs / ORDER_DUEL_MEMORY);
        d->novelty *= exp(-epochs / ORDER_DUEL_MOMENT);
        d->epoch = epoch;
    }
}
