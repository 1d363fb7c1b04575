#include "node/stats/stampedes.h"
#include "node/stats/prefix_traffic.h"
#include "settings/write_level.h"

#define WATCH_FOR (60 * USEC_PER_SEC)
#define BURST     USEC_PER_SEC /* after a key's creation; later stores are updates */
#define MANY      3            /* further stores in a burst; fewer are an ordinary race */
#define CHANCES   64           /* that a key gets for such a burst */

void
stampedes_count_miss(struct worker *w, uint64_t hash, uint32_t weight)
{
    _Atomic uint16_t *tag = &w->node->stampedes->tag[hash % STAMPEDES_SLOTS];
    struct stampedes_key *k = &w->node->stampedes->key[hash % STAMPEDES_SLOTS];
    bool is_watched = *tag != 0 && w->now - k->watched < WATCH_FOR;

    if (is_watched && *tag == stampedes_tag(hash)) {
        k->misses += (int32_t)weight;
        /* After a pause, the earlier readers have hardly begun the next computation. */
        k->missed = k->missed != 0 && w->now - k->missed_last < BURST ? k->missed : w->now;
        k->missed_last = w->now;
    } else if (!is_watched || --k->chances < 0) {
        /* With its weight, the only miss of a key would look like many. */
        k->misses = 1;
        k->watched = w->now;
        k->missed = k->missed_last = w->now;
        k->created = w->now - BURST;
        k->chances = 0;
        *tag = stampedes_tag(hash);
    }
}

/* Returns the start of the key that a line of pools_file should name: the prefix of its pool, or
 * else all before the first ID. */
static struct slice
prefix_to_propose(const struct pools *pools, struct slice key)
{
    const struct pool_prefix *of_pool = pools_prefix_of(pools, key);
    struct key_prefix_end end[KEY_PREFIX_DEPTH];
    unsigned depth = key_prefix_split(key, end);
    size_t len = 0;

    for (unsigned i = 0; i < depth && end[i].kind != KEY_PREFIX_ID; i++) {
        len = end[i].len;
    }
    return of_pool != NULL ? of_pool->bytes : slice_of(key.ptr, len);
}

static usec_t
refill_of(const struct pools *p, struct slice key)
{
    return p != NULL ? p->pool[pools_id_of(p, key)].refill : 0;
}

/* Only the holder's miss precedes a wait in vain, and the sample may lack it. */
static void
wait_date_back(struct worker *w, uint64_t hash, usec_t began)
{
    struct stampedes_key *k = &w->node->stampedes->key[hash % STAMPEDES_SLOTS];

    stampedes_count_miss(w, hash, 0);
    if (w->node->stampedes->tag[hash % STAMPEDES_SLOTS] == stampedes_tag(hash) &&
        began < k->missed) {
        k->missed = began;
    }
}

void
stampedes_count_wait(struct worker *w, struct slice key, bool is_saved)
{
    const struct pools *p = settings_pools(w->node->settings);
    double amount[PREFIX_MEASURES] = { 0 };

    if (!is_saved) {
        wait_date_back(w, store_hash(key), w->now - refill_of(p, key));
    }
    amount[is_saved ? PREFIX_WAITS_SAVED : PREFIX_WAITS_IN_VAIN] = 1;
    prefix_traffic_count_at(w->node->prefix_traffic, prefix_to_propose(p, key), amount, w->now);
}

/* is_new: these redundant stores begin a burst. */
static void
burst_count(struct worker *w, struct slice key, usec_t took, bool is_new, int32_t stores)
{
    const struct pools *p = settings_pools(w->node->settings);
    usec_t refill = refill_of(p, key);
    double amount[PREFIX_MEASURES] = { 0 };

    amount[refill > 0 ? PREFIX_REFILL_REDUNDANT : PREFIX_REDUNDANT] = stores;
    if (is_new) {
        amount[refill > 0 ? PREFIX_REFILL_BURSTS : PREFIX_BURSTS] = 1;
        amount[PREFIX_LATE_BURSTS] = refill > 0 && took >= refill;
        amount[PREFIX_BURST_SECONDS] = (double)took / USEC_PER_SEC;
    }
    prefix_traffic_count_at(w->node->prefix_traffic, prefix_to_propose(p, key), amount, w->now);
}

void
stampedes_note_store(struct worker *w, const struct command *c, bool was_present)
{
    const struct settings *s = w->node->settings;
    struct stampedes_key *k = &w->node->stampedes->key[c->hash % STAMPEDES_SLOTS];

    if (w->now - k->watched >= WATCH_FOR) {
        w->node->stampedes->tag[c->hash % STAMPEDES_SLOTS] = 0;
    } else if (!was_present) {
        usec_t missed = atomic_exchange(&k->missed, 0);

        k->took = missed != 0 && missed < w->now ? w->now - missed : 0;
        k->created = w->now;
        k->rewrites = 0;
        k->misses--;
    } else if (w->now - k->created < BURST && (k->rewrites < MANY || k->misses > 0)) {
        int32_t rewrites = ++k->rewrites;
        int32_t stores = rewrites == MANY ? MANY : 1; /* the first ones were held back */

        if (rewrites >= MANY && write_level_of_key(s, c->key) != WRITE_LEVEL_QUORUM) {
            stores = k->misses >= stores ? stores : 0;
            k->misses -= stores;
            k->chances = CHANCES;
            burst_count(w, c->key, k->took, rewrites == MANY, stores);
        }
    }
}
