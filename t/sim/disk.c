/*
 * disk.c - tests that a node keeps its durability guarantees under disk faults and crashes.
 *
 * Each seed generates a run (persist_sim.h): workers, clients, requests, fsync and error policy,
 * faults, and how each process ends. Invariants:
 *
 * - Between crashes every reply matches the history exactly.
 * - With fsync=always no acknowledged write is lost; with an interval, none older than the
 *   interval. A killed process loses nothing that it had written.
 * - Recovery returns no value that was durably replaced, deleted, flushed or expired, and none that
 *   was never written (durability_model.h).
 * - A directory is marked incomplete and emptied only after a disk failure.
 * - Every client gets a reply once the disk works again.
 *
 * usage: disk [--seed N] [--seeds N] [--without WORD,WORD] [--acts N] [--lives N] [--keys N]
 *             [--plant WORD] [--trace | --shrink | --planted [--page FILE]]
 *
 * --shrink searches for a shorter failing run. --planted finds the first seed that detects each
 * mutant (persist_mutants.c). The default runs a fixed number of seeds; with LONG_RUN (effort.h),
 * more of them and the mutants. SIM_SECONDS in the environment runs seeds for that long instead.
 */
#include "effort.h"
#include "persist/persist_sim.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SEEDS_DEFAULT effort(20, 200)
#define SEEDS_MUTANT    1000u /* a mutant must be detected within this many seeds */
#define SEEDS_RARE      30000u
#define SEEDS_SHRINK    200u /* seeds to try for each shorter run */
#define WHY_MAX         800

static double
seconds(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void
figures_print(const struct persist_sim_figures *f, double took)
{
    printf("disk: %" PRIu64 " seeds in %.1f s: %" PRIu64 " starts, %" PRIu64
           " power losses, %" PRIu64 " kills, %" PRIu64 " clean stops\n"
           "disk: %" PRIu64 " commands, %" PRIu64 " snapshots, %" PRIu64 " disk faults, %" PRIu64
           " directories set aside, %" PRIu64 " evictions, %" PRIu64 " keys recovered, %" PRIu64
           " calls interrupted\n",
           f->runs, took, f->lives, f->powers, f->kills, f->stops, f->commands, f->snapshots,
           f->faults, f->emptied, f->evictions, f->recovered, f->weaves);
}

/* -- many seeds -------------------------------------------------------------------------------- */

/* Runs the seeds in a child process. Returns the first that fails, with its message; or 0. */
static uint64_t
seeds_fail(const struct persist_sim_options *w, uint64_t first, uint64_t count, char why[WHY_MAX])
{
    struct persist_sim_figures figures = { 0 };
    struct persist_sim_options options = *w;
    uint64_t seed = 0;
    size_t len = 0;
    ssize_t n;
    int ends[2], status;
    pid_t pid;

    fflush(stdout);
    if (pipe(ends) != 0 || (pid = fork()) < 0) {
        perror("disk");
        exit(2);
    }
    if (pid == 0) {
        dup2(ends[1], STDERR_FILENO);
        close(ends[0]);
        (void)setrlimit(RLIMIT_CPU, &(struct rlimit){ 600, 600 }); /* ends a run that loops */
        for (options.seed = first; options.seed < first + count; options.seed++) {
            persist_sim_run(&options, &figures);
        }
        _exit(0);
    }
    close(ends[1]);
    while ((n = read(ends[0], why + len, WHY_MAX - 1 - len)) > 0) {
        len += (size_t)n;
    }
    why[len] = '\0';
    close(ends[0]);
    if (waitpid(pid, &status, 0) == pid && status == 0) {
        return 0;
    }
    if (sscanf(why, "disk: seed %" SCNu64, &seed) != 1) {
        fprintf(stderr, "disk: a run ended with status %d: %s\n", status, why);
        return first;
    }
    return seed;
}

static int
run_seeds(const struct persist_sim_options *w, uint64_t seeds)
{
    struct persist_sim_figures figures = { 0 };
    struct persist_sim_options options = *w;
    double began = seconds();

    for (; options.seed < w->seed + seeds; options.seed++) {
        persist_sim_run(&options, &figures);
    }
    figures_print(&figures, seconds() - began);
    return 0;
}

/* -- shrinking --------------------------------------------------------------------------------- */

/* Changed options change the whole run, so each attempt tries several seeds. */
static bool
shrink_try(struct persist_sim_options *w, const struct persist_sim_options *other)
{
    char why[WHY_MAX];
    uint64_t seed = seeds_fail(other, w->seed, SEEDS_SHRINK, why);

    if (seed == 0) {
        return false;
    }
    *w = *other;
    w->seed = seed;
    printf("still fails: %s", why);
    return true;
}

static void
shrink_number(struct persist_sim_options *w, unsigned *number, unsigned from)
{
    struct persist_sim_options before = *w, other;

    for (unsigned n = from; n > 0; n /= 2) {
        *number = n;
        other = *w;
        *w = before;
        if (!shrink_try(w, &other)) {
            return;
        }
        before = *w;
    }
}

static int
shrink(struct persist_sim_options *w)
{
    struct persist_sim_options other;

    for (unsigned i = 0; i < TRAITS; i++) {
        other = *w;
        other.without |= 1u << i;
        (void)shrink_try(w, &other);
    }
    shrink_number(w, &w->lives, 4);
    shrink_number(w, &w->steps, 400);
    shrink_number(w, &w->keys, 16);
    printf("repeat with: --seed %" PRIu64, w->seed);
    for (unsigned i = 0, n = 0; i < TRAITS; i++) {
        if (w->without >> i & 1) {
            printf("%s%s", n++ ? "," : " --without ", trait_word((enum trait)i));
        }
    }
    printf("%s%s", w->mutant ? " --plant " : "", w->mutant ? mutant_word(w->mutant) : "");
    printf(" --lives %u --acts %u --keys %u --trace\n", w->lives, w->steps, w->keys);
    return 0;
}

/* -- mutants ----------------------------------------------------------------------------------- */

/* Prints a failure message without the seed. */
static int
why_print(FILE *out, const char *why)
{
    const char *text = strstr(why, "step "), *end;

    text = text && strstr(text, ": ") ? strstr(text, ": ") + 2 : why;
    end = strchr(text, '\n');
    return fprintf(out, "%.*s", end ? (int)(end - text) : (int)strlen(text), text);
}

/* Runs each mutant and returns the number of survivors. Writes table rows to out. If out is NULL,
 * skips the mutants that need many seeds. */
static unsigned
mutants_find(FILE *out)
{
    char why[WHY_MAX];
    unsigned missed = 0;

    for (unsigned i = MUTANT_NOTHING + 1; i < MUTANTS; i++) {
        struct persist_sim_options w = { .mutant = (enum persist_mutant)i };
        bool is_rare = mutant_is_rare(w.mutant);
        uint64_t seed;

        if (is_rare && !out) {
            continue;
        }
        if (is_rare) {
            w.keys = 100;
            w.steps = 80;
            w.lives = 3;
            w.without =
                ~(1u << TRAIT_SNAPSHOT | 1u << TRAIT_WEAVE | 1u << TRAIT_POWER | 1u << TRAIT_KILL);
        }
        seed = seeds_fail(&w, 1, is_rare ? SEEDS_RARE : SEEDS_MUTANT, why);

        missed += seed == 0;
        printf("disk: mutant '%s' detected with seed %" PRIu64 ": ", mutant_word(w.mutant), seed);
        why_print(stdout, seed ? why : "not detected");
        putchar('\n');
        if (out) {
            fprintf(out, "| `%s` | %s | %" PRIu64 " | ", mutant_word(w.mutant),
                    mutant_text(w.mutant), seed);
            why_print(out, seed ? why : "not detected");
            fputs(" |\n", out);
        }
    }
    return missed;
}

#define PAGE_HEADING "## A disk that fails\n"

static const char page_text[] = PAGE_HEADING
    "\n"
    "Generated by `t/sim/disk --planted --page`, part of `make sim`. One node with a data "
    "directory runs in virtual time. Workers, write-ahead log, snapshots and recovery are the "
    "real code. Threads interleave, also inside each other's calls. The disk loses and reorders "
    "unsynced data, fills up, and fails writes and syncs. The node loses power at any call, is "
    "killed or stops cleanly; then it restarts and the history continues.\n"
    "\n"
    "`make check` runs 20 seeds, and `make sim-disk` runs them for a time. `t/sim/disk --seed N "
    "--trace` repeats one, and `--shrink` minimizes a failure.\n"
    "\n"
    "Invariants:\n"
    "\n"
    "- Between restarts every reply matches the history.\n"
    "- With `fsync=always` no acknowledged write is lost; with an interval, none older than the "
    "interval; with `no`, none before the last snapshot. A killed process loses nothing that it "
    "had written.\n"
    "- Recovery returns no value that was replaced, deleted or flushed before that point, has "
    "expired, or was never written.\n"
    "- A directory is abandoned only after a disk failure. No intact file is reported as "
    "damaged.\n"
    "- Every client gets a reply once the disk works again, or is disconnected when writes are "
    "refused.\n"
    "\n"
    "With `on_disk_error=readonly` or `stop`, the interval counts back from the first disk "
    "failure. Changes just before it can be lost if the node exits before the disk recovers. An "
    "evicted record may reappear, unless its key was deleted since. With `fsync=no` the file "
    "system must not expose a removed file's data in another file. Not simulated: data lost by a "
    "failed sync stays in the page cache, is read by the next process, and disappears at a later "
    "power loss.\n"
    "\n"
    "Mutants test the checks. `tidy` needs special runs (`--keys 100 --acts 80 --lives 3`, with "
    "crashes as the only faults).\n"
    "\n"
    "| mutant | bug | first seed that detects it | failure |\n"
    "|---|---|---|---|\n";

/* Writes the section at the page's end, replacing the old one. */
static bool
page_write(const char *path, const char *rows)
{
    FILE *f = fopen(path, "r");
    char *text = NULL, *at;
    size_t size = 0;
    bool ok;

    if (f && getdelim(&text, &size, '\0', f) > 0 && (at = strstr(text, PAGE_HEADING)) != NULL) {
        *at = '\0';
    }
    if (f) {
        fclose(f);
    }
    size = text ? strlen(text) : 0;
    f = fopen(path, "w");
    ok = f && fprintf(f, "%s%s%s%s", size > 0 ? text : "",
                      size > 1 && text[size - 2] != '\n' ? "\n" : "", page_text, rows) > 0;
    ok = f && fclose(f) == 0 && ok;
    free(text);
    if (!ok) {
        perror(path);
    }
    return ok;
}

static int
run_planted(const char *page)
{
    char *rows = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&rows, &size);
    unsigned missed = out ? mutants_find(out) : 1;
    bool ok = out && fclose(out) == 0 && (!page || page_write(page, rows));

    free(rows);
    return missed > 0 || !ok;
}

static int
run_check(void)
{
    const char *limit = getenv("SIM_SECONDS");
    struct persist_sim_options w = { .seed =
                                         getenv("SOAK_SECONDS") ? (uint64_t)getpid() << 16 : 1 };
    struct persist_sim_figures figures = { 0 };
    double began;

    if (effort_is_long() && mutants_find(NULL) > 0) {
        return 1;
    }
    began = seconds();
    for (; limit ? seconds() - began < atof(limit) : figures.runs < SEEDS_DEFAULT; w.seed++) {
        persist_sim_run(&w, &figures);
    }
    figures_print(&figures, seconds() - began);
    return 0;
}

/* -- the command line -------------------------------------------------------------------------- */

static uint32_t
traits_read(char *list)
{
    uint32_t bits = 0;

    for (char *at = strtok(list, ","); at; at = strtok(NULL, ",")) {
        unsigned i = 0;

        while (i < TRAITS && strcmp(at, trait_word((enum trait)i)) != 0) {
            i++;
        }
        if (i == TRAITS) {
            fprintf(stderr, "disk: unknown feature '%s'\n", at);
            exit(2);
        }
        bits |= 1u << i;
    }
    return bits;
}

static enum persist_mutant
mutant_read(const char *word)
{
    for (unsigned i = 0; i < MUTANTS; i++) {
        if (strcmp(word, mutant_word((enum persist_mutant)i)) == 0) {
            return (enum persist_mutant)i;
        }
    }
    fprintf(stderr, "disk: unknown mutant '%s'\n", word);
    exit(2);
}

/* The selected mode. If none is set, the seeds are simply run. */
struct task {
    bool shrink, planted;
    uint64_t seeds;
    const char *page;
};

/* Parses an option with a value. Returns false for other options. */
static bool
option_value(struct persist_sim_options *w, struct task *t, const char *name, char *value)
{
    uint64_t n = value ? strtoull(value, NULL, 10) : 0;

    if (!value) {
        return false;
    } else if (strcmp(name, "--seed") == 0) {
        w->seed = n;
    } else if (strcmp(name, "--seeds") == 0) {
        t->seeds = n;
    } else if (strcmp(name, "--acts") == 0) {
        w->steps = (unsigned)n;
    } else if (strcmp(name, "--lives") == 0) {
        w->lives = (unsigned)n;
    } else if (strcmp(name, "--keys") == 0) {
        w->keys = (unsigned)n;
    } else if (strcmp(name, "--without") == 0) {
        w->without = traits_read(value);
    } else if (strcmp(name, "--plant") == 0) {
        w->mutant = mutant_read(value);
    } else if (strcmp(name, "--page") == 0) {
        t->page = value;
    } else {
        return false;
    }
    return true;
}

int
main(int argc, char **argv)
{
    struct persist_sim_options w = { .seed = 1 };
    struct task t = { .seeds = 1 };

    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--trace") == 0) {
            w.trace = true;
        } else if (strcmp(argv[i], "--shrink") == 0) {
            t.shrink = true;
        } else if (strcmp(argv[i], "--planted") == 0) {
            t.planted = true;
        } else if (option_value(&w, &t, argv[i], argv[i + 1])) {
            i++;
        } else {
            fprintf(stderr, "disk: unknown option %s\n", argv[i]);
            return 2;
        }
    }
    if (argc == 1) {
        return run_check();
    }
    return t.planted ? run_planted(t.page) : t.shrink ? shrink(&w) : run_seeds(&w, t.seeds);
}
