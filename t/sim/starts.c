/*
 * starts.c - starts three nodes with all combinations of files, orders and seeds, and judges what
 * their clients get. enumerated/README.md has the rules.
 *
 * usage: starts [--all | --case N [--trace]] [--seed N] [--jobs N] [--list]
 *
 * It runs a sample, or all cases with --all or LONG_RUN (effort.h). It prints some cases for each
 * kind of breach, or all with --list. The seed varies the gaps between the starts and the delays.
 */
#include "effort.h"
#include "engine/process_pool.h"
#include "enumerated/trial.h"
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define CASES_SHOWN 8u /* of each kind */
#define NO_CASE     UINT_MAX

/* The sample has few histories, because a history costs as much as several cases. */
#define SAMPLE_HISTORY_EVERY 10u
#define SAMPLE_CASE_EVERY    13u

struct batch {
    uint64_t seed;
    unsigned only, jobs;
    bool takes_all, traces, lists;
    struct start_case cases[START_CASES];
    struct verdict *verdicts; /* of all cases, shared with the child processes */
};

static bool
batch_has(const struct batch *b, const struct start_case *c)
{
    if (b->only != NO_CASE) {
        return c->number == b->only;
    }
    return b->takes_all ||
           (c->history % SAMPLE_HISTORY_EVERY == 0 && c->number % SAMPLE_CASE_EVERY == 0);
}

/* Returns true in a new child process. Returns false in the parent, after the child has ended. */
static bool
child_begins(void)
{
    pid_t child = fflush(NULL) == 0 ? fork() : -1;

    sim_need(child == 0 || (child > 0 && waitpid(child, NULL, 0) == child));
    return child == 0;
}

/* Plays a history once. Each of its cases then runs in a copy of this process. */
static void
history_run(unsigned history, void *result, const void *arg)
{
    static struct past past;
    static char repeat[80];
    const struct batch *b = arg;
    bool is_played = false;

    (void)result;
    if (!child_begins()) {
        return;
    }
    sim_clock_init(&past.world, b->seed);
    past.world.trace = b->traces;
    past.world.repeat = repeat;
    for (const struct start_case *c = b->cases; c < b->cases + START_CASES; c++) {
        if (c->history != history || !batch_has(b, c)) {
            continue;
        }
        snprintf(repeat, sizeof repeat, "t/sim/starts --seed %" PRIu64 " --case %u --trace",
                 b->seed, c->number);
        if (!is_played) {
            past_play(&past, c);
            is_played = true;
        }
        if (child_begins()) {
            sim_trace(&past.world, "case %u: %s", c->number, start_case_text(c));
            trial_run(&past, c, &b->verdicts[c->number]);
            break;
        }
    }
    _exit(fflush(NULL) != 0);
}

static void
breach_print(const struct batch *b, enum breach breach)
{
    unsigned count = 0, absent = 0, seen = 0;

    for (unsigned i = 0; i < START_CASES; i++) {
        count += b->verdicts[i].text[breach][0] != '\0';
        absent += b->verdicts[i].text[breach][0] != '\0' && b->cases[i].starts < NODES;
    }
    if (count > 0) {
        printf("%s: %u cases, %u of them with a machine that never returns\n",
               verdict_breach_text(breach), count, absent);
    }
    for (unsigned i = 0; i < START_CASES; i++) {
        const char *text = b->verdicts[i].text[breach];

        if (text[0] != '\0' && (b->lists || seen++ % (count / CASES_SHOWN + 1) == 0)) {
            printf("  case %u: %s\n      %s\n", i, start_case_text(&b->cases[i]), text);
        }
    }
}

/* Returns true if all cases have passed. */
static bool
batch_report(struct batch *b)
{
    unsigned count = 0, failed = 0;

    for (unsigned i = 0; i < START_CASES; i++) {
        struct verdict *v = &b->verdicts[i];
        bool fails = false;

        if (!batch_has(b, &b->cases[i])) {
            continue;
        }
        if (!v->has_ended) {
            snprintf(v->text[BREACH_DIED], VERDICT_TEXT_MAX, "see the standard error");
        }
        for (enum breach breach = 0; breach < BREACHES; breach++) {
            fails |= v->text[breach][0] != '\0';
        }
        count++;
        failed += fails;
    }
    for (enum breach breach = 0; breach < BREACHES; breach++) {
        breach_print(b, breach);
    }
    printf("%u of %u cases pass\n", count - failed, count);
    if (failed > 0) {
        printf("repeat one with: t/sim/starts --seed %" PRIu64 " --case N --trace\n", b->seed);
    }
    return count > 0 && failed == 0;
}

static void
options_parse(struct batch *b, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--all") == 0) {
            b->takes_all = true;
        } else if (strcmp(argv[i], "--trace") == 0) {
            b->traces = true;
        } else if (strcmp(argv[i], "--list") == 0) {
            b->lists = true;
        } else if (strcmp(argv[i], "--case") == 0 && i + 1 < argc) {
            b->only = (unsigned)strtoul(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--jobs") == 0 && i + 1 < argc) {
            b->jobs = (unsigned)strtoul(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--seed") == 0 && i + 1 < argc) {
            b->seed = strtoull(argv[++i], NULL, 10);
        } else {
            fprintf(stderr, "starts: unknown option: %s\n", argv[i]);
            exit(2);
        }
    }
}

int
main(int argc, char **argv)
{
    static struct batch b = { .seed = 1, .only = NO_CASE };
    char unused[START_HISTORIES];

    b.takes_all = effort_is_long();
    b.jobs = process_pool_jobs();
    options_parse(&b, argc, argv);
    start_case_list(b.seed, b.cases);
    b.verdicts = mmap(NULL, START_CASES * sizeof *b.verdicts, PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    sim_need(b.verdicts != MAP_FAILED);
    (void)process_pool_run(b.jobs, START_HISTORIES, 1, unused, history_run, &b);
    return !batch_report(&b);
}
