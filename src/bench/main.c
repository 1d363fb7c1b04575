/*
 * main.c - starts magpie-bench, the load generator and server comparison tool.
 *
 * Tested in t/system/bench.py and t/system/compare.py.
 */
#include "bench/compare/compare.h"
#include "bench/compare/scale_options.h"
#include "bench/load/cpu_affinity.h"
#include "bench/load/load.h"
#include "bench/load/report.h"
#include "bench/load/server_process.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define EXIT_USAGE 2
#define PLACE      "127.0.0.1:11211"

/* Flushes standard output. Prints an error and returns false if any write failed. */
static bool
output_finish(void)
{
    if (fflush(stdout) == 0 && !ferror(stdout)) {
        return true;
    }
    fputs("magpie-bench: cannot write the output\n", stderr);
    return false;
}

static int
help_print(void)
{
    fputs("usage: magpie-bench [OPTION]...\n"
          "       magpie-bench compare [OPTION]... [--load NAME [OPTION]...]...\n"
          "                            -- 'SERVER COMMAND A' -- 'SERVER COMMAND B'...\n"
          "       magpie-bench scale [OPTION]... [-- 'SERVER COMMAND -t {threads}']...\n\n"
          "Generates load on a memcached or Redis server and prints throughput, latency and,\n"
          "with --pid, server CPU time.  compare starts servers on free loopback ports\n"
          "(it appends -l and -p, or replaces {port}), runs the loads on them in turn, and\n"
          "prints results and ratios.  scale compares each server (magpied) with 1, 2, 4 ...\n"
          "threads, up to half of the cores; without --load it measures gets and sets.\n"
          "Defaults are in parentheses.\n\n",
          stdout);
    load_options_print_help();
    compare_options_print_help();
    fputs("\nCtrl-C ends a run early and prints the results so far.\n"
          "Exit status: 0 success; 1 errors, wrong values or no server; 2 usage error.\n",
          stdout);
    return output_finish() ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int
usage_complain(const char *why)
{
    fprintf(stderr, "magpie-bench: %s\n"
                    "See magpie-bench --help.\n", why);
    return EXIT_USAGE;
}

static void
signal_handle(int sig)
{
    (void)sig;
    load_interrupt();
}

/* The first Ctrl-C ends the run, the second the program. */
static void
signals_install(void)
{
    struct sigaction sa = { .sa_handler = signal_handle, .sa_flags = (int)SA_RESETHAND };

    sigaction(SIGINT, &sa, NULL);
    sigaction(SIGTERM, &sa, NULL);
}

/* Returns false if the run had errors or wrong values. */
static bool
result_print(const struct load_options *plan, const struct load_result *r)
{
    switch (plan->output) {
    case LOAD_OPTIONS_OUTPUT_JSON:
        return report_print_json(plan, r) && r->errors + r->wrong == 0;
    case LOAD_OPTIONS_OUTPUT_CSV:
        report_print_csv(plan, r);
        break;
    case LOAD_OPTIONS_OUTPUT_TEXT:
        report_print(plan, r);
        break;
    }
    return r->errors + r->wrong == 0;
}

/* Prefills, runs the load and prints the result. Returns false after reporting a failure. */
static bool
single_run(const struct load_options *plan, const struct keyspace *keys, struct load_result *result)
{
    struct err_detail d = { .text = "" };
    usec_t cpu;
    bool fine = false;
    /* Fail early if --pid is wrong. */
    err_t e = plan->pid ? server_process_cpu(plan->pid, &cpu, &d) : ERR_OK;

    if (!e && plan->prefill) {
        e = load_prefill(plan, keys, &d);
    }
    if (!e) {
        if (plan->output == LOAD_OPTIONS_OUTPUT_TEXT) {
            load_options_print(plan);
            fflush(stdout);
        }
        e = load_run(plan, keys, result, &d);
        if (!e && result->requests == 0 && result->pending > 0) {
            e = err_set(&d, ERR_TIMEOUT, "%s: no answer to any of %llu requests", plan->place,
                        (unsigned long long)result->pending);
        }
        if (!e || result->requests > 0) {
            fine = result_print(plan, result);
        }
    }
    if (e) {
        fprintf(stderr, "magpie-bench: %s\n", d.text);
    }
    return !e && fine;
}

/* One load on a running server. */
static int
bench_single(struct load_options *plan)
{
    struct load_result *result = calloc(1, sizeof *result);
    struct keyspace *keys = malloc(sizeof *keys);
    bool fine = false;

    plan->place = plan->place ? plan->place : PLACE;
    plan->progress = plan->progress || isatty(STDERR_FILENO);
    signals_install();
    if (!result || !keys || keyspace_init(keys, &plan->keys)) {
        fputs("magpie-bench: out of memory\n", stderr);
    } else {
        fine = single_run(plan, keys, result);
        keyspace_fini(keys);
    }
    free(keys);
    free(result);
    return output_finish() && fine ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int
bench_compare(int argc, char **argv)
{
    struct err_detail d = { .text = "" };
    struct compare_options suite;
    bool ok;

    if (compare_options_parse(argc, argv, &suite, &d)) {
        return usage_complain(d.text);
    }
    ok = compare_run(&suite);
    compare_options_free(&suite);
    return output_finish() && ok ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int
bench_scale(int argc, char **argv)
{
    struct err_detail d = { .text = "" };
    struct scale_options expanded;
    struct cpu_affinity cores;

    cpu_affinity_allowed(&cores);
    int code = scale_options_expand(argc, argv, cpu_affinity_count(&cores), &expanded, &d)
                   ? usage_complain(d.text)
                   : bench_compare(expanded.argc, expanded.argv);

    scale_options_free(&expanded);
    return code;
}

int
main(int argc, char **argv)
{
    struct err_detail d = { .text = "" };
    struct load_options plan;
    int rest;

    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            return help_print();
        }
    }
    if (argc > 1 && strcmp(argv[1], "scale") == 0) {
        return bench_scale(argc - 2, argv + 2);
    }
    if (argc > 1 && strcmp(argv[1], "compare") == 0) {
        return bench_compare(argc - 2, argv + 2);
    }
    if (load_options_parse(argc, argv, &plan, &rest, &d)) {
        return usage_complain(d.text);
    }
    if (rest < argc) {
        return usage_complain("unexpected arguments");
    }
    return bench_single(&plan);
}
