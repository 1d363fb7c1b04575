#include "start_case.h"
#include "base/rng.h"
#include <assert.h>
#include <stdio.h>

#define ORDERS     6u
#define FILE_SETS  (FILES_KINDS * FILES_KINDS * FILES_KINDS)
#define FULL_CASES (FILE_SETS * ORDERS * SEEDS_KINDS)

static void
files_choose(struct start_case *c, unsigned set)
{
    unsigned earlier = 0;

    c->history = c->seeds;
    for (unsigned node = 0; node < NODES; node++, set /= FILES_KINDS) {
        enum files files = (enum files)(set % FILES_KINDS);

        c->files[node] = files;
        c->stop_order[node] = node;
        c->history = c->history * 3 + (files == FILES_EARLIER ? 1 : files == FILES_MEMORY ? 2 : 0);
        earlier += files == FILES_EARLIER;
    }
    /* One of three nodes that stop in turn is the last. The reverse order makes that a new case. */
    if (earlier == NODES) {
        c->files[0] = FILES_CURRENT;
        c->stop_order[0] = NODES - 1;
        c->stop_order[NODES - 1] = 0;
    }
}

static void
timing_draw(struct start_case *c, uint64_t seed)
{
    /* On both sides of the deadlines of 10 s and 30 s, and of the 3 s of a node without seeds. */
    static const usec_t gaps[] = { 1, 6, 14, 40 };
    struct rng rng;

    rng_init(&rng, seed * START_CASES + c->number);
    for (unsigned i = 0; i < NODES - 1; i++) {
        c->gap[i] = gaps[rng_below(&rng, sizeof gaps / sizeof *gaps)] * USEC_PER_SEC;
    }
    c->is_silent = rng_below(&rng, 2) == 0;
}

void
start_case_list(uint64_t seed, struct start_case ret[static START_CASES])
{
    unsigned count = 0;

    for (unsigned i = 0; i < 2 * FULL_CASES; i++) {
        unsigned order = i % ORDERS;
        struct start_case c = { .number = count,
                                .seeds = (enum seeds)(i % FULL_CASES / (ORDERS * FILE_SETS)),
                                .starts = i < FULL_CASES ? NODES : NODES - 1 };

        c.order[0] = order / 2;
        c.order[1] = (c.order[0] + 1 + order % 2) % NODES;
        c.order[2] = (c.order[0] + 2 - order % 2) % NODES;
        files_choose(&c, i / ORDERS % FILE_SETS);
        timing_draw(&c, seed);
        enum files last = c.files[c.order[NODES - 1]];

        if (c.starts == NODES || (last != FILES_NONE && last != FILES_FOREIGN)) {
            assert(count < START_CASES && c.history < START_HISTORIES);
            ret[count++] = c;
        }
    }
    assert(count == START_CASES);
}

const char *
start_case_text(const struct start_case *c)
{
    static const char *const files[] = { "current", "earlier", "none", "foreign", "memory" };
    static const char *const seeds[] = { "all are seeds", "0 is the sole seed", "0 has no join" };
    static char text[160];
    const unsigned *o = c->order;
    char last[16] = "never";

    if (c->starts == NODES) {
        snprintf(last, sizeof last, "+%d s", (int)(c->gap[1] / USEC_PER_SEC));
    }
    snprintf(text, sizeof text, "%u %s, +%d s %u %s, %s %u %s; %s; stopped machines %s", o[0],
             files[c->files[o[0]]], (int)(c->gap[0] / USEC_PER_SEC), o[1], files[c->files[o[1]]],
             last, o[2], files[c->files[o[2]]], seeds[c->seeds],
             c->is_silent ? "are silent" : "refuse");
    return text;
}

bool
start_case_has_data(const struct start_case *c, unsigned node)
{
    return c->files[node] == FILES_CURRENT || c->files[node] == FILES_EARLIER;
}
