/*
 * random_walk.c - follows random paths to states too deep for exhaustive search.
 *
 * A path that violates an invariant is shrunk.
 */
#include "base/rng.h"
#include "initial_state.h"
#include <inttypes.h>
#include <string.h>

#define WAY_MAX 80

struct way {
    struct transition move[WAY_MAX];
    unsigned    count;
};

/* Replays a path up to the first violation. Skips transitions that are not enabled. */
static bool
way_fails(const struct initial_state *c, const struct way *way, FILE *log)
{
    struct world *w = initial_state_build(c);

    for (unsigned i = 0; i < way->count && model.wrong[0] == '\0'; i++) {
        if (transition_apply(w, way->move[i])) {
            world_check(w);
            if (log) {
                fputs("    ", log);
                transition_print(way->move[i], log);
                world_print(w, log);
            }
        }
    }
    if (model.wrong[0] == '\0') {
        world_settle(w, log);
        world_check_end(w);
        if (log) {
            world_print(w, log);
        }
    }
    world_free(w);
    return model.wrong[0] != '\0';
}

static void
way_draw(const struct initial_state *c, struct rng *rng, struct way *way)
{
    struct world *w = initial_state_build(c);
    unsigned idle = 0;

    way->count = 0;
    while (way->count < WAY_MAX && idle < 2000 && model.wrong[0] == '\0') {
        struct transition m = { (uint8_t)rng_below(rng, MOVES),
                                (uint8_t)rng_below(rng, MODEL_NODES),
                                (uint8_t)rng_below(rng, MODEL_NODES),
                                (uint8_t)rng_below(rng, c->workers) };

        /* Pick budgeted transitions less often, so they spread over the path. */
        if (!move_is_one(m, c->workers) || (m.kind >= MOVE_WRITE && rng_below(rng, 4) != 0) ||
            !transition_apply(w, m)) {
            idle++;
            continue;
        }
        idle = 0;
        way->move[way->count++] = m;
        world_check(w);
    }
    world_free(w);
}

static void
way_shrink(const struct initial_state *c, struct way *way)
{
    bool again = true;

    while (again) {
        again = false;
        for (unsigned i = way->count; i > 0; i--) {
            struct way less = *way;

            less.count--;
            memmove(&less.move[i - 1], &less.move[i], (less.count - i + 1) * sizeof less.move[0]);
            if (way_fails(c, &less, NULL)) {
                *way = less;
                again = true;
            }
        }
    }
}

bool
random_walk(const struct initial_state *c, unsigned ways, uint64_t seed, bool show)
{
    for (uint64_t n = seed; n < seed + ways; n++) {
        struct rng rng;
        struct way way;

        rng_init(&rng, n);
        way_draw(c, &rng, &way);
        if (!way_fails(c, &way, NULL)) {
            continue;
        }
        way_shrink(c, &way);
        (void)way_fails(c, &way, NULL);
        initial_state_print(c, stdout);
        printf("seed %" PRIu64 ": %s\n", n, model.wrong);
        if (show) {
            (void)way_fails(c, &way, stdout);
        }
        return false;
    }
    initial_state_print(c, stdout);
    printf("%u random walks: ok\n", ways);
    fflush(stdout);
    return true;
}
