/*
 * explore.c - explores the states of a small cluster breadth-first, up to a bound.
 *
 * Nodes crash, are declared dead, return, join and leave. This is the main file of the model
 * checker t/model/places.
 */
#include "effort.h"
#include "initial_state.h"
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

struct step {
    uint32_t    from;
    struct transition by;
};

struct search {
    struct world **front, **next; /* the current level of the search, and the next */
    uint32_t     *front_at, *next_at;
    size_t        fronts, nexts, cap;
    struct step  *step;
    uint32_t      steps, steps_max;
    uint64_t     *seen;           /* hash set of visited states; the size is a power of two */
    uint64_t      mask;
    unsigned      depth;
    bool          full;
    bool          end;            /* the violation appears only after settling */
};

static bool
seen_add(struct search *s, uint64_t hash)
{
    uint64_t i = hash & s->mask;

    hash += hash == 0;
    while (s->seen[i] != 0 && s->seen[i] != hash) {
        i = (i + 1) & s->mask;
    }
    if (s->seen[i] == hash) {
        return false;
    }
    s->seen[i] = hash;
    return true;
}

static void
found(struct search *s, struct world *w, uint32_t from, struct transition by)
{
    if (!seen_add(s, world_hash(w))) {
        world_free(w);
        return;
    }
    if (s->steps == s->steps_max) {
        s->full = true;
        world_free(w);
        return;
    }
    if (s->nexts == s->cap) {
        s->cap = s->cap ? 2 * s->cap : 1024;
        s->next = realloc(s->next, s->cap * sizeof *s->next);
        s->next_at = realloc(s->next_at, s->cap * sizeof *s->next_at);
    }
    s->step[s->steps] = (struct step){ from, by };
    s->next[s->nexts] = w;
    s->next_at[s->nexts++] = s->steps++;
}

/* Checks convergence from one in `every` states. */
static void
check_end(struct search *s, const struct world *w, uint32_t at, unsigned every)
{
    struct world *end;

    if (at % every != 0 || model.wrong[0] != '\0') {
        return;
    }
    end = world_copy(w);
    world_settle(end, NULL);
    world_check_end(end);
    s->end = model.wrong[0] != '\0';
    world_free(end);
}

bool
move_is_one(struct transition m, unsigned workers)
{
    switch ((enum move_kind)m.kind) {
    case MOVE_ADOPT:
        return m.j == 0 && m.w < workers;
    case MOVE_SWEEP:
    case MOVE_HAND_OFF:
    case MOVE_VOTE:
    case MOVE_FOLLOW:
    case MOVE_TIMEOUT:
    case MOVE_EXIT:
    case MOVE_KILL:
    case MOVE_START:
        return m.j == 0 && m.w == 0;
    case MOVE_WRITE:
        return m.j <= 1 && m.w < workers;
    case MOVE_REST:
        return m.j <= 1 && m.w == 0;
    case MOVE_EFFECT:
    case MOVE_GIVE_UP:
    case MOVE_PULL:
    case MOVE_PAGE:
    case MOVE_DROP:
    case MOVE_GAP:
        return m.i != m.j && m.w < workers;
    default:
        return m.i != m.j && m.w == 0;
    }
}

struct world *
initial_state_build(const struct initial_state *c)
{
    static const struct initial_state *built_for;
    static bool built_facts;
    static struct world *built; /* a random walk starts from it twice */
    struct world *w;

    model.workers = c->workers;
    model.all = c->all;
    model.gaps = (c->left.drops > 0 && c->left.starts + c->left.burials + c->left.rests > 0) ||
                 (c->left.burials > 1 && !c->all);
    model.exits_whole = c->left.rests == 1 && c->left.kills + c->left.burials == 0;
    if (built_for != c || built_facts != model.facts) {
        enum rule without = model.without;

        if (built) {
            world_free(built);
        }
        model.without = RULE_NONE;
        built = world_new(c->nodes, c->first, c->second, c->third);
        built_for = c;
        built_facts = model.facts;
        model.without = without;
    }
    w = world_copy(built);
    w->left = c->left;
    model.wrong[0] = '\0';
    return w;
}

void
initial_state_print(const struct initial_state *c, FILE *out)
{
    fprintf(out, "%s, level %s, %u worker%s: ", c->name, c->all ? "all" : "one", c->workers,
            c->workers == 1 ? "" : "s");
}

static void
expand(struct search *s, struct world *w, uint32_t at)
{
    for (unsigned kind = 0; kind < MOVES; kind++) {
        for (unsigned k = 0; k < MODEL_NODES * MODEL_NODES * WORKERS_MAX; k++) {
            struct transition m = { (uint8_t)kind, (uint8_t)(k / 2 / MODEL_NODES),
                              (uint8_t)(k / 2 % MODEL_NODES), k % 2 };
            struct world *next;

            if (!move_is_one(m, model.workers)) {
                continue;
            }
            next = world_copy(w);
            if (!transition_apply(next, m)) {
                world_free(next);
                continue;
            }
            found(s, next, at, m);
            if (model.wrong[0] != '\0') {
                return;
            }
        }
    }
}

static void
trace(const struct initial_state *c, const struct search *s, uint32_t at, bool end)
{
    struct transition way[256];
    unsigned n = 0;
    struct world *w = initial_state_build(c);

    for (; at != 0 && n < 256; at = s->step[at].from) {
        way[n++] = s->step[at].by;
    }
    world_print(w, stdout);
    while (n-- > 0) {
        printf("    ");
        transition_print(way[n], stdout);
        transition_apply(w, way[n]);
        world_print(w, stdout);
    }
    if (end) {
        world_settle(w, stdout);
        world_print(w, stdout);
    }
    world_free(w);
}

static bool
look(const struct initial_state *c, uint32_t states, bool show, unsigned every)
{
    struct search s = { .steps_max = states, .mask = 1 };
    struct world *w;
    struct timespec a, b;
    uint32_t bad = UINT32_MAX;

    clock_gettime(CLOCK_MONOTONIC, &a);
    while (s.mask < 2u * states) {
        s.mask <<= 1;
    }
    s.seen = calloc(s.mask--, sizeof *s.seen);
    s.step = malloc(states * sizeof *s.step);
    w = initial_state_build(c);
    found(&s, w, 0, (struct transition){ 0 });
    while (s.nexts > 0 && bad == UINT32_MAX) {
        struct world **front = s.next;
        uint32_t *front_at = s.next_at;
        size_t n = s.nexts;

        s.next = NULL;
        s.next_at = NULL;
        s.nexts = s.cap = 0;
        for (size_t i = 0; i < n; i++) {
            if (bad == UINT32_MAX) {
                world_check(front[i]);
                check_end(&s, front[i], front_at[i], every);
                bad = model.wrong[0] != '\0' ? front_at[i] : bad;
            }
            if (bad == UINT32_MAX && !s.full) {
                expand(&s, front[i], front_at[i]);
                bad = model.wrong[0] != '\0' ? s.steps - 1 : bad;
            }
            world_free(front[i]);
        }
        free(front);
        free(front_at);
        s.depth++;
    }
    clock_gettime(CLOCK_MONOTONIC, &b);
    initial_state_print(c, stdout);
    printf("%" PRIu32 " states, %u steps deep%s, %.1f s: %s\n", s.steps, s.depth - 1,
           s.full ? " (incomplete)" : "",
           (double)(b.tv_sec - a.tv_sec) + (double)(b.tv_nsec - a.tv_nsec) / 1e9,
           bad == UINT32_MAX ? "ok" : model.wrong);
    if (bad != UINT32_MAX && show) {
        trace(c, &s, bad, s.end);
    }
    for (size_t i = 0; i < s.nexts; i++) {
        world_free(s.next[i]);
    }
    free(s.next);
    free(s.next_at);
    free(s.seen);
    free(s.step);
    fflush(stdout);
    return bad == UINT32_MAX;
}

/* -- scenarios --------------------------------------------------------------------------------- */

static const struct initial_state scenes[] = {
    /* 0 */
    { "a node crashes and returns", 2, 0, 1, 0, 1, true, { .writes = 2, .kills = 1, .starts = 1 } },
    { "a node crashes and returns", 2, 0, 1, 0, 1, false,
      { .writes = 2, .kills = 1, .starts = 1 } },
    { "a node is declared dead", 2, 0, 1, 0, 1, true, { .writes = 2, .burials = 1 } },
    { "a node is declared dead", 2, 0, 1, 0, 1, false, { .writes = 2, .burials = 1 } },
    { "a node joins", 2, 0, 1, 2, 1, true, { .writes = 2, .starts = 1 } },
    /* 5 */
    { "a node joins", 2, 0, 1, 2, 1, false, { .writes = 2, .starts = 1 } },
    { "a node joins", 2, 0, 1, 2, 2, true, { .writes = 1, .starts = 1 } },
    { "a node stops or leaves", 2, 0, 1, 0, 1, true, { .writes = 2, .rests = 1 } },
    { "a node stops or leaves", 2, 0, 1, 0, 1, false, { .writes = 2, .rests = 1 } },
    { "a node is declared dead", 2, 0, 1, 0, 2, true, { .writes = 1, .burials = 1 } },
    /* 10 */
    { "too many records", 2, 0, 1, 0, 1, false, { .writes = 2, .drops = 1 } },
    { "one of three crashes and returns", 3, 0, 1, 0, 1, true,
      { .writes = 2, .kills = 1, .starts = 1 } },
    { "one of three is declared dead", 3, 0, 1, 0, 1, true, { .writes = 2, .burials = 1 } },
    { "two of three are declared dead", 3, 0, 1, 0, 1, true, { .writes = 1, .burials = 2 } },
    { "one of three stops or leaves", 3, 0, 1, 0, 1, true, { .writes = 2, .rests = 1 } },
    /* 15 */
    { "one of three is declared dead", 3, 1, 0, 1, 2, false, { .writes = 3, .burials = 1 } },
    { "one of three crashes, and a poll times out", 3, 0, 1, 0, 1, true,
      { .writes = 2, .kills = 1, .starts = 1, .timeouts = 1 } },
    { "one of three is declared dead by a minority", 3, 0, 1, 0, 1, true,
      { .writes = 2, .burials = 1, .timeouts = 1 } },
    { "a node joins while one is declared dead", 2, 0, 1, 2, 1, true,
      { .writes = 2, .starts = 1, .burials = 1 } },
    { "a node joins while one crashes", 2, 0, 1, 2, 1, true,
      { .writes = 2, .starts = 2, .kills = 1 } },
    /* 20 */
    { "two nodes declare each other dead", 2, 0, 1, 0, 1, false, { .writes = 2, .burials = 2 } },
    { "a node joins while one leaves", 2, 0, 1, 2, 1, true,
      { .writes = 2, .starts = 1, .rests = 1 } },
    { "both replicas restart", 3, 0, 1, 0, 1, true, { .writes = 2, .starts = 2, .kills = 2 } },
    { "a node joins while records are dropped", 2, 0, 1, 2, 1, false,
      { .writes = 2, .starts = 1, .drops = 1 } },
    { "both replicas stop or leave", 3, 0, 1, 0, 1, true, { .writes = 1, .rests = 2 } },
    /* 25 */
    { "one of three is declared dead and one crashes", 3, 0, 1, 0, 1, true,
      { .writes = 1, .burials = 1, .kills = 1 } },
    { "a node that is declared dead leaves", 3, 0, 1, 0, 1, true,
      { .writes = 2, .burials = 1, .rests = 1 } },
    { "a node is declared dead and the other crashes", 2, 0, 1, 0, 1, false,
      { .writes = 1, .burials = 1, .kills = 1 } },
    { "a node crashes while records are dropped", 2, 0, 1, 0, 1, false,
      { .writes = 1, .drops = 1, .kills = 1 } },
    { "a node is declared dead while records are dropped", 2, 0, 1, 0, 1, false,
      { .writes = 1, .drops = 1, .burials = 1 } },
    /* 30 */
    { "a node stops while records are dropped", 2, 0, 1, 0, 1, false,
      { .writes = 2, .drops = 1, .rests = 1 } },
};
#define SCENES (sizeof scenes / sizeof scenes[0])

/* Runs the mutants. Each omits one rule, and the search must find a violation. */
static bool
look_without(void)
{
    static const struct {
        const char *text;
        unsigned    scene;
        uint64_t    seed; /* of a walk that has detected it; the search goes on from there */
    } rule[RULES] = {
        [RULE_AGREE] = { "no ring barrier", 2, 364 },
        [RULE_COPY] = { "a node declared dead continues without a resync", 2, 26 },
        [RULE_REFUSE] = { "records from a former primary are accepted", 2, 246 },
        [RULE_TOLD] = { "a page is read before all workers replicate to the requester", 6, 3628 },
        [RULE_TOMBSTONES] = { "deletions leave no tombstone", 3, 30 },
        [RULE_HANDOFF] = { "unverified records are dropped without a handoff", 3, 27 },
    };
    bool good = true;

    for (unsigned r = 1; r < RULES; r++) {
        model.facts = r == RULE_TOLD; /* with votes, its walks are too long to be found */
        printf("mutant (%s), must fail: ", rule[r].text);
        model.without = (enum rule)r;
        if (random_walk(&scenes[rule[r].scene], 20000, rule[r].seed, false)) {
            good = false;
            printf("NOT DETECTED\n");
        }
    }
    model.without = RULE_NONE;
    return good;
}

static unsigned long
option(int argc, char **argv, const char *name, unsigned long otherwise)
{
    for (int i = 1; i + 1 < argc; i++) {
        if (strcmp(argv[i], name) == 0) {
            return strtoul(argv[i + 1], NULL, 0);
        }
    }
    return otherwise;
}

/*
 * --states N: state limit per scenario; --ways N: random walks per scenario; --scene N: only this
 * scenario; --rules 0: skip the mutants; --seed N: of the first walk; --facts 1: without voters,
 * as during an upgrade, and without the mutants.
 */
int
main(int argc, char **argv)
{
    uint32_t states = (uint32_t)option(argc, argv, "--states", effort(40, 2000));
    unsigned ways = (unsigned)option(argc, argv, "--ways", effort(2, 150));
    unsigned only = (unsigned)option(argc, argv, "--scene", SCENES);
    uint64_t seed = option(argc, argv, "--seed", 1);
    bool good = true;

    model.facts = option(argc, argv, "--facts", 0) != 0;
    for (unsigned i = 0; i < SCENES; i++) {
        if (only != SCENES && only != i) {
            continue;
        }
        good = (states == 0 || look(&scenes[i], states, true, 32)) && good;
        good = (ways == 0 || random_walk(&scenes[i], ways, seed, true)) && good;
    }
    if (only == SCENES && !model.facts && option(argc, argv, "--rules", effort(0, 1))) {
        good = look_without() && good;
    }
    return good ? 0 : 1;
}
