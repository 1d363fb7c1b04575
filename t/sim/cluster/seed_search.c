#include "seed_search.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HUNT_MOST  1000u /* seeds in which a planted bug must be found */
#define KNOWN_MORE 200u  /* and if the known seed does not find it any more */

unsigned
seed_search_seeds(const struct run_options *w)
{
    struct run_options one = *w;
    unsigned failed = 0;
    char why[WISH_WHY_MAX];

    one.quiet = true;
    for (uint64_t seed = w->seed; seed < w->seed + w->seeds; seed++) {
        if (run_options_fails(&one, seed, why)) {
            printf("%s\n  %s\n", run_options_text(&one, seed), why);
            fflush(stdout);
            failed++;
        }
    }
    printf("nodes: %u of %" PRIu64 " seeds fail\n", failed, w->seeds);
    return failed;
}

/* The first seed from `first` on that finds the bug, or 0. */
static uint64_t
planted_seed(enum mutant p, uint64_t first, unsigned most, char why[WISH_WHY_MAX])
{
    struct run_options w = {
        .large = UINT32_MAX, .planted = p, .quiet = true, .cuts = mutant_needs_cuts(p)
    };

    for (uint64_t seed = first; seed < first + most; seed++) {
        struct run_options sane = w;

        sane.planted = MUTANT_NOTHING;
        if (run_options_fails(&w, seed, why) && !run_options_fails(&sane, seed, NULL)) {
            return seed; /* by the bug alone */
        }
    }
    fprintf(stderr, "nodes: the planted bug '%s' is not found in %u seeds from %" PRIu64 "\n",
            mutant_word(p), most, first);
    return 0;
}

/* By which seed each is known to be found; doc/simulation.md has them. */
static const unsigned known[MUTANTS] = {
    [MUTANT_SWAP] = 1,       [MUTANT_DROP] = 1,      [MUTANT_TWICE] = 1,
    [MUTANT_FORGET] = 1,     [MUTANT_UNDELETED] = 1, [MUTANT_UNFLUSHED] = 8,
    [MUTANT_STALE] = 1,      [MUTANT_SILENT] = 1,    [MUTANT_UNTOLD] = 1,
    [MUTANT_HASTY] = 46,     [MUTANT_NAMELESS] = 4,  [MUTANT_UNBURIED] = 22,
    [MUTANT_DEPOSED] = 51,   [MUTANT_EARLY] = 4,     [MUTANT_HALF] = 144,
    [MUTANT_TRUSTING] = 3,   [MUTANT_CONTENT] = 46,  [MUTANT_DROPPED] = 6,
};

unsigned
seed_search_known(void)
{
    unsigned missed = 0;
    char why[WISH_WHY_MAX];

    for (unsigned i = MUTANT_NOTHING + 1; i < MUTANTS; i++) {
        enum mutant p = (enum mutant)i;
        uint64_t seed = known[i] ? planted_seed(p, known[i], 1, why) : 0;

        seed = seed ? seed : planted_seed(p, 1, KNOWN_MORE, why);
        missed += seed == 0;
        if (seed) {
            printf("planted bug '%s': found with seed %" PRIu64 "\n", mutant_word(p), seed);
        }
    }
    return missed;
}

/* -- the page ---------------------------------------------------------------------------------- */

#define PAGE_HEADING "## Whole nodes\n"

static const char page_text[] = PAGE_HEADING
    "\n"
    "Written by `t/sim/nodes --planted --page`, which `make sim` runs too. Three to ten "
    "whole nodes in one process, with their workers, links, gossip and stores, on "
    "simulated wires and clocks. A seed draws how many there are, one to three copies of "
    "a key, the level `one`, `all` or `quorum` at which writes are answered, what clients "
    "ask in three protocols, and what goes wrong: loss, delay, partitions, resets, full "
    "queues, stopped, slow and stalled processes, crashes, power cuts, leaving and "
    "joining. In every other run a node that is started again still has its records, up "
    "to a second old; in some of these runs all end at once, or are stopped at once. "
    "`make sim-nodes` runs as many "
    "seeds as there is time for, `t/sim/nodes --seed N --plan` repeats one, `--shrink` "
    "leaves out what its failure does not need.\n"
    "\n"
    "What must hold, whatever goes wrong:\n"
    "\n"
    "- What is read is not older than what was acknowledged before. What was deleted, "
    "overwritten or flushed does not come back.\n"
    "- A command that is sent again has its effect once.\n"
    "- At `all` and `quorum` those who are to have a write have it when it is answered.\n"
    "- When all is well again, what was acknowledged last is there, and all copies are "
    "the same.\n"
    "- While no place in the ring moves, some order of the operations explains every "
    "answer.\n"
    "- Who acts for a key takes no other's word of it, and a record does not come back "
    "below its tombstone.\n"
    "\n"
    "An acknowledged write may be lost only by eviction, or if no node and no disk had it any "
    "more; the simulator reads all stores and disks to know. A read may return an older value "
    "until the cluster has settled after a partition or the loss of all owners of a key, "
    "and while the newer one is only on the disk "
    "of a node that is down. A copy that a `flush_all` reached may lack what was written at about "
    "that time.\n"
    "\n"
    "`--cuts`, and every third seed of `make check`, draws plans of network partitions: "
    "5+5, 3+3, 3+2, 2+2+1 nodes, one node alone, one direction or one pair; for some "
    "seconds, for 15 s, and for longer than `auto_forget`; twice in different ways; from the first "
    "start on, so that two clusters become one; and while nodes restart whose network comes up "
    "later. After the heal a write that any side acknowledged must be readable, unless its value "
    "was replaced, deleted or flushed, or no node and no disk had it any more. A deleted key stays "
    "deleted, all copies are the same, and at `quorum` only one side acknowledges writes.\n"
    "\n"
    "That all this is looked at is tried with bugs that are put between a node's modules "
    "by the linker. `make check` tries each with a seed that is known to find it.\n"
    "\n"
    "| planted bug | | first seed that finds it | how it shows |\n"
    "|---|---|---|---|\n";

/* What stands in a page in front of the section, or all of it.  Gives. */
static char *
page_before(const char *path, size_t *ret_len)
{
    FILE *f = fopen(path, "r");
    char *text = NULL, *at;
    size_t size = 0;

    *ret_len = 0;
    if (f && getdelim(&text, &size, '\0', f) > 0) {
        at = strstr(text, PAGE_HEADING);
        *ret_len = at ? (size_t)(at - text) : strlen(text);
    }
    if (f) {
        fclose(f);
    }
    return text;
}

/* Puts the section at the page's end, in place of the one that is there. */
static bool
page_write(const char *path, const char *rows)
{
    size_t len;
    char *before = page_before(path, &len);
    FILE *f = fopen(path, "w");
    bool ok = f && fwrite(before ? before : "", 1, len, f) == len;

    ok = ok && fprintf(f, "%s%s%s", len > 0 && before[len - 2] != '\n' ? "\n" : "", page_text,
                       rows) > 0;
    ok = f && fclose(f) == 0 && ok;
    free(before);
    if (!ok) {
        perror(path);
    }
    return ok;
}

unsigned
seed_search_planted(const char *page)
{
    unsigned missed = 0;
    char *rows = NULL, why[WISH_WHY_MAX];
    size_t size = 0;
    FILE *out = open_memstream(&rows, &size);

    for (unsigned i = MUTANT_NOTHING + 1; out && i < MUTANTS; i++) {
        enum mutant p = (enum mutant)i;
        uint64_t seed = planted_seed(p, 1, HUNT_MOST, why);
        const char *at = seed ? strstr(why, " s: ") : NULL; /* behind the seed and the time */

        missed += seed == 0;
        fprintf(out, "| `%s` | %s | %" PRIu64 " | %s |\n", mutant_word(p), mutant_text(p), seed,
                at ? at + 4 : seed ? why : "not found");
        printf("planted bug '%s': found with seed %" PRIu64 "\n", mutant_word(p), seed);
        fflush(stdout);
    }
    if (!out || fclose(out) != 0 || (page && !page_write(page, rows))) {
        missed++;
    }
    free(rows);
    return missed;
}
