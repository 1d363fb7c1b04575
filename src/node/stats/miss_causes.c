#include "node/stats/miss_causes.h"
#include "node/stats/prefix_traffic.h"
#include "node/stats/stampedes.h"

#define EVERY_MAX       8u  /* misses for one question to the store, before any thinning */
#define COUNT_EVERY     4u  /* frequent answers for one that is counted, which costs more */
#define COLD_MISSES     1u  /* the first ones of a key */
#define HOT_MISSES      14u /* later ones of a key are not counted */
#define PRIOR_SAMPLES   8   /* with few hot keys, their misses are split like the first ones */
#define OLD_SAMPLES_MIN 3   /* with fewer, the cause of old misses is unknown */

#define HISTORY_MIN (3600 * USEC_PER_SEC) /* after it, few misses have a cause from before */

static enum prefix_cause
cause_of(enum key_fate_kind kind)
{
    switch (kind) {
    case KEY_FATE_NONE:
        return PREFIX_NEVER_STORED;
    case KEY_FATE_EXPIRED:
        return PREFIX_EXPIRED;
    case KEY_FATE_FLUSHED:
        return PREFIX_FLUSHED;
    case KEY_FATE_DELETED:
    case KEY_FATE_PREFIX_DELETED:
    case KEY_FATE_WRITE_FAILED:
        return PREFIX_DELETED;
    default:
        return key_fate_is_eviction(kind) ? PREFIX_EVICTED : PREFIX_UNKNOWN;
    }
}

void
miss_causes_sample_key(struct worker *w, const struct command *c)
{
    struct prefix_traffic *traffic = w->node->prefix_traffic;
    uint32_t every = prefix_traffic_thinning(traffic, true);
    uint64_t draw = c->hash >> 40; /* 24 bits; more thinning keeps a part of the same keys */

    if (draw * every >> 24 != 0) {
        return;
    }
    enum key_fate_kind kind = store_explain_old_miss(w->ctx, c->hash);

    if (kind == STORE_EXPLAIN_NO_ANSWER) {
        return;
    }
    enum prefix_cause cause = cause_of(kind);
    unsigned repeats = store_explain_count_repeat(w->ctx, c->hash, prefix_traffic_period(traffic));

    if (cause == PREFIX_UNKNOWN) {
        uint32_t least = COUNT_EVERY * prefix_traffic_thinning(traffic, false);

        every = every > least ? every : least;
    }
    if (repeats <= COLD_MISSES && draw * every >> 24 == 0) {
        prefix_traffic_count_miss(traffic, c->key, PREFIX_OLD_SAMPLES + (unsigned)cause, every,
                                  w->now);
    } else if (repeats <= HOT_MISSES && cause != PREFIX_UNKNOWN) {
        prefix_traffic_count_miss(traffic, c->key, PREFIX_HOT_SAMPLES + (unsigned)cause, every,
                                  w->now);
    }
}

/* The store learns its hot keys from the questions, and must do so before their notes go. */
void
miss_causes_sample(struct worker *w, const struct command *c)
{
    struct prefix_traffic *traffic = w->node->prefix_traffic;
    uint32_t every = EVERY_MAX * prefix_traffic_thinning(traffic, false);
    uint32_t weight = sampler_take_within(&w->samplers.misses, w->now, every);
    enum key_fate_kind kind = store_explain_miss(w->ctx, c->hash);

    stampedes_count_miss(w, c->hash, weight);
    if (weight >= EVERY_MAX) {
        if ((w->samplers.misses.random >> 32) % COUNT_EVERY != 0) {
            return;
        }
        weight *= COUNT_EVERY;
    }
    unsigned measure =
        kind == STORE_EXPLAIN_NO_ANSWER ? PREFIX_OLD_MISSES : PREFIX_MISSES_BY(cause_of(kind));

    prefix_traffic_count_miss(traffic, c->key, measure, weight, w->now);
}

bool
miss_causes_lack_history(const struct worker *w)
{
    const struct node *n = w->node;
    struct metrics_sum sum;

    node_metrics(n, &sum);
    return store_wall(n->store, w->now) - n->facts.start < HISTORY_MIN &&
           (n->facts.is_warm ||
            sum.value[M_RECOVERED] + sum.value[M_FLASH_RESTORED] + sum.value[M_PULLED] > 0);
}

static double
known_sum(const double *samples)
{
    double sum = 0;

    for (unsigned i = 0; i < PREFIX_UNKNOWN; i++) {
        sum += samples[i];
    }
    return sum;
}

/* One hot key would outweigh the rest of the sample.  So the first misses of each sampled key stand
 * for those of all keys, and the remaining ones are split like the keys that have missed again.
 * A key that was stored in between starts anew: if it were hot, its misses would not be old. */
void
miss_causes_resolve(double *own, bool lacks_history)
{
    const double *cold = &own[PREFIX_OLD_SAMPLES];
    const double *hot = &own[PREFIX_HOT_SAMPLES];
    double known = known_sum(cold);
    double cold_misses = STORE_EXPLAIN_EVERY * (known + cold[PREFIX_UNKNOWN]);
    double cold_part =
        cold_misses < own[PREFIX_OLD_COUNT] ? cold_misses / own[PREFIX_OLD_COUNT] : 1;

    if (known < OLD_SAMPLES_MIN) {
        own[PREFIX_MISSES_BY(PREFIX_UNKNOWN)] += own[PREFIX_OLD_MISSES];
    }
    for (unsigned i = 0; i < PREFIX_UNKNOWN && known >= OLD_SAMPLES_MIN; i++) {
        double of_cold = cold[i] / known;
        double of_hot = (hot[i] + PRIOR_SAMPLES * of_cold) / (known_sum(hot) + PRIOR_SAMPLES);

        own[PREFIX_MISSES_BY(i)] +=
            own[PREFIX_OLD_MISSES] * (cold_part * of_cold + (1 - cold_part) * of_hot);
    }
    own[PREFIX_OLD_MISSES] = 0;
    if (lacks_history) {
        own[PREFIX_MISSES_BY(PREFIX_UNKNOWN)] += own[PREFIX_MISSES_BY(PREFIX_NEVER_STORED)];
        own[PREFIX_MISSES_BY(PREFIX_NEVER_STORED)] = 0;
    }
}
