/*
 * flash_probes.c - moves the keys of the history to flash, and checks what the nodes lose there.
 *
 * Those keys are the hottest, so a node would move them last. Any order is correct, and the
 * simulator adds steps of the flash thread that take some of them by chance.
 *
 * A node may drop a stub only after a fault of its device. A start restores no record but those
 * that the last process had when it ended. With room and a healthy device it restores all stubs,
 * and after a clean stop all other values too. It then copies only what has changed.
 */
#include "host_flash.h"
#include "node/flash/flash_fetch.h"
#include "run_impl.h"
#include "store/flash/stub.h"
#include "store/item_lock.h"

#include <inttypes.h>
#include <stdlib.h>

#define PRESS_EVERY    (60 * USEC_PER_MSEC) /* on average, for each node */
#define PRESS_ONE_IN   4u                   /* keys */
#define RECOPIED_SHARE 20u /* of the restored values; writes and offers cross a resync */
#define AIM_TIME       (300 * USEC_PER_MSEC)

/* A record of a process that has ended. */
struct flash_record {
    uint64_t hash, version;
    unsigned key; /* in the history, or KEY_ALL */
    uint32_t touches;
    bool is_stub, is_value, expires;
    bool is_back; /* the next start has restored it */
};

static struct host *
host_of_ctx(struct store_ctx *c)
{
    struct run *r = run_current;

    for (unsigned i = 0; r && r->plan.flash_bytes > 0 && i < r->host_count; i++) {
        if (r->host[i].running && r->host[i].node && r->host[i].node->store == store_of(c)) {
            return &r->host[i];
        }
    }
    return NULL;
}

struct host *
flash_probe_caller(void)
{
    for (unsigned i = 0; run_current && i < run_current->host_count; i++) {
        if (host_flash_is_caller(&run_current->host[i]) && run_current->host[i].running) {
            return &run_current->host[i];
        }
    }
    return NULL;
}

/* -- moving ------------------------------------------------------------------------------------ */

static void
run_on_press(void *arg)
{
    struct run *r = arg;
    struct host *h = &r->host[rng_below(&r->flash.rng, r->host_count)];

    if (h->running) {
        h->flash->is_pressed = true;
        host_flash_wake(h);
    }
    if (r->world.now < r->talk_at + plan_busy_time(&r->plan)) {
        timer_set(&r->world, &r->flash.press,
                  r->world.now + (usec_t)rng_below(&r->flash.rng, 2 * PRESS_EVERY / r->host_count));
    }
}

void
run_flash_start(struct run *r)
{
    if (r->plan.flash_bytes > 0) {
        rng_init(&r->flash.rng, r->world.seed ^ UINT64_C(0x7072657373));
        timer_init(&r->flash.press, run_on_press, r);
        timer_set(&r->world, &r->flash.press, r->world.now);
    }
}

typeof(store_room) __real_store_room, __wrap_store_room;

enum store_room
__wrap_store_room(struct store *s, size_t bytes)
{
    const struct host *h = flash_probe_caller();

    return h && h->flash->is_pressed ? STORE_ROOM_LOW : __real_store_room(s, bytes);
}

struct press {
    struct store *store;
    const struct store_spill *spill;
    bool is_full;
};

static void
press_offer(void *arg, const struct store_record *r)
{
    struct press *p = arg;

    if (store_may_spill(p->store, r) && r->value.len <= p->spill->value_max) {
        p->is_full = !p->spill->take(p->spill->arg, r);
    }
}

typeof(store_spill) __real_store_spill, __wrap_store_spill;

bool
__wrap_store_spill(struct store_ctx *c, const struct store_spill *spill)
{
    struct host *h = flash_probe_caller();
    struct press p = { .store = store_of(c), .spill = spill };
    struct run *r = run_current;

    if (!h || !h->flash->is_pressed) {
        return __real_store_spill(c, spill);
    }
    h->flash->is_pressed = false;
    for (unsigned key = 0; key < r->plan.keys && !p.is_full; key++) {
        if (rng_below(&r->flash.rng, PRESS_ONE_IN) == 0) {
            store_show(c, r->history.key[key].hash, STORE_ANY, press_offer, &p);
        }
    }
    return true;
}

/* -- losses ------------------------------------------------------------------------------------ */

/* Lets the key miss, as after an eviction. */
static void
key_lose(struct run *r, const struct host *h, unsigned key, uint64_t version)
{
    if (key < r->plan.keys) {
        key_log_add(&r->history.key[key].log, &(struct key_event){ .kind = KEY_EVICTED,
                                                                   .at = r->world.now,
                                                                   .host = h->index,
                                                                   .version = version });
    }
}

/* A device that fails writes or is slow also makes the node evict. */
bool
flash_probe_may_evict(const struct host *h)
{
    return h->flash && h->flash->device.has_failed;
}

bool
flash_probe_has_stub(struct store_ctx *c, struct slice key)
{
    struct store_hit hit;
    enum store_found found = store_get(c, key, store_hash(key), STORE_PEEK, &hit);

    if (found == STORE_HIT && hit.pinned) {
        store_unpin(c, hit.pinned);
    }
    return found == STORE_ON_FLASH;
}

void
flash_probe_removed(struct store_ctx *c, const struct item *it)
{
    struct host *h = host_of_ctx(c);
    uint32_t meta = item_meta(it), len = meta_key_len(meta);
    uint64_t room[KEY_MAX / 8 + 3];

    if (!h || key_probe_is_evicting() || !item_is_stub(&c->store->slab, it, meta) ||
        item_is_dead(c, it) || (meta & ITEM_TOMBSTONE && !meta_is_unverified(meta))) {
        return;
    }
    struct slice key = slice_of(item_get_bytes(it, meta_key_at(meta), len, room), len);

    if (!h->flash->device.has_failed) {
        sim_fail(h->world, "node %u drops the stub of %.*s, although its device is healthy",
                 h->index, (int)key.len, key.ptr);
    }
    key_probe_evicted(c, key, item_load_version(it));
}

typeof(store_note_lost) __real_store_note_lost, __wrap_store_note_lost;

void
__wrap_store_note_lost(struct store_ctx *c, const struct store_record *record)
{
    __real_store_note_lost(c, record);
    key_probe_evicted(c, record->key, record->version);
}

void
flash_probe_unlinked(struct store_ctx *c)
{
    const struct host *h = host_of_ctx(c);
    struct run *r = run_current;

    for (unsigned i = 0; h && r->talking && !host_flash_is_caller(h) && i < r->plan.faults; i++) {
        struct run_fault *t = &r->fault[i];

        if (t->begin.place != 0 && t->fault->is_aimed && t->fault->a == h->index &&
            t->begin.at - r->world.now < AIM_TIME) {
            timer_hasten(&r->world, &t->begin, r->world.now);
        }
    }
}

/* -- restarts ---------------------------------------------------------------------------------- */

static int
record_compare(const void *a, const void *b)
{
    uint64_t x = ((const struct flash_record *)a)->hash, y = ((const struct flash_record *)b)->hash;

    return (x > y) - (x < y);
}

static struct flash_record *
record_find(const struct run_flash_past *past, struct slice key)
{
    struct flash_record wanted = { .hash = store_hash(key) };

    return past->count == 0
               ? NULL
               : bsearch(&wanted, past->records.ptr, past->count, sizeof wanted, record_compare);
}

static void
record_note(void *arg, const struct store_record *r)
{
    struct run_flash_past *past = arg;
    struct flash_record copy = { .hash = store_hash(r->key),
                                 .version = r->version,
                                 .key = key_number(r->key),
                                 .touches = r->touches,
                                 .is_stub = r->place != 0,
                                 .is_value = !r->tombstone,
                                 .expires = r->expires != 0 };

    sim_need(buf_add(&past->records, &copy, sizeof copy));
    past->count++;
}

static void
store_visit(struct store_ctx *c, unsigned kinds, store_scan_fn *each, void *arg)
{
    for (uint64_t cursor = 0;
         !store_scan_kinds(c, &cursor, 1000, kinds | STORE_NO_VALUES, each, arg);) {
    }
}

static bool
plan_harms_device(const struct plan *p, unsigned host)
{
    for (const struct fault *t = p->fault; t < p->fault + p->faults; t++) {
        if (!t->skip && t->kind == FAULT_DEVICE && t->a == host &&
            (t->mask & (DEVICE_FAILS_READS | DEVICE_TEARS | DEVICE_CORRUPTS)) != 0) {
            return true;
        }
    }
    return false;
}

void
run_flash_count(struct host *h, struct run_flash_figures *f)
{
    if (h->flash) {
        f->hits += (uint64_t)host_metric(h, M_FLASH_HITS);
        f->misses += (uint64_t)host_metric(h, M_FLASH_MISSES);
        f->written += (uint64_t)host_metric(h, M_FLASH_OBJECTS_WRITTEN);
        f->rewritten += (uint64_t)host_metric(h, M_FLASH_REWRITES);
        f->regions += (uint64_t)host_metric(h, M_FLASH_REGION_RECLAIMS);
        f->restored += (uint64_t)host_metric(h, M_FLASH_RESTORED);
    }
    if (h->flash && !h->flash->device.has_failed && host_metric(h, M_FLASH_MISSES) > 0) {
        sim_fail(h->world, "node %u: a read from flash has missed, although its device is healthy",
                 h->index);
    }
}

void
run_flash_on_closed(void *arg, struct host *h)
{
    struct run *r = arg;
    struct run_flash_past *past = &r->flash.past[h->index];
    uint64_t later;
    uint32_t at;

    if (run_current != r) {
        return;
    }
    run_flash_count(h, &r->flash.figures);
    past->records.len = past->count = 0;
    store_turn(h->upkeep_ctx, host_now(h));
    store_flush_state(h->node->store, &past->floor, &at, &later);
    store_visit(h->upkeep_ctx, STORE_ANY | STORE_LEFTOVERS, record_note, past);
    if (past->count > 0) {
        qsort(past->records.ptr, past->count, sizeof(struct flash_record), record_compare);
    }
    if (!h->has_disk || !host_flash_will_trust(h) || plan_harms_device(&r->plan, h->index)) {
        return;
    }
    for (size_t i = 0; i < past->count; i++) {
        const struct flash_record *one = (struct flash_record *)(void *)past->records.ptr + i;

        if (one->is_stub && one->key < r->plan.keys) {
            r->saved[h->index * r->plan.keys + one->key] = one->version;
        }
    }
}

static void
stub_version_take(void *arg, const struct store_record *record)
{
    *(uint64_t *)arg = record->place != 0 ? record->version : 0;
}

void
run_flash_on_saved(struct run *r, struct host *h)
{
    for (unsigned key = 0; h->flash && key < r->plan.keys; key++) {
        uint64_t *version = &r->flash.skipped[h->index * r->plan.keys + key];

        *version = 0;
        store_show(h->upkeep_ctx, r->history.key[key].hash, STORE_ANY | STORE_NO_VALUES,
                   stub_version_take, version);
    }
}

/* A clock that is set back revives an expired record. A leftover may have been flushed. Touches
 * come later, from the log or a replica. */
static void
record_check(void *arg, const struct store_record *r)
{
    struct host *h = arg;
    struct run_flash_past *past = &run_current->flash.past[h->index];
    struct flash_record *had = record_find(past, r->key);
    bool is_leftover = h->flash->load.trust != FLASH_TRUST_ALL;

    if (had ? had->version != r->version || had->touches < r->touches
            : r->expires == 0 && !(is_leftover && r->version <= past->floor)) {
        sim_fail(h->world, "node %u restores a value of %.*s that it had %s", h->index,
                 (int)r->key.len, r->key.ptr, had ? "replaced" : "removed");
    }
    if (had) {
        had->is_back = true;
    }
}

void
run_flash_on_loaded(void *arg, struct host *h)
{
    struct run *r = arg;
    const struct run_flash_past *past = &r->flash.past[h->index];
    const struct host_flash *f = h->flash;
    bool has_all = f->load.has_past && !f->device.has_failed && !r->plan.small_memory;

    store_visit(h->upkeep_ctx, STORE_ANY | STORE_LEFTOVERS, record_check, h);
    for (size_t i = 0; i < past->count; i++) {
        const struct flash_record *one = (struct flash_record *)(void *)past->records.ptr + i;

        if (one->is_back || !one->is_value) {
            continue;
        }
        if (has_all && !one->expires && (one->is_stub || f->has_saved)) {
            sim_fail(h->world, "node %u does not restore a value that its flash file had",
                     h->index);
        }
        /* No other node makes up for the losses of a standalone one. */
        if (r->plan.nodes == 1) {
            key_lose(r, h, one->key, one->version);
        }
    }
}

static void
record_apply(void *arg, const struct store_record *r)
{
    key_probe_apply(run_current, ((const struct host *)arg)->index, r->key, r->version);
}

static void
version_take(void *arg, const struct store_record *record)
{
    *(uint64_t *)arg = record->version;
}

/* A value that the snapshot has left to the flash file, and that this lacks, counts as evicted. */
void
run_flash_on_started(struct run *r, struct host *h)
{
    if (!h->flash) {
        return;
    }
    store_visit(h->upkeep_ctx, STORE_ANY, record_apply, h);
    for (unsigned key = 0; key < r->plan.keys; key++) {
        uint64_t skipped = r->flash.skipped[h->index * r->plan.keys + key], has = 0;

        store_show(h->upkeep_ctx, r->history.key[key].hash, STORE_ANY | STORE_NO_VALUES,
                   version_take, &has);
        if (has < skipped) {
            key_lose(r, h, key, skipped);
        }
    }
}

void
flash_probe_copied(struct store_ctx *c, const struct store_record *record)
{
    const struct host *h = host_of_ctx(c);
    const struct flash_record *had =
        h ? record_find(&run_current->flash.past[h->index], record->key) : NULL;

    if (had && had->is_back && had->is_stub && had->version == record->version &&
        had->touches == record->touches && !record->tombstone) {
        run_current->flash.figures.recopied++;
    }
}

void
run_flash_check_copies(struct run *r)
{
    const struct run_flash_figures *f = &r->flash.figures;
    const struct plan *p = &r->plan;
    unsigned faults = p->halt + p->outage;

    for (unsigned i = 0; i < p->faults; i++) {
        faults += !p->fault[i].skip;
    }
    if (faults == 1 && !p->halt && !p->small_memory && f->recopied > f->restored / RECOPIED_SHARE) {
        sim_fail(&r->world, "a node has restored %" PRIu64 " values, and copied %" PRIu64 " again",
                 f->restored, f->recopied);
    }
}

void
run_flash_fini(struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        buf_free(&r->flash.past[i].records);
    }
}
