#include "history_check.h"
#include "host_flash.h"
#include "node/core/node.h"
#include "run_impl.h"
#include "store/store.h"
#include <stdlib.h>
#include <string.h>

#define BOOT_MAX   (60 * USEC_PER_SEC)
#define SETTLE_MAX (90 * USEC_PER_SEC)
#define QUIET_TIME (8 * USEC_PER_SEC)
#define DRIFT_MAX  0.06  /* between two clocks; leases allow for 7 % */
#define FILL_BYTES (2u << 20) /* the memory_limit of a run with filler */
#define OPS_MAX    3000. /* per run; more take too long to check */

struct run *run_current;

/* -- final checks: every write is readable through every node ---------------------------------- */

static void
run_wait_for(struct run *r, uint32_t number)
{
    usec_t until = r->world.now + 5 * USEC_PER_SEC;

    while (r->history.op[number].done == DONE_PENDING) {
        if (!sim_clock_step(&r->world, until)) {
            sim_fail(&r->world, "no reply to operation %u after convergence", number);
        }
    }
}

static int64_t
run_bad_checksums(struct run *r)
{
    int64_t count = 0;

    for (unsigned i = 0; i < r->host_count; i++) {
        count += r->host[i].running ? host_metric(&r->host[i], M_FLASH_BAD_CHECKSUMS) : 0;
    }
    return count;
}

/* A torn write or a changed bit outlasts the device's fault. The get that finds it misses, and the
 * node hands its keys over. The last read is therefore the one after that. */
static void
run_read_last(struct run *r, unsigned host, unsigned key)
{
    for (unsigned repeats = 0;; repeats++) {
        int64_t bad = run_bad_checksums(r);
        uint32_t get = user_ask_now(&r->prober, host, REQ_GET, key);

        run_wait_for(r, get);
        if (r->history.op[get].done != DONE_MISS || run_bad_checksums(r) == bad ||
            r->plan.nodes == 1 || repeats + 1 >= r->plan.replicas) {
            r->history.op[get].is_last = true;
            return;
        }
        for (usec_t until = r->world.now + USEC_PER_SEC; sim_clock_step(&r->world, until);) {
        }
        run_settle(r, SETTLE_MAX, "after a get has found a damaged value");
    }
}

/* Reads every client key, through the nodes in turn. */
static void
run_read_all(struct run *r)
{
    for (unsigned key = 0, a = 0; key < r->plan.keys; key++) {
        do {
            a = (a + 1) % r->host_count;
        } while (!r->host[a].running);
        run_read_last(r, a, key);
    }
}

/* Writes through one node or gateway, and reads through another. Returns false if out of memory. */
static bool
run_probe_pair(struct run *r, const struct host *a, const struct host *b, unsigned key)
{
    uint32_t set, get;

    r->probed_key = key;
    set = user_ask_through(&r->prober, a, REQ_SET, key);
    run_wait_for(r, set);
    get = user_ask_through(&r->prober, b, REQ_GET, key);
    run_wait_for(r, get);
    if ((r->plan.small_memory || (r->plan.has_bad_devices && r->plan.filling > 0)) &&
        (r->history.op[set].done != DONE_OK ||
         (r->probed_key == 0 && r->history.op[get].done == DONE_MISS))) {
        return false;
    }
    if (r->history.op[set].done != DONE_OK || r->history.op[get].done != DONE_OK ||
        r->history.op[get].newest != set) {
        sim_fail(&r->world,
                 "a write through %s %u (outcome %d) is not readable through %s %u "
                 "(outcome %d) after convergence",
                 a->gateway ? "a gateway at" : "node", a->index, (int)r->history.op[set].done,
                 b->gateway ? "a gateway at" : "node", b->index, (int)r->history.op[get].done);
    }
    return true;
}

static void
run_probe(struct run *r)
{
    unsigned key = (r->plan.keys + 3) / 4 * 4; /* a register that no client uses */

    for (unsigned a = 0; a < r->host_count; a++) {
        for (unsigned b = 0; b < r->host_count; b++) {
            if (r->host[a].running && r->host[b].running) {
                key ^= run_probe_pair(r, &r->host[a], &r->host[b], key); /* another register */
            }
        }
    }
    for (unsigned k = 0; k < r->plan.gateways; k++) {
        key ^= run_probe_pair(r, &r->gateway[k], &r->gateway[(k + 1) % r->plan.gateways], key);
    }
}

/* -- a run ------------------------------------------------------------------------------------- */

/* Returns the setting write_levels. The background keys share the level of "k0". */
static const char *
run_levels(struct run *r)
{
    size_t n = (size_t)snprintf(r->levels, sizeof r->levels, "write_levels=%s=%s",
                                BACKGROUND_PREFIX, plan_level_word(r->plan.level_of[0]));

    for (unsigned digit = 0; digit < PLAN_PREFIXES; digit++) {
        n += (size_t)snprintf(r->levels + n, sizeof r->levels - n, ",k%u=%s", digit,
                              plan_level_word(r->plan.level_of[digit]));
    }
    return r->levels;
}

/* Filler that flash must take without an eviction needs a page of memory for each size class. */
static const char *
plan_memory(const struct plan *p)
{
    if (p->filling > 0) {
        return p->small_memory ? "memory_limit=2m" : "memory_limit=6m";
    }
    return p->small_memory ? "memory_limit=1m" : "memory_limit=64m";
}

/* The settings of all nodes. */
static void
run_options(struct run *r)
{
    static const char *const placement[] = { "placement=native", "placement=ketama-weighted",
                                             "placement=ketama-oat" };
    static const char *const replicas[] = { "replicas=1", "replicas=2", "replicas=3" };
    static const char *const level[] = { [WRITE_LEVEL_ONE] = "write_level=one",
                                         [WRITE_LEVEL_ALL] = "write_level=all",
                                         [WRITE_LEVEL_QUORUM] = "write_level=quorum" };
    const struct plan *p = &r->plan;
    unsigned n = 0;

    if (p->nodes > 1) {
        r->options[n++] = "join=unused.invalid"; /* seeds are given as addresses */
    }
    r->options[n++] = plan_memory(p);
    if (p->flash_bytes > 0) {
        r->options[n++] = "flash_path=flash:16m"; /* simulated by host_flash.h */
        r->options[n++] = "flash_item_size=64";
        r->options[n++] = p->limits_wear ? "flash_write_rate=100k" : "flash_write_rate=0";
    }
    r->options[n++] = placement[p->placement];
    r->options[n++] = p->loud ? "peer_error=error" : "peer_error=miss";
    r->options[n++] = replicas[p->replicas - 1];
    r->options[n++] = level[p->level];
    if (p->forgets) {
        r->options[n++] = "auto_forget=3s";
    }
    if (p->disks) {
        r->options[n++] = "data_dir=disk"; /* simulated by host_disk.h */
    }
    if (p->mixes_levels) {
        r->options[n++] = run_levels(r);
    }
    for (unsigned i = 0; i < 3; i++) {
        static const char *const name[] = { "replace_after", "auto_forget", "drain_timeout" };
        usec_t time = i == 0 ? p->replace_after : i == 1 ? p->auto_forget : p->drain_timeout;

        if (time > 0) {
            snprintf(r->times[i], sizeof r->times[i], "%s=%lldms", name[i],
                     (long long)time / USEC_PER_MSEC);
            r->options[n++] = r->times[i];
        }
    }
}

static void
run_init_history(struct run *r)
{
    const struct plan *p = &r->plan;

    history_init(&r->history, &r->world, p->keys);
    r->tombstones = sim_alloc(r->host_count * p->keys * sizeof *r->tombstones);
    r->applied = sim_alloc(r->host_count * p->keys * sizeof *r->applied);
    r->applied_at = sim_alloc(r->host_count * p->keys * sizeof *r->applied_at);
    r->saved = sim_alloc(r->host_count * p->keys * sizeof *r->saved);
    r->flash.skipped = sim_alloc(r->host_count * p->keys * sizeof *r->flash.skipped);
    r->history.copies = p->replicas;
    r->history.lacks_offers = p->protocol != 0 && p->protocol < CAN_OFFERS;
    r->history.only_counts = p->counts;
    r->history.exact_until = HISTORY_NEVER;
    r->history.sides.hosts = r->host_count;
    for (unsigned a = 0; a < r->host_count; a++) {
        for (unsigned b = 0; b < r->host_count; b++) {
            r->history.met_at[a][b] = HISTORY_NEVER;
        }
    }
    for (unsigned key = 0; key < p->keys; key++) {
        char text[KEY_NAME_MAX];

        r->history.key[key].hash = store_hash(key_name(key, text));
        r->history.key[key].level = plan_level(p, key);
        r->history.key[key].exact_until = HISTORY_NEVER;
    }
}

static void
run_init(struct run *r, const struct plan *p, uint64_t seed)
{
    r->plan = *p;
    r->host_count = p->nodes + p->extra;
    r->disputed_at = -1;
    sim_clock_init(&r->world, seed);
    rng_init(&r->rng, seed ^ UINT64_C(0x72756e));
    sim_network_init(&r->paths, &r->world, r->host_count + 1);
    run_init_history(r);
    run_options(r);
    r->ops = (struct host_ops){
        .arg = r, .ring = run_on_ring, .frame = run_on_frame, .end = run_on_end,
        .saved = run_on_saved, .started = run_on_started, .loaded = run_flash_on_loaded,
        .closed = run_flash_on_closed, .discards = run_on_discard
    };
    for (unsigned i = 0; i < r->host_count; i++) {
        struct host *h = &r->host[i];

        host_init(h, &r->world, &r->paths, i, &r->ops);
        r->hosts[i] = h;
        h->worker_count = p->workers;
        h->options = r->options;
        h->seeds = p->nodes;
        h->fixed = p->fixed ? p->nodes : 0;
        h->may_stall = plan_blocks_a_link(p, 5 * USEC_PER_SEC);
        h->has_disk = p->disks;
        h->disk_is_busy = !plan_is_strict(p) && p->faults > 1;
        h->may_be_old = p->upgrades;
        h->protocol = p->protocol;
        h->may_die_twice = p->dies_twice;
        if (p->flash_bytes > 0) {
            host_flash_new(h, p->flash_bytes);
        }
        h->weight = p->weights ? 1 + i % 3 : 1;
        if (p->clocks) {
            h->offset_max = i % 2 ? 300000 : 5 * USEC_PER_SEC;
            r->history.skew = 10 * USEC_PER_SEC;
            h->offset_max /= p->counts ? 3 : 1; /* the drift adds to it */
            h->drift = (rng_unit(&h->rng) - 0.5) * (p->counts ? DRIFT_MAX : 1e-3);
        }
    }
    timer_init(&r->look, run_on_look, r);
    user_init(&r->prober, &r->world, &r->paths, &r->history, p->users,
              &(struct user_config){ .host = r->hosts,
                                      .hosts = r->host_count,
                                      .keys = p->keys + RUN_PROBES + RUN_WARMERS });
    r->prober.speaks = USER_TEXT;
}

static void
run_boot(struct run *r)
{
    run_begin_cut(r);
    for (unsigned i = 0; i < r->plan.nodes; i++) {
        usec_t until = r->world.now + (usec_t)rng_below(&r->rng, 100000);

        host_start(&r->host[i]);
        while (sim_clock_step(&r->world, until)) {
        }
    }
    if (r->plan.nodes > 1) {
        run_settle(r, BOOT_MAX, "after the start");
    }
    run_gateways_boot(r);
}

/* Writes each quiet key once, before the faults begin. */
static void
run_write_quiet(struct run *r)
{
    unsigned first = r->plan.keys - r->plan.quiet_keys;

    for (unsigned key = first; key < r->plan.keys; key++) {
        enum req_kind kind = r->plan.counts ? REQ_ADD : REQ_SET;

        (void)(key == first ? user_ask_now(&r->prober, 0, kind, key)
                            : user_ask_next(&r->prober, kind, key));
    }
    for (usec_t until = r->world.now + 2 * USEC_PER_SEC;
         first < r->plan.keys && r->prober.count > 0 && sim_clock_step(&r->world, until);) {
    }
}

static void
run_stop_clients(struct run *r)
{
    for (unsigned i = 0; i < r->plan.users; i++) {
        user_stop(&r->user[i]);
    }
    background_stop(&r->background);
}

static void
run_talk(struct run *r)
{
    usec_t busy = plan_busy_time(&r->plan);
    struct user_config config = {
        .host = r->hosts,
        .hosts = r->host_count,
        .gateway = r->gateway,
        .gateways = r->plan.gateways,
        .only_gateways = r->plan.only_gateways,
        .keys = r->plan.keys - r->plan.quiet_keys,
        .quiet_keys = r->plan.quiet_keys,
        .depth = r->plan.depth,
        .think = r->plan.think,
        .large = r->plan.large,
        .rate = OPS_MAX / (double)r->plan.users / ((double)busy / 1e6),
        /* During a flush_all, a replica that has flushed may reject a write. */
        .is_strict = plan_is_strict(&r->plan) &&
                     (!r->plan.flushes ||
                      (r->plan.level == WRITE_LEVEL_ONE && !r->plan.mixes_levels)),
        .hangs_up = r->plan.hanging_users,
        .flushes = r->plan.flushes,
        .prefixes = r->plan.prefixes,
        .deletes = !r->plan.keeps_all,
        .silence = r->plan.silence,
    };
    r->talking = true;
    run_write_quiet(r);
    r->talk_at = r->world.now;
    for (unsigned i = 0; i < r->plan.users; i++) {
        config.is_slow = r->plan.slow_users && i % 3 == 0;
        user_init(&r->user[i], &r->world, &r->paths, &r->history, i, &config);
        user_start(&r->user[i]);
    }
    r->background = (struct background){ .host = r->hosts, .hosts = r->host_count,
                                         .expiring = r->plan.expiring, .filling = r->plan.filling };
    background_start(&r->background,
                     (r->plan.small_memory ? 1 : 2) * FILL_BYTES / r->plan.replicas);
    run_flash_start(r);
    run_start_faults(r);
    timer_set(&r->world, &r->look, r->world.now);
    while (sim_clock_step(&r->world, r->talk_at + busy)) {
    }
    run_stop_clients(r);
    while (sim_clock_step(&r->world, r->talk_at + r->plan.until)) {
    }
}

/* Starts the hosts that are still down after an outage, now that the others have moved on. */
static void
run_start_missing(struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        if (r->host[i].runs > 0 && !r->host[i].running) {
            run_give_keys(r, &r->host[i]);
            host_start(&r->host[i]);
        }
    }
    run_settle(r, SETTLE_MAX, "after all hosts restarted");
}

/* Ends the faults, waits for pending replies and for convergence. */
static void
run_calm(struct run *r)
{
    usec_t began = r->world.now, until;
    unsigned open = 1;

    run_end_faults(r);
    r->calm = true;
    if (r->plan.nodes > 1) {
        /* Wait for retransmissions. A link to a host that lost power is pinged only after five
         * seconds of silence. */
        for (usec_t quiet = began + QUIET_TIME; sim_clock_step(&r->world, quiet);) {
        }
        if (r->plan.replicas > 1) { /* otherwise a missing node's keys have no replica */
            run_settle(r, SETTLE_MAX, "after the last fault");
        }
        run_start_missing(r);
        r->settled = r->world.now - began;
        run_gateways_settle(r, "after the last fault");
    }
    until = began + 2 * USEC_PER_SEC; /* a read from flash that is overdue stalls others */
    while (r->plan.has_bad_devices && r->plan.nodes == 1 && sim_clock_step(&r->world, until)) {
    }
    until = r->world.now + 30 * USEC_PER_SEC;
    while (open > 0 && sim_clock_step(&r->world, until)) {
        open = 0;
        for (unsigned i = 0; i < r->plan.users; i++) {
            open += r->user[i].tcp && !r->user[i].config.is_slow ? r->user[i].count : 0;
        }
    }
    if (open > 0) {
        sim_fail(&r->world, "%u requests have no reply after convergence", open);
    }
    run_read_all(r);
    run_probe(r);
}

/* True if a host lost power. Its peers then keep half-open connections. */
static bool
run_had_power_cut(const struct run *r)
{
    for (unsigned i = 0; i < r->plan.faults; i++) {
        if (!r->plan.fault[i].skip && r->plan.fault[i].kind == FAULT_POWER) {
            return true;
        }
    }
    return false;
}

/* Disconnects all clients and checks that the nodes release their resources. */
static void
run_close(struct run *r)
{
    for (unsigned i = 0; i < r->plan.users; i++) {
        user_leave(&r->user[i]);
    }
    user_leave(&r->prober);
    for (usec_t until = r->world.now + 2 * USEC_PER_SEC; sim_clock_step(&r->world, until);) {
    }
    for (unsigned i = 0; i < r->host_count && !run_had_power_cut(r); i++) {
        const char *left = r->host[i].running ? host_leftovers(&r->host[i]) : NULL;

        /* Half of a ping may have just arrived; wait for the rest. */
        for (unsigned more = 0; left && more < 20; more++) {
            for (usec_t until = r->world.now + 50 * USEC_PER_MSEC;
                 sim_clock_step(&r->world, until);) {
            }
            left = host_leftovers(&r->host[i]);
        }
        if (left) {
            sim_fail(&r->world, "node %u leaks %s", i, left);
        }
    }
}

static void
run_count(struct run *r, struct run_figures *f)
{
    f->events += r->world.events;
    f->operations += r->history.checked;
    f->exact += r->history.exact;
    f->hits += r->history.hits;
    f->misses += r->history.misses;
    f->unknown += r->history.unknown;
    f->undecided += r->history.undecided;
    f->executed += r->executed;
    f->forwarded += r->forwarded;
    f->frames += r->frames;
    f->key_changes += r->key_changes;
    for (unsigned i = 0; i < r->plan.users; i++) {
        f->errors += r->user[i].errors;
    }
    for (unsigned i = 0; i < r->host_count; i++) {
        if (r->host[i].running) {
            f->evictions += (uint64_t)host_metric(&r->host[i], M_EVICTIONS);
            f->left += (uint64_t)host_metric(&r->host[i], M_OFFERS_LEFT);
            f->unchanged += (uint64_t)host_metric(&r->host[i], M_OFFERS_UNCHANGED);
            run_flash_count(&r->host[i], &r->flash.figures);
        }
    }
    f->flash.hits += r->flash.figures.hits;
    f->flash.misses += r->flash.figures.misses;
    f->flash.written += r->flash.figures.written;
    f->flash.rewritten += r->flash.figures.rewritten;
    f->flash.regions += r->flash.figures.regions;
    f->flash.restored += r->flash.figures.restored;
    f->flash.recopied += r->flash.figures.recopied;
    f->talked += r->plan.until;
    for (size_t i = 0; i < r->history.moved.count; i++) {
        f->disputed += r->history.moved.span[i].until - r->history.moved.span[i].from;
    }
    f->background += r->background.written;
    f->exempt += r->history.exempt;
    f->linearized += r->history.linearized;
    f->settled_max = r->settled > f->settled_max ? r->settled : f->settled_max;
}

static void
run_fini(struct run *r)
{
    run_current = NULL;
    for (unsigned i = 0; i < r->plan.users; i++) {
        user_fini(&r->user[i]);
    }
    user_fini(&r->prober);
    run_gateways_fini(r);
    for (unsigned i = 0; i < r->host_count; i++) {
        host_fini(&r->host[i]);
    }
    sim_network_fini(&r->paths);
    run_flash_fini(r);
    free(r->tombstones);
    free(r->applied);
    free(r->applied_at);
    free(r->saved);
    free(r->flash.skipped);
    history_fini(&r->history);
    sim_clock_fini(&r->world);
}

uint64_t
run_plan(const struct plan *p, uint64_t seed, const char *repeat, bool trace, enum mutant mutant,
         struct run_figures *figures)
{
    static struct run run;
    struct run *r = &run;
    bool strict = plan_is_strict(p);
    uint64_t hash;

    memset(r, 0, sizeof *r);
    run_init(r, p, seed);
    r->world.repeat = repeat;
    r->world.trace = trace;
    r->mutant = mutant;
    run_current = r;
    run_begin_keys(r);
    run_boot(r);
    if (figures->on_begin) {
        figures->on_begin(r, figures->arg);
    }
    run_talk(r);
    run_check_recovery(r);
    if (figures->on_end) {
        figures->on_end(r, figures->arg);
    }
    run_calm(r);
    run_close(r);
    if (r->disputed_at >= 0) {
        times_add(&r->history.moved, r->disputed_at, r->world.now);
    }
    if (strict && r->history.moved.count > 0) {
        sim_fail(&r->world, "the ring changed in a run without faults");
    }
    history_check(&r->history, strict);
    run_compare(r); /* last: failures that clients can see are reported first */
    run_count(r, figures);
    run_flash_check_copies(r);
    hash = r->world.hash;
    run_fini(r);
    return hash;
}
