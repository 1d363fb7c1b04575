#include "daemon/maintenance.h"
#include "base/clock.h"
#include "base/panic.h"
#include "daemon/client/worker_threads.h"
#include "daemon/flash/flash_report.h"
#include "daemon/os/heap.h"
#include "daemon/os/store_team.h"
#include "daemon/os/thread.h"
#include "node/core/node.h"
#include "node/replication/copies/copy_keep.h"
#include "node/replication/resync/ownership.h"
#include "node/stats/client_load.h"
#include "node/stats/history.h"
#include "node/stats/watch.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_upkeep.h"
#include "store/store.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define TICK_BUDGET 1000u /* items per tick */
#define SLEEP_MAX   USEC_PER_SEC
#define SLEEP_MIN   ((usec_t)100) /* so that it never takes a whole CPU */
#define TRIM_EVERY  (2 * USEC_PER_SEC)
#define TRIMS       2u        /* after a burst; the workers free their spare requests later */

struct maintenance {
    struct node           *node;
    struct worker_threads *workers;
    struct store_ctx      *ctx;
    struct ownership_cursor ownership;
    uint64_t               swept; /* last value signalled to the workers */
    int64_t                trainings; /* at the last heap_trim() */
    unsigned               trims_left;
    usec_t                 trim_at;   /* the earliest time of the next */
    usec_t                 clients_at; /* when a gateway ranks its clients next */
    unsigned               flash_troubles; /* that are logged */
    usec_t                 now;       /* of this step */
    struct thread_worker thread;
    struct store_team     *team;
};

/* Passes the evictions and events of a ctx on to the log and to watchers. */
static void
maintenance_publish(void *arg, struct store_ctx *ctx)
{
    struct maintenance *u = arg;
    struct node *n = u->node;

    if (n->wal != NULL) {
        wal_buffer_put_evicted(n->wal, n->worker_count, ctx);
    }
    if (watches_streams(n->watches) != 0) {
        watch_store_events(&(struct watch_from){ n->watches, &n->maintenance, u->now }, ctx,
                           copy_keep_is_primary, n);
        worker_threads_wake(u->workers, watches_take_ready(n->watches));
    }
}

/* Returns false if out of memory or threads. */
static bool
helpers_start(struct maintenance *u)
{
    struct store_team_config config = { .name = "mp-helper",
                                        .count = settings_helper_count(u->node->settings),
                                        .store = u->node->store,
                                        .metrics = &u->node->maintenance,
                                        .collect = maintenance_publish,
                                        .arg = u };

    u->team = store_team_start(&config);
    store_set_helpers(u->ctx, store_team_helpers(u->team));
    return u->team != NULL || config.count == 0;
}

static void
maintenance_free(struct maintenance *u)
{
    store_team_stop(u->team);
    store_ctx_free(u->ctx);
    free(u);
}

/* Looks for records that belong to other nodes since the ring changed; true if there is more. */
static bool
maintenance_ownership(struct maintenance *u)
{
    struct node *n = u->node;
    const struct view *v = atomic_load_explicit(&n->view, memory_order_acquire);

    if (v == NULL) {
        return false;
    }
    if (atomic_exchange_explicit(&n->maintenance_seen, v->number, memory_order_release) !=
        v->number) {
        worker_threads_wake(u->workers, 1); /* that worker notifies the main thread */
    }
    if (ownership_cleanup(n, v, u->ctx, &u->ownership, TICK_BUDGET)) {
        return true;
    }
    if (atomic_load_explicit(&n->swept, memory_order_relaxed) != u->swept) {
        u->swept = atomic_load_explicit(&n->swept, memory_order_relaxed);
        worker_threads_wake(u->workers, 1);
    }
    return false;
}

/* Returns true if there is more to compress. */
static bool
maintenance_compress(struct maintenance *u)
{
    usec_t began = clock_now();
    bool more = store_compress(u->ctx, TICK_BUDGET);

    metric_add(&u->node->maintenance, M_COMPRESS_USEC, clock_now() - began);
    return more;
}

/* Returns free heap memory to the system, which glibc would keep.  A burst of buffers leaves some,
 * and so does a training, which needs 10 MB for a moment. */
static void
maintenance_trim(struct maintenance *u, usec_t now)
{
    int64_t trainings = metric_get(&u->node->maintenance, M_DICTIONARY_TRAININGS);

    if (now >= u->trim_at && buffer_budget_has_shrunk(&u->node->buffers)) {
        u->trims_left = TRIMS;
    }
    if (u->trainings != trainings || (u->trims_left > 0 && now >= u->trim_at)) {
        u->trainings = trainings;
        u->trims_left -= u->trims_left > 0;
        u->trim_at = now + TRIM_EVERY;
        heap_trim();
    }
}

/* Runs one step and emits its events to watchers.  Returns the time to sleep. */
static usec_t
maintenance_step(struct maintenance *u)
{
    struct node *n = u->node;
    usec_t sleep;

    u->now = node_time(n, clock_now());
    store_turn(u->ctx, u->now);
    sleep = store_tick(u->ctx, TICK_BUDGET);
    if (maintenance_compress(u)) {
        sleep = 0;
    }
    if (maintenance_ownership(u)) {
        sleep = 0;
    }
    maintenance_trim(u, clock_now());
    u->flash_troubles = flash_report(n, u->flash_troubles, u->now);
    if (settings_is_gateway(n->settings) && u->now >= u->clients_at) {
        u->clients_at = u->now + SLEEP_MAX / 2;
        client_load_report(n, u->now);
    }
    wal_upkeep_put_region_marks(n, u->now);
    history_sample(n, clock_now(), clock_wall());
    maintenance_publish(u, u->ctx);
    return sleep < SLEEP_MIN ? SLEEP_MIN
                                    : sleep > SLEEP_MAX ? SLEEP_MAX : sleep;
}

static void *
maintenance_main(void *arg)
{
    struct maintenance *u = arg;

    thread_begin("mp-maint");
    while (!u->thread.stop) {
        thread_worker_sleep(&u->thread, maintenance_step(u));
    }
    panic_thread_stop();
    return NULL;
}

err_t
maintenance_start(struct node *n, struct worker_threads *workers, struct maintenance **ret,
                  struct err_detail *d)
{
    struct maintenance *u = calloc(1, sizeof *u);

    if (u == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the maintenance thread");
    }
    heap_trim();
    u->node = n;
    u->workers = workers;
    u->ctx = store_ctx_new(n->store, &n->maintenance);
    if (u->ctx != NULL) {
        store_turn(u->ctx, node_time(n, clock_now()));
        store_date_loaded(u->ctx);
    }
    if (u->ctx == NULL || !helpers_start(u) ||
        !thread_worker_start(&u->thread, maintenance_main, u)) {
        maintenance_free(u);
        return err_set(d, ERR_NOMEM, "cannot start the maintenance thread");
    }
    *ret = u;
    return ERR_OK;
}

void
maintenance_wake(struct maintenance *u)
{
    if (u == NULL) {
        return;
    }
    thread_worker_wake(&u->thread);
}

void
maintenance_stop(struct maintenance *u)
{
    if (u == NULL) {
        return;
    }
    thread_worker_stop(&u->thread);
    maintenance_free(u);
}

static void
sweep_job(struct store_ctx *ctx, void *arg)
{
    (void)arg;
    while (store_sweep_prefixes(ctx, TICK_BUDGET)) {
    }
}

static void
delayed_flushes_apply(struct store *s, struct store_ctx *ctx)
{
    uint64_t cursor = 0;

    for (bool more = true; more;) {
        struct store_removals some = { .count = 0 };

        more = store_read_prefixes(s, 0, &cursor, &some);
        for (unsigned i = 0; i < some.count; i++) {
            struct removal_note note = some.note[i];

            if (note.kind == REMOVAL_NOTE_SCOPE_FLUSH && note.hash > note.version) {
                note.version = store_flush_stamp(ctx, 0);
                note.hash = 0; /* no delay */
                (void)store_delete_prefix(ctx, &note);
            }
        }
    }
}

bool
maintenance_sweep_prefixes(struct node *n, bool ends_delays)
{
    struct maintenance u = { .node = n, .ctx = store_ctx_new(n->store, &n->maintenance) };

    if (u.ctx == NULL) {
        return false;
    }
    store_turn(u.ctx, node_time(n, clock_now()));
    if (ends_delays) {
        delayed_flushes_apply(n->store, u.ctx);
    }
    if (store_sweep_prefixes(u.ctx, TICK_BUDGET)) {
        u.team = store_team_start(&(struct store_team_config){
            .name = "mp-helper", .count = settings_helper_count(n->settings), .store = n->store,
            .metrics = &n->maintenance });
        store_set_helpers(u.ctx, store_team_helpers(u.team));
        store_run_job(u.ctx, STORE_HELPERS_MAX, sweep_job, NULL);
        store_team_stop(u.team);
    }
    store_ctx_free(u.ctx);
    return true;
}
