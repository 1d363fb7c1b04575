#include "node/stats/prefix_traffic.h"
#include "base/spin.h"
#include "store/store_census.h"

#include <stdlib.h>

#define NODES      512u
#define HALF_LIFE  (15 * USEC_PER_SEC)
#define FORGET_ALL (8 * HALF_LIFE) /* without a sample */
#define SPAN_MIN   USEC_PER_SEC    /* shortest period for a rate */
#define PLENTY     8192u           /* samples of misses */

struct prefix_traffic {
    struct store *store;
    bool shows_keys;
    _Atomic unsigned period;
    struct spin lock; /* protects the rest */
    struct prefix_tree *tree;
    uint64_t flush_mark;
    _Atomic uint32_t miss_samples[2]; /* weighted by age; [1]: old misses.  Read without the lock */
    usec_t sampled;                   /* time of the last sample; 0: the tree is empty */
    usec_t halved;                    /* time of the last halving, or of the first sample */
    usec_t span;                      /* the time before that, weighted like its samples */
};

static void
traffic_clear_locked(struct prefix_traffic *p)
{
    if (p->sampled != 0) {
        prefix_tree_clear(p->tree);
        p->period++;
    }
    p->sampled = 0;
    p->miss_samples[0] = 0;
    p->miss_samples[1] = 0;
}

/* Returns the factor that ages a count of trouble. While the trouble goes on, the count does not
 * fall below the limit for advice, or the advice would end with each halving. */
static double
trouble_factor(double count, double limit, bool goes_on)
{
    double least = limit + 0.5; /* the reply rounds the count */

    if (!goes_on || count < limit || count >= 2 * least) {
        return 0.5;
    }
    return count > least ? least / count : 1;
}

static void
node_halve(struct prefix_tree_node *n)
{
    double stores = trouble_factor(n->own[PREFIX_REDUNDANT] + n->own[PREFIX_REFILL_REDUNDANT],
                                   PREFIX_TREE_REDUNDANT, n->has_new_stores);
    double waits =
        trouble_factor(n->own[PREFIX_WAITS_IN_VAIN], PREFIX_TREE_IN_VAIN, n->has_new_waits);

    for (unsigned m = PREFIX_READS; m < PREFIX_MEASURES; m++) {
        bool is_of_bursts = m >= PREFIX_BURSTS && m <= PREFIX_BURST_SECONDS;
        bool is_of_waits = m == PREFIX_WAITS_SAVED || m == PREFIX_WAITS_IN_VAIN;
        double factor = is_of_bursts ? stores : is_of_waits ? waits : 0.5;

        n->own[m] = n->own[m] > 1e-3 ? n->own[m] * factor : 0;
    }
    n->has_new_stores = n->has_new_waits = false;
}

static void
traffic_halve_locked(struct prefix_traffic *p)
{
    for (unsigned i = 0; i < p->tree->count; i++) {
        node_halve(&p->tree->node[i]);
    }
    p->miss_samples[0] = p->miss_samples[0] / 2;
    p->miss_samples[1] = p->miss_samples[1] / 2;
    p->period++;
    p->halved += HALF_LIFE;
    p->span = (p->span + HALF_LIFE) / 2;
}

/* Applies the time that has passed, and a flush.  The threads' times differ slightly. */
static void
traffic_age_locked(struct prefix_traffic *p, usec_t now)
{
    uint64_t mark = store_flush_mark(p->store);

    if (mark != p->flush_mark || now - p->sampled > FORGET_ALL || p->sampled - now > HALF_LIFE) {
        p->flush_mark = mark;
        traffic_clear_locked(p);
    }
    if (p->sampled == 0) {
        p->halved = now;
        p->span = 0;
    }
    while (now - p->halved >= HALF_LIFE) {
        traffic_halve_locked(p);
    }
}

/* Counts a sample.  Returns the figures of its prefix. */
static double *
traffic_sample_locked(struct prefix_traffic *p, struct slice key, usec_t now)
{
    double *own;

    traffic_age_locked(p, now);
    p->sampled = now;
    own = prefix_tree_of_key(p->tree, key)->own;
    own[PREFIX_SAMPLES]++;
    return own;
}

static void
traffic_count_eviction(void *arg, struct slice key, uint32_t weight, usec_t now)
{
    struct prefix_traffic *p = arg;

    if (spin_try(&p->lock)) {
        traffic_sample_locked(p, key, now)[PREFIX_EVICTIONS] += weight;
        spin_unlock(&p->lock);
    }
}

void
prefix_traffic_count(struct prefix_traffic *p, const struct command *c, enum reply_code reply,
                     uint32_t weight, usec_t now)
{
    bool reads = op_has(c->op, CMD_READ);
    double *own;

    if ((!reads && !op_has(c->op, CMD_WRITE)) || !spin_try(&p->lock)) {
        return;
    }
    own = traffic_sample_locked(p, c->key, now);
    own[reads ? PREFIX_READS : PREFIX_WRITES] += weight;
    if (reads) {
        own[PREFIX_READ_SAMPLES]++;
        own[PREFIX_HITS] +=
            reply == RPL_HIT || reply == RPL_ON_FLASH || reply == RPL_DONE ? weight : 0;
    }
    spin_unlock(&p->lock);
}

void
prefix_traffic_count_miss(struct prefix_traffic *p, struct slice key, unsigned measure,
                          uint32_t weight, usec_t now)
{
    if (spin_try(&p->lock)) {
        double *own = traffic_sample_locked(p, p->shows_keys ? key : SLICE(""), now);

        own[measure] += weight;
        own[PREFIX_OLD_COUNT] += measure == PREFIX_OLD_MISSES ? weight : 0;
        own[PREFIX_MISS_SAMPLES] += measure < PREFIX_SAMPLES;
        p->miss_samples[measure >= PREFIX_OLD_SAMPLES &&
                        measure != PREFIX_OLD_SAMPLES + (unsigned)PREFIX_UNKNOWN]++;
        spin_unlock(&p->lock);
    }
}

void
prefix_traffic_count_at(struct prefix_traffic *p, struct slice prefix,
                        const double amount[PREFIX_MEASURES], usec_t now)
{
    if (p->shows_keys && spin_try(&p->lock)) {
        traffic_age_locked(p, now);
        p->sampled = now;

        struct prefix_tree_node *n = prefix_tree_of_prefix(p->tree, prefix);

        n->own[PREFIX_SAMPLES]++;
        for (unsigned m = PREFIX_READS; m < PREFIX_MEASURES; m++) {
            n->own[m] += amount[m];
        }
        n->has_new_stores |= amount[PREFIX_REDUNDANT] + amount[PREFIX_REFILL_REDUNDANT] > 0;
        n->has_new_waits |= amount[PREFIX_WAITS_IN_VAIN] > 0;
        spin_unlock(&p->lock);
    }
}

uint32_t
prefix_traffic_thinning(const struct prefix_traffic *p, bool of_old)
{
    uint32_t times = atomic_load_explicit(&p->miss_samples[of_old], memory_order_relaxed) / PLENTY;

    return 1 + 2 * times * times;
}

unsigned
prefix_traffic_period(const struct prefix_traffic *p)
{
    return atomic_load_explicit(&p->period, memory_order_relaxed);
}

void
prefix_traffic_read(struct prefix_traffic *p, usec_t now, struct prefix_tree *to)
{
    spin_lock(&p->lock);
    traffic_age_locked(p, now);

    usec_t span = p->span + now - p->halved;
    double seconds = (double)(span > SPAN_MIN ? span : SPAN_MIN) / USEC_PER_SEC;

    for (unsigned i = 0; i < p->tree->count; i++) {
        const struct prefix_tree_node *from = &p->tree->node[i];

        if (from->own[PREFIX_SAMPLES] > 0) {
            double *own = prefix_tree_of_prefix(to, slice_of(from->text, from->len))->own;

            for (unsigned m = PREFIX_READS; m < PREFIX_MEASURES; m++) {
                own[m] += from->own[m] / (m < PREFIX_SAMPLES ? seconds : 1);
            }
        }
    }
    spin_unlock(&p->lock);
}

void
prefix_traffic_clear(struct prefix_traffic *p)
{
    spin_lock(&p->lock);
    traffic_clear_locked(p);
    spin_unlock(&p->lock);
}

struct prefix_traffic *
prefix_traffic_new(struct store *store, bool shows_keys)
{
    struct prefix_traffic *p = calloc(1, sizeof *p);

    if (!p) {
        return NULL;
    }
    p->store = store;
    p->tree = prefix_tree_new(NODES);
    if (!p->tree) {
        free(p);
        return NULL;
    }
    p->shows_keys = shows_keys;
    if (shows_keys) {
        store_sample_evictions(store, traffic_count_eviction, p);
    }
    return p;
}

void
prefix_traffic_free(struct prefix_traffic *p)
{
    if (p) {
        free(p->tree);
        free(p);
    }
}
