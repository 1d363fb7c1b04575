#include "scenario.h"
#include "base/rng.h"
#include <stdio.h>

#define BURST_LARGE 90000u /* more writes than the smallest table of requests holds */
#define LEAD_MAX    (1200 * USEC_PER_MSEC) /* most changes of settings are complete by then */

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
};

const char *
scenario_word(enum failure failure)
{
    return failures[failure].word;
}

static struct episode
episode_draw(const struct scenario *s, struct rng *r, enum failure only)
{
    enum failure f = only != FAILURES ? only : (enum failure)rng_below(r, FAILURES);
    uint64_t ms = failures[f].least_ms + rng_below(r, failures[f].most_ms - failures[f].least_ms);

    return (struct episode){ .failure = f,
                             .victim = (unsigned)rng_below(r, s->nodes),
                             .span = (usec_t)ms * USEC_PER_MSEC,
                             .is_audited = rng_below(r, 3) == 0,
                             .began = INT64_MAX,
                             .ended = INT64_MAX,
                             .healed = INT64_MAX };
}

void
scenario_draw(struct scenario *s, uint64_t seed, enum failure only, bool changes)
{
    struct rng r;

    rng_init(&r, seed / SCENARIO_FAMILY ^ UINT64_C(0x70726f6d697365));
    *s = (struct scenario){ .nodes = rng_below(&r, 4) > 0 ? 3 : 4 + (unsigned)rng_below(&r, 2) };
    s->replicas = rng_below(&r, 4) > 0 ? 3 : 2;
    s->workers = 1 + (unsigned)rng_below(&r, 2);
    s->has_disks = rng_below(&r, 2) == 0;
    s->resyncs_slowly = rng_below(&r, 5) == 0;
    s->rations_flash = rng_below(&r, 5) == 0;
    s->has_long_values = rng_below(&r, 3) == 0;
    s->gets_levels_late = rng_below(&r, 3) == 0;
    rng_init(&r, seed ^ UINT64_C(0x657069736f6465));
    s->burst = rng_below(&r, 8) == 0 ? BURST_LARGE : 1000;
    s->count = 1 + (rng_below(&r, 5) == 0);
    for (unsigned i = 0; i < s->count; i++) {
        s->episode[i] = episode_draw(s, &r, only);
    }
    /* Last, because the cache is no longer full afterwards. */
    struct episode *last = &s->episode[s->count - 1];

    last->flushes = !last->is_audited && rng_below(&r, 4) == 0;
    for (struct episode *e = s->episode; e <= last; e++) {
        e->changes = changes || rng_below(&r, 5) == 0 ? 1u << rng_below(&r, 3) : 0;
        e->changes |= e->changes != 0 && rng_below(&r, 4) == 0 ? 1u << rng_below(&r, 3) : 0;
        e->lead = e->is_audited ? 0 : (usec_t)rng_below(&r, LEAD_MAX);
    }
}

void
scenario_print(const struct scenario *s)
{
    fprintf(stderr, "%u nodes, %u replicas, %u workers, %s%s%s%s%s\n", s->nodes, s->replicas,
            s->workers, s->has_disks ? "data directories" : "no data directories",
            s->resyncs_slowly ? ", slow resync" : "", s->rations_flash ? ", flash_write_rate" : "",
            s->has_long_values ? ", long values" : "", s->gets_levels_late ? ", late levels" : "");
    for (const struct episode *e = s->episode; e < s->episode + s->count; e++) {
        fprintf(stderr, "  %s of node %u%s%s", scenario_word(e->failure), e->victim,
                e->is_audited ? ", audited" : "", e->flushes ? ", with flush_all" : "");
        if (e->changes != 0) {
            fprintf(stderr, ", %.3f s after a change of%s%s%s", (double)e->lead / 1e6,
                    e->changes & CHANGES_REPLICAS ? " replicas" : "",
                    e->changes & CHANGES_PLACEMENT ? " placement" : "",
                    e->changes & CHANGES_RULES ? " rules" : "");
        }
        const usec_t at[] = { e->began, e->ended, e->healed };

        for (unsigned i = 0; i < 3 && at[i] != INT64_MAX; i++) {
            fprintf(stderr, ", %s %.3f",
                    i == 0   ? "from"
                    : i == 1 ? "to"
                             : "in sync at",
                    (double)at[i] / 1e6);
        }
        fputc('\n', stderr);
    }
}
