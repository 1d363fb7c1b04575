#include "node/stats/history.h"
#include "base/num.h"
#include "base/spin.h"
#include "node/core/app_stats.h"
#include "node/core/gateway_table.h"
#include "node/core/latency.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/stats/flash_limit.h"
#include "store/store_admin.h"
#include "store/store_sizing.h"

#include <stdio.h>
#include <stdlib.h>

#define LABEL_MAX   40  /* bytes, with the NUL */
#define QUIET_STEPS 12  /* a condition ends after one minute without its symptom */
#define IDLE_DECAY  0.8 /* per step: the mean idle time covers about the last minute */
#define CLASS_IDS   256

/* The columns before COUNTERS hold growth during the sample; the others hold a level, except for
 * those from APPS on, which are the growth of each enum app_counter. */
enum column {
    MS, READS, HITS, WRITES, EVICTIONS, ERRORS, UNANSWERED, REJECTED, RECEIVED, SENT,
    FLASH_HITS, FLASH_READ, FLASH_WRITTEN, CPU,
    COUNTERS,
    CONNECTIONS = COUNTERS, MEMORY, LIMIT, IDLE, P50, P99, P999, SAVED, SAFE,
    FLASH_USED, FLASH_SIZE, FLASH_P50, FLASH_P99,
    GATEWAY_CONNECTIONS, APPS,
    COLUMNS = APPS + APP_WAITED_USEC
};

#define APP_NAMES                                                                                \
    ",gateway_connections,app_50,app_100,app_200,app_500,app_1000,app_2000,app_5000,app_10000,"  \
    "app_20000,app_50000,app_100000,app_200000,app_500000,app_1000000,app_longer,app_errors,"    \
    "app_unanswered,app_rejected"

#define COLUMN_NAMES(flash_counters, flash_levels)                                            \
    "ms,reads,hits,writes,evictions,errors,unanswered,rejected,received_bytes,sent_bytes,"    \
    flash_counters "cpu_us,connections,memory_bytes,limit_bytes,evicted_idle_seconds,p50_us," \
    "p99_us,p999_us,saved_bytes,safe_seconds" flash_levels APP_NAMES

static const char column_names[] = COLUMN_NAMES("", "");
static const char column_names_with_flash[] =
    COLUMN_NAMES("flash_hits,flash_read_bytes,flash_written_bytes,",
                 ",flash_bytes,flash_limit_bytes,flash_p50_us,flash_p99_us");

static bool
column_is_of_flash(enum column c)
{
    return (c >= FLASH_HITS && c < CPU) || (c >= FLASH_USED && c <= FLASH_P99);
}

/* Node states that cause an event when they begin and end. */
static const struct {
    enum metric symptom; /* a counter that grows, or a gauge that is not 0 */
    const char *begins, *ends;
} conditions[] = {
    { M_EVICTIONS, "evicting", "evicting_ended" },
    { M_NO_MEMORY, "refusing", "refusing_ended" },
    { M_REJECTED_CONNS, "rejecting", "rejecting_ended" },
    { M_DISK_FAILED, "disk_failed", "disk_failed_ended" },
    { M_FLASH_STATE, "flash_degraded", "flash_degraded_ended" },
    { M_CLUSTER_MINORITY, "minority", "minority_ended" },
    { M_QUORUM_REFUSED, "quorum_refused", "quorum_refused_ended" },
    { M_CLUSTER_ORPHANED, "orphaned", "orphaned_ended" },
};
#define CONDITIONS (sizeof conditions / sizeof conditions[0])

struct sample {
    uint32_t step;           /* Unix time / HISTORY_STEP; 0: unused */
    float    value[COLUMNS]; /* seven digits are enough for a chart */
};

struct event {
    usec_t      wall;
    node_id     id; /* 0: this node */
    const char *what;
    char        label[LABEL_MAX];
};

/* Commands by latency, cumulative; the last element counts all. */
struct waits {
    int64_t own[LATENCY_BOUNDS + 1], forwarded[LATENCY_BOUNDS + 1];
};

struct history {
    /* The sampling thread's: the state at the last sample. */
    uint32_t     step;
    int64_t      total[COUNTERS];
    struct waits waits;
    int64_t      flash_waits[LATENCY_BOUNDS + 1];
    int64_t      evicted[CLASS_IDS];
    double       idle_sum, idle_weight;
    int64_t      symptom[CONDITIONS];
    unsigned     lasts[CONDITIONS]; /* steps until the condition ends; 0: it is absent */
    struct flash_limit flash;

    struct spin   lock;   /* protects the fields below */
    uint32_t      newest; /* step of the last sample; 0: there is none */
    const char   *flash_limit; /* see history_flash_limit(); NULL before the first sample */
    uint64_t      events; /* recorded so far */
    struct event  event[HISTORY_EVENTS];
    struct sample sample[HISTORY_SAMPLES]; /* at step % HISTORY_SAMPLES */
};

struct history *
history_new(void)
{
    return calloc(1, sizeof(struct history));
}

void
history_free(struct history *h)
{
    free(h);
}

/* -- events ------------------------------------------------------------------------------------ */

void
history_note(struct history *h, usec_t wall, const char *what, node_id id, const char *label)
{
    struct event e = { .wall = wall, .id = id, .what = what };

    snprintf(e.label, sizeof e.label, "%s", label);
    spin_lock(&h->lock);
    h->event[h->events++ % HISTORY_EVENTS] = e;
    spin_unlock(&h->lock);
}

static void
conditions_follow(struct history *h, const struct metrics_sum *m, usec_t wall)
{
    for (size_t i = 0; i < CONDITIONS; i++) {
        int64_t value = m->value[conditions[i].symptom];
        bool is_gauge = metric_kind(conditions[i].symptom) == METRIC_GAUGE;

        if (value != (is_gauge ? 0 : h->symptom[i])) {
            if (h->lasts[i] == 0) {
                history_note(h, wall, conditions[i].begins, 0, "");
            }
            h->lasts[i] = is_gauge ? 1 : QUIET_STEPS;
        } else if (h->lasts[i] > 0 && --h->lasts[i] == 0) {
            history_note(h, wall, conditions[i].ends, 0, "");
        }
        h->symptom[i] = value;
    }
}

/* -- samples ----------------------------------------------------------------------------------- */

static void
counters_take(const struct node *n, const int64_t *m, usec_t now, struct sample *ret)
{
    int64_t total[COUNTERS] = {
        [MS] = now / USEC_PER_MSEC,
        [READS] = m[M_CMD_GET],
        [HITS] = m[M_GET_HITS],
        [WRITES] = m[M_CMD_SET] + m[M_CMD_TOUCH] + m[M_DELETE_HITS] + m[M_DELETE_MISSES] +
                   m[M_INCR_HITS] + m[M_INCR_MISSES] + m[M_DECR_HITS] + m[M_DECR_MISSES],
        [EVICTIONS] = m[M_EVICTIONS],
        [ERRORS] = m[M_SESSION_ERRORS],
        [UNANSWERED] = m[M_FORWARD_MISSES] + m[M_FORWARD_ERRORS],
        [REJECTED] = m[M_REJECTED_CONNS],
        [RECEIVED] = m[M_BYTES_READ],
        [SENT] = m[M_BYTES_WRITTEN],
        [FLASH_HITS] = m[M_FLASH_HITS],
        [FLASH_READ] = m[M_FLASH_BYTES_READ],
        [FLASH_WRITTEN] = m[M_FLASH_BYTES_WRITTEN],
    };
    usec_t user = 0, system = 0;

    if (n->facts.cpu) {
        n->facts.cpu(&user, &system);
    }
    total[CPU] = user + system;
    for (int i = 0; i < COUNTERS; i++) {
        ret->value[i] = (float)(total[i] - n->history->total[i]);
        n->history->total[i] = total[i];
    }
}

/* Estimates how long evicted items were unused.  The last victim of each class stands for all
 * victims of that class since the last sample.  Samples weigh alike, so a burst is soon over. */
static void
idle_estimate(struct node *n, unsigned classes)
{
    struct history *h = n->history;
    double sum = 0, count = 0;

    for (unsigned id = 1; id <= classes && id < CLASS_IDS; id++) {
        struct store_class_stats k;
        int64_t more;

        store_get_class_counts(n->store, (uint8_t)id, &k);
        more = k.evicted >= h->evicted[id] ? k.evicted - h->evicted[id] : k.evicted; /* reset */
        h->evicted[id] = k.evicted;
        sum += (double)more * k.evicted_time;
        count += (double)more;
    }
    if (count > 0) {
        h->idle_sum += sum / count;
        h->idle_weight += 1;
        metric_set(&n->maintenance, M_EVICTED_IDLE, (int64_t)(h->idle_sum / h->idle_weight + 0.5));
    }
}

static void
waits_add(int64_t *counts, const struct hist *h)
{
    for (size_t i = 0; i < LATENCY_BOUNDS; i++) {
        counts[i] += (int64_t)hist_count_to(h, latency_bounds[i]);
    }
    counts[LATENCY_BOUNDS] += (int64_t)hist_count(h);
}

/* Interpolates between the bounds, as Prometheus does.  Returns 0 without commands. */
static float
waits_quantile(const double *counts, double share)
{
    double wanted = counts[LATENCY_BOUNDS] * share, low = 0, below = 0;

    for (size_t i = 0; wanted > 0 && i < LATENCY_BOUNDS; i++) {
        if (counts[i] >= wanted) {
            return (float)(low + (latency_bounds[i] - low) * (wanted - below) /
                                     (counts[i] - below));
        }
        low = latency_bounds[i];
        below = counts[i];
    }
    return (float)low;
}

/* A node executes about as many commands for other nodes as it forwards.  Those have no client
 * here, so its own commands get less weight; the dashboard's rates.js does the same. */
static void
waits_take(const struct node *n, struct sample *ret)
{
    struct waits now = { 0 }, *last = &n->history->waits;
    double counts[LATENCY_BOUNDS + 1], own, away;

    for (unsigned i = 0; i < n->worker_count; i++) {
        for (unsigned kind = LATENCY_GET; kind < LATENCY_COMMAND_KINDS; kind++) {
            waits_add(kind == LATENCY_FORWARDED ? now.forwarded : now.own,
                      &n->workers[i]->latency->kind[kind]);
        }
    }
    own = (double)(now.own[LATENCY_BOUNDS] - last->own[LATENCY_BOUNDS]);
    away = (double)(now.forwarded[LATENCY_BOUNDS] - last->forwarded[LATENCY_BOUNDS]);
    for (size_t i = 0; i <= LATENCY_BOUNDS; i++) {
        counts[i] = (double)(now.own[i] - last->own[i]) * (own > away ? 1 - away / own : 0) +
                    (double)(now.forwarded[i] - last->forwarded[i]);
    }
    *last = now;
    ret->value[P50] = waits_quantile(counts, 0.5);
    ret->value[P99] = waits_quantile(counts, 0.99);
    ret->value[P999] = waits_quantile(counts, 0.999);
}

static void
flash_take(const struct node *n, const struct metrics_sum *m, struct sample *ret)
{
    int64_t now[LATENCY_BOUNDS + 1] = { 0 }, *last = n->history->flash_waits;
    double counts[LATENCY_BOUNDS + 1];

    for (unsigned i = 0; i < n->worker_count; i++) {
        waits_add(now, &n->workers[i]->latency->kind[LATENCY_FLASH]);
    }
    for (size_t i = 0; i <= LATENCY_BOUNDS; i++) {
        counts[i] = (double)(now[i] - last[i]);
        last[i] = now[i];
    }
    ret->value[FLASH_USED] = (float)m->value[M_FLASH_BYTES];
    ret->value[FLASH_SIZE] = (float)m->value[M_FLASH_LIMIT];
    ret->value[FLASH_P50] = waits_quantile(counts, 0.5);
    ret->value[FLASH_P99] = waits_quantile(counts, 0.99);
}

static void
apps_take(const struct node *n, usec_t now, struct sample *ret)
{
    struct app_counts total, more;

    app_stats_total(n, &total);
    app_stats_step(n->apps, &total, &more);
    for (unsigned c = APPS; c < COLUMNS; c++) {
        ret->value[c] = (float)more.value[c - APPS];
    }
    ret->value[GATEWAY_CONNECTIONS] =
        (float)gateway_table_sum(n->gateways, node_time(n, now)).connections;
}

void
history_sample(struct node *n, usec_t now, usec_t wall)
{
    struct history *h = n->history;
    struct sample s = { .step = (uint32_t)(wall / USEC_PER_SEC / HISTORY_STEP) };
    bool is_first = h->step == 0;
    struct store_stats store;
    struct metrics_sum m;
    const char *flash_limit;
    usec_t safe;

    if (s.step == h->step) {
        return;
    }
    h->step = s.step;
    node_metrics(n, &m);
    store_get_stats(n->store, &store);
    counters_take(n, m.value, now, &s);
    waits_take(n, &s);
    apps_take(n, now, &s);
    if (settings_has_flash(n->settings)) {
        flash_take(n, &m, &s);
    }
    h->idle_sum *= IDLE_DECAY;
    h->idle_weight *= IDLE_DECAY;
    if (s.value[EVICTIONS] > 0) {
        idle_estimate(n, store.classes);
    }
    s.value[CONNECTIONS] = (float)m.value[M_CURR_CONNS];
    s.value[MEMORY] = (float)m.value[M_CURR_BYTES];
    s.value[SAVED] = (float)m.value[M_COMPRESSION_SAVED];
    s.value[LIMIT] = n->settings->cluster.witness ? 0 : (float)store.limit;
    s.value[IDLE] = (float)metric_get(&n->maintenance, M_EVICTED_IDLE);
    s.value[SAFE] = settings_holds_keys(n->settings) && store_safe_time(n->store, now, &safe)
                        ? (float)safe / USEC_PER_SEC
                        : -1;
    if (is_first) {
        history_note(h, wall, "started", 0, "");
        return;
    }
    conditions_follow(h, &m, wall);
    flash_limit = flash_limit_sample(
        &h->flash, &m, (int64_t)SETTINGS_LIVE(n->settings->flash.flash_write_rate) * HISTORY_STEP);
    spin_lock(&h->lock);
    h->flash_limit = flash_limit;
    h->sample[s.step % HISTORY_SAMPLES] = s;
    h->newest = s.step;
    spin_unlock(&h->lock);
}

/* -- reading ----------------------------------------------------------------------------------- */

const char *
history_flash_limit(struct history *h)
{
    const char *word;

    spin_lock(&h->lock);
    word = h->flash_limit;
    spin_unlock(&h->lock);
    return word != NULL ? word : "-";
}

typedef void emit_fn(void *arg, const char *key, const char *value);

static void
samples_each(struct history *h, int64_t since, bool has_flash, emit_fn *emit, void *arg)
{
    char key[32] = "samples:", text[COLUMNS * (NUM_PRINT_MAX + 1)];
    const size_t prefix = strlen(key);
    int64_t newest;

    spin_lock(&h->lock);
    newest = h->newest;
    spin_unlock(&h->lock);
    for (int64_t step = newest - HISTORY_SAMPLES + 1; step <= newest; step++) {
        struct sample s;
        size_t len = 0;

        if (step <= 0 || step * HISTORY_STEP < since) {
            continue;
        }
        spin_lock(&h->lock);
        s = h->sample[step % HISTORY_SAMPLES];
        spin_unlock(&h->lock);
        if (s.step != step) {
            continue; /* the node did not run, or the clock was set */
        }
        for (enum column c = 0; c < COLUMNS; c++) {
            if (has_flash || !column_is_of_flash(c)) {
                len += num_print_i64(text + len, (int64_t)s.value[c]);
                text[len++] = ',';
            }
        }
        text[len - 1] = '\0';
        key[prefix + num_print_i64(key + prefix, step * HISTORY_STEP)] = '\0';
        emit(arg, key, text);
    }
}

static void
events_each(struct history *h, int64_t since, emit_fn *emit, void *arg)
{
    char key[32], text[LABEL_MAX + 96];
    uint64_t end;

    spin_lock(&h->lock);
    end = h->events;
    spin_unlock(&h->lock);
    for (uint64_t i = end > HISTORY_EVENTS ? end - HISTORY_EVENTS : 0; i < end; i++) {
        struct event e;
        bool is_kept;

        spin_lock(&h->lock);
        e = h->event[i % HISTORY_EVENTS];
        is_kept = h->events - i <= HISTORY_EVENTS;
        spin_unlock(&h->lock);
        if (is_kept && e.wall / USEC_PER_SEC >= since) {
            snprintf(key, sizeof key, "events:%llu", (unsigned long long)i);
            snprintf(text, sizeof text, "%lld,%s,%016llx,%s", (long long)(e.wall / USEC_PER_MSEC),
                     e.what, (unsigned long long)e.id, e.label);
            emit(arg, key, text);
        }
    }
}

void
history_each(const struct node *n, int64_t since, emit_fn *emit, void *arg)
{
    bool has_flash = settings_has_flash(n->settings);

    emit(arg, "columns", has_flash ? column_names_with_flash : column_names);
    samples_each(n->history, since, has_flash, emit, arg);
    events_each(n->history, since, emit, arg);
}
