#include "base/buf.h"
#include "base/rng.h"
#include "effort.h"
#include "engine.h"
#include "node/wal/wal_buffer.h"
#include "proto/block.h"
#include "store/store_admin.h"
#include "store/store_replication.h"
#include <criterion/new/assert.h>

#define LANE (1u << 20)

static struct engine e;
static struct wal_buffer *j;
static struct buf read; /* the payload that the writer took last */

static void
begin_with(const struct wal_buffer_config *more)
{
    struct store_config config = engine_config(64 << 20);
    struct wal_buffer_config c = *more;

    config.item_size_max = 16 << 20;
    config.tombstone_life = 60;
    engine_init(&e, &config);
    c.store = e.store;
    c.queues = 2;
    c.queue_bytes = LANE;
    j = wal_buffer_new(&c);
    cr_assert_not_null(j);
    read = (struct buf){ 0 };
}

static void
begin(void)
{
    begin_with(&(struct wal_buffer_config){ 0 });
}

static void
end(void)
{
    wal_buffer_free(j, e.ctx);
    buf_free(&read);
    engine_fini(&e);
}

static char
byte_of(unsigned number, size_t at)
{
    return (char)('a' + (at * 7 + at / 251 + number) % 26);
}

/* Sets a key to a value of this length, and appends it to the log buffer. */
static void
put(unsigned queue, unsigned number, size_t len)
{
    char key[16], *value = malloc(len + 1);
    struct store_record r;
    struct store_txn t;

    snprintf(key, sizeof key, "key%u", number);
    for (size_t i = 0; i < len; i++) {
        value[i] = byte_of(number, i);
    }
    cr_assert(engine_put(&e, key, slice_of(value, len), 0, number) != 0);
    engine_begin(&e, key, &t);
    t.changed = true; /* as if it had been set here */
    cr_assert(store_txn_record(&t, &r));
    wal_buffer_put(j, queue, e.ctx, &r);
    store_unlock(&t);
    if (r.pinned) {
        store_unpin(e.ctx, r.pinned);
    }
    free(value);
}

/* Reads what is there from a position on into `read`; returns where it ends. */
static uint64_t
take(unsigned queue, uint64_t from, size_t bytes, int max)
{
    struct iovec iov[64];
    uint64_t after;
    size_t n = 0, len;
    int count = wal_buffer_read(j, queue, from, bytes, iov, max, &after, &len);

    cr_assert(count <= max);
    read.len = 0;
    for (int i = 0; i < count; i++) {
        cr_assert(buf_add(&read, iov[i].iov_base, iov[i].iov_len));
        n += iov[i].iov_len;
    }
    cr_assert(eq(sz, n, len));
    cr_assert(eq(u64, after, from + n), "positions count bytes");
    return after;
}

/* `read` holds the records of these numbers, in order, and nothing else; returns how many. */
static unsigned
expect_records(unsigned first, const size_t *lens)
{
    struct slice rest = slice_of(read.ptr, read.len);
    unsigned n = 0;

    while (rest.len > 0) {
        struct entry entry;
        size_t len = lens[(first + n)];

        cr_assert(eq(int, entry_read(&rest, &entry), BLOCK_OK));
        cr_assert(eq(int, entry.is_note, 0));
        cr_assert(eq(u32, entry.record.client_flags, first + n));
        cr_assert(eq(sz, entry.record.value.len, len));
        for (size_t i = 0; i < len; i++) {
            cr_assert(entry.record.value.ptr[i] == byte_of(first + n, i), "%u at %zu", first + n,
                      i);
        }
        n++;
    }
    return n;
}

/* The writer sees what was put, byte by byte, while the ring goes round many times, short and long
 * values mixed, however it cuts its reading. */
Test(wal_buffer, entries_round_trip, .init = begin, .fini = end, LONG_ONLY)
{
    enum { RECORDS = 4000 };
    static size_t lens[RECORDS];
    struct rng rng;
    unsigned next = 0, seen = 0;
    uint64_t at = 0;

    rng_init(&rng, 7);
    while (seen < RECORDS) {
        while (next < RECORDS && wal_buffer_has_room(j, 0) && rng_below(&rng, 40) != 0) {
            lens[next] = rng_below(&rng, 12) == 0 ? rng_below(&rng, 200000) : rng_below(&rng, 4096);
            put(0, next, lens[next]);
            next++;
        }
        at = take(0, at, rng_below(&rng, 300000), 16 + (int)rng_below(&rng, 48));
        seen += expect_records(seen, lens);
        if (rng_below(&rng, 3) == 0) {
            wal_buffer_release(j, 0, at, e.ctx);
        }
        cr_assert(seen <= next);
    }
    cr_expect(eq(u64, at, wal_buffer_position(j, 0)));
    cr_expect(eq(u64, wal_buffer_take_missed(j), 0));
    cr_expect(eq(u64, wal_buffer_position(j, 1), 0), "the other buffer is unaffected");
}

/* After a failed write, the writer reads the same entries again. */
Test(wal_buffer, reading_does_not_release_entries, .init = begin, .fini = end)
{
    static const size_t lens[] = { 10, 5000, 0, 100000, 20 };
    uint64_t half, all;

    for (unsigned i = 0; i < 5; i++) {
        put(0, i, lens[i]);
    }
    half = take(0, 0, 1000, 64);
    cr_expect(eq(u32, expect_records(0, lens), 1), "the long one would make it more");
    all = take(0, half, 1 << 20, 64);
    cr_expect(eq(u32, expect_records(1, lens), 4));
    cr_expect(eq(u64, take(0, 0, 1 << 20, 64), all));
    cr_expect(eq(u32, expect_records(0, lens), 5));
    wal_buffer_release(j, 0, half, e.ctx);
    cr_expect(eq(u64, take(0, half, 1 << 20, 64), all));
    cr_expect(eq(u32, expect_records(1, lens), 4));
    cr_expect(eq(u64, take(0, all, 1, 64), all), "nothing more");
    cr_expect(eq(sz, read.len, 0));
}

/* A value of hundreds of pieces needs no more spans than any other, and what was copied for it goes
 * with it. */
/* Recovery would take a note of that version for the removal of the tombstone. */
Test(wal_buffer, repeated_tombstone_is_logged_once_and_without_a_note, .init = begin, .fini = end)
{
    struct store_record first = { .key = SLICE("key"),
                                  .version = engine_put(&e, "key", SLICE("old"), 0, 0) + 1,
                                  .tombstone = true };
    struct store_record again = first;

    cr_assert(eq(int, wal_buffer_merge(j, 0, e.ctx, &first), STORE_MERGED));
    uint64_t after = take(0, 0, LANE, 64);

    cr_assert(eq(int, wal_buffer_merge(j, 0, e.ctx, &again), STORE_OLDER));
    cr_expect(eq(u64, take(0, after, LANE, 64), after));
}

Test(wal_buffer, a_value_of_many_pieces_is_one_entry, .init = begin, .fini = end)
{
    static const size_t lens[] = { 10, 8 << 20, 10 };
    uint64_t at;

    for (unsigned i = 0; i < 3; i++) {
        put(0, i, lens[i]);
    }
    at = take(0, 0, 1000, 16);
    cr_expect(eq(u32, expect_records(0, lens), 1));
    at = take(0, at, 9 << 20, 16);
    cr_expect(eq(u32, expect_records(1, lens), 2), "and the short one behind it");
    wal_buffer_release(j, 0, at, e.ctx);
}

/* A replaced value stays where it is until it is written, and no longer. */
Test(wal_buffer, a_long_value_is_pinned_until_it_is_written, .init = begin, .fini = end)
{
    static const size_t lens[] = { 300000 };
    uint64_t at;
    struct store_class_stats c = { 0 };
    struct store_stats all;
    uint64_t used = 0;

    put(0, 0, lens[0]);
    cr_assert(engine_set(&e, "key0", "short") != 0);
    at = take(0, 0, 1, 64);
    cr_expect(eq(u32, expect_records(0, lens), 1));
    wal_buffer_release(j, 0, at, e.ctx);
    store_get_stats(e.store, &all);
    for (unsigned i = 1; i <= all.classes; i++) {
        store_get_class_stats(e.store, (uint8_t)i, &c);
        used += c.chunk_size > 4096 ? c.chunks_used : 0;
    }
    cr_expect(eq(u64, used, 0));
}

/* A buffer reports that it is full while writes in progress still fit. Entries that overflow it are
 * counted, and it resumes when there is room. */
Test(wal_buffer, full_buffer_applies_back_pressure, .init = begin, .fini = end)
{
    static size_t lens[2000];
    unsigned n = 0, more = 0;

    for (; wal_buffer_has_room(j, 0); n++) {
        lens[n] = 1000;
        put(0, n, lens[n]);
    }
    cr_expect(n > 100 && wal_buffer_is_urgent(j, 0));
    for (; wal_buffer_take_missed(j) == 0; more++) {
        lens[n + more] = 1000;
        put(0, n + more, lens[n + more]);
    }
    cr_expect(more > 100, "what a whole frame brings: %u", more);
    (void)take(0, 0, 1, 64);
    cr_expect(read.len > 255000 && read.len < 265000, "a piece: %zu", read.len);
    cr_expect(lt(u32, 0, expect_records(0, lens)));
    wal_buffer_release(j, 0, take(0, 0, LANE, 64), e.ctx);
    cr_expect(eq(u32, expect_records(0, lens), n + more - 1));
    cr_expect(wal_buffer_has_room(j, 0) && !wal_buffer_is_urgent(j, 0));
    cr_expect(eq(u64, wal_buffer_take_missed(j), 0), "told once");
}

/* Large values pin item memory while they wait, so they are limited too. */
Test(wal_buffer, large_values_count_towards_the_limit, .init = begin, .fini = end)
{
    unsigned n = 0;

    for (; wal_buffer_has_room(j, 0) && n < 1000; n++) {
        put(0, n, 100000);
    }
    cr_expect(n == 42, "4 MiB, an eighth of the memory for two buffers: %u", n);
    wal_buffer_release(j, 0, wal_buffer_position(j, 0), e.ctx);
    cr_expect(wal_buffer_has_room(j, 0));
    for (n = 0; wal_buffer_has_room(j, 0) && n < 1000; n++) {
        put(0, n, 5000);
    }
    cr_expect(n > 700 && n < 1024, "%u values", n);
}

/* Replaces one large value in each buffer until neither has room. The writer releases nothing. */
static void
fill_with_replaced_values(size_t len)
{
    for (unsigned queue = 0; queue < 2; queue++) {
        for (unsigned n = 0; wal_buffer_has_room(j, queue) && n < 1000; n++) {
            put(queue, queue, len);
        }
        cr_expect(wal_buffer_is_urgent(j, queue));
    }
}

Test(wal_buffer, hanging_disk_evicts_no_key_of_a_half_full_store, .init = begin, .fini = end)
{
    enum { KEYS = 200, LEN = 20000 };
    static const char value[LEN];
    unsigned kept = 0;
    char key[16];

    cr_assert(store_set_limit(e.store, 8 << 20));
    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "live%u", i);
        cr_assert(engine_put(&e, key, slice_of(value, LEN), 0, 0) != 0);
    }
    fill_with_replaced_values(LEN);
    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "live%u", i);
        kept += store_presence_of(e.ctx, store_hash(slice_of(key, strlen(key)))) == STORE_HAS_VALUE;
    }
    cr_expect(eq(u32, kept, KEYS));
}

Test(wal_buffer, producers_that_go_on_beside_a_hanging_disk_pin_no_more, .init = begin, .fini = end)
{
    cr_assert(store_set_limit(e.store, 8 << 20));
    fill_with_replaced_values(20000);
    uint64_t full = wal_buffer_position(j, 0);

    wal_buffer_set_hang(j, WAL_BUFFER_GOES_ON);
    cr_expect(wal_buffer_has_room(j, 0) && wal_buffer_is_synced(j, 0, full));
    put(0, 0, 20000);
    cr_expect(eq(u64, wal_buffer_position(j, 0), full));
    cr_expect(eq(u64, wal_buffer_take_missed(j), 1));
    wal_buffer_set_hang(j, WAL_BUFFER_WAITS);
    cr_expect(not(wal_buffer_has_room(j, 0) || wal_buffer_is_synced(j, 0, full)));
}

Test(wal_buffer, value_above_the_share_is_logged_alone, .init = begin, .fini = end)
{
    cr_assert(store_set_limit(e.store, 8 << 20));
    put(0, 0, 1 << 20);
    cr_expect(not(wal_buffer_has_room(j, 0)));
    cr_expect(wal_buffer_is_urgent(j, 0));
    cr_expect(wal_buffer_has_room(j, 1), "the other buffer has its own part");
    wal_buffer_release(j, 0, wal_buffer_position(j, 0), e.ctx);
    cr_expect(wal_buffer_has_room(j, 0));
    cr_expect(eq(u64, wal_buffer_take_missed(j), 0));
}

/* A flush changes no record, but a client may wait for it to reach the disk. */
Test(wal_buffer, flush_has_a_position_to_wait_for, .init = begin, .fini = end)
{
    struct slice rest;
    struct entry entry;
    uint64_t at;

    wal_buffer_put_flush(j, 1);
    at = wal_buffer_position(j, 1);
    cr_expect(lt(u64, 0, at));
    cr_expect(eq(int, wal_buffer_is_synced(j, 1, at), 0));
    cr_expect(eq(u64, take(1, 0, 1, 16), at));
    rest = slice_of(read.ptr, read.len);
    cr_assert(eq(int, entry_read(&rest, &entry), BLOCK_OK));
    cr_expect(entry.is_note && entry.version == 0, "it says nothing of any key");
    wal_buffer_release(j, 1, at, e.ctx);
    wal_buffer_synced(j, 1, at);
    cr_expect(wal_buffer_is_synced(j, 1, at));
}

/* A waiting client makes the writer run at once, however little is buffered. It is woken once. */
Test(wal_buffer, waiting_client_makes_the_write_urgent, .init = begin, .fini = end)
{
    put(0, 0, 1);
    cr_expect(eq(int, wal_buffer_is_urgent(j, 0), 0));
    wal_buffer_await(j, 0, true);
    cr_expect(wal_buffer_is_urgent(j, 0) && !wal_buffer_is_urgent(j, 1));
    cr_expect(wal_buffer_take_awaited(j, 0) && !wal_buffer_take_awaited(j, 0));
    cr_expect(eq(int, wal_buffer_is_urgent(j, 0), 0));
    cr_expect(eq(int, wal_buffer_is_read_only(j), 0));
    wal_buffer_set_read_only(j, true);
    cr_expect(wal_buffer_is_read_only(j));
}

Test(wal_buffer, queues_shrink_to_fit_a_total)
{
    cr_expect_eq(wal_buffer_queue_bytes(32 << 20, 1), 8 << 20, "no more than the maximum");
    cr_expect_eq(wal_buffer_queue_bytes(14 << 20, 4), 2 << 20, "a power of two");
    cr_expect_eq(wal_buffer_queue_bytes(14 << 20, 64), 1 << 20, "room for a command");
}
