#include "failover_times.h"
#include "cluster/view.h"
#include "run.h"
#include <inttypes.h>

#define MSEC    USEC_PER_MSEC
#define FOREVER (60 * USEC_PER_SEC)
#define UNSENT  (5 * MSEC) /* of acknowledged writes, which a crash may undo at level one */

struct row {
    const char *name;
    enum fault_kind kind;
    usec_t span;
    bool fails_over;
    usec_t wait_max; /* 0: requests may fail or wait */
    unsigned nodes_min;
};

static const struct row rows[] = {
    { "a process is killed", FAULT_CRASH, FOREVER, true, 100 * MSEC, 2 },
    { "a machine loses power", FAULT_POWER, FOREVER, true, 850 * MSEC, 2 },
    { "a node is cut off", FAULT_PARTITION, FOREVER, true, 850 * MSEC, 2 },
    { "a node pauses for 1.3 s", FAULT_STOP, 1300 * MSEC, true, 850 * MSEC, 2 },
    { "a node pauses for 0.5 s", FAULT_STOP, 500 * MSEC, false, 550 * MSEC, 2 },
    { "a node stops or drains", FAULT_LEAVE, FOREVER, false, 100 * MSEC, 3 },
    { "a node joins", FAULT_JOIN, FOREVER, false, 100 * MSEC, 2 },
    { "one link fails", FAULT_BLOCK, FOREVER, false, 0, 3 },
    { "5 % of the packets are lost", FAULT_LOSS, FOREVER, false, 0, 2 },
};

struct trial {
    const struct row *row;
    uint64_t held[SITES_MAX]; /* view.held_number before the fault; a resync raises it */
    int64_t failed[SITES_MAX]; /* requests to a node before the fault; it starts isolated */
    usec_t waited;
    bool trace;
    bool has_gateways; /* all clients use them */
};

/* True if an operator changes the ring. */
static bool
row_is_planned(const struct row *row)
{
    return row->kind == FAULT_LEAVE || row->kind == FAULT_JOIN;
}

/* True if the clients of this host are to be served. */
static bool
host_counts(const struct run *r, const struct row *row, unsigned host)
{
    return !(row->fails_over || row_is_planned(row)) || host != r->plan.fault[0].a;
}

/* Fails if a read returned a value that an acknowledged write had replaced.  Writes that were
 * under way between lost_from and lost_until do not count. */
static void
check_fresh(struct run *r, uint32_t number, usec_t lost_from, usec_t lost_until)
{
    const struct history *h = &r->history;
    const struct operation *read = &h->op[number];

    if (read->kind > REQ_GAT || read->done != DONE_OK || read->newest == 0) {
        return;
    }
    for (uint32_t i = read->newest + 1; i < number; i++) {
        const struct operation *w = &h->op[i];

        if (w->key == read->key && w->kind == REQ_SET && w->done == DONE_OK &&
            w->began > h->op[read->newest].ended && w->ended < read->began &&
            (w->ended < lost_from || w->began >= lost_until)) {
            sim_fail(&r->world, "operation %u reads a value that %u has replaced", number, i);
        }
    }
}

static int64_t
host_failed_count(struct host *h)
{
    return host_metric(h, M_FORWARD_MISSES) + host_metric(h, M_FORWARD_ERRORS);
}

static void
check_requests(struct run *r, const struct trial *t, struct host *h)
{
    if (host_failed_count(h) > (h->gateway ? 0 : t->failed[h->index])) {
        sim_fail(&r->world, "requests have failed at %s %u", h->gateway ? "gateway" : "node",
                 h->index);
    }
}

static void
check_host(struct run *r, const struct trial *t, struct host *h)
{
    const struct view *v = atomic_load(&h->node->view);
    int64_t deaths = host_metric(h, M_CLUSTER_DIED);

    if ((deaths > 0) != t->row->fails_over) {
        sim_fail(&r->world, "node %u has seen %" PRId64 " deaths", h->index, deaths);
    }
    if (t->row->wait_max == 0) {
        return;
    }
    check_requests(r, t, h);
    if (!t->row->fails_over && !row_is_planned(t->row) && v->held_number != t->held[h->index]) {
        sim_fail(&r->world, "node %u has resynced", h->index);
    }
}

/* Keys at quorum wait until the lease of their primary has ended. */
static usec_t
wait_max_of(const struct run *r, const struct row *row)
{
    return r->plan.level == WRITE_LEVEL_QUORUM ? 850 * MSEC : row->wait_max;
}

/* True for a conditional write at quorum that was in flight during the failover. Its retry cannot
 * tell whether the former primary has executed it, unless the retry succeeds. */
static bool
op_may_fail(const struct run *r, const struct row *row, const struct operation *o)
{
    usec_t fault_at = r->talk_at + r->plan.fault[0].at;

    return r->plan.level == WRITE_LEVEL_QUORUM && o->kind >= REQ_TOUCH && o->kind != REQ_SET &&
           o->kind != REQ_DELETE && o->failed_at >= fault_at &&
           o->failed_at <= fault_at + wait_max_of(r, row) + 50 * MSEC;
}

static void
on_begin(struct run *r, void *arg)
{
    struct trial *t = arg;

    for (usec_t end = r->world.now + 200 * MSEC; sim_clock_step(&r->world, end);) {
        /* the comparisons of the start come to an end */
    }
    for (unsigned i = 0; i < r->plan.nodes; i++) {
        t->held[i] = atomic_load(&r->host[i].node->view)->held_number;
        t->failed[i] = host_failed_count(&r->host[i]);
    }
}

static void
on_end(struct run *r, void *arg)
{
    struct trial *t = arg;
    usec_t fault_at = r->talk_at + r->plan.fault[0].at;

    for (unsigned i = 0; i < r->host_count; i++) {
        if (host_counts(r, t->row, i)) {
            check_host(r, t, &r->host[i]);
            if (t->has_gateways && t->row->wait_max > 0) {
                check_requests(r, t, &r->gateway[i]);
            }
        }
    }
    for (uint32_t i = 1; t->row->wait_max > 0 && i < r->history.count; i++) {
        const struct operation *o = &r->history.op[i];
        usec_t waited = (o->done == DONE_PENDING ? r->world.now : o->ended) - o->began;

        if (t->row->kind == FAULT_CRASH && r->plan.level == WRITE_LEVEL_ONE) {
            check_fresh(r, i, fault_at - UNSENT, fault_at);
        } else if (t->row->kind == FAULT_CRASH || row_is_planned(t->row) ||
                   (t->row->kind == FAULT_STOP && r->plan.level == WRITE_LEVEL_ALL)) {
            check_fresh(r, i, 0, 0);
        }
        if (o->failed_at != 0 && o->host != r->plan.fault[0].a && !op_may_fail(r, t->row, o)) {
            sim_fail(&r->world, "operation %u has got an error", i);
        }
        if (o->done == DONE_UNKNOWN || !host_counts(r, t->row, o->host)) {
            continue; /* noreply */
        }
        if (waited > wait_max_of(r, t->row)) {
            sim_fail(&r->world, "operation %u has waited for %" PRId64 " us", i, waited);
        }
        if (r->plan.level != WRITE_LEVEL_QUORUM && waited > t->waited) {
            t->waited = waited;
        }
    }
}

static void
trial_run(struct trial *t, unsigned nodes, uint64_t seed, bool at_quorum)
{
    unsigned victim = (unsigned)(seed % nodes);
    struct run_figures figures = { .on_begin = on_begin, .on_end = on_end, .arg = t };
    struct plan p = {
        .watch = -1, .nodes = nodes, .gateways = t->has_gateways ? nodes : 0, .only_gateways = true,
        .users = 12, .keys = 40, .workers = 2, .depth = 60,
        .think = 5 * MSEC, .replicas = 2, .until = 2500 * MSEC, .faults = 1,
        .level = seed % 2 ? WRITE_LEVEL_ALL : WRITE_LEVEL_ONE,
        .fault[0] = { .kind = t->row->kind, .at = 500 * MSEC + (usec_t)(seed * 37 % 400) * MSEC,
                      .span = t->row->span, .a = victim, .b = (victim + 1) % nodes,
                      .mask = 1u << victim, .amount = 0.05 },
    };
    char repeat[160];

    if (t->row->kind == FAULT_JOIN) {
        p.extra = 1;
        p.fault[0].a = nodes;
    } else if (t->row->kind == FAULT_LEAVE) {
        p.fault[0].mask = seed / 2 % 2; /* 1: it drains */
    }
    if (at_quorum) {
        p.level = WRITE_LEVEL_QUORUM;
        p.replicas = 3;
    }
    snprintf(repeat, sizeof repeat, "t/sim/nodes --failover --seed %" PRIu64 " # %s, %u nodes%s%s",
             seed, t->row->name, nodes, at_quorum ? ", quorum" : "",
             t->has_gateways ? ", gateways" : "");
    (void)run_plan(&p, seed, repeat, t->trace, MUTANT_NOTHING, &figures);
}

void
failover_times_check(uint64_t first_seed, uint64_t seeds, bool runs_all, bool trace)
{
    static const unsigned sizes[] = { 2, 3, 5, 5, 6 }; /* the fourth with gateways; the last has
                                                        * a node that replaces a dead voter */

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        bool is_kill = rows[i].kind == FAULT_CRASH;
        uint64_t count = runs_all || is_kill ? seeds : 1;

        printf("nodes: %s:", rows[i].name);
        for (size_t k = 0; k < sizeof sizes / sizeof *sizes; k++) {
            struct trial t = { .row = &rows[i], .trace = trace, .has_gateways = k == 3 };

            if (!runs_all && sizes[k] != 3 && !(t.has_gateways && is_kill)) {
                continue;
            }
            for (uint64_t n = 0; n < count && sizes[k] >= rows[i].nodes_min; n++) {
                trial_run(&t, sizes[k], first_seed + n, false);
                if (rows[i].fails_over && sizes[k] > 2) {
                    trial_run(&t, sizes[k], first_seed + n, true);
                }
            }
            if (rows[i].wait_max > 0) {
                printf(" %" PRId64 " ms with %u nodes%s;", t.waited / MSEC, sizes[k],
                       t.has_gateways ? " and gateways" : "");
            }
        }
        printf(" %s\n", rows[i].fails_over ? "failover" : "no failover");
    }
}
