#include "bench/compare/compare.h"
#include "base/num.h"
#include "bench/compare/compare_report.h"
#include "bench/compare/compare_stats.h"
#include "bench/load/cpu_affinity.h"
#include "bench/load/report.h"
#include "net/client/text_client.h"
#include "proto/login_request.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The servers are idle if together they use less than 5 % of a core during one window. */
#define IDLE_WINDOW  (50 * USEC_PER_MSEC)
#define IDLE_CPU     (IDLE_WINDOW / 20)
#define IDLE_TIMEOUT (10 * USEC_PER_SEC)
#define ITEMS_ROW    "STAT curr_items "
#define END_TIMEOUT  USEC_PER_SEC /* wait for a server's exit after a lost connection */

struct server {
    struct server_process process;
    uint64_t              empty_data; /* bytes, right after startup; 0: unknown */
};

struct compare {
    const struct compare_options *suite;
    struct server                 servers[SERVER_PROCESS_MAX];
    struct compare_report_cores cores;
    struct compare_report         report;
    struct keyspace               keys;   /* of the current load */
    struct load_result            result; /* of the current measurement */
    FILE                         *progress;
    bool                          restless; /* true once waiting for idle servers timed out */
};

/* -- servers ---------------------------------------------------------------------------------- */

/* Prints an error, the server's exit status if it ended, and its last output. */
static void
server_complain(struct compare *c, unsigned i, const char *what)
{
    struct server_process *p = &c->servers[i].process;
    char prefix[16], end[80];

    fflush(stdout);
    fprintf(stderr, "magpie-bench: %c: %s\n", 'A' + i, what);
    if (server_process_ended(p, END_TIMEOUT)) {
        server_process_describe_end(p, end, sizeof end);
        fprintf(stderr, "magpie-bench: %c: %s: %s\n", 'A' + i, c->suite->commands[i], end);
    }
    snprintf(prefix, sizeof prefix, "%c says: ", 'A' + i);
    server_process_print_said(p, prefix, stderr);
}

static bool
servers_cpu(struct compare *c, usec_t *ret)
{
    struct err_detail d;

    *ret = 0;
    for (unsigned i = 0; i < c->suite->servers; i++) {
        usec_t cpu;

        if (server_process_cpu(c->servers[i].process.pid, &cpu, &d)) {
            server_complain(c, i, d.text);
            return false;
        }
        *ret += cpu;
    }
    return true;
}

/* Waits until all servers are idle, so that rehashing or LRU maintenance does not affect the
 * next measurement. Returns false if a server has exited. */
static bool
servers_settle(struct compare *c)
{
    usec_t before, now;

    if (c->restless) {
        return true;
    }
    if (!servers_cpu(c, &before)) {
        return false;
    }
    for (usec_t waited = 0; waited < IDLE_TIMEOUT; waited += IDLE_WINDOW) {
        usleep(IDLE_WINDOW);
        if (!servers_cpu(c, &now)) {
            return false;
        }
        if (now - before < IDLE_CPU) {
            return true;
        }
        before = now;
    }
    fprintf(c->progress, "a server uses CPU without load; continuing anyway\n");
    c->restless = true;
    return true;
}

static bool
servers_start(struct compare *c)
{
    struct err_detail d = { .text = "" };

    for (unsigned i = 0; i < c->suite->servers; i++) {
        if (server_process_start(&c->servers[i].process, c->suite->commands[i],
                                 c->cores.pinned ? &c->cores.servers : NULL, &d)) {
            server_complain(c, i, d.text);
            return false;
        }
    }
    if (!servers_settle(c)) {
        return false;
    }
    for (unsigned i = 0; i < c->suite->servers; i++) {
        if (server_process_data(c->servers[i].process.pid, &c->servers[i].empty_data, &d)) {
            fprintf(c->progress, "%c: memory is unknown: %s\n", 'A' + i, d.text);
        }
    }
    return true;
}

/* -- rounds ----------------------------------------------------------------------------------- */

/* Reads curr_items of "stats" over a new connection. Returns false without a valid reply within
 * one second, for example from a server with another protocol. */
static bool
server_count_items(const struct connector_options *way, const char *place, uint64_t *ret)
{
    struct connector w = { 0 };
    struct text_client a = { 0 };
    struct slice line;
    bool found = false;

    if (!connector_open(way, login_request_text, &w, NULL) &&
        !text_client_open(&a, &w, place, USEC_PER_SEC, NULL) &&
        !text_client_send(&a, SLICE("stats\r\n"), NULL)) {
        while (!found && !text_client_line(&a, &line, NULL) && slice_starts(line, SLICE("STAT "))) {
            found = slice_starts(line, SLICE(ITEMS_ROW)) &&
                    num_parse_u64(slice_from(line, sizeof ITEMS_ROW - 1), ret);
        }
    }
    text_client_close(&a);
    connector_close(&w);
    return found;
}

/* way: NULL if the server has no "stats". */
static void
server_read_memory(struct server *s, const struct connector_options *way, double *values)
{
    uint64_t rss, data, items;

    if (s->empty_data == 0 || server_process_rss(s->process.pid, &rss, NULL) ||
        server_process_data(s->process.pid, &data, NULL)) {
        return;
    }
    values[FIGURE_RESIDENT] = (double)rss / (1 << 20);
    if (way && server_count_items(way, s->process.place, &items) && items > 0) {
        values[FIGURE_ITEM] = ((double)data - (double)s->empty_data) / (double)items;
    }
}

/* Returns the load as it is sent to one server. */
static struct load_options
server_plan(const struct compare *c, const struct load_options *base, unsigned i)
{
    struct load_options plan = *base;

    plan.place = c->servers[i].process.place;
    if (server_process_speaks_resp(c->suite->commands[i])) {
        plan.dialect = CLIENT_PROTO_RESP;
    }
    return plan;
}

/* One round on one server. */
static bool
server_measure(struct compare *c, const struct load_options *base, unsigned i, double *values)
{
    struct server *s = &c->servers[i];
    struct load_options plan = server_plan(c, base, i);
    struct err_detail d = { .text = "" };
    struct report_results f;

    plan.pid = s->process.pid;
    if (load_run(&plan, &c->keys, &c->result, &d)) {
        server_complain(c, i, d.text);
        return false;
    }
    if (c->result.errors > 0 || c->result.wrong > 0) {
        server_complain(c, i, c->result.complaint);
        return false;
    }
    f = report_results(&c->result);
    values[FIGURE_RATE] = f.rate;
    if (f.rate > 0) {
        values[FIGURE_COST] = f.server_cost;
        values[FIGURE_P50] = f.p50;
        values[FIGURE_P99] = f.p99;
        values[FIGURE_P999] = f.p999;
    }
    if (f.hit_ratio >= 0) {
        values[FIGURE_HITS] = 100 * f.hit_ratio;
    }
    values[FIGURE_CLIENT] = f.client_load;
    server_read_memory(s, server_process_speaks_resp(c->suite->commands[i]) ? NULL : &plan.way,
                       values);
    return true;
}

static void
round_report(const struct compare *c, const struct compare_stats *f, unsigned round)
{
    fprintf(c->progress, "round %u:", round + 1);
    for (unsigned i = 0; i < f->servers; i++) {
        const double *values = compare_stats_of(f, i, round);

        fprintf(c->progress, " %c %.0f operations/s", 'A' + i, values[FIGURE_RATE]);
        fprintf(c->progress, isnan(values[FIGURE_COST]) ? ";" : ", %.3f us;", values[FIGURE_COST]);
    }
    fprintf(c->progress, " client %.2f cores\n", compare_stats_of(f, 0, round)[FIGURE_CLIENT]);
    fflush(c->progress);
}

static bool
rounds_run(struct compare *c, const struct load_options *plan, struct compare_stats *f)
{
    for (unsigned round = 0; round < f->rounds; round++) {
        for (unsigned turn = 0; turn < f->servers; turn++) {
            unsigned i = (round + turn) % f->servers;

            if (!servers_settle(c) || !server_measure(c, plan, i, compare_stats_of(f, i, round))) {
                return false;
            }
        }
        round_report(c, f, round);
    }
    return true;
}

/* -- loads ------------------------------------------------------------------------------------ */

/* True if load b can reuse the prefill of load a after a has run. */
static bool
plan_fills_alike(const struct load_options *a, const struct load_options *b)
{
    uint64_t a_from, a_end, b_from, b_end;

    load_options_fill_range(a, &a_from, &a_end);
    load_options_fill_range(b, &b_from, &b_end);
    return a->prefill && a->share[VERB_DELETE] <= 0 && strcmp(a->ttl, "0") == 0 &&
           a->keys.count == b->keys.count && strcmp(a->key_size, b->key_size) == 0 &&
           strcmp(a->value_size, b->value_size) == 0 && strcmp(b->ttl, "0") == 0 &&
           a->keys.name_len.min == b->keys.name_len.min && a->seed == b->seed &&
           a->keys.flags == b->keys.flags && a_from <= b_from && b_end <= a_end;
}

static bool
servers_fill(struct compare *c, const struct load_options *plan)
{
    struct err_detail d = { .text = "" };

    for (unsigned i = 0; i < c->suite->servers; i++) {
        struct load_options fill = server_plan(c, plan, i);

        if (load_prefill(&fill, &c->keys, &d)) {
            server_complain(c, i, d.text);
            return false;
        }
    }
    return true;
}

static bool
load_compare(struct compare *c, unsigned number)
{
    const struct compare_options_load *load = &c->suite->loads[number];
    const struct load_options *plan = &load->plan;
    struct compare_stats f = { 0 };
    bool ok = !compare_stats_init(&f, c->suite->servers, c->suite->rounds) &&
              !keyspace_init(&c->keys, &plan->keys);

    if (!ok) {
        fputs("magpie-bench: out of memory\n", stderr);
    }
    fprintf(c->progress, "\n%s%s%s\n", load->name, *load->options ? ": " : "", load->options);
    if (ok && plan->prefill &&
        !(number > 0 && plan_fills_alike(&c->suite->loads[number - 1].plan, plan))) {
        ok = servers_fill(c, plan);
    }
    ok = ok && rounds_run(c, plan, &f);
    if (ok) {
        compare_report_print(&c->report, c->suite, number, &f);
    }
    keyspace_fini(&c->keys);
    compare_stats_fini(&f);
    return ok;
}

/* Reserves one core per thread of the load with the most threads. */
static void
compare_pin(struct compare *c)
{
    unsigned threads = 1;

    for (unsigned i = 0; i < c->suite->load_count; i++) {
        unsigned of_load = c->suite->loads[i].plan.threads;

        threads = of_load > threads ? of_load : threads;
    }
    cpu_affinity_allowed(&c->cores.all);
    c->cores.pinned =
        c->suite->pin &&
        cpu_affinity_split(&c->cores.all, threads, &c->cores.load, &c->cores.servers) &&
        cpu_affinity_stay_on(&c->cores.load);
}

bool
compare_run(const struct compare_options *suite)
{
    struct compare *c = calloc(1, sizeof *c);
    bool ok;

    if (!c) {
        fputs("magpie-bench: out of memory\n", stderr);
        return false;
    }
    c->suite = suite;
    c->progress = suite->output == COMPARE_OPTIONS_TEXT ? stdout : stderr;
    for (unsigned i = 0; i < suite->servers; i++) {
        c->servers[i].process = SERVER_PROCESS_NONE;
    }
    server_process_guard();
    compare_pin(c);
    ok = servers_start(c);
    if (ok) {
        compare_report_begin(&c->report, suite, &c->cores);
    }
    for (unsigned i = 0; ok && i < suite->load_count; i++) {
        ok = load_compare(c, i);
    }
    for (unsigned i = 0; i < suite->servers; i++) {
        server_process_stop(&c->servers[i].process);
    }
    if (ok && !compare_report_end(&c->report, suite)) {
        fputs("magpie-bench: out of memory\n", stderr);
        ok = false;
    }
    free(c);
    return ok;
}
