#include "node/flash/flash_read.h"
#include "cluster/view.h"
#include "node/flash/flash_health.h"
#include "node/flash/flash_loss.h"
#include "node/flash/flash_read_impl.h"
#include "node/wal/wal_buffer.h"
#include "proto/flash_codec.h"
#include "store/store_flash.h"

#include <assert.h>
#include <stdlib.h>

#define HEADROOM    256u       /* bytes before the I/O, at least: this struct and an item's head */
#define SMALL_BYTES (2u << 20) /* of the buffers of small values at the device */
#define SPARE_BYTES (3u << 20)
#define SPARE_LIFE  USEC_PER_SEC
#define SLOW_BYTES  32 /* in a microsecond; a large read gets that much more time */
#define PROBE_EVERY USEC_PER_SEC
#define PAUSE       (250 * USEC_PER_MSEC)
#define HURRY       (150 * USEC_PER_MSEC) /* that a read may hold up a ring change */
#define STARVED_FOR (20 * USEC_PER_MSEC)
#define DEPTH_MIN   8.0
#define DEPTH_STEP  0.25 /* for each read that ends in time */
#define BULK_SHARE  0.75 /* of a lane's memory; the rest is for urgent reads */

enum { LANE_SMALL, LANE_LARGE };

/* The start of the memory for one I/O. */
struct flash_buffer {
    struct flash_io io; /* first: the free list uses its first member */
    struct store_loose loose;
    struct worker *worker;
    struct flash_buffer *next, **back; /* in reader.busy */
    struct flash_read *read;           /* NULL: it has ended as late */
    uint64_t hash, version;
    char *value;
    uint32_t len;
    unsigned lane;
    unsigned depth; /* reads at the device when it began */
    size_t cap;     /* bytes of the whole */
    usec_t began;
    bool is_intact;
    struct item *pinned; /* of flash_read_pin(), or NULL */
};
static_assert(sizeof(struct flash_buffer) + STORE_LOOSE_HEAD <= HEADROOM, "both fit");

bool
flash_reader_init(struct worker *w)
{
    w->flash = calloc(1, sizeof *w->flash);
    if (w->flash != NULL) {
        w->flash->due = INT64_MAX;
        w->flash->depth = FLASH_READS_MAX;
    }
    return w->flash != NULL;
}

/* -- buffers ----------------------------------------------------------------------------------- */

static void
spares_free(struct flash_reader *r)
{
    for (unsigned i = 0; i < FLASH_BUFFER_CLASSES; i++) {
        freelist_fini(&r->spare[i]);
    }
    r->spare_bytes = 0;
}

static void
buffer_free(struct flash_buffer *b)
{
    struct flash_reader *r = b->worker->flash;
    unsigned class = freelist_class(b->cap, FLASH_BUFFER_MIN, FLASH_BUFFER_CLASSES);

    r->lane[b->lane].bytes -= b->io.bytes;
    if (class == FLASH_BUFFER_CLASSES || r->spare_bytes + b->cap > SPARE_BYTES) {
        free(b);
        return;
    }
    r->spare_bytes += b->cap;
    r->used_at = b->worker->now;
    freelist_push(&r->spare[class], b);
}

static void
buffer_on_unpinned(struct store_loose *loose)
{
    struct flash_buffer *b =
        (struct flash_buffer *)(void *)((char *)loose - offsetof(struct flash_buffer, loose));

    b->worker->flash->unsent -= b->io.bytes;
    buffer_free(b);
}

/* Returns NULL if out of memory.  It aligns the memory itself, because glibc seldom reuses a freed
 * block for aligned_alloc(), and its heap then grows to several times the buffers. */
static struct flash_buffer *
buffer_new(struct worker *w, struct flash_read *read, unsigned lane)
{
    struct flash_reader *r = w->flash;
    size_t align = w->node->flash->read_align, head = HEADROOM + align;
    uint64_t at = live_map_offset(read->place), offset = at / align * align;
    size_t bytes =
        ((size_t)(at - offset) + FLASH_VALUE_HEAD + read->len + align - 1) / align * align;
    unsigned class = freelist_class(head + bytes, FLASH_BUFFER_MIN, FLASH_BUFFER_CLASSES);
    size_t cap = class < FLASH_BUFFER_CLASSES ? (size_t)FLASH_BUFFER_MIN << class : head + bytes;
    bool is_spare = class < FLASH_BUFFER_CLASSES && r->spare[class].first != NULL;
    struct flash_buffer *b = is_spare ? freelist_pop(&r->spare[class]) : malloc(cap);

    if (b == NULL) {
        return NULL;
    }
    char *room = (char *)b + head - ((uintptr_t)b + head) % align;
    r->spare_bytes -= is_spare ? cap : 0;
    r->lane[lane].bytes += bytes;
    *b = (struct flash_buffer){
        .io = { .room = room, .bytes = bytes, .offset = offset },
        .loose = { buffer_on_unpinned },
        .worker = w,
        .read = read,
        .hash = read->hash,
        .version = read->version,
        .value = room + (at - offset) + FLASH_VALUE_HEAD,
        .len = read->len,
        .lane = lane,
        .depth = r->busy_count + 1,
        .cap = cap,
        .began = w->now,
    };
    return b;
}

static void
busy_add(struct flash_reader *r, struct flash_buffer *b)
{
    b->next = r->busy;
    b->back = &r->busy;
    if (b->next != NULL) {
        b->next->back = &b->next;
    }
    r->busy = b;
    r->busy_count++;
}

static void
busy_remove(struct flash_reader *r, struct flash_buffer *b)
{
    *b->back = b->next;
    if (b->next != NULL) {
        b->next->back = b->back;
    }
    r->busy_count--;
    r->overdue -= b->read == NULL;
}

/* -- reads ------------------------------------------------------------------------------------- */

static usec_t
client_timeout(const struct worker *w)
{
    usec_t half = SETTINGS_LIVE(w->node->settings->cluster.peer_timeout) / 2;

    return w->view != NULL && half < FLASH_READ_TIMEOUT ? half : FLASH_READ_TIMEOUT;
}

static usec_t
read_timeout(const struct worker *w, const struct flash_read *read)
{
    return (read->is_patient && !read->is_urgent ? FLASH_READ_PATIENCE : client_timeout(w)) +
           read->len / SLOW_BYTES;
}

static void
timeout_note(struct worker *w, enum flash_read_end how)
{
    if (how == FLASH_READ_LATE) {
        flash_note_trouble(w->node->flash, FLASH_READ_IS_SLOW, 0, w->now);
        metric_add(&w->metrics, M_FLASH_READ_TIMEOUTS, 1);
    }
}

bool
flash_read_may_start(struct worker *w)
{
    struct flash_reader *r = w->flash;

    if (r->is_stalled) {
        flash_note_trouble(w->node->flash, FLASH_READ_IS_SLOW, 0, w->now);
        if (w->now < r->probe_at || r->busy_count == FLASH_READS_MAX) {
            metric_add(&w->metrics, M_FLASH_READ_TIMEOUTS, 1);
            return false;
        }
        r->probe_at = w->now + PROBE_EVERY;
    }
    return true;
}

bool
flash_read_may_wait(struct worker *w)
{
    return w->now - w->flash->stalled_at < FLASH_READ_PATIENCE || flash_read_may_start(w);
}

static void
queue_add(struct flash_reader *r, struct flash_queue *q, struct flash_read *read)
{
    read->next = NULL;
    *(q->last != NULL ? &q->last->next : &q->first) = read;
    q->last = read;
    r->due = read->deadline < r->due ? read->deadline : r->due;
}

void
flash_read_start(struct worker *w, struct flash_read *read)
{
    struct flash_reader *r = w->flash;
    bool is_large = read->len > FLASH_READ_SMALL && !read->is_copied;
    struct flash_lane *lane = &r->lane[is_large ? LANE_LARGE : LANE_SMALL];

    read->buffer = NULL;
    read->deadline = w->now + read_timeout(w, read);
    queue_add(r, &lane->queue[read->is_urgent], read);
    metric_add(&w->metrics, M_FLASH_READS_PENDING, 1);
}

void
flash_read_pause(struct worker *w, struct flash_read *read)
{
    read->deadline = w->now + PAUSE;
    queue_add(w->flash, &w->flash->paused, read);
}

static void
read_finish(struct worker *w, struct flash_read *read, enum flash_read_end how, struct slice value)
{
    metric_add(&w->metrics, M_FLASH_READS_PENDING, -1);
    read->done(w, read, how, value);
}

/* Ends a read that has not begun.  The device is to blame, unless replies hold the memory. */
static void
read_give_up(struct worker *w, struct flash_read *read, unsigned lane, enum flash_read_end how)
{
    const struct flash_reader *r = w->flash;

    if (lane == LANE_LARGE && r->unsent > r->lane[lane].bytes / 2) {
        metric_add(&w->metrics, M_FLASH_NO_MEMORY, 1);
    } else {
        timeout_note(w, how);
    }
    read_finish(w, read, how, (struct slice){ 0 });
}

static bool
lane_has_memory(const struct worker *w, unsigned lane, bool is_urgent)
{
    const struct settings *s = w->node->settings;
    size_t most =
        lane == LANE_SMALL ? SMALL_BYTES : settings_buffer_total(s) / (size_t)s->net.threads;

    return (double)w->flash->lane[lane].bytes < (double)most * (is_urgent ? 1 : BULK_SHARE);
}

/* Takes from the two queues in turn.  Returns NULL if no read of the lane may begin. */
static struct flash_read *
lane_take(struct worker *w, unsigned i)
{
    struct flash_lane *lane = &w->flash->lane[i];

    for (unsigned tries = 0; tries < 2 && w->flash->busy_count < w->flash->depth; tries++) {
        bool is_urgent = tries == 0 ? !lane->was_urgent : lane->was_urgent;
        struct flash_queue *q = &lane->queue[is_urgent];
        struct flash_read *read = q->first;

        if (read != NULL && lane_has_memory(w, i, is_urgent)) {
            q->first = read->next;
            q->last = q->first != NULL ? q->last : NULL;
            lane->was_urgent = is_urgent;
            return read;
        }
    }
    return NULL;
}

/* True if the device would probably not end the read in time. */
static bool
read_is_hopeless(const struct worker *w, const struct flash_read *read)
{
    usec_t left = read->deadline - w->now;

    return left < 2 * w->flash->latency && left < client_timeout(w) / 2;
}

struct flash_io *
flash_read_next(struct worker *w)
{
    for (unsigned i = LANE_LARGE + 1; i-- > 0;) { /* memory bounds the large ones first */
        for (struct flash_read *read; (read = lane_take(w, i)) != NULL;) {
            if (read->owner != NULL && read->owner->client == NULL) {
                read_finish(w, read, FLASH_READ_CANCELLED, (struct slice){ 0 });
            } else if (read_is_hopeless(w, read)) {
                read_give_up(w, read, i, FLASH_READ_LATE);
            } else if ((read->buffer = buffer_new(w, read, i)) == NULL) {
                metric_add(&w->metrics, M_FLASH_NO_MEMORY, 1);
                read_finish(w, read, FLASH_READ_LATE, (struct slice){ 0 });
            } else {
                busy_add(w->flash, read->buffer);
                return &read->buffer->io;
            }
        }
    }
    return NULL;
}

void
flash_read_check(struct flash_io *io)
{
    struct flash_buffer *b = (struct flash_buffer *)io;
    uint64_t sum;

    if (io->error == 0) {
        memcpy(&sum, b->value - FLASH_VALUE_HEAD, sizeof sum);
        b->is_intact = sum == flash_value_sum(b->hash, b->version, slice_of(b->value, b->len));
    }
}

struct item *
flash_read_pin(struct flash_read *read)
{
    struct flash_buffer *b = read->buffer;

    assert(b->pinned == NULL);
    b->pinned = store_loose_item(b->value, b->len, &b->loose);
    store_pin(b->worker->ctx, b->pinned); /* until done() has returned */
    return b->pinned;
}

static void
value_log(void *arg, const struct store_record *record)
{
    struct worker *w = arg;

    wal_buffer_put(w->node->wal, w->index, w->ctx, record);
}

bool
flash_read_may_restore(struct worker *w, size_t len)
{
    return store_room(w->node->store, len) != STORE_ROOM_NONE &&
           (w->node->wal == NULL || wal_buffer_has_room(w->node->wal, w->index));
}

bool
flash_read_restore(struct worker *w, const struct flash_read *read, struct slice value)
{
    const struct store_restored log = { value_log, w };
    bool ret = store_stub_restore(w->ctx, read->hash, read->version, value,
                                  w->node->wal != NULL ? &log : NULL);

    metric_add(&w->metrics, M_FLASH_RECACHED, ret);
    return ret;
}

/* A wrong checksum is no fault if the stub has gone meanwhile: the region may be in reuse. */
static void
read_fail(struct worker *w, struct flash_read *read, int error)
{
    enum flash_loss loss =
        flash_loss_decide(w, &(struct flash_loss_read){ .hash = read->hash,
                                                        .place = read->place,
                                                        .is_for_peer = read->is_patient,
                                                        .is_harmless = read->is_harmless });

    if (error != 0 || loss != FLASH_LOSS_NONE) {
        flash_note_trouble(w->node->flash, error != 0 ? FLASH_READ_FAILS : FLASH_IS_DAMAGED, error,
                           w->now);
        metric_add(&w->metrics, error != 0 ? M_FLASH_READ_ERRORS : M_FLASH_BAD_CHECKSUMS, 1);
    }
    if (w->view != NULL) {
        flash_health_update(w);
    }
    read_finish(w, read, loss == FLASH_LOSS_KEPT ? FLASH_READ_LATE : FLASH_READ_LOST,
                (struct slice){ 0 });
}

/* By Little's law, the latency of a saturated device is proportional to the depth. */
static void
depth_adjust(struct worker *w, const struct flash_buffer *b)
{
    struct flash_reader *r = w->flash;
    usec_t took = w->now - b->began, target = client_timeout(w) / 4 + b->len / SLOW_BYTES;
    double depth = r->depth + DEPTH_STEP;

    r->latency += (took - r->latency) / 8;
    if (took > target) {
        double fits = (double)b->depth * (double)target / (double)took;

        depth = fits < r->depth ? fits : r->depth;
    }
    r->depth = depth < DEPTH_MIN ? DEPTH_MIN : depth < FLASH_READS_MAX ? depth : FLASH_READS_MAX;
}

void
flash_read_end(struct worker *w, struct flash_io *io)
{
    struct flash_buffer *b = (struct flash_buffer *)io;
    struct flash_reader *r = w->flash;

    busy_remove(r, b);
    r->is_stalled = r->is_stalled && r->overdue > 0 && b->read == NULL;
    latency_add(w, LATENCY_FLASH, w->now - b->began, 1);
    depth_adjust(w, b);
    if (b->read != NULL && b->is_intact) {
        metric_add(&w->metrics, M_FLASH_OBJECTS_READ, 1);
        metric_add(&w->metrics, M_FLASH_BYTES_READ, b->len);
        read_finish(w, b->read, FLASH_READ_DONE, slice_of(b->value, b->len));
    } else if (b->read != NULL) {
        read_fail(w, b->read, io->error);
    }
    if (b->pinned == NULL) {
        buffer_free(b);
        return;
    }
    if (b->lane == LANE_SMALL) { /* that lane bounds only what is at the device */
        r->lane[LANE_SMALL].bytes -= io->bytes;
        r->lane[LANE_LARGE].bytes += io->bytes;
        b->lane = LANE_LARGE;
    }
    r->unsent += io->bytes;
    store_unpin(w->ctx, b->pinned);
}

/* -- time -------------------------------------------------------------------------------------- */

/* Ends the waiting reads with a deadline up to that time, and lowers r->due for the others. */
static void
queue_expire(struct worker *w, unsigned lane, bool is_urgent, usec_t until, enum flash_read_end how)
{
    struct flash_queue *q = &w->flash->lane[lane].queue[is_urgent];
    struct flash_read *read = q->first, *next;

    q->first = q->last = NULL;
    for (; read != NULL; read = next) {
        next = read->next;
        if (read->deadline <= until) {
            read_give_up(w, read, lane, how);
        } else {
            queue_add(w->flash, q, read);
        }
    }
}

static void
busy_expire(struct worker *w, usec_t until, enum flash_read_end how)
{
    struct flash_reader *r = w->flash;

    for (struct flash_buffer *b = r->busy; b != NULL; b = b->next) {
        struct flash_read *read = b->read;

        if (read != NULL && read->deadline > until) {
            r->due = read->deadline < r->due ? read->deadline : r->due;
        } else if (read != NULL) {
            /* Otherwise it has spent most of its time in the queue. */
            if (w->now - b->began >= read_timeout(w, read) / 2) {
                r->probe_at = r->is_stalled ? r->probe_at : w->now + PROBE_EVERY;
                r->stalled_at = r->is_stalled ? r->stalled_at : b->began;
                r->is_stalled = true;
            }
            b->read = NULL;
            r->overdue++;
            timeout_note(w, how);
            read_finish(w, read, how, (struct slice){ 0 });
        }
    }
}

/* All pauses are equally long, so they end in order. */
static void
pauses_expire(struct worker *w, usec_t until, enum flash_read_end how)
{
    struct flash_queue *q = &w->flash->paused;

    for (struct flash_read *read; (read = q->first) != NULL && read->deadline <= until;) {
        q->first = read->next;
        q->last = q->first != NULL ? q->last : NULL;
        read->done(w, read, how == FLASH_READ_LATE ? FLASH_READ_DUE : how, (struct slice){ 0 });
    }
    if (q->first != NULL && q->first->deadline < w->flash->due) {
        w->flash->due = q->first->deadline;
    }
}

static void
reads_expire(struct worker *w, usec_t until, enum flash_read_end how)
{
    w->flash->due = INT64_MAX;
    busy_expire(w, until, how);
    for (unsigned i = 0; i < 2; i++) {
        queue_expire(w, LANE_SMALL, i, until, how);
        queue_expire(w, LANE_LARGE, i, until, how);
    }
    pauses_expire(w, until, how);
}

static void
deadline_cut(struct worker *w, struct flash_read *read)
{
    read->deadline = read->deadline < w->now + HURRY ? read->deadline : w->now + HURRY;
    w->flash->due = read->deadline < w->flash->due ? read->deadline : w->flash->due;
}

/* The ring barrier waits for urgent reads of replication, and the commands of the next primary wait
 * for the barrier.  The device may be the reason for the change. */
static void
reads_hurry(struct worker *w)
{
    struct flash_reader *r = w->flash;

    for (struct flash_buffer *b = r->busy; b != NULL; b = b->next) {
        if (b->read != NULL && b->read->is_patient && b->read->is_urgent) {
            deadline_cut(w, b->read);
        }
    }
    for (unsigned i = LANE_SMALL; i <= LANE_LARGE; i++) {
        for (struct flash_read *read = r->lane[i].queue[true].first; read; read = read->next) {
            if (read->is_patient) {
                deadline_cut(w, read);
            }
        }
    }
    for (struct flash_read *read = r->paused.first; read != NULL; read = read->next) {
        deadline_cut(w, read);
    }
}

void
flash_read_poll(struct worker *w)
{
    struct flash_reader *r = w->flash;

    if (w->view != NULL && w->view->ring_number != r->ring_number) {
        r->ring_number = w->view->ring_number;
        reads_hurry(w);
    }

    if (w->now >= r->due) {
        reads_expire(w, w->now, FLASH_READ_LATE);
    }
    if (r->spare_bytes > 0 && w->now - r->used_at >= SPARE_LIFE) {
        spares_free(r);
    }
}

usec_t
flash_read_due(const struct worker *w)
{
    const struct flash_reader *r = w->flash;
    usec_t due = r->spare_bytes > 0 ? r->used_at + SPARE_LIFE : INT64_MAX;

    if (r->lane[LANE_LARGE].queue[false].first || r->lane[LANE_LARGE].queue[true].first) {
        due = w->now + STARVED_FOR;
    }
    return r->due < due ? r->due : due;
}

bool
flash_read_is_starved(const struct worker *w)
{
    for (unsigned i = 0; i < 2; i++) {
        const struct flash_read *read = w->flash->lane[LANE_LARGE].queue[i].first;

        if (read != NULL && !lane_has_memory(w, LANE_LARGE, i) &&
            w->now - (read->deadline - read_timeout(w, read)) >= STARVED_FOR) {
            return true;
        }
    }
    return false;
}

void
flash_reader_cancel(struct worker *w)
{
    if (w->flash == NULL) {
        return;
    }
    reads_expire(w, INT64_MAX, FLASH_READ_CANCELLED);
    while (w->flash->busy != NULL) {
        struct flash_buffer *b = w->flash->busy;

        busy_remove(w->flash, b);
        buffer_free(b);
    }
}

void
flash_reader_fini(struct worker *w)
{
    if (w->flash != NULL) {
        spares_free(w->flash);
        free(w->flash);
        w->flash = NULL;
    }
}
