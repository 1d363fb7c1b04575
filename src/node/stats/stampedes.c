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
    } else if (!is_watched || --k->chances < 0) {
        /* With its weight, the only miss of a key would look like many. */
        k->misses = 1;
        k->watched = w->now;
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

/* True if the key's pool may have the option refill, and lacks it. */
static bool
refill_would_help(const struct settings *s, struct slice key)
{
    const struct pools *p = settings_pools(s);

    return write_level_of_key(s, key) != WRITE_LEVEL_QUORUM &&
           (p == NULL || p->pool[pools_id_of(p, key)].refill == 0);
}

void
stampedes_note_store(struct worker *w, const struct command *c, bool was_present)
{
    const struct settings *s = w->node->settings;
    struct stampedes_key *k = &w->node->stampedes->key[c->hash % STAMPEDES_SLOTS];

    if (w->now - k->watched >= WATCH_FOR) {
        w->node->stampedes->tag[c->hash % STAMPEDES_SLOTS] = 0;
    } else if (!was_present) {
        k->created = w->now;
        k->rewrites = 0;
        k->misses--;
    } else if (w->now - k->created < BURST && (k->rewrites < MANY || k->misses > 0)) {
        int32_t rewrites = ++k->rewrites;
        int32_t stores = rewrites == MANY ? MANY : 1; /* the first ones were held back */

        if (rewrites >= MANY && refill_would_help(s, c->key)) {
            stores = k->misses >= stores ? stores : 0;
            k->misses -= stores;
            k->chances = CHANCES;
            prefix_traffic_count_burst(w->node->prefix_traffic,
                                       prefix_to_propose(settings_pools(s), c->key),
                                       rewrites == MANY, (uint32_t)stores, w->now);
        }
    }
}
