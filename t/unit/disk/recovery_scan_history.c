/*
 * Tests random histories: threads change keys and log them through buffers, segments and snapshots
 * come and go, and power fails at any disk call. Recovery returns the state at the last sync or a
 * later one; never an older value or a deleted key.
 */
#include "base/hash.h"
#include "base/rng.h"
#include "disk/snapshot.h"
#include "disk/wal.h"
#include "effort.h"
#include "proto/record_codec.h"
#include "recovery_check.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

#define KEYS      12
#define LANES     3
#define EVENTS    4000
#define RUNS      5
#define HISTORIES effort(150, 1000)

/* What became of a key in this run, and how far it has come on its way to the disk. */
struct event {
    struct key_write key_write;
    unsigned    lane;
    bool        is_taken, is_synced;
};

struct floor {
    uint64_t flushed, version;
    int64_t  at;
};

static struct disk disk;
static struct datadir dir;
static struct wal *log_;
static uint64_t segment_bytes; /* a segment ends with the block that reaches this */
static struct rng rng;
static int64_t now;
static uint64_t version;

static struct key_write before[KEYS]; /* what the last start found; version 0: nothing */
static struct key_write state[KEYS];  /* of the store: a record, a tombstone, or version 0 */
static struct event events[EVENTS];
static size_t event_count;
static struct floor flush, flush_synced;
static struct floor flushes_since[EVENTS]; /* that sync: one of them may be the last on the disk */
static size_t flush_count;
static bool is_off; /* a call to the disk has failed */

/* The scan of a snapshot, a key at a time. */
static struct snapshot *snapshot;
static uint64_t snapshot_number;
static unsigned snapshot_key;

static bool
chance(unsigned of)
{
    return rng_below(&rng, of) == 0;
}

/* -- what threads do --------------------------------------------------------------------------- */

static void
flush_settle(void)
{
    if (flush.at != 0 && flush.at <= now) {
        flush.flushed = flush.version > flush.flushed ? flush.version : flush.flushed;
        flush.at = 0;
    }
}

static bool
deed_lives(const struct key_write *d)
{
    return d->version > flush.flushed && (d->expires == 0 || d->expires > now);
}

static int64_t
some_expiry(void)
{
    return chance(2) ? 0 : now + 1 + (int64_t)rng_below(&rng, 60);
}

static void
key_change(void)
{
    struct key_write d = { .key = (unsigned)rng_below(&rng, KEYS) }, *have = &state[d.key];
    bool is_there = have->version != 0 && !have->is_tombstone && deed_lives(have);

    switch (is_there ? rng_below(&rng, 8) : 9) {
    case 0: /* evicted */
        d.version = have->version;
        d.is_note = true;
        *have = (struct key_write){ 0 };
        break;
    case 1:
        d.version = ++version;
        d.is_tombstone = true;
        d.expires = now + 1 + (int64_t)rng_below(&rng, 30);
        *have = d;
        break;
    case 2:
    case 3:
        have->touches++;
        have->expires = some_expiry();
        d = *have;
        break;
    default:
        d.version = ++version;
        d.expires = some_expiry();
        *have = d;
    }
    cr_assert(lt(sz, event_count, EVENTS));
    events[event_count++] =
        (struct event){ .key_write = d, .lane = (unsigned)rng_below(&rng, LANES) };
}

static void
threads_run(void)
{
    for (unsigned n = (unsigned)rng_below(&rng, 8); n > 0; n--) {
        now += chance(3);
        flush_settle();
        key_change();
    }
    if (chance(60)) {
        flush.version = ++version;
        flush.at = chance(2) ? now : now + 20;
        flush_settle();
        flushes_since[flush_count++] = flush;
    }
}

/* -- the writer -------------------------------------------------------------------------------- */

static struct block
flushes(void)
{
    return (struct block){
        .flushed = flush.flushed, .flush_version = flush.version, .flush_at = flush.at
    };
}

static size_t
deed_write(const struct key_write *d, char *out)
{
    struct record r;
    char key[16];
    size_t n;

    if (d->is_note) {
        n = (size_t)snprintf(key, sizeof key, "%u", d->key);
        entry_write_note(hash_bytes(key, n), d->version, out);
        return BLOCK_NOTE;
    }
    r = recovery_check_record(d);
    n = record_codec_write(&r, out);
    if (r.value.len > 0) {
        memcpy(out + n, r.value.ptr, r.value.len);
    }
    return n + r.value.len;
}

static void
lane_write(unsigned lane)
{
    static char bytes[EVENTS * 200];
    struct iovec iov = { bytes, 0 };
    struct block what = flushes();

    for (size_t i = 0; i < event_count; i++) {
        if (events[i].lane == lane && !events[i].is_taken) {
            events[i].is_taken = true;
            iov.iov_len += deed_write(&events[i].key_write, bytes + iov.iov_len);
        }
    }
    is_off = is_off ||
             (wal_segment_bytes(log_) >= segment_bytes && wal_rotate(log_, NULL)) ||
             wal_append(log_, &iov, 1, &what, NULL);
}

/* Writes each log buffer once, in any order; threads continue meanwhile. */
static void
lanes_write(void)
{
    unsigned first = (unsigned)rng_below(&rng, LANES);

    for (unsigned i = 0; i < LANES && !is_off; i++) {
        lane_write((first + i) % LANES);
        if (chance(3)) {
            threads_run();
        }
    }
}

static void
log_keep(void)
{
    struct floor told = flush;

    lane_write(0); /* so that a block tells it */
    if (is_off || wal_sync(log_, NULL)) {
        is_off = true;
        return;
    }
    flush_synced = told;
    flush_count = 0;
    for (size_t i = 0; i < event_count; i++) {
        events[i].is_synced = events[i].is_taken;
    }
}

/* -- snapshots --------------------------------------------------------------------------------- */

/* An entry left in a buffer is written in the next pass. The segment before a snapshot's therefore
 * has all newer entries, if it spans one pass over all buffers. (This log may end a segment between
 * two buffers, hence a new one first.) */
static void
snapshot_start(void)
{
    is_off = is_off || wal_rotate(log_, NULL);
    lanes_write();
    is_off = is_off || wal_rotate(log_, NULL);
    snapshot_number = wal_segment(log_);
    snapshot_key = 0;
    is_off = is_off || snapshot_begin(&dir, snapshot_number, &snapshot, NULL);
}

static void
snapshot_step(void)
{
    const struct key_write *d = &state[snapshot_key];
    struct snapshot_sum sum;
    struct block what;
    struct record r;

    if (snapshot_key < KEYS) {
        if (d->version != 0 && deed_lives(d)) {
            r = recovery_check_record(d);
            is_off = snapshot_add(snapshot, &r, NULL, 0, NULL) != ERR_OK;
        }
        snapshot_key++;
        return;
    }
    /* What it has and the log has not would be forgotten when its time is over. */
    lanes_write();
    if (!is_off) {
        log_keep();
    }
    what = flushes();
    is_off = is_off || snapshot_end(&snapshot, &what, &sum, NULL) ||
             datadir_clean(&dir, snapshot_number, NULL);
}

/* -- what may come back ------------------------------------------------------------------------ */

static bool
ranks_below(const struct key_write *a, const struct key_write *b)
{
    return a->version != b->version ? a->version < b->version : a->touches < b->touches;
}

/* Does it end what is of that rank or below? */
static bool
deed_kills(const struct key_write *d)
{
    return d->is_note || d->is_tombstone || (d->expires != 0 && d->expires <= now);
}

/* A record is there: it was, and nothing that was synced came after it. */
static void
check_record(const struct key_write *got, const char *where)
{
    bool was = got->version == before[got->key].version &&
               got->touches == before[got->key].touches;

    for (size_t i = 0; i < event_count; i++) {
        const struct key_write *d = &events[i].key_write;
        if (d->key != got->key) {
            continue;
        }
        was = was || (!d->is_note && d->version == got->version && d->touches == got->touches &&
                      d->expires == got->expires);
        if (events[i].is_synced) {
            cr_assert(eq(int, d->is_note ? d->version >= got->version : ranks_below(got, d), 0),
                      "%s, key %u: %llu.%u is older than %llu.%u", where, got->key,
                      (unsigned long long)got->version, got->touches,
                      (unsigned long long)d->version, d->touches);
        }
    }
    cr_assert(was, "%s, key %u: %llu.%u was not there", where, got->key,
              (unsigned long long)got->version, got->touches);
    cr_assert(lt(u64, flush_synced.flushed, got->version), "%s, key %u: flushed", where, got->key);
}

/* Does it kill that version by now? */
static bool
floor_kills(const struct floor *f, uint64_t of)
{
    return of <= f->flushed || (f->at != 0 && f->at <= now && of <= f->version);
}

/* Nothing is there: something that came after what was synced may be why. */
static void
check_absence(unsigned key, const char *where)
{
    struct key_write last = before[key];
    bool is_gone;

    for (size_t i = 0; i < event_count; i++) {
        const struct key_write *d = &events[i].key_write;
        if (d->key == key && events[i].is_synced && !d->is_note && ranks_below(&last, d)) {
            last = *d;
        }
    }
    is_gone = last.version == 0 || deed_kills(&last) || floor_kills(&flush, last.version) ||
              floor_kills(&flush_synced, last.version);
    for (size_t i = 0; i < flush_count && !is_gone; i++) {
        is_gone = floor_kills(&flushes_since[i], last.version);
    }
    for (size_t i = 0; i < event_count && !is_gone; i++) {
        const struct key_write *d = &events[i].key_write;
        is_gone = d->key == key && deed_kills(d) && d->version >= last.version;
    }
    cr_assert(is_gone, "%s, key %u: %llu.%u is missing", where, key,
              (unsigned long long)last.version, last.touches);
}

/* -- a run, and the next one ------------------------------------------------------------------- */

static void
run_start(const char *where)
{
    struct recovery_check got;
    struct err_detail d;
    struct wal_config config = { .dir = &dir, .ahead = chance(2) ? 4096 : 0 };

    recovery_check_read(&got, &disk.vfs, 7, now, true);
    cr_assert(zero(int, (int)got.error), "%s: %s", where, got.detail.text);
    for (unsigned key = 0; key < KEYS; key++) {
        if (got.keys[key].version != 0) {
            check_record(&got.keys[key], where);
        } else {
            check_absence(key, where);
        }
        before[key] = state[key] = got.keys[key];
    }
    cr_assert(ge(u64, got.sum.flushed, flush_synced.flushed));
    flush = flush_synced = (struct floor){ got.sum.flushed, got.sum.flush_version,
                                           got.sum.flush_at };
    event_count = flush_count = 0;
    cr_assert(zero(int, (int)datadir_open(&disk.vfs, 7, "seven", &dir, &d)), "%s", d.text);
    segment_bytes = 1000 + rng_below(&rng, 3000);
    cr_assert(zero(int, (int)wal_open(&config, &log_, &d)), "%s", d.text);
    cr_assert(zero(int, (int)wal_rotate(log_, &d)), "%s", d.text);
}

static void
run(void)
{
    disk.power = 1 + rng_below(&rng, 400);
    is_off = false;
    while (!is_off) {
        threads_run();
        lanes_write();
        if (!is_off && chance(4)) {
            log_keep();
        }
        if (!is_off && snapshot) {
            snapshot_step();
        } else if (!is_off && chance(12)) {
            snapshot_start();
        }
        is_off = is_off || event_count > EVENTS - 100;
    }
    snapshot_drop(snapshot);
    snapshot = NULL;
    wal_close(log_);
    now += (int64_t)rng_below(&rng, 20);
    flush_settle();
    disk_crash(&disk);
}

static void
history(uint64_t seed)
{
    char where[64];

    rng_init(&rng, seed);
    disk_init(&disk, seed);
    now = 1000;
    version = 0;
    event_count = flush_count = 0;
    flush = flush_synced = (struct floor){ 0 };
    memset(before, 0, sizeof before);
    for (unsigned i = 0; i < RUNS; i++) {
        snprintf(where, sizeof where, "seed %llu, run %u", (unsigned long long)seed, i);
        run_start(where);
        run();
    }
    disk_fini(&disk);
}

Test(recovery_scan_history, outdated_records_never_reappear)
{
    const char *only = getenv("HISTORY_SEED");

    if (only) {
        history(strtoull(only, NULL, 10));
        return;
    }
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) {
        history(seed);
    }
}
