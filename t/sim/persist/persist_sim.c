#include "persist_sim.h"
#include "node/wal/wal_buffer.h"
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WEAVE_DEPTH 2
#define IDLE_TURNS  5000
#define START       (INT64_C(1750000000) * USEC_PER_SEC)

static const char *const trait_words[TRAITS] = {
    [TRAIT_LONG] = "long",   [TRAIT_TTL] = "ttl",           [TRAIT_FLUSH] = "flush",
    [TRAIT_SMALL] = "small", [TRAIT_SNAPSHOT] = "snapshot", [TRAIT_WEAVE] = "weave",
    [TRAIT_FAULT] = "fault", [TRAIT_CUT] = "cut",           [TRAIT_POWER] = "power",
    [TRAIT_KILL] = "kill",   [TRAIT_STOP] = "stop",         [TRAIT_CLOCK] = "clock",
};

const char *
trait_word(enum trait t)
{
    return trait_words[t];
}

bool
persist_sim_has(const struct persist_sim *v, enum trait t)
{
    return (v->traits >> t & 1) != 0;
}

unsigned
persist_sim_pick(struct persist_sim *v, unsigned limit)
{
    return (unsigned)rng_below(&v->rng, limit);
}

static void
plan_print(const struct persist_sim *v, FILE *out)
{
    fprintf(out, "%u workers, %u keys, %u restarts, %u steps each, fsync %s, on_disk_error %d:",
            v->workers, v->keys, v->lives, v->steps, v->settings.disk.fsync,
            (int)v->settings.disk.on_disk_error);
    for (unsigned i = 0; i < TRAITS; i++) {
        if (persist_sim_has(v, (enum trait)i)) {
            fprintf(out, " %s", trait_words[i]);
        }
    }
}

void
persist_sim_fail(struct persist_sim *v, const char *fmt, ...)
{
    va_list args;

    fflush(stdout);
    fprintf(stderr, "disk: seed %" PRIu64 ", life %u, step %u: ", v->options.seed, v->life,
            v->step);
    va_start(args, fmt);
    vfprintf(stderr, fmt, args);
    va_end(args);
    fprintf(stderr, "\n      (");
    plan_print(v, stderr);
    fprintf(stderr, ")\n");
    exit(1);
}

void
persist_sim_trace(struct persist_sim *v, const char *fmt, ...)
{
    va_list args;

    if (!v->options.trace) {
        return;
    }
    printf("%u.%u %.6f ", v->life, v->step, (double)(v->now - START) / 1e6);
    va_start(args, fmt);
    vprintf(fmt, args);
    va_end(args);
    putchar('\n');
}

/* -- the plan ---------------------------------------------------------------------------------- */

static void
setting(struct persist_sim *v, const char *name, const char *value)
{
    struct err_detail d = { "" };

    if (settings_set(&v->settings, name, value, &d)) {
        persist_sim_fail(v, "%s", d.text);
    }
}

static void
plan_draw(struct persist_sim *v)
{
    static const char *const errors[] = { "continue", "readonly", "stop" };
    static const struct {
        const char *text;
        enum settings_fsync fsync;
        usec_t window;
    } fsyncs[] = {
        { "always", SETTINGS_FSYNC_ALWAYS, 0 },
        { "always", SETTINGS_FSYNC_ALWAYS, 0 },
        { "interval=1000", SETTINGS_FSYNC_INTERVAL, USEC_PER_SEC },
        { "interval=300", SETTINGS_FSYNC_INTERVAL, 300 * USEC_PER_MSEC },
        { "interval=50", SETTINGS_FSYNC_INTERVAL, 50 * USEC_PER_MSEC },
        { "no", SETTINGS_FSYNC_NO, 0 },
    };
    unsigned f = persist_sim_pick(v, sizeof fsyncs / sizeof *fsyncs);

    settings_defaults(&v->settings);
    setting(v, "fsync", fsyncs[f].text);
    setting(v, "on_disk_error", errors[persist_sim_pick(v, 3)]);
    v->fsync = fsyncs[f].fsync;
    v->window = fsyncs[f].window;
    for (unsigned i = 0; i < TRAITS; i++) {
        bool is_rare = i == TRAIT_SMALL || i == TRAIT_CLOCK;
        bool has = is_rare ? persist_sim_pick(v, 6) == 0 : persist_sim_pick(v, 4) > 0;

        v->traits |= (uint32_t)has << i;
    }
    v->traits &= ~v->options.without;
    if (persist_sim_has(v, TRAIT_CLOCK)) { /* a clock that goes back would undo expiries */
        v->traits &= ~(1u << TRAIT_FLUSH | 1u << TRAIT_TTL);
    }
    v->workers = 1 + persist_sim_pick(v, PERSIST_WORKERS);
    v->lives = 2 + persist_sim_pick(v, 5);
    v->steps = 50 + persist_sim_pick(v, 600);
    v->keys = 2 + persist_sim_pick(v, persist_sim_pick(v, 3) ? 20 : 200);
    v->scan = persist_sim_pick(v, 2) ? 64 : 100000;
    if (persist_sim_has(v, TRAIT_SMALL)) {
        v->keys = 400;
        setting(v, "memory_limit", "1m");
    }
    v->lives = v->options.lives ? v->options.lives : v->lives;
    v->steps = v->options.steps ? v->options.steps : v->steps;
    v->keys = v->options.keys ? v->options.keys : v->keys;
    v->disk.cuts = persist_sim_has(v, TRAIT_CUT);
    /* fsync=no needs a file system that never exposes a removed file's data. */
    v->disk.wipes = v->fsync == SETTINGS_FSYNC_NO || persist_sim_pick(v, 2) > 0;
}

/* -- fault injection --------------------------------------------------------------------------- */

/* Kinds of temporary disk faults. */
enum { FAULT_NONE, FAULT_FULL, FAULT_WRITES, FAULT_SYNCS, FAULT_NAMES, FAULT_ALL, FAULT_KINDS };

static struct {
    int how;
    usec_t until;
} disk_fault;

static void
fault_begin(struct persist_sim *v)
{
    if (disk_fault.how != FAULT_NONE || !persist_sim_has(v, TRAIT_FAULT) ||
        persist_sim_pick(v, 150) > 0) {
        return;
    }
    disk_fault.how = 1 + (int)persist_sim_pick(v, FAULT_KINDS - 1);
    disk_fault.until = v->now + (persist_sim_pick(v, 2) ? 0 : persist_sim_pick(v, 2000000));
    v->faulted = true;
    v->figures->faults++;
    v->disk.room = disk_fault.how == FAULT_FULL ? 1 : 0;
    persist_sim_trace(v, "disk fault %d for %.3f s", disk_fault.how,
                      (double)(disk_fault.until - v->now) / 1e6);
}

static void
fault_end(struct persist_sim *v, bool now)
{
    if (disk_fault.how != FAULT_NONE && (now || v->now > disk_fault.until)) {
        persist_sim_trace(v, "disk fault ends");
        disk_fault.how = FAULT_NONE;
        v->disk.room = 0;
    }
}

/* Called before each disk operation. */
static void
on_call(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    struct persist_sim *v = arg;

    persist_sim_trace(v, "disk: call %d, %s, %zu bytes", (int)call, name ? name : "-", bytes);
    if ((disk_fault.how == FAULT_WRITES && call == DISK_WRITE) ||
        (disk_fault.how == FAULT_SYNCS && call == DISK_SYNC) ||
        (disk_fault.how == FAULT_NAMES && (call == DISK_RENAME || call == DISK_SYNC_NAMES)) ||
        (disk_fault.how == FAULT_ALL && call != DISK_READ && call != DISK_LIST)) {
        v->disk.fail[call].in = 1;
        v->disk.fail[call].error = EIO;
        if (v->now >= disk_fault.until) {
            disk_fault.how = FAULT_NONE; /* once */
        }
    }
    persist_sim_weave(v);
}

/* Runs one step of a thread that is not already inside one. */
static void
others_step(struct persist_sim *v)
{
    unsigned what = persist_sim_pick(v, 12);

    v->now += persist_sim_pick(v, 300);
    if (what == 0 && !v->writer.is_at_work && !v->is_marking) {
        persist_sim_write(v);
    } else if (what == 1 && !v->snapshot.is_at_work && !v->is_marking &&
               v->snapshot.state != SNAPSHOT_NONE) {
        persist_sim_snapshot(v);
    } else if (what == 2) {
        persist_sim_upkeep(v);
    } else {
        persist_clients_turn(v, persist_sim_pick(v, v->workers), true);
    }
}

void
persist_sim_weave(struct persist_sim *v)
{
    if (!persist_sim_has(v, TRAIT_WEAVE) || !v->serves || v->depth == WEAVE_DEPTH ||
        persist_sim_pick(v, 4) > 0) {
        return;
    }
    v->depth++;
    v->figures->weaves++;
    for (unsigned i = persist_sim_pick(v, 4); i < 4 && !v->disk.is_off; i++) {
        others_step(v);
    }
    v->depth--;
}

/* -- the run ----------------------------------------------------------------------------------- */

/* Advances the time and runs the log writer whenever it is due. */
static void
time_pass(struct persist_sim *v, usec_t by)
{
    usec_t until = v->now + by;

    while (v->writer.next <= until && !v->disk.is_off) {
        v->now = v->writer.next > v->now ? v->writer.next : v->now;
        persist_sim_write(v);
        v->now += v->writer.next <= v->now ? 100 : 0; /* it is due again at once */
    }
    if (v->disk.is_off) {
        return;
    }
    v->now = until > v->now ? until : v->now;
    durability_pass(&v->model, v->now);
}

static void
workers_wake(struct persist_sim *v)
{
    uint64_t woken = v->woken;

    v->woken = 0;
    for (unsigned i = 0; i < v->workers; i++) {
        if (woken >> i & 1) {
            persist_clients_turn(v, i, false);
        }
    }
}

static void
life_step(struct persist_sim *v)
{
    unsigned what = persist_sim_pick(v, 20);

    time_pass(v, persist_sim_pick(v, 200)
                     ? persist_sim_pick(v, persist_sim_pick(v, 5) ? 3000 : 60000)
                     : persist_sim_pick(v, 3000000));
    fault_end(v, false);
    fault_begin(v);
    if (v->disk.is_off) {
        return;
    }
    if (persist_sim_pick(v, 4)) {
        workers_wake(v);
    }
    if (what < 13) {
        persist_clients_turn(v, persist_sim_pick(v, v->workers), true);
    } else if (what < 15) {
        persist_sim_write(v);
    } else if (what < 16) {
        persist_sim_upkeep(v);
    } else if (v->snapshot.state != SNAPSHOT_NONE ||
               (persist_sim_has(v, TRAIT_SNAPSHOT) &&
                (!wal_writer_is_complete(v->wal_writer) || persist_sim_pick(v, 20) == 0))) {
        persist_sim_snapshot(v);
    }
}

/* Checks liveness: every client gets a reply once the disk works. */
static void
life_settle(struct persist_sim *v)
{
    fault_end(v, true);
    for (unsigned i = 0; !persist_clients_are_idle(v) && !v->disk.is_off && !v->wants_stop; i++) {
        time_pass(v, 5000);
        if (!v->disk.is_off) {
            workers_wake(v); /* nothing else wakes clients that wait for the log */
            persist_clients_go_on(v);
        }
        if (i == IDLE_TURNS) {
            persist_sim_fail(v, "a client gets no reply");
        }
    }
}

static enum persist_sim_end
end_draw(struct persist_sim *v)
{
    enum trait t = (enum trait)(TRAIT_POWER + (int)persist_sim_pick(v, 3));

    return !persist_sim_has(v, t) || t == TRAIT_STOP ? END_STOP
           : t == TRAIT_POWER                        ? END_POWER
                                                     : END_KILL;
}

/* Returns what must be durable when the process ends in this way. */
static struct guarantee
life_guarantee(const struct persist_sim *v, enum persist_sim_end end)
{
    struct guarantee p = { .seq = v->snapshot.kept,
                           .at = INT64_MIN,
                           .answered = v->fsync == SETTINGS_FSYNC_ALWAYS,
                           .evicts = persist_sim_has(v, TRAIT_SMALL) };

    if (end == END_KILL && !v->faulted && v->writer.written > p.seq) {
        p.seq = v->writer.written;
    }
    if (end == END_STOP && !v->writer.fails) {
        p.seq = v->model.seq;
    }
    if (v->fsync == SETTINGS_FSYNC_INTERVAL) {
        p.at = (v->writer.fails ? v->writer.fails_since : v->now) - v->window;
    }
    return p;
}

/* Runs one process until it ends, and returns what must be durable. *ret_dark is what must be
 * durable if the power fails before the next recovery has finished. */
static struct guarantee
life_run(struct persist_sim *v, struct guarantee *ret_dark)
{
    enum persist_sim_end end = end_draw(v);
    unsigned last = v->steps / 2 + persist_sim_pick(v, v->steps / 2 + 1);
    struct guarantee p;

    for (v->step = 0; v->step < last && !v->disk.is_off && !v->wants_stop; v->step++) {
        uint64_t kept = v->snapshot.kept;

        life_step(v);
        if (v->snapshot.kept != kept && persist_sim_pick(v, 5) == 0) {
            break; /* end right after a snapshot */
        }
    }
    if (end != END_STOP && persist_sim_pick(v, 3)) {
        v->disk.power = 1 + persist_sim_pick(v, 40);
        for (unsigned i = 0; i < 200 && !v->disk.is_off && !v->wants_stop; i++) {
            life_step(v);
        }
    }
    if (v->wants_stop && !v->disk.is_off) {
        end = END_STOP;
    }
    if (end == END_STOP) {
        v->step = v->steps;
        if (persist_sim_pick(v, 2)) {
            life_settle(v);
        }
        if (persist_sim_pick(v, 5) == 0 && persist_sim_has(v, TRAIT_POWER)) {
            v->disk.power = 1 + persist_sim_pick(v, 40);
        }
        persist_sim_stop(v);
        end = v->disk.is_off ? END_POWER : END_STOP;
    }
    persist_sim_trace(v, "%s",
                      end == END_STOP   ? "stopped"
                      : end == END_KILL ? "killed"
                                        : "power off");
    p = life_guarantee(v, end);
    *ret_dark = end == END_KILL ? life_guarantee(v, END_POWER) : p;
    v->disk.is_off = true;
    persist_sim_drop(v);
    v->figures->powers += end == END_POWER;
    v->figures->kills += end == END_KILL;
    v->figures->stops += end == END_STOP;
    if (end == END_POWER || (end == END_STOP && persist_sim_pick(v, 2))) {
        disk_crash(&v->disk);
    } else {
        disk_restart(&v->disk);
    }
    return p;
}

void
persist_sim_run(const struct persist_sim_options *options, struct persist_sim_figures *figures)
{
    static struct persist_sim sim;
    struct persist_sim *v = &sim;
    struct guarantee p = { .may_miss = false }, dark = p;

    memset(v, 0, sizeof *v);
    persist_sim_current = v;
    v->options = *options;
    v->figures = figures;
    v->now = START;
    rng_init(&v->rng, options->seed);
    disk_init(&v->disk, options->seed);
    plan_draw(v);
    mutant_disk(v);
    v->disk.hook = on_call;
    v->disk.hook_arg = v;
    durability_init(&v->model, v->keys);
    if (options->trace) {
        plan_print(v, stdout);
        putchar('\n');
    }
    for (v->life = 0; v->life <= v->lives; v->life++) {
        disk_fault.how = FAULT_NONE;
        v->disk.room = 0;
        v->step = 0;
        v->disk.power = persist_sim_has(v, TRAIT_POWER) && persist_sim_pick(v, 8) == 0
                            ? 1 + persist_sim_pick(v, 30)
                            : 0;
        while (!persist_sim_start(v, &p)) {
            persist_sim_trace(v, "power off during startup");
            persist_sim_drop(v);
            disk_crash(&v->disk);
            dark.may_miss = p.may_miss;
            p = dark;
        }
        v->disk.power = 0;
        figures->lives++;
        if (v->life < v->lives) {
            p = life_run(v, &dark);
            v->now += 1000 + persist_sim_pick(v, persist_sim_pick(v, 2) ? 100000 : 5000000);
            if (persist_sim_has(v, TRAIT_CLOCK) && persist_sim_pick(v, 2)) {
                v->now -= persist_sim_pick(v, 100) * USEC_PER_SEC;
            }
        }
    }
    v->disk.is_off = true;
    persist_sim_drop(v);
    durability_fini(&v->model);
    disk_fini(&v->disk);
    figures->runs++;
}
