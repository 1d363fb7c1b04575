#include "scenario.h"
#include "base/rng.h"
#include <stdio.h>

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
    [FAILURE_ABSENCE] = { "absence", 13000, 20000 },
    [FAILURE_REPLACE] = { "replace", 1500, 8000 },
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

static void
cluster_draw(struct scenario *s, uint64_t family, enum failure only, bool changes)
{
    size_t turn = family % (sizeof clusters / sizeof *clusters);
    struct rng r;

    rng_init(&r, family ^ UINT64_C(0x70726f6d697365));
    *s = (struct scenario){ .layout = changes                ? LAYOUT_FLAT
                                      : only == FAILURE_ZONE ? LAYOUT_ZONES
                                      : only == FAILURE_SITE ? LAYOUT_SITES
                                                             : clusters[turn].layout,
                            .is_full =
                                clusters[turn].is_full || changes || scenario_is_of_device(only) };
    s->nodes = pick(&r, 4) > 0 ? 3 : 4 + pick(&r, 2);
    s->replicas = pick(&r, 4) > 0 ? 3 : 2;
    s->workers = 1 + pick(&r, 2);
    s->has_disks = pick(&r, 2) == 0 || scenario_stops_all(only) || s->layout == LAYOUT_SITES;
    s->resync_kb = pick(&r, 5) == 0 ? 1024 : 0;
    s->rations_flash = pick(&r, 5) == 0 && s->is_full;
    s->has_long_values = pick(&r, 3) == 0;
    s->gets_levels_late = pick(&r, 3) == 0 && s->is_full && s->layout == LAYOUT_FLAT;
    s->resync_kb = pick(&r, s->is_full ? 16 : 3) == 0 ? CRAWL_KB : s->resync_kb;
    s->has_short_timers = pick(&r, 4) > 0;
    s->has_safe_pages = pick(&r, 2) == 0 && !s->is_full;
    if (s->layout != LAYOUT_FLAT) {
        s->nodes = s->layout == LAYOUT_ZONES ? 6 : 4;
        s->replicas = 3;
    } else if (!s->is_full) {
        s->nodes = 3 + pick(&r, 4);
        s->replicas = 2 + pick(&r, 2);
    }
    s->machines = s->nodes + 1 + (s->layout == LAYOUT_SITES);
}

/* -- the episodes ------------------------------------------------------------------------------ */

static bool
kind_fits(const struct scenario *s, enum failure kind)
{
    if (kind == FAILURE_ZONE || kind == FAILURE_SITE) {
        return s->layout == (kind == FAILURE_ZONE ? LAYOUT_ZONES : LAYOUT_SITES);
    }
    return scenario_is_of_device(kind) ? s->is_full : !scenario_stops_all(kind) || s->has_disks;
}

static enum failure
kind_draw(const struct scenario *s, struct rng *r)
{
    enum failure kind = s->layout == LAYOUT_ZONES ? FAILURE_ZONE : FAILURE_SITE;

    if (s->layout != LAYOUT_FLAT && pick(r, 2) == 0) {
        return kind;
    }
    do {
        kind = (enum failure)pick(r, FAILURES);
    } while (!kind_fits(s, kind));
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

static void
victims_draw(const struct scenario *s, struct rng *r, struct episode *e)
{
    e->victim = pick(r, s->nodes);
    e->victims = 1u << e->victim;
    if (e->kind == FAILURE_ZONE || e->kind == FAILURE_SITE) {
        e->victim -= e->victim % 2;
        e->victims = 3u << e->victim;
    } else if (e->kind == FAILURE_JOIN || e->kind == FAILURE_LONE_JOIN) {
        e->victim = s->nodes;
        e->victims = 1u << e->victim;
    } else if (scenario_stops_all(e->kind)) {
        e->victims = (1u << s->machines) - 1;
    }
}

static struct episode
episode_draw(const struct scenario *s, struct rng *r, enum failure kind)
{
    unsigned ms =
        failures[kind].least_ms + pick(r, failures[kind].most_ms - failures[kind].least_ms);
    struct episode e = { .kind = kind,
                         .failure = failure_draw(r, kind),
                         .span = (usec_t)ms * USEC_PER_MSEC,
                         .is_audited = pick(r, 3) == 0,
                         .began = INT64_MAX,
                         .ended = INT64_MAX,
                         .second = INT64_MAX,
                         .alone = INT64_MAX,
                         .healed = INT64_MAX };

    victims_draw(s, r, &e);
    e.is_final = kind == FAILURE_REPLACE || (kind == FAILURE_DRAIN && s->nodes > 3);
    e.forgets = kind == FAILURE_REPLACE && pick(r, 2) == 0;
    e.is_unseeded = kind == FAILURE_LONE_JOIN && pick(r, 2) == 0;
    if (kind >= FAILURE_ZONE && s->has_short_timers && pick(r, 4) == 0) {
        e.span += (usec_t)failures[FAILURE_ABSENCE].least_ms * USEC_PER_MSEC;
    }
    if (kind == FAILURE_ABSENCE && !s->has_short_timers) {
        e.span += OUTLASTS;
    }
    if (scenario_stops_all(kind) && pick(r, 4) > 0) {
        e.pace = 1 + (usec_t)pick(r, pick(r, 3) > 0 ? 1500 : 9000) * USEC_PER_MSEC;
    }
    return e;
}

/* True if the next episode would have other nodes, or no room in the scenario. */
static bool
episode_is_last(const struct scenario *s, const struct episode *e)
{
    return e->is_final || e->victim == s->nodes || e->kind == FAILURE_DEMOTED;
}

void
scenario_draw(struct scenario *s, uint64_t seed, enum failure only, bool changes)
{
    struct episode *last;
    struct rng r;

    cluster_draw(s, seed / SCENARIO_FAMILY, only, changes);
    rng_init(&r, seed ^ UINT64_C(0x657069736f6465));
    s->burst = pick(&r, 8) == 0 ? BURST_LARGE : 1000;
    unsigned left = 1 + (pick(&r, 5) == 0);

    do {
        struct episode e = episode_draw(s, &r, only != FAILURES ? only : kind_draw(s, &r));

        if (e.kind == FAILURE_DEMOTED) {
            struct episode *stalls = &s->episode[s->count++];

            do {
                *stalls = episode_draw(s, &r, FAILURE_STALLS);
            } while (stalls->victim == e.victim);
            stalls->is_audited = e.is_audited = false;
        }
        last = &s->episode[s->count++];
        *last = e;
    } while (--left > 0 && !episode_is_last(s, last));
    /* Last, because the cache is no longer full afterwards. */
    last->flushes = !last->is_audited && pick(&r, 4) == 0 && !scenario_stops_all(last->kind);
    for (struct episode *e = s->episode; e <= last && s->is_full && s->layout == LAYOUT_FLAT; e++) {
        if (e->kind != FAILURE_DEMOTED && (changes || pick(&r, 5) == 0)) {
            e->changes = 1u << pick(&r, 3);
            e->changes |= pick(&r, 4) == 0 ? 1u << pick(&r, 3) : 0;
            e->lead = e->is_audited ? 0 : (usec_t)rng_below(&r, LEAD_MAX);
        }
    }
}

/* -- printing ---------------------------------------------------------------------------------- */

static void
episode_print(const struct episode *e)
{
    const usec_t at[] = { e->began, e->ended, e->healed };
    static const char *const word[] = { "from", "to", "in sync at" };

    fprintf(stderr, "  %s%s%s of node %u%s%s%s",
            e->kind != e->failure ? scenario_word(e->kind) : "", e->kind != e->failure ? ": " : "",
            scenario_word(e->failure), e->victim, e->is_audited ? ", audited" : "",
            e->flushes ? ", with flush_all" : "",
            e->forgets       ? ", with forget"
            : e->is_unseeded ? ", without seeds"
                             : "");
    if (e->pace != 0) {
        fprintf(stderr, ", one by one with pauses of %.3f s", (double)e->pace / 1e6);
    }
    if (e->changes != 0) {
        fprintf(stderr, ", %.3f s after a change of%s%s%s", (double)e->lead / 1e6,
                e->changes & CHANGES_REPLICAS ? " replicas" : "",
                e->changes & CHANGES_PLACEMENT ? " placement" : "",
                e->changes & CHANGES_RULES ? " rules" : "");
    }
    for (unsigned i = 0; i < 3 && at[i] != INT64_MAX; i++) {
        fprintf(stderr, ", %s %.3f", word[i], (double)at[i] / 1e6);
    }
    fputc('\n', stderr);
}

void
scenario_print(const struct scenario *s)
{
    static const char *const layout[] = { "", " in three zones", " in two sites" };

    fprintf(stderr, "%u nodes%s, %u replicas, %u workers, %s, %s%s%s%s%s%s", s->nodes,
            layout[s->layout], s->replicas, s->workers, s->is_full ? "full" : "half full",
            s->has_disks ? "data directories" : "no data directories",
            s->rations_flash ? ", flash_write_rate" : "", s->has_long_values ? ", long values" : "",
            s->gets_levels_late ? ", late levels" : "", s->has_short_timers ? ", short timers" : "",
            s->has_safe_pages ? ", pages at all" : "");
    if (s->resync_kb != 0) {
        fprintf(stderr, ", resync_rate=%uk", s->resync_kb);
    }
    fputc('\n', stderr);
    for (const struct episode *e = s->episode; e < s->episode + s->count; e++) {
        episode_print(e);
    }
}
