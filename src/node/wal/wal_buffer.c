#include "node/wal/wal_buffer.h"
#include "node/wal/record_convert.h"
#include "proto/block.h"
#include "proto/peer.h"
#include "proto/record_codec.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Maximum ring size. It absorbs disk stalls, which can last 130 ms; a million sets per second
 * are 100 MB/s. It fills only during such a stall. */
#define QUEUE_BYTES (8u << 20)
/* Bytes per write. The writer is woken at this level, while the data is still in the CPU cache.
 * It may start late if it shares a CPU with a worker. */
#define PART_BYTES (256u << 10)
/* The longest entry that is copied: a record as it comes from another node. */
#define ENTRY_MAX  (RECORD_CODEC_HEAD_MAX + PEER_INLINE_MAX)
/* Bytes reserved for admitted work: a batch of the largest copied values, or frames from several
 * nodes. */
#define RESERVE    (6 * PEER_BODY_MAX)
#define LONGS      1024u               /* pinned values per buffer */
#define LONGS_SPARE 256u               /* of these, reserved for admitted work */
#define PINNED_MAX (8u << 20)          /* bytes of pinned values per buffer */
#define PINNED_SHARE 8u                /* all buffers pin at most 1/8 of the memory limit */

/* An entry with a pinned value. */
struct long_value {
    uint64_t     at;   /* position of the entry */
    uint64_t     ring; /* ring offset of its header */
    uint32_t     head; /* bytes of the header */
    uint32_t     len;  /* bytes of the value */
    struct item *item;
    char        *flat; /* the writer's contiguous copy of a fragmented value, or NULL */
};

/* Positions count all bytes of entries. Ring offsets count only copied bytes, so they omit
 * pinned values; they index the ring modulo its size. */
struct wal_queue {
    /* Written by the producer. */
    _Alignas(64) _Atomic uint64_t put;    /* position after the last entry */
    _Atomic uint64_t              longs_put;
    _Atomic uint64_t              ring_put;
    _Atomic uint64_t              pinned_put; /* bytes of all values that were ever pinned */
    char                         *ring;   /* queue_bytes, plus room for an entry to overrun the
                                             end */
    struct long_value            *longs;  /* LONGS */
    /* The start of the first entry in each PART_BYTES of the ring. */
    uint64_t                      cut[QUEUE_BYTES / PART_BYTES];
    _Atomic uint64_t              missed;
    _Atomic bool                  awaited; /* cleared by the writer */
    /* Written by the writer. */
    _Alignas(64) _Atomic uint64_t done;   /* entries before this position are released */
    _Atomic uint64_t              longs_done;
    _Atomic uint64_t              ring_done;
    _Atomic uint64_t              pinned_done;
    _Atomic uint64_t              synced;
    uint64_t                      missed_told; /* by wal_buffer_take_missed() */
};

struct wal_buffer {
    struct wal_buffer_config config;
    _Atomic bool             refuses;
    _Atomic enum wal_buffer_hang hang;
    _Atomic int64_t          slow_syncs;
    uint64_t                 unread; /* entries that the writer had no memory for */
    struct wal_queue         queue[];
};

#define LOAD(v)     atomic_load_explicit(&(v), memory_order_relaxed)
#define ACQUIRE(v)  atomic_load_explicit(&(v), memory_order_acquire)
#define STORE(v, x) atomic_store_explicit(&(v), (x), memory_order_relaxed)
#define PUBLISH(v, x) atomic_store_explicit(&(v), (x), memory_order_release)

size_t
wal_buffer_queue_bytes(size_t total, int64_t workers)
{
    size_t bytes = QUEUE_BYTES;

    while (bytes > total / (size_t)workers && bytes / 2 >= 2 * RESERVE) {
        bytes /= 2;
    }
    return bytes;
}

struct wal_buffer *
wal_buffer_new(const struct wal_buffer_config *config)
{
    size_t size = sizeof(struct wal_buffer) + config->queues * sizeof(struct wal_queue);
    struct wal_buffer *j = aligned_alloc(_Alignof(struct wal_queue), size);

    if (!j) {
        return NULL;
    }
    memset(j, 0, size);
    j->config = *config;
    if (config->queue_bytes == 0) {
        j->config.queue_bytes = QUEUE_BYTES;
    }
    assert(config->store && config->queues > 0);
    assert((j->config.queue_bytes & (j->config.queue_bytes - 1)) == 0 &&
           j->config.queue_bytes >= 2 * RESERVE && j->config.queue_bytes <= QUEUE_BYTES);
    for (unsigned i = 0; i < config->queues; i++) {
        struct wal_queue *l = &j->queue[i];

        l->ring = malloc(j->config.queue_bytes + ENTRY_MAX);
        l->longs = calloc(LONGS, sizeof *l->longs);
        if (!l->ring || !l->longs) {
            wal_buffer_free(j, NULL);
            return NULL;
        }
    }
    return j;
}

void
wal_buffer_free(struct wal_buffer *j, struct store_ctx *ctx)
{
    if (!j) {
        return;
    }
    for (unsigned i = 0; i < j->config.queues; i++) {
        wal_buffer_release(j, i, LOAD(j->queue[i].put), ctx);
        free(j->queue[i].ring);
        free(j->queue[i].longs);
    }
    free(j);
}

/* -- the producer thread ----------------------------------------------------------------------- */

static size_t
queue_room(const struct wal_buffer *j, const struct wal_queue *l)
{
    return j->config.queue_bytes - (size_t)(LOAD(l->ring_put) - ACQUIRE(l->ring_done));
}

static uint64_t
queue_longs_room(const struct wal_queue *l)
{
    return LONGS - (LOAD(l->longs_put) - ACQUIRE(l->longs_done));
}

/* Returns the bytes of the values that the buffer pins now. Any thread. */
static uint64_t
queue_pinned(const struct wal_queue *l)
{
    uint64_t done = ACQUIRE(l->pinned_done); /* first, so that it cannot overtake pinned_put */

    return LOAD(l->pinned_put) - done;
}

/* Returns the bytes that one buffer may pin. The memory limit can change at any time. */
static uint64_t
queue_pinned_max(const struct wal_buffer *j)
{
    size_t part = store_limit(j->config.store) / PINNED_SHARE / j->config.queues;

    return part < PINNED_MAX ? part : PINNED_MAX;
}

static bool
queue_may_pin(const struct wal_buffer *j, const struct wal_queue *l)
{
    uint64_t pinned = queue_pinned(l);

    return pinned == 0 || pinned < queue_pinned_max(j);
}

/* True if the buffer pins more than half of the values or bytes that it may. */
static bool
queue_pins_half(const struct wal_buffer *j, const struct wal_queue *l)
{
    uint64_t pinned = queue_pinned(l);

    return queue_longs_room(l) < LONGS / 2 || (pinned > 0 && pinned > queue_pinned_max(j) / 2);
}

static bool
buffer_goes_on(const struct wal_buffer *j)
{
    return LOAD(j->hang) == WAL_BUFFER_GOES_ON;
}

bool
wal_buffer_has_room(const struct wal_buffer *j, unsigned queue)
{
    const struct wal_queue *l = &j->queue[queue];

    return (queue_room(j, l) >= RESERVE && queue_longs_room(l) >= LONGS_SPARE &&
            queue_may_pin(j, l)) ||
           buffer_goes_on(j);
}

bool
wal_buffer_has_room_beyond(const struct wal_buffer *j, unsigned queue, size_t bytes)
{
    size_t most = wal_buffer_expected_max(j);

    return queue_room(j, &j->queue[queue]) >= RESERVE + (bytes < most ? bytes : most) ||
           buffer_goes_on(j);
}

size_t
wal_buffer_expected_max(const struct wal_buffer *j)
{
    return j->config.queue_bytes / 2;
}

bool
wal_buffer_is_behind(const struct wal_buffer *j, unsigned queue)
{
    const struct wal_queue *l = &j->queue[queue];

    return (queue_room(j, l) < j->config.queue_bytes / 4 * 3 || queue_pins_half(j, l)) &&
           !buffer_goes_on(j);
}

/* Returns room for n bytes in the ring. If it is full, counts a missed entry and returns NULL. */
static inline char *
queue_begin(const struct wal_buffer *j, struct wal_queue *l, size_t n)
{
    assert(n <= ENTRY_MAX);
    if (queue_room(j, l) < n) {
        STORE(l->missed, LOAD(l->missed) + 1);
        return NULL;
    }
    return l->ring + (LOAD(l->ring_put) & (j->config.queue_bytes - 1));
}

/* Returns the element of cut[] for this ring offset. */
static uint64_t *
queue_cut(const struct wal_buffer *j, struct wal_queue *l, uint64_t ring)
{
    return &l->cut[(ring & (j->config.queue_bytes - 1)) / PART_BYTES];
}

/* Commits an entry: n bytes in the ring and `beside` bytes in a pinned item. */
static inline void
queue_end(const struct wal_buffer *j, struct wal_queue *l, size_t n, size_t beside)
{
    uint64_t from = LOAD(l->ring_put), to = from + n;
    size_t size = j->config.queue_bytes, end = ((size_t)from & (size - 1)) + n;

    if (end > size) {
        memcpy(l->ring, l->ring + size, end - size);
    }
    if ((from ^ to) >= PART_BYTES) {
        *queue_cut(j, l, to) = to;
    }
    STORE(l->ring_put, to);
    PUBLISH(l->put, LOAD(l->put) + n + beside);
}

static void
put_long(struct wal_buffer *j, struct wal_queue *l, struct store_ctx *ctx, struct record *r,
         struct item *item)
{
    uint64_t i = LOAD(l->longs_put);
    bool pins = queue_longs_room(l) > 0 && (!buffer_goes_on(j) || queue_may_pin(j, l));
    char *out = pins ? queue_begin(j, l, RECORD_CODEC_HEAD_MAX) : NULL;
    size_t head;

    if (!out) {
        STORE(l->missed, LOAD(l->missed) + !pins);
        return;
    }
    r->value.ptr = ""; /* encode the header as if the value were inline */
    head = record_codec_write(r, out);
    store_pin(ctx, item);
    l->longs[i % LONGS] = (struct long_value){ .at = LOAD(l->put), .ring = LOAD(l->ring_put),
                                               .head = (uint32_t)head,
                                               .len = (uint32_t)r->value.len, .item = item };
    STORE(l->pinned_put, LOAD(l->pinned_put) + r->value.len);
    PUBLISH(l->longs_put, i + 1);
    queue_end(j, l, head, r->value.len);
}

void
wal_buffer_put(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
               const struct store_record *record)
{
    struct wal_queue *l = &j->queue[queue];
    struct record r = record_convert_to_wire(j->config.store, record);
    char *out;
    size_t n;

    if (record->pinned) {
        put_long(j, l, ctx, &r, record->pinned);
        return;
    }
    out = queue_begin(j, l, RECORD_CODEC_HEAD_MAX + r.value.len);
    if (!out) {
        return;
    }
    n = record_codec_write(&r, out);
    if (r.value.len > 0) {
        memcpy(out + n, r.value.ptr, r.value.len);
    }
    queue_end(j, l, n + r.value.len, 0);
}

bool
wal_buffer_put_plain(struct wal_buffer *j, unsigned queue, const struct store_txn *t)
{
    struct wal_queue *l = &j->queue[queue];
    struct store_plain p;
    char *out;
    size_t n;

    if (!store_txn_record_plain(t, &p)) {
        return false;
    }
    n = (size_t)p.key_len + p.value_len;
    out = queue_begin(j, l, RECORD_CODEC_HEAD + n);
    if (out) {
        record_codec_write_plain(p.key_len, p.value_len, p.version, p.frequency, out);
        memcpy(out + RECORD_CODEC_HEAD, p.bytes, n);
        queue_end(j, l, RECORD_CODEC_HEAD + n, 0);
    }
    return true;
}

void
wal_buffer_put_removal(struct wal_buffer *j, unsigned queue, const struct removal_note *note)
{
    struct wal_queue *l = &j->queue[queue];
    char *out = queue_begin(j, l, BLOCK_NOTE);

    if (out) {
        entry_write_removal(note, out);
        queue_end(j, l, BLOCK_NOTE, 0);
    }
}

void
wal_buffer_put_note(struct wal_buffer *j, unsigned queue, uint64_t hash, uint64_t version)
{
    wal_buffer_put_removal(j, queue, &(struct removal_note){ .hash = hash, .version = version });
}

void
wal_buffer_put_touch(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
                     const struct store_record *record)
{
    if (j) {
        struct store_record touch = record_convert_to_touch(record);

        wal_buffer_put(j, queue, ctx, &touch);
    }
}

/* In the log, a note buries every state of its version, also one that is logged later. A value may
 * yet arrive, so it gets a note on the version before, and a touch for its expiry time. */
void
wal_buffer_put_absence(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
                       const struct store_record *r)
{
    if (!j) {
        return;
    }
    struct store_record buried =
        store_tombstone_for(ctx, r, r->tombstone ? STORE_THIS_STATE : STORE_EARLIER_VERSIONS);
    struct removal_note note = store_record_note(store_of(ctx), store_hash(r->key), &buried);

    wal_buffer_put_removal(j, queue, &note);
    if (r->touches != buried.touches) {
        wal_buffer_put_touch(j, queue, ctx, r);
    }
}

void
wal_buffer_put_flush(struct wal_buffer *j, unsigned queue)
{
    wal_buffer_put_note(j, queue, 0, 0); /* a no-op entry: no record has version 0 */
}

void
wal_buffer_put_evicted(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx)
{
    struct removal_note gone;

    while (queue_room(j, &j->queue[queue]) >= RESERVE && store_next_evicted(ctx, &gone)) {
        wal_buffer_put_removal(j, queue, &gone);
    }
}

enum store_merged
wal_buffer_merge(struct wal_buffer *j, unsigned queue, struct store_ctx *ctx,
                 struct store_record *record)
{
    struct store_txn t;
    struct store_record now;
    enum store_merged ret = store_merge_lock(ctx, record, &t);

    if (ret == STORE_FUTURE) {
        return ret;
    }
    if (store_txn_record(&t, &now)) {
        wal_buffer_put(j, queue, ctx, &now);
        if (now.pinned) {
            store_unpin(ctx, now.pinned);
        }
    } else if (!t.old && (ret != STORE_OLDER || !t.raw)) {
        /* The log may hold an older record that was evicted. A note would bury a tombstone too. */
        wal_buffer_put_absence(j, queue, ctx, record);
    }
    store_unlock(&t);
    return ret;
}

bool
wal_buffer_is_urgent(const struct wal_buffer *j, unsigned queue)
{
    const struct wal_queue *l = &j->queue[queue];

    return LOAD(l->awaited) || queue_room(j, l) <= j->config.queue_bytes - PART_BYTES ||
           queue_pins_half(j, l);
}

void
wal_buffer_await(struct wal_buffer *j, unsigned queue, bool waits)
{
    if (LOAD(j->queue[queue].awaited) != waits) {
        STORE(j->queue[queue].awaited, waits);
    }
}

void
wal_buffer_note_slow_sync(struct wal_buffer *j)
{
    atomic_fetch_add_explicit(&j->slow_syncs, 1, memory_order_relaxed);
}

int64_t
wal_buffer_slow_syncs(const struct wal_buffer *j)
{
    return LOAD(j->slow_syncs);
}

uint64_t
wal_buffer_position(const struct wal_buffer *j, unsigned queue)
{
    return ACQUIRE(j->queue[queue].put);
}

bool
wal_buffer_is_synced(const struct wal_buffer *j, unsigned queue, uint64_t position)
{
    return ACQUIRE(j->queue[queue].synced) >= position || buffer_goes_on(j);
}

/* -- the writer -------------------------------------------------------------------------------- */

/* A cursor in a buffer. */
struct place {
    uint64_t at;   /* position */
    uint64_t ring; /* ring offset */
    uint64_t next; /* number of the next pinned value */
};

/* Seeks from the released position, over at most LONGS values. */
static struct place
place_find(const struct wal_queue *l, uint64_t at)
{
    uint64_t longs = ACQUIRE(l->longs_put);
    struct place p = { LOAD(l->done), LOAD(l->ring_done), LOAD(l->longs_done) };

    assert(at >= p.at);
    while (p.next < longs && l->longs[p.next % LONGS].at < at) {
        const struct long_value *v = &l->longs[p.next++ % LONGS];

        p.at = v->at + v->head + v->len;
        p.ring = v->ring + v->head;
        assert(p.at <= at); /* entries are whole */
    }
    p.ring += at - p.at;
    p.at = at;
    return p;
}

unsigned
wal_buffer_queues(const struct wal_buffer *j)
{
    return j->config.queues;
}

/* The spans collected so far. */
struct reading {
    const struct wal_buffer *j;
    struct iovec *iov;
    int           count, max;
    size_t        bytes;
};

/* Adds ring bytes, which may wrap around. Returns false if the spans run out. */
static bool
read_ring(struct reading *r, const struct wal_queue *l, uint64_t from, size_t n)
{
    size_t size = r->j->config.queue_bytes, at = (size_t)from & (size - 1);
    size_t first = n < size - at ? n : size - at;
    struct iovec *last = r->count > 0 ? &r->iov[r->count - 1] : NULL;

    if (r->count + 2 > r->max) {
        return false;
    }
    if (last && (char *)last->iov_base + last->iov_len == l->ring + at) {
        last->iov_len += first;
    } else {
        r->iov[r->count++] = (struct iovec){ l->ring + at, first };
    }
    if (n > first) {
        r->iov[r->count++] = (struct iovec){ l->ring, n - first };
    }
    r->bytes += n;
    return true;
}

/* Adds a pinned value. Returns false if the spans run out. */
static bool
read_value(struct reading *r, const struct long_value *v)
{
    const struct store *s = r->j->config.store;
    struct value_cursor cursor;
    size_t len = 0;
    int n;

    if (v->flat) {
        if (r->count == r->max) {
            return false;
        }
        r->iov[r->count++] = (struct iovec){ v->flat, v->len };
        r->bytes += v->len;
        return true;
    }
    value_cursor_init(&cursor, s, v->item);
    for (n = 0; cursor.left > 0 && r->count + n < r->max; n++) {
        struct iovec *span = &r->iov[r->count + n];

        span->iov_base = value_cursor_span(&cursor, s, &span->iov_len);
        value_cursor_advance(&cursor, s, span->iov_len);
        len += span->iov_len;
    }
    if (len < v->len) {
        return false;
    }
    r->count += n;
    r->bytes += len;
    return true;
}

/* Adds a whole entry with its pinned value, or nothing. */
static bool
read_long(struct reading *r, const struct wal_queue *l, const struct long_value *v)
{
    struct reading before = *r;
    size_t last = r->count > 0 ? r->iov[r->count - 1].iov_len : 0;

    if (read_ring(r, l, v->ring, v->head) && read_value(r, v)) {
        return true;
    }
    *r = before;
    if (r->count > 0) {
        r->iov[r->count - 1].iov_len = last;
    }
    return false;
}

/* Flattens a first entry that needs too many spans. Returns false if out of memory. */
static bool
read_flat(struct reading *r, const struct wal_queue *l, struct long_value *v)
{
    v->flat = malloc(v->len);
    if (!v->flat) {
        return false;
    }
    store_read_value(r->j->config.store, v->item, v->flat);
    return read_long(r, l, v);
}

/* Limits n bytes of short entries to the first entry boundary in the next part. */
static size_t
part_rest(const struct wal_buffer *j, struct wal_queue *l, uint64_t ring, size_t n)
{
    uint64_t next = (ring / PART_BYTES + 1) * PART_BYTES;

    return ring + n > next ? (size_t)(*queue_cut(j, l, next) - ring) : n;
}

int
wal_buffer_read(struct wal_buffer *j, unsigned queue, uint64_t from, size_t bytes,
                struct iovec *iov, int max, uint64_t *ret_end, size_t *ret_bytes)
{
    struct wal_queue *l = &j->queue[queue];
    uint64_t end = ACQUIRE(l->put), longs = ACQUIRE(l->longs_put);
    struct reading r = { .j = j, .iov = iov, .max = max };
    struct place p = place_find(l, from);

    assert(max >= 16);
    while (p.at < end) {
        struct long_value *v = p.next < longs ? &l->longs[p.next % LONGS] : NULL;
        size_t n = (size_t)((v && v->at < end ? v->at : end) - p.at);

        if (n > 0) {
            n = part_rest(j, l, p.ring, n);
            if ((r.bytes > 0 && r.bytes + n > bytes) || !read_ring(&r, l, p.ring, n)) {
                break;
            }
            p.at += n;
            p.ring += n;
            continue;
        }
        if (r.bytes > 0 && r.bytes + v->len > bytes) {
            break;
        }
        if (!read_long(&r, l, v)) {
            if (r.bytes > 0) {
                break;
            }
            j->unread += !read_flat(&r, l, v);
        }
        p.at += (uint64_t)v->head + v->len;
        p.ring += v->head;
        p.next++;
    }
    *ret_end = p.at;
    *ret_bytes = r.bytes;
    return r.count;
}

void
wal_buffer_release(struct wal_buffer *j, unsigned queue, uint64_t position, struct store_ctx *ctx)
{
    struct wal_queue *l = &j->queue[queue];
    struct place p = place_find(l, position);
    uint64_t unpinned = LOAD(l->pinned_done);

    for (uint64_t i = LOAD(l->longs_done); i < p.next; i++) {
        struct long_value *v = &l->longs[i % LONGS];

        if (ctx) {
            store_unpin(ctx, v->item);
        }
        free(v->flat);
        unpinned += v->len;
    }
    assert(unpinned == p.at - p.ring); /* ring offsets omit exactly the pinned values */
    PUBLISH(l->pinned_done, unpinned);
    PUBLISH(l->longs_done, p.next);
    PUBLISH(l->ring_done, p.ring);
    PUBLISH(l->done, p.at);
}

void
wal_buffer_synced(struct wal_buffer *j, unsigned queue, uint64_t position)
{
    PUBLISH(j->queue[queue].synced, position);
}

bool
wal_buffer_take_awaited(struct wal_buffer *j, unsigned queue)
{
    return atomic_exchange_explicit(&j->queue[queue].awaited, false, memory_order_acq_rel);
}

uint64_t
wal_buffer_take_missed(struct wal_buffer *j)
{
    uint64_t missed = j->unread;

    j->unread = 0;
    for (unsigned i = 0; i < j->config.queues; i++) {
        struct wal_queue *l = &j->queue[i];
        uint64_t now = LOAD(l->missed);

        missed += now - l->missed_told;
        l->missed_told = now;
    }
    return missed;
}

void
wal_buffer_set_read_only(struct wal_buffer *j, bool refuse)
{
    STORE(j->refuses, refuse);
}

bool
wal_buffer_is_read_only(const struct wal_buffer *j)
{
    return LOAD(j->refuses) || LOAD(j->hang) == WAL_BUFFER_REFUSES;
}

void
wal_buffer_set_hang(struct wal_buffer *j, enum wal_buffer_hang what)
{
    STORE(j->hang, what);
}
