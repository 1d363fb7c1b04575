#include "node/replication/copies/replica_heat.h"
#include "node/peer/peers.h"
#include "node/replication/copies/copy_keep.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/copies/key_heat.h"
#include "node/replication/copies/key_lookup.h"
#include "store/store_pools.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define ADAPT_EVERY    (100 * USEC_PER_MSEC)
#define ADAPT_DECAY    0.75f  /* of the sums, at each adaptation */
#define IDLE_INTERVAL  16.0f  /* reads for each sample, without evictions */
#define IDLE_SAMPLES   4096.0f /* a second at most, likewise; bounds the cost at high rates */
#define EVICTION_SAMPLES 8.0f /* more for each eviction: copies age as fast as the store evicts */
#define INTERVAL_MAX   4096.0f
#define LOOKUP_SAMPLES 256.0f /* hits a second that are looked up at the next primary, at most */

#define PERIOD_EPOCHS  16u /* a hot key gets one hint in so many epochs, */
#define PERIOD_SECONDS 16u /* ... or seconds */

#define SURVEY_ITEMS   512u
#define SURVEY_BUCKETS 1024u /* at most */
#define SURVEY_EVERY   (200 * USEC_PER_MSEC)

struct replica_heat {
    uint32_t interval;        /* reads for each sample, on average; 0: there are none */
    uint32_t lookup_interval; /* hits for each lookup, likewise; the same in all workers */
    uint32_t samples, misses; /* since adapted_at */
    usec_t   adapted_at;
    int64_t  evictions;       /* of the node at that time */
    float    recent_reads, recent_evictions, recent_seconds; /* decaying sums */
    /* Only the first worker surveys the store. */
    usec_t   surveyed_at;
    uint64_t surveyed_reads;
    uint32_t surveyed_epoch;
    uint64_t cursor;
};

struct replica_heat *
replica_heat_new(void)
{
    return calloc(1, sizeof(struct replica_heat));
}

/* -- the rate of samples ----------------------------------------------------------------------- */

static int64_t
node_evictions(const struct node *n)
{
    int64_t sum = metric_get(&n->maintenance, M_EVICTIONS);

    for (unsigned i = 0; i < n->worker_count; i++) {
        sum += metric_get(&n->workers[i]->metrics, M_EVICTIONS);
    }
    return sum;
}

static uint32_t
interval_for(float events, float samples)
{
    float interval = events / (samples > 0 ? samples : 1);

    return interval < 1 ? 1 : (uint32_t)(interval < INTERVAL_MAX ? interval + 0.5f : INTERVAL_MAX);
}

/* The workers' counts are added up, so all look up the share of hits that the busiest one can. */
static void
lookups_adapt(struct worker *w, struct replica_heat *h, uint32_t own)
{
    const struct node *n = w->node;

    h->lookup_interval = own > h->interval ? own : h->interval;
    atomic_store_explicit(&w->lookup_interval, h->lookup_interval, memory_order_relaxed);
    for (unsigned i = 0; i < n->worker_count; i++) {
        uint32_t its = atomic_load_explicit(&n->workers[i]->lookup_interval, memory_order_relaxed);

        h->lookup_interval = its > h->lookup_interval ? its : h->lookup_interval;
    }
}

static void
rate_adapt(struct worker *w, struct replica_heat *h)
{
    int64_t evictions = node_evictions(w->node);
    float seconds = h->adapted_at != 0 ? (float)(w->now - h->adapted_at) / USEC_PER_SEC : 1;
    float reads, samples, lookups;

    key_heat_advance(w->node->heat, h->samples, h->misses);
    h->recent_reads = h->recent_reads * ADAPT_DECAY + (float)h->samples * (float)h->interval;
    h->recent_seconds = h->recent_seconds * ADAPT_DECAY + seconds;
    h->recent_evictions = h->recent_evictions * ADAPT_DECAY +
                          (float)(evictions - h->evictions) / (float)w->node->worker_count;
    h->evictions = evictions;
    h->adapted_at = w->now;
    h->samples = h->misses = 0;
    reads = h->recent_reads + IDLE_INTERVAL;
    samples = lookups = reads / IDLE_INTERVAL;
    if (samples > IDLE_SAMPLES * h->recent_seconds) {
        samples = IDLE_SAMPLES * h->recent_seconds;
    }
    if (lookups > LOOKUP_SAMPLES * h->recent_seconds) {
        lookups = LOOKUP_SAMPLES * h->recent_seconds;
    }
    h->interval = interval_for(reads, samples + EVICTION_SAMPLES * h->recent_evictions);
    lookups_adapt(w, h, interval_for(reads, lookups));
}

/* The distance is random, so that a cycle of keys does not have the same ones sampled. */
static void
sample_schedule(struct worker *w, const struct replica_heat *h)
{
    w->hint_in = h->interval < 2 ? 1 : 1 + (uint32_t)rng_below(&w->peers->rng, 2 * h->interval - 1);
}

/* -- samples ----------------------------------------------------------------------------------- */

/* Writes the links to the key's other replicas that are not given up, the next primary first.
 * Returns their number. */
static unsigned
replica_links(const struct worker *w, const struct command *c, uint16_t ret[VIEW_REPLICAS_MAX])
{
    const struct view *v = w->view;
    unsigned all = view_replicas(v, c->key, c->hash, ret), count = 0;

    for (unsigned i = 0; i < all; i++) {
        ret[count] = ret[i];
        count += peers_at(w->peers, ret[i]) && !view_node_is_out(&v->node[ret[i]]);
    }
    return count;
}

static void
hit_look_up(struct worker *w, const struct command *c)
{
    uint16_t replica[VIEW_REPLICAS_MAX];
    unsigned count = replica_links(w, c, replica), next = 0;

    while (next < count && !w->view->node[replica[next]].serving) {
        next++;
    }
    if (next == count || peers_at(w->peers, replica[next])->state != LINK_UP) {
        metric_add(&w->metrics, M_HITS_SAMPLED, 1);
    } else if (member_can(&w->view->node[replica[next]].info, CAN_COPIES)) {
        key_lookup_add(peers_at(w->peers, replica[next]), PEER_LOOKUP_SAMPLE, c->hash);
    }
}

static void
hit_hint(struct worker *w, const struct command *c, uint32_t bytes)
{
    const struct node *n = w->node;
    float heat = write_level_of_key(n->settings, c->key) == WRITE_LEVEL_ONE
                     ? key_heat_of(n->heat, c->hash, bytes)
                     : COPY_ROLE_FURTHER_HEAT;
    uint16_t replica[VIEW_REPLICAS_MAX];

    if (heat < 1 || !key_heat_mark(n->heat, c->hash,
                                   store_epoch_of_writes(n->store) / PERIOD_EPOCHS +
                                       store_seconds(w->ctx) / PERIOD_SECONDS)) {
        return;
    }
    for (unsigned i = 0, count = replica_links(w, c, replica); i < count; i++) {
        if (i == 0 || heat >= COPY_ROLE_FURTHER_HEAT) {
            key_lookup_add(peers_at(w->peers, replica[i]), PEER_LOOKUP_HOT, c->hash);
        }
    }
}

__attribute__((noinline)) void
replica_heat_note(struct worker *w, const struct command *c, uint32_t bytes)
{
    struct replica_heat *h = w->peers ? w->peers->heat : NULL;

    if (!h || h->interval == 0) {
        return; /* the counter wrapped around */
    }
    h->samples++;
    h->misses += bytes == 0;
    if (w->now - h->adapted_at >= ADAPT_EVERY) {
        rate_adapt(w, h);
    }
    sample_schedule(w, h);
    if (c->op == OP_META_GET && (c->meta.has & META_BIT('u')) != 0) {
        return; /* it is not to count as an access */
    }
    if (bytes > 0 && op_has(c->op, CMD_READ) &&
        rng_below(&w->peers->rng, h->lookup_interval) < h->interval) {
        hit_look_up(w, c);
    }
    if (w->view->replicas > 1) {
        key_heat_count(w->node->heat, c->hash, bytes == 0);
        if (bytes > 0) {
            hit_hint(w, c, bytes);
        }
    }
}

/* -- the survey -------------------------------------------------------------------------------- */

struct survey {
    const struct worker *w;
    struct key_heat_item own[SURVEY_ITEMS];
    size_t               own_count, count;
    uint64_t             bytes, spare_bytes;
    uint64_t             copy_bytes; /* other copies at level one */
    struct survey_part {
        size_t   count;
        uint64_t bytes, kept_bytes; /* all, and copies above level one */
    } part[STORE_POOL_EXCESS + 1];  /* by the state of their pool */
};

static void
survey_add(void *arg, const struct store_record *r)
{
    struct survey *s = arg;
    const struct view *v = s->w->view;
    uint64_t hash = store_hash(r->key);

    if (r->tombstone || s->count == SURVEY_ITEMS) {
        return;
    }
    struct survey_part *part = &s->part[store_pool_state(s->w->node->store, r->key)];

    part->count++;
    part->bytes += r->size;
    s->count++;
    s->bytes += r->size;
    if (view_primary(v, r->key, hash) == v->self) {
        s->own[s->own_count++] = (struct key_heat_item){ .hash = hash, .bytes = r->size };
    } else if (r->standing == STORE_SPARE) {
        s->spare_bytes += r->size;
    } else if (worker_level_of(s->w, r->key) == WRITE_LEVEL_ONE) {
        s->copy_bytes += r->size;
    } else {
        part->kept_bytes += r->size;
    }
}

/* Returns the share of copies among the items that are evicted next. */
static float
survey_kept_share(const struct survey *s)
{
    bool has_excess = s->part[STORE_POOL_EXCESS].count >= SURVEY_ITEMS / 32;
    const struct survey_part *p = &s->part[has_excess ? STORE_POOL_EXCESS : STORE_POOL_ORDINARY];

    return p->bytes > 0 ? (float)p->kept_bytes / (float)p->bytes : 0;
}

static void
survey_apply(struct worker *w, struct survey *s)
{
    uint64_t total = store_key_count(w->node->store);
    struct key_heat_sample sample = {
        .own = s->own,
        .count = s->own_count,
        .bytes = s->bytes,
        /* Half of the spare copies are a margin for the noise in the sample. */
        .free_bytes = s->spare_bytes > s->bytes / 32 ? s->copy_bytes + s->spare_bytes / 2 : 0,
        .own_total = total * s->own_count / s->count,
        .density = (float)total * (float)s->bytes / (float)s->count /
                   (float)SETTINGS_LIVE(w->node->settings->store.memory_limit),
    };

    key_heat_calibrate(w->node->heat, &sample);
    copy_keep_set_share(w->node->kept, survey_kept_share(s), w->view->replicas);
}

/* The hash table's order is random enough. */
static void
survey_run(struct worker *w, struct replica_heat *h)
{
    struct survey s = { .w = w };
    unsigned ends = h->cursor == 0; /* a small store is read twice at most */

    for (unsigned i = 0; i < SURVEY_BUCKETS && s.count < SURVEY_ITEMS && ends < 2; i++) {
        if (store_scan_kinds(w->ctx, &h->cursor, 1, STORE_VERIFIED | STORE_NO_VALUES, survey_add,
                             &s)) {
            h->cursor = 0;
            ends++;
        }
    }
    if (s.count > 0) {
        survey_apply(w, &s);
    }
}

void
replica_heat_run(struct peers *p, usec_t now)
{
    struct worker *w = p->worker;
    struct replica_heat *h = p->heat;
    uint64_t reads = key_heat_reads(w->node->heat);
    uint32_t epoch = store_epoch_of_writes(w->node->store);

    if (!w->view || !view_is_serving(w->view)) {
        h->interval = w->hint_in = 0;
        return;
    }
    if (now - h->adapted_at >= ADAPT_EVERY || h->interval == 0) {
        rate_adapt(w, h);
        sample_schedule(w, h);
    }
    if (w->index == 0 && w->view->replicas > 1 && now - h->surveyed_at >= SURVEY_EVERY &&
        (reads - h->surveyed_reads >= SURVEY_ITEMS || epoch != h->surveyed_epoch)) {
        h->surveyed_at = now;
        h->surveyed_reads = reads;
        h->surveyed_epoch = epoch;
        survey_run(w, h);
    }
}
