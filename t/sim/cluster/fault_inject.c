/*
 * fault_inject.c - starts and ends the faults of a plan.
 */
#include "host_flash.h"
#include "run_impl.h"

#define HEAL_TIME  (5 * USEC_PER_SEC) /* until blocked links are connected again */
#define HALT_APART (150 * USEC_PER_MSEC) /* longest interval between the stops of two nodes */
#define HALT_TIME  (2 * USEC_PER_SEC)  /* until the last node has exited or is killed */

static void
path_apply_fault(struct run *r, const struct fault *t, unsigned a, unsigned b)
{
    struct path *path = &r->paths.path[a][b];

    switch (t->kind) {
    case FAULT_LOSS:
        path->loss = t->amount;
        break;
    case FAULT_DUPLICATE:
        path->duplicate = t->amount;
        break;
    case FAULT_REORDER:
        path->reorder = t->amount;
        break;
    case FAULT_DELAY:
        path->delay += t->a == a && t->b == b ? (usec_t)t->amount : 0;
        break;
    case FAULT_BLOCK:
        path->blocks += t->a == a && t->b == b;
        break;
    case FAULT_NO_TCP:
        path->no_tcp |= t->a == b && (t->mask >> a & 1) && ((int)t->amount & NO_TCP_IN);
        path->no_tcp |= t->a == a && (t->mask >> b & 1) && ((int)t->amount & NO_TCP_OUT);
        break;
    case FAULT_PARTITION:
        path->blocks += ((t->mask >> a ^ t->mask >> b) & 1) != 0;
        break;
    default:
        break;
    }
}

/* Recomputes paths and hosts from all active faults. */
static void
run_apply_faults(struct run *r)
{
    r->paths.squeeze = 0;
    for (unsigned a = 0; a < r->host_count; a++) {
        if (host_quota_wait(&r->host[a]) > 0) {
            r->stall_ends_at[a] = r->world.now + host_quota_wait(&r->host[a]);
        }
        r->host[a].slowness = r->host[a].slow_period = 0;
        if (r->host[a].flash) {
            r->host[a].flash->device.faults = 0;
        }
        for (unsigned b = 0; b < r->host_count; b++) {
            r->paths.path[a][b] = (struct path){ .delay = 100, .jitter = 400 };
            if ((a == r->plan.far_host) != (b == r->plan.far_host)) {
                r->paths.path[a][b].delay += r->plan.far_delay;
            }
        }
    }
    for (unsigned i = 0; i < r->plan.faults; i++) {
        const struct fault *t = &r->plan.fault[i];

        if (!r->fault[i].active) {
            continue;
        }
        for (unsigned a = 0; a < r->host_count; a++) {
            for (unsigned b = 0; b < r->host_count; b++) {
                path_apply_fault(r, t, a, b);
            }
        }
        if (t->kind == FAULT_SQUEEZE) {
            r->paths.squeeze = (unsigned)t->amount;
        } else if (t->kind == FAULT_SLOW) {
            r->host[t->a].slowness = (usec_t)t->amount;
            r->host[t->a].slow_period = t->period;
        } else if (t->kind == FAULT_DEVICE) {
            r->host[t->a].flash->device.faults |= t->mask;
            r->host[t->a].flash->device.share = t->amount;
        }
    }
}

/* True if a fault of node a keeps it from replicating to b. A node that only accepts no streams is
 * not cut off: it replicates its writes, and forwards its commands. */
static bool
host_cannot_call(const struct run *r, unsigned a, unsigned b)
{
    for (unsigned i = 0; i < r->plan.faults; i++) {
        const struct fault *t = &r->plan.fault[i];

        if (r->fault[i].active && t->kind == FAULT_NO_TCP && t->a == a && (t->mask >> b & 1) &&
            ((int)t->amount & NO_TCP_OUT)) {
            return true;
        }
    }
    return false;
}

/* True if b has to hand its keys over, and no node can open a stream to a. */
static bool
host_cannot_inherit(const struct run *r, unsigned a, unsigned b)
{
    for (unsigned i = 0; r->host[b].leaving && i < r->plan.faults; i++) {
        const struct fault *t = &r->plan.fault[i];

        if (r->fault[i].active && t->kind == FAULT_NO_TCP && t->a == a && t->mask == UINT32_MAX &&
            ((int)t->amount & NO_TCP_IN)) {
            return true;
        }
    }
    return false;
}

/* True if node a does not receive what b sends, or is stopped. */
static bool
host_misses(const struct run *r, unsigned a, unsigned b)
{
    return path_is_blocked(&r->paths, b, a) || host_cannot_call(r, b, a) ||
           host_cannot_inherit(r, a, b) || r->host[a].stopped > 0 || r->host[a].stalled > 0;
}

/* Records which nodes are cut from which. */
static void
run_note_sides(struct run *r)
{
    uint32_t cut[SIDES_HOSTS] = { 0 };
    size_t before = r->history.sides.count;

    for (unsigned a = 0; a < r->host_count; a++) {
        for (unsigned b = 0; b < r->host_count; b++) {
            bool apart = a != b && (host_misses(r, a, b) || host_misses(r, b, a));

            cut[a] |= apart ? 1u << b : 0;
        }
    }
    partition_log_cut(&r->history.sides, r->world.now, cut);
    r->cut_at = r->world.now;
    if (r->history.sides.count > before) {
        run_take_inventory(r, partition_log_are_cut(&r->history.sides) ? "partition begins"
                                                                       : "partition ends");
    }
}

/* Records for how long nodes are unreachable. */
static void
fault_note(struct run *r, const struct fault *t)
{
    usec_t now = r->world.now, until = now + t->span + HEAL_TIME;

    switch (t->kind) {
    case FAULT_BLOCK:
    case FAULT_NO_TCP:
    case FAULT_PARTITION:
    case FAULT_STOP:
    case FAULT_STALL:
        times_add(&r->history.cut, now, until);
        break;
    default:
        break;
    }
}

static void
fault_begin(void *arg)
{
    struct run_fault *rt = arg;
    struct run *r = rt->run;
    const struct fault *t = rt->fault;
    struct host *h = &r->host[t->a];

    if (!rt->active) {
        sim_trace(&r->world, "fault: %s begins, %u %u %x", fault_word(t->kind), t->a, t->b,
                  t->mask);
        rt->times = (unsigned)t->amount;
        fault_note(r, t);
    }
    rt->active = true;
    run_apply_faults(r);
    switch (t->kind) {
    case FAULT_RESET:
        tcp_break_any(&r->paths, rng_next(&r->rng));
        if (--rt->times > 0) {
            timer_set(&r->world, &rt->begin, r->world.now + t->span / (usec_t)t->amount);
        }
        break;
    case FAULT_STOP:
        host_stop(h, true);
        break;
    case FAULT_STALL:
        host_stall(h, true);
        break;
    case FAULT_CRASH:
    case FAULT_POWER:
        history_lose(&r->history, t->a);
        host_crash(h, t->kind == FAULT_POWER);
        if (!r->paths.site[t->a].powered) {
            run_gateways_power(r, t->a, false);
        }
        break;
    case FAULT_LEAVE:
        host_leave(h, t->mask & 1);
        break;
    case FAULT_JOIN:
        run_give_keys(r, h);
        host_start(h);
        break;
    default:
        break;
    }
    run_note_sides(r);
}

static void
fault_end(struct run_fault *rt)
{
    struct run *r = rt->run;
    const struct fault *t = rt->fault;
    struct host *h = &r->host[t->a];

    timer_stop(&r->world, &rt->begin);
    timer_stop(&r->world, &rt->end);
    if (!rt->active) {
        return;
    }
    rt->active = false;
    sim_trace(&r->world, "fault: %s ends, %u %u %x", fault_word(t->kind), t->a, t->b, t->mask);
    if (t->kind == FAULT_STOP) {
        host_stop(h, false);
    } else if (t->kind == FAULT_STALL) {
        host_stall(h, false);
    } else if (t->kind == FAULT_CRASH || t->kind == FAULT_POWER || t->kind == FAULT_LEAVE) {
        history_lose(&r->history, t->a); /* harmless if already recorded */
        host_crash(h, false);
        host_start(h);
        run_gateways_power(r, t->a, true);
    }
    run_apply_faults(r);
    run_note_sides(r);
    if (t->kind == FAULT_PARTITION) {
        mutant_heal(r, t->mask);
    }
    run_look_at_ring(r, false);
}

/* With a short drain_timeout, a stopping node is not killed: it has to end by itself. */
static void
fault_on_end(void *arg)
{
    struct run_fault *rt = arg;
    struct run *r = rt->run;
    const struct host *h = &r->host[rt->fault->a];

    if (rt->fault->kind == FAULT_LEAVE && r->plan.drain_timeout > 0 && h->running && h->leaving) {
        timer_set(&r->world, &rt->end, r->world.now + USEC_PER_SEC);
    } else {
        fault_end(rt);
    }
}

static void
outage_start_next(struct run *r)
{
    struct host *h = &r->host[r->outage_next++ - 1];

    if (!h->running) {
        host_start(h);
        run_gateways_power(r, h->index, true);
    }
}

/* Stops the next node; all get time to exit. Nodes that joined meanwhile keep running. */
static void
halt_next(struct run *r)
{
    usec_t next = (usec_t)rng_below(&r->rng, HALT_APART);

    host_leave(&r->host[r->halted++], false);
    timer_set(&r->world, &r->outage,
              r->world.now + (r->halted < r->plan.nodes ? next : HALT_TIME));
}

/* True if there is no other fault, so a graceful stop loses nothing. */
static bool
halt_is_clean(const struct run *r)
{
    for (unsigned i = 0; i < r->plan.faults; i++) {
        if (!r->plan.fault[i].skip) {
            return false;
        }
    }
    return r->plan.halt;
}

static void
outage_go_on(void *arg)
{
    struct run *r = arg;

    if (r->plan.halt && r->halted < r->plan.nodes) {
        halt_next(r);
        return;
    }
    if (r->outage_next == 0) {
        for (unsigned i = 0; i < (r->plan.halt ? r->plan.nodes : r->host_count); i++) {
            r->host[i].disk_is_whole = true;
            if (r->host[i].running || !halt_is_clean(r)) {
                history_lose(&r->history, i);
            }
            host_crash(&r->host[i], r->plan.outage);
            r->host[i].disk_is_whole = false;
            if (!r->paths.site[i].powered) {
                run_gateways_power(r, i, false);
            }
        }
        r->outage_next = 1;
    } else {
        outage_start_next(r);
    }
    if (r->outage_next <= r->plan.nodes) {
        timer_set(&r->world, &r->outage,
                  r->world.now + 1 + (usec_t)rng_below(&r->rng, USEC_PER_SEC / 2));
    }
}

void
run_begin_cut(struct run *r)
{
    for (unsigned i = 0; r->plan.begins_cut && i < r->plan.faults; i++) {
        const struct fault *t = &r->plan.fault[i];

        if (!t->skip && t->kind == FAULT_PARTITION && t->at == 0) {
            r->fault[i] = (struct run_fault){ .run = r, .fault = t, .active = true };
        }
    }
    if (r->plan.begins_cut || r->plan.far_delay > 0) {
        run_apply_faults(r);
        run_note_sides(r);
    }
}

void
run_start_faults(struct run *r)
{
    run_gateways_start_faults(r);
    timer_init(&r->outage, outage_go_on, r);
    if (r->plan.outage || r->plan.halt) {
        timer_set(&r->world, &r->outage, r->world.now + r->plan.until / 2);
    }
    for (unsigned i = 0; i < r->plan.faults; i++) {
        const struct fault *t = &r->plan.fault[i];
        usec_t span =
            t->kind == FAULT_LEAVE && t->span < 2 * USEC_PER_SEC ? 2 * USEC_PER_SEC : t->span;

        r->fault[i] = (struct run_fault){ .run = r, .fault = t };
        timer_init(&r->fault[i].begin, fault_begin, &r->fault[i]);
        timer_init(&r->fault[i].end, fault_on_end, &r->fault[i]);
        if (!t->skip) {
            timer_set(&r->world, &r->fault[i].begin, r->world.now + t->at);
            timer_set(&r->world, &r->fault[i].end, r->world.now + t->at + span + 1);
        }
    }
}

void
run_end_faults(struct run *r)
{
    if (r->halted > 0 && r->outage_next == 0) {
        r->halted = r->plan.nodes; /* a node that was told to stop must not exit later */
        outage_go_on(r);
    }
    run_gateways_end_faults(r);
    timer_stop(&r->world, &r->outage);
    while (r->outage_next > 0 && r->outage_next <= r->plan.nodes) {
        outage_start_next(r);
    }
    for (unsigned i = 0; i < r->plan.faults; i++) {
        fault_end(&r->fault[i]);
    }
}
