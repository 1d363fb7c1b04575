#include "cluster/swim_impl.h"

#include <assert.h>
#include <stdlib.h>

#define HASTE 16 /* a node without peers retries this many times faster at first */

static usec_t
sync_interval(const struct swim *s)
{
    size_t n = swim_alive(s);
    usec_t times = 1;

    for (size_t up_to = 32; up_to < n; up_to *= 2) { /* ceil(log2 n - 5) + 1 */
        times++;
    }
    return s->config.sync_interval * times;
}

void
swim_sync_init(struct swim *s)
{
    s->sync_at = s->now + (usec_t)rng_below(&s->rng, (uint64_t)s->config.sync_interval);
    s->rejoin_wait = s->config.rejoin_interval / HASTE + 1;
    s->rejoin_at = s->now + swim_vary(s, s->rejoin_wait);
    s->eager = s->config.eager;
}

static void
sync_with(struct swim *s, const struct addr *addr)
{
    for (size_t i = 0; i < s->sync_count; i++) {
        if (addr_equal(&s->sync[i], addr)) {
            return;
        }
    }
    if (s->sync_count < SYNCS_MAX && addr->port != 0) { /* a reported member may have none */
        s->sync[s->sync_count++] = *addr;
    }
}

/* -- seeds ------------------------------------------------------------------------------------- */

/* True if this node, or an alive or suspected member, has the seed's address. */
static bool
seed_is_held(struct swim *s, struct seed *seed)
{
    const struct member_table *r = &s->table;

    if (seed->member != MEMBER_TABLE_NONE && member_is_here(&r->at[seed->member]) &&
        addr_equal(&r->at[seed->member].info->addr, &seed->addr)) {
        return true;
    }
    for (size_t i = 0; i < r->count; i++) {
        if ((i == 0 || member_is_here(&r->at[i])) &&
            addr_equal(&r->at[i].info->addr, &seed->addr)) {
            seed->member = (uint16_t)i;
            return true;
        }
    }
    seed->member = MEMBER_TABLE_NONE;
    return false;
}

static void
seeds_drop_stale(struct swim *s)
{
    size_t kept = 0;

    for (size_t i = 0; i < s->seed_count; i++) {
        if (!s->seed[i].stale) {
            s->seed[kept++] = s->seed[i];
        }
    }
    s->seed_count = kept;
}

void
swim_seeds_forget(struct swim *s)
{
    seeds_drop_stale(s);
    for (size_t i = 0; i < s->seed_count; i++) {
        s->seed[i].stale = true;
    }
}

static struct seed *
seed_find(const struct swim *s, const struct addr *addr)
{
    for (size_t i = 0; i < s->seed_count; i++) {
        if (addr_equal(&s->seed[i].addr, addr)) {
            return &s->seed[i];
        }
    }
    return NULL;
}

/* Returns NULL if there is no room. */
static struct seed *
seed_add(struct swim *s, const struct addr *addr)
{
    struct seed *seed;

    if (s->seed_count == SWIM_SEEDS_MAX) {
        seeds_drop_stale(s);
    }
    if (s->seed_count == SWIM_SEEDS_MAX) {
        return NULL;
    }
    seed = realloc(s->seed, (s->seed_count + 1) * sizeof *seed);
    if (seed == NULL) {
        s->starved = true;
        return NULL;
    }
    s->seed = seed;
    seed += s->seed_count++;
    *seed = (struct seed){ .addr = *addr, .member = MEMBER_TABLE_NONE,
                           .invitation = CLUSTER_SEEDS_ANY };
    return seed;
}

void
swim_seed(struct swim *s, const struct addr *addr)
{
    struct seed *seed = seed_find(s, addr);

    if (seed != NULL) {
        seed->stale = false;
        return;
    }
    seed = seed_add(s, addr);
    if (seed == NULL) {
        return;
    }
    for (size_t i = 1; i < s->table.count; i++) {
        if (addr_equal(&s->table.at[i].info->addr, addr)) {
            swim_seed_taken(s, addr, s->table.at[i].info);
        }
    }
    if (!seed_is_held(s, seed) && s->eager > 0 && !s->leaving) {
        s->eager--;
        sync_with(s, addr);
    }
}

void
swim_seed_join(struct swim *s, const struct addr *addr)
{
    struct seed *seed = seed_find(s, addr);

    seed = seed != NULL ? seed : seed_add(s, addr);
    if (seed == NULL) {
        return;
    }
    seed->stale = false;
    seed->invitation = CLUSTER_SEEDS_ANY;
    if (!s->leaving) {
        sync_with(s, addr);
    }
}

void
swim_seed_taken(struct swim *s, const struct addr *addr, const struct member_info *m)
{
    struct seed *seed = seed_find(s, addr);
    uint32_t     seeds = cluster_member_seeds(m);

    if (seed != NULL) {
        seed->invitation = seeds != CLUSTER_SEEDS_UNKNOWN ? seeds : CLUSTER_SEEDS_ANY;
    }
}

uint32_t
swim_seed_invitation(const struct swim *s, const struct addr *addr)
{
    const struct seed *seed = seed_find(s, addr);

    return seed != NULL && !seed->stale ? seed->invitation : CLUSTER_SEEDS_UNKNOWN;
}

void
swim_sync_moved(struct swim *s, uint16_t from, uint16_t to)
{
    for (size_t i = 0; i < s->seed_count; i++) {
        if (s->seed[i].member == from) {
            s->seed[i].member = to;
        }
    }
}

/* -- rejoining --------------------------------------------------------------------------------- */

size_t
swim_seed_count(const struct swim *s)
{
    size_t fresh = 0;

    for (size_t i = 0; i < s->seed_count; i++) {
        fresh += !s->seed[i].stale;
    }
    return fresh;
}

/* The n-th member of a state. */
static const struct member *
member_nth(const struct swim *s, enum member_state state, size_t n)
{
    for (size_t i = 1; i < s->table.count; i++) {
        if (s->table.at[i].state == state && n-- == 0) {
            return &s->table.at[i];
        }
    }
    assert(false); /* n is below state_count[state] */
    return NULL;
}

/* Picks the address of a random seed or dead member. Returns NULL for a seed with a live member. */
static const struct addr *
lost_draw(struct swim *s, size_t seeds, size_t dead)
{
    size_t n = (size_t)rng_below(&s->rng, seeds + dead);

    if (n >= seeds) {
        return &member_nth(s, MEMBER_DEAD, n - seeds)->info->addr;
    }
    for (size_t i = 0;; i++) {
        assert(i < s->seed_count);
        if (!s->seed[i].stale && n-- == 0) {
            return seed_is_held(s, &s->seed[i]) ? NULL : &s->seed[i].addr;
        }
    }
}

/* Without live peers: contacts two seeds or dead members and a suspect, with exponential
 * backoff. */
static void
rejoin_alone(struct swim *s, size_t seeds, size_t dead)
{
    size_t suspects = s->state_count[MEMBER_SUSPECT];

    for (int tries = 0; seeds + dead > 0 && tries < 8 && s->sync_count < 2; tries++) {
        const struct addr *addr = lost_draw(s, seeds, dead);

        if (addr != NULL) {
            sync_with(s, addr);
        }
    }
    if (suspects > 0) {
        size_t n = (size_t)rng_below(&s->rng, suspects);

        sync_with(s, &member_nth(s, MEMBER_SUSPECT, n)->info->addr);
    }
    s->rejoin_wait = num_min_i64(2 * s->rejoin_wait, s->config.rejoin_interval);
    s->rejoin_at = s->now + swim_vary(s, s->rejoin_wait);
}

/* Each lost member is retried about once per interval by the cluster as a whole, at any size. */
static void
rejoin_step(struct swim *s)
{
    size_t alive = s->state_count[MEMBER_ALIVE];
    size_t dead = s->state_count[MEMBER_DEAD];
    size_t seeds = swim_seed_count(s);

    s->eager = s->config.eager;
    if (alive == 0) {
        rejoin_alone(s, seeds, dead);
        return;
    }
    s->rejoin_wait = s->config.rejoin_interval / HASTE + 1;
    s->rejoin_at = s->now + swim_vary(s, s->config.rejoin_interval);
    if (seeds + dead > 0 && rng_below(&s->rng, alive) < seeds + dead) {
        const struct addr *addr = lost_draw(s, seeds, dead);

        if (addr != NULL) {
            sync_with(s, addr);
        }
    }
}

static bool
rejoin_is_needed(const struct swim *s)
{
    return !s->leaving && (s->seed_count > 0 || s->state_count[MEMBER_DEAD] > 0 ||
                           (s->state_count[MEMBER_ALIVE] == 0 && swim_peers(s) > 0));
}

/* -- push/pull --------------------------------------------------------------------------------- */

static void
sync_step(struct swim *s)
{
    usec_t interval = sync_interval(s);
    usec_t late = s->now - s->sync_at;

    s->sync_at = s->now + interval;
    if (late > interval) { /* there were no peers */
        s->sync_at = s->now + (usec_t)rng_below(&s->rng, (uint64_t)interval);
        return;
    }
    for (int tries = 0; tries < 30 && s->table.round_count > 0; tries++) {
        size_t               n = (size_t)rng_below(&s->rng, s->table.round_count);
        const struct member *m = &s->table.at[s->table.round[n]];

        if (m->state == MEMBER_ALIVE) {
            sync_with(s, &m->info->addr);
            return;
        }
    }
}

void
swim_sync_run(struct swim *s)
{
    if (s->sync_at <= s->now && s->state_count[MEMBER_ALIVE] > 0 && !s->leaving) {
        sync_step(s);
    }
    if (s->rejoin_at <= s->now && rejoin_is_needed(s)) {
        rejoin_step(s);
    }
}

usec_t
swim_sync_wake(const struct swim *s)
{
    usec_t wake = s->now + s->config.rejoin_interval;

    if (s->state_count[MEMBER_ALIVE] > 0 && !s->leaving) {
        wake = num_min_i64(wake, s->sync_at);
    }
    return rejoin_is_needed(s) ? num_min_i64(wake, s->rejoin_at) : wake;
}
