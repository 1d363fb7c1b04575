#include "base/rng.h"
#include "drive.h"
#include "effort.h"
#include "node/core/replyq.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LENT  "lent bytes, "
#define MORE  "and more of them, "
#define COPY  "copied ones, "
#define BLOB  "a blob of its own, "
#define REST  "and the rest.\n"
#define LARGE 100000

static bool
fill_copy(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot, const char *bytes,
          size_t n)
{
    const struct slice parts[3] = {
        { bytes, n / 2 }, { 0 }, { n > 0 ? bytes + n / 2 : NULL, n - n / 2 }
    };

    return replyq_fill_copy(q, p, slot, parts, NULL);
}

/* A pinned item of LARGE bytes. */
static struct item *
item_pinned(struct worker *w, char *value)
{
    struct slice key = SLICE("large");
    uint64_t hash = store_hash(key);
    struct store_spec spec = { .key = key, .value_len = LARGE };
    struct store_hit hit;
    struct item *item = store_alloc(w->ctx, &spec);
    struct store_txn t;

    cr_assert(item != NULL);
    for (size_t i = 0; i < LARGE; i++) {
        value[i] = (char)('a' + i % 26);
    }
    item_write(w->ctx, item, 0, value, LARGE);
    store_lock(w->ctx, key, hash, &t);
    cr_assert(store_publish(&t, &item) != 0);
    store_unlock(&t);
    cr_assert(eq(int, store_get(w->ctx, key, hash, 0, &hit), STORE_HIT));
    cr_assert(hit.pinned != NULL);
    return hit.pinned;
}

/* Queues one segment of each kind and appends what must come out to expected. */
static void
queue_all(struct replyq *q, struct worker *w, struct buf *expected)
{
    struct buf blob = { 0 };
    char *value = malloc(LARGE);
    static const char lent[] = LENT MORE;

    cr_assert(replyq_push_borrowed(q, &w->replyq, lent, strlen(LENT)));
    cr_assert(replyq_push_borrowed(q, &w->replyq, lent + strlen(LENT), strlen(MORE)));
    cr_assert(replyq_push_item(q, &w->replyq, item_pinned(w, value)));
    cr_assert(replyq_push_copy(q, &w->replyq, COPY, strlen(COPY)));
    cr_assert(buf_add(&blob, BLOB, strlen(BLOB)) && replyq_push_buf(q, &w->replyq, &blob));
    cr_expect(blob.ptr == NULL);
    cr_assert(replyq_push_borrowed(q, &w->replyq, REST, strlen(REST)));
    cr_assert(buf_add(expected, lent, strlen(lent)) && buf_add(expected, value, LARGE) &&
              buf_add(expected, COPY BLOB REST, strlen(COPY BLOB REST)));
    free(value);
}

/* Sends the queue in steps of at most step bytes over at most spans spans. */
static void
drain(struct replyq *q, struct worker *w, size_t step, int spans, struct buf *got)
{
    while (q->bytes > 0) {
        struct iovec iov[8];
        int n = replyq_iov(q, &w->replyq, iov, spans);
        size_t sent = 0;

        cr_assert(lt(int, 0, n));
        cr_assert(le(int, n, spans));
        for (int i = 0; i < n && sent < step; i++) {
            size_t part = iov[i].iov_len < step - sent ? iov[i].iov_len : step - sent;

            cr_assert(buf_add(got, iov[i].iov_base, part));
            sent += part;
        }
        replyq_sent(q, &w->replyq, sent);
    }
}

/* The kernel takes as many bytes as it likes; what is sent is the same. */
Test(replyq, every_kind_is_sent_in_order_in_steps_of_any_size)
{
    static const size_t steps[] = { 1, 2, 3, 7, 13, 40, 1000, 99999, 100000, 100001, (size_t)-1 };
    struct drive_node n;

    drive_node_init(&n, NULL);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        for (int keep = 0; keep < 2; keep++) {
            struct buf expected = { 0 }, got = { 0 };
            struct replyq q = { 0 };

            queue_all(&q, n.worker, &expected);
            cr_expect(eq(sz, q.bytes, expected.len));
            if (keep) {
                cr_assert(replyq_detach(&q, &n.worker->replyq));
                cr_expect(eq(sz, q.lent_bytes, 0));
            }
            drain(&q, n.worker, steps[i], 1 + (int)i % 8, &got);
            cr_expect(eq(sz, got.len, expected.len));
            cr_expect(memcmp(got.ptr, expected.ptr, got.len) == 0, "steps of %zu", steps[i]);
            cr_expect(eq(sz, q.heap_bytes, 0));
            buf_free(&expected);
            buf_free(&got);
        }
    }
    drive_node_fini(&n);
}

/* The worker's buffer is needed again, so borrowed bytes must be copied. */
Test(replyq, detach_copies_borrowed_bytes)
{
    struct drive_node n;
    struct replyq q = { 0 };
    struct buf got = { 0 };
    char lent[] = "0123456789";

    drive_node_init(&n, NULL);
    cr_assert(replyq_push_borrowed(&q, &n.worker->replyq, lent, 10));
    replyq_sent(&q, &n.worker->replyq, 3);
    cr_assert(replyq_detach(&q, &n.worker->replyq));
    memset(lent, 'x', 10);
    cr_assert(replyq_push_borrowed(&q, &n.worker->replyq, lent, 5));
    drain(&q, n.worker, 4, 2, &got);
    cr_expect(eq(sz, got.len, 12));
    cr_expect(memcmp(got.ptr, "3456789xxxxx", 12) == 0);
    buf_free(&got);
    drive_node_fini(&n);
}

/* Many short unread replies must not cost a block each. */
Test(replyq, small_replies_share_blocks)
{
    enum { SHORT_ONES = 10000 };
    struct drive_node n;
    struct replyq q = { 0 };

    drive_node_init(&n, NULL);
    for (int i = 0; i < SHORT_ONES; i++) {
        cr_assert(replyq_push_borrowed(&q, &n.worker->replyq, "STORED\r\n", 8));
        cr_assert(replyq_detach(&q, &n.worker->replyq));
    }
    cr_expect(eq(sz, q.bytes, 8 * SHORT_ONES));
    cr_expect(lt(sz, q.heap_bytes, 3 * 8 * SHORT_ONES));
    replyq_clear(&q, &n.worker->replyq);
    cr_expect(eq(sz, q.heap_bytes, 0));
    cr_expect(lt(sz, n.worker->replyq.spare.count, 100), "segments are shared, too");
    drive_node_fini(&n);
}

/* Dropped in the middle of a value: its memory must come back. */
Test(replyq, clear_releases_pins)
{
    static const char *const options[] = { "memory_limit=2m", "evict=no", NULL };
    struct drive_node n;

    drive_node_init(&n, options);
    for (int i = 0; i < 100; i++) {
        struct buf expected = { 0 };
        struct replyq q = { 0 };

        queue_all(&q, n.worker, &expected);
        replyq_sent(&q, &n.worker->replyq, (size_t)i * 1000);
        replyq_clear(&q, &n.worker->replyq);
        cr_expect(eq(sz, q.bytes, 0));
        buf_free(&expected);
    }
    drive_node_fini(&n);
}

/* -- reserved replies ----------------------------------------------------------------------- */

/* What can be sent now. */
static void
shows(const struct replyq *q, struct worker *w, const char *want)
{
    struct iovec iov[16];
    int count = replyq_iov(q, &w->replyq, iov, 16);
    struct buf got = { 0 };

    for (int i = 0; i < count; i++) {
        cr_expect(lt(sz, 0, iov[i].iov_len));
        cr_assert(buf_add(&got, iov[i].iov_base, iov[i].iov_len));
    }
    cr_expect(got.len == strlen(want) && memcmp(got.len ? got.ptr : "", want, got.len) == 0,
              "\"%.*s\", not \"%s\"", (int)got.len, got.ptr ? got.ptr : "", want);
    buf_free(&got);
}

Test(replyq, reserved_reply_blocks_later_replies)
{
    struct drive_node n;
    struct replyq q = { 0 };
    struct replyq_segment *one, *two;

    drive_node_init(&n, NULL);
    cr_assert(replyq_push_borrowed(&q, &n.worker->replyq, "a", 1));
    shows(&q, n.worker, "a");
    replyq_set_boundary(&q);
    one = replyq_reserve(&q, &n.worker->replyq);
    cr_assert(replyq_push_copy(&q, &n.worker->replyq, "c", 1));
    two = replyq_reserve(&q, &n.worker->replyq);
    cr_assert(one && two && replyq_push_borrowed(&q, &n.worker->replyq, "e", 1));
    cr_expect(eq(sz, q.reserved, 2));
    cr_expect(eq(sz, q.bytes, 3));
    shows(&q, n.worker, "a");
    replyq_sent(&q, &n.worker->replyq, 1);
    shows(&q, n.worker, "");
    replyq_fill(&q, two, "dd", 2);
    shows(&q, n.worker, "");
    cr_assert(replyq_detach(&q, &n.worker->replyq));
    shows(&q, n.worker, "");
    cr_assert(fill_copy(&q, &n.worker->replyq, one, "bbb", 3));
    cr_expect(eq(sz, q.reserved, 0));
    shows(&q, n.worker, "bbbcdde");
    replyq_sent(&q, &n.worker->replyq, 2);
    shows(&q, n.worker, "bcdde");
    replyq_sent(&q, &n.worker->replyq, 5);
    drive_node_fini(&n);
}

/* Replies after a reservation can be retracted; other reservations stay and are filled later. */
Test(replyq, replies_after_a_reservation_can_be_retracted)
{
    struct drive_node n;
    struct replyq q = { 0 };
    struct replyq_segment *one, *two;
    char room[4];

    drive_node_init(&n, NULL);
    cr_assert(replyq_push_borrowed(&q, &n.worker->replyq, "a", 1));
    replyq_set_boundary(&q);
    one = replyq_reserve(&q, &n.worker->replyq);
    cr_assert(one && replyq_retract(&q, &n.worker->replyq, one, room, sizeof room) == 0);
    cr_assert(replyq_push_copy(&q, &n.worker->replyq, "bc", 2));
    two = replyq_reserve(&q, &n.worker->replyq);
    cr_assert(two && replyq_push_borrowed(&q, &n.worker->replyq, "def", 3));
    cr_expect(eq(sz, replyq_retract(&q, &n.worker->replyq, one, room, sizeof room), 5));
    cr_expect(memcmp(room, "bcde", 4) == 0);
    cr_expect(eq(sz, q.bytes, 1));
    cr_expect(eq(sz, q.reserved, 2));
    cr_assert(replyq_push_copy(&q, &n.worker->replyq, "g", 1));
    replyq_fill(&q, one, NULL, 0);
    shows(&q, n.worker, "a");
    replyq_fill(&q, two, "f", 1);
    shows(&q, n.worker, "afg");
    replyq_sent(&q, &n.worker->replyq, 3);
    drive_node_fini(&n);
}

/* Replies in the same group as a reservation wait for it, unless they are large. Those before a
 * boundary do not. */
Test(replyq, replies_within_a_boundary_are_sent_together)
{
    static char lot[20000];
    struct drive_node n;
    struct replyq q = { 0 };
    struct replyq_segment *hole;
    struct iovec iov[4];

    drive_node_init(&n, NULL);
    cr_assert(replyq_push_copy(&q, &n.worker->replyq, "a", 1));
    replyq_set_boundary(&q);
    cr_assert(replyq_push_borrowed(&q, &n.worker->replyq, "b", 1));
    hole = replyq_reserve(&q, &n.worker->replyq);
    cr_assert(hole && replyq_push_borrowed(&q, &n.worker->replyq, "d", 1));
    shows(&q, n.worker, "a");
    replyq_sent(&q, &n.worker->replyq, 1);
    shows(&q, n.worker, "");
    hole = replyq_fill_partial(&q, &n.worker->replyq, hole, slice_of(lot, sizeof lot),
                               (struct slice){ 0 });
    cr_assert(hole != NULL);
    cr_expect(eq(int, replyq_iov(&q, &n.worker->replyq, iov, 4), 2));
    replyq_sent(&q, &n.worker->replyq, 1 + sizeof lot);
    replyq_fill(&q, hole, "c", 1);
    shows(&q, n.worker, "cd");
    replyq_clear(&q, &n.worker->replyq);
    drive_node_fini(&n);
}

/* Many short pieces become one; what may not leave, and what is long, stays as it is. */
Test(replyq, pieces_are_gathered)
{
    static char lot[3000], room[4096];
    struct drive_node n;
    struct replyq q = { 0 };
    struct replyq_segment *one, *two;

    drive_node_init(&n, NULL);
    memset(lot, 'x', sizeof lot);
    cr_expect(eq(sz, replyq_coalesce(&q, &n.worker->replyq, room, sizeof room), 0));
    one = replyq_reserve(&q, &n.worker->replyq);
    cr_assert(one && replyq_push_copy(&q, &n.worker->replyq, "b", 1));
    two = replyq_reserve(&q, &n.worker->replyq);
    cr_assert(two && replyq_push_borrowed(&q, &n.worker->replyq, "d", 1));
    cr_expect(eq(sz, replyq_coalesce(&q, &n.worker->replyq, room, sizeof room), 0));
    cr_assert(fill_copy(&q, &n.worker->replyq, one, "aa", 2));
    replyq_fill(&q, two, NULL, 0);
    cr_assert(replyq_push_copy(&q, &n.worker->replyq, lot, sizeof lot));
    cr_expect(eq(sz, replyq_coalesce(&q, &n.worker->replyq, room, sizeof room), 4));
    cr_expect(eq(int, memcmp(room, "aabd", 4), 0));
    cr_expect(eq(sz, q.bytes, 4 + sizeof lot));
    cr_expect(eq(sz, q.lent_bytes, 4));
    replyq_sent(&q, &n.worker->replyq, 3);
    cr_assert(replyq_detach(&q, &n.worker->replyq));
    memset(room, 0xa5, sizeof room);
    cr_expect(eq(sz, q.bytes, 1 + sizeof lot));
    replyq_sent(&q, &n.worker->replyq, 1 + sizeof lot);
    cr_expect(q.first == NULL);
    drive_node_fini(&n);
}

/* An empty reply removes its reservation, and is released with the bytes before it. */
Test(replyq, reserved_reply_is_filled_around_a_pinned_item)
{
    static char value[LARGE], got[2 * LARGE + 16];
    struct drive_node n;
    struct replyq q = { 0 };
    struct iovec iov[32];
    size_t len = 0;

    drive_node_init(&n, NULL);
    struct replyq_pool *pool = &n.worker->replyq;
    struct item *item = item_pinned(n.worker, value);
    struct replyq_segment *first = replyq_reserve(&q, pool), *last = replyq_reserve(&q, pool);
    store_pin(n.worker->ctx, item);
    store_pin(n.worker->ctx, item);
    uint32_t pins = value_pins(item);

    cr_assert(replyq_fill_copy(&q, pool, last, (struct slice[3]){ { 0 } }, item));
    cr_assert(replyq_push_borrowed(&q, pool, "z", 1), "it follows the item of the last slot");
    cr_expect(zero(int, replyq_iov(&q, pool, iov, 32)));
    cr_assert(replyq_fill_copy(&q, pool, first,
                               (struct slice[3]){ SLICE("a"), SLICE("b"), SLICE("cd") }, item));
    cr_expect(eq(sz, q.bytes, 2 * LARGE + 5));
    for (int i = 0, count = replyq_iov(&q, pool, iov, 32); i < count; len += iov[i++].iov_len) {
        cr_assert(ne(sz, iov[i].iov_len, 0));
        memcpy(got + len, iov[i].iov_base, iov[i].iov_len);
    }
    cr_assert(eq(sz, len, 2 * LARGE + 5));
    cr_expect(memcmp(got, "ab", 2) == 0 && memcmp(got + 2, value, LARGE) == 0);
    cr_expect(memcmp(got + LARGE + 2, "cd", 2) == 0 && got[len - 1] == 'z');
    cr_expect(memcmp(got + LARGE + 4, value, LARGE) == 0);
    replyq_sent(&q, pool, len);
    cr_expect(value_pins(item) == pins - 2 && pool->pinned_bytes == 0 && q.heap_bytes == 0);
    store_unpin(n.worker->ctx, item);
    replyq_clear(&q, pool);
    drive_node_fini(&n);
}

Test(replyq, reserved_reply_may_be_empty)
{
    struct drive_node n;
    struct replyq q = { 0 };
    struct replyq_segment *hole[5];

    drive_node_init(&n, NULL);
    for (int i = 0; i < 5; i++) {
        hole[i] = replyq_reserve(&q, &n.worker->replyq);
    }
    cr_assert(replyq_push_borrowed(&q, &n.worker->replyq, "z", 1));
    replyq_fill(&q, hole[0], NULL, 0);
    replyq_fill(&q, hole[1], "", 0);
    cr_assert(fill_copy(&q, &n.worker->replyq, hole[2], NULL, 0));
    replyq_sent(&q, &n.worker->replyq, 0);
    cr_expect(eq(u64, n.worker->replyq.spare.count, 3), "they are gone");
    replyq_fill(&q, hole[4], "y", 1);
    shows(&q, n.worker, "");
    replyq_fill(&q, hole[3], "", 0);
    cr_assert(replyq_detach(&q, &n.worker->replyq));
    shows(&q, n.worker, "yz");
    replyq_sent(&q, &n.worker->replyq, 2);
    /* And if that is all there is. */
    hole[0] = replyq_reserve(&q, &n.worker->replyq);
    replyq_fill(&q, hole[0], NULL, 0);
    cr_expect(eq(sz, q.bytes, 0));
    cr_assert(replyq_detach(&q, &n.worker->replyq));
    replyq_sent(&q, &n.worker->replyq, 0);
    cr_expect(q.first == NULL && q.last == NULL);
    drive_node_fini(&n);
}

/* A long answer: its head and tail come first, its value in parts between them. */
Test(replyq, reserved_reply_is_filled_from_both_ends)
{
    struct drive_node n;
    struct replyq q = { 0 };
    struct replyq_segment *hole, *rest;
    struct slice none = { 0 };

    drive_node_init(&n, NULL);
    hole = replyq_reserve(&q, &n.worker->replyq);
    rest = replyq_fill_partial(&q, &n.worker->replyq, hole, SLICE("head "), SLICE(" tail"));
    cr_assert(rest != NULL);
    cr_expect(eq(sz, q.reserved, 1));
    shows(&q, n.worker, "");
    cr_assert(replyq_push_borrowed(&q, &n.worker->replyq, ", next", 6), "behind the tail");
    rest = replyq_fill_partial(&q, &n.worker->replyq, rest, SLICE("one "), none);
    cr_assert(rest != NULL);
    cr_assert(replyq_detach(&q, &n.worker->replyq));
    rest = replyq_fill_partial(&q, &n.worker->replyq, rest, none, none);
    cr_assert(rest != NULL);
    shows(&q, n.worker, "");
    replyq_fill(&q, rest, "two", 3);
    shows(&q, n.worker, "head one two tail, next");
    replyq_sent(&q, &n.worker->replyq, 23);
    /* At the end of the queue, what is put behind it comes behind it. */
    hole = replyq_reserve(&q, &n.worker->replyq);
    rest = replyq_fill_partial(&q, &n.worker->replyq, hole, SLICE("a"), none);
    cr_assert(rest && replyq_push_copy(&q, &n.worker->replyq, "c", 1));
    replyq_fill(&q, rest, "b", 1);
    shows(&q, n.worker, "abc");
    replyq_clear(&q, &n.worker->replyq);
    cr_expect(eq(sz, q.reserved, 0));
    drive_node_fini(&n);
}

/* A queue and its model: slots with the bytes they will have, in order. */
struct place {
    struct buf             bytes;
    struct replyq_segment *hole; /* between front and back bytes, which are there; NULL: all are */
    size_t                 front, back;
};
#define PLACES 400

struct model {
    struct drive_node n;
    struct replyq     q;
    struct rng        rng;
    struct place      place[PLACES];
    unsigned          first, count;
    size_t            gone;   /* bytes of the first slot that are sent */
    char             *lent;   /* bytes that may be borrowed until the next detach */
    size_t            lent_used;
};
#define LENT_BYTES (1u << 20)

/* Returns n bytes in a buffer of their own. */
static struct buf
bytes_make(struct model *m, size_t n)
{
    struct buf ret = { 0 };

    cr_assert(buf_reserve(&ret, n + 1));
    ret.len = n;
    for (size_t i = 0; i < n; i++) {
        ret.ptr[i] = (char)rng_next(&m->rng);
    }
    return ret;
}

/* Copies the bytes to where the queue can borrow them. */
static const char *
lend(struct model *m, const char *bytes, size_t n)
{
    char *ret = m->lent + m->lent_used;

    cr_assert(m->lent_used + n <= LENT_BYTES);
    if (n > 0) {
        memcpy(ret, bytes, n);
    }
    m->lent_used += n;
    return ret;
}

static void
model_keep(struct model *m)
{
    cr_assert(replyq_detach(&m->q, &m->n.worker->replyq));
    cr_expect(eq(sz, m->q.lent_bytes, 0));
    memset(m->lent, 0xa5, m->lent_used);
    m->lent_used = 0;
}

static void
model_put(struct model *m)
{
    struct replyq_pool *pool = &m->n.worker->replyq;
    size_t n = rng_below(&m->rng, rng_below(&m->rng, 3) ? 20 : 3000);
    struct place *p = &m->place[m->first + m->count++];
    struct buf blob = { 0 };

    *p = (struct place){ .bytes = bytes_make(m, n) };
    replyq_set_boundary(&m->q); /* each is a matter of its own */
    switch (rng_below(&m->rng, 5)) {
    case 0:
        cr_assert(replyq_push_borrowed(&m->q, pool, lend(m, p->bytes.ptr, n), n));
        break;
    case 1:
        cr_assert(replyq_push_copy(&m->q, pool, p->bytes.ptr, n));
        break;
    case 2:
        cr_assert(n == 0 || buf_add(&blob, p->bytes.ptr, n));
        cr_assert(replyq_push_buf(&m->q, pool, &blob));
        break;
    default:
        p->hole = replyq_reserve(&m->q, pool);
        cr_assert(p->hole != NULL);
    }
}

/* Fills some reservation, partly or completely. */
static void
model_fill(struct model *m)
{
    struct place *p = &m->place[m->first + rng_below(&m->rng, m->count)];
    char *bytes = p->bytes.ptr + p->front;
    size_t left = p->bytes.len - p->front - p->back, front, back;

    if (!p->hole) {
        return;
    }
    switch (rng_below(&m->rng, 3)) {
    case 0:
        replyq_fill(&m->q, p->hole, lend(m, bytes, left), left);
        p->hole = NULL;
        break;
    case 1:
        cr_assert(fill_copy(&m->q, &m->n.worker->replyq, p->hole, bytes, left));
        p->hole = NULL;
        break;
    default:
        front = rng_below(&m->rng, left + 1);
        back = rng_below(&m->rng, left - front + 1);
        p->hole = replyq_fill_partial(&m->q, &m->n.worker->replyq, p->hole,
                                      slice_of(lend(m, bytes, front), front),
                                      slice_of(lend(m, bytes + left - back, back), back));
        cr_assert(p->hole != NULL);
        p->front += front;
        p->back += back;
    }
}

/* Returns the next byte that the model would send; NULL at a reservation or the end. */
static const char *
model_next(struct model *m)
{
    while (m->count > 0) {
        struct place *p = &m->place[m->first];
        size_t there = p->hole ? p->front : p->bytes.len;

        if (m->gone < there) {
            return &p->bytes.ptr[m->gone++];
        }
        if (p->hole) {
            return NULL;
        }
        buf_free(&p->bytes);
        m->first++;
        m->count--;
        m->gone = 0;
    }
    return NULL;
}

/* True if the model could send a byte and nothing that belongs with it is missing. */
static bool
model_owes(const struct model *m)
{
    size_t gone = m->gone;

    for (unsigned i = m->first; i < m->first + m->count && !m->place[i].hole; i++, gone = 0) {
        if (gone < m->place[i].bytes.len) {
            return true;
        }
    }
    return false;
}

static void
model_send(struct model *m, size_t most)
{
    struct iovec iov[8];
    int spans = 1 + (int)rng_below(&m->rng, 8);
    int count = replyq_iov(&m->q, &m->n.worker->replyq, iov, spans);
    size_t sent = 0;

    for (int i = 0; i < count; i++) {
        for (size_t k = 0; k < iov[i].iov_len && sent < most; k++, sent++) {
            const char *want = model_next(m);

            cr_assert(want != NULL, "bytes overtook a reservation");
            cr_assert(eq(chr, *want, ((char *)iov[i].iov_base)[k]));
        }
    }
    if (sent < most && count < spans) {
        cr_assert(not(model_owes(m)), "bytes are missing");
    }
    replyq_sent(&m->q, &m->n.worker->replyq, sent);
}

static void
model_check(const struct model *m)
{
    size_t bytes = 0, holes = 0;

    for (unsigned i = m->first; i < m->first + m->count; i++) {
        const struct place *p = &m->place[i];

        bytes += p->hole ? p->front + p->back : p->bytes.len;
        holes += p->hole != NULL;
    }
    cr_assert(eq(sz, m->q.bytes, bytes - m->gone));
    cr_assert(eq(sz, m->q.reserved, holes));
}

/* Whatever is put, filled, kept and sent in whatever order, the bytes are those of the model. */
Test(replyq, any_sequence_sends_what_a_model_sends)
{
    static struct model m;

    m.lent = malloc(LENT_BYTES);
    drive_node_init(&m.n, NULL);
    rng_init(&m.rng, 11);
    for (int round = 0; round < (int)effort(50, 300); round++) {
        m.first = m.count = 0;
        m.gone = 0;
        while (m.first + m.count < PLACES - 1) {
            switch (rng_below(&m.rng, 8)) {
            case 0:
            case 1:
                model_put(&m);
                break;
            case 2:
            case 3:
            case 4:
                if (m.count > 0) {
                    model_fill(&m);
                }
                break;
            case 5:
                model_keep(&m);
                break;
            default:
                model_send(&m, rng_below(&m.rng, 4000));
            }
            model_check(&m);
            if (m.lent_used > LENT_BYTES / 2) {
                model_keep(&m);
            }
        }
        replyq_clear(&m.q, &m.n.worker->replyq);
        m.lent_used = 0;
        for (unsigned i = m.first; i < m.first + m.count; i++) {
            buf_free(&m.place[i].bytes);
        }
    }
    free(m.lent);
    drive_node_fini(&m.n);
}
