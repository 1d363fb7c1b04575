/*
 * persist_node.c - starts, steps and stops the threads of the simulated node.
 */
#include "base/hash.h"
#include "daemon/persist/recovery_apply.h"
#include "disk/block_compress.h"
#include "disk/recovery_scan.h"
#include "node/node_setup.h"
#include "node/session/worker_turn.h"
#include "node/wal/wal_buffer.h"
#include "persist_sim.h"
#include "store/store_admin.h"
#include "store/store_replication.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LANE_BYTES  (1u << 20)
#define RECOVERERS  2    /* recovery threads */
#define NOTHING_NEW 256u /* as in daemon/persist/snapshot_thread.c */

struct key_state
persist_sim_look(struct persist_sim *v, unsigned key, struct buf *bytes)
{
    struct key_state ret = { .there = false };
    struct store_hit hit;
    struct slice name;
    char text[16], *value;

    name = slice_of(text, (size_t)snprintf(text, sizeof text, "k%u", key));
    store_turn(v->eye, v->now);
    if (store_get(v->eye, name, store_hash(name), STORE_PEEK, &hit) != STORE_HIT) {
        return ret;
    }
    ret = (struct key_state){
        .there = true,
        .len = hit.value_len,
        .flags = hit.client_flags,
        .version = hit.version,
        .expires = hit.expires ? store_epoch(v->node->store) + hit.expires : 0,
    };
    value = malloc(hit.value_len + 1);
    if (!value) {
        persist_sim_fail(v, "out of memory");
    }
    if (hit.pinned) {
        store_read_value(v->node->store, hit.pinned, value);
        store_unpin(v->eye, hit.pinned);
    } else {
        memcpy(value, hit.value.ptr, hit.value_len);
    }
    ret.hash = hash_bytes(value, hit.value_len);
    if (bytes) {
        bytes->len = 0;
        if (!buf_add(bytes, value, hit.value_len)) {
            persist_sim_fail(v, "out of memory");
        }
    }
    free(value);
    return ret;
}

/* -- startup ----------------------------------------------------------------------------------- */

static void
node_make(struct persist_sim *v)
{
    static const struct process_info facts = { .event_library = "none" };
    struct wal_buffer_config wal = { .queues = v->workers + 1, .queue_bytes = LANE_BYTES };
    struct err_detail d = { "" };

    v->node = node_new(&v->settings, &facts, v->now, &d);
    if (!v->node) {
        persist_sim_fail(v, "%s", d.text);
    }
    wal.store = v->node->store;
    v->node->wal = wal_buffer_new(&wal);
    for (unsigned i = 0; i < v->workers; i++) {
        v->worker[i].node = v->node;
        v->worker[i].worker = node_add_worker(v->node);
        worker_turn(v->worker[i].worker, v->now);
    }
    memset(&v->eye_row, 0, sizeof v->eye_row);
    memset(&v->upkeep_row, 0, sizeof v->upkeep_row);
    v->eye = store_ctx_new(v->node->store, &v->eye_row);
    v->maintenance = store_ctx_new(v->node->store, &v->upkeep_row);
    v->snapshot.ctx = store_ctx_new(v->node->store, &v->node->snapshots);
}

static void
recovery_report(void *arg, const char *text)
{
    persist_sim_trace(arg, "recovery: %s", text);
}

static void
recovery_take(void *arg, const struct record *record)
{
    bool taken = recovery_apply_record(arg, record);

    persist_sim_trace(persist_sim_current,
                      "recovery: %.*s, version %" PRIx64 ".%u, %zu bytes, flags %u%s: %s",
                      (int)record->key.len, record->key.ptr, record->version, record->touches,
                      record->value.len, record->client_flags, record->tombstone ? ", deleted" : "",
                      taken ? "applied" : "not applied");
}

/* Recovers the previous process's data with two threads. Returns false on power loss. */
static bool
recovery_run(struct persist_sim *v, struct recovery_scan_sum *sum, struct buf *notes)
{
    struct recovery_scan_config config = {
        .dir = &v->dir, .now = v->now / USEC_PER_SEC, .report = recovery_report, .arg = v
    };
    struct metrics *rows = aligned_alloc(64, RECOVERERS * sizeof *rows);
    struct recovery_apply restore[RECOVERERS] = { 0 };
    _Atomic uint64_t swept = 0;
    struct err_detail d = { "" };
    struct recovery_scan *recall;
    err_t e = recovery_scan_open(&config, &recall, &d);

    if (e) {
        free(rows);
        if (!v->disk.is_off) {
            persist_sim_fail(v, "recovery: %s", d.text);
        }
        return false;
    }
    memset(rows, 0, RECOVERERS * sizeof *rows);
    for (unsigned i = 0; i < RECOVERERS; i++) {
        restore[i].ctx = store_ctx_new(v->node->store, &rows[i]);
        store_begin_recovery(restore[i].ctx);
        store_turn(restore[i].ctx, v->now);
    }
    recovery_scan_get_sum(recall, sum);
    recovery_apply_begin(restore[0].ctx, sum);
    for (unsigned i = 0; recovery_scan_step(recall, recovery_take, &restore[i], &e, &d);) {
        i = persist_sim_pick(v, RECOVERERS);
    }
    while (recovery_apply_was_short(restore, RECOVERERS) &&
           recovery_apply_sweep(restore, RECOVERERS, restore[0].ctx, &swept)) {
    }
    recovery_scan_get_sum(recall, sum);
    for (unsigned i = 0; i < RECOVERERS; i++) {
        store_ctx_free(restore[i].ctx);
        if (!buf_add(notes, restore[i].notes.ptr, restore[i].notes.len)) {
            persist_sim_fail(v, "recovery: out of memory");
        }
        recovery_apply_fini(&restore[i]);
    }
    recovery_scan_free(recall);
    free(rows);
    persist_sim_trace(v, "recovery: snapshot %" PRIu64 ", %" PRIu64 " segments, %" PRIu64 " gone",
                      sum->snapshot, sum->segments, sum->gone);
    if (sum->damaged > 0 && !v->disk.is_off) {
        persist_sim_fail(v, "recovery: %" PRIu64 " damaged regions", sum->damaged);
    }
    if (datadir_sync(&v->dir, &d) && !v->disk.is_off) {
        persist_sim_fail(v, "recovery: %s", d.text);
    }
    return !v->disk.is_off;
}

/* Checks the recovered data against the durability model. */
static void
recovery_check(struct persist_sim *v, const struct guarantee *p)
{
    static struct buf bytes;
    char why[200];
    uint64_t floor, version;
    uint32_t at;

    for (unsigned i = 0; i < v->keys; i++) {
        struct key_state found = persist_sim_look(v, i, &bytes);

        v->figures->recovered += found.there;
        if (!durability_recover(&v->model, i, p, v->now, &found,
                                slice_of(bytes.ptr ? bytes.ptr : "", found.there ? bytes.len : 0),
                                why)) {
            persist_sim_fail(v, "after the restart, key %u: %s", i, why);
        }
    }
    store_flush_state(v->node->store, &floor, &at, &version);
    if (!durability_recover_flush(&v->model, p, v->now, at ? store_epoch(v->node->store) + at : 0,
                                  why)) {
        persist_sim_fail(v, "after the restart: %s", why);
    }
    v->base = v->model.seq;
}

/* Opens the directory as daemon/persist/persist does. Returns false on power loss. */
static bool
dir_open(struct persist_sim *v, struct guarantee *p)
{
    struct err_detail d = { "" };
    err_t e = datadir_open(&v->disk.vfs, 0, "one", &v->dir, &d);

    /* Runs of both formats follow each other. */
    v->dir.compresses = block_compress_is_available() && v->dir.next % 2 == 0;
    if (!e && (v->dir.behind || v->unmarked)) {
        if (!v->faulted) {
            persist_sim_fail(v, "the directory is marked incomplete without a disk fault");
        }
        char folder[QUARANTINE_NAME_MAX];
        bool removed;

        persist_sim_trace(v, "the files are set aside");
        v->figures->emptied++;
        e = datadir_set_aside(&v->dir, QUARANTINE_BEHIND, v->now / USEC_PER_SEC, folder, &removed,
                              &d);
        p->may_miss = true;
    }
    if (e && !v->disk.is_off) {
        persist_sim_fail(v, "start: %s", d.text);
    }
    return !e && !v->disk.is_off;
}

bool
persist_sim_start(struct persist_sim *v, struct guarantee *p)
{
    struct wal_writer_config config = { .settings = &v->settings, .dir = &v->dir };
    struct recovery_scan_sum sum = { 0 };
    struct err_detail d = { "" };
    struct buf notes = { 0 };
    err_t e;

    node_make(v);
    if (!dir_open(v, p) || !recovery_run(v, &sum, &notes)) {
        buf_free(&notes);
        return false;
    }
    config.store = v->node->store;
    config.wal = v->node->wal;
    config.metrics = &v->node->disk;
    memset(&v->writer, 0, sizeof v->writer);
    config.notes = slice_of(notes.ptr, notes.len);
    e = wal_writer_new(&config, v->now, &v->wal_writer, &d);
    buf_free(&notes);
    if (e) {
        if (!v->disk.is_off) {
            persist_sim_fail(v, "start: %s", d.text);
        }
        return false;
    }
    recovery_check(v, p);
    v->faulted = v->unmarked = v->wants_stop = false;
    v->writer.next = v->now;
    v->writer.written = v->base;
    v->snapshot.state = SNAPSHOT_NONE;
    v->snapshot.kept = v->base;
    v->snapshot.log = 0 - sum.log_bytes;
    persist_clients_start(v);
    return true;
}

/* -- threads ----------------------------------------------------------------------------------- */

void
persist_sim_write(struct persist_sim *v)
{
    uint64_t last_op = v->model.seq;
    bool worked;
    int wanted = (int)v->writer.wanted;

    v->writer.is_at_work = true;
    worked = wal_writer_run(v->wal_writer, v->now, wanted == WANTED_CUT, wanted == WANTED_SYNC);
    v->writer.is_at_work = false;
    if (worked) {
        v->writer.written = last_op;
    } else if (!v->writer.fails) {
        v->writer.fails_since = v->now;
    }
    v->writer.fails = !worked;
    v->wants_stop = v->wants_stop || (!worked && wal_writer_wants_stop(v->wal_writer));
    v->woken |= wal_writer_awaited(v->wal_writer);
    if (wanted != WANTED_NOTHING) {
        v->writer.segment = worked ? wal_writer_segment(v->wal_writer) : 0;
        v->writer.lacks = wal_writer_gaps(v->wal_writer);
        v->writer.wanted = WANTED_NOTHING;
    }
    v->writer.next = v->now + wal_writer_idle_time(v->wal_writer, v->now);
    persist_sim_trace(v, "%s up to operation %" PRIu64 " is written, next in %.6f s",
                      worked ? "all" : "nothing", last_op, (double)(v->writer.next - v->now) / 1e6);
    for (unsigned i = 0; i < wal_buffer_queues(v->node->wal) && worked; i++) {
        if (wal_buffer_is_urgent(v->node->wal, i)) {
            v->writer.next = v->now;
        }
    }
}

static void
writer_ask(struct persist_sim *v, int wanted)
{
    v->writer.wanted = wanted;
    v->writer.next = v->now;
}

static void
snapshot_give_up(struct persist_sim *v, const char *why)
{
    persist_sim_trace(v, "snapshot %" PRIu64 " aborted: %s", v->snapshot.number, why);
    snapshot_scan_drop(&v->snapshot.capture);
    v->snapshot.state = SNAPSHOT_NONE;
}

static void
snapshot_begin_scan(struct persist_sim *v)
{
    struct err_detail d = { "" };

    v->snapshot.number = v->writer.segment;
    v->snapshot.lacks = v->writer.lacks;
    v->snapshot.begun = v->model.seq;
    v->snapshot.state = SNAPSHOT_NONE;
    if (v->writer.segment != 0) {
        wal_writer_make_room(v->wal_writer, v->writer.segment - 1);
    }
    if (v->writer.segment != 0 && !snapshot_scan_begin(&v->snapshot.capture, &v->dir,
                                                       v->snapshot.ctx, v->snapshot.number, &d)) {
        persist_sim_trace(v, "snapshot %" PRIu64 " begins", v->snapshot.number);
        v->snapshot.state = SNAPSHOT_SCAN;
    }
}

static void
snapshot_finish(struct persist_sim *v)
{
    struct err_detail d = { "" };
    struct snapshot_sum sum;

    v->snapshot.state = SNAPSHOT_NONE;
    if (snapshot_scan_end(&v->snapshot.capture, &sum, &d)) {
        persist_sim_trace(v, "no snapshot: %s", d.text);
        return;
    }
    persist_sim_trace(v, "snapshot %" PRIu64 " has %" PRIu64 " records", v->snapshot.number,
                      sum.records);
    v->figures->snapshots++;
    v->snapshot.kept = v->snapshot.begun;
    v->snapshot.log = wal_writer_bytes(v->wal_writer);
    wal_writer_gaps_closed(v->wal_writer, v->snapshot.lacks);
    if (datadir_clean(&v->dir, v->snapshot.number, &d)) {
        persist_sim_trace(v, "%s", d.text);
    }
}

void
persist_sim_snapshot(struct persist_sim *v)
{
    struct err_detail d = { "" };
    bool end = false;

    v->snapshot.is_at_work = true;
    switch (v->snapshot.state) {
    case SNAPSHOT_NONE:
        writer_ask(v, WANTED_CUT);
        v->snapshot.state = SNAPSHOT_CUT;
        break;
    case SNAPSHOT_CUT:
        if (v->writer.wanted == WANTED_NOTHING) {
            snapshot_begin_scan(v);
        }
        break;
    case SNAPSHOT_SCAN:
        store_turn(v->snapshot.ctx, v->now);
        if (snapshot_scan_step(&v->snapshot.capture, 1 + persist_sim_pick(v, v->scan), &end, &d)) {
            snapshot_give_up(v, d.text);
        } else if (end) {
            writer_ask(v, WANTED_SYNC);
            v->snapshot.state = SNAPSHOT_SYNC;
        }
        break;
    case SNAPSHOT_SYNC:
        if (v->writer.wanted == WANTED_NOTHING && v->writer.segment == 0) {
            snapshot_give_up(v, "the log cannot be written");
        } else if (v->writer.wanted == WANTED_NOTHING) {
            snapshot_finish(v);
        }
        break;
    }
    v->snapshot.is_at_work = false;
}

void
persist_sim_upkeep(struct persist_sim *v)
{
    store_turn(v->maintenance, v->now);
    (void)store_tick(v->maintenance, 1 + persist_sim_pick(v, 1000));
    wal_buffer_put_evicted(v->node->wal, v->workers, v->maintenance);
}

/* -- shutdown ---------------------------------------------------------------------------------- */

void
persist_sim_stop(struct persist_sim *v)
{
    persist_clients_drop(v);
    if (v->snapshot.state == SNAPSHOT_SCAN || v->snapshot.state == SNAPSHOT_SYNC) {
        snapshot_give_up(v, "the node stops");
    }
    v->snapshot.state = SNAPSHOT_NONE;
    if (!v->wants_stop && (wal_writer_bytes(v->wal_writer) - v->snapshot.log > NOTHING_NEW ||
                           !wal_writer_is_complete(v->wal_writer))) {
        do {
            persist_sim_snapshot(v);
            if (v->writer.wanted != WANTED_NOTHING) {
                persist_sim_write(v);
            }
        } while (v->snapshot.state != SNAPSHOT_NONE);
    }
    v->writer.fails_since = v->writer.fails ? v->writer.fails_since : v->now;
    v->writer.fails = !wal_writer_run(v->wal_writer, v->now, false, true);
}

void
persist_sim_drop(struct persist_sim *v)
{
    persist_clients_drop(v);
    if (v->snapshot.state == SNAPSHOT_SCAN || v->snapshot.state == SNAPSHOT_SYNC) {
        snapshot_give_up(v, "the process ended");
    }
    v->snapshot.state = SNAPSHOT_NONE;
    wal_writer_free(v->wal_writer);
    v->wal_writer = NULL;
    store_ctx_free(v->snapshot.ctx);
    store_ctx_free(v->maintenance);
    store_ctx_free(v->eye);
    node_free(v->node);
    v->node = NULL;
}
