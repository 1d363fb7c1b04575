#include "scenario.h"
#include "base/rng.h"
#include <assert.h>

#define BURST_LARGE 90000u /* more writes than the smallest table of requests holds */
#define LEAD_MAX    (1200 * USEC_PER_MSEC) /* most changes of settings are complete by then */
#define OUTLASTS    (65 * USEC_PER_SEC) /* the defaults of rereplicate_after and tombstone_life */
#define CRAWL_KB    64u                 /* a resync of all keys takes one to three minutes */

static const struct {
    const char *word;
    unsigned least_ms, most_ms;
} failures[FAILURES] = {
    [FAILURE_CRASH] = { "crash", 100, 4000 },
    [FAILURE_POWER] = { "power", 1500, 4000 },
    [FAILURE_FREEZE] = { "freeze", 300, 4000 },
    [FAILURE_RESTART] = { "restart", 100, 2000 },
    [FAILURE_SPLIT] = { "split", 1000, 8000 },
    [FAILURE_REJECT] = { "reject", 500, 7000 },
    [FAILURE_LOST_REPLIES] = { "lost-replies", 200, 500 },
    [FAILURE_DEVICE_FAILS] = { "device-fails", 500, 5000 },
    [FAILURE_DEVICE_SLOW] = { "device-slow", 1000, 18000 },
    [FAILURE_DEVICE_PAUSES] = { "device-pauses", 300, 8000 },
    [FAILURE_DEVICE_DRAIN] = { "device-drain", 100, 1000 },
    [FAILURE_STALLS] = { "stalls", 100, 8000 },
    [FAILURE_DRAIN] = { "drain", 100, 2000 },
    [FAILURE_JOIN] = { "join", 100, 2000 },
    [FAILURE_LONE_JOIN] = { "lone-join", 1000, 9000 },
    [FAILURE_STOP_ALL] = { "stop-all", 100, 3000 },
    [FAILURE_EARLY] = { "early", 28000, 40000 },
    [FAILURE_STOP_LOST] = { "stop-lost", 100, 3000 },
    [FAILURE_WIPED] = { "wiped", 1000, 15000 },
    [FAILURE_FRESH_START] = { "fresh-start", 100, 3000 },
    [FAILURE_REBOOTS] = { "reboots", 5000, 15000 },
    [FAILURE_BLACKOUT] = { "blackout", 1000, 20000 },
    [FAILURE_MOST_DIE] = { "most-die", 100, 200 },
    [FAILURE_REFRESH] = { "refresh", 100, 200 },
    [FAILURE_SHRINK] = { "shrink", 100, 200 },
    [FAILURE_DISK_STALLS] = { "disk-stalls", 3000, 30000 },
    [FAILURE_GATEWAY_PAUSES] = { "gateway-pauses", 1000, 5000 },
    [FAILURE_SWITCH_PAUSES] = { "switch-pauses", 1000, 5000 },
    [FAILURE_ABSENCE] = { "absence", 13000, 20000 },
    [FAILURE_REPLACE] = { "replace", 1500, 8000 },
    [FAILURE_VANISH] = { "vanish", 1500, 8000 },
    [FAILURE_DEMOTED] = { "demoted", 4000, 7000 },
    [FAILURE_ZONE] = { "zone", 2000, 9000 },
    [FAILURE_SITE] = { "site", 2000, 9000 },
};

/* The families take turns. */
static const struct {
    enum layout layout;
    bool is_full;
} clusters[] = {
    { LAYOUT_FLAT, true },   { LAYOUT_FLAT, true },   { LAYOUT_FLAT, true },
    { LAYOUT_FLAT, false },  { LAYOUT_ZONES, false }, { LAYOUT_FLAT, true },
    { LAYOUT_SITES, false }, { LAYOUT_FLAT, false },  { LAYOUT_ZONES, true },
    { LAYOUT_FLAT, false },  { LAYOUT_SITES, true },
};

const char *
scenario_word(enum failure failure)
{
    return failures[failure].word;
}

static unsigned
pick(struct rng *r, unsigned limit)
{
    return (unsigned)rng_below(r, limit);
}

/* -- the cluster ------------------------------------------------------------------------------- */

/* True if the kind needs a cluster without zones. */
static bool
kind_is_flat(enum failure kind)
{
    return kind == FAILURE_STOP_LOST || kind == FAILURE_WIPED || kind == FAILURE_FRESH_START ||
           kind == FAILURE_MOST_DIE || kind == FAILURE_SHRINK || kind == FAILURE_VANISH;
}

static bool
kind_needs_disks(enum failure kind)
{
    return (scenario_is_outage(kind) && kind != FAILURE_FRESH_START && kind != FAILURE_MOST_DIE) ||
           kind == FAILURE_DISK_STALLS;
}

static void
size_draw(struct scenario *s, struct rng *r, enum failure only)
{
    bool may_be_two = only != FAILURE_DEMOTED && only != FAILURE_STALLS;

    s->nodes = pick(r, 4) > 0 ? 3 : 4 + pick(r, 2);
    s->replicas = pick(r, 4) > 0 ? 3 : 2;
    if (s->layout != LAYOUT_FLAT) {
        s->nodes = s->layout == LAYOUT_ZONES ? 6 : 4;
        s->replicas = 3;
    } else if (!s->is_full) {
        s->nodes = may_be_two ? 2 + pick(r, 5) : 3 + pick(r, 4);
        s->replicas = s->nodes == 2 ? 2 : 2 + pick(r, 2);
    }
    if (s->nodes < 4 && (only == FAILURE_SHRINK || only == FAILURE_VANISH)) {
        s->nodes = 5;
    }
    for (unsigned i = 0; i < s->nodes; i++) {
        s->zone[i] = i / 2;
    }
}

static void
setup_draw(struct scenario *s, struct rng *r, enum failure only)
{
    bool has_disks = pick(r, 5) < 3 || kind_needs_disks(only) || s->layout == LAYOUT_SITES;
    bool is_real = pick(r, 2) == 0 || only == FAILURE_DISK_STALLS;
    unsigned levels = pick(r, 8);

    s->files = has_disks                ? (is_real ? FILES_LOG : FILES_DUMP)
               : is_real && !s->is_full ? FILES_MEMORY
                                        : FILES_NONE;
    s->syncs_always = pick(r, 3) == 0 && s->files == FILES_LOG;
    s->seeds = pick(r, 2) == 0 || s->layout != LAYOUT_FLAT ? SEEDS_ALL : SEEDS_FIRST + pick(r, 3);
    s->top_level = s->layout == LAYOUT_FLAT && levels < LEVEL_QUORUM ? levels : LEVEL_QUORUM;
}

static void
cluster_draw(struct scenario *s, uint64_t family, enum failure only, bool changes)
{
    size_t turn = family % (sizeof clusters / sizeof *clusters);
    struct rng r;

    rng_init(&r, family ^ UINT64_C(0x70726f6d697365));
    *s = (struct scenario){ .layout = changes || kind_is_flat(only) ? LAYOUT_FLAT
                                      : only == FAILURE_ZONE        ? LAYOUT_ZONES
                                      : only == FAILURE_SITE        ? LAYOUT_SITES
                                                                    : clusters[turn].layout,
                            .is_full =
                                clusters[turn].is_full || changes || scenario_is_of_device(only) };
    size_draw(s, &r, only);
    setup_draw(s, &r, only);
    s->workers = 1 + pick(&r, 2);
    s->resync_kb = pick(&r, 5) == 0 ? 1024 : 0;
    s->rations_flash = pick(&r, 5) == 0 && s->is_full;
    s->has_long_values = pick(&r, 3) == 0;
    s->gets_levels_late = pick(&r, 3) == 0 && s->is_full && s->layout == LAYOUT_FLAT;
    s->resync_kb = pick(&r, s->is_full ? 16 : 3) == 0 ? CRAWL_KB : s->resync_kb;
    s->has_short_timers = pick(&r, 4) > 0;
    s->has_safe_pages = pick(&r, 2) == 0 && !s->is_full;
}

/* Returns so many addresses that no node ever has. */
static unsigned
seeds_gone(unsigned count)
{
    return ((1u << count) - 1) << SCENARIO_SPARES_END;
}

unsigned
scenario_first_seeds(const struct scenario *s)
{
    unsigned all = (1u << s->nodes) - 1;

    return s->seeds == SEEDS_ALL     ? all
           : s->seeds == SEEDS_STALE ? all | seeds_gone(s->nodes / 2)
                                     : 1;
}

/* -- the machines of an episode ---------------------------------------------------------------- */

/* The cluster between two episodes. */
struct draft {
    struct scenario *scenario;
    struct rng rng;
    unsigned members;
    unsigned spare; /* the next one */
};

static unsigned
member_pick(struct draft *d, unsigned machines)
{
    for (unsigned skips = pick(&d->rng, scenario_count(machines)); skips > 0; skips--) {
        machines &= machines - 1;
    }
    return (unsigned)__builtin_ctz(machines);
}

static unsigned
zone_members(const struct draft *d, unsigned zone)
{
    unsigned set = 0;

    for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
        set |= d->scenario->zone[i] == zone ? 1u << i : 0;
    }
    return set & d->members;
}

static unsigned
spares_left(const struct draft *d)
{
    return SCENARIO_SPARES_END - d->spare;
}

/* Returns how many members the cluster can lose, and still has room for its keys. */
static unsigned
members_to_spare(const struct draft *d)
{
    unsigned count = scenario_count(d->members), least = d->scenario->nodes > 5 ? 4 : 3;

    return count > least ? count - least : 0;
}

/* Takes a spare for the zone of that member. */
static void
newcomer_add(struct draft *d, struct episode *e, unsigned like)
{
    d->scenario->zone[d->spare] = d->scenario->zone[like];
    e->newcomers |= 1u << d->spare++;
}

/* Makes so many of the machines the victims, in a random order. */
static void
order_draw(struct draft *d, struct episode *e, unsigned machines, unsigned count)
{
    for (e->victims = 0; e->order_count < count; e->order_count++) {
        e->order[e->order_count] =
            e->order_count == 0 ? e->victim : member_pick(d, machines & ~e->victims);
        e->victims |= 1u << e->order[e->order_count];
    }
}

/* Returns the first victim, the last one, or most of them. */
static unsigned
lost_draw(struct draft *d, const struct episode *e)
{
    unsigned choice = pick(&d->rng, 4), set = 0;
    unsigned count = choice < 3 || e->order_count < 3 ? 1 : e->order_count / 2 + 1;

    for (unsigned i = 0; i < count; i++) {
        set |= 1u << e->order[choice == 0 ? 0 : e->order_count - 1 - i];
    }
    return set;
}

/* The span chooses the machine that an autoscaler removes meanwhile, if any. */
static void
reboots_draw(struct draft *d, struct episode *e)
{
    unsigned ms = (unsigned)(e->span / USEC_PER_MSEC);

    e->pace = (usec_t)(1000 + pick(&d->rng, 5000)) * USEC_PER_MSEC;
    if (ms % 3 == 0 && d->scenario->layout != LAYOUT_SITES && spares_left(d) > 0) {
        e->gone = 1u << e->order[ms / 3 % e->order_count];
    }
}

static void
outage_draw(struct draft *d, struct episode *e)
{
    const struct scenario *s = d->scenario;
    struct rng *r = &d->rng;
    unsigned count = scenario_count(d->members), choice = pick(r, 3);
    unsigned machines = d->members | (s->layout == LAYOUT_SITES ? 1u << s->nodes : 0);
    bool stops = e->kind < FAILURE_REBOOTS;

    order_draw(d, e, machines,
               e->kind == FAILURE_MOST_DIE ? (count + 1 + (count > 2)) / 2
                                           : scenario_count(machines));
    if (stops && pick(r, 4) > 0) {
        e->pace = 1 + (usec_t)pick(r, pick(r, 3) > 0 ? 1500 : 9000) * USEC_PER_MSEC;
    }
    if (e->kind >= FAILURE_STOP_LOST && pick(r, 2) == 0) {
        e->start_pace = (usec_t)pick(r, 4000) * USEC_PER_MSEC;
    }
    if (e->kind == FAILURE_EARLY) {
        e->early = 1u << e->order[choice == 0 ? 0 : e->order_count / 2];
    } else if (e->kind == FAILURE_WIPED) {
        e->wiped = 1u << e->order[pick(r, e->order_count)];
        e->early = choice > 0 ? e->wiped : 0;
    } else if (e->kind == FAILURE_FRESH_START) {
        e->wiped = d->members;
        e->seeds = d->members | seeds_gone(1 + pick(r, SCENARIO_MACHINES - SCENARIO_SPARES_END));
    } else if (e->kind == FAILURE_REBOOTS) {
        reboots_draw(d, e);
    } else if (e->kind == FAILURE_MOST_DIE) {
        e->gone = e->victims;
    } else if (e->kind == FAILURE_STOP_LOST ||
               (e->kind == FAILURE_BLACKOUT && choice == 0 && s->layout == LAYOUT_FLAT)) {
        e->gone = lost_draw(d, e);
    } else if (e->kind == FAILURE_BLACKOUT && choice == 1) {
        e->early = e->victims & ~lost_draw(d, e);
    }
}

static void
turnover_draw(struct draft *d, struct episode *e)
{
    unsigned count = scenario_count(d->members), most = members_to_spare(d);
    struct rng *r = &d->rng;

    if (e->kind == FAILURE_REFRESH) {
        most = count < spares_left(d) ? count : spares_left(d);
    } else if (d->scenario->is_full && 2 * most > count) {
        most = count / 2; /* more would keep their places, as in a shutdown: doc/limits.md */
    }
    order_draw(d, e, d->members, pick(r, 2) == 0 ? most : 1 + pick(r, most));
    e->gone = e->victims;
    e->starts_first = pick(r, 2) == 0 || count == 2; /* else half of the replicas would be gone */
    e->at_once = 1 + (pick(r, 3) == 0 &&
                      (e->starts_first || count > 4 || d->scenario->top_level < LEVEL_QUORUM));
    e->pace = (usec_t)pick(r, pick(r, 2) == 0 ? 2000 : 12000) * USEC_PER_MSEC;
}

static void
victims_draw(struct draft *d, struct episode *e)
{
    e->victim = member_pick(d, d->members);
    e->victims = 1u << e->victim;
    e->other = member_pick(d, d->members & ~e->victims);
    if (scenario_is_outage(e->kind)) {
        outage_draw(d, e);
    } else if (scenario_is_turnover(e->kind)) {
        turnover_draw(d, e);
    } else if (e->kind == FAILURE_ZONE || e->kind == FAILURE_SITE) {
        e->victims = zone_members(d, d->scenario->zone[e->victim]);
        e->other = member_pick(d, d->members & ~e->victims);
    } else if (e->kind == FAILURE_JOIN || e->kind == FAILURE_LONE_JOIN) {
        e->is_unseeded = e->kind == FAILURE_LONE_JOIN && pick(&d->rng, 3) == 0;
        e->victim = d->spare;
        newcomer_add(d, e, e->other);
        if (e->kind == FAILURE_LONE_JOIN && !e->is_unseeded && pick(&d->rng, 2) == 0) {
            newcomer_add(d, e, member_pick(d, d->members));
        }
        e->victims = e->newcomers;
    } else if (e->kind == FAILURE_REPLACE || e->kind == FAILURE_VANISH ||
               (e->kind == FAILURE_DRAIN && members_to_spare(d) > 0)) {
        e->gone = e->victims;
    } else if (e->kind == FAILURE_GATEWAY_PAUSES) {
        e->victims = 1u << SCENARIO_GATEWAY;
    } else if (e->kind == FAILURE_SWITCH_PAUSES) {
        e->victims = (2u << SCENARIO_GATEWAY) - 1;
    } else if (e->kind == FAILURE_DISK_STALLS && pick(&d->rng, 4) == 0) {
        e->victims = d->members;
    }
}

/* Replaces the machines that are gone, and chooses the seeds of all new ones. */
static void
members_change(struct draft *d, struct episode *e)
{
    bool replaces = e->kind == FAILURE_REPLACE || e->kind == FAILURE_REFRESH;
    bool loses_majority = scenario_count(d->members) == 2 && d->scenario->top_level == LEVEL_QUORUM;
    enum seeds setup = d->scenario->seeds;

    if (e->kind == FAILURE_REPLACE) {
        newcomer_add(d, e, e->victim);
    }
    for (unsigned i = 0; (replaces || scenario_is_outage(e->kind)) && i < e->order_count; i++) {
        if ((e->gone >> e->order[i] & 1) != 0) {
            newcomer_add(d, e, e->order[i]);
        }
    }
    e->forgets = e->newcomers != 0 && e->gone != 0 && e->kind != FAILURE_REFRESH &&
                 (pick(&d->rng, 2) == 0 || (replaces && loses_majority));
    d->members = (d->members & ~e->gone) | e->newcomers;
    if (e->seeds == 0) {
        bool has_sole_seed = (setup == SEEDS_FIRST || setup == SEEDS_SOLE) && (d->members & 1) != 0;

        e->seeds = has_sole_seed ? 1u | (e->newcomers & (e->newcomers - 1)) : d->members;
    }
}

/* -- the episodes ------------------------------------------------------------------------------ */

static bool
kind_has_machines(const struct draft *d, enum failure kind)
{
    unsigned count = scenario_count(d->members);

    switch (kind) {
    case FAILURE_ZONE:
    case FAILURE_SITE:
        return count == d->scenario->nodes && scenario_count(zone_members(d, 0)) == 2 &&
               scenario_count(zone_members(d, 1)) == 2;
    case FAILURE_STALLS:
    case FAILURE_DEMOTED:
        return count > 2; /* a cluster of two demotes no node */
    case FAILURE_SHRINK:
    case FAILURE_VANISH:
        return members_to_spare(d) > 0;
    case FAILURE_JOIN:
    case FAILURE_LONE_JOIN:
    case FAILURE_REPLACE:
    case FAILURE_REFRESH:
        return spares_left(d) >= 2;
    case FAILURE_REBOOTS: /* here each stop is a drain, and the last nodes would have to evict */
        return !d->scenario->has_safe_pages || d->scenario->replicas > 2 ||
               d->scenario->top_level < LEVEL_QUORUM || count < 5;
    case FAILURE_STOP_LOST:
    case FAILURE_BLACKOUT:
    case FAILURE_MOST_DIE:
        return spares_left(d) > count / 2;
    default:
        return true;
    }
}

static bool
kind_fits(const struct draft *d, enum failure kind)
{
    const struct scenario *s = d->scenario;
    enum layout layout = kind == FAILURE_ZONE   ? LAYOUT_ZONES
                         : kind == FAILURE_SITE ? LAYOUT_SITES
                         : kind_is_flat(kind)   ? LAYOUT_FLAT
                                                : s->layout;
    enum files files = kind == FAILURE_DISK_STALLS ? FILES_LOG
                       : kind_needs_disks(kind)    ? FILES_DUMP
                                                   : FILES_NONE;

    return s->layout == layout && s->files >= files && kind_has_machines(d, kind) &&
           (s->is_full || !scenario_is_of_device(kind));
}

static enum failure
kind_draw(struct draft *d)
{
    enum failure kind = d->scenario->layout == LAYOUT_ZONES ? FAILURE_ZONE : FAILURE_SITE;

    if (kind_fits(d, kind) && pick(&d->rng, 3) == 0) {
        return kind;
    }
    do {
        kind = (enum failure)pick(&d->rng, FAILURES);
    } while (!kind_fits(d, kind));
    return kind;
}

static enum failure
failure_draw(struct rng *r, enum failure kind)
{
    static const enum failure losses[] = { FAILURE_POWER, FAILURE_CRASH, FAILURE_SPLIT,
                                           FAILURE_FREEZE, FAILURE_RESTART };

    if (kind < FAILURE_ABSENCE) {
        return kind;
    }
    return losses[pick(r, kind == FAILURE_ABSENCE || kind >= FAILURE_ZONE ? 5 : 2)];
}

/* True for the episodes of one node or zone, and the stops of all that every node returns from. */
static bool
kind_is_simple(enum failure kind)
{
    return kind <= FAILURE_EARLY || kind >= FAILURE_ABSENCE;
}

static struct episode
episode_draw(struct draft *d, enum failure kind)
{
    const struct scenario *s = d->scenario;
    struct rng *r = &d->rng;
    unsigned ms =
        failures[kind].least_ms + pick(r, failures[kind].most_ms - failures[kind].least_ms);
    struct episode e = { .kind = kind,
                         .failure = failure_draw(r, kind),
                         .members = d->members,
                         .span = (usec_t)ms * USEC_PER_MSEC,
                         .began = INT64_MAX,
                         .ended = INT64_MAX,
                         .second = INT64_MAX,
                         .alone = INT64_MAX,
                         .together = INT64_MAX,
                         .lost_at = INT64_MAX,
                         .healed = INT64_MAX };

    e.is_audited = pick(r, 3) == 0 && kind_is_simple(kind);
    e.has_wrong_keys =
        (kind == FAILURE_CRASH || kind == FAILURE_RESTART) && s->seeds == SEEDS_ALL && ms % 3 == 0;
    victims_draw(d, &e);
    members_change(d, &e);
    if (kind >= FAILURE_ZONE && s->has_short_timers && pick(r, 4) == 0) {
        e.span += (usec_t)failures[FAILURE_ABSENCE].least_ms * USEC_PER_MSEC;
    }
    if (kind == FAILURE_ABSENCE && !s->has_short_timers) {
        e.span += OUTLASTS;
    }
    return e;
}

static void
episode_add(struct draft *d, enum failure kind)
{
    struct scenario *s = d->scenario;
    struct episode e = episode_draw(d, kind);

    if (kind == FAILURE_DEMOTED) {
        struct episode *stalls = &s->episode[s->count++];

        do {
            *stalls = episode_draw(d, FAILURE_STALLS);
        } while (stalls->victim == e.victim);
        stalls->is_audited = e.is_audited = false;
    }
    s->episode[s->count++] = e;
}

/* Adds an outage that all machines return from together. It shows what their logs have kept. */
static void
recovery_add(struct draft *d)
{
    struct scenario *s = d->scenario;
    struct episode *e = &s->episode[s->count++];
    struct draft before = *d;

    do {
        struct rng r = d->rng;

        *d = before;
        d->rng = r;
        *e = episode_draw(d, s->is_full ? FAILURE_STOP_ALL : FAILURE_BLACKOUT);
    } while ((e->gone | e->early) != 0 || e->pace != 0);
}

void
scenario_draw(struct scenario *s, uint64_t seed, enum failure only, bool changes)
{
    struct draft d = { .scenario = s };
    struct rng *r = &d.rng;

    cluster_draw(s, seed / SCENARIO_FAMILY, only, changes);
    d.members = (1u << s->nodes) - 1;
    d.spare = s->nodes + 1;
    rng_init(r, seed ^ UINT64_C(0x657069736f6465));
    s->burst = pick(r, 8) == 0 ? BURST_LARGE : 1000;
    for (unsigned left = pick(r, 3) > 0 ? 1 : 2 + (pick(r, 3) == 0); left > 0; left--) {
        if (only == FAILURES || kind_fits(&d, only)) {
            episode_add(&d, only != FAILURES ? only : kind_draw(&d));
        }
    }
    assert(s->count > 0);

    struct episode *last = &s->episode[s->count - 1];

    /* Last, because the cache is no longer full afterwards. */
    last->flushes = !last->is_audited && pick(r, 4) == 0 && kind_is_simple(last->kind) &&
                    !scenario_is_outage(last->kind);
    for (struct episode *e = s->episode; e <= last && s->is_full && s->layout == LAYOUT_FLAT; e++) {
        if (e->kind != FAILURE_DEMOTED && kind_is_simple(e->kind) && (changes || pick(r, 5) == 0)) {
            e->changes = 1u << pick(r, 3);
            e->changes |= pick(r, 4) == 0 ? 1u << pick(r, 3) : 0;
            e->lead = e->is_audited ? 0 : (usec_t)rng_below(r, LEAD_MAX);
        }
        if (e->kind == FAILURE_VANISH) {
            e->changes = 0; /* a change waits until a dead node is forgotten or superseded */
            break;
        }
    }
    if (s->files == FILES_LOG && !scenario_is_outage(last->kind) &&
        spares_left(&d) > scenario_count(d.members) / 2 && pick(r, 2) == 0) {
        recovery_add(&d);
    }
}
