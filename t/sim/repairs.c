/*
 * repairs.c - shows for each repair rule a written scenario that goes wrong without it.
 *
 * usage: repairs [--off] [--trace] [--seed N] [--seeds N] [RULE...]
 *
 * It runs the scenarios of staged/, of all rules or of those named, such as PAUSED. Each has to
 * pass, and its rule has to act. With --off it then switches that rule off, and a client has to get
 * a wrong reply, or a copy has to be missing. A rule without a scenario fails too. The seed only
 * varies the network's delays. LONG_RUN (effort.h) stands for --off --seeds 3.
 */
#include "effort.h"
#include "staged/scenarios.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

struct options {
    uint64_t seed, seeds;
    bool switches_off, traces;
    bool is_chosen[RULES];
};

/* Returns the exit status of the run, or -1. */
static int
scenario_run(const struct options *o, const struct scenario *row, uint64_t seed, bool is_off)
{
    static struct stage stage;
    static char repeat[80];
    pid_t child = fflush(NULL) == 0 ? fork() : -1;
    int status = 0;

    if (child == 0) {
        snprintf(repeat, sizeof repeat, "t/sim/repairs --seed %" PRIu64 " %s%s", seed,
                 is_off ? "--off " : "", rule_word(row->rule));
        sim_clock_init(&stage.world, seed);
        stage.world.repeat = repeat;
        stage.world.trace = o->traces;
        rule_off = is_off ? row->rule : RULES;
        row->run(&stage);
        stage_need(&stage, rule_acts[row->rule] > 0, "its rule acts");
        _exit(fflush(NULL) != 0);
    }
    sim_need(child > 0 && waitpid(child, &status, 0) == child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static bool
scenario_judge(const struct options *o, const struct scenario *row)
{
    const char *word = rule_word(row->rule);
    unsigned passed = 0, harmed = 0;

    for (uint64_t seed = o->seed; seed < o->seed + o->seeds; seed++) {
        if (scenario_run(o, row, seed, false) == 0) {
            passed++;
        } else {
            printf("%s: seed %" PRIu64 " FAILS with all rules on\n", word, seed);
        }
        harmed += o->switches_off && scenario_run(o, row, seed, true) == STAGE_HARMED;
    }
    printf("%s: %u of %" PRIu64 " seeds pass", word, passed, o->seeds);
    printf(o->switches_off ? "; without the rule, %u go wrong\n" : "\n", harmed);
    return passed == o->seeds && (!o->switches_off || harmed > 0);
}

static bool
rule_judge(const struct options *o, enum rule rule)
{
    static const struct scenario *const lists[] = {
        this_node_scenarios, gap_scenarios,     other_node_scenarios,
        stop_scenarios,      removal_scenarios, merge_scenarios,
    };
    unsigned count = 0, good = 0;

    for (size_t i = 0; i < sizeof lists / sizeof(const struct scenario *); i++) {
        for (const struct scenario *row = lists[i]; row->run != NULL; row++) {
            count += row->rule == rule;
            good += row->rule == rule && scenario_judge(o, row);
        }
    }
    if (count == 0 || good < count) {
        printf("%s: FAILED%s\n", rule_word(rule), count == 0 ? ", it has no scenario" : "");
    }
    return count > 0 && good == count;
}

static struct options
options_parse(int argc, char **argv)
{
    struct options o = { .seed = 1, .seeds = effort(1, 3), .switches_off = effort_is_long() };
    bool chooses = false;

    for (int i = 1; i < argc; i++) {
        unsigned rule = 0;

        while (rule < RULES && strcmp(argv[i], rule_word((enum rule)rule)) != 0) {
            rule++;
        }
        if (rule < RULES) {
            chooses = o.is_chosen[rule] = true;
        } else if (strcmp(argv[i], "--off") == 0) {
            o.switches_off = true;
        } else if (strcmp(argv[i], "--trace") == 0) {
            o.traces = true;
        } else if (strcmp(argv[i], "--seed") == 0 && i + 1 < argc) {
            o.seed = strtoull(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--seeds") == 0 && i + 1 < argc) {
            o.seeds = strtoull(argv[++i], NULL, 10);
        } else {
            fprintf(stderr, "repairs: unknown option or rule: %s\n", argv[i]);
            exit(2);
        }
    }
    for (unsigned rule = 0; !chooses && rule < RULES; rule++) {
        o.is_chosen[rule] = true;
    }
    return o;
}

int
main(int argc, char **argv)
{
    struct options o = options_parse(argc, argv);
    bool is_right = true;

    for (unsigned rule = 0; rule < RULES; rule++) {
        is_right &= !o.is_chosen[rule] || rule_judge(&o, (enum rule)rule);
    }
    return !is_right;
}
